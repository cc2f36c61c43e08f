"""Removes the values, aggregates, sub-queries and left joins that nothing uses. Volatile calls stay, for their effects.

    SELECT total FROM (SELECT a, sum(b) AS total, max(c || d) FROM t GROUP BY a) AS groups   becomes
    SELECT total FROM (SELECT a, sum(b) AS total FROM t GROUP BY a) AS groups

The rule goes from the top of the plan down, and tells each node which of its columns are wanted. A left join can go
only if it adds no rows.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Set
from itertools import compress
from typing import assert_never

from mynode.base.frozen import replace
from mynode.base.pausing import with_pauses
from mynode.sql import plan
from mynode.sql.optimizer.normalize.rule import rule
from mynode.sql.plan.effects import is_volatile, plan_is_volatile
from mynode.sql.plan.expressions import ColumnValue, PlanColumn, columns_of
from mynode.sql.plan.parts import expressions, outer_columns, with_scans
from mynode.sql.plan.rewriting import change_inputs
lazy from mynode.sql.optimizer.single_rows import is_one_to_one

type Wanted = Set[PlanColumn]
type Descend = Callable[[plan.QueryNode, plan.QueryNode, Wanted], plan.QueryNode]
"""Prunes an input. It takes the node above, the input, and the wanted columns, among which there may be others."""


@rule(plan.Join, plan.LookupJoin, plan.Apply, plan.Aggregation, plan.Windowed, plan.SetOperation, if_any=bool)
def prune_columns(top: plan.QueryNode) -> plan.QueryNode:
    return _descend(top, top, frozenset(top.columns)) if top.columns else picked(top, top, (), _descend)


def _descend(above: plan.QueryNode, node: plan.QueryNode, wanted: Wanted) -> plan.QueryNode:
    """A sub-query keeps its select list, even if that becomes empty, so that later stages meet one shape."""
    rows = pruned(node, wanted, _descend)
    is_emptied = isinstance(node, plan.Project) and not isinstance(rows, plan.Project)
    return (
        plan.Project(rows, (), ()) if is_emptied and isinstance(above, plan.Apply) and node is above.subquery else rows
    )


def pruned(node: plan.QueryNode, wanted: Wanted, descend: Descend) -> plan.QueryNode:
    """The node with at least the wanted columns. If all are wanted, it has the same columns as before."""
    match node:
        case plan.Project():
            return _project(node, wanted, descend)
        case plan.Scan() | plan.CatalogRows() | plan.ValueRows() | plan.FunctionRows():
            return node
        case plan.Join() | plan.LookupJoin() if wanted.isdisjoint(node.right.columns) and is_one_to_one(node):
            return descend(node.left, node.left, wanted)
        case plan.Filter() | plan.Sort() | plan.Limit() | plan.TiedLimit() | plan.FirstOfEach():
            needed = wanted | columns_of(expressions(node))
            return change_inputs(node, lambda below: descend(node, below, needed))
        case plan.Join():  # A chain of joins can be hundreds deep, so each level takes few frames of the stack.
            needed = wanted | columns_of(expressions(node))
            left, right = descend(node, node.left, needed), descend(node, node.right, needed)
            return node if left is node.left and right is node.right else replace(node, left=left, right=right)
        case plan.Barrier():
            return change_inputs(node, lambda below: descend(node, below, wanted))
        case plan.Aggregation():
            return _aggregation(node, wanted, descend)
        case plan.Windowed():
            return _windowed(node, wanted, descend)
        case plan.SetOperation(plan.SetOperator.UNION):
            needed = wanted | columns_of(key.value for key in node.order)
            are_kept = [column in needed for column in node.columns]
            left, right = (
                picked(node, side, compress(side.columns, are_kept), descend) for side in (node.left, node.right)
            )
            return replace(node, left=left, right=right, columns=tuple(compress(node.columns, are_kept)))
        case plan.Distinct() | plan.SetOperation() | plan.Recursion():
            return change_inputs(node, lambda below: picked(node, below, below.columns, descend))
        case plan.Adaptive():
            kept = [column for column in node.columns if column in wanted]
            return change_inputs(node, lambda side: picked(node, side, kept, descend))
        case plan.LookupJoin():
            left = descend(node, node.left, wanted | outer_columns(node.right))
            return replace(node, left=left, right=descend(node, node.right, wanted))
        case plan.Apply():
            return _apply(node, wanted, descend)
        case plan.InitPlan():
            result = picked(node, node.result, node.result.columns, descend)
            return replace(node, input=descend(node, node.input, wanted), result=result)
        case plan.With():
            return _with(node, descend(node, node.input, wanted), descend)
        case plan.WithScan():
            ids = {column: id_ for column, id_ in zip(node.columns, node.picked, strict=True) if column in wanted}
            return replace(node, columns=tuple(ids), picked=tuple(ids.values()))
    assert_never(node)


def picked(
    above: plan.QueryNode, node: plan.QueryNode, columns: Iterable[PlanColumn], descend: Descend
) -> plan.QueryNode:
    """The node with exactly these columns, in their order."""
    columns = tuple(columns)
    rows = descend(above, node, frozenset(with_pauses(columns)))
    return rows if rows.columns == columns else plan.Project(rows, tuple(map(ColumnValue, columns)), columns)


def _project(node: plan.Project, wanted: Wanted, descend: Descend) -> plan.QueryNode:
    pairs = with_pauses(zip(node.columns, node.values, strict=True))
    guarded = _guarded_effects(node.input)
    are_kept = [
        column in wanted or is_volatile(value) or bool(guarded and guarded & columns_of((value,)))
        for column, value in pairs
    ]
    if not any(are_kept):
        return descend(node, node.input, frozenset())
    values = tuple(compress(node.values, are_kept))
    rows = descend(node, node.input, columns_of(values))
    if rows is node.input and len(values) == len(are_kept):
        return node
    return plan.Project(rows, values, tuple(compress(node.columns, are_kept)))


def _guarded_effects(node: plan.QueryNode) -> set[PlanColumn]:
    """The columns of volatile sub-queries behind a CASE or the like. The value that uses one decides when it runs."""
    found = set[PlanColumn]()
    while isinstance(node, plan.Apply):
        if node.column.is_conditional and plan_is_volatile(node.subquery):
            found.add(node.column)
        node = node.input
    return found


def _aggregation(node: plan.Aggregation, wanted: Wanted, descend: Descend) -> plan.QueryNode:
    width = len(node.keys)
    pairs = zip(node.aggregates, node.columns[width:], strict=True)
    kept = {column: call for call, column in pairs if column in wanted or is_volatile(call)}
    if len(kept) < len(node.aggregates):
        node = replace(node, aggregates=tuple(kept.values()), columns=(*node.columns[:width], *kept))
    return change_inputs(node, lambda below: descend(node, below, columns_of(expressions(node))))


def _windowed(node: plan.Windowed, wanted: Wanted, descend: Descend) -> plan.QueryNode:
    pairs = zip(node.calls, node.results, strict=True)
    kept = {result: call for call, result in pairs if result in wanted or is_volatile(call)}
    if not kept:
        return descend(node.input, node.input, wanted)
    source = descend(node, node.input, wanted | columns_of(kept.values()))
    return plan.Windowed(source, tuple(kept.values()), tuple(kept))


def _apply(node: plan.Apply, wanted: Wanted, descend: Descend) -> plan.QueryNode:
    has_effects = plan_is_volatile(node.subquery) or any(map(is_volatile, expressions(node)))
    if node.column not in wanted and not has_effects:
        return descend(node.input, node.input, wanted)
    source = descend(node, node.input, wanted | columns_of(expressions(node)) | outer_columns(node.subquery))
    of_subquery = frozenset(() if isinstance(node.question, plan.AnyRow) else node.subquery.columns)
    return replace(node, input=source, subquery=descend(node, node.subquery, of_subquery))


def _with(node: plan.With, users: plan.QueryNode, descend: Descend) -> plan.QueryNode:
    """The query keeps the columns that its users read. A materialized one may have more users elsewhere."""
    uses = [each for each in with_scans(users) if each.key == node.key]
    if not uses and (node.run is None or node.run not in outer_columns(users)):
        return users
    ids = {id_ for each in uses for id_ in each.picked}
    columns = [column for column in node.query.columns if node.is_materialized or column.id in ids]
    return replace(node, input=users, query=picked(node, node.query, columns, descend))
