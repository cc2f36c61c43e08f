"""Runs a correlated sub-query or a LATERAL for many outer rows at once.

Starting its operators takes longer than processing a few rows. So each operator runs once for all the outer rows, as in
"Unnesting Arbitrary Queries" (Neumann and Kemper, 2015). Each row begins with the number of its outer row and the outer
values, and that number is the first key of every sort and group:

    (SELECT title FROM post WHERE author = u.id ORDER BY day LIMIT 1)

    outer rows     scan                  sort                  limit
    0  u.id = 7    0 7  Tea, Monday      0 7  Jam, Sunday      0 7  Jam, Sunday
    1  u.id = 9    0 7  Jam, Sunday      0 7  Tea, Monday
    2  u.id = 4    2 4  Ink, Friday      2 4  Ink, Friday      2 4  Ink, Friday

Unlike a join, this reads only the rows that single runs would read. It stops at the outer row where the rows become too
many, and answers nothing if they are long or fail. Single runs take over from there, and decide which error is raised.

Invariant: between two steps, the rows are in the order of their numbers, and those of each outer row are complete.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from functools import cache, partial
from itertools import chain, groupby, islice
from math import ceil
from operator import itemgetter
from typing import Any, Final, TypeAlias

from mynode.base import intake
from mynode.base.errors import QueryMemoryError, TemporaryFileLimitError
from mynode.base.limits import ROWS_PER_BATCH
from mynode.base.sql_errors import SqlError
from mynode.sql import plan
from mynode.sql.execution.compiler import Compiler
from mynode.sql.execution.context import Batches, ExecutionContext
from mynode.sql.execution.joins import Joining, Probed, tested_match
from mynode.sql.execution.operators import checked_counts
from mynode.sql.functions.series import returning
from mynode.sql.optimizer.estimate import estimated_rows, finds_single_rows, has_statistics
from mynode.sql.optimizer.paths.costs import can_batch
from mynode.sql.optimizer.rewriting import change_expressions, column_for, new_column, with_first_input
from mynode.sql.plan.expressions import (
    ColumnValue,
    Constant,
    Expression,
    OuterValue,
    PlanColumn,
    SortKey,
    as_inner,
    is_built_in,
    outer_columns_of,
)
from mynode.sql.plan.parts import are_read_whole, calls_volatile, expressions, inputs, nodes, outer_columns
from mynode.values.sizes import estimated_bytes
from mynode.values.types import INTEGER, RECORD, SHORT_TYPES, Row

Build: TypeAlias = Callable[[plan.QueryNode], Batches]
Answers: TypeAlias = Callable[[Sequence[Row], ExecutionContext], Iterator[list[list[Row]]]]
"""Yields the sub-query's rows for each outer row, for several outer rows at a time. It can stop before the last."""
_Step: TypeAlias = Callable[[list[Row], list[Row], ExecutionContext], list[Row]]
"""Takes the rows so far, and the numbered outer rows. It removes the last outer rows if it cannot finish them."""
_Counts: TypeAlias = tuple[Expression | None, Expression | None]

FEWEST_OUTER_ROWS: Final = 8
_MOST_OUTER_ROWS: Final = 64
"""How many outer rows run together."""
_MOST_ROWS: Final = 16
"""If an outer row has more rows than this on average, their numbers cost more than starting the operators."""
_MOST_NODES: Final = 100
_NUMBER: Final[Callable[[Row], Any]] = itemgetter(0)


def applying(node: plan.Apply, build: Build) -> Answers | None:
    """For a sub-query in an expression. None if it must run for each outer row."""
    return answers_for(node.subquery, node.input.columns, build, is_whole=not isinstance(node.question, plan.AnyRow))


def joining(node: plan.LookupJoin, by_rows: Joining, build: Build) -> Joining:
    """A faster form of the join `by_rows`. It is compiled when the first batch needs it."""
    compiled = cache(
        lambda: answers_for(node.right, node.left.columns, build, is_whole=node.kind not in plan.ONE_SIDED)
    )
    match = tested_match(node.kind, len(node.right.columns), None)

    def run(left: Iterable[list[Row]], context: ExecutionContext) -> Iterator[list[Row]]:
        for batch in left:
            rest, answers = batch, len(batch) >= FEWEST_OUTER_ROWS and compiled()
            for partners in answers(batch, context) if answers else ():
                pairs, rest = zip(rest, [each or None for each in partners], strict=False), rest[len(partners) :]
                if node.kind is plan.JoinKind.INNER:
                    yield [row + other for row, others in pairs if others for other in others]
                else:
                    yield from match(Probed(pairs, max(map(len, partners))), context)
            if rest:
                yield from by_rows((rest,), context)

    return run


def answers_for(
    query: plan.QueryNode, columns: Sequence[PlanColumn], build: Build, *, is_whole: bool
) -> Answers | None:
    """For outer rows with these columns. `is_whole` says that all rows of each run are read."""
    used = outer_columns(query)
    outer = tuple(column for column in columns if column in used)
    if not outer or any(column.deferred for column in outer) or not _pays(query, is_whole):
        return None
    values_of, steps = Compiler(columns).rows(None, list(map(ColumnValue, outer))), _Steps(outer, build).of(query)

    def run(outer_rows: Sequence[Row], context: ExecutionContext) -> Iterator[list[list[Row]]]:
        size = ceil(len(outer_rows) / ceil(len(outer_rows) / _MOST_OUTER_ROWS))
        for start in range(0, len(outer_rows), size):
            wanted = values_of(outer_rows[start : start + size], context)
            if found := _answered(steps, wanted, context):
                yield found
            if len(found) < len(wanted):
                return

    return run


def _answered(steps: Sequence[_Step], outer_values: list[Row], context: ExecutionContext) -> list[list[Row]]:
    numbered = [(number, *values) for number, values in enumerate(outer_values)]
    rows, width = numbered.copy(), len(numbered[0])
    try:
        for step in steps:
            rows = step(rows, numbered, context)
    except SqlError, QueryMemoryError, TemporaryFileLimitError:
        return []  # A single run may not get as far as that row, and needs less memory.
    found: list[list[Row]] = [[] for _ in numbered]
    for row in rows:
        found[_NUMBER(row)].append(row[width:])
    return found


def _pays(subquery: plan.QueryNode, is_whole: bool) -> bool:
    parts = list(nodes(subquery))
    if len(parts) > _MOST_NODES or not all(map(_suits, parts)) or calls_volatile(subquery):
        return False
    return any(map(_is_slow_to_start, parts)) and _reads_the_same(subquery, is_whole)


def _is_slow_to_start(node: plan.QueryNode) -> bool:
    match node:
        case plan.Scan():
            return can_batch(node) and (finds_single_rows(node) or not node.bare)
        case plan.Aggregation(keys=()):
            return any(call.order or call.distinct or call.aggregate.keeps_values for call in node.aggregates)
    return not isinstance(node, (plan.Filter, plan.Project, plan.Limit, plan.FunctionRows, plan.ValueRows))


def _suits(node: plan.QueryNode) -> bool:
    """Whether the node has no effects, keeps nothing for later runs, and finds few rows."""
    if not all(map(is_built_in, expressions(node))):
        return False
    match node:
        case plan.Scan(access=plan.KeyPoints() | plan.KeyRange(), key=None, partitions=None):
            return not has_statistics(node) or estimated_rows(node) <= _MOST_ROWS
        case plan.FunctionRows():
            return not any(function.routine for function in node.functions)
        case plan.Apply():
            return bool(outer_columns(node.subquery))
        case plan.Limit():
            return not outer_columns_of(expressions(node))
        case plan.Sort():
            return not outer_columns_of(filter(None, node.first or ()))
        case plan.Aggregation(more_keys=()):
            return not any(call.aggregate.takes_context for call in node.aggregates)
        case plan.Filter(kept=False) | plan.Project() | plan.LookupJoin():
            return True
    return isinstance(node, (plan.ValueRows, plan.Distinct, plan.FirstOfEach))


def _reads_the_same(node: plan.QueryNode, is_whole: bool) -> bool:
    """Whether a single run would read all rows that the steps read. It can stop early below a LIMIT or an EXISTS."""
    while below := inputs(node):
        if len(below) > 1 and not is_whole:
            return False
        node, is_whole = below[0], are_read_whole(node, is_whole)[0]
    if isinstance(node, plan.Scan) and isinstance(node.access, plan.KeyPoints) and len(node.access.keys) == 1:
        return is_whole or finds_single_rows(node)
    return is_whole


class _Steps:
    """Turns the nodes of a sub-query into steps. Each runs ordinary operators on the rows of the step before."""

    def __init__(self, outer: tuple[PlanColumn, ...], build: Build) -> None:
        self._number = new_column("(number)", INTEGER, nullable=False)
        self._outer = outer
        self._build = build
        self._rows = new_column("(rows)", RECORD, nullable=False)
        """Its outer value is the rows of the step before."""

    def of(self, top: plan.QueryNode) -> list[_Step]:
        path = [top]
        while below := inputs(path[-1]):
            path.append(below[0])
        steps: list[_Step] = []
        begun: plan.QueryNode | None = plan.LookupJoin(plan.JoinKind.INNER, self._given(()), path.pop())
        for node in reversed(path):
            own, columns = change_expressions(node, partial(as_inner, outer=set(self._outer))), inputs(node)[0].columns
            if not isinstance(own, (plan.Sort, plan.Limit, plan.Aggregation)):
                begun = self._numbered(own, begun or self._given(columns))
                continue
            own, long = _without_long_values(own)
            if long:  # Then they count towards the bound.
                rows = begun or self._given(columns)
                begun = plan.Project(rows, (*map(ColumnValue, rows.columns), *long), (*rows.columns, *long.values()))
            steps += () if begun is None else (self._bounded(begun),)
            begun, source = None, self._given((*columns, *long.values()))
            match own:
                case plan.Limit():
                    steps.append(_limited((own.limit, own.offset)))
                case plan.Sort():
                    steps += self._sorted(own, source)
                case plan.Aggregation():
                    steps.append(self._aggregated(own, source))
        return steps if begun is None else [*steps, self._bounded(begun)]

    def _given(self, columns: Sequence[PlanColumn]) -> plan.QueryNode:
        """A node that returns the rows of the step before."""
        columns = (self._number, *self._outer, *columns)
        function = returning("given_rows", (RECORD,), tuple((each.name, each.type) for each in columns), iter)
        return plan.FunctionRows((function,), ((OuterValue(self._rows),),), columns)

    def _numbered(self, node: plan.QueryNode, source: plan.QueryNode) -> plan.QueryNode:
        """The node on numbered rows. It keeps their order."""
        first = (self._number, *self._outer)
        match node:
            case plan.Project(_, values, columns):
                return plan.Project(source, (*map(ColumnValue, first), *values), (*first, *columns))
            case plan.Distinct():
                return plan.FirstOfEach(source, tuple(map(ColumnValue, (self._number, *node.columns))))
            case plan.FirstOfEach(_, keys):
                return plan.FirstOfEach(source, (ColumnValue(self._number), *keys))
            case plan.LookupJoin(kind, _, right):
                return plan.LookupJoin(kind, source, right)
        return with_first_input(node, source)

    def _operator(self, node: plan.QueryNode) -> Callable[[Any, ExecutionContext], Iterator[list[Row]]]:
        operator, given = self._build(node), self._rows.id

        def run(rows: Any, context: ExecutionContext) -> Iterator[list[Row]]:
            context.outer[given] = rows
            try:
                yield from operator(context)
            finally:
                context.outer[given] = None

        return run

    def _bounded(self, node: plan.QueryNode) -> _Step:
        """A step that ends early if it finds many rows, and drops them all if they are long."""
        operator = self._operator(node)

        def run(rows: list[Row], numbered: list[Row], context: ExecutionContext) -> list[Row]:
            found: list[Row] = []
            most, limit = max(ROWS_PER_BATCH, _MOST_ROWS * len(numbered)), intake.batch_limit()
            for batch in operator(rows, context):
                found += batch
                limit -= estimated_bytes(batch)
                if (is_long := intake.read_bytes > limit) or len(found) > most:
                    del numbered[0 if is_long else _NUMBER(found[-1]) :]
                    return found[: bisect_left(found, len(numbered), key=_NUMBER)]
            return found

        return run

    def _sorted(self, node: plan.Sort, source: plan.QueryNode) -> list[_Step]:
        by_number = SortKey(ColumnValue(self._number), descending=False, nulls_first=False)
        operator = self._operator(plan.Sort(source, (by_number, *node.keys)))
        width = 1 + len(self._outer) + len(node.columns)
        steps: list[_Step] = [
            lambda rows, _, context: [row[:width] for batch in operator(rows, context) for row in batch]
        ]
        return steps if node.first is None else [*steps, _limited(node.first, skips=False)]

    def _aggregated(self, node: plan.Aggregation, source: plan.QueryNode) -> _Step:
        keys, columns = (ColumnValue(self._number), *node.keys), (self._number, *node.columns)
        operator = self._operator(replace(node, input=source, keys=keys, columns=columns))
        if node.keys:
            return lambda rows, numbered, context: [
                numbered[_NUMBER(row)] + row[1:]
                for row in sorted(chain.from_iterable(operator(rows, context)), key=_NUMBER)
            ]
        of_nothing = tuple([call.aggregate.finish(call.aggregate.initial) for call in node.aggregates])

        def run(rows: list[Row], numbered: list[Row], context: ExecutionContext) -> list[Row]:
            found = {row[0]: row[1:] for batch in operator(rows, context) for row in batch}
            return [row + found.get(row[0], of_nothing) for row in numbered]

        return run


def _without_long_values(node: plan.QueryNode) -> tuple[plan.QueryNode, dict[Expression, PlanColumn]]:
    """Replaces each computed key or argument that can be long by a new column. Returns the node and these columns."""
    long: dict[Expression, PlanColumn] = {}

    def change(value: Expression) -> Expression:
        if value.type.base in SHORT_TYPES or isinstance(value, (ColumnValue, Constant)):
            return value
        return ColumnValue(long.setdefault(value, column_for(value)))

    return change_expressions(node, change), long


def _limited(counts: _Counts, *, skips: bool = True) -> _Step:
    """LIMIT and OFFSET for each outer row. Unless it `skips`, it keeps the rows of the offset, too."""
    limit_and_offset = Compiler().row_counts(*counts)

    def run(rows: list[Row], _: list[Row], context: ExecutionContext) -> list[Row]:
        limit, offset = checked_counts(limit_and_offset(context))
        start, end = min(offset, len(rows)), None if limit is None else min(offset + limit, len(rows))
        return [row for _, own in groupby(rows, _NUMBER) for row in islice(own, start if skips else 0, end)]

    return run
