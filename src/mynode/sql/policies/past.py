"""AS OF SYSTEM TIME must not bring back rights that a role has lost, or rows that today's policies hide."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from msgspec import structs

from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.relation.catalog import Catalog
from mynode.sql.binding.subqueries import Pending
from mynode.sql.engine import SqlEngine
from mynode.sql.execution.context import ExecutionContext
from mynode.sql.optimizer.rewriting import change_expressions, rewrite_query
from mynode.sql.plan.expressions import Call, Expression, rewrite


class PastEngine(SqlEngine):
    """The engine for one query of the past, with the functions that it calls. It shares no plans with others."""

    def __init__(self, engine: SqlEngine, past: Transaction, newest: Transaction) -> None:
        super().__init__()
        self.numbers = engine.numbers
        self._today = engine, newest
        present = engine.catalog(newest)
        self._past = replace(engine.catalog(past), has_row_security=True, present=present, is_past=True, derived={})

    def catalog(self, source: ReadView | Transaction) -> Catalog:
        """The catalog of the past, with `Catalog.present`."""
        return self._past

    def today(self, context: ExecutionContext) -> ExecutionContext:
        """The context for the newest version."""
        engine, newest = self._today
        return structs.replace(context, engine=engine, transaction=newest, before=None, writer=None, kept={})


def asking_today(condition: Expression) -> Expression:
    """The condition of one of today's policies. Its calls of `pg_has_role` and the like see today's catalog."""

    def changed(call: Expression) -> Expression | None:
        if not isinstance(call, Call) or not call.function.takes_context:
            return None
        compute = call.function.implementation

        def compute_today(context: ExecutionContext, *arguments: Any) -> Any:
            engine = context.engine
            return compute(engine.today(context) if isinstance(engine, PastEngine) else context, *arguments)

        return replace(call, function=replace(call.function, implementation=compute_today))

    return rewrite(condition, changed)


def subquery_asking_today(pending: Pending) -> Pending:
    """The same for a sub-query in that condition."""
    query = rewrite_query(pending.subquery, lambda node: change_expressions(node, asking_today))
    return replace(pending.with_operands(asking_today), subquery=query)
