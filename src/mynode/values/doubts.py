"""Lets a function report that f7b6e3a may have returned something else for these arguments.

An index of that release is `watched` while it computes an entry (`sql.binding.older_entries`). Each function whose
results have changed then applies a cheap test, and raises `Doubt` unless it is sure. No old algorithm is kept.

Invariant: a test may doubt a result that is the same, but never passes one that differs.
"""

from __future__ import annotations

from collections.abc import Callable
from contextvars import ContextVar
from typing import Final

_IS_WATCHED: Final = ContextVar("whether results must be those of the last release", default=False)
is_watched: Final = _IS_WATCHED.get


class Doubt(Exception):
    """Its argument is a subject of `values.rules`. It is no `SqlError`, so no handler in a routine catches it."""


def watched[T](work: Callable[..., T], *arguments: object) -> T:
    """The result of the work. Raises `Doubt` if the last release may have had another."""
    token = _IS_WATCHED.set(True)
    try:
        return work(*arguments)
    finally:
        _IS_WATCHED.reset(token)


def doubt(subject: str) -> None:
    """Call this where the last release may have had another result."""
    if is_watched():
        raise Doubt(subject)
