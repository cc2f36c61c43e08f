"""A cache without a limit on its size, for objects that are compared by identity."""

from __future__ import annotations

from collections.abc import Callable
from functools import wraps
from weakref import WeakValueDictionary


def interned[**P, T](make: Callable[P, T]) -> Callable[P, T]:
    """Return the same object for equal arguments, as long as anybody holds it. The arguments must not hold it."""
    known: WeakValueDictionary[object, T] = WeakValueDictionary()

    @wraps(make)
    def get(*args: P.args, **kwargs: P.kwargs) -> T:
        key = args, *kwargs.items()
        if (found := known.get(key)) is not None:
            return found
        made = make(*args, **kwargs)
        return made if made is None else known.setdefault(key, made)

    return get
