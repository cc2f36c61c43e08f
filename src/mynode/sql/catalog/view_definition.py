"""The query of a view, with the current names of tables and columns.

The view's text is the original one. If a table or its columns were renamed since then, the text gets `FROM new_name AS
old_name (old_column, …)`. So all other parts of it stay correct.
"""

from __future__ import annotations

from mynode.relation.catalog import Catalog
from mynode.relation.names import SearchPath, relation_key, schema_of
from mynode.relation.schema import View, ViewUse
from mynode.sql.binding.names import shown, use_of
from mynode.sql.syntax import ast
from mynode.sql.syntax.keywords import quoted
from mynode.sql.syntax.parser import parse_stored_query
from mynode.sql.syntax.references import named_tables
from mynode.sql.syntax.tokens import tokenize


def view_definition(view: View, catalog: Catalog, path: SearchPath | None = None) -> str:
    """SQL text for the view's query. Tables that are not on the search path have their schemas, as in `shown`."""
    text = view.query
    bound = {use.written: use for use in view.uses}
    changed = [
        (reference, renamed)
        for reference, _ in named_tables(parse_stored_query(text))
        if (use := use_of(bound, reference.table)) and (renamed := _renamed(reference, use, catalog, path)) is not None
    ]
    for reference, renamed in sorted(changed, key=lambda pair: pair[0].position, reverse=True):
        start = reference.position - 1
        text = text[:start] + renamed + text[_end(text, reference) :]
    return text


def _renamed(reference: ast.NamedTable, use: ViewUse, catalog: Catalog, path: SearchPath | None) -> str | None:
    """The text for a table in FROM; None if the original text is still correct."""
    table, now = catalog.tables.get(use.table), shown(use.table, path)
    is_same = relation_key(reference.table.schema or schema_of(use.table), reference.table.name) == use.table
    is_same = is_same and (reference.table.schema is not None or now == quoted(reference.table.name))
    names = [identifier.name for identifier in reference.columns]
    names += [written for written, _ in use.columns[len(names) :]]
    if table is None:
        if is_same:
            return None
        names_now = names
    else:
        by_slot = {column.slot: column.name for column in table.columns}
        there = [slot in by_slot for _, slot in use.columns]
        names = [name for name, is_there in zip(names, there, strict=True) if is_there]
        names_now = [by_slot[slot] for _, slot in use.columns if slot in by_slot]
        is_shifted = not all(there[: len(reference.columns)])
        if is_same and not is_shifted and (names == names_now or reference.columns):
            return None
    called = quoted(reference.alias or reference.table.name)
    columns = f" ({', '.join(map(quoted, names))})" if reference.columns or names != names_now else ""
    return f"{now} AS {called}{columns}"


def _end(text: str, reference: ast.NamedTable) -> int:
    """The offset after `[schema.]table [[AS] alias [(columns)]]`."""
    tokens = [token for token in tokenize(text) if token.position >= reference.position]
    last = 0 if reference.table.schema is None else 2
    if reference.alias is not None:
        last += 2 if tokens[last + 1].symbol == "AS" else 1
    if reference.columns:
        last += 2 * len(reference.columns) + 1
    return tokens[last].position - 1 + len(tokens[last].text)
