"""Remembers in which literals the texts of each shape (`syntax.similar`) have differed so far."""

from __future__ import annotations

from typing import Literal, TypeAlias

from mynode.base.caches import Cache
from mynode.base.invariant import unreachable
from mynode.base.pausing import pause_if_due
from mynode.sql.syntax import ast
from mynode.sql.syntax.shapes import Shape, shape_of
from mynode.sql.syntax.similar import General, Opening, general_of, guessed, narrowed, opening_of, widened

_Known: TypeAlias = str | Opening | Literal[False]
"""The first text of a shape, until another one needs an opening. False if the shape has no general statement."""


class KnownShapes:
    """The recently used shapes."""

    __slots__ = ("_known",)

    def __init__(self) -> None:
        self._known: Cache[str, _Known] = Cache(4)

    def add(self, text: str, tree: ast.Statement) -> General | None:
        """Note a text without syntax errors. If its shape is new, this returns the guess for its general statement."""
        shape, known = self._find(text)
        if shape is None or known is not None:
            return None
        guess = guessed(shape, text, tree)
        self._known.put(shape.key, len(text), guess or text)
        return guess and general_of(shape, guess)

    def general_of(self, text: str) -> General | None:
        """The general statement that similar texts have had, if it fits this one. This changes nothing."""
        shape, known = self._find(text)
        return general_of(shape, known) if shape is not None and isinstance(known, Opening) else None

    def widen(self, text: str) -> General | None:
        """Make the general statement of the text's shape fit it. None if the shape is new, or has none."""
        shape, known = self._find(text)
        if shape is None or not known:
            return None
        pause_if_due()
        opening = known if isinstance(known, Opening) else opening_of(_shape_like(shape, known))
        opening = opening and widened(opening, shape)
        self._known.put(shape.key, len(text), opening or False)
        return opening and general_of(shape, opening)

    def narrow(self, text: str) -> None:
        """The general statement of this text is of no use."""
        shape, known = self._find(text)
        if shape is not None and isinstance(known, Opening):
            self._known.put(shape.key, len(text), known.guessed_from or narrowed(known, shape) or False)

    def _find(self, text: str) -> tuple[Shape | None, _Known | None]:
        shape = shape_of(text)
        known = None if shape is None else self._known.get(shape.key)
        if known is False and shape and shape.slots:
            shape = shape_of(text, with_slots=False)  # Each pattern of its literals can still have a general statement.
            known = None if shape is None else self._known.get(shape.key)
        return shape, known


def _shape_like(shape: Shape, text: str) -> Shape:
    return shape_of(text, with_slots=bool(shape.slots)) or unreachable("it had this shape")
