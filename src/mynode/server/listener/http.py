"""HTTP/1.1 for monitoring: health checks, and metrics for Prometheus.

| path             | response                                                                  |
|------------------|---------------------------------------------------------------------------|
| `/health/live`   | 200 while the process works                                               |
| `/health/ready`  | 200 if the node knows a leader and has no problem, else 503 with a reason |
| `/health/leader` | the same, but only the leader answers 200                                 |
| `/metrics`       | Prometheus' text format; for users, who log in by basic authentication    |
| `/status`        | the node's status as JSON, for `mynode status`; also for users            |

HEAD and OPTIONS get the same status as GET. OPTIONS is what HAProxy sends by default.
"""

from __future__ import annotations

import json
from collections.abc import Awaitable, Callable
from http import HTTPStatus
from typing import Final

import h11
import trio

from mynode.actors.ports import ClusterPort
from mynode.actors.rpc_front.logins import Logins
from mynode.base.errors import MyNodeError, NotProvenError
from mynode.base.security.access import read_credentials
from mynode.base.security.keyring import Keyring
from mynode.server.postgres.client_stream import ClientStream
lazy from mynode.server.listener.metrics import exposition

REQUEST_TIMEOUT_S: Final = 10.0
_TEXT: Final = "text/plain; charset=utf-8"
_METHODS: Final = b"GET", b"HEAD", b"OPTIONS"
_NOT_ALLOWED: Final = (
    HTTPStatus.METHOD_NOT_ALLOWED,
    _TEXT,
    b"Only GET, HEAD and OPTIONS are supported; for SQL, use gRPC or PostgreSQL's protocol\n",
)


type Response = tuple[HTTPStatus, str, bytes]
"""With the content type."""


async def serve_http(
    stream: ClientStream, cluster: ClusterPort, logins: Logins, keyring: Keyring | None = None
) -> None:
    """Answer one request to a node, then close the connection."""

    async def respond(request: h11.Request) -> Response:
        if request.target == b"/ca.crt" and keyring is not None:
            return HTTPStatus.OK, _TEXT, keyring.roster.authorities[0]
        if request.target.startswith((b"/metrics", b"/status")):
            header = dict(request.headers).get(b"authorization", b"").decode("latin-1")
            await logins.log_in(stream.caller, *read_credentials(header))
        return await _answer(request, cluster)

    await serve_request(stream, respond)


async def serve_request(stream: ClientStream, respond: Callable[[h11.Request], Awaitable[Response]]) -> None:
    """Answer one request that reads. `respond` may raise `NotProvenError`."""
    connection = h11.Connection(h11.SERVER, max_incomplete_event_size=8_192)
    request = None
    with trio.move_on_after(REQUEST_TIMEOUT_S):
        try:
            request = await _request(stream, connection)
            if request is None:
                return
            try:
                status, content_type, body = await respond(request) if request.method in _METHODS else _NOT_ALLOWED
            except NotProvenError as error:
                status, content_type, body = HTTPStatus.UNAUTHORIZED, _TEXT, f"{error.message}\n".encode()
        except h11.RemoteProtocolError as error:
            status, content_type, body = HTTPStatus(error.error_status_hint), _TEXT, f"{error}\n".encode()
        headers = [("Content-Type", content_type), ("Content-Length", str(len(body))), ("Connection", "close")]
        if status is HTTPStatus.UNAUTHORIZED:
            headers.append(("WWW-Authenticate", 'Basic realm="mynode"'))
        if status is HTTPStatus.METHOD_NOT_ALLOWED:
            headers.append(("Allow", "GET, HEAD, OPTIONS"))
        answer = connection.send(h11.Response(status_code=status, headers=headers, reason=status.phrase)) or b""
        if request is None or request.method != b"HEAD":
            answer += connection.send(h11.Data(data=body)) or b""
        await stream.send_all(answer + (connection.send(h11.EndOfMessage()) or b""))


async def _request(stream: ClientStream, connection: h11.Connection) -> h11.Request | None:
    while True:
        event = connection.next_event()
        if isinstance(event, h11.Request):
            return event
        if event is not h11.NEED_DATA:
            return None
        connection.receive_data(bytes(await stream.receive_some()))


async def _answer(request: h11.Request, cluster: ClusterPort) -> tuple[HTTPStatus, str, bytes]:
    match request.target.partition(b"?")[0]:
        case b"/health/live":
            return HTTPStatus.OK, _TEXT, b"live\n"
        case b"/health/ready":
            return await _readiness(cluster, must_lead=False)
        case b"/health/leader":
            return await _readiness(cluster, must_lead=True)
        case b"/status":
            return HTTPStatus.OK, "application/json", json.dumps((await cluster.status()).fields()).encode()
        case b"/metrics":
            return await _metrics(cluster)
    return (
        HTTPStatus.NOT_FOUND,
        _TEXT,
        b"Available are /health/live, /health/ready, /health/leader, /metrics and /status\n",
    )


async def _metrics(cluster: ClusterPort) -> tuple[HTTPStatus, str, bytes]:
    return HTTPStatus.OK, *exposition(await cluster.status(), cluster.measures)


async def _readiness(cluster: ClusterPort, *, must_lead: bool) -> tuple[HTTPStatus, str, bytes]:
    try:
        status = await cluster.status()
    except MyNodeError as error:
        return HTTPStatus.SERVICE_UNAVAILABLE, _TEXT, f"{error.message}\n".encode()
    if status.leader_id is None:
        return HTTPStatus.SERVICE_UNAVAILABLE, _TEXT, b"no leader is known\n"
    if must_lead and status.leader_id != status.node_id:
        return HTTPStatus.SERVICE_UNAVAILABLE, _TEXT, b"another node leads\n"
    if status.troubles:
        return HTTPStatus.SERVICE_UNAVAILABLE, _TEXT, "".join(f"{words}\n" for words in status.troubles).encode()
    return HTTPStatus.OK, _TEXT, b"ready\n"
