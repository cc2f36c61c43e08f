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
}
"""For each of these options, the values that MyNode supports, and what the others would mean."""
_IGNORED: Final = {
    "allow_connections": (("true", "on", "1"), "ALLOW_CONNECTIONS has no effect: revoke CONNECT instead"),
    "connection": (("-1",), "CONNECTION LIMIT has no effect: only each node has a limit"),
    "is_template": (("false", "off", "0"), "IS_TEMPLATE has no effect: databases cannot be copied"),
    "tablespace": (("pg_default",), "TABLESPACE has no effect: all databases share the data directory"),
}
"""For each of these options, the values that are obeyed, and the warning for the others."""
_COLLATIONS: Final = ("lc_collate", "locale", "icu_locale")
_OF_NO_EFFECT: Final = ("strategy", "lc_ctype", "locale_provider", "collation_version", "oid")


def parse_create_database(cursor: Cursor, position: int) -> ast.CreateDatabase:
    """`DATABASE name [[WITH] option [=] value ...]` after CREATE."""
    cursor.advance()
    name = cursor.name("a database name").value
    cursor.accept("WITH")
    owner = None
    warnings: dict[str, None] = {}
    while cursor.symbol not in (";", END):
        option = cursor.advance()
        if option.value not in ("owner", *_ONLY, *_IGNORED, *_COLLATIONS, *_OF_NO_EFFECT):
            raise SqlSyntaxError(f'option "{option.value}" not recognized', position=option.position)
        if option.value == "connection":
            cursor.expect("LIMIT")
        cursor.accept("=")
        if cursor.accept("DEFAULT"):
            continue
        sign = "-" * cursor.accept("-")
        if cursor.symbol in (";", END):
            raise cursor.error("a value")
        given = sign + cursor.token.value.lower()
        if option.value in _ONLY and given not in _ONLY[option.value][0]:
            raise cursor.unsupported(_ONLY[option.value][1])
        value = cursor.advance()
        if option.value == "owner":
            owner = ast.Identifier(value.value, value.position)
        elif option.value in _COLLATIONS and value.value.partition(".")[0] not in ("C", "POSIX"):
            warnings[f'the locale "{value.value}" has no effect: texts sort by code points'] = None
        elif option.value in _IGNORED and given not in _IGNORED[option.value][0]:
            warnings[_IGNORED[option.value][1]] = None
    return ast.CreateDatabase(name, position, owner, tuple(warnings))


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
