"""AS OF SYSTEM TIME must not bring back rights that a role has lost, or rows that today's policies hide."""

from __future__ import annotations

from msgspec import structs

from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.relation.catalog import Catalog
from mynode.relation.fates import Fates
from mynode.sql.catalog.hindsight import Hindsight
from mynode.sql.engine.engine import SqlEngine
from mynode.sql.runtime.context import ExecutionContext


class PastEngine(SqlEngine):
    """The engine for one query of the past, with the functions that it calls. It shares no plans with others."""

    def __init__(self, engine: SqlEngine, past: Transaction, newest: Transaction) -> None:
        super().__init__()
        self.numbers, self.tallies = engine.numbers, engine.tallies
        today = engine.catalog(newest)
        fates = Fates(newest.view, past.database, past.version, today)
        self._past = Hindsight(engine.catalog(past), past.version, today, fates).catalog
        if not fates.is_dropped:  # Another database may have taken its name.
            newest.database = past.database
        self._today = engine, newest

    def catalog(self, source: ReadView | Transaction) -> Catalog:
        """The catalog of the past, with `Catalog.present`."""
        return self._past

    def today(self, context: ExecutionContext) -> ExecutionContext:
        """The context for the newest version."""
        engine, newest = self._today
        return structs.replace(context, engine=engine, transaction=newest, before=None, writer=None, kept={})
