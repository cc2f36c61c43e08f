"""Remembers the last few of a stream of texts, which the current statement or batch is about to ask for again.

In `base.caches`, such texts would only displace what lasts. With `lru_cache`, long ones would take too much memory.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from threading import Lock


def text_cache[Result, Text: (str, bytes)](
    entries: int, chars: int
) -> Callable[[Callable[[Text], Result]], Callable[[Text], Result]]:
    """Keeps the results for the newest texts, up to this number and this total length. It is thread-safe."""
    return lambda compute: _Results(compute, entries, chars).__getitem__


class _Results[Text: (str, bytes), Result](dict[Text, Result]):
    """A hit runs no Python code, so entries leave in the order in which they came."""

    __slots__ = ("_chars", "_compute", "_entries", "_lock", "_order", "_room")

    def __init__(self, compute: Callable[[Text], Result], entries: int, chars: int) -> None:
        self._compute: Callable[[Text], Result] = compute
        self._order: deque[Text] = deque()
        self._entries, self._chars, self._room, self._lock = entries, chars, chars, Lock()

    def __missing__(self, text: Text) -> Result:
        result = self._compute(text)  # It can pause, so it must not hold the lock.
        if len(text) > self._chars:
            return result
        with self._lock:
            self[text] = result
            self._order.append(text)
            self._room -= len(text)
            while self._room < 0 or len(self._order) > self._entries:
                self.pop(oldest := self._order.popleft(), None)
                self._room += len(oldest)
        return result
