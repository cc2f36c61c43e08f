"""One SQL session. It takes statements, yields effects (`session.effects`) and gets their answers.

This is a sans-I/O state machine: when it needs a view of the data or wants to propose an entry, it yields an effect,
and its driver sends the answer (`actors.sql_session`). `Session._run` is the one place that chooses the steps.

`session.autocommit` explains how statements outside a transaction run, and why they are strictly serializable.
`session.explicit` explains transactions from BEGIN to COMMIT.
"""

from __future__ import annotations

from collections.abc import Callable
from contextvars import Context
from dataclasses import replace
from datetime import datetime
from math import inf
from random import Random
from typing import Final

from mynode.base.errors import MyNodeError, OutcomeUnknownError, SnapshotTooOldError
from mynode.base.ids import SessionId
from mynode.base.limits import LONG_BYTES
from mynode.base.pausing import Work
from mynode.base.sql_errors import (
    ActiveTransactionError,
    AdvisoryLocksLostError,
    FeatureNotSupportedError,
    IdleInTransactionTimeoutError,
    NoActiveTransactionError,
)
from mynode.mvcc.view import ReadView
from mynode.relation.names import use_search_path
from mynode.relation.roles import SUPERUSER
from mynode.session.api import Completion, Portal, StatementRequest, TransactionStatus
from mynode.session.arrival import arrive
from mynode.session.autocommit import Autocommit
from mynode.session.data import SessionRegistry
from mynode.session.effects import SNAPSHOT, Limit, OpenFreshView
from mynode.session.explicit import ExplicitTransactions
from mynode.session.plans import CHANGES, Plans
from mynode.session.roaming import Roaming
from mynode.session.runner import Runner, as_of
from mynode.session.settings import DATABASE
from mynode.session.state_control import StateControl
from mynode.session.steps import Steps, WriteResult, open_view
from mynode.session.tickets import Ticket
from mynode.session.tracing import COLUMNS, Point, Trace, collect
from mynode.session.transaction_block import TransactionBlock
from mynode.session.vacuum import SKIPPED, checked_vacuum
from mynode.sql.engine.engine import ParsedStatement, SqlEngine
from mynode.sql.syntax import ast
from mynode.sql.syntax.parsed import may_create_temporary
from mynode.transactions.coordinator import Level
lazy from mynode.session.cursor_control import CursorControl

_OF_ROWS: Final = frozenset((ast.Query, *CHANGES))
_CREATE_NOTHING: Final = _OF_ROWS | {ast.Begin, ast.Commit}
_SNAPSHOT_OR_LEADERS: Final = OpenFreshView(since_arrival=True, takes_leaders_view=True)
_FAILED: Final = TransactionStatus.FAILED


def _is_for_portal(parsed: ParsedStatement, portal: Portal, block: TransactionBlock | None) -> bool:
    is_query = block is not None and isinstance(parsed.ast, ast.Query)
    return is_query or portal.goes_on or portal.only_opens


class Session:
    """A client's SQL session. It is synchronous, and uses no I/O, clock or global random numbers.

    Args:
        session_id: identifies the session in all messages and in the outcome table.
        engine: the node's SQL engine, with its caches.
        now: the wall clock, for `now()`. It is read once for each statement, before anything is proposed.
        random: for `random()` and generated keys, likewise.
        registry: the registry of all sessions of the node.
        user, user_id: the authenticated user.
        ticket: given if the session roams.

    Invariants: one statement runs at a time. Each statement has exactly one final reply. After an error in a
    transaction, no statement runs until ROLLBACK.
    """

    def __init__(
        self,
        session_id: SessionId,
        *,
        engine: SqlEngine,
        now: Callable[[], datetime],
        random: Random,
        registry: SessionRegistry,
        user: str = SUPERUSER,
        user_id: int | None = None,
        ticket: Ticket | None = None,
    ) -> None:
        self._engine = engine
        self._random = random
        self._registry = registry
        self.data = registry.new(user, user_id, None if ticket is None else Roaming(ticket, registry.seal, now, random))
        self._plans = Plans(engine, registry.plans)
        runner = Runner(session_id, engine=engine, plans=self._plans, now=now, random=random, data=self.data)
        self._runner = runner
        self._autocommit = Autocommit(runner, random)
        self._explicit = ExplicitTransactions(runner, engine)
        self.data.locks.session = session_id
        self._variables = Context()
        self._state_control = StateControl(runner, self._autocommit, engine)

    def end(self) -> None:
        """Call this after the last statement. It releases the view and the locks."""
        self.data.block = None
        self.data.end()

    @property
    def transaction_status(self) -> TransactionStatus:
        """Whether the session is in a transaction, and whether that transaction has failed."""
        return self.data.transaction_status

    @property
    def can_time_out(self) -> bool:
        """Whether there is a transaction that `time_out_transaction` would end."""
        block = self.data.block
        return block is not None and block.can_time_out

    def idle_timeout_s(self, default_s: float) -> float:
        """How long the client can leave its transaction idle. If the session has no such setting, `default_s` applies
        to transactions that have written something.

        A transaction that has only read can stay: it costs little more than its view, and it can release that.
        """
        block = self.data.block
        if block is None or not block.can_time_out:
            return inf
        own_ms = self.data.state.settings.effective.idle_timeout_ms
        if own_ms:
            return own_ms / 1000
        return default_s if default_s < inf and block.transaction is not None and block.transaction.writes else inf

    def time_out_transaction(self) -> None:
        """End a transaction that was idle for too long. Call this between two statements."""
        self.end_transaction(
            IdleInTransactionTimeoutError(
                "the transaction was rolled back: it was idle for too long", hint="ROLLBACK, then begin it again."
            )
        )

    def end_transaction(self, why: MyNodeError) -> None:
        """Roll the transaction back and close all cursors.

        The next statement fails with `why`. Call this between two statements.
        """
        self.data.end_transaction(why)

    @property
    def held_bytes(self) -> int:
        """See `SessionData.held_bytes`."""
        return self.data.held_bytes

    @property
    def is_holding(self) -> bool:
        """Whether there is a transaction or a cursor that `end_transaction` would end."""
        return self.data.block is not None or bool(self.data.cursors.by_name)

    @property
    def holds_view(self) -> bool:
        """Whether the session's transaction has a view of the data."""
        block = self.data.block
        return block is not None and block.holds_view

    def let_go_of_view(self) -> None:
        """See `SessionData.let_go_of_view`."""
        self.data.let_go_of_view()

    def observed(self, elapsed_s: Callable[[], float], cancel: Callable[[], None]) -> None:
        """Register the actor's callbacks, which return the age of the running statement and cancel it."""
        self.data.backend.elapsed_s, self.data.backend.cancel = elapsed_s, cancel

    def count_calls(self, further: int) -> None:
        """The statement that has ended stood for so many others, whose time counts for it."""
        self._registry.statistics.counts_of(self.data.backend.sql).totals_for(self.data.run_by).calls += further

    def explained(self, view: ReadView) -> tuple[str, list[str]]:
        """The last statement, with parameters instead of literals, and its plan if it can still be planned."""
        text, data = self._registry.statistics.counts_of(self.data.backend.sql).text, self.data
        try:
            return text, data.variables().copy().run(self._runner.explained, text, view)
        except MyNodeError:
            return text, []

    def execute(self, request: StatementRequest) -> Work:
        """Begin a statement. An error that the driver throws into a step becomes the statement's final reply.

        Before the first step, the session already follows the client's request: see `SessionData.follow`. Most
        statements are known, and begin on a fresh view. They ask for it before they do anything else.
        """
        data = self.data
        data.backend.sql, data.locks.sequence = request.sql[:LONG_BYTES], request.sequence
        if request.transaction is not None:
            data.follow(request.transaction)
        if request.state is not None:
            try:
                data.restore(request.state)
            except MyNodeError as error:
                return Work(self._refused_steps(request, error), data.adopt().copy())
        if data.state is not data.adopted:
            self._variables = data.adopt()
        if data.state.settings.effective.is_tracing:
            return Work(self._traced_steps(request), self._variables.copy())
        if data.needs_defaults or request.move or request.declared is not None or request.portal:
            return Work(self._steps(request), self._variables.copy())
        if (parsed := self._engine.recall(request.sql)) is None or type(parsed.ast) not in _OF_ROWS:
            is_brief = parsed is not None and type(parsed.ast) is ast.Begin
            return Work(self._steps(request, parsed), self._variables.copy(), is_brief)
        if (block := data.block) is None:
            waits = parsed.is_read_only and not self._runner.submission.is_unsure
        else:
            waits = block.needs_snapshot and block.status is not _FAILED
        return Work(self._steps(request, parsed, waits), self._variables.copy(), waits)

    def _refused_steps(self, request: StatementRequest, error: MyNodeError) -> Steps[None]:
        yield self._runner.refusal(request, error)

    def _traced_steps(self, request: StatementRequest) -> Steps[None]:
        data = self.data
        trace = data.tracing = Trace(self._runner.now, self._random)
        try:
            yield from trace.follow(self._steps(request))
            if data.tracing is not None:
                data.trace = trace
                self._registry.traced(trace, request.sql)
        finally:
            data.tracing = None

    def _steps(
        self, request: StatementRequest, parsed: ParsedStatement | None = None, waits_first: bool = False
    ) -> Steps[None]:
        """All steps of the statement. An error becomes its final reply.

        Args:
            parsed: given if the request only runs a known statement, and the session has entered its database.
            waits_first: whether that is a query or a change of rows which begins on a fresh view.
        """
        data, runner = self.data, self._runner
        block, data.settled = data.block, data.state.settings
        was_in_block = block is not None
        try:
            if data.roaming is not None and request.move is None:
                data.roaming.begin(request, block)
                if block is not None and block.status is _FAILED:
                    data.roaming.after_failure(data)
            if parsed is None and (parsed := (yield from self._parse(request))) is None:
                return
            if data.advisory.is_arriving and request.draws is None:
                data.advisory.go_on()
            if not waits_first:
                if type(parsed.control) is ast.Execute:
                    request, parsed = yield from runner.called(request, parsed.control, self._explicit.locked)
                block = None  # It may end, and must not keep its view then.
                yield from self._run(request, parsed)
            elif block is None:
                yield from self._autocommit.read(request, parsed, (yield SNAPSHOT))
            elif parsed.is_read_only or not self._needs_no_round(request, parsed, block):
                yield from self._explicit.run(request, parsed, block, (yield SNAPSHOT))
            else:
                yield from self._explicit.run(request, parsed, block, (yield _SNAPSHOT_OR_LEADERS))
        except BaseException as error:
            block = data.block
            if block is not None:
                block.fail()
            elif not was_in_block:
                data.undo_settings()
            if not isinstance(error, MyNodeError):
                raise
            error.__traceback__ = None  # The frames would hold the view and rows while the reply waits for the client.
            if isinstance(error, SnapshotTooOldError) and block is not None:
                block.time_out(error)
            if runner.is_unsure(request) and not isinstance(error, OutcomeUnknownError):
                message = f"the statement was not confirmed and may still be applied: {error.message}"
                error = OutcomeUnknownError(message, hint="Check whether it took effect before you run it again.")
            if error.sqlstate == AdvisoryLocksLostError.sqlstate:
                data.advisory.note_told()
            may_repeat = (
                request.is_retry or not was_in_block
            )  # In a block, only the question about a COMMIT is a retry.
            yield runner.error(request, error, retryable=error.retryable and may_repeat)

    def _needs_no_round(self, request: StatementRequest, parsed: ParsedStatement, block: TransactionBlock) -> bool:
        """Whether the write may begin on the leader's own view; see `transactions.unconfirmed`."""
        data, runner = self.data, self._runner
        if request.more or request.draws is not None or data.advisory.is_used or block.deferral.is_copying:
            return False
        is_by_key = self._plans.writes_by_key(parsed, data.meaning())
        return is_by_key and runner.level_of(block.isolation) is Level.READ_COMMITTED and runner.knows_rights

    def _parse(self, request: StatementRequest) -> Steps[ParsedStatement | None]:
        """The statement to run. None if the request only moves the session or asks for a description, and is done."""
        data = self.data
        if request.move is not None:
            yield from arrive(self._runner, self._engine, request, request.move)
            return None
        if data.needs_defaults and data.block is None and not self._sets_database(request):
            yield from self._enter()
        try:
            parsed = self._engine.parse(request.sql)
        except FeatureNotSupportedError:
            data.check_usable()  # The syntax is valid, so a failed transaction is the first thing to report.
            raise
        if data.tracing is not None:
            data.tracing.mark(Point.PARSED)
        if request.declared is not None:
            yield from self._runner.describe(request, parsed, request.declared)
            return None
        return parsed

    def _enter(self) -> Steps[None]:
        """Enter the database, and let the statement run with the stored defaults."""
        data = self.data
        self._runner.enter((yield from open_view(SNAPSHOT)), data.database)
        data.variables()
        data.set_variables()
        if data.limit_ms != data.timeout_ms:
            data.limit_ms = data.timeout_ms
            yield Limit()

    def _sets_database(self, request: StatementRequest) -> bool:
        """Such a statement needs no access to the database that the session leaves."""
        if self._registry.statistics.counts_of(request.sql).word not in ("set", "reset"):
            return False
        control = self._engine.parse(request.sql).control
        return isinstance(control, ast.SetVariable) and control.name == DATABASE

    def _run(self, request: StatementRequest, parsed: ParsedStatement) -> Steps[None]:
        """Choose the steps of a statement, by its kind and by the state of the session."""
        data, tree = self.data, parsed.ast
        block, portal = data.block, request.portal
        if type(tree) not in _CREATE_NOTHING and data.temporary is None and may_create_temporary(tree):
            data.begin_temporary(self._random)
            use_search_path(data.search_path)
        if (control := parsed.control) is not None:
            if block is not None and isinstance(tree, (ast.RenameDatabase, ast.AlterDatabase)):
                return self._explicit.run(request, parsed, block)
            return self._control(request, parsed, control)
        if portal is not None and _is_for_portal(parsed, portal, block):
            return CursorControl(self._runner, self._engine).portal(request, parsed, portal)
        if type(tree) is ast.Maintain and tree.is_full:
            return self._vacuum_full(request, parsed)
        if block is not None:
            return self._explicit.run(request, parsed, block)
        return self._by_itself(request, parsed)

    def _by_itself(self, request: StatementRequest, parsed: ParsedStatement) -> Steps[None]:
        """The steps of a statement that is a transaction of its own."""
        autocommit = self._autocommit
        if parsed.is_read_only and not self._runner.is_unsure(request):
            return autocommit.read(request, parsed)
        match tree := parsed.ast:
            case ast.Insert() | ast.Update() | ast.Delete() | ast.Merge() | ast.WithChanges() | ast.Call():
                return autocommit.change(request, parsed)
            case ast.Do():
                return autocommit.call(request, parsed)
            case ast.SubscriptionStatement() | ast.DropObjects("DROP SUBSCRIPTION"):
                return autocommit.subscribe(request, parsed)
            case ast.LockTable() if tree.mode != "ACCESS SHARE":
                raise NoActiveTransactionError("LOCK TABLE can only be used in transaction blocks")
            case _ if self._runner.is_unsure(request):  # A query's function may have written in a batch.
                return autocommit.write(request, parsed)
            case _ if as_of(parsed) is not None:
                return autocommit.read(request, parsed)
            case ast.Query() | ast.Maintain() if self.data.state.settings.effective.is_read_only:
                # `nextval` refuses to run there, and ANALYZE warns.
                return (autocommit.write if request.is_retry else autocommit.read)(request, parsed)
            case _:
                return autocommit.write(request, parsed)

    def _control(
        self, request: StatementRequest, parsed: ParsedStatement, control: ast.TransactionControl | ast.SessionControl
    ) -> Steps[None]:
        """The steps of a statement that has no plan, because it is about the transaction or the session."""
        if isinstance(control, ast.TransactionControl):
            return self._explicit.control(request, control)
        if isinstance(control, ast.ExplainTrace):
            return self._explain_trace(request, control)
        if isinstance(control, ast.CursorControl):
            return CursorControl(self._runner, self._engine).run(request, parsed, control)
        return self._state_control.run(request, parsed, control)

    def _vacuum_full(self, request: StatementRequest, parsed: ParsedStatement) -> Steps[None]:
        if self.data.block is not None:
            raise ActiveTransactionError("VACUUM FULL cannot run inside a transaction block")
        if (vacuum := (yield from checked_vacuum(self._runner, self._engine, parsed))) is None:
            yield self._runner.done(request, SKIPPED, request.floor)
            return
        self._registry.backends.host.vacuum(vacuum)
        yield from (self._autocommit.read if parsed.is_read_only else self._autocommit.write)(request, parsed)

    def _explain_trace(self, request: StatementRequest, control: ast.ExplainTrace) -> Steps[None]:
        """Run the statement, and reply with its trace instead of its result."""
        trace = self.data.tracing = Trace(self._runner.now, self._random)
        try:
            traced, parsed = replace(request, sql=control.text), self._engine.parse(control.text)
            if type(parsed.control) is ast.Execute:
                traced, parsed = yield from self._runner.called(traced, parsed.control, self._explicit.locked)
            yield from trace.follow(self._run(traced, parsed), replies=False)
        finally:
            self.data.tracing = None
        self._registry.traced(trace, control.text)
        try:
            rows = yield from collect(trace)
        except MyNodeError:
            if self._runner.committed != request.sequence:
                raise
            rows = []  # An error would say that the statement was not executed.
        yield self._runner.done(request, WriteResult(Completion("EXPLAIN", -1), COLUMNS, rows), request.floor)
