"""Remembers in which literals the texts of each shape (`syntax.similar`) have differed so far."""

from __future__ import annotations

from mynode.base.invariant import unreachable
from mynode.base.pausing import pause_if_due
from mynode.base.recently_used import RecentlyUsed
from mynode.sql.syntax.shapes import Shape, shape_of
from mynode.sql.syntax.similar import General, Opening, general_of, narrowed, opening_of, widened


class KnownShapes:
    """The most recently used shapes, up to this number."""

    __slots__ = ("_known",)

    def __init__(self, size: int) -> None:
        self._known: RecentlyUsed[str, str | Opening | None] = RecentlyUsed(size)
        """By the key of a shape: its first text, until a second one comes. None if it has no general statement."""

    def add(self, text: str) -> None:
        """Note a text without syntax errors."""
        shape, _ = self._find(text)
        if shape is not None and shape.key not in self._known:
            self._known.put(shape.key, len(text), text)

    def general_of(self, text: str) -> General | None:
        """The general statement that similar texts have had, if it fits this one. This changes nothing."""
        shape, known = self._find(text)
        return general_of(shape, known) if shape is not None and isinstance(known, Opening) else None

    def widen(self, text: str) -> General | None:
        """Make the general statement of the text's shape fit it. None if the shape is new, or has none."""
        shape, known = self._find(text)
        if shape is None or known is None:
            return None
        pause_if_due()
        if isinstance(known, str):
            known = opening_of(shape_of(known, with_slots=bool(shape.slots)) or unreachable("it had this shape"))
        opening = known and widened(known, shape)
        self._known.put(shape.key, len(text), opening)
        return opening and general_of(shape, opening)

    def narrow(self, text: str) -> None:
        """The general statement of this text is of no use."""
        shape, known = self._find(text)
        if shape is not None and isinstance(known, Opening):
            self._known.put(shape.key, len(text), narrowed(known, shape))

    def _find(self, text: str) -> tuple[Shape | None, str | Opening | None]:
        shape = shape_of(text)
        known = shape and self._known.get(shape.key)
        if known is None and shape and shape.slots and shape.key in self._known:
            shape = shape_of(text, with_slots=False)  # Each pattern of its literals can still have a general statement.
            known = shape and self._known.get(shape.key)
        return shape, known
