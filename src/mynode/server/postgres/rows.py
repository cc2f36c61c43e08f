"""Encodes the rows of a result as `D` messages."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from mynode.relation.records import StoredRows
from mynode.server.postgres.replies import pack_head, pack_length
from mynode.session.api import Row
from mynode.values.output import Encode
lazy from mynode.server.postgres import by_column, stored_rows

_FEW_ROWS: Final = 8
_NULL: Final = pack_length(-1)


def data_rows(encoders: Sequence[Encode], rows: Sequence[Row], kind: bytes = b"D") -> bytes:
    """The messages for these rows, each of which has a value for each encoder. Raises what the encoders raise.

    A binary COPY has the same messages, but of the kind `d`.
    """
    count = len(encoders)
    if len(rows) > _FEW_ROWS and count:
        from_records = stored_rows.data_rows(encoders, rows, kind) if type(rows) is StoredRows else None
        return from_records or by_column.data_rows(encoders, rows, kind)
    parts: list[bytes] = []
    for row in rows:
        head, size = len(parts), 6 + 4 * count
        parts.append(b"")
        for at, value in enumerate(row):
            if value is None:
                parts.append(_NULL)
            else:
                parts += pack_length(length := len(data := encoders[at](value))), data
                size += length
        parts[head] = pack_head(kind, size, count)
    return b"".join(parts)
