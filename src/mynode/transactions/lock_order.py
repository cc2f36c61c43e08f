"""Puts the row locks of a routine into the order of its statements, in which PostgreSQL would take them.

A request names each key once, with all its modes. So a row that the routine first shares and later changes has two
possible places:

    INSERT INTO line …       order: KEY SHARE
    UPDATE stock …           stock: UPDATE        usually: stock, order
    UPDATE order …           order: UPDATE        after a deadlock: order, stock

Such a request gives way in a deadlock (`lock_table`), and nobody notices. Asking for the row twice, as PostgreSQL does,
would cost a round trip, and two routines that share it would deadlock much more often than there.
"""

from __future__ import annotations

from bisect import bisect_right
from contextlib import suppress
from typing import Final

from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import DeadlockError
from mynode.mvcc.locks import EXCLUSIVE_ROW_MODES, Locks
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.transactions.effects import Steps
from mynode.transactions.held_locks import HeldLocks
from mynode.transactions.lock_messages import Busy

_ROUNDS: Final = 2
"""A deadlock that comes again after so many rounds of both orders is due to the locks of earlier statements."""


def in_order_of_steps(keys: list[bytes], statement: Transaction, written: int) -> tuple[list[bytes], list[bytes]]:
    """The keys in the order of their first exclusive use, and in that of their first use if that is another one.

    Args:
        written: how many keys the statement has written.
    """
    notes, values = statement.notes, statement.writes.values
    newest = zip(reversed(values), range(len(values) - 1, len(values) - 1 - written, -1), strict=False)
    steps = {key: bisect_right(notes.steps, number) for key, number in with_pauses(newest)}
    shared, last = notes.shared_at.copy(), len(notes.steps)
    for key, modes in with_pauses(notes.wanted.items()):
        if modes & EXCLUSIVE_ROW_MODES or key not in steps:
            steps[key] = min(notes.step_of.get(key, 0), steps.get(key, last))
        else:
            shared[key] = min(notes.step_of.get(key, 0), steps[key])
    usual = sorted(keys, key=lambda key: steps.get(key, last))
    other = sorted(usual, key=lambda key: shared.get(key, steps.get(key, last))) if shared else usual
    return usual, [] if other == usual else other


def acquire_in_either_order(locks: HeldLocks, wanted: Locks, other: list[bytes]) -> Steps[ReadView | Busy | None]:
    """Like `HeldLocks.acquire`. After a deadlock it tries the other order of the rows, and then the usual one again."""
    for _ in range(_ROUNDS):
        with suppress(DeadlockError):
            return (yield from locks.acquire(wanted))
        reordered = wanted.copy()
        for key in with_pauses(other):
            reordered[key] = reordered.pop(key)
        with suppress(DeadlockError):
            return (yield from locks.acquire(reordered))
    return (yield from locks.acquire(wanted))
