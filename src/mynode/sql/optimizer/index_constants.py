"""Finds the values of parameters with which a statement could use a partial index, or an index on an expression.

    CREATE INDEX ON job ((data ->> 'queue')) WHERE state = 'new'
    SELECT * FROM job WHERE state = $1 AND data ->> $2 = $3

The tests are `$1 IN ('new')` and `$2 IN ('queue')`. In the plan for a true answer, the constant replaces the parameter
(`optional_conditions.with_answers`).
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Iterator
from typing import Final

from mynode.sql import plan
from mynode.sql.binding.row_values import COMPARISONS
from mynode.sql.optimizer.optional_conditions import is_of_parameters, replacement
from mynode.sql.optimizer.rewriting import rewrite_plan
from mynode.sql.plan.expressions import Call, Constant, Expression, InList, children, columns_in, walk
from mynode.sql.plan.parts import expressions
from mynode.values.types import BOOLEAN

_MOST_TESTS: Final = 32
"""Each execution computes all tests."""


def tests_for_indexes(node: plan.Plan) -> tuple[Expression, ...]:
    constants: defaultdict[Hashable, dict[Constant, None]] = defaultdict(dict)
    conditions: list[Expression] = []

    def note(query: plan.QueryNode) -> plan.QueryNode:
        if isinstance(query, (plan.Filter, plan.Join, plan.Sort)):
            conditions.extend(expressions(query))
        for path in query.computed if isinstance(query, plan.Scan) else ():
            for place, constant in _constants(path):
                constants[place][constant] = None
        return query

    rewrite_plan(node, note)
    tests: dict[Expression, None] = {}
    for part in (part for condition in conditions for part in walk(condition)) if constants else ():
        if isinstance(part, (Call, InList)) and len(operands := children(part)) <= _MOST_TESTS:
            for operand in filter(is_of_parameters, operands):
                wanted = (InList(operand, (constant,)) for constant in constants.get(_place(part), ()))
                tests.update(dict.fromkeys(filter(replacement, wanted)))
            if len(tests) > _MOST_TESTS:
                return ()
    return tuple(tests)


def _place(part: Expression) -> Hashable:
    """What a part of a condition shares with the part of an index that it may stand for."""
    name = part.function.name if isinstance(part, Call) and part.function.name not in COMPARISONS else None
    return name, frozenset(columns_in(part))


def _constants(path: plan.ComputedPath) -> Iterator[tuple[Hashable, Constant]]:
    for part in (part for whole in (*path.keys, *path.conditions) for part in walk(whole)):
        if isinstance(part, (Call, InList)):
            yield from ((_place(part), each) for each in children(part) if isinstance(each, Constant))
    for condition in path.conditions:
        if [column.type for column in columns_in(condition)] == [BOOLEAN]:
            yield from ((_place(condition), Constant(truth, BOOLEAN)) for truth in (False, True))
