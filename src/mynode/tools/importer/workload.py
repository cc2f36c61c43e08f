"""Will the application work? Plans the statements of the source's `pg_stat_statements` on the copy.

Nothing runs: the protocol's Parse checks a statement and its role's privileges, and no Execute follows.

The texts have parameters in place of their constants, and some need a temporary table or a dropped column. So a
statement counts as refused only if the source can still prepare it.
"""

from __future__ import annotations

import re
from collections import Counter
from contextlib import suppress
from itertools import groupby
from typing import Final, NamedTuple

import psycopg
from psycopg.conninfo import make_conninfo

from mynode.base.own_settings import OWN_SETTINGS
from mynode.relation.roles import ALSO_SUPERUSER, SUPERUSER
from mynode.sql.syntax.keywords import always_quoted
from mynode.sql.syntax.recorded import is_query_or_change, plannable
from mynode.tools.importer.options import ImportOptions
from mynode.tools.importer.servers import Connection, connect, is_passing, message_of, say, stored_path, value
from mynode.tools.importer.trial import NOT_UNDERSTOOD, describe
from mynode.values.types import TEXT

_VIEW: Final = (
    "SELECT extnamespace::regnamespace || '.' || extname FROM pg_extension WHERE extname = 'pg_stat_statements'"
)
_STATEMENTS: Final = """
    SELECT rolname, CASE WHEN queryid IS NOT NULL THEN query END, sum(calls)::bigint, count(*)
    FROM {} JOIN pg_roles r ON r.oid = userid JOIN pg_database d ON d.oid = dbid
    WHERE datname = %s AND toplevel GROUP BY 1, 2 ORDER BY 1"""
_USUAL_PATH: Final = '"$user", public'
_UNTYPED: Final = "42P18"


class Recorded(NamedTuple):
    """A statement of a role. `text` is None for all that the source hides, and `entries` is their number."""

    role: str
    text: str | None
    calls: int
    entries: int


def check_workload(options: ImportOptions, statements: list[Recorded], database: str) -> None:
    """List those of the statements that the copy refuses."""
    refused, counts = list[tuple[int, str]](), Counter[str]()
    with connect(options.source) as there, connect(options.conninfo(database)) as here:
        for each in (there, here):
            each.execute("SET default_transaction_read_only = on; SET lock_timeout = '1s'")
        for role, of_role in groupby(statements, lambda each: each.role):
            if not _act_as(role, there, here):
                say(f"note: the role {always_quoted(role)} has run statements on the source, but the cluster lacks it")
                continue
            for _, text, calls, entries in of_role:
                if text is None:
                    counts["hidden"] += entries
                elif (error := _error_of(here, text)) is None:
                    counts["accepted"] += 1
                elif not _is_refusal(error, text):
                    continue
                elif _error_of(there, text) is None:
                    who = f"{role}, {calls:,} call{'s' * (calls != 1)}"
                    refused.append((calls, f"{who}: {describe(' '.join(text.split()), error)}"))
                else:
                    counts["unknown"] += 1
    if tried := counts["accepted"] + len(refused):
        summary = f"planned {tried:,} statements of pg_stat_statements: MyNode refuses {len(refused) or 'none'}"
        say("\n  ".join((summary, *(line for _, line in sorted(refused, reverse=True)))))
    if counts["unknown"]:
        say(f"note: {counts['unknown']:,} more cannot be planned without their constants or their session")
    if counts["hidden"]:
        say(f"note: {counts['hidden']:,} statements of other roles are hidden; the user needs pg_read_all_stats")


def recorded_statements(options: ImportOptions, source: Connection) -> list[Recorded]:
    """By their roles; none if the source has no `pg_stat_statements`.

    The view has the statements of all databases, and is often installed only in `postgres`.
    """
    try:
        if (view := value(source, _VIEW)) is not None:
            return _read(source, view, source.info.dbname)
        with (
            suppress(psycopg.OperationalError),  # The user need not have access to that database.
            connect(make_conninfo(options.source, dbname="postgres")) as other,
        ):
            return [] if (view := value(other, _VIEW)) is None else _read(other, view, source.info.dbname)
    except psycopg.Error as error:
        if is_passing(error):
            raise
        say(f"note: pg_stat_statements cannot be read: {message_of(error)}")
    return []


def _read(connection: Connection, view: str, database: str) -> list[Recorded]:
    return [Recorded(*row) for row in connection.execute(_STATEMENTS.format(view), (database,))]


def _act_as(role: str, source: Connection, target: Connection) -> bool:
    """Give both the role's search path, and the target its rights. The source's user may be unable to take them."""
    for each in (source, target):
        each.execute(f"SET search_path = {OWN_SETTINGS['search_path']}")
    target.execute("SET ROLE NONE")
    name = counterpart = always_quoted(role)
    if value(target, "SELECT to_regrole(%s)", name) is None:
        if role != ALSO_SUPERUSER or not value(source, "SELECT rolsuper FROM pg_roles WHERE rolname = %s", role):
            return False
        counterpart = SUPERUSER
    path = stored_path(target, counterpart) or _USUAL_PATH
    target.execute(f"SET ROLE {counterpart}")
    for each, text in ((source, path.replace('"$user"', name)), (target, path)):
        each.execute("SELECT pg_catalog.set_config('search_path', %s, false)", (text,))
    return True


def _is_refusal(error: psycopg.Error, text: str) -> bool:
    """A migration's CREATE TABLE fails for a second time on any server, but there Parse checks only its syntax."""
    return error.sqlstate in NOT_UNDERSTOOD or is_query_or_change(text)


def _error_of(connection: Connection, text: str) -> psycopg.Error | None:
    """Prepare a statement. A parameter whose type is open was a constant, and counts as a text."""
    text = plannable(text)
    types: dict[int, int] = {}
    while True:
        declared = [types.get(number, 0) for number in range(1, max(types, default=0) + 1)]
        result = connection.pgconn.prepare(b"", text.encode(), declared)
        if result.status == psycopg.pq.ExecStatus.COMMAND_OK:
            return None
        error = psycopg.errors.error_from_result(result)
        if error.sqlstate is None:
            raise psycopg.OperationalError(message_of(error))
        if is_passing(error) and error.sqlstate != psycopg.errors.LockNotAvailable.sqlstate:
            raise error
        untyped = re.search(r"\$(\d+)", message_of(error)) if error.sqlstate == _UNTYPED else None
        if untyped is None or int(untyped[1]) in types:
            return error
        types[int(untyped[1])] = TEXT.oid
