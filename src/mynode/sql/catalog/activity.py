"""The rows of `pg_stat_activity`: the sessions of all nodes."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from typing import Final

from mynode.base.sql_errors import SqlError
from mynode.relation.catalog import FIRST_NAME, Catalog
from mynode.sql.catalog.objects import FIRST_DATABASE_OID
from mynode.sql.functions.backends import BackendRow, may_inspect
from mynode.values.text import parse_text
from mynode.values.types import INET, Row, Value

ACTIVITY_TABLE: Final = "pg_catalog.pg_stat_activity"
ACTIVITY_COLUMNS: Final = (
    "datid datname pid usesysid usename application_name query client_addr backend_start xact_start query_start "
    "state_change wait_event_type wait_event state backend_type"
)
_HIDDEN: Final = ("<insufficient privilege>", *[None] * 9)


def activity_rows(rows: Iterable[BackendRow], catalog: Catalog) -> Iterator[Row]:
    """The values of `ACTIVITY_COLUMNS`. As in PostgreSQL, most are hidden from other users."""
    for row in rows:
        database = catalog.databases.get(row.datname) or catalog.databases[FIRST_NAME]
        role = catalog.roles.get(row.usename)
        names = (FIRST_DATABASE_OID + database.id, row.datname, row.pid, None if role is None else role.id, row.usename)
        times = map(_time, (row.backend_start, row.xact_start, row.query_start, row.state_change))
        wait = (row.wait_event_type or None, row.wait_event or None)
        details = (row.query, _address(row.client_addr), *times, *wait, row.state, "client backend")
        yield (*names, row.application_name, *(details if may_inspect(catalog, row.usename) else _HIDDEN))


def _time(microseconds: int | None) -> datetime | None:
    return None if microseconds is None else datetime(1970, 1, 1, tzinfo=UTC) + timedelta(microseconds=microseconds)


def _address(host: str) -> Value:
    with suppress(SqlError):  # The client is not on a network, or its address is not known.
        return parse_text(host, INET)
    return None
