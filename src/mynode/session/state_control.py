"""Runs PREPARE, DEALLOCATE, SET, RESET, SHOW and DISCARD; also ALTER SYSTEM, and the statements on databases."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import Final, assert_never

from mynode.base.errors import InvariantViolation
from mynode.base.sql_errors import (
    ActiveTransactionError,
    FeatureNotSupportedError,
    NoActiveTransactionError,
)
from mynode.relation.catalog import Catalog
from mynode.relation.database_names import FIRST_NAME
from mynode.relation.roles import FOR_SUPERUSERS, GUARDED_SETTINGS
from mynode.session import prepared_statements
from mynode.session.api import ColumnInfo, Completion, Notice, Row, StatementRequest
from mynode.session.autocommit import Autocommit
from mynode.session.effects import OpenFreshView
from mynode.session.runner import Runner
from mynode.session.settings import (
    DATABASE,
    DEFERRABLE,
    HISTORY_RETENTION,
    ISOLATION,
    READ_ONLY,
    TRACE,
    read_value,
    shown,
    shown_columns,
    shows_system,
    text_of,
)
from mynode.session.state import SessionState
from mynode.session.steps import Steps, WriteResult, open_view
from mynode.session.system_settings import system_settings
from mynode.session.tracing import COLUMNS as TRACE_COLUMNS
from mynode.session.tracing import collect
from mynode.session.transaction_block import command_of
from mynode.sql.catalog.privileges import current_role, require_operator
from mynode.sql.engine.engine import ParsedStatement, SqlEngine, parsed_from
from mynode.sql.syntax import ast

_UNTRACED: Final = (ast.SetVariable, ast.SetTransaction, ast.Show, ast.Prepare, ast.Deallocate, ast.Discard)
"""After these statements, SHOW TRACE still reports on the one before."""


class StateControl:
    """Runs the statements of one session that change or show its state.

    A rollback undoes SET, but not PREPARE, as in PostgreSQL.
    """

    __slots__ = ("_autocommit", "_data", "_engine", "_runner")

    def __init__(self, runner: Runner, autocommit: Autocommit, engine: SqlEngine) -> None:
        self._runner = runner
        self._autocommit = autocommit
        self._engine = engine
        self._data = runner.data

    def run(self, request: StatementRequest, parsed: ParsedStatement, control: ast.StateControl) -> Steps[None]:
        """Run one of these statements."""
        self._data.check_usable()
        if isinstance(control, _UNTRACED):
            self._data.tracing = None
        match control:
            case ast.Prepare():
                description = self._engine.check_prepared(parsed, (yield from self._runner.source()))
                prepared_statements.add(self._data, control, parsed.text, description)
                yield self._runner.done(request, WriteResult(Completion("PREPARE", -1)), request.floor)
            case ast.Execute():
                raise InvariantViolation("EXECUTE was resolved to its statement")
            case ast.Deallocate(name=name):
                prepared_statements.remove(self._data, name)
                tag = "DEALLOCATE ALL" if name is None else "DEALLOCATE"
                yield self._runner.done(request, WriteResult(Completion(tag, -1)), request.floor)
            case ast.SetVariable() | ast.SetTransaction():
                yield self._runner.done(request, WriteResult((yield from self._set(request, control))), request.floor)
            case (
                ast.AlterSystem()
                | ast.CreateDatabase()
                | ast.AlterDatabase()
                | ast.RenameDatabase()
                | ast.DropDatabase()
            ):
                if self._data.block is not None:
                    raise ActiveTransactionError(f"{command_of(parsed)} cannot run inside a transaction block")
                if isinstance(control, ast.AlterSystem):
                    require_operator(self._engine.catalog((yield from self._runner.source())), "change settings")
                    self._data.needs_defaults |= control.name == HISTORY_RETENTION
                yield from self._autocommit.write(request, parsed)
            case ast.Show():
                columns, rows = yield from self._shown(control)
                yield self._runner.done(
                    request, WriteResult(Completion("SHOW", len(rows)), columns, rows), request.floor
                )
            case ast.Discard():
                yield from self._discard(request, parsed, control.what)
            case ast.Listen(channel=channel):
                view = yield from open_view(OpenFreshView())  # Earlier commits are applied, and so not delivered.
                self._data.backend.listen((self._runner.transaction(view).database, channel))
                yield self._runner.done(request, WriteResult(Completion("LISTEN", -1)), request.floor)
            case ast.Unlisten(channel=channel):
                self._data.backend.unlisten(channel)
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
            return TRACE_COLUMNS, (yield from collect(self._data.trace))
        if show.name == "is_superuser":
            role = current_role(self._engine.catalog((yield from self._runner.source())))
            return shown_columns(show), [("on" if role.is_superuser else "off",)]
        if show.name is not None and not shows_system(show):
            return shown_columns(show), [(self._data.get(show.name, show.position),)]
        system = system_settings((yield from self._runner.source()))
        return shown(show, self._data.state.settings, system | self._data.computed_settings())

    def _discard(self, request: StatementRequest, parsed: ParsedStatement, what: str) -> Steps[None]:
        """Temporary objects are dropped first, so that the session stays as it is if that fails."""
        data, tag = self._data, f"DISCARD {what}"
        if what == "ALL" and data.block is not None:
            raise ActiveTransactionError("DISCARD ALL cannot run inside a transaction block")
        version, forget = request.floor, partial(self._forget, what)
        if what in ("ALL", "TEMP") and data.temporary is not None:
            drop = parsed_from(parsed.text, ast.DropTemporary(tag))
            if data.block is None:
                return (yield from self._autocommit.discard(request, drop, forget))
            data.block.check_may_run(drop)
            coordinator = yield from self._runner.opened(data.block)
            yield from self._runner.locked(coordinator, partial(self._runner.collect, request, drop, data.block.now))
            version = coordinator.transaction.version
        forget()
        yield self._runner.done(request, WriteResult(Completion(tag, -1)), version)

    def _forget(self, what: str) -> None:
        """The part of DISCARD that changes only the session."""
        if what == "ALL":
            self._discard_all()
        if what in ("ALL", "SEQUENCES"):
            self._data.last_numbers.clear()
        if what in ("ALL", "TEMP"):
            self._data.discard_temporary()

    def _discard_all(self) -> None:
        """Reset everything but the database."""
        self._data.close_cursor(None)
        prepared_statements.remove(self._data, None)
        self._data.backend.unlisten(None)
        self._data.advisory.unlock_all()
        self._data.state = SessionState(self._data.state.settings.reset(kept=(DATABASE,)))

    def _set(self, request: StatementRequest, control: ast.SetVariable | ast.SetTransaction) -> Steps[Completion]:
        data = self._data
        if isinstance(control, ast.SetTransaction):
            if not control.for_session and data.block is None:
                return _in_vain(request, "SET TRANSACTION")
            if control.snapshot is not None and data.block is not None:
                yield from self._runner.import_snapshot(data.block, control.snapshot)
            prefix = "default_" if control.for_session else ""
            if control.isolation is not None:
                data.set(prefix + ISOLATION, control.isolation, local=False, catalog=None)
            if control.is_read_only is not None:
                data.set(prefix + READ_ONLY, str(control.is_read_only), local=False, catalog=None)
            if control.is_deferrable is not None:
                data.set(prefix + DEFERRABLE, str(control.is_deferrable), local=False, catalog=None)
            return Completion("SET", -1)
        name, values = control.name, control.values
        if name is None:
            data.use(data.state.settings.reset())
            return Completion("RESET", -1)
        text = values[0] if request.at_start and values else text_of(name, values)
        if control.local and data.block is None:
            read_value(name, text, control.position)
            return _in_vain(request, "SET LOCAL")
        if name == ISOLATION and data.block is None:  # It would end with this statement.
            read_value(name, text, control.position)
        elif name == DATABASE:
            yield from self._enter_database(text)
        else:
            is_guarded = name in (FOR_SUPERUSERS if values is None else GUARDED_SETTINGS)
            catalog = (yield from self._catalog()) if is_guarded else None
            data.set(name, text, local=control.local, catalog=catalog, position=control.position)
        if request.at_start:
            data.use(replace(data.state.settings, initial=data.state.settings.session))
        return Completion("RESET" if values is None else "SET", -1)

    def _catalog(self) -> Steps[Catalog]:
        """The current catalog. A transaction that has run no query yet stays free to choose its modes."""
        block = self._data.block
        if block is None or block.transaction is None:
            return self._engine.catalog((yield from open_view(OpenFreshView())))
        return self._engine.catalog((yield from self._runner.source()))

    def _enter_database(self, name: str | None) -> Steps[None]:
        """Raises the errors of `Runner.enter`, and `ActiveTransactionError` inside a transaction."""
        if self._data.block is not None:
            raise ActiveTransactionError(f"{DATABASE} cannot be changed inside a transaction block")
        self._runner.enter((yield from open_view(OpenFreshView())), FIRST_NAME if name is None else name)
        self._data.last_numbers.clear()  # A copy of a database has sequences with the same ids.


def _in_vain(request: StatementRequest, command: str) -> Completion:
    """The reply to a SET that needs a transaction and has none: a warning, as from PostgreSQL.

    MyNode's own clients get an error, as they do for COMMIT: their transaction may have been lost with a node.
    """
    error = NoActiveTransactionError(f"{command} can only be used in transaction blocks")
    if request.transaction is not None:
        raise error
    return Completion("SET", -1, notices=(Notice(error.message, error.sqlstate, "WARNING"),))
