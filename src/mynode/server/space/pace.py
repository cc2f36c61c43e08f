"""Holds bulk work back, so that the other nodes keep up with applying it. Replicas may fall behind.

A near node is asked before each entry. For a distant one that would cost a round trip each, although it may apply them
fast enough. So each time that it has kept up, it is left alone for twice as many entries; each time that it has not,
for half as many.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from math import inf
from typing import Final

import trio

from mynode.actors.cluster_messages import FindOldest, Oldest
from mynode.actors.state_machine.newest_view import NewestView
from mynode.actors.state_machine.state_access import RIGHTS_LEASE_S
from mynode.base.ids import NodeId, Version
from mynode.server.requests.cluster_client import ClusterClient

PATIENCE_S: Final = 1.0
_EXCUSED_S: Final = 20.0
"""Bulk work waits that long for a node, and then leaves it behind for this long. So a dead node costs it 5 %."""
_LEASE_ENDS_S: Final = 1.5 * RIGHTS_LEASE_S
"""Another node's clock may run slower."""
_POLL_S: Final = 0.005
_NEAR_S: Final = 0.005
_MOST_UNASKED: Final = 31
_PAUSE_S: Final = 2 * PATIENCE_S
"""After this long without bulk work, the node's distance and speed are measured again."""


class Pacer:
    """All bulk work of a node shares one, since it is their sum that the others must apply."""

    def __init__(self, client: ClusterClient, newest: NewestView) -> None:
        self._client = client
        self._newest = newest
        self._paced: Version = 0
        self._paces: defaultdict[NodeId, Pace] = defaultdict(Pace)

    async def keep_pace(self, *, is_urgent: bool = False) -> None:
        """Call this before each entry of bulk work. It waits until the others have applied what came before the last.

        Raft waits only until a majority has stored an entry. So the slowest node would fall further and further behind
        with applying them, and all its statements would wait for that.

        Args:
            is_urgent: whether a client waits for the work; see `StateAccess.hurry`.
        """
        wanted, self._paced = self._paced, self._newest.value.version
        others = [peer for peer in self._client.peers_for(None) if not self._client.is_replica(peer)]
        peers = [peer for peer in others if self._paces[peer].must_ask(trio.current_time())]
        await self._until_applied(peers, wanted, is_urgent=is_urgent)

    async def spread(self, version: Version) -> None:
        """Wait until no statement can begin on another node without the rights of this committed version.

        Either that node has applied it, or its lease has run out (`StateAccess.has_newest_rights`).
        """
        peers, began, have_applied = self._client.peers_for(None), trio.current_time(), False
        try:
            asked = [peer for peer in peers if not self._paces[peer].is_excused(began)]
            await self._until_applied(asked, version, is_urgent=True)
            now = trio.current_time()
            have_applied = len(asked) == len(peers) and not any(self._paces[peer].is_excused(now) for peer in asked)
        finally:
            if peers and not have_applied:
                with trio.CancelScope(shield=True):
                    await trio.sleep_until(began + _LEASE_ENDS_S)

    async def _until_applied(self, peers: Iterable[NodeId], wanted: Version, *, is_urgent: bool) -> None:
        request = FindOldest(wanted if is_urgent else 0)

        async def wait(peer: NodeId, pace: Pace) -> None:
            began = trio.current_time()
            with trio.move_on_after(PATIENCE_S):
                if isinstance(answer := await self._client.ask(peer, request), Oldest):
                    pace.answered(trio.current_time() - began, has_kept_up=answer.applied >= wanted)
                while isinstance(answer, Oldest):
                    if answer.applied >= wanted:
                        return
                    await trio.sleep(_POLL_S)
                    answer = await self._client.ask(peer, request)
            pace.leave_behind(trio.current_time())

        async with trio.open_nursery() as nursery:
            for peer in peers:
                nursery.start_soon(wait, peer, self._paces[peer])


class Pace:
    """What this node knows about how another one keeps up."""

    def __init__(self) -> None:
        self._excused_until = self._last_entry = -inf
        self._round_trip_s = inf
        """Its quickest answer. Slower ones may only show that it was busy."""
        self._unasked = self._left = 0

    def must_ask(self, now: float) -> bool:
        """Call this once before each entry."""
        if now > self._last_entry + _PAUSE_S:
            self._round_trip_s, self._unasked, self._left = inf, 0, 0
        self._last_entry, self._left = now, self._left - 1
        return self._left < 0 and not self.is_excused(now)

    def is_excused(self, now: float) -> bool:
        """Whether it was left behind recently."""
        return now < self._excused_until

    def answered(self, after_s: float, *, has_kept_up: bool) -> None:
        """The node's first answer before an entry has taken this long."""
        self._round_trip_s = min(self._round_trip_s, after_s)
        unasked = min(2 * self._unasked + 1, _MOST_UNASKED) if has_kept_up else self._unasked // 2
        self._unasked = self._left = unasked if self._round_trip_s > _NEAR_S else 0

    def leave_behind(self, now: float) -> None:
        """The node is down, or has not caught up within `PATIENCE_S`."""
        self._excused_until, self._unasked = now + _EXCUSED_S, 0
