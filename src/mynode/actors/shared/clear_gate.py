"""Lets raft append at once while nobody holds a lock. Asking the gate would take a tenth of a single write's time."""

from __future__ import annotations

from mynode.base.ids import Term
from mynode.transactions.lock_manager import MustWait
from mynode.transactions.lock_table import Held


class ClearGate:
    """Only the locks actor writes this, before each of its waits.

    Raft reads it, appends, and posts `Appended`, all without waiting. The locks actor takes all its messages before it
    grants anything. So every grant after such an entry knows of it.

    Attributes:
        term: the term in which this node leads, if the gate would let every proposal pass; otherwise None.
        held: while this node leads, `LockTable.held_against_batches`. It lets a batch skip the rows for which the gate
            would turn it away.
        must_wait: `LockManager.must_wait`, unless it is certainly false.
    """

    __slots__ = ("held", "must_wait", "term")

    def __init__(self) -> None:
        self.term: Term | None = None
        self.held: Held | None = None
        self.must_wait: MustWait | None = None
