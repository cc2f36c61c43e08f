"""Parses a pattern into a tree.

The shape of a sequence decides where groups match. Neighbors without groups whose preferences agree are one part, which
as a whole takes as much or as little as it can: in `a*(?:ab)?(b?)`, the first two together take all of `ab`.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from mynode.values.regex.alphabet import EDGE, Alphabet
from mynode.values.regex.characters import CharacterSet
from mynode.values.regex.tokens import BAD_QUANTIFIER, Dialect, Options, Token, Tokenizer
from mynode.values.regex.tree import (
    MOST_LEVELS,
    BackReference,
    Character,
    Choice,
    Constraint,
    Group,
    Part,
    Preference,
    Repetition,
    Sequence,
    invalid,
    too_complex,
)

_UNBALANCED: Final = "parentheses () not balanced"
_WORD_EDGES: Final = {
    "m": ((False, True),),
    "M": ((True, False),),
    "y": ((False, True), (True, False)),
    "Y": ((False, False), (True, True)),
}


class Lookaround(NamedTuple):
    """A lookahead or lookbehind, and the bit that marks where its body matches."""

    body: Part
    is_ahead: bool
    bit: int


class Parser:
    """Parses one pattern.

    Attributes:
        groups: how many groups it has.
        lookarounds: those that need marks on the tape; inner ones come first.
    """

    def __init__(self, pattern: str, options: Options, alphabet: Alphabet) -> None:
        self.groups = 0
        self.lookarounds: list[Lookaround] = []
        self._options, self._alphabet = options, alphabet
        self._tokenizer = Tokenizer(pattern, options, lambda: self.groups)
        self._tokens = self._tokenizer.tokens()
        self._token = next(self._tokens)
        self._closed: dict[int, Group] = {}
        self._characters: dict[tuple[CharacterSet, str], Character] = {}
        self._level = self._open_lookarounds = 0

    def tree(self) -> Part:
        """The whole pattern. Raises `InvalidRegularExpressionError`."""
        found = self._choice()
        if self._token.kind != "end":
            raise invalid(_UNBALANCED)
        return found

    def _take(self) -> Token:
        token, self._token = self._token, next(self._tokens)
        return token

    def _choice(self) -> Part:
        branches = [self._branch()]
        while self._token.kind == "or":
            self._take()
            branches.append(self._branch())
        return Choice(branches) if len(branches) > 1 else branches[0]

    def _at_end_of_branch(self) -> bool:
        if self._token.kind == "close" and self._level == 0 and self._options.dialect is Dialect.EXTENDED:
            self._token = self._tokenizer.literal(")")
        return self._token.kind in ("or", "close", "end")

    def _branch(self) -> Part:
        parts: list[Part] = []
        run: list[Part] = []
        preferences = Preference.NONE
        while not self._at_end_of_branch():
            if (part := self._quantified()) is None:
                continue
            preferences |= part.preferences
            if part.is_plain and preferences is not Preference.BOTH:
                run.append(part)
            else:
                parts += (_joined(run), part) if run else (part,)
                run, preferences = [], Preference.NONE
        return _joined([*parts, _joined(run)] if run else parts)

    def _quantified(self) -> Part | None:
        """An atom with its quantifier, or a constraint. None if the quantifier is `{0}`."""
        kind, value = self._token
        if kind == "quantifier":
            raise invalid(BAD_QUANTIFIER)
        if kind == "constraint":
            return self._constraint(self._take().value)
        if kind == "open" and value not in ("", "?:"):
            return self._lookaround(value)
        if kind == "reference" and (self._open_lookarounds or value not in self._closed):
            raise invalid("invalid backreference number")
        atom = self._parentheses(value == "" and not self._open_lookarounds) if kind == "open" else self._simple_atom()
        least, most, prefers = self._take().value if self._token.kind == "quantifier" else (1, 1, Preference.NONE)
        if most == 0:
            return None
        if kind == "reference":
            return BackReference(self._closed[value], least, most, prefers)
        if least == most == 1 and (not prefers or (not (atom.is_plain or atom.prefers) and self._at_end_of_branch())):
            return atom
        return Repetition(atom, least, most, prefers)

    def _simple_atom(self) -> Part:
        kind, value = self._take()
        if kind == "reference":
            return self._closed[value]
        if value not in self._characters:
            self._characters[value] = Character(self._alphabet.bit_of(value[0]), value[1])
        return self._characters[value]

    def _parentheses(self, captures: bool) -> Part:
        self.groups += captures
        number = self.groups
        self._level += 1
        if self._level > MOST_LEVELS:
            raise too_complex()
        self._take()
        body = self._choice()
        if self._token.kind != "close":
            raise invalid(_UNBALANCED)
        self._level -= 1
        self._take()
        return self._closed.setdefault(number, Group(number, body)) if captures else body

    def _lookaround(self, kind: str) -> Constraint:
        is_ahead, is_wanted = "<" not in kind, "=" in kind
        self._open_lookarounds += 1
        body = self._parentheses(captures=False)
        self._open_lookarounds -= 1
        if isinstance(body, Character):
            bit = body.bit
        else:
            bit = self._alphabet.bit_for_marks()
            self.lookarounds.append(Lookaround(body, is_ahead, bit))
        return Constraint(0, bit, (False, is_wanted)) if is_ahead else Constraint(bit, 0, (is_wanted, False))

    def _constraint(self, kind: str) -> Constraint:
        if kind in _WORD_EDGES:
            words = CharacterSet(classes=(("word", True),), ascii_classes=self._options.ascii_only)
            bit = self._alphabet.bit_of(words)
            return Constraint(bit, bit, *_WORD_EDGES[kind])
        bits = EDGE
        if kind in "^$" and self._options.whole_lines:
            bits |= self._alphabet.bit_of(CharacterSet(frozenset("\n")))
        return Constraint(bits, 0, (True, False)) if kind in "^A" else Constraint(0, bits, (False, True))


def _joined(parts: list[Part]) -> Part:
    return parts[0] if len(parts) == 1 else Sequence(parts)
