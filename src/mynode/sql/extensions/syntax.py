"""Parses CREATE, ALTER, DROP and COMMENT ON for extensions, collations and text search objects."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, TypeAlias

from mynode.base.frozen import Frozen
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser.cursor import Cursor
from mynode.sql.syntax.parser.expressions import parse_expression
from mynode.sql.syntax.parser.names import parse_cascade, parse_table
from mynode.sql.syntax.parser.queries import parse_query
from mynode.sql.syntax.tokens import DECIMAL, END, INTEGER, STRING

EXTENSION: Final = "extension"
COLLATION: Final = "collation"
CONFIGURATION: Final = "text search configuration"
DICTIONARY: Final = "text search dictionary"

Option: TypeAlias = tuple[str, ast.TableName | None]
"""`name [= value]`. A string or a number is a name without a schema."""


class CreateExtension(Frozen):
    """`[IF NOT EXISTS] name [WITH] [SCHEMA schema] [VERSION version] [CASCADE]`."""

    if_not_exists: bool
    schema: str | None


class Define(Frozen):
    """`name (option, ...)` after CREATE, or after ALTER for a dictionary. `FROM name` is an option, too."""

    options: tuple[Option, ...]
    if_not_exists: bool = False


class Drop(Frozen):
    """`[IF EXISTS] name, ... [CASCADE | RESTRICT]`."""

    if_exists: bool
    cascade: bool


class Change(Frozen):
    """RENAME TO, SET SCHEMA or COMMENT ON, by the field that they set. UPDATE and REFRESH VERSION set none."""

    fields: dict[str, str | None]


class ChangeOwner(Frozen):
    """`OWNER TO role`."""

    role: ast.Identifier


class Mapping(Frozen):
    """`{ADD | ALTER | DROP} MAPPING [IF EXISTS] [FOR kind, ...] [REPLACE dictionary] [WITH dictionary, ...]`."""

    verb: str
    if_exists: bool
    kinds: tuple[str, ...]
    replaced: ast.TableName | None
    dictionaries: tuple[ast.TableName, ...]


class Statement(Frozen):
    """A statement about objects of one kind. Only DROP can name several."""

    verb: str
    kind: str
    names: tuple[ast.TableName, ...]
    action: CreateExtension | Define | Drop | Change | ChangeOwner | Mapping

    @property
    def tag(self) -> str:
        """The command tag."""
        return self.verb if self.verb == "COMMENT" else f"{self.verb} {self.kind.upper()}"


def parse_statement_text(text: str) -> Statement:
    """The syntax tree of an `ast.ExtensionStatement`. Raises `SqlError`."""
    cursor = Cursor(text, parse_query, parse_expression)
    statement = _statement(cursor)
    while cursor.accept(";"):
        pass
    cursor.expect(END)
    return statement


def _accept(cursor: Cursor, word: str) -> bool:
    """Take a word that need not be a keyword."""
    cursor.hint(word)
    return cursor.token.text.upper() == word and bool(cursor.advance())


def _listed[T](cursor: Cursor, parse: Callable[[Cursor], T]) -> tuple[T, ...]:
    found = [parse(cursor)]
    while cursor.accept(","):
        found.append(parse(cursor))
    return tuple(found)


def _word(cursor: Cursor) -> str:
    return (cursor.advance() if cursor.symbol in (STRING, INTEGER, DECIMAL) else cursor.word("a name")).value


def _statement(cursor: Cursor) -> Statement:
    verb = cursor.expect_word("CREATE", "ALTER", "DROP", "COMMENT")
    if verb == "COMMENT":
        cursor.expect("ON")
    kind = _kind(cursor)

    def name(cursor: Cursor) -> ast.TableName:
        if kind != EXTENSION:
            return parse_table(cursor)
        token = cursor.name("an extension name")
        return ast.TableName(None, token.value, token.position)

    if verb == "DROP":
        if_exists, names = cursor.accept_words("IF", "EXISTS"), _listed(cursor, name)
        return Statement(verb, kind, names, Drop(if_exists, parse_cascade(cursor)))
    if_not_exists = verb == "CREATE" and kind in (EXTENSION, COLLATION) and cursor.accept_words("IF", "NOT", "EXISTS")
    names = (name(cursor),)
    if (verb, kind) == ("CREATE", COLLATION):
        options = (("from", parse_table(cursor)),) if cursor.accept("FROM") else _options(cursor).options
        return Statement(verb, kind, names, Define(options, if_not_exists))
    if verb == "CREATE":
        action = CreateExtension(if_not_exists, _schema(cursor)) if kind == EXTENSION else _options(cursor)
        return Statement(verb, kind, names, action)
    if verb == "ALTER":
        return Statement(verb, kind, names, _alteration(cursor, kind))
    cursor.expect("IS")
    comment = None if cursor.accept("NULL") else cursor.expect(STRING).value
    return Statement(verb, kind, names, Change({"comment": comment or None}))


def _kind(cursor: Cursor) -> str:
    if (word := cursor.expect_word("EXTENSION", "COLLATION", "TEXT")) != "TEXT":
        return word.lower()
    cursor.expect_word("SEARCH")
    if cursor.token.value in ("parser", "template"):
        raise cursor.unsupported(f"user-defined text search {cursor.token.value}s are", "Use the built-in ones.")
    return f"text search {cursor.expect_word('CONFIGURATION', 'DICTIONARY').lower()}"


def _schema(cursor: Cursor) -> str | None:
    """The options of CREATE EXTENSION. Each extension has one version, and needs no others."""
    cursor.accept("WITH")
    schema = None
    while cursor.symbol not in (";", END):
        option = cursor.expect_word("SCHEMA", "VERSION", "CASCADE")
        value = None if option == "CASCADE" else _word(cursor)
        schema = value if option == "SCHEMA" else schema
    return schema


def _options(cursor: Cursor) -> Define:
    cursor.expect("(")
    options = _listed(cursor, _option)
    cursor.expect(")")
    return Define(options)


def _option(cursor: Cursor) -> Option:
    name = cursor.word("an option").value
    if not cursor.accept("="):
        return name, None
    position, first = cursor.token.position, _word(cursor)
    is_qualified = cursor.accept(".")
    return name, ast.TableName(first, _word(cursor), position) if is_qualified else ast.TableName(None, first, position)


def _alteration(cursor: Cursor, kind: str) -> Define | Change | ChangeOwner | Mapping:
    if kind == DICTIONARY and cursor.symbol == "(":
        return _options(cursor)
    if kind == EXTENSION and cursor.token.value in ("add", "drop"):
        raise cursor.unsupported("changing the members of an extension is")
    if kind == COLLATION and _accept(cursor, "REFRESH"):
        cursor.expect_word("VERSION")
        return Change({})
    more = (
        ("UPDATE",) if kind == EXTENSION else ("RENAME", "OWNER", *("ADD", "ALTER", "DROP") * (kind == CONFIGURATION))
    )
    verb = cursor.expect_word("SET", *more)
    if verb == "UPDATE":
        if cursor.accept("TO"):
            _word(cursor)
        return Change({})
    if verb in ("ADD", "ALTER", "DROP"):
        return _mapping(cursor, verb)
    cursor.expect_word("SCHEMA" if verb == "SET" else "TO")
    token = cursor.word("a name")
    if verb == "OWNER":
        return ChangeOwner(ast.Identifier(token.value, token.position))
    return Change({"schema" if verb == "SET" else "name": token.value})


def _mapping(cursor: Cursor, verb: str) -> Mapping:
    cursor.expect_word("MAPPING")
    if_exists = verb == "DROP" and cursor.accept_words("IF", "EXISTS")
    kinds: tuple[str, ...] = ()
    if verb != "ALTER" or cursor.token.value != "replace":
        cursor.expect("FOR")
        kinds = _listed(cursor, lambda cursor: cursor.word("a token type").value)
    if verb == "DROP":
        return Mapping(verb, if_exists, kinds, None, ())
    replaced = parse_table(cursor) if verb == "ALTER" and _accept(cursor, "REPLACE") else None
    cursor.expect("WITH")
    return Mapping(verb, False, kinds, replaced, (parse_table(cursor),) if replaced else _listed(cursor, parse_table))
