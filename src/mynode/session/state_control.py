"""Runs PREPARE, DEALLOCATE, SET, RESET, SHOW and DISCARD; also ALTER SYSTEM, and CREATE and DROP DATABASE."""

from __future__ import annotations

from dataclasses import replace
from typing import assert_never

from mynode.base.errors import InvariantViolation
from mynode.base.sql_errors import ActiveTransactionError, FeatureNotSupportedError
from mynode.mvcc.transaction import Transaction
from mynode.relation.catalog import FIRST_NAME
from mynode.relation.databases import find_database
from mynode.session.api import ColumnInfo, Completion, Row, StatementRequest
from mynode.session.autocommit import Autocommit
from mynode.session.effects import OpenFreshView
from mynode.session.runner import Runner
from mynode.session.settings import AUTHORIZATION, DATABASE, ROLE, SEARCH_PATH, TRACE, Settings, shown, shows_system
from mynode.session.state import SessionState
from mynode.session.steps import Steps, WriteResult, open_view
from mynode.session.system_settings import system_settings
from mynode.session.tracing import COLUMNS as TRACE_COLUMNS
from mynode.session.tracing import collect
from mynode.session.transaction_block import command_of
from mynode.sql.binding.privileges import current_role, require_operator
from mynode.sql.engine import ParsedStatement, SqlEngine
from mynode.sql.syntax import ast
from mynode.sql.syntax.keywords import quoted


class StateControl:
    """Runs the statements of one session that change or show its state.

    A rollback undoes SET, but not PREPARE, as in PostgreSQL.
    """

    __slots__ = ("_autocommit", "_engine", "_runner", "_standing")

    def __init__(self, runner: Runner, autocommit: Autocommit, engine: SqlEngine) -> None:
        self._runner = runner
        self._autocommit = autocommit
        self._engine = engine
        self._standing = runner.standing

    def run(self, request: StatementRequest, parsed: ParsedStatement, control: ast.StateControl) -> Steps[None]:
        """Run one of these statements."""
        self._standing.check_usable()
        self._standing.tracing = None  # SHOW TRACE reports on the previous statement
        match control:
            case ast.Prepare(name=name):
                state = self._standing.state.with_prepared(name, parsed.text)
                source = yield from self._runner.source()
                self._engine.check_prepared(parsed, source)
                self._standing.prepare(state)
                yield self._runner.done(request, WriteResult(Completion("PREPARE", -1)), request.floor)
            case ast.Execute():
                raise InvariantViolation("EXECUTE was resolved to its statement")
            case ast.Deallocate(name=name):
                self._standing.state = self._standing.state.without_prepared(name)
                tag = "DEALLOCATE ALL" if name is None else "DEALLOCATE"
                yield self._runner.done(request, WriteResult(Completion(tag, -1)), request.floor)
            case ast.SetVariable():
                if control.name == DATABASE:
                    yield from self._check_database(control)
                settings = self._changed(control, at_start=request.at_start)
                if control.name in (ROLE, AUTHORIZATION) and control.values is not None:
                    catalog = self._engine.catalog((yield from self._runner.source()))
                    current_role(catalog, self._standing.identity_with(settings))
                self._standing.use(settings)
                yield self._runner.done(
                    request, WriteResult(Completion("RESET" if control.values is None else "SET", -1)), request.floor
                )
            case ast.AlterSystem() | ast.CreateDatabase() | ast.DropDatabase():
                if self._standing.block is not None:
                    raise ActiveTransactionError(f"{command_of(parsed)} cannot run inside a transaction block")
                if isinstance(control, ast.AlterSystem):
                    require_operator(self._engine.catalog((yield from self._runner.source())), "change settings")
                yield from self._autocommit.write(request, parsed)
            case ast.Show():
                columns, rows = yield from self._shown(control)
                yield self._runner.done(
                    request, WriteResult(Completion("SHOW", len(rows)), columns, rows), request.floor
                )
            case ast.Discard(what=what):
                if what == "ALL":
                    self._discard_all()
                if what in ("ALL", "SEQUENCES"):
                    self._standing.last_numbers.clear()
                if what in ("ALL", "TEMP"):
                    self._standing.discard_temporary()
                yield self._runner.done(request, WriteResult(Completion(f"DISCARD {what}", -1)), request.floor)
            case ast.Unlisten():
                yield self._runner.done(request, WriteResult(Completion("UNLISTEN", -1)), request.floor)
            case ast.Copy():
                raise FeatureNotSupportedError(
                    "this client cannot send or receive the data of COPY",
                    position=control.position,
                    hint="Use the shell `mynode sql`, or a PostgreSQL client such as psql.",
                )
            case _:
                assert_never(control)

    def _shown(self, show: ast.Show) -> Steps[tuple[tuple[ColumnInfo, ...], list[Row]]]:
        if show.name == TRACE:
            return TRACE_COLUMNS, (yield from collect(self._standing.trace))
        is_read_only = self._standing.block is not None and self._standing.block.is_read_only
        system = system_settings((yield from self._runner.source())) if shows_system(show) else {}
        system[AUTHORIZATION] = self._standing.identity.user
        return shown(show, self._standing.state.settings, system, is_read_only=is_read_only)

    def _discard_all(self) -> None:
        """Reset everything but the database."""
        if self._standing.block is not None:
            raise ActiveTransactionError("DISCARD ALL cannot run inside a transaction block")
        self._standing.cursors.close_all()
        self._standing.state = SessionState(self._standing.state.settings.reset(kept=(DATABASE,)))

    def _check_database(self, control: ast.SetVariable) -> Steps[None]:
        """Check that SET can change the database to this one.

        Raises `InvalidCatalogNameError` if it does not exist, and `ActiveTransactionError` inside a transaction.
        """
        if self._standing.block is not None:
            raise ActiveTransactionError(f"{DATABASE} cannot be changed inside a transaction block")
        view = yield from open_view(OpenFreshView())
        find_database(Transaction(view), ", ".join(control.values or (FIRST_NAME,)))

    def _changed(self, control: ast.SetVariable, *, at_start: bool) -> Settings:
        """The session's settings after this SET or RESET."""
        if control.local:
            block = self._standing.block_for("SET LOCAL")
            if control.name == "transaction_read_only" and control.values == ("on",):
                block.is_read_only = True
                return self._standing.state.settings
        settings, values = self._standing.state.settings, control.values
        if control.name is None:
            return settings.reset()
        if at_start:
            settings = settings.set(control.name, values, local=False, position=None)
            return replace(settings, initial=settings.session)
        if control.name == SEARCH_PATH and values is not None:
            values = tuple(map(quoted, values))
        if control.name == AUTHORIZATION:
            settings = settings.set(ROLE, None, local=control.local, position=None)
        return settings.set(control.name, values, local=control.local, position=control.position)
