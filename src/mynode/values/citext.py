"""Values of CITEXT: texts that are compared, sorted and indexed by their lower case."""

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
