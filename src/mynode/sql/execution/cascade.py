"""Decides whether a statement may drop the dependents of what it has dropped."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import TypeAlias

from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import still_needed
from mynode.relation.catalog import Catalog
from mynode.relation.schema import Table
from mynode.sql import plan
from mynode.sql.binding.names import shown
from mynode.sql.syntax import ast

CheckCascade: TypeAlias = Callable[[Sequence[tuple[str, str]]], None]
"""`check_cascade` for one statement."""


def has_cascade(statement: ast.Statement) -> bool:
    """Whether the statement, or any of its actions, says CASCADE."""
    return any(getattr(part, "cascade", False) for part in ast.walk(statement))


def check_cascade(
    statement: ast.Statement, node: plan.Plan, before: Catalog, losses: Sequence[tuple[str, str]]
) -> None:
    """Raise `DependentObjectsError` unless each dependent has lost something that was dropped with CASCADE.

    Args:
        losses: pairs of a dependent and an object that it has lost, as messages name them.
    """
    if losses and has_cascade(statement):
        if not (isinstance(statement, ast.AlterTable) and isinstance(node, plan.AlterTable) and node.table):
            return
        restricted = set(_restricted(statement, node.table, before))
        reached = {dependent for dependent, what in losses if what not in restricted}
        losses = [(dependent, what) for dependent, what in losses if dependent not in reached]
    if losses:
        raise still_needed(losses[0][1], [f"{each} depends on {what}" for each, what in dict.fromkeys(losses)])


def _restricted(statement: ast.AlterTable, table: Table, before: Catalog) -> Iterator[str]:
    """The parts of the table that can only have gone without CASCADE. Each action has its own."""
    columns: dict[str, bool] = {}
    constraints: dict[str, bool] = {}
    for action in with_pauses(statement.alterations):
        match action:
            case ast.DropColumn(name):
                columns.setdefault(name.name, action.cascade)
            case ast.DropConstraint(name):
                constraints.setdefault(name.name, action.cascade)
    yield from (f"column {name} of table {shown(table.key)}" for name, cascade in columns.items() if not cascade)
    cascading = {(table.key, column.slot) for column in table.columns if columns.get(column.name)}
    for sequence in before.owned_by((table.key,)):
        if sequence.belongs_to not in cascading:
            yield f"sequence {shown(sequence.key)}"
    key = table.primary_key
    if key and not (constraints.get(key.name) or any(columns.get(table.columns[at].name) for at in key.columns)):
        yield f"constraint {key.name} on table {shown(table.key)}"
