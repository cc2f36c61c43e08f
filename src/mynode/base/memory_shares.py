"""Divides a node's `max_memory` among everything that grows with the size of its data.

Each share has its own bound, so none depends on the number of rows. Together they take three quarters of what the
program itself leaves. The last quarter is for connections, locks, long values, and memory that Python has freed but
cannot return.
"""

from __future__ import annotations

from typing import Final

from mynode.base import limits
from mynode.base.frozen import Frozen

_PROGRAM_BYTES: Final = 112 * limits.MIB
"""The interpreter with all modules that a node may load."""
_LIMITED_BYTES: Final = 1024 * limits.MIB
"""More than all other shares can take together. So on a large node, columns get much of what those leave."""


class MemoryShares(Frozen):
    """The shares, in bytes.

    Attributes:
        pages, rows, columns: the caches of tree nodes, of decoded rows and of decoded columns.
        unwritten: changes of the tree after which a checkpoint begins. As many may gather while it is written.
        log_tail: the newest entries of the raft log.
        work: the operators of one statement, before they spill.
    """

    pages: int
    rows: int
    columns: int
    unwritten: int
    log_tail: int
    work: int

    @classmethod
    def of(cls, max_memory_bytes: int) -> MemoryShares:
        """The shares of a node with this limit."""
        rest = max(max_memory_bytes, limits.MIN_MEMORY_BYTES) - _PROGRAM_BYTES
        return cls(
            pages=min(limits.PAGE_CACHE_BYTES, rest // 4),
            rows=min(limits.DECODED_ROWS_BYTES, rest // 16),
            columns=max(rest // 10, rest // 2 - _LIMITED_BYTES),
            unwritten=min(limits.CHECKPOINT_BYTES, rest // 16),
            log_tail=min(limits.LOG_TAIL_BYTES, rest // 32),
            work=min(limits.MAX_WORK_BYTES, rest // 5),
        )
