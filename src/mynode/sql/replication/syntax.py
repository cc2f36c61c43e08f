"""Parses CREATE, ALTER, DROP and COMMENT ON PUBLICATION."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from mynode.base.frozen import Frozen
from mynode.base.sql_errors import SqlError, SqlSyntaxError
from mynode.relation.publications import ACTIONS
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser.cursor import Cursor
from mynode.sql.syntax.parser.expressions import parse_expression
from mynode.sql.syntax.parser.indexes import parse_stored_expression
from mynode.sql.syntax.parser.names import parse_cascade, parse_columns, parse_relation
from mynode.sql.syntax.parser.queries import parse_query
from mynode.sql.syntax.parser.roles import parse_role
from mynode.sql.syntax.tokens import END, STRING
from mynode.values.text import parse_text
from mynode.values.types import BOOLEAN

_GENERATED: Final = {"none": False, "stored": True}


class TableMember(Frozen):
    """`[ONLY] table [(columns)] [WHERE (condition)]`."""

    name: ast.TableName
    columns: tuple[ast.Identifier, ...] = ()
    condition: ast.StoredExpression | None = None


class SchemaMember(Frozen):
    """A schema after `TABLES IN SCHEMA`; None for CURRENT_SCHEMA."""

    name: str | None


type Member = TableMember | SchemaMember


class Change(Frozen):
    """CREATE, ALTER or COMMENT ON.

    Attributes:
        fields: the new values of fields of `Publication`. The owner is an `ast.Identifier`.
        action: what happens to the members: ADD, SET or DROP.
    """

    tag: str
    name: str
    fields: Mapping[str, Any] = {}
    action: str = "ADD"
    members: tuple[Member, ...] = ()


class Drop(Frozen):
    """`DROP PUBLICATION [IF EXISTS] name, … [CASCADE | RESTRICT]`."""

    names: tuple[str, ...]
    if_exists: bool
    tag: str = "DROP PUBLICATION"


def parse_statement_text(text: str) -> Change | Drop:
    """The syntax tree of an `ast.PublicationStatement`. Raises `SqlError`."""
    cursor = Cursor(text, parse_query, parse_expression)
    verb = cursor.expect_word("CREATE", "ALTER", "DROP", "COMMENT")
    if verb == "COMMENT":
        cursor.expect("ON")
    cursor.expect_word("PUBLICATION")
    statement = {"CREATE": _create, "ALTER": _alter, "DROP": _drop, "COMMENT": _comment}[verb](cursor)
    while cursor.accept(";"):
        pass
    cursor.expect(END)
    return statement


def _name(cursor: Cursor) -> str:
    return cursor.name("a publication name").value


def _create(cursor: Cursor) -> Change | Drop:
    name, members, fields = _name(cursor), tuple[Member, ...](), dict[str, Any]()
    if cursor.accept("FOR"):
        if cursor.accept("ALL"):
            cursor.expect_word("TABLES")
            fields["has_all_tables"] = True
        else:
            members = _members(cursor)
    return Change(
        "CREATE PUBLICATION", name, fields | (_options(cursor) if cursor.accept("WITH") else {}), "ADD", members
    )


def _alter(cursor: Cursor) -> Change | Drop:
    tag, name = "ALTER PUBLICATION", _name(cursor)
    action = cursor.expect_word("ADD", "SET", "DROP", "OWNER", "RENAME")
    if action in ("OWNER", "RENAME"):
        cursor.expect("TO")
        return Change(tag, name, {"owner": parse_role(cursor)} if action == "OWNER" else {"name": _name(cursor)})
    if action == "SET" and cursor.symbol == "(":
        return Change(tag, name, _options(cursor))
    return Change(tag, name, {}, action, _members(cursor))


def _drop(cursor: Cursor) -> Change | Drop:
    if_exists, names = cursor.accept_words("IF", "EXISTS"), [_name(cursor)]
    while cursor.accept(","):
        names.append(_name(cursor))
    parse_cascade(cursor)
    return Drop(tuple(names), if_exists)


def _comment(cursor: Cursor) -> Change | Drop:
    name = _name(cursor)
    cursor.expect("IS")
    return Change("COMMENT", name, {"comment": None if cursor.accept("NULL") else cursor.expect(STRING).value or None})


def _members(cursor: Cursor) -> tuple[Member, ...]:
    """An item without TABLE or TABLES IN SCHEMA is of the same kind as the one before."""
    members: list[Member] = []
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


def _schema(cursor: Cursor) -> SchemaMember:
    token = cursor.word("a schema name")
    return SchemaMember(None if token.text.upper() == "CURRENT_SCHEMA" else token.value)


def _table(cursor: Cursor) -> TableMember:
    name = parse_relation(cursor)
    columns, condition = parse_columns(cursor) if cursor.symbol == "(" else (), None
    if cursor.accept("WHERE"):
        cursor.expect("(")
        condition = parse_stored_expression(cursor)
        cursor.expect(")")
    return TableMember(name, columns, condition)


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
    words = [word.strip().lower() for word in text.split(",")] if text.strip() else []
    if unknown := [word for word in words if word not in ACTIONS]:
        raise SqlSyntaxError(f'unrecognized value for publication option "publish": "{unknown[0]}"')
    return "actions", tuple(action for action in ACTIONS if action in words)
