"""CREATE DATABASE and DROP DATABASE."""

from __future__ import annotations

from typing import Final

from mynode.base.sql_errors import SqlSyntaxError
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser.cursor import Cursor
from mynode.sql.syntax.tokens import END

_EMPTY_TEMPLATES: Final = frozenset(("template0", "template1", "default"))
_ENCODINGS: Final = frozenset(("utf8", "utf-8", "unicode", "default"))
_OF_NO_EFFECT: Final = frozenset(
    (
        *("owner", "strategy", "lc_collate", "lc_ctype", "icu_locale", "locale", "locale_provider"),
        *("collation_version", "tablespace", "allow_connections", "connection", "is_template", "oid"),
    )
)
"""Options of PostgreSQL that have no effect here: text is always UTF-8 and sorted by code points."""


def parse_create_database(cursor: Cursor, position: int) -> ast.CreateDatabase:
    """`DATABASE name [[WITH] option [=] value ...]` after CREATE."""
    cursor.advance()
    name = cursor.name("a database name").value
    cursor.accept("WITH")
    while cursor.symbol not in (";", END):
        option = cursor.advance()
        if option.value == "connection":
            cursor.advance()  # LIMIT
        cursor.accept("=")
        sign = cursor.accept("-")
        value = cursor.advance()
        if option.value == "template" and value.value.lower() not in _EMPTY_TEMPLATES:
            raise cursor.unsupported("copying another database is")
        if option.value == "encoding" and value.value.lower() not in _ENCODINGS:
            raise cursor.unsupported("an encoding other than UTF8 is")
        if option.value not in _OF_NO_EFFECT | {"template", "encoding"} or (sign and option.value != "connection"):
            raise SqlSyntaxError(f'option "{option.value}" not recognized', position=option.position)
    return ast.CreateDatabase(name, position)


def parse_drop_database(cursor: Cursor, position: int) -> ast.DropDatabase:
    """`DATABASE [IF EXISTS] name [[WITH] (FORCE)]` after DROP. Connections never prevent it, even without FORCE."""
    cursor.advance()
    if_exists = cursor.accept_words("IF", "EXISTS")
    name = cursor.name("a database name").value
    cursor.accept("WITH")
    if cursor.accept("("):
        if cursor.token.value != "force":
            raise cursor.error("FORCE")
        cursor.advance()
        cursor.expect(")")
    return ast.DropDatabase(name, if_exists, position)
