"""Random requests keep the invariants of the lock table."""

from itertools import combinations
from random import Random

import pytest

from mynode.mvcc.locks import CONFLICTS, NOWAIT, ROW_MODES, SESSION_EXCLUSIVE, SESSION_SHARE, TABLE_MODES
from mynode.transactions.lock_messages import Acquire, Holder
from mynode.transactions.lock_table import LockTable, Owner

MODES = {
    **dict.fromkeys((b"row 1", b"row 2", b"row 3"), (*ROW_MODES.values(),)),
    b"table": (*TABLE_MODES.values(),),
    b"advisory": (TABLE_MODES["SHARE"], TABLE_MODES["EXCLUSIVE"], SESSION_SHARE, SESSION_EXCLUSIVE),
}


def test_conflicts_are_mutual():
    for one, other in combinations({mode for modes in MODES.values() for mode in modes}, 2):
        assert bool(CONFLICTS[one] & other) == bool(CONFLICTS[other] & one)


@pytest.mark.parametrize("seed", range(5))
def test_holders_never_conflict_and_nobody_waits_for_ever(seed):
    random, table = Random(seed), LockTable()
    owners = [Owner(1, Holder(pid, bytes([pid]), 1)) for pid in range(6)]
    for number in range(1000):
        owner = random.choice(owners)
        if random.random() < 0.2:
            table.release(owner, random.choice((None, dict.fromkeys(owner.held, 0), {b"row 1": 0})))
        elif owner.request is None:
            keys, nowait = random.sample(sorted(MODES), random.randint(1, 2)), random.choice((0, 0, 0, NOWAIT))
            table.acquire(
                owner, Acquire(owner.holder, number, {key: random.choice(MODES[key]) | nowait for key in keys})
            )
        table.wake()
        table.check_invariants(owners)
        for one, other in combinations(owners, 2):
            assert not any(CONFLICTS[modes] & other.held.get(key, 0) for key, modes in one.held.items())
        assert any(each.request is None for each in owners)
