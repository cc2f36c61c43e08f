"""The counters of sequences: their records, and what a statement can ask of the node that keeps them.

As in PostgreSQL, counters are outside of transactions: no statement reads or writes them through its own transaction,
so they cause neither conflicts nor waits. `number_keeper` is the leader's side, and `counters` the statement's.

The key of a counter's record is 04, then the counter's id in 4 bytes. The value is msgpack, in one of two forms:

| form                    | means                                        | written by                                  |
|-------------------------|----------------------------------------------|---------------------------------------------|
| n, or no record for 1   | n - 1 numbers are used, from `first` on      | the transaction that creates the counter,   |
|                         |                                              | and `DrawCommand` (`mvcc.counters`)         |
| [last_value, is_called] | the same as in PostgreSQL                    | the leader                                  |
"""

from __future__ import annotations

from struct import Struct
from typing import Annotated, Final, TypeAlias

import msgpack
from msgspec import Meta

from mynode.base.frozen import Frozen
from mynode.base.ids import Natural, Version
from mynode.base.limits import LARGEST_COUNTER_BLOCK
from mynode.base.pausing import NodeRequest
from mynode.mvcc.keyspace import COUNTERS
from mynode.relation.schema import Sequence

_KEY: Final = Struct(">1sI")
_COUNT: Final = Struct(">BQ")
_UINT64: Final = 0xCF
_Counter: TypeAlias = Annotated[int, Meta(ge=0, lt=2**32)]
_Number: TypeAlias = Annotated[int, Meta(ge=-(2**63), le=2**63 - 1)]
_Id: TypeAlias = Annotated[bytes, Meta(min_length=16, max_length=16)]
_Count: TypeAlias = Annotated[int, Meta(ge=0, le=LARGEST_COUNTER_BLOCK)]


def counter_key(counter: int) -> bytes:
    """The key of the counter's record."""
    return _KEY.pack(COUNTERS, counter)


def count_record(count: int) -> bytes:
    """A record of the first form. All have the same length."""
    return _COUNT.pack(_UINT64, count)


class SequenceState(Frozen, tag="state"):
    """The last number of a sequence or, if not `is_called`, its next number."""

    last_value: _Number
    is_called: bool

    @property
    def record(self) -> bytes:
        """A record of the second form."""
        record: bytes = msgpack.packb((self.last_value, self.is_called))
        return record


class Numbering(Frozen):
    """The part of a sequence's definition that decides its numbers; see `Sequence`."""

    first: _Number
    increment: _Number
    minimum: _Number
    maximum: _Number
    cycles: bool

    def __post_init__(self) -> None:
        if self.increment == 0:
            raise ValueError("the increment is zero")

    @classmethod
    def of(cls, sequence: Sequence) -> Numbering:
        """The numbering of a sequence."""
        return cls(sequence.first, sequence.increment, sequence.minimum, sequence.maximum, sequence.cycles)

    def following(self, state: SequenceState, most: int) -> range:
        """At most `most` numbers that follow the state, up to the end of a cycle. Empty if there are none."""
        step = self.increment
        begin, end = (self.minimum, self.maximum + 1) if step > 0 else (self.maximum, self.minimum - 1)
        numbers = range(state.last_value + step if state.is_called else state.last_value, end, step)[:most]
        return range(begin, end, step)[:most] if self.cycles and not numbers else numbers

    def state_in(self, record: bytes | None) -> SequenceState:
        """The state that a counter's record stands for."""
        stored = 1 if record is None else msgpack.unpackb(record)
        if not isinstance(stored, int):
            return SequenceState(*stored)
        if stored == 1:
            return SequenceState(self.first, False)
        step, used = self.increment, stored - 1
        begin, end = (self.minimum, self.maximum) if step > 0 else (self.maximum, self.minimum)
        in_first_cycle = max(0, (end - self.first) // step + 1)
        if used <= in_first_cycle or not self.cycles:
            return SequenceState(self.first + (min(used, in_first_cycle) - 1) * step, True)
        return SequenceState(begin + (used - 1 - in_first_cycle) % ((end - begin) // step + 1) * step, True)


class Grant(Frozen, tag="grant"):
    """`count` numbers, from `first` on; none if the sequence is exhausted.

    `block` is the version at which the leader began the block that they come from, or 0 after a `DrawCommand`.
    """

    first: _Number
    count: _Count
    block: Version


class TakeNumbers(NodeRequest, tag="take"):
    """Takes up to `count` numbers. With a count of 0, the leader only reserves more. Result: a `Grant`."""

    counter: _Counter
    numbering: Numbering
    count: _Count


class ReadState(NodeRequest, tag="read"):
    """Result: the `SequenceState`."""

    counter: _Counter
    numbering: Numbering


class WriteState(NodeRequest, tag="write"):
    """Stores a state durably, or else the present one, which then no longer depends on the numbering.

    Result: that `SequenceState`.

    Attributes:
        call: the name and floor under which the outcome table notes that it has been done, then the session and
            sequence number of its statement. It has no effect once either has an outcome.
    """

    counter: _Counter
    numbering: Numbering
    state: SequenceState | None
    call: tuple[_Id, Natural, _Id, Natural] | None = None


class ReturnNumbers(NodeRequest, tag="return"):
    """Gives unused numbers back. They leave a gap if later ones have been taken. There is no result."""

    counter: _Counter
    unused: Grant


CounterRequest: TypeAlias = TakeNumbers | ReadState | WriteState
