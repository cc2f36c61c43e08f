"""Edits a stored query so that it keeps its columns when a name or a row type changes.

    mood is renamed to feeling      SELECT 'sad'::mood      SELECT 'sad'::feeling AS mood
    t gets a column                 SELECT (f()).*          SELECT (f()).a, (f()).b
    t.a is renamed to z             SELECT a FROM f()       SELECT f.z AS a FROM f()

The edits are made at the change, not at CREATE VIEW, so they also reach the views that older versions stored.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import chain, combinations, islice
from typing import Final

from mynode.base.pausing import with_pauses
from mynode.relation.schema import Table
from mynode.sql.binding.column_names import implied_name
from mynode.sql.plan.expressions import ColumnValue, OuterValue
from mynode.sql.routines.column_reads import Reads
from mynode.sql.syntax import ast
from mynode.sql.syntax.editing import parse_stored
from mynode.sql.syntax.keywords import quoted
from mynode.sql.syntax.parser.cursor import Cursor
from mynode.sql.syntax.parser.expressions import parse_expression
from mynode.sql.syntax.parser.queries import parse_query

_MOST_SUBSETS: Final = 64
"""Enough for every set of six rows."""


def with_column_names(text: str, original: str) -> str:
    """The text with an alias for each column that had another name in the original. The two differ only in names."""
    for item, old in with_pauses(zip(_items(parse_stored(text)), _items(parse_stored(original)), strict=True)):
        if item.alias is None and (name := implied_name(old.expression)) != implied_name(item.expression):
            written = _expression_at(text, item.position)
            text = replaced(text, item.position, written, f"{written} AS {quoted(name)}")
    return text


def without_stars(reads: Reads, table: Table) -> str:
    """The text with `row.a, row.b` in place of each `row.*` that could change with the table."""
    stars: dict[int, list[str]] = {}
    rows = (node for node in reads.nodes if isinstance(node, ast.RowValue) and reads.is_cast(node, table))
    cast = {id(entry) for row in rows for entry in row.entries}
    for node in with_pauses(reads.nodes):
        match node:
            case ast.SelectExpression(ast.Field(name=None) as field, None):
                entries = reads.named_by(field)
            case ast.WholeRow() | ast.Star():
                entries = reads.named_by(node)
            case _:
                continue
        if any(id(node) in cast or read.fits(table) for _, read in entries) and len(dict(entries)) == len(entries):
            stars[node.position] = [name for name, _ in entries]
    text = reads.text
    for position, names in with_pauses(sorted(stars.items(), reverse=True)):
        written = _expression_at(text, position)
        row, _, rest = written.rpartition("*")
        text = replaced(text, position, written, ", ".join(row + quoted(name) + rest for name in names))
    # In `ROW((f.*))`, the list would become a row of its own.
    return text if stars and _count_rows(text) == _count_rows(reads.text) else reads.text


def _count_rows(text: str) -> int:
    return sum(isinstance(node, ast.RowValue) for node in with_pauses(ast.walk(parse_stored(text))))


def following(reads: Reads, old: Table, new: Table) -> Iterator[str]:
    """Possible texts for the changed table. A column that a new name could hide gets the name of its source.

    A row with the same column names can be from another table. So each text renames the columns of a different set of
    rows, and the caller must check it.
    """
    edits = sorted(dict(_references(reads, old, new)).items(), reverse=True)
    rows = [row for _, (row, _, _) in edits]
    numbers = sorted({rows.index(row) for row in with_pauses(rows) if row is not None})
    for skipped in subsets(numbers):
        text = reads.text
        for position, (row, was, now) in with_pauses(edits):
            if rows.index(row) not in skipped:
                text = replaced(text, position, was, now)
        yield text if text == reads.text else with_column_names(text, reads.text)


def subsets[T](items: Sequence[T]) -> Iterator[Sequence[T]]:
    """The smallest subsets, and then the whole set."""
    yield from islice(chain.from_iterable(combinations(items, size) for size in range(len(items))), _MOST_SUBSETS)
    yield items


def _references(reads: Reads, old: Table, new: Table) -> Iterator[tuple[int, tuple[object, str, str]]]:
    """The positions of the names that must change, with their row if they are renamed, and their old and new texts."""
    names = {column.slot: column.name for column in old.columns}
    fresh = {column.name for column in new.columns if names.get(column.slot) != column.name}
    renamed = {names[each.slot]: each.name for each in new.columns if each.slot in names}
    for node in with_pauses(reads.nodes):
        for name, read in reads.named_by(node):
            now = renamed.get(name, name) if read.slot_in(old) is not None and not read.has_alias else name
            match node:
                case ast.Field(_, str(), _, at) if now != name:
                    yield at, (reads.notes.row(node), cursor_at(reads.text, at).token.text, quoted(now))
                case ast.ColumnReference(table, _, at) if now != name or (table is None and name in fresh):
                    value = reads.notes.bound(node)
                    if isinstance(value, (ColumnValue, OuterValue)) and value.column.source:
                        row = None if now == name else read.source
                        yield at, (row, _name_at(reads.text, at), f"{quoted(value.column.source)}.{quoted(now)}")


def _items(tree: object) -> list[ast.SelectExpression]:
    """The items of all select lists, last first, so that an edit does not move those that remain."""
    items = {node.position: node for node in with_pauses(ast.walk(tree)) if isinstance(node, ast.SelectExpression)}
    return [items[position] for position in sorted(items, reverse=True)]


def cursor_at(text: str, position: int) -> Cursor:
    """A cursor whose next token is at this position."""
    cursor = Cursor(text, parse_query, parse_expression)
    cursor.skip_to(position - 1)
    return cursor


def _expression_at(text: str, position: int) -> str:
    parse_expression(cursor := cursor_at(text, position))
    return cursor.text_since(position)


def _name_at(text: str, position: int) -> str:
    cursor = cursor_at(text, position)
    cursor.advance()
    while cursor.accept("."):
        cursor.advance()
    return cursor.text_since(position)


def replaced(text: str, position: int, old: str, new: str) -> str:
    """The text with `new` in place of `old`. Spaces keep words apart, as in `SELECT"a"FROM`."""
    before, after = text[: position - 1], text[position - 1 + len(old) :]
    return before + " " * before[-1:].isalnum() + new + " " * after[:1].isalpha() + after
