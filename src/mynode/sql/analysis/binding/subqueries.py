"""Sub-queries in expressions: an expression contains only a column with the result of the sub-query.

    SELECT id FROM t WHERE a > (SELECT avg(b) FROM u)

The binder plans the sub-query, creates a column for its result, say `s`, and binds the condition as `a > s`. The
sub-query is now `Pending`. The planner then puts an `Apply`, which computes `s`, below the node with the condition:

    Filter(a > s)
      Apply(s = avg(b) of the sub-query)
        Scan(t)
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence, Set
from dataclasses import replace
from functools import reduce
from typing import Final

from mynode.base.frozen import Frozen
from mynode.sql import plan
from mynode.sql.analysis.binding.folding import folded
from mynode.sql.analysis.binding.scope import ColumnIds
from mynode.sql.builtins.function import Function
from mynode.sql.plan.expressions import (
    Call,
    ColumnValue,
    Expression,
    PlanColumn,
    as_outer,
    columns_of,
    is_nullable,
    is_volatile,
)
from mynode.sql.plan.parts import outer_columns
from mynode.values.casts import MOST
from mynode.values.types import BIGINT


class EachRow(Frozen):
    """Marks a set-returning function in a select list. `with_subqueries` replaces it by a `FunctionRows`."""

    operands: tuple[Expression, ...]
    function: Function


class Pending(Frozen):
    """A planned sub-query that does not have its `Apply` yet. `column` will hold its result.

    A function that returns rows waits in the same way, as an `EachRow`. Then `subquery` is one row without columns.
    """

    subquery: plan.QueryNode
    question: plan.Question | EachRow
    column: PlanColumn

    @property
    def operands(self) -> tuple[Expression, ...]:
        """The values that the node below the `Apply` must compute, such as `x` in `x IN (SELECT …)`."""
        return self.question.operands if isinstance(self.question, (plan.AnyMatch, EachRow)) else ()

    def needs(self) -> set[PlanColumn]:
        """The columns that the rows below its `Apply` must have, and columns of queries farther out."""
        return outer_columns(self.subquery) | columns_of(self.operands)

    def with_operands(self, change: Callable[[Expression], Expression]) -> Pending:
        """A copy with `change` applied to its operands."""
        if not isinstance(self.question, (plan.AnyMatch, EachRow)):
            return self
        return replace(self, question=replace(self.question, operands=tuple(map(change, self.question.operands))))


def operands(pending: Iterable[Pending]) -> list[Expression]:
    """The operands of all the pending sub-queries."""
    return [operand for each in pending for operand in each.operands]


def with_subqueries(node: plan.QueryNode, pending: Iterable[Pending]) -> plan.QueryNode:
    """The node with an `Apply` above it for each sub-query, so that its rows have the results as extra columns.

    Functions that return rows are called together for each row of the node, as PostgreSQL does: `SELECT
    generate_series(1, 3), generate_series(1, 2)` returns the three rows (1, 1), (2, 2) and (3, NULL). But a function
    whose argument is the result of another one comes after it.
    """
    together: list[tuple[EachRow, PlanColumn]] = []
    for each in _by_level(list(pending)):
        if isinstance(each.question, EachRow):
            if each.needs() & {column for _, column in together}:
                node, together = _with_rows(node, together), []
            together.append((each.question, each.column))
        else:
            node = plan.Apply(_with_rows(node, together), each.subquery, each.question, each.column)
            together = []
    return _with_rows(node, together)


def _by_level(pending: list[Pending]) -> list[Pending]:
    """The pending items, reordered so that functions of the same nesting depth are adjacent."""
    functions = {each.column for each in pending if isinstance(each.question, EachRow)}
    if len(functions) < 2:
        return pending
    levels: dict[PlanColumn, int] = {}
    for each in pending:
        below = max((levels.get(column, 0) for column in each.needs()), default=0)
        levels[each.column] = below + (each.column in functions)
    return sorted(pending, key=lambda each: (levels[each.column], each.column not in functions))


def _with_rows(node: plan.QueryNode, calls: Sequence[tuple[EachRow, PlanColumn]]) -> plan.QueryNode:
    """Each row of the node, once for each row that the functions return for it."""
    if not calls:
        return node
    known = frozenset(node.columns)
    rows = plan.FunctionRows(
        tuple(call.function for call, _ in calls),
        tuple(tuple(as_outer(operand, known) for operand in call.operands) for call, _ in calls),
        tuple(column for _, column in calls),
    )
    return plan.LookupJoin(plan.JoinKind.INNER, node, rows)


def parted(pending: Sequence[Pending], wanted: Set[PlanColumn]) -> tuple[list[Pending], list[Pending]]:
    """Split the sub-queries into those that the wanted columns need, directly or indirectly, and the rest."""
    first: list[Pending] = []
    wanted = set(wanted)
    for each in reversed(pending):
        if each.column in wanted:
            first.append(each)
            wanted |= each.needs()
    first.reverse()
    return first, [each for each in pending if each not in first]


def with_needed(computed: Sequence[Pending], values: Sequence[Expression], own: Sequence[Pending]) -> list[Pending]:
    """The `own` sub-queries of the values, after those of the `computed` columns of a row that any of them uses."""
    if not computed:
        return list(own)
    return parted([*computed, *own], columns_of(values) | {each.column for each in own})[0]


def value_rows(
    rows: Sequence[tuple[tuple[Expression, ...], Sequence[Pending]]], columns: tuple[PlanColumn, ...], ids: ColumnIds
) -> plan.QueryNode:
    """The plan of VALUES. Each row comes with its sub-queries. Rows with sub-queries become a UNION ALL."""
    if not any(pending for _, pending in rows):
        return plan.ValueRows(tuple(row for row, _ in rows), columns)
    if len(rows) == 1:
        row, pending = rows[0]
        return plan.Project(with_subqueries(plan.ValueRows(((),), ()), pending), row, columns)
    middle = len(rows) // 2
    left, right = (value_rows(half, _again(columns, ids), ids) for half in (rows[:middle], rows[middle:]))
    return plan.SetOperation(plan.SetOperator.UNION, left, right, columns)


def _first_rows(limit: int | None, offset: int | None) -> int | None:
    return None if limit is None else min(max(limit, 0) + max(offset or 0, 0), MOST[BIGINT])


_FIRST_ROWS: Final = Function("first_rows", (BIGINT, BIGINT), BIGINT, _first_rows, strict=False)


def first_rows(limit: Expression, offset: Expression | None) -> Expression:
    """The sum of a LIMIT and its OFFSET, which never fails."""
    return limit if offset is None else folded(Call(_FIRST_ROWS, (limit, offset)))


def limited(
    node: plan.QueryNode,
    limit: Expression | None,
    offset: Expression | None,
    pending: Sequence[Pending],
    ties: Sequence[Expression],
    ids: ColumnIds,
    locks: Sequence[Call] = (),
) -> plan.QueryNode:
    """The node with a LIMIT and an OFFSET, which can contain sub-queries: `LIMIT (SELECT n FROM settings)`.

    These and volatile counts are computed first, so that later stages may copy the counts.

    Args:
        ties: for WITH TIES, the expressions of ORDER BY.
        locks: the conditions of FOR UPDATE, which also locks the rows that an OFFSET skips.
    """

    def page(rows: plan.QueryNode, limit: Expression | None, offset: Expression | None) -> plan.QueryNode:
        return plan.TiedLimit(rows, limit, offset, tuple(ties)) if ties else plan.Limit(rows, limit, offset)

    def cut(limit: Expression | None, offset: Expression | None) -> plan.QueryNode:
        if not locks or offset is None:
            return page(node, limit, offset)
        rows = node if limit is None else page(node, first_rows(limit, offset), None)
        return page(reduce(plan.Filter, locks, rows), limit, offset)

    counts = tuple(filter(None, (offset, limit)))
    has_effects = any(map(is_volatile, counts))
    if not pending and not has_effects:
        return cut(limit, offset)
    results = with_subqueries(plan.ValueRows(((),), ()), pending)
    if has_effects:
        columns = tuple(ids.column("?column?", each.type, nullable=True) for each in counts)
        results = plan.Project(results, counts, columns)
        limit, offset = limit and ColumnValue(columns[-1]), offset and ColumnValue(columns[0])
    limit, offset = (part and as_outer(part, frozenset(results.columns)) for part in (limit, offset))
    joined = plan.LookupJoin(plan.JoinKind.INNER, results, cut(limit, offset))
    return plan.Project(joined, tuple(map(ColumnValue, node.columns)), node.columns)


def per_row(
    columns: Sequence[PlanColumn],
    condition: tuple[Expression, Sequence[Pending]] | None,
    values: tuple[Sequence[Expression], Sequence[Pending]],
    ids: ColumnIds,
) -> plan.PerRow:
    """Values that are computed from each changed row, with the sub-queries in them and in the condition."""
    per_row = plan.PerRow(condition and condition[0], tuple(values[0]))
    if not values[1] and (condition is None or not condition[1]):
        return per_row
    known = frozenset(columns)

    def with_results(node: plan.QueryNode, pending: Sequence[Pending]) -> plan.QueryNode:
        return with_subqueries(node, [each.with_operands(lambda operand: as_outer(operand, known)) for each in pending])

    node: plan.QueryNode = plan.ValueRows(((),), ())
    if condition is not None:
        node = plan.Filter(with_results(node, condition[1]), as_outer(condition[0], known))
    outputs = tuple(ids.column("?column?", value.type, nullable=is_nullable(value)) for value in values[0])
    query = plan.Project(with_results(node, values[1]), tuple(as_outer(value, known) for value in values[0]), outputs)
    return replace(per_row, query=query)


def _again(columns: Iterable[PlanColumn], ids: ColumnIds) -> tuple[PlanColumn, ...]:
    return tuple(ids.column(column.name, column.type, nullable=column.nullable) for column in columns)
