"""The steps of a session's short statements, which rpc_front runs in batches, without waking the session's task.

| statement                            | runs                             | shares with other sessions         |
|--------------------------------------|----------------------------------|------------------------------------|
| a query outside a transaction        | here                             | its fresh view and its plan        |
| a write outside a transaction        | in the batcher (`session.batch`) | its entry                          |
| a query or a write in a transaction  | here, by the usual coordinator   | its fresh view, its lock message   |
| COMMIT of a small transaction        | in the batcher                   | its entry                          |
| BEGIN, ROLLBACK, any other COMMIT    | here                             |                                    |
| SAVEPOINT, SET and the like          | here, by their usual steps       |                                    |
| the description of a query or write  | here                             | its fresh view and its plan        |
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime, timedelta
from functools import lru_cache, partial
from random import Random
from typing import TYPE_CHECKING, Final, TypeAlias

from mynode.base.errors import MyNodeError
from mynode.base.invariant import unreachable
from mynode.base.limits import (
    SHORT_PARAMETER_BYTES,
    SHORT_STATEMENT_CHARS,
    SHORT_TRANSACTION_BYTES,
    SHORT_TRANSACTION_READS,
)
from mynode.base.pausing import TooLongError, without_pause
from mynode.base.sql_errors import DeadlockError, SqlError
from mynode.mvcc.keyspace import NOTIFICATIONS, TABLE_BYTES
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.relation.catalog import changes_catalog
from mynode.relation.counters import Numbers
from mynode.session.admission import must_count
from mynode.session.api import StatementReply, StatementRequest, TypeNames
from mynode.session.batch_messages import (
    BatchAnswer,
    BatchedCommit,
    BatchedStatement,
    Blocked,
    Job,
    Lost,
    Returned,
    Settled,
)
from mynode.session.effects import EarlyQuery, Emit, OpenFreshView, OpenView, RunInBatch
from mynode.session.explicit import BEGUN, COMMITTED, ENCODED_COMMIT, ExplicitTransactions, lost_conflict
from mynode.session.runner import Runner
from mynode.session.settings import DATABASE, TRACE, shows_system
from mynode.session.short import NeedsSessionError, Shared, Shortcut
from mynode.session.statistics import StatementCounts
from mynode.session.steps import Steps, WriteResult, decode_result, open_view
from mynode.session.transaction_block import TransactionBlock
from mynode.sql.engine import Description, ParsedStatement, SqlEngine
from mynode.sql.syntax import ast
from mynode.transactions.coordinator import Level, Submission
from mynode.transactions.large_commits import needs_staging
from mynode.values.packing import pack
from mynode.values.sizes import has_long_value

if TYPE_CHECKING:
    from mynode.session.data import SessionData

ShortSteps: TypeAlias = Steps[StatementReply | None]

_QUERIES: Final = frozenset(("select", "with", "values", "(select", "table", "call"))
"""How the statements begin that may only read."""
_CONTROL: Final = frozenset(
    [
        "begin",
        "start",
        "commit",
        "end",
        "rollback",
        "abort",
        "savepoint",
        "release",
        "set",
        "reset",
        "close",
        "unlisten",
        "show",
        "discard",
    ]
)
SHORT_WORDS: Final = _QUERIES | _CONTROL | {"insert", "update", "delete", "merge"}
"""How the statements begin that may be short."""
_USUALLY_WRITES: Final = 4
"""Routines are VOLATILE by default, although many only read. So their queries try that first, until so many in a row
have written."""
_READ_COMMITTED: Final = Level.READ_COMMITTED
_NEWEST: Final = OpenView(0)
_decode_tag: Final = lru_cache(256)(decode_result)


class ShortStatements:
    """Runs the short statements of one session.

    Args:
        usual_steps: those of a statement that runs alone.

    Its driver can end any wait by throwing `NeedsSessionError`. Invariant: when the steps return None, the statement
    has left nothing behind but a read set, and `Runner.submission` tells whether a batch may still commit it.
    """

    __slots__ = ("_data", "_engine", "_explicit", "_no_numbers", "_runner", "_shared", "_shortcut", "_usual_steps")

    def __init__(
        self,
        runner: Runner,
        explicit: ExplicitTransactions,
        usual_steps: Callable[[StatementRequest, ParsedStatement], Steps[None]],
        engine: SqlEngine,
        shared: Shared,
        random: Random,
    ) -> None:
        self._usual_steps = usual_steps
        self._runner = runner
        self._data = runner.data
        self._explicit = explicit
        self._engine = engine
        self._shared = shared
        self._shortcut = Shortcut(engine, shared, runner.now, random)
        self._no_numbers = Numbers(engine.numbers)

    def run(self, request: StatementRequest, counts: StatementCounts) -> ShortSteps:
        """The steps of a statement. They return its only reply, or None if it must run alone; see also `failed`."""
        block, word = self._data.block, counts.word
        if request.declared is not None:
            return self._describe(request, counts, request.declared)
        if block is not None:
            return self._control(request) if word in _CONTROL else self._in_block(request, counts, block)
        if self._data.needs_defaults:
            return self._with_defaults(request, counts)
        if word in _QUERIES:
            return self._read(request, counts)
        return self._control(request) if word in _CONTROL else self._write(request, counts)

    def failed(self, request: StatementRequest, counts: StatementCounts, error: MyNodeError) -> StatementReply | None:
        """The reply to a statement whose steps have raised this error; None if it must run alone."""
        block = self._data.block
        if isinstance(error, NeedsSessionError) or self._runner.is_unsure(request):
            return None
        if counts.word in ("commit", "end"):
            self._data.end_block()
        elif block is not None:
            block.fail()
        return self._runner.error(request, error, retryable=error.retryable and block is None).reply

    def _parse(self, sql: str) -> ParsedStatement:
        """Raises `TooLongError` if a long text is new, since nothing can pause here."""
        return self._engine.parse(sql) if len(sql) <= SHORT_STATEMENT_CHARS else without_pause(self._engine.parse, sql)

    def _control(self, request: StatementRequest) -> ShortSteps:
        try:
            parsed = self._engine.parse(request.sql)
        except SqlError:
            return None
        control, block = parsed.control, self._data.block
        if type(control) is ast.Begin and block is None:
            self._explicit.begin(request.sequence, control.isolation, control.is_read_only)
            return self._runner.reply(request, BEGUN, request.floor)
        if type(control) is ast.Commit:
            return None if block is None or control.chains else (yield from self._commit(request, block))
        if not _is_immediate(control):
            return None
        send, answer = self._usual_steps(request, parsed).send, None
        while type(effect := self._data.variables().run(send, answer)) is not Emit:
            answer = yield effect
        return effect.reply

    def _describe(self, request: StatementRequest, counts: StatementCounts, declared: TypeNames) -> ShortSteps:
        data = self._data
        if counts.word in _CONTROL or data.needs_defaults:
            return None

        def describe(source: ReadView | Transaction) -> Description | None:
            try:
                if isinstance(source, ReadView):
                    source = self._shared_read(source)[0]
                parsed = self._parse(request.sql)
                return data.variables().run(without_pause, self._engine.describe, parsed, source, declared)
            except MyNodeError:
                return None

        if data.block is None:
            query = EarlyQuery(data, describe)
            description, _ = query.result((yield query))
        else:
            description = describe((yield from self._runner.source()))
        if description is None:
            counts.has_failed()
            return None
        return self._runner.description(request, *description)

    # --- outside a transaction ----------------------------------------------------------------------------------------

    def _with_defaults(self, request: StatementRequest, counts: StatementCounts) -> ShortSteps:
        if counts.word in ("set", "reset"):  # It may choose another database.
            return None
        data, view = self._data, (yield from open_view(OpenFreshView()))
        if must_count(data.backend, self._engine.catalog(view), data.user, data.database):
            return None
        self._runner.enter(view, data.database)
        data.locks.timeout_ms = data.state.settings.effective.lock_timeout_ms
        return None if data.is_tracing else (yield from self.run(request, counts))

    def _read(self, request: StatementRequest, counts: StatementCounts) -> ShortSteps:
        general = self._shortcut.generalized(request)
        if counts.word == "with" and not self._is_query(general.sql):
            return (yield from self._write(request, counts))
        if self._data.temporary and self._shortcut.calls_writer(general):
            return None
        if tries_reading := counts.writes_in_a_row < _USUALLY_WRITES:
            query = EarlyQuery(self._data, partial(self._query, general, general is not request))
            result, version = query.result((yield query))
            if result is not None:
                counts.writes_in_a_row = 0
                return self._runner.reply(request, result, version)
            if not self._shortcut.calls_writer(general):
                counts.has_failed()
                return None
        reply = yield from self._write(request, counts)
        counts.writes_in_a_row = 0 if reply is None else counts.writes_in_a_row + 1
        if reply is None and tries_reading:
            counts.has_failed()
        return reply

    def _is_query(self, sql: str) -> bool:
        try:
            return isinstance(self._engine.parse(sql).ast, ast.Query)
        except SqlError:
            return True  # It fails as one.

    def _query(self, request: StatementRequest, is_generalized: bool, view: ReadView) -> WriteResult | None:
        """Run a query, which changes at most the settings. Returns None if it fails, or is not short."""
        numbers = self._with_last_numbers() if self._data.last_numbers else self._no_numbers
        try:
            transaction, now = self._shared_read(view)
            return self._shortcut.run(
                self._data, request, transaction, now, numbers, may_write=False, is_generalized=is_generalized
            )
        except MyNodeError:
            return None

    def _with_last_numbers(self) -> Numbers:
        return Numbers(self._engine.numbers, self._data.last_numbers.copy())

    def _shared_read(self, view: ReadView) -> tuple[Transaction, datetime]:
        reads = self._shared.reads
        shared = reads.get(database := self._data.state.settings.effective.database)
        if shared is None or shared[0].view is not view:
            shared = reads[database] = self._runner.transaction(view, record_reads=False), self._runner.now()
        return shared

    def _write(self, request: StatementRequest, counts: StatementCounts) -> ShortSteps:
        data = self._data
        if _commits_alone(data) or len(request.sql) > SHORT_STATEMENT_CHARS or has_long_value((request.parameters,)):
            return None
        context, settings = data.context(), data.state.settings.effective
        try:
            parameters = pack(request.parameters)
        except OverflowError, TypeError, ValueError:
            return None
        if len(parameters) + len(context) > SHORT_PARAMETER_BYTES or settings.is_read_only or settings.is_replica:
            return None
        # A client's very first statement knows no version yet, and the newest view contains no attempt at it.
        floor = request.floor or (yield from open_view(_NEWEST)).version
        types, columns = request.parameter_types, request.known_columns
        job = BatchedStatement(
            request.session_id, request.sequence, floor, request.sql, parameters, types, columns, context
        )
        submission = self._runner.submission_of(request, floor)
        answer: BatchAnswer | None = yield from _in_batch(job, submission)
        if isinstance(answer, Blocked):
            answer = yield from self._with_locks(job, submission, answer)
        if not isinstance(answer, Settled):
            if isinstance(answer, Returned) and answer.is_unfit:
                counts.has_failed()
            return None
        if answer.numbers is None:
            data.last_numbers.clear()
        elif answer.numbers:
            for sequence, number in answer.numbers.items():
                data.last_numbers.pop(sequence, None)
                data.last_numbers[sequence] = number
        result = _decode_tag(answer.result) if answer.result[:1] == b"\x92" else decode_result(answer.result)
        if isinstance(result, MyNodeError):
            raise result
        self._runner.committed = request.sequence
        return self._runner.reply(request, result, answer.version)

    def _with_locks(self, job: Job, submission: Submission, answer: BatchAnswer) -> Steps[BatchAnswer | None]:
        """Wait for the locks that block a job, and let it join later batches. Returns None after a deadlock."""
        locks = self._data.locks
        try:
            while isinstance(answer, Blocked) and not answer.is_unsure:
                wanted = answer.locks
                if locks.held and not wanted.keys() <= locks.held.keys():
                    # Waiting with some of its rows, in any order, could deadlock others who keep to one order.
                    wanted = dict(sorted((locks.held | wanted).items(), key=_tables_first))
                    locks.release_all()
                yield from locks.acquire(wanted, again=True, is_batched=True)
                answer = yield from _in_batch(job, submission)
        except DeadlockError:
            return None
        finally:
            locks.release_all(is_committed=isinstance(answer, Settled) and answer.has_released)
        return answer

    # --- in a transaction ---------------------------------------------------------------------------------------------

    def _in_block(self, request: StatementRequest, counts: StatementCounts, block: TransactionBlock) -> ShortSteps:
        general = self._shortcut.generalized(request)
        try:
            parsed = self._parse(general.sql)
        except SqlError:
            return None
        except TooLongError:
            counts.has_failed()
            return None
        only_reads = parsed.is_read_only and (block.is_read_only or not self._shortcut.calls_writer(general))
        if block.is_read_only and not only_reads:
            return None
        coordinator = block.coordinator
        if only_reads and coordinator is not None and coordinator.level is _READ_COMMITTED:
            transaction, block.has_snapshot = coordinator.transaction, True

            def run_on(view: ReadView) -> WriteResult:
                self._runner.move_to(block, view)  # If it stays unconfirmed, the next statement moves on anyway.
                return self._run(general, general is not request, counts, block, False, transaction)

            query = EarlyQuery(self._data, run_on)
            return self._runner.reply(request, *query.result((yield query)))
        coordinator = yield from self._runner.opened(block)
        if only_reads:
            result = self._run(general, general is not request, counts, block, False, coordinator.transaction)
        else:
            work = partial(self._run, general, general is not request, counts, block, True)
            result = yield from self._explicit.locked(coordinator, parsed, work)
        return self._runner.reply(request, result, coordinator.transaction.version)

    def _run(
        self,
        request: StatementRequest,
        is_generalized: bool,
        counts: StatementCounts,
        block: TransactionBlock,
        may_write: bool,
        transaction: Transaction,
    ) -> WriteResult:
        data = self._data
        numbers = self._with_last_numbers() if may_write or data.last_numbers else self._no_numbers
        try:
            result = self._shortcut.run(
                data, request, transaction, block.now, numbers, may_write=may_write, is_generalized=is_generalized
            )
        except MyNodeError as error:
            numbers.give_back()
            counts.has_failed()
            raise NeedsSessionError("the statement has failed, or is not short") from error
        if may_write:
            data.last_numbers = numbers.last
        return result

    def _commit(self, request: StatementRequest, block: TransactionBlock) -> ShortSteps:
        data, coordinator = self._data, block.coordinator
        if block.deferral.has_notes or data.cursors.by_name or data.discarded:
            return None
        version = request.floor if coordinator is None else coordinator.transaction.version
        if coordinator is not None and coordinator.transaction.writes:
            transaction = coordinator.transaction
            room_bytes = SHORT_TRANSACTION_BYTES - transaction.writes.size_bytes
            if not coordinator.validates_at_most(SHORT_TRANSACTION_READS, room_bytes):
                return None
            if changes_catalog(transaction) or _commits_alone(data) or needs_staging(transaction.writes):
                return None
            if transaction.writes.taken_id:
                return None  # Its notes would also count for the rows that later jobs of a batch overwrite.
            if data.state.settings.channels and any(key[:1] == NOTIFICATIONS for key in transaction.writes.values):
                return None  # It must hear itself before its reply, and a batcher can answer before this node applies.
            submission = self._explicit.submission_of(request, coordinator)
            job = _commit_of(submission, (yield from coordinator.final()), self._runner.now() - block.now)
            answer = yield from _in_batch(job, submission)
            if isinstance(answer, Lost):
                yield from coordinator.check_duplicates()
                raise lost_conflict(coordinator.level)
            if not isinstance(answer, Settled) or answer.result != ENCODED_COMMIT:
                return None
            version = answer.version
            data.locks.release_all(is_committed=answer.has_released)
        data.use(data.end_block())
        return self._runner.reply(request, COMMITTED, version)


def _commits_alone(data: SessionData) -> bool:
    """The batcher knows no temporary schema and no ON COMMIT, and the gate checks no advisory locks of a batch."""
    return data.temporary is not None or data.advisory.is_used


def _tables_first(lock: tuple[bytes, object]) -> tuple[bool, bytes]:
    return len(lock[0]) != TABLE_BYTES, lock[0]


def _is_immediate(control: object) -> bool:
    """Whether the usual steps are quick, and wait at most for a view, before they change anything."""
    if type(control) is ast.SetVariable:
        return control.name != DATABASE
    if type(control) is ast.SetTransaction:
        return control.snapshot is None
    if type(control) is ast.Show:
        return control.name not in (TRACE, "is_superuser") and not shows_system(control)
    return type(control) in (ast.Rollback, ast.Savepoint, ast.Release, ast.CloseCursor, ast.Unlisten, ast.Discard)


def _commit_of(submission: Submission, final: Transaction, took: timedelta) -> BatchedCommit:
    reads, statement = final.reads, (submission.session, submission.sequence, submission.floor)
    read = tuple(reads.keys), tuple(reads.ranges), tuple(reads.present)
    return BatchedCommit(*statement, final.version, *read, dict(final.writes.values), took.total_seconds())


def _in_batch(job: Job, submission: Submission) -> Steps[BatchAnswer]:
    """Hand a job to the batcher. Until it answers, the job may be applied."""
    if submission.is_unsure:  # A batch without writes stores no outcome, so the earlier entry could still be applied.
        return Returned(is_unsure=True)
    submission.is_unsure = True
    answer = yield RunInBatch(job)
    if isinstance(answer, (Settled, Lost)):
        submission.is_unsure = False
    elif isinstance(answer, (Blocked, Returned)):
        submission.is_unsure = answer.is_unsure
    else:
        unreachable(f"a job was answered with {answer}")
    return answer
