"""Drops or rewrites the definitions that a statement affects, and decides whether its CASCADE allows the drops."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator, Sequence
from typing import NamedTuple, TypeAlias

from mynode.base.sql_errors import DependentObjectsError, still_needed
from mynode.mvcc.transaction import Transaction
from mynode.relation.catalog import (
    Catalog,
    change_view,
    discard,
    drop_relation,
    drop_routine,
    drop_table,
    put_object,
    put_schema,
    put_table,
)
from mynode.relation.routines import Routine
from mynode.relation.schema import Column, Partitioning, Table, View
from mynode.sql import plan
from mynode.sql.binding.changed_definitions import Change, changed_routine, changed_schema, changed_table, changed_view
from mynode.sql.binding.dependencies import Definition, Name, definitions, described, exists
from mynode.sql.binding.late import held_queries, routines
from mynode.sql.syntax import ast


class Loss(NamedTuple):
    """A dependent and an object that it has lost, each with its name in messages.

    Attributes:
        dependent: any value that tells it from the other dependents.
        lost: as in `plan.Alteration.restricted`; None for an object that ALTER TABLE does not drop by name.
    """

    dependent: Hashable
    dependent_name: str
    lost: Hashable
    lost_name: str

    @staticmethod
    def of(definition: Definition, lost_name: str, lost: Hashable = None) -> Loss:
        """The loss of a definition, which `drop_definitions` can drop."""
        return Loss(definition.identity, str(definition), lost, lost_name)

    def __str__(self) -> str:
        return f"{self.dependent_name} depends on {self.lost_name}"


def refusal(losses: Sequence[Loss], hint: str = "") -> DependentObjectsError:
    """The error of a statement that must not cause these losses."""
    return still_needed(losses[0].lost_name, list(map(str, dict.fromkeys(losses))), hint)


CheckCascade: TypeAlias = Callable[[Sequence[Loss]], None]
"""`check_cascade` for one statement."""


def has_cascade(statement: ast.Statement | ast.TableAlteration) -> bool:
    """Whether the statement, or any of its actions, says CASCADE."""
    return any(getattr(part, "cascade", False) for part in ast.walk(statement))


def check_cascade(statement: ast.Statement, node: plan.Plan, losses: Sequence[Loss]) -> None:
    """Raise `DependentObjectsError` unless each dependent has lost something that was dropped with CASCADE."""
    if losses and has_cascade(statement):
        restricted = node.alteration.restricted if isinstance(node, plan.AlterTable) and node.alteration else ()
        reached = {each.dependent for each in losses if each.lost not in restricted}
        losses = [each for each in losses if each.dependent not in reached]
    if losses:
        raise refusal(losses)


def drop_dependents(transaction: Transaction, before: Catalog, named: set[Name], check: CheckCascade) -> Iterator[str]:
    """Drop the definitions that name an object that is gone, and then their dependents. Yields their descriptions."""
    while named:
        catalog = Catalog.load(transaction, like=before)
        gone = {name for name in named if not exists(name, catalog)}
        suspects = definitions(catalog) if gone else ()
        broken = ((each, name) for each in suspects for name in each.names(before) if name in gone)
        if not (losses := [Loss.of(each, described(name, before), name) for each, name in broken]):
            return
        check(losses)
        yield from drop_definitions(transaction, losses, before)


def drop_definitions(transaction: Transaction, losses: Sequence[Loss], intact: Catalog) -> list[str]:
    """Drop the definitions with these losses, and the users of their views and functions. Returns their descriptions.

    Args:
        intact: a catalog in which they still have everything that they name.

    Raises `DependentObjectsError` for a generated column or a partition key.
    """
    before, dropped = Catalog.load(transaction), {each.dependent for each in losses}
    if functions := [each for each in before.routines.values() if each.id in dropped]:
        gone, further = routines.with_users(functions, before, intact)
        functions = [before.routines[id_] for id_ in gone]
        dropped.update(each.dependent for each in further)
    if not (broken := [each for each in definitions(before) if each.identity in dropped]):
        return []
    if any(isinstance(each.part, Column) and each.part.generated for each in broken):
        raise refusal(losses, "Drop the generated column first.")
    if any(isinstance(each.part, Partitioning) for each in broken):
        raise refusal(losses, "Drop the partitioned table first.")
    for routine in functions:
        drop_routine(transaction, routine)
    owners = [each.owner for each in broken if each.is_query and isinstance(each.owner, (Table, View))]
    views = before.views_on(owner.key for owner in owners)
    for relation in (*owners, *views):
        if isinstance(relation, Table):
            drop_table(transaction, relation)
        else:
            drop_relation(transaction, relation.key)
    change_definitions(transaction, lambda each: None if each.identity in dropped else each.text)
    more = held_queries.drop_broken(transaction, before) if before.holds_queries else []
    whole: list[Routine | View] = [*functions, *views]
    named = (*broken, *(Definition(each, None, "") for each in whole))
    return list(dict.fromkeys((*map(str, named), *more)))


def change_definitions(transaction: Transaction, change: Change) -> None:
    """Write the records whose definitions change."""
    catalog = Catalog.load(transaction)
    for schema in catalog.schemas.values():
        if (new_schema := changed_schema(schema, change)) != schema:
            put_schema(transaction, new_schema)
    for table in catalog.tables.values():
        if (new_table := changed_table(table, change)) != table:
            put_table(transaction, new_table)
            discard(transaction, table, new_table)
    for view in catalog.views.values():
        if (new_view := changed_view(view, change)) != view:
            change_view(transaction, new_view)
    for routine in catalog.routines.values():
        if (new_routine := changed_routine(routine, change)) != routine:
            put_object(transaction, new_routine)
