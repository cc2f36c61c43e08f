"""A cache without a limit on its size, for objects that are compared by identity."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import wraps
from weakref import WeakValueDictionary


def interned[**P, T](make: Callable[P, T]) -> Callable[P, T]:
    """Return the same object for equal arguments, as long as anybody holds it.

    The result may be one of the arguments, but they must not hold it otherwise.
    """
    known: WeakValueDictionary[object, T] = WeakValueDictionary()

    @wraps(make)
    def get(*args: P.args, **kwargs: P.kwargs) -> T:
        key = args, *kwargs.items()
        if (found := known.get(key)) is not None:
            return found
        made = make(*args, **kwargs)
        return made if made is None or any(made is each for each in args) else known.setdefault(key, made)

    return get


def interned_each[**P, T](make: Callable[P, Iterable[T]]) -> Callable[P, list[T]]:
    """Like `interned`, for each of several objects that are made together, always in the same order."""
    known: WeakValueDictionary[object, T] = WeakValueDictionary()

    @wraps(make)
    def get(*args: P.args, **kwargs: P.kwargs) -> list[T]:
        key = args, *kwargs.items()
        return [known.setdefault((key, ordinal), made) for ordinal, made in enumerate(make(*args, **kwargs))]

    return get
