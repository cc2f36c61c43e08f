"""Numbers for sequences, and so for the SERIAL and identity columns.

A counter is a record of its own, outside of any table; see `mvcc.counters`. A node draws a block of numbers from the
counter and hands them out from memory, so concurrent inserts do not conflict over it:

    counter  1      node A draws 8 numbers        counter  9       A hands out 1, 2, 3, ...
                    node B draws 8 numbers        counter 17       B hands out 9, 10, ...

As in PostgreSQL, no number is handed out twice, but there can be gaps: numbers are lost when the node that drew them
stops, or when the transaction that took them is rolled back. Nor do numbers tell which row was inserted first.

The key of a counter's record is 04, then the counter's id in 4 bytes.
"""

from __future__ import annotations

from collections import OrderedDict, deque
from struct import Struct
from typing import Final

from mynode.base.limits import COUNTERS_IN_MEMORY, FIRST_COUNTER_BLOCK, LARGEST_COUNTER_BLOCK
from mynode.base.sql_errors import SequenceLimitError
from mynode.mvcc.keyspace import COUNTERS
from mynode.relation.schema import Sequence

_KEY: Final = Struct(">1sI")
_IDS: Final = 0
"""The counter for the ids of tables. The counter of a sequence has the sequence's id, which is at least 1."""
_FIRST_TAKEN_ID: Final = 2**29
"""Oids must stay below 2**31, because some clients read them as signed integers."""


class NumbersNeeded(Exception):
    """A statement needs more numbers than its node has. Draw `count` numbers of `counter`, then run it again."""

    def __init__(self, counter: int, count: int) -> None:
        super().__init__(f"{count} numbers of counter {counter} are needed")
        self.counter = counter
        self.count = count


def counter_key(counter: int) -> bytes:
    """The key of the counter's record."""
    return _KEY.pack(COUNTERS, counter)


class NumberPool:
    """The numbers that a node has drawn, by counter. Only the counters that drew most recently are kept.

    Invariant: the pool has no number that was taken, unless it was given back.
    """

    __slots__ = ("_numbers", "_sizes")

    def __init__(self) -> None:
        self._numbers: OrderedDict[int, deque[int]] = OrderedDict()
        self._sizes: dict[int, int] = {}

    def add(self, counter: int, block: range) -> None:
        """Add a block that was drawn."""
        self._numbers.setdefault(counter, deque()).extend(block)
        self._numbers.move_to_end(counter)
        if len(self._numbers) > COUNTERS_IN_MEMORY:
            forgotten, _ = self._numbers.popitem(last=False)
            self._sizes.pop(forgotten, None)

    def take(self, counter: int) -> int | None:
        """The next number; None if there are none left."""
        numbers = self._numbers.get(counter)
        return numbers.popleft() if numbers else None

    def give_back(self, counter: int, numbers: list[int]) -> None:
        """Put unused numbers back, given in the order in which they were taken."""
        self._numbers.setdefault(counter, deque()).extendleft(reversed(numbers))

    def count(self, counter: int) -> int:
        """How many numbers of the counter are left."""
        return len(self._numbers.get(counter, ()))

    def next_size(self, counter: int) -> int:
        """How many numbers to draw: twice as many each time, up to a limit."""
        size = self._sizes.get(counter, FIRST_COUNTER_BLOCK)
        self._sizes[counter] = min(size * 2, LARGEST_COUNTER_BLOCK)
        return size


class Numbers:
    """The numbers that one execution of a statement takes.

    Attributes:
        last: the last number that the session got from each sequence, by the sequence's id. The newest one is at the
            end.
    """

    __slots__ = ("_pool", "_taken", "last")

    def __init__(self, pool: NumberPool, last: dict[int, int] | None = None) -> None:
        self._pool = pool
        self._taken: dict[int, list[int]] = {}
        self.last = {} if last is None else last

    def next(self, sequence: Sequence) -> int:
        """The next number of the sequence.

        Raises:
            NumbersNeeded: there are none left. The execution ends, and the numbers that it has taken go back.
            SequenceLimitError: the sequence is exhausted.
        """
        number = sequence.number(self._take(sequence.counter))
        if number is None:
            end, limit = ("maximum", sequence.maximum) if sequence.increment > 0 else ("minimum", sequence.minimum)
            raise SequenceLimitError(f'nextval: reached {end} value of sequence "{sequence.name}" ({limit})')
        self.last.pop(sequence.id, None)
        self.last[sequence.id] = number
        return number

    def take_id(self) -> int:
        """An id for a table or index, without a conflict over the next id. Raises `NumbersNeeded` as `next` does.

        This is for sessions with temporary tables, and for all databases but the first. Other ids are smaller.
        """
        return _FIRST_TAKEN_ID + self._take(_IDS)

    def _take(self, counter: int) -> int:
        count = self._pool.take(counter)
        if count is None:
            raise self._needed(counter, max(self._pool.next_size(counter), len(self._taken.get(counter, ()))))
        self._taken.setdefault(counter, []).append(count)
        return count

    def set_last(self, sequence: Sequence, number: int) -> None:
        """Let `currval` return this number. The sequence does not become the newest one."""
        before = dict(self.last)
        self.last.clear()
        self.last.update({sequence.id: number, **before})
        self.last[sequence.id] = number

    def reserve(self, counter: int, count: int) -> None:
        """Make sure that `next` can be called `count` times. Raises `NumbersNeeded` as `next` does."""
        if self._pool.count(counter) < count:
            raise self._needed(counter, count)

    def give_back(self) -> None:
        """Return the numbers that were taken, because the execution is undone."""
        for taken_from, numbers in self._taken.items():
            self._pool.give_back(taken_from, numbers)
        self._taken = {}

    def _needed(self, counter: int, count: int) -> NumbersNeeded:
        self.give_back()
        return NumbersNeeded(counter, count)
