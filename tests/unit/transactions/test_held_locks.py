"""What the holder of a fence does when a row is busy."""

from __future__ import annotations

from contextlib import suppress

import pytest

from mynode.mvcc.locks import FOR_UPDATE, NOWAIT
from mynode.relation.keys import row_prefix
from mynode.transactions.gate import fences
from mynode.transactions.held_locks import HeldLocks, NodeLocks
from mynode.transactions.lock_messages import Busy
from tests.support.sql_database import SqlDatabase

ROW, OTHER = row_prefix(1) + b"a", row_prefix(1) + b"b"
FENCES = fences([ROW])


@pytest.mark.parametrize(
    ("wanted", "waits"),
    [
        ({ROW: FOR_UPDATE | NOWAIT}, False),
        ({ROW: FOR_UPDATE}, True),
        ({OTHER: FOR_UPDATE | NOWAIT, ROW: FOR_UPDATE}, True),
    ],
)
def test_it_gives_up_the_fence_only_to_wait(wanted, waits):
    locks = HeldLocks(1, NodeLocks())
    steps = locks.acquire(FENCES)
    next(steps)
    with suppress(StopIteration):
        steps.send(SqlDatabase().view)
    steps, request = locks.acquire(wanted), None
    next(steps)
    with suppress(StopIteration):
        request = steps.send(Busy(1, [ROW]))
    assert (request is not None) == waits
    assert locks.held.keys() == (wanted if waits else FENCES).keys()
