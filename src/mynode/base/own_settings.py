"""The settings with which every session begins that MyNode opens for itself, also on another server.

Commands and jobs run with strong rights in databases that others own. An owner can put functions, operators and types
on the search path that fit better than the built-in ones, and can store defaults that change what a statement means.

| who                                   | opens its sessions with                       |
|---------------------------------------|-----------------------------------------------|
| a node's jobs                         | `server.jobs.own_statements.OwnSession`   |
| commands with MyNode's own client     | `client.own_sessions.own_session`             |
| import, undo and restore-database     | `tools.importer.servers.connect`                    |
| the subscriber, on its source         | `server.replication.subscriber.publisher.publisher_of`    |

No path protects against an owner's casts, checks, triggers and views. So these sessions cast no value of a user's
type, and a table's code runs with the rights of its owner (`sql.runtime.acting`).

The shell and `mynode bench` work in an ordinary session, so they write `pg_catalog` before every built-in name.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final

OWN_PATH: Final = ("pg_catalog", "pg_temp")
"""Unless the path lists `pg_temp`, temporary tables and types come first."""
OWN_SETTINGS: Final[Mapping[str, str]] = {
    "search_path": ", ".join(OWN_PATH),
    "statement_timeout": "0",
    "lock_timeout": "0",
    "transaction_timeout": "0",
    "idle_session_timeout": "0",
    "default_transaction_read_only": "off",
    "row_security": "off",  # A policy is then an error. It neither runs nor hides rows.
    "datestyle": "ISO, MDY",
    "intervalstyle": "postgres",
    "timezone": "UTC",
    "extra_float_digits": "1",
    "bytea_output": "hex",
    "client_min_messages": "notice",
    "standard_conforming_strings": "on",
    "array_nulls": "on",
    "transform_null_equals": "off",
}
WITHOUT_ROLE: Final = {"role": "none"}
"""Against a stored `role`, for a session that must have the rights of its login."""
STAY_SUPERUSER: Final = (
    "SELECT set_config('role', 'none', false) FROM pg_roles WHERE rolname = session_user AND rolsuper"
)
"""A database's owner can store a `role`. Other users keep it, because they may have their rights only through it."""
EQUALS: Final = "OPERATOR(pg_catalog.=)"
"""For a statement that runs with a user's search path."""
FIRST_STATEMENTS: Final = (
    "SET statement_timeout = 0",
    f"SET search_path = {OWN_SETTINGS['search_path']}",
    STAY_SUPERUSER,
)
"""For a connection of libpq, before `setting_query`. Options at the start-up would not pass a pooler."""
KNOWN_SETTINGS: Final = "SELECT lower(name) FROM pg_settings"


def setting_query(settings: Mapping[str, str], known: Collection[str | None]) -> str:
    """A query that sets `OWN_SETTINGS` and these, if the server has them. `known` is the result of `KNOWN_SETTINGS`."""
    wanted = {**OWN_SETTINGS, **settings}
    return "SELECT " + ", ".join(f"set_config('{name}', '{wanted[name]}', false)" for name in wanted if name in known)
