"""Moves look-ups and values out of a plan that runs for each outer row, so that they get the rows in batches.

| before | after |
|---|---|
| `t, LATERAL (SELECT price - tax AS net) AS amounts` | `SELECT *, price - tax AS net FROM t` |
| `SELECT (SELECT e FROM (SELECT a, b) e) FROM t` | `SELECT ROW(a, b) FROM t` |
| `t, unnest(t.ids) i JOIN u ON u.id = i` | `(t CROSS JOIN unnest(t.ids) i) JOIN u ON u.id = i` |
| `t LEFT JOIN LATERAL (SELECT a FROM u WHERE id = t.u LIMIT 1) ON true` | `t LEFT JOIN u ON id = t.u` |

In the third line, the join binds tighter than the comma.

The rule comes after those that place conditions and choose joins. So the rows keep their order, and each condition sees
the same rows as before. Look-ups that meet many rows can now change to a scan while they run. A hash join stays where
it is, because it would read its table even if there were no outer row.
"""

from __future__ import annotations

from collections.abc import Set
from dataclasses import replace
from functools import partial
from typing import Final

from mynode.sql import plan
from mynode.sql.functions.records import ROW
from mynode.sql.optimizer.estimate import finds_single_rows
from mynode.sql.optimizer.paths.costs import can_batch
from mynode.sql.optimizer.rewriting import change_expressions, new_column
from mynode.sql.plan.expressions import (
    Call,
    ColumnValue,
    Constant,
    Expression,
    IsNull,
    Not,
    PlanColumn,
    as_inner,
    only_if,
    walk,
)
from mynode.sql.plan.parts import below_filter, expressions, is_volatile_plan, nodes, outer_columns
from mynode.values.types import BOOLEAN, SHORT_TYPES

_CHEAP: Final = frozenset(
    (ROW, "::record", "row_to_json", "to_json", "to_jsonb", "json_build_object", "jsonb_build_object")
)


def flatten_laterals(node: plan.QueryNode) -> plan.QueryNode:
    match node:
        case plan.LookupJoin(plan.JoinKind.INNER, left, right):
            if _can_be_split(right, frozenset(left.columns)) and _may_move(left, right):
                return _beside(left, right)
        case plan.LookupJoin(plan.JoinKind.LEFT, left, right):
            if _has_one_row(right) and _may_move(left, right):
                return _beside(left, right)
            if isinstance(right, (plan.Project, plan.Limit)) and (key := _key_of(right)) and _may_move(left, right):
                found = new_column("(found)", BOOLEAN, nullable=False)
                rows, added = _with_partner(left, right, key, found), node.columns[len(left.columns) :]
                return _projected(rows, left, tuple(map(ColumnValue, added)), added)
        case plan.Apply(left, right, plan.OnlyValue(), column) if not column.deferred:
            if _has_one_row(right) and _may_move(left, right) and _is_cheap(right):
                return _projected(_beside(left, right), left, (ColumnValue(right.columns[0]),), (column,))
    return node


def _key_of(node: plan.QueryNode) -> PlanColumn | None:
    """A column of the unique key by which it finds its row, if it does no more than to filter and to project that."""
    match node:
        case plan.Project(source) | plan.Limit(source, Constant(1), None):
            return _key_of(source)
    scan = below_filter(node)
    if not (isinstance(scan, plan.Scan) and scan.path and can_batch(scan) and finds_single_rows(scan)):
        return None
    return None if (key := scan.path.columns[0]).expression else scan.table_columns[key.ordinal]


def _with_partner(left: plan.QueryNode, right: plan.QueryNode, key: PlanColumn, found: PlanColumn) -> plan.Project:
    """The left join with such a node. Its last column says whether there is a partner."""
    if isinstance(right, plan.Limit):
        return _with_partner(left, right.input, key, found)
    if not isinstance(right, plan.Project):
        join = plan.LookupJoin(plan.JoinKind.LEFT, left, right)
        return _projected(join, join, (Not(IsNull(ColumnValue(replace(key, nullable=True)))),), (found,))
    rows, is_found = _with_partner(left, right.input, key, found), ColumnValue(found)

    def if_found(value: Expression) -> Expression:
        if isinstance(value, ColumnValue):
            return ColumnValue(replace(value.column, nullable=True))
        return only_if(is_found, as_inner(value, frozenset(left.columns)))

    columns = (replace(each, nullable=True) for each in right.columns)
    return _projected(rows, left, (*map(if_found, right.values), is_found), (*columns, found))


def _has_one_row(node: plan.QueryNode) -> bool:
    while isinstance(node, plan.Project):
        node = node.input
    return isinstance(node, plan.ValueRows) and len(node.rows) == 1


def _can_be_split(node: plan.QueryNode, outer: Set[PlanColumn]) -> bool:
    """Whether it is a join by look-ups or one row of values, perhaps below filters and projections."""
    while isinstance(node, (plan.Project, plan.Filter)):
        node = node.input
    if isinstance(node, plan.LookupJoin):
        return not outer_columns(node.left).isdisjoint(outer)
    return _has_one_row(node)


def _may_move(left: plan.QueryNode, right: plan.QueryNode) -> bool:
    """Whether the right side runs for each left row, and the time of its calls does not matter."""
    has_deferred = any(column.deferred for column in left.columns)  # A join would run them for each row.
    return not (has_deferred or outer_columns(right).isdisjoint(left.columns) or is_volatile_plan(right))


def _is_cheap(subquery: plan.QueryNode) -> bool:
    """Whether computing it takes no longer than finding an earlier result for the same outer values."""
    parts = (part for each in nodes(subquery) for value in expressions(each) for part in walk(value))
    functions = (part.function for part in parts if isinstance(part, Call))
    return all(
        each.routine is None and (each.name in _CHEAP or (each.inline and each.result in SHORT_TYPES))
        for each in functions
    )


def _beside(left: plan.QueryNode, right: plan.QueryNode) -> plan.QueryNode:
    """Each left row with each row that the right side has for it."""
    own = frozenset(left.columns)
    if _can_be_split(right, own):
        match change_expressions(right, partial(as_inner, outer=own)):
            case plan.Filter(source, condition):
                return plan.Filter(_beside(left, source), condition)
            case plan.Project(source, values, columns):
                return _projected(_beside(left, source), left, values, columns)
            case plan.ValueRows((values,), columns):
                return _projected(left, left, values, columns) if columns else left
            case plan.LookupJoin() as join:
                return replace(join, left=_beside(left, join.left), rows=None)
    return plan.LookupJoin(plan.JoinKind.INNER, left, right)


def _projected(
    source: plan.QueryNode, left: plan.QueryNode, values: tuple[Expression, ...], columns: tuple[PlanColumn, ...]
) -> plan.Project:
    return plan.Project(source, (*map(ColumnValue, left.columns), *values), (*left.columns, *columns))
