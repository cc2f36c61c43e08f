"""Runs a short statement at once, without the means to pause or to wait, and shares the work of finding its plan.

Most statements read or write a few rows by key. Being able to pause and to wait anywhere costs them four times as much
as their rows do. If a statement turns out to need that, or anything else of its session, the attempt is undone and the
statement runs alone. So a batch never decides what a statement means.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime
from random import Random
from typing import TYPE_CHECKING, Final, NoReturn, cast
from weakref import proxy

from msgspec.structs import replace

from mynode.base.errors import MyNodeError
from mynode.base.limits import PLAN_CACHE_ENTRIES, SHORT_ROWS_BYTES, SHORT_WRITES_BYTES
from mynode.base.pausing import without_pause
from mynode.base.sql_errors import UndefinedSettingError
from mynode.mvcc.transaction import Transaction
from mynode.relation.catalog import Catalog, CatalogVersion, changes_catalog
from mynode.relation.counters import Numbers
from mynode.session.api import Completion, Row, StatementRequest, check_columns
from mynode.session.settings import IN_HOT_STANDBY, ISOLATION, READ_ONLY
from mynode.session.steps import WriteResult
from mynode.sql.engine import PreparedStatement, SqlEngine
from mynode.sql.execution.context import Execution, ExecutionContext
from mynode.sql.functions.system import SessionSettings
from mynode.sql.syntax import ast
from mynode.values.interval_texts import USUAL_STYLE, interval_style
from mynode.values.sizes import estimated_bytes
from mynode.values.styles import USUAL_STYLES, styles
from mynode.values.time_zones import session_zone
from mynode.values.types import RECORD, REGISTERED, VECTORS, SqlType

if TYPE_CHECKING:
    from mynode.session.data import SessionData


_CHANGES: Final = ast.Insert, ast.Update, ast.Delete, ast.Merge, ast.WithChanges, ast.Call


class NeedsSessionError(MyNodeError):
    """A statement can only run alone. Clients never see this error."""


def short_settings(data: SessionData, *, is_copy: bool) -> SessionSettings:
    """The settings of a short statement. It can read them, and a plain query can also set them.

    Args:
        is_copy: whether the data comes from `SessionData.of_context`, which lacks the names that have been reset.
    """
    return cast("SessionSettings", _ShortSettings(data, is_copy=is_copy))


class _ShortSettings:
    __slots__ = ("_data", "_is_copy")

    def __init__(self, data: SessionData, *, is_copy: bool) -> None:
        self._data: SessionData = proxy(data)
        self._is_copy = is_copy

    def get(self, name: str) -> str:
        if name in ("search_path", "timezone"):
            raise NeedsSessionError("a routine's SET clause may have changed this setting, but not in the session")
        if self._is_copy and name == IN_HOT_STANDBY:
            raise NeedsSessionError("the session may be on another node")
        try:
            return self._data.get(name)
        except UndefinedSettingError:
            if self._is_copy:
                raise NeedsSessionError("the session may know this setting") from None
            raise

    def set(self, name: str, text: str | None, *, local: bool, catalog: Catalog | None) -> str:
        if self._is_copy or name in (ISOLATION, READ_ONLY):
            raise NeedsSessionError("the change would be lost, or could not be undone")
        return self._data.set(name, text, local=local, catalog=catalog)

    def unlock_all(self) -> None:
        """Pools call this for each connection that they take back, and most have nothing to release."""
        if self._data.advisory.is_used:
            raise NeedsSessionError("the release could not be undone")

    def __getattr__(self, name: str) -> NoReturn:
        raise NeedsSessionError("the statement uses its session")


@dataclass(slots=True, eq=False)
class ShortPlan:
    """A statement that has been found fit for a shortcut.

    Attributes:
        key: everything on which it depends, except the catalog, its `assumptions` and its `signature`.
        catalog: the version of the catalog for which it was prepared.
        records: the keys of the definitions on which it relies.
        is_lossy: whether it is a write that returns values which a stored outcome would change.
        valid: versions of the data for which it is known to be valid, unless a transaction changes the catalog.
    """

    key: object
    prepared: PreparedStatement
    catalog: CatalogVersion
    records: tuple[bytes, ...]
    is_lossy: bool
    valid: range = range(0)


class Shared:
    """What the short statements of many sessions share.

    Attributes:
        plans: by text. Finding a plan here takes a third of the time that `SqlEngine.prepare` takes.
        reads: by database, the transaction and the time of the queries that share a fresh view. Its owner clears this
            before it waits, which releases the view.
    """

    __slots__ = ("plans", "reads")

    def __init__(self) -> None:
        self.plans: dict[str, ShortPlan] = {}
        self.reads: dict[str, tuple[Transaction, datetime]] = {}


class Shortcut:
    """Runs short statements. The arguments are those of `Session`."""

    __slots__ = ("_clock", "_engine", "_plans", "_random")

    def __init__(self, engine: SqlEngine, shared: Shared, clock: Callable[[], datetime], random: Random) -> None:
        self._engine = engine
        self._plans = shared.plans
        self._clock = clock
        self._random = random

    def generalized(self, request: StatementRequest) -> StatementRequest:
        """The request with parameters instead of its literals (`sql.syntax.similar`), if similar ones have run."""
        if request.sql in self._plans or (general := self._engine.general_of(request.sql)) is None:
            return request
        if len(request.parameters) != general.given:
            return request
        parameters, types = general.all_values(request.parameters), general.all_types(request.parameter_types)
        return replace(request, sql=general.text, parameters=parameters, parameter_types=types)

    def calls_writer(self, request: StatementRequest) -> bool:
        """Whether this query called a VOLATILE routine when it was last planned."""
        plan = self._plans.get(request.sql)
        return plan is not None and not plan.prepared.is_read_only and plan.prepared.uses_routines

    def run(
        self,
        data: SessionData,
        request: StatementRequest,
        transaction: Transaction,
        now: datetime,
        numbers: Numbers,
        *,
        may_write: bool,
        is_generalized: bool,
        may_pause: bool = False,
    ) -> WriteResult:
        """The result of a query or, if `may_write`, of a change of rows.

        Raises the statement's `SqlError`, or any other `MyNodeError` if it is not short. The caller undoes its
        writes. If it drops the result of a query, it restores `SessionData.state`, which `set_config` replaces.

        Args:
            may_pause: whether the caller runs under `paced`.
        """
        if data.advisory.is_used:
            data.advisory.check(transaction.view)
        context = ExecutionContext(
            transaction, request.parameters, now, self._random, self._clock, numbers=numbers, settings=data.for_short
        )
        variables, state = data.variables(), data.state
        try:
            if may_pause:
                result = variables.run(self._run, data, request, context, may_write, is_generalized)
            else:
                result = variables.run(without_pause, self._run, data, request, context, may_write, is_generalized)
        except BaseException:
            data.state = state
            raise
        if data.state is not state and (may_write or may_pause or self._plans[request.sql].prepared.uses_routines):
            data.state = state
            raise NeedsSessionError("only a plain query can change the settings")
        return result

    def _run(
        self,
        data: SessionData,
        request: StatementRequest,
        context: ExecutionContext,
        may_write: bool,
        is_generalized: bool,
    ) -> WriteResult:
        transaction, block = context.transaction, data.block
        if transaction.rights is not None:
            raise NeedsSessionError("shared plans know only the rights of their own catalog")
        writes, key = transaction.writes, (data.meaning, transaction.database)
        plan = self._plans.get(request.sql)
        if plan is None or plan.key != key or not plan.prepared.accepts(request.parameters, request.parameter_types):
            plan = self._prepare(request, transaction, key)
        elif transaction.version not in plan.valid or (block is not None and changes_catalog(transaction)):
            is_same = plan.catalog == self._engine.catalog(transaction).version
            if not (is_same and plan.prepared.assumptions.still_hold(transaction)):
                plan = self._prepare(request, transaction, key)
            elif not changes_catalog(transaction):
                plan.valid = range(plan.catalog, max(plan.valid.stop, transaction.version + 1))
        prepared = plan.prepared
        if (known := request.known_columns) and known is not prepared.columns:
            check_columns(known, prepared.columns)
        most_bytes = writes.size_bytes + SHORT_WRITES_BYTES if may_write else 0
        # Without a read set, a transaction refuses the writes of routines.
        is_allowed = may_write or (prepared.is_read_only if transaction.record_reads else prepared.may_only_read)
        if not is_allowed or (is_generalized and prepared.needs_literals):
            raise NeedsSessionError("the query writes or locks, or needs a plan for its literals")
        if block is not None:
            context.deferral = block.deferral
            if block.note_run(prepared) or (not may_write and block.may_meet_lock(prepared)):
                raise NeedsSessionError("the query may have to wait for LOCK TABLE")
        elif may_write and plan.is_lossy:
            raise NeedsSessionError("a batch answers with the stored outcome")
        if transaction.record_reads:
            transaction.rely_on(plan.records)
        context.attempt = "write" if may_write else "query"
        rows: list[Row] = []
        completion = _collect(prepared.run_again(context), rows)
        for check in prepared.literal_checks(completion.rows_affected > 0) if is_generalized else ():
            check(context.parameters)
        if may_write and (writes.size_bytes > most_bytes or (not block and changes_catalog(transaction))):
            raise NeedsSessionError("the statement writes too much")
        return WriteResult(completion, prepared.columns, rows)

    def _prepare(self, request: StatementRequest, transaction: Transaction, key: object) -> ShortPlan:
        parsed = self._engine.parse(request.sql)
        if not isinstance(parsed.ast, _CHANGES) and not (
            isinstance(parsed.ast, ast.Query) and parsed.ast.as_of is None
        ):
            raise NeedsSessionError("the statement is neither a plain query nor a change of rows")
        prepared = self._engine.prepare(parsed, transaction, request.parameters, request.parameter_types)
        if len(self._plans) >= PLAN_CACHE_ENTRIES and request.sql not in self._plans:
            del self._plans[next(iter(self._plans))]
        version, records = self._engine.catalog(transaction).version, prepared.records(transaction.database)
        returned = () if prepared.is_read_only else prepared.column_types
        is_lossy = any(each in VECTORS or _is_lossy(part) for each in returned for part in each.parts())
        plan = self._plans[request.sql] = ShortPlan(key, prepared, version, records, is_lossy)
        return plan


def _collect(run: Execution, rows: list[Row]) -> Completion:
    """Add the statement's rows to the list. Catching an exception takes longer in a long function."""
    rows_bytes = 0
    try:
        while rows_bytes <= SHORT_ROWS_BYTES:
            rows += (batch := next(run))
            rows_bytes += estimated_bytes(batch)
    except StopIteration as stop:
        completion: Completion = stop.value
        return completion
    run.close()
    raise NeedsSessionError("the statement returns too much")


def _is_lossy(type_: SqlType) -> bool:
    """An outcome has only the name of a value such as a `regclass`, and only the text of a row, in the usual styles."""
    if type_.fields:
        return (session_zone(), interval_style(), styles()) != (UTC, USUAL_STYLE, USUAL_STYLES)
    return type_ is RECORD or type_ in REGISTERED
