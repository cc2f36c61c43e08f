"""One cluster behind the proxy: keeps a relay open to each of its nodes, and spreads the sessions over them."""

from __future__ import annotations

from collections import Counter
from enum import StrEnum
from functools import partial
from itertools import islice
from typing import Final

import trio

from mynode.base.log import Log
from mynode.client.nodes import Node, NodeSet
from mynode.client.proxy.connection import ProxyConnection

log = Log(__name__)

LOOK_S: Final = 0.5
MOVES_PER_LOOK: Final = 8
_AVOIDED: Final = 1_000_000
"""More than any number of sessions."""


class Route(StrEnum):
    """Where a session should be. If no such node is ready, it goes to any other."""

    ANY = "any"
    LEADER = "leader"
    FOLLOWERS = "followers"
    """Any node but the leader, replicas included."""
    REPLICAS = "replicas"
    """A replica, or else a follower."""


DEFAULT_ROUTE: Final = Route.LEADER
"""Short statements cost the cluster less there, and the leader hardly more (benches/transactions.py)."""


class Upstream:
    """Its `run` must run for as long as it is used.

    Attributes:
        connections: those of its clients.
    """

    def __init__(self, nodes: NodeSet) -> None:
        self.nodes = nodes
        self.connections: dict[ProxyConnection, None] = {}
        self.ranks = {route: partial(self._rank, route) for route in Route}

    @property
    def is_ready(self) -> bool:
        """Whether a node with a leader is reached."""
        return any(node.open_link is not None and node.open_link.is_ready for node in self.nodes.nodes)

    def sessions_by_node(self) -> Counter[int]:
        """By node id. A node can be known under two addresses."""
        counts = Counter[int]()
        for node in self.nodes.nodes:
            if (link := node.open_link) is not None and link.pong is not None:
                counts[link.pong.node_id] += len(link.followers)
        return counts

    def _rank(self, route: Route, node: Node) -> float:
        if (link := node.open_link) is None or (pong := link.pong) is None:
            return 0
        distance = {
            Route.ANY: 0,
            Route.LEADER: not pong.is_leader,
            Route.FOLLOWERS: pong.is_leader,
            Route.REPLICAS: pong.is_leader + (not pong.is_replica),
        }[route]
        return distance * _AVOIDED + self.sessions_by_node()[pong.node_id]

    async def run(self) -> None:
        """Reconnect and rebalance, until cancelled."""
        cluster, generation = self.nodes.cluster, 0
        while True:
            if generation != cluster.generation:
                generation = cluster.generation
                log.warning("another cluster has taken over; open sessions end", admits_new=not cluster.is_replaced)
            for node in self.nodes.nodes:
                if node.open_link is None:
                    self.nodes.start(node.try_out)
            await trio.sleep(LOOK_S)
            self._rebalance()

    def _rebalance(self) -> None:
        """Move idle sessions to a node that suits them better, for example one that has come back.

        Sessions with locks, channels, temporary tables or cursors stay, because a move is not without risk for them.
        """
        for rank in dict.fromkeys([each.rank for each in self.connections]):
            best = self.nodes.best((), rank)
            if best is None or best.is_suspect or best.open_link is None or not best.open_link.is_ready:
                return
            gains = {node: rank(node) - rank(best) for node in self.nodes.nodes if node.open_link is not None}
            if (most := max(gains.values())) < 2:
                continue
            movable = (
                each
                for each in self.connections
                if each.rank is rank and each.session.node is not None and gains.get(each.session.node, 0) >= 2
                if each.session.is_idle and each.session.may_relocate
                if not (each.session.journal.holdings.is_bound or each.client.cursors)
            )
            for each in list(islice(movable, min(MOVES_PER_LOOK, int(most) // 2))):
                each.session.relocate(best)
