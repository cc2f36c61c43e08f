"""Runs the plan of a statement in a transaction, and builds the reply for the client.

`autocommit`, `explicit` and `cursor_control` decide in which transaction a statement runs, and when that transaction
commits. All of them use a `Runner` for the statement itself.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from datetime import datetime
from random import Random

from mynode.base.errors import MyNodeError
from mynode.base.ids import SessionId, Version
from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import ReadOnlyTransactionError, SqlError
from mynode.machine.outcomes import Committed, Refused
from mynode.mvcc.keyspace import FIRST_DATABASE, ROWS
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.relation.catalog import FIRST_NAME, read_catalog
from mynode.relation.counters import Numbers, NumbersNeeded
from mynode.relation.databases import find_database
from mynode.relation.roles import FIRST_IDENTITY, identity
from mynode.relation.temporary import before_commit
from mynode.session.api import ColumnInfo, Completion, ErrorInfo, Row, StatementReply, StatementRequest, check_columns
from mynode.session.as_of import view_again
from mynode.session.cursors import Cursor, query_of
from mynode.session.databases import change_databases
from mynode.session.effects import Emit, OpenFreshView, OpenView
from mynode.session.repeated import repeated
from mynode.session.settings import shown_columns
from mynode.session.standing import Standing
from mynode.session.steps import Steps, WriteResult, decode_result, open_view
from mynode.session.system_settings import alter_system
from mynode.session.tracing import COLUMNS as TRACE_COLUMNS
from mynode.session.tracing import Point
from mynode.session.transaction_block import TransactionBlock, command_of
from mynode.sql.binding.privileges import hide_unreadable_rows
from mynode.sql.engine import ParsedStatement, PreparedStatement, SqlEngine
from mynode.sql.execution.context import Execution, ExecutionContext
from mynode.sql.syntax import ast
from mynode.values.types import SqlType, python_types


class Runner:
    """What all statements of one session have in common, however they are committed.

    Attributes:
        session_id: identifies the session in all messages and in the outcome table.
        now: the wall clock.
        standing: the session's transaction and state. Each final reply reports them.
    """

    __slots__ = ("_engine", "_random", "now", "session_id", "standing")

    def __init__(
        self,
        session_id: SessionId,
        *,
        engine: SqlEngine,
        now: Callable[[], datetime],
        random: Random,
        standing: Standing,
    ) -> None:
        self.session_id = session_id
        self.now = now
        self.standing = standing
        self._engine = engine
        self._random = random

    # --- what a statement reads --------------------------------------------------------------------------------------

    def opened(self, block: TransactionBlock) -> Steps[Transaction]:
        """The block's transaction. Opens a view for it if it has none."""
        if block.transaction is None:
            view = yield from open_view(OpenFreshView())
            return block.open(self.transaction(view, record_reads=not block.is_read_only))
        if not block.holds_view:
            block.see((yield from view_again(block.transaction)))
        return block.transaction

    def transaction(self, view: ReadView, *, record_reads: bool = True) -> Transaction:
        """A new transaction in the session's database. Raises `InvalidCatalogNameError` if the database was dropped."""
        transaction = Transaction(view, record_reads=record_reads)
        if (database := self.standing.database) != FIRST_NAME:
            transaction.database = find_database(transaction, database)
        return transaction

    def source(self) -> Steps[Transaction]:
        """The transaction for a read-only statement: the open transaction, or a new one on a fresh view."""
        if self.standing.block is not None:
            return (yield from self.opened(self.standing.block))
        return self.transaction((yield from open_view(OpenFreshView())), record_reads=False)

    def check_deferred(self, block: TransactionBlock) -> Steps[None]:
        """Check the deferred constraints before COMMIT. Raises the errors of `Deferral.check`."""
        if block.deferral.has_notes:
            transaction = yield from self.opened(block)
            try:
                self._engine.check_deferred(self._context(transaction, (), block.now), block.deferral)
            except SqlError as error:
                hide_unreadable_rows(error, self._engine.catalog(transaction))
                raise

    def check_past(self, request: StatementRequest, parsed: ParsedStatement, past: ReadView, newest: ReadView) -> None:
        """A query of the past needs its privileges both then and now. Raises `InsufficientPrivilegeError`."""
        if identity() is not FIRST_IDENTITY:
            prepared = self._engine.prepare(parsed, self.transaction(past), request.parameters, request.parameter_types)
            prepared.needs.check_still(self._engine.catalog(self.transaction(newest)))

    def before_commit(self, transaction: Transaction) -> None:
        """Carry out the ON COMMIT of the session's temporary tables. The transaction is proposed next."""
        schema = self.standing.temporary
        if schema is not None and transaction.writes:
            before_commit(transaction, self._engine.catalog(transaction), schema)

    def draw_numbers(self, needed: NumbersNeeded) -> Steps[Version]:
        """Reserve more numbers for an identity column. Returns the version with the reservation."""
        yield from ()
        raise needed

    def describe(
        self, request: StatementRequest, parsed: ParsedStatement, declared: Sequence[str | None]
    ) -> Steps[None]:
        """Reply with the types of the statement's parameters and the columns that it returns. Raises its `SqlError`.

        Args:
            declared: the types that the client gives the first parameters; None where it leaves the choice to the
                server.
        """
        if not isinstance(parsed.control, ast.TransactionControl):  # drivers prepare the ROLLBACK of a failed block
            self.standing.check_usable()
        columns: tuple[ColumnInfo, ...] = ()
        types: tuple[SqlType, ...] = ()
        if parsed.control is None:
            source = yield from self.source()
            types, columns = self._engine.describe(parsed, source, declared)
        elif isinstance(parsed.control, ast.Show):
            columns = shown_columns(parsed.control)
        elif isinstance(parsed.control, ast.ExplainTrace):
            columns = TRACE_COLUMNS
        elif isinstance(parsed.control, ast.Execute):
            source = yield from self.source()
            statement = self._engine.called(self._prepare(parsed.control), parsed.control)
            _, columns = self._engine.describe(statement, source, ())
        elif isinstance(parsed.control, ast.Fetch) and not parsed.control.moves:
            columns = self.standing.cursors.find(parsed.control.cursor).columns
        elif isinstance(parsed.control, ast.DeclareCursor):
            source = yield from self.source()
            types, _ = self._engine.describe(query_of(parsed, parsed.control), source, declared)
        answer = self.last_reply(request, request.floor, columns or None, completion=Completion("DESCRIBE", -1))
        yield Emit(replace(answer, parameter_types=types))

    # --- EXECUTE -----------------------------------------------------------------------------------------------------

    def called(self, request: StatementRequest, call: ast.Execute) -> Steps[tuple[StatementRequest, ParsedStatement]]:
        """The request that the client would have sent without EXECUTE: the prepared statement, with the arguments as
        parameters.

        After `PREPARE add AS INSERT INTO t VALUES ($1, $2)`, `EXECUTE add(1 + 1, 'x')` becomes this INSERT with (2,
        'x').
        """
        self.standing.check_usable()
        prepare, block = self._prepare(call), self.standing.block
        if block is None:
            transaction = self.transaction((yield from open_view(OpenView(request.floor))), record_reads=False)
        else:
            transaction = yield from self.opened(block)
        context = self._context(transaction, request.parameters, self.now())
        values = self._engine.arguments(prepare, call, context)
        statement = self._engine.called(prepare, call)
        return replace(request, sql=statement.text, parameters=values, parameter_types=()), statement

    def _prepare(self, call: ast.Execute) -> ParsedStatement:
        return self._engine.parse(self.standing.state.text_of(call.name))

    def _context(self, transaction: Transaction, parameters: Row, now: datetime) -> ExecutionContext:
        numbers = Numbers(self._engine.numbers, self.standing.last_numbers)  # an aborted run gives its numbers back
        block = self.standing.block
        shares_ids = self.standing.temporary is None and transaction.database == FIRST_DATABASE
        transaction.take_id = None if shares_ids else numbers.take_id
        return ExecutionContext(
            *(transaction, parameters, now, self._random, self.now),
            numbers=numbers,
            settings=self.standing,
            deferral=None if block is None else block.deferral,
        )

    # --- running -----------------------------------------------------------------------------------------------------

    def stream(
        self, request: StatementRequest, parsed: ParsedStatement, transaction: Transaction, now: datetime
    ) -> Steps[None]:
        """Run a statement and send its rows as they come. This is for statements that do not wait for their commit.

        Raises its `SqlError`, or `NumbersNeeded` before anything is sent.
        """
        run, prepared = self._started(request, parsed, transaction, now)
        yield from self.send(request, transaction.view.version, prepared.columns, run)

    def send(
        self, request: StatementRequest, version: Version, columns: tuple[ColumnInfo, ...] | None, run: Execution
    ) -> Steps[None]:
        """Send the rows of an execution as they come, and the final reply."""
        columns = columns or None
        held: list[Row] = []
        while True:
            try:
                batch = next(run)
            except StopIteration as stop:
                completion: Completion = stop.value
                break
            if held:
                yield Emit(StatementReply(self.session_id, request.sequence, version, columns=columns, rows=held))
                columns = None
            held = batch
        yield Emit(self.last_reply(request, version, columns, held, completion))

    def collect(
        self, request: StatementRequest, parsed: ParsedStatement, transaction: Transaction, now: datetime
    ) -> WriteResult:
        """Run a statement whose rows, if it returns any, must wait until they are committed.

        Raises the statement's `SqlError`, `NumbersNeeded`, or `ProgramLimitExceededError` if the rows are too large for
        the outcome table.
        """
        if isinstance(parsed.control, ast.AlterSystem):
            return alter_system(transaction, parsed.control, self._engine.catalog(transaction))
        if self.standing.state.settings.is_read_only:
            raise ReadOnlyTransactionError(f"cannot execute {command_of(parsed)} in a read-only transaction")
        if isinstance(parsed.control, ast.CreateDatabase | ast.DropDatabase):
            return change_databases(transaction, parsed.control, self._engine.catalog(transaction))
        run, prepared = self._started(request, parsed, transaction, now)
        rows: list[Row] = []
        while True:
            try:
                rows += next(run)
            except StopIteration as stop:
                result = WriteResult(stop.value, prepared.columns, rows)
                result.check_size()
                self.before_commit(transaction)
                return result

    def gather(
        self,
        request: StatementRequest,
        parsed: ParsedStatement,
        transaction: Transaction,
        now: datetime,
        passed_over: frozenset[bytes],
    ) -> tuple[tuple[ColumnInfo, ...], list[Row]]:
        """All rows of a query at once, except the skipped ones. Raises its `SqlError`, `QueryMemoryError`."""
        prepared = self._prepared(request, parsed, transaction)
        context = self._context(transaction, request.parameters, now)
        context.passed_over = passed_over
        rows: list[Row] = []
        for batch in prepared.run(context):
            context.memory.keep(batch)
            rows += batch
        return prepared.columns, rows

    def explained(self, text: str, view: ReadView) -> list[str]:
        """The lines of EXPLAIN for a statement whose parameters are not known. Raises an `SqlError`."""
        if not isinstance(self._engine.parse(text).ast, ast.DataStatement):  # `ANALYZE SELECT …` must not run here.
            return []
        transaction = self.transaction(view, record_reads=False)
        parsed = self._engine.parse(f"EXPLAIN {text}")
        types, _ = self._engine.describe(parsed, transaction, ())
        parameters: Row = (None,) * len(types)
        run = self._engine.prepare(parsed, transaction, parameters).run(
            self._context(transaction, parameters, self.now())
        )
        return [str(line) for batch in run for (line,) in batch]

    def changed_rows(
        self, request: StatementRequest, parsed: ParsedStatement, trial: Transaction, now: datetime
    ) -> set[bytes]:
        """The keys of the rows that a statement would change, found by a trial run.

        The set is empty if its tables are not hot, or if the trial fails: the real run will then report the error.
        """
        before = dict(trial.writes.values)
        try:
            prepared = self._prepared(request, parsed, trial)
            if not self.standing.hot_tables.include(prepared.table_ids):
                return set()
            for _ in prepared.run(self._context(trial, request.parameters, now)):
                pass
        except (SqlError, NumbersNeeded):
            return set()
        after = trial.writes.values
        return {key for key in with_pauses(after) if key[:1] == ROWS and after[key] is not before.get(key, key)}

    @property
    def lock_timeout_ms(self) -> int:
        """How long the session waits for rows that others have claimed; 0: without a limit."""
        return self.standing.state.settings.lock_timeout_ms

    def cursor(
        self, request: StatementRequest, parsed: ParsedStatement, transaction: Transaction, now: datetime
    ) -> Cursor:
        """Begin a query whose client fetches the rows in portions. Raises its `SqlError`."""
        prepared = self._prepared(request, parsed, transaction)
        context = self._context(transaction, request.parameters, now)
        return Cursor(prepared.run(context), prepared.columns, context.memory)

    def calls_writer(self, request: StatementRequest, parsed: ParsedStatement, view: ReadView) -> bool:
        """Whether a query calls a user-defined function that can write. Raises its `SqlError`."""
        transaction = self.transaction(view, record_reads=False)
        if not self._engine.catalog(transaction).routines or self.standing.state.settings.is_read_only:
            return False
        return not self._prepared(request, parsed, transaction).is_read_only

    def has_known_columns(self, request: StatementRequest, parsed: ParsedStatement, view: ReadView) -> bool:
        """Whether the statement still returns the columns that the client expects, if it expects any."""
        if request.known_columns:
            try:
                self._prepared(request, parsed, self.transaction(view, record_reads=False))
            except SqlError:
                return False
        return True

    def _prepared(
        self, request: StatementRequest, parsed: ParsedStatement, transaction: Transaction
    ) -> PreparedStatement:
        prepared = self._engine.prepare(parsed, transaction, request.parameters, request.parameter_types)
        if request.known_columns and request.known_columns != prepared.columns:
            read_catalog(transaction)  # The view may be older than the description.
            check_columns(request.known_columns, prepared.columns)
        return prepared

    def _started(
        self, request: StatementRequest, parsed: ParsedStatement, transaction: Transaction, now: datetime
    ) -> tuple[Execution, PreparedStatement]:
        prepared = self._prepared(request, parsed, transaction)
        if self.standing.tracing is not None:
            self.standing.tracing.mark(Point.PLANNED)
        run = prepared.run(self._context(transaction, request.parameters, now))
        if request.more and isinstance(parsed.ast, ast.Insert | ast.Update | ast.Delete):
            known = {python_types(request.parameters): prepared}

            def prepared_for(parameters: Row) -> PreparedStatement:
                types = python_types(parameters)
                if types not in known:
                    known[types] = self._engine.prepare(parsed, transaction, parameters, request.parameter_types)
                return known[types]

            def begin(parameters: Row) -> Execution:
                return prepared_for(parameters).run_again(self._context(transaction, parameters, now))

            def begin_all(rows: Sequence[Row]) -> Execution | None:
                return prepared.run_for_all(rows, prepared_for, self._context(transaction, (), now))

            every = (request.parameters, *request.more)
            run = repeated(run, every, begin, begin_all, transaction, self.now)
        return run, prepared

    # --- the final reply ---------------------------------------------------------------------------------------------

    def final(self, request: StatementRequest, outcome: Committed | Refused) -> Emit:
        """The reply for an outcome. If the outcome is an error, it is raised."""
        if isinstance(outcome, Refused):
            raise outcome.to_error()
        result = decode_result(outcome.result)
        if isinstance(result, MyNodeError):
            raise result
        return self.done(request, result, outcome.version)

    def done(self, request: StatementRequest, result: WriteResult, version: Version) -> Emit:
        """The whole result in one reply.

        With several replies, a cancellation between them could hide that the statement has committed.
        """
        return Emit(self.last_reply(request, version, result.columns or None, result.rows, result.completion))

    def error(
        self, request: StatementRequest, error: MyNodeError, *, retryable: bool, version: Version | None = None
    ) -> Emit:
        """The reply for a failed statement.

        Args:
            retryable: whether the client can send this statement again. In a transaction it cannot: the transaction has
                failed, or has ended.
        """
        error.notices = self.standing.state.settings.wanted(error.notices)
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
        rows: tuple[Row, ...] | list[Row] = (),
        completion: Completion | None = None,
        error: ErrorInfo | None = None,
    ) -> StatementReply:
        """The last part of a reply. It reports the session's transaction and state after the statement."""
        standing = self.standing
        if standing.block is None and standing.state.settings.local:
            standing.use(standing.state.settings.without_local())  # The statement has called set_config(…, true).
        if completion is not None and completion.notices:
            completion = replace(completion, notices=standing.state.settings.wanted(completion.notices))
        return StatementReply(
            self.session_id,
            request.sequence,
            version,
            columns=columns,
            rows=rows,
            completion=completion,
            error=error,
            transaction=standing.transaction_status,
            state=standing.news(),
            timeout_ms=standing.timeout_ms,
            reported=standing.reported,
        )


def as_of(parsed: ParsedStatement) -> ast.IntegerLiteral | ast.StringLiteral | None:
    """The AS OF SYSTEM TIME of a query, if it has one."""
    return parsed.ast.as_of if isinstance(parsed.ast, ast.Query) else None
