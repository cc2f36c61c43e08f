"""What a node does with each answer of an OpenTelemetry collector."""

from __future__ import annotations

import threading
import time
from email.utils import formatdate
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest
import trio

from mynode.server.observability import otlp


class Collector(HTTPServer):
    """Gives its answers in order, and repeats the last. An answer is a status, a Retry-After and a body, or None."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.answers = []
        self.requests = []
        self.pauses = []

    async def post(self, *answers):
        self.answers = list(answers)
        return await otlp.post(f"http://127.0.0.1:{self.server_port}/v1/traces", b"spans")


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        answers = self.server.answers
        self.server.requests.append(self.rfile.read(int(self.headers["content-length"])))
        if answer := answers.pop(0) if len(answers) > 1 else answers[0]:
            self.send_response(answer[0])
            self.send_header("Retry-After", answer[1])
            self.send_header("Location", "/elsewhere")
            self.end_headers()
            self.wfile.write(answer[2])

    def log_message(self, *_):
        pass


@pytest.fixture
async def collector(mock_clock, monkeypatch):
    """Pauses take no time, and are recorded."""

    async def sleep(seconds):
        server.pauses.append(seconds)
        mock_clock.jump(seconds)

    monkeypatch.setenv("no_proxy", "127.0.0.1")
    monkeypatch.setattr(trio, "sleep", sleep)
    monkeypatch.setattr(trio, "sleep_until", lambda deadline: sleep(deadline - trio.current_time()))
    with Collector() as server:
        threading.Thread(target=server.serve_forever, args=(0.005,)).start()
        yield server
        server.shutdown()


async def test_passing_failures_are_retried_with_growing_pauses(mock_clock, collector):
    failures = [(429, "", b""), (502, "soon", b"<html>"), None, (503, "-1", b"{}"), (504, "9" * 400, b"")]
    assert await collector.post(*failures, (200, "", b"{}")) == (0, "")
    assert collector.requests == [b"spans"] * 6
    assert [2**n / 2 <= pause <= 2**n for n, pause in enumerate(collector.pauses)] == [True] * 5


async def test_retry_after_is_obeyed_as_seconds_and_as_a_date(mock_clock, collector):
    await collector.post((429, "7", b""), (503, formatdate(time.time() + 40, usegmt=True), b""), (200, "", b""))
    assert collector.pauses == [7, pytest.approx(35, abs=5)]


@pytest.mark.parametrize("retry_after", ["", "86400"])
async def test_retries_end(mock_clock, collector, retry_after):
    with pytest.raises(otlp.ExportError, match="HTTP 503"):
        await collector.post((503, retry_after, b""))
    assert sum(collector.pauses) == pytest.approx(otlp.GIVE_UP_S)


@pytest.mark.parametrize("status", [302, 400, 401, 413, 500])
async def test_other_failures_are_final(collector, status):
    with pytest.raises(otlp.ExportError, match=f"HTTP {status} bad span"):
        await collector.post((status, "1", b'{"code": 3, "message": "bad span"}'))
    assert len(collector.requests) == 1


@pytest.mark.parametrize(
    ("body", "result"),
    [
        (b'{"partialSuccess": {"rejectedSpans": "5", "errorMessage": "too old"}}', (5, "too old")),
        (b'{"partialSuccess": {"rejectedSpans": 2}, "other": 1}', (2, "")),
        (b'{"partialSuccess": {"errorMessage": "use gzip"}}', (0, "use gzip")),
        (b'{"partialSuccess": {}}', (0, "")),
        (b"[]", (0, "")),
        (b'{"message": "\xff"}', (0, "")),
    ],
)
async def test_a_partial_success_is_reported_and_not_retried(collector, body, result):
    assert await collector.post((200, "", body)) == result
    assert len(collector.requests) == 1
