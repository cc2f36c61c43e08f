"""One port for all protocols, which are told apart by the first bytes of a connection.

| first bytes                                  | protocol             | served by                                     |
|----------------------------------------------|----------------------|-----------------------------------------------|
| `PRI * HTTP/2.0`                             | gRPC                 | `server.rpc.server`, which gets the socket    |
| 0x00, the high byte of a start-up's length   | PostgreSQL           | `server.postgres.server`                      |
| 0x16                                         | TLS                  | as the client says by ALPN: `h2` is gRPC,     |
|                                              |                      | `postgresql` is PostgreSQL, the rest is HTTP  |
| any other letter, as in `GET /metrics`       | HTTP/1.1             | `server.listener.http`                        |

Trio accepts the connection and reads the first bytes without removing them (MSG_PEEK), so that each protocol sees its
connection from the beginning.

The number of clients per protocol is limited, and if too many connections stay silent, the oldest is closed. So however
many connections there are, the node can still open its files, and other nodes can connect.
"""

from __future__ import annotations

import errno
import socket
import ssl
from collections.abc import Awaitable, Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import partial
from random import SystemRandom
from typing import Final

import trio

from mynode.actors.ports import ClusterPort, NodeIdentity, PeerPort, SessionPort, WorkerPort
from mynode.actors.rpc_front.logins import Authentication, Logins
from mynode.base.address import Address
from mynode.base.errors import AddressNotYetFreeError, ConfigError
from mynode.base.limits import DEAD_CLIENT_S, LOGIN_TIMEOUT_S, MAX_CONNECTIONS, MAX_UNKNOWN_CONNECTIONS
from mynode.base.log import Log
from mynode.base.process.forks import keep_from_children
from mynode.base.process.open_files import connections_per_protocol
from mynode.base.security.certificates import GRPC, HTTP, POSTGRESQL, PROTOCOLS, Certificates
from mynode.base.security.cluster_token import ClusterToken
from mynode.base.security.keyring import Keyring
from mynode.server.listener.client_hello import MAX_HELLO_BYTES, offered_protocols
from mynode.server.listener.http import serve_http
from mynode.server.postgres.client_stream import ClientStream
from mynode.server.postgres.server import PostgresServer, ProtocolServer
from mynode.server.rpc.http2 import goodbye
lazy from mynode.server.rpc.server import GrpcServer

log = Log(__name__)

FIRST_BYTES_TIMEOUT_S: Final = LOGIN_TIMEOUT_S
"""How long a client may take to send its first bytes."""
BACKLOG: Final = 2 * MAX_CONNECTIONS
"""The kernel ignores further connections until some are accepted, and their clients try again only after a second."""
HANDED_ON_AT_ONCE: Final = 16
"""How many connections may be on their way to gRPC's event loop. Trio accepts connections faster than asyncio takes
them, so without a bound a flood would use up all open files."""

TLS_RECORD: Final = b"\x16"
"""The first byte of a TLS connection: it begins with a record of the type "handshake"."""
_ONLY_ENCRYPTED: Final = b"this node accepts only encrypted connections"
_REFUSALS: Final[Mapping[str | None, bytes]] = {
    GRPC: goodbye(_ONLY_ENCRYPTED),
    HTTP: b"HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n%s\n" % _ONLY_ENCRYPTED,
}
"""The replies to unencrypted clients when TLS is required. PostgreSQL's clients may still ask for TLS."""


async def serve(
    *,
    address: Address,
    sessions: SessionPort,
    cluster: ClusterPort,
    peers: PeerPort,
    identity: NodeIdentity,
    token: ClusterToken | None = None,
    certificates: Certificates | None = None,
    allows_plain: bool = True,
    authentication: Authentication = "auto",
    trusts_network: bool = False,
    workers: WorkerPort | None = None,
    task_status: trio.TaskStatus[Address] = trio.TASK_STATUS_IGNORED,
) -> None:
    """Serve all protocols at `address` until cancelled. Use it inside `open_bridge`.

    `task_status` gets the bound address; with port 0, the system chooses a free port. When cancelled, the server
    refuses new calls, sends the replies of running statements, and closes its connections, within bounded time.

    Args:
        token: without a token, the node refuses other nodes, and all changes of members and leader.
        certificates: for TLS. With them, other nodes must have certificates, too.
        allows_plain: whether clients may connect without TLS.
        workers: may take clients of PostgreSQL's protocol.
        authentication, trusts_network: see `actors.rpc_front.logins`.

    Raises:
        AddressInUseError: another process listens there.
        ConfigError: the address does not belong to this machine.
    """
    listeners = await listen(address)
    most = connections_per_protocol()
    keyring = certificates if isinstance(certificates, Keyring) else None
    logins = Logins(
        sessions,
        authentication,
        trusts_network=trusts_network,
        is_on_loopback=address.is_loopback,
        token=token,
        has_keyring=bool(keyring),
    )
    grpc = GrpcServer(
        sessions=sessions,
        cluster=cluster,
        peers=peers,
        identity=identity,
        token=token,
        max_connections=most,
        certificates=certificates,
        logins=logins,
    )
    postgres = PostgresServer(
        sessions,
        SystemRandom(),
        max_clients=most,
        certificates=certificates,
        allows_plain=allows_plain,
        logins=logins,
    )
    http = partial(serve_http, cluster=cluster, logins=logins, keyring=keyring)
    port = Port(grpc, postgres, http, certificates, allows_plain=allows_plain)
    postgres.places = port.workers = workers
    bound = Address(*listeners[0].socket.getsockname()[:2])
    async with trio.open_nursery() as nursery:
        connections = await shielded_nursery(nursery)
        try:
            log.info("listening", address=str(bound))
            task_status.started(bound)
            await trio.serve_listeners(port.serve, listeners, handler_nursery=connections)
        finally:
            with trio.CancelScope(shield=True):
                await postgres.stop()
                connections.cancel_scope.cancel()
                await grpc.stop()


async def shielded_nursery(parent: trio.Nursery) -> trio.Nursery:
    """A nursery whose tasks end only when its own scope is cancelled. This returns even if the caller is cancelled."""

    async def hold(task_status: trio.TaskStatus[trio.Nursery]) -> None:
        async with trio.open_nursery() as nursery:
            task_status.started(nursery)
            nursery.cancel_scope.shield = True
            await trio.sleep_forever()

    with trio.CancelScope(shield=True):  # A cancelled `start` would wait for the task's end, which never comes.
        shielded: trio.Nursery = await parent.start(hold)
    return shielded


class Port:
    """The servers of all protocols, and the connections whose protocol is not known yet.

    Invariant: `_unknown` holds the connections without a known protocol, those of PostgreSQL that have not logged in,
    and HTTP connections, the oldest first. A new one is added only once they are fewer than `MAX_UNKNOWN_CONNECTIONS`
    plus the free places for PostgreSQL's clients. So a whole pool can connect at once, and needs no more open files
    than it will have afterwards.
    """

    def __init__(
        self,
        grpc: GrpcServer | None,
        postgres: ProtocolServer,
        serve_http: Callable[[ClientStream], Awaitable[None]],
        certificates: Certificates | None,
        *,
        allows_plain: bool,
    ) -> None:
        self._unknown: dict[trio.CancelScope, None] = {}
        self._handing_on = trio.CapacityLimiter(HANDED_ON_AT_ONCE)
        self.grpc = grpc
        self.workers: WorkerPort | None = None
        self._postgres = postgres
        self._serve_http = serve_http
        self._certificates = certificates
        self._allows_plain = allows_plain

    async def serve(self, stream: trio.SocketStream) -> None:
        """Serve one connection, or hand it to gRPC. Errors end this connection, never the server."""
        keep_from_children(stream.socket)
        _notice_dead_client(stream)
        first, client, is_postgres = b"", None, False
        try:
            with self._waiting():
                with trio.move_on_after(FIRST_BYTES_TIMEOUT_S):
                    first = await _first_bytes(stream.socket, reads_hello=self._certificates is not None)
                protocol = _protocol(first)
                if (
                    protocol == POSTGRESQL
                    and self.workers is not None
                    and self.workers.hand_over(stream.socket.fileno())
                ):
                    stream.socket.close()
                    return
                context = None
                if first[:1] == TLS_RECORD:
                    if self._certificates is None:
                        return
                    context = self._certificates.for_server()
                elif not self._allows_plain and protocol in _REFUSALS:
                    # Closing with unread bytes would reset the connection and lose the refusal.
                    await stream.send_all(_REFUSALS[protocol])
                    await stream.send_eof()
                    with trio.move_on_after(FIRST_BYTES_TIMEOUT_S):
                        while await stream.receive_some():
                            pass
                    return
                if protocol == GRPC:
                    await self._hand_on(stream, context)
                    return
                client = ClientStream(stream)
                if context is not None:
                    with trio.fail_after(FIRST_BYTES_TIMEOUT_S):
                        await client.encrypt(context)
                if protocol == HTTP:
                    await self._serve_http(client)
                is_postgres = protocol == POSTGRESQL
            if is_postgres and client is not None:
                await self._postgres.serve(client, self._waiting())
        except (OSError, trio.BrokenResourceError, trio.TooSlowError) as error:
            log.info("connection closed", reason=str(error.__cause__ or error))
        except Exception:
            log.exception("internal error", first_bytes=first[:2])
        finally:
            if client is not None:
                await client.close()

    async def _hand_on(self, stream: trio.SocketStream, context: ssl.SSLContext | None) -> None:
        if self.grpc is None:
            await stream.send_all(goodbye(b"a proxy speaks only PostgreSQL's protocol") if context is None else b"")
        elif context is None:
            async with self._handing_on:
                await self.grpc.accept(_taken_from(stream.socket))
        else:  # This takes as long as the client's handshake, so others must not wait for it.
            await self.grpc.accept(_taken_from(stream.socket), context)

    @contextmanager
    def _waiting(self) -> Iterator[None]:
        """Count a connection as unknown during the block, which is cancelled if too many newer ones arrive."""
        while len(self._unknown) >= MAX_UNKNOWN_CONNECTIONS + self._postgres.free_places:
            oldest = next(iter(self._unknown))
            del self._unknown[oldest]
            oldest.cancel()
        with trio.CancelScope() as scope:
            self._unknown[scope] = None
            try:
                yield
            finally:
                self._unknown.pop(scope, None)


def _protocol(first: bytes) -> str | None:
    """The protocol of a connection that begins with these bytes."""
    if first[:1] == TLS_RECORD:
        offered = offered_protocols(first) or ()
        return next((known for known in PROTOCOLS if known in offered), HTTP)
    if first[:2] == b"PR":
        return GRPC
    if first[:1] == b"\0":
        return POSTGRESQL
    return HTTP if first[:2].isalpha() else None


async def _first_bytes(connection: trio.socket.SocketType, *, reads_hello: bool) -> bytes:
    """At least the first two bytes, or fewer at the end of the stream. They remain in the socket's buffer.

    With `reads_hello`, this is the whole first record of a TLS connection.
    """
    pause_s = 0.01
    while True:
        seen = await connection.recv(MAX_HELLO_BYTES, socket.MSG_PEEK)
        if len(seen) != 1 and not (reads_hello and seen[:1] == TLS_RECORD and offered_protocols(seen) is None):
            return seen
        await trio.sleep(pause_s)
        pause_s *= 2  # Many clients that never send the rest must not keep the node busy.


def _taken_from(connection: trio.socket.SocketType) -> socket.socket:
    return socket.socket(fileno=connection.detach())


async def listen(address: Address) -> list[trio.SocketListener]:
    """Raises `AddressNotYetFreeError` or `ConfigError`."""
    try:
        return await trio.open_tcp_listeners(address.port, host=address.host, backlog=BACKLOG)
    except socket.gaierror as error:
        raise ConfigError(f"cannot listen on {address}: {error.strerror}") from error
    except OSError as error:
        if error.errno == errno.EADDRINUSE:
            raise AddressNotYetFreeError(
                f"cannot listen on {address}: the port is in use", hint="Is another node running there?"
            ) from error
        raise ConfigError(f"cannot listen on {address}: {error.strerror}") from error


def _notice_dead_client(stream: trio.SocketStream) -> None:
    """Have the kernel probe a silent connection. A client whose machine is gone would keep its locks forever."""
    with suppress(OSError):  # It is closed already.
        stream.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        for name, value in (
            ("TCP_KEEPIDLE", DEAD_CLIENT_S // 2),
            ("TCP_KEEPINTVL", DEAD_CLIENT_S // 6),
            ("TCP_KEEPCNT", 3),
        ):
            if hasattr(socket, name):
                stream.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)
