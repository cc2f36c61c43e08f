"""`mynode node` and `mynode cluster` import little, and read their options as typer does."""

from __future__ import annotations

import inspect
import subprocess
import sys
from pathlib import Path

import pytest

from mynode.base.security.cluster_token import TOKEN_FILE, ClusterToken
from mynode.cli import servers, subcommands
from mynode.cli.lean_imports import POSTPONED
from mynode.sql.functions.late import MEMBERS
from mynode.testing.cluster import free_addresses

UNWANTED = {
    "typer", "pydantic", "rich", "prometheus_client", "google.protobuf", "cryptography", "starlette",
    "http.client", "xml", "lzma", "mynode.console", "mynode.shell", "mynode.testing", "email", "zipfile",
    "pickle", "argparse", "importlib.metadata", "importlib.resources", "mynode.postgres.copy_data", *POSTPONED,
    *(f"mynode.sql.{module}" for module in MEMBERS),
}  # fmt: skip
MAX_SOURCE_BYTES = 4_650_000
"""Of our modules that a node loads at its start. Each byte of source takes about four in memory."""
MAX_DATACLASSES = 110
"""Each takes about 15 kB and a millisecond to define. `Frozen` is much cheaper."""
UNTIL_THE_FORK = """
import os, sys
from mynode.cli import main

def report():
    loaded = {name: module for name, module in sys.modules.items() if type(module) is type(sys)}
    ours = [module for name, module in loaded.items() if name.startswith("mynode.")]
    classes = {each for module in ours for each in vars(module).values() if isinstance(each, type)}
    source_bytes = sum(os.path.getsize(module.__file__) for module in ours)
    print(source_bytes, sum("__dataclass_params__" in vars(each) for each in classes), *loaded)
    for module in list(sys.modules.values()):
        hasattr(module, "anything")  # Each postponed module must be able to run.
    sys.exit()

os.fork = report
main()
"""


@pytest.mark.skipif(sys.platform != "linux", reason="nodes are forked only on Linux")
def test_nodes_begin_without_the_libraries_that_ordinary_sql_does_not_need(tmp_path: Path) -> None:
    arguments = ["cluster", "--nodes=1", f"--base-port={free_addresses(1)[0].port}", f"--data-dir={tmp_path}"]
    ClusterToken.make(tmp_path / TOKEN_FILE)  # Creating it needs `tempfile`.
    output = subprocess.check_output([sys.executable, "-c", UNTIL_THE_FORK, *arguments], text=True)
    source_bytes, dataclasses, *modules = output.splitlines()[-1].split()
    assert "mynode.node.running" in modules
    assert not UNWANTED.intersection(modules)
    assert int(source_bytes) <= MAX_SOURCE_BYTES
    assert int(dataclasses) <= MAX_DATACLASSES


@pytest.mark.parametrize(
    "line",
    ["node", "node --follow-stdin --config a=b", "cluster", "cluster --nodes 3 --base-port=7 --data-dir=a=b --nodes 1"],
)
def test_usual_command_lines_mean_the_same_without_typer(line: str, monkeypatch: pytest.MonkeyPatch) -> None:
    arguments, calls = line.split(), []
    signature = inspect.signature(getattr(servers, arguments[0]))

    def record(*values: object, **named: object) -> None:
        calls.append(signature.bind(*values, **named))
        calls[-1].apply_defaults()

    monkeypatch.setattr(servers, arguments[0], record)
    servers.recognize(arguments)()
    subcommands.app(arguments, standalone_mode=False)
    assert calls[0] == calls[1]


@pytest.mark.parametrize("line", ["", "sql", "node -h", "node --config", "node --nodes 3", "cluster --nodes x"])
def test_help_and_mistakes_are_left_to_typer(line: str) -> None:
    assert servers.recognize(line.split()) is None
