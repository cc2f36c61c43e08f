"""The process of one node: runs it until a signal arrives or its launcher is gone."""

from __future__ import annotations

import gc
import os
import signal
import sys
import time
import traceback
from contextlib import suppress
from functools import cache, partial
from importlib import import_module
from pkgutil import walk_packages
from typing import Final

import trio

from mynode.base.errors import ConfigError
from mynode.base.limits import SWITCH_INTERVAL_S
from mynode.base.log import Log
from mynode.base.process.control_groups import available_cores
from mynode.base.process.huge_pages import move_to_huge_pages
from mynode.base.process.imports import without_package
from mynode.base.process.open_files import allow_many_files
from mynode.base.process.watchdog import BEATS_PER_LIMIT, watchdog
from mynode.config import NodeConfig
from mynode.loop.poller import open_poller
from mynode.loop.threads import NoThreadError, only_in_thread
from mynode.server.node import run_node
from mynode.server.node.faults import Breaker, NodeFaults
from mynode.server.observability.logging import configure_logging
lazy from mynode.server.workers.forking import ForkServer
lazy from mynode.tools.cluster.fork_server import resume_fork_server, start_fork_server

log = Log(__name__)

_PACKAGES: Final = (
    "base loop values mvcc relation sql transactions upgrade session actors "
    "server.backup server.jobs server.membership server.replication server.requests server.sessions server.space "
    "server.postgres server.rpc server.listener"
)
_LOOK_S: Final = 1.0
_BUSY_SHARE: Final = 0.05
_BUSY_S: Final = (2.0, 60.0)
"""A process moves to huge pages after this much processor time under load, then after twice as much, up to that."""


def run_node_process(config: NodeConfig, *, follow_stdin: bool, imports_lazily: bool = False) -> None:
    """Run the node until SIGTERM has stopped it cleanly; raises any error that ends it earlier.

    SIGINT stops it in the same way, but then raises `KeyboardInterrupt`. Libraries send that signal to their own
    process when they give up, and a supervisor must not take this for a success.

    With `follow_stdin`, the end of standard input stops it too. The launcher holds the other end of that pipe, so its
    nodes stop even if it is killed by `kill -9`. Through the pipe, it can also break the node
    (`mynode.server.node.faults`).

    `imports_lazily` saves a fifth of the start, and is for a node that lives briefly; see `import_everything`.
    """
    workers = config.worker_count(available_cores())
    _prepare(config, has_workers=workers > 0, imports_lazily=imports_lazily)
    forks = start_fork_server(config, workers) if workers else None
    if signal.SIGINT in trio.run(_run_until_stopped, config, follow_stdin, forks):
        raise KeyboardInterrupt


def _prepare(config: NodeConfig, *, has_workers: bool, imports_lazily: bool = False) -> None:
    """Import and configure all that a node's workers inherit."""
    with without_package("rich"):  # Only structlog's output for terminals needs it.
        import_module("structlog")
    configure_logging(config.log_level, config.log_format)
    if not imports_lazily:
        import_everything()
    if config.cert_file is not None:
        import_module("cryptography.x509")  # for logins by password
    if has_workers:
        for name in ("serving", "supervisor"):
            import_module(f"mynode.server.workers.{name}")
    collect_garbage_rarely()
    allow_many_files()
    sys.setswitchinterval(SWITCH_INTERVAL_S)


def run_fork_server() -> None:
    """The program that replaces a fork server; see `mynode.tools.cluster.fork_server`."""
    resume_fork_server(partial(_prepare, has_workers=True))


@cache
def import_everything() -> None:
    """Import all code that the node may need, so that a `lazy import` finds its module in memory.

    Later an import would stall Raft, and would fail if the node has no file descriptor left or if its installation has
    been replaced. Only stemmers, ICU and Python's codecs are left to the first statement that needs them.
    """
    # numpy's BLAS would start a thread for each core, and end the process if one cannot start.
    os.environ["OPENBLAS_NUM_THREADS"] = "1"
    for name in _PACKAGES.split():
        package = import_module(f"mynode.{name}")
        for module in walk_packages(package.__path__, f"{package.__name__}."):
            import_module(module.name)
    traceback.format_exception(Exception())  # The first call imports, and actors log exceptions.


def collect_garbage_rarely() -> None:
    """Make full garbage collections rare, because they pause the node while they visit the whole tree.

    Reference counts free everything except cycles, so what a cache or a long statement holds should have none. Young
    objects are still collected often, 2,000 at a time. They include all tree nodes copied since the last collection,
    with their keys and records; if a collection waited for 20,000 new records, which building an index spreads over the
    whole tree, it would take up to a second. The second generation is collected after 40,000 objects, as otherwise a
    query that keeps a million rows would pause the node for a quarter of a second. Freezing the code saves
    each full collection a tenth of a second (benches/loop_stalls.py).
    """
    gc.collect()
    gc.freeze()
    gc.set_threshold(2_000, 20, 1_250)


async def _run_until_stopped(config: NodeConfig, follow_stdin: bool, forks: ForkServer | None) -> set[int]:
    """Returns the signals that have arrived."""
    breaker = Breaker() if follow_stdin else None
    received: set[int] = set()
    async with open_poller(owns_process=True), trio.open_nursery() as nursery:
        await nursery.start(_stop_on_signal, nursery.cancel_scope, received)
        nursery.start_soon(_use_huge_pages_when_busy)
        if breaker is not None:
            nursery.start_soon(_follow_stdin, breaker, nursery.cancel_scope)
        is_watched = sys.platform == "linux" and config.hang_timeout_s
        await run_node(config, breaker, [partial(_beat, config.hang_timeout_s)] if is_watched else [], forks)
        nursery.cancel_scope.cancel()
    return received


async def _beat(limit_s: float) -> None:
    """This begins when the node's files are open. Their recovery or conversion may hold up the loop for any time."""
    with watchdog(limit_s) as beat:
        while True:
            await trio.sleep(limit_s / BEATS_PER_LIMIT)
            beat()


async def _use_huge_pages_when_busy() -> None:
    due_s, longest_s = _BUSY_S
    while True:
        busy_s = 0.0
        while busy_s < due_s:
            before_s = time.process_time()
            await trio.sleep(_LOOK_S)
            if (used_s := time.process_time() - before_s) > _BUSY_SHARE * _LOOK_S:
                busy_s += used_s
        with suppress(NoThreadError):
            await only_in_thread(move_to_huge_pages)
        due_s = min(2 * due_s, longest_s)


async def _stop_on_signal(
    scope: trio.CancelScope, received: set[int], task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED
) -> None:
    with trio.open_signal_receiver(signal.SIGTERM, signal.SIGINT) as signals:
        task_status.started()
        async for number in signals:
            received.add(number)
            scope.cancel()


async def _follow_stdin(breaker: Breaker, scope: trio.CancelScope) -> None:
    rest = b""
    async with trio.lowlevel.FdStream(os.dup(0)) as stdin:
        async for chunk in stdin:
            *lines, rest = (rest + chunk).split(b"\n")
            for line in lines:
                try:
                    breaker.set(NodeFaults.parse(line))
                except ConfigError as error:
                    log.warning(error.message)
    scope.cancel()
