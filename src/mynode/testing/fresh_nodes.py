"""A process that runs one node after another, each with an empty data directory: `python -m … CONFIG`.

Each line on standard input kills the node, and starts the next. A line on standard output says that the old one is
gone. The nodes are forks, so MyNode is imported only once. The last node ends with standard input.
"""

from __future__ import annotations

import os
import shutil
import signal
import sys
import traceback
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from mynode.base.process.exit_codes import EXIT_FAILED
from mynode.cluster.node_process import collect_garbage_rarely, import_everything, run_node_process
from mynode.config import NodeConfig, load_config


def main(config: NodeConfig) -> None:
    """Follow standard input until it ends."""
    import_everything()
    collect_garbage_rarely()
    is_wanted = sys.stdin.readline()
    while is_wanted:
        shutil.rmtree(config.data_dir)
        config.data_dir.mkdir(mode=0o700)
        with _forked_node(config):
            os.write(1, b"started\n")
            is_wanted = sys.stdin.readline()


@contextmanager
def _forked_node(config: NodeConfig) -> Iterator[None]:
    its_input, own_end = os.pipe()
    if (pid := os.fork()) == 0:
        try:
            os.close(own_end)
            os.dup2(its_input, 0)
            run_node_process(config, follow_stdin=True)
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
    main(load_config(Path(sys.argv[1])))
