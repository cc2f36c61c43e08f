"""Values of composite types in the records of rows. Each is bytes: the msgpack array of its entries.

A `bpchar` without a length is stored with its trailing spaces, which no value has in memory (`values.padding`).

A `regclass` or the like is stored as its oid, and gets its name when it is read. So it follows a renamed object.
"""

from __future__ import annotations

from collections.abc import Callable
from contextvars import ContextVar
from functools import partial
from operator import call
from typing import Final

import msgpack
from msgspec.msgpack import Ext

from mynode.relation.schema import Column, Table
from mynode.values.arrays import change_elements
from mynode.values.packing import pack, unpack_value
from mynode.values.padding import for_parts, spelled, with_spaces
from mynode.values.records import Record
from mynode.values.text import parse_text
from mynode.values.types import BPCHAR, REGISTERED, ObjectId, Row, SqlType, Value, uncollated


def _by_number(_: SqlType, oid: int) -> ObjectId:
    """The `OBJECT_NAMER` for work that shows no names, such as building an index."""
    return ObjectId(oid, str(oid))


OBJECT_NAMER: Final[ContextVar[Callable[[SqlType, int], ObjectId]]] = ContextVar(
    "names stored oids", default=_by_number
)


def converting(table: Table, convert: Callable[[SqlType, Value], Value]) -> Callable[[Row], Row] | None:
    """A function that converts each value of a row; None if the table has no column that needs it."""
    if not any(column.is_converted for column in table.columns):
        return None
    steps = [column_converter(column, convert) for column in table.columns]
    return lambda row: tuple(map(call, steps, row))


def column_converter(column: Column, convert: Callable[[SqlType, Value], Value]) -> Callable[[Value], Value]:
    """Like `converting`, for the values of one column."""
    of_rows, change = partial(convert, column.type), spelled if convert is packed else with_spaces
    of_texts = (
        None
        if column.drops_spaces
        else for_parts(uncollated(column.type), lambda each: change if each is BPCHAR else None)
    )
    if of_texts is None:
        return of_rows
    first, second = (of_texts, of_rows) if convert is packed else (of_rows, of_texts)
    # A scan leaves an array that it does not use as a list of stored values, and a long value as its pointer.
    return lambda value: value if value is None or isinstance(value, (list, Ext)) else second(first(value))


def packed(type_: SqlType, value: Value) -> Value:
    """A value as it is stored."""
    if isinstance(value, Record):
        return pack([packed(field, entry) for (_, field), entry in zip(type_.fields, value.values, strict=True)])
    if isinstance(value, tuple) and type_.element is not None and _has_other_form(type_):
        return change_elements(value, partial(packed, type_.element))
    return value.oid if isinstance(value, ObjectId) else value


def _has_other_form(type_: SqlType) -> bool:
    single = type_.element or type_
    return bool(single.fields) or single.base in REGISTERED


def unpacked(type_: SqlType, value: Value) -> Value:
    """The inverse of `packed`. The catalog has a text instead for the rows that are older than their column."""
    if not _has_other_form(type_):
        return value
    if isinstance(value, int):
        return OBJECT_NAMER.get()(type_.base, value)
    if isinstance(value, bytes):
        names, types = zip(*type_.fields, strict=True)
        return Record(names, tuple(map(unpacked, types, msgpack.unpackb(value, use_list=False, ext_hook=unpack_value))))
    if isinstance(value, tuple) and type_.element is not None:
        return change_elements(value, partial(unpacked, type_.element))
    return parse_text(value, type_) if isinstance(value, str) else value
