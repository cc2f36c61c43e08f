"""Computes the select list of a view only after the joins and filters that reject most of the view's rows.

    SELECT * FROM (SELECT shop_id, to_char(day, 'Dy') FROM sale) AS v JOIN shop ON id = shop_id WHERE city = 'Graz'

calls `to_char` only for the sales in that city. A value can also pass sorts, windows and sub-queries that do not use
it, but no join that repeats rows. From the optional side of a left join, it stays NULL for the rows without a partner.

The nodes in between hold its operands instead, so statistics must show that these are short. For the sub-queries of a
view, see `inner_first` and `reduce_groups`.
"""

from __future__ import annotations

from collections.abc import Set
from dataclasses import replace
from typing import Final

from mynode.sql import plan
from mynode.sql.optimizer.comparisons import equated_sides
from mynode.sql.optimizer.estimate import estimated_rows, has_statistics, values_in_table
from mynode.sql.optimizer.limit_first import Values, projected
from mynode.sql.optimizer.rewriting import with_first_input
from mynode.sql.optimizer.selectivity import known, origin
from mynode.sql.optimizer.single_rows import adds_no_rows
from mynode.sql.plan.expressions import (
    ColumnValue,
    Expression,
    IsNull,
    Not,
    PlanColumn,
    children,
    columns_in,
    columns_of,
    conjuncts,
    is_volatile,
    only_if,
)
from mynode.sql.plan.parts import expressions, inputs, nodes, outer_columns, table_scans
from mynode.values.types import SHORT_TYPES

_PASSED: Final = (plan.Filter, plan.Sort, plan.Windowed, plan.FirstOfEach, plan.Apply, plan.LookupJoin, plan.Join)
_LEAST_ROWS: Final = 1_000
_KEPT: Final = 0.5
"""At most this share of the rows may remain."""
_WIDEST_BYTES: Final = 500
_DEEPEST: Final = 12


def compute_late(node: plan.QueryNode) -> plan.QueryNode:
    return _with_values_above(node, node)


def compute_last(node: plan.QueryNode, wanted: float) -> plan.QueryNode:
    """Likewise if only so many rows are read. Then the joins may repeat the rows of a view that has more."""
    return _with_values_above(node, wanted)


def _with_values_above(node: plan.QueryNode, top: plan.QueryNode | float) -> plan.QueryNode:
    rows, later = _without_late(node, frozenset(), top, _DEEPEST)
    for values in later:
        rows = projected(rows, values)
    return plan.Project(rows, tuple(map(ColumnValue, node.columns)), node.columns) if later else node


def _without_late(
    node: plan.QueryNode, used: Set[PlanColumn], top: plan.QueryNode | float, depth: int
) -> tuple[plan.QueryNode, list[Values]]:
    """The node without the values that can be computed above the `top`, and these in the order of their projections.

    Args:
        top: for `compute_last`, the number of its rows that are read.
    """
    if not depth or not isinstance(node, (plan.Project, *_PASSED)) or any(map(is_volatile, expressions(node))):
        return node, []
    if any(column.deferred for side in inputs(node) for column in side.columns):  # A move would run them for each row.
        return node, []
    if isinstance(node, plan.Project):
        return _without_own(node, used, top, depth)
    used = used | columns_of(expressions(node)).union(*map(outer_columns, inputs(node)[1:]))
    is_page = isinstance(top, (int, float))
    first, later = _without_late(inputs(node)[0], used, top, depth - 1)
    if later and isinstance(node, (plan.Join, plan.LookupJoin)):
        later = [] if node.kind is plan.JoinKind.FULL or (not is_page and _may_repeat_left(node)) else later
    changed = with_first_input(node, first) if later else node
    if not isinstance(changed, plan.Join) or changed.kind not in (plan.JoinKind.INNER, plan.JoinKind.LEFT):
        return changed, later
    right, of_right = _without_late(changed.right, used, top, depth - 1)
    if not of_right or (not is_page and _may_repeat_left(replace(changed, left=changed.right, right=changed.left))):
        return changed, later
    of_right = _for_partners(changed, of_right) if changed.kind is plan.JoinKind.LEFT else of_right
    return replace(changed, right=right) if of_right else changed, later + of_right


def _may_repeat_left(join: plan.Join | plan.LookupJoin) -> bool:
    """If it can, a wrong estimate could multiply the work."""
    if not isinstance(join, plan.Join):
        return not adds_no_rows(join)
    places = filter(None, (origin(key, (join.right,)) for key in _right_keys(join)))
    has_unique_key = any(values_in_table(scan, ordinal) >= scan.table_rows for scan, ordinal in places)
    is_counted = all(isinstance(each, plan.ValueRows) for each in nodes(join.right) if not inputs(each))
    return not (has_unique_key or is_counted or adds_no_rows(join))


def _right_keys(join: plan.Join) -> list[Expression]:
    sides = frozenset(join.left.columns), frozenset(join.right.columns)
    pairs = (equated_sides(part, *sides) for whole in expressions(join) for part in conjuncts(whole))
    return [pair[1] for pair in pairs if pair]


def _without_own(
    node: plan.Project, used: Set[PlanColumn], top: plan.QueryNode | float, depth: int
) -> tuple[plan.QueryNode, list[Values]]:
    values = dict(zip(node.columns, node.values, strict=True))
    late = {column: value for column, value in values.items() if column not in used and _is_short(value, node.input)}
    early = {column: value for column, value in values.items() if column not in late}
    below, later = _without_late(node.input, columns_of(early.values()), top, depth - 1)
    if not later and not (any(map(children, late.values())) and _has_far_more_rows(node, top)):
        return node, []
    return projected(below, early), [*later, late]


def _is_short(value: Expression, rows: plan.QueryNode) -> bool:
    """Whether it is a mere column, or its operands are short."""
    if isinstance(value, ColumnValue):
        return True
    operands = [ColumnValue(each) for each in columns_in(value) if each.type not in SHORT_TYPES]
    found = (known(each, (rows,)) for each in operands)
    return sum(_WIDEST_BYTES if each is None else each.statistics.values.width for each in found) < _WIDEST_BYTES


def _has_far_more_rows(node: plan.QueryNode, top: plan.QueryNode | float) -> bool:
    """A correlated `top` has its rows many times, while the node's may be computed once and kept."""
    if isinstance(top, (int, float)):
        return estimated_rows(node) >= top
    is_large = estimated_rows(node) >= max(_LEAST_ROWS, estimated_rows(top) / _KEPT)
    return is_large and not outer_columns(top) and all(map(has_statistics, table_scans(top)))


def _for_partners(join: plan.Join, later: list[Values]) -> list[Values]:
    """The values of the right side, as NULLs where its key is NULL; none if the join has no such key."""
    key = next((each.column for each in _right_keys(join) if isinstance(each, ColumnValue)), None)
    if key is None:
        return []
    is_found = Not(IsNull(ColumnValue(replace(key, nullable=True))))

    def or_null(value: Expression) -> Expression:
        if isinstance(value, ColumnValue):
            return ColumnValue(replace(value.column, nullable=True))
        return only_if(is_found, value)

    return [{replace(column, nullable=True): or_null(value) for column, value in each.items()} for each in later]
