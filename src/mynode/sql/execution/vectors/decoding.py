"""Decodes some columns of many records at once, without making a Python object for each number.

A record is a msgpack array (`relation.records`). The first two bytes of a value tell its length, unless it is long. So
one step moves from a slot to the next in all records at once:

    records    93 01 a2 61 62 d6 02 …   93 cd 01 00 c0 d6 02 …
    slot 0        ▲                        ▲
    slot 1           ▲                              ▲
    slot 2                    ▲                        ▲

Whatever this cannot walk over, such as a long array or a record from before ADD COLUMN, is left to the code for rows.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import cache
from typing import Final

import numpy as np

from mynode.relation.records import decode_records
from mynode.relation.rows import TableRows
from mynode.sql.execution.vectors.columns import (
    MOST_DIGITS,
    POWERS,
    Array,
    Numbers,
    Objects,
    Vector,
    as_numbers,
    packed,
)
from mynode.sql.physical.kinds import Kind, kind_of
from mynode.values.types import DENSE_EMBEDDINGS

NIL: Final = 0xC0
INTEGER_TAGS: Final = (*range(0x80), *range(0xE0, 0x100), *range(0xCC, 0xD4))
_SHORT_ARRAY: Final = 0x90
_SHORT_ARRAY_LENGTHS: Final = 16
_COUNT_BYTES: Final = np.array([{0xDC: 2, 0xDD: 4}.get(tag, 0) for tag in range(256)])
"""For the tag of an array, the size of the count that follows it."""
_EXT_8: Final = 0xC7
_WORD: Final = 8
PADDING: Final = bytes(32)
"""Before and after the records, so that reading a word, or the digits of a NUMERIC, never leaves the buffer."""

_PAYLOADS: Final = {
    **{0xCC + power: 2**power for power in range(4)},
    **{0xD0 + power: 2**power for power in range(4)},
    **{0xD4 + power: 1 + 2**power for power in range(5)},
    **{0xA0 + length: length for length in range(32)},
    **dict.fromkeys((*range(0x80), *range(0xE0, 0x100), NIL, 0xC2, 0xC3), 0),
    0xCA: 4,
    0xCB: 8,
}
"""For each tag that implies it, the number of bytes that follow."""
_SHORT: Final = {0xC4: 2, 0xD9: 2, _EXT_8: 3}
"""For each tag that is followed by a length of one byte, the size of the header."""
_LONG: Final = {0xC5: (2, 3), 0xDA: (2, 3), 0xC8: (2, 4), 0xC6: (4, 5), 0xDB: (4, 5), 0xC9: (4, 6)}
"""For the tags with a longer length, the sizes of the length and of the header."""
_TAGS: Final[dict[Kind, Iterable[int]]] = {
    Kind.INTEGER: INTEGER_TAGS,
    Kind.BOOLEAN: (0xC2, 0xC3),
    Kind.FLOAT: (0xCB,),
    Kind.DATE: (0xD6,),
    Kind.TIMESTAMP: (0xD7,),
    Kind.TIMESTAMPTZ: (0xD7,),
    Kind.NUMERIC: (_EXT_8, *range(0xD4, 0xD9)),
    Kind.INTERVAL: (),
}


def _tables() -> tuple[Array, Array, Array]:
    """The size of a value by its first two bytes, or 0; by its tag, the bits of its last word and its sign bit."""
    sizes, masks, signs = np.zeros((256, 256), np.int16), np.zeros(256, np.int64), np.zeros(256, np.int64)
    for tag, payload in _PAYLOADS.items():
        sizes[:, tag] = 1 + payload
        bits = 8 * (payload - 1 if 0xD4 <= tag <= 0xD8 else max(payload, 1))
        masks[tag] = -1 if bits >= 64 else 2**bits - 1
        if tag >= 0xE0 or 0xD0 <= tag <= 0xD2 or tag == 0xD6:
            signs[tag] = 2 ** (bits - 1)
    for tag, header in _SHORT.items():
        sizes[:, tag] = header + np.arange(256)
    masks[[NIL, 0xC2, 0xC3]] = 0, 1, 1
    return sizes.ravel(), masks, signs


_SIZES, _MASKS, _SIGNS = _tables()


@cache
def _expected(kind: Kind) -> Array:
    tags = np.zeros(256, bool)
    tags[[*_TAGS[kind], NIL]] = True
    return tags


class Buffer:
    """The bytes of records, which can be read at any offset as a byte, a pair of bytes, or a big-endian word."""

    def __init__(self, records: Sequence[bytes]) -> None:
        self.data = b"".join([PADDING, *records, PADDING])
        self.bytes = np.frombuffer(self.data, np.uint8)
        self.pairs: Array = np.ndarray(len(self.data) - 1, "<u2", self.data, strides=(1,))
        self._words: Array = np.ndarray(len(self.data) - _WORD + 1, np.int64, self.data, strides=(1,))

    def words(self, offsets: Array) -> Array:
        """The words that begin at these offsets."""
        return self._words[offsets].view(">i8").astype(np.int64)

    def ends(self, starts: Array, *, are_elements: bool = False) -> Array | None:
        """Where the values end that begin at these offsets; None if one of them has many parts, or nested ones."""
        sizes = _SIZES.take(self.pairs[starts])
        ends: Array = starts + sizes
        if sizes.all():
            return ends
        tags = self.bytes.take(starts)
        for tag, (width, header) in _LONG.items():
            rows = np.flatnonzero(tags == tag)
            ends[rows] += header + (self.words(starts[rows] + 1 + width - _WORD) & (256**width - 1))
        rows = np.flatnonzero(tags & 0xF0 == _SHORT_ARRAY)
        if are_elements and len(rows):
            return None
        ends[rows] += 1
        for passed in range(_SHORT_ARRAY_LENGTHS):
            if not len(rows := rows[tags.take(rows) & 0x0F > passed]):
                break
            if (further := self.ends(ends.take(rows), are_elements=True)) is None:
                return None
            ends[rows] = further
        return ends if (ends > starts).all() else None


def decoded(records: Sequence[bytes], table: TableRows, ordinals: Sequence[int]) -> list[Vector]:
    """The vectors of the table's columns with these ordinals."""
    pairs = zip(_decoded(records, table, ordinals), map(table.table.columns.__getitem__, ordinals), strict=True)
    return [packed(vector) if column.type.base in DENSE_EMBEDDINGS else vector for vector, column in pairs]


def _decoded(records: Sequence[bytes], table: TableRows, ordinals: Sequence[int]) -> list[Vector]:
    columns = [table.table.columns[ordinal] for ordinal in ordinals]
    if not columns:
        return []
    buffer = Buffer(records)
    offsets = offsets_of(buffer, records, max(column.slot for column in columns) + 1)
    if offsets is None or any(column.is_converted for column in columns):
        rows = decode_records(records)
        rows = rows if table.arrange is None else table.arrange(rows)
        return [_kept(Objects.of([row[at] for row in rows]), kind_of(table.table.columns[at].type)) for at in ordinals]
    return [_vector(buffer, offsets[each.slot], offsets[each.slot + 1], kind_of(each.type)) for each in columns]


def _kept(objects: Objects, kind: Kind | None) -> Vector:
    """Numbers if possible, or each query would convert the kept vector again."""
    return (None if kind is None else as_numbers(objects, kind)) or objects


def offsets_of(buffer: Buffer, records: Sequence[bytes], slots: int) -> list[Array] | None:
    """For each of the first slots, where its values begin; then where the last ones end."""
    lengths = np.fromiter(map(len, records), np.int64, len(records))
    starts = np.cumsum(lengths) - lengths + len(PADDING)
    tags = buffer.bytes.take(starts)
    count_bytes = _COUNT_BYTES.take(tags)
    if np.where(count_bytes, buffer.pairs[starts + count_bytes - 1].byteswap(), tags & 0x0F).min() < slots:
        return None
    offsets = [starts + 1 + count_bytes]
    for _ in range(slots):
        ends = buffer.ends(offsets[-1])
        if ends is None:
            return None
        offsets.append(ends)
    return offsets


def _vector(buffer: Buffer, starts: Array, ends: Array, kind: Kind | None) -> Vector:
    tags = buffer.bytes.take(starts).astype(np.intp)
    found = None
    if kind is not None and _expected(kind).take(tags).all():
        found = numerics_at(buffer, tags, starts, ends) if kind is Kind.NUMERIC else _numbers(buffer, tags, ends, kind)
    return _kept(_objects(buffer, starts, ends), kind) if found is None else found


def integers_at(buffer: Buffer, tags: Array, ends: Array) -> Array:
    """The integers in the values with these tags and ends, each of at most 8 bytes. NULL gives 0."""
    signs = _SIGNS.take(tags)
    data: Array = ((buffer.words(ends - _WORD) & _MASKS.take(tags)) ^ signs) - signs
    return data


def _numbers(buffer: Buffer, tags: Array, ends: Array, kind: Kind) -> Numbers | None:
    data = integers_at(buffer, tags, ends)
    if kind is Kind.FLOAT:
        data = data.view(np.float64)
        if np.isnan(data).any():
            return None
    return Numbers.of(kind, data, tags == NIL)


def numerics_at(buffer: Buffer, tags: Array, starts: Array, ends: Array) -> Numbers | None:
    """The NUMERICs in the values with these tags, starts and ends."""
    firsts = starts + 2 + (tags == _EXT_8)
    return numerics_in(buffer, firsts, np.maximum(ends - firsts, 0), tags == NIL)


def numerics_in(buffer: Buffer, firsts: Array, lengths: Array, nulls: Array) -> Numbers | None:
    """Reads the texts of NUMERICs that begin at these offsets, one character of each at a time."""
    if lengths.max() > MOST_DIGITS:
        return None
    lengths = lengths.astype(np.int8)
    data: Array = np.zeros(len(firsts), np.int64)
    scales: Array = np.zeros(len(firsts), np.int8)
    for offset in range(lengths.max()):
        is_inside = lengths > offset
        characters = buffer.bytes[offset:].take(firsts) * is_inside
        if characters.max() > ord("9"):  # NaN or Infinity
            return None
        is_digit = characters >= ord("0")
        data *= is_digit * np.int8(9) + np.int8(1)
        data += (characters - np.uint8(ord("0"))) * is_digit
        scales += (characters == ord(".")) * (lengths - np.int8(offset + 1))
    np.negative(data, out=data, where=buffer.bytes.take(firsts) == ord("-"))
    scale = int(scales.max())
    if scales.min() < scale:
        if (np.abs(data) >= POWERS.take(MOST_DIGITS - scale + scales)).any():
            return None
        data *= POWERS.take(scale - scales)
    return Numbers.of(Kind.NUMERIC, data, nulls, scale, scales)


def _objects(buffer: Buffer, starts: Array, ends: Array) -> Objects:
    """Any values. Those with the same bytes are decoded once."""
    data, sizes = buffer.data, ends - starts
    if sizes.max() <= _WORD:
        _, firsts, codes = np.unique(
            buffer.words(starts) >> 8 * (_WORD - sizes), return_index=True, return_inverse=True
        )
        distinct = [data[start:end] for start, end in zip(starts[firsts].tolist(), ends[firsts].tolist(), strict=True)]
    else:
        encoded = [data[start:end] for start, end in zip(starts.tolist(), ends.tolist(), strict=True)]
        distinct = list(dict.fromkeys(encoded))
        if len(distinct) == len(encoded):
            codes = np.arange(len(encoded))
        else:
            ordinals = dict(zip(distinct, range(len(distinct)), strict=True))
            codes = np.fromiter(map(ordinals.__getitem__, encoded), np.intp, len(encoded))
    return Objects(codes, Objects.of(decode_records(distinct)).values)
