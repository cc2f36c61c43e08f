"""What an import has to remember. It lies in the target database, so it is committed together with the schema."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

import msgspec

from mynode.base.errors import OperationRefusedError
from mynode.base.frozen import Frozen
from mynode.tools.importer.servers import Connection, column, value

SCHEMA: Final = "mynode_import"
_IS_GENUINE: Final = f"""
    SELECT bool_and(rolsuper) FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace
    JOIN pg_roles r ON r.oid IN (relowner, nspowner) WHERE nspname = '{SCHEMA}' AND relname = 'record'"""
"""A record has statements that the superuser will run, so the database's owner must not be able to forge one."""
_GRANTEES: Final = f"""
    SELECT DISTINCT CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END FROM pg_class, aclexplode(relacl)
    WHERE oid = '{SCHEMA}.record'::regclass AND grantee <> relowner"""
"""The source's default privileges apply to the record too."""


class SourceTable(Frozen):
    """A table that is copied as one. `name` and `columns` are quoted; generated columns are left out.

    Attributes:
        is_logged: whether logical replication can follow it.
        lacks_identity: the source would refuse to update it while it is published.
        identity: its REPLICA IDENTITY, if it lacks one.
        partitions: if the target may put its rows into other partitions than the source, all those with rows.
    """

    name: str
    columns: tuple[str, ...]
    is_logged: bool
    lacks_identity: bool
    identity: str
    partitions: tuple[SourceTable, ...] = ()

    @property
    def rows(self) -> str:
        """It, after FROM."""
        return self.name if self.partitions else f"ONLY {self.name}"


def without_identity(tables: Iterable[SourceTable]) -> list[SourceTable]:
    """Those of the tables and their partitions that need REPLICA IDENTITY FULL to be published."""
    return [each for table in tables for each in (table, *table.partitions) if each.lacks_identity]


class Record(Frozen):
    """An import that has begun.

    Attributes:
        source: the name and oid of the source database.
        subscription: with `--follow`, the name of the subscription, the slot and the publication.
        schema_digest: see `dump.Dump.digest`.
        postponed: the statements that must wait for the rows.
        is_caught_up: the subscription has applied the source's last change, and is not needed any more.
        left_out: the statements of the source's schema that `--skip-refused` has skipped.
    """

    source: str
    subscription: str | None
    tables: tuple[SourceTable, ...]
    schema_digest: str
    postponed: tuple[str, ...]
    is_caught_up: bool = False
    left_out: tuple[str, ...] = ()


def read_record(target: Connection) -> Record | None:
    """The record, if the database has one. Raises `OperationRefusedError`."""
    if (is_genuine := value(target, _IS_GENUINE)) is None:
        return None
    if not is_genuine:
        raise OperationRefusedError(f'the schema "{SCHEMA}" was not created by an import', hint="Drop or rename it.")
    return msgspec.json.decode(value(target, f"SELECT json FROM {SCHEMA}.record"), type=Record)


def create_record(target: Connection, record: Record) -> None:
    """Store the first record."""
    target.execute(f"CREATE SCHEMA {SCHEMA}")
    target.execute(f"CREATE TABLE {SCHEMA}.record (json text NOT NULL)")
    for grantee in column(target, _GRANTEES):
        target.execute(f"REVOKE ALL ON {SCHEMA}.record FROM {grantee}")
    target.execute(f"INSERT INTO {SCHEMA}.record VALUES (%s)", (msgspec.json.encode(record).decode(),))


def write_record(target: Connection, record: Record) -> None:
    """Replace the record."""
    target.execute(f"UPDATE {SCHEMA}.record SET json = %s", (msgspec.json.encode(record).decode(),))


def drop_record(target: Connection) -> None:
    """End the import."""
    target.execute(f"DROP SCHEMA {SCHEMA} CASCADE")
