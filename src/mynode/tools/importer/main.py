"""Runs `mynode import` from wherever it stands, and again after a lost connection."""

from __future__ import annotations

import sys
import time
from contextlib import ExitStack
from dataclasses import replace
from select import select
from typing import Final

import psycopg

from mynode.base.errors import ConnectionFailedError, MyNodeError, OperationRefusedError
from mynode.base.process.exit_codes import EXIT_DONE, EXIT_FAILED
from mynode.base.security.access import parse_target
from mynode.relation.database_names import FIRST_NAME
from mynode.tools.importer import rows
from mynode.tools.importer.beginning import begin, identity_of
from mynode.tools.importer.dump import PgDump
from mynode.tools.importer.following import REPORT_S, Following, prepare_way_back
from mynode.tools.importer.migrations import schema_differences
from mynode.tools.importer.options import ImportOptions, Mode
from mynode.tools.importer.record import Record, drop_record, read_record, write_record
from mynode.tools.importer.servers import (
    Connection,
    begin_snapshot,
    checked_conninfo,
    column,
    connect,
    is_passing,
    message_of,
    say,
)
from mynode.tools.importer.tables import common_tables, names_of
from mynode.tools.importer.workload import check_workload, recorded_statements

PATIENCE_S: Final = 60.0
"""How long a server may be unreachable, once it has been reached."""
_RETRY_S: Final = 0.5
_WATCH_S: Final = 0.25


def run_import(
    source: str, addresses: str, database: str | None, mode: Mode, *, skips_refused: bool, copies_rights: bool = True
) -> int:
    """Returns the exit code. Raises `MyNodeError`."""
    conninfo, target = checked_conninfo(source), parse_target(addresses)
    run = _Run(ImportOptions(conninfo, target, database, mode, skips_refused, copies_rights))
    while True:
        try:
            with ExitStack() as connections:
                return run.attempt(connections)
        except psycopg.Error as error:
            if not is_passing(error) or run.is_complete or time.monotonic() > run.reached_s + PATIENCE_S:
                raise _own_error(error, is_complete=run.is_complete) from None
            if run.is_connected:
                say(f"trying again: {message_of(error)}")
                run.reached_s = time.monotonic()
            time.sleep(_RETRY_S)


def _own_error(error: psycopg.Error, *, is_complete: bool) -> MyNodeError:
    kind = ConnectionFailedError if error.sqlstate is None else OperationRefusedError
    where = f", in {error.diag.context}" if error.diag.context else ""
    hint = "The import is complete, but not all tables were compared." if is_complete else error.diag.message_hint
    return kind(message_of(error) + where, hint=hint)


class _Run:
    """One run of the command.

    Attributes:
        is_connected: whether the last attempt has reached both servers.
        reached_s: when they were last reached.
        is_complete: whether the record is gone, so that no attempt can follow.
    """

    def __init__(self, options: ImportOptions) -> None:
        self._options = options
        self.is_connected = self.is_complete = self._has_checked_workload = False
        self.reached_s = -float("inf")

    def attempt(self, connections: ExitStack) -> int:
        def opened(conninfo: str) -> Connection:
            connection = connect(conninfo)
            connections.callback(connection.close)
            return connection

        self.is_connected = False
        source, cluster = opened(self._options.source), opened(self._options.conninfo(FIRST_NAME))
        self.is_connected, database = True, self._options.database or source.info.dbname
        checks_workload = self._options.mode in ("copy", "follow") and not self._has_checked_workload
        statements = recorded_statements(self._options, source) if checks_workload else []  # pg_dump will add some.
        exists = database in column(cluster, "SELECT datname FROM pg_database")
        target = opened(self._options.conninfo(database)) if exists else None
        if target is None or read_record(target) is None:
            if self._options.mode in ("finish", "abort"):
                raise OperationRefusedError(f'the database "{database}" has no unfinished import')
            begin(self._options, database, source, cluster, exists=exists)
        cluster.close()
        target = opened(self._options.conninfo(database)) if target is None else target
        record = self._checked(read_record(target), source)
        if statements:
            check_workload(self._options, statements, database)
        self._has_checked_workload = True
        return self._go_on(record, source, target)

    def _checked(self, record: Record | None, source: Connection) -> Record:
        if record is None:
            raise OperationRefusedError("another command has ended the import")
        if record.source != identity_of(source):
            raise OperationRefusedError(
                "the database has an unfinished import of another source", hint="Use --database."
            )
        if self._options.mode != "abort" and self._options.follows != (record.subscription is not None):
            how, hint = ("without", "Leave it out") if self._options.follows else ("with", "Use --follow, --finish")
            raise OperationRefusedError(f"the import was begun {how} --follow", hint=f"{hint} or use --abort.")
        return record

    def _go_on(self, record: Record, source: Connection, target: Connection) -> int:
        options, name = self._options, record.subscription
        following = None if name is None else Following(options, record, name, source, target)
        if options.mode == "abort":
            if following is not None:
                following.remove()
            drop_record(target)
            say(f'the import is aborted; the database "{target.info.dbname}" is incomplete, so drop it')
            return EXIT_DONE
        if following is not None:
            if not record.is_caught_up:
                following.start()
                if options.mode == "follow" and not self._watch(following, source, target):
                    return EXIT_DONE
                following.await_last_change()
                write_record(target, replace(self._checked(read_record(target), source), is_caught_up=True))
            following.remove()
        return self._finish(record, source, target)

    def _watch(self, following: Following, source: Connection, target: Connection) -> bool:
        """Show the progress. Returns whether this command is to finish the import."""
        shown, shown_s, goal = "", -REPORT_S, None
        is_ready = False
        while (state := following.running()) is not None and state.state not in ("dropping", "disabled"):
            if state.state == "following" and goal is None:
                rows.complete_schema(target)
                rows.refresh_views(source, target, again=False)
                goal = following.position()
            if not is_ready and goal is not None and state.applied_lsn >= goal:
                is_ready, key = True, ", or press Enter" * sys.stdin.isatty()
                say(f"caught up: stop the application's writes, then run this command with --finish{key}")
            elif state.state != shown or time.monotonic() >= shown_s + REPORT_S:
                shown, shown_s = state.state, time.monotonic()
                say(following.progress(state))
            if select([sys.stdin] * (is_ready and sys.stdin.isatty()), [], [], _WATCH_S)[0] and sys.stdin.readline():
                self._options = replace(self._options, mode="finish")
                return True
        say("another command has taken over the import")
        return False

    def _finish(self, record: Record, source: Connection, target: Connection) -> int:
        """The comparison reads snapshots, so the application does not have to wait for it.

        A migration on both sides may have added tables and columns, so they are looked up again.
        """
        pg_dump, follows = PgDump(self._options.source, source), record.subscription is not None
        begin_snapshot(source)
        all_tables = common_tables(source, target)
        followed = {table.name for table in record.tables if follows and table.is_logged}
        tables = [table for table in all_tables if table.name not in followed]
        rows.lock_tables(source, tables)
        rows.copy_large_objects(source, target, pg_dump)  # First, because a cluster's exported snapshot can expire.
        rows.copy_tables(source, target, tables)
        if follows:
            prepare_way_back(target, tables)
        rows.copy_sequences(source, target)
        rows.complete_schema(target)
        rows.refresh_views(source, target, again=True)
        drop_record(target)
        self.is_complete = True
        begin_snapshot(target)
        say(f'ready: the application can now use the database "{target.info.dbname}"')
        replaced = {table.name for table in all_tables}.difference(names_of(target, "relkind IN ('r', 'p')"))
        if replaced:
            raise OperationRefusedError(f"{min(replaced)} is no longer a table, so the copy was not compared")
        found = [(table.name, rows.difference(source, target, table)) for table in all_tables]
        differences = [f"{name} differs: {how}" for name, how in found if how is not None]
        differences += schema_differences(self._options, record, source, target)
        say("\n".join(differences) or f"compared {len(all_tables):,} tables: all have the source's rows")
        return EXIT_FAILED if differences else EXIT_DONE
