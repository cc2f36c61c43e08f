"""Serves the proxy's clients: chooses the cluster by the name of the database, and relays the login."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager, closing
from functools import partial
from random import Random, SystemRandom
from typing import Final, override

import trio

from mynode.base.errors import NoQuorumError
from mynode.base.limits import ALL_JOURNALS_BYTES, MAX_CONNECTIONS, MAX_PROXY_BYTES
from mynode.base.security.certificates import Certificates
from mynode.base.sql_errors import FeatureNotSupportedError, InvalidCatalogNameError, InvalidParameterValueError
from mynode.client.journal import Budget
from mynode.client.nodes import Counters, MakeTransport, NodeSet
from mynode.client.options import ClientOptions
from mynode.client.proxy.connection import ProxyConnection
from mynode.client.proxy.login import RelayedLogin, is_a_stranger
from mynode.client.proxy.passing import PassedConnections
from mynode.client.proxy.upstream import Route, Upstream
from mynode.client.transport import Transport
from mynode.loop.dispatcher import Dispatcher
from mynode.server.postgres.client_stream import ClientStream
from mynode.server.postgres.kept_memory import KeptMemory
from mynode.server.postgres.login import log_in
from mynode.server.postgres.requests import CancelKey, RequestReader, StartUp
from mynode.server.postgres.server import ProtocolServer, Serve, replicates, start_settings, user_of

PATIENCE_S: Final = 30.0
ROUTE: Final = "mynode.route"
"""The setting in a client's start-up that chooses its `Route`."""
_PROBE_AFTER_S: Final = 0.5
_PROBE_TIMEOUT_S: Final = 1.5
"""With these, a frozen node is noticed after two and a half seconds at most."""
_COPIES_WHILE_SENDING: Final = 3
"""The bytes that the socket has not taken, and the buffer that they came from, which is twice as long on average."""


class Proxy(ProtocolServer):
    """Call `serve` for each client.

    Attributes:
        upstreams: by the name of a database; the empty name stands for all others.
        counters: those of all sessions.
    """

    def __init__(
        self,
        upstreams: Mapping[str, Upstream],
        random: Random,
        kept: KeptMemory,
        *,
        counters: Counters,
        route: Route,
        passed: PassedConnections | None,
        dispatcher: Dispatcher,
        certificates: Certificates | None,
        allows_plain: bool,
        max_clients: int,
    ) -> None:
        super().__init__(
            random,
            kept,
            max_clients=max_clients,
            certificates=certificates,
            allows_plain=allows_plain,
        )
        self._dispatcher = dispatcher
        self.upstreams, self.counters = upstreams, counters
        self._route, self._passed = route, passed
        self._opening_timeout_s += max(each.nodes.options.patience for each in upstreams.values())

    @override
    async def _admit(self, stream: ClientStream, reader: RequestReader, start: StartUp) -> Serve:
        user = user_of(start)
        database = start.parameters.get("database") or user
        if (upstream := self.upstreams.get(name := database if database in self.upstreams else "")) is None:
            raise InvalidCatalogNameError(
                f'database "{database}" does not exist', hint="The proxy has no cluster for it."
            )
        rank = upstream.ranks[self._route_of(start)]
        is_stranger = is_a_stranger(stream.caller)
        if replicates(start.parameters):
            if self._passed is None:
                raise FeatureNotSupportedError("this proxy does not pass replication connections on")
            if (node := upstream.nodes.best((), rank)) is None or not upstream.is_ready:
                raise NoQuorumError("no node with a majority is reached")
            return partial(self._passed.serve, stream, start, node.transport.address, name, is_stranger=is_stranger)
        with closing(
            RelayedLogin(upstream.nodes, user, random=self._random, rank=rank, is_stranger=is_stranger)
        ) as login:
            await log_in(stream, reader, login, None)
        connection = ProxyConnection(
            upstream.nodes,
            login.result,
            random=self._random,
            rank=rank,
            others=upstream.connections,
            kept=self.kept,
            dispatcher=self._dispatcher,
        )

        def transit_bytes(unsent_bytes: int) -> int:
            return connection.waiting_bytes(is_sending=unsent_bytes > 0) + _COPIES_WHILE_SENDING * unsent_bytes

        return partial(self._serve_admitted, stream, reader, start, connection, login.result.user, None, transit_bytes)

    def _route_of(self, start: StartUp) -> Route:
        wanted = dict(start_settings(start.parameters)).get(ROUTE, self._route)
        if wanted not in Route:
            raise InvalidParameterValueError(
                f'invalid value for parameter "{ROUTE}": "{wanted}"', hint=f"Available values: {', '.join(Route)}."
            )
        return Route(wanted)

    @override
    async def _cancel_elsewhere(self, pid: int, secret: int) -> None:
        """Only this proxy knows the secrets of its clients, except for those of replication connections."""
        if self._passed is not None:
            await self._passed.cancel(CancelKey(pid, secret))


@asynccontextmanager
async def open_proxy(
    clusters: Mapping[str, tuple[Sequence[Transport], MakeTransport | None]],
    *,
    route: Route,
    patience_s: float = PATIENCE_S,
    random: Random | None = None,
    passed: PassedConnections | None = None,
    dispatcher: Dispatcher | None = None,
    certificates: Certificates | None = None,
    allows_plain: bool = True,
    max_clients: int = MAX_CONNECTIONS,
    max_bytes: int = MAX_PROXY_BYTES,
) -> AsyncIterator[Proxy]:
    """A proxy for the duration of the block.

    Args:
        clusters: by the name of a database, or by the empty name: transports to some nodes, and what makes those to the
            members that they announce. The transports must open relays.
        patience_s: how long a statement or a login waits for a node with a majority.
        passed: without it, replication connections are refused.
        dispatcher: that of the transports.
        max_bytes: the memory for all clients; see `KeptMemory`.
    """
    options = ClientOptions(
        patience_s, "round_robin", probe_after=_PROBE_AFTER_S, probe_timeout=_PROBE_TIMEOUT_S, watches_all_nodes=True
    )
    counters, budget, upstreams = Counters(), Budget(), dict[str, Upstream]()
    async with trio.open_nursery() as nursery:
        for name, (transports, make_transport) in clusters.items():
            nodes = NodeSet(transports, options, nursery, make_transport)
            nodes.counters, nodes.budget, upstreams[name] = counters, budget, Upstream(nodes)
            nursery.start_soon(upstreams[name].run)
        try:
            yield Proxy(
                upstreams,
                random or SystemRandom(),
                KeptMemory(max_bytes, lambda: ALL_JOURNALS_BYTES - budget.left_bytes),
                counters=counters,
                route=route,
                passed=passed,
                dispatcher=dispatcher or Dispatcher(),
                certificates=certificates,
                allows_plain=allows_plain,
                max_clients=max_clients,
            )
        finally:
            for upstream in upstreams.values():
                upstream.nodes.close()
            nursery.cancel_scope.cancel()
