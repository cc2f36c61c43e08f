"""An import's subscription, and what it needs on the source: a publication, a slot, and replica identities."""

from __future__ import annotations

import time
from collections.abc import Iterable
from typing import Final, NamedTuple

import psycopg
from psycopg.conninfo import make_conninfo

from mynode.base.errors import OperationRefusedError
from mynode.relation.pgoutput import read_lsn
from mynode.sql.syntax.keywords import always_quoted, string_literal
from mynode.tools.importer.options import ImportOptions
from mynode.tools.importer.record import Record, SourceTable, without_identity
from mynode.tools.importer.servers import Connection, column, say, value

POLL_S: Final = 0.05
REPORT_S: Final = 10.0
"""How often a wait is reported."""
_QUIET_S: Final = 0.3
"""The source counts as idle if nothing was written for so long."""
_LOCK_TIMEOUT: Final = "500ms"
"""The application's statements queue behind an ALTER TABLE that waits, so it gives up soon, and tries again."""
_VIA_ROOT: Final = "publish_via_partition_root = true"
"""It matters only for a table with `partitions`, since other partitions are published without their parents."""

_WITH_GENERATED: Final = (
    "SELECT nspname, relname, bool_or(indrelid IS NOT NULL), relreplident = 'f' FROM pg_class c "
    "JOIN pg_namespace n ON n.oid = relnamespace JOIN pg_attribute ON attrelid = c.oid LEFT JOIN pg_index "
    "ON indrelid = c.oid AND attnum = ANY (indkey) "
    "AND CASE relreplident WHEN 'd' THEN indisprimary WHEN 'i' THEN indisreplident END "
    "WHERE relkind = 'r' AND relpersistence = 'p' AND attgenerated <> '' AND NOT attisdropped "
    "GROUP BY nspname, relname, relreplident ORDER BY 1, 2"
)
"""From PostgreSQL 18 on, publishing such a table makes its updates fail. Before, its changes lack a part of the key."""
_WRITERS: Final = (
    "SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND usesysid IS NOT NULL "
    "AND (backend_xid IS NOT NULL OR pid IN (SELECT pid FROM pg_locks WHERE locktype = 'relation' "
    "AND mode IN ('RowExclusiveLock', 'ShareRowExclusiveLock', 'ExclusiveLock', 'AccessExclusiveLock'))) "
    "UNION ALL SELECT 1 FROM pg_prepared_xacts WHERE database = current_database()"
)
"""The open transactions that have written, or are about to. Autovacuum has no user.

Every role can see these columns. Most others, such as `backend_type` and `state`, are NULL for other roles' sessions.
"""


class State(NamedTuple):
    """The subscription's row in `mynode_subscriptions`."""

    state: str
    tables_to_copy: int
    applied_lsn: int
    last_commit_lsn: int
    error: str


def probe(options: ImportOptions, source: Connection, name: str) -> str:
    """A statement that fails unless a node can open a replication connection to the source."""
    return f"{_create(options, source, name)} WITH (slot_name = NONE, create_slot = false, enabled = false)"


def obstacles(source: Connection, tables: Iterable[SourceTable]) -> list[str]:
    """Why the source cannot publish its tables."""
    found = []
    if (level := value(source, "SHOW wal_level")) != "logical":
        found.append(f"wal_level is {level}\n      Set it to logical, and restart the source.")
    foreign = column(
        source,
        "SELECT c.oid::regclass::text FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE relkind = 'r' "
        "AND nspname !~ '^pg_' AND nspname <> 'information_schema' AND NOT pg_has_role(relowner, 'USAGE') ORDER BY 1",
    )
    if foreign:
        found.append(f"the tables {', '.join(foreign)}\n      Only their owner or a superuser can publish them.")
    if not value(source, "SELECT has_database_privilege(current_database(), 'CREATE')"):
        found.append("CREATE PUBLICATION\n      It needs the privilege CREATE on the database.")
    whole = {table.name for table in without_identity(tables)}
    for schema, table, is_in_key, is_whole in source.execute(_WITH_GENERATED):
        name = f"{always_quoted(schema)}.{always_quoted(table)}"
        if is_in_key or (source.info.server_version >= 180_000 and (is_whole or name in whole)):
            found.append(
                f"the table {name}\n      Its replica identity would have a generated column, which is not published. "
                "Give it a primary key or a REPLICA IDENTITY index without one."
            )
    return found


def prepare_way_back(target: Connection, tables: Iterable[SourceTable]) -> None:
    """The way back publishes the copies, which would make the application's updates fail without an identity."""
    for table in without_identity(tables):
        target.execute(f"ALTER TABLE {table.name} REPLICA IDENTITY FULL")


def _create(options: ImportOptions, source: Connection, name: str) -> str:
    return f"CREATE SUBSCRIPTION {name} CONNECTION {_for_nodes(options, source)} PUBLICATION {name}"


def _for_nodes(options: ImportOptions, source: Connection) -> str:
    """The source's connection string as a literal, with what this machine's environment has added to it."""
    info = source.info
    given = psycopg.conninfo.conninfo_to_dict(options.source)
    added: dict[str, str | int | None] = {
        "host": info.host,
        "port": info.port,
        "dbname": info.dbname,
        "user": info.user,
    }
    added |= {name: text for name, text in info.get_parameters().items() if name in ("sslmode", "sslrootcert")}
    added |= {**given, "password": info.password or None}
    return string_literal(make_conninfo("", **added))


class Following:
    """The subscription of an import. Each method can be repeated after an interruption."""

    def __init__(
        self, options: ImportOptions, record: Record, name: str, source: Connection, target: Connection
    ) -> None:
        self._options, self._name, self._source, self._target = options, name, source, target
        self._tables = [table for table in record.tables if table.is_logged]

    def start(self) -> None:
        """Publish the tables and subscribe, or let a subscription that has stopped try again."""
        name, source, state = self._name, self._source, self.state()
        if state is None:
            if not column(source, "SELECT 1 FROM pg_publication WHERE pubname = %s", name):
                for table in without_identity(self._tables):
                    say(f"{table.name} has no key; until the end, its REPLICA IDENTITY on the source is FULL")
                    self._alter_source(f"ALTER TABLE {table.name} REPLICA IDENTITY FULL")
                names = ", ".join(f"ONLY {table.name}" for table in self._tables)
                source.execute(
                    f"CREATE PUBLICATION {name}" + f" FOR TABLE {names}" * bool(names) + f" WITH ({_VIA_ROOT})"
                )
            self._target.execute(_create(self._options, source, name))
        elif state.state not in ("copying", "following"):
            self._target.execute(f"ALTER SUBSCRIPTION {name} CONNECTION {_for_nodes(self._options, source)}")
            self._target.execute(f"ALTER SUBSCRIPTION {name} ENABLE")

    def state(self) -> State | None:
        """None if there is no subscription."""
        row = self._target.execute(
            "SELECT state, tables_to_copy, coalesce(applied_lsn, '0/0')::text, coalesce(last_commit_lsn, '0/0')::text, "
            "concat_ws(' ', message || '.', detail, hint) FROM mynode_subscriptions WHERE subname = %s",
            (self._name,),
        ).fetchone()
        return None if row is None else State(row[0], row[1], read_lsn(row[2]), read_lsn(row[3]), row[4])

    def running(self) -> State | None:
        """Like `state`. Raises `OperationRefusedError` if the subscription has stopped."""
        if (state := self.state()) is not None and state.state == "stopped":
            raise OperationRefusedError(
                f"the import has stopped: {state.error}", hint="Mend that and run the command again, or use --abort."
            )
        return state

    def progress(self, state: State) -> str:
        """How far it has come."""
        if state.state != "copying":
            return f"{state.state}: {state.error or f'{self.lag_bytes(state):,} bytes behind'}"
        rows = value(
            self._source,
            "SELECT tuples_processed FROM pg_stat_progress_copy JOIN pg_stat_activity USING (pid) "
            "WHERE application_name = %s",
            self._name,
        )
        done = len(self._tables) - state.tables_to_copy
        return f"copying table {done + 1} of {len(self._tables)}" + (f": {rows:,} rows" if rows else "")

    def lag_bytes(self, state: State) -> int:
        """How much of the source's log is not applied yet."""
        return max(0, self.position() - state.applied_lsn)

    def position(self) -> int:
        """The end of the source's log."""
        return read_lsn(value(self._source, "SELECT pg_current_wal_lsn()::text"))

    def await_last_change(self) -> None:
        """Return when nobody writes to the source's tables, and all that was written is applied."""
        is_told, told_s = False, time.monotonic()
        while True:
            start = self._flushed()
            time.sleep(_QUIET_S)
            is_busy, end = bool(column(self._source, _WRITERS)), self._flushed()
            while (state := self.running()) is not None and (state.tables_to_copy or state.applied_lsn < end):
                if time.monotonic() >= told_s + REPORT_S:
                    told_s = time.monotonic()
                    say(self.progress(state))
                time.sleep(POLL_S)
            if state is None:
                raise OperationRefusedError("another command has ended the import")
            if not is_busy and state.last_commit_lsn < start:
                return
            if not is_told:
                is_told = True
                say("the source is still being written to; waiting until that has stopped")

    def _flushed(self) -> int:
        """A position after all commits. This one pushes out those that have not waited for the disk."""
        self._source.execute(f"ALTER PUBLICATION {self._name} SET ({_VIA_ROOT})")
        return self.position()

    def remove(self) -> None:
        """Drop the subscription, and leave the source as it was."""
        name, source, target = self._name, self._source, self._target
        try:
            target.execute(f"DROP SUBSCRIPTION IF EXISTS {name}")
        except psycopg.errors.ConnectionFailure:  # The nodes cannot reach the source, but this command can.
            target.execute(f"ALTER SUBSCRIPTION {name} DISABLE")
        if self.state() is not None:
            target.execute(f"ALTER SUBSCRIPTION {name} SET (slot_name = NONE)")
            target.execute(f"DROP SUBSCRIPTION IF EXISTS {name}")
        while (
            is_active := value(source, "SELECT active FROM pg_replication_slots WHERE slot_name = %s", name)
        ) is not None:
            if is_active:
                time.sleep(POLL_S)
            else:
                source.execute("SELECT pg_drop_replication_slot(%s)", (name,))
        source.execute(f"DROP PUBLICATION IF EXISTS {name}")
        for table in without_identity(self._tables):
            self._alter_source(f"ALTER TABLE IF EXISTS {table.name} REPLICA IDENTITY {table.identity}")

    def _alter_source(self, statement: str) -> None:
        while True:
            try:
                with self._source.transaction():
                    self._source.execute(f"SET LOCAL lock_timeout = '{_LOCK_TIMEOUT}'")
                    self._source.execute(statement)
            except psycopg.errors.LockNotAvailable:
                say(f"waiting for a lock on the source: {statement}")
                time.sleep(2)
            else:
                return
