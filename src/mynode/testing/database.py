"""Runs a node in its own process, for tests that do not use Trio, and gives each test a new node or database."""

from __future__ import annotations

import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Final

import mynode
from mynode.cluster.directory import ClusterPlan, write_node_configs
from mynode.cluster.launcher import node_command, node_environment
from mynode.relation.roles import SUPERUSER
from mynode.testing.cluster import START_TIMEOUT_S, free_addresses

_LOOK_AGAIN_S: Final = 0.01
_TEMPLATE: Final = "test_template"
_COPY: Final = "test"


@contextmanager
def running_node(directory: Path) -> Iterator[str]:
    """Run a node during the block, with its data in `directory`; yields its `HOST:PORT`.

    Raises:
        RuntimeError: the node ended or did not answer in time; the message contains its log.
    """
    plan = ClusterPlan("test", directory, {1: free_addresses(1)[0]})
    write_node_configs(plan, {"log_level": "warning"})
    address = str(plan.members[1])
    log = directory / "node.log"
    with (
        log.open("wb") as output,
        subprocess.Popen(
            node_command(plan, 1),
            stdin=subprocess.PIPE,  # the node stops when this process is gone
            stdout=output,
            stderr=output,
            env=node_environment(),
        ) as process,
    ):
        try:
            _wait_until_it_answers(process, address, log)
            yield address
        finally:
            process.terminate()


@contextmanager
def fresh_nodes(directory: Path) -> Iterator[Callable[[], str]]:
    """Yields a function that replaces the node by one without any data, and returns its `HOST:PORT`, always the same.

    The function raises the same error as `running_node`.
    """
    plan = ClusterPlan("test", directory, {1: free_addresses(1)[0]})
    write_node_configs(plan, {"log_level": "warning"})
    address = str(plan.members[1])
    log = directory / "node.log"
    command = [sys.executable, "-m", "mynode.testing.fresh_nodes", str(plan.config_file(1))]
    with (
        log.open("wb") as output,
        subprocess.Popen(
            command, bufsize=0, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=output, env=node_environment()
        ) as process,
    ):

        def replace() -> str:
            assert process.stdin is not None
            assert process.stdout is not None
            process.stdin.write(b"\n")
            process.stdout.readline()
            _wait_until_it_answers(process, address, log)
            return address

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
    return f"postgresql://{SUPERUSER}@{address}/{database}"


def _execute(address: str, statement: str) -> None:
    with closing(mynode.connect(address, autocommit=True)) as connection:
        connection.cursor().execute(statement)


def _wait_until_it_answers(process: subprocess.Popen[bytes], address: str, log: Path) -> None:
    deadline = time.monotonic() + START_TIMEOUT_S
    while True:
        try:
            mynode.connect(address).close()
        except mynode.OperationalError as error:
            if process.poll() is not None or time.monotonic() > deadline:
                raise RuntimeError(f"the node did not start:\n{log.read_text('utf-8', 'replace')}") from error
            time.sleep(_LOOK_AGAIN_S)
        else:
            return
