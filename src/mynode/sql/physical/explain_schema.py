"""EXPLAIN of a change of the schema."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import assert_never

from mynode.relation.names import name_of
from mynode.relation.schema import Table, View
from mynode.sql import plan
from mynode.sql.physical.shown import Shown
from mynode.sql.syntax import ast


def schema_change(node: plan.SchemaPlan) -> Shown:
    """What the statement changes, and which rows it must read or write for this."""
    match node:
        case plan.CreateTable() | plan.CreateTableAs():
            return Shown(f"Create Table {node.table.name}")
        case plan.AlterTable():
            return Shown(f"Alter Table {name_of(node.key)}", tuple(_alteration(node.alteration)))
        case plan.Truncate():
            return Shown(f"Truncate {_names(node.tables)}")
        case plan.CreateIndex():
            if node.draft is None:
                return Shown(f"Create Index on {node.table.name}", ("Skipped: it exists",))
            columns = node.table.columns
            key = [
                (column.expression or columns[column.ordinal].name) + (" DESC" if column.descending else "")
                for column in node.draft.columns
            ]
            return Shown(f"Create Index {node.draft.name} on {node.table.name}", (f"Key: {', '.join(key)}",))
        case plan.CreateView():
            return Shown(f"{'Create' if node.replaced is None else 'Replace'} View {node.view.name}")
        case plan.ChangeTypes():
            return Shown(node.tag.title())
        case plan.CreateSequence():
            return Shown("Create Sequence")
        case plan.AlterSequence():
            return Shown(f"Alter Sequence {node.sequence.name}")
        case plan.CreateSchema():
            return Shown("Create Schema")
        case plan.AlterRelation():
            return Shown(node.tag.title())
        case plan.ChangeObjects(statement):
            return Shown(f"{statement.tag.title()} {_objects(statement)}".rstrip(), tuple(_dropped(node.dropped_views)))
    assert_never(node)


def _objects(statement: ast.ObjectChange) -> str:
    if isinstance(statement, ast.DropTemporary):
        return ""
    if isinstance(statement, (ast.DropOwned, ast.ReassignOwned)):
        return ", ".join(role.name for role in statement.roles)
    objects = statement.objects if isinstance(statement, ast.DropObjects) else (statement.object,)
    return ", ".join((each.part or each.name).name for each in objects)


def _alteration(altered: plan.Alteration | None) -> Iterator[str]:
    if altered is None:
        yield "Skipped: it does not exist"
        return
    if altered.rewrite is not None:
        yield "Rewrite: all rows"
    checks = [check.name for check in altered.rules.checks]
    checks += [foreign_key.name for foreign_key in altered.foreign_keys]
    checks += [f"{altered.table.columns[ordinal].name} NOT NULL" for ordinal in altered.not_null]
    if checks:
        yield f"Check of {'the first' if altered.checks_only_new_columns() else 'all'} rows: {', '.join(checks)}"
    if altered.indexes:
        yield f"Index: {', '.join(index.name for index in altered.indexes)}"
    yield from _dropped(altered.dropped_views)


def _dropped(views: Sequence[Table | View]) -> Iterator[str]:
    if views:
        yield f"Dropped with it: {_names(views)}"


def _names(relations: Sequence[Table | View]) -> str:
    return ", ".join(relation.name for relation in relations)
