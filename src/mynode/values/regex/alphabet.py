"""Turns a text into a tape, which has only the few symbols that a pattern can tell apart.

Each set of characters in the pattern has a bit. The *color* of a character is the sum of the bits of its sets, and each
color has a *symbol*. The tape has one for each character, and one at each end whose color is `EDGE`. So the offset `n`
of the text lies between `tape[n]` and `tape[n + 1]`.

Lookahead and lookbehind have bits too: a lookahead that holds at an offset colors the character after it, and a
lookbehind the one before it. So every constraint only looks at the two neighbors of an offset.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Hashable
from itertools import count
from typing import Final

from mynode.base.limits import PORTION
from mynode.base.pausing import pause_if_due
from mynode.values.portions import portions
from mynode.values.regex.characters import CharacterSet
from mynode.values.regex.tree import too_complex

EDGE: Final = 1
_EDGE_SYMBOL: Final = "\0"
_KEPT: Final = 8_192


class _Memo[Key: Hashable](dict[Key, str]):
    """Remembers the results of a function. A hit runs no Python code."""

    __slots__ = ("_compute",)

    def __init__(self, compute: Callable[[Key], str]) -> None:
        self._compute: Callable[[Key], str] = compute

    def __missing__(self, key: Key) -> str:
        pause_if_due()
        if len(self) >= _KEPT:
            self.clear()
        found = self[key] = self._compute(key)
        return found


class Alphabet:
    """The colors of one pattern. All bits are handed out before the first tape is made.

    Attributes:
        colors: the color of each symbol so far.
    """

    def __init__(self) -> None:
        self.colors = {_EDGE_SYMBOL: EDGE}
        self._symbols = {EDGE: _EDGE_SYMBOL}
        self._codes = count(1)
        self._last_bit = EDGE
        self._bits: dict[CharacterSet, int] = {}
        self._of_listed: dict[str, int] = {}
        self._unlisted: list[CharacterSet] = []
        self._of_code = _Memo[int](lambda code: self._symbol(self._color(chr(code))))
        self._marks: dict[int, _Memo[tuple[str, int]]] = {}

    def bit_of(self, characters: CharacterSet) -> int:
        """The bit of a set."""
        if characters not in self._bits:
            bit = self._bits[characters] = self._new_bit()
            if characters.is_listed:
                for each in characters.members:
                    self._of_listed[each] = self._of_listed.get(each, 0) | bit
            else:
                self._unlisted.append(characters)
        return self._bits[characters]

    def bit_for_marks(self) -> int:
        """A new bit, for `marked`."""
        bit = self._new_bit()
        self._marks[bit] = _Memo(lambda pair: self._symbol(self.colors[pair[0]] | bit * pair[1]))
        return bit

    def tape(self, text: str) -> str:
        """The text's tape, without marks."""
        if len(text) <= PORTION:
            return f"\0{text.translate(self._of_code)}\0"
        return "".join([_EDGE_SYMBOL, *(part.translate(self._of_code) for part in portions(text)), _EDGE_SYMBOL])

    def marked(self, tape: str, bit: int, wanted: bytes | bytearray) -> str:
        """The tape with this bit in the color of each symbol for which `wanted` has a 1."""
        mark, parts = self._marks[bit].__getitem__, []
        for at in range(0, len(tape), PORTION):
            pause_if_due()
            parts.append("".join(map(mark, zip(tape[at : at + PORTION], wanted[at : at + PORTION], strict=True))))
        return "".join(parts)

    def _new_bit(self) -> int:
        self._last_bit *= 2
        return self._last_bit

    def _color(self, character: str) -> int:
        bits = (self._bits[each] for each in self._unlisted if each.has(character))
        return sum(bits, self._of_listed.get(character, 0))

    def _symbol(self, color: int) -> str:
        if color not in self._symbols:
            if (code := next(self._codes)) > sys.maxunicode:
                raise too_complex()
            self.colors[chr(code)] = color
            self._symbols.setdefault(color, chr(code))  # Another thread may have been faster.
        return self._symbols[color]
