"""Counts the bytes of the long values and temporary blocks that are read, so that a batch of long rows can end early.

Measuring each row would slow down the short ones, and a sample would miss rare long ones. The count is for the whole
process. So what others read meanwhile can end a batch too, and no result may depend on where a batch ends.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import islice

from mynode.base.limits import MIB, ROWS_PER_BATCH

_BATCH_BYTES = 4 * MIB
read_bytes = 0
"""Readers add to this."""


def batch_limit() -> int:
    """A batch that begins now ends when `read_bytes` exceeds this."""
    return read_bytes + _BATCH_BYTES


def one_batch[T](items: Iterator[T], most: int = ROWS_PER_BATCH) -> Iterator[T]:
    """The next items, at least one if there is any. What the caller reads for an item counts too."""
    limit = batch_limit()
    for item in islice(items, most):
        yield item
        if read_bytes > limit:
            return


def batches[T](items: Iterable[T], most: int = ROWS_PER_BATCH) -> Iterator[list[T]]:
    """All items, in batches."""
    rest = iter(items)
    while batch := list(one_batch(rest, most)):
        yield batch


def merged[T](parts: Iterable[Iterable[T]], enough: int) -> Iterator[list[T]]:
    """Batches of whole parts. A batch ends once it has `enough` items, or enough has been read."""
    batch: list[T] = []
    limit = batch_limit()
    for part in parts:
        batch += part
        if batch and (len(batch) >= enough or read_bytes > limit):
            yield batch
            batch, limit = [], batch_limit()
    if batch:
        yield batch
