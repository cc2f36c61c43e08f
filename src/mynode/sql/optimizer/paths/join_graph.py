"""The inputs of a tree of joins and the conditions between them: which sets can be joined, and into how many rows.

A set of inputs is a bit mask: input number i is the bit 1 << i. For example, with

    FROM items, orders, customers WHERE items.order_id = orders.id AND orders.customer_id = customers.id

`items` is 0b001, `orders` 0b010 and `customers` 0b100. The first condition uses the inputs 0b011, the second 0b110.

The inputs of inner joins are *free*. The right side of a left, semi or anti join, a LATERAL and a sub-query are
*dependent*: such an input is joined by itself, to any set that has the inputs that it `needs`. These are the ones whose
columns it uses. If it can fail, they are all that were written before it, so it sees no row that these would reject.

Equalities are transitive: with `a.x = b.x AND b.x = c.x`, the graph also has `a.x = c.x`, so that `a` and `c` can be
joined first. The three form a *family*, and each join tests and counts only one of its members.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from itertools import combinations
from math import prod
from typing import Final

from mynode.base.frozen import Frozen, replace
from mynode.base.pausing import pause_if_due
from mynode.sql import plan
from mynode.sql.optimizer.comparisons import equated
from mynode.sql.optimizer.estimate import estimated_rows, least_share, matching_share
from mynode.sql.plan.effects import (
    can_fail_for_some_rows,
    is_volatile,
    node_can_fail_for_some_rows,
    plan_can_fail_for_some_rows,
    plan_is_volatile,
)
from mynode.sql.plan.expressions import Call, ColumnValue, Expression, PlanColumn, columns_in, columns_of, conjuncts
from mynode.sql.plan.parts import expressions, inputs, outer_columns

type Step = plan.Join | plan.LookupJoin | plan.Apply

_LARGEST_FAMILY: Final = 6
"""No equalities are derived among more columns than this."""


class Input(Frozen):
    """An input of the joins.

    Attributes:
        step: for a dependent input, the node that joins it in the logical plan.
        needs: the inputs that must be joined before it.
    """

    node: plan.QueryNode
    step: Step | None = None
    needs: int = 0


class JoinCondition(Frozen):
    """A condition of an inner join, or of a filter between joins.

    Attributes:
        inputs: the inputs that must be joined before it is tested.
        share: the share of all rows that pass it.
        family: the same number for equalities that follow from each other.
        sides: for an equality, the inputs of its left and right operand, if no input is in both; else (0, 0).
        least_share: see `estimate.least_share`.
    """

    condition: Expression
    inputs: int
    share: float
    family: int
    sides: tuple[int, int] = (0, 0)
    least_share: float = 0.0


def is_join_tree(node: plan.QueryNode) -> bool:
    """Whether the node is a join, or a filter that could as well be tested between the joins below it."""
    while isinstance(node, plan.Filter) and _can_move(node):
        node = node.input
        while isinstance(node, plan.Apply) and _can_move(node):
            node = node.input
        if not _can_move(node):
            return False
    return isinstance(node, (plan.Join, plan.LookupJoin))


def _can_move(node: plan.QueryNode) -> bool:
    """Whether the node may get other rows, as long as the joins return the same."""
    match node:
        case plan.Join(kind=plan.JoinKind.FULL):
            return False
        case plan.Project():
            return node.values == tuple(map(ColumnValue, node.columns)) and isinstance(node.input, plan.Join)
        case plan.LookupJoin(right=each) | plan.Apply(subquery=each) if plan_is_volatile(each):
            return False
        case plan.Join() | plan.LookupJoin() | plan.Apply() | plan.Filter():
            return not any(map(is_volatile, expressions(node)))
    return False


def members(joined: int) -> Iterator[int]:
    """The numbers of the inputs in a set, ascending."""
    while joined:
        lowest = joined & -joined
        yield lowest.bit_length() - 1
        joined ^= lowest


class JoinGraph:
    """The graph of a node for which `is_join_tree` holds.

    Args:
        planned: returns the cheapest plan of an input, whose estimates are better than those of the logical plan.

    Attributes:
        free: the set of free inputs.
        factors: for a free input its rows; for a dependent one, the rows after its join for each row before.
        neighbors: for each input, those with which it shares a condition.
    """

    __slots__ = ("_on_input", "_owners", "_rows", "conditions", "factors", "free", "inputs", "neighbors")

    def __init__(self, top: plan.QueryNode, planned: Callable[[plan.QueryNode], plan.QueryNode]) -> None:
        self.inputs: list[Input] = []
        self.neighbors: list[int] = []
        self.free = 0
        self._owners: dict[PlanColumn, int] = {}
        written: list[tuple[Expression, int, plan.QueryNode]] = []
        self._collect(top, written, is_top=True)
        plans = [planned(each.node) for each in self.inputs]
        self.factors = [_factor(each.step, rows) for each, rows in zip(self.inputs, plans, strict=True)]
        self.conditions = list(self._with_families(written, plans))
        self._on_input = [[each for each in self.conditions if each.inputs >> at & 1] for at in range(len(plans))]
        self._rows = {0: 1.0}

    def _collect(
        self, node: plan.QueryNode, written: list[tuple[Expression, int, plan.QueryNode]], *, is_top: bool = False
    ) -> int:
        """Adds the inputs below the node, and returns their set. Each condition comes with its inputs and its node."""
        steps, is_open = [], not is_top or _can_move(node)
        if not is_open:
            steps, node = [node], inputs(node)[0]
        while is_open and _can_move(node) and (not isinstance(node, plan.Filter) or _is_above_step(node)):
            steps.append(node)
            node = inputs(node)[0]
        joined = self._add(Input(node), node.columns)
        for step in reversed(steps):
            pause_if_due()
            match step:
                case plan.Filter(condition=condition):
                    written += ((each, self._tested_by(each, joined, joined), step) for each in conjuncts(condition))
                case plan.Join(plan.JoinKind.INNER, _, right, condition):
                    joined |= self._collect(right, written) if is_open else self._add(Input(right), right.columns)
                    parts = () if condition is None else conjuncts(condition)
                    written += ((each, self._tested_by(each, joined, joined & ~self.free), step) for each in parts)
                case plan.Join() | plan.LookupJoin() | plan.Apply():
                    joined |= self._add_dependent(step, joined)
        return joined

    def _add(self, new: Input, columns: Iterable[PlanColumn]) -> int:
        bit = 1 << len(self.inputs)
        self._owners.update(dict.fromkeys(columns, bit))
        self.inputs.append(new)
        self.neighbors.append(0)
        self.free |= bit if new.step is None else 0
        return bit

    def _add_dependent(self, step: Step, before: int) -> int:
        right = inputs(step)[1]
        is_repeated = not isinstance(step, plan.Join)
        used = self.owners(columns_of(expressions(step)) | (outer_columns(right) if is_repeated else set())) & before
        may_fail = node_can_fail_for_some_rows(step) or (is_repeated and plan_can_fail_for_some_rows(right))
        columns = (step.column,) if isinstance(step, plan.Apply) else right.columns
        bit = self._add(Input(right, step, before if may_fail or not used else used), columns)
        self._connect(bit | (used or before))
        return bit

    def _tested_by(self, condition: Expression, joined: int, guards: int) -> int:
        """The inputs that a condition waits for. If it can fail, these include its `guards`."""
        used = self.owners(columns_in(condition))
        self._connect(used)
        if is_volatile(condition) or (used.bit_count() < 2 and not used & ~self.free):
            return joined
        return used | guards if guards & ~used and can_fail_for_some_rows(condition) else used

    def _connect(self, joined: int) -> None:
        for number in members(joined):
            self.neighbors[number] |= joined

    def owners(self, columns: Iterable[PlanColumn]) -> int:
        """The set of the inputs that have these columns."""
        found = 0
        for column in columns:
            found |= self._owners.get(column, 0)
        return found

    def _with_families(
        self, written: list[tuple[Expression, int, plan.QueryNode]], plans: list[plan.QueryNode]
    ) -> Iterator[JoinCondition]:
        """The conditions, then the equalities that follow from them."""
        pairs = [None if needs & ~self.free else _equal_columns(condition) for condition, needs, _ in written]
        families: dict[PlanColumn, list[PlanColumn]] = {}
        for left, right in filter(None, pairs):
            merged = list(dict.fromkeys((*families.get(left, [left]), *families.get(right, [right]))))
            families.update(dict.fromkeys(merged, merged))
        models: dict[PlanColumn, tuple[Call, int]] = {}
        for number, ((condition, needs, step), pair) in enumerate(zip(written, pairs, strict=True)):
            family, columns = number, families[pair[0]] if pair else []
            if isinstance(condition, Call) and 2 < len(columns) == self.owners(columns).bit_count() <= _LARGEST_FAMILY:
                family = models.setdefault(columns[0], (condition, number))[1]
            found = self._condition(condition, needs, family, plans)
            if isinstance(step, plan.Filter):
                passing = estimated_rows(plan.Filter(step.input, condition))
                found = replace(found, share=min(1, passing / max(1e-9, estimated_rows(step.input))), least_share=0)
            yield found
        known = {frozenset(pair) for pair in pairs if pair}
        for head, (model, family) in models.items():
            for pair in combinations(families[head], 2):
                if frozenset(pair) not in known:
                    derived = replace(model, arguments=tuple(map(ColumnValue, pair)))
                    self._connect(self.owners(pair))
                    yield self._condition(derived, self.owners(pair), family, plans)

    def _condition(self, condition: Expression, needs: int, family: int, plans: list[plan.QueryNode]) -> JoinCondition:
        joined = [plans[number] for number in members(self.owners(columns_in(condition)))]
        share, pair = matching_share(condition, *joined), equated(condition)
        if pair is not None and not is_volatile(condition):
            left, right = (self.owners(columns_in(operand)) for operand in pair)
            if left and right and not left & right:
                return JoinCondition(condition, needs, share, family, (left, right), least_share(pair, *joined))
        return JoinCondition(condition, needs, share, family)

    def is_tested(self, number: int, joined: int) -> bool:
        """Whether a condition or another input of the set waits for this input."""
        if any(not each.inputs & ~joined for each in self._on_input[number]):
            return True
        return any(self.inputs[other].needs >> number & 1 for other in members(joined >> number << number))

    def between(self, left: int, right: int) -> list[JoinCondition]:
        """The conditions that the join of two sets has to test."""
        found: dict[int, JoinCondition] = {}
        outside, is_single = ~(left | right), right.bit_count() == 1
        for each in self._on_input[right.bit_length() - 1] if is_single else self.conditions:
            if not each.inputs & outside and (is_single or (each.inputs & left and each.inputs & right)):
                found.setdefault(each.family, each)
        return list(found.values())

    def rows(self, joined: int) -> float:
        """About how many rows the join of a set of inputs returns."""
        added, rest = [], joined
        while rest not in self._rows:
            added.append(rest.bit_length() - 1)
            rest ^= 1 << added[-1]
        for number in reversed(added):
            self._rows[rest | 1 << number] = min(self._rows[rest] * self.growth(rest, number), 1e100)
            rest |= 1 << number
        return max(1, self._rows[joined])

    def growth(self, joined: int, number: int) -> float:
        """The factor by which the rows of a set grow if this input is added."""
        outside = ~(joined | 1 << number)
        connecting = [each for each in self._on_input[number] if not each.inputs & outside]
        shares: dict[int, float] = {}
        for each in connecting:
            shares[each.family] = max(each.share, shares.get(each.family, 0))
        share = prod(shares.values())
        if len(shares) > 1:
            for tables, count in Counter(each.inputs for each in connecting if each.least_share).items():
                if count > 1:
                    key = {each.family: each.least_share for each in connecting if each.inputs == tables}
                    others = (other for family, other in shares.items() if not key.get(family))
                    share = max(share, max(key.values()) * prod(others))
        return self.factors[number] * share


def _is_above_step(node: plan.Filter) -> bool:
    """Whether the filter belongs to the joins. One on a table, or on any other input, stays a part of that input."""
    below = node.input
    is_step = (
        _is_above_step(below)
        if isinstance(below, plan.Filter)
        else isinstance(below, (plan.Join, plan.LookupJoin, plan.Apply))
    )
    return is_step and _can_move(below)


def _factor(step: Step | None, rows: plan.QueryNode) -> float:
    if step is None:
        return max(1, estimated_rows(rows))
    if isinstance(step, plan.Apply):
        return 1
    return estimated_rows(replace(step, right=rows)) / max(1e-9, estimated_rows(step.left))


def _equal_columns(condition: Expression) -> tuple[PlanColumn, PlanColumn] | None:
    """The columns of an equality between two columns of the same type."""
    match equated(condition):
        case (ColumnValue(left), ColumnValue(right)) if left.type.base == right.type.base and left != right:
            return left, right
    return None
