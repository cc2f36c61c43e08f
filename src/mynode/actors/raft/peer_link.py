"""The outgoing stream to one other node. Sends all waiting messages in one frame, and reconnects."""

from __future__ import annotations

from contextlib import AsyncExitStack
from math import inf
from random import Random
from typing import Final

import trio

from mynode.actors.inbox import Inbox
from mynode.actors.ports import PeerMessage, PeerStream, PeerTransport
from mynode.actors.protocol import LinkBroken, PeerBatch, RaftMessage
from mynode.base.address import Address
from mynode.base.errors import ConnectionFailedError, NodeRefusedError, WrongIncarnationError
from mynode.base.ids import Incarnation, NodeId
from mynode.base.log import Log
from mynode.base.log_throttle import LogThrottle

log = Log(__name__)

FIRST_RETRY_S: Final = 0.05
LAST_RETRY_S: Final = 1.0
REPORT_AFTER_S: Final = 3.0
"""A peer that cannot be reached for this long is reported in the log, once. A restart takes less time."""


class PeerLink:
    """Sends messages to one peer. While it cannot be reached, messages are dropped; Raft repeats what matters.

    Two followers may exchange no messages for a long time, so a broken stream is often noticed only by the next
    message, for example a vote for a node that has returned. That message is sent again at once, over a new stream.

    Attributes:
        addresses: where the peer may be; they are tried in this order.
        address: the one that is in use, or being tried.
    """

    def __init__(
        self,
        peer: NodeId,
        address: Address,
        *,
        inbox: Inbox[PeerBatch],
        raft: Inbox[RaftMessage],
        transport: PeerTransport,
        random: Random,
        displaced: trio.Event,
    ) -> None:
        """`displaced` is set if the peer refuses this node because it knows it with another data directory."""
        self._peer = peer
        self.addresses: tuple[Address, ...] = (address,)
        self.address = address
        self._inbox = inbox
        self._raft = raft
        self._transport = transport
        self._random = random
        self._displaced = displaced
        self._peer_is_there = trio.Event()
        self._throttle = LogThrottle(trio.current_time)
        self._idle_stream: PeerStream | None = None
        """The open stream, while `run` waits for messages."""
        self.incarnation: Incarnation = ""
        """The peer's incarnation, if the configuration records it."""

    def post(self, batch: PeerBatch) -> bool:
        """Send messages at once if no others wait, or else queue them. Returns False if the queue is full.

        Always waking `run` would add a quarter to the processor time of `select-only:1` (benches/postgres.py).
        """
        stream = self._idle_stream
        return (stream is not None and not self._inbox.waiting and stream.send_nowait(batch)) or self._inbox.offer(
            batch
        )

    async def _next_messages(self, stream: PeerStream) -> list[PeerMessage]:
        self._idle_stream = stream
        try:
            return [message for batch in await self._inbox.drain() for message in batch]
        finally:
            self._idle_stream = None

    def peer_is_there(self) -> None:
        """The peer has connected to this node. If this link is down, reconnect now: an answer may be a vote."""
        self._peer_is_there.set()

    async def _connect(self, opened: AsyncExitStack) -> PeerStream:
        """A stream to the first address at which the peer answers. Raises the error of the last address."""
        first, *others = self.addresses
        self.address = first
        while True:
            try:
                stream = await opened.enter_async_context(
                    self._transport.connect(self._peer, self.address, self.incarnation)
                )
                break
            except ConnectionFailedError:
                if not others:
                    raise
                self.address = others.pop(0)
        if self.address == first:
            log.info("peer connected", peer=self._peer)
        else:
            command = f"mynode members move {self._peer}={self.address}"
            log.warning("peer connected at another address", peer=self._peer, expected=str(first), command=command)
        return stream

    async def run(self) -> None:
        """Send what is queued, and reconnect, until cancelled."""
        retry_s = FIRST_RETRY_S
        unsent: list[PeerMessage] = []
        report_at: float | None = None
        while True:
            is_second_try = bool(unsent)
            try:
                async with AsyncExitStack() as opened:
                    stream = await self._connect(opened)
                    retry_s, report_at = FIRST_RETRY_S, None
                    while True:
                        if not unsent:
                            unsent = await self._next_messages(stream)
                        await stream.send(unsent)
                        unsent = []
                        is_second_try = False
            except WrongIncarnationError:
                self._displaced.set()
            except NodeRefusedError as error:
                if (left_out := self._throttle.due("refused")) is not None:
                    log.warning("peer refuses this node", peer=self._peer, reason=error.message, **left_out)
            except ConnectionFailedError as error:
                if report_at is None:
                    report_at = trio.current_time() + REPORT_AFTER_S
                elif report_at <= trio.current_time():
                    report_at = inf
                    tried = ", ".join(map(str, self.addresses))
                    log.warning("peer unreachable", peer=self._peer, tried=tried, reason=error.message)
            self._raft.offer(LinkBroken(self._peer))
            if unsent and not is_second_try:
                continue
            unsent = []
            with trio.move_on_after(retry_s * self._random.uniform(0.5, 1.0)):
                await self._peer_is_there.wait()
            retry_s = FIRST_RETRY_S if self._peer_is_there.is_set() else min(2 * retry_s, LAST_RETRY_S)
            self._peer_is_there = trio.Event()
            self._inbox.clear()
