"""CREATE SCHEMA, ALTER SCHEMA and DROP SCHEMA."""

from __future__ import annotations

from mynode.sql.syntax import ast
from mynode.sql.syntax.parser.cursor import Cursor
from mynode.sql.syntax.parser.names import parse_cascade
from mynode.sql.syntax.parser.refused import AboutRoutines
from mynode.sql.syntax.parser.roles import at_owner, parse_owner, parse_role


def parse_create_schema(cursor: Cursor, position: int) -> ast.CreateSchema:
    """`SCHEMA [IF NOT EXISTS] {name [AUTHORIZATION role] | AUTHORIZATION role}` after CREATE.

    Without a name, the schema is named after the role.
    """
    cursor.advance()
    if_not_exists = cursor.accept_words("IF", "NOT", "EXISTS")
    name = None if cursor.symbol == "AUTHORIZATION" else _parse_name(cursor)
    owner = parse_role(cursor) if cursor.accept("AUTHORIZATION") else None
    if cursor.symbol in ("CREATE", "GRANT"):
        raise AboutRoutines
    return ast.CreateSchema(name or owner or _parse_name(cursor), if_not_exists, owner, position)


def parse_alter_schema(cursor: Cursor, position: int) -> ast.RenameSchema | ast.ChangeOwner:
    """`SCHEMA name {RENAME TO new_name | OWNER TO role}` after ALTER."""
    cursor.advance()
    name = _parse_name(cursor)
    if at_owner(cursor):
        return parse_owner(cursor, "SCHEMA", ast.TableName(None, name.name, name.position), position)
    cursor.expect("RENAME")
    cursor.expect("TO")
    return ast.RenameSchema(name, _parse_name(cursor), position)


def parse_drop_schema(cursor: Cursor, position: int) -> ast.DropSchema:
    """`SCHEMA [IF EXISTS] name, ... [CASCADE | RESTRICT]` after DROP."""
    cursor.advance()
    if_exists = cursor.accept_words("IF", "EXISTS")
    names = [_parse_name(cursor)]
    while cursor.accept(","):
        names.append(_parse_name(cursor))
    return ast.DropSchema(tuple(names), if_exists, parse_cascade(cursor), position)


def _parse_name(cursor: Cursor) -> ast.Identifier:
    token = cursor.name("a schema name")
    return ast.Identifier(token.value, token.position)
