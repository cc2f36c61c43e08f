"""Writes `StoredRows` as messages, straight from their records, with numpy.

Making a Python object for each value, and a text for each object, takes most of the time of an export. But a record
already has the text of a string, a NUMERIC or a JSON document, so these bytes are only copied:

    record     93 | 2a | a2 61 62 | d6 01 31 2e 35 30           42, 'ab', 1.50
    message    D <length> <3> | <2> 34 32 | <2> 61 62 | <4> 31 2e 35 30

Numbers, times and UUIDs are encoded a column at a time (`server.postgres.stored_values`). The result is always that of
`server.postgres.rows`. Like `vectors.decoding`, this declines records that it cannot walk over.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

import numpy as np

from mynode.relation.records import StoredRows
from mynode.server.postgres.byte_columns import Column, copy, joined, put
from mynode.server.postgres.copy_data import TextFormat
from mynode.server.postgres.stored_values import encoded
from mynode.sql.execution.vectors.columns import Array
from mynode.sql.execution.vectors.decoding import Buffer, offsets_of
from mynode.values.output import Encode

_DATA_ROW: Final = np.dtype([("kind", "S1"), ("length", ">i4"), ("count", ">u2")])
_COPY_DATA: Final = np.dtype([("kind", "S1"), ("length", ">i4")])
_LENGTH: Final = np.dtype(">i4")


def data_rows(encoders: Sequence[Encode], rows: StoredRows, kind: bytes) -> bytes | None:
    """See `server.postgres.rows.data_rows`; None if declined."""
    if (columns := _columns(encoders, rows)) is None:
        return None
    sizes = sum([column.lengths for column in columns], np.array(_DATA_ROW.itemsize + 4 * len(columns)))
    out, places, ends = _messages(sizes, _DATA_ROW, kind=kind, count=len(columns))
    for column in columns:
        put(out, places, (column.lengths - column.nulls).astype(_LENGTH))
        copy(column, out, places + 4, ends)
        places += 4 + column.lengths
    return bytes(out)


def copy_data(encoders: Sequence[Encode], rows: StoredRows, form: TextFormat) -> bytes | None:
    """See `server.postgres.by_column.copy_data`; None if declined."""
    if (columns := _columns(encoders, rows)) is None:
        return None
    columns = [_escaped(column, form) for column in columns]
    widths = [column.lengths + len(form.null) * column.nulls + 1 for column in columns]
    out, places, ends = _messages(sum(widths, np.array(_COPY_DATA.itemsize)), _COPY_DATA, kind=b"d")
    for column, width in zip(columns, widths, strict=True):
        copy(column, out, places, ends)
        if form.null:
            put(out, places[column.nulls], np.array([form.null]))
        places += width
        put(out, places - 1, np.array([b"\n" if column is columns[-1] else form.delimiter]))
    return bytes(out)


def _escaped(column: Column, form: TextFormat) -> Column:
    """Values that may need escapes or quotes are written again, at the end of the column's data."""
    data, lengths = joined(column), column.lengths.copy()
    ends, is_odd = np.cumsum(lengths), (lengths == 0) & ~column.nulls & (not form.null)
    if len(data.translate(None, form.special)) < len(data):
        found = np.flatnonzero(np.isin(np.frombuffer(data, np.uint8), list(form.special)))
        is_odd[np.searchsorted(ends, found, "right")] = True
    if not is_odd.any():
        return column
    starts = ends - lengths
    places = zip(starts[is_odd].tolist(), ends[is_odd].tolist(), strict=True)
    fields = form.fields([data[start:end] for start, end in places])
    lengths[is_odd] = sizes = np.fromiter(map(len, fields), np.intp, len(fields))
    starts[is_odd] = len(data) + np.cumsum(sizes) - sizes
    return Column(b"".join([data, *fields]), starts, lengths, column.nulls)


def _messages(sizes: Array, head: np.dtype[Any], **fields: object) -> tuple[bytearray, Array, Array]:
    """Messages of these sizes that have only their heads, and where the body of each begins and ends."""
    ends, heads = np.cumsum(sizes), np.empty(len(sizes), head)
    for name, value in {**fields, "length": sizes - 1}.items():
        heads[name] = value
    put(out := bytearray(ends[-1]), ends - sizes, heads)
    return out, ends - sizes + head.itemsize, ends


def _columns(encoders: Sequence[Encode], rows: StoredRows) -> list[Column] | None:
    buffer = Buffer(rows.records)
    if (offsets := offsets_of(buffer, rows.records, max(rows.slots) + 1)) is None:
        return None
    return [
        encoded(buffer, offsets[slot], offsets[slot + 1], encode)
        for slot, encode in zip(rows.slots, encoders, strict=True)
    ]
