"""Reads the rows of a long VALUES without tokens, as far as they have only literals and parameters, with `::` casts."""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import cache, partial
from typing import Final

from msgspec.structs import replace

from mynode.base.limits import MAX_PARAMETERS, MAX_STATEMENT_TOKENS
from mynode.base.pausing import pause_if_due
from mynode.base.sql_errors import SqlError
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser.cursor import Cursor
from mynode.sql.syntax.parser.literals import integer_literal
from mynode.sql.syntax.parser.names import parse_type
from mynode.sql.syntax.tokens import END

_SPACE: Final = r"[ \t\n\r]*+"
_NEXT_ROW: Final = re.compile(rf"{_SPACE},{_SPACE}\(")
_TYPE: Final = r"[A-Za-z_][A-Za-z0-9_ ]{0,62}+(?:\([0-9, ]{1,9}\))?(?:\[])?"
_CELL: Final = re.compile(
    rf"{_SPACE}(\$[1-9][0-9]{{0,4}}|'(?:[^']++|'')*+'|-?[0-9]{{1,30}}(?:\.[0-9]{{1,30}})?(?:e[-+][0-9]{{1,3}})?"
    rf"|(?ai:null|true|false|default))((?:::{_TYPE}){{0,2}}){_SPACE}([,)])"
)
_LEAST_SHARE: Final = 8
"""`Cursor.skip_to` looks at the whole text again, so the rows must be at least such a part of it."""


def more_rows(cursor: Cursor, width: int, *, allow_default: bool) -> list[tuple[ast.Expression | ast.Default, ...]]:
    """Take the plain rows after a row of this width. The tree is the same as that from their tokens."""
    text, start = cursor.text, cursor.token.position - 1
    if cursor.is_stored or len(text) > MAX_STATEMENT_TOKENS:  # The tokenizer checks that limit.
        return []
    rows, end, type_named = [], start, cache(partial(_type_named, cursor))
    while found := _NEXT_ROW.match(text, end):
        row, at = [], found.end()
        while (found := _CELL.match(text, at)) and (cell := _cell(cursor, found, type_named, allow_default)):
            pause_if_due()
            row.append(cell)
            at = found.end()
            if found[3] == ")":
                break
        else:
            break
        if len(row) != width:
            break
        rows.append(tuple(row))
        end = at
    if (end - start) * _LEAST_SHARE < len(text):
        return []
    cursor.skip_to(end - 1)
    cursor.expect(")")
    return rows


def _cell(
    cursor: Cursor, found: re.Match[str], type_named: Callable[[str], ast.TypeName | None], allow_default: bool
) -> ast.Expression | ast.Default | None:
    """None if it is invalid or unusual."""
    (text, casts, _), position = found.groups(), found.start(1) + 1
    node: ast.Expression
    match text[0]:
        case "$":
            if not cursor.has_numbered_parameters or (number := int(text[1:])) > MAX_PARAMETERS:
                return None
            node = ast.Parameter(number, position)
        case "'":
            node = ast.StringLiteral(text[1:-1].replace("''", "'"), position)
        case "n" | "N":
            node = ast.NullLiteral(position)
        case "t" | "T" | "f" | "F":
            node = ast.BooleanLiteral(text[0] in "tT", position)
        case "d" | "D":
            return ast.Default(position) if allow_default and not casts else None
        case "-" if casts:  # They bind more tightly.
            return None
        case _:
            node = ast.DecimalLiteral(text, position) if "." in text or "e" in text else integer_literal(text, position)
    position += len(text)
    for name in casts[2:].split("::") if casts else ():
        if (type_ := type_named(name)) is None:
            return None
        node = ast.Cast(node, replace(type_, position=position + 2), position)
        position += 2 + len(name)
    return node


def _type_named(outer: Cursor, name: str) -> ast.TypeName | None:
    try:
        type_ = parse_type(cursor := Cursor(name, outer.query_parser, outer.expression_parser))
    except SqlError:
        return None
    return type_ if cursor.symbol == END else None
