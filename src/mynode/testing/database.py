"""Runs a node in its own process, for tests that do not use Trio, and empties its database between tests."""

from __future__ import annotations

import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

import mynode
from mynode.cluster.directory import ClusterPlan, write_node_configs
from mynode.cluster.launcher import node_command, node_environment
from mynode.testing.cluster import START_TIMEOUT_S, free_addresses

_LOOK_AGAIN_S: Final = 0.05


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


def drop_everything(address: str) -> None:
    """Drop all tables and views of the database."""
    with mynode.connect(address, autocommit=True) as connection:
        cursor = connection.cursor()
        for kind, table_type in (("VIEW", "VIEW"), ("TABLE", "BASE TABLE")):
            cursor.execute(
                "SELECT quote_ident(table_name) FROM information_schema.tables"
                " WHERE table_schema = 'public' AND table_type = ?",
                (table_type,),
            )
            names = ", ".join(str(name) for (name,) in cursor.fetchall())
            if names:
                cursor.execute(f"DROP {kind} {names} CASCADE")
