"""What a restored or recovered cluster inherits from the state of the old cluster."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from mynode.base.ids import Version
from mynode.machine.outcomes import HORIZON_KEY as OUTCOMES_HORIZON
from mynode.mvcc import keyspace
from mynode.mvcc.history import HORIZON_KEY as HISTORY_HORIZON
from mynode.mvcc.retention import RETENTION_KEY
from mynode.storage.nodes import Record

GENERATION: Final = 10**12
"""More entries than any cluster ever writes."""


def first_version(old: Version, now_us: int) -> Version:
    """The first version of a new cluster that inherits version `old`: the time in µs since 1970.

    Clients may have seen newer versions, in the old cluster or in one that was restored before, and will ask for at
    least those. The time is above all of them, because no cluster writes an entry each microsecond. If the clock is
    behind even `old`, the result is at least above the versions of the old cluster.
    """
    return now_us if now_us > old else old + GENERATION


def inherited(records: Iterable[tuple[bytes, Record]], old: Version, version: Version) -> Iterator[tuple[bytes, bytes]]:
    """The keys and values with which the new cluster begins, as of its first `version`.

    Args:
        records: the old cluster's records, tombstones included, in key order.
        old: their version.

    The past is not inherited: there are no tombstones, no history and no outcomes of statements. Both horizons reflect
    this. If a client of the old cluster repeats a statement, it learns that the outcome is unknown. All rows
    count as written by one transaction, whose id follows those of the old cluster.
    """
    begins_at = version.to_bytes(8, "big")
    horizons = iter(((OUTCOMES_HORIZON, begins_at), (HISTORY_HORIZON, begins_at)))
    offset = 0
    for key, (_, value) in records:
        if key == keyspace.ID_OFFSET:
            offset = int.from_bytes(value or b"")
            continue
        if key >= keyspace.MACHINE:
            yield from horizons
            if key != RETENTION_KEY:
                continue
        if value is not None and not keyspace.is_note(key):
            yield key, value
    yield from horizons
    yield keyspace.ID_OFFSET, (offset + version - old - 1).to_bytes(8)
