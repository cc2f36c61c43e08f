"""Runs the plan of a statement in a transaction, and builds the reply for the client.

`autocommit`, `explicit` and `cursor_control` decide in which transaction a statement runs, and when that transaction
commits. All of them use a `Runner` for the statement itself.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from contextvars import copy_context
from copy import copy
from dataclasses import replace
from datetime import datetime
from functools import partial
from math import inf
from random import Random
from typing import Final, TypeAlias

from msgspec import Struct
from msgspec.structs import replace as changed

from mynode.base.errors import MyNodeError
from mynode.base.frozen import Frozen
from mynode.base.ids import SessionId, Version
from mynode.base.invariant import unreachable
from mynode.base.limits import MAX_STORED_RESULT_BYTES, ROWS_PER_BATCH, SHORT_ROWS_BYTES
from mynode.base.pausing import TooLongError, in_place, without_waits
from mynode.base.sql_errors import (
    ActiveTransactionError,
    FeatureNotSupportedError,
    InvalidParameterValueError,
    InvalidStatementNameError,
    SerializationFailureError,
    SqlError,
)
from mynode.machine.outcomes import Committed, Outcome, Refused
from mynode.mvcc.keyspace import CATALOG
from mynode.mvcc.locks import Locks
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.mvcc.writeset import WriteSet
from mynode.relation.catalog import changes_catalog, read_catalog
from mynode.relation.counters import Numbers
from mynode.relation.database_names import FIRST_NAME
from mynode.relation.databases import find_database, was_dropped
from mynode.relation.keys import CATALOG_END
from mynode.relation.newer_rights import NewerRights, rights_differ
from mynode.relation.roles import ALWAYS, FIRST_IDENTITY, identity
from mynode.relation.temporary import before_commit
from mynode.session import as_of as old_views
from mynode.session import databases, repeated
from mynode.session.admission import admit
from mynode.session.api import (
    ColumnInfo,
    Completion,
    ErrorInfo,
    Notice,
    Row,
    StatementReply,
    StatementRequest,
    TransactionStatus,
    TypeNames,
    check_columns,
)
from mynode.session.attempts import NeedsSessionError, settings_for_attempts
from mynode.session.backends import LOCKS_LOST
from mynode.session.cursors import query_of
from mynode.session.data import SessionData
from mynode.session.effects import SNAPSHOT, Emit, OpenFreshView
from mynode.session.plans import Bound, KnownPlans, Plans
from mynode.session.settings import DATABASE, shown_columns
from mynode.session.state import SessionState
from mynode.session.state_changes import split_changes
from mynode.session.steps import (
    Steps,
    WriteResult,
    decode_result,
    encode_result,
    open_view,
)
from mynode.session.system_settings import alter_system
from mynode.session.tracing import COLUMNS as TRACE_COLUMNS
from mynode.session.tracing import Point
from mynode.session.transaction_block import TransactionBlock, command_of
from mynode.sql.builtins.system import OF_VALUES
from mynode.sql.catalog.privileges import current_role, hide_unreadable_rows
from mynode.sql.engine.engine import ParsedStatement, PreparedStatement, SqlEngine
from mynode.sql.execution.output import KeptBatches
from mynode.sql.runtime.context import Execution, ExecutionContext, Export, in_batches, map_batches, popped
from mynode.sql.syntax import ast
from mynode.transactions.advisory import locks_lost
from mynode.transactions.coordinator import Coordinator, Level, Submission, serialization_failure
from mynode.transactions.effects import Proof
from mynode.transactions.lock_messages import TurnedAway
from mynode.values.sizes import estimated_bytes, has_long_value
from mynode.values.text import shortened
from mynode.values.types import SqlType
lazy from mynode.session import restarts
lazy from mynode.sql.engine import past_engine, past_rows
lazy from mynode.sql.execution.cursor import Cursor

_WithArguments: TypeAlias = Callable[[Transaction], StatementRequest]

_LEVELS: Final = {level.value: level for level in Level}
_VERSION_DIGITS: Final = 20
_IDLE: Final = TransactionStatus.IDLE
_DESCRIBED: Final = Completion("DESCRIBE", -1)
_STRONGEST: Final = Level.SERIALIZABLE

_MOST_STORED_MEMORY_BYTES: Final = 32 * MAX_STORED_RESULT_BYTES
"""Rows that take more memory certainly do not fit into the outcome table."""


class Collected(Frozen):
    """The whole result of a statement, in the batches in which it can be sent."""

    completion: Completion
    columns: tuple[ColumnInfo, ...] = ()
    batches: KeptBatches | tuple[()] = ()

    @classmethod
    def of(cls, run: Execution, columns: tuple[ColumnInfo, ...]) -> Collected:
        """Run an execution to its end."""
        batches = KeptBatches()
        while True:
            try:
                batches.add(next(run))
            except StopIteration as stop:
                return cls(stop.value, columns, batches)

    def again(self) -> Execution:
        """An execution that returns this result."""
        yield from self.batches
        return self.completion

    def at_once(self) -> tuple[WriteResult, bytes] | None:
        """The result, and its form in the outcome table; None if it is too large for that."""
        if self.batches and self.batches.size_bytes > _MOST_STORED_MEMORY_BYTES:
            return None
        result = WriteResult(self.completion, self.columns, [row for batch in self.batches for row in batch])
        encoded = encode_result(result)
        return None if result.rows and len(encoded) > MAX_STORED_RESULT_BYTES else (result, encoded)


class FirstRows(Struct, eq=False):
    """A query that has run for as long as its result was short. It has its `completion` if these `rows` are all."""

    prepared: PreparedStatement
    context: ExecutionContext
    run: Execution
    rows: list[Row] = []
    completion: Completion | None = None

    def with_rest(self) -> Execution:
        """An execution that returns these rows, and then the others. Only the last of these can be long."""
        batches, self.rows = [*in_batches(self.rows[:-1]), self.rows[-1:]] if self.rows else [], []
        yield from popped(batches)
        return self.completion or (yield from self.run)

    def drop(self) -> None:
        """End the run, and forget its rows."""
        self.run.close()
        self.rows = []


class Runner:
    """What all statements of one session have in common, however they are committed.

    Attributes:
        session_id: identifies the session in all messages and in the outcome table.
        now: the wall clock.
        clock: the same for the functions of SQL, whose readings a replay repeats.
        data: the session's transaction and state. Each final reply reports them.
        submission: that of the last statement that was sent to the log or to the batcher.
    """

    __slots__ = (
        "_engine",
        "_plans",
        "_random",
        "_reported",
        "_sql_random",
        "_timeout_ms",
        "_told_state",
        "clock",
        "committed",
        "data",
        "late_arguments",
        "now",
        "session_id",
        "submission",
    )

    def __init__(
        self,
        session_id: SessionId,
        *,
        engine: SqlEngine,
        plans: Plans,
        now: Callable[[], datetime],
        random: Random,
        data: SessionData,
    ) -> None:
        self.session_id = session_id
        self.now = now
        self.data = data
        self.submission = Submission(session_id, 0, 0)
        self.committed = 0
        """The sequence number of the last statement that has committed by itself."""
        self._engine = engine
        self._plans = plans
        self._random = random
        self.clock, self._sql_random = (
            (now, random) if data.roaming is None else (data.roaming.clock, data.roaming.random)
        )
        self._told_state: SessionState | None = None
        """For as long as the session has this state, its replies have no news of it, and these two fields."""
        self._timeout_ms: int | None = None
        self._reported: Mapping[str, str] | None = None
        self.late_arguments: tuple[int, _WithArguments] | None = None
        """The number of an EXECUTE outside a transaction, and its arguments. They must read the statement's view."""

    # --- what a statement reads --------------------------------------------------------------------------------------

    def enter(self, view: ReadView, database: str) -> None:
        """Let the session into a database, and adopt the stored defaults. Raises the errors of `admit`.

        The view must be fresh, or a node that is behind would overlook a default or a limit.
        """
        data, catalog = self.data, self._engine.catalog(view)
        if (name := admit(data.backend, catalog, data.user, database, self.now())) != data.database:
            data.use(data.state.settings.set(DATABASE, None if name == FIRST_NAME else name))
        data.take_defaults(view, catalog)
        if data.roaming is not None:
            data.roaming.enter(view.version)

    def snapshot(self, fresh: ReadView) -> ReadView:
        """The view on which a statement begins. Only that of a replay can differ from the fresh one."""
        return fresh if self.data.roaming is None else self.data.roaming.snapshot(fresh)

    def opened(
        self, block: TransactionBlock, fresh: ReadView | None = None, *, takes_snapshot: bool = True
    ) -> Steps[Coordinator]:
        """The block's coordinator, with the view that its level gives to the next statement."""
        snapshot = None
        if block.needs_snapshot:
            snapshot = self.snapshot(fresh := fresh or (yield from open_view(SNAPSHOT)))
            if block.coordinator is not None:
                block.coordinator.confirm(fresh)
        elif not self.knows_rights:
            yield from open_view(SNAPSHOT)
        if snapshot is None and block.transaction is not None and not block.holds_view:
            block.see((yield from old_views.view_again(block.transaction)))
        granted = (yield from self.data.advisory.view_of_grant()) if self.data.advisory.is_granted else None
        return self.opened_on(block, snapshot, granted, takes_snapshot=takes_snapshot)

    def opened_on(
        self,
        block: TransactionBlock,
        snapshot: ReadView | None,
        granted: ReadView | None = None,
        *,
        takes_snapshot: bool = True,
    ) -> Coordinator:
        """`opened` after its waits: for a snapshot if the block needs one, and for the view of new advisory locks."""
        if (coordinator := block.coordinator) is None:
            coordinator = self._open(block, snapshot or unreachable("a new transaction needs a snapshot"))
        elif snapshot is not None and not (block.holds_view and snapshot is coordinator.transaction.view):
            self.move_to(block, snapshot)
        coordinator.may_move = not (block.has_snapshot and self.data.cursors.need_same_view)
        if granted is not None and coordinator.is_lenient and coordinator.move_to(granted):
            block.see(granted)
        if coordinator.level is not Level.READ_COMMITTED:
            coordinator.transaction.rights = self._newer_rights(coordinator.transaction, is_past=block.is_imported)
        block.is_first_query = not block.has_snapshot
        block.has_snapshot |= takes_snapshot
        return coordinator

    def _open(self, block: TransactionBlock, view: ReadView) -> Coordinator:
        transaction = self.transaction(view, record_reads=not block.is_read_only)
        coordinator = block.open(self.coordinator(transaction, self.level_of(block.isolation)))
        usual = self.level_of(self.data.state.settings.effective.isolation)
        coordinator.keeps_view |= coordinator.level is _STRONGEST is not usual
        return coordinator

    @property
    def knows_rights(self) -> bool:
        """Whether a statement that takes no snapshot can take its rights from the newest view of this process."""
        return self.data.identity is FIRST_IDENTITY or self.data.backend.has_newest_rights()

    def _newer_rights(self, transaction: Transaction, *, is_past: bool) -> NewerRights | None:
        if self.data.identity is FIRST_IDENTITY or (newest := self.data.backend.newest_view()) is None:
            return None
        if not (is_past or newest.newest_exceeds(CATALOG, CATALOG_END, transaction.version)):
            return None
        then, today = self._engine.committed_catalog(transaction), Transaction(newest, record_reads=False)
        today.database = transaction.database
        is_gone = transaction.database and was_dropped(newest, transaction.database, transaction.version)
        now = then if is_gone else self._engine.committed_catalog(today)
        return NewerRights(now, is_past) if rights_differ(then, now) or (is_past and now.has_row_security) else None

    def commit(
        self, coordinator: Coordinator, submission: Submission, result: bytes, *, waits: bool = True, locks: bool = True
    ) -> Steps[Outcome | TurnedAway]:
        """`Coordinator.commit`. If rights change, it then waits until open transactions on other nodes notice."""
        is_ddl = changes_catalog(coordinator.transaction)
        changes_rights = is_ddl and self._changes_rights(coordinator.transaction)
        replaced = restarts.replaced_counters(coordinator.transaction) if is_ddl else []
        outcome = yield from coordinator.commit(submission, result, waits=waits, locks=locks)
        if changes_rights and isinstance(outcome, Committed):
            self.data.backend.spread(outcome.version)
        if replaced and isinstance(outcome, Committed):
            restarts.retire(replaced, self._engine.numbers.source)
        return outcome

    def _changes_rights(self, transaction: Transaction) -> bool:
        if not hasattr(transaction, "view"):  # It has let go of it.
            return True
        before = self._engine.committed_catalog(transaction)
        return len(before.roles) > len(ALWAYS) and rights_differ(before, self._engine.catalog(transaction))

    def move_to(self, block: TransactionBlock, view: ReadView) -> None:
        """Give the next statement a newer view. Raises an `SqlError` if the database is gone, since ids are reused."""
        before = block.transaction
        if before is not None and before.database and before.database != self.transaction(view).database:
            raise serialization_failure(Level.READ_COMMITTED, "a concurrent DROP DATABASE")
        block.move_to(view)

    def import_snapshot(self, block: TransactionBlock, name: str) -> Steps[None]:
        """SET TRANSACTION SNAPSHOT: begin on the version that `pg_export_snapshot` has named, as `pg_dump --jobs` does.

        The transaction becomes READ ONLY, because nothing could validate its writes against so old a view.
        If the catalog has changed since, the role may have lost privileges. Only a superuser can go on then.
        """
        if block.coordinator is not None:
            raise ActiveTransactionError("SET TRANSACTION SNAPSHOT must be called before any query")
        level = self.level_of(block.isolation)
        if level is Level.READ_COMMITTED:
            raise FeatureNotSupportedError("a snapshot-importing transaction must be SERIALIZABLE or REPEATABLE READ")
        if not (name.isascii() and name.isdecimal() and len(name) < _VERSION_DIGITS):
            raise InvalidParameterValueError(f'invalid snapshot identifier: "{shortened(name)}"')
        newest = yield from open_view(OpenFreshView())
        past = old_views.imported_view(newest, int(name), self.now())
        is_superuser = current_role(self._engine.catalog(self.transaction(newest))).is_superuser
        if not is_superuser and newest.newest_exceeds(CATALOG, CATALOG_END, past.version):
            raise serialization_failure(level, "a change of the schema or of privileges since the snapshot")
        block.set_modes(None, is_read_only=True)
        block.open(self.coordinator(self.transaction(past, record_reads=False), level)).keeps_view = True
        block.has_snapshot = block.is_imported = True

    def level_of(self, isolation: str) -> Level:
        """The level that a transaction gets if it asks for this one."""
        return _LEVELS.get(isolation, Level.READ_COMMITTED)

    def coordinator(self, transaction: Transaction, level: Level) -> Coordinator:
        """The coordinator for a new transaction."""
        data = self.data
        allowed = data.allowance
        transaction.writes.use_files(allowed.files, allowed.work_bytes)
        return Coordinator(transaction, level, data.locks, self._engine.committed_catalog, data.advisory)

    def under_new_id(self) -> Runner:
        """A runner for the same session whose outcomes do not replace those of the client's statements."""
        return Runner(
            self._random.randbytes(16),
            engine=self._engine,
            plans=self._plans,
            now=self.now,
            random=self._random,
            data=self.data,
        )

    def submission_of(self, request: StatementRequest, floor: Version) -> Submission:
        """The statement's submission. If it has come back from the batcher, it has one already."""
        if self.submission.sequence != request.sequence or not self.submission.is_unsure:
            self.submission = Submission(self.session_id, request.sequence, floor)
        return self.submission

    def is_unsure(self, request: StatementRequest) -> bool:
        """Whether an entry of this statement may still be applied."""
        return self.submission.is_unsure and self.submission.sequence == request.sequence

    def transaction(self, view: ReadView, record_reads: bool = True) -> Transaction:
        """A new transaction in the session's database. Raises `InvalidCatalogNameError` if the database was dropped."""
        writes = WriteSet()
        transaction = Transaction(view, record_reads, writes, view.version, writes, False, record_reads)
        if (database := self.data.state.settings.effective.database) != FIRST_NAME:
            transaction.database = find_database(transaction, database)
        return transaction

    def source(self) -> Steps[Transaction]:
        """The transaction for a read-only statement: the open transaction, or a new one on a fresh view."""
        if self.data.block is not None:
            return (yield from self.opened(self.data.block)).transaction
        return self.transaction((yield from open_view(SNAPSHOT)), record_reads=False)

    def check_deferred(self, block: TransactionBlock) -> Steps[None]:
        """Check the deferred constraints before COMMIT. Raises the errors of `Deferral.settle`."""

        def check(transaction: Transaction) -> None:
            try:
                block.notices = self._engine.check_deferred(self.context(transaction, (), block.now), block.deferral)
            except SqlError as error:
                hide_unreadable_rows(error, self._engine.catalog(transaction))
                raise

        if block.deferral.has_notes:
            yield from self.locked((yield from self.opened(block)), check)
        if block.deferral.restarts:
            yield from self._check_restarts(block)

    def _check_restarts(self, block: TransactionBlock) -> Steps[None]:
        def stop(transaction: Transaction) -> restarts.Stopped:
            return restarts.stop(block.deferral.restarts, self.context(transaction, (), block.now).numbers, transaction)

        coordinator = yield from self.opened(block)
        if stopped := (yield from self.locked(coordinator, stop)):
            restarts.rely_on(stopped, coordinator, (yield from open_view(OpenFreshView())))

    def locked[T](
        self, coordinator: Coordinator, work: Callable[[Transaction], T], proof: Proof | None = None
    ) -> Steps[T]:
        """`Coordinator.run`, for work that also changes the session: each run finds the session as the first did."""
        data = self.data
        numbers, mark = data.last_numbers, data.mark()
        runs, tape, roaming = 0, data.tape, data.roaming
        recorded = {} if tape is None else tape.mark()

        def run(transaction: Transaction) -> T:
            nonlocal runs
            runs += 1
            data.last_numbers = numbers.copy()
            if data.advisory.is_used:
                data.advisory.run_again()
            if runs > 1 and tape is not None:
                tape.rewind(recorded)
            if runs > 1 and data.rollback_to(mark, keeps_locks=True):
                data.set_variables()
            return work(transaction) if roaming is None else roaming.watched(work, transaction, data.block)

        steps = coordinator.run(run, proof)
        return steps if roaming is None else roaming.checked(steps)

    def for_past(self, past: ReadView, newest: ReadView) -> Runner:
        """The runner for a query of the past. Privileges and policies hold both as they were and as they are."""
        if identity() is FIRST_IDENTITY:
            return self
        runner, today = copy(self), self.transaction(newest, record_reads=False)
        if newest.newest_exceeds(CATALOG, CATALOG_END, past.version) or self._engine.catalog(today).has_row_security:
            runner._engine = past_engine.PastEngine(self._engine, self.transaction(past), today)
            runner._plans = Plans(runner._engine, KnownPlans())
        return runner

    def _with_past(
        self, parsed: ParsedStatement, transaction: Transaction, clock: Callable[[], datetime], values: Row | None
    ) -> ParsedStatement:
        """The statement with the past that it reads, if it is an `ast.FromPast`."""
        if type(parsed.ast) is not ast.FromPast:
            return parsed
        parsed, newest = self._engine.parse_exactly(parsed), self.data.backend.fresh_view() or transaction.view
        tree = parsed.ast if isinstance(parsed.ast, ast.FromPast) else unreachable("literals do not change the kind")
        now = clock()

        def open_past(when: ast.IntegerLiteral | ast.StringLiteral | None) -> tuple[SqlEngine, Transaction]:
            past = newest if when is None else old_views.view_as_of(newest, when, now)
            return self.for_past(past, newest)._engine, self.transaction(past, record_reads=False)

        return past_rows.with_past(parsed, tree, values, open_past)

    def before_commit(self, transaction: Transaction) -> None:
        """Carry out the ON COMMIT of the session's temporary tables. The transaction is proposed next."""
        schema = self.data.temporary
        if schema is not None and transaction.writes:
            before_commit(transaction, self._engine.catalog(transaction), schema)

    def describe(
        self, request: StatementRequest, parsed: ParsedStatement, declared: Sequence[str | None]
    ) -> Steps[None]:
        """Reply with the types of the statement's parameters and the columns that it returns. Raises its `SqlError`.

        Args:
            declared: the types that the client gives the first parameters; None where it leaves the choice to the
                server.
        """
        if not isinstance(parsed.control, ast.TransactionControl):  # drivers prepare the ROLLBACK of a failed block
            self.data.check_usable()
        columns: tuple[ColumnInfo, ...] = ()
        types: tuple[SqlType, ...] = ()
        if parsed.control is None:
            source = yield from self.source()
            types, columns = self._engine.describe(self._with_past(parsed, source, self.now, None), source, declared)
        elif isinstance(parsed.control, ast.Show):
            columns = shown_columns(parsed.control)
        elif isinstance(parsed.control, ast.ExplainTrace):
            columns = TRACE_COLUMNS
        elif isinstance(parsed.control, ast.Execute):
            source = yield from self.source()
            with suppress(InvalidStatementNameError):  # It may be prepared before EXECUTE runs.
                statement = self._engine.called(prepare := self._prepare(parsed.control), parsed.control, parsed.text)
                _, columns = self._engine.describe(statement, source, self._engine.declared_by(prepare, source))
        elif isinstance(parsed.control, ast.Fetch) and not parsed.control.moves:
            cursor = self.data.cursors.by_name.get(parsed.control.cursor)  # It may be declared before FETCH runs.
            columns = () if cursor is None else cursor.columns
        elif isinstance(parsed.control, ast.DeclareCursor):
            source = yield from self.source()
            types, _ = self._engine.describe(query_of(parsed, parsed.control, self._engine), source, declared)
        yield Emit(self.description(request, types, columns))

    def description(
        self, request: StatementRequest, types: tuple[SqlType, ...], columns: tuple[ColumnInfo, ...]
    ) -> StatementReply:
        """The reply to a request that only describes its statement."""
        return changed(self.last_reply(request, request.floor, columns or None, (), _DESCRIBED), parameter_types=types)

    # --- EXECUTE -----------------------------------------------------------------------------------------------------

    def called(
        self,
        request: StatementRequest,
        call: ast.Execute,
        locked: Callable[[Coordinator, ParsedStatement, _WithArguments], Steps[StatementRequest]],
    ) -> Steps[tuple[StatementRequest, ParsedStatement]]:
        """The request that the client would have sent without EXECUTE: the prepared statement, with the arguments as
        parameters.

        After `PREPARE add AS INSERT INTO t VALUES ($1, $2)`, `EXECUTE add(1 + 1, 'x')` becomes this INSERT with (2,
        'x'). In a transaction block, `locked` computes the arguments.
        """
        self.data.check_usable()
        whole, promised = self.data.find_prepared(call.name)
        prepare, block = self._engine.parse(whole), self.data.block
        statement = self._engine.called(prepare, call, request.sql)
        bare = replace(request, sql=statement.text, parameters=(), parameter_types=(), more=())

        def arguments(transaction: Transaction) -> StatementRequest:
            if block is None and any(isinstance(each, ast.FunctionCall) for each in ast.walk(call.arguments)):
                transaction.notes.statements += 1  # The next run may get other values, so it must not be a recheck.
            context = self.context(transaction, request.parameters, self.now())
            values, types = self._engine.arguments(prepare, call, context)
            if promised and (columns := self._engine.check_prepared(prepare, transaction)[1]) != promised:
                read_catalog(transaction)  # The view may be older than the PREPARE.
                check_columns(promised, columns)
            return replace(bare, parameters=values, parameter_types=types)

        if block is None:
            self.late_arguments = request.sequence, arguments
            return bare, statement
        block.impure_runs += 1  # Its arguments may call anything.
        called = yield from locked((yield from self.opened(block)), statement, arguments)
        if self.data.advisory.is_used:  # The runs of the statement would forget these calls.
            self.data.settle_advisory_locks()
        return called, statement

    def has_late_arguments(self, request: StatementRequest) -> bool:
        """Whether the request stands for an EXECUTE, and lacks its parameters until `with_arguments`."""
        return self.late_arguments is not None and self.late_arguments[0] == request.sequence

    def with_arguments(self, request: StatementRequest, transaction: Transaction) -> StatementRequest:
        """The request, with the arguments of its EXECUTE if it has one. Each run computes them again."""
        late = self.late_arguments
        if late is None or late[0] != request.sequence:
            return request
        called = late[1](transaction)
        return replace(request, parameters=called.parameters, parameter_types=called.parameter_types)

    def _prepare(self, call: ast.Execute) -> ParsedStatement:
        return self._engine.parse(self.data.prepared_text(call.name))

    def context(self, transaction: Transaction, parameters: Row, now: datetime) -> ExecutionContext:
        """The context for one run of a statement. Raises `AdvisoryLocksLostError`."""
        data = self.data
        if data.advisory.is_used:
            data.advisory.check(transaction.view)
        numbers = Numbers(self._engine.numbers, data.last_numbers, data.tape)
        if transaction.record_reads:
            transaction.take_id = numbers.take_id
        deferral = None if data.block is None else data.block.deferral
        return ExecutionContext(transaction, parameters, now, self._sql_random, self.clock, numbers, data, deferral)

    # --- running -----------------------------------------------------------------------------------------------------

    def first_rows(self, request: StatementRequest, bound: Bound, transaction: Transaction, now: datetime) -> FirstRows:
        """Run a query that needs no locks to its end, or until its result is no longer short. Raises its `SqlError`."""
        context = self.context(transaction, bound.parameters, now)
        run, rows_bytes = self._start(request, bound, context), 0
        rows: list[Row] = []
        try:
            while rows_bytes <= SHORT_ROWS_BYTES:
                rows += (batch := next(run))
                rows_bytes += estimated_bytes(batch)
        except StopIteration as stop:
            return FirstRows(bound.prepared, context, run, rows, stop.value)
        return FirstRows(bound.prepared, context, run, rows)

    def send_rows(self, request: StatementRequest, first: FirstRows) -> Steps[None]:
        """Send the first rows of a query, and all others. A long, plain scan begins again, from its records."""
        prepared, context = first.prepared, first.context
        if first.completion is not None and not (self.data.state.settings.local and self.has_local_formats()):
            version = context.transaction.version
            yield Emit(self.last_reply(request, version, prepared.columns or None, first.rows, first.completion))
            return
        if (records := prepared.export(context) if request.takes_records else None) is not None:
            first.drop()
        self.keep_time(request, context.now)
        yield from self.send(request, context.transaction.version, prepared.columns, records or first.with_rest())

    def time_of(self, request: StatementRequest) -> datetime:
        """`now()` for a query outside a transaction. A replay, which continues a long result, gets its original's."""
        tape = self.data.tape
        return self.now() if tape is None or request.draws is None else tape.value("now", self.now)

    def keep_time(self, request: StatementRequest, now: datetime) -> None:
        """Record the result of `time_of`, since the query's rows may be sent in parts."""
        if self.data.tape is not None and self.data.block is None and request.draws is None:
            self.data.tape.value("now", lambda: now)

    def send(
        self, request: StatementRequest, version: Version, columns: tuple[ColumnInfo, ...] | None, run: Export
    ) -> Steps[None]:
        """Send the rows of an execution as they come, and the final reply."""
        columns = columns or None
        held: Sequence[Row] = []
        is_of_write = self.committed == request.sequence
        part = partial(StatementReply, self.session_id, request.sequence, version, is_of_write=is_of_write)
        roaming = self.data.roaming

        def emit_part() -> Emit:
            nonlocal roaming
            trail, roaming = None if roaming is None else roaming.trail_of_part(self.data, request, version), None
            settings = self.data.state.settings
            reported = settings.effective.reported if settings.changed else None
            return Emit(part(columns, held, reported=reported, trail=trail))

        while True:
            try:
                batch = next(run)
            except StopIteration as stop:
                completion: Completion = stop.value
                break
            if held and _fit_together(held, batch):
                held = [*held, *batch]
                continue
            if held:
                yield emit_part()
                columns = None
            held = batch
            if has_long_value(batch):  # Two of them would be in memory at once.
                yield emit_part()
                columns, held, batch = None, [], []
        if held and self.has_local_formats():  # They end with the statement, but count for its rows.
            yield emit_part()
            columns, held = None, []
        yield Emit(self.last_reply(request, version, columns, held, completion))

    def has_local_formats(self) -> bool:
        """Whether a statement outside a transaction has set the time zone or a style for itself alone."""
        local = self.data.state.settings.local
        return bool(local) and self.data.block is None and not local.keys().isdisjoint(OF_VALUES)

    def send_collected(self, request: StatementRequest, version: Version, result: Collected) -> Steps[None]:
        """Like `send`, for a result that is complete."""
        rows = result.batches.few_rows() if result.batches else ()
        if rows is None or (rows and self.has_local_formats()):
            yield from self.send(request, version, result.columns, result.again())
        else:
            yield Emit(self.last_reply(request, version, result.columns or None, rows, result.completion))

    def collect(
        self, request: StatementRequest, parsed: ParsedStatement, now: datetime, transaction: Transaction
    ) -> Collected:
        """Run a statement whose rows must wait until it has its locks, or until it is committed.

        Raises the statement's `SqlError` or `QueryMemoryError`.
        """
        if isinstance(parsed.control, ast.AlterSystem):
            return Collected(alter_system(transaction, parsed.control, self._engine.catalog(transaction)).completion)
        is_read_only = self.data.block is None and self.data.state.settings.effective.is_read_only
        if is_read_only and type(parsed.ast) is not ast.DropTemporary:
            transaction = transaction.unrecorded()
            if (command := command_of(parsed)) not in ("DO", "CALL"):  # These fail at their first write.
                transaction.check_writable(command)
        if isinstance(parsed.control, ast.DatabaseControl):
            context = self.context(transaction, (), now)
            context.engine = self._engine
            return Collected(databases.change_databases(parsed.control, context))
        if self.late_arguments is not None:
            request = self.with_arguments(request, transaction)
        bound = self.bound(request, parsed, transaction)
        if request.more and isinstance(parsed.ast, (ast.Insert, ast.Update, ast.Delete)):
            run = self._repeated(request, parsed, bound, transaction, now)
        else:
            run = self._start(request, bound, self.context(transaction, bound.parameters, now))
        return Collected.of(run, bound.prepared.columns)

    def try_reading(
        self, request: StatementRequest, prepared: PreparedStatement, transaction: Transaction, now: datetime
    ) -> Collected | None:
        """The result of a query whose VOLATILE routines only read, as an attempt (`session.attempts`); else None."""
        context = self.context(transaction, request.parameters, now)
        context.settings, context.attempt = settings_for_attempts(self.data), "query"
        try:
            return copy_context().run(without_waits, inf, lambda: Collected.of(prepared.run(context), prepared.columns))
        except SqlError, NeedsSessionError, TooLongError:
            return None

    def explained(self, text: str, view: ReadView) -> list[str]:
        """The lines of EXPLAIN for a statement whose parameters are not known. Raises an `SqlError`."""
        if not isinstance(self._engine.parse(text).ast, ast.DataStatement):  # `ANALYZE SELECT …` must not run here.
            return []
        transaction = self.transaction(view, record_reads=False)
        parsed = self._engine.parse(f"EXPLAIN {text}")
        types, _ = self._engine.describe(parsed, transaction, ())
        parameters: Row = (None,) * len(types)
        run = self._engine.prepare(parsed, transaction, parameters).run(
            self.context(transaction, parameters, self.now())
        )
        return [str(line) for batch in run for (line,) in batch]

    def cursor(
        self, request: StatementRequest, parsed: ParsedStatement, transaction: Transaction, now: datetime
    ) -> Cursor:
        """Begin a query whose client fetches the rows in portions. Raises its `SqlError`."""
        prepared = self.prepared(request, parsed, transaction)
        context = self.context(transaction, request.parameters, now)

        def resume() -> None:
            """Other statements may have changed the settings and taken numbers meanwhile."""
            context.forget_results()
            context.numbers.last = self.data.last_numbers

        run: Export = prepared.run(context)
        export = prepared.export(context) if request.takes_records else None
        return Cursor(map_batches(export or run, before=resume), prepared.columns, context.memory)

    def only_reads(self, request: StatementRequest, parsed: ParsedStatement, transaction: Transaction) -> bool:
        """Whether the statement neither writes nor locks, not even through a view. Raises its `SqlError`."""
        if not parsed.is_read_only:
            return False
        prepared, block = self.prepared(request, parsed, transaction), self.data.block
        return prepared.is_read_only and not (block is not None and block.may_meet_lock(prepared))

    def prepared(
        self, request: StatementRequest, parsed: ParsedStatement, transaction: Transaction
    ) -> PreparedStatement:
        """The statement, ready for the request's values. Raises its `SqlError`."""
        prepared = self.bound(request, parsed, transaction).for_client(request.parameter_types)
        _check_columns(request, prepared, transaction)
        return prepared

    def bound(
        self, request: StatementRequest, parsed: ParsedStatement, transaction: Transaction, may_wait: bool = True
    ) -> Bound:
        """The plan with which the statement runs next: a known one, or a new one. Raises its `SqlError`."""
        values, meaning = request.parameters, self.data.meaning()
        bound = self._plans.find(parsed.text, values, request.parameter_types, meaning, transaction, parsed)
        if bound is None or (bound.general is not None and not _has_valid_literals(bound)):
            bound = Bound(self._prepare_anew(parsed, transaction, values, request.parameter_types, meaning), values)
        if (block := self.data.block) is None or not (locks := block.note_run(bound.prepared)):
            return bound
        has_moved = may_wait and self._moves_after(block, locks, transaction)
        return self.bound(request, parsed, transaction, may_wait=False) if has_moved else bound

    def _prepare_anew(
        self, parsed: ParsedStatement, transaction: Transaction, values: Row, types: TypeNames, meaning: object
    ) -> PreparedStatement:
        if type(parsed.ast) is not ast.FromPast:
            return self._plans.prepare(parsed, transaction, values, types, meaning)
        return self._engine.prepare(
            self._with_past(parsed, transaction, self.clock, values), transaction, values, types
        )

    def _moves_after(self, block: TransactionBlock, locks: Locks, transaction: Transaction) -> bool:
        """Let a query wait for LOCK TABLE. Returns whether it then has a newer view, which its level may forbid."""
        view, coordinator = in_place(self.data.locks.acquire(locks)), block.coordinator
        if not isinstance(view, ReadView) or coordinator is None or transaction is not coordinator.transaction:
            return False
        if coordinator.keeps_view or view.version <= transaction.version:
            return False
        if coordinator.level is Level.READ_COMMITTED or block.is_first_query:
            self.move_to(block, view)
            return True
        return not was_dropped(view, transaction.database, transaction.version) and coordinator.move_to(view)

    def _start(self, request: StatementRequest, bound: Bound, context: ExecutionContext) -> Execution:
        if request.known_columns and request.known_columns is not bound.prepared.columns:
            _check_columns(request, bound.prepared, context.transaction)
        if self.data.tracing is not None:
            self.data.tracing.mark(Point.PLANNED)
        if bound.records is None:
            return bound.prepared.run(context)
        if context.transaction.records_searches:  # The weaker levels guard the definitions of the locked tables.
            context.transaction.rely_on(bound.records)
        return bound.prepared.run_again(context)

    def _repeated(
        self, request: StatementRequest, parsed: ParsedStatement, bound: Bound, transaction: Transaction, now: datetime
    ) -> Execution:
        """Start a change of rows for all the rows of parameters that the request has."""
        prepared, types = bound.for_client(request.parameter_types), request.parameter_types
        context = self.context(transaction, request.parameters, now)
        run = self._start(request, Bound(prepared, request.parameters, None, bound.records), context)
        prepared_for = prepared.for_any_values(
            types, partial(self._engine.prepare, parsed, transaction, declared=types)
        )

        def begin(parameters: Row) -> Execution:
            return prepared_for(parameters).run_again(self.context(transaction, parameters, now))

        def begin_all(rows: Sequence[Row]) -> Execution | None:
            return prepared.run_for_all(rows, types, prepared_for, self.context(transaction, (), now))

        every = (request.parameters, *request.more)
        if not request.is_bulk:
            return repeated.repeated(run, every, begin, begin_all, context, self.clock, self.data.tape)
        at_once = begin_all if isinstance(parsed.ast, ast.Insert) and parsed.ast.on_conflict is None else None
        return repeated.in_bulk(run, every, begin, at_once, context, self.data.limit_ms, self.data.tape)

    # --- the final reply ---------------------------------------------------------------------------------------------

    def final(self, request: StatementRequest, outcome: Committed | Refused) -> Emit:
        """The reply for an outcome. If the outcome is an error, it is raised."""
        if isinstance(outcome, Refused):
            raise outcome.to_error()
        newest = self.data.backend.newest_view() if outcome.replayed else None
        if newest is not None and newest.newest_exceeds(CATALOG, CATALOG_END, outcome.version - 1):
            self.data.backend.spread(outcome.version)  # The first attempt may have changed rights, and ended early.
        stored, changes = split_changes(outcome.result)
        if changes is not None:
            changes.apply(self.data)
        result = decode_result(stored)
        if isinstance(result, MyNodeError):
            raise result
        return self.done(request, result, outcome.version)

    def done(self, request: StatementRequest, result: WriteResult, version: Version) -> Emit:
        """The whole result in one reply.

        With several replies, a cancellation between them could hide that the statement has committed.
        """
        return Emit(self.reply(request, result, version))

    def reply(self, request: StatementRequest, result: WriteResult, version: Version) -> StatementReply:
        """Like `done`, without the effect."""
        return self.last_reply(request, version, result.columns or None, result.rows, result.completion)

    def error(
        self, request: StatementRequest, error: MyNodeError, *, retryable: bool, version: Version | None = None
    ) -> Emit:
        """The reply for a failed statement.

        Args:
            retryable: whether the client can send this statement again. In a transaction it cannot: the transaction has
                failed, or has ended.
        """
        error.notices = self.data.state.settings.effective.wanted(error.notices)
        if isinstance(error, SerializationFailureError) and error.changed is not None:
            self.data.backend.statistics.note_conflict(*error.changed)
        info = ErrorInfo.of(error, retryable=retryable)
        return Emit(self.last_reply(request, request.floor if version is None else version, error=info))

    def refusal(self, request: StatementRequest, error: MyNodeError) -> Emit:
        """The reply for a statement that the session has ignored.

        With the next statement, the client sends its settings and prepared statements again.
        """
        info = ErrorInfo.of(error)
        return Emit(StatementReply(self.session_id, request.sequence, request.floor, error=info))

    def last_reply(
        self,
        request: StatementRequest,
        version: Version,
        columns: tuple[ColumnInfo, ...] | None = None,
        rows: Sequence[Row] = (),
        completion: Completion | None = None,
        error: ErrorInfo | None = None,
    ) -> StatementReply:
        """The last part of a reply. It reports the session's transaction and state after the statement."""
        data, news = self.data, None
        if data.advisory.is_used:
            completion, error = self._with_advisory_locks(completion, error)
            if completion is None:
                columns, rows = None, ()
        if completion is not None and completion.notices:
            completion = replace(completion, notices=data.state.settings.effective.wanted(completion.notices))
        if data.backend.listener is not None or data.backend.taken:
            self._settle_backend()
        if data.state is not self._told_state or error is not None:
            news = self._news()
        return StatementReply(
            self.session_id,
            request.sequence,
            version,
            columns,
            rows,
            completion,
            error,
            _IDLE if data.block is None else data.block.status,
            news,
            self._timeout_ms,
            None,
            self._reported,
            self.committed == request.sequence,
            None if data.roaming is None else data.roaming.trail(data, request, completion),
        )

    def _with_advisory_locks(
        self, completion: Completion | None, error: ErrorInfo | None
    ) -> tuple[Completion | None, ErrorInfo | None]:
        data = self.data
        if data.advisory.misses_unlocks():
            data.backend.terminate(LOCKS_LOST)
            completion, error = None, ErrorInfo.of(locks_lost())
        if completion is not None:
            warnings = tuple(Notice(text, "01000", "WARNING") for text in data.advisory.warnings)
            completion = replace(completion, notices=completion.notices + warnings)
        data.settle_advisory_locks()
        return completion, error

    def _settle_backend(self) -> None:
        backend = self.data.backend
        if backend.listener is not None:
            backend.settle()
        if backend.taken and self.data.block is None:
            backend.end_id()

    def _news(self) -> bytes | None:
        """Work out what replies say of the session's state. Returns the state, if the client must be told."""
        data, block = self.data, self.data.block
        if block is None and data.state.settings.local:
            data.use(data.state.settings.without_local())  # The statement has called set_config(…, true).
        settings = data.state.settings
        told = settings if block is None else block.reported(settings)
        self._timeout_ms = settings.effective.statement_timeout_ms
        self._reported = told.effective.reported if told.changed else None
        news = None if data.state is data.told_state else data.news()
        # What a transaction has set is reported differently once it has failed or ended.
        self._told_state = data.state if block is None or block.settings is settings is told else None
        return news


def _has_valid_literals(bound: Bound) -> bool:
    """Only the exact text can say where an invalid literal is."""
    try:
        bound.prepared.check_literals(bound.parameters)
    except SqlError:
        return False
    return True


def _check_columns(request: StatementRequest, prepared: PreparedStatement, transaction: Transaction) -> None:
    if request.known_columns and request.known_columns != prepared.columns:
        read_catalog(transaction)  # The view may be older than the description.
        check_columns(request.known_columns, prepared.columns)


def _fit_together(held: Sequence[Row], batch: Sequence[Row]) -> bool:
    """A small result is sent as one part, so that its statement needs no task."""
    if len(held) + len(batch) > ROWS_PER_BATCH or type(held) is not list or type(batch) is not list:
        return False
    return estimated_bytes(held) + estimated_bytes(batch) <= SHORT_ROWS_BYTES


def as_of(parsed: ParsedStatement) -> ast.IntegerLiteral | ast.StringLiteral | None:
    """The AS OF SYSTEM TIME of a query, if it has one."""
    if type(tree := parsed.ast) is not ast.Query or (when := tree.as_of) is None:
        return None
    return unreachable("only FOR SYSTEM_TIME takes a parameter") if isinstance(when, ast.Parameter) else when


def refuse_as_of(parsed: ParsedStatement) -> None:
    """For a statement in a transaction, or a cursor. Raises `FeatureNotSupportedError`."""
    if (when := as_of(parsed)) is not None:
        raise FeatureNotSupportedError(
            "AS OF SYSTEM TIME is not supported inside a transaction", position=when.position
        )
