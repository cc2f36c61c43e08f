"""One SQL session. It takes statements, yields effects (`session.effects`) and gets their answers.

This is a sans-I/O state machine: when it needs a view of the data or wants to propose an entry, it yields an effect,
and its driver (`actors.sql_session`) sends the answer. `session.autocommit` explains how statements outside a
transaction run, and why they are strictly serializable. `session.explicit` explains transactions from BEGIN to COMMIT.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace
from datetime import datetime
from math import inf
from random import Random
from typing import Final

from mynode.base.errors import MyNodeError, OutcomeUnknownError, SnapshotTooOldError
from mynode.base.ids import SessionId
from mynode.base.limits import LONG_BYTES, SHORT_QUERY_CHARS, SHORT_STATEMENT_CHARS
from mynode.base.progress import report_to
from mynode.base.sql_errors import ActiveTransactionError, AdvisoryLocksLostError, IdleInTransactionTimeoutError
from mynode.mvcc.view import ReadView
from mynode.relation.names import TEMPORARY, use_search_path
from mynode.relation.roles import SUPERUSER, use_identity
from mynode.session import cursor_control
from mynode.session.api import Completion, StatementReply, StatementRequest, TransactionStatus
from mynode.session.autocommit import Autocommit
from mynode.session.data import SessionRegistry
from mynode.session.effects import Limit, OpenFreshView
from mynode.session.explicit import ExplicitTransactions
from mynode.session.runner import Runner, as_of
from mynode.session.settings import DATABASE
from mynode.session.short_statements import SHORT_WORDS, ShortStatements, ShortSteps
from mynode.session.state_control import StateControl
from mynode.session.statistics import StatementCounts
from mynode.session.steps import Steps, WriteResult, open_view
from mynode.session.tracing import COLUMNS, Point, Trace, collect
from mynode.session.vacuum import SKIPPED, checked_vacuum
from mynode.sql.engine import ParsedStatement, SqlEngine
from mynode.sql.syntax import ast

_OPEN: Final = TransactionStatus.OPEN
_CREATED: Final[Mapping[type, str]] = {
    ast.CreateTable: "table",
    ast.CreateTableAs: "table",
    ast.CreateView: "view",
    ast.CreateSequence: "sequence",
}
"""The statements that can create something temporary, and the attribute with its name."""


def _creates_temporary(statement: ast.Statement) -> bool:
    if isinstance(statement, ast.RoutineStatement):
        return TEMPORARY in statement.text.lower()
    attribute = _CREATED.get(type(statement))
    return attribute is not None and getattr(statement, attribute).schema == TEMPORARY


class Session:
    """A client's SQL session. It is synchronous, and uses no I/O, clock or global random numbers.

    Args:
        session_id: identifies the session in all messages and in the outcome table.
        engine: the node's SQL engine, with its caches.
        now: the wall clock, for `now()`. It is read once for each statement, before anything is proposed.
        random: for `random()` and generated keys, likewise.
        registry: the registry of all sessions of the node.
        user, user_id: the authenticated user.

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
    ) -> None:
        self._engine = engine
        self._random = random
        self._registry = registry
        self.data = registry.new(user, user_id)
        runner = Runner(session_id, engine=engine, now=now, random=random, data=self.data)
        self._runner = runner
        self._autocommit = Autocommit(runner, random)
        self._explicit = ExplicitTransactions(runner, engine)
        self._short = ShortStatements(runner, self._explicit, self._run, engine, registry.shared, random)
        self.data.locks.session = session_id
        self._state_control = StateControl(runner, self._autocommit, engine)

    def end(self) -> None:
        """Call this after the last statement. It releases the view and the locks."""
        self.data.block = None
        self.data.end()
        del self._short  # It refers back to this session.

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

    def began(self, request: StatementRequest) -> None:
        """Show the statement to other sessions."""
        backend, locks = self.data.backend, self.data.locks
        locks.sequence, locks.timeout_ms = request.sequence, self.data.state.settings.effective.lock_timeout_ms
        backend.sql, backend.is_running = request.sql[:LONG_BYTES], True

    def ended(self, seconds: float, rows: int, sqlstate: str | None, counts: StatementCounts | None = None) -> None:
        """Count the statement that has begun. `sqlstate` is its error code, if it failed."""
        backend, statistics = self.data.backend, self._registry.statistics
        backend.is_running, backend.took_s, backend.progress = False, seconds, None
        statistics.add(counts or statistics.counts_of(backend.sql), self.data.run_by, seconds, rows, sqlstate)

    def described(self, seconds: float) -> None:
        """Like `ended`, for a statement that was only described. That is not a call."""
        backend = self.data.backend
        backend.is_running, backend.took_s = False, seconds

    def count_calls(self, further: int) -> None:
        """The statement that has ended stood for so many others."""
        self._registry.statistics.counts_of(self.data.backend.sql).add_untimed(self.data.run_by, further, 0)

    def explained(self, view: ReadView) -> tuple[str, list[str]]:
        """The last statement, with parameters instead of literals, and its plan if it can still be planned."""
        text, data = self._registry.statistics.counts_of(self.data.backend.sql).text, self.data
        try:
            use_identity(data.identity)
            use_search_path(data.search_path)
            return text, self._runner.explained(text, view)
        except MyNodeError:
            return text, []

    def execute(self, request: StatementRequest) -> Steps[None]:
        """The steps of one statement. An error that the driver throws into a step becomes the statement's final reply.

        Before the first step, the session already follows the client's request: see `SessionData.follow`.
        """
        self.data.follow(request.transaction)
        self.began(request)
        if request.state is not None:
            try:
                self.data.restore(request.state)
            except MyNodeError as error:
                return self._refused_steps(request, error)
        return self._traced_steps(request) if self.data.is_tracing else self._steps(request)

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

    def _steps(self, request: StatementRequest) -> Steps[None]:
        data = self.data
        was_in_block = data.block is not None
        data.settled = data.state.settings
        try:
            if data.needs_defaults and data.block is None and not self._sets_database(request):
                self._runner.enter((yield from open_view(OpenFreshView())), data.database)
            data.set_variables()
            report_to(data.backend.note_progress)
            if (timeout_ms := data.timeout_ms) is not None:
                yield Limit(timeout_ms)
            parsed = self._engine.parse(request.sql)
            if data.tracing is not None:
                data.tracing.mark(Point.PARSED)
            if isinstance(parsed.control, ast.Execute) and request.declared is None:
                request, parsed = yield from self._runner.called(request, parsed.control, self._explicit.locked)
            if data.temporary is None and _creates_temporary(parsed.ast):
                data.begin_temporary(self._random)
                use_search_path(data.search_path)
            if request.declared is None:
                yield from self._run(request, parsed)
            else:
                yield from self._runner.describe(request, parsed, request.declared)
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
            if self._runner.is_unsure(request) and not isinstance(error, OutcomeUnknownError):
                message = f"the statement was not confirmed and may still be applied: {error.message}"
                error = OutcomeUnknownError(message, hint="Check whether it took effect before you run it again.")
            if error.sqlstate == AdvisoryLocksLostError.sqlstate:
                data.advisory.note_told()
            may_repeat = (
                request.is_retry or not was_in_block
            )  # In a block, only the question about a COMMIT is a retry.
            yield self._runner.error(request, error, retryable=error.retryable and may_repeat)

    def _sets_database(self, request: StatementRequest) -> bool:
        """Such a statement needs no access to the database that the session leaves."""
        if self._registry.statistics.counts_of(request.sql).word not in ("set", "reset"):
            return False
        control = self._engine.parse(request.sql).control
        return isinstance(control, ast.SetVariable) and control.name == DATABASE

    def _run(self, request: StatementRequest, parsed: ParsedStatement) -> Steps[None]:
        """Hand the statement to the part of the session that runs statements of its kind."""
        control, data = parsed.control, self.data
        block = data.block
        if (portal := request.portal) is not None and control is None:
            is_query = block is not None and isinstance(parsed.ast, ast.Query)
            if is_query or portal.goes_on or portal.only_opens:
                return cursor_control.CursorControl(self._runner, self._engine).portal(request, parsed, portal)
        if control is not None:
            if isinstance(control, ast.TransactionControl):
                return self._explicit.control(request, control)
            if isinstance(control, ast.ExplainTrace):
                return self._explain_trace(request, control)
            if isinstance(control, ast.CursorControl):
                return cursor_control.CursorControl(self._runner, self._engine).run(request, parsed, control)
            return self._state_control.run(request, parsed, control)
        if isinstance(parsed.ast, ast.Maintain) and parsed.ast.is_full:
            return self._vacuum_full(request, parsed)
        if block is not None:
            return self._explicit.run(request, parsed, block)
        if isinstance(parsed.ast, ast.LockTable) and parsed.ast.mode != "ACCESS SHARE":
            data.block_for("LOCK TABLE")
        if isinstance(parsed.ast, (ast.Call, ast.RoutineStatement)):
            return self._autocommit.call(request, parsed)
        if self._runner.is_unsure(request):  # A query's function may have written in a batch, whatever it does now.
            return self._autocommit.write(request, parsed)
        if parsed.is_read_only or as_of(parsed) is not None:
            return self._autocommit.read(request, parsed)
        may_only_read = isinstance(parsed.ast, (ast.Query, ast.Maintain)) and not request.is_retry
        if may_only_read and data.state.settings.effective.is_read_only:
            return self._autocommit.read(request, parsed)  # `nextval` refuses to run there, and ANALYZE warns.
        return self._autocommit.write(request, parsed)

    def _vacuum_full(self, request: StatementRequest, parsed: ParsedStatement) -> Steps[None]:
        if self.data.block is not None:
            raise ActiveTransactionError("VACUUM FULL cannot run inside a transaction block")
        if (errand := (yield from checked_vacuum(self._runner, self._engine, parsed))) is None:
            yield self._runner.done(request, SKIPPED, request.floor)
            return
        self._registry.backends.host.vacuum(errand)
        yield from (self._autocommit.read if parsed.is_read_only else self._autocommit.write)(request, parsed)

    def _explain_trace(self, request: StatementRequest, control: ast.ExplainTrace) -> Steps[None]:
        """Run the statement, and reply with its trace instead of its result."""
        trace = self.data.tracing = Trace(self._runner.now, self._random)
        try:
            steps = self._run(replace(request, sql=control.text), self._engine.parse(control.text))
            yield from trace.follow(steps, replies=False)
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

    # --- in a batch: see `session.short` ------------------------------------------------------------------------------

    def if_short(self, request: StatementRequest) -> StatementCounts | None:
        """The statement's counts, if it should be tried in a batch. Never in a failed or lost transaction."""
        data, sql = self.data, request.sql
        if request.is_retry or request.more or not request.timeout_ms:
            return None
        if request.portal is not None and (request.portal.name or request.portal.goes_on or request.portal.only_opens):
            return None
        if request.state is not None or data.state.settings.effective.is_tracing:
            return None
        block = data.block
        if request.transaction not in (None, block.number if block else 0) or (block and block.status is not _OPEN):
            return None
        if block is not None and block.deferral.is_copying:
            return None
        counts = self._registry.statistics.known(sql) if len(sql) <= SHORT_QUERY_CHARS else None
        if counts is None or counts.word not in (SHORT_WORDS if len(sql) <= SHORT_STATEMENT_CHARS else ("select",)):
            return None
        if counts.detours:
            counts.detours -= 1
            return None
        return counts

    def run_short(self, request: StatementRequest, counts: StatementCounts) -> ShortSteps:
        """The steps of a statement that has passed `if_short`. If they return None, `execute` must run it."""
        self.began(request)
        return self._short.run(request, counts)

    def short_failed(
        self, request: StatementRequest, counts: StatementCounts, error: MyNodeError
    ) -> StatementReply | None:
        """What the steps of `run_short` would have returned, if they raise this error."""
        return self._short.failed(request, counts, error)

    def is_unsure(self, request: StatementRequest) -> bool:
        """Whether the statement has come back from a batch that may still commit it."""
        return self._runner.is_unsure(request)
