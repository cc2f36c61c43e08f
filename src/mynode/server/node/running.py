"""Runs a node as a server: opens its files and its port, and stops it cleanly."""

from __future__ import annotations

import gc
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from math import inf
from typing import Final

import trio
from trio_util import wait_any

from mynode.actors.log_store.disk_thread import disk_thread
from mynode.actors.ports import NodeIdentity, PeerTransport
from mynode.actors.sql_session.open_session import Timeouts
from mynode.base.address import Address
from mynode.base.errors import ConfigError, RemovedError, WrongIncarnationError
from mynode.base.ids import LogIndex, NodeId, Term
from mynode.base.log import Log
from mynode.base.measures import Measures
from mynode.base.memory_accounts import MemoryAccount
from mynode.base.process.memory import process_memory
from mynode.base.process.open_files import connections_per_protocol
from mynode.base.security.access import Access
from mynode.base.security.certificates import Certificates
from mynode.base.security.cluster_token import TOKEN_FILE, ClusterToken
from mynode.base.security.keyring import Keyring
from mynode.base.security.roster import FOUNDER
from mynode.config import NodeConfig
from mynode.loop.poller import current_poller
from mynode.server.backup.continuous.sealing import read_key
from mynode.server.backup.settings import BackupSettings, backup_target
from mynode.server.listener.port import serve
from mynode.server.node.caches import adapt_caches, keep_account
from mynode.server.node.faults import BreakableTransport, Breaker
from mynode.server.node.files import NodeFiles, open_files
from mynode.server.node.keeping_keys import keep_keys, secret_of_tickets
from mynode.server.node.node import Node
from mynode.server.node.surroundings import Surroundings, Timing
from mynode.server.rpc.bridge import open_bridge
from mynode.server.rpc.joining import check_cluster
from mynode.server.rpc.peer import GrpcPeerTransport
lazy from mynode.server.observability.spans import export_spans
lazy from mynode.server.workers.forking import ForkServer
lazy from mynode.server.workers.pool import WorkerSetup

log = Log(__name__)

_WARNING_INTERVAL_S: Final = 3600


async def run_until_cancelled(node: Node, *services: Callable[[], Awaitable[None]]) -> None:
    """Run the node and its services. When cancelled, stop the node (`Node.stop`), then the services and the actors.

    Stopping takes bounded time and is shielded from the cancellation. If the node is removed from its cluster, or
    must start over (`Node.unfitting`), it stops in the same way.

    Raises:
        RemovedError: the node was removed.
        WrongIncarnationError: the cluster knows the node with another data directory.
    """
    stop = trio.Event()
    async with trio.open_nursery() as watcher:
        watcher.start_soon(_set_when_cancelled, stop)
        with trio.CancelScope(shield=True):
            async with trio.open_nursery() as nursery:
                nursery.start_soon(node.run)
                for service in services:
                    nursery.start_soon(service)
                await wait_any(stop.wait, node.wait_until_it_must_stop)
                await node.stop()
                nursery.cancel_scope.cancel()
        watcher.cancel_scope.cancel()
    if node.displaced.is_set():
        raise WrongIncarnationError(
            "the cluster knows this node with another data directory, which was replaced or emptied; with this one, "
            "which may be an old copy, it could vote twice or lose acknowledged writes",
            hint=f"Restore the right directory. If it is lost, run `mynode members remove {node.node_id}` and add a "
            "new node with an empty directory and a new id.",
        )
    if node.raft.removed.is_set():
        raise RemovedError("this node was removed from the cluster", hint="Its data directory is no longer needed.")


async def _set_when_cancelled(event: trio.Event) -> None:
    try:
        await trio.sleep_forever()
    finally:
        event.set()


def find_token(config: NodeConfig) -> ClusterToken | None:
    """The cluster's token; None for a single node without a token.

    The token is in the file that the configuration names, or in `cluster-token` beside the data directory. If there is
    no such file and all members are on this machine, the first node that starts creates it.

    Raises:
        ConfigError: the file cannot be used, or does not exist although the node has peers.
    """
    beside = config.data_dir.absolute().parent / TOKEN_FILE
    if config.cluster_token_file is not None or beside.exists():
        return ClusterToken.read(config.cluster_token_file or beside)
    if not config.peers and not config.join:
        return None
    if config.join or not all(address.is_loopback for address in config.members.values()):
        raise ConfigError(
            f"node {config.node_id} has no cluster token, which it needs to talk to other nodes",
            hint="Create one with `openssl rand -hex 32`, and set cluster_token_file to a file with it on all nodes.",
        )
    return ClusterToken.make(beside)


def find_certificates(config: NodeConfig) -> Certificates | None:
    """The node's certificates; None without TLS.

    Raises:
        ConfigError: they cannot be used, or there are none although other machines can reach the node.
    """
    if config.ca_file is None or config.cert_file is None:
        if not (config.insecure or config.listen.is_loopback):
            raise ConfigError(
                f"other machines can reach {config.listen}, but the node has no certificates to encrypt connections",
                hint="Create them with `mynode certs`, and set ca_file, cert_file and key_file. If nobody else can use "
                "the network, you can set insecure = true instead.",
            )
        return None
    certificates = Certificates(config.ca_file, config.cert_file, config.key_file)
    certificates.for_server()
    return certificates


def _open_keyring(config: NodeConfig) -> Keyring | None:
    if config.keyring_dir is None:
        return None
    keyring = Keyring(config.keyring_dir, config.node_id, config.advertise or config.listen)
    try:
        keyring.adopt(keyring.roster)
    except OSError as error:  # A node must start on a full disk too.
        log.warning("needs attention", what=f"the node's certificate is not renewed: {error}")
    keyring.for_server()
    return keyring


def _backup_settings(config: NodeConfig, keyring: Keyring | None) -> BackupSettings:
    key = None if config.backup_key_file is None else read_key(config.backup_key_file)
    own = backup_target(config.backup_url, key, {}, config.backup_retention) if config.backup_url else None
    return BackupSettings(own, key=key, retention_s=config.backup_retention, keyring=keyring)


def _first_members(config: NodeConfig, advertised: Address, files: NodeFiles) -> dict[NodeId, Address]:
    """See `Node`. `mynode init` has founded its cluster already, so an empty directory must not found another."""
    if config.keyring_dir is not None:
        return {FOUNDER: advertised} if config.node_id == FOUNDER and files.raft_log.last_index else {}
    return {} if config.join else {**config.members, config.node_id: advertised}


def spans_machines(config: NodeConfig) -> bool:
    """Whether some members can lose their disks while others keep theirs. Tests start a part of a cluster on one."""
    return bool(config.peers) and not all(address.is_loopback for address in config.members.values())


def timeouts_of(config: NodeConfig) -> Timeouts:
    """The limits for statements and idle transactions."""
    return Timeouts(
        config.idle_in_transaction_timeout_s or inf,
        config.statement_timeout_s,
        config.view_timeout_s or inf,
        inf if config.log_min_duration_ms < 0 else config.log_min_duration_ms / 1000,
    )


def _worker_setup(config: NodeConfig, forks: ForkServer, token: ClusterToken | None) -> WorkerSetup:
    busy_s = current_poller().loop_watch.busy_s
    return WorkerSetup(forks.count, forks, busy_s, config.hang_timeout_s or inf, token, connections_per_protocol())


def _announce(config: NodeConfig, files: NodeFiles, forks: ForkServer | None) -> None:
    log.info(
        "node starts",
        node=config.node_id,
        listen=str(config.listen),
        log_entries=files.raft_log.last_index,
        applied=files.engine.applied_index,
        workers=0 if forks is None else forks.count,
    )


async def run_node(
    config: NodeConfig,
    breaker: Breaker | None = None,
    beside: Sequence[Callable[[], Awaitable[None]]] = (),
    forks: ForkServer | None = None,
) -> None:
    """Run one node with its port until cancelled; then stop it cleanly.

    Args:
        breaker: can break its links.
        forks: starts its workers. Without it, the node has none.
        beside: tasks that run for as long as its actors.

    Raises:
        DataDirectoryError, CorruptionError, AddressInUseError: the node cannot start.
        ConfigError: it needs a cluster token and has none, or it cannot join the cluster.
        RemovedError, WrongIncarnationError: the cluster has removed it, or knows it with another data directory.
        DiskError: the disk failed, so the node must stop.
    """
    unfitting = None
    while (unfitting := await _run_once(config, breaker, beside, forks, unfitting)) is not None:
        await trio.lowlevel.checkpoint()
        gc.collect()  # The stopped node's views keep its caches, and files that earlier snapshots have replaced.


async def _run_once(
    config: NodeConfig,
    breaker: Breaker | None,
    beside: Sequence[Callable[[], Awaitable[None]]],
    forks: ForkServer | None,
    unfitting: tuple[LogIndex, Term] | None,
) -> tuple[LogIndex, Term] | None:
    """Returns `Node.unfitting`, which the next call needs."""
    identity = NodeIdentity(config.cluster_id, config.node_id)
    keyring = _open_keyring(config)
    certificates = keyring or find_certificates(config)
    token = find_token(config) if keyring is None else keyring.token
    backup = _backup_settings(config, keyring)
    advertised = config.advertise or config.members.get(config.node_id, config.listen)
    account = None if forks is None else MemoryAccount(forks.accounts, 0)
    with (
        open_files(config.data_dir, identity, segment_bytes=config.log_segment_bytes, unfitting=unfitting) as files,
        disk_thread() as appender,
    ):
        async with open_bridge() as dispatcher:
            members = _first_members(config, advertised, files)
            if config.join and token is not None and not (files.raft_log.last_index or files.former_log.last_index):
                await check_cluster(config.join, identity, advertised, token, Access(certificates))
            trio.lowlevel.add_instrument(watch := current_poller().loop_watch)
            measures = Measures(wakes=lambda: watch.wakes)
            transport: PeerTransport | None = None
            told_removed = trio.Event()
            if token is not None:
                transport = GrpcPeerTransport(identity, advertised, files.incarnation, token, certificates, measures)
                told_removed = transport.removed
                if breaker is not None:
                    transport = BreakableTransport(transport, breaker)
            node = Node(
                identity,
                members,
                files,
                timing=Timing(config.tick_ms, config.heartbeat_ticks, config.election_ticks, config.lease_reads),
                surroundings=Surroundings(
                    transport=transport,
                    dispatcher=dispatcher,
                    memory=process_memory(),
                    account=account,
                    is_busy=watch.is_busy,
                    warnings=(lambda _: ()) if certificates is None else certificates.warnings,
                    measures=measures,
                    appender=appender,
                    secret=files.incarnation.encode()
                    if token is None
                    else secret_of_tickets(token, identity.cluster_id),
                    backup=backup,
                    keyring=keyring,
                ),
                checkpoint_entries=config.checkpoint_entries,
                timeouts=timeouts_of(config),
                max_memory_bytes=config.max_memory if account is None else account.part_bytes,
                workers=None if forks is None else _worker_setup(config, forks, token),
                founds_with_all=spans_machines(config),
            )
            _announce(config, files, forks)
            serve_here = partial(
                serve,
                address=config.listen,
                identity=identity,
                token=token,
                certificates=certificates,
                allows_plain=certificates is None or config.insecure,
                authentication=config.authentication,
                trusts_network=config.insecure,
                workers=node.pool,
            )
            services = [partial(serve_here, sessions=node.front, cluster=node, peers=node)]
            services.append(partial(adapt_caches, node.caches))
            if account is not None:
                services.append(partial(keep_account, account, node.caches, node.sql.scheduler))
            if certificates is not None:
                services.append(partial(_log_warnings, node))
            if keyring is not None:
                services.append(partial(keep_keys, keyring, node, identity.cluster_id, told_removed))
            if config.otlp_traces_url is not None:
                services.append(partial(_export_spans, config.otlp_traces_url, identity, node))
            await run_until_cancelled(node, *services, *beside)
            log.info("node stopped", node=config.node_id)
            trio.lowlevel.remove_instrument(watch)
            node.close_tree()
            unfitting = node.unfitting.value
    return unfitting


async def _log_warnings(node: Node) -> None:
    while True:
        for words in node.warnings:
            log.warning("needs attention", what=words)
        await trio.sleep(_WARNING_INTERVAL_S)


async def _export_spans(url: str, identity: NodeIdentity, node: Node) -> None:
    await export_spans(url, identity, node.tracer)
