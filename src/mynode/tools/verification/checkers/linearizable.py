"""Checks whether the history of a register is linearizable.

A history is linearizable if the operations, put in some order, explain every result, and if that order agrees with real
time: an operation that returned before another was called comes first. For example, once a write of 1 has returned, a
later read must not return the old 0; while the write still runs, a read may return either.

The search is Wing and Gong's (1993): try every operation that may come next, and backtrack from dead ends. As Lowe
showed (2017), it becomes fast if it remembers the pairs of completed operations and register value that were already
tried.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from enum import Enum
from typing import Final

from mynode.base.invariant import invariant

NEVER: Final = 1 << 60
"""`Operation.returned` of an operation without a reply."""
_MAX_STATES: Final = 2_000_000


class Kind(Enum):
    """What an operation does."""

    READ = "read"
    WRITE = "write"
    SWAP = "swap"
    """Writes a value only if the register holds the expected one (compare and swap)."""


@dataclass(slots=True)
class Operation:
    """One operation on the register.

    Attributes:
        called, returned: when it was called and when it returned, as numbers from one counter for all operations. An
            operation that did not return (`NEVER`) may take effect at any time after its call, or never.
        value: the value read or written.
        expected: for a swap, the value that the register must hold.
        swapped: for a swap that returned, whether it wrote its value.
    """

    kind: Kind
    called: int
    value: int = 0
    expected: int = 0
    swapped: bool = False
    returned: int = NEVER

    def apply(self, value: int) -> int | None:
        """The register's new value if it was `value` before; None if the operation's result contradicts `value`."""
        match self.kind:
            case Kind.READ:
                return value if self.value == value else None
            case Kind.WRITE:
                return self.value
            case Kind.SWAP:
                if self.returned == NEVER or self.swapped:
                    return self.value if value == self.expected else None
                return None if value == self.expected else value


def is_linearizable(history: Iterable[Operation], initial: int) -> bool:
    """Whether the history of a register with this initial value is linearizable."""
    operations = [each for each in history if each.kind is not Kind.READ or each.returned != NEVER]
    operations.sort(key=lambda each: each.called)
    # Sets of operations are numbers with a bit for each operation.
    returned = sum(1 << number for number, each in enumerate(operations) if each.returned != NEVER)
    seen: set[tuple[int, int]] = set()
    to_try: list[tuple[int, int]] = [(0, initial)]
    while to_try:
        done, value = to_try.pop()
        if done & returned == returned:
            return True
        if (done, value) in seen:
            continue
        seen.add((done, value))
        invariant(len(seen) < _MAX_STATES, "the history is short enough to be checked")
        left = [(number, each) for number, each in enumerate(operations) if not done >> number & 1]
        first_return = min(each.returned for _, each in left)
        for number, each in left:
            if each.called > first_return:
                break
            after = each.apply(value)
            if after is not None:
                to_try.append((done | 1 << number, after))
    return False
