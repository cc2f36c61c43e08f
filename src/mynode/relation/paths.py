"""Access paths: the orders in which the rows of a table can be read, by its primary key or by an index.

`AccessPath` hides the difference between the two from the planner and the executor. It turns values into keys and
ranges of keys, and finds the row of a key.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from operator import itemgetter
from struct import Struct
from typing import Final, NamedTuple, TypeAlias, cast

from mynode.base.frozen import Frozen
from mynode.base.invariant import invariant
from mynode.relation.keys import ABOVE, index_prefix, row_prefix
from mynode.relation.schema import EXPRESSION, Index, KeyColumn, Table, once_for_table
from mynode.values.key_codec import (
    INTEGER_OFFSET,
    INTEGER_TAG,
    column_encoder,
    encode_descending,
    encode_key,
    encode_value,
    null_encoding,
)
from mynode.values.types import INTEGERS, Value
lazy from mynode.mvcc.transaction import Item, Transaction

KeyEncoder: TypeAlias = Callable[[Sequence[Value]], bytes]
"""Encodes values of a path's leading columns as the key prefix of all rows with these values."""

KeyLimits: TypeAlias = tuple[bytes, bytes]
"""low <= key < high"""

ADDRESS: Final = KeyColumn(EXPRESSION, expression="ctid")

_ONE_INTEGER_KEY: Final = Struct(">5sBQ")
_FIRST: Final = b"\x01"
"""Every entry of an index is at or above its prefix plus this byte."""


class Bound(NamedTuple):
    """One end of a range of values. The value is not NULL."""

    value: Value
    inclusive: bool


class AccessPath(Frozen):
    """An order in which a table's rows can be read.

    Attributes:
        name: the name of the index or of the primary key.
        index_id: None for the primary key.
        is_unique: no two rows have the same values in the columns, unless one of the values is NULL.
        prefix: all keys of the path begin with it.
    """

    name: str
    table_id: int
    index_id: int | None
    columns: tuple[KeyColumn, ...]
    is_unique: bool
    prefix: bytes

    @property
    def is_primary(self) -> bool:
        """Whether this is the path of the primary key."""
        return self.index_id is None

    @property
    def limits(self) -> KeyLimits:
        """The range of all keys of the path."""
        return (self.prefix if self.is_primary else self.prefix + _FIRST), self.prefix + ABOVE

    def encoder(self) -> KeyEncoder:
        """A function that encodes values as keys, for repeated use."""
        prefix = self.prefix
        if all(not column.descending and not column.nulls_first for column in self.columns):
            return lambda values: prefix + encode_key(values)
        encoders = [column_encoder(descending=key.descending, nulls_first=key.nulls_first) for key in self.columns]
        return lambda values: (
            prefix + b"".join([encode(value) for encode, value in zip(encoders, values, strict=False)])
        )

    def between(self, prefix: bytes, column: KeyColumn, low: Bound | None, high: Bound | None) -> KeyLimits:
        """The keys in which `prefix` is followed by a value of `column` between the bounds, but not by NULL."""
        encode = encode_descending if column.descending else encode_value
        null = null_encoding(descending=column.descending, nulls_first=column.nulls_first)
        first, last = (high, low) if column.descending else (low, high)
        start = prefix + bytes((null[0] + 1,)) if null < b"\x10" else prefix
        end = prefix + (null if null >= b"\x10" else ABOVE)
        if first is not None:
            start = prefix + encode(first.value) + (b"" if first.inclusive else ABOVE)
        if last is not None:
            end = prefix + encode(last.value) + (ABOVE if last.inclusive else b"")
        return start, end

    def rows_with(self, transaction: Transaction, prefix: bytes, *, ahead: int) -> Iterable[Item]:
        """The keys and records of the rows whose keys in the path have a prefix. See `Transaction.items_in`."""
        found = transaction.items_in(prefix, prefix + ABOVE, reverse=False, ahead=ahead)
        return found if self.is_primary else records_at(transaction, map(itemgetter(1), found))

    def find(self, transaction: Transaction, key: bytes) -> Item | None:
        """For a unique path: the key and record of the row whose full key in the path, without NULLs, is `key`."""
        found = transaction.get(key)
        if found is None:
            return None
        return (key, found) if self.is_primary else next(records_at(transaction, [found]), None)


def records_at(transaction: Transaction, keys: Iterable[bytes]) -> Iterator[Item]:
    """The rows that the entries refer to, except those that the statement itself has deleted since the scan began."""
    for key in keys:
        record = transaction.get(key)
        if record is None:
            check_deleted(transaction, [key])
            continue
        yield key, record


def check_deleted(transaction: Transaction, keys: Iterable[bytes]) -> None:
    """For rows that an index has found, but that do not exist: only the transaction itself can have deleted them."""
    invariant(all(map(transaction.writes.find, keys)), "an entry of an index refers to a row")


@once_for_table
def primary_path(table: Table) -> AccessPath | None:
    """The path of the primary key, if there is one."""
    primary_key = table.primary_key
    if primary_key is None:
        return None
    columns = tuple(map(KeyColumn, primary_key.columns))
    return AccessPath(primary_key.name, table.id, None, columns, True, row_prefix(table.id))


def address_path(table: Table) -> AccessPath:
    """The rows by their `ctid`. It can only find single rows."""
    return AccessPath("ctid", table.id, None, (ADDRESS,), True, row_prefix(table.id))


@once_for_table
def access_paths(table: Table) -> tuple[AccessPath, ...]:
    """The paths on plain columns that cover all rows: first the primary key, then the ready indexes."""
    primary = primary_path(table)
    plain = (index for index in table.indexes if index.is_ready and not index.expressions and not index.is_inverted)
    indexes = tuple(path_of(table, index) for index in plain)
    return indexes if primary is None else (primary, *indexes)


def path_of(table: Table, index: Index) -> AccessPath:
    """The path of an index."""
    prefix = index_prefix(table.id, index.id)
    return AccessPath(index.name, table.id, index.id, index.columns, index.is_unique, prefix)


def primary_key_encoder(table: Table) -> KeyEncoder:
    """A function that encodes the values of the primary key as keys of rows. It is optimized for a single integer."""
    path = primary_path(table)
    if path is None:
        return lambda _: row_prefix(table.id)
    if len(path.columns) == 1 and table.columns[path.columns[0].ordinal].type in INTEGERS:
        pack, low = _ONE_INTEGER_KEY.pack, path.prefix

        def encode_integer(values: Sequence[int]) -> bytes:
            return pack(low, INTEGER_TAG, values[0] + INTEGER_OFFSET)

        return cast(KeyEncoder, encode_integer)
    return path.encoder()
