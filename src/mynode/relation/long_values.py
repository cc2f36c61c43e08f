"""Long values are stored apart from their rows, as with PostgreSQL's TOAST.

While a record is longer than `LONGEST_RECORD_BYTES`, its longest value moves to a key of its own, and a *pointer* takes
its slot. Below `relation`, that is a key like any other. So the value is staged, replicated, backed up and collected
like an index entry, and has its own history. A statement that does not use it neither reads nor writes it.

| what                   | bytes                                                                                     |
|------------------------|-------------------------------------------------------------------------------------------|
| the key of a value     | 03, table id (4), fffffffe, the row's key from its 6th byte on, the slot (4)              |
| what is stored there   | the value in msgpack, as it would stand in the record                                     |
| a pointer              | a msgpack extension (`POINTER_CODE`): the value's length (4) and CRC32C (4), the version  |
|                        | that its writer saw (8), and the value's key from its 10th byte on                        |
| a record with pointers | begins with `POINTING`, the tag of a msgpack array that no other record is long enough for|

A record without pointers is *whole*. It can have any length: older formats have only these.

Invariants:

1. In every view, and for every transaction between two rows, the pointers of a table match its values one to one. A
   dropped column keeps its value until the row is written again. `index_check` verifies this.
2. A value is written only together with its row. So whatever locks, validates or caches the row covers its values too,
   and reading a value never enters the read set.
3. A pointer is followed only through the transaction that has read its record, before that row is written again. It is
   stored again only in its own slot of its own row.
4. In the views of one state machine, a pointer determines its value. So `VALUE_CACHE` cannot be stale.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Buffer, Callable, Collection, Hashable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from hashlib import blake2b
from itertools import chain, zip_longest
from operator import itemgetter
from struct import Struct
from typing import Any, Final

import msgpack
import msgspec
from google_crc32c import value as crc32c
from msgspec.msgpack import Ext

from mynode.base import intake
from mynode.base.invariant import unreachable
from mynode.base.limits import DECODED_ROWS_BYTES, LONG_BYTES
from mynode.base.pausing import pause_if_due, with_pauses
from mynode.base.sql_errors import SerializationFailureError
from mynode.mvcc.keyspace import TABLE_BYTES, after_prefix
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.mvcc.writeset import WriteSet
from mynode.relation.composites import column_converter, unpacked
from mynode.relation.keys import long_value_prefix, row_prefix
from mynode.relation.records import array_of, check_row_bytes
from mynode.relation.schema import Column, Table
from mynode.storage.nodes import LONG_VALUE_BYTES, MAX_PART_BYTES
from mynode.values.packing import POINTER_CODE, unpack_stored
from mynode.values.sizes import value_bytes
from mynode.values.types import INET, INTERVAL, NUMERIC, SHORT_TYPES, TIME, TIMETZ, Row, Value

type Read = Callable[[bytes], bytes | None]
"""Returns what is stored at a key."""

LONGEST_RECORD_BYTES = LONG_VALUE_BYTES
"""A leaf of the tree holds such a record itself. Tests lower it."""
SHORTEST_VALUE_BYTES = 512
"""A shorter value is not worth a key, even if its record stays long. Tests lower it."""
POINTING: Final = 0xDD

_HEAD: Final = Struct(">IIQ")
_CONTENT: Final = Struct(">II")
"""The part of the head that depends only on the value."""
_ARRAY_16: Final = 0xDC
_ARRAY: Final = Struct(">BI")
_SLOT: Final = Struct(">I")
_STAYING_TYPES: Final = SHORT_TYPES | {NUMERIC, TIME, TIMETZ, INTERVAL, INET}
_FEW_ROWS: Final = 8
"""Looking at so many old records takes as long as finding out that their table has no values apart."""
_FEW_VALUES: Final = 200
"""The same for the values of decoded rows."""
_ENTRY_BYTES: Final = 300
_LARGEST_SHARE: Final = 16
_REFUSALS_PER_EVICTION: Final = 8

_decode: Final = msgspec.msgpack.Decoder(list).decode
_decode_value: Final[Callable[[bytes], Value]] = partial(msgpack.unpackb, use_list=False, ext_hook=unpack_stored)
_decode_slots: Final = msgspec.msgpack.Decoder(list[msgspec.Raw]).decode
_encode: Final = msgspec.msgpack.Encoder().encode


def can_be_apart(column: Column) -> bool:
    """Whether a record can have a pointer for this column."""
    return column.type.base not in _STAYING_TYPES


def any_pointing(records: Iterable[bytes]) -> bool:
    """Whether one of the records has pointers. Their tag sorts after those of all other records."""
    return max(records, default=b"\0")[0] == POINTING


def is_pointer(value: object) -> bool:
    """Whether this value of a decoded record is a pointer."""
    return type(value) is Ext and value.code == POINTER_CODE


def pointers_in(record: bytes) -> dict[int, bytes]:
    """The pointers of a record, by slot."""
    return {
        slot: bytes(value.data)
        for slot, value in enumerate(_decode(record))
        if type(value) is Ext and value.code == POINTER_CODE
    }


def whole_bytes(record: bytes) -> int:
    """About how long the record is with all its values."""
    return len(record) + (sum(map(_length, pointers_in(record).values())) if record[0] == POINTING else 0)


def points_to(pointer: bytes, value: bytes) -> bool:
    """Whether the value has the length and the checksum that the pointer expects."""
    return _CONTENT.unpack_from(pointer) == (len(value), crc32c(value))


def by_content(writes: WriteSet, row_key: bytes, record: bytes) -> bytes | list[bytes]:
    """A written record for a digest: equal for equal values, whichever versions its pointers name. Can pause.

    A value that the transaction has not written counts by its length and checksum, so that it need not be read.
    """
    if record[0] != POINTING:
        return record
    parts, low = list(map(bytes, _decode_slots(record))), long_value_prefix(int.from_bytes(row_key[1:TABLE_BYTES]))
    for slot, pointer in pointers_in(record).items():
        pause_if_due()
        (value,) = writes.find(low + pointer[_HEAD.size :]) or (None,)
        parts[slot] = pointer[: _CONTENT.size] + blake2b(value or b"", digest_size=16).digest()
    return parts


def _length(pointer: bytes) -> int:
    return int.from_bytes(pointer[:4])


def _in_slot(pointer: bytes) -> msgspec.Raw:
    return msgspec.Raw(_encode(Ext(POINTER_CODE, pointer)))


def _pointing(parts: Sequence[Buffer]) -> bytes:
    return b"".join([_ARRAY.pack(POINTING, len(parts)), *parts])


def _keep_pointers(records: Sequence[bytes], old: Sequence[bytes | None]) -> bool:
    """Whether the records certainly have all pointers of the old ones. It compares whole columns, in C."""
    if len(found := list(filter(None, old))) < len(old) or max(map(len, found)) > LONGEST_RECORD_BYTES:
        return False
    columns = zip(zip_longest(*_decode_all(found)), zip(*_decode_all(records), strict=True), strict=False)
    return not any(
        Ext in map(type, before) and before != after and any(map(is_pointer, before)) for before, after in columns
    )


def _tagged_like(record: bytes, old: bytes | None) -> bytes:
    if old is None or old[0] != POINTING:
        return record
    count, start = (int.from_bytes(record[1:3]), 3) if record[0] == _ARRAY_16 else (record[0] & 0x0F, 1)
    return _ARRAY.pack(POINTING, count) + record[start:]


def _decode_all(records: Sequence[bytes]) -> list[list[Any]]:
    return _decode(array_of(len(records), b"".join(records)))


class ValueCache:
    """Decoded values that were committed, and read twice. So a single scan of a table takes little memory here.

    Once the cache is full, it changes slowly. Otherwise, scans of a larger table would never find a value again.

    Attributes:
        limit_bytes, kept_bytes: how much memory the values may take, and how much they take.
        find: returns a value, or None if it was read only once, and the memory of its entry. None for other names.
    """

    def __init__(self) -> None:
        self.limit_bytes = DECODED_ROWS_BYTES
        self.kept_bytes = self._refusals = 0
        self._entries: OrderedDict[Hashable, tuple[Value, int]] = OrderedDict()
        self.find = self._entries.get

    def offer(self, name: Hashable, value: Value, length: int) -> None:
        """Note that a value with this stored length had to be read."""
        known = self._entries.get(name)
        entry = (None, _ENTRY_BYTES) if known is None else (value, _ENTRY_BYTES + max(length, value_bytes(value)))
        if entry[1] > self.limit_bytes // _LARGEST_SHARE:
            return
        if self.kept_bytes + entry[1] > self.limit_bytes:
            self._refusals += 1
            if self._refusals % _REFUSALS_PER_EVICTION:
                return
        self.kept_bytes += entry[1] - self._entries.pop(name, (None, 0))[1]
        self._entries[name] = entry
        if self.kept_bytes > self.limit_bytes:
            self.trim()

    def trim(self) -> None:
        """Evict the oldest values until the others fit the limit."""
        while self.kept_bytes > self.limit_bytes and self._entries:
            self.kept_bytes -= self._entries.popitem(last=False)[1][1]


VALUE_CACHE: Final = ValueCache()
"""Keeps long values for all scans in this process."""


class LongValues:
    """The long values of one table, and the records that point to them.

    Attributes:
        low, high: the keys of all values are in low <= key < high.
        may_exist: false if none of its columns, present or dropped, can have any.
    """

    __slots__ = ("_slots", "high", "low", "may_exist", "table")

    def __init__(self, table: Table) -> None:
        self.table = table
        self.low = long_value_prefix(table.id)
        self.high = after_prefix(self.low)
        self._slots = [column.slot for column in table.columns if can_be_apart(column)]
        self.may_exist = bool(self._slots) or table.slots > len(table.columns)

    def key_of(self, pointer: bytes) -> bytes:
        """The key of its value."""
        return self.low + pointer[_HEAD.size :]

    def key_at(self, row_key: bytes, slot: int) -> bytes:
        """The key of the value in a slot of a row."""
        return self.low + row_key[TABLE_BYTES:] + _SLOT.pack(slot)

    def place_of(self, key: bytes) -> tuple[bytes, int]:
        """The reverse of `key_at`."""
        return row_prefix(self.table.id) + key[len(self.low) : -_SLOT.size], int.from_bytes(key[-_SLOT.size :])

    def are_in(self, view: ReadView) -> bool:
        """False if the view certainly has none."""
        return view.tree.newest_exceeds(self.low, self.high, 0)

    # --- writing ------------------------------------------------------------------------------------------------------

    def put(self, transaction: Transaction, key: bytes, record: bytes, old: bytes | None = None) -> None:
        """Write a row's record, and its long values. Raises `ProgramLimitExceededError`.

        Args:
            record: as `records.encode_record` makes it. It may have pointers of `old`, each in its slot.
            old: the record that it replaces.
        """
        if len(record) > LONGEST_RECORD_BYTES or (old is not None and old[0] == POINTING):
            self._put_apart(transaction, [key], [record], [old])
        else:
            transaction.writes.put(key, record)

    def put_all(
        self, transaction: Transaction, keys: Sequence[bytes], records: Sequence[bytes], *, are_new: bool
    ) -> None:
        """Like `put` for each of these different keys, but faster. The transaction has read those that have rows."""
        old = [] if are_new else self._old_records(transaction, keys)
        if old or (self._slots and max(map(len, records), default=0) > LONGEST_RECORD_BYTES):
            self._put_apart(transaction, keys, records, old or [None] * len(keys))
        else:
            transaction.writes.put_all(keys, records)

    def remove(self, transaction: Transaction, record: bytes | None) -> None:
        """Delete the values of a record that is being deleted."""
        if record is not None and record[0] == POINTING:
            for pointer in pointers_in(record).values():
                transaction.delete(self.key_of(pointer))

    def remove_all(self, transaction: Transaction, keys: Sequence[bytes]) -> None:
        """Like `remove`, for the rows at these keys, which are not deleted yet."""
        pointing = [old for old in self._old_records(transaction, keys) if old and old[0] == POINTING]
        if gone := [self.key_of(pointer) for old in with_pauses(pointing) for pointer in pointers_in(old).values()]:
            transaction.writes.put_all(gone, [None] * len(gone))

    def _old_records(self, transaction: Transaction, keys: Sequence[bytes]) -> list[bytes | None]:
        """The records at these keys; empty if none has pointers."""
        if not self.may_exist:
            return []
        if len(keys) > _FEW_ROWS and not (self.are_in(transaction.view) or transaction.writes.has_any(keys)):
            return []
        records = list(map(transaction.read_again, with_pauses(keys)))
        return records if any_pointing(filter(None, records)) else []

    def _put_apart(
        self, transaction: Transaction, keys: Sequence[bytes], records: Sequence[bytes], old: Sequence[bytes | None]
    ) -> None:
        is_long = max(map(len, records)) > LONGEST_RECORD_BYTES
        if not is_long and _keep_pointers(records, old):
            transaction.writes.put_all(keys, list(map(_tagged_like, records, old)))
            return
        slots = self._slots if is_long else []
        values: dict[bytes, bytes | None] = {}
        short = [
            self._shortened(transaction, key, record, before, slots, values)
            for key, record, before in zip(with_pauses(keys), records, old, strict=True)
        ]
        transaction.writes.put_all(keys, short)
        if written := sorted(values):
            transaction.writes.put_all(written, list(map(values.__getitem__, written)))

    def _shortened(
        self,
        transaction: Transaction,
        row_key: bytes,
        record: bytes,
        old: bytes | None,
        slots: Sequence[int],
        values: dict[bytes, bytes | None],
    ) -> bytes:
        """The record to store, with pointers in some of these slots. The writes of its values are added to `values`."""
        parts: list[Any] = _decode_slots(record)
        earlier = pointers_in(old) if old is not None and old[0] == POINTING else {}
        apart = [slot for slot, pointer in earlier.items() if parts[slot] == _in_slot(pointer)] if earlier else []
        size_bytes, shortest = len(record), SHORTEST_VALUE_BYTES + len(row_key)
        if apart:
            check_row_bytes(size_bytes + sum([_length(earlier[slot]) for slot in apart]))
        long = [(length, slot) for slot in slots if (length := len(parts[slot])) >= shortest and slot not in apart]
        long.sort()
        while long and size_bytes > LONGEST_RECORD_BYTES:
            length, slot = long.pop()
            place, value = row_key[TABLE_BYTES:] + _SLOT.pack(slot), bytes(parts[slot])
            if length > LONG_BYTES:
                pause_if_due()
            pointer, known = _HEAD.pack(length, crc32c(value), transaction.version) + place, earlier.get(slot)
            is_alike = known is not None and known.startswith(pointer[: _CONTENT.size])
            if known and is_alike and transaction.read_again(self.low + place) == value:
                pointer = known
            else:
                values[self.low + place] = value
            parts[slot] = _in_slot(pointer)
            apart.append(slot)
            size_bytes += len(parts[slot]) - length
        for slot, pointer in earlier.items():
            if slot not in apart:
                values[self.key_of(pointer)] = None
        return _pointing(parts) if apart else record

    # --- reading records ----------------------------------------------------------------------------------------------

    def whole(self, read: Read, record: bytes) -> bytes:
        """The record with all its values, as `records.encode_record` would make it."""
        if record[0] != POINTING:
            return record
        return _encode(_decode_slots(self._inlined(read, record, pointers_in(record))))

    def with_own_values(self, transaction: Transaction, record: bytes) -> bytes:
        """The record with the values that the transaction has written. It need not be tagged yet.

        Its remaining pointers lead to committed values, whatever the transaction writes later.
        """
        pointers, find = pointers_in(record), transaction.writes.find
        tagged = _pointing(_decode_slots(record))
        own = {slot: pointer for slot, pointer in pointers.items() if find(self.key_of(pointer))}
        return self._inlined(self.reader(transaction), tagged, own)

    def portions(self, records: Sequence[bytes], ordinals: Iterable[int]) -> Iterator[tuple[Sequence[bytes], int]]:
        """The records in portions, each with the bytes of its values in these columns. It reads no value."""
        start = size_bytes = 0
        for end, pointers in enumerate(self._pointers(records, ordinals), 1):
            size_bytes += sum(map(_length, pointers.values()))
            if size_bytes > MAX_PART_BYTES and end < len(records):
                yield records[start:end], size_bytes
                start, size_bytes = end, 0
        yield records[start:] if start else records, size_bytes

    def all_inlined(
        self, transaction: Transaction, records: Sequence[bytes], ordinals: Iterable[int]
    ) -> Sequence[bytes]:
        """The records with the values of these columns. It fills no cache."""
        if not (pointers := self._pointers(records, ordinals)):
            return records
        return list(map(partial(self._inlined, self.reader(transaction)), with_pauses(records), pointers))

    def inlined_parts(
        self, transaction: Transaction, records: Sequence[bytes], ordinals: Collection[int]
    ) -> Iterator[Sequence[bytes]]:
        """`all_inlined` for each of the `portions`."""
        for portion, size_bytes in self.portions(records, ordinals):
            yield self.all_inlined(transaction, portion, ordinals) if size_bytes else portion

    def _pointers(self, records: Sequence[bytes], ordinals: Iterable[int]) -> list[dict[int, bytes]]:
        """For each record, its pointers in these columns. The list is empty if there are none."""
        slots = {self.table.columns[ordinal].slot for ordinal in ordinals}.intersection(self._slots)
        if not (slots and any_pointing(records)):
            return []
        found: list[dict[int, bytes]] = [{} for _ in records]
        pointing = [at for at, record in enumerate(records) if record[0] == POINTING]
        rows = _decode_all([records[at] for at in pointing])
        for slot in slots:
            for at, row in zip(pointing, rows, strict=True):
                if slot < len(row) and type(value := row[slot]) is Ext and value.code == POINTER_CODE:
                    found[at][slot] = bytes(value.data)
        return found if any(found) else []

    def _inlined(self, read: Read, record: bytes, pointers: Mapping[int, bytes]) -> bytes:
        """The result counts as `POINTING` still."""
        if not pointers:
            return record
        parts: list[Buffer] = [*_decode_slots(record)]
        for slot, pointer in pointers.items():
            parts[slot] = read(self.key_of(pointer)) or unreachable("a pointer has its value")
        return _pointing(parts)

    def reader(self, transaction: Transaction) -> Read:
        """The `Read` for records that this transaction has read.

        If it has written a row and then lost its lock, a newer view may lack a value that the row has kept. It could
        not commit anyway, so the function raises `SerializationFailureError`.
        """

        if not len(writes := transaction.writes):
            return transaction.view.get

        def read(key: bytes) -> bytes | None:
            if own := writes.find(key):
                return own[0]
            value, (row_key, slot) = transaction.view.get(key), self.place_of(key)
            (record,) = writes.find(row_key) or (None,)
            pointer = None if record is None else pointers_in(record).get(slot)
            if pointer is not None and (value is None or not points_to(pointer, value)):
                raise SerializationFailureError("could not serialize access due to concurrent update")
            return value

        return read


class Pointers:
    """Follows the pointers in some columns of decoded rows. These may have further values after the table's columns.

    Attributes:
        ordinals: those of the columns that can have pointers.
    """

    __slots__ = ("_converters", "_getters", "_values", "ordinals")

    def __init__(self, values: LongValues, ordinals: Iterable[int]) -> None:
        columns = values.table.columns
        self._values = values
        self.ordinals = [ordinal for ordinal in ordinals if can_be_apart(columns[ordinal])]
        self._getters = list(map(itemgetter, self.ordinals))
        self._converters = {
            ordinal: column_converter(columns[ordinal], unpacked)
            for ordinal in self.ordinals
            if columns[ordinal].is_converted
        }

    def are_in(self, rows: Sequence[Row]) -> bool:
        """Whether these rows have any."""
        for get in self._getters:
            if Ext not in map(type, map(get, rows)):  # This is several times as fast.
                continue
            if any(map(is_pointer, map(get, rows))):
                return True
        return False

    def are_ruled_out(self, transaction: Transaction, rows: Sequence[Row]) -> bool:
        """Whether no row of the table has any. This is found out only if `are_in` would take longer for these rows."""
        values = self._values
        is_worth_it = len(rows) * len(self.ordinals) > _FEW_VALUES
        return is_worth_it and not (
            values.are_in(transaction.view) or transaction.has_written_in(values.low, values.high)
        )

    def followed(self, transaction: Transaction, row: Row) -> Row:
        """The row with its values."""
        return self.first(transaction, (row,))[0]

    def first(self, transaction: Transaction, rows: Iterable[Row]) -> list[Row]:
        """The rows with their values. The list ends after the row that exceeds `MAX_PART_BYTES`."""
        found: list[Row] = []
        writes, low, size_bytes = transaction.writes, self._values.low, 0
        lineage, has_writes = transaction.view.lineage, len(writes) > 0
        read, find, converters = self._values.reader(transaction), VALUE_CACHE.find, self._converters
        for row in rows:
            values: list[Any] = list(row)
            for ordinal in self.ordinals:
                if type(slot := values[ordinal]) is not Ext or slot.code != POINTER_CODE:
                    continue
                name = lineage, low, (pointer := bytes(slot.data))
                is_shared = not (has_writes and writes.find(low + pointer[_HEAD.size :]))
                value, length = (is_shared and find(name)) or (None, 0)
                if value is None:
                    stored = read(low + pointer[_HEAD.size :]) or unreachable("a pointer has its value")
                    value, length = _decode_value(stored), len(stored)
                    if is_shared:
                        VALUE_CACHE.offer(name, value, length)
                else:
                    intake.read_bytes += length
                size_bytes += length
                values[ordinal] = converters[ordinal](value) if ordinal in converters else value
            found.append(tuple(values))
            if size_bytes > MAX_PART_BYTES:
                break
        return found

    def batches(self, transaction: Transaction, rows: Iterable[Row]) -> Iterator[list[Row]]:
        """All rows with their values. Those of a batch are read only when it is due."""
        rest = iter(rows)
        for row in rest:
            yield self.first(transaction, chain((row,), rest))
            pause_if_due()
