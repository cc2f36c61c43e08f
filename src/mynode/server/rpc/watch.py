"""Watching a node: it streams its status and message counts until the watcher disconnects.

Nothing is counted or built while nobody watches. A node with a watcher spends less than 1 % of a processor on it.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from typing import Final

import trio
from grpclib.server import Stream

from mynode.actors.ports import ClusterPort, NodeStatus, SentMessages
from mynode.base.address import Address
from mynode.base.frozen import Frozen
from mynode.base.measures import Measures
from mynode.base.security.access import PLAIN, Access
from mynode.raft.effects import Role
from mynode.server.rpc.bridge import in_asyncio
from mynode.server.rpc.call import StreamCall, open_call
from mynode.server.rpc.generated.mynode import v1
from mynode.server.rpc.methods import WATCH
from mynode.server.rpc.protobuf import ProtoMessage
from mynode.server.rpc.status import status_from_message, status_to_message

REPORTS_A_SECOND: Final = 3
"""At five a second, an open console page used 3.7 % of the two cores that five nodes shared."""


class NodeReport(Frozen):
    """A node's status, and what it has sent to other nodes since its last report.

    The counts and durations of statements and log syncs are totals since the node started.
    """

    status: NodeStatus
    sent: SentMessages
    statements: int
    statement_s: float
    syncs: int
    sync_s: float
    has_lease: bool


async def send_reports(stream: Stream[v1.WatchRequest, ProtoMessage], cluster: ClusterPort) -> None:
    """Answer `ClusterService.Watch`, in Trio, until cancelled.

    While nothing happens, one report a second is sent. Later reports name peers only if the node leads.
    """
    sent: SentMessages = Counter()
    told: NodeStatus | None = None
    waiting = 0
    with cluster.counting(sent):
        while True:
            status = await cluster.status()
            lasting = replace(status, uptime_ms=0, peers=())
            waiting += 1
            if lasting != told or waiting == REPORTS_A_SECOND:
                shown = status if told is None or status.role is Role.LEADER else replace(status, peers=())
                report = _report(shown, sent, cluster.measures)
                sent.clear()
                await in_asyncio(stream.send_message(report))
                told, waiting = lasting, 0
            # All nodes report at the same moments. Otherwise, those that report first would seem to be behind.
            await trio.sleep(-time.time() % (1 / REPORTS_A_SECOND))


def _report(status: NodeStatus, sent: SentMessages, measures: Measures) -> v1.WatchReport:
    statements, syncs = measures.statements.values(), measures.syncs
    return v1.WatchReport(
        status=status_to_message(status),
        sent=[v1.SentMessages(to=to, kind=kind, count=count) for (to, kind), count in sent.items()],
        statements=sum(each.count for each in statements),
        statement_s=sum(each.total_s for each in statements),
        syncs=syncs.count,
        sync_s=syncs.total_s,
        has_lease=status.role is Role.LEADER and bool(measures.gauges["has_lease", ""]()),
    )


class Reports:
    """The reports of one node, as they arrive."""

    def __init__(self, call: StreamCall[v1.WatchRequest, v1.WatchReport]) -> None:
        self._call = call

    async def next(self) -> NodeReport:
        """Wait for the next report; if several have arrived, they are merged. Raises like `StreamCall.receive`."""
        messages = await self._call.receive()
        sent: SentMessages = Counter()
        for message in messages:
            for each in message.sent:
                sent[each.to, each.kind] += each.count
        last = messages[-1]
        status = status_from_message(last.status or v1.StatusResponse())
        return NodeReport(status, sent, last.statements, last.statement_s, last.syncs, last.sync_s, last.has_lease)


@asynccontextmanager
async def open_reports(address: Address, access: Access = PLAIN) -> AsyncIterator[Reports]:
    """Watch the node at `address`, inside `open_bridge`; raises the errors of `open_call`."""
    async with open_call(address, WATCH, hello=v1.WatchRequest(), access=access) as call:
        yield Reports(call)
