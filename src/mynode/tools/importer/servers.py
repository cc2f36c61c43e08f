"""Connections to the source and to the target."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from typing import Any, Final

import psycopg
from psycopg.conninfo import conninfo_to_dict, make_conninfo
from psycopg.rows import TupleRow

from mynode.base.errors import ConfigError, OperationRefusedError
from mynode.base.own_settings import EQUALS, FIRST_STATEMENTS, KNOWN_SETTINGS, OWN_SETTINGS, setting_query
from mynode.base.security.access import Target
from mynode.relation.roles import SUPERUSER

type Connection = psycopg.Connection[TupleRow]

_SETTINGS: Final = {
    "synchronous_commit": "local",
    "default_transaction_isolation": "read committed",
    "idle_in_transaction_session_timeout": "7d",
}
_NO_VIEWS: Final = (
    "SELECT set_config(name, 'view', true) FROM pg_settings WHERE name = 'restrict_nonsystem_relation_kind'"
)
"""Even in a snapshot, PostgreSQL looks names up in the present. A cluster's snapshot has its own definitions."""
_STORED_PATH: Final = """
    SELECT substr(entry, length('search_path=') + 1) FROM pg_db_role_setting, unnest(setconfig) AS entry
    WHERE entry LIKE 'search\\_path=%%' AND setrole IN (0, to_regrole(%s)::oid)
        AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
    ORDER BY setrole = 0, setdatabase = 0"""
_UNLESS_GIVEN: Final = {"connect_timeout": "10", "keepalives_idle": "20", "application_name": "mynode import"}


def checked_conninfo(text: str) -> str:
    """The source's URL as `key=value` pairs. Raises `ConfigError`, which does not quote it."""
    try:
        return make_conninfo("", **conninfo_to_dict(text))
    except psycopg.Error:
        raise ConfigError("the source is no URL", hint="Write postgresql://USER@HOST:PORT/DATABASE.") from None


def conninfo_of(target: Target, database: str) -> str:
    """How libpq reaches a database of the cluster. It takes no option of the source from the environment."""
    access, addresses = target.access, target.addresses
    options: dict[str, Any] = {"sslmode": "disable", "options": "", "target_session_attrs": "any"}
    if (certificates := access.certificates) is not None:
        ca, cert, key = certificates.files
        options |= {"sslmode": "verify-full", "sslrootcert": ca, "sslcert": cert, "sslkey": key or cert}
    return make_conninfo(
        host=",".join(address.host for address in addresses),
        port=",".join(str(address.port) for address in addresses),
        dbname=database,
        user=access.user or SUPERUSER,
        password=access.password,
        **options,
    )


def connect(conninfo: str) -> Connection:
    """A connection outside a transaction, with the settings of `base.own_settings`."""
    with ExitStack() as unless_ready:
        connection = unless_ready.enter_context(closing(_opened(conninfo)))
        for statement in FIRST_STATEMENTS:
            connection.execute(statement)
        connection.execute(setting_query(_SETTINGS, column(connection, KNOWN_SETTINGS)))
        unless_ready.pop_all()
    return connection


def first_settings(conninfo: str) -> list[tuple[str, str, str]]:
    """The name, the value and the `source` of each setting that users can change, as an application finds them."""
    with _opened(conninfo) as connection:
        rows = connection.execute(
            "SELECT name, pg_catalog.current_setting(name), source FROM pg_catalog.pg_settings "
            f"WHERE context {EQUALS} 'user'"
        )
        return rows.fetchall()


def _opened(conninfo: str) -> Connection:
    options: dict[str, Any] = {**_UNLESS_GIVEN, **conninfo_to_dict(conninfo), "client_encoding": "UTF8"}
    return psycopg.connect(make_conninfo("", **options), autocommit=True, prepare_threshold=None)


def stored_path(connection: Connection, role: str) -> str | None:
    """The search path that is stored for a role, or else for the database. `role` is quoted."""
    path: str | None = value(connection, _STORED_PATH, role)
    return path


@contextmanager
def with_path(connection: Connection, path: str | None) -> Iterator[None]:
    """A part of a transaction with a user's search path; with None, the one that the session would have had.

    Its statements must give every name a schema, also those of operators and types. Policies apply in it.
    """
    connection.execute("SELECT set_config('row_security', 'on', true), set_config('search_path', %s, true)", (path,))
    yield
    connection.execute(f"SET LOCAL search_path = {OWN_SETTINGS['search_path']}; SET LOCAL row_security = off")


@contextmanager
def for_code_of(connection: Connection, table: str) -> Iterator[None]:
    """`with_path`, for a statement that runs a table's checks, triggers or query: they get their owner's path."""
    owner = value(connection, "SELECT relowner::regrole::text FROM pg_class WHERE oid = %s::regclass", table)
    with with_path(connection, stored_path(connection, owner)):
        yield


def hold_table(connection: Connection, name: str) -> int:
    """Keep the table under its name until the transaction ends. Returns its oid. Raises `OperationRefusedError`.

    Otherwise its owner could swap it for a view, whose functions would run with the reader's rights.
    """
    connection.execute(f"LOCK TABLE ONLY {name} IN ACCESS SHARE MODE")
    oid = value(connection, "SELECT oid FROM pg_class WHERE oid = %s::regclass AND relkind IN ('r', 'p')", name)
    if oid is None:
        raise OperationRefusedError(f"{name} is no longer a table")
    return int(oid)


def column(connection: Connection, sql: str, *parameters: object) -> list[Any]:
    """The first value of each row."""
    return [row[0] for row in connection.execute(sql, parameters or None)]


def value(connection: Connection, sql: str, *parameters: object) -> Any:
    """The first value of the first row; None if there is no row."""
    return next(iter(column(connection, sql, *parameters)), None)


def is_mynode(connection: Connection) -> bool:
    """Whether the server is a node."""
    return "MyNode" in (connection.info.parameter_status("server_version") or "")


def begin_snapshot(connection: Connection) -> None:
    """Begin a transaction that sees the data as it is now."""
    connection.execute("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")
    connection.execute("SELECT count(*) FROM pg_namespace")
    connection.execute(_NO_VIEWS)


def message_of(error: psycopg.Error) -> str:
    """The error in one line."""
    told = error.diag
    return " ".join(" ".join(filter(None, (told.message_primary or str(error), told.message_detail))).split())


def say(text: str) -> None:
    """Tell the user, at once."""
    sys.stdout.write(text + "\n")
    sys.stdout.flush()


def is_passing(error: psycopg.Error) -> bool:
    """Whether the error comes from a lost connection, node or race, so that another attempt may succeed.

    08006 is what a statement says about a subscription's source.
    """
    if error.sqlstate is None:
        return isinstance(error, psycopg.OperationalError)
    return error.sqlstate.startswith(("08", "40", "57P", "55P03", "MN")) and error.sqlstate != "08006"
