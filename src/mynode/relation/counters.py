"""How a statement gets numbers from sequences, and so for SERIAL and identity columns.

| the sequence                                   | its next number comes from                                        |
|------------------------------------------------|-------------------------------------------------------------------|
| was created or restarted in this transaction   | the counter's record in the write set; nobody else can see it     |
| any other, on the leader                       | the leader's block (`number_keeper`), without waiting             |
| any other, on another node                     | the leader, by a message                                          |
| the same with a CACHE above 1                  | up to that many, which the session takes from the leader at once  |

A statement that knows how many numbers its rows need asks for all at once. Any other asks for more with each message,
and returns the rest when it has run.

Cached numbers are filed under the number that came before them. Only the session whose last number that is can find
them. So its numbers rise, even if the leader has taken some for it in between, and a new session sees every `setval`.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import astuple, dataclass, replace
from functools import partial
from typing import Final, Protocol

import msgpack
from msgspec import Struct

from mynode.base.invariant import unreachable
from mynode.base.limits import COUNTERS_IN_MEMORY, FIRST_COUNTER_BLOCK, LARGEST_COUNTER_BLOCK
from mynode.base.pausing import borrowed
from mynode.base.sql_errors import SequenceLimitError
from mynode.base.tape import Tape
from mynode.mvcc.side_effects import SideEffects
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.writeset import WriteSet
from mynode.relation.counter_records import (
    CounterRequest,
    Grant,
    Numbering,
    ReadState,
    ReturnNumbers,
    SequenceState,
    TakeNumbers,
    WriteState,
    count_record,
    counter_key,
)
from mynode.relation.schema import Sequence
from mynode.values.types import INTEGER, MAX_INTEGER, MAX_OID

_FIRST_TAKEN_ID: Final = 2**29 + 1
_FIRST_OID: Final = 2**24
_IDS: Final = Sequence(0, "ids", INTEGER, 0, _FIRST_TAKEN_ID, 1, 1, MAX_INTEGER, cache=FIRST_COUNTER_BLOCK)
"""Ids of tables. Oids must stay below 2**31, because some clients read them as signed integers."""
_OIDS: Final = replace(_IDS, counter=MAX_OID, first=_FIRST_OID, minimum=_FIRST_OID, cycles=True)
"""Oids of large objects. No other counter can have this id."""


class NumberSource(Protocol):
    """A node's access to the leader's `NumberKeeper`."""

    def is_here(self) -> bool:
        """Whether this node is the leader."""

    def take(self, counter: int, numbering: Numbering, count: int) -> Grant | None:
        """Numbers that need no waiting, if this node leads and has any."""

    def ask(self, request: CounterRequest) -> Grant | SequenceState:
        """Wait for the request's result. Raises the errors of `base.pausing.wait_for`."""

    def give_back(self, returned: ReturnNumbers) -> None:
        """Send this request, without waiting."""


@dataclass(slots=True)
class _Run:
    """The unused rest of a `Grant`."""

    numbering: Numbering
    next: int
    left: int
    block: int
    size: int

    def take(self) -> int:
        number = self.next
        self.next += self.numbering.increment
        self.left -= 1
        return number


type _Place = tuple[int, int | None]
"""A counter, and the number before the cached ones. None for ids and oids, which all sessions of a node share."""


class NumberPool:
    """What the statements of a node share.

    Attributes:
        source: set by the node.
        cached: the numbers of sequences with CACHE.
    """

    __slots__ = ("cached", "source")
    source: NumberSource

    def __init__(self) -> None:
        self.cached: dict[_Place, _Run] = {}

    def forget(self, counter: int) -> None:
        """The counter has been set, so its cached numbers are outdated."""
        self.cached = {place: run for place, run in self.cached.items() if place[0] != counter}

    def keep(self, place: _Place, run: _Run) -> None:
        """Keep numbers for later statements. Only those who took most recently have any."""
        self.cached[place] = run
        if len(self.cached) > COUNTERS_IN_MEMORY:
            del self.cached[next(iter(self.cached))]

    def spare(self) -> _Spare:
        """A new place for the spare numbers of a statement."""
        return _Spare(self.source)


class _Spare:
    """The numbers that a running statement has asked for in advance, and how many it has used, by counter."""

    def __init__(self, source: NumberSource) -> None:
        self._source = source
        self.runs: dict[int, _Run] = {}
        self.used: dict[int, int] = {}

    def give_back(self) -> None:
        while self.runs:
            counter, run = self.runs.popitem()
            if run.left:
                self._source.give_back(ReturnNumbers(counter, Grant(run.next, run.left, run.block)))


class Numbers(Struct, eq=False):
    """The numbers that one execution of a statement takes.

    Attributes:
        last: the last number that the session got from each sequence, by the sequence's id. The newest one is at the
            end.
    """

    _pool: NumberPool
    last: dict[int, int] = {}
    _tape: Tape | None = None
    _taken: list[tuple[int, Grant]] = []
    _own: tuple[WriteSet, dict[bytes, bytes]] | None = None
    """The records of the transaction's own counters before this execution."""
    _rows: int = 0

    def for_rows[*Arguments, T](self, count: int, compute: Callable[[*Arguments], T], *arguments: *Arguments) -> T:
        """The result of `compute`, which will take at least this many numbers from each sequence that it uses."""
        before, self._rows = self._rows, count
        try:
            return compute(*arguments)
        finally:
            self._rows = before

    def next(self, sequence: Sequence, transaction: Transaction) -> int:
        """The next number of the sequence. Raises `SequenceLimitError`, or the errors of `NumberSource.ask`."""
        key, writes = counter_key(sequence.counter), transaction.writes
        if (own := writes.values.get(key)) is None:
            scopes = transaction.notes.scopes
            number = self._take(sequence, None if scopes is None else scopes.side_effects)
        else:
            count: int = msgpack.unpackb(own)
            if (found := sequence.number(count)) is None:
                raise _exhausted(sequence)
            self._own = self._own or (writes, {})
            self._own[1].setdefault(key, own)
            writes.overwrite(key, count_record(count + 1))
            number = found
        self.last.pop(sequence.id, None)
        self.last[sequence.id] = number
        return number

    def take_id(self) -> int:
        """An id for a table or index, without a conflict over the next id.

        Ids from the catalog's own counter are smaller.
        """
        return self._take(_IDS, None, is_shared=True)

    def take_oid(self) -> int:
        """An oid for a large object. It may be in use, because clients can choose oids and the numbers wrap around."""
        return self._take(_OIDS, None, is_shared=True)

    def _take(self, sequence: Sequence, effects: SideEffects | None, *, is_shared: bool = False) -> int:
        if effects is not None:
            draw = partial(effects.draw, sequence.counter, partial(self._take_new, sequence, is_shared))
            return draw() if self._tape is None else self._tape.value(sequence.counter, draw)
        if self._tape is None:
            return self._take_new(sequence, is_shared)
        return self._tape.value(sequence.counter, lambda: self._take_new(sequence, is_shared))

    def _take_new(self, sequence: Sequence, is_shared: bool) -> int:
        pool, counter, numbering = self._pool, sequence.counter, Numbering.of(sequence)
        source, count = pool.source, 1
        if sequence.cache > 1:
            run = pool.cached.pop((counter, None if is_shared else self.last.get(sequence.id)), None)
            if run is not None and run.left and run.numbering == numbering:
                pool.keep((counter, None if is_shared else run.next), run)
                return run.take()
            # A session's cache doubles each time it is used up, so it wastes no more numbers than it has used.
            wanted = sequence.cache if is_shared else 1 if run is None or source.is_here() else 2 * run.size
            count = min(wanted, sequence.cache, LARGEST_COUNTER_BLOCK)
        grant = source.take(counter, numbering, count)
        if grant is not None and count == 1:
            if len(self._taken) < LARGEST_COUNTER_BLOCK:
                self._taken.append((counter, grant))
            return grant.first
        spare = None
        if grant is None:
            spare = borrowed(pool.spare)
            used = spare.used[counter] = spare.used.get(counter, -1) + 1
            if (run := spare.runs.get(counter)) is not None and run.left and run.numbering == numbering:
                return run.take()
            if not source.is_here():
                count = max(count, min(max(used, self._rows), LARGEST_COUNTER_BLOCK))
            answer = source.ask(TakeNumbers(counter, numbering, count))
            grant = answer if isinstance(answer, Grant) else unreachable("numbers are granted")
        if not grant.count:
            raise _exhausted(sequence)
        run = _Run(numbering, grant.first, grant.count, grant.block, grant.count)
        if spare is not None and sequence.cache == 1:
            spare.runs[counter] = run
        elif sequence.cache > 1:
            pool.keep((counter, None if is_shared else run.next), run)
        return run.take()

    def give_back(self) -> None:
        """Return the numbers that were taken without waiting, because the execution is undone."""
        while self._taken:
            self._pool.source.give_back(ReturnNumbers(*self._taken.pop()))
        if self._own is not None:
            (writes, records), self._own = self._own, None
            for key, record in records.items():
                if writes.values.get(key) is not None:
                    writes.overwrite(key, record)

    def is_kept(self, sequence: Sequence, transaction: Transaction) -> bool:
        """Whether the leader keeps the sequence's state. If not, only `relation.catalog.restarted` can change it."""
        return counter_key(sequence.counter) not in transaction.writes.values

    def state(self, sequence: Sequence, transaction: Transaction) -> SequenceState:
        """The present state of the sequence."""
        numbering = Numbering.of(sequence)
        if not self.is_kept(sequence, transaction):
            return numbering.state_in(transaction.get(counter_key(sequence.counter)))
        read = partial(self._ask_state, ReadState(sequence.counter, numbering))
        if (scopes := transaction.notes.scopes) is not None and scopes.side_effects is not None:
            read = partial(scopes.side_effects.read, sequence.counter, read)
        if self._tape is None:
            return read()
        return SequenceState(*self._tape.value(f"state {sequence.counter}", lambda: astuple(read())))

    def store(self, sequence: Sequence, state: SequenceState | None, transaction: Transaction) -> SequenceState:
        """See `WriteState`. The leader must keep the sequence."""
        store = partial(self._store, sequence, state)
        if state is not None:
            store = partial(transaction.once, sequence.counter, state, store)
        if self._tape is None:
            return store()
        kind = f"setval {sequence.counter} {state}"
        return SequenceState(*self._tape.effect(kind, lambda: astuple(store())))

    def _store(self, sequence: Sequence, state: SequenceState | None) -> SequenceState:
        try:
            return self._ask_state(WriteState(sequence.counter, Numbering.of(sequence), state))
        finally:
            self._pool.forget(sequence.counter)

    def _ask_state(self, request: ReadState | WriteState) -> SequenceState:
        borrowed(self._pool.spare).give_back()
        answer = self._pool.source.ask(request)
        return answer if isinstance(answer, SequenceState) else unreachable("a state is returned")

    def set_last(self, sequence: Sequence, number: int) -> None:
        """Let `currval` return this number. The sequence does not become the newest one."""
        if sequence.id not in self.last:
            before = dict(self.last)
            self.last.clear()
            self.last.update({sequence.id: number, **before})
        self.last[sequence.id] = number


def _exhausted(sequence: Sequence) -> SequenceLimitError:
    end, limit = ("maximum", sequence.maximum) if sequence.increment > 0 else ("minimum", sequence.minimum)
    return SequenceLimitError(f'nextval: reached {end} value of sequence "{sequence.name}" ({limit})')
