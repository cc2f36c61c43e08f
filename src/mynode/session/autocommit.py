"""Statements outside an explicit transaction: each is a transaction of its own.

Why they are strictly serializable:

- **Reads** open a fresh view (read index) and return its rows. They propose nothing, and cannot conflict.
- **Writes** run on the newest local view, without a round trip. Then they propose their reads and writes as one entry.
  When the entry is applied, validation checks that nothing the statement read has changed. This proves that the view
  was current.

      UPDATE t SET a = a + 1 WHERE id = 1
          reads row 1 at version 40, writes a = 6     ─►  entry applied at 42: has row 1 changed since 40?
                                                          no: committed     yes: run it again on version 42

  After a conflict, or if the gate turns the entry away, the statement runs again: on a fresh view, at the session's
  level, and with locks (`transactions.coordinator`). At SERIALIZABLE, a statement that loses even then fences the
  tables that it uses (`transactions.gate`). The client does not notice any of this.
- **Writes that propose nothing**, because they found no row or failed, ran on a view that is not proved to be current.
  So a fresh view is opened. The result counts only if everything that was read is the same there; otherwise it is a
  conflict. A query that calls VOLATILE routines has opened its fresh view before, and needs no second one.

Why they run exactly once:

- An entry contains the session and the sequence number of its statement. A retry finds the first outcome in the
  replicated outcome table, before it runs or when its own entry is applied.
- A retry always proposes an entry, even if it writes nothing or failed. The entry stores the reply. So if an older
  attempt is still on its way from a paused node, it finds this reply and is not applied. The same holds if the batcher
  did not report what happened to a statement.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import partial
from itertools import chain, count
from random import Random
from typing import Final, TypeAlias

from mynode.base.errors import MyNodeError, OutcomeUnknownError, SessionForgottenError
from mynode.base.frozen import Frozen
from mynode.base.ids import Version
from mynode.base.invariant import unreachable
from mynode.base.limits import MAX_STORED_RESULT_BYTES, OPTIMISTIC_WRITES
from mynode.base.remote_errors import RemoteError
from mynode.base.sql_errors import (
    DeadlockError,
    LockNotAvailableError,
    PartlyCommittedError,
    ProgramLimitExceededError,
    SerializationFailureError,
    SqlError,
    UniqueViolationError,
)
from mynode.machine.outcomes import Committed, Refused, is_forgotten, stored_outcome
from mynode.mvcc.keyspace import CATALOG, COUNTERS
from mynode.mvcc.side_effects import SideEffects
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.relation.indexes import IndexTooBigError
from mynode.relation.keys import routines_range, shared_schemas_ranges
from mynode.session import as_of as old_views
from mynode.session import group_commit
from mynode.session.api import StatementRequest
from mynode.session.effects import SNAPSHOT, OpenFreshView, OpenView
from mynode.session.runner import Collected, Runner, as_of
from mynode.session.settings import HISTORY_RETENTION
from mynode.session.state_changes import changes_of, with_changes
from mynode.session.steps import Steps, WriteResult, conclusively, encode_result, open_view
from mynode.session.system_settings import alter_retention
from mynode.sql.engine.engine import ParsedStatement
from mynode.sql.runtime.result import Notice
from mynode.sql.runtime.session import Segment
from mynode.sql.syntax import ast
from mynode.transactions.coordinator import Coordinator, Level, Submission
from mynode.transactions.gate import fences, locks_are_implied
from mynode.transactions.guards import Guard
lazy from mynode.session import index_build, subscribing

_MOST_DEADLOCKS: Final = 10
"""A statement that is chosen to end a deadlock runs again, unless that keeps happening."""
_ROWS_LOST: Final = "the statement was committed, but not all the rows that it returns have reached the client"
_ROWS_LOST_HINT: Final = "Do not run it again. Query the table for its rows."
_WITHOUT_ROWS: Final = encode_result(RemoteError(_ROWS_LOST, sqlstate="08007", hint=_ROWS_LOST_HINT))
_LOCKS_LOST: Final = "the statement was committed, but the session may have lost the advisory locks that it took"
_LOCKS_LOST_HINT: Final = "Do not run it again. Take the locks again before you go on."
_MOST_NOTICES: Final = 1_000
"""Of the notices before a procedure's last COMMIT, the client gets at most this many: the latest."""


@dataclass(slots=True)
class Write:
    """A statement outside a transaction that has no outcome yet.

    Attributes:
        request: as the client sent it.
        parsed: its statement.
        submission: what is known about its attempts.
        is_fresh: whether even its first attempt has a fresh view.
        touched: where its last attempt has read and written, if that attempt lost a conflict.
        runs: how often this session has run it.
        builds: the indexes that it has built online so far.
        side_effects: those of its attempts.
    """

    request: StatementRequest
    parsed: ParsedStatement
    submission: Submission
    is_fresh: bool = False
    touched: Collection[bytes] = ()
    runs: int = 0
    builds: list[index_build.IndexBuild] = field(default_factory=list)
    side_effects: SideEffects = field(default_factory=SideEffects)

    @property
    def is_retry(self) -> bool:
        """Whether an earlier attempt, on this node or another, may still be applied."""
        return self.request.is_retry or self.submission.is_unsure


class _Done(Frozen):
    """The result of a statement that this session has run itself, at this version. A `WriteResult` is one reply."""

    result: WriteResult | Collected
    version: Version
    has_committed: bool = False


def _stored(answer: Collected | SqlError) -> tuple[WriteResult | Collected | SqlError, bytes]:
    """The answer, and what a retry gets from the outcome table."""
    if isinstance(answer, SqlError):
        return answer, encode_result(answer)
    if (found := answer.at_once()) is not None:
        return found
    return answer, _WITHOUT_ROWS


_Outcome: TypeAlias = _Done | Committed | Refused | SessionForgottenError


class Autocommit:
    """Runs the statements of one session that are outside an explicit transaction."""

    __slots__ = ("_random", "_runner")

    def __init__(self, runner: Runner, random: Random) -> None:
        self._runner = runner
        self._random = random

    def read(self, request: StatementRequest, parsed: ParsedStatement, view: ReadView | None = None) -> Steps[None]:
        """Run a query on a fresh view, which may be given, or on the past one that its AS OF SYSTEM TIME names."""
        runner = reader = self._runner
        if view is None:
            view = yield from open_view(SNAPSHOT)
        if request.draws is None:
            now = runner.now()
        else:
            view, now = runner.snapshot(view), runner.time_of(request)
        if request.is_retry and stored_outcome(view, runner.session_id, request.sequence) is not None:
            return (yield from self.write(request, parsed))  # It has written, whatever its functions would do now.
        if (when := as_of(parsed)) is not None:
            newest, view = view, old_views.view_as_of(view, when, now)
            reader = runner.for_past(view, newest)
        transaction = runner.transaction(view, False)
        try:
            if runner.late_arguments is not None:
                request = runner.with_arguments(request, transaction)
            bound = reader.bound(request, parsed, transaction)
        except SqlError:
            if not (request.is_retry and self._may_write(parsed)):
                raise
            return (yield from self.write(request, parsed, is_fresh=True))  # It keeps an older attempt from committing.
        if bound.prepared.is_read_only or not self._may_write(parsed):
            yield from reader.send_rows(request, reader.first_rows(request, bound, transaction, now))
        elif request.is_retry or not (yield from self._with_routines(request, parsed, transaction, now)):
            yield from self.write(request, parsed, is_fresh=True)

    def _may_write(self, parsed: ParsedStatement) -> bool:
        return as_of(parsed) is None and not self._runner.data.state.settings.effective.is_read_only

    def _with_routines(
        self, request: StatementRequest, parsed: ParsedStatement, transaction: Transaction, now: datetime
    ) -> Steps[bool]:
        """Routines are VOLATILE by default, although many only read. So the batcher gets the query only if they write.

        Returns whether it has been answered.
        """
        runner = self._runner
        prepared = runner.prepared(request, parsed, transaction)
        if not (prepared.uses_routines and prepared.may_only_read) or runner.has_late_arguments(request):
            return False
        if (result := runner.try_reading(request, prepared, transaction, now)) is not None:
            runner.keep_time(request, now)
            yield from runner.send_collected(request, transaction.version, result)
        elif (reply := (yield from group_commit.write(runner, request))) is not None:
            yield reply
        else:
            return False
        return True

    def change(self, request: StatementRequest, parsed: ParsedStatement) -> Steps[None]:
        """Run a change of rows or a CALL. It shares the entry of a batch if it is short."""
        if (reply := (yield from group_commit.write(self._runner, request))) is not None:
            yield reply
        else:
            yield from (self.call if isinstance(parsed.ast, ast.Call) else self.write)(request, parsed)

    def write(self, request: StatementRequest, parsed: ParsedStatement, *, is_fresh: bool = False) -> Steps[None]:
        """Run a statement that writes or locks until its changes are committed, or until it fails.

        Args:
            is_fresh: whether the statement has opened a fresh view already.
        """
        yield from self._reply(request, (yield from self._outcome(request, parsed, is_fresh=is_fresh)))

    def discard(self, request: StatementRequest, parsed: ParsedStatement, forget: Callable[[], None]) -> Steps[None]:
        """Like `write`, for an `ast.DropTemporary`. If that is committed, `forget` is called before the reply."""
        outcome = yield from self._outcome(request, parsed)
        if isinstance(outcome, (_Done, Committed)):
            forget()
        yield from self._reply(request, outcome)

    def subscribe(self, request: StatementRequest, parsed: ParsedStatement) -> Steps[None]:
        """Like `write`, for a statement about a subscription; see `session.subscribing`."""
        outcome, data = (yield from self._outcome(request, parsed)), self._runner.data
        if isinstance(outcome, _Done) and outcome.has_committed:
            self._runner.committed, result = request.sequence, outcome.result
            notices = (*result.completion.notices, *subscribing.await_slot(parsed.ast, data.database, data.backend))
            outcome = replace(outcome, result=replace(result, completion=replace(result.completion, notices=notices)))
        yield from self._reply(request, outcome)

    def call(self, request: StatementRequest, parsed: ParsedStatement) -> Steps[None]:
        """Run a CALL or DO, which can commit. Each of its segments (`sql.routines.segments`) is like one `write`.

        The first segment that proposes anything stores `PartlyCommittedError` as the statement's outcome, so a retry
        repeats nothing. The segments after it use a session id of their own.
        """
        data, notices = self._runner.data, list[Notice]()
        segment, writer, own = Segment(), self, request
        data.segment, identity = segment, (data.locks.session, data.locks.sequence)
        try:
            while isinstance(outcome := (yield from writer._outcome(own, parsed)), _Done) and segment.end is not None:
                notices = [*notices, *outcome.result.completion.notices][-_MOST_NOTICES:]
                segment.start = segment.end
                data.end_segment()
                if writer is self and outcome.has_committed:
                    self._runner.committed = request.sequence
                    writer = Autocommit(self._runner.under_new_id(), self._random)
                if writer is not self:
                    own = replace(own, sequence=own.sequence + 1, floor=outcome.version, is_retry=False)
                    data.locks.session, data.locks.sequence = writer._runner.session_id, own.sequence
            if isinstance(outcome, _Done) and notices:
                last = outcome.result
                completion = replace(last.completion, notices=(*notices, *last.completion.notices))
                outcome = replace(outcome, result=replace(last, completion=completion))
            if writer is not self and isinstance(outcome, (Refused, SessionForgottenError)):
                raise _partly_committed()
        except MyNodeError as error:
            failure = _partly_committed(error.message) if writer is not self and error.retryable else error
            failure.notices = (*notices, *error.notices)
            raise failure from None
        finally:
            data.segment, (data.locks.session, data.locks.sequence) = None, identity
        yield from self._reply(request, outcome)

    def _outcome(
        self, request: StatementRequest, parsed: ParsedStatement, *, is_fresh: bool = False
    ) -> Steps[_Outcome]:
        runner = self._runner
        view = yield from open_view(OpenView(request.floor))
        # A client's very first statement knows no version yet, and this view contains no attempt at it.
        floor = request.floor or (0 if request.is_retry else view.version)
        write = Write(request, parsed, runner.submission_of(request, floor), is_fresh)
        try:
            return (yield from conclusively(write.submission, self._settle_cleanly(write, view)))
        except SessionForgottenError as forgotten:
            return forgotten
        finally:
            runner.data.locks.release_all()

    def _reply(self, request: StatementRequest, outcome: _Outcome) -> Steps[None]:
        runner = self._runner
        if isinstance(outcome, SessionForgottenError):
            newest = yield from open_view(OpenView(request.floor))
            yield runner.error(request, outcome, retryable=True, version=newest.version)
            return
        if not isinstance(outcome, _Done) or outcome.has_committed:
            runner.committed = request.sequence
        if isinstance(outcome, _Done):
            if isinstance(outcome.result, WriteResult):
                yield runner.done(request, outcome.result, outcome.version)
            else:
                yield from self._send(request, outcome.result, outcome.version, has_committed=outcome.has_committed)
            return
        if isinstance(outcome, Committed) and outcome.replayed:
            runner.data.last_numbers.clear()  # A stored outcome does not say which numbers it took.
        yield runner.final(request, outcome)

    def _send(
        self, request: StatementRequest, result: Collected, version: Version, *, has_committed: bool
    ) -> Steps[None]:
        try:
            yield from self._runner.send_collected(request, version, result)
        except MyNodeError as error:
            if not has_committed:
                raise
            raise OutcomeUnknownError(f"{_ROWS_LOST}: {error.message}", hint=_ROWS_LOST_HINT) from error

    def _settle_cleanly(self, write: Write, view: ReadView) -> Steps[_Done | Committed | Refused]:
        """Like `_settle`. An error drops the indexes that the statement has built, since they refuse duplicates."""
        try:
            outcome = yield from self._settle(write, view)
        except SqlError as error:
            if not isinstance(error, (LockNotAvailableError, DeadlockError)):
                yield from self._abandon(write)
            raise
        if not isinstance(outcome, _Done):  # A retry stores its error instead of raising it.
            yield from self._abandon(write)
        return outcome

    def _abandon(self, write: Write) -> Steps[None]:
        for build in write.builds:
            self._runner.data.locks.release_all()
            with suppress(MyNodeError):  # The client needs the statement's own outcome.
                yield from build.abandon()

    def _settle(self, write: Write, view: ReadView) -> Steps[_Done | Committed | Refused]:
        """Run the statement until it has an outcome."""
        runner, control = self._runner, write.parsed.control
        if isinstance(control, ast.AlterSystem) and control.name == HISTORY_RETENTION:
            return (yield from alter_retention(write.submission, control))
        data, deadlocks = runner.data, 0
        if write.is_retry and stored_outcome(view, runner.session_id, write.request.sequence) is None:
            view = yield from data.locks.view_of_log()
        numbers, level = data.last_numbers, Level.SERIALIZABLE
        is_weaker = runner.level_of(data.isolation) is not Level.SERIALIZABLE
        first = 2 if is_weaker and write.parsed.locks_rows else 1  # It needs locks anyway.
        tree = write.parsed.ast
        if isinstance(tree, ast.AlterTable) and ast.ValidateConstraint in map(type, tree.alterations):
            first = 2  # It records no reads that could show its view to be stale.
        if isinstance(tree, (ast.CreateDatabase, ast.FromPast)):
            first = 2  # Neither do these, for what they copy.
        for attempt in count(first):
            if attempt > 1:
                if is_weaker:
                    level = Level.READ_COMMITTED  # One statement has one view anyway.
                elif attempt > 2:
                    yield from data.locks.acquire(fences(write.touched))
                view = yield from open_view(OpenFreshView())
            data.last_numbers = numbers
            data.undo_settings()
            try:
                outcome = yield from self._attempt(write, view, level, is_first=attempt == 1)
            except DeadlockError:
                data.locks.release_all()
                if (deadlocks := deadlocks + 1) == _MOST_DEADLOCKS:
                    raise
                outcome = None
            if is_forgotten(outcome) and not write.is_retry:
                raise SessionForgottenError("the session was idle for so long that the cluster has forgotten it")
            if outcome is not None:
                return outcome
        unreachable("the loop ends with an outcome")

    def _attempt(
        self, write: Write, view: ReadView, level: Level, *, is_first: bool
    ) -> Steps[_Done | Committed | Refused | None]:
        """Run the statement on a view, which is fresh unless the attempt is the first. None means: run it again."""
        runner, request, submission = self._runner, write.request, write.submission
        floor = submission.floor if write.is_retry else None
        if (stored := stored_outcome(view, runner.session_id, request.sequence, floor=floor)) is not None:
            return stored
        try:
            coordinator = runner.coordinator(runner.transaction(view), level)
        except SqlError:
            if is_first:  # The database may be newer than the view.
                return None
            raise
        transaction = coordinator.transaction
        answer: Collected | SqlError
        try:
            coordinator.skips_locks, coordinator.side_effects = is_first, write.side_effects
            answer = yield from runner.locked(coordinator, partial(self._run, write, coordinator))
        except IndexTooBigError as needed:
            runner.data.locks.release_all()
            build = index_build.IndexBuild(needed, transaction, submission, self._random, runner.data.locks)
            write.builds.append(build)
            try:
                yield from build.run()
            except SqlError:
                submission.is_unsure |= write.is_retry  # The error must keep an older attempt from committing.
                raise
            return None
        except DeadlockError, LockNotAvailableError:
            raise
        except SqlError as error:
            answer = error
            if is_first and isinstance(error, ProgramLimitExceededError):  # The coordinator has dropped its reads.
                transaction.reads.add_range(CATALOG, COUNTERS)
        if not write.is_fresh and is_first:  # Plans note no types or functions, and the view may lack the newest.
            for low, high in (routines_range(transaction.database), *shared_schemas_ranges(transaction.database)):
                transaction.reads.add_range(low, high)
        if transaction.writes and request.draws:
            raise SerializationFailureError("a statement that continues its result cannot write")
        if transaction.writes or write.is_retry:
            return (yield from self._propose(write, coordinator, answer))
        is_fresh = write.is_fresh and not runner.data.advisory.is_used  # It must see what the last holder committed.
        if is_first and not is_fresh and not (yield from self._is_current(request, transaction)):
            return None
        if isinstance(answer, SqlError):
            raise answer
        return _Done(answer, transaction.version)

    def _run(self, write: Write, coordinator: Coordinator, transaction: Transaction) -> Collected:
        write.runs += 1
        if (segment := self._runner.data.segment) is not None:
            segment.end = None
        if isinstance(tree := write.parsed.ast, (ast.CreateIndex, ast.Reindex, ast.AlterTable)):
            # One transaction is much faster, but it must lock the table if somebody has written to it meanwhile.
            is_concurrent = not isinstance(tree, ast.AlterTable) and tree.is_concurrent
            transaction.notes.builds_online = is_concurrent or write.runs > 1 or transaction.writes.files is None
        collected = self._runner.collect(write.request, write.parsed, self._runner.now(), transaction)
        if coordinator.skips_locks and 0 < len(transaction.writes) <= OPTIMISTIC_WRITES:  # More take locks anyway.
            coordinator.skips_locks = locks_are_implied(transaction)
        return collected

    def _propose(
        self, write: Write, coordinator: Coordinator, answer: Collected | SqlError
    ) -> Steps[_Done | Committed | Refused | None]:
        runner, transaction = self._runner, coordinator.transaction
        runner.before_commit(transaction)
        result, stored = _stored(answer)
        if isinstance(result, WriteResult) and result.rows and runner.has_local_formats():
            result = answer  # The rows must go ahead of the last reply, which ends these settings.
        if runner.data.advisory.has_new_for_session and not isinstance(result, SqlError):  # A retry has no such lock.
            stored = encode_result(RemoteError(_LOCKS_LOST, sqlstate="08007", hint=_LOCKS_LOST_HINT))
        newest = yield from open_view(OpenView(transaction.version))
        segment = runner.data.segment
        if segment is not None and segment.end is not None and not isinstance(result, SqlError):
            stored = encode_result(_partly_committed())
        if not isinstance(result, SqlError):
            stored = self._with_changes(stored)
        outcome: object = None
        if coordinator.level is not Level.SERIALIZABLE or Guard(transaction.version, transaction.reads).holds(newest):
            # At a weaker level, the next attempt asks for all locks in order. Holding some could deadlock others.
            locks = not coordinator.skips_locks or runner.level_of(runner.data.isolation) is Level.SERIALIZABLE
            try:
                outcome = yield from runner.commit(coordinator, write.submission, stored, waits=False, locks=locks)
            except (SerializationFailureError, UniqueViolationError) as error:
                if isinstance(error, DeadlockError):
                    raise
        if isinstance(outcome, Committed) and not outcome.replayed and not isinstance(result, SqlError):
            return _Done(result, outcome.version, has_committed=True)
        if isinstance(outcome, (Committed, Refused)):
            return outcome
        write.touched = {
            key for key in chain(transaction.reads.starts(), transaction.writes.tables()) if key[:1] != CATALOG
        }
        return None

    def _with_changes(self, stored: bytes) -> bytes:
        data = self._runner.data
        if (changes := changes_of(data, data.told_state.settings, data.state.settings)) is None:
            return stored
        whole = with_changes(stored, changes)
        return whole if len(whole) <= MAX_STORED_RESULT_BYTES else with_changes(_WITHOUT_ROWS, changes)

    def _is_current(self, request: StatementRequest, transaction: Transaction) -> Steps[bool]:
        """Whether everything that the transaction read is the same in a fresh view, and there is still no outcome."""
        fresh = yield from open_view(OpenFreshView())
        if not Guard(transaction.version, transaction.reads).holds(fresh):
            return False
        transaction.see(fresh)
        return stored_outcome(fresh, self._runner.session_id, request.sequence) is None


def _partly_committed(why: str = "its node or the leader failed") -> PartlyCommittedError:
    return PartlyCommittedError(
        f"the routine was interrupted after it had committed a part of its work: {why}",
        hint="Check what is left to do before you run it again.",
    )
