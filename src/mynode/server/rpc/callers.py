"""The users behind gRPC calls. A call can carry a name and a password, as HTTP's basic authentication does.

The password is checked once per connection. Later calls with the same credentials are trusted.
"""

from __future__ import annotations

from functools import partial
from typing import Final

from grpclib.server import Stream

from mynode.actors.rpc_front.logins import Caller, Logins
from mynode.base.errors import MyNodeError
from mynode.base.invariant import unreachable
from mynode.base.security.access import read_credentials
from mynode.server.rpc.bridge import in_trio
from mynode.server.rpc.http2 import BoundedStream
from mynode.server.rpc.internals import socket_names, stream_of
from mynode.server.rpc.protobuf import ProtoMessage

_AUTHORIZATION: Final = "authorization"


async def user_of_call[Request: ProtoMessage](stream: Stream[Request, ProtoMessage], logins: Logins) -> str:
    """The user who makes this call. Raises `InvalidPasswordError` or `NotProvenError`, and closes the connection."""
    connection, header = bounded(stream).connection, _header(stream)
    if connection.login is not None and connection.login[0] == header:
        _, user, user_id = connection.login
        if user_id == logins.id_of(user):
            return user
    name, password = read_credentials(header)
    await in_trio(logins.catch_up)
    try:
        user = await in_trio(partial(logins.log_in, is_for_sql=True), caller_of(stream), name, password)
    except MyNodeError:
        connection.hang_up()
        raise
    connection.login = header, user, logins.id_of(user)
    return user


async def check_watcher[Request: ProtoMessage](stream: Stream[Request, ProtoMessage], logins: Logins) -> None:
    """Raises an error unless the caller is a user. Like all monitoring, this works without a quorum."""
    await in_trio(logins.log_in, caller_of(stream), *read_credentials(_header(stream)))


async def check_operator[Request: ProtoMessage](
    stream: Stream[Request, ProtoMessage], logins: Logins, *, needs_proof: bool = True
) -> None:
    """Raise an error unless the caller authenticates as an operator; with `needs_proof`, by password or certificate."""
    name, password = read_credentials(_header(stream))
    await in_trio(partial(logins.check_operator, needs_proof=needs_proof), caller_of(stream), name, password)


def has_login[Request: ProtoMessage](stream: Stream[Request, ProtoMessage]) -> bool:
    """Whether the call carries a password, or its connection has a user's certificate."""
    return bool(_header(stream)) or caller_of(stream).certified is not None


def bounded[Request: ProtoMessage](stream: Stream[Request, ProtoMessage]) -> BoundedStream:
    """The HTTP/2 stream of a call."""
    found = stream_of(stream)
    return found if isinstance(found, BoundedStream) else unreachable("every stream is a `BoundedStream`")


def _header[Request: ProtoMessage](stream: Stream[Request, ProtoMessage]) -> str:
    found = None if stream.metadata is None else stream.metadata.get(_AUTHORIZATION)
    return found if isinstance(found, str) else ""


def caller_of[Request: ProtoMessage](stream: Stream[Request, ProtoMessage]) -> Caller:
    """What is known about the client before it logs in."""
    peer, own = socket_names(bounded(stream).connection)
    return Caller.of(peer, own, stream.peer.cert())
