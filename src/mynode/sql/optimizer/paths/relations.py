"""A relation is a set of rows, and knows the cheapest plan that it has found for each goal.

A subclass offers the plans that meet a goal by themselves, such as the scan of an index for an order. This module adds
those that *enforce* it, with a sort or a limit on top of the plan for a lesser goal.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator, Set
from math import ceil, inf, log2
from typing import Final, Protocol

from mynode.base.invariant import unreachable
from mynode.base.pausing import pause_if_due
from mynode.sql import plan
from mynode.sql.optimizer.estimate import estimated_rows, tied_rows
from mynode.sql.optimizer.paths.goals import ALL_ROWS, Cut, Goal, Order
from mynode.sql.optimizer.paths.plans import sorts_first
from mynode.sql.plan.effects import can_fail_for_some_rows, is_volatile
from mynode.sql.plan.expressions import PlanColumn
from mynode.sql.plan.parts import nodes
lazy from mynode.sql.optimizer.paths.costs import cost_of, fraction_for
lazy from mynode.sql.optimizer.paths.fallbacks import with_sort

BETTER: Final = 0.998
"""A plan beats an earlier candidate only if it costs less than this share, so that noise does not change plans."""

_MOST_TIES: Final = 0.1
"""An order by the first keys is not worth planning if this share of the rows can have the same ones."""


class Relation(ABC):
    """Rows that can be computed in several ways. A plan for them may have further columns, and any order of columns."""

    __slots__ = ("_best",)

    def __init__(self) -> None:
        self._best: dict[Goal, plan.QueryNode] = {}

    def best(self, goal: Goal = ALL_ROWS) -> plan.QueryNode:
        """The cheapest plan that meets the goal."""
        if (found := self._best.get(goal)) is None:
            pause_if_due()
            found = self.obvious(goal) or cheapest([*self.paths(goal), *self._enforced(goal)], goal.fraction)
            self._best[goal] = found
        return found

    def as_input(self, goal: Goal) -> plan.QueryNode | None:
        """The `best` plan for a node that rejects rows; None if it sorts by keys that could fail for such a row."""
        found = self.best(goal)
        if any(can_fail_for_some_rows(key.value) for key in goal.order):
            return None if any(isinstance(each, plan.Sort) for each in nodes(found)) else found
        return found

    def obvious(self, goal: Goal) -> plan.QueryNode | None:
        """A plan that meets the goal and needs no comparison, if there is one. It then holds for all data."""
        return None

    def close(self) -> None:
        """Forget all plans, and whatever refers back to this relation."""
        self._best.clear()

    @abstractmethod
    def paths(self, goal: Goal) -> Iterable[plan.QueryNode]:
        """Plans that meet the goal without an enforcer on top. Only an order or a cut can leave none."""

    def _enforced(self, goal: Goal) -> Iterator[plan.QueryNode]:
        if goal.cut is not None:
            yield from self._with_cut(goal.order, goal.cut)
        elif goal.order:
            yield plan.Sort(self.best(Goal(firsts=goal.firsts)), goal.order)

    def _with_cut(self, order: Order, cut: Cut) -> Iterator[plan.QueryNode]:
        """The first rows of the plan for all rows, or of one that is quicker to start."""
        rows = self.best()
        usual = cut.of(plan.Sort(rows, order) if order else rows)
        fraction = fraction_for(cut.of(rows))
        first = self.best(Goal(order, fraction=rounded(fraction)))
        if not (isinstance(first, plan.Sort) and first.input is rows) and (order or first is not rows):
            yield with_sort(cut.of(first), usual)
        yield usual
        if len(order) > 1 and fraction < 1 and sorts_first(first):
            yield from self._partly_sorted(order, cut)

    def _partly_sorted(self, order: Order, cut: Cut) -> Iterator[plan.QueryNode]:
        """For `ORDER BY a, b LIMIT 10`, only the first ten rows by `a` and their ties need to be sorted."""
        start, rows = cut.from_start(), self.best()
        if start is None or cut.is_dense or any(is_volatile(key.value) for key in order):
            return
        for width in range(1, min(len(order), len(cut.ties) + 1) if cut.ties else len(order)):
            ties = tuple(key.value for key in order[:width])
            if tied_rows(ties, rows) <= _MOST_TIES * estimated_rows(rows) and set(ties) <= set(cut.ties or ties):
                yield cut.of(plan.Sort(self.best(Goal(order[:width], Cut(start.limit, ties=ties))), order))
                return


class Relations(Protocol):
    """The relations of the nodes of one query; see `search.Search`."""

    def of(self, node: plan.QueryNode) -> Relation:
        """The relation with the rows of a logical plan."""

    def first_row(self, node: plan.QueryNode) -> plan.QueryNode:
        """The plan that tells soonest whether there is a row."""

    def subquery(self, node: plan.Apply) -> plan.QueryNode:
        """The plan of the node's sub-query."""

    @property
    def has_time(self) -> bool:
        """Whether the search may still plan a view once more, for other outer values."""

    @property
    def used(self) -> Set[PlanColumn]:
        """The columns whose values the query needs."""


def rounded(fraction: float) -> float:
    """The next power of two, so that similar goals share their plans."""
    return 2.0 ** ceil(log2(max(fraction, 1e-9)))


def cheapest(plans: list[plan.QueryNode], fraction: float = 1) -> plan.QueryNode:
    """The plan whose first rows, this share of all, cost least. A single plan needs no estimate."""
    if len(plans) == 1:
        return plans[0]
    best, least = None, inf
    for each in plans:
        if (cost := cost_of(each).until(fraction)) < least * BETTER or best is None:
            best, least = each, cost
    return best or unreachable("every goal has a plan")
