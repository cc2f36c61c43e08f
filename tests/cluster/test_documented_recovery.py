"""The steps of docs/operations.md for a lost majority and for a move, taken from the page and run with real nodes."""

from __future__ import annotations

import json
import os
import re
import shlex
import signal
import textwrap
import tomllib
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
import trio

import mynode.trio
from mynode.base.address import Address
from mynode.testing.cluster import free_addresses
from tests.support.forked_nodes import ForkedProcess, real_cluster, run_mynode, until_answers
from tests.support.launched import free_base_port

pytestmark = pytest.mark.cluster
PAGE = (Path(__file__).parents[2] / "docs" / "operations.md").read_text("utf-8")


class Operator:
    """Follows the page, with free ports for its machines and a temporary directory for /var/lib/mynode."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.machines = dict(zip((1, 2, 3, 5), free_addresses(4), strict=True))
        self.words = {f"db{number}.example.com:9601": str(address) for number, address in self.machines.items()}
        self.words |= {"/var/lib/mynode": str(directory), "9701": str(free_base_port())}
        self.processes: dict[str, ForkedProcess] = {}

    def _section(self, heading: str) -> str:
        text = PAGE.partition(f"### {heading}\n")[2].partition("\n##")[0]
        return re.sub("|".join(map(re.escape, self.words)), lambda found: self.words[found[0]], text)

    def commands(self, heading: str) -> list[list[str]]:
        return list(map(shlex.split, re.findall(r"\$ mynode (.*)", self._section(heading))))

    def settings(self, heading: str) -> list[str]:
        return list(map(textwrap.dedent, re.findall(r"```toml\n(.*?) *```", self._section(heading), re.DOTALL)))

    def start(self, name: str, arguments: list[str], environment: dict[str, str]) -> None:
        self.processes[name] = ForkedProcess(arguments, environment, self.directory / f"{name}.log")

    async def start_node(self, machine: int, settings: str) -> None:
        config = self.directory / f"db{machine}.toml"
        usual = {"listen": str(self.machines[machine]), "data_dir": f"empty-{tomllib.loads(settings)['node_id']}"}
        kept = [f"{key} = {json.dumps(value)}\n" for key, value in usual.items() if key not in tomllib.loads(settings)]
        config.write_text("".join([*kept, settings]))
        self.start(f"db{machine}", ["node", "--config", str(config)], dict(os.environ))
        await until_answers(self.machines[machine])

    async def stop(self, name: str) -> None:
        process = self.processes.pop(name)
        process.send_signal(signal.SIGTERM)
        assert await process.wait() == 0


@asynccontextmanager
async def operating(directory: Path) -> AsyncIterator[Operator]:
    operator = Operator(directory)
    try:
        with trio.fail_after(120):
            yield operator
    finally:
        with trio.CancelScope(shield=True):
            for process in operator.processes.values():
                process.send_signal(signal.SIGKILL)
                await process.wait()


async def run(*arguments: str) -> str:
    code, said = await run_mynode(*arguments)
    assert code == 0, said
    return said


async def rows(address: Address, statement: str) -> list[tuple[object, ...]]:
    async with mynode.trio.connect(str(address)) as client:
        return list((await client.execute(statement)).rows)


async def test_a_recovered_cluster_grows_again_and_one_of_its_nodes_moves(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with real_cluster(tmp_path, nodes=3) as old:
        await old.wait_for_leader()
        await rows(old.addresses[0], "CREATE TABLE t AS SELECT 1 AS n")
        await old.wait_until_caught_up()
    old.plan.node_directory(1).rename(tmp_path / "data")
    without_token = dict(os.environ)
    monkeypatch.setenv("MYNODE_CLUSTER_TOKEN_FILE", str(old.plan.token_file))

    async with operating(tmp_path) as operator:
        lost, machines = "If a majority is lost", operator.machines
        recover, look, *additions = operator.commands(lost)
        operator.words["5f0c1d2e3a4b6978"] = re.findall(r'cluster_id is "(\w+)"', await run(*recover))[0]

        operator.start("launcher", look, without_token)
        local = Address("127.0.0.1", int(look[-1]))
        await until_answers(local)
        assert await rows(local, "SELECT n FROM t") == [(1,)]
        await operator.stop("launcher")

        first, second = operator.settings(lost)
        third = second.replace("node_id = 2", "node_id = 3").replace(str(machines[2]), str(machines[3]))
        for machine, settings in enumerate((first, second, third), 1):
            await operator.start_node(machine, settings)
        for addition in additions:
            await run(*addition)

        await operator.stop("db3")
        (moved,), (move,) = operator.settings("Moving a node"), operator.commands("Moving a node")
        await operator.start_node(5, re.sub("advertise.*\n", moved, third))
        assert await rows(machines[5], "INSERT INTO t VALUES (2) RETURNING n") == [(2,)], "it works before the move"
        await run(*move)

        await operator.stop("db1")  # The other two know only what the log says.
        assert await rows(machines[2], "INSERT INTO t VALUES (3) RETURNING n") == [(3,)]
        members = json.loads(await run("members", "list", "--format", "json", str(machines[2])))
        assert [member["address"] for member in members] == [str(machines[number]) for number in (1, 2, 5)]
