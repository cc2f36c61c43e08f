"""The inputs of a tree of inner joins and the conditions that connect them, from which `order_joins` estimates costs.

A set of inputs is a bit mask: input number i is the bit 1 << i. For example, with

    FROM items, orders, customers WHERE items.order_id = orders.id AND orders.customer_id = customers.id

`items` is 0b001, `orders` 0b010 and `customers` 0b100. The first condition uses the inputs 0b011, the second 0b110.
With 10,000 rows in each table and unique ids, each condition keeps 1/10,000 of the pairs of rows, so that

    items, orders        10,000 * 10,000 / 10,000     10,000 rows
    items, customers     10,000 * 10,000         100,000,000 rows, because no condition connects them

Equalities are transitive: with `a.x = b.x AND b.x = c.x`, the graph also has `a.x = c.x`, so that `a` and `c` can be
joined first. The three form a *family*, and each join tests and counts only one of its members.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence, Set
from dataclasses import replace
from itertools import combinations, takewhile
from math import prod
from typing import Final

from mynode.base.frozen import Frozen
from mynode.relation.paths import access_paths
from mynode.sql import plan
from mynode.sql.optimizer.comparisons import comparisons, equated
from mynode.sql.optimizer.costs import PAIRED, RUN, cost_of, matching_cost, row_cost
from mynode.sql.optimizer.estimate import (
    alternative_keys,
    estimated_rows,
    least_share,
    matching_share,
    rows_with_value,
    values_in_table,
)
from mynode.sql.plan.expressions import Call, ColumnValue, Expression, PlanColumn, columns_in, conjuncts, is_volatile
from mynode.sql.plan.parts import below_filter, partition_columns

_LARGEST_FAMILY: Final = 6
"""No equalities are derived among more columns than this."""
_LEFT_FIRST: Final = (plan.JoinKind.LEFT, *plan.ONE_SIDED)


class JoinCondition(Frozen):
    """A condition between inputs. `inputs` and `sides` are sets of inputs.

    Attributes:
        inputs: the inputs whose columns it uses.
        share: the share of all pairs of rows that pass it.
        family: the same number for equalities that follow from each other.
        sides: for an equality, the inputs of its left and right operand, if no input is in both; else (0, 0).
        columns: the operands of such an equality, or of an OR of them, that are plain columns.
        least_share: see `estimate.least_share`.
    """

    condition: Expression
    inputs: int
    share: float
    family: int
    sides: tuple[int, int] = (0, 0)
    columns: tuple[PlanColumn, ...] = ()
    least_share: float = 0.0

    def connects(self, number: int, joined: int) -> bool:
        """Whether the condition compares input `number` with inputs already joined, and needs no others."""
        return bool(self.inputs >> number & 1 and self.inputs & joined) and not self.inputs & ~(joined | 1 << number)


class JoinGraph:
    """Estimates the rows and costs of joins between inputs, which are numbered from 0.

    Attributes:
        rows: about how many rows each input returns.
        costs: the cost of running each input, in µs.
        conditions: all conditions between the inputs, the derived ones last.
    """

    __slots__ = ("_conditions_on", "_inputs", "_lookups", "_neighbors", "_rows_of", "conditions", "costs", "rows")

    def __init__(self, inputs: Sequence[plan.QueryNode], conditions: Sequence[Expression]) -> None:
        self._inputs = inputs
        self.rows = [max(1.0, estimated_rows(each)) for each in inputs]
        self.costs = [cost_of(each) for each in inputs]
        numbers = {column: number for number, each in enumerate(inputs) for column in each.columns}
        self.conditions = [_join_condition(*each, inputs, numbers) for each in _with_families(conditions, numbers)]
        self._conditions_on = [
            [each for each in self.conditions if each.inputs >> number & 1] for number in range(len(inputs))
        ]
        self._neighbors = [0] * len(inputs)
        for number, on_input in enumerate(self._conditions_on):
            for each in on_input:
                self._neighbors[number] |= each.inputs
        self._lookups: dict[tuple[int, int], list[tuple[float, float]]] = {}
        self._rows_of = {0: 1.0}

    def rows_with(self, rows: float, joined: int, number: int) -> float:
        """The estimated row count after input `number` is added to the inputs in `joined`, which return `rows` rows."""
        connecting = [each for each in self._conditions_on[number] if each.connects(number, joined)]
        shares: dict[int, float] = {}
        for each in connecting:
            shares[each.family] = max(each.share, shares.get(each.family, 0))
        share = prod(shares.values())
        if len(shares) > 1:
            for inputs, count in Counter(each.inputs for each in connecting if each.least_share).items():
                if count > 1:
                    key = {each.family: each.least_share for each in connecting if each.inputs == inputs}
                    others = (other for family, other in shares.items() if not key.get(family))
                    share = max(share, max(key.values()) * prod(others))
        return rows * self.rows[number] * share

    def is_connected(self, joined: int, number: int) -> bool:
        """Whether a condition connects the input with those already joined."""
        return any(each.connects(number, joined) for each in self._conditions_on[number])

    def hangs_together(self, joined: int) -> bool:
        """Whether conditions lead from each input of the set to each other one."""
        reached, before = joined & -joined, 0
        while reached != before:
            before = reached
            for number, neighbors in enumerate(self._neighbors):
                if reached >> number & 1:
                    reached |= neighbors & joined
        return reached == joined

    def rows_of(self, joined: int) -> float:
        """About how many rows the join of a set of inputs returns."""
        added = []
        while joined not in self._rows_of:
            added.append(joined.bit_length() - 1)
            joined ^= 1 << added[-1]
        for number in reversed(added):
            self._rows_of[joined | 1 << number] = self.rows_with(self._rows_of[joined], joined, number)
            joined |= 1 << number
        return self._rows_of[joined]

    def joining_cost(self, left: int, right: int, left_rows: float, right_rows: float, rows: float) -> float:
        """The cost of joining two sets of inputs into `rows` rows, without the cost of the inputs themselves."""
        hashed = any(
            (first & ~left == 0 and second & ~right == 0) or (first & ~right == 0 and second & ~left == 0)
            for first, second in (each.sides for each in self.conditions)
            if first
        )
        return matching_cost(left_rows, right_rows, hashed=hashed) + rows * PAIRED

    def lookups_cost(self, left: int, number: int, left_rows: float, rows: float) -> float | None:
        """The cost of looking up the partners of each row of `left` in the input `number`; None if no index fits."""
        key = number, left & self._neighbors[number]
        if key not in self._lookups:
            connecting = (each for each in self._conditions_on[number] if each.connects(number, left))
            given = {column for each in connecting for column in each.columns}
            self._lookups[key] = list(_lookups(self._inputs[number], given))
        costs = (left_rows * RUN + max(left_rows * found, rows) * each_row for found, each_row in self._lookups[key])
        return min(costs, default=None)


def _lookups(node: plan.QueryNode, given: Set[PlanColumn]) -> Iterator[tuple[float, float]]:
    """For each access path that can use the values of these columns: the rows that it finds, and the cost of each."""
    scan = below_filter(node)
    if isinstance(scan, plan.Project):
        pairs = zip(scan.columns, scan.values, strict=True)
        copied = {value.column for column, value in pairs if column in given and isinstance(value, ColumnValue)}
        yield from _lookups(scan.input, copied)
    if isinstance(scan, (plan.Barrier, plan.Apply, plan.Sort)):
        yield from _lookups(scan.input, given)
    if isinstance(scan, (plan.Windowed, plan.FirstOfEach)):
        yield from _lookups(scan.input, given & partition_columns(scan))
    if isinstance(scan, plan.LookupJoin) or (isinstance(scan, plan.Join) and scan.kind in _LEFT_FIRST):
        yield from _lookups(scan.left, given)
    if isinstance(scan, plan.CatalogRows):
        yield from ((rows_with_value(column), PAIRED) for column in scan.columns if column in given)
    if not isinstance(scan, plan.Scan):
        return
    tests = comparisons((*scan.settled, *(conjuncts(node.condition) if isinstance(node, plan.Filter) else ())))
    fixed = {test.operand.column for test in tests if test.operator == "=" and isinstance(test.operand, ColumnValue)}
    ordinals = {ordinal for ordinal, column in enumerate(scan.table_columns) if column in given or column in fixed}
    for path in access_paths(scan.table):
        used = list(takewhile(ordinals.__contains__, (column.ordinal for column in path.columns)))
        if any(scan.table_columns[ordinal] in given for ordinal in used):
            found = scan.table_rows / prod(values_in_table(scan, ordinal) for ordinal in used)
            is_single = path.is_unique and len(used) == len(path.columns)
            yield 1 if is_single else max(1, found), row_cost(path)


def equal_columns(condition: Expression) -> tuple[PlanColumn, PlanColumn] | None:
    """The columns of an equality between two columns of the same type."""
    match equated(condition):
        case (ColumnValue(left), ColumnValue(right)) if left.type.base == right.type.base and left != right:
            return left, right
    return None


def _with_families(
    conditions: Sequence[Expression], numbers: dict[PlanColumn, int]
) -> Iterator[tuple[Expression, int]]:
    """The conditions, then the equalities that follow from them, each with the number of its family."""
    families: dict[PlanColumn, list[PlanColumn]] = {}
    for left, right in filter(None, map(equal_columns, conditions)):
        merged = list(dict.fromkeys((*families.get(left, [left]), *families.get(right, [right]))))
        families.update(dict.fromkeys(merged, merged))
    first: dict[PlanColumn, tuple[Call, int]] = {}
    written = set()
    for number, condition in enumerate(conditions):
        pair = equal_columns(condition)
        if pair is None or not isinstance(condition, Call):
            yield condition, number
        else:
            written.add(frozenset(pair))
            yield condition, first.setdefault(families[pair[0]][0], (condition, number))[1]
    for head, (model, family) in first.items():
        for left, right in combinations(families[head], 2) if len(families[head]) <= _LARGEST_FAMILY else ():
            if frozenset((left, right)) not in written and numbers[left] != numbers[right]:
                yield replace(model, arguments=(ColumnValue(left), ColumnValue(right))), family


def _join_condition(
    condition: Expression, family: int, inputs: Sequence[plan.QueryNode], numbers: dict[PlanColumn, int]
) -> JoinCondition:
    used = _inputs_of(condition, numbers)
    joined = [each for number, each in enumerate(inputs) if used >> number & 1]
    found = JoinCondition(condition, used, matching_share(condition, *joined), family)
    pair = equated(condition)
    if is_volatile(condition):
        return found
    if pair is None:
        keys = (key for each in alternative_keys(condition) for key in each)
        return replace(found, columns=tuple(key.column for key in keys if isinstance(key, ColumnValue)))
    of_left, of_right = (_inputs_of(operand, numbers) for operand in pair)
    if not of_left or not of_right or of_left & of_right:
        return found
    columns = tuple(operand.column for operand in pair if isinstance(operand, ColumnValue))
    return replace(found, sides=(of_left, of_right), columns=columns, least_share=least_share(pair, *joined))


def _inputs_of(expression: Expression, numbers: dict[PlanColumn, int]) -> int:
    """The set of inputs whose columns an expression uses."""
    used = 0
    for column in columns_in(expression):
        used |= 1 << numbers[column]
    return used
