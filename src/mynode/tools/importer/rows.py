"""Copies and compares the data: rows, sequences, large objects and materialized views."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from hashlib import blake2b
from itertools import batched
from typing import Final, NamedTuple

import psycopg

from mynode.base.frozen import replace
from mynode.sql.syntax.keywords import string_literal
from mynode.tools.cluster.admin.progress import Progress
from mynode.tools.importer.dump import PgDump
from mynode.tools.importer.record import SCHEMA, Record, SourceTable, read_record, write_record
from mynode.tools.importer.servers import Connection, begin_snapshot, column, for_code_of, hold_table, say, value
from mynode.tools.importer.tables import names_of

_SEQUENCES_AT_ONCE: Final = 100


class Digest(NamedTuple):
    """The same for tables with the same rows, in any order."""

    rows: int
    checksum: int


def _lines(connection: Connection, table: SourceTable) -> Iterator[memoryview | bytes | bytearray]:
    with connection.cursor().copy(f"COPY (SELECT {', '.join(table.columns)} FROM {table.rows}) TO STDOUT") as copy:
        yield from copy


def lock_tables(source: Connection, tables: Sequence[SourceTable]) -> None:
    """Keep TRUNCATE away until the source's transaction ends, because its snapshot would find no rows afterwards."""
    for table in tables:
        source.execute(f"SELECT 1 FROM {table.rows} LIMIT 0")


def copy_tables(source: Connection, target: Connection, tables: Sequence[SourceTable]) -> None:
    """Give the tables the rows of the source's snapshot, each in one transaction. Keep those that have them already.

    A table's checks, domains, generated columns and triggers can call anything, so they must not run as the superuser.
    """
    for number, table in enumerate(tables, 1):
        what = f"table {number} of {len(tables)}, {table.name}:"
        with target.transaction():
            hold_table(target, table.name)
            has_rows = column(target, f"SELECT 1 FROM {table.name} LIMIT 1")
            if has_rows and difference(source, target, table) is None:
                say(f"{what} was copied before")
                continue
            progress, listed = Progress(f"{what} copied"), f" ({', '.join(table.columns)})" * bool(table.columns)
            target.execute("SET LOCAL session_replication_role = replica")
            if has_rows:
                for each in table.partitions or (table,):
                    _delete_rows(target, each)
            statement = f"COPY {table.name}{listed} FROM STDIN (AS_OWNER)"
            with for_code_of(target, table.name), target.cursor().copy(statement) as copy:
                for lines in batched(_lines(source, table), 64, strict=False):
                    copy.write(data := b"".join(lines))
                    progress.add(len(lines), len(data))
        progress.end()
        say(f"{what} {progress.records:,} rows")


def _delete_rows(target: Connection, table: SourceTable) -> None:
    """Without the triggers that fire even in a replica."""
    hold_table(target, table.name)
    triggers = target.execute(
        "SELECT quote_ident(tgname), CASE tgenabled WHEN 'A' THEN 'ALWAYS' ELSE 'REPLICA' END FROM pg_trigger "
        "WHERE tgrelid = to_regclass(%s) AND tgenabled IN ('A', 'R')",
        (table.name,),
    ).fetchall()
    for name, _ in triggers:
        target.execute(f"ALTER TABLE {table.name} DISABLE TRIGGER {name}")
    target.execute(f"DELETE FROM {table.name}")
    for name, mode in triggers:
        target.execute(f"ALTER TABLE {table.name} ENABLE {mode} TRIGGER {name}")


def complete_schema(target: Connection) -> None:
    """After the first copy: add the postponed constraints."""
    with target.transaction():
        target.execute(f"LOCK TABLE {SCHEMA}.record")
        record: Record | None = read_record(target)
        if record is not None and record.postponed:
            for statement in record.postponed:
                target.execute(statement)
            write_record(target, replace(record, postponed=()))


def refresh_views(source: Connection, target: Connection, *, again: bool) -> None:
    """Fill the materialized views that are filled in the source. With `again`, also those that were filled before."""
    filled, was_filled = (names_of(each, "relkind = 'm' AND relispopulated") for each in (source, target))
    for name in names_of(target, "relkind = 'm'"):  # The dump has created them in a good order.
        if name in filled and (again or name not in was_filled):
            say(f"refreshing {name}")
            with target.transaction(), for_code_of(target, name):
                target.execute(f"REFRESH MATERIALIZED VIEW {name}")
    for name in names_of(source, "relkind = 'm' AND NOT relispopulated"):
        if name in was_filled:
            target.execute(f"REFRESH MATERIALIZED VIEW {name} WITH NO DATA")


def copy_sequences(source: Connection, target: Connection) -> None:
    """Let each sequence go on where the source's is."""
    begin_snapshot(target)  # In it, no view can take the name of a sequence.
    names = sorted(set(names_of(source, "relkind = 'S'")) & set(names_of(target, "relkind = 'S'")))
    changed: list[tuple[str, int, bool]] = []
    for some in batched(names, _SEQUENCES_AT_ONCE, strict=False):
        query = " UNION ALL ".join(f"SELECT {string_literal(name)}, last_value, is_called FROM {name}" for name in some)
        changed += set(source.execute(query)) - set(target.execute(query))
    target.execute("COMMIT")
    for states in batched(changed, _SEQUENCES_AT_ONCE, strict=False):
        calls = (f"setval({string_literal(name)}, '{last}', {is_called})" for name, last, is_called in states)
        target.execute(f"SELECT {', '.join(calls)}")


def copy_large_objects(source: Connection, target: Connection, pg_dump: PgDump) -> None:
    """Replace the target's large objects by those of the source's snapshot. Logical replication does not carry them."""
    target.execute("SELECT count(lo_unlink(oid)) FROM pg_largeobject_metadata")
    if count := value(source, "SELECT count(*) FROM pg_largeobject_metadata"):
        say(f"copying {count:,} large objects")
        for statement in pg_dump.large_objects(value(source, "SELECT pg_export_snapshot()")):
            target.execute(statement)


def difference(source: Connection, target: Connection, table: SourceTable) -> str | None:
    """How the table differs in the two snapshots, if it does."""
    with ThreadPoolExecutor(1) as beside:
        reading = beside.submit(_digest, source, table)
        try:
            here, there = _digest(target, table), reading.result()
        except psycopg.Error, KeyboardInterrupt:
            source.cancel_safe()
            raise
    if here.rows != there.rows:
        return f"the source has {there.rows:,} rows, and the copy {here.rows:,}"
    return None if here == there else f"some of its {here.rows:,} rows have other values"


def _digest(connection: Connection, table: SourceTable) -> Digest:
    rows = checksum = 0
    for line in _lines(connection, table):
        rows, checksum = rows + 1, checksum + int.from_bytes(blake2b(line, digest_size=16).digest())
    return Digest(rows, checksum)
