"""COMMENT ON: changes the comment on a table or view, or on a part of it."""

from __future__ import annotations

from dataclasses import replace

from mynode.base.sql_errors import (
    InvalidSchemaNameError,
    UndefinedColumnError,
    UndefinedObjectError,
    UndefinedTableError,
)
from mynode.relation.roles import OWNERSHIP
from mynode.relation.schema import Check, Index, PrimaryKey, Schema, Table, UserType, ViewColumn
from mynode.sql import plan
from mynode.sql.binding.names import TableNames, find_column, user_type_with_schema
from mynode.sql.schema.sequences import find_sequence
from mynode.sql.schema.types import find_type
from mynode.sql.syntax import ast


def plan_comment(statement: ast.CommentOn, tables: TableNames) -> plan.CommentOn:
    """The plan of a COMMENT ON. Raises `SqlError` if the object does not exist."""
    planned = _commented(statement, tables)
    is_type = isinstance(planned.object, Schema) and statement.kind is not ast.Commented.SCHEMA
    if not is_type:  # `find_type` checks the owner of a type.
        tables.need(OWNERSHIP, planned.object)
    return planned


def _commented(statement: ast.CommentOn, tables: TableNames) -> plan.CommentOn:
    name, text = statement.relation, statement.text
    match statement.kind:
        case ast.Commented.SCHEMA:
            schema = tables.catalog.schemas.get(name.name)
            if schema is None:
                raise InvalidSchemaNameError(f'schema "{name}" does not exist', position=name.position)
            return plan.CommentOn(replace(schema, comment=text))
        case ast.Commented.TYPE | ast.Commented.DOMAIN:
            schema, found = find_type(name, tables, only_domain=statement.kind is ast.Commented.DOMAIN)
            return plan.CommentOn(replace(schema, types=_with_comment(schema.types, found.name, text)))
        case ast.Commented.SEQUENCE:
            return plan.CommentOn(replace(find_sequence(name, tables), comment=text))
        case ast.Commented.INDEX:
            return plan.CommentOn(_on_index(name, text, tables))
        case ast.Commented.VIEW:
            view = tables.view(name)
            if view is None:
                raise UndefinedTableError(f'view "{name.name}" does not exist', position=name.position)
            return plan.CommentOn(replace(view, comment=text))
        case ast.Commented.COLUMN if statement.part and (view := tables.view(name)):
            find_column(view.as_table, statement.part.name, statement.part.position)
            return plan.CommentOn(replace(view, columns=_with_comment(view.columns, statement.part.name, text)))
        case ast.Commented.COLUMN if statement.part and not tables.has(name) and _is_composite(name):
            return plan.CommentOn(_on_part_of_type(name, statement.part, text, tables, only_domain=False))
        case ast.Commented.DOMAIN_CONSTRAINT if statement.part:
            return plan.CommentOn(_on_part_of_type(name, statement.part, text, tables, only_domain=True))
    table = tables.find_stored(name) if statement.kind is ast.Commented.COLUMN else tables.find(name)
    if statement.part is None:
        return plan.CommentOn(replace(table, comment=text))
    if statement.kind is ast.Commented.COLUMN:
        columns = list(table.columns)
        ordinal = find_column(table, statement.part.name, statement.part.position)
        columns[ordinal] = replace(columns[ordinal], comment=text)
        return plan.CommentOn(replace(table, columns=tuple(columns)))
    return plan.CommentOn(_on_constraint(table, statement.part, text))


def _is_composite(name: ast.TableName) -> bool:
    found = user_type_with_schema(ast.TypeName(name.name, (), name.position, schema=name.schema))
    return found is not None and bool(found[1].attributes)


def _on_part_of_type(
    name: ast.TableName, part: ast.Identifier, text: str | None, tables: TableNames, *, only_domain: bool
) -> Schema:
    """The schema with a comment on a constraint of a domain, or on an attribute of a composite type."""
    schema, old = find_type(name, tables, only_domain=only_domain)
    if only_domain and all(check.name != part.name for check in old.checks):
        message = f'constraint "{part.name}" for domain {old.name} does not exist'
        raise UndefinedObjectError(message, position=part.position)
    if not only_domain and all(each.name != part.name for each in old.attributes):
        message = f'column "{part.name}" of relation "{old.name}" does not exist'
        raise UndefinedColumnError(message, position=part.position)
    checks, attributes = _with_comment(old.checks, part.name, text), _with_comment(old.attributes, part.name, text)
    new = replace(old, checks=checks, attributes=attributes)
    return replace(schema, types=tuple(new if each is old else each for each in schema.types))


def _on_index(name: ast.TableName, text: str | None, tables: TableNames) -> Table:
    tables.check_schema(name)
    keyed, found = tables.primary_key(name), tables.index(name)
    if keyed is not None and keyed.primary_key is not None:
        table = tables.known(keyed.key)
        return replace(table, primary_key=replace(keyed.primary_key, comment=text))
    if found is None:
        raise UndefinedTableError(f'index "{name.name}" does not exist', position=name.position)
    table = tables.known(found[0].key)
    return replace(table, indexes=_with_comment(table.indexes, name.name, text))


def _on_constraint(table: Table, name: ast.Identifier, text: str | None) -> Table:
    if name.name not in table.constraint_names():
        raise UndefinedObjectError(
            f'constraint "{name.name}" for table "{table.name}" does not exist', position=name.position
        )
    if (found := table.row_constraint(name.name)) is not None:
        return table.with_constraint(name.name, replace(found, comment=text))
    key: PrimaryKey | None = table.primary_key
    if key is not None and key.name == name.name:
        return replace(table, primary_key=replace(key, constraint_comment=text))
    return replace(
        table,
        indexes=tuple(
            replace(index, constraint_comment=text) if index.name == name.name else index for index in table.indexes
        ),
    )


def _with_comment[Part: (Check, Index, UserType, ViewColumn)](
    parts: tuple[Part, ...], name: str, text: str | None
) -> tuple[Part, ...]:
    return tuple(replace(part, comment=text) if part.name == name else part for part in parts)
