"""The first byte of every key says what the key belongs to."""

from __future__ import annotations

from collections.abc import Sequence
from struct import pack
from typing import Final, TypeAlias

CATALOG: Final = b"\x01"
"""Tables and views. Their tombstones are kept forever. So the newest version in this keyspace never goes down, and can
identify a state of the catalog in a cache."""
ROWS: Final = b"\x02"
INDEXES: Final = b"\x03"
COUNTERS: Final = b"\x04"
GARBAGE: Final = b"\x05"
"""Key ranges that nobody uses any more; see `mvcc.garbage`."""
ADVISORY: Final = b"\x06"
"""The keys of advisory locks. Nothing is stored under them."""
REVOCATIONS: Final = b"\x07"
"""An empty record for each node whose advisory locks were ever taken away; see `transactions.advisory`."""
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

TABLE_BYTES: Final = 5
"""Keys that have the same first 5 bytes are rows of one table, or entries of its indexes."""


def table_of(key: bytes) -> bytes:
    """For the key of a row or an index entry: the prefix of its table's rows, which is also the key of its lock."""
    return ROWS + key[1:TABLE_BYTES]


def advisory_key(database: DatabaseId, numbers: Sequence[int]) -> bytes:
    """The key of the advisory lock with one BIGINT or two INTEGERs. It ends with how many numbers there are."""
    return ADVISORY + pack(">QqB" if len(numbers) == 1 else ">QiiB", database, *numbers, len(numbers))


def revocation_key(node: int) -> bytes:
    """The key of a node's revocation record."""
    return REVOCATIONS + pack(">Q", node)
