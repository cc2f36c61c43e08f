"""Gives each use of a WITH query its plan.

A use normally gets a plan of its own, so that its conditions can move into it. But if the query has such copies in it
already, they would multiply: ten queries that each use the one before twice would need a thousand plans. So that query
is planned once and runs once, as in PostgreSQL, and its uses only read its rows:

    WITH ..., c AS (...) SELECT ... FROM c, c AS d        With(c)
                                                            Join(WithScan(c), WithScan(c))
                                                            the plan of c

If a use wants only some of these rows, the engine also plans the statement with copies, and compares the costs.

All uses must get the same rows. But copies with different plans can break ties differently, as for a LIMIT. So such a
query counts as MATERIALIZED if it has several uses.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from dataclasses import replace
from itertools import chain, repeat
from typing import Final, TypeAlias

from mynode.base.limits import MAX_WITH_USES
from mynode.base.sql_errors import StatementTooComplexError
from mynode.sql import plan
from mynode.sql.binding.scope import ColumnIds
from mynode.sql.plan.parts import calls_volatile, inputs, nodes, outer_columns, with_scans
from mynode.sql.syntax import ast
from mynode.sql.syntax.ast.windows import FrameMode

NewPlan: TypeAlias = Callable[[], plan.QueryNode]

_MOST_COPIES: Final = 6
"""A query with more copies in its plan is not copied itself."""
_MOST_SPARED: Final = 64
"""So many further uses take about a second to plan."""
_BY_POSITION: Final = ("row_number", "ntile", "lag", "lead", "first_value", "last_value", "nth_value")


class WithUses:
    """The uses of WITH queries and views in one statement.

    Args:
        copies_all: give each use a plan of its own, however many there are.

    Attributes:
        planned_once: the queries that are not copied, each after those that it uses. Their `input` is not set yet.
    """

    __slots__ = ("_copies", "_copies_all", "_count", "_ids", "_names", "_spared", "planned_once")

    def __init__(self, ids: ColumnIds, *, copies_all: bool = False) -> None:
        self._ids = ids
        self._copies_all = copies_all
        self._count = self._copies = self._spared = 0
        """`_spared` is how much higher `_count` would be with `copies_all`."""
        self._names: tuple[ast.Statement, Counter[str]] | None = None
        self.planned_once: list[plan.With] = []

    @property
    def could_copy_all(self) -> bool:
        """Whether some uses share a plan, although copies for all of them would not take long."""
        return 0 < self._spared <= min(_MOST_SPARED, MAX_WITH_USES - self._count)

    def count(self, position: int) -> None:
        """Count one more use. Raises `StatementTooComplexError` if there are too many."""
        self._count += 1
        if self._count > MAX_WITH_USES:
            raise StatementTooComplexError(
                "views and WITH queries refer to each other too many times",
                hint="The uses in a query count again for each use of it. Store one of them in a temporary table.",
                position=position,
            )

    def plans(self, table: ast.CommonTable, statement: ast.Statement, new_plan: NewPlan) -> NewPlan:
        """A function that returns the plan for one more use of the table, which is in the WITH of the statement.

        The query is planned at once, so that its errors are found even if nobody uses it.
        """
        self.count(table.position)
        before, uses_before = self._copies, self._count + self._spared
        key, first = self._ids.id(), new_plan()
        must_agree = table.materialized is None and _breaks_ties(first) and self._is_reused(table, statement)
        runs_once = table.materialized or must_agree or calls_volatile(first)
        ready = [first]
        copies, self._copies = self._copies - before, before  # They count where the plan is used.
        may_share = copies > _MOST_COPIES and not self._copies_all and table.materialized is not False
        if may_share and self._is_reused(table, statement) and not outer_columns(first):
            planned = plan.With(first, table.name, key, first, runs_once=runs_once)
            return self._shared(planned, self._count + self._spared - uses_before)

        def use() -> plan.QueryNode:
            self._copies += copies if ready else 1
            rows = ready.pop() if ready else new_plan()
            return plan.Shared(rows, key) if runs_once else rows

        return use

    def _is_reused(self, table: ast.CommonTable, statement: ast.Statement) -> bool:
        """Whether the table's name occurs twice outside its own query."""
        if self._names is None or self._names[0] is not statement:
            self._names = statement, _names_in(statement)
        return self._names[1][table.name] - _names_in(table)[table.name] > 1

    def _shared(self, planned: plan.With, inner_uses: int) -> NewPlan:
        self.planned_once.append(planned)
        picked = tuple(column.id for column in planned.query.columns)
        spared = chain((0,), repeat(inner_uses))

        def use() -> plan.QueryNode:
            self._spared += next(spared)
            columns = tuple(replace(column, id=self._ids.id()) for column in planned.query.columns)
            return plan.WithScan(planned.name, planned.key, columns, picked)

        return use

    def with_plans(self, node: plan.QueryNode, first: int = 0) -> plan.QueryNode:
        """The node below a `With` for each query in `planned_once[first:]` that it needs.

        A query passes here with the queries of its own WITH. A change passes here as a whole, after it is planned.
        """
        if first == len(self.planned_once):
            return node
        needed = _needed(node)
        for each in reversed(self.planned_once[first:]):
            if each.key in needed:
                needed |= _needed(each.query)
                node = replace(each, input=node)
        return node


def _breaks_ties(query: plan.QueryNode) -> bool:
    """Whether its rows can depend on an order that it leaves open. Its uses do not affect a correlated sub-query."""
    waiting = [query]
    for node in waiting:  # The list grows during the loop.
        is_correlated = isinstance(node, (plan.Apply, plan.LookupJoin)) and outer_columns(inputs(node)[1])
        waiting += inputs(node)[: 1 if is_correlated else None]
        if isinstance(node, (plan.Limit, plan.TiedLimit, plan.FirstOfEach)):
            return True
        calls = node.calls if isinstance(node, plan.Windowed) else ()
        if any(call.frame.mode is FrameMode.ROWS or call.function.name in _BY_POSITION for call in calls):
            return True
    return False


def _names_in(tree: object) -> Counter[str]:
    """How often each table is named without a schema."""
    names = (part.table for part in ast.walk(tree) if isinstance(part, ast.NamedTable))
    return Counter(name.name for name in names if name.schema is None)


def _needed(top: plan.QueryNode) -> set[int]:
    """The keys of the `WithScan`s that have no `With` yet."""
    used = {node.key for node in with_scans(top)}
    return used - {node.key for node in nodes(top) if isinstance(node, plan.With)}
