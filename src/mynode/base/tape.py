"""What a statement gets from outside its transaction, recorded so that a replay on another node gets the same.

A *value* is a clock reading, a random seed or a number of a sequence. If the recording has none left, the replay takes
a new one. That is always safe, because the client compares the answers. An *effect* is a call that no rollback undoes,
such as `setval`. A replay gets its recorded result, and never repeats it. The client keeps the
recording; `session.roaming` says why it cannot use that for anything else.

A statement can run several times while it waits for locks. Only its last run counts, so the tape is wound back.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

from mynode.base.sql_errors import SerializationFailureError

type Kind = str | int | bytes
type Recording = Mapping[Kind, Sequence[Any]]

MOST_OF_A_KIND: Final = 8_192


class Tape:
    """The recording of one session's running statement.

    Attributes:
        recorded: by kind, what the current run has got.
        given: the recording of the original statement, if this is a replay.
        is_incomplete: whether an effect is missing from `recorded`, so that the statement must not be replayed.
        turns: rises whenever a run may begin, so that a stream of random numbers can begin anew.

    Invariant: a run gets each element of `given` at most once, so no number of a sequence is used twice.
    """

    __slots__ = ("given", "is_incomplete", "recorded", "turns")

    def __init__(self) -> None:
        self.recorded: dict[Kind, list[Any]] = {}
        self.given: Recording | None = None
        self.is_incomplete = False
        self.turns = 0

    def clear(self) -> None:
        """The statement has ended."""
        self.recorded, self.given, self.is_incomplete = {}, None, False
        self.turns += 1

    def value[T](self, kind: Kind, make: Callable[[], T]) -> T:
        """The next value of this kind."""
        recorded, given = self.recorded.setdefault(kind, []), self.given and self.given.get(kind)
        value: T = given[len(recorded)] if given and len(recorded) < len(given) else make()
        if len(recorded) < MOST_OF_A_KIND:
            recorded.append(value)
        return value

    def effect[T](self, kind: Kind, perform: Callable[[], T]) -> T:
        """The result of the next effect of this kind. Raises `SerializationFailureError` if a replay has none."""
        done = len(self.recorded.get(kind, ()))
        if self.given is not None and done >= len(self.given.get(kind, ())):
            raise SerializationFailureError("the replay of the statement has taken another course")
        self.is_incomplete |= max(done, len(self.recorded)) >= MOST_OF_A_KIND
        return perform() if self.is_incomplete else self.value(kind, perform)

    def mark(self) -> Mapping[Kind, int]:
        """A run begins. Returns the point to which `rewind` goes back."""
        self.turns += 1
        return {kind: len(values) for kind, values in self.recorded.items()}

    def rewind(self, mark: Mapping[Kind, int]) -> None:
        """Forget what was recorded after the mark."""
        self.turns += 1
        self.recorded = {kind: self.recorded[kind][:count] for kind, count in mark.items()}
