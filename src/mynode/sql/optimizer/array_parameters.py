"""Treats a short array in a parameter like the list of an IN, which all other rules know.

    WHERE org = ANY ($1) AND id = ANY ($2)      with {1, 7} and {2}      becomes
    WHERE org IN ($3, $4, $5, $6) AND id IN ($7)                         with 1, 7, 7, 7 and 2

The statement gets a plan for each of a few lengths (`execution.variants.by_lengths`). Longer arrays are left to
`join_arrays`.
"""

from __future__ import annotations

from collections.abc import Mapping

from mynode.sql import plan
from mynode.sql.optimizer.optional_conditions import tests_rows
from mynode.sql.optimizer.rewriting import change_expressions, rewrite_plan
from mynode.sql.plan.expressions import Call, Constant, Expression, InList, rewrite, walk
from mynode.sql.plan.parts import expressions
from mynode.values.types import BOOLEAN


def arrays_in(node: plan.Plan) -> tuple[Expression, ...]:
    """The arrays of parameters with which the plan's conditions compare rows."""
    found: dict[Expression | None, None] = {}

    def note(query: plan.QueryNode) -> plan.QueryNode:
        for condition in expressions(query) if isinstance(query, (plan.Filter, plan.Join)) else ():
            found.update(dict.fromkeys(map(_array_of, walk(condition))))
        return query

    rewrite_plan(node, note)
    return tuple(filter(None, found))


def _array_of(part: Expression) -> Expression | None:
    match part:
        case Call(function, (value, array)) if function.name == "= ANY":
            return array if tests_rows(value, array) else None
    return None


def with_lists(node: plan.Plan, lists: Mapping[Expression, tuple[Expression, ...]]) -> plan.Plan:
    """The plan with these items instead of the arrays."""

    def listed(part: Expression) -> Expression | None:
        items = lists.get(array) if (array := _array_of(part)) else None
        if items is None or not isinstance(part, Call):
            return None
        return InList(part.arguments[0], items) if items else Constant(False, BOOLEAN)

    def changed(query: plan.QueryNode) -> plan.QueryNode:
        is_condition = isinstance(query, (plan.Filter, plan.Join))
        return change_expressions(query, lambda each: rewrite(each, listed)) if is_condition else query

    return rewrite_plan(node, changed)
