"""A port on which PostgreSQL's clients reach an embedded node."""

from __future__ import annotations

import secrets
import socket
from collections.abc import AsyncIterator
from concurrent.futures import Future
from contextlib import asynccontextmanager
from functools import partial
from random import SystemRandom
from typing import override

import trio

from mynode.actors.ports import SessionPort
from mynode.actors.rpc_front.logins import Caller, Logins
from mynode.base.ids import DEFAULT_DATABASE
from mynode.base.process.forks import keep_from_children
from mynode.base.process.open_files import connections_per_protocol
from mynode.base.security.scram import SALT_BYTES, Verifier
from mynode.client.embedded.hosts import answered
from mynode.client.embedded.node import EmbeddedTransport
from mynode.client.embedded.share import Share
from mynode.relation.roles import SUPERUSER
from mynode.server.listener.port import BACKLOG, Port
from mynode.server.postgres.client_stream import ClientStream
from mynode.server.postgres.server import PostgresServer


class _PortLogins(Logins):
    """The superuser has the port's password, which is not stored. Other users have their own."""

    def __init__(self, sessions: SessionPort, verifier: Verifier) -> None:
        super().__init__(sessions, "required")
        self._verifier = verifier

    @override
    async def admit(
        self, caller: Caller, name: str | None, *, needs_proof: bool = False, is_for_sql: bool = False
    ) -> str | Verifier:
        if name == SUPERUSER:
            return self._verifier
        return await super().admit(caller, name, needs_proof=needs_proof, is_for_sql=is_for_sql)

    @override
    async def name_of(self, caller: Caller, user: str, proven: Verifier) -> str:
        return SUPERUSER if proven is self._verifier else await super().name_of(caller, user, proven)


@asynccontextmanager
async def open_port(share: Share) -> AsyncIterator[str]:
    """Listen on a free port of 127.0.0.1 during the block; yields the superuser's URL, with a new password."""
    password = secrets.token_hex(16)
    verifier = Verifier.of(password, secrets.token_bytes(SALT_BYTES))
    with socket.create_server(("127.0.0.1", 0), backlog=BACKLOG) as listening:
        keep_from_children(listening)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(_follow_node, share, listening, verifier)
            yield f"postgresql://{SUPERUSER}:{password}@127.0.0.1:{listening.getsockname()[1]}/{DEFAULT_DATABASE}"
            nursery.cancel_scope.cancel()


async def _follow_node(share: Share, listening: socket.socket, verifier: Verifier) -> None:
    """Serve the port in the node's loop, whichever that is."""
    closed: Future[None] = Future()
    try:
        while True:
            await answered((await share.host()).start_soon(partial(_serve, listening, verifier, closed)))
    finally:
        closed.set_result(None)


async def _serve(listening: socket.socket, verifier: Verifier, closed: Future[None], node: EmbeddedTransport) -> None:
    if closed.done():
        return
    postgres = PostgresServer(
        node.sessions,
        SystemRandom(),
        max_clients=connections_per_protocol(),
        logins=_PortLogins(node.sessions, verifier),
    )
    port = Port(None, postgres, _hang_up, None, allows_plain=True)
    listener = trio.SocketListener(trio.socket.from_stdlib_socket(listening.dup()))
    keep_from_children(listener.socket)
    async with listener, trio.open_nursery() as nursery:
        nursery.start_soon(trio.serve_listeners, port.serve, [listener])
        await answered(closed)
        nursery.cancel_scope.cancel()


async def _hang_up(_: ClientStream) -> None:
    """The port has no HTTP."""
