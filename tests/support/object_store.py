"""rclone's S3 server on loopback, behind a relay that can answer as S3 does on a bad day."""

from __future__ import annotations

import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from mynode.testing.cluster import free_addresses

CREDENTIALS = {"AWS_ACCESS_KEY_ID": "tester", "AWS_SECRET_ACCESS_KEY": "a secret of tests", "AWS_REGION": "us-east-1"}
SLOW_DOWN = 503, "SlowDown"
INTERNAL_ERROR = 500, "InternalError"
ACCESS_DENIED = 403, "AccessDenied"
PRECONDITION_FAILED = 412, "PreconditionFailed"

type Fault = tuple[int, str] | float | None
"""An error's status and code, or a delay in seconds."""


class Relay(ThreadingHTTPServer):
    """`fault` decides about each request, given its method. `requests` has the method, path and headers of each."""

    def __init__(self, port: int) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.port = port
        self.fault: Callable[[str], Fault] = lambda _: None
        self.requests: list[tuple[str, str, dict[str, str]]] = []

    @property
    def environment(self) -> dict[str, str]:
        return {**CREDENTIALS, "AWS_ENDPOINT_URL": f"http://127.0.0.1:{self.server_port}"}


class _Handler(BaseHTTPRequestHandler):
    server: Relay

    def _answer(self) -> None:
        body, headers = self.rfile.read(int(self.headers.get("Content-Length", 0))), dict(self.headers)
        self.server.requests.append((self.command, self.path, headers))
        if isinstance(fault := self.server.fault(self.command), tuple):
            content = f"<Error><Code>{fault[1]}</Code><Message>on purpose</Message></Error>".encode()
            self._send(fault[0], [("Content-Length", str(len(content)))], content)
            return
        time.sleep(fault or 0)
        with closing(HTTPConnection("127.0.0.1", self.server.port)) as connection:
            connection.request(self.command, self.path, body, headers)
            answer = connection.getresponse()
            kept = [(name, value) for name, value in answer.getheaders() if name != "Transfer-Encoding"]
            self._send(answer.status, kept, answer.read())

    def _send(self, status: int, headers: list[tuple[str, str]], content: bytes) -> None:
        self.send_response_only(status)
        for header in headers:
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(content)

    def log_message(self, *_: object) -> None:
        """Tests read `Relay.requests`."""


for _method in ("GET", "PUT", "POST", "DELETE"):
    setattr(_Handler, f"do_{_method}", _Handler._answer)


@contextmanager
def object_store(directory: Path) -> Iterator[Relay]:
    """Each folder in the directory is a bucket."""
    address, key = free_addresses(1)[0], f"{CREDENTIALS['AWS_ACCESS_KEY_ID']},{CREDENTIALS['AWS_SECRET_ACCESS_KEY']}"
    command = ["rclone", "serve", "s3", str(directory), "--addr", str(address), "--auth-key", key, "--config", ""]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as server, Relay(address.port) as relay:
        try:
            assert any("Starting s3 server" in line for line in server.stderr or ())
            threading.Thread(target=list, args=[server.stderr], daemon=True).start()
            threading.Thread(target=relay.serve_forever, args=[0.02], daemon=True).start()
            yield relay
            relay.shutdown()
        finally:
            server.kill()
