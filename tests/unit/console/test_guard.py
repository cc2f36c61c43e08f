"""Which requests the console answers."""

from __future__ import annotations

import pytest
from starlette.datastructures import Headers
from starlette.responses import PlainTextResponse
from starlette.types import Message

from mynode.tools.console.guard import SameSiteOnly, is_own

KEY_COOKIE = "mynode-console-9600"


@pytest.mark.parametrize(
    ("host", "origin", "answered"),
    [
        ("127.0.0.1:9600", None, True),
        ("127.0.0.1:9600", "http://127.0.0.1:9600", True),
        ("localhost:8080", "http://localhost:8080", True),
        ("[::1]:9600", None, True),
        ("[::1]", None, True),
        ("localhost", None, True),
        ("localhost:9600", "http://localhost:3000", False),
        ("localhost:9600", "https://example.com", False),
        ("localhost:9600", "null", False),
        ("example.com:9600", None, False),
        ("example.com:9600", "http://example.com:9600", False),
        ("", None, False),
    ],
)
def test_only_requests_of_its_own_page_are_answered(host: str, origin: str | None, *, answered: bool) -> None:
    headers = {"host": host} if origin is None else {"host": host, "origin": origin}
    assert is_own(Headers(headers)) is answered


@pytest.mark.parametrize(
    ("query", "cookie", "status"),
    [
        ("", "", 403),
        ("key=wrong", "", 403),
        ("key=secret", "", 200),
        ("", f"{KEY_COOKIE}=secret", 200),
        ("", f"{KEY_COOKIE}=secret; mynode-console-9700=other", 200),
        ("", f"{KEY_COOKIE}=\u00e9", 403),
    ],
)
async def test_a_console_with_a_key_answers_only_who_knows_it(query: str, cookie: str, status: int) -> None:
    sent: list[Message] = []

    async def send(message: Message) -> None:
        sent.append(message)

    async def receive() -> Message:
        return {"type": "http.request"}

    headers = [(b"host", b"localhost:9600"), (b"cookie", cookie.encode("latin-1"))]
    scope = {"type": "http", "method": "GET", "path": "/", "query_string": query.encode(), "headers": headers}
    await SameSiteOnly(PlainTextResponse("welcome"), "secret")(scope, receive, send)
    assert sent[0]["status"] == status


@pytest.mark.parametrize(
    ("origin", "key", "answer"),
    [
        ("http://localhost:9600", "secret", "websocket.accept"),
        ("http://localhost:9600", "wrong", "websocket.close"),
        ("https://example.com", "secret", "websocket.close"),
    ],
)
async def test_websockets_are_guarded_too(origin, key, answer):
    sent = []

    async def send(message):
        sent.append(message["type"])

    async def accept(*_):
        await send({"type": "websocket.accept"})

    headers = Headers({"host": "localhost:9600", "origin": origin, "cookie": f"{KEY_COOKIE}={key}"})
    scope = {"type": "websocket", "path": "/api/page", "query_string": b"", "headers": headers.raw}
    await SameSiteOnly(accept, "secret")(scope, None, send)
    assert sent == [answer]
