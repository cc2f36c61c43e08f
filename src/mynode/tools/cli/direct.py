"""The commands whose start matters: `mynode node`, `mynode cluster` and `mynode sql`.

Their usual command lines bypass typer, and keep pydantic out. With both, a node takes 124 MB instead of 112
(benches/idle.py), and `mynode sql` a quarter more time (benches/everyday). Help and mistakes are left to typer.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any, Final, Literal, TypeAlias, get_args

from mynode.base.process.imports import import_lazily
lazy from mynode.base.address import Address
lazy from mynode.base.errors import ConfigError
lazy from mynode.base.process.platforms import require_posix
lazy from mynode.config import load_config
lazy from mynode.tools.cluster.directory import ClusterPlan, known_size
lazy from mynode.tools.cluster.faults import Faults
lazy from mynode.tools.cluster.local import run_local_cluster
lazy from mynode.tools.cluster.node_process import run_node_process
lazy from mynode.tools.cluster.setup.home import Home
lazy from mynode.tools.console.server import serve_local_console
lazy from mynode.tools.shell.main import ShellOptions, run_shell

NODES: Final = 5
BASE_PORT: Final = 9601
DATA_DIR: Final = Path("data")
DEFAULT_ADDRESSES: Final = ",".join(f"127.0.0.1:{port}" for port in range(BASE_PORT, BASE_PORT + NODES))
OutputFormat: TypeAlias = Literal["table", "csv", "json", "markdown"]


def node(config: Path | None = None, *, follow_stdin: bool = False) -> None:
    """Run one node, until a signal."""
    require_posix("a node")
    import_lazily("sqlparse")  # A node uses only its lexer.
    run_node_process(load_config(config), follow_stdin=follow_stdin)


def cluster(
    nodes: int | None = None, base_port: int = BASE_PORT, data_dir: Path = DATA_DIR, replicas: int | None = None
) -> None:
    """Run a cluster and its console, until a signal. By default it has as many nodes as before, or `NODES`."""
    require_posix("a node")
    known_nodes, known_replicas = known_size(data_dir) or (NODES, 0)
    nodes, replicas = known_nodes if nodes is None else nodes, known_replicas if replicas is None else replicas
    run_local_cluster(nodes, replicas, base_port, data_dir, _serve_console)


def sql(
    addresses: Sequence[str] | None = None,
    command: str | None = None,
    file: str | None = None,
    output_format: OutputFormat = "table",
    embedded: Path | None = None,
    *,
    keep_going: bool = False,
    database: str = "mynode",
    spreadsheet: bool = False,
) -> None:
    """Run the shell, and exit with its code."""
    if embedded is not None and addresses:
        raise ConfigError("--embedded cannot be combined with addresses")
    target = joined(addresses) if embedded is None else f"file:{embedded}"
    output_format = "csv" if spreadsheet and output_format == "table" else output_format
    sys.exit(run_shell(ShellOptions(target, command, file, output_format, keep_going, database, spreadsheet)))


def joined(addresses: Sequence[str] | None) -> str:
    """The addresses, separated by commas, as the client expects them. By default, those of this machine's cluster."""
    if addresses:
        return ",".join(addresses)
    home = Home.find(None)
    return DEFAULT_ADDRESSES if home is None else home.target(as_superuser=not os.environ.get("MYNODE_USER"))


async def _serve_console(plan: ClusterPlan, address: Address, faults: Faults) -> None:
    """The console's code is loaded only by this call, so that the forked nodes do not inherit it."""
    await serve_local_console(plan, address, faults)


def _count(text: str) -> int | None:
    return int(text) if text.isdecimal() else None


def _format(text: str) -> str | None:
    return text if text in get_args(OutputFormat) else None


_OPTIONS: Final[Mapping[str, Mapping[str, tuple[str, Callable[[str], object] | None]]]] = {
    "node": {"--config": ("config", Path), "--follow-stdin": ("follow_stdin", None)},
    "cluster": {
        "--nodes": ("nodes", _count),
        "--replicas": ("replicas", _count),
        "--base-port": ("base_port", _count),
        "--data-dir": ("data_dir", Path),
    },
    "sql": {
        **dict.fromkeys(("-c", "--command"), ("command", str)),
        **dict.fromkeys(("-f", "--file"), ("file", str)),
        **dict.fromkeys(("-d", "--database"), ("database", str)),
        "--format": ("output_format", _format),
        "--embedded": ("embedded", Path),
        "--keep-going": ("keep_going", None),
    },
}
"""For each option, its parameter and the reader of its value, which returns None for a mistake. Flags have none."""


def recognize(arguments: Sequence[str]) -> Callable[[], None] | None:
    """The call of this module that a command line asks for; None if typer must read it."""
    words = iter(arguments)
    command = next(words, "")
    if command not in _OPTIONS:
        return None
    given: dict[str, Any] = {}
    for word in words:
        if command == "sql" and not word.startswith("-"):
            given.setdefault("addresses", []).append(word)
            continue
        option, equals, text = word.partition("=") if word.startswith("--") else (word, "", "")
        if option not in _OPTIONS[command]:
            return None
        name, read = _OPTIONS[command][option]
        if read is None:
            given[name] = None if equals else True
        else:
            text = text if equals else next(words, "")
            given[name] = read(text) if text else None
        if given[name] is None:
            return None
    commands: Mapping[str, Callable[..., None]] = {"node": node, "cluster": cluster, "sql": sql}
    return partial(commands[command], **given)
