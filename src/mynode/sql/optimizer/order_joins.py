"""Chooses the order of inner joins: the cheapest order for up to `MOST_EXACT` inputs, a good one for more.

    SELECT * FROM items, orders, customers
    WHERE items.order_id = orders.id AND orders.customer_id = customers.id AND customers.id = 1

**Few inputs.** Find the cheapest way to join each set of inputs, from the smallest sets to the whole. A set is split in
every possible way into two parts, whose cheapest ways are already known. Here each table has 10,000 rows, and indexes
on `order_id` and `customer_id`; one customer passes the filter. Costs are in µs (see `costs`):

    set                          cheapest way                        cost    rows
    items                        read the table                     2,020  10,000
    orders                       read the table                     2,020  10,000
    customers                    look up id 1                          20       1
    items, orders                hash join                          8,040  10,000
    items, customers             every row with every row           4,040  10,000
    orders, customers            customers, look up its orders         45       1
    items, orders, customers     (items, orders) + customers        9,060       1
                                 (items, customers) + orders        9,060       1
                                 (customers, orders) + items           70       1   <- chosen

This is algorithm DPsub of Moerkotte and Neumann, "Analysis of Two Existing and One New Dynamic Programming Algorithm
for the Generation of Optimal Bushy Join Trees without Cross Products", VLDB 2006, section 2.2, but with cross products.
Without them, it is still quick for a few more inputs, and is used if the query is costly.

**Many inputs.** Begin with the smallest input. Then add, one after another, the input that leaves the fewest rows, and
prefer inputs that a condition connects with those already joined. This plans 64 tables in a few ms.

Where costs are equal, the order of FROM stays.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final, TypeAlias

from mynode.base.pausing import pause_if_due
from mynode.sql import plan
from mynode.sql.optimizer import join_graph
from mynode.sql.optimizer.rewriting import change_inputs
from mynode.sql.plan.expressions import ColumnValue, Expression, PlanColumn, conjunction, conjuncts

MOST_EXACT: Final = 7
"""The largest number of inputs for which all orders are compared. Seven inputs have 3 ** 7 / 2 splits, which takes a
few ms.
"""

_MOST_CONNECTED: Final = 10
_COSTLY: Final = 5_000
"""For up to `_MOST_CONNECTED` inputs that cost this many µs to read, all orders without cross products count."""

_BETTER: Final = 1 - 1e-9
"""One order beats another only if it costs less than this share of it, because equal costs can differ by rounding."""

_Tree: TypeAlias = "int | tuple[_Tree, _Tree]"
"""The number of an input, or the join of two trees."""
_Equal: TypeAlias = dict[PlanColumn, frozenset[PlanColumn]]
"""For a column, all columns that the joins so far have made equal to it."""


def order_joins(node: plan.QueryNode) -> plan.QueryNode:
    # Only a node that is not an inner join itself sees the whole tree of inner joins below it.
    return node if is_inner(node) else change_inputs(node, _ordered)


def is_inner(node: plan.QueryNode) -> bool:
    """Whether it is an inner join that is not yet done by look-ups."""
    return isinstance(node, plan.Join) and node.kind is plan.JoinKind.INNER


def _ordered(node: plan.QueryNode) -> plan.QueryNode:
    if not is_inner(node):
        return node
    inputs, conditions = collect_inner_joins(_opened(node))
    if len(inputs) < 3:
        return node
    graph = join_graph.JoinGraph(inputs, conditions)
    sets = range(1, 1 << min(len(inputs), _MOST_CONNECTED))
    if len(inputs) <= MOST_EXACT:
        tree = _cheapest(graph, sets)
    elif len(inputs) <= _MOST_CONNECTED and sum(graph.costs) > _COSTLY and graph.hangs_together(sets[-1]):
        tree = _cheapest(graph, filter(graph.hangs_together, sets))
    else:
        tree = _greedy(graph)
    joins, _ = _built(tree, inputs, list(graph.conditions), graph, {})
    is_wider = len(joins.columns) > len(node.columns)
    return plan.Project(joins, tuple(map(ColumnValue, node.columns)), node.columns) if is_wider else joins


def _opened(node: plan.QueryNode) -> plan.QueryNode:
    """The inner joins without the projections between them that only hide columns, as `semi_to_inner` leaves them."""
    if isinstance(node, plan.Project) and is_inner(node.input):
        return _opened(node.input) if node.values == tuple(map(ColumnValue, node.columns)) else node
    return change_inputs(node, _opened) if is_inner(node) else node


def collect_inner_joins(node: plan.QueryNode) -> tuple[list[plan.QueryNode], list[Expression]]:
    """The inputs of a tree of inner joins, from left to right, and all its conditions."""
    if not isinstance(node, plan.Join) or node.kind is not plan.JoinKind.INNER:
        return [node], []
    (left, of_left), (right, of_right) = collect_inner_joins(node.left), collect_inner_joins(node.right)
    return left + right, [*of_left, *of_right, *(() if node.condition is None else conjuncts(node.condition))]


def _cheapest(graph: join_graph.JoinGraph, sets: Iterable[int]) -> _Tree:
    """The cheapest tree that joins only these sets of inputs. They are bit masks that ascend, so subsets come first."""
    best: dict[int, tuple[float, _Tree]] = {1 << number: (cost, number) for number, cost in enumerate(graph.costs)}
    rows = {joined: max(1, graph.rows_of(joined)) for joined in sets}
    for joined in rows:
        pause_if_due()
        cheapest: tuple[float, _Tree] | None = None
        for left in _left_sides(joined):
            if left in best and joined ^ left in best:
                cost, tree = _joined(graph, best, rows, left, joined ^ left)
                if cheapest is None or cost < cheapest[0] * _BETTER:
                    cheapest = cost, tree
        if cheapest is not None:
            best[joined] = cheapest
    return best[max(rows)][1]


def _left_sides(joined: int) -> list[int]:
    """All ways to choose the left side from a set of inputs, beginning with those that keep the order of FROM.

    For inputs 0, 1 and 2, the mask 0b111: 0b011, 0b101, 0b110, 0b001, 0b010, 0b100. The first one joins input 2 last.
    """
    lefts: list[int] = []
    left = joined
    while left := (left - 1) & joined:
        lefts.append(left)
    return sorted(lefts, key=lambda left: (-left.bit_count(), left))


def _joined(
    graph: join_graph.JoinGraph, best: dict[int, tuple[float, _Tree]], rows: dict[int, float], left: int, right: int
) -> tuple[float, _Tree]:
    """The cost of joining two sets of inputs by their cheapest trees, and the new tree."""
    (left_cost, left_tree), (right_cost, right_tree) = best[left], best[right]
    cost = right_cost + graph.joining_cost(left, right, rows[left], rows[right], rows[left | right])
    if isinstance(right_tree, int):
        lookups = graph.lookups_cost(left, right_tree, rows[left], rows[left | right])
        cost = cost if lookups is None else min(cost, lookups)
    return left_cost + cost, (left_tree, right_tree)


def _greedy(graph: join_graph.JoinGraph) -> _Tree:
    waiting = list(range(len(graph.rows)))
    first = min(waiting, key=lambda number: (graph.rows[number], number))
    waiting.remove(first)
    tree: _Tree = first
    joined, rows = 1 << first, graph.rows[first]
    while waiting:
        _, rows, following = min(
            (not graph.is_connected(joined, number), graph.rows_with(rows, joined, number), number)
            for number in waiting
        )
        waiting.remove(following)
        tree = tree, following
        joined |= 1 << following
    return tree


def _built(
    tree: _Tree,
    inputs: list[plan.QueryNode],
    waiting: list[join_graph.JoinCondition],
    graph: join_graph.JoinGraph,
    equal: _Equal,
) -> tuple[plan.QueryNode, int]:
    """The joins of a tree, and the set of inputs that they join.

    Each condition goes to the lowest join that has all its columns, and is then removed from `waiting`.
    """
    if isinstance(tree, int):
        return inputs[tree], 1 << tree
    left, left_inputs = _built(tree[0], inputs, waiting, graph, equal)
    right, right_inputs = _built(tree[1], inputs, waiting, graph, equal)
    joined = left_inputs | right_inputs
    ready = conjunction(tuple(_needed((each.condition for each in waiting if not each.inputs & ~joined), equal)))
    waiting[:] = [each for each in waiting if each.inputs & ~joined]
    return plan.Join(plan.JoinKind.INNER, left, right, ready, rows=max(1, graph.rows_of(joined))), joined


def _needed(conditions: Iterable[Expression], equal: _Equal) -> Iterator[Expression]:
    """The conditions, without the equalities that follow from earlier ones."""
    for condition in conditions:
        pair = join_graph.equal_columns(condition)
        if pair is not None:
            left, right = (equal.get(column, frozenset((column,))) for column in pair)
            if left == right:
                continue
            equal.update(dict.fromkeys(left | right, left | right))
        yield condition
