"""AS OF SYSTEM TIME must not bring back rows that today's policies hide."""

from __future__ import annotations

from dataclasses import replace

from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.relation.catalog import Catalog
from mynode.sql.engine import SqlEngine


class PastEngine(SqlEngine):
    """The engine for one query of the past, with the functions that it calls. It shares no plans with others."""

    def __init__(self, engine: SqlEngine, past: Transaction, present: Catalog) -> None:
        super().__init__()
        self.numbers = engine.numbers
        self._past = replace(engine.catalog(past), has_row_security=True, present=present, derived={})

    def catalog(self, source: ReadView | Transaction) -> Catalog:
        """The catalog of the past, with `Catalog.present`."""
        return self._past
