"""CREATE of tables, indexes and views, and other small statements. They change catalog records."""

from __future__ import annotations

from contextlib import nullcontext
from typing import assert_never

from mynode.base.frozen import replace
from mynode.base.progress import Progress, report
from mynode.base.sql_errors import DuplicateTableError, LockNotAvailableError
from mynode.mvcc.locks import BY_NAME, NOWAIT
from mynode.mvcc.transaction import Transaction
from mynode.relation.catalog import (
    FIRST_OID,
    new_id,
    put_object,
    put_schema,
    put_view,
    with_owner,
)
from mynode.relation.catalog import create_sequence as create_sequence_in_catalog
from mynode.relation.catalog import create_table as create_in_catalog
from mynode.relation.computed import with_own_rules
from mynode.relation.index_build import create_index as build_index
from mynode.relation.keys import row_prefix
from mynode.relation.rows import TableRows
from mynode.relation.schema import UserType
from mynode.sql import plan
from mynode.sql.catalog.names import use_types
from mynode.sql.catalog.privileges import current_role
from mynode.sql.commands.ddl import alter_table
from mynode.sql.execution.modify.storage import microseconds
from mynode.sql.runtime.context import Batches, Execute, Execution, ExecutionContext, without_rows
from mynode.sql.runtime.result import Completion
from mynode.values.types import composite_type, enum_type
lazy from mynode.sql.execution import deferred_checks


def when_settled(execute: Execute) -> Execute:
    """Wrap a schema change so that it raises `ObjectInUseError` for a table with deferred work."""

    def run(context: ExecutionContext) -> Execution:
        with nullcontext() if context.deferral is None else deferred_checks.schema_change(context.deferral, context):
            return (yield from execute(context))

    return run


def change_catalog(node: plan.CatalogChange) -> Execute:
    """The function that executes the change."""
    match node:
        case plan.CreateTable():
            return create_table(node)
        case plan.CreateIndex():
            return create_index(node)
        case plan.CreateView():
            return create_view(node)
        case plan.AlterRelation():
            return alter_relation(node)
        case plan.ChangeTypes():
            return change_types(node)
        case plan.CreateSequence():
            return create_sequence(node)
        case plan.AlterSequence():
            return alter_table.alter_sequence(node)
        case plan.CreateSchema():
            return create_schema(node)
    assert_never(node)


def create_table(node: plan.CreateTable) -> Execute:
    """CREATE TABLE. The execution raises `DuplicateTableError`."""

    def run(context: ExecutionContext) -> Completion:
        try:
            indexes = tuple(with_own_rules(node.table, index) for index in node.table.indexes)
            create_in_catalog(context.transaction, replace(node.table, indexes=indexes))
        except DuplicateTableError:
            if not node.if_not_exists:
                raise
        return Completion("CREATE TABLE", -1)

    return without_rows(run)


def create_table_as(node: plan.CreateTableAs, source: Batches) -> Execute:
    """CREATE TABLE AS. The execution raises `DuplicateTableError`, and the errors of the source."""

    def run(context: ExecutionContext) -> Completion:
        transaction = context.transaction
        try:
            table = create_in_catalog(transaction, node.table)
        except DuplicateTableError:
            if not node.if_not_exists:
                raise
            return Completion("CREATE TABLE AS", -1)
        if not node.with_data:
            return Completion("CREATE TABLE AS", -1)
        rows = TableRows(table)
        row_id = rows.row_ids(transaction, microseconds(context.now))
        count = 0
        for batch in source(context):
            rows.insert_all(transaction, batch, list(map(row_id, range(count, count + len(batch)))))
            count += len(batch)
            report(Progress("inserting rows", count))
        return Completion(f"SELECT {count}", count)

    return without_rows(run)


def alter_relation(node: plan.AlterRelation) -> Execute:
    """ALTER VIEW and ALTER INDEX."""

    def run(context: ExecutionContext) -> Completion:
        if node.changed is not None:
            put_object(context.transaction, node.changed)
        return Completion(node.tag, -1)

    return without_rows(run)


def _with_oids(transaction: Transaction, new: UserType) -> UserType:
    """A new type with its oid. An enumerated type gets a second oid for its array type."""
    if new.is_domain:
        return replace(new, id=FIRST_OID + new_id(transaction))
    oid, array_oid = (FIRST_OID + new_id(transaction) for _ in range(2))
    if new.attributes:
        return replace(new, type=composite_type(new.name, oid, array_oid, new.type.fields))
    return replace(new, type=enum_type(new.name, oid, array_oid, new.type.labels))


def change_types(node: plan.ChangeTypes) -> Execute:
    """CREATE and ALTER of types. New types get their oids."""
    alterations = list(map(alter_table.alter_table, node.tables))

    def run(context: ExecutionContext) -> Completion:
        transaction = context.transaction
        for schema in node.schemas:
            types = tuple(type_ if type_.oid else _with_oids(transaction, type_) for type_ in schema.types)
            if node.tag.startswith("CREATE"):
                types = (*types[:-1], replace(types[-1], owner=current_role(context.unrecorded_catalog()).id))
            put_schema(transaction, replace(schema, types=types))
        for view in node.views:
            put_object(transaction, view)
        use_types(context.unrecorded_catalog())
        for alter in alterations:
            next(alter(context), None)  # It returns no rows, so this runs it to its end.
        return Completion(node.tag, -1)

    return without_rows(run)


def create_sequence(node: plan.CreateSequence) -> Execute:
    """CREATE SEQUENCE. The execution raises `DuplicateTableError`."""

    def run(context: ExecutionContext) -> Completion:
        if node.sequence is not None:
            create_sequence_in_catalog(context.transaction, node.sequence)
        return Completion("CREATE SEQUENCE", -1)

    return without_rows(run)


def create_schema(node: plan.CreateSchema) -> Execute:
    """CREATE SCHEMA."""

    def run(context: ExecutionContext) -> Completion:
        if node.schema is not None:
            owned = with_owner(context.transaction, node.schema)
            put_schema(context.transaction, owned if node.owner is None else replace(owned, owner=node.owner))
        return Completion("CREATE SCHEMA", -1)

    return without_rows(run)


def create_index(node: plan.CreateIndex) -> Execute:
    """CREATE INDEX. The execution raises `UniqueViolationError` or, for a table with many rows, `IndexTooBigError`."""

    def run(context: ExecutionContext) -> Completion:
        if node.draft is not None:
            build_index(context.transaction, node.table, node.draft, online=context.transaction.notes.builds_online)
        return Completion("CREATE INDEX", -1)

    return without_rows(run)


def create_view(node: plan.CreateView) -> Execute:
    """CREATE VIEW. The execution raises `DuplicateTableError`."""

    def run(context: ExecutionContext) -> Completion:
        put_view(context.transaction, node.view, node.replaced)
        return Completion("CREATE VIEW", -1)

    return without_rows(run)


def set_constraints(node: plan.SetConstraints) -> Execute:
    """SET CONSTRAINTS. The execution raises `ForeignKeyViolationError` if a constraint that is now immediate is
    violated.
    """

    def run(context: ExecutionContext) -> Completion:
        if context.deferral is None:
            return Completion("SET CONSTRAINTS", -1)
        # Only names are looked up in all tables. A COPY gives none, so it survives other changes of the schema.
        catalog = context.objects().catalog if node.names else context.unrecorded_catalog()
        deferred_checks.set_constraints(context.deferral, node.names, deferred=node.deferred, catalog=catalog)
        if node.names == () and node.deferred:
            context.deferral.copy_began = context.present()
        return Completion(
            "SET CONSTRAINTS", -1, notices=deferred_checks.settle(context.deferral, context, at_end=False)
        )

    return without_rows(run)


def lock_tables(node: plan.LockTables) -> Execute:
    """LOCK TABLE."""

    def run(context: ExecutionContext) -> Completion:
        notes = context.transaction.notes
        for table in node.tables:
            if node.modes & NOWAIT and row_prefix(table.id) in notes.busy:
                raise LockNotAvailableError(f'could not obtain lock on relation "{table.name}"')
            notes.ask(row_prefix(table.id), node.modes | BY_NAME)
        return Completion("LOCK TABLE", -1)

    return without_rows(run)


def nothing(tag: str) -> Execute:
    """A statement without an effect."""
    return without_rows(lambda _: Completion(tag, -1))
