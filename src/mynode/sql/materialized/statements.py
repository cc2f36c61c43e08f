"""Carries out the statements about materialized views. They look up their names when they run."""

from __future__ import annotations

from dataclasses import replace
from typing import assert_never

from mynode.base.sql_errors import (
    DuplicateTableError,
    FeatureNotSupportedError,
    UndefinedTableError,
    WrongObjectTypeError,
)
from mynode.relation.catalog import create_table, current_table, put_table, read_catalog
from mynode.relation.names import TEMPORARY, is_temporary
from mynode.relation.roles import MAINTAIN, OWNERSHIP
from mynode.relation.schema import Table
from mynode.sql import plan
from mynode.sql.binding.names import TableNames
from mynode.sql.binding.privileges import Needs
from mynode.sql.binding.scope import ColumnIds
from mynode.sql.binding.whole_types import whole_of
from mynode.sql.ddl.dependents import finish
from mynode.sql.ddl.schema_changes import when_settled
from mynode.sql.execution.context import Execution, ExecutionContext
from mynode.sql.materialized import refresh, syntax
from mynode.sql.plan.result import Completion
from mynode.sql.schema.tables import table_of_query
from mynode.sql.schema.views import define_view, uses_temporary
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser import parse


def plan_statement(text: str) -> plan.Compiled:
    """The plan of an `ast.MaterializedStatement`."""
    statement, tag = syntax.parse_statement_text(text), syntax.command_of(text)

    def run(context: ExecutionContext) -> Execution:
        context.transaction.check_writable(tag)
        tables, completion = TableNames(context.unrecorded_catalog()), Completion(tag, -1)
        match statement:
            case syntax.Create():
                if (count := _create(statement, tables, context)) is not None:
                    completion = Completion(f"SELECT {count}", count)
            case syntax.Refresh(name):
                refresh.refresh(statement, _own(name, tables, context, MAINTAIN), context)
            case syntax.Comment(name, comment):
                put_table(context.transaction, replace(_own(name, tables, context), comment=comment))
            case syntax.Alter(name, if_exists, as_table):
                if not if_exists or _exists(name, tables):
                    _own(name, tables, context)
                tables.notices += (yield from refresh.run_nested(as_table, parse(as_table), context)).notices
            case ast.DropTable():
                if names := tuple(_to_drop(statement, tables, context)):
                    tables.notices += (
                        yield from refresh.run_nested(text, replace(statement, tables=names), context)
                    ).notices
            case _:
                assert_never(statement)
        if tables.notices:
            read_catalog(context.transaction)  # IF [NOT] EXISTS can depend on the absence of a name.
        return replace(completion, notices=tuple(tables.notices))

    return plan.Compiled(when_settled(run))


def _exists(name: ast.TableName, tables: TableNames) -> bool:
    return tables.catalog.has_relation(tables.key(name, tables.catalog.has_relation))


def _own(name: ast.TableName, tables: TableNames, context: ExecutionContext, privilege: str = OWNERSHIP) -> Table:
    """The materialized view with this name, if the current role has this privilege on it."""
    table = tables.look_up(name)
    if not _exists(name, tables):
        raise UndefinedTableError(f'relation "{name}" does not exist', position=name.position)
    if table is None or table.query is None:
        raise WrongObjectTypeError(f'"{name.name}" is not a materialized view', position=name.position)
    tables.need(privilege, table)
    Needs(tuple(tables.needs.values())).check(tables.catalog)
    current_table(context.transaction, table.key)  # adds the record to the read set
    return table


def _to_drop(statement: ast.DropTable, tables: TableNames, context: ExecutionContext) -> list[ast.TableName]:
    for name in statement.tables:
        if _exists(name, tables):
            _own(name, tables, context)
        else:
            tables.missing(name, "materialized view", if_exists=statement.if_exists)
    return [name for name in statement.tables if _exists(name, tables)]


def _create(statement: syntax.Create, tables: TableNames, context: ExecutionContext) -> int | None:
    """Returns the number of rows; None if the query has not run."""
    written, name = statement.view, statement.view.view
    schema = tables.schema_for(name)
    Needs(tuple(tables.needs.values())).check(tables.catalog)
    if tables.is_taken(schema, name.name):
        error = DuplicateTableError(f'relation "{name.name}" already exists', position=name.position)
        if not statement.if_not_exists:
            raise error
        tables.skip(error.message, error.sqlstate)
        return None
    view = define_view(written, schema, tables.catalog)
    if schema == TEMPORARY or is_temporary(schema) or uses_temporary(view, tables.catalog):
        raise FeatureNotSupportedError("materialized views must not use temporary tables or views")
    ids = ColumnIds()
    columns = tuple(
        ids.column(each.name, each.type.base, nullable=True, declared=whole_of(each.type, each.domain))
        for each in view.columns
    )
    as_table = ast.CreateTableAs(name, False, (), written.query, False, written.position)
    draft = table_of_query(as_table, schema, plan.ValueRows((), columns))
    table = create_table(context.transaction, replace(draft, query=view, is_populated=False))
    finish(tables.catalog, context)
    table = context.unrecorded_catalog().tables[table.key]
    return refresh.fill(table, context) if statement.with_data else None
