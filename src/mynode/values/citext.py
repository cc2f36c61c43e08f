"""Texts that are compared, sorted and indexed by a key: by their lower case (CITEXT), or by a collation."""

from __future__ import annotations

from dataclasses import dataclass, field

from mynode.values.portions import lower


@dataclass(frozen=True, slots=True, order=True)
class Citext:
    """A text, and the same in lower case."""

    text: str = field(compare=False)
    folded: str

    @classmethod
    def of(cls, text: str) -> Citext:
        """The value with this text."""
        return cls(text, lower(text))

    def __str__(self) -> str:
        return self.text

    def __sizeof__(self) -> int:
        return 2 * self.text.__sizeof__()


@dataclass(frozen=True, slots=True, order=True)
class Collated(Citext):
    """A text with a collation. `folded` is its sort key under these `rules` (`late.collations`)."""

    rules: str = field(compare=False)
