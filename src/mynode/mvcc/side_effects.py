"""The side effects of one statement that no rollback undoes: `setval` and non-transactional messages.

A statement can run several times (`transactions.coordinator`). Before such an effect, a run gets the locks that it
needs so far, and is validated. So the effect never rests on a row for which PostgreSQL would have waited. If the
statement must run again for something that comes later, the new run finds the effect here and does not repeat it:

    first run    setval('s', 1, false)    nextval('s') = 1    UPDATE waits         another session takes 2
    second run   skipped                  1 again             UPDATE succeeds      the next number is 3
"""

from __future__ import annotations

from collections.abc import Callable, Hashable
from typing import Any

from msgspec import Struct

from mynode.base.limits import MAX_RECORDED_INPUTS


class _Effect(Struct):
    """One call, and the values that the statement has drawn from its subject afterwards."""

    arguments: object
    result: Any
    drawn: list[Any] = []
    redrawn: int = 0


class SideEffects(Struct):
    """The effects of all runs so far, in order for each subject, such as a sequence.

    Invariants: a run finds each effect and each drawn value at most once. It finds an effect only if its earlier calls
    for that subject were the same, too. Beyond `MAX_RECORDED_INPUTS`, nothing new is remembered.
    """

    _effects: dict[Hashable, list[_Effect]] = {}
    _reached: dict[Hashable, int] = {}
    _size: int = 0

    def begin_run(self) -> None:
        """Call this before the first effect of each run."""
        self._reached = {}

    def once[T](self, subject: Hashable, arguments: object, perform: Callable[[], T]) -> T:
        """The result of `perform`, or that of an earlier run which has made the same call at this point."""
        effects, at = self._effects.get(subject, []), self._reached.get(subject, 0)
        if at >= len(effects) or effects[at].arguments != arguments:
            result = perform()
            if self._size >= MAX_RECORDED_INPUTS:
                self._effects.pop(subject, None)
                self._reached.pop(subject, None)
                return result
            effects[at:] = [_Effect(arguments, result)]
            self._effects[subject], self._size = effects, self._size + 1
        effects[at].redrawn, self._reached[subject] = 0, at + 1
        earlier: T = effects[at].result
        return earlier

    def draw[T](self, subject: Hashable, make: Callable[[], T]) -> T:
        """The next value of the subject. After an effect on it, each run gets the same values."""
        if not (reached := self._reached.get(subject)):
            return make()
        effect = self._effects[subject][reached - 1]
        if effect.redrawn == len(effect.drawn):
            if self._size >= MAX_RECORDED_INPUTS:
                return make()
            effect.drawn.append(make())
            self._size += 1
        effect.redrawn += 1
        value: T = effect.drawn[effect.redrawn - 1]
        return value
