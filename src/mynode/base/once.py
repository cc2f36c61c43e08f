"""Values that are computed when they are first needed."""

from __future__ import annotations

from collections.abc import Callable


def once[T](make: Callable[[], T]) -> Callable[[], T]:
    """Like `functools.cache` for a function without arguments, but far quicker to set up. Each plan has several."""
    made: list[T] = []

    def get() -> T:
        if not made:
            made.append(make())
        return made[0]

    return get
