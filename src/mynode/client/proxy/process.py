"""The process of `mynode proxy`: its options, its port, and its signals."""

from __future__ import annotations

import gc
import os
import signal
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final

import trio

from mynode.base.address import Address
from mynode.base.errors import ConfigError
from mynode.base.log import Log
from mynode.base.process.memory import ProcessMemory, process_memory
from mynode.base.process.open_files import allow_many_files, connections_per_protocol
from mynode.base.security.access import Access, Target, parse_target
from mynode.base.security.certificates import Certificates
from mynode.client.proxy.freed_memory import return_freed_memory
from mynode.client.proxy.monitoring import respond
from mynode.client.proxy.passing import PassedConnections
from mynode.client.proxy.remembered import Remembered
from mynode.client.proxy.server import PATIENCE_S, open_proxy
from mynode.client.proxy.upstream import DEFAULT_ROUTE, Route
from mynode.loop.poller import current_poller, open_poller
from mynode.server.listener.http import serve_request
from mynode.server.listener.port import Port, listen
from mynode.server.observability.logging import configure_logging
from mynode.server.rpc.bridge import open_bridge
from mynode.server.rpc.channel import GrpcTransport
from mynode.server.rpc.methods import RELAY

log = Log(__name__)

_GOODBYE_S: Final = 0.1
"""How long a stopping proxy lets its relays tell the nodes that the sessions have ended."""


@dataclass(frozen=True, slots=True)
class ProxyConfig:
    """The options of a proxy.

    Attributes:
        clusters: by the name of a database; the empty name stands for all others.
        certificates: what its clients see.
        remembered: given if a token has named the cluster for all other databases.
    """

    listen: Address
    clusters: Mapping[str, Target]
    route: Route = DEFAULT_ROUTE
    patience_s: float = PATIENCE_S
    certificates: Certificates | None = None
    allows_plain: bool = True
    remembered: Remembered | None = None

    @classmethod
    def of(
        cls,
        listen: str,
        nodes: Sequence[str],
        clusters: Sequence[str],
        route: str,
        patience_s: float,
        ca: Path | None,
        cert: Path | None,
        key: Path | None,
        *,
        insecure: bool,
        remembered: Remembered | None = None,
    ) -> ProxyConfig:
        """Check the command line. Raises `ConfigError`.

        The environment gives the proxy no certificate for the nodes, since with one it logs in without a password.
        """
        address, environment = Address.parse(listen), {} if ca is None else {"MYNODE_CA": str(ca)}
        targets = {"": parse_target(",".join(nodes), environment)} if nodes else {}
        if remembered is not None:
            if nodes:
                raise ConfigError("--join cannot be combined with addresses")
            targets[""] = parse_target(",".join(remembered.addresses), {"MYNODE_CA": str(remembered.ca)})
        for each in clusters:
            database, _, target = each.partition("=")
            if not (database and target) or database in targets:
                raise ConfigError(
                    f'--cluster "{each}" is invalid or repeated', hint="Write DATABASE=HOST:PORT,HOST:PORT."
                )
            targets[database] = parse_target(target, environment)
        if not targets:
            raise ConfigError("a proxy needs the address of at least one node")
        if any(target.access.user for target in targets.values()):
            raise ConfigError("a proxy has no user of its own", hint="Each client logs in with its own password.")
        if key is not None and cert is None:
            raise ConfigError("--tls-key needs --tls-cert")
        if cert is None and not (insecure or address.is_loopback):
            raise ConfigError(
                f"other machines can reach {address}, but the proxy has no certificate to encrypt connections",
                hint="Give --tls-cert and --tls-key. If nobody else can use the network, give --insecure instead.",
            )
        if not 0 < patience_s < 1e6:
            raise ConfigError("--patience must be a positive number of seconds")
        certificates = None if cert is None else Certificates(ca or cert, cert, key)
        if certificates is not None:
            certificates.for_server()
        return cls(address, targets, Route(route), patience_s, certificates, cert is None or insecure, remembered)


async def run_proxy(
    config: ProxyConfig,
    task_status: trio.TaskStatus[Address] = trio.TASK_STATUS_IGNORED,
    *,
    memory: ProcessMemory | None = None,
) -> None:
    """Serve until cancelled; then answer the running statements. `task_status` gets the bound address.

    Use it inside `open_bridge`. Raises the errors of `server.listener.port.listen`.

    Args:
        memory: that of the process, if the proxy has it to itself.
    """

    def transport(access: Access, address: str) -> GrpcTransport:
        return GrpcTransport(Address.parse(address), access, RELAY)

    async def serve(task_status: trio.TaskStatus[trio.Event]) -> None:
        clusters = {
            name: ([transport(it.access, str(each)) for each in it.addresses], partial(transport, it.access))
            for name, it in config.clusters.items()
        }
        async with open_proxy(
            clusters,
            route=config.route,
            patience_s=config.patience_s,
            passed=PassedConnections({name: it.access.certificates for name, it in config.clusters.items()}),
            certificates=config.certificates,
            allows_plain=config.allows_plain,
            max_clients=connections_per_protocol(),
            dispatcher=current_poller().dispatcher,
        ) as proxy:
            http = partial(serve_request, respond=partial(respond, proxy))
            port = Port(None, proxy, http, config.certificates, allows_plain=config.allows_plain)
            async with trio.open_nursery() as connections:
                async with trio.open_nursery() as accepting:
                    accepting.start_soon(
                        partial(trio.serve_listeners, port.serve, listeners, handler_nursery=connections)
                    )
                    if memory is not None:
                        accepting.start_soon(return_freed_memory, memory, proxy.kept.used_bytes)
                    if config.remembered is not None:
                        accepting.start_soon(config.remembered.follow, lambda: proxy.upstreams[""].nodes.members)
                    task_status.started(stop := trio.Event())
                    await stop.wait()
                    accepting.cancel_scope.cancel()
                await proxy.stop()
                connections.cancel_scope.cancel()
            await trio.sleep(_GOODBYE_S)

    async def serve_shielded(task_status: trio.TaskStatus[trio.Event]) -> None:
        with trio.CancelScope(shield=True), ExitStack() as sockets:
            for listener in listeners:
                sockets.enter_context(listener.socket)
            await serve(task_status)

    listeners = await listen(config.listen)
    async with trio.open_nursery() as nursery:
        with trio.CancelScope(shield=True):  # Otherwise `stop` could get lost, and the task would never end.
            stop: trio.Event = await nursery.start(serve_shielded)
        try:
            log.info("listening", address=str(bound := Address(*listeners[0].socket.getsockname()[:2])))
            task_status.started(bound)
            await trio.sleep_forever()
        finally:
            stop.set()


def run_proxy_process(config: ProxyConfig, *, follow_stdin: bool) -> None:
    """Run the proxy until SIGTERM or SIGINT, or with `follow_stdin` until standard input ends."""
    configure_logging("info", "auto")
    allow_many_files()
    gc.freeze()
    trio.run(_run_until_stopped, config, follow_stdin)


async def _run_until_stopped(config: ProxyConfig, follow_stdin: bool) -> None:
    async def wait_for_end_of_input() -> None:
        async with trio.lowlevel.FdStream(os.dup(0)) as stdin:
            while await stdin.receive_some():
                pass
        nursery.cancel_scope.cancel()

    with trio.open_signal_receiver(signal.SIGTERM, signal.SIGINT) as signals:
        async with open_poller(owns_process=True), open_bridge(), trio.open_nursery() as nursery:
            await nursery.start(partial(run_proxy, config, memory=process_memory()))
            if follow_stdin:
                nursery.start_soon(wait_for_end_of_input)
            await anext(signals)
            nursery.cancel_scope.cancel()
