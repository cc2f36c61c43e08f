"""DECLARE, FETCH, MOVE and CLOSE; and the portals of PostgreSQL's protocol, which are cursors without a DECLARE."""

from __future__ import annotations

from dataclasses import replace
from math import inf
from typing import assert_never

from mynode.base.sql_errors import DuplicateCursorError, FeatureNotSupportedError, NoActiveTransactionError, SqlError
from mynode.mvcc.transaction import Transaction
from mynode.session.api import Completion, Notice, Portal, StatementRequest
from mynode.session.cursors import query_of
from mynode.session.effects import OpenFreshView
from mynode.session.runner import Collected, Runner, as_of, refuse_as_of
from mynode.session.steps import Steps, WriteResult, open_view
from mynode.session.transaction_block import TransactionBlock
from mynode.sql.engine.engine import ParsedStatement, SqlEngine
from mynode.sql.execution.cursor import Cursor
from mynode.sql.execution.suspended import SuspendedQuery
from mynode.sql.runtime.context import Export, Memory
from mynode.sql.syntax import ast
from mynode.sql.syntax.ast import FetchFrom
from mynode.sql.syntax.mentions import mentions_in

type Notices = tuple[Notice, ...]


class CursorControl:
    """Runs the cursor statements of one session."""

    __slots__ = ("_cursors", "_data", "_engine", "_runner")

    def __init__(self, runner: Runner, engine: SqlEngine) -> None:
        self._engine = engine
        self._runner = runner
        self._data = runner.data
        self._cursors = runner.data.cursors

    def run(self, request: StatementRequest, parsed: ParsedStatement, control: ast.CursorControl) -> Steps[None]:
        """Run DECLARE, FETCH, MOVE or CLOSE."""
        if not (isinstance(control, ast.CloseCursor) and request.portal):  # The protocol's `Close` always works.
            self._data.check_usable()
        match control:
            case ast.DeclareCursor():
                notices = yield from self._declare(request, parsed, control)
                completion = Completion("DECLARE CURSOR", -1, notices=notices)
                yield self._runner.done(request, WriteResult(completion), request.floor)
            case ast.Fetch():
                cursor = self._cursors.find(control.cursor)
                notices = yield from compute(self._runner, cursor, cursor.missing(control.start, control.count))
                command = "MOVE" if control.moves else "FETCH"
                run = _fetched(cursor, request, control.start, control.count, command, notices)
                yield from self._runner.send(request, request.floor, () if control.moves else cursor.columns, run)
            case ast.CloseCursor(name):
                self._data.close_cursor(name)
                tag = "CLOSE CURSOR ALL" if name is None else "CLOSE CURSOR"
                yield self._runner.done(request, WriteResult(Completion(tag, -1)), request.floor)
            case _:
                assert_never(control)

    def _declare(
        self, request: StatementRequest, parsed: ParsedStatement, control: ast.DeclareCursor
    ) -> Steps[Notices]:
        if self._data.has_cursor(control.name):
            raise DuplicateCursorError(f'cursor "{control.name}" already exists')
        query, block = query_of(parsed, control, self._engine), self._data.block
        if block is not None:
            with_keys = isinstance(control.query.body, ast.Select) and bool(control.query.locking)
            if with_keys:  # The text is the plan's key, and Describe plans the query without them.
                query = replace(query, text=f"{query.text}\n-- with keys", ast=replace(control.query, with_keys=True))
            cursor, notices = yield from self._open(request, query, block)
            if with_keys:
                cursor.hide_keys()
            cursor.holds, cursor.scrolls, cursor.statement = control.holds, control.scrolls, parsed.text
            self._cursors.add(control.name, cursor)
            return notices
        if not control.holds:
            raise NoActiveTransactionError("DECLARE CURSOR can only be used in transaction blocks")
        if mentions_in(control.query).writing_function:
            raise FeatureNotSupportedError(
                "cursors over nextval and setval are not supported outside a transaction block"
            )
        refuse_as_of(query)
        view = yield from open_view(OpenFreshView())
        cursor = self._runner.cursor(
            request, query, self._runner.transaction(view, record_reads=False), self._runner.now()
        )
        cursor.holds, cursor.scrolls, cursor.statement = True, control.scrolls, parsed.text
        cursor.keep_all()
        self._cursors.add_outliving({control.name: cursor})
        return ()

    def _open(
        self, request: StatementRequest, query: ParsedStatement, block: TransactionBlock, first: float = 0
    ) -> Steps[tuple[Cursor, Notices]]:
        """Open a cursor. One that computes its rows in portions computes the `first` ones."""
        refuse_as_of(query)
        runner = self._runner
        coordinator = yield from runner.opened(block)
        only_reads = runner.only_reads(request, query, coordinator.transaction)
        if only_reads and not runner.prepared(request, query, coordinator.transaction).runs_in_portions:
            return runner.cursor(request, query, coordinator.transaction.at_present(), block.now), ()
        suspended: SuspendedQuery | None = None

        def work(transaction: Transaction) -> Collected:
            nonlocal suspended
            if suspended is not None:
                suspended.close()
            suspended = None
            if query.control is None and (prepared := runner.prepared(request, query, transaction)).runs_in_portions:
                suspended = prepared.suspended(request.parameters, Memory())
                run = suspended.portion(first, runner.context(transaction, (), block.now))
                return Collected.of(run, prepared.columns)
            return runner.collect(request, query, block.now, transaction)

        result = yield from runner.locked(coordinator, work)
        if suspended is None:
            return Cursor(result.again(), result.columns, Memory()), result.completion.notices
        suspended.advance()
        cursor = Cursor(suspended, result.columns, suspended.memory)
        cursor.add(result.batches)
        return cursor, result.completion.notices

    # --- portals -----------------------------------------------------------------------------------------------------

    def portal(self, request: StatementRequest, parsed: ParsedStatement, portal: Portal) -> Steps[None]:
        """Return the next rows of a portal. It is opened first, unless the request continues one."""
        self._data.check_usable()
        notices: Notices = ()
        if not portal.goes_on:
            block = self._data.block_for("a portal")
            if portal.only_opens and not (yield from self._is_plain_query(request, parsed, block)):
                yield self._runner.done(request, WriteResult(Completion("BOUND", -1)), request.floor)
                return
            if not (portal.name or portal.only_opens) and (yield from self._send_if_short(request, parsed, block)):
                return
            first = 0 if portal.only_opens else portal.max_rows or inf
            cursor, notices = yield from self._open(request, parsed, block, first)
            if not portal.name and portal.name in self._cursors:
                self._cursors.close(portal.name)
            self._cursors.check_free(portal.name)
            self._cursors.add(portal.name, cursor)
        if portal.only_opens:
            yield self._runner.done(request, WriteResult(Completion("PORTAL", -1)), request.floor)
            return
        cursor = self._cursors.find(portal.name)
        count = portal.max_rows or None
        notices += yield from compute(self._runner, cursor, cursor.missing(FetchFrom.HERE, count))
        run = _fetched(cursor, request, FetchFrom.HERE, count, "PORTAL", notices)
        yield from self._runner.send(request, request.floor, cursor.columns, run)

    def _send_if_short(
        self, request: StatementRequest, parsed: ParsedStatement, block: TransactionBlock
    ) -> Steps[bool]:
        """A pure query with a short result needs no cursor. Its run may be dropped, so a later row can fail."""
        runner = self._runner
        if not (yield from self._is_plain_query(request, parsed, block)) or block.transaction is None:
            return False
        if not (bound := runner.bound(request, parsed, block.transaction)).prepared.is_pure:
            return False
        try:
            first = runner.first_rows(request, bound, block.transaction, block.now)
        except SqlError:
            return False
        if first.completion is None:
            first.drop()
            return False
        yield from runner.send_rows(request, first)
        return True

    def _is_plain_query(
        self, request: StatementRequest, parsed: ParsedStatement, block: TransactionBlock
    ) -> Steps[bool]:
        """Whether it can be opened without any effect."""
        if not (isinstance(parsed.ast, ast.Query) and parsed.is_read_only) or as_of(parsed) is not None:
            return False
        return self._runner.only_reads(request, parsed, (yield from self._runner.opened(block)).transaction)


def compute(runner: Runner, cursor: Cursor, count: float) -> Steps[Notices]:
    """If the cursor computes its rows in portions, add so many to it, in a statement of the open transaction."""
    query, block = cursor.query, runner.data.block
    if query is None or block is None or not count:
        return ()

    def work(transaction: Transaction) -> Collected:
        return Collected.of(query.portion(count, runner.context(transaction, (), block.now)), ())

    try:
        result = yield from runner.locked((yield from runner.opened(block)), work)
        query.advance()
        cursor.add(result.batches)
    except BaseException:
        cursor.fail()
        raise
    return result.completion.notices


def _fetched(
    cursor: Cursor, request: StatementRequest, start: FetchFrom, count: int | None, command: str, notices: Notices
) -> Export:
    rows = 0
    for batch in cursor.fetch(start, count, takes_records=request.takes_records):
        rows += len(batch)
        if command != "MOVE":
            yield [row[:-1] for row in batch] if cursor.has_keys else batch
    return Completion(f"{command} {rows}", rows, notices=notices)
