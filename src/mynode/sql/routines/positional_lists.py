"""Edits the lists in a stored query that stand for a table's columns by position, as PostgreSQL prints them.

    t gets a column z       ROW(1, 2)::t                    ROW(1, 2, NULL)::t
    t gets a column z       f() NATURAL JOIN u              f() AS f (a, b, z_1) NATURAL JOIN u
    t.a is renamed          f() JOIN u USING (a)            f() AS f (a, b) JOIN u USING (a)
    t.a is dropped          f() AS f (x, y)                 f() AS f (y)

Aliases also rename the entries of a whole row, as in `to_json(f)`. So they are the last resort.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import count
from typing import TypeAlias

from mynode.base.pausing import with_pauses
from mynode.relation.schema import Table
from mynode.sql.plan.expressions import AggregateCall, ColumnValue, PlanColumn
from mynode.sql.routines.column_reads import Changes, Reads
from mynode.sql.routines.query_edits import cursor_at, following, replaced, subsets
from mynode.sql.syntax import ast
from mynode.sql.syntax.editing import parse_stored
from mynode.sql.syntax.keywords import quoted
from mynode.sql.syntax.parser.expressions import parse_expression
from mynode.sql.syntax.parser.sources import parse_table_or_parenthesis

_Item: TypeAlias = ast.FunctionTable | ast.JoinedTables
_List: TypeAlias = ast.RowValue | _Item
_Ordinals: TypeAlias = dict[PlanColumn, int]
"""The columns that come from one row value, with their ordinals in it."""


def possible_texts(reads: Reads, old: Table, new: Table, changes: Changes) -> Iterator[tuple[str, Reads]]:
    """Texts for the changed table, the least edited first, each with what it must read. The caller must check that.

    Only a cast says which table a list belongs to, so the other lists are tried in all combinations. So are the rows
    that share an alias list.
    """
    slots = {column.slot for column in new.columns}
    dropped = [at for at, column in enumerate(old.columns) if column.slot not in slots]
    added = [column.name for column in new.columns[len(old.columns) - len(dropped) :]]
    casts = {id(row): node.type for node in reads.nodes if isinstance(node, ast.Cast) for row in _rows(node.operand)}
    tables = {(schema, table.name) for table, _ in changes for schema in (None, table.schema)}
    certain, possible = list[_List](), list[tuple[_List, _Ordinals]]()
    for node in with_pauses(reads.nodes):
        if isinstance(node, _Item):
            possible += [(node, row) for row in _rows_like(old, node, reads)]
        elif isinstance(node, ast.RowValue) and (dropped or added) and _can_follow(node, reads, old, dropped):
            if (name := casts.get(id(node))) is None:
                possible.append((node, {}))
            elif (name.schema, name.identifier) in tables:
                certain.append(node)
    for chosen in subsets(possible):
        lists = sorted((*certain, *{id(node): node for node, _ in chosen}.values()), key=_start, reverse=True)
        lost = [row.entries[at] for row in lists if isinstance(row, ast.RowValue) for at in dropped]
        rest = Reads(reads.text, reads.nodes[0], reads.notes, lost, lists)
        for renamed in following(rest, old, new):
            text, starts = renamed, _starts(reads, renamed) if lists else {}
            for each in with_pauses(lists):
                if isinstance(each, ast.RowValue):
                    text = _with_entries(text, starts[id(each)], dropped, added)
                else:
                    rows = [row for node, row in chosen if node is each]
                    names = list(_aliases(_columns(each, reads), rows, dropped, added, text))
                    text = _with_aliases(text, starts[id(each)], each, names)
            yield text, rest


def _start(node: _List) -> int:
    """The position from which the list is parsed to edit it."""
    return node.position if isinstance(node, ast.RowValue) or not node.columns else node.columns[0].position


def _starts(reads: Reads, text: str) -> dict[int, int]:
    """The `_start` of each list, by its `id()`, in a text that differs only in names."""
    trees = (reads.nodes, ast.walk(parse_stored(text)))
    was, now = ([node for node in with_pauses(nodes) if isinstance(node, _List)] for nodes in trees)
    return dict(zip(map(id, was), map(_start, now), strict=True))


# --- rows -------------------------------------------------------------------------------------------------------------


def _rows(node: ast.Expression) -> list[ast.Expression]:
    return [row for each in node.elements for row in _rows(each)] if isinstance(node, ast.ArrayValue) else [node]


def _can_follow(row: ast.RowValue, reads: Reads, table: Table, dropped: Sequence[int]) -> bool:
    """Whether the row is converted to columns like the table's, and can do without the dropped entries."""
    if not reads.is_cast(row, table) or (dropped and len(row.entries) != len(table.columns)):
        return False
    # An aggregate or a set-returning function decides how many rows the query has.
    calls = (node for at in dropped for node in ast.walk(row.entries[at]) if isinstance(node, ast.FunctionCall))
    return not any(isinstance(reads.notes.bound(call), (AggregateCall, ColumnValue)) for call in calls)


def _with_entries(text: str, position: int, dropped: Sequence[int], added: Sequence[str]) -> str:
    cursor, entries = cursor_at(text, position), list[str]()
    if cursor.symbol != "(":
        cursor.advance()
    while cursor.advance().symbol != ")":
        start = cursor.token.position
        parse_expression(cursor)
        entries.append(cursor.text_since(start))
    entries = [entry for at, entry in enumerate(entries) if at not in dropped] + ["NULL"] * len(added)
    return replaced(text, position, cursor.text_since(position), f"ROW({', '.join(entries)})")


# --- aliases ----------------------------------------------------------------------------------------------------------


def _columns(item: _Item, reads: Reads) -> Sequence[PlanColumn]:
    source = reads.notes.source(item)
    return () if source is None or (isinstance(item, ast.JoinedTables) and not item.columns) else source.columns


def _rows_like(table: Table, item: _Item, reads: Reads) -> list[_Ordinals]:
    """The rows that the item takes apart and that can come from the table."""
    rows: dict[object, _Ordinals] = {}
    for column in _columns(item, reads):
        if (entry := reads.notes.entries.get(column)) and len(entry[0].fields) == len(table.columns):
            rows.setdefault(reads.source_of(column), {})[column] = entry[1]
    return list(rows.values())


def _aliases(
    columns: Sequence[PlanColumn], rows: Sequence[_Ordinals], dropped: Sequence[int], added: Sequence[str], text: str
) -> Iterator[str]:
    """The old names of the columns that remain, and unused names for the new columns of these rows."""
    lost = {column for row in rows for column, at in row.items() if at in dropped}
    last, taken = {next(reversed(row)) for row in rows}, text.lower()
    for column in columns:
        if column not in lost:
            yield column.name
        for new in added if column in last else ():
            alias = next(each for number in count(1) if (each := f"{new}_{number}").lower() not in taken)
            taken += f" {alias.lower()}"
            yield alias


def _with_aliases(text: str, position: int, item: _Item, names: Sequence[str]) -> str:
    cursor, aliases = cursor_at(text, position), ", ".join(map(quoted, names))
    if isinstance(item, ast.FunctionTable) and not item.columns:
        parse_table_or_parenthesis(cursor)
        alias = "" if item.alias else f" AS {quoted(item.calls[0].name)}"
        aliases = f"{cursor.text_since(position)}{alias} ({aliases})"
    else:
        while cursor.symbol != ")":
            cursor.advance()
    return replaced(text, position, cursor.text_since(position), aliases)
