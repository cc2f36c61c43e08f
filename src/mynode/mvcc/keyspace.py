"""The first byte of every key says what the key belongs to."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from struct import pack
from typing import Final, TypeAlias

CATALOG: Final = b"\x01"
"""Tables and views. Whoever deletes a record from `COLLECTED` on also writes a mark, which is never deleted. So the
newest version in this keyspace never goes down, and can identify a state of the catalog in a cache."""
COLLECTED: Final = CATALOG + b"c"
"""Tombstones from here on are garbage in the end. Those before, of dropped databases, are kept forever."""
ROWS: Final = b"\x02"
INDEXES: Final = b"\x03"
COUNTERS: Final = b"\x04"
GARBAGE: Final = b"\x05"
"""Key ranges that nobody uses any more; see `mvcc.garbage`."""
ADVISORY: Final = b"\x06"
"""The keys of advisory locks. Nothing is stored under them."""
REVOCATIONS: Final = b"\x07"
"""An empty record for each node whose advisory locks were ever taken away; see `transactions.advisory`."""
ASKED: Final = b"\x08"
"""Keys that name locks in the read set of a batch; see `transactions.gate`. Nothing is stored under them."""
LOADS: Final = b"\x09"
"""The keys of the locks of loads; see `transactions.load_probes`. Nothing is stored under them."""
ID_OFFSET: Final = b"\x0a"
"""A single record, which only a restored cluster has; see `mvcc.row_versions`."""
SUBSCRIBED: Final = b"\x0c"
"""How far subscriptions have come; see `relation.subscriptions`."""
IDENTITY: Final = b"\x0d"
"""A single record; see `mvcc.cluster_identity`."""
INHERITED_END: Final = b"\xec"
"""A restored cluster inherits only the keys before it."""
TAKEN_IDS: Final = INHERITED_END
"""A single record; see `mvcc.taken_ids`."""
ROSTER: Final = INHERITED_END + b"r"
"""A single record; see `base.security.roster`."""
TRIAL: Final = INHERITED_END + b"t"
"""A single record; see `mvcc.trial`."""
BACKUP: Final = b"\xed"
"""A single record; see `server.backup.continuous.standing`."""
UNSTORED: Final = b"\xee"
"""From here on, the writes of transactions do not enter the tree. Only the journal keeps them."""
STATEMENTS: Final = UNSTORED
"""A single write of format 4; see `upgrade.older_commits`."""
EVENTS: Final = UNSTORED + b"\x01\0\0\0"
"""What a transaction has done, in order; see `mvcc.events`."""
EMITTERS: Final = UNSTORED + b"\x02"
"""With a process id, an empty write of a transaction that has emitted a message. So it has something to commit."""
NOTIFICATIONS: Final = b"\xef"
"""Writes that the state machine hands to its node instead of storing them. They sort after all other writes."""
MACHINE: Final = b"\xf0"
"""The state machine's own records, such as the outcomes of sessions. Transactions must not write them."""
PARTS: Final = b"\xf0\x06"
"""Parts of the writes of large transactions, by the index of their entry; see `machine.commands.PartCommand`."""
STAGED: Final = b"\xf0\x07"
PUBLISHED: Final = b"\xf0\x08"
"""The writes of large transactions before and just after their commit; see `mvcc.overlay`."""
JOURNAL: Final = b"\xf0\x0b"
"""The writes of commits, while a replication slot needs them; see `mvcc.journal`."""
HISTORY: Final = b"\xf1"
"""Overwritten and deleted values, written by the state machine only; see `mvcc.history`."""

CHANGES_OF_ROWS: Final = ROWS, GARBAGE + ROWS
"""The prefixes of the writes that change a row, or drop all rows of a table."""

DatabaseId: TypeAlias = int
FIRST_DATABASE: Final[DatabaseId] = 0
"""The database that always exists."""

TABLE_BYTES: Final = 5
"""Keys that have the same first 5 bytes are rows of one table, or entries of its indexes."""
_NOTES: Final = b"\xff" * 4
"""No index has this id."""


def after_prefix(prefix: bytes) -> bytes:
    """The lowest key above all keys with this prefix, which does not consist of 0xff alone."""
    stem = prefix.rstrip(b"\xff")
    return stem[:-1] + bytes((stem[-1] + 1,))


def is_of_table(key: bytes) -> bool:
    """Whether this is the key of a row or of an index entry."""
    return ROWS <= key < COUNTERS


def changes_rows(key: bytes) -> bool:
    """Whether a write of this key is one of the `CHANGES_OF_ROWS`."""
    return key.startswith(CHANGES_OF_ROWS)


def crowded(counts: Counter[bytes], most: int) -> set[bytes]:
    """The fewest tables without which at most so many keys are left, given the number of keys of each table."""
    found: set[bytes] = set()
    left = counts.total()
    for table, count in counts.most_common():
        if left <= most:
            break
        found.add(table)
        left -= count
    return found


def table_of(key: bytes) -> bytes:
    """For the key of a row or an index entry: the prefix of its table's rows, which is also the key of its lock."""
    return ROWS + key[1:TABLE_BYTES]


def note_key(row: bytes) -> bytes:
    """The key of a row's note; see `mvcc.row_versions`. For the prefix of a table, that of its notes."""
    return INDEXES + row[1:TABLE_BYTES] + _NOTES + row[TABLE_BYTES:]


def row_of_note(note: bytes) -> bytes:
    """The reverse of `note_key`."""
    return table_of(note) + note[TABLE_BYTES + len(_NOTES) :]


def is_note(key: bytes) -> bool:
    """Whether this is a `note_key`."""
    return key[:1] == INDEXES and key.startswith(_NOTES, TABLE_BYTES)


def load_key(table: bytes, pid: int) -> bytes:
    """The key of the lock that stands for a session's unlocked new keys in a table. `table_of` finds the table."""
    return LOADS + table[len(ROWS) :] + pack(">Q", pid)


def advisory_prefix(database: DatabaseId, created: int) -> bytes:
    """The start of the keys of a database's advisory locks. Ids are reused, so it has the version of its creation."""
    return ADVISORY + pack(">II", created % 2**32, database)


def advisory_key(prefix: bytes, numbers: Sequence[int]) -> bytes:
    """The key of the advisory lock with one BIGINT or two INTEGERs. It ends with how many numbers there are."""
    return prefix + pack(">qB" if len(numbers) == 1 else ">iiB", *numbers, len(numbers))


def revocation_key(node: int) -> bytes:
    """The key of a node's revocation record."""
    return REVOCATIONS + pack(">Q", node)
