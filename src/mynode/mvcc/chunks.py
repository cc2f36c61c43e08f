"""Sorted keys and their values in chunks, so that long sequences are merged and stored without a call for each key."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Sequence
from itertools import accumulate
from operator import add
from typing import Final, TypeAlias, TypeVar

import msgspec

from mynode.mvcc.keyspace import TABLE_BYTES, after_prefix

V = TypeVar("V")
Chunk: TypeAlias = tuple[list[bytes], list[V]]
"""Ascending keys and their values, in parallel lists that nobody changes."""
WriteChunk: TypeAlias = Chunk[bytes | None]
"""A value of None is a deletion."""

_DECODER: Final = msgspec.msgpack.Decoder(tuple[list[bytes], list[bytes | None]])


def encode_chunk(chunk: WriteChunk) -> bytes:
    """A msgpack array of two arrays: the keys, and the values."""
    return msgspec.msgpack.encode(chunk)


def decode_chunk(encoded: bytes) -> WriteChunk:
    """The reverse of `encode_chunk`."""
    return _DECODER.decode(encoded)


def bytes_of(keys: Iterable[bytes], values: Iterable[bytes | None]) -> int:
    """The length of all keys and values together."""
    return sum(map(len, keys)) + sum(map(len, filter(None, values)))


def within(chunk: Chunk[V], low: bytes, high: bytes | None) -> Chunk[V]:
    """The part with low <= key < high (None: to the end)."""
    keys, values = chunk
    first, end = bisect_left(keys, low), len(keys) if high is None else bisect_left(keys, high)
    return chunk if end - first == len(keys) else (keys[first:end], values[first:end])


def divided(chunk: WriteChunk, most_writes: int, most_bytes: int) -> Iterator[WriteChunk]:
    """The chunk in pieces within these limits, none of which has keys of two tables. A longer write stands alone."""
    keys, values = chunk
    ends = [0, *accumulate(map(add, map(len, keys), [len(value) if value else 0 for value in values]))]
    start = 0
    while start < len(keys):
        end = min(start + most_writes, len(keys))
        end = bisect_left(keys, after_prefix(keys[start][:TABLE_BYTES]), start, end)
        end = max(start + 1, bisect_right(ends, ends[start] + most_bytes, start, end + 1) - 1)
        yield keys[start:end], values[start:end]
        start = end


def aligned(sources: Iterable[Iterator[Chunk[V]]], *, reverse: bool = False) -> Iterator[list[Chunk[V]]]:
    """Cut several sequences at the same keys. Each list has what they hold in one range, in the order of the sources.

    With `reverse`, the chunks of each source come in descending order, and so do the ranges. For example:

        [a c e] [g h]   and   [b d]      give      [a c] [b d],   then [e],   then [g h]
    """
    heads = [(head, source) for source in sources if (head := _next(source))]
    while len(heads) > 1:
        bound = max(keys[0] for (keys, _), _ in heads) if reverse else min(keys[-1] for (keys, _), _ in heads)
        found: list[Chunk[V]] = []
        rests: list[tuple[Chunk[V], Iterator[Chunk[V]]]] = []
        for (keys, values), source in heads:
            cut = bisect_left(keys, bound) if reverse else bisect_right(keys, bound)
            if cut == (len(keys) if reverse else 0):
                rests.append(((keys, values), source))
                continue
            below, above = (keys[:cut], values[:cut]), (keys[cut:], values[cut:])
            found.append(above if reverse else below)
            rests.append((below if reverse else above, source))
        yield found
        heads = [(head, source) for rest, source in rests if (head := rest if rest[0] else _next(source))]
    for head, source in heads:
        yield [head]
        yield from ([chunk] for chunk in source if chunk[0])


def _next(source: Iterator[Chunk[V]]) -> Chunk[V] | None:
    return next((chunk for chunk in source if chunk[0]), None)


def merged(sources: Iterable[Iterator[Chunk[V]]], *, reverse: bool = False) -> Iterator[Chunk[V]]:
    """The sources as one sequence. Of the values of one key, that of the last source counts."""
    return map(_united, aligned(sources, reverse=reverse))


def _united(chunks: Sequence[Chunk[V]]) -> Chunk[V]:
    if len(chunks) == 1:
        return chunks[0]
    latest: dict[bytes, V] = {}
    for keys, values in chunks:
        latest.update(zip(keys, values, strict=True))
    keys = sorted(latest)
    return keys, list(map(latest.__getitem__, keys))


def gathered(chunks: Iterable[WriteChunk], writes: int, size_bytes: int) -> Iterator[WriteChunk]:
    """Join consecutive chunks until they have so many writes, or so many bytes."""
    keys: list[bytes] = []
    values: list[bytes | None] = []
    size = 0
    for more_keys, more_values in chunks:
        keys += more_keys
        values += more_values
        size += bytes_of(more_keys, more_values)
        if len(keys) >= writes or size >= size_bytes:
            yield keys, values
            keys, values, size = [], [], 0
    if keys:
        yield keys, values
