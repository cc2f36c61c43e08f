"""Runs a worker as a process of a server: it serves the clients whose sockets the core passes to it."""

from __future__ import annotations

import socket
from random import SystemRandom

import trio

from mynode.actors.ports import NodeIdentity
from mynode.actors.rpc_front.logins import Logins
from mynode.base.disk import File
from mynode.base.disk.real import RealDisk
from mynode.base.invariant import unreachable
from mynode.base.limits import WORK_BYTES
from mynode.base.memory_accounts import MemoryAccount, MemoryAccounts
from mynode.base.process.memory import process_memory
from mynode.base.process.open_files import connections_per_protocol
from mynode.base.security.cluster_token import ClusterToken
from mynode.base.security.keyring import Keyring
from mynode.config import NodeConfig
from mynode.loop.poller import open_poller
from mynode.server.listener.port import Port
from mynode.server.node.caches import adapt_caches, keep_account
from mynode.server.node.running import find_certificates, timeouts_of
from mynode.server.node.sql_half import SessionLimits
from mynode.server.node.surroundings import Surroundings
from mynode.server.postgres.server import PostgresServer
from mynode.server.workers.link import SocketWire
from mynode.server.workers.worker import Berth, Worker, receive_hello, telling_of_damage


async def serve_as_worker(
    config: NodeConfig,
    accounts: MemoryAccounts,
    number: int,
    messages: socket.socket,
    clients: socket.socket,
    feed: File,
) -> None:
    """Run a worker until the core has gone; see `RunWorker`."""
    async with open_poller(owns_process=True) as poller:
        trio.lowlevel.add_instrument(watch := poller.loop_watch)
        account = MemoryAccount(accounts, number)
        berth = Berth(
            NodeIdentity(config.cluster_id, config.node_id),
            number,
            SocketWire(messages),
            feed,
            RealDisk(config.data_dir),
            Surroundings(memory=process_memory(), account=account, is_busy=watch.is_busy, dispatcher=poller.dispatcher),
            SessionLimits(timeouts_of(config), account.part_bytes, WORK_BYTES),
            watch.busy_s,
        )
        try:
            hello = await receive_hello(berth.wire)
        except EOFError:
            return
        with telling_of_damage(berth.wire):
            await _serve(config, Worker(berth, hello), hello.facts.token, account, clients)


async def _serve(
    config: NodeConfig, worker: Worker, token: ClusterToken | None, account: MemoryAccount, clients: socket.socket
) -> None:
    worker.logins = Logins(
        worker.sql.entrance,
        config.authentication,
        trusts_network=config.insecure,
        is_on_loopback=config.listen.is_loopback,
        token=token,
        has_keyring=config.keyring_dir is not None,
    )
    async with trio.open_nursery() as nursery:
        nursery.start_soon(adapt_caches, worker.sql.caches)
        nursery.start_soon(keep_account, account, worker.sql.caches, worker.sql.scheduler)
        nursery.start_soon(_accept, clients, _port(config, worker), nursery)
        await worker.run()
        nursery.cancel_scope.cancel()


def _port(config: NodeConfig, worker: Worker) -> Port:
    """The core renews a keyring's files. Like all certificates, they are read again when they change."""
    if config.keyring_dir is None:
        certificates = find_certificates(config)
    else:
        certificates = Keyring(config.keyring_dir, config.node_id, config.advertise or config.listen)
    allows_plain = certificates is None or config.insecure
    postgres = PostgresServer(
        worker.sql.entrance,
        SystemRandom(),
        max_clients=connections_per_protocol(),
        certificates=certificates,
        allows_plain=allows_plain,
        logins=worker.logins,
    )
    postgres.places, worker.stop_serving = worker, postgres.stop
    return Port(None, postgres, lambda _: unreachable("the core serves HTTP"), certificates, allows_plain=allows_plain)


async def _accept(clients: socket.socket, port: Port, nursery: trio.Nursery) -> None:
    while True:
        await trio.lowlevel.wait_readable(clients)
        data, descriptors, _, _ = socket.recv_fds(clients, 1, 1)
        if not data:
            return
        for descriptor in descriptors:
            nursery.start_soon(port.serve, trio.SocketStream(trio.socket.socket(fileno=descriptor)))
