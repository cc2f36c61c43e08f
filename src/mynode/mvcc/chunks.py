"""Sorted keys and their values in chunks, so that long sequences are merged and stored without a call for each key."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Sequence
from itertools import accumulate
from operator import add, lt
from typing import Final, TypeAlias

import msgspec

from mynode.base.frozen import Frozen
from mynode.base.limits import STAGED_PART_BYTES, STAGED_PART_WRITES
from mynode.base.pausing import pause_if_due
from mynode.mvcc.keyspace import TABLE_BYTES, after_prefix

type Chunk[V] = tuple[list[bytes], list[V]]
"""Ascending keys and their values, in parallel lists that nobody changes."""
WriteChunk: TypeAlias = Chunk[bytes | None]
"""A value of None is a deletion."""

_DECODER: Final = msgspec.msgpack.Decoder(tuple[list[bytes], list[bytes | None]])


class Part(Frozen, gc=False):
    """An encoded chunk of writes to one table. The temporary file, the log and the tree all store the same bytes.

    Attributes:
        first, last, count: its first and last key, and the number of its keys.
        encoded: a msgpack array of two arrays: the keys, and the values.
    """

    first: bytes
    last: bytes
    count: int
    encoded: bytes

    @classmethod
    def of(cls, chunk: WriteChunk) -> Part:
        """The part with these writes, of which there is at least one."""
        keys, _ = chunk
        return cls(keys[0], keys[-1], len(keys), msgspec.msgpack.encode(chunk))


def decode_chunk(encoded: bytes) -> WriteChunk:
    """The writes of a part. Raises `ValueError` if these bytes are something else."""
    return _DECODER.decode(encoded)


def is_ascending(keys: Sequence[bytes]) -> bool:
    """Whether each key is above the one before."""
    return all(map(lt, keys, keys[1:]))


def bytes_of(keys: Iterable[bytes], values: Iterable[bytes | None]) -> int:
    """The length of all keys and values together."""
    return len(b"".join(keys)) + sum(map(len, filter(None, values)))


def within[V](chunk: Chunk[V], low: bytes, high: bytes | None) -> Chunk[V]:
    """The part with low <= key < high (None: to the end)."""
    keys, values = chunk
    first, end = bisect_left(keys, low), len(keys) if high is None else bisect_left(keys, high)
    return chunk if end - first == len(keys) else (keys[first:end], values[first:end])


def divided(chunk: WriteChunk, most_writes: int, most_bytes: int) -> Iterator[WriteChunk]:
    """The chunk in pieces within these limits, none of which has keys of two tables. A longer write stands alone.

    Adding up the writes one by one is slow. So each piece is first tried with the number that suited the one before.
    """
    keys, values = chunk
    start, count = 0, most_writes
    while start < len(keys):
        end = bisect_left(keys, after_prefix(keys[start][:TABLE_BYTES]), start, min(start + count, len(keys)))
        if (size_bytes := bytes_of(keys[start:end], values[start:end])) > most_bytes:
            sizes = map(add, map(len, keys[start:end]), [len(value or b"") for value in values[start:end]])
            ends = list(accumulate(sizes))
            end = start + max(1, bisect_right(ends, most_bytes))
            size_bytes = ends[end - start - 1]
        yield keys[start:end], values[start:end]
        start, count = end, max(1, min(most_writes, (end - start) * most_bytes * 15 // 16 // size_bytes))


def in_parts(chunks: Iterable[WriteChunk]) -> Iterator[Part]:
    """The writes of ascending chunks, with pauses."""
    for chunk in gathered(chunks, 8 * STAGED_PART_WRITES, 8 * STAGED_PART_BYTES):
        for piece in divided(chunk, STAGED_PART_WRITES, STAGED_PART_BYTES):
            pause_if_due()
            yield Part.of(piece)


def aligned[V](sources: Iterable[Iterator[Chunk[V]]], *, reverse: bool = False) -> Iterator[list[Chunk[V]]]:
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
            taken, rest = (above, below) if reverse else (below, above)
            if len(heads) > 2 and 0 < len(rest[0]) < len(taken[0]) and (more := _next(source)):
                rest = _joined(more, rest) if reverse else _joined(rest, more)  # It would end the next range early.
            found.append(taken)
            rests.append((rest, source))
        yield found
        heads = [(head, source) for rest, source in rests if (head := rest if rest[0] else _next(source))]
    for head, source in heads:
        yield [head]
        yield from ([chunk] for chunk in source if chunk[0])


def _next[V](source: Iterator[Chunk[V]]) -> Chunk[V] | None:
    return next((chunk for chunk in source if chunk[0]), None)


def _joined[V](below: Chunk[V], above: Chunk[V]) -> Chunk[V]:
    return below[0] + above[0], below[1] + above[1]


def merged[V](sources: Iterable[Iterator[Chunk[V]]], *, reverse: bool = False) -> Iterator[Chunk[V]]:
    """The sources as one sequence. Of the values of one key, that of the last source counts."""
    return map(_united, aligned(sources, reverse=reverse))


def _united[V](chunks: Sequence[Chunk[V]]) -> Chunk[V]:
    if len(chunks) == 1:
        return chunks[0]
    latest: dict[bytes, V] = {}
    for keys, values in chunks:
        latest.update(zip(keys, values, strict=True))
    pause_if_due()
    keys = sorted(latest)
    pause_if_due()
    return keys, list(map(latest.__getitem__, keys))


def gathered(chunks: Iterable[WriteChunk], writes: int, size_bytes: int) -> Iterator[WriteChunk]:
    """Join consecutive chunks until they have so many writes, or so many bytes."""
    keys: list[bytes] = []
    values: list[bytes | None] = []
    size = 0
    for more_keys, more_values in chunks:
        keys += more_keys
        values += more_values
        if len(keys) >= writes or (size := size + bytes_of(more_keys, more_values)) >= size_bytes:
            yield keys, values
            keys, values, size = [], [], 0
    if keys:
        yield keys, values
