"""Imports much code at once, in a process that belongs to another program."""

from __future__ import annotations

import gc
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def without_collections() -> Iterator[None]:
    """Pause the garbage collector, and then count all objects as old.

    Imports make no garbage, and looking for it would add a sixth to their time. Nothing stays frozen, because the
    program's own cycles must still be collected.
    """
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_enabled:
            if not gc.get_freeze_count():
                gc.freeze()
                gc.unfreeze()
            gc.enable()
