"""Regular expressions that RE2 cannot match: lookahead, lookbehind, back references, greedy with lazy parts.

The library `regex` matches them by backtracking, which can take exponential time. So a search first gets a moment
on the node's own thread, then a second on another thread, and then it fails.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any, Final

import regex

from mynode.base.pausing import TURN_S, pause_if_due
from mynode.base.sql_errors import ProgramLimitExceededError
from mynode.sql.functions.regular_syntax import Translation, invalid

_LONGEST_S: Final = 1.0
_MOST_CHARS: Final = 1_000_000
"""A search can need some memory for each character."""


class Backtracking:
    """A compiled pattern.

    As in PostgreSQL, the first quantifier decides whether the whole match is the longest or the shortest one.

    Args:
        aside: runs a search on another thread.
    """

    def __init__(self, found: Translation, aside: Callable[[Callable[[], Any]], Any], *, tests: bool) -> None:
        is_longest = not (tests or found.starts_lazy)
        try:
            self._pattern = regex.compile(found.pattern, regex.POSIX if is_longest else 0, cache_pattern=False)
        except regex.error, RecursionError:
            raise invalid("invalid backreference number or too many levels of parentheses") from None
        self._aside = aside
        self._shortens = found.starts_lazy and found.greedy and not (tests or found.looks_ahead)

    def search(self, text: str, start: int = 0) -> Any:
        """The first match from `start` on, or None. Raises `ProgramLimitExceededError`."""
        match = self._in_time(self._pattern.search, text, start, len(text))
        return self._shortest(text, match) if match and self._shortens else match

    def _shortest(self, text: str, match: Any) -> Any:
        """The shortest match with the same start, by bisection. Usually it is this one, which one try shows."""
        start = least = match.start()
        end = match.end() - 1
        while least < match.end():
            if shorter := self._in_time(self._pattern.match, text, start, end):
                match = shorter
            else:
                least = end + 1
            end = (least + match.end() - 1) // 2
        return match

    def finditer(self, text: str, start: int) -> Iterator[Any]:
        """All matches from `start` on, which do not overlap."""
        while start <= len(text) and (match := self.search(text, start)):
            yield match
            start = max(match.end(), match.start() + 1)

    def _in_time(self, search: Callable[..., Any], text: str, start: int, end: int) -> Any:
        pause_if_due()
        if len(text) > _MOST_CHARS:
            raise _too_complex()

        def patiently() -> Any:
            try:
                return search(text, start, end, concurrent=True, timeout=_LONGEST_S)
            except TimeoutError, MemoryError:
                raise _too_complex() from None

        try:
            return search(text, start, end, timeout=TURN_S)
        except TimeoutError:
            return self._aside(patiently)


def _too_complex() -> ProgramLimitExceededError:
    return ProgramLimitExceededError(
        "the regular expression is too complex for this text",
        hint="Without lookahead, lookbehind, back references and mixed greediness, a pattern needs only linear time.",
    )
