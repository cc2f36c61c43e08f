"""Starts nodes as forks of the launcher, on Linux. Then MyNode is imported once, and its memory is shared.

Five nodes answer in a third of the time, and take half the memory (benches/idle.py).

Only a process without threads and without an event loop can fork. So the launcher does this before it starts Trio, and
a node that restarts later is an ordinary child process.
"""

from __future__ import annotations

import os
import runpy
import signal
import sys
import traceback
from collections.abc import Mapping, Sequence
from functools import cached_property
from typing import NoReturn

import trio
from setproctitle import setproctitle

from mynode.base.process.exit_codes import EXIT_FAILED
from mynode.loop.threads import in_thread
from mynode.tools.cluster.node_process import collect_garbage_rarely, import_everything


class ForkedNode:
    """Runs `command`, which begins with `python -m mynode`. A minimal stand-in for `trio.Process`."""

    def __init__(self, command: Sequence[str], environment: Mapping[str, str]) -> None:
        its_input, self._input = os.pipe()
        self._output, its_output = os.pipe()
        self._code: int | None = None
        import_everything()
        collect_garbage_rarely()  # A collection in the child would copy all shared pages.
        sys.stdout.flush()
        self.pid = os.fork()
        if self.pid == 0:
            _run(command, environment, (its_input, its_output, its_output))
        os.close(its_input)
        os.close(its_output)

    @cached_property
    def stdin(self) -> trio.abc.SendStream:
        """Its standard input."""
        return trio.lowlevel.FdStream(self._input)

    @cached_property
    def stdout(self) -> trio.abc.ReceiveStream:
        """Its standard output and error."""
        return trio.lowlevel.FdStream(self._output)

    def send_signal(self, number: signal.Signals) -> None:
        """Send it a signal, unless it has ended."""
        if self._code is None:
            os.kill(self.pid, number)

    async def wait(self) -> int:
        """Wait for it to exit. Returns its exit code, or minus the number of the signal that killed it."""
        await in_thread(lambda: os.waitid(os.P_PID, self.pid, os.WEXITED | os.WNOWAIT))
        return self._reap()

    def _reap(self) -> int:
        self._code = os.waitstatus_to_exitcode(os.waitpid(self.pid, 0)[1])
        return self._code


def _run(command: Sequence[str], environment: Mapping[str, str], streams: Sequence[int]) -> NoReturn:
    code = EXIT_FAILED
    try:
        os.setsid()  # so that Ctrl-C reaches only the launcher
        for number, stream in enumerate(streams):
            os.dup2(stream, number)
        os.closerange(len(streams), os.sysconf("SC_OPEN_MAX"))
        sys.stdout, sys.stderr = os.fdopen(1, "w", closefd=False), os.fdopen(2, "w", buffering=1, closefd=False)
        for name in os.environ.keys() - environment.keys():
            del os.environ[name]
        setproctitle(" ".join(command))
        sys.argv = list(command[2:])
        runpy.run_module("mynode")
    except SystemExit as ended:
        code = int(ended.code or 0)
    except BaseException:
        traceback.print_exc()
    finally:
        os._exit(code)
