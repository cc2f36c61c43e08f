"""CREATE SCHEMA, ALTER SCHEMA and DROP SCHEMA."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from mynode.base.sql_errors import (
    DependentObjectsError,
    DuplicateSchemaError,
    InsufficientPrivilegeError,
    InvalidSchemaNameError,
    ReservedNameError,
)
from mynode.relation.catalog import Catalog
from mynode.relation.definitions import Record
from mynode.relation.names import relation_key
from mynode.relation.roles import CREATE, OWNERSHIP
from mynode.relation.schema import NO_ID, Schema
from mynode.sql import plan
from mynode.sql.binding.names import VIRTUAL_SCHEMAS, TableNames, shown
from mynode.sql.binding.privileges import current_role, is_member, role_named
from mynode.sql.schema.moving import moved
from mynode.sql.schema.sequences import without_defaults
from mynode.sql.syntax import ast
lazy from mynode.sql import cascade

_RESERVED: Final = "pg_"
"""The name prefix of PostgreSQL's system schemas."""


def create_schema(statement: ast.CreateSchema, tables: TableNames) -> plan.CreateSchema:
    """The plan of a CREATE SCHEMA. Raises `DuplicateSchemaError` or `ReservedNameError`."""
    name = statement.name
    tables.need(CREATE, tables.catalog.here)
    _check_new(name, tables, may_exist=statement.if_not_exists)
    if _exists(name.name, tables):
        tables.skip(f'schema "{name.name}" already exists', DuplicateSchemaError.sqlstate)
        return plan.CreateSchema(None)
    owner = None if statement.owner is None else role_named(tables.catalog, statement.owner)
    if owner is not None and not is_member(tables.catalog, current_role(tables.catalog), owner, by_set_role=True):
        raise InsufficientPrivilegeError(f'must be able to SET ROLE "{owner.name}"', position=name.position)
    return plan.CreateSchema(Schema(NO_ID, name.name), None if owner is None else owner.id)


def rename_schema(statement: ast.RenameSchema, tables: TableNames) -> plan.RenameSchema:
    """The plan of an ALTER SCHEMA. Raises `InvalidSchemaNameError`, `DuplicateSchemaError` or `ReservedNameError`."""
    catalog, old, new = tables.catalog, statement.name.name, statement.new_name.name
    schema = catalog.schemas.get(old)
    if schema is None:
        raise _missing(statement.name)
    tables.need(OWNERSHIP, schema)
    tables.need(CREATE, catalog.here)
    _check_new(statement.new_name, tables)
    keys = {
        relation.key: relation_key(new, relation.name) for relation in catalog.relations() if relation.schema == old
    }
    return plan.RenameSchema(schema, new, moved("ALTER SCHEMA", catalog, keys))


def drop_schema(statement: ast.DropSchema, tables: TableNames) -> plan.DropSchema:
    """The plan of a DROP SCHEMA. Raises `InvalidSchemaNameError`, or `DependentObjectsError` without CASCADE."""
    catalog, names = tables.catalog, []
    for name in statement.names:
        if name.name in catalog.schemas:
            tables.need(OWNERSHIP, catalog.schemas[name.name])
            names.append(name.name)
        elif name.name in VIRTUAL_SCHEMAS:
            raise DependentObjectsError(
                f"cannot drop schema {name.name} because it is required by the database system", position=name.position
            )
        elif statement.if_exists:
            tables.skip(f'schema "{name.name}" does not exist')
        else:
            raise _missing(name)
    dropped = {key: table for key, table in sorted(catalog.tables.items()) if table.schema in names}
    views = {key: view for key, view in sorted(catalog.views.items()) if view.schema in names}
    sequences = {sequence.key: sequence for sequence in catalog.owned_by(dropped)}
    sequences |= {key: sequence for key, sequence in sorted(catalog.sequences.items()) if sequence.schema in names}
    altered = without_defaults(sequences.values(), dropped, tables, cascade=True)
    contents = plan.DropTable(tuple(dropped.values()), (), tuple(views.values()), tuple(sequences.values()), altered)
    dependent = list(_dependent(names, contents, catalog))
    if dependent and not statement.cascade:
        records: list[Record] = [
            *map(catalog.schemas.__getitem__, names),
            *contents.tables,
            *contents.views,
            *contents.sequences,
        ]
        dependent += cascade.dependents_outside(records, catalog)
        what = f"schema {names[0]}" if len(names) == 1 else "desired object(s)"
        raise DependentObjectsError(
            f"cannot drop {what} because other objects depend on {'it' if len(names) == 1 else 'them'}",
            detail="\n".join(f"{name} depends on {needed}" for name, needed in dependent),
            hint="Use DROP ... CASCADE to drop the dependent objects too.",
        )
    tables.cascade([name for name, _ in dependent])
    return plan.DropSchema(tuple(names), contents)


def _dependent(schemas: Sequence[str], dropped: plan.DropTable, catalog: Catalog) -> Iterator[tuple[str, str]]:
    """The objects dropped with the schemas, each paired with the object it depends on."""
    keys = {table.key for table in dropped.tables}
    for table in dropped.tables:
        yield f"{table.kind} {shown(table.key)}", f"schema {table.schema}"
    for schema in schemas:
        yield from ((f"type {schema}.{type_.name}", f"schema {schema}") for type_ in catalog.schemas[schema].types)
    for sequence in dropped.sequences:
        if sequence.belongs_to is None:
            yield f"sequence {shown(sequence.key)}", f"schema {sequence.schema}"
    for child in catalog.tables.values():
        for foreign_key in () if child.key in keys else child.foreign_keys:
            if foreign_key.table in keys:
                yield f"constraint {foreign_key.name} on table {shown(child.key)}", f"table {shown(foreign_key.table)}"
    yield from ((f"view {shown(view.key)}", f"schema {view.schema}") for view in dropped.views)


def _exists(name: str, tables: TableNames) -> bool:
    return name in tables.catalog.schemas or name in VIRTUAL_SCHEMAS


def _check_new(name: ast.Identifier, tables: TableNames, *, may_exist: bool = False) -> None:
    if name.name.startswith(_RESERVED) and name.name not in VIRTUAL_SCHEMAS:
        raise ReservedNameError(
            f'unacceptable schema name "{name.name}"',
            detail=f'The prefix "{_RESERVED}" is reserved for system schemas.',
            position=name.position,
        )
    if _exists(name.name, tables) and not may_exist:
        raise DuplicateSchemaError(f'schema "{name.name}" already exists', position=name.position)


def _missing(name: ast.Identifier) -> InvalidSchemaNameError:
    return InvalidSchemaNameError(f'schema "{name.name}" does not exist', position=name.position)
