"""Keeps statements from doing the same long work side by side.

After a change of the catalog, all running statements need new plans at once. Each would pause while it plans, so that
the next one finds no plan either. With 64 clients, none would finish before the work was done 64 times.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable
from typing import Final

from mynode.base.pausing import TooLongError, can_wait, is_hurried, turns_passed, wait_for
from mynode.sql.functions.sleeping import Sleep

_WAITS_S: Final = (0.004,) * 8 + (0.02,) * 50
_RETRY_TURNS: Final = 50


class SingleFlight:
    """One statement does the work, and the others wait for its result. They wait once, and for about a second at most.

    If the work has not fitted into `without_pause`, further such attempts fail at once for a while.
    """

    __slots__ = ("_given_up", "_running")

    def __init__(self) -> None:
        self._running: dict[Hashable, object] = {}
        self._given_up: dict[Hashable, float] = {}

    def get[T](self, key: Hashable, find: Callable[[], T | None], make: Callable[[], T]) -> T:
        """The result of `make`, which must store it for `find`. Call this after `find` has failed.

        Raises the errors of `make` and of `wait_for`.
        """
        other = self._running.get(key)
        if is_hurried() and (other is not None or turns_passed() < self._given_up.get(key, -1)):
            raise TooLongError("the work needs a pause")
        if other is not None and can_wait():
            for seconds in _WAITS_S:
                wait_for(Sleep(seconds))
                if self._running.get(key) is not other:
                    break
            if (found := find()) is not None:
                return found
        self._running[key] = own = object()
        try:
            return make()
        except TooLongError:
            now = turns_passed()
            self._given_up = {each: until for each, until in self._given_up.items() if until > now}
            self._given_up[key] = now + _RETRY_TURNS
            raise
        finally:
            if self._running.get(key) is own:
                del self._running[key]
