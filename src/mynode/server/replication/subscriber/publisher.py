"""The queries and commands that a subscriber sends to PostgreSQL 15 to 18, or to another MyNode."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator, Iterable, Sequence
from contextlib import asynccontextmanager
from typing import Final

from mynode.base.frozen import Frozen
from mynode.base.own_settings import FIRST_STATEMENTS, KNOWN_SETTINGS, setting_query
from mynode.base.sql_errors import DuplicateObjectError, FeatureNotSupportedError, PrerequisiteStateError, SourceError
from mynode.relation.pgoutput import lsn_text, read_lsn
from mynode.relation.subscriptions import Subscription
from mynode.server.replication.subscriber.connection import SourceConnection, TextRow, connected
from mynode.sql.execution.subscriptions.progress import slot_lost
from mynode.sql.execution.subscriptions.source import AskSource, Login, Offer
from mynode.sql.syntax.keywords import always_quoted, string_literal

_OLDEST_VERSION: Final = 150_000
_FILTERS_ORIGINS_SINCE: Final = 160_000
"""An older source sends all transactions, and `batches` leaves out those with an origin."""
_SETTINGS: Final = {
    "restrict_nonsystem_relation_kind": "view",  # An owner could swap a table for a view that calls its functions.
    "wal_sender_timeout": "10s",  # A paused leader keeps the slot from its successor for so long.
    "idle_in_transaction_session_timeout": "0",
}
_ESCAPE: Final = re.compile(r"\\(.)", re.DOTALL)
_ESCAPED: Final = {"b": "\b", "f": "\f", "n": "\n", "r": "\r", "t": "\t", "v": "\v"}
_NO_SUCH_OBJECT: Final = "42704"


class PublishedTable(Frozen):
    """A table of the source. `filters` are conditions of which a row must meet one; empty for all rows."""

    oid: str
    schema: str
    name: str
    is_partitioned: bool
    columns: tuple[str, ...]
    filters: tuple[str, ...]

    @property
    def rows(self) -> str:
        """It, after FROM."""
        return f"{'' if self.is_partitioned else 'ONLY '}{always_quoted(self.schema)}.{always_quoted(self.name)}"


class Publisher:
    """A source. Its methods raise `SourceError`."""

    def __init__(self, connection: SourceConnection) -> None:
        self.connection = connection
        self._query = connection.query

    async def tables(self, publications: Sequence[str]) -> list[PublishedTable]:
        """The tables that these publications have. A partition is left out if its rows come with an ancestor's."""
        skips_generated = "AND a.attgenerated = ''" * (self.connection.version < 180_000)
        rows = await self._query(
            "SELECT c.oid, t.schemaname, t.tablename, c.relkind, t.pubname, t.rowfilter, a.attname "
            "FROM pg_publication_tables t JOIN pg_namespace n ON n.nspname = t.schemaname "
            "JOIN pg_class c ON c.relnamespace = n.oid AND c.relname = t.tablename "
            f"LEFT JOIN pg_attribute a ON a.attrelid = c.oid AND a.attname = ANY (t.attnames) {skips_generated} "
            f"WHERE t.pubname IN ({_listed(publications)}) ORDER BY c.oid, a.attnum"
        )
        grouped: dict[TextRow, dict[TextRow, list[str]]] = {}
        for row in rows:
            grouped.setdefault(row[:4], {}).setdefault(row[4:6], []).extend(filter(None, row[6:]))
        tables = {table[0]: _published(table, by_publication) for table, by_publication in grouped.items()}
        inherited = (
            "SELECT inhrelid, inhparent FROM pg_inherits JOIN pg_class c ON c.oid = inhrelid WHERE relispartition"
        )
        parents = {row[0]: row[1] for row in await self._query(inherited)}

        def is_covered(oid: str | None) -> bool:
            return (parent := parents.get(oid)) is not None and (parent in tables or is_covered(parent))

        return [table for oid, table in tables.items() if not is_covered(oid)]

    async def missing(self, publications: Sequence[str]) -> tuple[str, ...]:
        """Those of the publications that do not exist."""
        rows = await self._query("SELECT pubname FROM pg_publication")
        return tuple(name for name in publications if (name,) not in rows)

    # --- slots --------------------------------------------------------------------------------------------------------

    async def check_new_slot(self, slot: str) -> None:
        """Raises an `SqlError` if the source cannot create this slot."""
        if await self._slot(slot):
            raise DuplicateObjectError(f'replication slot "{slot}" already exists on the publisher')
        if await self._query("SHOW wal_level") != [("logical",)]:
            raise PrerequisiteStateError('the publisher needs "wal_level" = "logical"', hint="Set it, and restart it.")

    async def confirmed(self, slot: str) -> int | None:
        """Where the slot stands; None if there is none. Raises the error of `slot_lost`."""
        match await self._slot(slot):
            case []:
                return None
            case [(_, "lost")]:
                raise slot_lost(slot, "has been invalidated by the publisher")
            case [(str(lsn), _)]:
                return read_lsn(lsn)
        raise SourceError(f'replication slot "{slot}" is not ready yet, or is no logical slot')

    async def end(self) -> int:
        """The end of the source's log."""
        return read_lsn((await self._query("IDENTIFY_SYSTEM"))[0][2] or "")

    async def _slot(self, slot: str) -> list[TextRow]:
        return await self._query(
            f"SELECT confirmed_flush_lsn, wal_status FROM pg_replication_slots WHERE slot_name = {string_literal(slot)}"
        )

    async def create_slot(self, slot: str, *, for_failover: bool) -> int:
        """Returns where it stands."""
        options = "SNAPSHOT 'nothing'" + ", FAILOVER" * for_failover
        return await self._create(f"{always_quoted(slot)} LOGICAL pgoutput ({options})")

    async def _create(self, arguments: str) -> int:
        return read_lsn((await self._query(f"CREATE_REPLICATION_SLOT {arguments}"))[0][1] or "")

    async def drop_slot(self, slot: str) -> None:
        """Drop the slot, if there is one, as soon as nobody uses it."""
        try:
            await self._query(f"DROP_REPLICATION_SLOT {always_quoted(slot)} WAIT")
        except SourceError as error:
            if error.code != _NO_SUCH_OBJECT:
                raise

    # --- rows and changes ---------------------------------------------------------------------------------------------

    async def begin_snapshot(self, temporary_slot: str) -> int:
        """Begin a transaction that sees exactly the commits before the LSN that this returns."""
        await self._query("BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ")
        return await self._create(f"{temporary_slot} TEMPORARY LOGICAL pgoutput (SNAPSHOT 'use')")

    async def hold(self, table: PublishedTable) -> None:
        """Lock it against TRUNCATE and rewrites, after which an older snapshot would find it empty."""
        await self._query(f"SELECT 1 FROM {table.rows} LIMIT 0")

    async def start_copy(self, table: PublishedTable) -> None:
        """Start a COPY, with a message for each row; see `copied_row`."""
        columns = ", ".join(map(always_quoted, table.columns))
        where = " WHERE " + " OR ".join(f"({each})" for each in table.filters) if table.filters else ""
        await self._query(f"COPY (SELECT {columns} FROM {table.rows}{where}) TO STDOUT")

    async def start_changes(self, subscription: Subscription, slot: str, position: int) -> None:
        """Start the stream of the transactions from this position on."""
        names = string_literal(",".join(map(always_quoted, subscription.publications)))
        filters = subscription.options.origin == "none" and self.connection.version >= _FILTERS_ORIGINS_SINCE
        origin = ", origin 'none'" * filters
        await self._query(
            f"START_REPLICATION SLOT {always_quoted(slot)} LOGICAL {lsn_text(position)} "
            f"(proto_version '1', publication_names {names}{origin})"
        )


@asynccontextmanager
async def publisher_of(login: Login) -> AsyncIterator[Publisher]:
    """A source for the block. Raises `SqlError`."""
    async with connected(login) as connection:
        if connection.version < _OLDEST_VERSION:
            raise FeatureNotSupportedError("a publisher before PostgreSQL 15 is not supported", hint="Upgrade it.")
        for statement in FIRST_STATEMENTS:
            await connection.query(statement)
        await connection.query(setting_query(_SETTINGS, [row[0] for row in await connection.query(KNOWN_SETTINGS)]))
        yield Publisher(connection)


async def answer(question: AskSource) -> Offer:
    """See `AskSource`."""
    async with publisher_of(question.login) as publisher:
        if question.new_slot is not None:
            await publisher.check_new_slot(question.new_slot)
        tables = await publisher.tables(question.publications) if question.publications else ()
        return Offer(tuple((each.schema, each.name) for each in tables), await publisher.missing(question.publications))


def copied_row(line: bytes) -> TextRow:
    """The values in a line of COPY's text format, as a server writes it."""
    fields = line[:-1].decode().split("\t")
    if b"\\" not in line:
        return tuple(fields)
    return tuple(None if field == "\\N" else _ESCAPE.sub(_unescaped, field) for field in fields)


def _unescaped(found: re.Match[str]) -> str:
    return _ESCAPED.get(found[1], found[1])


def _listed(names: Iterable[str]) -> str:
    return ", ".join(map(string_literal, names))


def _published(table: TextRow, by_publication: dict[TextRow, list[str]]) -> PublishedTable:
    oid, schema, name, kind = (field or "" for field in table)
    columns, *others = set(map(tuple, by_publication.values()))
    if others:
        raise FeatureNotSupportedError(
            f'cannot use different column lists for table "{schema}.{name}" in different publications'
        )
    filters = [row_filter for _, row_filter in by_publication]
    return PublishedTable(oid, schema, name, kind == "p", columns, tuple(filter(None, filters)) if all(filters) else ())
