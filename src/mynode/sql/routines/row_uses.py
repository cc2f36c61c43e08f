"""Protects the columns that a definition reaches without naming their table, as in `FROM f()` or `(f()).name`.

`View.uses` does not list them, so the definition is bound before and after a change. This also finds a column that is
named after a renamed type, as in `SELECT mood FROM (SELECT 'sad'::mood) AS s`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Iterator

from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import DependentObjectsError
from mynode.relation.catalog import Catalog
from mynode.relation.schema import Policy
from mynode.sql.binding.dependencies import Definition, Kind, Name, definitions, exists, names_in
from mynode.sql.binding.names import use_types
from mynode.sql.binding.notes import Notes
from mynode.sql.execution.cascade import Loss, drop_definitions, has_cascade
from mynode.sql.execution.context import ExecutionContext
from mynode.sql.plan.expressions import ColumnValue, Expression, OuterValue
from mynode.sql.routines.dependents import called_as, meaning_of
from mynode.sql.syntax import ast


def drop_disturbed(statement: ast.Statement, named: set[Name], before: Catalog, context: ExecutionContext) -> list[str]:
    """Drop the definitions that a statement with CASCADE has broken. Returns their descriptions.

    Raises `DependentObjectsError` unless all its actions have CASCADE: it is not known which one broke them.
    """
    if not (broken := _disturbed(named, before, context.unrecorded_catalog())):
        return []
    if not all(map(has_cascade, statement.alterations if isinstance(statement, ast.AlterTable) else (statement,))):
        raise DependentObjectsError(
            f"cannot change the columns that {broken[0]} uses",
            hint="Drop that, make the change, then recreate what you dropped.",
        )
    return drop_definitions(context.transaction, [Loss.of(each, "a column") for each in broken], before)


def _disturbed(named: set[Name], before: Catalog, after: Catalog) -> list[Definition]:
    """The definitions that now fail or read other columns. `named` is `named_objects(before)`."""
    changed = {
        key: [each.slot for each in old.columns] != [each.slot for each in new.columns]
        for key, old in before.tables.items()
        if (new := after.tables.get(key, old)).columns != old.columns
    }
    names = {Name.of(key, Kind.TYPE) for key in changed} | {name for name in named if not exists(name, after)}
    for routine in before.routines.values():
        if any(isinstance(each, tuple) and each[0] in changed for each in routine.types):
            names.add(called_as(routine))
    if names.isdisjoint(named):
        return []
    now, may_shift = _by_identity(after), any(changed.values())
    found = [
        new
        for identity, texts in with_pauses(_by_identity(before).items())
        for old, new in zip(texts, now[identity], strict=False)
        if not names.isdisjoint(names_in(old.text))
        and _reads(old, before, may_shift=may_shift) not in (None, _reads(new, after, may_shift=may_shift))
    ]
    use_types(after)
    return found


def _by_identity(catalog: Catalog) -> defaultdict[Hashable, list[Definition]]:
    found = defaultdict[Hashable, list[Definition]](list)
    for each in definitions(catalog):
        found[each.identity].append(each)
    return found


def _reads(definition: Definition, catalog: Catalog, *, may_shift: bool) -> list[object] | None:
    """What must stay the same; None if it cannot be bound. A check or an index may follow a column to a new type."""
    if (meaning := meaning_of(definition, catalog)) is None:
        return None
    is_query = definition.is_query or isinstance(definition.part, Policy)
    return list(_columns(*meaning, may_shift=may_shift)) if is_query else []


def _columns(tree: object, notes: Notes, *, may_shift: bool) -> Iterator[object]:
    for node in with_pauses(ast.walk(tree)):
        match node:
            case ast.Field(row, None) if (value := notes.bound(row)) and not _is_table_row(row, value):
                yield [(name if may_shift else None, type_.oid) for name, type_ in value.type.fields]
            case ast.ColumnReference() | ast.Field() if value := notes.bound(node):
                yield value.type.oid, may_shift and isinstance(value, ColumnValue | OuterValue) and value.column.source
            case ast.Join():
                yield notes.join_columns(node)
            case ast.FunctionTable() if may_shift:  # Its aliases go by position.
                results = filter(None, map(notes.result, node.calls))
                yield [name for each in results for name, _ in each.fields or [("", each)]][: len(node.columns)]


def _is_table_row(node: ast.Expression, value: Expression) -> bool:
    """`(t).*` keeps the columns that it had; see `Binder.row_to_take_apart`."""
    return isinstance(node, ast.WholeRow | ast.ColumnReference) and not isinstance(value, ColumnValue | OuterValue)
