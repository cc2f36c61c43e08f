"""ALTER VIEW and ALTER INDEX. As in PostgreSQL, ALTER TABLE can do the same."""

from __future__ import annotations

from dataclasses import replace

from mynode.base.sql_errors import (
    DuplicateColumnError,
    DuplicateObjectError,
    DuplicateTableError,
    UndefinedColumnError,
    UndefinedTableError,
    WrongObjectTypeError,
)
from mynode.relation.roles import OWNERSHIP
from mynode.relation.schema import Table, View
from mynode.sql import plan
from mynode.sql.binding.names import TableNames, find_column
from mynode.sql.binding.scope import ColumnIds
from mynode.sql.binding.stored_expressions import bind_default
from mynode.sql.schema.defining import for_storing
from mynode.sql.schema.moving import move_table
from mynode.sql.schema.views import checked, with_options
from mynode.sql.syntax import ast
lazy from mynode.sql.partitions import api as partitions


def as_alter_relation(statement: ast.AlterTable, tables: TableNames) -> ast.AlterRelation | None:
    """The same statement for a view or an index, if the ALTER TABLE names one and has an action for it."""
    name = statement.table
    match statement.alterations:
        case [ast.RenameTable() | ast.RenameColumn() | ast.SetSchema() | ast.SetDefault() as action] if tables.view(
            name
        ):
            return ast.AlterRelation("view", name, statement.if_exists, action, statement.position)
        case [ast.RenameTable() as action] if tables.index(name) or tables.primary_key(name):
            return ast.AlterRelation("index", name, statement.if_exists, action, statement.position)
    return None


def alter_relation(statement: ast.AlterRelation, tables: TableNames) -> plan.Move:
    """The plan of an ALTER VIEW or ALTER INDEX. Raises `SqlError`."""
    name, action, tag = statement.name, statement.action, f"ALTER {statement.kind.upper()}"
    index = tables.index(name)
    found = tables.view(name) if statement.kind == "view" else index[0] if index else tables.primary_key(name)
    if found is None:
        if tables.catalog.has_relation(tables.key(name, tables.catalog.has_relation)):
            article = "a" if statement.kind == "view" else "an"
            raise WrongObjectTypeError(f'"{name.name}" is not {article} {statement.kind}', position=name.position)
        if not statement.if_exists:
            raise UndefinedTableError(f'relation "{name}" does not exist', position=name.position)
        tables.skip(f'relation "{name.name}" does not exist')
        return plan.Move(tag, (), ())
    tables.need(OWNERSHIP, found)
    match found, action:
        case View(), ast.RenameTable() | ast.SetSchema():
            return replace(move_table(found, action, tables), tag=tag)
        case View(), ast.RenameColumn():
            return plan.Move(tag, (found,), (_with_column_name(found, action),))
        case View(), ast.SetViewOptions():
            changed = checked(with_options(found, action.options), tables.catalog, action.position)
            return plan.Move(tag, (found,), (changed,))
        case View(), ast.SetDefault():
            return plan.Move(tag, (found,), (_with_default(found, action),))
        case Table(), ast.AttachPartition():
            partitions.check_index_attachment(found, name.name, action, tables)
        case Table(), ast.RenameTable():
            return plan.Move(tag, (found,), (_with_index_name(found, name.name, action.new_name, tables),))
    return plan.Move(tag, (), ())


def _with_default(view: View, action: ast.SetDefault) -> View:
    table, columns = view.as_table, list(view.columns)
    ordinal = find_column(table, action.column.name, action.column.position)
    own, text = columns[ordinal], None
    if action.default is not None:
        text = for_storing(action.default, lambda node: bind_default(node, own.type, own.name, ColumnIds()))
    columns[ordinal] = replace(columns[ordinal], default=text)
    return replace(view, columns=tuple(columns))


def _with_column_name(view: View, action: ast.RenameColumn) -> View:
    old, new, names = action.column, action.new_name, [column.name for column in view.columns]
    if old.name not in names:
        raise UndefinedColumnError(f'column "{old.name}" does not exist', position=old.position)
    if new.name in names:
        raise DuplicateColumnError(
            f'column "{new.name}" of relation "{view.name}" already exists', position=new.position
        )
    columns = tuple(replace(each, name=new.name) if each.name == old.name else each for each in view.columns)
    return replace(view, columns=columns)


def _with_index_name(table: Table, old: str, new: ast.Identifier, tables: TableNames) -> Table:
    """The table with an index renamed. A constraint has the name of its index."""
    if tables.is_taken(table.schema, new.name):
        raise DuplicateTableError(f'relation "{new.name}" already exists', position=new.position)
    key, index = table.primary_key, table.index(old)
    if (index is None or index.is_constraint) and new.name in table.constraint_names():
        message = f'constraint "{new.name}" for relation "{table.name}" already exists'
        raise DuplicateObjectError(message, position=new.position)
    return replace(
        table,
        primary_key=replace(key, name=new.name) if key is not None and index is None else key,
        indexes=tuple(replace(each, name=new.name) if each is index else each for each in table.indexes),
    )
