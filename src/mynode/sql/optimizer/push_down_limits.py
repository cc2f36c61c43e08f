"""Copies a LIMIT to the inputs of a node that returns at least one row for each input row.

    SELECT * FROM t LEFT JOIN u ON u.t_id = t.id LIMIT 2

    before  Limit: 2                                after  Limit: 2
              ->  Hash Left Join                             ->  Nested Loop Left Join
                    Hash Cond: (t.id = u.t_id)                     ->  Limit: 2
                    ->  Seq Scan on t                                    ->  Seq Scan on t
                    ->  Seq Scan on u                              ->  Index Scan using u_t_id_idx on u
                                                                         Index Cond: (t_id = t.id)

Two rows of `t` are enough for two rows of the left join, so they can look up their partners. With `LIMIT 2 OFFSET 1`
the lower limit is 3. The rule applies to projections, sub-queries, barriers, the left side of a left join, both sides
of a join without a condition, the branches of UNION ALL, and windows. For `(... UNION ALL ...) ORDER BY a LIMIT 2`,
each branch is sorted, too.
So is `t` for `t LEFT JOIN u ... GROUP BY t.id ORDER BY t.a LIMIT 2`, and for such a DISTINCT.
A page that is sorted by a computed column of a view is cut first, and computes the other columns only for its rows.
A filter on the rank in a window without partitions is a limit, too.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from itertools import takewhile
from operator import add, mul, sub
from typing import Final

from mynode.sql import plan
from mynode.sql.functions.function import Aggregate, Function
from mynode.sql.optimizer.comparisons import comparisons
from mynode.sql.optimizer.costs import page_rows
from mynode.sql.optimizer.estimate import estimated_rows
from mynode.sql.optimizer.normalize.fold_constants import folded
from mynode.sql.optimizer.push_down_sorts import keys_below, keys_of_branch, push_down_sorts
from mynode.sql.optimizer.rewriting import replaced, with_first_input
from mynode.sql.optimizer.selectivity import are_known_at_start, known
from mynode.sql.plan.effects import is_widening
from mynode.sql.plan.expressions import (
    Call,
    ColumnValue,
    Constant,
    Expression,
    ParameterValue,
    WindowCall,
    children,
    columns_of,
    conjuncts,
    is_volatile,
    walk,
)
from mynode.sql.plan.parts import inputs, is_plain_left_join, nodes, table_scans, unfiltered
from mynode.sql.syntax.ast.windows import FrameEdge, FrameMode
from mynode.values.casts import MOST
from mynode.values.types import BIGINT, INTEGERS

_NUMBERING: Final = ("row_number", "rank", "dense_rank")
"""The window functions that need no later rows."""
_UNBOUNDED: Final = {
    name: Function(name, (BIGINT, BIGINT), BIGINT, compute, is_operator=True)
    for name, compute in (("+", add), ("-", sub), ("*", mul))
}
_SMALL_PAGE: Final = 0.1
"""For a larger share of the groups, computing all of them on vectors can be faster."""
_ZERO: Final = Constant(0, BIGINT)
_ONE: Final = Constant(1, BIGINT)


def push_down_limits(node: plan.QueryNode) -> plan.QueryNode:
    if isinstance(node, plan.Filter) and isinstance(node.input, plan.Windowed):
        ranked = _first_ranks(node.input, node.condition)
        return node if ranked is node.input.input else replace(node, input=replace(node.input, input=ranked))
    if isinstance(node, plan.TiedLimit):
        return _pushed_down(node)
    if not isinstance(node, plan.Limit) or node.limit is None:
        return node
    below, rows = node.input, first_rows(node.limit, node.offset)
    if (groups := _first_groups(node, rows)) is not None:
        return groups
    match below:
        case plan.Project() | plan.Apply() | plan.Barrier():
            return replace(below, input=push_down_limits(replace(node, input=below.input)))
        case plan.Sort(plan.Project() as view, keys, None) if _can_follow(view, keys, node):
            ordered = push_down_sorts(plan.Sort(view.input, keys)) if (keys := keys_below(keys, view)) else view.input
            return replace(view, input=push_down_limits(replace(node, input=ordered)))
        case plan.Join() | plan.LookupJoin() | plan.SetOperation() | plan.Sort() | plan.Windowed():
            return replace(node, input=_with_limits(below, rows))
    return node


def _pushed_down(node: plan.TiedLimit) -> plan.QueryNode:
    """The limit, below the projections and barriers that only pass its keys on."""
    if not isinstance(view := node.input, (plan.Project, plan.Barrier)):
        return node
    values = view.values if isinstance(view, plan.Project) else tuple(map(ColumnValue, view.columns))
    keys = tuple(replaced(key, view.columns, values) for key in node.keys)
    are_passed = all(isinstance(key, ColumnValue) for key in keys)
    return replace(view, input=_pushed_down(replace(node, input=view.input, keys=keys))) if are_passed else node


def _can_follow(view: plan.Project, keys: Sequence[plan.SortKey], page: plan.Limit) -> bool:
    """Whether the projection is better computed for the page alone, although the sort then computes its keys, too."""
    if any(map(is_volatile, view.values)) or any(column.deferred for column in view.input.columns):
        return False  # A sort below it would run its guarded sub-queries for each row.
    uses = Counter(part.column for key in keys for part in walk(key.value) if isinstance(part, ColumnValue))
    if any(uses[column] > 1 and children(value) for column, value in zip(view.columns, view.values, strict=True)):
        return False
    return (scan := next(table_scans(view), None)) is not None and _is_short(page, view, scan)


def _first_rows(limit: int | None, offset: int | None) -> int | None:
    return None if limit is None else min(max(limit, 0) + max(offset or 0, 0), MOST[BIGINT])


_FIRST_ROWS: Final = Function("first_rows", (BIGINT, BIGINT), BIGINT, _first_rows, strict=False)


def first_rows(limit: Expression, offset: Expression | None) -> Expression:
    """The limit of an input: limit + offset."""
    return limit if offset is None else folded(Call(_FIRST_ROWS, (limit, offset)))


def _with_limits(node: plan.QueryNode, rows: Expression) -> plan.QueryNode:
    match node:
        case plan.Windowed():
            return replace(node, input=_for_windows(node, rows))
        case plan.Sort(input=plan.Windowed() as windowed, first=None):
            is_in_order = node.keys == _order_of(windowed)[: len(node.keys)]
            first = _with_limits(windowed, rows) if is_in_order else _first_partitions(windowed, node, rows)
            return replace(node, input=first)
        case plan.Join() | plan.LookupJoin() if is_plain_left_join(node):
            return replace(node, left=_limited(node.left, rows))
        case plan.Join(kind=plan.JoinKind.INNER, condition=None):
            return replace(node, left=_limited(node.left, rows), right=_limited(node.right, rows))
        case plan.SetOperation(operator=plan.SetOperator.UNION):
            return replace(node, left=_limited(node.left, rows), right=_limited(node.right, rows))
        case plan.Sort(input=plan.SetOperation(operator=plan.SetOperator.UNION) as union, first=None):
            sorts = (plan.Sort(side, keys_of_branch(node.keys, union, side)) for side in inputs(union))
            left, right = (_limited(push_down_sorts(each), rows) for each in sorts)
            return replace(node, input=replace(union, left=left, right=right))
    return node


def _order_of(node: plan.QueryNode) -> tuple[plan.SortKey, ...]:
    while isinstance(node, (plan.Windowed, plan.Barrier)):
        node = node.input
    if isinstance(node, plan.Project):
        passed = dict(zip(node.values, map(ColumnValue, node.columns), strict=True))
        keys = takewhile(lambda key: key.value in passed, _order_of(node.input))
        return tuple(replace(key, value=passed[key.value]) for key in keys)
    return node.keys if isinstance(node, plan.Sort) else ()


def _first_partitions(node: plan.Windowed, sort: plan.Sort, rows: Expression) -> plan.Windowed:
    """The node for only those partitions that have the first rows of the sort, if that begins with their keys."""
    alike = takewhile(lambda pair: pair[0] == pair[1], zip(sort.keys, _order_of(node), strict=False))
    keys = tuple(takewhile(node.calls[0].window.partition.__contains__, (key.value for key, _ in alike)))
    is_limited = keys and _has_more(node.input, rows)
    return replace(node, input=_pushed_down(plan.TiedLimit(node.input, rows, None, keys))) if is_limited else node


def _for_windows(node: plan.Windowed, rows: Expression) -> plan.QueryNode:
    """The input, up to the last row that the functions of its first rows look at."""
    window, ahead = node.calls[0].window, [_rows_ahead(call) for call in node.calls]
    known = [each for each in ahead if each is not None]
    if len(known) == len(ahead):
        return _limited(node.input, first_rows(rows, Constant(max(known), BIGINT)) if max(known) else rows)
    ends_with_peers = all(each == 0 or _ends_with_peers(call) for call, each in zip(node.calls, ahead, strict=True))
    keys = (*window.partition, *(key.value for key in window.order if ends_with_peers))
    is_limited = keys and _has_more(node.input, rows)
    return _pushed_down(plan.TiedLimit(node.input, rows, None, keys)) if is_limited else node.input


def _first_ranks(node: plan.Windowed, condition: Expression) -> plan.QueryNode:
    """The input, up to the last row that a condition such as `row_number() OVER (ORDER BY a) <= 10` needs."""
    window, names = node.calls[0].window, [call.function.name for call in node.calls]
    numbered: dict[Expression, str] = dict(zip(map(ColumnValue, node.results), names, strict=True))
    for test in () if window.partition else comparisons(conjuncts(condition)):
        if test.operator in ("<", "<=", "=") and (most := _without_errors(test.values[0])):
            name, rows = numbered.get(test.operand), first_rows(most, _ZERO)
            if name == "row_number":
                return _for_windows(node, rows)
            if name is not None and window.order and set(names) <= set(_NUMBERING):
                keys = tuple(key.value for key in window.order)
                return _pushed_down(plan.TiedLimit(node.input, rows, None, keys, is_dense=name == "dense_rank"))
    return node.input


def _without_errors(count: Expression) -> Expression | None:
    """A bound such as `$1 * $2`, in a form that cannot fail before its guard is tested; None if it has none."""
    match count:
        case Constant() | ParameterValue() if count.type in INTEGERS:
            return count
        case Call(arguments=(operand,)) if is_widening(count):
            return _without_errors(operand)
        case Call(function, (left, right)) if function.name in _UNBOUNDED and function.routine is None:
            first, second = _without_errors(left), _without_errors(right)
            return first and second and Call(_UNBOUNDED[function.name], (first, second))
    return None


def _rows_ahead(call: WindowCall) -> int | None:
    """How many later rows a function looks at; None if that depends on their values."""
    if not isinstance(call.function, Aggregate) and call.function.name in _NUMBERING:
        return 0
    if not isinstance(call.function, Aggregate) and call.function.name in ("lag", "lead"):
        offset, sign = (*call.arguments, _ONE)[1], 1 if call.function.name == "lead" else -1
    elif _has_frame(call) and call.frame.mode is FrameMode.ROWS and call.frame.end.edge is not FrameEdge.LAST:
        offset, sign = call.frame.end.offset or _ONE, int(call.frame.end.edge is FrameEdge.AFTER)
    else:
        return None
    return max(sign * offset.value, 0) if isinstance(offset, Constant) and isinstance(offset.value, int) else None


def _has_frame(call: WindowCall) -> bool:
    return isinstance(call.function, Aggregate) or call.function.name.endswith("_value")


def _ends_with_peers(call: WindowCall) -> bool:
    return _has_frame(call) and call.frame.end.edge in (FrameEdge.BEFORE, FrameEdge.CURRENT)


def _first_groups(page: plan.Limit, rows: Expression) -> plan.QueryNode | None:
    """Limits the first table of left joins, if each of its rows has groups of its own, and it decides their order.

    If each has exactly one group, a small limit moves there whole, with its offset, and needs no order.
    Returns the changed page, or None for all other pages.
    """
    groups, keys = (page.input.input, page.input.keys) if isinstance(page.input, plan.Sort) else (page.input, ())
    match groups:
        case plan.Aggregation(plan.Join() as table, grouped, columns=columns, more_keys=()):
            values = dict(zip(map(ColumnValue, columns), grouped, strict=False))
        case plan.Distinct(plan.Project(plan.Join() as table, grouped, columns)):
            values = dict(zip(map(ColumnValue, columns), grouped, strict=True))
        case _:
            return None
    first: plan.QueryNode = table
    while isinstance(first, plan.Join) and first.kind is plan.JoinKind.LEFT:
        first = first.left
    scan = unfiltered(first)
    if not isinstance(scan, plan.Scan) or scan.table.primary_key is None:
        return None
    stored = list(map(ColumnValue, scan.table_columns))
    own: dict[Expression, Expression] = {column: value for column, value in values.items() if value in stored}
    has_own_groups = all(stored[ordinal] in own.values() for ordinal in scan.table.primary_key.columns)
    if not has_own_groups or any(key.value not in own for key in keys):
        return None
    ordered = plan.Sort(first, tuple(replace(key, value=own[key.value]) for key in keys)) if keys else first
    is_exact = columns_of(grouped) <= set(scan.table_columns) and not any(map(is_volatile, grouped))
    if is_exact and _is_short(page, first, scan) and (keys or not _has_skewed_keys(table)):
        return _starting_with(page.input, first, replace(page, input=ordered))
    return _starting_with(page, first, _limited(ordered, rows)) if keys else None


def _is_short(page: plan.Limit, rows: plan.QueryNode, scan: plan.Scan) -> bool:
    if page.limit is None or not are_known_at_start((page.limit,)):
        return False
    return page_rows((page.limit,), scan) <= _SMALL_PAGE * estimated_rows(rows)


def _has_skewed_keys(joins: plan.Join) -> bool:
    """Whether a few rows can have most of the partners. Fetching these takes longer than grouping all on vectors."""
    used = columns_of(each.condition for each in nodes(joins) if isinstance(each, plan.Join) and each.condition)
    keys = filter(None, (known(ColumnValue(each), nodes(joins)) for each in used))
    return any(key.statistics.is_skewed for key in keys)


def _starting_with(node: plan.QueryNode, old: plan.QueryNode, new: plan.QueryNode) -> plan.QueryNode:
    return new if node is old else with_first_input(node, _starting_with(inputs(node)[0], old, new))


def _limited(node: plan.QueryNode, rows: Expression) -> plan.QueryNode:
    return push_down_limits(plan.Limit(node, rows, None)) if _has_more(node, rows) else node


def _has_more(node: plan.QueryNode, rows: Expression) -> bool:
    return estimated_rows(node) > (rows.value if isinstance(rows, Constant) and isinstance(rows.value, int) else 1)
