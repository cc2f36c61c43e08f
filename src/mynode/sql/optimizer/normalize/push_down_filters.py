"""Moves conditions down in the plan, below joins, unions, sorts, groups and derived tables, to reject rows early.

    SELECT * FROM t, u WHERE t.id = u.t_id AND t.a = 10 AND u.b > 5

    before  Nested Loop                                 after  Hash Join
              Filter: ((id = t_id) AND (a = 10)                  Hash Cond: (t.id = u.t_id)
                       AND (b > 5))                              ->  Seq Scan on t
              ->  Seq Scan on t                                        Filter: (a = 10)
              ->  Seq Scan on u                                  ->  Seq Scan on u
                                                                       Filter: (b > 5)

An outer join limits which conditions may move. For `t LEFT JOIN u`:

    condition        on `t`                         on `u`
    in the ON        stays: all rows of `t` count   moves down to `u`
    in the WHERE     moves down to `t`              stays: it must see the NULLs of rows without a partner

An OR over both sides stays, but what follows from it for one side moves down (see `implied_conditions`).
After `FULL JOIN … USING (id)`, a comparison of `id` is copied to both sides.

More limits:

- Only plain comparisons pass INTERSECT and EXCEPT, which may remove the rows for which a computation would fail.
- Nothing passes between a LIMIT and the locks of its rows (see `planning.locking`).
- Only leakproof conditions pass a `Barrier` (see `barriers`).
- DISTINCT, GROUP BY and PARTITION BY put 1.0 and 1.00 together. `n::text = '1.0'` tells them apart, and stays above.
- A volatile condition moves where PostgreSQL tests it (see `volatile_conditions`). Nothing is derived from it.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from mynode.base.frozen import replace
from mynode.sql import plan
from mynode.sql.analysis.binding.folding import folded
from mynode.sql.builtins.row_locks import LOCK_PAGE
from mynode.sql.optimizer.comparisons import comparison, equated_sides
from mynode.sql.optimizer.normalize.barriers import admitted, guards_among
from mynode.sql.optimizer.normalize.condition_order import in_order
from mynode.sql.optimizer.normalize.implied_conditions import compared, factored, implied
from mynode.sql.optimizer.normalize.narrow_past import narrowed
from mynode.sql.optimizer.normalize.rule import rule
from mynode.sql.optimizer.normalize.volatile_conditions import is_filtered, is_of_one_input, may_pass, side_for
from mynode.sql.plan.effects import is_safe, is_widening
from mynode.sql.plan.expressions import (
    And,
    Call,
    Coalesce,
    ColumnValue,
    Constant,
    Expression,
    PlanColumn,
    columns_in,
    columns_of,
    conjunction,
    conjuncts,
    is_volatile,
    substitute,
    walk,
)
from mynode.sql.plan.parts import partition_columns
from mynode.sql.plan.rewriting import replaced, would_swell
from mynode.values.compare import has_equal_forms


@rule(plan.Filter, plan.Join)
def push_down_filters(node: plan.QueryNode) -> plan.QueryNode:
    match node:
        case plan.Filter(input=plan.Scan(), condition=condition) if not isinstance(condition, And):
            return node
        case plan.Filter(input=below, condition=condition):
            return filtered(below, conjuncts(condition))
        case plan.Join(condition=condition) if condition is not None:
            return _filtered_join(replace(node, condition=None), conjuncts(condition), ())
    return node


def filtered(node: plan.QueryNode, conditions: Sequence[Expression]) -> plan.QueryNode:
    """The rows of the node that pass the conditions, which are tested as far down as possible."""
    merges_equals = isinstance(node, (plan.Distinct, plan.Aggregation, plan.Windowed, plan.FirstOfEach))
    moving: list[Expression] = []
    staying: list[Expression] = []
    for part in conditions:
        may_move = may_pass(node, part) if is_volatile(part) else not (merges_equals and tells_equals_apart(part))
        (moving if may_move else staying).append(part)
    match node:
        case plan.Filter(condition=Call() as lock) if lock.function is LOCK_PAGE:
            return _filter_above(node, conditions)
        case plan.Filter():
            return filtered(node.input, (*conjuncts(node.condition), *conditions))
        case plan.Join():
            return _filter_above(_filtered_join(node, (), moving), staying)
        case plan.Sort() | plan.Distinct():
            return _filter_above(replace(node, input=filtered(node.input, moving)), staying)
        case plan.Barrier():
            barrier, below = admitted(node, moving)
            inside = replace(barrier, input=filtered(node.input, below)) if below else node
            return _filter_above(inside, [part for part in conditions if part not in below])
        case plan.Apply():
            on_result = [part for part in moving if node.column in columns_in(part)]
            below = [part for part in moving if node.column not in columns_in(part)]
            changed = replace(node, input=filtered(node.input, below)) if below else node
            return _below_join(changed, (*on_result, *staying))
        case plan.LookupJoin():  # LATERAL, or a function that returns rows
            left = frozenset(node.left.columns)
            below = [part for part in moving if columns_in(part) <= left]
            changed_join = replace(node, left=filtered(node.left, below)) if below else node
            return _filter_above(changed_join, [part for part in conditions if part not in below])
        case plan.SetOperation(kind) if moving and (kind is plan.SetOperator.UNION or _are_plain(moving)):
            sides = [filtered(side, _renamed(moving, node.columns, side.columns)) for side in (node.left, node.right)]
            return _filter_above(replace(node, left=sides[0], right=sides[1]), staying)
        case plan.Project():
            values = dict(zip(node.columns, node.values, strict=True))
            return _filtered_below(node, values, moving, staying)
        case plan.Aggregation() if node.keys and not node.more_keys:
            return _filtered_below(node, dict(zip(node.columns, node.keys, strict=False)), moving, staying)
        case plan.Windowed() | plan.FirstOfEach():
            same = {column: ColumnValue(column) for column in partition_columns(node)}
            return _filtered_below(node, same, moving, staying)
        case plan.FunctionRows() if node.narrow is not None:
            return _filter_above(narrowed(node, conditions), conditions)
    return _filter_above(node, conditions)


def _are_plain(conditions: Sequence[Expression]) -> bool:
    return all(is_safe(part) or is_volatile(part) for part in conditions)


def _below_join(node: plan.Apply, conditions: Sequence[Expression]) -> plan.QueryNode:
    """A sub-query of a volatile condition on one table moves to that table, with the conditions on its result."""
    tests = [part for part in conditions if node.column in columns_in(part)]
    join = node.input
    if not isinstance(join, plan.Join) or (side := side_for(node, join, tests)) is None:
        return _filter_above(node, conditions)
    tested = _below_join(replace(node, input=side), tests)
    join = replace(join, left=tested) if side is join.left else replace(join, right=tested)
    rows = plan.Project(join, tuple(map(ColumnValue, node.columns)), node.columns)
    return _filter_above(rows, [part for part in conditions if part not in tests])


def tells_equals_apart(condition: Expression) -> bool:
    """Whether it may hold for only some of the equal values that form a group."""
    computed = (part for part in compared(condition) if not isinstance(part, ColumnValue))
    return any(has_equal_forms(column.type) for column in columns_of(computed))


def _renamed(
    conditions: Sequence[Expression], old: Sequence[PlanColumn], new: Sequence[PlanColumn]
) -> list[Expression]:
    return [replaced(part, old, map(ColumnValue, new)) for part in conditions]


def _filtered_below(
    node: plan.Project | plan.Aggregation | plan.Windowed | plan.FirstOfEach,
    values: Mapping[PlanColumn, Expression],
    moving: Sequence[Expression],
    staying: list[Expression],
) -> plan.QueryNode:
    """Move conditions below the node if they use only columns in `values`, which maps columns to input expressions.

    For example, above `SELECT a + 1 AS next FROM t` the condition `next > 2` becomes `a + 1 > 2` on `t`.
    """

    def value_of(expression: Expression) -> Expression | None:
        return values[expression.column] if isinstance(expression, ColumnValue) else None

    below: list[Expression] = []
    for part in moving:
        may_move = columns_in(part) <= values.keys() and not would_swell(part, node)
        if may_move and not any(is_volatile(values[column]) for column in columns_in(part)):
            below += conjuncts(folded(substitute(part, value_of)))
        else:
            staying.append(part)
    if not below:
        return _filter_above(node, staying)
    return _filter_above(replace(node, input=filtered(node.input, below)), staying)


def _filtered_join(node: plan.Join, on: Sequence[Expression], where: Sequence[Expression]) -> plan.QueryNode:
    """Add conditions from ON and from a WHERE above the join, and push each as far down as possible."""
    is_inner = node.kind is plan.JoinKind.INNER
    if is_inner:
        on, where = (*on, *where), ()
    left_columns, right_columns = frozenset(node.left.columns), frozenset(node.right.columns)
    to_left: list[Expression] = []
    to_right: list[Expression] = []
    staying: list[Expression] = []
    above: list[Expression] = []
    moves_left = is_inner or node.kind is plan.JoinKind.SEMI
    for part in (part for condition in on for part in factored(condition)):
        used = columns_in(part)
        if is_volatile(part):
            if is_inner and is_of_one_input(node, used):
                (to_left if used <= left_columns else to_right).append(part)
            elif node.kind is plan.JoinKind.LEFT and used and used <= right_columns:
                to_right.append(part)
            else:
                (above if is_inner else staying).append(part)
        elif moves_left and used <= left_columns:
            to_left.append(part)
            if not isinstance(part, Constant):
                to_right += guards_among((part,))
        elif node.kind is not plan.JoinKind.FULL and used <= right_columns:
            to_right.append(part)
        else:
            staying.append(part)
            if moves_left and (of_left := implied(part, left_columns)) is not None:
                to_left += conjuncts(of_left)
            if node.kind is not plan.JoinKind.FULL and (of_right := implied(part, right_columns)):
                to_right += conjuncts(of_right)
    if above and not (to_right or is_filtered(node.right)):  # No join order could spare these conditions many rows.
        to_left += (part for part in above if columns_in(part) and columns_in(part) <= left_columns)
        above = [part for part in above if part not in to_left]
    for part in where:
        used = columns_in(part)
        is_left = node.kind in (plan.JoinKind.LEFT, *plan.ONE_SIDED) and used <= left_columns
        (to_left if is_left and (used or not is_volatile(part)) else above).append(part)
        if node.kind is plan.JoinKind.FULL and not is_volatile(part) and (of_sides := _on_each_side(part, node)):
            guards = guards_among(where)
            to_left += (*guards, of_sides[0])
            to_right += (*guards, of_sides[1])
    staying[:0] = () if node.condition is None else conjuncts(node.condition)
    left = filtered(node.left, to_left) if to_left else node.left
    right = filtered(node.right, to_right) if to_right else node.right
    return _filter_above(replace(node, left=left, right=right, condition=conjunction(tuple(staying))), above)


def _on_each_side(condition: Expression, join: plan.Join) -> list[Expression]:
    """For a comparison of a USING column of a full join, the same for the key of the left side and of the right."""
    test = comparison(condition)
    if test is None or not isinstance(merged := test.operand, Coalesce) or join.condition is None:
        return []
    if not all(isinstance(part, ColumnValue) or is_widening(part) for key in merged.operands for part in walk(key)):
        return []  # Another key may not be NULL where its side is missing.
    sides = frozenset(join.left.columns), frozenset(join.right.columns)
    for part in conjuncts(join.condition):
        if (keys := equated_sides(part, *sides)) and set(keys) == set(merged.operands):
            return [substitute(condition, dict[Expression, Expression]({merged: key}).get) for key in keys]
    return []


def _filter_above(node: plan.QueryNode, conditions: Sequence[Expression]) -> plan.QueryNode:
    condition = conjunction(tuple(in_order([part for part in conditions if not _is_true(part)])))
    return node if condition is None else plan.Filter(node, condition)


def _is_true(condition: Expression) -> bool:
    return isinstance(condition, Constant) and condition.value is True
