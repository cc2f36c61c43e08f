"""Parses CREATE, ALTER and DROP SUBSCRIPTION."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from re import fullmatch
from typing import Any, Final

from mynode.base.frozen import Frozen
from mynode.base.sql_errors import (
    DuplicateObjectError,
    FeatureNotSupportedError,
    InvalidNameError,
    InvalidParameterValueError,
    SqlError,
    SqlSyntaxError,
)
from mynode.relation.pgoutput import read_lsn
from mynode.relation.subscriptions import Options
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser.cursor import Cursor
from mynode.sql.syntax.parser.expressions import parse_expression
from mynode.sql.syntax.parser.names import parse_cascade, parse_list
from mynode.sql.syntax.parser.queries import parse_query
from mynode.sql.syntax.parser.roles import parse_role
from mynode.sql.syntax.tokens import END, INTEGER, PARAMETER, STRING
from mynode.values.text import parse_text
from mynode.values.types import BOOLEAN

type Given = Mapping[str, Any]
"""The options in a statement, with their checked values."""


class Create(Frozen):
    """`CONNECTION 'conninfo' PUBLICATION name, ... [WITH (options)]`."""

    conninfo: str
    publications: tuple[str, ...]
    options: Given


class Drop(Frozen):
    """`DROP SUBSCRIPTION [IF EXISTS] name [CASCADE | RESTRICT]`."""

    if_exists: bool


class SetConnection(Frozen):
    """`CONNECTION 'conninfo'`."""

    conninfo: str


class ChangePublications(Frozen):
    """`{SET | ADD | DROP} PUBLICATION name, ... [WITH (options)]`, or `REFRESH PUBLICATION [WITH (options)]`."""

    verb: str
    publications: tuple[str, ...]
    options: Given


class Enable(Frozen):
    """`ENABLE` or `DISABLE`."""

    is_enabled: bool


class SetOptions(Frozen):
    """`SET (options)`."""

    options: Given


class Skip(Frozen):
    """`SKIP (lsn = {'lsn' | NONE})`."""

    lsn: int


class SetOwner(Frozen):
    """`OWNER TO role`."""

    role: ast.Identifier


class Rename(Frozen):
    """`RENAME TO name`."""

    name: str


class TakeStep(Frozen):
    """`ALTER SUBSCRIPTION $1`, which only the subscriber can run; see `steps`."""


type Alter = SetConnection | ChangePublications | Enable | SetOptions | Skip | SetOwner | Rename


class Statement(Frozen):
    """A statement about the subscription with this name."""

    tag: str
    name: str
    action: Create | Alter | Drop | TakeStep


def parse_statement_text(text: str) -> Statement:
    """The syntax tree of an `ast.SubscriptionStatement`. Raises `SqlError`."""
    cursor = Cursor(text, parse_query, parse_expression)
    verb = cursor.expect_word("CREATE", "ALTER", "DROP")
    cursor.expect_word("SUBSCRIPTION")
    action: Create | Alter | Drop | TakeStep
    if verb == "ALTER" and cursor.accept(PARAMETER):
        name, action = "", TakeStep()
    elif verb == "DROP":
        action, name = Drop(cursor.accept_words("IF", "EXISTS")), cursor.name("a subscription name").value
        parse_cascade(cursor)
    else:
        name = cursor.name("a subscription name").value
        action = _create(cursor) if verb == "CREATE" else _alter(cursor)
    while cursor.accept(";"):
        pass
    cursor.expect(END)
    return Statement(f"{verb} SUBSCRIPTION", name, action)


def _create(cursor: Cursor) -> Create:
    cursor.expect_word("CONNECTION")
    conninfo = cursor.expect(STRING).value
    cursor.expect_word("PUBLICATION")
    known = (*Options.__struct_fields__, "connect", "create_slot", "enabled", "copy_data", "two_phase")
    return Create(conninfo, _publications(cursor), _options(cursor, known) if cursor.accept("WITH") else {})


def _alter(cursor: Cursor) -> Alter:
    verbs = "CONNECTION", "SET", "ADD", "DROP", "REFRESH", "ENABLE", "DISABLE", "SKIP", "OWNER", "RENAME"
    match verb := cursor.expect_word(*verbs):
        case "CONNECTION":
            return SetConnection(cursor.expect(STRING).value)
        case "ENABLE" | "DISABLE":
            return Enable(verb == "ENABLE")
        case "SKIP":
            return Skip(_options(cursor, ("lsn",))["lsn"])
        case "OWNER" | "RENAME":
            cursor.expect("TO")
            return SetOwner(parse_role(cursor)) if verb == "OWNER" else Rename(cursor.name("a name").value)
        case "SET" if cursor.symbol == "(":
            return SetOptions(_options(cursor, (*Options.__struct_fields__, "two_phase")))
    cursor.expect_word("PUBLICATION")
    names, known = ((), ("copy_data",)) if verb == "REFRESH" else (_publications(cursor), ("copy_data", "refresh"))
    return ChangePublications(verb, names, _options(cursor, known) if cursor.accept("WITH") else {})


def _publications(cursor: Cursor) -> tuple[str, ...]:
    names = [cursor.word("a publication name").value]
    while cursor.accept(","):
        if (name := cursor.word("a publication name").value) in names:
            raise DuplicateObjectError(f'publication name "{name}" used more than once')
        names.append(name)
    return tuple(names)


def _options(cursor: Cursor, known: Collection[str]) -> Given:
    """`(name [= value], ...)`."""
    found: dict[str, object] = {}

    def option(cursor: Cursor) -> None:
        name, text = cursor.word("a parameter"), "true"
        if cursor.accept("="):
            text = (cursor.advance() if cursor.symbol in (STRING, INTEGER) else cursor.word("a value")).value
        if name.value not in known:
            raise SqlSyntaxError(f'unrecognized subscription parameter: "{name.value}"', position=name.position)
        if name.value in found:
            raise SqlSyntaxError("conflicting or redundant options", position=name.position)
        found[name.value] = _READERS.get(name.value, _boolean)(name.value, text)

    cursor.expect("(")
    parse_list(cursor, option)
    if found.pop("two_phase", False):
        raise FeatureNotSupportedError(
            "two_phase is not supported", hint="Leave it out; prepared transactions then arrive when they commit."
        )
    return found


def _boolean(name: str, text: str) -> bool:
    try:
        return bool(parse_text(text, BOOLEAN))
    except SqlError:
        raise SqlSyntaxError(f"{name} requires a Boolean value") from None


def _one_of(*words: str, or_boolean: bool = True) -> Callable[[str, str], str]:
    def read(name: str, text: str) -> str:
        if text.lower() in words:
            return text.lower()
        if not or_boolean:
            raise InvalidParameterValueError(f'unrecognized {name} value: "{text}"')
        return "on" if _boolean(name, text) else "off"

    return read


def checked_slot_name(name: str) -> str:
    """The name, if a replication slot can have it. Raises `InvalidNameError`."""
    if not fullmatch(r"[a-z0-9_]{1,63}", name):
        raise InvalidNameError(
            f'replication slot name "{name}" is not valid',
            hint="Replication slot names may only contain lower case letters, numbers, and the underscore character.",
        )
    return name


def _lsn(_: str, text: str) -> int:
    if text == "none":
        return 0
    if not fullmatch(r"[0-9A-Fa-f]{1,8}/[0-9A-Fa-f]{1,8}", text) or not read_lsn(text):
        raise InvalidParameterValueError(f"invalid WAL location (LSN): {text}")
    return read_lsn(text)


_READERS: Final[Mapping[str, Callable[[str, str], object]]] = {
    "slot_name": lambda _, text: None if text == "none" else checked_slot_name(text),
    "streaming": _one_of("parallel"),
    "synchronous_commit": _one_of("local", "remote_write", "remote_apply"),
    "origin": _one_of("none", "any", or_boolean=False),
    "lsn": _lsn,
}
"""For the options that are not Boolean."""
