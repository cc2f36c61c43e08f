"""Operator commands for a running cluster: finds the leader and sends it the request."""

from __future__ import annotations

import sys
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path
from typing import Any, Final

import trio

from mynode.actors.ports import NodeStatus
from mynode.base.address import Address
from mynode.base.errors import (
    ConnectionFailedError,
    MyNodeError,
    NodeRefusedError,
    NoQuorumError,
    NotLeaderError,
    NotYetError,
    ShuttingDownError,
)
from mynode.base.ids import NodeId
from mynode.base.process.exit_codes import EXIT_DONE, EXIT_FAILED
from mynode.base.security.access import Access, Target, parse_target
from mynode.base.security.cluster_token import ClusterToken
from mynode.server.rpc.bridge import open_bridge
from mynode.server.rpc.operator import ask_status, ask_transfer

PATIENCE_S: Final = 15.0
"""How long to look for a leader."""
_PAUSE_S: Final = 0.2


def token_for(cluster: Target, file: Path) -> ClusterToken | None:
    """The cluster's token; None if the operator logs in as a user instead. Raises `ConfigError`."""
    return None if cluster.access.user is not None else ClusterToken.read(file)


async def ask_leader[T](cluster: Target, ask: Callable[[Address], Awaitable[T]]) -> T:
    """Call `ask` with the leader's address, and repeat that if the leader has changed. Use it inside `open_bridge`.

    Raises:
        ConnectionFailedError: no node can be reached.
        NodeRefusedError: the node that leads does not have the cluster's token.
        NoQuorumError: the nodes know no leader.
        MyNodeError: the leader's answer.
    """
    found: MyNodeError | None = None
    with trio.move_on_after(PATIENCE_S):
        while True:
            try:
                return await ask(await find_leader(cluster))
            except NodeRefusedError:
                raise
            except (NotLeaderError, NoQuorumError, ConnectionFailedError, ShuttingDownError) as error:
                found = error
            await trio.sleep(_PAUSE_S)
    raise found or NoQuorumError("no leader was found in time")


async def ask_leader_patiently[T](cluster: Target, ask: Callable[[Address], Awaitable[T]]) -> T:
    """Like `ask_leader`, also after `NotYetError`. It opens the bridge itself."""
    async with open_bridge():
        deadline = trio.current_time() + PATIENCE_S
        while True:
            try:
                return await ask_leader(cluster, ask)
            except NotYetError:
                if trio.current_time() >= deadline:
                    raise
            await trio.sleep(_PAUSE_S)


async def find_leader(cluster: Target) -> Address:
    """Ask all nodes, and return the leader of the newest term. It need not be among the target's addresses.

    Raises:
        ConnectionFailedError: no node can be reached.
        NoQuorumError: the nodes know no leader.
    """
    statuses: list[tuple[Address, NodeStatus]] = []
    failures: list[MyNodeError] = []

    async def look(address: Address) -> None:
        try:
            statuses.append((address, await ask_status(address, cluster.access)))
        except MyNodeError as error:
            failures.append(error)

    async with trio.open_nursery() as nursery:
        for address in cluster.addresses:
            nursery.start_soon(look, address)
    # A leader that has answered is reached there, even if it has moved and the cluster still has its old address.
    answered = {status.node_id: address for address, status in statuses}
    known = [
        (status.term, answered.get(status.leader_id or 0, status.leader_address))
        for _, status in statuses
        if status.leader_address is not None
    ]
    if known:
        return max(known, key=lambda each: each[0])[1]
    if statuses:
        raise NoQuorumError("the nodes know no leader", hint="Check `mynode status`.")
    raise ConnectionFailedError(f"no node can be reached: {failures[0].message}", hint="Is the cluster running?")


def statuses_by_token(addresses: Sequence[Address], token_file: Path, access: Access) -> dict[Address, dict[str, Any]]:
    """For each node, the fields of its status as JSON has them, or an `error`. Raises `ConfigError`."""
    token = ClusterToken.read(token_file)
    found: dict[Address, dict[str, Any]] = {}

    async def look(address: Address) -> None:
        try:
            found[address] = (await ask_status(address, access, token)).fields()
        except MyNodeError as error:
            found[address] = {"error": error.message}

    async def look_at_all() -> None:
        async with open_bridge(), trio.open_nursery() as nursery:
            for address in addresses:
                nursery.start_soon(look, address)

    trio.run(look_at_all)
    return found


def transfer_leader(target: str, to: NodeId, token_file: Path) -> int:
    """`mynode transfer-leader`. Returns the exit code: 1 if another node leads afterwards."""
    cluster = parse_target(target)
    leader = trio.run(_transfer, cluster, to, token_for(cluster, token_file))
    sys.stdout.write(f"node {leader} leads\n")
    return EXIT_DONE if leader == to else EXIT_FAILED


async def _transfer(cluster: Target, to: NodeId, token: ClusterToken | None) -> NodeId:
    async with open_bridge():
        return await ask_leader(cluster, lambda leader: ask_transfer(leader, to, token, cluster.access))
