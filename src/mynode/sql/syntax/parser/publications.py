"""CREATE and ALTER PUBLICATION."""

from __future__ import annotations

from typing import Any, Final

from mynode.base.identifiers import split_identifiers
from mynode.base.sql_errors import SqlError, SqlSyntaxError
from mynode.relation.publications import ACTIONS
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser.cursor import Cursor
from mynode.sql.syntax.parser.indexes import parse_stored_expression
from mynode.sql.syntax.parser.names import parse_columns, parse_relation
from mynode.sql.syntax.tokens import END, STRING
from mynode.values.text import parse_text
from mynode.values.types import BOOLEAN

_GENERATED: Final = {"none": False, "stored": True}


def parse_create_publication(cursor: Cursor, name: ast.ObjectName) -> ast.PublicationStatement:
    """`[FOR {ALL TABLES | members}] [WITH (options)]` after CREATE PUBLICATION and the name."""
    members, fields = tuple[ast.PublicationMember, ...](), dict[str, Any]()
    if cursor.accept("FOR"):
        if cursor.accept("ALL"):
            cursor.expect_word("TABLES")
            fields["has_all_tables"] = True
        else:
            members = _members(cursor)
    fields |= _options(cursor) if cursor.accept("WITH") else {}
    return ast.PublicationStatement("CREATE PUBLICATION", name, fields, "ADD", members)


def parse_alter_publication(cursor: Cursor, name: ast.ObjectName) -> ast.PublicationStatement:
    """`{ADD | SET | DROP} members` or `SET (options)` after ALTER PUBLICATION and the name."""
    action = cursor.expect_word("ADD", "SET", "DROP")
    if action == "SET" and cursor.symbol == "(":
        return ast.PublicationStatement("ALTER PUBLICATION", name, _options(cursor))
    return ast.PublicationStatement("ALTER PUBLICATION", name, {}, action, _members(cursor))


def _members(cursor: Cursor) -> tuple[ast.PublicationMember, ...]:
    """An item without TABLE or TABLES IN SCHEMA is of the same kind as the one before."""
    members: list[ast.PublicationMember] = []
    are_schemas = False
    while not members or cursor.accept(","):
        if cursor.token.text.upper() == "TABLES" and cursor.following.symbol == "IN":
            for word in ("TABLES", "IN", "SCHEMA"):
                cursor.expect_word(word)
            are_schemas = True
        elif cursor.symbol == "TABLE" or not members:
            cursor.expect("TABLE")
            are_schemas = False
        members.append(_schema(cursor) if are_schemas else _table(cursor))
    return tuple(members)


def _schema(cursor: Cursor) -> ast.SchemaMember:
    token = cursor.word("a schema name")
    return ast.SchemaMember(None if token.text.upper() == "CURRENT_SCHEMA" else token.value)


def _table(cursor: Cursor) -> ast.TableMember:
    name = parse_relation(cursor)
    columns, condition = parse_columns(cursor) if cursor.symbol == "(" else (), None
    if cursor.accept("WHERE"):
        cursor.expect("(")
        condition = parse_stored_expression(cursor)
        cursor.expect(")")
    return ast.TableMember(name, columns, condition)


def _options(cursor: Cursor) -> dict[str, Any]:
    fields: dict[str, Any] = {}
    cursor.expect("(")
    while not fields or cursor.accept(","):
        name = cursor.word("an option")
        if cursor.accept("=") and cursor.symbol in (",", ")", END):
            raise cursor.error(STRING)
        field, value = _option(name.value, None if cursor.symbol in (",", ")", END) else cursor.advance().value)
        if field in fields:
            raise SqlSyntaxError("conflicting or redundant options", position=name.position)
        fields[field] = value
    cursor.expect(")")
    return fields


def _option(name: str, text: str | None) -> tuple[str, object]:
    if name == "publish_via_partition_root":
        try:
            return "via_root", text is None or parse_text(text, BOOLEAN)
        except SqlError:
            raise SqlSyntaxError(f"{name} requires a Boolean value") from None
    if name not in ("publish", "publish_generated_columns"):
        raise SqlSyntaxError(f'unrecognized publication parameter: "{name}"')
    if text is None:
        raise SqlSyntaxError(f"{name} requires a parameter")
    if name == "publish_generated_columns":
        if text.lower() not in _GENERATED:
            raise SqlSyntaxError(
                f'invalid value for publication parameter "{name}": "{text}"',
                detail='Valid values are "none" and "stored".',
            )
        return "has_generated", _GENERATED[text.lower()]
    if (words := split_identifiers(text, ",")) is None:
        raise SqlSyntaxError('invalid list syntax in parameter "publish"')
    if unknown := [word for word in words if word not in ACTIONS]:
        raise SqlSyntaxError(f'unrecognized value for publication option "publish": "{unknown[0]}"')
    return "actions", tuple(action for action in ACTIONS if action in words)
