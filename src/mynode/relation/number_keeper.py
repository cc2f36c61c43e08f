"""The leader's side of sequences. It hands out all numbers of the cluster, so they rise in the order of the calls.

A log entry for each number would be slow. So the record of a counter runs ahead, and the numbers up to it are a block
in the leader's memory. When half of the block is used, the leader extends it in the background:

    record (none)       a statement waits for an entry
    record 32           block 1 to 32: the leader hands out 1, 2, … 17, and proposes the next entry
    record 96           block 18 to 96
    a new leader        begins at 97

Each entry is an ordinary transaction that reads and writes the record. So validation ensures that no two blocks
overlap, even if two nodes believe that they lead.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from mynode.base.frozen import Frozen
from mynode.base.ids import Version
from mynode.base.limits import COUNTERS_IN_MEMORY, FIRST_COUNTER_BLOCK, LARGEST_COUNTER_BLOCK
from mynode.base.sql_errors import SerializationFailureError
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.relation.counter_records import (
    CounterRequest,
    Grant,
    Numbering,
    ReadState,
    ReturnNumbers,
    SequenceState,
    TakeNumbers,
    WriteState,
    counter_key,
)

_SHARE = 64
"""A block is at most this fraction of its sequence, so that a change of leader does not exhaust a short sequence."""


@dataclass(slots=True)
class Block:
    """Reserved numbers of one counter.

    Attributes:
        before: the state before the block's first number, `start`.
        next, stop: the numbers that are left, as in `range`.
        size: how many numbers were reserved last.
        since, version: the versions of its first and last reservation.
        is_growing: whether more numbers have been asked for, or there are no more.
    """

    numbering: Numbering
    before: SequenceState
    start: int
    next: int
    stop: int
    size: int
    since: Version
    version: Version
    is_growing: bool = False

    @property
    def state(self) -> SequenceState:
        """The exact state of the sequence."""
        return self.before if self.next == self.start else SequenceState(self.next - self.numbering.increment, True)


class Reservation(Frozen):
    """A transaction to propose, and the numbers that it reserves: to extend a block, or to follow `state`."""

    transaction: Transaction
    numbers: range
    state: SequenceState
    extended: Block | None = None


class NumberKeeper:
    """The blocks of a leader. The requests for one counter must be decided one at a time; `take` may come in between.

    Args:
        running_low: is given a request that extends a block.

    Invariant: the numbers of a block, up to `stop`, were reserved by committed entries, and belong to no other block.
    """

    def __init__(self, running_low: Callable[[TakeNumbers], object]) -> None:
        self._running_low = running_low
        self._blocks: dict[int, Block] = {}

    def take(self, counter: int, numbering: Numbering, count: int) -> Grant | None:
        """Up to `count` reserved numbers; None if there are none."""
        block = self._blocks.get(counter)
        if block is None or block.next == block.stop or block.numbering != numbering:
            return None
        first, step = block.next, numbering.increment
        left = (block.stop - first) // step
        count = min(count, left)
        block.next += count * step
        if left - count < block.size // 2 and not block.is_growing:
            block.is_growing = True
            self._running_low(TakeNumbers(counter, numbering, 0))
        return Grant(first, count, block.since)

    def take_back(self, returned: ReturnNumbers) -> None:
        """See `ReturnNumbers`."""
        block, unused = self._blocks.get(returned.counter), returned.unused
        if block is not None and block.since == unused.block:
            step = block.numbering.increment
            if unused.first + unused.count * step == block.next and unused.first in range(
                block.start, block.next, step
            ):
                block.next = unused.first

    def decide(self, request: CounterRequest, view: ReadView) -> Grant | SequenceState | Reservation:
        """The request's result, or a reservation that it needs first. Call `reserved` or `forget` with its outcome.

        Raises `SerializationFailureError` if the counter was dropped.
        """
        counter, numbering = request.counter, request.numbering
        stored = view.tree.get(counter_key(counter))
        if stored is not None and stored[1] is None:
            self.forget(counter)
            raise SerializationFailureError(
                "could not serialize access: the sequence was restarted or dropped by a concurrent transaction",
                hint="Run the whole transaction again.",
            )
        block = self._blocks.get(counter)
        if block is not None and (stored is None or stored[0] != block.version):
            self.forget(counter)
            block = None
        state = numbering.state_in(stored and stored[1]) if block is None else block.state
        match request:
            case ReadState():
                return state
            case WriteState():
                self.forget(counter)
                state = request.state or state
                return Reservation(_storing(view, {counter: state}), range(0), state)
        if request.count and (grant := self.take(counter, numbering, request.count)):
            return grant
        size = min(FIRST_COUNTER_BLOCK if block is None else 2 * block.size, LARGEST_COUNTER_BLOCK)
        size = min(size, (numbering.maximum - numbering.minimum) // abs(numbering.increment) // _SHARE)
        size = max(size, request.count, 1)
        if block is not None and block.numbering == numbering:
            numbers = numbering.following(SequenceState(block.stop - numbering.increment, True), size)
            if numbers and numbers[0] == block.stop:
                return Reservation(_storing(view, {counter: SequenceState(numbers[-1], True)}), numbers, state, block)
        numbers = numbering.following(state, size)
        if not (numbers and request.count):
            return Grant(0, 0, 0)
        self.forget(counter)
        return Reservation(_storing(view, {counter: SequenceState(numbers[-1], True)}), numbers, state)

    def reserved(self, request: CounterRequest, reservation: Reservation, version: Version) -> Grant | SequenceState:
        """The reservation was committed as `version`. Returns the request's result."""
        numbers, block = reservation.numbers, reservation.extended
        if not isinstance(request, TakeNumbers):
            return reservation.state
        stop = numbers[-1] + numbers.step
        if block is None or self._blocks.pop(request.counter, None) is not block:
            before = reservation.state if block is None else SequenceState(numbers[0] - numbers.step, True)
            block = Block(request.numbering, before, numbers[0], numbers[0], stop, 0, version, version)
        block.stop, block.size, block.version, block.is_growing = stop, len(numbers), version, False
        self._blocks[request.counter] = block
        if len(self._blocks) > COUNTERS_IN_MEMORY:
            self.forget(next(iter(self._blocks)))
        return self.take(request.counter, request.numbering, request.count) or Grant(0, 0, 0)

    def forget(self, counter: int) -> None:
        """Drop a block. Its numbers leave a gap."""
        self._blocks.pop(counter, None)

    def release_all(self, view: ReadView) -> Transaction:
        """Drop all blocks. If the returned transaction commits, they leave no gaps."""
        blocks, self._blocks = self._blocks, {}
        states = {
            counter: block.state
            for counter, block in blocks.items()
            if block.next != block.stop and (view.tree.get(counter_key(counter)) or (0,))[0] == block.version
        }
        return _storing(view, states)


def _storing(view: ReadView, states: dict[int, SequenceState]) -> Transaction:
    """A transaction that stores these states, unless their records have changed since the view."""
    transaction = Transaction(view)
    for counter, state in states.items():
        transaction.get(counter_key(counter))
        transaction.put(counter_key(counter), state.record)
    return transaction
