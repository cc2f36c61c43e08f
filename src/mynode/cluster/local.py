"""`mynode cluster`: runs a cluster on this machine, and prints how to use it."""

from __future__ import annotations

import sys
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path
from typing import TypeAlias

import trio

from mynode.base.address import Address
from mynode.base.errors import AddressInUseError
from mynode.base.ids import NodeId
from mynode.cluster import survey
from mynode.cluster.directory import (
    ClusterPlan,
    check_addresses_free,
    local_members,
    open_cluster_directory,
    write_node_configs,
)
from mynode.cluster.faults import Faults
from mynode.cluster.launcher import Launcher
from mynode.cluster.terminal import Terminal

DEFAULT_BASE_PORT = 9601
DEFAULT_DIRECTORY = Path("data")
MEMORY_PERCENT = 75
"""The share of the machine's memory for all nodes together."""
_PATIENCE_S = 20
"""If no leader is elected within this time, the launcher says so."""

ServeConsole: TypeAlias = Callable[[ClusterPlan, Address, Faults], Awaitable[None]]


def run_local_cluster(nodes: int, base_port: int, directory: Path, serve_console: ServeConsole) -> None:
    """Run the cluster and its console until a signal.

    Raises `ConfigError`, `DataDirectoryError`, `AddressInUseError`.
    """
    members = local_members(nodes, base_port)
    terminal = Terminal(sys.stdout)
    with open_cluster_directory(directory, members) as plan:
        check_addresses_free(plan.addresses)
        write_node_configs(plan, {"log_format": "console", "max_memory": f"{MEMORY_PERCENT // nodes}%"})
        terminal.say(f"starting {nodes} nodes with data in {directory}")
        console = Address("127.0.0.1", base_port - 1)
        beside: list[Callable[[Faults], Awaitable[None]]] = [partial(_announce_leader, plan, terminal, console)]
        try:
            check_addresses_free([console])
        except AddressInUseError as error:
            terminal.say(f"there is no console: {error.message}")
        else:
            beside.append(partial(serve_console, plan, console))
        launcher = Launcher(plan, terminal, *beside)
        launcher.fork_nodes()
        trio.run(launcher.run)


async def _announce_leader(plan: ClusterPlan, terminal: Terminal, console: Address, _: Faults) -> None:
    """Wait for a leader, then print how to connect."""
    leader = None
    with trio.move_on_after(_PATIENCE_S):
        leader = await survey.wait_for_leader(plan.addresses)
    if leader is None:
        terminal.say(f"no leader was elected within {_PATIENCE_S} s; see the nodes' logs above")
        leader = await survey.wait_for_leader(plan.addresses)
    terminal.say(_welcome(plan, leader, console))


def _welcome(plan: ClusterPlan, leader: NodeId, console: Address) -> str:
    first = plan.addresses[0]
    everyone = ",".join(str(address) for address in plan.addresses)
    shell = f"{_program()} sql"
    if first.port != DEFAULT_BASE_PORT:
        shell += f" {everyone.replace(',', ' ')}"
    return "\n".join(
        [
            "",
            f"MyNode is ready: {len(plan.members)} nodes, node {leader} leads. Ctrl-C stops them; the data stays.",
            "",
            f"  See it work http://{console}",
            f"  SQL shell   {shell}",
            f'  Python      mynode.connect("{everyone}")',
            f"  gRPC        grpcurl -plaintext {first} mynode.v1.ClusterService/Status",
            *_where_the_token_is(plan),
            "",
        ]
    )


def _where_the_token_is(plan: ClusterPlan) -> list[str]:
    """A line for operators, unless their commands find the token in the default directory."""
    if plan.directory == DEFAULT_DIRECTORY:
        return []
    return [f"  Operators   export MYNODE_CLUSTER_TOKEN_FILE={plan.token_file}"]


def _program() -> str:
    """The command by which the user can run `mynode`."""
    return sys.argv[0] if Path(sys.argv[0]).name == "mynode" else f"{sys.executable} -m mynode"
