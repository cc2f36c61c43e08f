"""The links to other nodes, opened and closed as members join and leave.

A member's address is the one in the cluster's configuration, in the log. But the log can only change while a majority
reaches each other, and a node that is behind has an old configuration. So two other addresses help nodes to meet:

| address                          | is used                                      | enters the log                 |
|----------------------------------|----------------------------------------------|--------------------------------|
| in this node's setting `members` | unless the member announces the log's        | if the member announces it too |
| announced by the member          | for the link, if the usual address fails     | by `mynode members move`       |

The setting comes before the log so that a copy of a cluster, started at other addresses, never contacts the original.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from math import inf
from random import Random
from typing import Final

import trio

from mynode.actors.inbox import Inbox
from mynode.actors.ports import PeerTransport, SentMessages
from mynode.actors.protocol import PeerBatch, RaftMessage
from mynode.actors.raft.peer_link import PeerLink
from mynode.base.address import Address
from mynode.base.errors import ConfigError
from mynode.base.ids import NodeId
from mynode.base.limits import MAX_PEERS, PEER_OUTBOX_MESSAGES
from mynode.base.log import Log
from mynode.raft.membership import Membership

log = Log(__name__)

LINGER_S: Final = 10.0
"""A link to a node that is not a member is closed this long after the last message to it."""


@dataclass(slots=True)
class _Link:
    sender: PeerLink | None
    """None without a transport."""
    scope: trio.CancelScope = field(default_factory=trio.CancelScope)
    """Ends the link. The deadline is infinite for members."""


class PeerLinks:
    """A `PeerLink` for each other member, and temporary ones for nodes that are not members.

    This node must also answer nodes that it does not know as members: the leader that introduces a joining node to the
    cluster, a node that must learn that it was removed, or one that was removed a moment ago. Such a node announces its
    address through `greet`.

    Args:
        addresses: addresses from the node's settings, see above.
        transport: None for a node without peers.
        displaced: set when another node knows this node with another data directory.

    Attributes:
        counts: counters of sent messages, for clients that watch the node.

    Invariants: there is at most one link per node, and at most `MAX_PEERS` links to nodes that are not members.
    """

    def __init__(
        self,
        node_id: NodeId,
        *,
        raft: Inbox[RaftMessage],
        transport: PeerTransport | None,
        random: Random,
        addresses: Mapping[NodeId, Address],
        displaced: trio.Event,
    ) -> None:
        self._node_id = node_id
        self._raft = raft
        self._transport = transport
        self._random = random
        self._addresses = addresses
        self._displaced = displaced
        self._membership = Membership()
        self._announced: dict[NodeId, Address] = {}
        self._links: dict[NodeId, _Link] = {}
        self._nursery: trio.Nursery | None = None
        self.counts: list[SentMessages] = []

    async def run(self) -> None:
        """Run the links until cancelled."""
        async with trio.open_nursery() as nursery:
            self._nursery = nursery
            for peer, link in self._links.items():
                nursery.start_soon(self._run_link, peer, link)
            try:
                await trio.sleep_forever()
            finally:
                self._nursery = None

    def address(self, node_id: NodeId, membership: Membership) -> Address | None:
        """A member's address, if it is known."""
        setting = self._addresses.get(node_id)
        try:
            recorded = Address.parse(membership.members[node_id])
        except KeyError, ConfigError:
            return setting
        return (
            recorded if setting is None or setting.is_wildcard or self._announced.get(node_id) == recorded else setting
        )

    def agreed_address(self, node_id: NodeId) -> str:
        """The address on which this node's settings and that node itself agree; empty if there is none."""
        setting = self._addresses.get(node_id)
        if setting is None or setting.is_wildcard:
            return ""
        return str(setting) if node_id == self._node_id or self._announced.get(node_id) == setting else ""

    def update(self, membership: Membership) -> None:
        """The members have changed: open links to new ones, and let the others expire."""
        self._membership = membership
        for peer, link in self._links.items():
            if peer not in membership.members and link.scope.deadline == inf:
                link.scope.deadline = trio.current_time() + LINGER_S
        for peer in membership.members:
            address = self.address(peer, membership)
            if peer != self._node_id and address is not None:
                link = self._open(peer, address)
                link.scope.deadline = inf
                if link.sender is not None:
                    link.sender.incarnation = membership.incarnations.get(peer, "")

    def greet(self, peer: NodeId, address: Address) -> None:
        """The node `peer`, perhaps not a member, has opened a stream to this node and can be reached at `address`."""
        link = self._links.get(peer)
        if link is not None and link.sender is not None:
            link.sender.peer_is_there()
        if link is not None and link.scope.deadline == inf:
            self._announced[peer] = address
            self.update(self._membership)
            return
        strangers = [each for each, link in self._links.items() if link.scope.deadline < inf]
        if peer in strangers or len(strangers) < MAX_PEERS:
            self._announced[peer] = address
            self._open(peer, address).scope.deadline = trio.current_time() + LINGER_S

    def __contains__(self, peer: NodeId) -> bool:
        return peer in self._links

    def post(self, peer: NodeId, batch: PeerBatch) -> bool:
        """Send messages to a peer. Returns False, and drops them, if there is no link or its queue is full."""
        link = self._links.get(peer)
        if link is None:
            return False
        if peer not in self._membership.members and link.scope.deadline < inf:
            link.scope.deadline = trio.current_time() + LINGER_S
        for sent in self.counts:
            sent.update([(peer, type(message).__name__) for message in batch])
        return link.sender is None or link.sender.post(batch)

    def _open(self, peer: NodeId, address: Address) -> _Link:
        """The link to a peer. One that uses this address, or the one that the peer has announced, is kept."""
        announced = self._announced.get(peer, address)
        addresses = (address,) if announced == address or announced.is_wildcard else (address, announced)
        link = self._links.get(peer)
        if link is None or (link.sender is not None and link.sender.address not in addresses):
            if link is not None:
                link.scope.cancel()
            link = self._links[peer] = self._make_link(peer, address)
            if self._nursery is not None:
                self._nursery.start_soon(self._run_link, peer, link)
        if link.sender is not None:
            link.sender.addresses = addresses
        return link

    def _make_link(self, peer: NodeId, address: Address) -> _Link:
        inbox: Inbox[PeerBatch] = Inbox(PEER_OUTBOX_MESSAGES)
        sender = None
        if self._transport is not None:
            sender = PeerLink(
                peer,
                address,
                inbox=inbox,
                raft=self._raft,
                transport=self._transport,
                random=self._random,
                displaced=self._displaced,
            )
        return _Link(sender)

    async def _run_link(self, peer: NodeId, link: _Link) -> None:
        if link.sender is not None:
            with link.scope:
                await link.sender.run()
        if self._links.get(peer) is link:
            del self._links[peer]
            self._announced.pop(peer, None)
