"""A shortcut for short statements: they run at once, without effects, and share the work of finding their plan.

Most statements read or write a few rows by key. Being able to wait, pause, retry and report errors costs them four
times as much as their rows do. The shortcut can do none of this. If a statement needs it, the attempt is undone, and
the statement takes the usual way through its session. So the shortcut never decides what a statement means.

`actors.session_door` shows which statements try it, and where they run.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime
from random import Random
from typing import Final, Literal, NoReturn, TypeAlias, cast

from mynode.base.errors import MyNodeError
from mynode.base.limits import LANE_BATCH_BYTES, SHORT_RESULT_BYTES, SHORT_TRANSACTION_BYTES, SHORT_TRANSACTION_READS
from mynode.base.pausing import without_pause
from mynode.mvcc.transaction import Transaction
from mynode.relation.catalog import changes_catalog
from mynode.relation.counters import Numbers, NumbersNeeded
from mynode.session.api import Row, StatementRequest, check_columns
from mynode.session.standing import Standing
from mynode.session.steps import WriteResult
from mynode.sql.engine import PreparedStatement, SqlEngine
from mynode.sql.execution.context import ExecutionContext
from mynode.sql.functions.system import SessionSettings
from mynode.sql.syntax import ast
from mynode.values.sizes import estimated_bytes
from mynode.values.types import python_types

Way: TypeAlias = Literal["at once", "autocommit", "open", "commit"]


def _spellings(*statements: str) -> frozenset[str]:
    return frozenset(text + end for each in statements for text in (each, each.lower()) for end in ("", ";"))


BEGINS: Final = _spellings("BEGIN", "BEGIN TRANSACTION", "START TRANSACTION", "BEGIN ISOLATION LEVEL SERIALIZABLE")
COMMITS: Final = _spellings("COMMIT", "END")
"""What drivers send. Other spellings take the usual way."""
_PLANS_KEPT: Final = 16


def is_small(transaction: Transaction) -> bool:
    """Whether it may share an entry with other transactions.

    It must not delete: tombstones stay for a number of entries, so sharing would multiply them.
    """
    writes = transaction.writes
    return (
        writes.size_bytes <= SHORT_TRANSACTION_BYTES
        and len(transaction.reads) <= SHORT_TRANSACTION_READS
        and None not in writes.values.values()
        and not changes_catalog(transaction)
    )


class NeedsSessionError(MyNodeError):
    """A statement can run only in its own session. Clients never see this error."""


class _NoSettings:
    def __getattr__(self, name: str) -> NoReturn:
        raise NeedsSessionError("the statement uses the settings of its session")


NO_SETTINGS: Final = cast("SessionSettings", _NoSettings())
"""The settings of a statement that runs outside its session."""


class Shortcut:
    """Runs short statements in one transaction, whose view must not change meanwhile.

    Invariant: an attempt that fails leaves nothing behind, except in the read set.
    """

    def __init__(
        self, engine: SqlEngine, transaction: Transaction, now: datetime, clock: Callable[[], datetime], random: Random
    ) -> None:
        self.transaction = transaction
        self._engine = engine
        self._surroundings = now, random, clock
        self._no_numbers = Numbers(engine.numbers)
        self._most_bytes = transaction.writes.size_bytes + LANE_BATCH_BYTES
        self._plans: dict[str, tuple[object, PreparedStatement]] = {}
        """The plans that have run here, by text, each after everything on which it depends except the catalog."""

    def read(self, standing: Standing, request: StatementRequest) -> WriteResult | None:
        """The result of a query; None if it must take the usual way."""
        try:
            return standing.variables().run(without_pause, self._run, standing, request, self._no_numbers)
        except MyNodeError:
            return None

    def write(self, standing: Standing, request: StatementRequest) -> WriteResult | None:
        """The same for an INSERT, UPDATE or DELETE."""
        writes, numbers = self.transaction.writes, Numbers(self._engine.numbers, standing.last_numbers.copy())
        savepoint = writes.savepoint()
        result: WriteResult | None = None
        try:
            result = standing.variables().run(without_pause, self._run, standing, request, numbers)
            standing.last_numbers = numbers.last
        except (MyNodeError, NumbersNeeded):
            return None
        finally:
            if result is None:
                writes.rollback_to(savepoint)
                numbers.give_back()
            writes.release(savepoint)
        return result

    def _run(self, standing: Standing, request: StatementRequest, numbers: Numbers) -> WriteResult:
        now, random, clock = self._surroundings
        context = ExecutionContext(
            self.transaction, request.parameters, now, random, clock, numbers=numbers, settings=NO_SETTINGS
        )
        if standing.block is not None:
            context.deferral = standing.block.deferral
        types = python_types(request.parameters)
        key = (types, request.parameter_types, request.known_columns, standing.meaning)
        known = self._plans.get(request.sql)
        if known is not None and known[0] == key and not changes_catalog(self.transaction):  # as `setval` does
            prepared = known[1]
            run = prepared.run_again(context)
        else:
            prepared = self._prepare(request, may_write=numbers is not self._no_numbers)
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
            if not stop.value.notices and self.transaction.writes.size_bytes <= self._most_bytes:
                return WriteResult(stop.value, prepared.columns, rows)
        raise NeedsSessionError("the statement returns or writes too much")

    def _prepare(self, request: StatementRequest, *, may_write: bool) -> PreparedStatement:
        parsed = self._engine.parse(request.sql)
        match parsed.ast:
            case ast.Query(as_of=None, locking=()) if parsed.is_read_only and not may_write:
                pass
            case ast.Insert() | ast.Update() | ast.Delete() if may_write:
                pass
            case _:
                raise NeedsSessionError("the statement is neither a plain query nor a change of rows")
        prepared = self._engine.prepare(parsed, self.transaction, request.parameters, request.parameter_types)
        if prepared.uses_routines:
            raise NeedsSessionError("the statement runs functions or triggers")
        check_columns(request.known_columns or prepared.columns, prepared.columns)
        return prepared
