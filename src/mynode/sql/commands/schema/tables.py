"""CREATE TABLE: defines the schema of a table from the syntax trees of its columns and constraints."""

from __future__ import annotations

from collections.abc import Container, Mapping
from typing import Final

from mynode.base.frozen import replace
from mynode.base.limits import MAX_COLUMNS
from mynode.base.sql_errors import (
    DuplicateColumnError,
    DuplicateObjectError,
    DuplicateTableError,
    InvalidParameterValueError,
    InvalidTableDefinitionError,
    ProgramLimitExceededError,
    SqlSyntaxError,
    UndefinedColumnError,
)
from mynode.relation.constraint_names import default_name, default_names
from mynode.relation.schema import Check, Column, Identity, PrimaryKey, Table, new_table
from mynode.sql import plan
from mynode.sql.analysis.binding.bound_trees import bound
from mynode.sql.analysis.binding.collating import stored_type
from mynode.sql.analysis.binding.defining import for_storing, with_stored_default
from mynode.sql.analysis.binding.scope import ColumnIds
from mynode.sql.analysis.binding.stored_expressions import bind_check
from mynode.sql.analysis.binding.table_names import TableNames
from mynode.sql.catalog.names import domain_named, domain_of, resolve_column_type
from mynode.sql.commands.schema import generated, not_null
from mynode.sql.commands.schema.options import with_storage
from mynode.sql.plan.expressions import PlanColumn, columns_in
from mynode.sql.syntax import ast
from mynode.values.types import BIGINT, INTEGER, INTEGERS, SMALLINT, SqlType, is_stored
lazy from mynode.sql.catalog import collations

_SERIAL: Final = {
    **dict.fromkeys(("smallserial", "serial2"), SMALLINT),
    **dict.fromkeys(("serial", "serial4"), INTEGER),
    **dict.fromkeys(("bigserial", "serial8"), BIGINT),
}
"""Names of types that make a column an identity column."""


def define_table(statement: ast.CreateTable, schema: str, ids: ColumnIds) -> Table:
    """A draft of the table without an id, and without the parts for UNIQUE and FOREIGN KEY. Raises `SqlError`."""
    name = statement.table.name
    if len(statement.columns) > MAX_COLUMNS:
        raise ProgramLimitExceededError(f"tables can have at most {MAX_COLUMNS} columns", position=statement.position)
    ordinals: dict[str, int] = {}
    for ordinal, definition in enumerate(statement.columns):
        if ordinals.setdefault(definition.name, ordinal) != ordinal:
            raise DuplicateColumnError(
                f'column "{definition.name}" specified more than once', position=definition.position
            )
    _refuse_twice_named(statement)
    primary_key = _primary_key(statement, ordinals)
    in_key = {ordinals.get(column.name) for key in _primary_keys(statement) for column in key.columns}
    columns = tuple(
        define_column(definition, ordinal, in_key=ordinal in in_key, ids=ids)
        for ordinal, definition in enumerate(statement.columns)
    )
    table = new_table(name, columns, primary_key, schema)
    for definition in statement.columns:
        if definition.generated is not None:
            table = generated.with_generated(table, definition.name, definition.generated, ids)
    table = not_null.with_declared(table, statement)
    return replace(table, checks=_checks(statement, table, ids))


def table_of_query(statement: ast.CreateTableAs, schema: str, query: plan.QueryNode) -> Table:
    """A draft of the table for CREATE TABLE AS. The statement can rename the query's columns.

    Raises `SqlSyntaxError`, `DuplicateColumnError`, `InvalidTableDefinitionError` or `ProgramLimitExceededError`.
    """
    columns = query.columns
    if len(statement.columns) > len(columns):
        raise SqlSyntaxError("too many column names were specified", position=statement.columns[len(columns)].position)
    if len(columns) > MAX_COLUMNS:
        raise ProgramLimitExceededError(f"tables can have at most {MAX_COLUMNS} columns", position=statement.position)
    names = [given.name for given in statement.columns]
    names += [column.name for column in columns[len(names) :]]
    for name, column in zip(names, columns, strict=True):
        if names.count(name) > 1:
            raise DuplicateColumnError(f'column "{name}" specified more than once', position=statement.query.position)
        if not is_stored(column.type):
            raise InvalidTableDefinitionError(
                f'column "{name}" has pseudo-type {column.type}', position=statement.query.position
            )
    new_columns = tuple(
        Column(name, _type_for(column, name), False, slot, domain=domain_of(column.whole_type))
        for slot, (name, column) in enumerate(zip(names, columns, strict=True))
    )
    table = new_table(statement.table.name, new_columns, None, schema)
    return with_storage(table, statement.options, is_unlogged=statement.is_unlogged)


def _type_for(column: PlanColumn, name: str) -> SqlType:
    type_ = stored_type(column, name)
    return type_ if type_.collation is None or column.whole_type.domain else collations.as_column_type(type_)


def _checks(statement: ast.CreateTable, table: Table, ids: ColumnIds) -> tuple[Check, ...]:
    """The CHECK constraints. Unnamed constraints get a default name."""
    checks: list[Check] = []
    taken = {constraint.name for constraint in statement.constraints if constraint.name is not None}
    for constraint in statement.constraints:
        if isinstance(constraint, ast.Check):
            check = define_check(constraint, table, taken, ids)
            taken.add(check.name)
            checks.append(check)
    return tuple(checks)


def define_check(constraint: ast.Check, table: Table, taken: Container[str | None], ids: ColumnIds) -> Check:
    """A CHECK constraint. Without a name, it gets a default name that is not `taken`."""
    columns = ids.of_table(table, table.name)
    text = for_storing(constraint.condition, lambda node: bind_check(node, table, columns, ids), table)
    name = constraint.name
    if name is None:
        used = {
            column.name for column in columns_in(bound(text, lambda node: bind_check(node, table, columns, ids), table))
        }
        about = list(used) if len(used) == 1 else []
        name = next(name for name in default_names(table.name, about, "check") if name not in taken)
    return Check(name, text, None, not constraint.is_enforced, constraint.is_enforced, constraint.no_inherit)


def _refuse_twice_named(statement: ast.CreateTable) -> None:
    seen: dict[str, object] = {}
    for constraint in statement.constraints:
        about = constraint.column.name if isinstance(constraint, ast.NotNull) else object()  # These can be repeated.
        if constraint.name is not None and seen.setdefault(constraint.name, about) != about:
            raise DuplicateObjectError(
                f'constraint "{constraint.name}" for relation "{statement.table.name}" already exists',
                position=constraint.position,
            )


def define_column(definition: ast.ColumnDefinition, slot: int, *, in_key: bool, ids: ColumnIds) -> Column:
    """A column of a table. Raises `SqlError` if its type or default is wrong."""
    serial = None if definition.type.arguments else _SERIAL.get(definition.type.name.lower())
    is_serial = serial is not None
    type_ = serial or resolve_column_type(definition.type)
    identity = Identity.SERIAL if is_serial else definition.identity
    if is_serial and (definition.default, definition.identity, definition.generated) != (None, None, None):
        raise SqlSyntaxError(
            f'multiple default values specified for column "{definition.name}"', position=definition.position
        )
    if identity is not None and type_ not in INTEGERS:
        raise InvalidParameterValueError(
            "identity column type must be smallint, integer, or bigint", position=definition.position
        )
    generated = None if definition.generated is None else definition.generated.text
    column = Column(
        definition.name,
        type_,
        in_key or identity is not None,
        slot,
        None,
        identity,
        generated=generated,
        domain=domain_named(definition.type),
        is_virtual=definition.is_virtual,
    )
    return column if definition.default is None else with_stored_default(column, definition.default)


def _primary_keys(statement: ast.CreateTable) -> list[ast.PrimaryKey | ast.Unique]:
    keys = (each for each in statement.constraints if isinstance(each, (ast.PrimaryKey, ast.Unique)))
    return [key for key in keys if isinstance(key, ast.PrimaryKey) or key.is_primary]


def _primary_key(statement: ast.CreateTable, ordinals: dict[str, int]) -> PrimaryKey | None:
    """The key by which rows are stored; a deferrable primary key is an index instead."""
    match _primary_keys(statement):
        case [ast.PrimaryKey() as key]:
            return primary_key_of(key, key.name or default_name(statement.table.name, (), "pkey"), ordinals)
        case [_, second, *_]:
            raise InvalidTableDefinitionError(
                f'multiple primary keys for table "{statement.table.name}" are not allowed', position=second.position
            )
    return None


def with_free_key_name(table: Table, statement: ast.CreateTable, tables: TableNames) -> Table:
    """The new table with a name for its primary key that no other relation has. Raises `DuplicateTableError`."""
    key = table.primary_key
    if key is None or tables.is_taken(table.schema, table.name) or not tables.is_taken(table.schema, key.name):
        return table
    if any(constraint.name == key.name for constraint in statement.constraints):
        raise DuplicateTableError(f'relation "{key.name}" already exists')
    free = (name for name in default_names(table.name, (), "pkey") if not tables.is_taken(table.schema, name))
    return replace(table, primary_key=replace(key, name=next(free)))


def primary_key_of(constraint: ast.PrimaryKey, name: str, ordinals: Mapping[str, int]) -> PrimaryKey:
    """The key with this name. `ordinals` are those of the table's columns. Raises the errors of `key_ordinals`."""
    columns = key_ordinals(constraint, ordinals)
    return PrimaryKey(name, columns, included=tuple(ordinals[column.name] for column in constraint.included))


def key_ordinals(constraint: ast.PrimaryKey | ast.Unique, ordinals: Mapping[str, int]) -> tuple[int, ...]:
    """The ordinals of a primary key's columns. Raises `UndefinedColumnError` or `DuplicateColumnError`."""
    for column in (*constraint.columns, *constraint.included):
        if column.name not in ordinals:
            raise UndefinedColumnError(f'column "{column.name}" named in key does not exist', position=column.position)
    key_columns: list[int] = []
    for column in constraint.columns:
        ordinal = ordinals[column.name]
        if ordinal in key_columns:
            raise DuplicateColumnError(
                f'column "{column.name}" appears twice in primary key constraint', position=column.position
            )
        key_columns.append(ordinal)
    return tuple(key_columns)
