"""Decides which statements go to the hot lane at once, because similar ones have recently lost conflicts."""

from __future__ import annotations

import re
from collections import OrderedDict
from dataclasses import dataclass
from typing import Final

ENOUGH_ALONE: Final = 8
"""After this many consecutive statements were alone in the lane, the next one runs outside it."""
_KINDS: Final = 16
_LITERAL: Final = re.compile(r"'(?:[^']|'')*'|-?\b\d[\w.]*")


@dataclass(slots=True)
class _Kind:
    """Statements that differ only in their literals.

    Attributes:
        left: how many more of them go to the lane if each is alone there.
        is_unfit: whether the lane has rejected one.
    """

    left: int = ENOUGH_ALONE
    is_unfit: bool = False


class Contention:
    """Sends statements to the lane as long as they would probably lose a conflict outside it.

    After a lost conflict, the next statements of the same kind go to the lane at once. This ends when `ENOUGH_ALONE` of
    them in a row were alone there: no statement of another session in the same batch used the same tables. So no
    conflicts are lost while a row is hot, and after an accidental conflict, statements soon run outside the lane again.

    Invariant: it remembers at most `_KINDS` kinds, those with the most recent conflicts.
    """

    __slots__ = ("_kinds",)

    def __init__(self) -> None:
        self._kinds: OrderedDict[int, _Kind] = OrderedDict()

    def expects_loss(self, text: str) -> bool:
        """Whether the next statement should go to the lane at once."""
        kind = self._find(text)
        return kind is not None and not kind.is_unfit

    def lost(self, text: str) -> bool:
        """The statement lost a conflict. Returns whether to send it to the lane."""
        key = _kind_of(text)
        kind = self._kinds.setdefault(key, _Kind())
        self._kinds.move_to_end(key)
        if len(self._kinds) > _KINDS:
            self._kinds.popitem(last=False)
        return not kind.is_unfit

    def was_in_lane(self, text: str, *, had_company: bool) -> None:
        """The lane has run the statement, with or without others that use the same tables."""
        kind = self._find(text)
        if kind is not None:
            kind.left = ENOUGH_ALONE if had_company else kind.left - 1
            if not kind.left:
                del self._kinds[_kind_of(text)]

    def refused(self, text: str) -> None:
        """The lane has rejected the statement."""
        if (kind := self._find(text)) is not None:
            kind.is_unfit = True

    def _find(self, text: str) -> _Kind | None:
        return self._kinds.get(_kind_of(text)) if self._kinds else None


def _kind_of(text: str) -> int:
    return hash(_LITERAL.sub("?", text))
