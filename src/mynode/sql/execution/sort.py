"""Sorting, with pauses: rows are distributed to pieces, and each piece is sorted in a few milliseconds.

The limits between the pieces come from a sample of the first key ("Samplesort", Frazer and McKellar, 1970). For
example, with the limits 4 and 7:

    rows       5 1 8 3 4 9 2 4 7 0 6 7
    pieces     1 3 2 0 | 4 4 | 5 6 | 7 7 | 8 9

Rows that are equal to a limit only need to be sorted by the other keys. A piece that is too long is distributed again.
A piece fits into the processor's cache, and the next operator gets its rows while they are still there.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Iterator, Sequence
from itertools import chain, islice
from math import inf
from typing import Final

from mynode.base.frozen import Frozen
from mynode.base.limits import ROWS_PER_BATCH
from mynode.base.pausing import empty, pause_if_due
from mynode.sql.execution.compiler import KeysFunction
from mynode.sql.execution.context import Batches, ExecutionContext
from mynode.values.types import Row

_FEW_ROWS: Final = 256
_RUN_ROWS: Final = 4_096
"""The number of rows that are sorted without a pause."""
_PIECE_ROWS: Final = 1_024
"""The intended length of a piece."""
_MOST_LIMITS: Final = 1_024
_SAMPLED: Final = 4
"""The sample has this many keys for each limit."""


class SortPass(Frozen):
    """A stable sort by one key. `keys_of` computes the keys of rows."""

    keys_of: KeysFunction
    descending: bool


def sorted_rows(
    source: Batches, passes: Sequence[SortPass], first: Callable[[ExecutionContext], Row] | None = None
) -> Batches:
    """The sorted rows. The passes are applied one after another, so the last one has the highest priority.

    Args:
        first: computes a limit and an offset. Only the first `limit` + `offset` rows are returned, and at most about
            twice as many are held in memory.
    """

    def run(context: ExecutionContext) -> Iterator[list[Row]]:
        wanted = _wanted(first(context)) if first else None
        room = inf if wanted is None else wanted + max(wanted, _FEW_ROWS)
        memory, held_bytes = context.memory, 0
        room_bytes = inf if wanted is None else memory.little_bytes
        rows: list[Row] = []
        last_wanted: list[Row] = []
        try:
            for source_batch in source(context):
                batch = _not_after(last_wanted, source_batch, passes[-1], context) if last_wanted else source_batch
                if not batch:
                    continue
                held_bytes += memory.keep(batch)
                rows += batch
                if len(rows) > room or held_bytes > room_bytes:
                    rows = in_order(rows, passes, context)[:wanted]
                    last_wanted = rows[-1:] if len(rows) == wanted else []
                    memory.release(held_bytes)
                    held_bytes = memory.keep(rows)
                    room_bytes = max(2 * held_bytes, memory.little_bytes)
            count = len(rows) if wanted is None else min(wanted, len(rows))
            ordered = islice(chain.from_iterable(_pieces(rows, passes, context)), count)
            while batch := list(islice(ordered, ROWS_PER_BATCH)):
                pause_if_due()
                yield batch
        finally:
            memory.release(held_bytes)
            empty(rows)

    return run


def _wanted(limit_and_offset: Row) -> int | None:
    numbers = [number or 0 for number in limit_and_offset if isinstance(number, int)]
    if not isinstance(limit_and_offset[0], int) or min(numbers) < 0:
        return None
    return sum(numbers)


def _not_after(last: list[Row], rows: list[Row], sort_pass: SortPass, context: ExecutionContext) -> list[Row]:
    """The rows that do not come after the last wanted one, as far as this pass can tell."""
    (limit,), keys = sort_pass.keys_of(last, context), sort_pass.keys_of(rows, context)
    if sort_pass.descending:
        return [row for key, row in zip(keys, rows, strict=True) if not key < limit]
    return [row for key, row in zip(keys, rows, strict=True) if not limit < key]


def in_order(rows: list[Row], passes: Sequence[SortPass], context: ExecutionContext) -> list[Row]:
    """The sorted rows. The passes are applied one after another."""
    return list(chain.from_iterable(_pieces(rows, passes, context)))


def _pieces(rows: list[Row], passes: Sequence[SortPass], context: ExecutionContext) -> Iterator[list[Row]]:
    """The sorted rows, a piece at a time."""
    waiting = [(rows, passes)]
    while waiting:
        pause_if_due()
        piece, needed = waiting.pop()
        if not needed or len(piece) <= 1:
            yield piece
        elif len(piece) <= _RUN_ROWS:
            order = list(range(len(piece)))
            for sort_pass in needed:
                pause_if_due()
                order.sort(key=sort_pass.keys_of(piece, context).__getitem__, reverse=sort_pass.descending)
            yield [piece[ordinal] for ordinal in order]
        else:
            parts = _distributed(piece, needed[-1].keys_of, context)
            found = [(part, needed[:-1] if number % 2 else needed) for number, part in enumerate(parts) if part]
            waiting += found if needed[-1].descending else reversed(found)


def _distributed(rows: list[Row], keys_of: KeysFunction, context: ExecutionContext) -> list[list[Row]]:
    """The rows below the first limit, those equal to it, those between it and the second limit, and so on."""
    step = max(_PIECE_ROWS, len(rows) // _MOST_LIMITS) // _SAMPLED | 1
    limits = sorted(keys_of(rows[::step], context))[_SAMPLED // 2 :: _SAMPLED]
    parts: list[list[Row]] = [[] for _ in range(2 * len(limits) + 1)]
    above, equal = parts[::2], parts[1::2]
    for start in range(0, len(rows), _RUN_ROWS):
        pause_if_due()
        run = rows[start : start + _RUN_ROWS]
        for key, row in zip(keys_of(run, context), run, strict=True):
            ordinal = bisect_right(limits, key)
            if ordinal == 0 or limits[ordinal - 1] < key:
                above[ordinal].append(row)
            else:
                equal[ordinal - 1].append(row)
    return parts
