"""Runs a short statement at once, without the means to pause or to wait, and shares the work of finding its plan.

Most statements read or write a few rows by key. Being able to pause and to wait anywhere costs them four times as much
as their rows do. If a statement turns out to need that, or anything else of its session, the attempt is undone and the
statement runs alone. So a batch never decides what a statement means.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime
from random import Random
from typing import Final, NoReturn, TypeAlias, cast

from mynode.base.errors import MyNodeError
from mynode.base.limits import SHORT_RESULT_BYTES, SHORT_WRITES_BYTES
from mynode.base.pausing import without_pause
from mynode.mvcc.transaction import Transaction
from mynode.relation.catalog import changes_catalog
from mynode.relation.counters import Numbers
from mynode.session.api import Row, StatementRequest, check_columns
from mynode.session.data import SessionData
from mynode.session.steps import WriteResult
from mynode.sql.engine import PreparedStatement, SqlEngine
from mynode.sql.execution.context import ExecutionContext
from mynode.sql.functions.system import SessionSettings
from mynode.sql.syntax import ast
from mynode.values.sizes import estimated_bytes
from mynode.values.types import python_types

_PLANS_KEPT: Final = 16


class NeedsSessionError(MyNodeError):
    """A statement can only run alone. Clients never see this error."""


class _NoSettings:
    def __getattr__(self, name: str) -> NoReturn:
        raise NeedsSessionError("the statement uses the settings of its session")


NO_SETTINGS: Final = cast("SessionSettings", _NoSettings())
"""The settings of a statement that runs outside its session."""


class Shortcut:
    """Runs short statements in one transaction, whose view must not change meanwhile."""

    __slots__ = ("_engine", "_plans", "_surroundings", "transaction")

    def __init__(
        self, engine: SqlEngine, transaction: Transaction, now: datetime, clock: Callable[[], datetime], random: Random
    ) -> None:
        self.transaction = transaction
        self._engine = engine
        self._surroundings = now, random, clock
        self._plans: dict[str, tuple[object, PreparedStatement]] = {}
        """The plans that have run here, by text, each after everything on which it depends except the catalog."""

    def run(self, data: SessionData, request: StatementRequest, numbers: Numbers, *, may_write: bool) -> WriteResult:
        """The result of a query or, if `may_write`, of an INSERT, UPDATE or DELETE.

        Raises the statement's `SqlError`, or any other `MyNodeError` if it is not short. The caller undoes its writes.
        """
        return data.variables().run(without_pause, self._run, data, request, numbers, may_write)

    def _run(self, data: SessionData, request: StatementRequest, numbers: Numbers, may_write: bool) -> WriteResult:
        transaction = self.transaction
        now, random, clock = self._surroundings
        context = ExecutionContext(
            transaction, request.parameters, now, random, clock, numbers=numbers, settings=NO_SETTINGS
        )
        if data.block is not None:
            context.deferral = data.block.deferral
        types = python_types(request.parameters)
        key = (types, request.parameter_types, request.known_columns, data.meaning, transaction.database)
        known = self._plans.get(request.sql)
        size_bytes = transaction.writes.size_bytes
        if known is not None and known[0] == key:
            prepared = known[1]
            run = prepared.run_again(context)
        else:
            prepared = self._prepare(request, may_write=may_write)
            if data.block is not None:
                data.block.note_run(prepared)
            run = prepared.run(context)
            if len(self._plans) == _PLANS_KEPT:
                self._plans.clear()
            self._plans[request.sql] = key, prepared
        rows: list[Row] = []
        try:
            while True:
                rows += next(run)
                if estimated_bytes(rows) > SHORT_RESULT_BYTES:
                    run.close()
                    break
        except StopIteration as stop:
            is_small = transaction.writes.size_bytes - size_bytes <= SHORT_WRITES_BYTES
            if is_small and not stop.value.notices and (data.block or not changes_catalog(transaction)):
                return WriteResult(stop.value, prepared.columns, rows)
        raise NeedsSessionError("the statement returns or writes too much")

    def _prepare(self, request: StatementRequest, *, may_write: bool) -> PreparedStatement:
        parsed = self._engine.parse(request.sql)
        if not isinstance(parsed.ast, ast.Insert | ast.Update | ast.Delete) and not (
            isinstance(parsed.ast, ast.Query) and parsed.ast.as_of is None
        ):
            raise NeedsSessionError("the statement is neither a plain query nor a change of rows")
        prepared = self._engine.prepare(parsed, self.transaction, request.parameters, request.parameter_types)
        if prepared.uses_routines:
            raise NeedsSessionError("the statement runs functions or triggers")
        if not (may_write or prepared.is_read_only):
            raise NeedsSessionError("the query writes or locks")
        check_columns(request.known_columns or prepared.columns, prepared.columns)
        return prepared


SharedReads: TypeAlias = dict[str, Shortcut]
"""The shortcuts of the queries that share a fresh view, by database."""
