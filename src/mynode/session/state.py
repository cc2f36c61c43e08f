"""The settings and the prepared statements of a session.

They are not replicated. The session's node and its client both have them: after each change, the node sends the new
state to the client. When the client reconnects or moves to another node, it sends the state with its next statement. So
a session survives its node. What SET changes in a transaction is sent after COMMIT.

For the client, the state is bytes: a msgpack array of two maps. The first contains the settings by name. The second
contains the texts of the PREPARE statements by statement name. A third element, true, says that the session has
advisory locks: they do not move with it, so its next statement on another node fails. An empty byte string means that
nothing was set or prepared.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Final

import msgpack

from mynode.base.errors import ProtocolViolationError
from mynode.base.limits import MAX_PREPARED_BYTES
from mynode.base.sql_errors import (
    DuplicatePreparedStatementError,
    InvalidStatementNameError,
    ProgramLimitExceededError,
    SqlError,
)
from mynode.session.settings import Settings


@dataclass(frozen=True, slots=True)
class SessionState:
    """The settings and the prepared statements of a session. It is immutable.

    Attributes:
        settings: the values of SET and SET LOCAL.
        prepared: the whole text of each PREPARE, by statement name.
        has_locks: whether its client relies on advisory locks of the session level.
        prepared_bytes: about how much memory these use.
    """

    settings: Settings = field(default_factory=Settings)
    prepared: Mapping[str, str] = field(default_factory=dict)
    prepared_bytes: int = field(default=0, compare=False)
    has_locks: bool = False

    def with_prepared(self, name: str, text: str) -> SessionState:
        """This state with one more prepared statement.

        Raises `DuplicatePreparedStatementError` or `ProgramLimitExceededError`.
        """
        if name in self.prepared:
            raise DuplicatePreparedStatementError(f'prepared statement "{name}" already exists')
        size = self.prepared_bytes + _size(name, text)
        if size > MAX_PREPARED_BYTES:
            raise ProgramLimitExceededError(
                f"the session's prepared statements have more than {MAX_PREPARED_BYTES:,} bytes",
                hint="DEALLOCATE statements that are no longer needed.",
            )
        return replace(self, prepared={**self.prepared, name: text}, prepared_bytes=size)

    def without_prepared(self, name: str | None) -> SessionState:
        """This state without one prepared statement. None removes all. Raises `InvalidStatementNameError`."""
        if name is None:
            return replace(self, prepared={}, prepared_bytes=0)
        size = self.prepared_bytes - _size(name, self.text_of(name))
        prepared = {key: text for key, text in self.prepared.items() if key != name}
        return replace(self, prepared=prepared, prepared_bytes=size)

    def text_of(self, name: str) -> str:
        """The text of the PREPARE with this name. Raises `InvalidStatementNameError`."""
        found = self.prepared.get(name)
        if found is None:
            raise InvalidStatementNameError(f'prepared statement "{name}" does not exist')
        return found

    def encoded(self) -> bytes:
        """The state for the client, as described above.

        Values of SET LOCAL are not included, because they end with the transaction.
        """
        if not (self.settings.session or self.prepared or self.has_locks):
            return b""
        maps = dict(self.settings.session), dict(self.prepared)
        encoded: bytes = msgpack.packb((*maps, True) if self.has_locks else maps)
        return encoded


def _size(name: str, text: str) -> int:
    return len(name.encode()) + len(text.encode()) + 16


EMPTY_STATE: Final = SessionState()


def decode_state(encoded: bytes) -> SessionState:
    """Reads what `SessionState.encoded` returns.

    The bytes come from a client, so everything is checked. Raises `ProtocolViolationError`.
    """
    if not encoded:
        return EMPTY_STATE
    try:
        match msgpack.unpackb(encoded):
            case [dict() as values, dict() as prepared, *more] if more in ([], [True]):
                settings = Settings()
                for name, value in values.items():
                    settings = settings.set(_text(name), _text(value), position=0)
                state = SessionState(settings, has_locks=bool(more))
                for name, text in prepared.items():
                    state = state.with_prepared(_text(name), _text(text))
                return state
    except (ValueError, msgpack.UnpackException, SqlError) as error:
        raise ProtocolViolationError(f"a session's state is invalid: {error}") from error
    raise ProtocolViolationError("a session's state is not two maps")


def _text(value: object) -> str:
    if not isinstance(value, str):
        raise ProtocolViolationError("a session's state contains something that is not text")
    return value
