"""Takes memory and lets most of it go again, and checks what `process_memory` says of that."""

from __future__ import annotations

from mynode.base.limits import KIB, MIB
from mynode.base.process.memory import process_memory

memory = process_memory()
assert memory is not None
for size in (2 * MIB, 50 * KIB):
    memory.tidy()
    before = memory.taken_bytes()
    held = [b"x" * (size + number) for number in range(50 * MIB // size)]
    assert memory.taken_bytes() - before > 30 * MIB
    last = held[::25]
    held.clear()
    if size < MIB:
        memory.tidy()
    assert memory.taken_bytes() - before < 10 * MIB, "one of 25 blocks is left"
    assert last
