"""What an import has to remember. It lies in the target database, so it is committed together with the schema."""

from __future__ import annotations

from typing import Final

import msgspec

from mynode.base.frozen import Frozen
from mynode.importer.servers import Connection, value

SCHEMA: Final = "mynode_import"


class SourceTable(Frozen):
    """A table with rows of its own. `name` and `columns` are quoted; generated columns are left out.

    Attributes:
        is_logged: whether logical replication can follow it.
        lacks_identity: the source would refuse to update it while it is published.
        identity: its REPLICA IDENTITY, if it lacks one.
    """

    name: str
    columns: tuple[str, ...]
    is_logged: bool
    lacks_identity: bool
    identity: str


class Record(Frozen):
    """An import that has begun.

    Attributes:
        source: the name and oid of the source database.
        subscription: with `--follow`, the name of the subscription, the slot and the publication.
        schema_digest: see `dump.Dump.digest`.
        postponed: the statements that must wait for the rows.
        is_caught_up: the subscription has applied the source's last change, and is not needed any more.
    """

    source: str
    subscription: str | None
    tables: tuple[SourceTable, ...]
    schema_digest: str
    postponed: tuple[str, ...]
    is_caught_up: bool = False


def read_record(target: Connection) -> Record | None:
    """The record, if the database has one."""
    if value(target, f"SELECT to_regclass('{SCHEMA}.record')") is None:
        return None
    return msgspec.json.decode(value(target, f"SELECT json FROM {SCHEMA}.record"), type=Record)


def create_record(target: Connection, record: Record) -> None:
    """Store the first record."""
    target.execute(f"CREATE SCHEMA {SCHEMA}")
    target.execute(f"CREATE TABLE {SCHEMA}.record (json text NOT NULL)")
    target.execute(f"INSERT INTO {SCHEMA}.record VALUES (%s)", (msgspec.json.encode(record).decode(),))


def write_record(target: Connection, record: Record) -> None:
    """Replace the record."""
    target.execute(f"UPDATE {SCHEMA}.record SET json = %s", (msgspec.json.encode(record).decode(),))


def drop_record(target: Connection) -> None:
    """End the import."""
    target.execute(f"DROP SCHEMA {SCHEMA} CASCADE")
