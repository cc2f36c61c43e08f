"""Watching a node over gRPC."""

from __future__ import annotations

import trio

from mynode.server.rpc.bridge import open_bridge
from mynode.server.rpc.watch import open_reports
from tests.support.grpc import serving
from tests.support.ports import STATUS, ScriptedNode


async def test_a_node_tells_how_it_is_and_what_it_sends_until_the_watcher_leaves() -> None:
    node = ScriptedNode()
    with trio.fail_after(20):
        async with open_bridge(), serving(node) as address:
            async with open_reports(address) as reports:
                assert (await reports.next()).status == STATUS
                node.watchers[0].update({(2, "Heartbeat"): 3, (3, "AppendRequest"): 1})
                while not (report := await reports.next()).sent:
                    pass
                assert report.sent == {(2, "Heartbeat"): 3, (3, "AppendRequest"): 1}
                assert not (await reports.next()).sent, "each message is reported once"
            while node.watchers:
                await trio.lowlevel.checkpoint()
