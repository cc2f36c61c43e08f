"""Which rows of its input a window function needs, if only some of its own rows are wanted.

| wanted | needed |
|---|---|
| `LIMIT 10` of `lead(a, 2)` | the first 12 rows |
| `LIMIT 10` of `sum(a) OVER (PARTITION BY b)` | the first 10 rows, and the rest of their partitions |
| `rank() OVER (ORDER BY a) <= 10` | the first 10 rows, and their ties |
| `row_number() OVER (PARTITION BY b ORDER BY a) = 1` | the first row of each partition |
"""

from __future__ import annotations

from operator import add, mul, sub
from typing import Final

from mynode.sql import plan
from mynode.sql.analysis.binding.subqueries import first_rows
from mynode.sql.builtins.function import Aggregate, Function
from mynode.sql.optimizer.comparisons import comparisons
from mynode.sql.optimizer.paths.goals import ALL_ROWS, ONE, Cut, Firsts, Goal
from mynode.sql.plan.effects import is_widening
from mynode.sql.plan.expressions import (
    DEFAULT_FRAME,
    AggregateCall,
    Call,
    ColumnValue,
    Constant,
    Expression,
    ParameterValue,
    Window,
    WindowCall,
    conjuncts,
)
from mynode.sql.syntax.ast.windows import FrameEdge, FrameMode
from mynode.values.types import BIGINT, INTEGERS

_NUMBERING: Final = ("row_number", "rank", "dense_rank")
"""The window functions that need no later rows."""
_UNBOUNDED: Final = {
    name: Function(name, (BIGINT, BIGINT), BIGINT, compute, is_operator=True)
    for name, compute in (("+", add), ("-", sub), ("*", mul))
}
_ZERO: Final = Constant(0, BIGINT)


def goal_for_first_rows(node: plan.Windowed, cut: Cut) -> Goal:
    """The goal for the input, if the rows of a cut without an offset are wanted."""
    window, ahead = node.calls[0].window, [_rows_ahead(call) for call in node.calls]
    if cut.ties:
        return Goal(cut=cut) if set(cut.ties) <= set(window.partition) else ALL_ROWS
    known = [each for each in ahead if each is not None]
    if len(known) == len(ahead) and cut.limit is not None:
        return Goal(cut=Cut(first_rows(cut.limit, Constant(max(known), BIGINT) if max(known) else None)))
    ends_with_peers = all(each == 0 or _ends_with_peers(call) for call, each in zip(node.calls, ahead, strict=True))
    keys = (*window.partition, *(key.value for key in window.order if ends_with_peers))
    return Goal(cut=Cut(cut.limit, ties=keys)) if keys else ALL_ROWS


def goal_for_ranks(node: plan.Windowed, condition: Expression) -> Goal:
    """The goal for the input, if the rows that pass a condition are wanted."""
    window, names = node.calls[0].window, [call.function.name for call in node.calls]
    numbered: dict[Expression, str] = dict(zip(map(ColumnValue, node.results), names, strict=True))
    for test in comparisons(conjuncts(condition)):
        name, most = numbered.get(test.operand), _without_errors(test.values[0])
        if name is None or most is None or test.operator not in ("<", "<=", "="):
            continue
        if window.partition:
            if names == ["row_number"] and most == ONE:
                return Goal(firsts=Firsts(window.partition, window.order))
        elif name == "row_number":
            return goal_for_first_rows(node, Cut(first_rows(most, _ZERO)))
        elif window.order and set(names) <= set(_NUMBERING):
            keys = tuple(key.value for key in window.order)
            return Goal(cut=Cut(first_rows(most, _ZERO), ties=keys, is_dense=name == "dense_rank"))
    return ALL_ROWS


def as_aggregates(node: plan.Windowed) -> tuple[AggregateCall, ...] | None:
    """The calls as plain aggregates; None unless each is over all rows, and their order does not matter."""
    calls = [
        AggregateCall(call.function, next(iter(call.arguments), None), distinct=False, filter=call.filter)
        for call in node.calls
        if isinstance(call.function, Aggregate) and call.function.merge is not None and len(call.arguments) < 2
        if call.window == Window((), ()) and call.frame == DEFAULT_FRAME
    ]
    return tuple(calls) if len(calls) == len(node.calls) else None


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
        offset, sign = (*call.arguments, ONE)[1], 1 if call.function.name == "lead" else -1
    elif _has_frame(call) and call.frame.mode is FrameMode.ROWS and call.frame.end.edge is not FrameEdge.LAST:
        offset, sign = call.frame.end.offset or ONE, int(call.frame.end.edge is FrameEdge.AFTER)
    else:
        return None
    return max(sign * offset.value, 0) if isinstance(offset, Constant) and isinstance(offset.value, int) else None


def _has_frame(call: WindowCall) -> bool:
    return isinstance(call.function, Aggregate) or call.function.name.endswith("_value")


def _ends_with_peers(call: WindowCall) -> bool:
    return _has_frame(call) and call.frame.end.edge in (FrameEdge.BEFORE, FrameEdge.CURRENT)
