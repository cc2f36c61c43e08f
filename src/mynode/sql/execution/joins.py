"""Joins: by a hash table of the right side, or by running the right side for each row of the left side.

A hash join reads the right side into a table of rows by their keys. Then it reads the left side batch by batch, and
looks up the partners of each row:

    left        right, by key          LEFT JOIN ON left.k = right.k
    k  a        k=1: (1, x), (1, y)    (1, p, 1, x), (1, p, 1, y)
    1  p        k=3: (3, z)            (2, q, NULL, NULL)
    2  q
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Any, Final, TypeAlias

from mynode.base.frozen import Frozen
from mynode.base.limits import ROWS_PER_BATCH
from mynode.base.pausing import empty, pause_if_due, with_pauses
from mynode.sql.execution.compiler import KeysFunction, PairsFunction, RowsFunction
from mynode.sql.execution.context import Batches, ExecutionContext, in_batches
from mynode.sql.plan import ONE_SIDED, JoinKind
from mynode.values.types import Row, Value

_ALL: Final[Row] = ()
_PAIRS_AT_ONCE: Final = 8 * ROWS_PER_BATCH
"""The maximum number of row pairs that one call builds, which takes less than a millisecond."""


class JoinSide(Frozen):
    """One input of a join.

    Attributes:
        width: the number of columns.
        key_of: computes the keys of rows; None if all rows have the same key. A row with the key None has no partner.
        same: whether it returns the same rows in each run of an execution. Then the hash table is built only once.
        short_keys: whether a batch of keys can be hashed without a pause.
    """

    rows: Batches
    width: int
    key_of: KeysFunction | None
    same: bool = False
    short_keys: bool = False

    def keys(self, batch: list[Row], context: ExecutionContext) -> list[Any]:
        """The key of each row."""
        return [_ALL] * len(batch) if self.key_of is None else self.key_of(batch, context)

    def keyed(self, batch: list[Row], context: ExecutionContext) -> Iterator[tuple[Any, Row]]:
        """Pairs of a key and its row."""
        pairs = zip(self.keys(batch, context), batch, strict=True)
        return pairs if self.short_keys else with_pauses(pairs)


class _Table:
    """The rows of a join's right side.

    Attributes:
        rows: all rows. For a full join, each has its number as an additional last value.
        by_key: the rows whose key is not None.
        most: the greatest number of rows with the same key.
        matched: for a full join, the numbers of the rows that have a partner.
        held_bytes: how much of the statement's memory they use.
    """

    __slots__ = ("by_key", "held_bytes", "matched", "most", "rows")

    def __init__(self) -> None:
        self.rows: list[Row] = []
        self.by_key: dict[Any, list[Row]] = {}
        self.most = 0
        self.matched: set[Value] = set()
        self.held_bytes = 0

    def fill(self, side: JoinSide, kind: JoinKind, context: ExecutionContext) -> None:
        by_key = self.by_key
        for batch in side.rows(context):
            self.held_bytes += context.memory.keep(batch)
            rows = batch
            if kind is JoinKind.FULL:
                rows = [(*row, number) for number, row in enumerate(batch, len(self.rows))]
            self.rows += rows
            for key, row in side.keyed(rows, context):
                if key in by_key:
                    by_key[key].append(row)
                elif key is not None:
                    by_key[key] = [row]
        self.most = max(map(len, by_key.values()), default=0)

    def let_go(self, context: ExecutionContext) -> None:
        context.memory.release(self.held_bytes)
        empty(self.by_key)
        empty(self.rows)


Match: TypeAlias = Callable[[list[Row], _Table, ExecutionContext], Iterator[list[Row]]]
"""Computes the result of a join for a batch of its left side."""


def _joined(left: JoinSide, right: JoinSide, kind: JoinKind, match: Match) -> Batches:
    """A join that calls `match` for each batch of the left side, with the hash table of the right side.

    The table is built in each run, unless its rows are always the same. While the left side computes its next batch,
    only this one function of the join is on the stack. So a chain of hundreds of joins does not exceed Python's limit.
    """
    token = object()

    def run(context: ExecutionContext) -> Iterator[list[Row]]:
        kept: _Table | None = context.kept.get(token)
        table = kept or _Table()
        try:
            if kept is None:
                table.fill(right, kind, context)
                if right.same:
                    kept = context.kept[token] = table
                    context.held += (table.by_key, table.rows)
            if kind is JoinKind.INNER and not table.by_key:
                return
            for batch in left.rows(context):
                pause_if_due()
                yield from match(batch, table, context)
            if kind is JoinKind.FULL:
                yield from _unmatched(table, left.width)
        finally:
            if kept is None:
                table.let_go(context)

    return run


def hash_joined(left: JoinSide, right: JoinSide, kind: JoinKind, test: RowsFunction | None) -> Batches:
    """An outer, semi or anti join by equal keys.

    Args:
        test: a filter for the pairs of rows with equal keys.
    """
    nulls = (None,) * right.width

    def outer(batch: list[Row], table: _Table, context: ExecutionContext) -> Iterator[list[Row]]:
        joined: list[Row] = []
        for key, row in left.keyed(batch, context):
            has_match = False
            for matches in _matches(row, table.by_key.get(key, []), test, context):
                has_match = has_match or bool(matches)
                if kind is JoinKind.FULL:
                    table.matched.update([match[-1] for match in matches])
                    joined += [match[:-1] for match in matches]
                else:
                    joined += matches
                if len(joined) >= ROWS_PER_BATCH:
                    yield joined
                    joined = []
            if not has_match:
                joined.append(row + nulls)
        yield joined

    def one_sided(batch: list[Row], table: _Table, context: ExecutionContext) -> Iterator[list[Row]]:
        """The left rows with a partner for a semi join, those without for an anti join."""
        by_key, wanted = table.by_key, kind is JoinKind.SEMI
        kept: list[Row] = []
        for key, row in left.keyed(batch, context):
            has_match = key in by_key
            if has_match and test is not None:
                has_match = any(_matches(row, by_key[key], test, context))
            if has_match is wanted:
                kept.append(row)
        yield kept

    return _joined(left, right, kind, one_sided if kind in ONE_SIDED else outer)


def _unmatched(table: _Table, left_width: int) -> Iterator[list[Row]]:
    """The right rows of a full join that have no partner."""
    nulls = (None,) * left_width
    for batch in in_batches(table.rows):
        yield [(*nulls, *row[:-1]) for row in batch if row[-1] not in table.matched]


def _matches(row: Row, others: list[Row], test: RowsFunction | None, context: ExecutionContext) -> Iterator[list[Row]]:
    """The pairs of the row with each of the others that pass the test."""
    for start in range(0, len(others), ROWS_PER_BATCH):
        pause_if_due()
        pairs = [row + other for other in others[start : start + ROWS_PER_BATCH]]
        yield test(pairs, context) if test else pairs


def inner_joined(left: JoinSide, right: JoinSide, make: PairsFunction) -> Batches:
    """An inner join by equal keys. `make` filters the pairs and computes the rows of the result."""

    def match(batch: list[Row], table: _Table, context: ExecutionContext) -> Iterator[list[Row]]:
        pairs = zip(batch, map(table.by_key.get, left.keys(batch, context)), strict=True)
        is_skewed = table.most > _PAIRS_AT_ONCE // ROWS_PER_BATCH
        return _many(pairs, make, context) if is_skewed else iter((make(pairs, context),))

    return _joined(left, right, JoinKind.INNER, match)


def _many(
    matches: Iterator[tuple[Row, list[Row] | None]], make: PairsFunction, context: ExecutionContext
) -> Iterator[list[Row]]:
    """The result for a batch that can have very many pairs, computed in parts."""
    waiting: list[tuple[Row, list[Row]]] = []
    pairs = 0
    for row, partners in matches:
        for start in range(0, len(partners or ()), ROWS_PER_BATCH):
            part = (partners or [])[start : start + ROWS_PER_BATCH]
            if pairs + len(part) > ROWS_PER_BATCH:
                pause_if_due()
                yield make(waiting, context)
                waiting, pairs = [], 0
            waiting.append((row, part))
            pairs += len(part)
    yield make(waiting, context)


def lookup_joined(
    left: Batches, right: Batches, bindings: Sequence[tuple[int, int]], right_width: int, kind: JoinKind
) -> Batches:
    """A join that runs its right side for each row of the left side.

    Args:
        bindings: the columns of the left side that the right side uses: their ids and their ordinals in the row.
    """
    nulls = (None,) * right_width

    def run(context: ExecutionContext) -> Iterator[list[Row]]:
        outer = context.outer

        def bind(row: Row) -> None:
            for column_id, ordinal in bindings:
                outer[column_id] = row[ordinal]

        for batch in left(context):
            joined: list[Row] = []
            for row in batch:
                bind(row)
                has_match = False
                for others in right(context):
                    has_match = has_match or bool(others)
                    if kind in ONE_SIDED:
                        if has_match:
                            break
                        continue
                    joined += [row + other for other in others]
                    if len(joined) >= ROWS_PER_BATCH:
                        yield joined
                        joined = []
                        bind(row)  # the consumer may have changed these outer values for a sub-query
                if kind in ONE_SIDED:
                    if has_match is (kind is JoinKind.SEMI):
                        joined.append(row)
                elif not has_match and kind is JoinKind.LEFT:
                    joined.append(row + nulls)
            yield joined

    return run
