"""A process for each system, so that each checkout's libraries run with that checkout's code."""

from __future__ import annotations

import multiprocessing
import os
import signal
import sys
import traceback
from contextlib import suppress
from multiprocessing.connection import Connection
from pathlib import Path
from typing import NamedTuple, Self

from benches.everyday.system import Outcome, System
from benches.everyday.workloads import WORKLOADS


class Failure(NamedTuple):
    trace: str


class Worker:
    """Runs workloads on the MyNode of `checkout`, or on the peers if that is None."""

    def __init__(self, checkout: Path | None, scale: float, port: int) -> None:
        context = multiprocessing.get_context("spawn")
        self.scale = scale
        self._pipe, self._its_pipe = context.Pipe()
        self._process = context.Process(target=_serve, args=(self._its_pipe, checkout, scale, port))

    def __enter__(self) -> Self:
        self._process.start()
        self._its_pipe.close()
        return self

    def __exit__(self, *_: object) -> None:
        self._pipe.close()
        self._process.join()

    def run(self, name: str, round_number: int) -> Outcome | Failure:
        self._pipe.send((name, round_number))
        return self._pipe.recv()


def _serve(pipe: Connection, checkout: Path | None, scale: float, port: int) -> None:
    """Until the pipe is closed. Nothing of MyNode is imported before this begins."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    if checkout is not None:
        sys.path.insert(0, str(checkout / "src"))
        os.environ["PYTHONPATH"] = sys.path[0]
    with suppress(EOFError, BrokenPipeError, KeyboardInterrupt), System(checkout, scale, port) as system:
        while True:
            name, round_number = pipe.recv()
            try:
                outcome = system.measure(WORKLOADS[name], f"{name} {round_number}", round_number)
            except Exception:
                outcome = Failure(traceback.format_exc(limit=-4))
            pipe.send(outcome)
