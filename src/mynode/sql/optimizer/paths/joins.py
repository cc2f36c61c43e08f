"""The paths of joins. Each set of a `JoinGraph`'s inputs is a relation, whose paths join the best plans of two subsets.

    SELECT * FROM items, orders, customers
    WHERE items.order_id = orders.id AND orders.customer_id = customers.id AND customers.id = 1

    set                          cheapest path                       cost    rows
    items                        read the table                     7,020  10,000
    customers                    look up id 1                          21       1
    items, orders                hash join                         18,040  10,000
    orders, customers            customers, look up its orders         55       1
    items, orders, customers     (customers, orders), look up items    88       1

A join either builds a hash table of its right side, or runs that side for each left row. Such a *look-up* is the right
input with the join's conditions pushed into it, and the left columns as outer values. So it is planned like any other
query, and can be a view, a union or a grouping as well as a table. Both kinds keep the order of the left side, and can
stop when it does. So the left side inherits the goal.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence, Set
from dataclasses import replace
from functools import partial
from math import inf
from typing import Final

from mynode.base.invariant import unreachable
from mynode.sql import plan
from mynode.sql.optimizer.comparisons import comparison, equated_sides
from mynode.sql.optimizer.estimate import estimated_rows
from mynode.sql.optimizer.normalize.drop_empty import drop_empty
from mynode.sql.optimizer.normalize.fold_constants import fold_constants
from mynode.sql.optimizer.normalize.or_to_in import with_in_lists
from mynode.sql.optimizer.normalize.push_down_filters import filtered
from mynode.sql.optimizer.normalize.rule import apply_rules
from mynode.sql.optimizer.paths.costs import (
    LEAST_LOOKUP,
    Cost,
    cost_of,
    hash_join_cost,
    lookup_join_cost,
    routine_calls,
)
from mynode.sql.optimizer.paths.fallbacks import for_runs_of, with_hash_table
from mynode.sql.optimizer.paths.goals import ALL_ROWS, Cut, Goal, Order
from mynode.sql.optimizer.paths.join_graph import JoinCondition, JoinGraph, Step, members
from mynode.sql.optimizer.paths.join_orders import JoinOrders
from mynode.sql.optimizer.paths.keys import is_by_key
from mynode.sql.optimizer.paths.plans import filter_of, most_rows, sorts_first
from mynode.sql.optimizer.paths.relations import BETTER, Relation, Relations
from mynode.sql.optimizer.paths.volatile_lookups import may_look_up, once_for_each_row
from mynode.sql.optimizer.single_rows import has_one_row, is_one_to_one
from mynode.sql.plan.effects import has_volatile_test, is_volatile, plan_is_volatile
from mynode.sql.plan.expressions import (
    ColumnValue,
    Expression,
    PlanColumn,
    as_outer,
    columns_of,
    conjunction,
    conjuncts,
    substitute,
)
from mynode.sql.plan.parts import below_filter, filter_conditions, inputs, is_repeated, nodes, outer_columns
from mynode.sql.plan.rewriting import column_for, with_key

type _Way = tuple[Cost, Callable[[], plan.QueryNode]]
"""The cost of a join, and a function that makes its plan. Most ways lose, and are never made."""

_FEWEST_RUNS: Final = 10
"""A look-up that reads much counts so often at least, because an estimate of fewer rows is too often wrong."""
_MOST_SORTED: Final = 1_000
"""More rows are not sorted in the hope that a join accepts the first. No budget counts the rows of a sort."""
_MANY_INPUTS: Final = 30
_LAST_RESORT: Final = 1e12
"""The extra cost of a hash table that calls a volatile condition for all rows, although only some are wanted."""


def join_relation(node: plan.QueryNode, relations: Relations) -> Relation:
    """The relation of a node for which `is_join_tree` holds."""
    joins = _Joins(node, relations)
    everything = (1 << len(joins.graph.inputs)) - 1
    if everything.bit_count() > _MANY_INPUTS:  # From the bottom up, because Python's stack is short.
        for each in joins.orders.greedy_sets(everything):
            joins.relation(each).best()
    return joins.relation(everything)


class _JoinSet(Relation):
    __slots__ = ("_joined", "_joins")

    def __init__(self, joins: _Joins, joined: int) -> None:
        super().__init__()
        self._joins, self._joined = joins, joined

    def close(self) -> None:
        self._joins.close()

    def obvious(self, goal: Goal) -> plan.QueryNode | None:
        """A cut comes before a join that returns each left row, since the first left rows give its first rows."""
        if goal.cut is None:
            return None
        graph, joined, start = self._joins.graph, self._joined, goal.cut.from_start()
        steps = [
            (number, step)
            for number in members(joined & ~graph.free & ~graph.owners(goal.columns))
            if (step := graph.inputs[number].step) and _keeps_each_row(step) and not graph.is_tested(number, joined)
        ]
        for number, step in reversed(steps):
            if isinstance(step, plan.Apply) or is_one_to_one(step):
                return self._after_cut(number, goal)
        if start is None:
            return None
        first = self._after_cut(steps[-1][0], Goal(goal.order, start)) if steps else self._product(goal.order, start)
        return first and goal.cut.of(first)

    def _product(self, order: Order, cut: Cut) -> plan.QueryNode | None:
        """In a join without a condition, the first rows of both sides are enough."""
        joins, last = self._joins, self._joined.bit_length() - 1
        if order or cut.ties or not joins.graph.free >> last & 1 or joins.graph.is_tested(last, self._joined):
            return None
        left, right = (joins.relation(each).best(Goal(cut=cut)) for each in (self._joined ^ 1 << last, 1 << last))
        return plan.HashJoin(plan.JoinKind.INNER, left, right, None)

    def _after_cut(self, number: int, goal: Goal) -> plan.QueryNode:
        left = self._joins.relation(self._joined ^ 1 << number).best(goal)
        choice = _Choice(1)
        choice.offer(self._joins.dependent_ways(left, number, choice))
        return (choice.make or unreachable("every join can be done"))()

    def paths(self, goal: Goal) -> Iterator[plan.QueryNode]:
        if goal.cut is not None:
            return
        joins, of_left = self._joins, goal.in_order
        first = joins.graph.owners(of_left.columns)
        choice = _Choice(goal.fraction)
        for left, right in joins.orders.splits(self._joined, first):
            if not first & right:
                choice.offer(joins.ways(left, right, of_left, choice))
            elif first == right:
                choice.offer(joins.ways_in_right_order(left, right, of_left))
        if choice.make is not None:
            yield choice.make()


class _Choice:
    """The cheapest way so far to get this fraction of a join's rows."""

    __slots__ = ("fraction", "least", "make")

    def __init__(self, fraction: float) -> None:
        self.fraction, self.least = fraction, inf
        self.make: Callable[[], plan.QueryNode] | None = None

    def offer(self, ways: Iterable[_Way]) -> None:
        for cost, make in ways:
            if (spent := cost.until(self.fraction)) < self.least * BETTER or self.make is None:
                self.make, self.least = make, spent

    def leaves_room_for_lookups(self, left: plan.QueryNode) -> bool:
        """Whether look-ups for these rows could still win. Otherwise they need not be planned."""
        cost = cost_of(left)
        return cost.plus(cost.rows * LEAST_LOOKUP, 0).until(self.fraction) < self.least


def _keeps_each_row(step: Step) -> bool:
    """Whether it returns each left row at least once, and may as well run for fewer of them."""
    if isinstance(step, plan.LookupJoin):
        is_total = step.kind is plan.JoinKind.LEFT or (step.kind is plan.JoinKind.INNER and has_one_row(step.right))
        return is_total and not plan_is_volatile(step.right)
    return isinstance(step, plan.Apply) or step.kind is plan.JoinKind.LEFT


class _Joins:
    """The relations of the sets of one graph, and the ways to join two of them."""

    __slots__ = ("_lookups", "_relations", "_sets", "_tested", "_varying", "graph", "orders")

    def __init__(self, node: plan.QueryNode, relations: Relations) -> None:
        self._relations = relations
        self.graph = graph = JoinGraph(node, lambda each: relations.of(each).best())
        self._sets = {1 << number: relations.of(each.node) for number, each in enumerate(graph.inputs)}
        self.orders = JoinOrders(graph, sum(cost_of(each.best()).total for each in self._sets.values()))
        self._lookups: dict[tuple[int, ...], tuple[plan.QueryNode, float] | None] = {}
        joined = (at for at, each in enumerate(graph.inputs) if each.step is None or isinstance(each.step, plan.Join))
        self._varying = sum(1 << number for number in joined if is_repeated(graph.inputs[number].node))
        """The inputs that depend on an outer row."""
        self._tested = sum(1 << number for number, each in enumerate(graph.inputs) if has_volatile_test(each.node))
        """The inputs with a volatile condition."""

    def close(self) -> None:
        self._sets.clear()

    def relation(self, joined: int) -> Relation:
        if (found := self._sets.get(joined)) is None:
            found = self._sets[joined] = _JoinSet(self, joined)
        return found

    def ways(self, left: int, right: int, goal: Goal, choice: _Choice) -> Iterator[_Way]:
        """The joins of two sets that meet the goal. Those that cannot beat the choice may be left out."""
        graph = self.graph
        if not left & graph.free:
            if not goal.order and not graph.inputs[left.bit_length() - 1].needs & ~right:
                yield from self._reversed_semi_joins(left, right)
            return
        is_dependent = not right & graph.free
        if is_dependent and not self._can_follow(left, right.bit_length() - 1, goal):
            return
        if (rows := self.relation(left).as_input(goal)) is None:
            return
        step = graph.inputs[right.bit_length() - 1].step if is_dependent else None
        may_reject = step is None or (isinstance(step, plan.Join) and step.kind in plan.ONE_SIDED)
        if may_reject and goal.order and goal.fraction < 1 and graph.rows(left) > _MOST_SORTED and sorts_first(rows):
            return
        conditions = graph.between(left, right)
        if is_dependent:
            condition = conjunction(tuple(each.condition for each in conditions))
            for cost, make in self.dependent_ways(rows, right.bit_length() - 1, choice):
                yield cost, make if condition is None else partial(_filter, make, condition)
        else:
            yield from self._inner_ways(rows, left, right, conditions, choice)

    def ways_in_right_order(self, left: int, right: int, goal: Goal) -> Iterable[_Way]:
        """If the left side has one row at most, the join has the order of its look-up."""
        graph, number = self.graph, right.bit_length() - 1
        if right.bit_count() > 1 or not right & graph.free or not left & graph.free:
            return ()
        rows, parts = self.relation(left).best(), [each.condition for each in graph.between(left, right)]
        found = self._lookup(graph.inputs[number].node, parts, goal) if most_rows(rows) <= 1 else None
        return (
            () if found is None else (_lookup_join(plan.JoinKind.INNER, rows, found[0], 0, graph.rows(left | right)),)
        )

    def _can_follow(self, left: int, number: int, goal: Goal) -> bool:
        """Whether the dependent input can be joined to the set. A full join adds rows in no order."""
        each = self.graph.inputs[number]
        is_full = isinstance(each.step, plan.Join) and each.step.kind is plan.JoinKind.FULL
        return not each.needs & ~left and not (is_full and goal.order)

    def _inner_ways(
        self, rows: plan.QueryNode, left: int, right: int, conditions: list[JoinCondition], choice: _Choice
    ) -> Iterator[_Way]:
        parts, count = [each.condition for each in conditions], self.graph.rows(left | right)
        # In a sub-query, the hash table holds the side that is the same for all outer rows, and is built only once.
        if left & self._varying or not right & self._varying:
            has_keys, hashed = any(_separates(each, left, right) for each in conditions), self.relation(right).best()
            cost, make = _hash_join(plan.JoinKind.INNER, rows, hashed, parts, count, has_keys=has_keys)
            if choice.fraction < 1 and right & self._tested and not left & self._tested:
                cost = Cost(cost.startup + _LAST_RESORT, cost.total + _LAST_RESORT, cost.rows)
            yield cost, make
        if right.bit_count() == 1 and parts and choice.leaves_room_for_lookups(rows):
            yield from self._lookup_joins(plan.JoinKind.INNER, rows, right.bit_length() - 1, parts, count, choice)

    def dependent_ways(self, left: plan.QueryNode, number: int, choice: _Choice) -> Iterator[_Way]:
        """The joins of these rows with a dependent input."""
        step, cost = self.graph.inputs[number].step, cost_of(left)
        count = max(1, cost.rows * self.graph.factors[number])
        match step:
            case plan.Apply():
                asked = replace(step, input=left, subquery=self._relations.subquery(step))
                yield cost_of(asked), lambda: asked
            case plan.LookupJoin():
                is_tested = step.kind in plan.ONE_SIDED
                right = self._relations.first_row(step.right) if is_tested else self._sets[1 << number].best()
                joined = replace(step, left=left, right=right)
                yield cost_of(joined), lambda: joined
            case plan.Join(kind):
                parts = () if step.condition is None else conjuncts(step.condition)
                has_keys = bool(_keys_and_rest(step.right, parts)[0])
                yield _hash_join(kind, left, self._sets[1 << number].best(), parts, count, has_keys=has_keys)
                if kind is not plan.JoinKind.FULL and choice.leaves_room_for_lookups(left):
                    yield from self._lookup_joins(kind, left, number, parts, count, choice)

    def _lookup_joins(
        self,
        kind: plan.JoinKind,
        left: plan.QueryNode,
        number: int,
        conditions: Sequence[Expression],
        count: float,
        choice: _Choice,
    ) -> Iterator[_Way]:
        node = self.graph.inputs[number].node
        is_tested = self._tested >> number & 1
        if is_tested and not may_look_up(node, estimated_rows(left) * choice.fraction):
            return
        if (key := (number, *map(id, conditions))) not in self._lookups:
            remembers = is_tested and not self._varying
            self._lookups[key] = self._lookup(once_for_each_row(node) if remembers else node, conditions)
        if (found := self._lookups[key]) is not None:
            yield _lookup_join(kind, left, *found, count)

    def _lookup(
        self, node: plan.QueryNode, conditions: Sequence[Expression], goal: Goal = ALL_ROWS
    ) -> tuple[plan.QueryNode, float] | None:
        """The plan for the partners of one row, and the fewest runs to assume; None if no index finds them.

        Only the volatile functions of a table's own filter or policy may be called again for each row.
        """
        given, source = columns_of(conditions).difference(node.columns), below_filter(node)
        is_table = isinstance(source, (plan.Scan, plan.CatalogRows))
        if any(map(is_volatile, conditions)) or not (is_table or self._relations.has_time):
            return None
        if not is_table and not isinstance(source, plan.Barrier) and plan_is_volatile(source):
            return None
        pushed, kept = list[Expression](), list[Expression]()
        for part in (with_in_lists(as_outer(each, given)) for each in conditions):
            # Anything but the comparison of a column could fail for a row that the plan would have rejected.
            is_safe = is_table or ((test := comparison(part)) is not None and isinstance(test.operand, ColumnValue))
            (pushed if is_safe else kept).append(part)
        if not pushed:
            return None
        own = filter_conditions(node)  # As in PostgreSQL, the user's functions are called last.
        narrowed = filtered(source, (*pushed, *own)) if any(map(routine_calls, own)) else filtered(node, pushed)
        if not is_table:  # In a branch of UNION ALL, a column may be a constant that matches nothing.
            narrowed = apply_rules(narrowed, (fold_constants, drop_empty))
        found = self._relations.of(narrowed).as_input(goal)
        if found is None or not any(outer_columns(each) & given for each in nodes(found) if not inputs(each)):
            return None
        lookup = filter_of(found, kept)
        if not is_table and not goal.order:
            lookup = with_hash_table(lookup, self._relations.of(node).best(), (*pushed, *kept))
        return lookup, 0 if _reads_little(found) else _FEWEST_RUNS

    def _reversed_semi_joins(self, left: int, right: int) -> Iterator[_Way]:
        """For `t.id IN (SELECT …)`, the different values of the sub-query can look up their rows in `t`."""
        step = self.graph.inputs[left.bit_length() - 1].step
        if not isinstance(step, plan.Join) or step.kind is not plan.JoinKind.SEMI or step.condition is None:
            return
        if self.graph.between(right, left) or is_volatile(step.condition):
            return
        values, count = self._sets[left].best(), self.graph.rows(left | right)
        keys, rest = _keys_and_rest(step.right, conjuncts(step.condition))
        table = self.graph.inputs[right.bit_length() - 1].node if right.bit_count() == 1 else None
        if rest:
            if table is not None:
                yield from self._each_row_once(values, table, conjuncts(step.condition), count)
            return
        columns = {value: column_for(value) for _, value in keys}
        different = plan.Distinct(plan.Project(values, tuple(columns), tuple(columns.values())))
        parts = conjuncts(substitute(step.condition, {old: ColumnValue(new) for old, new in columns.items()}.get))
        if left & self._varying and not right & self._varying:
            cost, make = _hash_join(
                plan.JoinKind.INNER, different, self.relation(right).best(), parts, count, has_keys=True
            )
            yield Cost(cost.startup / _FEWEST_RUNS, cost.total - cost.startup * (1 - 1 / _FEWEST_RUNS), count), make
        if table is not None and (found := self._lookup(table, parts)) is not None:
            yield _lookup_join(plan.JoinKind.INNER, different, *found, count)

    def _each_row_once(
        self, values: plan.QueryNode, table: plan.QueryNode, conditions: Sequence[Expression], count: float
    ) -> Iterator[_Way]:
        """With more than equalities, different values can find the same row. Its key tells the duplicates."""
        if not isinstance(scan := below_filter(table), plan.Scan) or plan_is_volatile(table):
            return
        keyed, key = with_key(scan)
        found = self._lookup(replace(table, input=keyed) if isinstance(table, plan.Filter) else keyed, conditions)
        if found is not None and not found[1]:
            pairs = plan.LookupJoin(
                plan.JoinKind.INNER,
                values,
                found[0],
                max(1, min(count, estimated_rows(values) * estimated_rows(found[0]))),
            )
            once = plan.FirstOfEach(pairs, (ColumnValue(key),))
            yield cost_of(once), lambda: once


def _reads_little(lookup: plan.QueryNode) -> bool:
    """Whether each of its scans is by equalities with outer values."""
    return all(is_by_key(each) for each in nodes(lookup) if isinstance(each, plan.PathScan))


def _separates(condition: JoinCondition, left: int, right: int) -> bool:
    """Whether it is an equality between the two sets."""
    first, second = condition.sides
    return bool(first) and (not (first & ~left or second & ~right) or not (first & ~right or second & ~left))


def _filter(make: Callable[[], plan.QueryNode], condition: Expression) -> plan.QueryNode:
    return plan.Filter(make(), condition)


def _lookup_join(kind: plan.JoinKind, left: plan.QueryNode, right: plan.QueryNode, runs: float, count: float) -> _Way:
    cost = cost_of(left)
    cost = lookup_join_cost(Cost(cost.startup, cost.total, max(cost.rows, runs)), kind, right, count)
    return cost, lambda: plan.LookupJoin(kind, left, for_runs_of(left, right), count)


def _hash_join(
    kind: plan.JoinKind,
    left: plan.QueryNode,
    right: plan.QueryNode,
    conditions: Sequence[Expression],
    count: float,
    *,
    has_keys: bool,
) -> _Way:
    def make() -> plan.HashJoin:
        keys, rest = _keys_and_rest(right, conditions)
        return plan.HashJoin(kind, left, right, conjunction(rest), keys, count)

    return hash_join_cost(cost_of(left), cost_of(right), count, has_keys=has_keys), make


def _keys_and_rest(
    right: plan.QueryNode, conditions: Sequence[Expression]
) -> tuple[tuple[tuple[Expression, Expression], ...], tuple[Expression, ...]]:
    """The operands of the equalities between the two sides, and the other conditions."""
    of_right: Set[PlanColumn] = frozenset(right.columns)
    of_left = columns_of(conditions) - of_right
    pairs = [equated_sides(each, of_left, of_right) for each in conditions]
    return tuple(filter(None, pairs)), tuple(each for each, pair in zip(conditions, pairs, strict=True) if not pair)
