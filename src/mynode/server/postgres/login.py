"""Logs a PostgreSQL client in: by its certificate, by SCRAM-SHA-256 (see `base.security.scram`), or on trust."""

from __future__ import annotations

from struct import Struct
from typing import Final, Protocol

from mynode.base.errors import ProtocolViolationError
from mynode.base.security.scram import BOUND_MECHANISM, MECHANISM
from mynode.server.postgres import replies
from mynode.server.postgres.client_stream import ClientStream
from mynode.server.postgres.requests import Password, RequestReader

_MAX_BYTES: Final = 4_096
_LENGTH: Final = Struct(">i")


class Checker(Protocol):
    """Checks one login: `actors.rpc_front.logins.Login`, or a proxy's way to that of a node."""

    async def needs_password(self) -> bool:
        """The first step. If it returns True, the others follow."""

    async def first(self, message: str, end_point: bytes | None, *, is_bound: bool) -> str:
        """Answer the first message of SCRAM."""

    async def last(self, message: str) -> str:
        """Answer the second one, if the password is right."""


async def log_in(stream: ClientStream, reader: RequestReader, login: Checker, end_point: bytes | None) -> None:
    """Return once the client has proved that it is the user. With an `end_point`, it may bind the login to TLS.

    Raises `InvalidPasswordError`, or `ProtocolViolationError` if the client does not follow the protocol.
    """
    if not await login.needs_password():
        return
    offered = (MECHANISM,) if end_point is None else (BOUND_MECHANISM, MECHANISM)
    await stream.send_all(replies.sasl_mechanisms(*offered))
    chosen, separator, rest = (await _answer(stream, reader)).partition(b"\0")
    mechanism = _text(chosen)
    if mechanism not in offered or not separator or _LENGTH.pack(len(rest) - _LENGTH.size) != rest[:4]:
        raise ProtocolViolationError("client selected an invalid SASL authentication mechanism")
    challenge = await login.first(_text(rest[_LENGTH.size :]), end_point, is_bound=mechanism == BOUND_MECHANISM)
    await stream.send_all(replies.sasl_continue(challenge))
    await stream.send_all(replies.sasl_final(await login.last(_text(await _answer(stream, reader)))))


async def _answer(stream: ClientStream, reader: RequestReader) -> bytes:
    """The client's next message, which must be a short password message."""
    while True:
        for request in reader.requests(most=1):
            if isinstance(request, Password):
                return request.data
            raise ProtocolViolationError("expected a password response")
        data = await stream.receive_some(_MAX_BYTES)
        if not data:
            raise ProtocolViolationError("the client left before it had logged in")
        reader.feed(data)
        if reader.waiting_bytes > _MAX_BYTES:
            raise ProtocolViolationError("invalid length of password response")


def _text(data: bytes) -> str:
    try:
        return data.decode()
    except UnicodeDecodeError as error:
        raise ProtocolViolationError("malformed SCRAM message") from error
