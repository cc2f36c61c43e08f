"""Relays a client's login to a node, which checks it and issues the session's ticket."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from random import Random
from typing import Final

import trio

from mynode.actors.rpc_front.logins import Caller
from mynode.base.errors import ConnectionFailedError, MyNodeError, NoQuorumError
from mynode.base.invariant import unreachable
from mynode.client.backoff import Backoff
from mynode.client.link import Attention, Link
from mynode.client.nodes import Node, NodeSet
from mynode.session.relay import LoggedIn, LogIn, RelayReply, StrangerLogsIn

_LAST_RELEASE: Final = "0.5."
"""Its nodes cannot read `StrangerLogsIn`, and make no difference between the users of a machine."""


def is_a_stranger(caller: Caller) -> bool:
    """Whether a client must not share the trust that nodes have in the proxy's own user."""
    return caller.ends is not None and not (caller.is_here and caller.is_own_user())


class RelayedLogin:
    """One login. Implements `server.postgres.login.Checker` and `client.link.Follower`. Call `close` at the end.

    The first step tries all nodes, for as long as a statement would. The last one needs the node of the one before.

    Attributes:
        result: the node's last answer.
    """

    attention = Attention.READY

    def __init__(
        self, nodes: NodeSet, user: str, *, random: Random, rank: Callable[[Node], float], is_stranger: bool = False
    ) -> None:
        self._is_stranger = is_stranger
        self._nodes, self._user, self._random, self._rank = nodes, user, random, rank
        self._id = b""
        self._link: Link | None = None
        self._answers: deque[LoggedIn | MyNodeError] = deque()
        self._task = trio.lowlevel.ParkingLot()
        self.result = LoggedIn(b"")

    async def needs_password(self) -> bool:
        """See `Checker`. Raises `NoQuorumError` if no node takes the login."""
        nodes, backoff, tried, last = self._nodes, Backoff(self._random), set[int](), "none was reached"
        with trio.move_on_after(nodes.options.patience):
            while True:
                while (node := nodes.best(tried, self._rank)) is None:
                    tried.clear()
                    await trio.sleep(backoff.next_s())
                tried.add(node.index)
                try:
                    first_step = await self._begin_at(node)
                    return not (await self._ask(self._user, first_step)).ticket
                except MyNodeError as error:
                    if not error.retryable:
                        raise
                    last = error.message
                    nodes.failed(node)
        raise NoQuorumError(f"no node takes the connection: {last}", hint="Check the nodes with `mynode status`.")

    async def first(self, message: str, end_point: bytes | None, *, is_bound: bool) -> str:
        """See `Checker`. The node cannot check what a proxy says about its TLS, so no login is bound to that."""
        try:
            return (await self._ask(message)).text
        except NoQuorumError:  # Nothing that the client has been told depends on the node yet.
            if not await self.needs_password():
                raise
            return (await self._ask(message)).text

    async def last(self, message: str) -> str:
        """See `Checker`."""
        return (await self._ask(message)).text

    def close(self) -> None:
        """Take no more answers."""
        if self._link is not None:
            self._link.followers.pop(self._id, None)
        self._link = None
        self._answers.clear()

    async def _begin_at(self, node: Node) -> type[LogIn]:
        """Returns the first step for this node."""
        self.close()
        link = await node.link()
        names_stranger = self._is_stranger and not (await link.release()).startswith(_LAST_RELEASE)
        if not await link.is_relay():
            raise ConnectionFailedError(f"{node.transport.address} does not answer")
        self._link, self._id = link, self._random.randbytes(16)
        link.follow(self._id, self)
        return StrangerLogsIn if names_stranger else LogIn

    async def _ask(self, text: str, step: type[LogIn] = LogIn) -> LoggedIn:
        (self._link or unreachable("the login has begun")).post(step(self._id, text))
        while not self._answers:
            await self._task.park()
        if isinstance(answer := self._answers.popleft(), MyNodeError):
            raise answer
        if answer.error is not None:
            raise answer.error.to_error()
        self.result = answer
        return answer

    def receive(self, message: RelayReply) -> None:
        """See `Follower`."""
        if isinstance(message, LoggedIn):
            self._answers.append(message)
            self._task.unpark()

    def lose(self, link: Link, why: MyNodeError) -> None:
        """See `Follower`."""
        self._answers.append(NoQuorumError(f"the node was lost during the login: {why.message}", hint="Connect again."))
        self._task.unpark()
