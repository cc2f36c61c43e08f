"""DECLARE, FETCH, MOVE and CLOSE; and the portals of PostgreSQL's protocol, which are cursors without a DECLARE."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import assert_never

from mynode.base.sql_errors import DuplicateCursorError, NoActiveTransactionError
from mynode.session.api import Completion, Portal, StatementRequest
from mynode.session.cursors import Cursor, query_of
from mynode.session.effects import OpenFreshView
from mynode.session.runner import Runner, as_of, refuse_as_of
from mynode.session.steps import Steps, WriteResult, open_view
from mynode.session.transaction_block import TransactionBlock
from mynode.sql.engine import ParsedStatement, SqlEngine
from mynode.sql.execution.context import Execution, Memory
from mynode.sql.syntax import ast
from mynode.sql.syntax.ast import FetchFrom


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
                yield from self._declare(request, parsed, control)
                yield self._runner.done(request, WriteResult(Completion("DECLARE CURSOR", -1)), request.floor)
            case ast.Fetch():
                cursor = self._cursors.find(control.cursor)
                run = _fetched(cursor, control.start, control.count, "MOVE" if control.moves else "FETCH")
                yield from self._runner.send(request, request.floor, () if control.moves else cursor.columns, run)
            case ast.CloseCursor(name):
                self._data.close_cursor(name)
                tag = "CLOSE CURSOR ALL" if name is None else "CLOSE CURSOR"
                yield self._runner.done(request, WriteResult(Completion(tag, -1)), request.floor)
            case _:
                assert_never(control)

    def _declare(self, request: StatementRequest, parsed: ParsedStatement, control: ast.DeclareCursor) -> Steps[None]:
        if self._data.has_cursor(control.name):
            raise DuplicateCursorError(f'cursor "{control.name}" already exists')
        query, block = query_of(parsed, control, self._engine), self._data.block
        if block is not None:
            with_keys = isinstance(control.query.body, ast.Select) and bool(control.query.locking)
            if with_keys:  # The text is the plan's key, and Describe plans the query without them.
                query = replace(query, text=f"{query.text}\n-- with keys", ast=replace(control.query, with_keys=True))
            cursor = yield from self._open(request, query, block)
            if with_keys:
                cursor.hide_keys()
            cursor.holds, cursor.scrolls = control.holds, control.scrolls
            self._cursors.add(control.name, cursor)
            return
        if not control.holds:
            raise NoActiveTransactionError("DECLARE CURSOR can only be used in transaction blocks")
        refuse_as_of(query)
        view = yield from open_view(OpenFreshView())
        cursor = self._runner.cursor(
            request, query, self._runner.transaction(view, record_reads=False), self._runner.now()
        )
        cursor.scrolls = control.scrolls
        cursor.keep_all()
        self._cursors.add_outliving({control.name: cursor})

    def _open(self, request: StatementRequest, query: ParsedStatement, block: TransactionBlock) -> Steps[Cursor]:
        refuse_as_of(query)
        coordinator = yield from self._runner.opened(block)
        if not self._runner.only_reads(request, query, coordinator.transaction):  # All its rows are locked at once.
            work = partial(self._runner.collect, request, query, block.now)
            result = yield from self._runner.locked(coordinator, work)
            return Cursor(result.again(), result.columns, Memory())
        return self._runner.cursor(request, query, coordinator.transaction.at_present(), block.now)

    # --- portals -----------------------------------------------------------------------------------------------------

    def portal(self, request: StatementRequest, parsed: ParsedStatement, portal: Portal) -> Steps[None]:
        """Return the next rows of a portal. It is opened first, unless the request continues one."""
        self._data.check_usable()
        if not portal.goes_on:
            block = self._data.block_for("a portal")
            if portal.only_opens and not (yield from self._is_plain_query(request, parsed, block)):
                yield self._runner.done(request, WriteResult(Completion("BOUND", -1)), request.floor)
                return
            cursor = yield from self._open(request, parsed, block)
            if not portal.name and portal.name in self._cursors:
                self._cursors.close(portal.name)
            self._cursors.check_free(portal.name)
            self._cursors.add(portal.name, cursor)
        if portal.only_opens:
            yield self._runner.done(request, WriteResult(Completion("PORTAL", -1)), request.floor)
            return
        cursor = self._cursors.find(portal.name)
        run = _fetched(cursor, FetchFrom.HERE, portal.max_rows or None, "PORTAL")
        yield from self._runner.send(request, request.floor, cursor.columns, run)

    def _is_plain_query(
        self, request: StatementRequest, parsed: ParsedStatement, block: TransactionBlock
    ) -> Steps[bool]:
        """Whether it can be opened without any effect."""
        if not (isinstance(parsed.ast, ast.Query) and parsed.is_read_only) or as_of(parsed) is not None:
            return False
        return self._runner.only_reads(request, parsed, (yield from self._runner.opened(block)).transaction)


def _fetched(cursor: Cursor, start: FetchFrom, count: int | None, command: str) -> Execution:
    rows = 0
    for batch in cursor.fetch(start, count):
        rows += len(batch)
        if command != "MOVE":
            yield [row[:-1] for row in batch] if cursor.has_keys else batch
    return Completion(f"{command} {rows}", rows)
