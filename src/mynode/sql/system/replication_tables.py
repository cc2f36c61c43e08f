"""The system tables about publications, replication slots and their consumers."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from math import inf
from typing import Final

from mynode.mvcc.slots import Slot, all_slots, current_position
from mynode.relation.catalog import FIRST_OID
from mynode.relation.publications import ACTIONS
from mynode.relation.schema import Published, Schema, Table
from mynode.sql.builtins.backends import BackendContext, address_of, may_inspect
from mynode.sql.builtins.slots import node_slots
from mynode.sql.catalog.objects import CLASS_OID, FIRST_DATABASE_OID, CatalogObjects
from mynode.sql.catalog.publications import published_tables
from mynode.sql.runtime.session import BackendRow
from mynode.sql.system.deparse.key_text import shown_expression
from mynode.sql.system.filling import Filling
from mynode.values.arrays import Vector
from mynode.values.sorted_texts import lsn_of
from mynode.values.types import Row

_PUBLICATION, _OF_TABLE, _OF_SCHEMA, _NAMESPACE = 6_104, 6_106, 6_237, 2_615
"""The oids of system tables."""
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)


def _publications(objects: CatalogObjects) -> Iterator[Row]:
    for each in objects.catalog.publications:
        actions = (action in each.actions for action in ACTIONS)
        yield each.oid, each.name, each.owner, each.has_all_tables, *actions, each.via_root, "ns"[each.has_generated]


def _tables(objects: CatalogObjects) -> Iterator[tuple[int, int, Table, Published]]:
    """The oids of an entry and of its publication, its table, and the entry."""
    for _, table in sorted(objects.catalog.tables.items()):
        yield from ((FIRST_OID + each.id, FIRST_OID + each.publication, table, each) for each in table.published)


def _schemas(objects: CatalogObjects) -> Iterator[tuple[int, int, Schema]]:
    for _, schema in sorted(objects.catalog.schemas.items()):
        yield from ((FIRST_OID + each.id, FIRST_OID + each.publication, schema) for each in schema.published)


def _table_entries(objects: CatalogObjects) -> Iterator[Row]:
    for oid, publication, table, entry in _tables(objects):
        numbers = (slot + 1 for slot in entry.columns or ())
        yield oid, publication, table.oid, entry.condition, entry.columns and Vector(numbers)


def _published(objects: CatalogObjects) -> Iterator[Row]:
    for publication in objects.catalog.publications:
        for _, table, _, columns, condition in published_tables([publication], objects.catalog):
            names = tuple(table.columns[ordinal].name for ordinal in columns)
            yield publication.name, table.schema, table.name, names, condition and shown_expression(table, condition)


def _dependencies(objects: CatalogObjects) -> Iterator[Row]:
    for oid, publication, table, _ in _tables(objects):
        yield from (
            (_OF_TABLE, oid, 0, *each, 0, "a") for each in ((_PUBLICATION, publication), (CLASS_OID, table.oid))
        )
    for oid, publication, schema in _schemas(objects):
        yield from (
            (_OF_SCHEMA, oid, 0, *each, 0, "a") for each in ((_PUBLICATION, publication), (_NAMESPACE, schema.oid))
        )


def _comments(objects: CatalogObjects) -> Iterator[Row]:
    return ((each.oid, _PUBLICATION, 0, each.comment) for each in objects.catalog.publications if each.comment)


FILLINGS: Final = {
    "pg_catalog.pg_publication": Filling(
        "oid pubname pubowner puballtables pubinsert pubupdate pubdelete pubtruncate pubviaroot pubgencols",
        _publications,
    ),
    "pg_catalog.pg_publication_rel": Filling("oid prpubid prrelid prqual prattrs", _table_entries),
    "pg_catalog.pg_publication_namespace": Filling(
        "oid pnpubid pnnspid", lambda objects: ((*oids, schema.oid) for *oids, schema in _schemas(objects))
    ),
    "pg_catalog.pg_publication_tables": Filling("pubname schemaname tablename attnames rowfilter", _published),
    "pg_catalog.pg_depend": Filling("classid objid objsubid refclassid refobjid refobjsubid deptype", _dependencies),
    "pg_catalog.pg_description": Filling("objoid classoid objsubid description", _comments),
}


def _slots(context: BackendContext) -> Iterator[tuple[Slot, int, BackendRow | None]]:
    """Each slot, how far it is behind, and its holder. Slots are outside of transactions and their snapshots."""
    backend = context.backend()
    view = backend.fresh_view() or context.transaction.view
    slots, position = all_slots(view.tree), current_position(view)
    sessions = backend.rows(None, context.present()) if any(slot.holder for slot in slots) else []
    for slot in slots:
        holder = next((row for row in sessions if slot.is_held_by(row.pid, row.backend_start)), None)
        if holder is not None or not slot.is_temporary:
            yield slot, position - slot.position, holder


def slot_rows(context: BackendContext) -> Iterator[Row]:
    """The rows of `pg_replication_slots`, with the columns that `system.activity` names."""
    names = {each.id: name for name, each in context.unrecorded_catalog().databases.items()}
    for slot, behind, holder in _slots(context):
        limit = node_slots().limit_bytes()
        is_logical, position = slot.database is not None, lsn_of(slot.position)
        is_active = holder is not None or not is_logical  # The cluster itself reads the slot of its backup.
        yield (
            slot.name,
            slot.plugin or None,
            "logical" if is_logical else "physical",
            None if slot.database is None else FIRST_DATABASE_OID + slot.database,
            None if slot.database is None else names.get(slot.database),
            slot.is_temporary,
            is_active,
            None if holder is None else holder.pid,
            None if slot.lost else position,
            position if is_logical else None,
            "lost"
            if slot.lost
            else "unreserved"
            if behind > limit
            else "extended"
            if 2 * behind > limit
            else "reserved",
            None if slot.lost or limit == inf else int(limit) - behind,
            False,
            None if is_active else _EPOCH + timedelta(milliseconds=slot.since_ms),
            False if is_logical else None,
            "wal_removed" if slot.lost else None,
            is_logical,
            False,
        )


def replication_rows(context: BackendContext) -> Iterator[Row]:
    """The rows of `pg_stat_replication`. Only the confirmed position is replicated, so it stands for all four."""
    catalog = context.unrecorded_catalog()
    for slot, _, holder in _slots(context):
        if holder is not None and holder.query.startswith("START_REPLICATION"):
            role, began = catalog.roles.get(holder.usename), _EPOCH + timedelta(microseconds=holder.backend_start or 0)
            details = address_of(holder.client_addr), began, "streaming", *[lsn_of(slot.position)] * 4, 0, "async"
            shown = details if may_inspect(catalog, holder.usename) else (None,) * len(details)
            yield holder.pid, None if role is None else role.id, holder.usename, holder.application_name, *shown
