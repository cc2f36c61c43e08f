"""Literals and parameters."""

from __future__ import annotations

from typing import Final

from mynode.sql.syntax import ast
from mynode.sql.syntax.parser.cursor import Cursor

_MAX_BIGINT: Final = 2**63 - 1
_BIGINT_DIGITS: Final = len(str(_MAX_BIGINT))


def parse_integer(cursor: Cursor) -> ast.Expression:
    """An integer, such as `42` or `0x2A`."""
    token = cursor.advance()
    return integer_literal(token.value, token.position)


def integer_literal(text: str, position: int) -> ast.IntegerLiteral | ast.DecimalLiteral:
    """The literal for digits with or without a minus: an integer if it has at most 64 bits, else a decimal."""
    digits = text.lstrip("-0")
    if len(digits) <= _BIGINT_DIGITS:
        value = int(digits or "0") if text[0] != "-" else -int(digits or "0")
        if -_MAX_BIGINT - 1 <= value <= _MAX_BIGINT:
            return ast.IntegerLiteral(value, position)
    return ast.DecimalLiteral(text, position)


def parse_decimal(cursor: Cursor) -> ast.Expression:
    """A number with a point or an exponent, such as `1.5` or `1e3`."""
    token = cursor.advance()
    return ast.DecimalLiteral(token.value, token.position)


def parse_string(cursor: Cursor) -> ast.Expression:
    """A string in any notation, such as `'text'`, `E'text'` or `$$text$$`."""
    token = cursor.advance()
    return ast.StringLiteral(token.value, token.position)


def parse_bytes(cursor: Cursor) -> ast.Expression:
    """`X'1F'`: a bit string, or bytes in an older text."""
    token = cursor.advance()
    if cursor.is_stored:
        return ast.BytesLiteral(bytes.fromhex(token.value), token.position)
    text = ast.StringLiteral(f"x{token.value}", token.position)
    return ast.Cast(text, ast.TypeName('"bit"', (), token.position, is_built_in=True), token.position)


def parse_bits(cursor: Cursor) -> ast.Expression:
    """A bit string, such as `B'101'`."""
    token = cursor.advance()
    text = ast.StringLiteral(token.value, token.position)
    return ast.Cast(text, ast.TypeName('"bit"', (), token.position, is_built_in=True), token.position)


def parse_null(cursor: Cursor) -> ast.Expression:
    """`NULL`."""
    return ast.NullLiteral(cursor.advance().position)


def parse_boolean(cursor: Cursor) -> ast.Expression:
    """`TRUE | FALSE`."""
    token = cursor.advance()
    return ast.BooleanLiteral(token.symbol == "TRUE", token.position)


def parse_parameter(cursor: Cursor) -> ast.Expression:
    """`?` or `$1`, or a field of one: `$1.name`."""
    position = cursor.token.position
    parameter = ast.Parameter(cursor.parameter(), position)
    if cursor.accept("."):
        return ast.Field(parameter, None if cursor.accept("*") else cursor.word("a column name").value, position)
    return parameter
