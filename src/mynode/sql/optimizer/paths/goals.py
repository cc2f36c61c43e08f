"""What a consumer wants from a relation. The search finds the cheapest plan for each goal that some consumer has."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final

from msgspec.structs import replace

from mynode.base.frozen import Frozen
from mynode.sql import plan
from mynode.sql.analysis.binding.subqueries import first_rows
from mynode.sql.plan.expressions import (
    Constant,
    Expression,
    PlanColumn,
    SortKey,
    columns_of,
    is_nullable,
    is_volatile,
)
from mynode.values.types import BIGINT, NUMERIC, SHORT_TYPES
lazy from mynode.sql.optimizer.single_rows import is_unique

type Order = tuple[SortKey, ...]

ONE: Final = Constant(1, BIGINT)


class Cut(Frozen):
    """A LIMIT and its OFFSET. `ties` and `is_dense` are the `keys` and `is_dense` of a `plan.TiedLimit`."""

    limit: Expression | None
    offset: Expression | None = None
    ties: tuple[Expression, ...] = ()
    is_dense: bool = False

    def of(self, rows: plan.QueryNode) -> plan.Limit | plan.TiedLimit:
        """The wanted rows of a plan. If that ends with a sort, the sort keeps no others."""
        if self.ties and is_unique(rows, {each for each in self.ties if not is_nullable(each)}):
            return Cut(self.limit, self.offset).of(rows)
        if isinstance(rows, plan.Sort) and self.limit is not None and self._can_shorten(rows):
            rows = replace(rows, first=(self.limit, self.offset), has_ties=bool(self.ties))
        if self.ties:
            return plan.TiedLimit(rows, self.limit, self.offset, self.ties, self.is_dense)
        return plan.Limit(rows, self.limit, self.offset)

    def _can_shorten(self, sort: plan.Sort) -> bool:
        """With ties, texts are sorted whole, which is faster if many of them are equal."""
        key = sort.keys[0].value
        keeps_ties = key in self.ties and not self.is_dense and (key.type in SHORT_TYPES or key.type.base is NUMERIC)
        return (keeps_ties or not self.ties) and not self.is_volatile

    @property
    def is_volatile(self) -> bool:
        """Whether a count must be computed exactly once."""
        return any(is_volatile(count) for count in (self.limit, self.offset) if count is not None)

    def from_start(self) -> Cut | None:
        """The cut that also returns the rows that this one skips; None if that is all rows."""
        if self.limit is None or self.is_volatile:
            return None
        return Cut(first_rows(self.limit, self.offset), None, self.ties, self.is_dense)


class Firsts(Frozen):
    """Of each group of rows with the same `keys`, only the first in this order is needed. Others do no harm."""

    keys: tuple[Expression, ...]
    order: Order = ()


class Goal(Frozen):
    """Properties that a plan must have, and how much of it will probably run.

    Attributes:
        order: the rows must have this order.
        cut: the plan must return exactly these rows.
        fraction: the share of the rows that the consumer will probably read. It decides only which plan is cheapest.
        firsts: allows the plan to leave rows out.
        is_result: the consumer is the client, who may stop at any row.
    """

    order: Order = ()
    cut: Cut | None = None
    fraction: float = 1.0
    firsts: Firsts | None = None
    is_result: bool = False

    def values(self) -> Iterator[Expression]:
        """The expressions over the rows that it mentions."""
        yield from (key.value for key in self.order)
        if self.cut is not None:
            yield from self.cut.ties
        if self.firsts is not None:
            yield from self.firsts.keys
            yield from (key.value for key in self.firsts.order)

    @property
    def columns(self) -> set[PlanColumn]:
        """The columns in its `values`."""
        return columns_of(self.values())

    def mapped(self, change: Callable[[Expression], Expression]) -> Goal:
        """The goal for an input in which `change` gives each of the `values`. Constant sort keys are left out."""

        def keys(order: Order) -> Order:
            changed = (SortKey(change(key.value), key.descending, key.nulls_first) for key in order)
            return tuple(key for key in changed if not isinstance(key.value, Constant))

        cut, firsts = self.cut, self.firsts
        if cut is not None and cut.ties:
            cut = replace(cut, ties=tuple(map(change, cut.ties)))
        firsts = firsts and Firsts(tuple(map(change, firsts.keys)), keys(firsts.order))
        return Goal(keys(self.order), cut, self.fraction, firsts, self.is_result)

    @property
    def in_order(self) -> Goal:
        """The goal for the input of a node that keeps the order, but may drop or repeat rows."""
        return Goal(self.order, fraction=self.fraction)


ALL_ROWS: Final = Goal()
