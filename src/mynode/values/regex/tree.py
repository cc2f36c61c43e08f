"""The parts of a pattern. Each knows what it prefers and how large it is."""

from __future__ import annotations

from collections.abc import Collection
from enum import Flag, auto
from functools import cached_property, reduce
from operator import or_
from typing import Final

from mynode.base.sql_errors import InvalidRegularExpressionError

_MOST_PARTS: Final = 100_000
_MOST_COPIES: Final = 2**18
"""The greatest product of nested bounds."""
MOST_LEVELS: Final = 100
"""How deeply parentheses can be nested."""


def invalid(why: str) -> InvalidRegularExpressionError:
    """The error for a malformed pattern."""
    return InvalidRegularExpressionError(f"invalid regular expression: {why}")


def too_complex() -> InvalidRegularExpressionError:
    """The error for a pattern that needs too much memory."""
    return invalid("regular expression is too complex")


class Preference(Flag):
    """Which of its possible matches a part takes."""

    NONE = 0
    LONGEST = auto()
    SHORTEST = auto()
    BOTH = LONGEST | SHORTEST


class Part:
    """A part of a pattern. Parts are compared by identity, and do not change.

    Attributes:
        prefers: `NONE` counts as `LONGEST`. Never `BOTH`.
        preferences: those of itself and of all parts within it.
        groups: the numbers of the groups within it.
        refers_back: whether it has a back reference.
        length: the length of all its matches, or None if that varies.
        copies: the greatest product of nested bounds within it.
    """

    __slots__ = ("copies", "groups", "length", "levels", "preferences", "prefers", "refers_back", "size")

    def __init__(self, inner: Collection[Part], length: int | None, prefers: Preference = Preference.NONE) -> None:
        self.length = length
        self.prefers: Preference = prefers or next((each.prefers for each in inner if each.prefers), prefers)
        self.preferences: Preference = reduce(or_, {each.preferences for each in inner}, prefers)
        self.groups: tuple[int, ...] = tuple([number for each in inner for number in each.groups])
        self.refers_back: bool = any(each.refers_back for each in inner)
        self.copies: int = max((each.copies for each in inner), default=1)
        self.size: int = 1 + sum(each.size for each in inner)
        self.levels: int = 1 + max((each.levels for each in inner), default=0)
        if self.size > _MOST_PARTS or self.levels > 4 * MOST_LEVELS:
            raise too_complex()

    @property
    def is_plain(self) -> bool:
        """Whether it does not matter where the parts within it match."""
        return not (self.groups or self.refers_back)


class Character(Part):
    """One character whose color has this bit (`alphabet`).

    `literal` is that character if there is only one; in lower case if the pattern ignores case.
    """

    __slots__ = ("bit", "literal")

    def __init__(self, bit: int, literal: str = "") -> None:
        super().__init__((), 1)
        self.bit, self.literal = bit, literal


class Constraint(Part):
    """A test of the characters on both sides of a position: `^`, `\\y`, lookahead and so on.

    Attributes:
        before, after: bits of colors.
        cases: for which answers it holds, to "does the character before have such a bit?" and the same after it.
    """

    __slots__ = ("after", "before", "cases")

    def __init__(self, before: int, after: int, *cases: tuple[bool, bool]) -> None:
        super().__init__((), 0)
        self.before, self.after, self.cases = before, after, cases


class Sequence(Part):
    """Parts that follow each other."""

    def __init__(self, parts: list[Part]) -> None:
        lengths = [each.length for each in parts if each.length is not None]
        super().__init__(parts, sum(lengths) if len(lengths) == len(parts) else None)
        self.parts = parts

    @cached_property
    def lengths_after(self) -> list[int | None]:
        """For each part, the `length` of all that follow it."""
        found: list[int | None] = [0]
        for part in self.parts[:0:-1]:
            found.append(None if found[-1] is None or part.length is None else found[-1] + part.length)
        return found[::-1]


class Choice(Part):
    """`a|b`."""

    __slots__ = ("branches",)

    def __init__(self, branches: list[Part]) -> None:
        lengths = {each.length for each in branches}
        super().__init__(branches, lengths.pop() if len(lengths) == 1 else None, Preference.LONGEST)
        self.branches = branches


class Repetition(Part):
    """A part with a quantifier. `most` is None if there is no limit, and never 0."""

    def __init__(self, body: Part, least: int, most: int | None, prefers: Preference) -> None:
        super().__init__((body,), body.length * least if least == most and body.length is not None else None, prefers)
        self.body, self.least, self.most = body, least, most
        self.copies *= most or least or 1
        if self.copies > _MOST_COPIES:
            raise too_complex()

    @cached_property
    def all_but_last(self) -> Repetition:
        """The same with one copy less."""
        return Repetition(self.body, self.least - 1, self.most and self.most - 1, self.prefers)

    @cached_property
    def unbounded(self) -> Repetition:
        """Any number of copies."""
        return Repetition(self.body, 0, None, self.prefers)


class Group(Part):
    """Parentheses that capture."""

    __slots__ = ("body", "number")

    def __init__(self, number: int, body: Part) -> None:
        super().__init__((body,), body.length)
        self.number, self.body = number, body
        self.groups = (number, *body.groups)


class BackReference(Part):
    """`\\1`, with its quantifier.

    Automata cannot compare texts. For them it stands for its group without the constraints, which accepts more.
    """

    __slots__ = ("group", "least", "most", "stand_in")

    def __init__(self, group: Group, least: int, most: int | None, prefers: Preference) -> None:
        self.group, self.least, self.most = group, least, most
        self.stand_in = Repetition(group.body, least, most, prefers)
        super().__init__((self.stand_in,), None)
        self.prefers = self.preferences = prefers
        self.groups, self.refers_back = (), True
