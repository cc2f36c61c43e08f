"""The side effects of one statement that no rollback undoes: `setval` and non-transactional messages.

A statement can run several times (`transactions.coordinator`). Before such an effect, a run gets the locks that it
needs so far, and is validated. So the effect never rests on a row for which PostgreSQL would have waited. If the
statement must run again for something that comes later, the new run finds the effect here and does not repeat it:

    first run    nextval('s') = 50    setval('s', 1, false)    nextval('s') = 1    UPDATE waits      another takes 2
    second run   50 again             skipped                  1 again             UPDATE succeeds   the next is 3

The new run gets the same answers from all sequences up to the last effect. From the subject of an effect, it also gets
the later ones. If it asks for a state that is gone and that no run has seen, it fails.
"""

from __future__ import annotations

from array import array
from collections.abc import Callable, Hashable
from functools import partial
from typing import Any

from msgspec import Struct, field

from mynode.base.limits import MAX_RECORDED_INPUTS
from mynode.base.sql_errors import SerializationFailureError


class _Period(Struct):
    """One effect, and the answers of its subject until the next one. The first period of a subject has no effect.

    Attributes:
        states: by how many numbers were drawn, and how many states were read, before each in this period.
    """

    arguments: object = None
    result: Any = None
    numbers: array[int] = field(default_factory=partial(array, "q"))
    states: dict[tuple[int, int], Any] = {}


class _History(Struct):
    """The periods of one subject.

    Attributes:
        at, drawn, read: the period that this run is in, and how many numbers and states it has got there.
        kept: if it has only one period, how many of its numbers and states came before an effect on another subject.
        is_lost: whether it had an effect for which there was no room.
    """

    periods: list[_Period]
    at: int = 0
    drawn: int = 0
    read: int = 0
    kept: tuple[int, int] = (0, 0)
    is_lost: bool = False

    def check_is_present(self) -> None:
        """Raises `SerializationFailureError` if an earlier run has moved the subject beyond this point."""
        if self.at + 1 < len(self.periods) or self.drawn < len(self.periods[-1].numbers):
            raise _cannot_run_again()


def _cannot_run_again() -> SerializationFailureError:
    return SerializationFailureError(
        "the statement must run again, but its first run had side effects that this one cannot follow",
        hint="Run the whole transaction again. What setval has done is not undone.",
    )


class SideEffects(Struct):
    """The effects of all runs so far, in order for each subject, such as a sequence.

    Invariants: a run finds each effect and each answer at most once. It finds an effect only if its earlier effects on
    that subject were the same, too. At most `MAX_RECORDED_INPUTS` effects are remembered, and as many answers.
    """

    _histories: dict[Hashable, _History] = {}
    _lost: frozenset[Hashable] = frozenset()
    """The subjects that were lost when this run began."""
    _answered: dict[Hashable, _History] = {}
    """The subjects with new answers since the last new effect."""
    _effects: int = 0
    _answers: int = 0

    def begin_run(self) -> None:
        """Call this before each run."""
        if not self._histories:
            return
        for history in self._answered.values():
            if len(history.periods) == 1:  # No effect rests on these, and new ones come after the run's locks.
                (period,), (numbers, states) = history.periods, history.kept
                self._answers -= len(period.numbers) - numbers + len(period.states) - states
                del period.numbers[numbers:]
                while len(period.states) > states:
                    period.states.popitem()
        self._answered.clear()
        for history in self._histories.values():
            history.at = history.drawn = history.read = 0
        self._lost = frozenset(subject for subject, history in self._histories.items() if history.is_lost)

    def once[T](self, subject: Hashable, arguments: object, perform: Callable[[], T]) -> T:
        """The result of `perform`, or that of an earlier run which has made the same call at this point."""
        history = self._history(subject)
        periods, at = history.periods, history.at + 1
        if at == len(periods) or periods[at].arguments != arguments:
            result = perform()
            del periods[at:]
            for each in self._answered.values():
                each.kept = len(each.periods[0].numbers), len(each.periods[0].states)
            self._answered.clear()
            if self._effects >= MAX_RECORDED_INPUTS:
                self._histories[subject] = _History([_Period()], is_lost=True)
                return result
            periods.append(_Period(arguments, result))
            self._effects += 1
        history.at, history.drawn, history.read = at, 0, 0
        earlier: T = periods[at].result
        return earlier

    def draw(self, subject: Hashable, make: Callable[[], int]) -> int:
        """The next number of the subject. Raises `SerializationFailureError`."""
        history = self._history(subject)
        numbers = history.periods[history.at].numbers
        if history.drawn < len(numbers):
            number = numbers[history.drawn]
        else:
            history.check_is_present()
            number = make()
            if self._makes_room(subject, history):
                numbers.append(number)
        history.drawn += 1
        return number

    def read[T](self, subject: Hashable, make: Callable[[], T]) -> T:
        """The state of the subject. Raises `SerializationFailureError`."""
        history = self._history(subject)
        states, place = history.periods[history.at].states, (history.drawn, history.read)
        state: T
        if place in states:
            state = states[place]
        else:
            history.check_is_present()
            state = make()
            if self._makes_room(subject, history):
                states[place] = state
        history.read += 1
        return state

    def _history(self, subject: Hashable) -> _History:
        if (history := self._histories.get(subject)) is None:
            history = self._histories[subject] = _History([_Period()])
        elif subject in self._lost:
            raise _cannot_run_again()
        return history

    def _makes_room(self, subject: Hashable, history: _History) -> bool:
        if self._answers >= MAX_RECORDED_INPUTS:
            return False
        self._answers += 1
        self._answered[subject] = history
        return True
