"""Divides `max_memory` among the processes of a node with workers. Each can use what the others do not need.

Each process writes how much it uses into a table in shared memory, and computes its own limits from that table.

- Its statements can use all that the others do not use, or use only for caches, and always an equal part.
- The caches of all processes have one budget, which they divide by max-min fairness. They grow only into free memory.

So the sum can exceed `max_memory` for a moment, until the others have emptied their caches, or a process that has
borrowed memory has ended its largest statement or transaction.
"""

from __future__ import annotations

import mmap
import os

from mynode.base.memory_shares import MemoryShares


class MemoryAccounts:
    """The table. Create it before the processes fork.

    Args:
        descriptor: of a file for the table, through which a process that is no fork can share it too.

    Attributes:
        taken, cached: by the number of the process, which is 0 for the core. The first includes the second.
    """

    def __init__(self, total_bytes: int, processes: int, descriptor: int = -1) -> None:
        self.total_bytes, self.processes = total_bytes, processes
        if descriptor >= 0:
            os.ftruncate(descriptor, 16 * processes)
        words = memoryview(mmap.mmap(descriptor, 16 * processes)).cast("q")
        self.taken, self.cached = words[:processes], words[processes:]

    def close(self, number: int) -> None:
        """This process has ended."""
        self.taken[number] = self.cached[number] = 0


class MemoryAccount:
    """The view of one process.

    Attributes:
        part_bytes: an equal part of `max_memory`.
    """

    def __init__(self, accounts: MemoryAccounts, number: int) -> None:
        self._accounts, self._number = accounts, number
        self.total_bytes, self.processes = accounts.total_bytes, accounts.processes
        self.part_bytes = self.total_bytes // self.processes
        self._others = [each for each in range(self.processes) if each != number]

    def limit_bytes(self, taken_bytes: int) -> int:
        """Note what this process uses. Returns how much it may use."""
        taken, cached = self._accounts.taken, self._accounts.cached
        taken[self._number] = taken_bytes
        needed_bytes = sum([max(0, taken[each] - cached[each]) for each in self._others])
        return max(self.part_bytes, self.total_bytes - needed_bytes)

    def free_bytes(self) -> int:
        """What no process uses; negative above the limit."""
        return self.total_bytes - sum(self._accounts.taken)

    def note_cached(self, cached_bytes: int) -> None:
        """The caches of this process have this size."""
        self._accounts.cached[self._number] = cached_bytes

    def cache_limit_bytes(self) -> int:
        """How large the caches of this process may become in the next second."""
        cached, equal_bytes = self._accounts.cached, MemoryShares.of(self.part_bytes).caches
        left_bytes, spare_bytes = equal_bytes * self.processes, equal_bytes // 4
        for served, kept_bytes in enumerate(sorted([cached[each] for each in self._others])):
            left_bytes -= min(kept_bytes + spare_bytes, left_bytes // (self.processes - served))
        return min(left_bytes, max(spare_bytes, cached[self._number] + self.free_bytes() // self.processes))
