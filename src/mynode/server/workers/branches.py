"""Spreads the sessions of a relay over the processes of a node. Its client notices nothing.

The core keeps the stream, with its TLS, logins and pings. It reads only the session's id of each request, and passes
the bytes on. In the worker, a *branch* is a `Relay` of its own for these sessions, and sends its replies back encoded.

    proxy ══ stream ══ core: `Fork` ─┬─ the core's own sessions
                                     ├─ `Trunk` ══ link ══ worker 1: `Branch`
                                     └─ `Trunk` ══ link ══ worker 2: `Branch`

Invariant: all requests of a session go to one process, until that has nothing left of the session. The node's lock
client knows a session by its process id, so a former self in another process could release the locks of the new one.
The sessions of a frozen worker cannot wait for that. They move at once, and the core *fences* the worker: it ignores
the replies and lock messages of their former selves. Late writes are harmless, as they are from a frozen node.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Set
from itertools import count
from typing import Final

import trio

from mynode.actors.rpc_front.relay import Lobby, Relay
from mynode.base.errors import ProtocolViolationError
from mynode.base.ids import SessionId
from mynode.base.limits import MIB
from mynode.server.rpc.batches import pack_batch
from mynode.server.rpc.relay_codec import NodeCodec, addressed_items, encode_gone
from mynode.server.workers.link import Link
from mynode.server.workers.messages import BranchReplies, BranchRequests, CloseBranch, HoldBranch, OpenBranch
from mynode.session.relay import Pong

_UNTAKEN_BYTES: Final = 4 * MIB
"""If more replies wait for a relay's client, its branches hold theirs back."""


class Trunk:
    """The core's end of all branches in one worker.

    Attributes:
        homes: for each session that the worker may have, its last relay, and the number of its last batch.
        fenced: the sessions that have moved while the worker was frozen, until it has nothing left of them. Meanwhile
            it gets no requests.
    """

    def __init__(self, link: Link) -> None:
        self.link = link
        self.homes: dict[SessionId, tuple[Fork, int]] = {}
        self.fenced: set[SessionId] = set()
        self.forks: dict[int, Fork] = {}
        self.batches = 0

    def receive(self, replies: BranchReplies) -> None:
        """Pass replies on to their relay, if that is still open."""
        if (fork := self.forks.get(replies.branch)) is not None:
            fork.receive(self, replies)


class Router:
    """Knows which worker has which roaming session. `choose` returns the worker for a new one; None for the core."""

    def __init__(self, choose: Callable[[], Trunk | None]) -> None:
        self.trunks: dict[SessionId, Trunk] = {}
        self._choose = choose
        self.branch_numbers = count(1)

    def fork(self, relay: Relay) -> Fork:
        """The `Branches` of a new relay."""
        return Fork(self, relay)

    def place(self, session: SessionId, lobby: Lobby) -> Trunk | None:
        """The worker for a session that is in none."""
        if session in lobby.guests or (trunk := self._choose()) is None:
            return None
        if any(backend.session == session for backend in lobby.registry.backends.by_pid.values()):
            return None
        self.trunks[session] = trunk
        return trunk

    def keep_only(self, trunk: Trunk, sessions: Set[SessionId], batches: int) -> None:
        """After so many batches, the worker has only these sessions."""
        for session in trunk.homes.keys() - sessions:
            if trunk.homes[session][1] <= batches:
                del trunk.homes[session], self.trunks[session]

    def lose(self, trunk: Trunk) -> None:
        """The worker is dead or frozen, so its sessions must go on elsewhere."""
        for session, (fork, _) in trunk.homes.items():
            del self.trunks[session]
            fork.add([encode_gone(session)])
        trunk.fenced.update(trunk.homes)
        trunk.homes.clear()
        for fork in list(trunk.forks.values()):
            fork.close_branch(trunk)


class Fork:
    """The core's end of the branches of one relay. Implements `Branches`."""

    def __init__(self, router: Router, relay: Relay) -> None:
        self._router, self._relay = router, relay
        self._branches: dict[Trunk, int] = {}
        """Their numbers. None is reused, so that the last replies of a closed branch reach nobody."""
        self._held: dict[Trunk, int] = {}
        """Those of the branches that hold their replies back."""
        self._items: list[bytes] = []
        self._untaken_bytes = 0

    @property
    def has_replies(self) -> bool:
        """See `Branches`."""
        return bool(self._items)

    def route(self, batch: bytes | memoryview) -> bytes | memoryview:
        """See `Branches`. Until somebody has logged in, new sessions stay in the core."""
        relay, router = self._relay, self._router
        parts: defaultdict[Trunk | None, list[bytes]] = defaultdict(list)
        kept: set[SessionId | None] = {None}
        for session, is_statement, item in () if relay.is_closed else addressed_items(batch):
            trunk = None
            if session is not None and session not in kept:
                trunk = router.trunks.get(session)
                if trunk is None and is_statement and relay.has_admitted:
                    trunk = router.place(session, relay.lobby)
                if trunk is None:
                    kept.add(session)
                elif is_statement:
                    trunk.homes[session] = self, trunk.batches + 1
            parts[trunk].append(item)
        for trunk, items in parts.items():
            if trunk is not None:
                self._send(trunk, pack_batch(items))
        return batch if len(parts) == (None in parts) else pack_batch(parts[None])

    def _send(self, trunk: Trunk, batch: bytes) -> None:
        if (number := self._branches.get(trunk)) is None:
            number = self._branches[trunk] = next(self._router.branch_numbers)
            trunk.forks[number] = self
            trunk.link.tell(OpenBranch(number, self._relay.caller, self._relay.user, self._relay.user_id))
        trunk.batches += 1
        trunk.link.tell(BranchRequests(number, batch))

    def receive(self, trunk: Trunk, replies: BranchReplies) -> None:
        """Take the replies of a branch."""
        self._relay.has_admitted |= replies.has_admitted
        self.add(replies.items)
        if replies.is_closed:
            self._relay.close()
        elif self._untaken_bytes > _UNTAKEN_BYTES and trunk not in self._held:
            self._held[trunk] = replies.branch
            trunk.link.tell(HoldBranch(replies.branch, is_held=True))

    def add(self, items: list[bytes]) -> None:
        """Queue encoded replies."""
        if not self._relay.is_closed:
            self._items += items
            self._untaken_bytes += sum(map(len, items))
            self._relay.tell_news()

    def take(self) -> list[bytes]:
        """See `Branches`."""
        while self._held:
            trunk, number = self._held.popitem()
            trunk.link.tell(HoldBranch(number, is_held=False))
        items, self._items, self._untaken_bytes = self._items, [], 0
        return items

    def close(self) -> None:
        """See `Branches`."""
        for trunk in list(self._branches):
            self.close_branch(trunk)

    def close_branch(self, trunk: Trunk) -> None:
        """End the relay's sessions in this worker, and take no more of its replies."""
        number = self._branches.pop(trunk)
        self._held.pop(trunk, None)
        del trunk.forks[number]
        trunk.link.tell(CloseBranch(number))


class Branch:
    """A worker's part of a relay."""

    def __init__(self, number: int, relay: Relay, link: Link) -> None:
        self._number, self.relay, self._link = number, relay, link
        self._codec = NodeCodec(is_for_proxy=relay.user is None, refuse=relay.refuse)
        self._writing = trio.CancelScope()
        self._is_held = False

    def submit(self, batch: bytes) -> None:
        """Take a batch of requests. A malformed one closes the relay."""
        try:
            self.relay.submit(self._codec.decode(batch))
        except ProtocolViolationError:
            self.relay.close()

    def hold(self, *, is_held: bool) -> None:
        """While it is held, its sessions wait as they do for any client that does not read."""
        self._is_held = is_held
        self.relay.tell_news()

    async def run(self) -> None:
        """Send replies until the relay is closed."""
        with self._writing:
            await self.relay.serve(self.write)

    def write(self) -> None:
        """Send the waiting replies."""
        relay = self.relay
        if relay.is_closed or not self._is_held:
            items = self._codec.encode([each for each in relay.take_replies() if type(each) is not Pong])
            if items or relay.is_closed:
                self._link.tell(BranchReplies(self._number, items, relay.has_admitted, relay.is_closed))
        if relay.is_closed:
            self._writing.cancel()


def shed_sessions(lobby: Lobby) -> None:
    """Dismiss up to half of the sessions: those of proxies that are idle, and lose nothing by a move."""
    seal, roles, backends = lobby.registry.seal, lobby.known_roles(), lobby.registry.backends.by_pid
    movable = [
        (backend.activity.started, guest.id, guest)
        for guest in lobby.guests.values()
        if (ticket := guest.client.ticket) is not None and ticket.credential == seal.credential(roles, guest.user)
        if (backend := backends.get(guest.pid)) is not None and backend.is_unattached
    ]
    for _, _, guest in sorted(movable)[: len(backends) // 2]:
        guest.dismiss()
