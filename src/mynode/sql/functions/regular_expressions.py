"""Regular expressions: `~`, SIMILAR TO, `regexp_replace` and the like. RE2 matches patterns in linear time.

As in PostgreSQL, the leftmost longest match wins, unless the quantifiers are lazy (`*?`). The few patterns that RE2
cannot match in this way go to `backtracking`.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import lru_cache
from itertools import chain, islice
from operator import add
from typing import Any, Final, NamedTuple, Protocol

from mynode.base.limits import MAX_ROW_BYTES
from mynode.base.pausing import pause_if_due, with_pauses
from mynode.base.process.imports import late_import
from mynode.base.sql_errors import InvalidParameterValueError, ProgramLimitExceededError
from mynode.sql.functions.function import Function
from mynode.sql.functions.regular_syntax import Flags, invalid, read_flags, translate
from mynode.sql.functions.series import returning
from mynode.sql.functions.standard_patterns import standard_parts
from mynode.values.portions import find, too_long
from mynode.values.types import BOOLEAN, INTEGER, TEXT, Row, array_of

_KEPT: Final = 128
_MOST_PATTERN_CHARS: Final = 10_000
_MOST_MEMORY: Final = 2**20
"""About how many bytes a compiled pattern can need. A larger one is rejected."""
_MOST_STEPS: Final = 100_000_000
"""The greatest product of a text's length and a pattern's size, for which a search takes at most about a second."""
_FEW_STEPS: Final = 1_000_000
"""A search with more steps runs in its own thread, so that the node can do other work in the meantime."""
_LOOK_AGAIN_S: Final = 0.001
_MATCHES_AT_ONCE: Final = 256
_MOST_FLAGS: Final = 64
_SEARCHES: Final = ThreadPoolExecutor(2, "regular-expressions")
"""Threads help here because RE2 releases Python's global interpreter lock."""


_REASONS: Final = {
    "missing )": "parentheses () not balanced",
    "unexpected )": "parentheses () not balanced",
    "no argument for repetition operator": "quantifier operand invalid",
    "bad repetition operator": "quantifier operand invalid",
    "invalid repetition size": "invalid repetition count(s)",
}
"""Maps RE2's error messages to PostgreSQL's."""


class Match(Protocol):
    """RE2's match: where a pattern and its groups are in a text. Group 0 is the whole match."""

    re: re.Pattern[str]

    def span(self, number: int = 0) -> tuple[int, int]:
        """The offsets of a group; -1 if it took no part in the match."""


class _Compiled(NamedTuple):
    """A compiled pattern.

    Attributes:
        size: the greatest number of steps for each character.
        prepare: turns a text into the argument of a search. RE2 is much faster with bytes, so it gets them whenever
            their offsets are those of the characters, or do not matter.
    """

    search: Callable[[Any], Match | None]
    finditer: Callable[[Any, int], Iterator[Match]]
    size: int
    prepare: Callable[[str], str | bytes]


class _Expression:
    """A compiled pattern. It is compiled again for non-ASCII texts, which need a larger program.

    Args:
        tests: whether it is used only to test texts, not to find the position of a match.
    """

    __slots__ = ("_for_ascii", "_for_others", "_letters", "_pattern", "_tests", "flags")

    def __init__(self, pattern: str, letters: str, *, tests: bool) -> None:
        self._pattern = pattern
        self._letters = letters
        self._tests = tests
        self.flags = read_flags(letters, Flags())
        self._for_ascii = self._compiled(for_ascii=True)
        self._for_others: _Compiled | None = None

    def _compiled(self, *, for_ascii: bool) -> _Compiled:
        found = translate(self._pattern, read_flags(self._letters, Flags()), for_ascii=for_ascii)
        with late_import("regular expressions"):
            import re2

        options = re2.Options()
        options.max_mem = _MOST_MEMORY
        options.log_errors = False
        options.never_capture = self._tests
        options.longest_match = not found.lazy and not self._tests
        try:
            compiled = re2.compile(found.pattern, options)
        except re2.error as error:
            why = error.args[0].decode(errors="replace").split(":")[0]  # drop the translated pattern that follows
            raise invalid(_REASONS.get(why, why)) from None
        if not (found.backtracks or (found.greedy and found.lazy and not self._tests)):
            prepare = str.encode if for_ascii or self._tests else str
            return _Compiled(compiled.search, compiled.finditer, compiled.programsize, prepare)
        with late_import("regular expressions"):
            from mynode.sql.functions.backtracking import Backtracking

        found = translate(self._pattern, read_flags(self._letters, Flags()), for_ascii=for_ascii, for_re2=False)
        backtracking = Backtracking(found, _aside, tests=self._tests)
        return _Compiled(backtracking.search, backtracking.finditer, 0, str)

    def _fitting(self, text: str) -> _Compiled:
        if text.isascii():
            found = self._for_ascii
        else:
            found = self._for_others = self._for_others or self._compiled(for_ascii=False)
        if len(text) * found.size > _MOST_STEPS:
            raise ProgramLimitExceededError("the regular expression is too complex for a text of this length")
        return found

    def first(self, text: str) -> Match | None:
        found = self._fitting(text)
        if len(text) * found.size <= _FEW_STEPS:
            return found.search(found.prepare(text))
        return _aside(lambda: found.search(found.prepare(text)))

    def all(self, text: str, start: int = 0) -> Iterator[tuple[Match, tuple[int, int]]]:
        """All matches from `start` on, which do not overlap, each with its span."""
        if start > len(text):
            return
        fitting = self._fitting(text)
        found = search = fitting.finditer(fitting.prepare(text), start)
        if len(text) * fitting.size > _FEW_STEPS:
            batches = iter(lambda: _aside(lambda: list(islice(search, _MATCHES_AT_ONCE))), [])
            found = chain.from_iterable(batches)
        last = None
        for match in found:
            pause_if_due()
            if (span := match.span()) != last:  # RE2 can return the same empty match twice
                yield match, span
            last = span


def _aside[Found](search: Callable[[], Found]) -> Found:
    """Run the search in a thread, and pause until it is done. Returns its result."""
    running = _SEARCHES.submit(search)
    while True:
        try:
            return running.result(_LOOK_AGAIN_S)
        except TimeoutError:
            pause_if_due()


def _expression(pattern: str, letters: str = "", *, tests: bool = False) -> _Expression:
    """The compiled pattern. Raises the errors of `translate`, and `ProgramLimitExceededError`."""
    return _known(_bounded(pattern), letters[:_MOST_FLAGS], tests)


def _bounded(pattern: str) -> str:
    if len(pattern) > _MOST_PATTERN_CHARS:
        raise ProgramLimitExceededError(f"a regular expression has at most {_MOST_PATTERN_CHARS:,} characters")
    return pattern


@lru_cache(_KEPT)
def _known(pattern: str, letters: str, tests: bool) -> _Expression:
    return _Expression(pattern, letters, tests=tests)


# --- tests -----------------------------------------------------------------------------------------------------------


def matches(text: str, pattern: str) -> bool:
    """Whether a part of the text matches. Raises the errors of `translate`, and `ProgramLimitExceededError`."""
    return _expression(pattern, tests=True).first(text) is not None


def matches_any_case(text: str, pattern: str) -> bool:
    return _expression(pattern, "i", tests=True).first(text) is not None


def matches_with(text: str, pattern: str, letters: str = "") -> bool:
    """Like `matches`, with options as letters (`regular_syntax.Flags`)."""
    if "g" in letters:
        raise _no_global("regexp_like")
    return _expression(pattern, letters, tests=True).first(text) is not None


def similar(text: str, pattern: str, escape: str) -> bool:
    """SIMILAR TO: whether the whole text matches a pattern of standard SQL."""
    return _known(_similar_to_escape(pattern, escape), "", True).first(text) is not None


@lru_cache(_KEPT)
def _similar_to_escape(pattern: str, escape: str = "\\") -> str:
    first, *others = standard_parts(_bounded(pattern), escape, escape != '"')
    rest = "".join(map(add, ("){1,1}?(", "){1,1}(?:"), others))
    return f"^(?:{first}{rest})$"


# --- parts -----------------------------------------------------------------------------------------------------------


def _first_part(text: str, pattern: str) -> str | None:
    """`substring(text FROM pattern)`: the part in the first parentheses of the pattern or, without any, the match."""
    match = _expression(pattern).first(text)
    return None if match is None else _group(text, match, min(match.re.groups, 1))


def _group(text: str, match: Match, number: int) -> str | None:
    first, last = match.span(number)
    return None if first < 0 else text[first:last]


def _groups(text: str, match: Match) -> Row:
    """What the parentheses match, or the whole match if there are none."""
    return tuple([_group(text, match, number) for number in range(1, match.re.groups + 1) or (0,)])


def _match(text: str, pattern: str, letters: str = "") -> Row | None:
    if "g" in letters:
        raise _no_global("regexp_match")
    match = _expression(pattern, letters).first(text)
    return None if match is None else _groups(text, match)


def _matches(text: str, pattern: str, letters: str = "") -> Iterator[Row]:
    expression = _expression(pattern, letters)
    found = islice(expression.all(text), None if expression.flags.all_matches else 1)
    return (_groups(text, match) for match, _ in found)


def _split(text: str, pattern: str, letters: str = "") -> Iterator[str]:
    """The parts between the matches. An empty match at the edge of a part does not split anything."""
    if "g" in letters:
        raise _no_global("regexp_split_to_table")
    end = 0
    for _, (first, last) in _expression(pattern, letters).all(text):
        if last > end or (first == last and end < first < len(text)):
            if first == last and first in (0, len(text)):
                continue
            yield text[end:first]
            end = last
    yield text[end:]


def _split_to_array(text: str, pattern: str, letters: str = "") -> Row:
    parts: list[str] = []
    for part in _split(text, pattern, letters):
        pause_if_due()
        parts.append(part)
    return tuple(parts)


def _substr(text: str, pattern: str, start: int = 1, number: int = 1, letters: str = "", group: int = 0) -> str | None:
    span = _span(_from(text, pattern, start, letters, "regexp_substr"), number, group)
    return None if span is None else text[span[0] : span[1]]


def _instr(
    text: str, pattern: str, start: int = 1, number: int = 1, after: int = 0, letters: str = "", group: int = 0
) -> int:
    if after not in (0, 1):
        raise InvalidParameterValueError(f'invalid value for parameter "endoption": {after}')
    span = _span(_from(text, pattern, start, letters, "regexp_instr"), number, group)
    return 0 if span is None else span[after] + 1


def _span(matches: Iterator[Match], number: int, group: int) -> tuple[int, int] | None:
    """The offsets of a group in the match with this number. Without parentheses, group 1 is the whole match."""
    if group < 0:
        raise InvalidParameterValueError(f'invalid value for parameter "subexpr": {group}')
    match = next(islice(matches, _positive("n", number) - 1, None), None)
    if match is None or group > max(match.re.groups, 1):
        return None
    span = match.span(group if match.re.groups else 0)
    return None if span[0] < 0 else span


def _similar_part(text: str, pattern: str, escape: str) -> str | None:
    """`substring(text SIMILAR pattern ESCAPE escape)`: the part between two escaped double quotes."""
    parts = standard_parts(_bounded(pattern), escape, True)
    tests = [f"(?:{part})" for part in (("", *parts, "") if len(parts) == 1 else (*parts, ""))[:3]]
    rest = _expression(f"^({tests[1]}){tests[2]}$")
    if not matches(text, f"^{''.join(tests)}$"):
        return None
    for start in with_pauses(range(len(text) + 1)):  # The first part takes as little as it can.
        if matches(text[:start], f"^{tests[0]}$") and (match := rest.first(text[start:])):
            return _group(text[start:], match, 1)
    return None


def _count(text: str, pattern: str, start: int = 1, letters: str = "") -> int:
    return sum(1 for _ in _from(text, pattern, start, letters, "regexp_count"))


def _from(text: str, pattern: str, start: int, letters: str, function: str) -> Iterator[Match]:
    if "g" in letters:
        raise _no_global(function)
    return (match for match, _ in _expression(pattern, letters).all(text, _positive("start", start) - 1))


def _positive(name: str, number: int) -> int:
    if number < 1:
        raise InvalidParameterValueError(f'invalid value for parameter "{name}": {number}')
    return number


def _no_global(function: str) -> InvalidParameterValueError:
    return InvalidParameterValueError(f'{function}() does not support the "global" option')


def _replace(text: str, pattern: str, replacement: str, letters: str = "") -> str:
    if letters[:1].isdigit():
        raise InvalidParameterValueError(
            f'invalid regular expression option: "{letters[0]}"',
            hint="If you meant to use regexp_replace() with a start parameter, cast the fourth argument to integer.",
        )
    expression = _expression(pattern, letters)
    return _replaced(text, expression, replacement, 0, 0 if expression.flags.all_matches else 1)


def _replace_from(text: str, pattern: str, replacement: str, start: int, number: int = 1, letters: str = "") -> str:
    """Replace only the match with this number after character `start`, or all of them for 0."""
    if number < 0:
        raise InvalidParameterValueError(f'invalid value for parameter "n": {number}')
    return _replaced(text, _expression(pattern, letters), replacement, _positive("start", start) - 1, number)


def _replaced(text: str, expression: _Expression, replacement: str, start: int, number: int) -> str:
    pieces = _replacement_pieces(replacement)
    output: list[str] = []
    length = end = 0
    for ordinal, (match, (first, last)) in enumerate(expression.all(text, start), 1):
        if number and ordinal < number:
            continue
        parts = [text[end:first]]
        for piece in pieces:
            if isinstance(piece, str):
                parts.append(piece)
            elif piece <= match.re.groups:
                parts.append(_group(text, match, piece) or "")
        output += parts
        length += sum(map(len, parts))
        if length > MAX_ROW_BYTES:
            too_long()
        end = last
        if number:
            break
    return "".join((*output, text[end:]))


def _replacement_pieces(replacement: str) -> tuple[str | int, ...]:
    """The texts in a replacement, and between them the numbers of groups: `a\\1b\\&` is ("a", 1, "b", 0)."""
    pieces: list[str | int] = []
    done = offset = 0
    while (offset := find(replacement, "\\", offset)) >= 0:
        pause_if_due()
        letter = replacement[offset + 1 : offset + 2]
        if letter and letter in "&123456789\\":
            pieces += (replacement[done:offset], "\\" if letter == "\\" else 0 if letter == "&" else int(letter))
            done = offset = offset + 2
        else:
            offset += 1
    return (*pieces, replacement[done:])


_TEXTS: Final = (TEXT, TEXT)
_ARRAY: Final = array_of(TEXT) or TEXT

FUNCTIONS: Final = (
    Function("~", _TEXTS, BOOLEAN, matches, is_operator=True),
    Function("~*", _TEXTS, BOOLEAN, matches_any_case, is_operator=True),
    Function("!~", _TEXTS, BOOLEAN, lambda text, pattern: not matches(text, pattern), is_operator=True),
    Function("!~*", _TEXTS, BOOLEAN, lambda text, pattern: not matches_any_case(text, pattern), is_operator=True),
    *(Function("similar_to_escape", (TEXT,) * count, TEXT, _similar_to_escape) for count in (1, 2)),
    Function("similar to", (TEXT, TEXT, TEXT), BOOLEAN, similar),
    Function("substring", _TEXTS, TEXT, _first_part, nullable=True),
    *(Function("regexp_like", (*_TEXTS, *more), BOOLEAN, matches_with) for more in ((), (TEXT,))),
    *(Function("regexp_count", (*_TEXTS, *more), INTEGER, _count) for more in ((), (INTEGER,), (INTEGER, TEXT))),
    *(
        Function("regexp_substr", (*_TEXTS, INTEGER, INTEGER, TEXT, INTEGER)[:count], TEXT, _substr, nullable=True)
        for count in range(2, 7)
    ),
    *(
        Function("regexp_instr", (*_TEXTS, INTEGER, INTEGER, INTEGER, TEXT, INTEGER)[:count], INTEGER, _instr)
        for count in range(2, 8)
    ),
    Function("substring", (TEXT, TEXT, TEXT), TEXT, _similar_part, nullable=True),
    *(Function("regexp_match", (*_TEXTS, *more), _ARRAY, _match, nullable=True) for more in ((), (TEXT,))),
    *(Function("regexp_split_to_array", (*_TEXTS, *more), _ARRAY, _split_to_array) for more in ((), (TEXT,))),
    *(
        returning(name, (*_TEXTS, *more), ((name, type_),), rows)
        for name, type_, rows in (("regexp_matches", _ARRAY, _matches), ("regexp_split_to_table", TEXT, _split))
        for more in ((), (TEXT,))
    ),
    *(Function("regexp_replace", (*_TEXTS, TEXT, *more), TEXT, _replace) for more in ((), (TEXT,))),
    *(
        Function("regexp_replace", (*_TEXTS, TEXT, *more), TEXT, _replace_from)
        for more in ((INTEGER,), (INTEGER, INTEGER), (INTEGER, INTEGER, TEXT))
    ),
)
