"""Generated columns: checks of their expressions, and their dependencies on other columns."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from mynode.base.sql_errors import (
    FeatureNotSupportedError,
    InvalidColumnDefinitionError,
    InvalidObjectDefinitionError,
    PrerequisiteStateError,
    SqlSyntaxError,
)
from mynode.relation.definitions import OWN, Use, uses_in
from mynode.relation.dependencies import object_with
from mynode.relation.schema import FIRST_OID, Column, Table, UserType
from mynode.sql.analysis.binding.bound_trees import own_columns
from mynode.sql.analysis.binding.index_expressions import columns_of
from mynode.sql.analysis.binding.scope import ColumnIds
from mynode.sql.analysis.binding.stored_expressions import bind_generated
from mynode.sql.analysis.binding.table_names import TableNames
from mynode.sql.catalog.names import current_catalog
from mynode.sql.commands.schema.indexes import immutable
from mynode.sql.syntax import ast
from mynode.values.types import is_user_defined

_STORE: Final = "Make the column STORED."


def check_virtual(table: Table) -> None:
    """Raises `FeatureNotSupportedError` if the table needs a stored value of a virtual column, as in PostgreSQL."""
    for ordinal, column in enumerate(table.columns):
        if not column.is_virtual:
            continue
        if column.domain is not None or is_user_defined(column.type.element or column.type):
            message = f'virtual generated column "{column.name}" cannot have a user-defined type'
            raise FeatureNotSupportedError(message, hint=_STORE)
        for what, is_used in (
            ("primary keys", table.primary_key is not None and ordinal in table.primary_key.columns),
            ("indexes", any(ordinal in columns_of(table, index) for index in table.indexes)),
            ("foreign key constraints", any(ordinal in key.columns for key in table.foreign_keys)),
        ):
            if is_used:
                raise FeatureNotSupportedError(f"{what} on virtual generated columns are not supported", hint=_STORE)


def with_generated(table: Table, name: str, written: ast.StoredExpression, ids: ColumnIds) -> Table:
    """The table with the checked expression of its generated column of this name.

    Raises `InvalidObjectDefinitionError`, or the error of the expression.
    """
    column = next(column for column in table.columns if column.name == name)
    row = ids.of_table(table, table.name)
    text, _ = immutable(
        written,
        "generation expression is not immutable",
        lambda node: bind_generated(node, column, table, row, ids),
        table,
        has_session=True,
    )
    if column.is_virtual and any(use.oid - FIRST_OID in current_catalog().routines for use in uses_in(text)):
        raise FeatureNotSupportedError("generation expression uses user-defined function", hint=_STORE)
    if column.is_virtual and any(map(_is_domain, uses_in(text))):
        raise FeatureNotSupportedError("generation expression uses user-defined type", hint=_STORE)
    if Use(OWN) in uses_in(text):
        raise InvalidObjectDefinitionError("cannot use whole-row variable in column generation expression")
    for ordinal in own_columns(text, table):
        if table.columns[ordinal].generated is not None:
            raise InvalidObjectDefinitionError(
                f'cannot use generated column "{table.columns[ordinal].name}" in column generation expression',
                detail="A generated column cannot reference another generated column.",
                position=written.expression.position,
            )
    return replace(
        table, columns=tuple(replace(each, generated=text) if each is column else each for each in table.columns)
    )


def _is_domain(use: Use) -> bool:
    """A cast to a domain would run its checks with the rights of whoever reads the column."""
    found = object_with(use.oid, current_catalog())
    return found is not None and isinstance(found[1], UserType) and found[1].is_domain


def generated_from(table: Table, ordinal: int) -> Iterator[Column]:
    """The generated columns that are computed from the column at this ordinal."""
    for column in table.columns:
        if column.generated is not None and ordinal in own_columns(column.generated, table):
            yield column


def refuse_type_change(table: Table, ordinal: int, action: ast.SetType) -> None:
    """Raises `FeatureNotSupportedError` if a generated column uses the column, as in PostgreSQL."""
    name = table.columns[ordinal].name
    if table.columns[ordinal].generated is not None and action.using is not None:
        raise InvalidColumnDefinitionError(
            "cannot specify USING when altering type of generated column",
            detail=f'Column "{name}" is a generated column.',
            position=action.column.position,
        )
    for column in generated_from(table, ordinal):
        raise FeatureNotSupportedError(
            "cannot alter type of a column used by a generated column",
            detail=f'Column "{name}" is used by generated column "{column.name}".',
            hint=f'Drop "{column.name}" first, and add it again afterwards.',
            position=action.column.position,
        )


def refuse_default(table: Table, column: Column, action: ast.SetDefault) -> None:
    """Raises `SqlSyntaxError` if the column is generated."""
    if column.generated is not None:
        raise SqlSyntaxError(
            f'column "{column.name}" of relation "{table.name}" is a generated column',
            hint="Use ALTER TABLE ... ALTER COLUMN ... DROP EXPRESSION instead.",
            position=action.column.position,
        )


def without_expression(table: Table, ordinal: int, action: ast.DropExpression, tables: TableNames) -> Column:
    """Make a generated column ordinary, keeping its values. Raises `PrerequisiteStateError` if not generated."""
    column = table.columns[ordinal]
    if column.is_virtual:
        raise FeatureNotSupportedError("ALTER TABLE / DROP EXPRESSION is not supported for virtual generated columns")
    if column.generated is None:
        if not action.if_exists:
            raise not_generated(table, action.column)
        tables.skip(not_generated(table, action.column).message)
    return replace(column, generated=None)


def not_generated(table: Table, name: ast.Identifier) -> PrerequisiteStateError:
    """The error for changing the expression of a column that has none."""
    message = f'column "{name.name}" of relation "{table.name}" is not a generated column'
    return PrerequisiteStateError(message, position=name.position)
