"""Chooses among several plans of a statement by the values of its parameters.

    SELECT * FROM job WHERE tenant = $1 AND state = $2         with indexes on tenant and on state

The index on `state` is the best for 'ready', which few rows have, and the worst for 'done'. So each execution looks up
the share of rows that its values keep, rounds it to a power of 4, and runs the plan for these rounded shares. That plan
is made when it is first needed. It depends only on the rounded shares, so it is the same on all nodes, and it is
correct for all values. Expressions such as `now() - interval '1 day'` count as parameters here.

PostgreSQL plans each execution again instead, until one plan seems good enough for all. Here, planning takes as long as
dozens of short executions.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from itertools import count
from math import dist, log, prod
from typing import Final, TypeAlias

from msgspec.structs import replace

from mynode.base.limits import PLAN_VARIANTS
from mynode.base.sql_errors import SqlError
from mynode.sql.execution.compiler import Compiler
from mynode.sql.execution.context import Execute, Execution, ExecutionContext
from mynode.sql.execution.single_flight import SingleFlight
from mynode.sql.optimizer.optional_conditions import Answers
from mynode.sql.plan.expressions import Expression, ParameterValue
from mynode.sql.plan.knowledge import SearchTest, Test
from mynode.values.types import Row, Value

_STEP: Final = 4
_LEAST_SHARE: Final = _STEP**-12

_LENGTHS: Final = (0, 1, 4, 12, 32)
_MOST_COMBINATIONS: Final = 512
"""An index on several listed columns is searched for each combination of their items."""

Lists: TypeAlias = Mapping[Expression, tuple[Expression, ...]]
_Levels: TypeAlias = tuple[int, ...]
"""For each test, the exponent of its rounded share."""


def by_values(
    general: Execute, tests: Sequence[Test], planned_for: Callable[[Mapping[Test, float]], Execute]
) -> Execute:
    """Runs the variant for the shares of rows that pass the tests.

    Args:
        general: the plan for unknown values. It runs if a value cannot be computed, and raises the error if it needs
            that value.
    """
    computed = [(test, Compiler().values(test.values)) for test in tests]
    variants: dict[_Levels, Execute] = {}
    planning = SingleFlight()

    def variant_for(levels: _Levels) -> Execute:
        if len(variants) >= PLAN_VARIANTS:
            return variants[min(variants, key=lambda other: dist(levels, other))]
        shares = {test: float(_STEP) ** level for test, level in zip(tests, levels, strict=True)}
        return planning.get(
            levels, partial(variants.get, levels), lambda: variants.setdefault(levels, planned_for(shares))
        )

    def run(context: ExecutionContext) -> Execution:
        try:
            shares = [
                test.estimate(values(context), context) if isinstance(test, SearchTest) else test.share(values(context))
                for test, values in computed
            ]
        except SqlError:
            return general(context)
        levels = tuple([round(log(max(share, _LEAST_SHARE), _STEP)) for share in shares])
        return (variants.get(levels) or variant_for(levels))(context)

    return run


def by_answers(general: Execute, tests: Sequence[Expression], planned_for: Callable[[Answers], Execute]) -> Execute:
    """Runs the variant for the answers to tests of parameters. Unlike a share, an answer must be exact."""
    compute = Compiler().values(tests)
    variants: dict[Row, Execute] = {}

    def run(context: ExecutionContext) -> Execution:
        try:
            answers = compute(context)
        except SqlError:
            return general(context)
        if answers not in variants and len(variants) < PLAN_VARIANTS:
            truths = (None if each is None else bool(each) for each in answers)
            variants[answers] = planned_for(dict(zip(tests, truths, strict=True)))
        return variants.get(answers, general)(context)

    return run


def by_lengths(general: Execute, arrays: Sequence[Expression], planned_for: Callable[[Lists], Execute]) -> Execute:
    """Runs the variant for the lengths of the arrays. It finds their elements in further parameters."""
    compute = Compiler().values(arrays)
    variants: dict[tuple[int, ...], Execute] = {}

    def run(context: ExecutionContext) -> Execution:
        try:
            padded = list(map(_padded, compute(context)))
        except SqlError:
            return general(context)
        lengths = [-1 if items is None else len(items) for items in padded]
        key = len(context.parameters), *lengths
        if key not in variants:
            combinations = prod(length for length in lengths if length > 0)
            if max(lengths) < 0 or combinations > _MOST_COMBINATIONS or len(variants) >= PLAN_VARIANTS:
                return general(context)
            numbers = count(len(context.parameters) + 1)
            variants[key] = planned_for(
                {
                    array: tuple(ParameterValue(next(numbers), array.type.element.base) for _ in items)
                    for array, items in zip(arrays, padded, strict=True)
                    if items is not None and array.type.element
                }
            )
        return variants[key](replace(context, parameters=sum(filter(None, padded), tuple(context.parameters))))

    return run


def _padded(array: Value) -> Row | None:
    """The elements, with the last one repeated up to one of the `_LENGTHS`. None for an array without a variant."""
    if array is None:
        return (None,)
    if not isinstance(array, tuple) or len(array) > _LENGTHS[-1] or (array and isinstance(array[0], tuple)):
        return None
    return (*array, *array[-1:] * (_LENGTHS[bisect_left(_LENGTHS, len(array))] - len(array)))
