"""CREATE, ALTER and DROP of enumerated types and domains, and the rules that columns have from their domains."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from mynode.base.sql_errors import (
    DependentObjectsError,
    DuplicateObjectError,
    InvalidParameterValueError,
    UndefinedTypeError,
    WrongObjectTypeError,
)
from mynode.relation.catalog import Catalog
from mynode.relation.roles import OWNERSHIP, USAGE
from mynode.relation.schema import Check, Schema, Table, UserType, View
from mynode.sql import plan
from mynode.sql.binding.names import TableNames, resolve_column_type, shown, user_type
from mynode.sql.schema.constraint_names import default_names
from mynode.sql.schema.renaming import rename_column
from mynode.sql.syntax import ast
from mynode.values.types import Category, SqlType, array_of, enum_type


def create_type(statement: ast.CreateEnum | ast.CreateDomain, tables: TableNames) -> plan.ChangeTypes:
    """The plan of CREATE TYPE or CREATE DOMAIN. Raises `DuplicateObjectError`."""
    name = statement.name
    schema = tables.catalog.schemas[tables.schema_for(name)]
    if any(one.name == name.name for one in schema.types):
        raise DuplicateObjectError(f'type "{name.name}" already exists', position=name.position)
    if isinstance(statement, ast.CreateEnum):
        if len(set(statement.labels)) < len(statement.labels):
            raise DuplicateObjectError("an enum label is given twice", position=name.position)
        new = UserType(name.name, enum_type(name.name, 0, 0, statement.labels))
        return plan.ChangeTypes("CREATE TYPE", (replace(schema, types=(*schema.types, new)),))
    checks = tuple(
        Check(check.name or f"{name.name}_check{number or ''}", check.condition.text)
        for number, check in enumerate(statement.checks)
    )
    default = None if statement.default is None else statement.default.text
    new = UserType(name.name, resolve_column_type(statement.type), statement.not_null, default, checks)
    return plan.ChangeTypes("CREATE DOMAIN", (replace(schema, types=(*schema.types, new)),))


def add_label(statement: ast.AddLabel, tables: TableNames) -> plan.ChangeTypes:
    """The plan of ALTER TYPE ... ADD VALUE. Tables and views with such columns get the new type."""
    schema, found = _find(statement.name, tables)
    old, label = found.type, statement.label
    if old.category is not Category.ENUM:
        raise WrongObjectTypeError(f"{found.name} is not an enum", position=statement.name.position)
    if label in old.labels:
        if not statement.if_not_exists:
            raise DuplicateObjectError(f'enum label "{label}" already exists', position=statement.position)
        tables.skip(f'enum label "{label}" already exists', DuplicateObjectError.sqlstate)
        return plan.ChangeTypes("ALTER TYPE", ())
    place = len(old.labels)
    if statement.neighbour is not None:
        if statement.neighbour not in old.labels:
            raise InvalidParameterValueError(f'"{statement.neighbour}" is not an existing enum label')
        place = old.labels.index(statement.neighbour) + (not statement.is_before)
    new = enum_type(old.name, old.oid, old.array_oid, (*old.labels[:place], label, *old.labels[place:]))
    types = tuple(replace(one, type=new) if one.type is old else one for one in schema.types)
    users = {relation.key: _retyped(relation, old, new) for relation, _ in _users(old, tables.catalog)}
    return plan.ChangeTypes("ALTER TYPE", (replace(schema, types=types),), tuple(users.values()))


def drop_type(statement: ast.DropType, tables: TableNames) -> plan.ChangeTypes:
    """The plan of DROP TYPE or DROP DOMAIN. Raises `DependentObjectsError` if a column has the type."""
    schemas = dict(tables.catalog.schemas)
    for name in statement.names:
        if statement.if_exists and user_type(_type_name(name)) is None:
            tables.skip(f'type "{name}" does not exist')
            continue
        schema, found = _find(name, tables)
        users = list(_users(found.type, tables.catalog)) if found.type.category is Category.ENUM else []
        if users:
            details = (
                f"column {column} of {shown(relation.key)} depends on type {found.name}" for relation, column in users
            )
            raise DependentObjectsError(
                f"cannot drop type {found.name} because other objects depend on it",
                detail="\n".join(details),
                hint="Drop these columns first, or change their type.",
            )
        kept = tuple(one for one in schemas[schema.name].types if one is not found)
        schemas[schema.name] = replace(schemas[schema.name], types=kept)
    changed = tuple(schema for name, schema in schemas.items() if schema is not tables.catalog.schemas[name])
    return plan.ChangeTypes(f"DROP {statement.kind.upper()}", changed)


def _type_name(name: ast.TableName) -> ast.TypeName:
    return ast.TypeName(name.name, (), name.position, schema=name.schema)


def _find(name: ast.TableName, tables: TableNames) -> tuple[Schema, UserType]:
    """The type with this name, and its schema. Only its owner may change it."""
    found = user_type(_type_name(name))
    for schema in tables.catalog.schemas.values():
        if found is not None and any(one is found for one in schema.types):
            tables.need(USAGE, schema)
            tables.need(OWNERSHIP, found)
            return schema, found
    raise UndefinedTypeError(f'type "{name}" does not exist', position=name.position)


def _users(type_: SqlType, catalog: Catalog) -> Iterator[tuple[Table | View, str]]:
    """The tables and views with columns of an enumerated type or of its arrays, and the names of these columns."""
    relations: list[Table | View] = [*catalog.tables.values(), *catalog.views.values()]
    for relation in relations:
        for column in relation.columns:
            if type_ in (column.type, column.type.element):
                yield relation, column.name


def _retyped(relation: Table | View, old: SqlType, new: SqlType) -> Table | View:
    def changed(type_: SqlType) -> SqlType:
        return new if type_ is old else (array_of(new) or new) if type_.element is old else type_

    if isinstance(relation, View):
        return replace(relation, columns=tuple(replace(one, type=changed(one.type)) for one in relation.columns))
    return replace(relation, columns=tuple(replace(one, type=changed(one.type)) for one in relation.columns))


def with_domains(table: Table, definitions: Sequence[ast.ColumnDefinition]) -> Table:
    """The table after its last columns, which have these definitions, got the rules of their domains."""
    columns, checks = list(table.columns), list(table.checks)
    for place, definition in enumerate(definitions, len(columns) - len(definitions)):
        domain, column = user_type(definition.type), columns[place]
        if domain is None or domain.type.category is Category.ENUM or definition.type.is_array:
            continue
        default = column.default if column.default is not None or column.identity else domain.default
        columns[place] = replace(column, not_null=column.not_null or domain.not_null, default=default)
        taken = {check.name for check in checks} | set(table.constraint_names())
        for check in domain.checks:
            name = next(one for one in default_names(table.name, [column.name], "check") if one not in taken)
            taken.add(name)
            checks.append(Check(name, rename_column(check.condition, "value", column.name)))
    return replace(table, columns=tuple(columns), checks=tuple(checks))
