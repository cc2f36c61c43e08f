"""Deterministic automata that are built while they run, so that a character usually costs one look-up.

A part of a pattern becomes a graph of steps (Thompson, "Regular Expression Search Algorithm", 1968). A state of the
automaton is the set of steps that some way of matching has reached.

Bounds do not copy their bodies. A reached step has a number with one bit for each copy that it would have (Le Glaunec,
Kong and Mamouras, "Regular Expression Matching using Bit Vector Automata", 2023). In `(a{3}){2}`, the `a` has six bits.
Each enclosing bound multiplies the *width*: a body's first copy has the lowest `width` bits, its second the next ones.

A constraint needs the character after an offset. So a state says whether a match ended *before* the last symbol read.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from enum import Enum, auto
from functools import reduce
from typing import Final

from mynode.base.caches import Charge
from mynode.base.frozen import Frozen
from mynode.base.invariant import unreachable
from mynode.base.limits import MIB, PORTION
from mynode.base.pausing import pause_if_due
from mynode.values.regex.alphabet import Alphabet
from mynode.values.regex.tree import BackReference, Character, Choice, Constraint, Group, Part, Repetition, Sequence

_KEPT_BYTES: Final = MIB
"""About how much memory the states of one pattern can take. Beyond that, they are forgotten and built again."""
_STATE_BYTES: Final = 500
_ENTRY_BYTES: Final = 100
_FIRST_PORTION: Final = 128
_follow: Final = dict.__getitem__

type _Reached = frozenset[tuple[int, int]]
"""Steps, each with the bits of its copies."""


class _Read(Frozen):
    bit: int
    then: int


class _Fork(Frozen):
    ways: tuple[int, ...]


class _Check(Frozen):
    """A `Constraint`, in the direction of reading."""

    behind: int
    ahead: int
    cases: tuple[tuple[bool, bool], ...]
    then: int


class _Report(Frozen):
    """Sets a bit in `_State.ended`."""

    bit: int
    then: int | None


class _Bound(Frozen):
    """The numbers of a repetition.

    Attributes:
        required: the bits of the copies after which another must follow.
        total: the bits of all copies.
    """

    width: int
    required: int
    total: int
    is_endless: bool

    def with_later_copies(self, bits: int) -> int:
        """Adds to each optional copy the later ones. They match nothing more, but fewer states differ then."""
        optional, shift = bits >> self.required, self.width
        while shift < self.total - self.required:
            optional |= optional << shift
            shift *= 2
        return (bits | optional << self.required) & ((1 << self.total) - 1)

    def next_copies(self, bits: int) -> int:
        last = self.total - self.width
        return bits << self.width | (bits >> last << last if self.is_endless else 0)

    def leaving(self, bits: int) -> int:
        """The bits of the step after the repetition."""
        bits >>= self.required
        while bits >> self.width:
            half = (bits.bit_length() // self.width + 1) // 2 * self.width
            bits = bits >> half | bits & ((1 << half) - 1)
        return bits


class _Enter(Frozen):
    bound: _Bound
    body: int


class _Leave(Frozen):
    bound: _Bound
    enter: int
    then: int


type _Step = _Read | _Fork | _Check | _Report | _Enter | _Leave


class Mode(Enum):
    """What an automaton looks for."""

    ALL = auto()
    """The ends of all matches from the first offset."""
    FIRST = auto()
    """Only the first of these."""
    ALL_ANYWHERE = auto()
    """The ends of all matches, wherever they begin."""
    FIRST_ANYWHERE = auto()
    """Only the first of these."""
    PARTS = auto()
    """For a sequence: where each of its parts ends, as the bit with the part's ordinal in the order of reading."""


class _State(dict[str, "_State"]):
    """A state, with the next state for each symbol.

    Attributes:
        behind: the bits of the last symbol's color that constraints test.
        ended: what ended before the last symbol.
        is_final: nothing more can be found, and every symbol leads back to this state.
    """

    __slots__ = ("automaton", "behind", "ended", "is_final", "reached")
    automaton: Automaton
    reached: _Reached
    behind: int
    ended: int
    is_final: bool

    def __missing__(self, symbol: str) -> _State:
        found = self[symbol] = self if self.is_final else self.automaton.after(self, symbol)
        return found


class Automata(dict[tuple[Part, Mode, bool], "Automaton"]):
    """The automata of one pattern, by part, mode, and whether they read backwards. They share a budget of memory."""

    def __init__(self, alphabet: Alphabet) -> None:
        self.alphabet = alphabet
        self._bytes = 0
        self._charge = Charge(0)

    def __missing__(self, key: tuple[Part, Mode, bool]) -> Automaton:
        found = self[key] = Automaton(self, *key)
        return found

    def spend(self, size: int) -> None:
        """Account for memory. Searches that hold a forgotten state can go on with it."""
        self._bytes += size
        self._charge = Charge(self._bytes)
        if self._bytes > _KEPT_BYTES:
            self.forget()

    def forget(self) -> None:
        """Free the states."""
        self._bytes, self._charge = 0, Charge(0)
        for automaton in list(self.values()):
            automaton.forget()


class Automaton:
    """Finds where the matches of a part end or, if it reads backwards, where they begin."""

    def __init__(self, family: Automata, part: Part, mode: Mode, backwards: bool) -> None:
        self._family, self._backwards = family, backwards
        self._anywhere = mode in (Mode.ALL_ANYWHERE, Mode.FIRST_ANYWHERE)
        self._stops = mode in (Mode.FIRST, Mode.FIRST_ANYWHERE)
        self._steps: list[_Step] = []
        self._tested = 0
        self._states: dict[tuple[_Reached, int, int], _State] = {}
        self._starts: dict[str, _State] = {}
        parts = self._in_order(part.parts) if mode is Mode.PARTS and isinstance(part, Sequence) else [part]
        self._reports_bytes = len(parts) <= 8
        first = None
        for ordinal in reversed(range(len(parts))):
            first = self._graph(parts[ordinal], self._add(_Report(1 << ordinal, first)), 1, checks=True)
        self._first: _Reached = frozenset({(first or 0, 1)})

    def finds(self, tape: str, start: int) -> bool:
        """Whether there is a match from this offset on. Only for the modes that stop at the first, and forwards."""
        state = self._starts.get(tape[start])
        if state is None:
            state = self._start(tape[start])
        if len(tape) <= _FIRST_PORTION:
            return reduce(_follow, tape[start + 1 :], state).ended == 1
        for portion in self._portions(tape, start, len(tape) - 2):
            if (state := reduce(_follow, portion, state)).is_final:
                break
        return state.ended == 1

    def scan(self, tape: str, start: int, stop: int) -> bytearray | list[int]:
        """What ends at each distance from the offset `start`, up to `stop`. Zeros at the end may be missing."""
        behind = tape[start + self._backwards]
        state = self._starts.get(behind)
        if state is None:
            state = self._start(behind)
        found = bytearray() if self._reports_bytes else list[int]()
        for portion in self._portions(tape, start, stop):
            for symbol in portion:
                state = state[symbol]
                found.append(state.ended)
                if state.is_final:
                    return found
        return found

    def ends(self, tape: str, start: int, stop: int) -> bytearray:
        """`scan`, for all modes but `PARTS`."""
        found = self.scan(tape, start, stop)
        return found if isinstance(found, bytearray) else unreachable("only parts need more than a byte")

    def forget(self) -> None:
        """Free the states."""
        states, self._states, self._starts = list(self._states.values()), {}, {}
        for state in states:
            state.clear()

    def after(self, state: _State, symbol: str) -> _State:
        """Compute the next state."""
        color = self._family.alphabet.colors[symbol]
        self._family.spend(_ENTRY_BYTES)
        if not self._anywhere or not state.reached:
            reached, ended = self._advanced(state.reached or self._first, state.behind, color)
        else:
            reached, ended = self._advanced(state.reached, state.behind, color)
            fresh = self._state(frozenset(), state.behind, 0)[symbol]  # A match can also begin here.
            ended |= fresh.ended
            for step, bits in fresh.reached:
                reached[step] = reached.get(step, 0) | bits
        return self._state(frozenset(() if ended and self._stops else reached.items()), color & self._tested, ended)

    def _portions(self, tape: str, start: int, stop: int) -> Iterable[str]:
        if abs(stop - start) >= _FIRST_PORTION:
            return self._growing_portions(tape, start, stop)
        return (tape[stop : start + 1][::-1] if self._backwards else tape[start + 1 : stop + 2],)

    def _growing_portions(self, tape: str, start: int, stop: int) -> Iterator[str]:
        left, size = abs(stop - start) + 1, _FIRST_PORTION
        while left:
            pause_if_due()
            size = min(size, left, PORTION)
            left -= size
            if self._backwards:
                yield tape[stop + left : stop + left + size][::-1]
            else:
                yield tape[stop + 2 - left - size : stop + 2 - left]
            size *= 4

    def _start(self, behind: str) -> _State:
        color = self._family.alphabet.colors[behind]
        found = self._starts[behind] = self._state(
            frozenset() if self._anywhere else self._first, color & self._tested, 0
        )
        return found

    def _state(self, reached: _Reached, behind: int, ended: int) -> _State:
        if (state := self._states.get((reached, behind, ended))) is None:
            self._family.spend(_STATE_BYTES + sum(_ENTRY_BYTES + bits.bit_length() // 8 for _, bits in reached))
            state = _State()
            state.automaton, state.reached, state.behind, state.ended = self, reached, behind, ended
            state.is_final = bool(ended and self._stops) or not (reached or self._anywhere)
            self._states[reached, behind, ended] = state
        return state

    def _advanced(self, reached: _Reached, behind: int, color: int) -> tuple[dict[int, int], int]:
        """Follow all steps up to and including one that reads. Returns those after it, and what has ended before."""
        waiting, seen, following, ended = list(reached), dict[int, int](), dict[int, int](), 0
        while waiting:
            pause_if_due()
            number, bits = waiting.pop()
            known = seen.get(number, 0)
            if not (bits := bits & ~known):
                continue
            seen[number] = known | bits
            match step := self._steps[number]:
                case _Read():
                    if step.bit & color:
                        following[step.then] = following.get(step.then, 0) | bits
                case _Fork():
                    waiting += [(way, bits) for way in step.ways]
                case _Enter():
                    waiting.append((step.body, step.bound.with_later_copies(bits)))
                case _Leave():
                    waiting += (step.then, step.bound.leaving(bits)), (step.enter, step.bound.next_copies(bits))
                case _Check():
                    if (step.behind & behind != 0, step.ahead & color != 0) in step.cases:
                        waiting.append((step.then, bits))
                case _Report():
                    ended |= step.bit
                    if step.then is not None:
                        waiting.append((step.then, bits))
        return following, ended

    def _in_order(self, parts: list[Part]) -> list[Part]:
        return parts[::-1] if self._backwards else parts

    def _add(self, step: _Step) -> int:
        self._steps.append(step)
        return len(self._steps) - 1

    def _graph(self, part: Part, then: int, width: int, *, checks: bool) -> int:
        """Add the steps of a part, which lead to the step `then`. Returns the first."""
        pause_if_due()
        match part:
            case Character():
                return self._add(_Read(part.bit, then))
            case Constraint() if checks:
                way = -1 if self._backwards else 1
                behind, ahead = (part.before, part.after)[::way]
                self._tested |= behind
                cases = tuple((after, before) for before, after in part.cases) if self._backwards else part.cases
                return self._add(_Check(behind, ahead, cases, then))
            case Constraint():
                return then
            case Sequence():
                for each in reversed(self._in_order(part.parts)):
                    then = self._graph(each, then, width, checks=checks)
                return then
            case Choice():
                ways = [self._graph(each, then, width, checks=checks) for each in part.branches]
                return self._add(_Fork(tuple(ways)))
            case Group():
                return self._graph(part.body, then, width, checks=checks)
            case BackReference():
                return self._graph(part.stand_in, then, width, checks=False)
            case Repetition():
                least = 0 if _is_optional(part.body) else part.least
                total = width * (part.most or least or 1)
                bound = _Bound(width, width * max(least - 1, 0), total, part.most is None)
                enter = self._add(_Fork(()))
                body = self._graph(part.body, self._add(_Leave(bound, enter, then)), total, checks=checks)
                self._steps[enter] = _Enter(bound, body)
                return enter if least else self._add(_Fork((enter, then)))
        return unreachable("unknown part of a pattern")


def _is_optional(part: Part) -> bool:
    """Whether the part matches the empty text everywhere. Then no copy of it is required."""
    match part:
        case Sequence():
            return all(map(_is_optional, part.parts))
        case Choice():
            return any(map(_is_optional, part.branches))
        case Group():
            return _is_optional(part.body)
        case Repetition():
            return part.least == 0 or _is_optional(part.body)
    return False
