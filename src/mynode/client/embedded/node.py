"""A node inside the caller's process: a cluster of one, with the same actors and files as any node but no server."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Final

import trio

from mynode.actors.log_store.disk_thread import disk_thread
from mynode.actors.ports import NodeIdentity, NodeStatus, SessionPort
from mynode.actors.rpc_front.logins import Caller, Logins
from mynode.actors.rpc_front.relay import Relay
from mynode.base.address import Address
from mynode.base.errors import ConnectionFailedError, DataDirectoryError, ShuttingDownError
from mynode.relation.roles import SUPERUSER
from mynode.server.node import STOP_TIMEOUT_S, Node, Surroundings, Timing, open_files
from mynode.server.observability.logging import log_warnings_only
from mynode.session.relay import RelayReply, RelayRequest
from mynode.storage.data_directory import CLUSTER_FILE, IDENTITY_FILE

IDENTITY: Final = NodeIdentity(cluster_id="embedded", node_id=1)
ADDRESS: Final = Address("embedded", 1)
_STOPPED: Final = "the embedded node has stopped"


class EmbeddedStream:
    """A client's stream to the node in the same process; a `client.transport.TransportStream` and `DirectStream`."""

    def __init__(self, relay: Relay) -> None:
        self._relay = relay
        self.dispatcher = relay.lobby.dispatcher
        self._take: Callable[[Sequence[RelayReply]], None] | None = None

    @property
    def direct(self) -> EmbeddedStream:
        return self

    async def send(self, requests: Sequence[RelayRequest]) -> None:
        self._relay.submit(requests)
        await trio.lowlevel.checkpoint_if_cancelled()

    def begin_send(self, requests: Sequence[RelayRequest]) -> None:
        self._relay.submit(requests)

    def divert(self, take: Callable[[Sequence[RelayReply]], None] | None) -> None:
        self._take = take

    async def receive(self) -> Sequence[RelayReply]:
        if self._take is not None:
            await self._relay.serve(self._hand_on)
        replies = await self._relay.replies()
        if self._relay.take_facts()[0] is None and not replies:
            raise ConnectionFailedError(_STOPPED)
        return replies

    def _hand_on(self) -> None:
        if (replies := self._relay.take_replies()) and self._take is not None:
            self._take(replies)
        if self._relay.is_closed:
            raise ConnectionFailedError(_STOPPED)

    async def close(self) -> None:
        self._relay.close()
        await trio.lowlevel.checkpoint()


class EmbeddedTransport:
    """Connects to the node in the same process; implements `mynode.client.transport.Transport`."""

    def __init__(self, node: Node, directory: Path) -> None:
        self._node = node
        self._directory = directory

    @property
    def address(self) -> str:
        return f"file:{self._directory}"

    @property
    def sessions(self) -> SessionPort:
        """The node's SQL sessions, for other protocols such as `mynode.server.postgres.server`."""
        return self._node.front

    async def connect(self) -> EmbeddedStream:
        await trio.lowlevel.checkpoint()
        try:
            (front := self._node.front).check_open()
        except ShuttingDownError as error:
            raise ConnectionFailedError(_STOPPED) from error
        return EmbeddedStream(Relay(front, Logins(front), Caller("", is_here=True), SUPERUSER, roams=False))

    async def status(self) -> NodeStatus:
        return await self._node.status()

    async def finish_upgrade(self) -> bool:
        """See `ClusterPort.finish_upgrade`."""
        return await self._node.finish_upgrade()


def _refuse_cluster(directory: Path) -> None:
    """An embedded node would create an empty database beside the cluster's data, which looks as if that were lost."""
    if (directory / IDENTITY_FILE).exists():
        return
    if (directory / CLUSTER_FILE).exists() or any(directory.glob(f"node-*/{IDENTITY_FILE}")):
        raise DataDirectoryError(
            f"{directory} is the data directory of a cluster, not of an embedded database",
            hint=f"Start it with `mynode cluster --data-dir {directory}`, and connect to its address.",
        )


@asynccontextmanager
async def open_embedded(directory: Path) -> AsyncIterator[EmbeddedTransport]:
    """Run a node for the duration of the block, with its data in `directory`, which is created if it does not exist.

    Raises:
        DataDirectoryError: the directory cannot be used, is in use, or belongs to a cluster or to one of its nodes.
        CorruptionError: its raft log is damaged.
    """
    log_warnings_only()
    _refuse_cluster(directory)
    with open_files(directory, IDENTITY) as files, disk_thread() as appender:
        surroundings = Surroundings(appender=appender)
        node = Node(IDENTITY, {IDENTITY.node_id: ADDRESS}, files, timing=Timing(), surroundings=surroundings)
        async with trio.open_nursery() as nursery:
            running = trio.CancelScope(shield=True)  # The node stops in order, even if the caller is cancelled.
            nursery.start_soon(_run, node, running)
            try:
                yield EmbeddedTransport(node, directory)
            finally:
                try:
                    with trio.move_on_after(STOP_TIMEOUT_S, shield=True):
                        await node.front.stop()
                        await node.release_sequences()
                        await node.store_counts()
                finally:
                    running.cancel()


async def _run(node: Node, scope: trio.CancelScope) -> None:
    with scope:
        await node.run()
