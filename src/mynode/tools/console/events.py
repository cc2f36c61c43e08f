"""What the console tells an open page. Each event is a message of its WebSocket: a JSON array of a name and data.

| event     | data                                                                                                |
|-----------|-----------------------------------------------------------------------------------------------------|
| `session` | the `addresses` at which statements can run, and whether the cluster is `breakable`                 |
| `node`    | a node's `address`, and an `error`, or its `status`, `sent`, `totals`, `lease` (`server.rpc.watch`) |
| `verdict` | the first line of `mynode status`                                                                   |
| `faults`  | everything that is broken, see `tools.cluster.faults.Faults.report`                                 |
| `bank`    | the state of the bank, see `tools.console.bank`                                                     |
| `proxy`   | its `address`, and an `error`, or its `sessions` by node, its `moves`, and its `replays` by result  |
| `answer`  | the result or the error of a statement, see `tools.console.answers`                                 |
| `box`     | whether the SQL box is `busy`; its `transaction`, `database` and `state`, see `statements`          |
| `trouble` | a sentence about an order that was refused                                                          |
"""

from __future__ import annotations

import json
from collections.abc import Awaitable, Callable
from typing import Final, TypeAlias

import trio
from starlette.websockets import WebSocket

from mynode.actors.ports import NodeStatus
from mynode.base.address import Address
from mynode.base.errors import MyNodeError
from mynode.base.ids import NodeId
from mynode.base.security.access import Target
from mynode.server.rpc.watch import NodeReport, Reports, open_reports
from mynode.tools.cluster.admin.verdict import verdict

Emit: TypeAlias = Callable[[str, object], Awaitable[None]]
"""Sends an event: its name and data."""

SILENCE_S: Final = 2.5
"""The page shows a node as down after it has been silent for this long."""
RETRY_S: Final = 0.5
MAX_NODES: Final = 32


def emitter(socket: WebSocket) -> Emit:
    """Sends events over this socket, for any number of tasks."""
    one_at_a_time = trio.Lock()

    async def emit(name: str, data: object) -> None:
        async with one_at_a_time:
            await socket.send_text(json.dumps([name, data], default=_json_value))

    return emit


async def tell_nodes(cluster: Target, answering: dict[NodeId, Address], emit: Emit) -> None:
    """Report on all members until cancelled, and note where they are `answering`. Use it inside `open_bridge`."""
    known: set[Address] = set()
    statuses: dict[Address, NodeStatus | None] = {}

    def watch(*addresses: Address) -> None:
        for address in addresses:
            if address not in known and len(known) < MAX_NODES:
                known.add(address)
                nursery.start_soon(tell_node, address)

    async def tell_next(address: Address, reports: Reports) -> None:
        with trio.move_on_after(SILENCE_S) as silence:
            report = await reports.next()
        if silence.cancelled_caught:
            await tell_error(address, "it does not answer")
        else:
            answering[report.status.node_id], statuses[address] = address, report.status
            watch(*(peer.address for peer in report.status.peers))
            await emit("node", {"address": address} | _shown(report))

    async def tell_error(address: Address, error: str) -> None:
        for node in [node for node, at in answering.items() if at == address]:
            del answering[node]
        statuses[address] = None
        await emit("node", {"address": address, "error": error})

    def judged() -> str | None:
        """None until each node has answered or failed."""
        return verdict([it.fields() for it in statuses.values() if it]) if known == statuses.keys() else None

    async def tell_node(address: Address) -> None:
        while True:
            try:
                async with open_reports(address, cluster.access) as reports:
                    while True:
                        await tell_next(address, reports)
            except MyNodeError as error:
                await tell_error(address, error.message)
            await trio.sleep(RETRY_S)

    async with trio.open_nursery() as nursery:
        watch(*cluster.addresses)
        await tell_changes("verdict", judged, emit)


def _shown(report: NodeReport) -> dict[str, object]:
    totals = [report.statements, report.statement_s, report.syncs, report.sync_s]
    sent = [[*kind, count] for kind, count in report.sent.items()]
    return {"status": report.status, "sent": sent, "totals": totals, "lease": report.has_lease}


async def tell_changes(name: str, state: Callable[[], object], emit: Emit) -> None:
    """Send this state now, and within 0.2 s of each change."""
    told: object = None
    while True:
        now = state()
        if now != told:
            await emit(name, now)
            told = now
        await trio.sleep(0.2)


def _json_value(value: object) -> object:
    return value.fields() if isinstance(value, NodeStatus) else str(value)
