"""Lets a thread rest after a system call that holds up other threads or processes."""

from __future__ import annotations

import select
import time
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def then_rest(times: float) -> Iterator[None]:
    """After the block, sleep this many times as long as it took."""
    began = time.monotonic()
    yield
    # Not `time.sleep`, which fails under libfaketime; `mynode torture` and Jepsen use that to move clocks.
    select.select([], [], [], times * max(0.0, time.monotonic() - began))
