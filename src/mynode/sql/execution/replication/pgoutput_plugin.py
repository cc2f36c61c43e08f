"""The output plugin `pgoutput`, which applies publications. `relation.pgoutput` has its messages.

Consumers may ask for versions 1 to 4 of its protocol. The later ones add the streaming of open transactions, and
prepared transactions. MyNode has neither, so all versions get the same messages.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Final

from mynode.base.identifiers import split_identifiers
from mynode.base.sql_errors import FeatureNotSupportedError, InvalidNameError, InvalidParameterValueError
from mynode.mvcc.slots import Position
from mynode.relation import pgoutput
from mynode.relation.catalog import Catalog
from mynode.relation.computed import Compute, index_expressions
from mynode.relation.events import Emitted
from mynode.relation.publications import identity_columns
from mynode.relation.schema import FIRST_OID, NO_ID, Column, Index, Table
from mynode.relation.transaction_changes import ChangedTransaction, RowChange, Truncation
from mynode.sql.catalog.objects import objects_of
from mynode.sql.catalog.publications import Route, routes_of
from mynode.sql.execution.replication.plugin import EncoderOf, Options, column_encoder, switch, type_oid
from mynode.sql.runtime.result import Notice
from mynode.sql.system.tables import system_rows_with
from mynode.values.output import text_encoder
from mynode.values.types import Row, extension_of

_OPTIONS: Final = frozenset(
    ("proto_version", "publication_names", "binary", "messages", "streaming", "two_phase", "origin")
)
_VERSIONS: Final = ("1", "2", "3", "4")


class PgOutput:
    """A `Plugin`. Raises an `SqlError` for invalid options.

    Args:
        binary: gives the encoders for the option `binary`; None refuses that.
        warn: is told of publications that do not exist. They are skipped, because they may be created later.
    """

    is_binary = True

    def __init__(self, options: Options, binary: EncoderOf | None, warn: Callable[[Notice], None]) -> None:
        if unknown := options.keys() - _OPTIONS:
            raise InvalidParameterValueError(f"unrecognized pgoutput option: {min(unknown)}")
        for name in ("proto_version", "publication_names"):
            if not options.get(name):
                raise InvalidParameterValueError(f'option "{name}" missing')
        if options["proto_version"] not in _VERSIONS:
            raise FeatureNotSupportedError(
                f"client sent proto_version={options['proto_version']} but server only supports protocols 1 to 4"
            )
        if (origin := (options.get("origin") or "any").lower()) not in ("any", "none"):
            raise InvalidParameterValueError(f'unrecognized origin value: "{origin}"')
        if switch(options, "binary") and binary is None:
            raise FeatureNotSupportedError("the option binary needs a replication connection", hint="Leave it out.")
        self.skips_replicated = origin == "none"
        self._binary = binary if switch(options, "binary") else None
        self._has_messages = switch(options, "messages")
        self._names = _names_in(options["publication_names"] or "")
        self._warn = warn
        self._missing: set[str] = set()
        self._catalog: Catalog | None = None
        self._tables: dict[int, _Table | None] = {}
        """For `_catalog`, by the id of a table."""
        self._described: dict[int, Sequence[bytes]] = {}
        """What the consumer knows of each table, by its oid."""

    def wants(self, table: Table, catalog: Catalog) -> bool:
        """See `Plugin`."""
        return self._table(table, catalog) is not None

    def _table(self, table: Table, catalog: Catalog) -> _Table | None:
        if catalog is not self._catalog:
            self._catalog, self._tables = catalog, {}
            missing = self._names - {each.name for each in catalog.publications}
            for name in sorted(missing - self._missing):
                detail = "The publication does not exist at this point in the changes."
                self._warn(Notice(f'skipped loading publication "{name}"', "55000", "WARNING", detail))
            self._missing = missing
        if table.id not in self._tables:
            routes = routes_of(table, [each for each in catalog.publications if each.name in self._names], catalog)
            self._tables[table.id] = _Table(table, routes, catalog, self._binary) if routes else None
        return self._tables[table.id]

    def begin(self, transaction: ChangedTransaction) -> bytes:
        """See `Plugin`."""
        return pgoutput.encode(pgoutput.Begin(transaction.end - 1, _time_us(transaction), transaction.id % 2**32))

    def commit(self, transaction: ChangedTransaction) -> bytes:
        """See `Plugin`."""
        return pgoutput.encode(pgoutput.Commit(transaction.end - 1, transaction.end, _time_us(transaction)))

    def change(self, change: RowChange | Truncation, catalog: Catalog) -> Sequence[bytes]:
        """See `Plugin`."""
        if isinstance(change, Truncation):
            return self._truncation(change, catalog)
        table = self._table(change.rows.table, catalog)
        if table is None or (message := table.message(change)) is None:
            return ()
        return (message,) if self._described.get(table.oid) is table.description else (*self._news(table), message)

    def emitted(self, emitted: Emitted, position: Position) -> Sequence[bytes]:
        """See `Plugin`."""
        if not self._has_messages:
            return ()
        return (pgoutput.encode(pgoutput.Emitted(emitted.is_transactional, position, emitted.prefix, emitted.content)),)

    def _news(self, table: _Table) -> Sequence[bytes]:
        known, self._described[table.oid] = self._described.get(table.oid), table.description
        return () if known == table.description else table.description

    def _truncation(self, truncation: Truncation, catalog: Catalog) -> Sequence[bytes]:
        """As in PostgreSQL, that of a partition alone is left out if its rows are published under another name."""
        found = filter(None, (self._table(table, catalog) for table in truncation.tables))
        tables = [table for table in found if table.is_truncated]
        if not tables:
            return ()
        options = bool(truncation.options & 1), bool(truncation.options & 2)
        message = pgoutput.Truncate(tuple(table.oid for table in tables), *options)
        return [*(each for table in tables for each in self._news(table)), pgoutput.encode(message)]


def _names_in(text: str) -> set[str]:
    if not (names := split_identifiers(text, ",")):
        raise InvalidNameError("invalid publication_names syntax")
    return set(names)


def _time_us(transaction: ChangedTransaction) -> int:
    return 1000 * (transaction.time_ms - 1000 * pgoutput.EPOCH_S)


class _Table:
    """The changes of one table, as the consumer's publications together have them.

    Attributes:
        oid, description: those of the table in whose name they are published.
    """

    def __init__(self, table: Table, routes: Sequence[Route], catalog: Catalog, binary: EncoderOf | None) -> None:
        top = max(routes, key=lambda route: route.height)
        self._target = target = top.target
        self._catalog, self._columns = catalog, top.columns
        if any(route.columns != top.columns for route in routes if route.height == top.height):
            raise FeatureNotSupportedError(
                f'cannot use different column lists for table "{target.schema}.{target.name}" in different publications'
            )
        self.oid = target.oid
        actions = {action for route in routes for action in route.publication.actions}
        is_own = not top.height and (table.partitioning is None or any(each.publication.via_root for each in routes))
        self.is_truncated = is_own and "truncate" in actions
        self._filters = {action: _filters(action, top, routes) for action in actions}
        self._in_target = [table.ordinal_of(column.name) or 0 for column in target.columns] if top.height else None
        self._write = pgoutput.row_writer(
            [(at, column_encoder(target.columns[at], binary or text_encoder)) for at in top.columns],
            is_binary=binary is not None,
        )
        self._identify(target.replica_identity, identity_columns(target))

    def _identify(self, kind: str, identity: Sequence[int]) -> None:
        target, self._identity, self._is_whole = self._target, identity, kind == "f"
        columns = [target.columns[ordinal] for ordinal in self._columns]
        described = tuple(
            pgoutput.RelationColumn(
                each.name, at in identity, type_oid(each), -1 if each.domain else each.type.modifier
            )
            for at, each in zip(self._columns, columns, strict=True)
        )
        relation = pgoutput.Relation(target.oid, target.schema, target.name, kind, described)
        self.description: Sequence[bytes] = [*_types(columns, self._catalog), pgoutput.encode(relation)]

    def message(self, change: RowChange) -> bytes | None:
        """None if the change is not published. An update can move a row into the filters or out of them."""
        rows, old_record, new_record = change
        action = "insert" if old_record is None else "delete" if new_record is None else "update"
        if (filters := self._filters.get(action)) is None:
            return None
        old, new = self._row(rows.decode, old_record, filters), self._row(rows.decode, new_record, filters)
        if old is None:
            return None if new is None else pgoutput.row_change(b"I", self.oid, b"N", self._write(new))
        if not self._identity:  # A foreign key's action, or a transaction that is older than the publication.
            self._identify("f", self._columns)
        kind, before = (b"O", old) if self._is_whole else (b"K", self._key(old))
        if new is None:
            return pgoutput.row_change(b"D", self.oid, kind, self._write(before))
        if not self._is_whole and all(old[at] == new[at] for at in self._identity):
            return pgoutput.row_change(b"U", self.oid, b"N", self._write(new))
        return pgoutput.row_change(b"U", self.oid, kind, self._write(before), b"N", self._write(new))

    def _row(self, decode: Callable[[bytes], Row], record: bytes | None, filters: Sequence[Compute]) -> Row | None:
        if record is None:
            return None
        row = decode(record)
        if self._in_target is not None:
            row = tuple([row[ordinal] for ordinal in self._in_target])
        return row if not filters or any(passes(row) is not None for passes in filters) else None

    def _key(self, row: Row) -> Row:
        return tuple([value if ordinal in self._identity else None for ordinal, value in enumerate(row)])


def _filters(action: str, top: Route, routes: Sequence[Route]) -> list[Compute]:
    """A row must pass one of them, unless there are none."""
    texts = [each.condition for each in routes if each.height == top.height and action in each.publication.actions]
    partial_indexes = [Index(NO_ID, "", (), condition=text) for text in texts] if all(texts) else []
    return [index_expressions().compiled(top.target, index) for index in partial_indexes]


def _types(columns: Sequence[Column], catalog: Catalog) -> Iterator[bytes]:
    """The names of the types that are not built in. A domain has that of its underlying type."""
    objects = objects_of(catalog)
    for column in columns:
        if type_oid(column) >= FIRST_OID or extension_of(column.type.element or column.type):
            for _, name, schema_oid, *_ in system_rows_with("pg_catalog.pg_type", 0, column.type.oid, objects):
                schema = next(each for each, oid in objects.schemas.items() if oid == schema_oid)
                yield pgoutput.type_name(type_oid(column), schema, str(name))
