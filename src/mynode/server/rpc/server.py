"""The gRPC server: MyNode's services, reflection and health checks."""

from __future__ import annotations

import socket
import ssl
from typing import Final

import trio
from grpclib.health.check import ServiceStatus

from mynode.actors.ports import ClusterPort, NodeIdentity, PeerPort, SessionPort
from mynode.actors.rpc_front.logins import Logins
from mynode.base.limits import MAX_CONNECTIONS
from mynode.base.security.certificates import Certificates
from mynode.base.security.cluster_token import ClusterToken, UncheckedToken
from mynode.base.security.keyring import Keyring
from mynode.server.rpc.bridge import await_in_asyncio
from mynode.server.rpc.guard import Guard
from mynode.server.rpc.http2 import BoundedServer
from mynode.server.rpc.internals import Servable
from mynode.server.rpc.protobuf import ErrorDetailCodec, MessageCodec
from mynode.server.rpc.services import ClusterService, RaftService, SqlService
lazy from mynode.server.rpc.standard_services import with_standard_services

STOP_TIMEOUT_S: Final = 2.0
"""How long a stopping server waits for replies to be sent."""
FLUSH_TIMEOUT_S: Final = 0.5
"""How long it then waits for clients to receive the last bytes."""


class _NoTrouble(ServiceStatus):
    """The health status for SQL: serving while the node has no problem."""

    def __init__(self, cluster: ClusterPort) -> None:
        super().__init__()
        self._cluster = cluster

    def __status__(self) -> bool:
        return not self._cluster.troubles


class GrpcServer:
    """Serves gRPC on sockets that `server.listener.port` has accepted. Use it inside `open_bridge`.

    Args:
        token: without a token, the node refuses other nodes, and all changes of members and leader.
        max_connections: the limit for clients. A few more connections are possible for other nodes and operators.
        certificates: with these, other nodes must have certificates, too.
    """

    def __init__(
        self,
        *,
        sessions: SessionPort,
        cluster: ClusterPort,
        peers: PeerPort,
        identity: NodeIdentity,
        token: ClusterToken | None,
        max_connections: int = MAX_CONNECTIONS,
        certificates: Certificates | None = None,
        logins: Logins | None = None,
    ) -> None:
        logins = logins or Logins(sessions)
        self._sql = SqlService(sessions, logins)
        guard = Guard(token, identity, logins)
        of_peers = (
            Guard(UncheckedToken(token), identity, logins) if token and isinstance(certificates, Keyring) else guard
        )
        raft = RaftService(peers, identity, of_peers, certificates)
        services: list[Servable] = [self._sql, ClusterService(cluster, guard, logins), raft]
        self._is_running = ServiceStatus()
        self._is_running.set(True)
        checks: dict[Servable, list[ServiceStatus]] = {service: [self._is_running] for service in services}
        checks[self._sql].append(_NoTrouble(cluster))
        self._server = BoundedServer(
            with_standard_services(checks),
            codec=MessageCodec(),
            status_details_codec=ErrorDetailCodec(),
            max_connections=max_connections,
        )

    async def accept(self, connection: socket.socket, context: ssl.SSLContext | None = None) -> None:
        """Begin to serve a connection, with TLS if there is a context, and return after the handshake.

        Raises `OSError`, for example `ssl.SSLError`.
        """
        await await_in_asyncio(self._server.accept(connection, context))

    async def stop(self) -> None:
        """Refuse new calls, send the replies of running statements (within `STOP_TIMEOUT_S`), and close everything."""
        self._is_running.set(False)
        with trio.move_on_after(STOP_TIMEOUT_S):
            await self._sql.stop()
        await await_in_asyncio(self._server.stop(FLUSH_TIMEOUT_S))
