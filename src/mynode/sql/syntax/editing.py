"""Edits SQL text that the catalog stores: replaces single names and literals, and keeps the rest as it was written."""

from __future__ import annotations

from collections.abc import Mapping

from mynode.base.sql_errors import SqlSyntaxError
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser import parse_stored_expression, parse_stored_query
from mynode.sql.syntax.tokens import STRING, tokenize


def parse_stored(text: str) -> ast.Expression | ast.Query:
    """The syntax tree of a stored expression or query."""
    try:
        return parse_stored_query(text)
    except SqlSyntaxError:
        return parse_stored_expression(text)


def edited(text: str, edits: Mapping[int, str]) -> str:
    """The text with the tokens at these positions replaced. A name is replaced together with its schema."""
    if not edits:
        return text
    tokens = list(tokenize(text))
    parts: list[str] = []
    copied = 0
    for ordinal, token in enumerate(tokens):
        if token.position in edits:
            is_qualified = ordinal > 1 and tokens[ordinal - 1].symbol == "."
            is_national = ordinal > 0 and token.symbol == STRING and tokens[ordinal - 1].text in ("N", "n")
            first = tokens[ordinal - 2] if is_qualified else tokens[ordinal - 1] if is_national else token
            parts += (text[copied : first.position - 1], edits[token.position])
            copied = token.position - 1 + len(token.text)
    return "".join((*parts, text[copied:]))
