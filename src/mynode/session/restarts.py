"""Keeps the old counter of a restarted sequence from giving out numbers that the new one gives again.

PostgreSQL lets `nextval` wait for an uncommitted restart. Here it takes no lock, and goes on with the old counter. So
the restarting transaction fails at COMMIT if that has given out a number which the new counter can reach.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from typing import Final

from mynode.base.errors import MyNodeError
from mynode.base.limits import LARGEST_COUNTER_BLOCK
from mynode.base.sql_errors import SerializationFailureError
from mynode.mvcc.keyspace import COUNTERS, after_prefix
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.relation.catalog import current_sequence
from mynode.relation.counter_records import Numbering, ReadState, SequenceState, counter_key
from mynode.relation.counters import Numbers, NumberSource
from mynode.relation.schema import Sequence
from mynode.sql.runtime.deferral import Restart
from mynode.transactions.coordinator import Coordinator

type Stopped = list[tuple[Sequence, SequenceState | None]]
"""Sequences with their old counters, and the states that these must keep; None for one that has gone too far."""

_ANY_NUMBERING: Final = Numbering(1, 1, 1, 2, cycles=False)


def stop(restarts: Iterable[Restart], numbers: Numbers, transaction: Transaction) -> Stopped:
    """Store the exact states of the old counters. After that, each further number changes a counter's record."""
    stopped: Stopped = []
    for old, then in restarts:
        state = numbers.store(old, None, transaction)
        distance = _distance(old, state, current_sequence(transaction, old))
        if distance <= LARGEST_COUNTER_BLOCK:
            stopped.append((old, state if state == then or distance > 0 else None))
    return stopped


def _distance(old: Sequence, state: SequenceState, new: Sequence) -> int:
    """How many steps the old counter is behind the first number of the new one; not positive if they can overlap."""
    if old.cycles or new.cycles or (old.increment > 0) != (new.increment > 0):
        return 0
    return -((state.last_value - new.first) // old.increment)


def rely_on(stopped: Stopped, coordinator: Coordinator, fresh: ReadView) -> None:
    """Let COMMIT fail if one of these counters goes on. Raises `SerializationFailureError` if one has."""
    for old, state in stopped:
        key = counter_key(old.counter)
        record = fresh.tree.get(key)
        if state is None or record is None or record[1] != state.record:
            raise SerializationFailureError(
                f'could not serialize access: another transaction has used sequence "{old.name}" since its restart',
                hint="Run the whole transaction again.",
            )
        coordinator.rely_on(key, record[0], fresh)


def replaced_counters(transaction: Transaction) -> list[int]:
    """The counters that it deletes, if it also creates one."""
    written = transaction.writes.in_range(COUNTERS, after_prefix(COUNTERS))
    deleted = [int.from_bytes(key[len(COUNTERS) :]) for key, value in written if value is None]
    return deleted if len(deleted) < len(written) else []


def retire(counters: Iterable[int], source: NumberSource) -> None:
    """After COMMIT, let the leader drop its blocks, from which transactions with older snapshots would go on taking."""
    for counter in counters:
        with suppress(MyNodeError):  # The leader answers that the counter is gone. No error may hide the commit.
            source.ask(ReadState(counter, _ANY_NUMBERING))
