"""Protects the columns that a definition reaches through a row value, as in `FROM f()` or `(r).name`.

`View.uses` does not list them. So a query is edited to follow a change of the table or view (`query_edits`), and each
definition is bound before and after the change to check that it reads the same columns (`column_reads`).
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Iterator, Set
from dataclasses import replace
from functools import lru_cache
from itertools import islice
from typing import Final

from mynode.base.invariant import unreachable
from mynode.base.limits import KEPT_RELATIONS
from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import DatatypeMismatchError, DependentObjectsError, SqlError, UndefinedFunctionError
from mynode.relation.catalog import Catalog
from mynode.relation.names import RelationKey
from mynode.relation.schema import Table, View
from mynode.sql.binding.dependencies import Definition, Kind, Name, definitions, definitions_naming
from mynode.sql.binding.names import use_types
from mynode.sql.execution.cascade import Loss, change_definitions, drop_definitions, has_cascade
from mynode.sql.execution.context import ExecutionContext
from mynode.sql.planning.views import bind_view
from mynode.sql.routines.column_reads import Changes, Reads
from mynode.sql.routines.dependents import called_as, meaning_of, query_of
from mynode.sql.routines.positional_lists import possible_texts
from mynode.sql.routines.query_edits import without_stars
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser import parse_stored_query

_MOST_TEXTS: Final = 256
"""How many edits of one query are bound before the change is refused."""
_TAKING_ANY_ROW: Final = frozenset((
    "count", "json_agg", "json_build_object", "jsonb_agg", "jsonb_build_object", "row_to_json", "to_json", "to_jsonb",
))  # fmt: skip
"""The usual uses of whole rows. No change of a table can break them, so their views need not be bound."""


def follow_columns(statement: ast.Statement, before: Catalog, context: ExecutionContext) -> list[str]:
    """Edit the definitions that a statement affects, and drop those that it has broken. Returns their descriptions.

    Raises `DependentObjectsError` unless all its actions have CASCADE: it is not known which one broke them.
    """
    after = context.unrecorded_catalog()
    changes = {old.key: (old, new) for old, new in _changes(before, after)}
    if not changes or not (suspects := _suspects(changes.keys(), before)):
        return []
    replaced = changes.keys() if isinstance(statement, ast.CreateView) else ()  # Its new query may read anything.
    now = _by_identity(after)
    pairs = [
        (old, new)
        for identity, texts in with_pauses(_by_identity(before).items())
        if identity in suspects
        for old, new in zip(texts, now[identity], strict=False)
        if not (isinstance(old.owner, View) and old.owner.key in replaced)
    ]
    # Partitions mostly have the same columns, so one of them can stand for all.
    layouts = {tuple(each.name for each in old.columns): (old, new) for old, new in changes.values()}
    if not (broken := _edit(pairs, list(layouts.values()), before, context)):
        return []
    if not all(map(has_cascade, statement.alterations if isinstance(statement, ast.AlterTable) else (statement,))):
        raise DependentObjectsError(
            f"cannot change the columns that {broken[0]} uses",
            hint="Drop that, make the change, then recreate what you dropped.",
        )
    return drop_definitions(context.transaction, [Loss.of(each, "a column") for each in broken], before)


def _changes(before: Catalog, after: Catalog) -> Iterator[tuple[Table, Table]]:
    """The tables and views whose rows have changed their type."""
    tables = [(old, new) for key, old in before.tables.items() if (new := after.tables.get(key, old)) is not old]
    views = [(old, view) for key, old in before.views.items() if (view := after.views.get(key, old)) is not old]
    for was, now in with_pauses(tables + [(old.as_table, new.as_table) for old, new in views]):
        if _layout(was) != _layout(now):
            yield was, now


def _layout(table: Table) -> list[object]:
    return [(each.slot, each.name, each.type) for each in table.columns]


def _suspects(changed: Set[RelationKey], catalog: Catalog) -> set[Hashable]:
    """The identities of the definitions that can have rows of these tables and views. Binding all would be slow."""
    names = {Name.of(key, Kind.TYPE) for key in changed}
    for routine in catalog.routines.values():
        if any(isinstance(each, tuple) and each[0] in changed for each in routine.types):
            if not routine.is_called and isinstance(routine.result, tuple):  # `names_in` does not find operators.
                return {each.identity for each in definitions(catalog)}
            names.add(called_as(routine))
    queries = [(Definition(view, None, view.query), view) for view in catalog.views_on(changed)]
    for table in catalog.tables_with("queries"):
        queries += [(Definition(table, policy, query.query), query) for policy, query in table.held_queries()]
    found = definitions_naming(names, catalog)
    found += [each for each, query in with_pauses(queries) if query.uses_any(changed) and _has_whole_row(each.text)]
    return {each.identity for each in found}


@lru_cache(KEPT_RELATIONS)
def _has_whole_row(query: str) -> bool:
    """Whether the query may use a table's row as one value, or give aliases to the row of a join."""
    tables, columns, harmless = set[str](), set[str](), set[int]()
    for node in with_pauses(ast.walk(parse_stored_query(query))):
        match node:
            case ast.FunctionCall(name, arguments, schema=None) if name in _TAKING_ANY_ROW:
                harmless.update(map(id, arguments))
            case ast.WholeRow() | ast.ColumnReference() if id(node) in harmless:
                pass
            case ast.WholeRow() | ast.Star() | ast.JoinedTables(alias=str()):
                return True
            case ast.NamedTable():
                tables.add(node.alias or node.table.name)
            case ast.ColumnReference(None, name):
                columns.add(name)
    return not tables.isdisjoint(columns)


def _by_identity(catalog: Catalog) -> defaultdict[Hashable, list[Definition]]:
    found = defaultdict[Hashable, list[Definition]](list)
    for each in definitions(catalog):
        found[each.identity].append(each)
    return found


def _edit(
    pairs: list[tuple[Definition, Definition]], changes: Changes, before: Catalog, context: ExecutionContext
) -> list[Definition]:
    """Store the `_same_text` of each definition, given before and after the changes. Returns those that have none."""
    after = context.unrecorded_catalog()
    found = [(old, new, _same_text(old, new, changes, before, after)) for old, new in with_pauses(pairs)]
    use_types(after)
    broken = [(old, new) for old, new, text in found if text is None]
    if not (texts := {(new.identity, new.text): text for _, new, text in found if text not in (None, new.text)}):
        return [new for _, new in broken]
    change_definitions(context.transaction, lambda each: texts.get((each.identity, each.text), each.text))
    return _edit(broken, changes, before, context)  # They may only have failed because of a view that is now edited.


def _same_text(old: Definition, new: Definition, changes: Changes, before: Catalog, after: Catalog) -> str | None:
    """A text that reads the same columns as before; None if none is found."""
    if (reads := _reads(old, old.text, before)) is None:
        return new.text
    if query_of(old) is None:  # A check or an index may follow a column to a new type.
        return new.text if meaning_of(new, after) else None
    for was, now in changes:
        text = without_stars(reads, was)
        expanded = reads if text == old.text else _reads(old, text, before)
        if expanded is None:
            continue
        only_adds = _layout(was) == _layout(now)[: len(was.columns)]
        unfit = None
        for text, expected in islice(possible_texts(expanded, was, now, changes), _MOST_TEXTS):
            if (edited := _reads(new, text, after)) and expected.is_same(edited, changes):
                return text
            if only_adds and not (unfit or edited or reads.notes.routines) and _has_unfit_rows(new, text, after):
                unfit = text
        if unfit:
            return unfit
    unedited = _reads(new, new.text, after)
    return new.text if unedited and reads.is_same(unedited, changes) else None


def _has_unfit_rows(definition: Definition, text: str, catalog: Catalog) -> bool:
    """Whether the text fails only for its types, as `coalesce(t, u)` does until `u` gets the new column too."""
    try:
        bind_view(replace(query_of(definition) or unreachable("it is a query"), query=text), catalog)
    except SqlError as error:
        return isinstance(error, (DatatypeMismatchError, UndefinedFunctionError)) and _has_whole_row(text)
    return False


def _reads(definition: Definition, text: str, catalog: Catalog) -> Reads | None:
    """What the definition reads if its query has this text; None if it cannot be bound."""
    if (query := query_of(definition)) is not None:
        definition = Definition(replace(query, query=text), None, text)
    meaning = meaning_of(definition, catalog)
    return None if meaning is None else Reads(text, *meaning)
