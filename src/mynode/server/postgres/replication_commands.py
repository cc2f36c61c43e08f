"""Parses the commands of PostgreSQL's replication protocol that concern logical replication."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import ClassVar, Final

from mynode.base.frozen import Frozen
from mynode.base.identifiers import read_identifier
from mynode.base.sql_errors import FeatureNotSupportedError, SqlSyntaxError
from mynode.mvcc.slots import Position
from mynode.relation.pgoutput import read_lsn

_TOKEN: Final = re.compile(r"""'(?:[^']|'')*+'|"(?:[^"]|"")*+"|[\w$/.-]++|\S""")
_FIRST_WORD: Final = re.compile(r"\s*+(\w++)")
_LSN: Final = re.compile(r"[0-9A-Fa-f]{1,8}/[0-9A-Fa-f]{1,8}")
_PHYSICAL: Final = ("BASE_BACKUP", "READ_REPLICATION_SLOT", "TIMELINE_HISTORY", "UPLOAD_MANIFEST")
_OLDER_OPTIONS: Final[Mapping[str, tuple[str, str | None]]] = {
    "export_snapshot": ("snapshot", "export"),
    "noexport_snapshot": ("snapshot", "nothing"),
    "use_snapshot": ("snapshot", "use"),
    "two_phase": ("two_phase", None),
}


class IdentifySystem(Frozen):
    """`IDENTIFY_SYSTEM`."""

    tag: ClassVar = "IDENTIFY_SYSTEM"


class CreateSlot(Frozen):
    """`CREATE_REPLICATION_SLOT name [TEMPORARY] LOGICAL plugin [options]`. `snapshot`: export, use or nothing."""

    tag: ClassVar = "CREATE_REPLICATION_SLOT"
    name: str
    is_temporary: bool
    plugin: str
    snapshot: str


class DropSlot(Frozen):
    """`DROP_REPLICATION_SLOT name [WAIT]`."""

    tag: ClassVar = "DROP_REPLICATION_SLOT"
    name: str
    waits: bool


class AlterSlot(Frozen):
    """`ALTER_REPLICATION_SLOT name (options)`."""

    tag: ClassVar = "ALTER_REPLICATION_SLOT"
    name: str


class Start(Frozen):
    """`START_REPLICATION SLOT name LOGICAL position [(options)]`. The options are those of the slot's plugin."""

    tag: ClassVar = "START_REPLICATION"
    name: str
    position: Position
    options: Mapping[str, str | None]


type Command = IdentifySystem | CreateSlot | DropSlot | AlterSlot | Start


def parse_command(text: str) -> Command | None:
    """None if the text is SQL. Raises `SqlSyntaxError`, or `FeatureNotSupportedError` for physical replication."""
    word = found[1].upper() if (found := _FIRST_WORD.match(text)) else ""
    if word in _PHYSICAL:
        raise _physical()
    if word not in _PARSERS:
        return None
    tokens = _Tokens(text)
    tokens.take()
    command = _PARSERS[word](tokens)
    tokens.accept(";")
    if tokens.next:
        raise tokens.error()
    return command


def _physical() -> FeatureNotSupportedError:
    return FeatureNotSupportedError(
        "physical replication is not supported", hint="Use logical replication, a replica, or `mynode backup`."
    )


class _Tokens:
    """`next` is the next token as it was written; empty at the end."""

    def __init__(self, text: str) -> None:
        self._rest = (found[0] for found in _TOKEN.finditer(text))
        self.next = next(self._rest, "")

    def error(self) -> SqlSyntaxError:
        return SqlSyntaxError(
            f'syntax error at or near "{self.next[:40]}"' if self.next else "syntax error at end of input"
        )

    def take(self) -> str:
        """The next name, string or number."""
        token = self.next
        if not token or (len(token) == 1 and not token.isalnum()):
            raise self.error()
        self.next = next(self._rest, "")
        return token[1:-1].replace("''", "'") if token[0] == "'" else read_identifier(token)

    def accept(self, word: str) -> bool:
        if is_there := self.next.upper() == word:
            self.next = next(self._rest, "")
        return is_there

    def expect(self, word: str) -> None:
        if not self.accept(word):
            raise self.error()

    def options(self, known: tuple[str, ...] | None = None) -> dict[str, str | None]:
        """`(name [value], …)`, if that follows."""
        found: dict[str, str | None] = {}
        if self.accept("("):
            while not found or self.accept(","):
                if (name := self.take()) in found:
                    raise SqlSyntaxError("conflicting or redundant options")
                if known is not None and name not in known:
                    raise SqlSyntaxError(f"unrecognized option: {name}")
                found[name] = None if self.next in (",", ")") else self.take()
            self.expect(")")
        return found


def _create(tokens: _Tokens) -> Command:
    name, is_temporary = tokens.take(), tokens.accept("TEMPORARY")
    if tokens.accept("PHYSICAL"):
        raise _physical()
    tokens.expect("LOGICAL")
    plugin, options = tokens.take(), tokens.options(("snapshot", "two_phase", "failover"))
    while tokens.next.lower() in _OLDER_OPTIONS:
        options.update([_OLDER_OPTIONS[tokens.take()]])
    if (snapshot := options.get("snapshot", "export") or "") not in ("export", "use", "nothing"):
        raise SqlSyntaxError(f'unrecognized value for CREATE_REPLICATION_SLOT option "snapshot": "{snapshot}"')
    return CreateSlot(name, is_temporary, plugin, snapshot)


def _alter(tokens: _Tokens) -> Command:
    name = tokens.take()
    if not tokens.options(("two_phase", "failover")):
        raise tokens.error()
    return AlterSlot(name)


def _start(tokens: _Tokens) -> Command:
    name = tokens.take() if tokens.accept("SLOT") else None
    if name is None or not tokens.accept("LOGICAL"):
        raise _physical()
    if not _LSN.fullmatch(tokens.next):
        raise tokens.error()
    return Start(name, read_lsn(tokens.take()), tokens.options())


_PARSERS: Final[Mapping[str, Callable[[_Tokens], Command]]] = {
    IdentifySystem.tag: lambda _: IdentifySystem(),
    CreateSlot.tag: _create,
    DropSlot.tag: lambda tokens: DropSlot(tokens.take(), tokens.accept("WAIT")),
    AlterSlot.tag: _alter,
    Start.tag: _start,
}
