"""An open stream to one node, shared by many sessions."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from enum import IntEnum
from functools import partial
from math import inf
from typing import Final, Protocol

import trio

from mynode.actors.ports import NodeStatus
from mynode.base.errors import ConnectionFailedError, MyNodeError, NodeSilentError
from mynode.base.ids import SessionId, Version
from mynode.client.options import ClientOptions
from mynode.client.transport import Checked, TransportStream
from mynode.loop.dispatcher import Wait
from mynode.loop.turns import Turns
from mynode.session.api import CloseRequest, KnownMembers
from mynode.session.relay import Leave, Ping, Pong, RelayReply, RelayRequest

REPLIES_AT_ONCE: Final = 32
"""After this many replies, let their sessions send the next statements, so that node and client work in parallel."""
CLOSE_TIMEOUT_S: Final = 1.0
PING_S: Final = 0.25
UNREADY_PINGS: Final = 3
"""After an election, the nodes do not all learn of the new leader at the same moment."""


class Attention(IntEnum):
    """How closely a follower wants its node to be watched."""

    NONE = 0
    ALIVE = 1
    """Break the link if the node falls silent."""
    READY = 2
    """Also ping the node, and break the link if it has no majority."""


class Follower(Protocol):
    """A session that takes all messages about it; see `client.lasting`. Neither method may wait."""

    @property
    def attention(self) -> Attention:
        """What it needs now. It may rise only together with a `Link.post`."""

    def receive(self, message: RelayReply) -> None:
        """A message has arrived."""

    def lose(self, link: Link, why: MyNodeError) -> None:
        """The link has failed."""


class Link:
    """Sends waiting requests in shared frames, hands each reply to its session, and detects a dead node.

    Args:
        probe: asks the node for its status over another connection.
        on_members: called with the node's news about the cluster's members.
        is_better_elsewhere: whether another node is ready. It is asked while this one is not.

    Attributes:
        followers: the sessions and logins that get their replies.
        pong: the node's last one.
        version: the version in it.
        heard_at, ready_at: when the node has last sent anything, and has last been ready.

    Invariants: requests are sent in the order of `post`. When the link fails, each follower learns of it once.
    """

    def __init__(
        self,
        stream: TransportStream[Checked],
        *,
        address: str,
        probe: Callable[[], Awaitable[NodeStatus]],
        options: ClientOptions,
        on_members: Callable[[KnownMembers], None] = lambda _: None,
        is_better_elsewhere: Callable[[], bool] = lambda: False,
    ) -> None:
        self._is_better_elsewhere = is_better_elsewhere
        self.followers: dict[SessionId, Follower] = {}
        self.pong: Pong | None = None
        self.version: Version = 0
        self._clock = trio.lowlevel.current_clock().current_time
        self.heard_at = self.ready_at = self._clock()
        self._posted: list[RelayRequest] = []
        self._leaves: list[Leave] = []
        """For the followers that it had when it failed. A node that still hears them keeps their locks for the move."""
        self._greeted, self._followed = trio.Event(), trio.Event()
        self._stream = stream
        self._address = address
        self._probe = probe
        self._release: str | None = None
        self._options = options
        self._on_members = on_members
        self._direct = direct = stream.direct
        self._sender = Turns(None if direct is None else direct.dispatcher)
        self._are_tasks_awake = False
        """Whether `_owed` and `_followed` are both set."""
        self._owed = trio.Event()
        self._frames_heard = 0
        self._failure: str | None = None
        self._scope = trio.CancelScope()

    @property
    def is_open(self) -> bool:
        """Whether the link still works."""
        return self._failure is None

    @property
    def is_ready(self) -> bool:
        """Whether it is an open relay to a node that knows a leader."""
        return self._failure is None and self.pong is not None and self.pong.is_ready

    async def is_relay(self) -> bool:
        """Wait for the node's first frame. Returns whether it has come, and the link is open."""
        if self.pong is None:
            with trio.move_on_after(self._options.connect_timeout):
                await self._greeted.wait()
        return self._failure is None and self.pong is not None

    async def release(self) -> str:
        """The version of the node's program. The first call asks for it, and raises the errors of the probe."""
        if self._release is None:
            self._release = (await self._probe()).version
        return self._release

    def follow(self, session_id: SessionId, follower: Follower) -> None:
        """Add a follower to this open relay."""
        if not self.followers and self.is_ready:  # Nobody has pinged.
            self.ready_at = self.heard_at
        self.followers[session_id] = follower
        self._followed.set()

    def post(self, request: RelayRequest) -> None:
        """Queue a message of a follower. If the link is broken, it is dropped."""
        if self._failure is None:
            self._posted.append(request)
            self._sender.wake()
            if not self._are_tasks_awake:
                self._are_tasks_awake = True
                self._owed.set()
                self._followed.set()

    def fail(self, reason: str, kind: type[ConnectionFailedError] = ConnectionFailedError) -> None:
        """Break the link: every follower loses it with `kind(reason)`, and `run` returns."""
        if self._failure is not None:
            return
        self._failure = reason
        self._posted.clear()
        if self._direct is not None:
            self._direct.divert(None)
        self._greeted.set()
        self._scope.cancel()
        followers, self.followers = self.followers, {}
        self._leaves = [Leave(session_id) for session_id in followers]
        for follower in followers.values():
            follower.lose(self, kind(reason))

    async def run(self) -> None:
        """Carry frames both ways until the link fails or this is cancelled; then close the stream."""
        try:
            with self._scope:
                async with trio.open_nursery() as nursery:
                    nursery.start_soon(self._until_failure, partial(self._sender.serve, self._send_frame))
                    nursery.start_soon(self._until_failure, self._receive_frames)
                    nursery.start_soon(self._until_failure, self._watch)
                    nursery.start_soon(self._until_failure, self._ping)
        finally:
            farewells = [] if self.pong is None else self._farewells()
            self.fail(f"the connection to {self._address} was closed")
            with trio.move_on_after(CLOSE_TIMEOUT_S, shield=True), suppress(ConnectionFailedError):
                if farewells:
                    await self._stream.send(farewells)
            with trio.move_on_after(CLOSE_TIMEOUT_S, shield=True):
                await self._stream.close()

    def _farewells(self) -> list[CloseRequest | Leave]:
        """The client closes. Without these, the node would keep the sessions' locks in case they go on elsewhere."""
        followers, self.followers = self.followers, {}
        unsent = [each for each in self._posted if isinstance(each, CloseRequest)]
        return [*unsent, *map(CloseRequest, followers), *self._leaves]

    async def _until_failure(self, loop: Callable[[], Awaitable[None]]) -> None:
        try:
            await loop()
        except NodeSilentError as error:
            self.fail(error.message, NodeSilentError)
        except MyNodeError as error:
            self.fail(error.message)

    def _send_frame(self) -> Wait | None:
        if not (frame := self._posted):
            return None
        self._posted = []
        return partial(self._stream.send, frame) if self._direct is None else self._direct.begin_send(frame)

    async def _receive_frames(self) -> None:
        if self._direct is not None and self._failure is None:
            self._direct.divert(self._take)
        while True:
            replies = await self._stream.receive()
            self._take(replies[:REPLIES_AT_ONCE])
            for start in range(REPLIES_AT_ONCE, len(replies), REPLIES_AT_ONCE):
                await trio.lowlevel.checkpoint()  # let the sessions run
                await trio.lowlevel.checkpoint()  # let their requests leave
                self._take(replies[start : start + REPLIES_AT_ONCE])

    def _take(self, replies: Sequence[Checked]) -> None:
        self._frames_heard += 1
        self.heard_at = self._clock()
        for reply in replies:
            if isinstance(reply, Pong):
                self.pong, self.version = reply, reply.version
                self.ready_at = self.heard_at if reply.is_ready else self.ready_at
            elif isinstance(reply, KnownMembers):
                self._on_members(reply)
            elif (follower := self.followers.get(reply.session_id)) is not None:
                follower.receive(reply)
        if self._frames_heard == 1:
            self._greeted.set()

    def _is_wanted(self, attention: Attention) -> bool:
        return any(follower.attention >= attention for follower in self.followers.values())

    async def _ping(self) -> None:
        """Break a relay if its node is not ready while another is, or for as long as statements may wait."""
        await self._greeted.wait()
        unready = overdue = 0  # Counting pings instead of seconds forgives a client that was paused itself.
        while True:
            while not (self._options.watches_all_nodes or self._is_wanted(Attention.READY)):
                self._followed, self._are_tasks_awake, unready, overdue = trio.Event(), False, 0, 0
                await self._followed.wait()
                self.ready_at = trio.current_time()  # Nobody has pinged.
                await trio.sleep(PING_S)  # Most statements are over by then.
            asked_at = trio.current_time()
            self.post(Ping())
            await trio.sleep(PING_S)
            unready = 0 if self.is_ready else unready + 1
            overdue = 0 if self.ready_at > asked_at else overdue + 1
            is_late = overdue * PING_S > max(self._options.patience, self._options.probe_timeout)
            if is_late or (
                unready >= UNREADY_PINGS and self._is_wanted(Attention.READY) and self._is_better_elsewhere()
            ):
                raise ConnectionFailedError(f"{self._address} has no majority")

    async def _watch(self) -> None:
        """Break the link if a follower needs the node, which is silent for a while and ignores a probe."""
        while True:
            await self._owed.wait()
            heard = self._frames_heard
            await trio.sleep(min(self._options.probe_after, 2 * PING_S if self._is_wanted(Attention.READY) else inf))
            if not (self._options.watches_all_nodes or self._is_wanted(Attention.ALIVE)):
                self._owed, self._are_tasks_awake = trio.Event(), False
            elif heard == self._frames_heard:
                with trio.move_on_after(self._options.probe_timeout) as probing:
                    await self._probe()
                if probing.cancelled_caught:
                    raise NodeSilentError(f"{self._address} does not answer")
