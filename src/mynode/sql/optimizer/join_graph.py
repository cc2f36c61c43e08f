"""The inputs of a tree of inner joins and the conditions that connect them, from which `order_joins` estimates costs.

A set of inputs is a bit mask: input number i is the bit 1 << i. For example, with

    FROM items, orders, customers WHERE items.order_id = orders.id AND orders.customer_id = customers.id

`items` is 0b001, `orders` 0b010 and `customers` 0b100. The first condition uses the inputs 0b011, the second 0b110.
With 10,000 rows in each table and unique ids, each condition keeps 1/10,000 of the pairs of rows, so that

    items, orders        10,000 * 10,000 / 10,000     10,000 rows
    items, customers     10,000 * 10,000         100,000,000 rows, because no condition connects them
"""

from __future__ import annotations

from collections.abc import Sequence
from math import prod

from mynode.base.frozen import Frozen
from mynode.sql import plan
from mynode.sql.optimizer.costs import FETCHED, RUN, cost_of, matching_cost
from mynode.sql.optimizer.estimate import estimated_rows, matching_share
from mynode.sql.optimizer.use_index import first_columns
from mynode.sql.plan.expressions import Call, ColumnValue, Expression, PlanColumn, columns_in, is_volatile


class JoinCondition(Frozen):
    """A condition between inputs. `inputs`, `sides` and `keys` are sets of inputs.

    Attributes:
        inputs: the inputs whose columns it uses.
        share: the share of all pairs of rows that pass it.
        sides: for an equality, the inputs of its left and right operand, if no input is in both; else (0, 0).
        keys: the inputs whose rows an index finds by this condition.
    """

    condition: Expression
    inputs: int
    share: float
    sides: tuple[int, int]
    keys: int

    def connects(self, number: int, joined: int) -> bool:
        """Whether the condition compares input `number` with inputs already joined, and needs no others."""
        return bool(self.inputs >> number & 1 and self.inputs & joined) and not self.inputs & ~(joined | 1 << number)


class JoinGraph:
    """Estimates the rows and costs of joins between inputs, which are numbered from 0.

    Attributes:
        rows: about how many rows each input returns.
        costs: the cost of running each input, in µs.
        conditions: all conditions between the inputs.
    """

    __slots__ = ("_conditions_on", "conditions", "costs", "rows")

    def __init__(self, inputs: Sequence[plan.QueryNode], conditions: Sequence[Expression]) -> None:
        self.rows = [max(1.0, estimated_rows(each)) for each in inputs]
        self.costs = [cost_of(each) for each in inputs]
        numbers = {column: number for number, each in enumerate(inputs) for column in each.columns}
        keys = frozenset(column for each in inputs for column in _first_key_columns(each))
        self.conditions = [_join_condition(condition, inputs, numbers, keys) for condition in conditions]
        self._conditions_on = [
            [each for each in self.conditions if each.inputs >> number & 1] for number in range(len(inputs))
        ]

    def rows_with(self, rows: float, joined: int, number: int) -> float:
        """The estimated row count after input `number` is added to the inputs in `joined`, which return `rows` rows."""
        together = joined | 1 << number
        shares = (each.share for each in self._conditions_on[number] if not each.inputs & ~together)
        return rows * self.rows[number] * prod(shares)

    def is_connected(self, joined: int, number: int) -> bool:
        """Whether a condition connects the input with those already joined."""
        return any(each.connects(number, joined) for each in self._conditions_on[number])

    def rows_of(self, joined: int) -> float:
        """About how many rows the join of a set of inputs returns."""
        pairs = prod(rows for number, rows in enumerate(self.rows) if joined >> number & 1)
        between = (each for each in self.conditions if each.inputs.bit_count() > 1 and not each.inputs & ~joined)
        return pairs * prod(each.share for each in between)

    def joining_cost(self, left: int, right: int, left_rows: float, right_rows: float, rows: float) -> float:
        """The cost of joining two sets of inputs into `rows` rows, without the cost of the inputs themselves."""
        hashed = any(
            (first & ~left == 0 and second & ~right == 0) or (first & ~right == 0 and second & ~left == 0)
            for first, second in (each.sides for each in self.conditions)
            if first
        )
        return matching_cost(left_rows, right_rows, hashed=hashed) + rows * FETCHED / 10

    def lookups_cost(self, left: int, number: int, left_rows: float, rows: float) -> float | None:
        """The cost of looking up the partners of each row of `left` in the input `number`; None if no index fits."""
        keyed = (each for each in self._conditions_on[number] if each.keys >> number & 1)
        return left_rows * RUN + rows * FETCHED if any(each.connects(number, left) for each in keyed) else None


def _first_key_columns(node: plan.QueryNode) -> set[PlanColumn]:
    """The first column of the primary key and of each index of a table, or all columns of a system table."""
    scan = node.input if isinstance(node, plan.Filter) else node
    if isinstance(scan, plan.CatalogRows):
        return set(scan.columns)
    if not isinstance(scan, plan.Scan):
        return set()
    return first_columns(scan)


def _join_condition(
    condition: Expression,
    inputs: Sequence[plan.QueryNode],
    numbers: dict[PlanColumn, int],
    keys: frozenset[PlanColumn],
) -> JoinCondition:
    used = _inputs_of(condition, numbers)
    sides, keyed = (0, 0), 0
    match condition:
        case Call(function, (left, right)) if (
            function.is_operator and function.name == "=" and not is_volatile(condition)
        ):
            of_left, of_right = _inputs_of(left, numbers), _inputs_of(right, numbers)
            if of_left and of_right and not of_left & of_right:
                sides = of_left, of_right
                for operand, of_operand in ((left, of_left), (right, of_right)):
                    if isinstance(operand, ColumnValue) and operand.column in keys:
                        keyed |= of_operand
    share = matching_share(condition, *(each for number, each in enumerate(inputs) if used >> number & 1))
    return JoinCondition(condition, used, share, sides, keyed)


def _inputs_of(expression: Expression, numbers: dict[PlanColumn, int]) -> int:
    """The set of inputs whose columns an expression uses."""
    used = 0
    for column in columns_in(expression):
        used |= 1 << numbers[column]
    return used
