"""Lets the batcher see which writes the gate would turn away, so that one of them does not fail a whole batch."""

from __future__ import annotations

from dataclasses import dataclass

from mynode.transactions.lock_manager import MustWait
from mynode.transactions.lock_table import Held


@dataclass(slots=True)
class GatePreview:
    """Functions that only read the lock table. The locks actor sets them before each of its waits.

    Attributes:
        held: while this node leads, `LockTable.held_against_batches`.
        must_wait: `LockManager.must_wait`, unless it is certainly false.
    """

    held: Held | None = None
    must_wait: MustWait | None = None
