"""CREATE DATABASE and DROP DATABASE."""

from __future__ import annotations

from typing import Final

from mynode.base.sql_errors import SqlSyntaxError
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser.cursor import Cursor
from mynode.sql.syntax.tokens import END

_ONLY: Final = {
    "template": (("template0", "template1"), "copying another database is"),
    "encoding": (("utf8", "utf-8", "unicode"), "an encoding other than UTF8 is"),
    "allow_connections": (("true", "on", "1"), "ALLOW_CONNECTIONS false is"),
    "connection": (("-1",), "CONNECTION LIMIT is"),
    "is_template": (("false", "off", "0"), "IS_TEMPLATE is"),
    "tablespace": (("pg_default",), "tablespaces are"),
}
"""For each of these options, the values that MyNode supports, and what the others would mean."""
_COLLATIONS: Final = ("lc_collate", "locale", "icu_locale")
_OF_NO_EFFECT: Final = ("strategy", "lc_ctype", "locale_provider", "collation_version", "oid")


def parse_create_database(cursor: Cursor, position: int) -> ast.CreateDatabase:
    """`DATABASE name [[WITH] option [=] value ...]` after CREATE."""
    cursor.advance()
    name = cursor.name("a database name").value
    cursor.accept("WITH")
    owner = collation = None
    while cursor.symbol not in (";", END):
        option = cursor.advance()
        if option.value not in ("owner", *_ONLY, *_COLLATIONS, *_OF_NO_EFFECT):
            raise SqlSyntaxError(f'option "{option.value}" not recognized', position=option.position)
        if option.value == "connection":
            cursor.expect("LIMIT")
        cursor.accept("=")
        if cursor.accept("DEFAULT"):
            continue
        sign = "-" * cursor.accept("-")
        if cursor.symbol in (";", END):
            raise cursor.error("a value")
        if option.value in _ONLY and sign + cursor.token.value.lower() not in _ONLY[option.value][0]:
            raise cursor.unsupported(_ONLY[option.value][1])
        value = cursor.advance()
        if option.value == "owner":
            owner = ast.Identifier(value.value, value.position)
        elif option.value in _COLLATIONS and value.value.partition(".")[0] not in ("C", "POSIX"):
            collation = value.value
    return ast.CreateDatabase(name, position, owner, collation)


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
