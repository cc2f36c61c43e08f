"""Lets a long scan by rows test its filter on vectors, and decode only the rows that pass.

UPDATE, DELETE, FOR UPDATE and the scan below a LIMIT work on rows. After many rows of which few have passed, such a
scan goes on a stretch at a time (`mvcc.stretches`). It tests the stretch's columns, and fetches the rows that pass.

A stretch is still read row by row

- if many of its rows pass,
- if the test raises an error,
- if the transaction has written in it, or
- if it has changed since the last scan, and the cache has its rows or room for them. A write discards the columns of
  a whole stretch, but the rows of only one leaf.

The filter above still decides, and the range that the scan has passed enters the read set as usual.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import cache
from typing import Final, TypeAlias

from mynode.base.frozen import Frozen
from mynode.base.limits import ROWS_PER_BATCH
from mynode.base.pausing import pause_if_due
from mynode.base.sql_errors import SqlError
from mynode.mvcc.decoded import Run
from mynode.mvcc.stretches import COLUMN_CACHE, Stretch, stretches
from mynode.mvcc.transaction import Transaction
from mynode.relation.paths import KeyLimits
from mynode.relation.rows import TableRows
from mynode.sql import plan
from mynode.sql.execution.compiler import Compiler
from mynode.sql.execution.context import ExecutionContext
from mynode.sql.execution.scan import Begun, Given, Relief
from mynode.sql.execution.vectors.sizes import BULKY_BYTES, object_bytes
from mynode.sql.optimizer.normalize.condition_order import early_parts
from mynode.sql.plan.expressions import Expression, columns_in, conjunction
from mynode.values.sizes import estimated_bytes
lazy from mynode.sql.execution.vectors import build as vectors

KeyFinder: TypeAlias = Callable[[Stretch, ExecutionContext, int], list[bytes]]
"""See `ColumnScan.passing_keys`."""

_FEW: Final = 0.1
"""Up to this share of the rows, fetching each by its key is faster than decoding all."""
_WORTH: Final = 5_000
"""The fewest remaining rows for which it pays to test a whole stretch."""


def relief(node: plan.Scan, rows: TableRows, parts: Sequence[Expression]) -> Relief:
    """For a scan whose rows must pass all these conditions, which have no effects."""
    light = early_parts(filter(columns_in, parts), lambda part: object_bytes(node, columns_in(part)) <= BULKY_BYTES)
    if (condition := conjunction(tuple(light))) is None:
        return lambda *_: None
    passing = Compiler(node.table_columns).positions(condition)
    finder = cache(lambda: vectors.key_finder(node, rows, condition))

    def relieve(
        begun: Begun, rest: KeyLimits, last: Run, give: Given, context: ExecutionContext
    ) -> Iterator[Run] | None:
        sample, kept = last[1], give.decoder.cache
        try:
            if len(passing(rows.arrange(sample) if rows.arrange else sample, context)) > _FEW * len(sample):
                return None
        except SqlError:  # The filter raised no error for these rows, so one of its other parts is a guard.
            return None
        reader = (begun if isinstance(begun, Transaction) else Transaction(begun)).unrecorded()
        count = reader.view.tree.estimated_count(*rest)
        whole = stretches(reader, rows.low, rows.high) if count > _WORTH else ()
        ahead = [each for each in whole if each.low < rest[1] and each.high > rest[0]]
        if not any(each.twigs for each in ahead):
            return None
        do_rows_fit = kept.kept_bytes + count * estimated_bytes(sample) / len(sample) <= kept.limit_bytes
        return _Scan(finder, rest, give, context, do_rows_fit, COLUMN_CACHE.now()).runs(ahead)

    return relieve


class _Seen(Frozen):
    """Marks a stretch in the cache. A later scan that finds it knows that the stretch has not changed."""

    size_bytes: int = 2_000


class _Scan(Frozen):
    """The rest of a scan. For `began`, see `StretchCache.keep`."""

    finder: Callable[[], KeyFinder]
    limits: KeyLimits
    give: Given
    context: ExecutionContext
    do_rows_fit: bool
    began: int

    def runs(self, ahead: Sequence[Stretch]) -> Iterator[Run]:
        reverse, decoder, size, has_failed = self.give.reverse, self.give.decoder, ROWS_PER_BATCH, False
        for stretch in reversed(ahead) if reverse else ahead:
            pause_if_due()
            reader, low, high = stretch.reader, max(stretch.low, self.limits[0]), min(stretch.high, self.limits[1])
            try:
                keys = self._passing(stretch) if stretch.twigs and not has_failed else None
            except SqlError:  # The filter raises it again, if the statement gets as far as that row.
                keys, has_failed = None, True
            if keys is None or len(keys) > _FEW * reader.view.tree.estimated_count(stretch.low, stretch.high):
                yield from reader.scan_runs(low, high, reverse=reverse, first=size, longest=size, decoder=decoder)
                continue
            keys = [key for key in (reversed(keys) if reverse else keys) if low <= key < high]
            while keys:
                found = reader.get_rows(keys[:size], decoder)
                yield keys[: len(found)], found
                del keys[: len(found)]

    def _passing(self, stretch: Stretch) -> list[bytes] | None:
        if COLUMN_CACHE.find(stretch) or not (self.do_rows_fit or self._has_kept_rows(stretch)):
            return self.finder()(stretch, self.context, self.began)
        COLUMN_CACHE.keep(stretch, {_Seen: _Seen()}, self.began)
        return None

    def _has_kept_rows(self, stretch: Stretch) -> bool:
        """Judged by the leaf that the scan reaches last, because short scans keep the first ones."""
        leaves = stretch.reader.view.tree.leaves(stretch.low, stretch.high, reverse=not self.give.reverse)
        return next((type(leaf.decoded) is dict for leaf, first, end in leaves if first < end), False)
