"""Runs a node in its own process, for tests that do not use Trio, and replaces it between tests."""

from __future__ import annotations

import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

import mynode
from mynode.cluster.directory import ClusterPlan, write_node_configs
from mynode.cluster.launcher import node_command, node_environment
from mynode.testing.cluster import START_TIMEOUT_S, free_addresses

_LOOK_AGAIN_S: Final = 0.01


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
