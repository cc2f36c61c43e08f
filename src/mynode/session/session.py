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
from mynode.base.limits import SHORT_STATEMENT_CHARS
from mynode.base.sql_errors import IdleInTransactionTimeoutError
from mynode.mvcc.view import ReadView
from mynode.relation.names import TEMPORARY, use_search_path
from mynode.relation.roles import SUPERUSER, use_identity
from mynode.session.api import Completion, StatementRequest, TransactionStatus
from mynode.session.autocommit import Autocommit
from mynode.session.cursor_control import CursorControl
from mynode.session.effects import Limit, OpenView
from mynode.session.explicit import ExplicitTransactions
from mynode.session.runner import Runner, as_of
from mynode.session.short import SharedReads
from mynode.session.short_statements import BEGINS, ENDS, ShortStatements, ShortSteps
from mynode.session.standing import Standings
from mynode.session.state_control import StateControl
from mynode.session.statistics import StatementCounts
from mynode.session.steps import Steps, WriteResult, open_view
from mynode.session.tracing import COLUMNS, Point, Trace, collect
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
        standings: the standings of all sessions of the node.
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
        standings: Standings,
        user: str = SUPERUSER,
        user_id: int | None = None,
    ) -> None:
        self._engine = engine
        self._random = random
        self._standings = standings
        self.standing = standings.new(user, user_id)
        runner = Runner(session_id, engine=engine, now=now, random=random, standing=self.standing)
        self._runner = runner
        self._autocommit = Autocommit(runner, random)
        self._explicit = ExplicitTransactions(runner)
        self._cursors = CursorControl(runner)
        self._short = ShortStatements(runner, self._explicit, engine, random)
        self.standing.locks.session = session_id
        self._state_control = StateControl(runner, self._autocommit, engine)

    def end(self) -> None:
        """Call this after the last statement. It releases the view, because this object may stay in memory for long."""
        self.standing.block = None
        self.standing.end()

    @property
    def transaction_status(self) -> TransactionStatus:
        """Whether the session is in a transaction, and whether that transaction has failed."""
        return self.standing.transaction_status

    @property
    def can_time_out(self) -> bool:
        """Whether there is a transaction that `time_out_transaction` would end."""
        block = self.standing.block
        return block is not None and block.can_time_out

    def idle_timeout_s(self, default_s: float) -> float:
        """How long the client can leave its transaction idle. If the session has no such setting, `default_s` applies
        to transactions that have written something.

        A transaction that has only read can stay: it costs little more than its view, and it can release that.
        """
        block = self.standing.block
        if block is None or not block.can_time_out:
            return inf
        own_ms = self.standing.state.settings.milliseconds("idle_in_transaction_session_timeout")
        if own_ms:
            return own_ms / 1000
        return default_s if block.transaction is not None and block.transaction.writes else inf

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
        self.standing.end_transaction(why)

    @property
    def held_bytes(self) -> int:
        """See `Standing.held_bytes`."""
        return self.standing.held_bytes

    @property
    def is_holding(self) -> bool:
        """Whether there is a transaction or a cursor that `end_transaction` would end."""
        return self.standing.block is not None or len(self.standing.cursors) > 0

    @property
    def holds_view(self) -> bool:
        """Whether the session's transaction has a view of the data."""
        block = self.standing.block
        return block is not None and block.holds_view

    def let_go_of_view(self) -> None:
        """See `Standing.let_go_of_view`."""
        self.standing.let_go_of_view()

    def observed(self, elapsed_s: Callable[[], float], cancel: Callable[[], None]) -> None:
        """Register the actor's callbacks, which return the age of the running statement and cancel it."""
        self.standing.backend.elapsed_s, self.standing.backend.cancel = elapsed_s, cancel

    def began(self, request: StatementRequest) -> None:
        """Show the statement to other sessions."""
        backend, locks = self.standing.backend, self.standing.locks
        locks.sequence, locks.timeout_ms = request.sequence, self.standing.state.settings.lock_timeout_ms
        backend.sql, backend.is_running = request.sql, True

    def ended(self, seconds: float, rows: int, sqlstate: str | None, counts: StatementCounts | None = None) -> None:
        """Count the statement that has begun. `sqlstate` is its error code, if it failed."""
        backend, statistics = self.standing.backend, self._standings.statistics
        backend.is_running, backend.took_s = False, seconds
        statistics.add(counts or statistics.counts_of(backend.sql), seconds, rows, sqlstate)

    def explained(self, view: ReadView) -> tuple[str, list[str]]:
        """The last statement, with parameters instead of literals, and its plan if it can still be planned."""
        text, standing = self._standings.statistics.counts_of(self.standing.backend.sql).text, self.standing
        try:
            use_identity(standing.identity)
            use_search_path(standing.search_path)
            return text, self._runner.explained(text, view)
        except MyNodeError:
            return text, []

    def execute(self, request: StatementRequest) -> Steps[None]:
        """The steps of one statement. An error that the driver throws into a step becomes the statement's final reply.

        Before the first step, the session already follows the client's request: see `Standing.follow`.
        """
        self.standing.follow(request.transaction)
        self.began(request)
        return self._traced_steps(request) if self.standing.is_tracing else self._steps(request)

    def _traced_steps(self, request: StatementRequest) -> Steps[None]:
        standing = self.standing
        trace = standing.tracing = Trace(self._runner.now, self._random)
        try:
            yield from trace.follow(self._steps(request))
            if standing.tracing is not None:
                standing.trace = trace
                self._standings.traced(trace, request.sql)
        finally:
            standing.tracing = None

    def _steps(self, request: StatementRequest) -> Steps[None]:
        standing = self.standing
        was_in_block = standing.block is not None
        if request.state is not None:
            try:
                standing.restore(request.state)
            except MyNodeError as error:
                yield self._runner.refusal(request, error)
                return
        try:
            if standing.needs_defaults and standing.block is None:
                view = yield from open_view(OpenView(request.floor))
                standing.take_defaults(view, self._engine.catalog(view))
            standing.set_variables()
            standing.locks.timeout_ms = standing.state.settings.lock_timeout_ms
            if (timeout_ms := standing.timeout_ms) is not None:
                yield Limit(timeout_ms)
            parsed = self._engine.parse(request.sql)
            if standing.temporary is None and _creates_temporary(parsed.ast):
                standing.begin_temporary(self._random)
                use_search_path(standing.search_path)
            if standing.tracing is not None:
                standing.tracing.mark(Point.PARSED)
            if isinstance(parsed.control, ast.Execute) and request.declared is None:
                request, parsed = yield from self._runner.called(request, parsed.control)
            if request.declared is None:
                yield from self._run(request, parsed)
            else:
                yield from self._runner.describe(request, parsed, request.declared)
        except BaseException as error:
            block = standing.block
            if block is not None:
                block.fail()
            if not isinstance(error, MyNodeError):
                raise
            error.__traceback__ = None  # The frames would hold the view and rows while the reply waits for the client.
            if isinstance(error, SnapshotTooOldError) and block is not None:
                block.time_out(error)
            if self._runner.is_unsure(request) and not isinstance(error, OutcomeUnknownError):
                message = f"the statement was not confirmed and may still be applied: {error.message}"
                error = OutcomeUnknownError(message, hint="Check whether it took effect before you run it again.")
            yield self._runner.error(request, error, retryable=error.retryable and not was_in_block)

    def _run(self, request: StatementRequest, parsed: ParsedStatement) -> Steps[None]:
        """Hand the statement to the part of the session that runs statements of its kind."""
        control, standing = parsed.control, self.standing
        block = standing.block
        if control is not None:
            if isinstance(control, ast.TransactionControl):
                return self._explicit.control(request, control)
            if isinstance(control, ast.ExplainTrace):
                return self._explain_trace(request, control)
            if isinstance(control, ast.CursorControl):
                return self._cursors.run(request, parsed, control)
            return self._state_control.run(request, parsed, control)
        if block is not None:
            if request.portal is not None and isinstance(parsed.ast, ast.Query) and parsed.is_read_only:
                return self._cursors.portal(request, parsed, request.portal, block)
            return self._explicit.run(request, parsed, block)
        if isinstance(parsed.ast, ast.LockTable) and parsed.ast.mode != "ACCESS SHARE":
            standing.block_for("LOCK TABLE")
        if parsed.is_read_only or as_of(parsed) is not None:
            return self._autocommit.read(request, parsed)
        if standing.state.settings.is_read_only and isinstance(parsed.ast, ast.Query) and not request.is_retry:
            return self._autocommit.read(request, parsed)  # `nextval` refuses to run there.
        return self._autocommit.write(request, parsed)

    def _explain_trace(self, request: StatementRequest, control: ast.ExplainTrace) -> Steps[None]:
        """Run the statement, and reply with its trace instead of its result."""
        trace = self.standing.tracing = Trace(self._runner.now, self._random)
        try:
            steps = self._run(replace(request, sql=control.text), self._engine.parse(control.text))
            yield from trace.follow(steps, replies=False)
        finally:
            self.standing.tracing = None
        self._standings.traced(trace, control.text)
        rows = yield from collect(trace)
        yield self._runner.done(request, WriteResult(Completion("EXPLAIN", -1), COLUMNS, rows), request.floor)

    # --- in a batch: see `session.short` ------------------------------------------------------------------------------

    def if_short(self, request: StatementRequest) -> StatementCounts | None:
        """The statement's counts, if it should be tried in a batch. Never in a failed or lost transaction."""
        standing, sql = self.standing, request.sql
        if request.is_retry or request.more or request.portal or not request.timeout_ms or standing.temporary:
            return None
        if request.state is not None or request.declared is not None or standing.is_tracing:
            return None
        if standing.advisory.is_used:
            return None
        block = standing.block
        if request.transaction not in (None, block.number if block else 0) or (block and block.status is not _OPEN):
            return None
        counts = self._standings.statistics.known(sql) if len(sql) <= SHORT_STATEMENT_CHARS else None
        if counts is None or (counts.kind == "other" and sql not in (ENDS if block else BEGINS)):
            return None
        if counts.detours:
            counts.detours -= 1
            return None
        return counts

    def run_short(self, request: StatementRequest, counts: StatementCounts, shared: SharedReads) -> ShortSteps:
        """The steps of a statement that has passed `if_short`. If they return None, `execute` must run it."""
        self.began(request)
        return self._short.run(request, counts, shared)

    def is_unsure(self, request: StatementRequest) -> bool:
        """Whether the statement has come back from a batch that may still commit it."""
        return self._runner.is_unsure(request)
