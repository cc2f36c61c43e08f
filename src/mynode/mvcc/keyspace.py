"""The first byte of every key says what the key belongs to."""

from __future__ import annotations

from typing import Final, TypeAlias

CATALOG: Final = b"\x01"
"""Tables and views. Their tombstones are kept forever. So the newest version in this keyspace never goes down, and can
identify a state of the catalog in a cache."""
ROWS: Final = b"\x02"
INDEXES: Final = b"\x03"
COUNTERS: Final = b"\x04"
GARBAGE: Final = b"\x05"
"""Key ranges that nobody uses any more; see `mvcc.garbage`."""
NOTIFICATIONS: Final = b"\xef"
"""Writes that the state machine hands to its node instead of storing them. They sort after all other writes."""
MACHINE: Final = b"\xf0"
"""The state machine's own records, such as the outcomes of sessions. Transactions must not write them."""
PARTS: Final = b"\xf0\x06"
"""Parts of the writes of large transactions, by the index of their entry; see `machine.commands.PartCommand`."""
HISTORY: Final = b"\xf1"
"""Overwritten and deleted values, written by the state machine only; see `mvcc.history`."""

DatabaseId: TypeAlias = int
FIRST_DATABASE: Final[DatabaseId] = 0
"""The database that always exists."""

AREA_BYTES: Final = 5
"""Keys that have the same first 5 bytes are rows of one table, or entries of its indexes."""

Areas: TypeAlias = frozenset[bytes]
"""Parts of the key space, each given by the first `AREA_BYTES` of its keys, or by the first byte alone."""


def is_within(key: bytes, areas: Areas) -> bool:
    """Whether the key is in one of the areas."""
    return key[:AREA_BYTES] in areas or key[:1] in areas
