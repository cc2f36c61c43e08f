"""The nodes that a client knows, the shared link to each, and the choice of the next node to try."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from math import inf
from typing import Final, TypeAlias

import trio

from mynode.base.errors import (
    ClientClosedError,
    ClusterReplacedError,
    ConfigError,
    ConnectionFailedError,
    MyNodeError,
    NotProvenError,
)
from mynode.base.ids import Version
from mynode.base.process.forks import Owner
from mynode.client.holders import Holders
from mynode.client.journal import Budget
from mynode.client.known_cluster import KnownCluster
from mynode.client.link import Link
from mynode.client.options import ClientOptions
from mynode.client.status import StatusReport
from mynode.client.transport import Transport
from mynode.loop.alarms import Alarms
from mynode.session.api import KnownMembers

MakeTransport: TypeAlias = Callable[[str], Transport]
"""Creates the transport to the node at `host:port`; raises `ConfigError` for an invalid address."""

SUSPECT_S: Final = 2.0
"""How long a node is avoided after it has failed."""


@dataclass(slots=True)
class Counters:
    """What has happened to the lasting sessions of a client (`client.lasting`).

    Attributes:
        moves: how often one has gone to another node.
        settled: the statements in flight that turned out to have committed.
        replayed, differed, unreplayable: the open transactions that went on, that failed because an answer had changed,
            and that failed because they were beyond the journal's bounds.
        continued: the results in progress that went on.
        ended: the sessions that could not move.
    """

    moves: int = 0
    settled: int = 0
    replayed: int = 0
    differed: int = 0
    unreplayable: int = 0
    continued: int = 0
    ended: int = 0


class _Opening:
    """A link that is being opened. Either `link` or `error` is set, then `done`.

    `refusal` is set if the user cannot log in, or if the cluster was replaced.
    """

    __slots__ = ("done", "error", "link", "refusal")

    def __init__(self) -> None:
        self.done = trio.Event()
        self.link: Link | None = None
        self.error: str | None = None
        self.refusal: MyNodeError | None = None


class Node:
    """A node as the client sees it: its transport, the link that all sessions share, and whether it failed recently.

    Attributes:
        is_configured: the client was given this address; otherwise the cluster announced it.
        is_usable: statements may be sent there, because it is configured or was reached before.
    """

    def __init__(
        self,
        index: int,
        transport: Transport,
        options: ClientOptions,
        nursery: trio.Nursery,
        *,
        cluster: KnownCluster,
        on_members: Callable[[KnownMembers], None],
        is_configured: bool,
        is_better_elsewhere: Callable[[], bool] = lambda: False,
    ) -> None:
        self._is_better_elsewhere = is_better_elsewhere
        self.index = index
        self.transport = transport
        self.is_configured = self.is_usable = is_configured
        self._options = options
        self._nursery = nursery
        self._cluster = cluster
        self._on_members = on_members
        self._shared: Link | None = None
        self._opening: _Opening | None = None
        self._suspect_until = -float("inf")

    @property
    def is_suspect(self) -> bool:
        """Whether the node failed a statement within the last `SUSPECT_S` seconds."""
        return trio.current_time() < self._suspect_until

    def suspect(self) -> None:
        """The node failed a statement: prefer others for a while."""
        self._suspect_until = trio.current_time() + SUSPECT_S

    def trust(self) -> None:
        """The node answered a statement."""
        self._suspect_until = -float("inf")

    @property
    def open_link(self) -> Link | None:
        """The shared link, if it is open."""
        return self._shared if self._shared is not None and self._shared.is_open else None

    async def link(self) -> Link:
        """The shared link; opens it first if necessary. Raises `ConnectionFailedError`."""
        if (link := self.open_link) is not None:
            return link
        if self._opening is None:
            self._opening = _Opening()
            self._nursery.start_soon(self._serve, self._opening)
        return await _opened(self._opening)

    async def try_out(self) -> None:
        """Try to open the shared link. If that works, the node becomes usable."""
        try:
            await self.link()
        except ConnectionFailedError, NotProvenError:
            self.suspect()

    async def report(self, timeout: float) -> StatusReport:  # noqa: ASYNC109
        """The node's status, or the error if it cannot be fetched within `timeout` seconds."""
        address = self.transport.address
        try:
            with trio.fail_after(timeout):
                return StatusReport(address, await self.transport.status(), None)
        except trio.TooSlowError:
            return StatusReport(address, None, ConnectionFailedError(f"{address} does not answer"))
        except MyNodeError as error:
            return StatusReport(address, None, error)

    async def _serve(self, opening: _Opening) -> None:
        address = self.transport.address
        try:
            with trio.fail_after(self._options.connect_timeout):
                stream = await self._cluster.admit(await self.transport.connect(), address)
        except trio.TooSlowError:
            opening.error = f"{address} does not answer"
        except MyNodeError as error:
            opening.error = error.message
            opening.refusal = error if isinstance(error, (NotProvenError, ClusterReplacedError)) else None
        else:
            link = opening.link = Link(
                stream,
                address=address,
                probe=self.transport.status,
                options=self._options,
                on_members=self._on_members,
                is_better_elsewhere=self._is_better_elsewhere,
            )
            self.is_usable = True
            self._shared, self._opening = link, None
            opening.done.set()
            await link.run()
        finally:
            if self._opening is opening:
                self._opening = None
            opening.error = opening.error or f"the connection to {address} was closed"
            opening.done.set()


async def _opened(opening: _Opening) -> Link:
    await opening.done.wait()
    if opening.link is None:
        raise opening.refusal or ConnectionFailedError(opening.error or "the connection was closed")
    return opening.link


class NodeSet:
    """All nodes of a client: the configured ones, and other members that the cluster announces.

    Announced addresses may not work from here; containers, for example, often have names that only other containers
    know. So no statement waits for a node that was never reached. Such a node is tried in the background: at once if
    sessions are spread over all nodes, otherwise when another node fails. Once reached, it is used like a configured
    one.

    Args:
        make_transport: creates transports to members that are not configured; None ignores these members.

    Attributes:
        cluster: decides whether a node belongs to the client's cluster.
        home: index of the node that most sessions use; changes when that node fails.
        floor: the newest version in any answer so far; no later statement sees an older state.
        is_closed: the client is closed, and every waiting call has ended with an error.
        alarms: end the waiting calls, at their deadlines or when the client is closed.
        counters, budget, holders: for its lasting sessions.
        owner: the process that runs the client's tasks.

    Invariants: `nodes` is sorted by index and begins with the configured nodes, which have indexes 0, 1, 2, …; an index
    is never reused.
    """

    def __init__(
        self,
        transports: Sequence[Transport],
        options: ClientOptions,
        nursery: trio.Nursery,
        make_transport: MakeTransport | None = None,
    ) -> None:
        if not transports:
            raise ConfigError("a client needs the address of at least one node")
        self.options = options
        self._nursery = nursery
        self._make_transport = make_transport
        self.members: tuple[str, ...] = ()
        """The addresses that the cluster has last announced."""
        self._members_index = 0
        self._next_index = 0
        self.cluster = KnownCluster(self)
        self.configured = tuple(self._node(transport, is_configured=True) for transport in transports)
        self.nodes = self.configured
        self.home = 0
        self.counters, self.budget = Counters(), Budget()
        self.holders = Holders(self, is_pinging=options.watches_all_nodes)
        self.floor: Version = 0
        self.is_closed = False
        self.alarms = Alarms()
        nursery.start_soon(self.alarms.run)
        self.owner = Owner()

    def deadline(self, timeout: float | None) -> float:
        """The time on Trio's clock after `timeout` seconds, or else after `ClientOptions.patience`.

        Raises `ClientClosedError` in a forked child, where that clock does not run.
        """
        self.owner.check("client")
        return trio.current_time() + (self.options.patience if timeout is None else timeout)

    @contextmanager
    def call_until(self, deadline: float) -> Iterator[None]:
        """A cancel scope that ends at the deadline or when the client is closed; `check_open` tells which."""
        self.check_open()
        with trio.CancelScope(deadline=deadline) as scope:
            self.alarms.set(scope.cancel, inf)
            try:
                yield
            finally:
                self.alarms.clear(scope.cancel)

    def check_open(self) -> None:
        """Raise `ClientClosedError` if the client is closed, or was opened before this process was forked."""
        self.owner.check("client")
        if self.is_closed:
            raise ClientClosedError("the client is closed")

    def close(self) -> None:
        """End every waiting call with an error that says what is known. Later calls raise `ClientClosedError`."""
        self.is_closed = True
        self.alarms.ring_until(inf)

    # --- members ------------------------------------------------------------------------------------------------------

    def _node(self, transport: Transport, *, is_configured: bool) -> Node:
        index, self._next_index = self._next_index, self._next_index + 1
        return Node(
            index,
            transport,
            self.options,
            self._nursery,
            cluster=self.cluster,
            on_members=self._learn,
            is_configured=is_configured,
            is_better_elsewhere=self._has_ready_node,
        )

    def _learn(self, members: KnownMembers) -> None:
        """Add the members that a node announces, and drop those that have left the cluster. Ignore outdated news."""
        if self._make_transport is None or members.index < self._members_index or self.is_closed:
            return
        self._members_index, self.members = members.index, (*members.addresses, *members.replicas)
        addresses = self.members if self.options.watches_all_nodes else members.addresses
        kept = [node for node in self.nodes if node.is_configured or node.transport.address in addresses]
        known = {node.transport.address for node in kept}
        for address in addresses:
            if address not in known:
                with suppress(ConfigError):
                    kept.append(self._node(self._make_transport(address), is_configured=False))
        self.nodes = tuple(kept)
        if self.options.spread == "round_robin":
            self._try_others()

    def _try_others(self) -> None:
        """Find out which of the members that were never reached can be reached now."""
        for node in self.nodes:
            if not node.is_usable and not node.is_suspect:
                self._nursery.start_soon(node.try_out)

    def failed(self, node: Node) -> None:
        """The node failed a statement: prefer others for a while, and look for more."""
        node.suspect()
        self._try_others()
        self.holders.tell()

    # --- the choice of a node -----------------------------------------------------------------------------------------

    @property
    def usable(self) -> Sequence[Node]:
        """The nodes to which statements may be sent."""
        return [node for node in self.nodes if node.is_usable]

    def choose(self, start: int, tried: Collection[int]) -> Node | None:
        """The next usable node to try, going round from index `start`; None if all of them are in `tried`.

        Nodes that failed recently come last. For example, if node 2 of nodes 0 to 4 has failed and `start` is 1, the
        order is 1, 3, 4, 0, 2.
        """
        nodes = self.nodes
        if start >= len(nodes) or nodes[start].index != start:  # earlier nodes have left the cluster
            start = next((offset for offset, node in enumerate(nodes) if node.index >= start), 0)
        first_suspect: Node | None = None
        for step in range(len(nodes)):
            node = nodes[(start + step) % len(nodes)]
            if node.is_usable and node.index not in tried:
                if not node.is_suspect:
                    return node
                first_suspect = first_suspect or node
        return first_suspect

    def best(self, tried: Collection[int], rank: Callable[[Node], float]) -> Node | None:
        """The node to which a lasting session should move; None if all usable ones are in `tried`.

        An open link comes first even if its node awaits an election, because a node without one may be frozen.
        """

        def order(node: Node) -> tuple[bool, bool, bool, float]:
            link = node.open_link
            return link is None or link.pong is None, link is None or not link.is_ready, node.is_suspect, rank(node)

        return min((node for node in self.usable if node.index not in tried), key=order, default=None)

    def _has_ready_node(self) -> bool:
        """Opens the links to the nodes that it knows nothing about, for the next call."""
        self.link_to_all()
        return any(link.is_ready for link in self.open_links())

    def open_links(self) -> Sequence[Link]:
        """The shared links that work."""
        return [link for node in self.nodes if (link := node.open_link) is not None]

    def link_to_all(self) -> None:
        """Open the other links in the background, except to nodes that have just failed."""
        for node in self.nodes:
            if node.open_link is None and not node.is_suspect:
                self.start(self._link_to, node)

    async def _link_to(self, node: Node) -> None:
        await node.try_out()
        if (link := node.open_link) is not None and await link.is_relay():
            self.holders.tell()

    def start[*Arguments](self, task: Callable[[*Arguments], Awaitable[None]], *arguments: *Arguments) -> None:
        """Run a task for as long as the client is open."""
        if not self.is_closed:
            self._nursery.start_soon(task, *arguments)

    async def reach(self) -> str:
        """Open a link to the first node that can be reached, and return its address.

        Raises `ConnectionFailedError` once every node was tried.
        """
        errors: dict[int, ConnectionFailedError] = {}
        while (node := self.choose(self.home, errors)) is not None:
            try:
                await node.link()
            except ConnectionFailedError as error:
                self.failed(node)
                errors[node.index] = error
            else:
                self.home = node.index
                return node.transport.address
        reasons = "; ".join(dict.fromkeys(error.message for error in errors.values()))
        raise ConnectionFailedError(f"no node can be reached: {reasons}", hint="Is the cluster running?")

    def saw(self, version: Version) -> None:
        """An answer has shown this version of the database: no later statement may see an older one."""
        self.floor = max(self.floor, version)
