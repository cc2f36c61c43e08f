"""Values of composite types in the records of rows. Each is bytes: the msgpack array of its entries."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

import msgpack

from mynode.relation.schema import Table
from mynode.values.arrays import change_elements
from mynode.values.packing import pack, unpack_value
from mynode.values.records import Record
from mynode.values.text import parse_text
from mynode.values.types import Row, SqlType, Value, has_rows


def converting(table: Table, convert: Callable[[SqlType, Value], Value]) -> Callable[[Row], Row] | None:
    """A function that converts each value of a row; None if the table has no column of a composite type."""
    types = [column.type for column in table.columns]
    return (lambda row: tuple(map(convert, types, row))) if any(map(has_rows, types)) else None


def packed(type_: SqlType, value: Value) -> Value:
    """A value as it is stored."""
    if isinstance(value, Record):
        return pack([packed(field, entry) for (_, field), entry in zip(type_.fields, value.values, strict=True)])
    if isinstance(value, tuple) and type_.element is not None and type_.element.fields:
        return change_elements(value, partial(packed, type_.element))
    return value


def unpacked(type_: SqlType, value: Value) -> Value:
    """The inverse of `packed`. The catalog has a text instead for the rows that are older than their column."""
    if not has_rows(type_):
        return value
    if isinstance(value, bytes):
        names, types = zip(*type_.fields, strict=True)
        return Record(names, tuple(map(unpacked, types, msgpack.unpackb(value, use_list=False, ext_hook=unpack_value))))
    if isinstance(value, tuple) and type_.element is not None:
        return change_elements(value, partial(unpacked, type_.element))
    return parse_text(value, type_) if isinstance(value, str) else value
