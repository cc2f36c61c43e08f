"""Reads only a part of a table, if conditions on the columns of the primary key or of an index allow it.

    SELECT * FROM t WHERE a = 1 AND b > 5 AND c = 'x'          with an index on (a, b)

    before  Seq Scan on t                                  after  Index Scan using t_a_b_idx on t
              Filter: ((a = 1) AND (b > 5) AND (c = 'x'))           Index Cond: (a = 1 AND b > 5)
                                                                    Filter: (c = 'x')

An access path is the primary key or an index. With the path (a, b), conditions become points or a range of keys:

    a = 1 AND b = 2                     the point (1, 2)
    a IN (1, 3) AND b = 2               the points (1, 2) and (3, 2)
    a = 1 AND b = 2 OR a = 3 AND b = 4  the points (1, 2) and (3, 4)
    a IS NULL                           the point (NULL)
    a = 1 AND b > 5                     the range from (1, 5), exclusive, to the end of (1)
    b = 2                               nothing: rows with the same b are spread over the whole path

If several paths fit, the rule takes the one with the fewest rows (see `estimate`), and the primary key if it is as
good, because an index needs a second look-up for each row.

An index on an expression serves conditions on this expression in the same way. A partial index can be read as a whole.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import product
from math import prod
from typing import Final

from mynode.base.frozen import Frozen
from mynode.base.pausing import pause_if_due, with_pauses
from mynode.relation.paths import access_paths
from mynode.sql import plan
from mynode.sql.optimizer.estimate import estimated_rows
from mynode.sql.optimizer.usable_paths import UsablePath, usable_paths
from mynode.sql.plan.expressions import (
    Call,
    ColumnValue,
    Constant,
    Expression,
    InList,
    IsNull,
    Or,
    PlanColumn,
    conjunction,
    conjuncts,
    is_fixed,
    is_nullable,
)

MAX_POINTS: Final = 10_000
"""Conditions that would make more points than this stay in the filter."""

_MIRRORED: Final = {"=": "=", "<": ">", "<=": ">=", ">": "<", ">=": "<="}
"""Operators that mean the same with swapped operands: `5 < a` is `a > 5`."""
_EQUALITIES: Final = ("=", "IN")
_IS_NULL: Final = "IS NULL"


class _Condition(Frozen):
    """A comparison of a column, or another expression, with values that do not depend on the row.

    Attributes:
        operator: `=`, `<`, `<=`, `>` or `>=` with one value; `IN` with several; or `IS NULL` with the value NULL.
        source: the expression that it was read from.
    """

    operand: Expression
    operator: str
    values: tuple[Expression, ...]
    source: Expression


class _Use(Frozen):
    """A way to read the table, and whether it uses a partial index."""

    scan: plan.Scan
    is_partial: bool


def use_index(node: plan.QueryNode) -> plan.QueryNode:
    match node:
        case plan.Filter(input=plan.Scan(path=None) as scan, condition=condition):
            parts = conjuncts(condition)
            uses = [use for path in usable_paths(scan, parts) for use in _uses(scan, path, parts)]
            if not uses:
                return node
            best = min(uses, key=lambda use: (estimated_rows(use.scan), not use.is_partial))  # the first wins a tie
            settled = set(map(id, best.scan.settled))
            rest = conjunction(tuple(part for part in parts if id(part) not in settled))
            return best.scan if rest is None else plan.Filter(best.scan, rest)
        case plan.Filter(input=plan.CatalogRows(key=None) as rows, condition=condition):
            equal = [
                (test.operand.column, test)
                for part in conjuncts(condition)
                for test in _conditions(part)
                if test.operator == "=" and isinstance(test.operand, ColumnValue)
            ]
            if equal:
                lookups = [
                    replace(rows, key=(column, test.values[0]), settled=(test.source,)) for column, test in equal
                ]
                looked_up = min(lookups, key=estimated_rows)
                rest = conjunction(tuple(part for part in conjuncts(condition) if part is not looked_up.settled[0]))
                return looked_up if rest is None else plan.Filter(looked_up, rest)
    return node


def first_columns(scan: plan.Scan) -> set[PlanColumn]:
    """The first column of each access path of the table."""
    return {scan.table_columns[path.columns[0].ordinal] for path in access_paths(scan.table)}


def compared_columns(condition: Expression) -> set[PlanColumn]:
    """The columns that a condition compares with values that do not depend on the row."""
    return {test.operand.column for test in _conditions(condition) if isinstance(test.operand, ColumnValue)}


def _uses(scan: plan.Scan, usable: UsablePath, parts: Sequence[Expression]) -> Iterator[_Use]:
    keys = usable.keys
    conditions = [test for part in parts for test in _conditions(part)]
    accesses: list[tuple[plan.Access | None, list[Expression]]] = [
        _points(keys, conditions),
        _range(keys, conditions),
        _points_of_or(keys, parts),
    ]
    if usable.is_partial:
        accesses.append((plan.FullScan(), []))
    for access, settled in accesses:
        if access is not None:
            all_settled = (*usable.settled, *settled)
            yield _Use(replace(scan, path=usable.path, access=access, settled=all_settled), usable.is_partial)


def _conditions(expression: Expression) -> Iterator[_Condition]:
    pause_if_due()
    match expression:
        case Call(function, (left, right)) if function.is_operator and function.name in _MIRRORED:
            if is_fixed(right):
                yield _Condition(left, function.name, (right,), expression)
            elif is_fixed(left):
                yield _Condition(right, _MIRRORED[function.name], (left,), expression)
        case InList(operand, items) if all(map(is_fixed, items)):
            yield _Condition(operand, "IN", items, expression)
        case IsNull(operand):
            yield _Condition(operand, _IS_NULL, (Constant(None, operand.type),), expression)


def _first(conditions: Sequence[_Condition], key: Expression, operators: Sequence[str]) -> _Condition | None:
    return next((test for test in with_pauses(conditions) if test.operator in operators and test.operand == key), None)


def _equalities(keys: Sequence[Expression], conditions: Sequence[_Condition]) -> list[_Condition]:
    """An `=`, IN or IS NULL condition for each leading column of the path, up to the first column that has none."""
    chosen: list[_Condition] = []
    for key in keys:
        operators = ("=", _IS_NULL, "IN") if is_nullable(key) else _EQUALITIES
        equality = next(filter(None, (_first(conditions, key, (operator,)) for operator in operators)), None)
        if equality is None or prod(len(each.values) for each in (*chosen, equality)) > MAX_POINTS:
            break
        chosen.append(equality)
    return chosen


def _points(
    keys: Sequence[Expression], conditions: Sequence[_Condition]
) -> tuple[plan.KeyPoints | None, list[Expression]]:
    """All combinations of values of the path's first columns, and the conditions that give them."""
    chosen = _equalities(keys, conditions)
    if not chosen:
        return None, []
    nulls = tuple(number for number, test in enumerate(chosen) if test.operator == _IS_NULL)
    return plan.KeyPoints(tuple(product(*(test.values for test in chosen))), nulls), [test.source for test in chosen]


def _range(
    keys: Sequence[Expression], conditions: Sequence[_Condition]
) -> tuple[plan.KeyRange | None, list[Expression]]:
    """The range for `=` on zero or more leading columns of the path, and `<`, `<=`, `>` or `>=` on the next column."""
    prefix: list[_Condition] = []
    for key in keys:
        equal = _first(conditions, key, ("=",))
        if equal is None:
            break
        prefix.append(equal)
    if len(prefix) == len(keys):
        return None, []
    low, high = (_first(conditions, keys[len(prefix)], operators) for operators in ((">", ">="), ("<", "<=")))
    if low is None and high is None:
        return None, []
    used = [test.source for test in (*prefix, low, high) if test is not None]
    return plan.KeyRange(tuple(test.values[0] for test in prefix), _bound(low), _bound(high)), used


def _bound(condition: _Condition | None) -> plan.Bound | None:
    if condition is None:
        return None
    return plan.Bound(condition.values[0], inclusive=condition.operator.endswith("="))


def _points_of_or(
    keys: Sequence[Expression], parts: Sequence[Expression]
) -> tuple[plan.KeyPoints | None, list[Expression]]:
    """The points of an OR, if every operand yields points. The whole OR is still tested for each row.

    For example, `a = 1 AND b = 2 OR a = 3 AND b > 4` gives the points (1) and (3) of the path (a, b).
    """
    for part in parts:
        if not isinstance(part, Or):
            continue
        by_operand = [
            _equalities(
                keys,
                [test for each in conjuncts(operand) for test in _conditions(each) if test.operator != _IS_NULL],
            )
            for operand in part.operands
        ]
        width = min(map(len, by_operand))
        if not width:
            continue
        values_by_operand = ([test.values for test in chosen[:width]] for chosen in with_pauses(by_operand))
        points = dict.fromkeys(key for values in values_by_operand for key in product(*values))
        if len(points) <= MAX_POINTS:
            return plan.KeyPoints(tuple(points)), []
    return None, []
