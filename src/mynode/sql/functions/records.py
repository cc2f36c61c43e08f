"""Functions that build row values and take them apart."""

from __future__ import annotations

from functools import lru_cache
from operator import itemgetter
from typing import Final
from zlib import crc32

from mynode.base.pausing import with_pauses
from mynode.sql.functions.function import Function
from mynode.values.packing import pack
from mynode.values.records import Record
from mynode.values.types import BYTEA, OID, RECORD, TID, SqlType, Value, array_of

_KEPT: Final = 1_024
ROW: Final = "row"


ROW_ADDRESS: Final = Function("ctid", (BYTEA,), TID, lambda key: f"({key.hex()},0)")
"""`ctid`, computed from the row's key. Addresses sort as the keys do."""


def _plain(value: Value) -> Value:
    parts = value.values if isinstance(value, Record) else value
    return tuple(map(_plain, with_pauses(parts))) if isinstance(parts, tuple) else parts


def _version(row: Record) -> int:
    present = [(ordinal, _plain(value)) for ordinal, value in enumerate(row.values) if value is not None]
    return crc32(pack(present)) or 1


ROW_VERSION: Final = Function("xmin", (RECORD,), OID, _version)
"""`xmin`, a checksum of the row's values. The version of a commit would not do: RETURNING comes before the commit."""

ROW_KEYS: Final = Function(
    "row_keys", (BYTEA,), array_of(BYTEA) or BYTEA, lambda *keys: keys, strict=False, variadic=True
)
"""The hidden column of a cursor for WHERE CURRENT OF."""


@lru_cache(_KEPT)
def entry_of(ordinal: int, type_: SqlType) -> Function:
    """The function that returns the entry of a row at this ordinal."""
    return Function(f"entry{ordinal + 1}", (RECORD,), type_, itemgetter(ordinal), nullable=True)


@lru_cache(_KEPT)
def row_function(type_: SqlType) -> Function:
    """The function that makes a row value of this type."""
    names = tuple(name for name, _ in type_.fields)
    parameters = tuple(entry for _, entry in type_.fields)
    return Function(ROW, parameters, type_, lambda *values: Record(names, values), strict=False)
