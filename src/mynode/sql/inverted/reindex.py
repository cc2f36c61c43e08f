"""REINDEX. The entries of an index are always right, so it rebuilds only the two kinds that queries cannot use:

- GIN indexes from versions before they had entries. These are stored as ordered indexes with the condition `false`.
- Indexes whose text search configurations or dictionaries have changed since they were built.

The new index is built beside the old one, under another name, so that a large table can be indexed in steps.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from mynode.base.invariant import unreachable
from mynode.base.sql_errors import InvalidSchemaNameError
from mynode.relation.catalog import current_table, put_table
from mynode.relation.extensions import Additions
from mynode.relation.index_build import create_index, drop_index
from mynode.relation.roles import OWNERSHIP
from mynode.relation.schema import NO_ID, Index, Table
from mynode.sql import plan
from mynode.sql.binding.index_expressions import column_types
from mynode.sql.binding.late import extensions
from mynode.sql.binding.names import TableNames
from mynode.sql.catalog.index_methods import inverted_classes
from mynode.sql.execution.context import ExecutionContext, without_rows
from mynode.sql.plan.result import Completion
from mynode.sql.syntax import ast

_NEVER: Final = "false"


def plan_reindex(statement: ast.Reindex, tables: TableNames) -> plan.Compiled:
    """The plan of a REINDEX. Raises `SqlError` if the object does not exist."""
    work = [
        (table, old, new)
        for table, old in _named(statement, tables)
        if old.is_ready and (new := _renewed(table, old, tables.catalog.additions)) != old
    ]
    for table, _, _ in work:
        tables.need(OWNERSHIP, tables.known(table.key))

    def run(context: ExecutionContext) -> Completion:
        transaction = context.transaction
        transaction.check_writable("REINDEX")

        def now(table: Table) -> Table:
            return current_table(transaction, table.key) or unreachable("the plan has read the table")

        for table, old, new in work:
            name = f"pg_reindex_{old.id}"
            create_index(
                transaction, now(table), replace(new, id=NO_ID, name=name), online=transaction.notes.builds_online
            )
            left = drop_index(transaction, now(table), old)
            indexes = tuple(replace(each, name=old.name) if each.name == name else each for each in left.indexes)
            put_table(transaction, replace(left, indexes=indexes))
        return Completion("REINDEX", -1)

    return plan.Compiled(without_rows(run))


def _named(statement: ast.Reindex, tables: TableNames) -> Iterator[tuple[Table, Index]]:
    kind, name, catalog = statement.kind, statement.name, tables.catalog
    if kind == "index" and (found := tables.index(name)):
        yield found
    elif kind in ("index", "table") and not tables.primary_key(name):
        table = tables.find_stored(name)
        yield from ((table, index) for index in table.indexes)
    elif kind in ("schema", "database"):
        if kind == "schema" and name.name not in (*catalog.schemas, "pg_catalog"):
            raise InvalidSchemaNameError(f'schema "{name.name}" does not exist', position=name.position)
        chosen = (table for table in catalog.tables.values() if kind == "database" or table.schema == name.name)
        yield from ((table, index) for table in chosen for index in table.indexes)


def _renewed(table: Table, index: Index, additions: Additions) -> Index:
    """The index as CREATE INDEX would define it today."""
    is_empty = index.method == "btree" and index.condition == _NEVER and not index.is_unique
    if is_empty and all(inverted_classes("gin", column_types(table, index), index.classes)):
        index = replace(index, method="gin", is_inverted=True, condition=None)
    return extensions.with_copies(table, index, additions) if index.expressions and additions else index
