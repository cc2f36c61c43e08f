"""Decides the tests of parameters by which one statement has optional conditions, or a choice of orders.

    WHERE ($1 IS NULL OR id = $1) AND CASE WHEN $2 <> '' THEN kind = $2 ELSE true END AND n = coalesce($3, n)
      AND (author = 7) = $5
    ORDER BY CASE $4 WHEN 'name' THEN name END, id

No index serves these, and an EXISTS with `LIMIT $6` cannot become a join unless the limit is positive.
So the statement gets a plan for each combination of answers (`execution.variants`).
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Final, TypeAlias

from mynode.base.limits import PORTION
from mynode.sql import plan
from mynode.sql.functions.conversions import CAST_SYMBOL
from mynode.sql.functions.function import Function
from mynode.sql.functions.registry import resolve_operator
from mynode.sql.functions.volatility import is_immutable
from mynode.sql.optimizer.normalize.fold_constants import is_truth_test
from mynode.sql.optimizer.rewriting import change_expressions, rewrite_plan, rewrite_query
from mynode.sql.optimizer.unnest.pull_up import existence
from mynode.sql.plan.expressions import (
    And,
    Call,
    Case,
    Coalesce,
    Constant,
    Expression,
    InList,
    IsDistinct,
    IsNull,
    IsTruth,
    Not,
    Or,
    ParameterValue,
    children,
    columns_of,
    conjuncts,
    is_volatile,
    rewrite,
    substitute,
    walk,
    without_operand,
)
from mynode.sql.plan.parts import expressions
from mynode.values.compare import has_equal_forms
from mynode.values.types import BIGINT, BOOLEAN, REGCONFIG

Answers: TypeAlias = Mapping[Expression, bool | None]

_WORDS: Final = re.compile(r"\b(?:or|case|coalesce|exists)\b|\) *= *\$", re.IGNORECASE)
_CHOOSING: Final = (plan.Filter, plan.Join, plan.Sort)
_SIMPLE: Final = (ParameterValue, Constant, And, Or, Not, IsNull, IsTruth, IsDistinct, InList, Coalesce)
_MOST_TESTS: Final = 64
"""A statement with more takes too long to plan again."""


def tests_of_parameters(node: plan.Plan, text: str) -> tuple[Expression, ...]:
    """The tests that choose among alternatives in the plan's conditions and sorts. `text` is the statement."""
    found: dict[Expression, None] = {}

    def note(query: plan.QueryNode) -> plan.QueryNode:
        for expression in expressions(query) if isinstance(query, _CHOOSING) else ():
            found.update(dict.fromkeys(_tests_in(rewrite(expression, _as_case))))
        match _page_of_exists(query):
            case (_, is_positive):
                found[is_positive] = None
        return query

    if len(text) > PORTION or _WORDS.search(text):
        rewrite_plan(node, note)
    return tuple(found) if len(found) <= _MOST_TESTS else ()


def _page_of_exists(node: plan.QueryNode) -> tuple[plan.Limit, Expression] | None:
    """For an EXISTS with a LIMIT of parameters: that LIMIT, and the test whether it is positive."""
    if not isinstance(node, plan.Apply) or not isinstance(node.question, plan.AnyRow):
        return None
    page = existence(node.subquery)
    if not isinstance(page, plan.Limit) or page.offset or not page.limit or not is_of_parameters(page.limit):
        return None
    return page, Call(resolve_operator(">", [BIGINT, BIGINT], 0), (page.limit, Constant(0, BIGINT)))


def _tests_in(expression: Expression) -> Iterator[Expression]:
    for part in walk(expression):
        if isinstance(part, Case) and part.operand is None:
            yield from filter(is_of_parameters, (condition for condition, _ in part.branches))
        elif isinstance(part, Or):
            yield from filter(is_of_parameters, (test for each in part.operands for test in conjuncts(each)))
        elif isinstance(part, Call) and is_truth_test(part.function) and isinstance(part.arguments[0], Call):
            yield from filter(is_of_parameters, part.arguments[1:])


def is_of_parameters(expression: Expression) -> bool:
    """Whether it can be computed before the statement runs, and is not a constant."""
    waiting, has_parameter = [expression], False
    while waiting:
        part = waiting.pop()
        if not (_is_known_at_start(part.function) if isinstance(part, Call) else isinstance(part, _SIMPLE)):
            return False
        has_parameter |= isinstance(part, ParameterValue)
        waiting += children(part)
    return has_parameter


def tests_rows(value: Expression, array: Expression) -> bool:
    """Whether `value = ANY (array)` compares many rows with one array of parameters."""
    return is_of_parameters(array) and bool(columns_of([value])) and not is_volatile(value)


def _is_known_at_start(function: Function) -> bool:
    """A cast may depend on the session's time zone, as from DATE to TIMESTAMPTZ."""
    is_plain_cast = function.name.startswith(CAST_SYMBOL) and (
        not function.takes_context or function.result is REGCONFIG
    )
    return function.routine is None and (is_plain_cast or is_immutable(function))


def _as_case(part: Expression) -> Expression | None:
    """A choice by a parameter, in the form `CASE WHEN test`."""
    match part:
        case Coalesce((first, second)) if is_of_parameters(first) and columns_of([second]):
            return Case(None, 0, ((IsNull(first), second),), first, part.type)
        case Case(operand) if operand is not None and is_of_parameters(operand):
            return without_operand(part)
    return None


def replacement(test: Expression) -> tuple[Expression, Constant] | None:
    """For `$1 IN ('a')`: the parameter, and the constant that can replace it if the test is true."""
    match test:
        case InList(operand, (Constant() as value,)) if value.type == operand.type and not has_equal_forms(value.type):
            return operand, value
    return None


def with_answers(node: plan.Plan, answers: Answers) -> plan.Plan:
    """The plan with constants instead of the tests, and instead of the parameters whose values they reveal."""
    known: dict[Expression, Expression] = {test: Constant(truth, BOOLEAN) for test, truth in answers.items()}
    known.update(filter(None, (replacement(test) for test, truth in answers.items() if truth)))
    types = {each.type for each in known}

    def answer(part: Expression) -> Expression | None:
        return known.get(part) if part.type in types and is_of_parameters(part) else None

    def answered(query: plan.QueryNode) -> plan.QueryNode:
        match _page_of_exists(query):
            case (page, is_positive) if answers.get(is_positive):
                first = replace(page, limit=Constant(1, BIGINT))
                return rewrite_query(query, lambda each: first if each is page else each)
        if not isinstance(query, _CHOOSING):
            return query
        return change_expressions(query, lambda each: substitute(rewrite(each, _as_case), answer))

    return rewrite_plan(node, answered)
