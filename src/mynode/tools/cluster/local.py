"""`mynode cluster`: runs a cluster on this machine, and prints how to use it."""

from __future__ import annotations

import os
import sys
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import TypeAlias

import trio

from mynode.base.address import Address
from mynode.base.errors import AddressInUseError, ConfigError, OperationRefusedError
from mynode.base.frozen import replace
from mynode.base.ids import NodeId
from mynode.base.process.control_groups import available_cores
from mynode.base.security.access import parse_target
from mynode.base.security.cluster_token import ClusterToken
from mynode.config import automatic_workers, read_memory
from mynode.loop.poller import open_poller
from mynode.raft.membership import ChangeKind, MembershipChange
from mynode.server.rpc.bridge import open_bridge
from mynode.server.rpc.operator import ask_members
from mynode.tools.cluster import survey
from mynode.tools.cluster.directory import (
    ClusterPlan,
    check_addresses_free,
    check_data_is_there,
    local_members,
    open_cluster_directory,
    write_node_configs,
)
from mynode.tools.cluster.faults import Faults
from mynode.tools.cluster.launcher import Launcher
from mynode.tools.cluster.terminal import Terminal
lazy from mynode.base.process.memory import process_memory
lazy from mynode.client.proxy.process import ProxyConfig, run_proxy
lazy from mynode.server.observability.logging import configure_logging
lazy from mynode.tools.cluster.admin.leader import ask_leader
lazy from mynode.tools.cluster.admin.members import change_members, wait_for_replica

DEFAULT_BASE_PORT = 9601
DEFAULT_DIRECTORY = Path("data")
MEMORY_PERCENT = 75
"""The share of the machine's memory for all nodes together."""
_PATIENCE_S = 20
"""If no leader is elected within this time, the launcher says so."""

ServeConsole: TypeAlias = Callable[[ClusterPlan, Address, Faults], Awaitable[None]]


def run_local_cluster(nodes: int, replicas: int, base_port: int, directory: Path, serve_console: ServeConsole) -> None:
    """Run the cluster, its console and its proxy until a signal.

    Raises `ConfigError`, `DataDirectoryError`, `AddressInUseError`.
    """
    members = local_members(nodes, base_port) | local_members(nodes + replicas, base_port)
    terminal = Terminal(sys.stdout)
    with open_cluster_directory(directory, members, replicas) as opened:
        check_addresses_free(opened.addresses)
        check_data_is_there(opened)
        plan = replace(opened, proxy=_if_free("proxy", base_port - 2, terminal))
        # Only this machine reaches the nodes and the proxy, so the proxy's clients may count as local ones.
        trust = {} if "MYNODE_CERT_FILE" in os.environ else {"insecure": True}
        memory = f"{MEMORY_PERCENT // len(members)}%"
        write_node_configs(plan, {"log_format": "console", "max_memory": memory, **trust})
        _share_cores(len(members), os.environ.get("MYNODE_MAX_MEMORY", memory))
        terminal.say(f"starting {_size(plan)} with data in {directory}")
        console = _if_free("console", base_port - 1, terminal)
        listening = trio.Event()
        announce = partial(_announce_leader, plan, terminal, console, listening)
        beside: list[Callable[[Faults], Awaitable[None]]] = [announce]
        if console is not None:
            beside.append(partial(serve_console, plan, console))
        if plan.proxy is not None:
            beside.append(partial(_serve_proxy, plan, plan.proxy, listening))
        launcher = Launcher(plan, terminal, *beside)
        launcher.fork_nodes()
        trio.run(_run, launcher)


async def _run(launcher: Launcher) -> None:
    async with open_poller(owns_process=True):  # for the proxy
        await launcher.run()


def _share_cores(nodes: int, max_memory: str) -> None:
    """Give the nodes that this process starts as many workers as `auto` means for their part of the machine."""
    if os.environ.get("MYNODE_WORKERS", "auto") == "auto":
        with suppress(ValueError):  # The nodes report a wrong size.
            os.environ["MYNODE_WORKERS"] = str(automatic_workers(available_cores() // nodes, read_memory(max_memory)))


def _if_free(what: str, port: int, terminal: Terminal) -> Address | None:
    try:
        check_addresses_free([address := Address.parse(f"127.0.0.1:{port}")])
    except (AddressInUseError, ConfigError) as error:
        terminal.say(f"there is no {what}: {error.message}")
        return None
    return address


async def _serve_proxy(plan: ClusterPlan, address: Address, listening: trio.Event, _: Faults) -> None:
    """In the launcher's process, which has most of its code already."""
    configure_logging("warning", "console")
    ca = {name: value for name, value in os.environ.items() if name == "MYNODE_CA"}
    config = ProxyConfig(address, {"": parse_target(",".join(map(str, plan.addresses)), ca)})
    async with open_bridge(), trio.open_nursery() as nursery:
        await nursery.start(partial(run_proxy, config, memory=process_memory()))
        listening.set()


async def _announce_leader(
    plan: ClusterPlan, terminal: Terminal, console: Address | None, listening: trio.Event, _: Faults
) -> None:
    """Wait for a leader, and until the proxy is `listening`. Then print how to connect."""
    leader, voters = None, tuple(plan.voters.values())
    with trio.move_on_after(_PATIENCE_S):
        leader = await survey.wait_for_leader(voters)
    if leader is None:
        terminal.say(f"no leader was elected within {_PATIENCE_S} s; see the nodes' logs above")
        leader = await survey.wait_for_leader(voters)
    if plan.replicas:
        await _add_replicas(plan, terminal)
    if plan.proxy is not None:
        with trio.move_on_after(_PATIENCE_S):
            await listening.wait()
    terminal.say(_welcome(plan, leader, console))


async def _add_replicas(plan: ClusterPlan, terminal: Terminal) -> None:
    """Add those that are no members yet, move those that have another port now, and give them a moment to catch up."""
    cluster, token = parse_target(",".join(map(str, plan.voters.values()))), ClusterToken.read(plan.token_file)
    async with open_bridge():
        known = {
            member.node_id: member.address
            for member in (await ask_leader(cluster, partial(ask_members, token=token))).members
        }
        for node_id in plan.replicas:
            kind, address = ChangeKind.MOVE if node_id in known else ChangeKind.ADD_REPLICA, str(plan.members[node_id])
            try:
                if known.get(node_id) != address:
                    await change_members(cluster, token, MembershipChange(kind, node_id, address))
                with trio.move_on_after(_PATIENCE_S):
                    await wait_for_replica(cluster, token, node_id)
            except OperationRefusedError as error:
                terminal.say(f"node {node_id} is not a replica: {error.message}")


def _size(plan: ClusterPlan) -> str:
    replicas = f" and {len(plan.replicas)} replica{'s' * (len(plan.replicas) > 1)}" if plan.replicas else ""
    return f"{len(plan.voters)} nodes{replicas}"


def _welcome(plan: ClusterPlan, leader: NodeId, console: Address | None) -> str:
    first = plan.addresses[0]
    everyone = ",".join(str(address) for address in plan.addresses)
    shell = f"{_program()} sql"
    if first.port != DEFAULT_BASE_PORT:
        shell += f" {everyone.replace(',', ' ')}"
    return "\n".join(
        [
            "",
            f"MyNode is ready: {_size(plan)}, node {leader} leads. Ctrl-C stops them; the data stays.",
            "",
            *([f"  See it work http://{console}"] if console else []),
            *([f"  Any driver  psql postgresql://mynode@{plan.proxy}/mynode"] if plan.proxy else []),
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
