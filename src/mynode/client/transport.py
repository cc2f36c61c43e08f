"""The interface between the client and a connection to a node: over gRPC, in the same process, or a fake for tests."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Protocol

from mynode.actors.ports import NodeStatus
from mynode.loop.dispatcher import Dispatcher, Wait
from mynode.mvcc.cluster_identity import ClusterIdentity
from mynode.session.api import KnownMembers
from mynode.session.relay import RelayReply, RelayRequest

type Checked = RelayReply | KnownMembers
"""What `client.known_cluster` leaves for a link."""
type Received = Checked | ClusterIdentity


class DirectStream(Protocol):
    """The use of a stream without task switches."""

    @property
    def dispatcher(self) -> Dispatcher:
        """Frames arrive in its blocks."""
        ...

    def begin_send(self, requests: Sequence[RelayRequest]) -> Wait | None:
        """Like `TransportStream.send`. Returns the rest of the work, unless everything has left at once."""
        ...

    def divert(self, take: Callable[[Sequence[RelayReply]], None] | None) -> None:
        """While `TransportStream.receive` waits, hand short frames of replies to `take` instead. None ends that."""
        ...


class TransportStream[Message = Received](Protocol):
    """A stream to one node that carries many sessions. One task may send while another one receives.

    It is a relay (`session.relay`), and begins with a `Pong`.
    """

    @property
    def direct(self) -> DirectStream | None:
        """None if it cannot be used without tasks."""
        ...

    async def send(self, requests: Sequence[RelayRequest]) -> None:
        """Send one frame. Raises `ConnectionFailedError` if the stream is broken."""
        ...

    async def receive(self) -> Sequence[Message]:
        """Wait for the next frame: replies, or news about the cluster. An identity is followed by a `Pong`.

        Raises `ConnectionFailedError` if the stream is broken or was closed.
        """
        ...

    async def close(self) -> None:
        """Close the stream, which ends its sessions on the node. Never raises `ConnectionFailedError`."""
        ...


class Transport(Protocol):
    """Opens connections to one node."""

    @property
    def address(self) -> str:
        """The node's display name: `host:port`, or `file:DIR` for an embedded node."""
        ...

    async def connect(self) -> TransportStream:
        """Open a new stream, independent of all others. Raises `ConnectionFailedError`."""
        ...

    async def status(self) -> NodeStatus:
        """The node's own status; works without a quorum. Raises `ConnectionFailedError`."""
        ...
