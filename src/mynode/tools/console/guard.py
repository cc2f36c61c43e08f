"""Keeps other websites and other users away from the console.

A page of another website can send requests to 127.0.0.1, too. The browser then names that website in `Origin`, or in
`Host` if its name suddenly leads to 127.0.0.1 (DNS rebinding). The console answers neither.
"""

from __future__ import annotations

from hmac import compare_digest

from starlette.datastructures import Headers
from starlette.requests import HTTPConnection
from starlette.responses import PlainTextResponse
from starlette.types import ASGIApp, Receive, Scope, Send
from starlette.websockets import WebSocketClose

from mynode.base.address import Address
from mynode.base.errors import ConfigError
from mynode.base.security.socket_owner import is_own_user


def key_cookie(request: HTTPConnection) -> str:
    """The name of the cookie with the key. It names the port, because a browser shares cookies between ports."""
    return f"mynode-console-{request.url.port}"


class SameSiteOnly:
    """Passes a request on only if it comes from the console's own page, or from a program on this machine.

    Args:
        key: a secret that each request must have, as the parameter `key` or as a cookie; empty if none is needed.
    """

    def __init__(self, app: ASGIApp, key: str = "") -> None:
        self._app = app
        self._key = key

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Answer a request (ASGI)."""
        answer = self._app
        if scope["type"] != "lifespan" and not (is_own(Headers(scope=scope)) and self._has_key(HTTPConnection(scope))):
            refusal = "The console answers only its own page, opened with its whole address.\n"
            answer = PlainTextResponse(refusal, 403) if scope["type"] == "http" else WebSocketClose()
        await answer(scope, receive, send)

    def _has_key(self, request: HTTPConnection) -> bool:
        given = request.query_params.get("key") or request.cookies.get(key_cookie(request), "")
        return not self._key or compare_digest(given.encode(), self._key.encode())


class OwnUserOnly:
    """Passes a request on only if root or this process's user has sent it. For a console without a key."""

    def __init__(self, app: ASGIApp) -> None:
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Answer a request (ASGI)."""
        answer, peer, own = self._app, scope.get("client"), scope.get("server")
        if scope["type"] != "lifespan" and not (peer and own and is_own_user(peer, own)):
            refusal = "This console answers only the user who has started it. Others can run `mynode console`.\n"
            answer = PlainTextResponse(refusal, 403) if scope["type"] == "http" else WebSocketClose()
        await answer(scope, receive, send)


def is_own(headers: Headers) -> bool:
    """Whether the request names this machine, and no other website."""
    host = headers.get("host", "")
    try:
        is_here = Address.parse(host if ":" in host.rpartition("]")[2] else f"{host}:80").is_loopback
    except ConfigError:
        return False
    return is_here and headers.get("origin", f"http://{host}") == f"http://{host}"
