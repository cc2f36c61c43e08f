"""Runs a node in its own process, for tests that do not use Trio, and gives each test a new node or database.

This module imports nothing else of MyNode. pytest rewrites the assertions of every module that a test process imports
from a plugin's package, which takes seconds for the SQL engine.
"""

from __future__ import annotations

import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final, Literal

import psycopg

from mynode.base.own_settings import OWN_SETTINGS, WITHOUT_ROLE

_START_TIMEOUT_S: Final = 90
_LOOK_AGAIN_S: Final = 0.01
_TEMPLATE: Final = "test_template"
_COPY: Final = "test"


@contextmanager
def running_node(directory: Path) -> Iterator[str]:
    """Run a node during the block, with its data in `directory`; yields its `HOST:PORT`.

    Raises:
        RuntimeError: the node ended or did not answer in time; the message contains its log.
    """
    with _node_process("ordinary", directory) as process:
        try:
            yield _next_node(process, directory)
        finally:
            process.terminate()


@contextmanager
def throwaway_node(directory: Path) -> Iterator[str]:
    """Like `running_node`, but the node starts sooner, and is killed at the end."""
    with _node_process("brief", directory) as process:
        try:
            yield _next_node(process, directory)
        finally:
            process.kill()


@contextmanager
def fresh_nodes(directory: Path) -> Iterator[Callable[[], str]]:
    """Yields a function that replaces the node by one without any data, and returns its `HOST:PORT`, always the same.

    The function raises the same error as `running_node`.
    """
    with _node_process("fresh", directory) as process:

        def replace() -> str:
            assert process.stdin is not None
            process.stdin.write(b"\n")
            return _next_node(process, directory)

        yield replace


def new_template(address: str) -> str:
    """Create the empty template on the node at this `HOST:PORT`, and return its URL."""
    _execute(address, f"CREATE DATABASE {_TEMPLATE}")
    return _url(address, _TEMPLATE)


@contextmanager
def copy_of_template(address: str) -> Iterator[str]:
    """Yields the URL of a copy of the template, always the same. Afterwards it is dropped, with its sessions."""
    _execute(address, f"CREATE DATABASE {_COPY} TEMPLATE {_TEMPLATE}")
    try:
        yield _url(address, _COPY)
    finally:
        _execute(address, f"DROP DATABASE IF EXISTS {_COPY} WITH (FORCE)")


def _url(address: str, database: str) -> str:
    return f"postgresql://mynode@{address}/{database}"


def _connect(address: str) -> psycopg.Connection:
    """The options override variables such as PGSSLMODE, which are meant for another server."""
    settings = {**OWN_SETTINGS, **WITHOUT_ROLE}
    options = " ".join(f"-c {name}={text.replace(' ', '')}" for name, text in settings.items())
    return psycopg.connect(
        _url(address, "mynode"), autocommit=True, sslmode="disable", gssencmode="disable", options=options
    )


def _execute(address: str, statement: str) -> None:
    with _connect(address) as connection:
        connection.execute(statement.encode())


@contextmanager
def _node_process(mode: Literal["ordinary", "brief", "fresh"], directory: Path) -> Iterator[subprocess.Popen[bytes]]:
    command = [sys.executable, "-P", "-m", "mynode.testing.node_process", mode, str(directory)]
    directory.mkdir(parents=True, exist_ok=True)
    with (
        (directory / "node.log").open("wb") as log,
        subprocess.Popen(command, bufsize=0, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log) as process,
    ):
        yield process


def _next_node(process: subprocess.Popen[bytes], directory: Path) -> str:
    """Wait until the process has started a node, and that answers."""
    assert process.stdout is not None
    address = process.stdout.readline().decode().strip()
    deadline = time.monotonic() + _START_TIMEOUT_S
    while address and process.poll() is None and time.monotonic() < deadline:
        try:
            _connect(address).close()
        except psycopg.OperationalError:
            time.sleep(_LOOK_AGAIN_S)
        else:
            return address
    raise RuntimeError(f"the node did not start:\n{(directory / 'node.log').read_text('utf-8', 'replace')}")
