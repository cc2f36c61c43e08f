"""Logs a PostgreSQL client in: by its certificate, by SCRAM-SHA-256 (see `base.security.scram`), or on trust."""

from __future__ import annotations

import secrets
from struct import Struct
from typing import Final

from mynode.actors.plumbing.logins import Logins
from mynode.base.errors import ProtocolViolationError
from mynode.base.security.scram import BOUND_MECHANISM, MECHANISM, ServerExchange
from mynode.postgres import replies
from mynode.postgres.client_stream import ClientStream
from mynode.postgres.requests import Password, RequestReader

_MAX_BYTES: Final = 4_096
_LENGTH: Final = Struct(">i")


async def log_in(stream: ClientStream, reader: RequestReader, logins: Logins, user: str) -> str:
    """The role's name, once the client has proved that it is this user.

    Raises `InvalidPasswordError`, or `ProtocolViolationError` if the client does not follow the protocol.
    """
    caller = stream.caller
    await logins.catch_up()
    admitted = await logins.admit(caller, user)
    if isinstance(admitted, str):
        return admitted
    end_point = stream.end_point
    offered = (MECHANISM,) if end_point is None else (BOUND_MECHANISM, MECHANISM)
    await stream.send_all(replies.sasl_mechanisms(*offered))
    chosen, separator, rest = (await _answer(stream, reader)).partition(b"\0")
    mechanism = _text(chosen)
    if mechanism not in offered or not separator or _LENGTH.pack(len(rest) - _LENGTH.size) != rest[:4]:
        raise ProtocolViolationError("client selected an invalid SASL authentication mechanism")
    exchange = ServerExchange(admitted, secrets.token_urlsafe(), end_point, mechanism == BOUND_MECHANISM)
    await stream.send_all(replies.sasl_continue(exchange.first(_text(rest[_LENGTH.size :]))))
    proof = exchange.last(_text(await _answer(stream, reader)))
    if proof is None:
        raise await logins.refusal(caller, user)
    await stream.send_all(replies.sasl_final(proof))
    return await logins.name_of(caller, user, admitted)


async def _answer(stream: ClientStream, reader: RequestReader) -> bytes:
    """The client's next message, which must be a short password message."""
    while True:
        for request in reader.requests():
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
