"""Processes of the last release, which tools/install_release installs."""

import subprocess
from pathlib import Path

import pytest
import trio

from mynode.tools.cluster.launcher import node_command, node_environment
from tests.support.forked_nodes import open_node

RELEASE = Path(__file__).parents[2] / ".venv-release"
PYTHON = str(RELEASE / "bin" / "python")
MARKS = [
    pytest.mark.cluster,
    pytest.mark.may_skip,
    pytest.mark.skipif(not (RELEASE / ".done").exists(), reason="tools/install_release has not installed the release"),
]


def environment():
    return {**node_environment(), "PYTHONPATH": ""}


def opener(upgraded):
    """An `open_node` that starts this release on the nodes that are in the set by then, and the last one on others."""

    async def open_either(plan, node_id, log):
        if node_id in upgraded:
            return await open_node(plan, node_id, log)
        with log.open("ab") as file:
            return await trio.lowlevel.open_process(
                [PYTHON, *node_command(plan, node_id)[1:]],
                stdin=subprocess.PIPE,
                stdout=file,
                stderr=file,
                env=environment(),
                start_new_session=True,
            )

    return open_either


async def run_old_mynode(*arguments):
    """The exit code of its command, and all that it wrote."""
    ended = await trio.run_process(
        [PYTHON, "-m", "mynode", *map(str, arguments)],
        capture_stdout=True,
        stderr=subprocess.STDOUT,
        env=environment(),
        check=False,
    )
    return ended.returncode, ended.stdout.decode()
