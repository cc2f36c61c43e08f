"""`make clients`: runs PostgreSQL's clients, with their own test suites where they have one, against a node.

Each entry of CLIENTS is a set of pytest files, which may start programs in other languages. They find the node in the
environment variable MYNODE_URL. What they need from PyPI is installed into .venv-clients. Give names of clients to
run only these: `python -m tests.clients.run pandas`.
"""

from __future__ import annotations

import os
import re
import socket
import subprocess
import sys
import time
import venv
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final
from xml.etree import ElementTree

HERE: Final = Path(__file__).parent
ENVIRONMENT: Final = HERE.parents[1] / ".venv-clients"
PYTHON: Final = str(ENVIRONMENT / "bin" / "python")
START_TIMEOUT_S: Final = 30


@dataclass(frozen=True)
class Client:
    """A client and how to test it.

    Attributes:
        packages: what pip installs; the first one's version is shown, unless the tests name a version themselves.
        file: a pytest file beside this one.
        options: more arguments of pytest, in which {url} is the node's address without `postgresql`.
    """

    name: str
    packages: tuple[str, ...]
    file: str
    options: tuple[str, ...] = ()


_SQLALCHEMY: Final = ("sqlalchemy>=2.1,<2.2", "greenlet", "psycopg[binary]", "asyncpg")
_SUITE: Final = "sqlalchemy_suite/check_suite.py"
CLIENTS: Final = (
    Client("sqlalchemy", _SQLALCHEMY, _SUITE, ("--dburi=postgresql+psycopg{url}/mynode",)),
    Client("asyncpg", ("asyncpg", *_SQLALCHEMY), _SUITE, ("--dburi=postgresql+asyncpg{url}/mynode",)),
    Client("alembic", ("alembic", *_SQLALCHEMY), "python/check_alembic.py"),
    Client("pandas", ("pandas", *_SQLALCHEMY), "python/check_pandas.py"),
    Client("django", ("django>=6.1,<7", "tblib", "psycopg[binary]"), "python/check_django.py"),
    Client("pgcli", ("pgcli", "psycopg[binary]"), "python/check_pgcli.py"),
    *(
        Client(name, (), "check_programs.py", ("-c", "python/pytest.ini", "-rs", "-m", name))
        for name in ("go", "java", "javascript", "pgbench")
    ),
)


@dataclass(frozen=True)
class Outcome:
    passed: int
    failed: int
    unsupported: int
    exit_code: int
    version: str | None


@contextmanager
def running_node() -> Iterator[str]:
    """A node with an empty directory; gives its address, as `://user@host:port`."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    with TemporaryDirectory() as directory:
        settings = {"NODE_ID": "1", "CLUSTER_ID": "clients", "LISTEN": f"127.0.0.1:{port}", "DATA_DIR": directory}
        environment = {**os.environ, **{f"MYNODE_{name}": value for name, value in settings.items()}}
        node = subprocess.Popen([sys.executable, "-m", "mynode", "node"], env=environment, stderr=subprocess.DEVNULL)
        try:
            _wait_until_it_listens(port)
            yield f"://test@127.0.0.1:{port}"
        finally:
            node.terminate()
            node.wait()


def _wait_until_it_listens(port: int) -> None:
    end = time.monotonic() + START_TIMEOUT_S
    while True:
        try:
            socket.create_connection(("127.0.0.1", port)).close()
        except ConnectionRefusedError:
            if time.monotonic() > end:
                raise
            time.sleep(0.1)
        else:
            return


def install(clients: tuple[Client, ...]) -> None:
    if not ENVIRONMENT.exists():
        venv.create(ENVIRONMENT, with_pip=True)
    packages = sorted({package for client in clients for package in client.packages})
    command = [PYTHON, "-m", "pip", "install", "--quiet", "--disable-pip-version-check"]
    subprocess.run([*command, "pytest", *packages], check=True)


def version_of(client: Client) -> str:
    if not client.packages:
        return "-"
    name = re.split(r"[\[<>=]", client.packages[0])[0]
    program = f"import importlib.metadata; print(importlib.metadata.version({name!r}))"
    command = [PYTHON, "-c", program]
    return str(subprocess.run(command, check=True, capture_output=True, text=True).stdout).strip()


def run(client: Client, url: str) -> Outcome:
    """Show pytest's output, and count."""
    file = HERE / client.file
    with TemporaryDirectory() as directory:
        report = Path(directory) / "report.xml"
        command = [
            PYTHON, "-m", "pytest", "-q", "-rfE", "--tb=short", "-p", "no:cacheprovider",
            "-p", "no:warnings", "--confcutdir=.", f"--junit-xml={report}",
            *(option.format(url=url) for option in client.options),
            file.name,
        ]  # fmt: skip
        environment = {**os.environ, "MYNODE_URL": f"postgresql{url}"}
        done = subprocess.run(command, cwd=file.parent, env=environment, check=False)
        suite = ElementTree.parse(report).getroot()[0]
    found, named = suite.attrib, suite.find("properties/property[@name='version']")
    tests, unsupported = int(found["tests"]), int(found["skipped"])
    failed = int(found["failures"]) + int(found["errors"])
    version = None if named is None else named.get("value")
    return Outcome(tests - failed - unsupported, failed, unsupported, done.returncode, version)


def main(names: list[str]) -> int:
    """Returns the exit code: not 0 if a test failed that should pass, or if none ran."""
    clients = tuple(client for client in CLIENTS if not names or client.name in names)
    install(clients)
    rows = []
    for client in clients:
        with running_node() as url:
            rows.append((client, run(client, url)))
    lines = [f"{'client':12}{'version':10}{'passed':>8}{'failed':>8}{'unsupported':>13}"]
    for client, outcome in rows:
        counts = f"{outcome.passed:8,}{outcome.failed:8,}{outcome.unsupported:13,}"
        lines.append(f"{client.name:12}{outcome.version or version_of(client):10}{counts}")
    sys.stdout.write("\n" + "\n".join(lines) + "\n")
    return max(outcome.exit_code for _, outcome in rows)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
