"""Decides the tests for NULL by which one statement has optional conditions.

    WHERE ($1 IS NULL OR id = $1) AND ($2 IS NULL OR kind = $2)

No index serves such an OR. So the statement gets a plan for each combination of answers (`execution.variants`).
"""

from __future__ import annotations

from collections.abc import Mapping

from mynode.sql import plan
from mynode.sql.functions.conversions import CAST_SYMBOL
from mynode.sql.optimizer.rewriting import change_expressions, rewrite_plan
from mynode.sql.plan.expressions import Call, Constant, Expression, IsNull, Or, ParameterValue, conjuncts, rewrite
from mynode.sql.plan.parts import expressions
from mynode.values.types import BOOLEAN


def null_tests(node: plan.Plan) -> tuple[Expression, ...]:
    """The tests of parameters, perhaps with a cast, that are alternatives in the plan's filters and joins."""
    found: dict[Expression, None] = {}

    def note(query: plan.QueryNode) -> plan.QueryNode:
        for condition in expressions(query) if isinstance(query, plan.Filter | plan.Join) else ():
            for part in conjuncts(condition):
                found.update(dict.fromkeys(filter(_is_null_test, part.operands if isinstance(part, Or) else ())))
        return query

    rewrite_plan(node, note)
    return tuple(found)


def _is_null_test(condition: Expression) -> bool:
    match condition:
        case IsNull(ParameterValue()):
            return True
        case IsNull(Call(function, (ParameterValue(),))):
            return function.name.startswith(CAST_SYMBOL) and not (function.routine or function.takes_context)
    return False


def with_answers(node: plan.Plan, answers: Mapping[Expression, bool]) -> plan.Plan:
    """The plan with constants instead of the tests."""

    def answer(part: Expression) -> Expression | None:
        return Constant(answers[part], BOOLEAN) if _is_null_test(part) and part in answers else None

    return rewrite_plan(node, lambda query: change_expressions(query, lambda each: rewrite(each, answer)))
