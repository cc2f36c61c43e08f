"""Protects the columns that a definition reaches without naming their table, as in `FROM f()` or `(f()).name`.

`View.uses` does not list them. So a query is edited to follow a change of the table (`query_edits`), and each
definition is bound before and after the change to check that it reads the same columns.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import replace

from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import DependentObjectsError
from mynode.relation.catalog import Catalog
from mynode.relation.schema import Policy, Table, View
from mynode.sql.binding.dependencies import Definition, Kind, Name, definitions, names_in
from mynode.sql.binding.names import use_types
from mynode.sql.binding.notes import Notes
from mynode.sql.execution.cascade import Loss, change_definitions, drop_definitions, has_cascade
from mynode.sql.execution.context import ExecutionContext
from mynode.sql.plan.expressions import ColumnValue, Expression, OuterValue
from mynode.sql.routines.dependents import called_as, meaning_of, query_of
from mynode.sql.routines.query_edits import RowsOfTable
from mynode.sql.syntax import ast


def follow_columns(statement: ast.Statement, named: set[Name], before: Catalog, context: ExecutionContext) -> list[str]:
    """Edit the definitions that a statement affects, and drop those that it has broken. Returns their descriptions.

    Raises `DependentObjectsError` unless all its actions have CASCADE: it is not known which one broke them.
    """
    affected = _affected(named, before, context.unrecorded_catalog())
    if texts := {(each.identity, each.text): text for each, text in affected if text not in (None, each.text)}:
        change_definitions(context.transaction, lambda each: texts.get((each.identity, each.text), each.text))
    if not (broken := [each for each, text in affected if text is None]):
        return []
    if not all(map(has_cascade, statement.alterations if isinstance(statement, ast.AlterTable) else (statement,))):
        raise DependentObjectsError(
            f"cannot change the columns that {broken[0]} uses",
            hint="Drop that, make the change, then recreate what you dropped.",
        )
    return drop_definitions(context.transaction, [Loss.of(each, "a column") for each in broken], before)


def _affected(named: set[Name], before: Catalog, after: Catalog) -> list[tuple[Definition, str | None]]:
    """The definitions that can reach a changed table, with their `_same_text`. `named` is `named_objects(before)`."""
    changed = {key: old for key, old in before.tables.items() if after.tables.get(key, old).columns != old.columns}
    names = {Name.of(key, Kind.TYPE) for key in changed}
    for routine in before.routines.values():
        if any(isinstance(each, tuple) and each[0] in changed for each in routine.types):
            names.add(called_as(routine))
    if names.isdisjoint(named):
        return []
    now, changes = _by_identity(after), [(old, after.tables[key]) for key, old in changed.items()]
    found = [
        (new, _same_text(old, new, changes, before, after))
        for identity, texts in with_pauses(_by_identity(before).items())
        for old, new in zip(texts, now[identity], strict=False)
        if not names.isdisjoint(names_in(old.text))
    ]
    use_types(after)
    return found


def _same_text(
    old: Definition, new: Definition, changes: Sequence[tuple[Table, Table]], before: Catalog, after: Catalog
) -> str | None:
    """A text that reads the same columns as before; None if none is found."""
    may_shift = any([each.slot for each in was.columns] != [each.slot for each in now.columns] for was, now in changes)
    if (read := _reads(old, before, may_shift=may_shift)) is None:
        return new.text
    query = query_of(old) if old.text == new.text else None
    for expanded, edited in _edits(query, changes, before) if query else ():
        if _reads(expanded, before, may_shift=may_shift) == _reads(edited, after, may_shift=may_shift):
            return edited.text
    return new.text if read == _reads(new, after, may_shift=may_shift) else None


def _edits(
    query: View, changes: Sequence[tuple[Table, Table]], before: Catalog
) -> Iterator[tuple[Definition, Definition]]:
    """The query without `(row).*`, as written for the old and the new columns. Partitions mostly share these."""

    def with_text(text: str) -> Definition:
        return Definition(replace(query, query=text), None, text)

    def rows_in(text: str, table: Table) -> RowsOfTable | None:
        meaning = meaning_of(with_text(text), before)
        return None if meaning is None else RowsOfTable(table, text, *meaning)

    for old, new in {tuple(each.name for each in old.columns): (old, new) for old, new in changes}.values():
        expanded = rows.without_stars() if (rows := rows_in(query.query, old)) else query.query
        if expanded != query.query:
            rows = rows_in(expanded, old)
        if rows and (text := rows.following(new)) != query.query:
            yield with_text(expanded), with_text(text)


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
                yield value.type.oid, isinstance(value, ColumnValue | OuterValue) and value.column.source
            case ast.Join():
                yield notes.join_columns(node)
            case ast.FunctionTable() if may_shift:  # Its aliases go by position.
                results = filter(None, map(notes.result, node.calls))
                yield [name for each in results for name, _ in each.fields or [("", each)]][: len(node.columns)]


def _is_table_row(node: ast.Expression, value: Expression) -> bool:
    """`(t).*` keeps the columns that it had; see `Binder.row_to_take_apart`."""
    return isinstance(node, ast.WholeRow | ast.ColumnReference) and not isinstance(value, ColumnValue | OuterValue)
