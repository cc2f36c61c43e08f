"""Strangers, and a second node with a member's number, against a cluster of real processes that goes on working."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

import pytest
import trio

import mynode.trio
from mynode.actors.ports import NodeStatus
from mynode.actors.raft.peer_link import LAST_RETRY_S
from mynode.base.address import Address
from mynode.base.errors import ConnectionFailedError
from mynode.base.ids import NodeId
from mynode.base.process.exit_codes import EXIT_DAMAGED
from mynode.server.rpc.bridge import open_bridge
from mynode.server.rpc.call import open_call
from mynode.server.rpc.generated.mynode import v1
from mynode.server.rpc.methods import PEER_STREAM
from mynode.testing.cluster import RealCluster, free_addresses
from tests.support.forked_nodes import STEADY_LEADER, real_cluster, run_mynode
from tests.support.load import load

pytestmark = pytest.mark.cluster


async def test_strangers_and_a_copied_configuration_stop_no_member(tmp_path: Path) -> None:
    async with real_cluster(tmp_path, nodes=3, settings=STEADY_LEADER) as cluster:
        await cluster.wait_for_leader()
        async with mynode.trio.connect(",".join(map(str, cluster.addresses))) as client, load(client, 2) as work:
            await work.more(20)
            await cluster.wait_until_caught_up()
            before = await cluster.statuses()
            await greet_without_token(before, cluster.addresses)
            await work.more(20)
            await start_a_copy_of(3, cluster)
            await work.more(20)
        after = await cluster.statuses()
        assert [(each.node_id, each.term) for each in after] == [(each.node_id, each.term) for each in before]


async def greet_without_token(nodes: Sequence[NodeStatus], addresses: Sequence[Address]) -> None:
    """The frame that displaces a node, and the greeting that makes a node call back and introduce itself."""
    [trap] = await trio.open_tcp_listeners(0, host="127.0.0.1")
    async with open_bridge(), trap:
        for status, address in zip(nodes, addresses, strict=True):
            for sender in (status.node_id % 3 + 1, 77):
                hello = v1.PeerFrame(
                    sender=sender,
                    receiver=status.node_id,
                    cluster_id=status.cluster_id,
                    address="{}:{}".format(*trap.socket.getsockname()),
                    sender_incarnation="forged",
                    receiver_incarnation="forged",
                )
                with pytest.raises(ConnectionFailedError, match="requires a proof of the cluster's token"):
                    async with open_call(address, PEER_STREAM, hello=hello):
                        pass
        with trio.move_on_after(LAST_RETRY_S) as waiting:
            await trap.accept()
        assert waiting.cancelled_caught, "a node calls a stranger back"


async def start_a_copy_of(node_id: NodeId, cluster: RealCluster) -> None:
    """Somebody copied a configuration, with the token, to another machine: a second node has a member's number."""
    config = cluster.plan.directory / "copy" / "node.toml"
    config.parent.mkdir()
    [elsewhere] = free_addresses(1)
    copied = cluster.plan.config_file(node_id).read_text()
    config.write_text(copied.replace(str(cluster.plan.members[node_id]), str(elsewhere)))
    with trio.fail_after(60):
        code, said = await run_mynode("node", "--config", str(config))
    assert code == EXIT_DAMAGED
    assert "the cluster knows this node with another data directory" in said
