"""Renames columns and tables in expressions that the schema stores as text."""

from __future__ import annotations

from collections.abc import Callable

from mynode.relation.schema import Table
from mynode.sql.syntax import ast
from mynode.sql.syntax.editing import edited
from mynode.sql.syntax.keywords import quoted
from mynode.sql.syntax.parser import parse_stored_expression
from mynode.sql.syntax.tokens import tokenize


def rename_column(expression: str, old: str, new: str) -> str:
    """The stored expression with a column renamed."""
    return _rewritten(expression, lambda reference: new if reference.column == old else None, starts_at_table=False)


def rename_table(expression: str, table: Table, new: str) -> str:
    """The stored expression with the table's new name where it means the whole row."""
    edits: dict[int, str] = {}
    for node in ast.walk(parse_stored_expression(expression)):
        match node:
            case ast.WholeRow():
                edits[node.position] = quoted(new)
            case ast.ColumnReference(None, table.name) if table.ordinal_of(table.name) is None:
                edits[node.position] = quoted(new) if table.ordinal_of(new) is None else f"{quoted(new)}.*"
    return edited(expression, edits)


def without_table(expression: str) -> str:
    """The expression with `column` instead of `table.column`, so that the table can be renamed."""
    return _rewritten(expression, lambda reference: reference.column, starts_at_table=True)


def _rewritten(text: str, name: Callable[[ast.ColumnReference], str | None], *, starts_at_table: bool) -> str:
    """The expression with its column names replaced.

    Args:
        name: the new name for a reference; None keeps it as it is.
        starts_at_table: whether the new name also replaces the name of the table.
    """
    tokens = list(tokenize(text))
    at = {token.position: ordinal for ordinal, token in enumerate(tokens)}
    replacements: list[tuple[int, int, str]] = []
    for reference in ast.walk(parse_stored_expression(text)):
        if isinstance(reference, ast.ColumnReference) and (new := name(reference)) is not None:
            first = last = at[reference.position]
            while tokens[last + 1].symbol == ".":
                last += 2
            token = tokens[last]
            start = tokens[first].position - 1 if starts_at_table else token.position - 1
            replacements.append((start, token.position - 1 + len(token.text), quoted(new)))
    for start, end, new in sorted(replacements, reverse=True):
        text = text[:start] + new + text[end:]
    return text
