"""A radix sort for integers, and for short texts and UUIDs by their bytes. UTF-8 has the order of the code points."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import chain
from typing import Any, Final
from uuid import UUID

import numpy as np

from mynode.base.pausing import pause_if_due
from mynode.sql.execution.vectors.columns import LIMIT, Array, Numbers, Objects, Ordinals, portions
from mynode.sql.physical.kinds import Kind
from mynode.values import types

BY_BYTES: Final = (types.TEXT, types.VARCHAR, types.UUID)
_LONGEST_BYTES: Final = 64
_WORD: Final = np.dtype(">u8")


def radix_order(keys: Iterable[Array], length: int) -> Ordinals:
    """The stable order of the rows by these integers. The last array has the highest priority."""
    order: Ordinals = np.arange(length)
    for digits in chain.from_iterable(map(_digits, keys)):
        pause_if_due()
        moves = np.argsort(digits.take(order), kind="stable")
        pause_if_due()
        order = order.take(moves)
    return order


def _digits(array: Array) -> Iterator[Array]:
    """The integers in parts of 16 bits, the lowest first. numpy sorts these so fast that no pause is needed."""
    pause_if_due()
    offsets = np.subtract(array, int(array.min()), dtype=np.int64).view(np.uint64)
    parts = offsets.astype("<u8", copy=False).view("<u2").reshape(-1, 4)
    yield from parts.T[: -(-int(offsets.max()).bit_length() // 16)]


def ranked(vector: Objects) -> Numbers | None:
    """Integers in the order of values of a type in `BY_BYTES`. None if one is long, or has a collation."""
    vector, parts = vector.trimmed(), []
    for portion in portions(vector.values):
        if (part := _as_bytes(portion.tolist())) is None:
            return None
        parts.append(part)
    width = -(-max(part.itemsize for part in parts) // _WORD.itemsize)
    padded = np.concatenate(parts, dtype=f"S{width * _WORD.itemsize}")  # No text has a NUL.
    ranks = _ranks(padded.view(_WORD).reshape(-1, width))
    return Numbers.of(Kind.INTEGER, ranks.take(vector.codes), vector.are_null())


def _ranks(rows: Array) -> Array:
    """Sorts rows of words by the first word, then those that are still tied by the second, and so on."""
    order = np.arange(len(rows))
    tied, begins = order.copy(), order == 0
    for column in rows.T:
        pause_if_due()
        own = order.take(tied)
        words = (column[own].astype(np.uint64) ^ np.uint64(LIMIT)).view(np.int64)
        if not len(words) or words.min() == words.max():
            continue
        starts = begins.take(tied)
        local = radix_order([words, np.cumsum(starts)], len(own))
        order[tied], words = own.take(local), words.take(local)
        pause_if_due()
        starts[1:] |= words[1:] != words[:-1]
        begins[tied] = starts
        tied = tied[~(starts & np.append(starts[1:], True))]
    ranks = np.empty(len(rows), np.int64)
    ranks[order] = np.cumsum(begins)
    return ranks


def _as_bytes(values: list[Any]) -> Array | None:
    found = set(map(type, values)) - {type(None)}
    if found == {UUID}:
        return np.array([b"" if value is None else value.int.to_bytes(16) for value in values], "S16")
    texts = [value or "" for value in values]
    if not found <= {str} or max(map(len, texts)) > _LONGEST_BYTES:
        return None
    encoded = np.array(list(map(str.encode, texts)), "S")
    return encoded if encoded.itemsize <= _LONGEST_BYTES else None
