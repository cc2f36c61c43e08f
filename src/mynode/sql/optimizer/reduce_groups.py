"""Computes only the groups that a join can use, if a filter on its other side leaves few keys: semi-join reduction.

    SELECT * FROM t JOIN (SELECT t_id, sum(b) FROM u GROUP BY t_id) AS sums ON sums.t_id = t.id WHERE t.a = 7

becomes

    SELECT * FROM t JOIN (SELECT t_id, sum(b) FROM u WHERE t_id IN (SELECT id FROM t WHERE a = 7) GROUP BY t_id) AS sums
    ON sums.t_id = t.id WHERE t.a = 7

The few rows of `t` are read twice, but most rows of `u` are not aggregated. With an index on `t_id`, they are not even
read. The rule applies if that costs less.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Final

from mynode.sql import plan
from mynode.sql.optimizer.choose_joins import equated_sides
from mynode.sql.optimizer.estimate import different_values, estimated_rows
from mynode.sql.optimizer.rewriting import column_for
from mynode.sql.optimizer.selectivity import origin
from mynode.sql.optimizer.trial import final_cost
from mynode.sql.optimizer.use_index import use_index, without_index
from mynode.sql.plan.expressions import Call, ColumnValue, Expression, conjuncts, substitute
from mynode.sql.plan.parts import is_volatile_plan, nodes, outer_columns

_FEW: Final = 0.2
"""The filter must leave at most this share of the groups."""


def reduce_groups(node: plan.QueryNode) -> plan.QueryNode:
    if not isinstance(node, plan.Join) or node.condition is None or node.kind is plan.JoinKind.FULL:
        return node
    left, right = node.left, node.right
    for condition in conjuncts(node.condition) if _is_grouped(left) or _is_grouped(right) else ():
        pair = equated_sides(condition, frozenset(left.columns), frozenset(right.columns))
        if pair is not None and isinstance(condition, Call):
            right = _at_groups(right, pair[1], partial(_reduced, condition, pair[0], node.left))
            if node.kind in (plan.JoinKind.INNER, plan.JoinKind.SEMI):
                left = _at_groups(left, pair[0], partial(_reduced, condition, pair[1], node.right))
    return node if left is node.left and right is node.right else replace(node, left=left, right=right)


def _is_grouped(node: plan.QueryNode) -> bool:
    while isinstance(node, plan.Project | plan.Filter):
        node = node.input
    return isinstance(node, plan.Aggregation)


def _at_groups(
    node: plan.QueryNode, value: Expression, change: Callable[[plan.Aggregation, Expression], plan.QueryNode]
) -> plan.QueryNode:
    """If the value is a key of an aggregation below projections and filters: the node with that aggregation changed."""
    if not isinstance(value, ColumnValue):
        return node
    match node:
        case plan.Project():
            below = _at_groups(node.input, node.values[node.columns.index(value.column)], change)
        case plan.Filter():
            below = _at_groups(node.input, value, change)
        case plan.Aggregation(more_keys=()) if value.column in node.columns[: len(node.keys)]:
            return change(node, node.keys[node.columns.index(value.column)])
        case _:
            return node
    return node if below is node.input else replace(node, input=below)


def _reduced(
    equality: Call, value: Expression, other_side: plan.QueryNode, groups: plan.Aggregation, key: Expression
) -> plan.QueryNode:
    """The groups whose key equals the value in some row of the table from which the other side takes it."""
    found = origin(value, (other_side,))
    if found is None or is_volatile_plan(groups):
        return groups
    scan, ordinal = found
    filters = (each for each in nodes(other_side) if isinstance(each, plan.Filter) and each.input is scan)
    source: plan.QueryNode = next(filters, scan)
    is_few = estimated_rows(source) <= _FEW * different_values(key, groups.input)
    if not is_few or scan.key is not None or outer_columns(source) or is_volatile_plan(source):
        return groups
    rows = _copied(source, scan)
    condition = replace(equality, arguments=(key, ColumnValue(rows.columns[ordinal])))
    reduced = replace(groups, input=plan.Join(plan.JoinKind.SEMI, groups.input, rows, condition))
    return reduced if final_cost(reduced) < final_cost(groups) else groups


def _copied(source: plan.QueryNode, scan: plan.Scan) -> plan.QueryNode:
    """The scan and its filter with new columns, because a column belongs to one place in a plan."""
    columns = {column: column_for(ColumnValue(column)) for column in scan.table_columns}

    def renamed(*expressions: Expression) -> tuple[Expression, ...]:
        def change(part: Expression) -> Expression | None:
            return ColumnValue(columns[part.column]) if isinstance(part, ColumnValue) else None

        return tuple(substitute(expression, change) for expression in expressions)

    computed = (replace(path, keys=renamed(*path.keys), conditions=renamed(*path.conditions)) for path in scan.computed)
    table = replace(scan, table_columns=tuple(columns.values()), computed=tuple(computed))
    table = replace(table, path=None, access=plan.FullScan(), settled=(), search=None, is_ordered=False, reverse=False)
    whole = without_index(source)
    return use_index(plan.Filter(table, renamed(whole.condition)[0])) if isinstance(whole, plan.Filter) else table
