"""The process behind the fixtures: `python -m mynode.testing.node_process MODE DIR`.

It chooses a free port, and writes `HOST:PORT` as a line to standard output whenever it starts a node. The last node
ends with standard input.

| mode | what it runs |
|---|---|
| `ordinary` | one node, with the data that DIR has |
| `brief` | the same, but it imports only the code that its clients need |
| `fresh` | for each line of input, an empty node in place of the last. They are forks, so MyNode is imported once |
"""

from __future__ import annotations

import gc
import os
import shutil
import signal
import sys
import traceback
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from importlib import import_module
from pathlib import Path
from typing import Final

from mynode.base.process.exit_codes import EXIT_FAILED
from mynode.base.process.imports import without_package
lazy from mynode.config import load_config
lazy from mynode.testing.ports import free_addresses
lazy from mynode.tools.cluster.directory import ClusterPlan, write_node_configs
lazy from mynode.tools.cluster.launcher import NODE_VARIABLES
lazy from mynode.tools.cluster.node_process import import_everything, run_node_process

_FOR_EACH_START: Final = ("mynode.server.node.running", "structlog", "encodings.idna")
"""Each fork would import these again."""


def main(mode: str, directory: Path) -> None:
    """Follow standard input until it ends."""
    gc.disable()  # Imports make no garbage.
    plan = ClusterPlan("test", directory, {1: free_addresses(1)[0]})
    write_node_configs(plan, {"log_level": "warning", "workers": 0})
    for name in NODE_VARIABLES:
        os.environ.pop(name, None)
    config = load_config(plan.config_file(1))
    if mode != "brief":
        import_everything()
        for name in _FOR_EACH_START:
            import_module(name)
    run = partial(run_node_process, config, follow_stdin=True, imports_lazily=True)
    gc.freeze()
    gc.enable()
    announcement = f"{config.listen}\n".encode()
    if mode != "fresh":
        os.write(1, announcement)
        run()
        return
    is_wanted = sys.stdin.readline()
    while is_wanted:
        shutil.rmtree(config.data_dir)
        config.data_dir.mkdir(mode=0o700)
        with _forked(run):
            os.write(1, announcement)
            is_wanted = sys.stdin.readline()


@contextmanager
def _forked(run: Callable[[], None]) -> Iterator[None]:
    its_input, own_end = os.pipe()
    if (pid := os.fork()) == 0:
        try:
            os.close(own_end)
            os.dup2(its_input, 0)
            run()
        except BaseException:
            traceback.print_exc()
        finally:
            os._exit(EXIT_FAILED)
    os.close(its_input)
    try:
        yield
    finally:
        os.kill(pid, signal.SIGKILL)  # A clean stop would wait for open transactions.
        os.waitpid(pid, 0)
        os.close(own_end)


if __name__ == "__main__":
    with without_package("pydantic"), without_package("rich"):  # betterproto2 and structlog would import them.
        main(sys.argv[1], Path(sys.argv[2]))
