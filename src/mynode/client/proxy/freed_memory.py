"""Returns the memory that the proxy has freed to the system.

The allocator keeps freed memory for later, but rows of another size often cannot use it. So the process could grow
beyond its budget although its clients stay within it.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import trio

from mynode.base.limits import MIB
from mynode.base.process.memory import ProcessMemory

LOOK_S: Final = 0.5
SLACK_BYTES: Final = 16 * MIB


async def return_freed_memory(memory: ProcessMemory, used_bytes: Callable[[], int]) -> None:
    """Tidy whenever the memory that no client uses has grown by `SLACK_BYTES`. Runs until cancelled."""
    least_bytes = first_bytes = memory.taken_bytes()
    while True:
        await trio.sleep(LOOK_S)
        if (taken_bytes := memory.taken_bytes()) <= first_bytes + SLACK_BYTES:
            least_bytes = first_bytes
        elif (other_bytes := taken_bytes - used_bytes()) > least_bytes + SLACK_BYTES:
            memory.tidy()
            least_bytes = memory.taken_bytes() - used_bytes()
        else:
            least_bytes = min(least_bytes, other_bytes)
