"""What a statement gets from outside its transaction, recorded so that a replay on another node gets the same.

Whatever a rollback does not undo is such an input, because the replay would otherwise find it changed.

| input   | examples                                        | a replay                                                |
|---------|-------------------------------------------------|---------------------------------------------------------|
| value   | a clock reading, a seed, a number of a sequence | gets the recorded one, or a new one if none is left     |
| effect  | `setval`, an advisory lock of the session       | gets its recorded result or error, and never repeats it |
| attempt | an advisory lock of the transaction             | fails if the original has failed; otherwise repeats it  |
| fact    | a row that SKIP LOCKED has left out             | can ask whether the original has noted it               |

A new value is always safe, because the client compares the answers. The client keeps the recording; `session.roaming`
says why it cannot use that for anything else.

A statement can run several times while it waits for locks. Only its last run counts, so the tape is wound back.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from typing import Any

from mynode.base.limits import MAX_RECORDED_INPUTS
from mynode.base.remote_errors import error_from_wire
from mynode.base.sql_errors import SerializationFailureError, SqlError

type Kind = str | int | bytes
type Recording = Mapping[Kind, Sequence[Any]]
type Pages = list[tuple[Any, list[Any]]]


def other_course() -> SerializationFailureError:
    """The error for a replay that needs something else than its original has recorded."""
    return SerializationFailureError("the replay of the statement has taken another course")


class Tape:
    """The recording of one session's running statement.

    Attributes:
        recorded: by kind, what the current run has got.
        given: the recording of the original statement, if this is a replay.
        is_incomplete: whether an effect is missing from `recorded`, so that the statement must not be replayed.
        turns: rises whenever a run may begin, so that a stream of random numbers can begin anew.

    Invariants: a run gets each element of `given` at most once, so no number of a sequence is used twice. Beyond
    `MAX_RECORDED_INPUTS`, it records no new value.
    """

    __slots__ = ("_count", "given", "is_incomplete", "recorded", "turns")

    def __init__(self) -> None:
        self.recorded: dict[Kind, list[Any]] = {}
        self.given: Recording | None = None
        self.is_incomplete = False
        self.turns = self._count = 0

    def clear(self) -> None:
        """The statement has ended."""
        self.recorded, self.given, self.is_incomplete, self._count = {}, None, False, 0
        self.turns += 1

    def pages(self) -> Pages:
        """The recording for the client."""
        return list(self.recorded.items())

    def play(self, pages: Pages) -> None:
        """The statement is a replay of the one that has recorded these `pages`."""
        given: dict[Kind, list[Any]] = {}
        for kind, values in reversed(pages):  # A node of 0.5.0 splits a kind into pages, and lists the first one last.
            given.setdefault(kind, []).extend(values)
        self.given = given

    def value[T](self, kind: Kind, make: Callable[[], T]) -> T:
        """The next value of this kind."""
        done, given = len(self.recorded.get(kind, ())), self.given and self.given.get(kind)
        value: T = given[done] if given and done < len(given) else make()
        if self._count < MAX_RECORDED_INPUTS or (given and done < len(given)):
            self._add(kind, value)
        return value

    def value_or_error[T](self, kind: Kind, make: Callable[[], T]) -> T:
        """Like `value`. If the original has raised an `SqlError` here, so does the replay."""
        self._fail_again(kind)
        try:
            return self.value(kind, make)
        except SqlError as error:
            self._add_error(kind, error)
            raise

    def effect[T](self, kind: Kind, perform: Callable[[], T]) -> T:
        """The result of the next effect of this kind. Raises `SerializationFailureError` if a replay has none."""
        self._fail_again(kind)
        if self.given is not None and len(self.recorded.get(kind, ())) >= len(self.given.get(kind, ())):
            raise other_course()
        self.is_incomplete |= self._count >= MAX_RECORDED_INPUTS
        return self.value_or_error(kind, perform)

    def attempt(self, kind: Kind, perform: Callable[[], bool]) -> bool:
        """Whether the next attempt of this kind succeeds. A rollback must undo its success."""
        self._fail_again(kind)
        done, given = len(self.recorded.get(kind, ())), self.original(kind)
        try:
            succeeds = (done >= len(given) or given[done]) and perform()
        except SqlError as error:
            self._add_error(kind, error)
            raise
        if self._count < MAX_RECORDED_INPUTS or done < len(given):
            self._add(kind, succeeds)
        return succeeds

    def note(self, kind: Kind, facts: Collection[Any]) -> None:
        """Record these facts, unless the run has done so already."""
        if facts and self._count + len(facts) <= MAX_RECORDED_INPUTS:
            self._add_all(kind, set(facts).difference(self.recorded.get(kind, ())))

    def original(self, kind: Kind) -> Sequence[Any]:
        """All that the original has recorded of this kind; nothing unless the statement is a replay."""
        return self.given.get(kind, ()) if self.given else ()

    def _add(self, kind: Kind, value: object) -> None:
        self.recorded.setdefault(kind, []).append(value)
        self._count += 1

    def _add_all(self, kind: Kind, values: Iterable[Any]) -> None:
        for value in sorted(values):
            self._add(kind, value)

    def _add_error(self, kind: Kind, error: SqlError) -> None:
        if self._count < MAX_RECORDED_INPUTS:
            place = len(self.recorded.get(kind, ()))
            self._add(_errors_of(kind), (place, error.sqlstate, error.message, error.hint, error.detail))

    def _fail_again(self, kind: Kind) -> None:
        if self.given and (errors := self.given.get(of_errors := _errors_of(kind))):
            raised = len(self.recorded.get(of_errors, ()))
            if raised < len(errors) and errors[raised][0] == len(self.recorded.get(kind, ())):
                self._add(of_errors, errors[raised])
                _, sqlstate, message, hint, detail = errors[raised]
                raise error_from_wire(sqlstate, message, hint=hint, detail=detail)

    def mark(self) -> Mapping[Kind, int]:
        """A run begins. Returns the point to which `rewind` goes back."""
        self.turns += 1
        return {kind: len(values) for kind, values in self.recorded.items()}

    def rewind(self, mark: Mapping[Kind, int]) -> None:
        """Forget what was recorded after the mark."""
        self.turns += 1
        self.recorded = {kind: self.recorded[kind][:count] for kind, count in mark.items()}
        self._count = sum(mark.values())


def _errors_of(kind: Kind) -> str:
    return f"errors of {kind!r}"
