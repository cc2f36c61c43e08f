"""Finds the tables that an import copies, and what they lack for logical replication."""

from __future__ import annotations

from typing import Final

from mynode.base.frozen import replace
from mynode.sql.syntax.keywords import always_quoted
from mynode.tools.importer.record import SCHEMA, SourceTable
from mynode.tools.importer.servers import Connection, column, is_mynode

_RELATIONS: Final = (
    "FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace "
    f"WHERE n.nspname !~ '^pg_' AND n.nspname NOT IN ('information_schema', '{SCHEMA}') "
    "AND (n.nspname, c.relname) <> ('cron', 'mynode_state')"
)
_IS_JOB_ACTIVE: Final = (
    "attname = 'active' AND attrelid IN (SELECT c.oid FROM pg_extension, pg_class c "
    "WHERE extname = 'pg_cron' AND c.oid = ANY (extconfig) AND relname = 'job')"
)
"""The copies of pg_cron's jobs are disabled, so this column is neither copied nor compared."""
_HASHED_DIFFERENTLY: Final = """
    WITH found AS (
        SELECT DISTINCT partrelid::regclass AS root FROM pg_partitioned_table WHERE partstrat = 'h' AND (
            EXISTS (SELECT FROM pg_opclass o JOIN pg_type t ON t.oid = opcintype
                WHERE o.oid = ANY (partclass) AND typtype = 'p')
            OR EXISTS (SELECT FROM pg_collation c WHERE c.oid = ANY (partcollation) AND NOT collisdeterministic)))
    SELECT root::oid, array(SELECT relid::oid FROM pg_partition_tree(root) WHERE isleaf) FROM found
    WHERE NOT EXISTS (SELECT FROM pg_partition_ancestors(root) WHERE relid <> root AND relid IN (TABLE found))"""
"""The topmost tables whose hash may be another one on each server, with their leaves; see
`sql.analysis.partitions.hashing`.

An operator class for a pseudo-type serves enums, and the arrays and ranges that can contain them.
"""


def qualified(schema: str, name: str) -> str:
    """The name of a relation in SQL."""
    return f"{always_quoted(schema)}.{always_quoted(name)}"


def names_of(connection: Connection, condition: str) -> list[str]:
    """The relations that meet a condition on `pg_class`, in the order of their creation."""
    found = connection.execute(f"SELECT nspname, relname {_RELATIONS} AND {condition} ORDER BY c.oid")
    return [qualified(*row) for row in found]


def tables_of(source: Connection) -> list[SourceTable]:
    """The tables that hold rows. A partitioned table stands for its partitions if the target must route their rows."""
    tables, partitioned = _described(source, "r"), _described(source, "p")
    for oid, leaves in () if is_mynode(source) else source.execute(_HASHED_DIFFERENTLY).fetchall():
        if oid in partitioned and (partitions := [tables.pop(leaf) for leaf in leaves if leaf in tables]):
            tables[oid] = _with_partitions(partitioned[oid], partitions)
    return sorted(tables.values(), key=lambda each: each.name)


def common_tables(source: Connection, target: Connection) -> list[SourceTable]:
    """The source's tables that the target has too, with the columns that both have."""
    here = {each.name: each.columns for kind in "rp" for each in _described(target, kind).values()}
    return [
        replace(
            table,
            columns=tuple(name for name in table.columns if name in here[table.name]),
            partitions=tuple(each for each in table.partitions if each.name in here),
        )
        for table in tables_of(source)
        if table.name in here
    ]


def _with_partitions(root: SourceTable, partitions: list[SourceTable]) -> SourceTable:
    """A change has the partition's old values, but the root's identity. They agree for the primary key, or if FULL."""
    if root.lacks_identity or any(each.identity not in ("DEFAULT", "FULL") for each in (root, *partitions)):
        root, *partitions = (replace(each, lacks_identity=each.identity != "FULL") for each in (root, *partitions))
    elif root.identity == "FULL":
        partitions = [replace(each, lacks_identity=each.identity != "FULL") for each in partitions]
    return replace(root, is_logged=all(each.is_logged for each in partitions), partitions=tuple(partitions))


def _described(connection: Connection, kind: str) -> dict[int, SourceTable]:
    """The relations of this `relkind`, by their oids."""
    columns: dict[int, list[str]] = {}
    for oid, name in connection.execute(
        "SELECT attrelid, attname FROM pg_attribute WHERE attnum > 0 AND NOT attisdropped AND attgenerated = '' "
        f"AND attrelid IN (SELECT c.oid {_RELATIONS} AND relkind = '{kind}') AND NOT ({_IS_JOB_ACTIVE}) ORDER BY attnum"
    ):
        columns.setdefault(oid, []).append(always_quoted(name))
    usable = "FROM pg_index JOIN pg_class c ON c.oid = indexrelid WHERE indisvalid AND indimmediate"
    with_key = set(column(connection, f"SELECT indrelid {usable} AND indisprimary"))
    chosen = dict[int, str](connection.execute(f"SELECT indrelid, relname {usable} AND indisreplident").fetchall())
    found = {}
    for oid, schema, name, persistence, letter in connection.execute(
        f"SELECT c.oid, nspname, relname, relpersistence, relreplident {_RELATIONS} AND relkind = '{kind}'"
    ):
        identity = {"d": "DEFAULT", "f": "FULL"}.get(letter, "NOTHING")
        if letter == "i" and oid in chosen:
            identity = f"USING INDEX {always_quoted(chosen[oid])}"
        found[oid] = SourceTable(
            qualified(schema, name),
            tuple(columns.get(oid, ())),
            is_logged=persistence == "p",
            lacks_identity=identity == "NOTHING" or (identity == "DEFAULT" and oid not in with_key),
            identity=identity,
        )
    return found
