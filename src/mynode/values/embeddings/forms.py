"""The text and binary forms of embeddings, and their casts, all as pgvector has them.

| type            | text              | binary (big-endian)                                                         |
|-----------------|-------------------|-----------------------------------------------------------------------------|
| vector, halfvec | `[1,0,2.5]`       | the dimensions (2 bytes), 0 (2), the floats                                 |
| sparsevec       | `{1:1,3:2.5}/3`   | the dimensions (4), the elements (4), 0 (4), their indexes from 0, floats   |
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from struct import Struct
from typing import Any, Final

import msgspec
lazy import numpy as np

from mynode.base.limits import MIB
from mynode.base.sql_errors import (
    DataExceptionError,
    InvalidTextRepresentationError,
    NullValueNotAllowedError,
    NumericOutOfRangeError,
    ProgramLimitExceededError,
)
from mynode.values.embeddings.classes import BY_NAME, Array, DenseEmbedding, Embedding, SparseEmbedding, written
from mynode.values.extended.reader import Reader
from mynode.values.text import shortened
from mynode.values.types import EMBEDDINGS, FLOAT, INTEGER, NUMERIC, REAL, SqlType, Value, array_of

_SPACES: Final = " \t\n\r\v\f"
_NUMBER: Final = r"\s*+([+-]?(?:(?:\d++\.?\d*+|\.\d++)(?:e[+-]?\d++)?|inf(?:inity)?|nan))\s*+"
_INDEX: Final = r"\s*+([+-]?\d{1,30})\s*+"
_ELEMENT: Final = re.compile(_NUMBER, re.ASCII | re.IGNORECASE).fullmatch
_PAIR: Final = re.compile(f"{_INDEX}:{_NUMBER}", re.ASCII | re.IGNORECASE).fullmatch
_SPARSE: Final = re.compile(rf"\{{([^}}]*+)\}}\s*+/{_INDEX}", re.ASCII).fullmatch
_LONGEST_TEXT: Final = 2 * MIB
_MOST_INDEX: Final = 2**31 - 1
_DENSE_HEAD: Final = Struct(">hh")
_SPARSE_HEAD: Final = Struct(">iii")
_from_json: Final = msgspec.json.Decoder(list[float]).decode


# --- text -------------------------------------------------------------------------------------------------------------


def text_of(value: Embedding) -> str:
    """The text form."""
    if not isinstance(value, SparseEmbedding):
        return f"[{','.join(written(value.numbers))}]"
    pairs = map("{}:{}".format, (value.indexes + 1).tolist(), written(value.numbers))
    return f"{{{','.join(pairs)}}}/{value.dimensions}"


def parse(kind: type[Embedding], text: str) -> Embedding:
    """The value of a text form. Raises an `SqlError`."""
    if len(text) > _LONGEST_TEXT:
        raise ProgramLimitExceededError(f"the text of a {kind.name} cannot be longer than {_LONGEST_TEXT} characters")
    return _parse_sparse(text) if kind is SparseEmbedding else _parse_dense(kind, text)


def _parse_dense(kind: type[Embedding], text: str) -> Embedding:
    inner = text.strip(_SPACES)
    if not (inner.startswith("[") and inner.endswith("]")):
        raise _invalid(kind, text)
    kind.check_dimensions(inner.count(",") + bool(inner[1:-1].strip(_SPACES)))
    with suppress(msgspec.DecodeError):  # Most texts are JSON, which is read five times as fast, but without -0.
        if np.isfinite(numbers := _floats(_from_json(inner))).all() and (numbers.all() or "-0" not in inner):
            return kind.of(numbers)
    matches = list(map(_ELEMENT, inner[1:-1].split(",")))
    if not all(matches):
        raise _invalid(kind, text)
    return kind.of(_read(kind, [each[1] for each in matches if each]))


def _parse_sparse(text: str) -> Embedding:
    if (whole := _SPARSE(text.lstrip(_SPACES))) is None:
        raise _invalid(SparseEmbedding, text)
    SparseEmbedding.check_count(whole[1].count(",") + 1)
    matches = list(map(_PAIR, whole[1].split(","))) if whole[1].strip(_SPACES) else []
    if not all(matches):
        raise _invalid(SparseEmbedding, text)
    pairs = [each.groups() for each in matches if each]
    indexes = np.array([max(0, min(int(index), _MOST_INDEX)) - 1 for index, _ in pairs], np.int64)
    numbers, order = _read(SparseEmbedding, [number for _, number in pairs]), indexes.argsort()
    if len(
        vanished := [number for (_, number), read in zip(pairs, numbers, strict=True) if not read and float(number)]
    ):
        raise NumericOutOfRangeError(f'"{shortened(vanished[0])}" is out of range for type sparsevec')
    return SparseEmbedding.at(int(whole[2]), indexes[order], numbers[order])


def _read(kind: type[Embedding], texts: Sequence[str]) -> Array:
    numbers = _floats(list(map(float, texts)))
    for at in np.flatnonzero(np.isinf(numbers))[:1].tolist():
        if "inf" not in texts[at].lower():
            raise NumericOutOfRangeError(f'"{shortened(texts[at])}" is out of range for type {kind.name}')
    return numbers


def _floats(numbers: Sequence[Any]) -> Array:
    """Those that are too large for 32 bits become infinite."""
    with np.errstate(over="ignore"):
        return np.array(numbers, np.float32)


def _invalid(kind: type[Embedding], text: str) -> InvalidTextRepresentationError:
    example = "{1:0.5,3:2}/3" if kind is SparseEmbedding else "[0.5,0,2]"
    return InvalidTextRepresentationError(
        f'invalid input syntax for type {kind.name}: "{shortened(text)}"', hint=f"Write it like {example}."
    )


# --- binary -----------------------------------------------------------------------------------------------------------


def send(value: Embedding) -> bytes:
    """The binary form."""
    if isinstance(value, DenseEmbedding):
        return _DENSE_HEAD.pack(value.dimensions, 0) + _swapped(value.data, value.width)
    return _SPARSE_HEAD.pack(value.dimensions, len(value.numbers), 0) + _swapped(value.data[4:], 4)


def receive(kind: type[Embedding], data: bytes) -> Embedding:
    """The inverse of `send`. Raises an `SqlError`."""
    head, width = (_DENSE_HEAD, kind.width) if issubclass(kind, DenseEmbedding) else (_SPARSE_HEAD, 8)
    if len(data) < head.size:
        raise Reader(data, kind.name).invalid()
    *counts, unused = head.unpack_from(data)
    kind.check_dimensions(counts[0])
    SparseEmbedding.check_count(counts[-1])
    if unused:
        raise DataExceptionError(f"expected unused to be 0, not {unused}")
    if len(body := data[head.size :]) != counts[-1] * width:
        raise Reader(data, kind.name).invalid()
    if head is _DENSE_HEAD:
        return kind.checked(_swapped(body, width))
    if len((value := kind.checked(_swapped(data[:4] + body, 4))).numbers) < counts[-1]:
        raise DataExceptionError("binary representation of sparsevec cannot contain zero values")
    return value


def _swapped(data: bytes, width: int) -> bytes:
    return np.frombuffer(data, f"u{width}").byteswap().tobytes()


# --- casts ------------------------------------------------------------------------------------------------------------


def converter(source: SqlType, target: SqlType) -> tuple[Callable[[Any], Value], bool] | None:
    """The function of the cast, if there is one besides those of texts, and whether the cast is implicit."""
    if source in EMBEDDINGS and target in EMBEDDINGS:
        return partial(_converted, BY_NAME[target.name]), EMBEDDINGS.index(source) < EMBEDDINGS.index(target)
    if target in EMBEDDINGS and source.element in (INTEGER, REAL, FLOAT, NUMERIC):
        return partial(_of_array, BY_NAME[target.name]), False
    if source in EMBEDDINGS[:2] and target is array_of(REAL):
        return lambda value: tuple(map(float, value.numbers.astype(str).tolist())), source is EMBEDDINGS[0]
    return None


def _converted(kind: type[Embedding], value: Embedding) -> Embedding:
    kind.check_dimensions(value.dimensions)
    return kind.of(value.spread())


def _of_array(kind: type[Embedding], array: tuple[Any, ...]) -> Embedding:
    if array and isinstance(array[0], tuple):
        raise DataExceptionError("array must be 1-D")
    kind.check_dimensions(len(array))
    if None in array:
        raise NullValueNotAllowedError("array must not contain nulls")
    return kind.of(_floats(array))
