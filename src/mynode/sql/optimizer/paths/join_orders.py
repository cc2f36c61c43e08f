"""The ways to split a set of inputs that the search compares: all if they are few, else those of a greedy order.

**All.** The sets are those that conditions hold together, so there are no cross products unless the query has one. Each
is split in every way into two such sets. This is the space of Moerkotte and Neumann, "Analysis of Two Existing and One
New Dynamic Programming Algorithm for the Generation of Optimal Bushy Join Trees without Cross Products", VLDB 2006.
Planning is Python, so only a query that is costly to run may have many sets.

**Greedy.** Begin with the input that has the wanted order, or with the smallest. Then add, one after another, the input
that leaves the fewest rows, and prefer those that a condition connects. This plans 64 tables in a few ms.

A left join whose columns nothing tests rejects no row, so it comes last in both.
"""

from __future__ import annotations

from functools import cached_property
from math import prod
from typing import Final

from mynode.base.pausing import pause_if_due
from mynode.sql import plan
from mynode.sql.optimizer.paths.join_graph import JoinGraph, members

_FEW_SETS: Final = 40
_MOST_SETS: Final = 400
_COST_PER_SET: Final = 500
"""Between these bounds, a query gets one set for so many µs that its inputs cost to read."""


class JoinOrders:
    """The splits of the sets of one graph, whose inputs cost `cost` to read."""

    def __init__(self, graph: JoinGraph, cost: float) -> None:
        self._graph = graph
        self._most_sets = min(_MOST_SETS, max(_FEW_SETS, cost / _COST_PER_SET))
        self._last: dict[tuple[int, int], int] = {}
        """For a set and its wanted first inputs: the input that the greedy order adds last."""
        self._splits: dict[int, list[tuple[int, int]]] = {}
        self._late = 0
        rest = (1 << len(graph.inputs)) - 1
        for number, each in reversed(list(enumerate(graph.inputs))):
            is_left = isinstance(each.step, plan.Join) and each.step.kind is plan.JoinKind.LEFT
            if is_left and not graph.is_tested(number, rest):
                self._late, rest = self._late | 1 << number, rest ^ 1 << number
        self._early = rest

    def splits(self, joined: int, first: int = 0) -> list[tuple[int, int]]:
        """Pairs of a left and a right set, beginning with those that keep the order of FROM.

        A side may also be a single dependent input, whose needs the other side meets.

        Args:
            first: inputs that should be on the left side.
        """
        if late := joined & self._late:
            last = 1 << late.bit_length() - 1
            return [(joined ^ last, last)]
        if joined.bit_count() == 2:
            low = joined & -joined
            return [(low, joined ^ low), (joined ^ low, low)]
        if joined in self._sets:
            if joined not in self._splits:
                self._splits[joined] = self._all_splits(joined)
            return self._splits[joined]
        if (joined, first) not in self._last:
            self.greedy_sets(joined, first)
        last = self._last[joined, first]
        return [(joined ^ last, last), (last, joined ^ last)]

    def _all_splits(self, joined: int) -> list[tuple[int, int]]:
        pause_if_due()
        sides = {each for each in self._sets if each & joined == each != joined}
        sides.update(1 << number for number in members(joined))
        lefts = sorted((left for left in sides if joined ^ left in sides), key=lambda left: (-left.bit_count(), left))
        return [(left, joined ^ left) for left in lefts]

    @cached_property
    def _sets(self) -> set[int]:
        """The sets that can be joined without a needless cross product; none if there are too many."""
        graph, neighbors = self._graph, self._neighbors()
        found = [1 << number for number in members(graph.free)]
        known = set(found)
        for joined in found:  # the list grows during the loop
            for number in members(self._early & ~joined):
                can_join = neighbors[number] & joined and not graph.inputs[number].needs & ~joined
                if can_join and (larger := joined | 1 << number) not in known:
                    known.add(larger)
                    found.append(larger)
            if len(found) > self._most_sets:
                return set()
        return known

    def _neighbors(self) -> list[int]:
        """Those of the graph. An input is also next to all that no conditions lead to."""
        graph, neighbors = self._graph, list(self._graph.neighbors)
        rest = self._early
        while rest:
            part, before = rest & -rest, 0
            while part != before:
                before = part
                for number in members(before):
                    part |= graph.neighbors[number] & self._early
            for number in members(part):
                neighbors[number] |= ~part
            rest &= ~part
        return neighbors

    def greedy_sets(self, joined: int, first: int = 0) -> list[int]:
        """The sets that the greedy order joins, from the smallest to the whole."""
        graph = self._graph
        start = min(members(joined & first & graph.free or joined & graph.free), key=self._rows_alone)
        found = [done := 1 << start]
        while done != joined:
            pause_if_due()
            ready = (number for number in members(joined & ~done) if not graph.inputs[number].needs & ~done)
            *_, following = min(
                (self._late >> each & 1, not graph.neighbors[each] & done, graph.growth(done, each), each)
                for each in ready
            )
            found.append(done := done | 1 << following)
            self._last[done, first] = 1 << following
        return found

    def _rows_alone(self, number: int) -> float:
        """The rows of a free input that pass its own sub-queries."""
        graph = self._graph
        tests = (at for at in members(graph.neighbors[number]) if graph.inputs[at].needs == 1 << number)
        return graph.factors[number] * prod(min(1, graph.factors[at]) for at in tests)
