"""Lets the batcher see which writes the gate would turn away, so that one of them does not fail a whole batch."""

from __future__ import annotations

from dataclasses import dataclass

from mynode.transactions.lock_manager import LockManager, MustWait
from mynode.transactions.lock_table import Held


@dataclass(slots=True)
class GatePreview:
    """Shares the leader's lock table for reading. A copy for each batch would take time for every lock that is held.

    Attributes:
        manager: None unless this node leads. Only the locks actor changes it, and never across an `await`.
    """

    manager: LockManager | None = None

    @property
    def held(self) -> Held | None:
        """While this node leads, `LockTable.held_against_batches`."""
        return None if self.manager is None else self.manager.table.held_against_batches

    @property
    def must_wait(self) -> MustWait | None:
        """`LockManager.must_wait`, unless it is certainly false."""
        return self.manager.must_wait if self.manager is not None and self.manager.has_holders else None
