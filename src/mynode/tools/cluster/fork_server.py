"""Starts the fork server of a node's workers: first as a fork, and as a new program if that has died.

The program gets the core's settings, not those that are in the files by then. It refuses to run if MyNode has been
replaced on the disk, because a worker must apply entries and read messages exactly as its core does.
"""

from __future__ import annotations

import os
import pickle
import socket
import sys
from collections.abc import Callable
from functools import partial
from typing import Final, NoReturn

import trio

from mynode.base.limits import MIB
from mynode.base.memory_accounts import MemoryAccounts
from mynode.base.process.installation import code_digest
from mynode.config import NodeConfig
from mynode.server.workers.forking import ForkServer, RunWorker, memory_file, serve_orders
from mynode.server.workers.serving import serve_as_worker

_PROGRAM: Final = "from mynode.tools.cluster.node_process import run_fork_server; run_fork_server()"
"""Its standard input is the socket for orders. Its arguments are the `code_digest` and the process id of the core."""
_STDIN: Final = 0


def start_fork_server(config: NodeConfig, count: int) -> ForkServer:
    """For so many workers. Call this before any thread starts."""
    table = memory_file(b"mynode-accounts")
    accounts = MemoryAccounts(config.max_memory, count + 1, table)
    start_program = partial(_start_program, code_digest(), pickle.dumps((config, count)), table)
    return ForkServer(_title(config), accounts, _worker_runner(config, accounts), start_program)


def _start_program(digest: str, settings: bytes, table: int, orders: socket.socket, its_end: socket.socket) -> int:
    socket.send_fds(orders, [settings], [table])
    return os.posix_spawn(
        sys.executable,
        [sys.executable, "-P", "-c", _PROGRAM, digest, str(os.getpid())],
        {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)},
        file_actions=[(os.POSIX_SPAWN_DUP2, its_end.fileno(), _STDIN)],
    )


def resume_fork_server(prepare: Callable[[NodeConfig], None]) -> NoReturn:
    """Run as the new program. `prepare` does what the core had done before its fork."""
    digest, core = sys.argv[1:]
    if code_digest() != digest:
        sys.exit("workers cannot start, because MyNode or Python has been replaced on the disk; restart the node")
    orders = socket.socket(fileno=_STDIN)
    settings, (table,), _, _ = socket.recv_fds(orders, MIB, 1)
    config, count = pickle.loads(settings)
    prepare(config)
    accounts = MemoryAccounts(config.max_memory, count + 1, table)
    serve_orders(int(core), orders, _title(config), _worker_runner(config, accounts))


def _title(config: NodeConfig) -> str:
    return f"mynode node {config.node_id}"


def _worker_runner(config: NodeConfig, accounts: MemoryAccounts) -> RunWorker:
    """Workers do not move to huge pages, which would double their memory."""
    return lambda *given: trio.run(serve_as_worker, config, accounts, *given)
