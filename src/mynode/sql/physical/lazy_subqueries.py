"""Finds the sub-queries that run only for the rows that need them, as in a branch of CASE or behind an OR."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from mynode.sql import plan
from mynode.sql.plan.expressions import Call, ColumnValue, Expression, PlanColumn, children, columns_of
from mynode.sql.plan.parts import calls_volatile, expressions, outer_columns


def lazy_below(project: plan.Project) -> Iterator[tuple[int, bool]]:
    """The `id()` of the sub-queries that can wait until their values are used, because no row keeps these values.

    Each comes with whether it must wait, because the plan has volatile calls. If not, a sub-query that every row needs
    is left out, so that it can run for many rows at once.
    """
    node, used_by_others = project.input, {column for column in project.columns if column.deferred}
    tested: Sequence[Expression] = project.values
    must_wait: bool | None = None
    while isinstance(node, (plan.Apply, plan.Filter)):
        if node.kept if isinstance(node, plan.Filter) else _may_spill_rows(node):
            return  # It can keep rows, or write them to a file.
        if isinstance(node, plan.Filter):
            tested = (node.condition,)
        else:
            if node.column.deferred and node.column not in used_by_others:
                must_wait = calls_volatile(project) if must_wait is None else must_wait
                if must_wait or node.column not in _always_used(tested):
                    yield id(node), must_wait
            used_by_others |= outer_columns(node.subquery) | columns_of(expressions(node))
        node = node.input


def _may_spill_rows(node: plan.Apply) -> bool:
    """Whether it is an IN that can look up all its rows together."""
    return isinstance(node.question, plan.AnyMatch) and outer_columns(node.subquery).isdisjoint(node.input.columns)


def _always_used(values: Iterable[Expression]) -> set[PlanColumn]:
    """The columns of these expressions that no condition guards."""
    starts = list(values)
    for start in starts:  # the list grows during the loop
        starts += children(start)[: None if isinstance(start, Call) else 1]
    return {start.column for start in starts if isinstance(start, ColumnValue)}
