"""`mynode node` and `mynode cluster`. They import as little as possible, because it stays in the memory of every node.

So their usual command lines bypass typer, and keep pydantic out. With both, a node takes 124 MB instead of 112
(benches/idle.py). Help and mistakes are left to typer.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Final

lazy from mynode.base.address import Address
lazy from mynode.base.process.platforms import require_posix
lazy from mynode.cluster.directory import ClusterPlan, known_size
lazy from mynode.cluster.faults import Faults
lazy from mynode.cluster.local import run_local_cluster
lazy from mynode.cluster.node_process import run_node_process
lazy from mynode.config import load_config
lazy from mynode.console.server import serve_local_console

NODES: Final = 5
BASE_PORT: Final = 9601
DATA_DIR: Final = Path("data")


def node(config: Path | None = None, *, follow_stdin: bool = False) -> None:
    """Run one node, until a signal."""
    _prepare()
    run_node_process(load_config(config), follow_stdin=follow_stdin)


def cluster(
    nodes: int | None = None, base_port: int = BASE_PORT, data_dir: Path = DATA_DIR, replicas: int | None = None
) -> None:
    """Run a cluster and its console, until a signal. By default it has as many nodes as before, or `NODES`."""
    _prepare()
    known_nodes, known_replicas = known_size(data_dir) or (NODES, 0)
    nodes, replicas = known_nodes if nodes is None else nodes, known_replicas if replicas is None else replicas
    run_local_cluster(nodes, replicas, base_port, data_dir, _serve_console)


def _prepare() -> None:
    require_posix("a node")
    vars(sys)["modules"].setdefault("pydantic", None)  # betterproto2 would import it, for nothing that a node uses.


async def _serve_console(plan: ClusterPlan, address: Address, faults: Faults) -> None:
    """The console's code is loaded only by this call, so that the forked nodes do not inherit it."""
    await serve_local_console(plan, address, faults)


def recognize(arguments: Sequence[str]) -> Callable[[], None] | None:
    """The call of `node` or `cluster` that a command line asks for; None if typer must read it."""
    words = iter(arguments)
    command = next(words, None)
    if command not in ("node", "cluster"):
        return None
    call = partial(node) if command == "node" else partial(cluster)
    for word in words:
        if (command, word) == ("node", "--follow-stdin"):
            call = partial(call, follow_stdin=True)
            continue
        option, value = word.split("=", 1) if "=" in word else (word, next(words, ""))
        match command, option:
            case "node", "--config" if value:
                call = partial(call, config=Path(value))
            case "cluster", "--nodes" if value.isdecimal():
                call = partial(call, nodes=int(value))
            case "cluster", "--replicas" if value.isdecimal():
                call = partial(call, replicas=int(value))
            case "cluster", "--base-port" if value.isdecimal():
                call = partial(call, base_port=int(value))
            case "cluster", "--data-dir" if value:
                call = partial(call, data_dir=Path(value))
            case _:
                return None
    return call
