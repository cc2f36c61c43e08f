"""Statements outside an explicit transaction: each is a transaction of its own.

Why they are strictly serializable:

- **Reads** open a fresh view (read index) and return its rows. They propose nothing, and cannot conflict.
- **Writes** run on the newest local view, without a round trip. Then they propose their reads and writes as one entry.
  When the entry is applied, validation checks that nothing the statement read has changed. This proves that the view
  was current.

      UPDATE t SET a = a + 1 WHERE id = 1
          reads row 1 at version 40, writes a = 6     ─►  entry applied at 42: has row 1 changed since 40?
                                                          no: committed     yes: run it again on version 42

  After a conflict, the hot lane on the leader's node runs the statement (`session.lane`). A statement that the lane
  does not accept runs here again, with precedence over others (`GoFirst`). The client does not notice any of this.
- **Writes that propose nothing**, because they found no row or failed, ran on a view that is not proved to be current.
  So a fresh view is opened. The result counts only if everything that was read is the same there; otherwise it is a
  conflict.

Why they run exactly once:

- An entry contains the session and the sequence number of its statement. A retry finds the first outcome in the
  replicated outcome table, before it runs or when its own entry is applied.
- A retry always proposes an entry, even if it writes nothing or failed. The entry stores the reply. So if an older
  attempt is still on its way from a paused node, it finds this reply and is not applied. The same holds if the hot lane
  did not report what happened to a statement.
"""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC
from random import Random

from mynode.base.errors import MyNodeError, OutcomeUnknownError, SessionForgottenError
from mynode.base.sql_errors import SqlError
from mynode.machine.outcomes import Committed, Conflicted, Outcome, Refused, stored_outcome
from mynode.mvcc.retention import watermark
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.validation import conflict
from mynode.mvcc.view import ReadView
from mynode.relation.catalog import FIRST_NAME
from mynode.relation.counters import NumbersNeeded
from mynode.relation.index_build import IndexTooBigError
from mynode.relation.names import DEFAULT_PATH, read_path
from mynode.relation.roles import encode_identity
from mynode.session.api import StatementRequest
from mynode.session.as_of import view_as_of
from mynode.session.contention import Contention
from mynode.session.effects import Backoff, HeadStart, OpenFreshView, OpenView
from mynode.session.index_build import IndexBuild
from mynode.session.lane import may_enter
from mynode.session.lane_api import LaneRefusal, LaneSettled
from mynode.session.runner import Runner, as_of
from mynode.session.settings import HISTORY_RETENTION
from mynode.session.steps import (
    Done,
    Steps,
    Write,
    WriteResult,
    go_first,
    is_forgotten,
    open_view,
    propose,
    run_in_lane,
)
from mynode.session.system_settings import alter_retention
from mynode.sql.engine import ParsedStatement
from mynode.sql.syntax import ast
from mynode.values.interval_texts import USUAL_STYLE
from mynode.values.styles import USUAL_STYLES


class Autocommit:
    """Runs the statements of one session that are outside an explicit transaction."""

    __slots__ = ("_contention", "_random", "_runner")

    def __init__(self, runner: Runner, random: Random) -> None:
        self._runner = runner
        self._random = random
        self._contention = Contention()

    def read(self, request: StatementRequest, parsed: ParsedStatement) -> Steps[None]:
        """Run a query on a fresh view, or on the past one that its AS OF SYSTEM TIME names."""
        view = yield from open_view(OpenFreshView())
        if as_of(parsed) is None and self._runner.calls_writer(request, parsed, view):
            return (yield from self.write(request, parsed))
        now = self._runner.now()
        if (when := as_of(parsed)) is not None:
            newest, view = view, view_as_of(view, when, now)
            self._runner.check_past(request, parsed, view, newest)
        yield from self._runner.stream(request, parsed, self._runner.transaction(view, record_reads=False), now)

    def write(self, request: StatementRequest, parsed: ParsedStatement) -> Steps[None]:
        """Run a statement that writes until its changes are committed, or until it fails."""
        view = yield from open_view(OpenView(request.floor))
        floor = request.floor
        if not floor and not request.is_retry:
            # The client's very first statement: it knows no version yet, and this view contains no attempt at it.
            floor = view.version
        write = Write(request, parsed, floor, self._runner.standing.last_numbers, is_retry=request.is_retry)
        try:
            outcome = yield from self._settle(write, view)
        except MyNodeError as error:
            if not write.is_unsure:
                raise
            raise OutcomeUnknownError(
                f"the statement was not confirmed and may still be applied: {error.message}", hint=error.hint
            ) from error
        if isinstance(outcome, Done):
            yield self._runner.done(request, outcome.result, outcome.version)
            return
        if is_forgotten(outcome) and not write.is_retry:
            newest = yield from open_view(OpenView(request.floor))
            forgotten = SessionForgottenError("the session was idle for so long that the cluster has forgotten it")
            yield self._runner.error(request, forgotten, retryable=True, version=newest.version)
            return
        if isinstance(outcome, Committed) and outcome.replayed:
            self._runner.standing.last_numbers.clear()  # A stored outcome does not say which numbers it took.
        yield self._runner.final(request, outcome)

    def _settle(self, write: Write, view: ReadView) -> Steps[Done | Committed | Refused]:
        """Run the statement until it has an outcome."""
        text, contention = write.parsed.text, self._contention
        if isinstance(write.parsed.control, ast.AlterSystem) and write.parsed.control.name == HISTORY_RETENTION:
            return (yield from alter_retention(self._runner.session_id, write, write.parsed.control))
        is_for_lane = to_lane_at_once = (
            contention.expects_loss(text)
            and self._may_enter_lane(write)
            and self._runner.has_known_columns(write.request, write.parsed, view)
        )
        attempt = 1
        while True:
            if not to_lane_at_once:
                outcome = yield from self._attempt(write, view)
                if not isinstance(outcome, Conflicted):
                    return outcome
                is_for_lane = self._may_enter_lane(write) and contention.lost(text)
            settled: Done | Outcome | None = (yield from self._run_in_lane(write)) if is_for_lane else None
            if settled is None and write.areas:
                settled = yield from self._run_first(write)
            if settled is not None and not isinstance(settled, Conflicted):
                return settled
            to_lane_at_once = False
            attempt += 1
            yield Backoff(attempt)
            view = yield from open_view(OpenView(write.request.floor))

    def _may_enter_lane(self, write: Write) -> bool:
        """Whether the lane accepts the statement. It knows the session's role, but no other database or settings."""
        standing = self._runner.standing
        is_usual = (
            standing.database == FIRST_NAME
            and not standing.state.settings.is_read_only
            and standing.state.settings.styles is USUAL_STYLES
            and standing.time_zone is UTC
            and standing.interval_style == USUAL_STYLE
            and standing.search_path == read_path(DEFAULT_PATH, standing.identity.role)
        )
        return is_usual and may_enter(write.request, write.parsed)

    def _run_in_lane(self, write: Write) -> Steps[Outcome | None]:
        """The outcome of the statement in the lane; None if the lane does not accept it."""
        text = write.parsed.text
        who = encode_identity(self._runner.standing.identity)
        request = replace(write.request, floor=write.floor, state=who, transaction=None)
        match (yield from run_in_lane(request)):
            case LaneSettled(outcome, had_company, numbers):
                self._contention.was_in_lane(text, had_company=had_company)
                last = self._runner.standing.last_numbers = write.numbers.copy()
                for sequence, number in zip(numbers[::2], numbers[1::2], strict=True):
                    last.pop(sequence, None)
                    last[sequence] = number
                return outcome
            case LaneRefusal.UNFIT:
                self._contention.refused(text)
                return None
            case LaneRefusal.MAYBE_EXECUTED:
                write.is_retry = write.is_unsure = True
        return Conflicted(b"")

    def _run_first(self, write: Write) -> Steps[Done | Outcome]:
        """Run the statement with precedence, so that nobody can change what its failed attempts have read."""
        head_start = yield from go_first(write.areas)
        return (yield from self._attempt(write, head_start.view, head_start))

    def _attempt(self, write: Write, view: ReadView, head_start: HeadStart | None = None) -> Steps[Done | Outcome]:
        """Run the statement on a view.

        If it proposes nothing, and the view turns out to be stale, it runs once more on a fresh view. If that view is
        stale too, the result is a conflict.
        """
        request = write.request
        is_fresh = False
        while True:
            stored = stored_outcome(
                view, self._runner.session_id, request.sequence, floor=write.floor if write.is_retry else None
            )
            if stored is not None:
                return stored
            transaction = self._runner.transaction(view)
            self._runner.standing.last_numbers = write.numbers.copy()
            answer: WriteResult | SqlError
            try:
                answer = self._runner.collect(request, write.parsed, transaction, self._runner.now())
            except IndexTooBigError as needed:
                yield from IndexBuild(needed, transaction.database, self._random).run()
                view = yield from open_view(OpenView(request.floor))
                continue
            except NumbersNeeded as needed:
                drawn = yield from self._runner.draw_numbers(needed)
                view = yield from open_view(OpenView(max(request.floor, drawn)))
                continue
            except SqlError as error:
                answer = error
            if write.is_retry or not (isinstance(answer, SqlError) or not transaction.writes):
                session = self._runner.session_id
                outcome = yield from propose(session, request.sequence, write.floor, transaction, answer, head_start)
                if isinstance(outcome, Conflicted):
                    write.areas |= transaction.reads.areas()
                elif isinstance(outcome, Committed) and not outcome.replayed and isinstance(answer, WriteResult):
                    return Done(answer, outcome.version)
                return outcome
            view = yield from open_view(OpenFreshView())
            if self._still_holds(request, transaction, view):
                if isinstance(answer, SqlError):
                    raise answer
                return Done(answer, view.version)
            if is_fresh:
                write.areas |= transaction.reads.areas()
                return Conflicted(b"")
            is_fresh = True

    def _still_holds(self, request: StatementRequest, transaction: Transaction, fresh: ReadView) -> bool:
        """Whether everything that the transaction read is the same in the fresh view, and there is still no outcome.

        False if its view is older than the watermark: the tombstones that would show a deletion may be gone.
        """
        if fresh.version == transaction.view.version:
            return True
        return (
            transaction.view.version >= watermark(fresh)
            and conflict(fresh.tree, transaction.view.version, transaction.reads) is None
            and stored_outcome(fresh, self._runner.session_id, request.sequence) is None
        )
