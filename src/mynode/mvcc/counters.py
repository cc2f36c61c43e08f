"""Counters from which clients take numbers without conflicts.

If transactions read a counter and wrote it back, they would conflict, and only one of them could commit in each round
trip. Instead, the state machine itself adds to the counter when it applies the entry of a `DrawCommand`.

The record of a counter is the next free number, a msgpack integer. A counter without a record is at 1.

Only logs from before format 3 have such entries. Today `relation.number_keeper` hands out the numbers.
"""

from __future__ import annotations

from typing import Final

import msgpack

MAX_NUMBER: Final = 2**63 - 1


def drawn(record: bytes | None, count: int) -> tuple[int, bytes] | None:
    """The first of the next `count` numbers, and the counter's new record; None if fewer numbers are left, or
    if the leader has taken the counter over.
    """
    first = 1 if record is None else msgpack.unpackb(record)
    if not isinstance(first, int) or first + count - 1 > MAX_NUMBER:
        return None
    return first, msgpack.packb(first + count)
