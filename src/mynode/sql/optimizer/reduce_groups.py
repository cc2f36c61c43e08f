"""Computes only the groups that a join can use, if a filter on its other side leaves few keys: semi-join reduction.

    SELECT * FROM t JOIN (SELECT t_id, sum(b) FROM u GROUP BY t_id) AS sums ON sums.t_id = t.id WHERE t.a = 7

becomes

    SELECT * FROM t JOIN (SELECT t_id, sum(b) FROM u WHERE t_id IN (SELECT id FROM t WHERE a = 7) GROUP BY t_id) AS sums
    ON sums.t_id = t.id WHERE t.a = 7

The few rows of `t` are read twice, but most rows of `u` are not aggregated. With an index on `t_id`, they are not even
read. In the same way, a sub-query that runs for each row of `u` gets only the rows that the join can use. The rule
applies if that costs less.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Final, TypeAlias

from mynode.sql import plan
from mynode.sql.optimizer import copies
from mynode.sql.optimizer.comparisons import equated_sides
from mynode.sql.optimizer.estimate import different_values, estimated_rows
from mynode.sql.optimizer.selectivity import origin
from mynode.sql.optimizer.trial import final_cost
from mynode.sql.plan.expressions import Call, ColumnValue, Expression, conjuncts
from mynode.sql.plan.parts import inputs, is_volatile_plan, nodes, outer_columns

_FEW: Final = 0.2
"""The filter must leave at most this share of the groups."""
_Costly: TypeAlias = plan.Aggregation | plan.Apply


def reduce_groups(node: plan.QueryNode) -> plan.QueryNode:
    if not isinstance(node, plan.Join) or node.condition is None or node.kind is plan.JoinKind.FULL:
        return node
    left, right = node.left, node.right
    for condition in conjuncts(node.condition):
        pair = equated_sides(condition, frozenset(left.columns), frozenset(right.columns))
        if pair is not None and isinstance(condition, Call):
            right = _at_costly(right, pair[1], partial(_reduced, condition, pair[0], node.left))
            if node.kind in (plan.JoinKind.INNER, plan.JoinKind.SEMI):
                left = _at_costly(left, pair[0], partial(_reduced, condition, pair[1], node.right))
    return node if left is node.left and right is node.right else replace(node, left=left, right=right)


def _at_costly(
    node: plan.QueryNode, value: Expression, change: Callable[[_Costly, Expression], plan.QueryNode]
) -> plan.QueryNode:
    """The node, changed where the value is a key of an aggregation, or passes a sub-query that runs for each row."""
    if not isinstance(value, ColumnValue):
        return node
    match node:
        case plan.Project():
            below = _at_costly(node.input, node.values[node.columns.index(value.column)], change)
        case plan.Filter():
            below = _at_costly(node.input, value, change)
        case plan.Aggregation(more_keys=()) if value.column in node.columns[: len(node.keys)]:
            return change(node, node.keys[node.columns.index(value.column)])
        case plan.Apply() if value.column != node.column and outer_columns(node.subquery):
            return change(node, value)
        case _:
            return node
    return node if below is node.input else replace(node, input=below)


def _reduced(
    equality: Call, value: Expression, other_side: plan.QueryNode, costly: _Costly, key: Expression
) -> plan.QueryNode:
    """The node for only those rows whose key equals the value in some row of the tables of the other side."""
    found = origin(value, (other_side,))
    if found is None or is_volatile_plan(costly):
        return costly
    scan, ordinal = found
    candidates: list[plan.QueryNode] = [costly]
    for source in _sources(other_side, scan):
        is_few = estimated_rows(source) <= _FEW * different_values(key, costly.input)
        if is_few and not outer_columns(source) and not is_volatile_plan(source):
            columns = copies.new_columns(source)
            condition = replace(equality, arguments=(key, ColumnValue(columns[scan.table_columns[ordinal]])))
            joined = plan.Join(plan.JoinKind.SEMI, costly.input, copies.copied(source, columns), condition)
            candidates.append(replace(costly, input=joined))
    return min(candidates, key=final_cost) if len(candidates) > 1 else costly


def _sources(node: plan.QueryNode, scan: plan.Scan) -> list[plan.QueryNode]:
    """The parts of the node with this scan that can be copied: the scan with its filter, and its largest join."""
    parts = [part for part in nodes(node) if _is_inner(part) and any(each is scan for each in nodes(part))]
    if not parts:
        return []
    largest = parts[0]  # `nodes` begins at the top.
    filtered = next((part for part in parts if isinstance(part, plan.Filter) and part.input is scan), scan)
    return [filtered] if largest is filtered else [filtered, largest]


def _is_inner(node: plan.QueryNode) -> bool:
    """Whether it has only tables, filters and inner joins."""
    if isinstance(node, plan.Filter) or (isinstance(node, plan.Join) and node.kind is plan.JoinKind.INNER):
        return all(map(_is_inner, inputs(node)))
    return isinstance(node, plan.Scan) and copies.is_plain(node)
