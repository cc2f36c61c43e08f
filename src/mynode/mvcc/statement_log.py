"""The statement log: in which order a transaction has written its rows. Only logical replication needs that.

A commit has only the last write of each key, in the order of the keys. So while a logical slot exists, a transaction
also notes each write as it happens, and where its statements begin. It commits the notes as one more write, at
`keyspace.STATEMENTS`, which only the journal keeps. A batch notes where each of its transactions begins.

    INSERT a; UPDATE a; DELETE b      writes  a = 2, b = None      log  | a = 1 | a = last | b = last

The log is a hint. A commit has none if it is a single statement, or began before the slot, and only a part of one if it
is large. Readers then work from its writes alone, so nothing but the shape of the changes depends on the log.

Invariant: if `is_complete`, the entries lead from the transaction's view to its writes of rows and index entries.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import chain
from typing import Final

import msgspec

from mynode.base.frozen import Frozen
from mynode.base.limits import LOGGED_BYTES
from mynode.mvcc.keyspace import ROWS, STATEMENTS, TABLE_BYTES

type _Entry = tuple[bytes, bytes | None]
type Statement = dict[bytes, bytes | None]
"""The writes of one statement."""

_STATEMENT: Final[_Entry] = b"", None
_TRANSACTION: Final[_Entry] = b"", b""
_CUT: Final[_Entry] = b"", b"cut"
_ENTRY_BYTES: Final = 64
"""About the memory of an entry beside its key and value."""


class Logged(Frozen):
    """A log as it is committed, in msgpack.

    Attributes:
        entries: a key, a value, a key, … True stands for the key's last value. An empty key begins a statement, or
            with an empty value a transaction. It is empty unless the log is complete.
        truncated, rewritten, taken_id: see `StatementLog` and `WriteSet`.
    """

    entries: Sequence[bytes | bool | None] = ()
    truncated: Mapping[bytes, int] = {}
    rewritten: Sequence[bytes] = ()
    taken_id: int = 0

    def transactions(self, last_value: Callable[[bytes], bytes | None]) -> list[list[Statement]]:
        """The statements of each transaction."""
        found: list[list[Statement]] = [[{}]]
        for key, value in self.writes(last_value):
            if key:
                found[-1][-1][key] = value
            elif value is None:
                found[-1].append({})
            else:
                found.append([{}])
        return [statements for each in found if (statements := list(filter(None, each)))]

    def writes(self, last_value: Callable[[bytes], bytes | None]) -> Iterator[_Entry]:
        """The entries with their values."""
        for key, value in zip(self.entries[::2], self.entries[1::2], strict=True):
            if isinstance(key, bytes):
                yield key, last_value(key) if isinstance(value, bool) else value


decode_log: Final = msgspec.msgpack.Decoder(Logged).decode


class StatementLog:
    """The log of a running transaction. Its `WriteSet` tells it of all writes and savepoints.

    Attributes:
        truncated: the prefixes of the rows of tables that TRUNCATE has emptied, with the statement's options.
        rewritten: the prefixes under which ALTER TABLE has stored the committed rows of a table again, and under which
            nothing else was written since. Prefixes are never used again, so no rollback needs to change these two.
    """

    __slots__ = ("_entries", "_room_bytes", "_starts", "is_complete", "rewritten", "truncated")

    def __init__(self) -> None:
        self._entries: list[_Entry] = []
        self._starts: dict[int, tuple[int, int]] = {}
        """The number of entries and `_room_bytes` at each savepoint that is younger than the log."""
        self._room_bytes = LOGGED_BYTES
        self.is_complete = True
        self.truncated: dict[bytes, int] = {}
        self.rewritten: set[bytes] = set()

    def begin_statement(self) -> None:
        """The unique indexes are consistent now."""
        if self.is_complete and self._entries and self._entries[-1][0]:
            self._entries.append(_STATEMENT)

    def begin_transaction(self) -> None:
        """The next member of a batch follows."""
        if self.is_complete and self._entries and self._entries[-1] is not _TRANSACTION:
            self._entries.append(_TRANSACTION)

    def add(self, key: bytes, value: bytes | None) -> None:
        """Note a write."""
        if self.rewritten:
            self.rewritten.discard(key[:TABLE_BYTES])
        if self.is_complete and ROWS <= key < STATEMENTS:
            self._entries.append((key, value))
            self._room_bytes -= len(key) + len(value or b"") + _ENTRY_BYTES
            if self._room_bytes < 0:
                self._entries.pop()
                self.cut()

    def add_all(self, keys: Sequence[bytes], values: Sequence[bytes | None]) -> None:
        """Note writes to one table."""
        for key, value in zip(keys, values, strict=True):
            self.add(key, value)
            if not self.is_complete:
                return

    def add_transaction(self, writes: Mapping[bytes, bytes | None]) -> None:
        """Note a finished transaction that joins a batch. Its `writes` include its own log, if it has one."""
        self.begin_transaction()
        noted = list(decode_log(encoded).writes(writes.get)) if (encoded := writes.get(STATEMENTS)) else []
        for key, value in noted or writes.items():
            if key:
                self.add(key, value)
            else:
                self.begin_statement()

    def cut(self) -> None:
        """Note no more writes, unless a rollback undoes this."""
        if self.is_complete:
            self._entries.append(_CUT)
            self.is_complete = False

    def savepoint(self, number: int) -> None:
        """See `WriteSet.savepoint`."""
        self._starts[number] = len(self._entries), self._room_bytes

    def rollback_to(self, number: int) -> None:
        """See `WriteSet.rollback_to`."""
        count, self._room_bytes = self._starts.get(number, (0, LOGGED_BYTES))
        del self._entries[count:]
        self.is_complete = not (self._entries and self._entries[-1] is _CUT)

    def encoded(self, last_values: Mapping[bytes, bytes | None], taken_id: int) -> bytes | None:
        """The value of the write at `keyspace.STATEMENTS`; None if the other writes say it all."""
        entries = self._entries if self.is_complete else []
        if _STATEMENT not in entries and _TRANSACTION not in entries:
            entries = []
        if not (entries or self.truncated or self.rewritten or taken_id):
            return None
        last = last_values.get
        pairs = [(key, True) if value and last(key) is value else (key, value) for key, value in entries]
        return msgspec.msgpack.encode(
            Logged(list(chain.from_iterable(pairs)), self.truncated, sorted(self.rewritten), taken_id)
        )
