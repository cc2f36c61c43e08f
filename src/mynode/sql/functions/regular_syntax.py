"""Translates PostgreSQL's regular expressions ("advanced" ones, section 9.7.3 of its manual) into the syntax of RE2.

    PostgreSQL    RE2
    \\yfoo\\Z       \\bfoo\\z
    a{2}{         a{2}\\{
    \\d+           [0-9]+, or [\\p{Nd}]+ for non-ASCII texts

RE2 has no back references, lookahead or lookbehind. A pattern with them is translated twice: for RE2 without them,
which checks its syntax and its size, and then for `backtracking`.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Final

from mynode.base.frozen import Frozen
from mynode.base.pausing import pause_if_due
from mynode.base.sql_errors import FeatureNotSupportedError, InvalidParameterValueError, InvalidRegularExpressionError

_ASCII: Final = {
    "d": "0-9",
    "s": r"\t\n\x0B\f\r ",
    "w": "0-9A-Za-z_",
    "D": "[:^digit:]",
    "S": "[:^space:]",
    "W": "[:^word:]",
}
_UNICODE: Final = {
    "d": r"\p{Nd}",
    "s": r"\t\n\x0B\f\r\x{85}\p{Z}",
    "w": r"\p{L}\p{M}\p{N}_",
    "D": r"\P{Nd}",
    "S": r"\x00-\x08\x0E-\x1F\x7F-\x84\x86-\x9F\p{L}\p{M}\p{N}\p{P}\p{S}\p{Cf}\p{Co}",
    "W": r"\p{C}\p{S}\p{Z}\p{Pd}\p{Ps}\p{Pe}\p{Pi}\p{Pf}\p{Po}",
}
_NAMED: Final = {
    "alnum": r"\p{L}\p{N}",
    "alpha": r"\p{L}",
    "blank": r"\t\p{Zs}",
    "cntrl": r"\p{Cc}",
    "digit": r"\p{Nd}",
    "graph": r"\p{L}\p{M}\p{N}\p{P}\p{S}",
    "lower": r"\p{Ll}",
    "print": r"\p{L}\p{M}\p{N}\p{P}\p{S}\p{Zs}",
    "punct": r"\p{P}\p{S}",
    "space": r"\t\n\x0B\f\r\x{85}\p{Z}",
    "upper": r"\p{Lu}",
    "word": r"\p{L}\p{M}\p{N}_",
    "xdigit": "0-9A-Fa-f",
}
_CHARACTERS: Final = {"a": 7, "b": 8, "e": 27, "f": 12, "n": 10, "r": 13, "t": 9, "v": 11, "0": 0}
_ANCHORS: Final = {"A": r"\A", "Z": r"\z", "y": r"\b", "Y": r"\B"}
_HEXADECIMAL: Final = {"u": 4, "U": 8, "x": 8}
_QUANTIFIERS: Final = "*+?"
_UNREPEATABLE: Final = [["^"], ["$"], *([anchor] for anchor in _ANCHORS.values())]
_CODE: Final = re.compile(r"\\(?:x\{(\w+)\}|.)", re.DOTALL)
"""An escape, which may give the code of a character."""
_WORD_EDGES: Final = {"y": r"\b", "Y": r"\B", "m": r"\m", "M": r"\M"}
_SPECIAL: Final = frozenset(r"\.+*?()|[]{}^$")


@dataclass(slots=True)
class Flags:
    """The options of a pattern, which PostgreSQL writes as letters.

    Attributes:
        any_case: ignore case (`i`).
        whole_lines: `^` and `$` also match at the beginning and end of each line (`w`).
        within_line: `.` and `[^...]` do not match a line break (`p`).
        expanded: spaces and comments in the pattern are ignored (`x`).
        literal: the pattern is a plain text (`q`).
        all_matches: replace all matches instead of the first one (`g`).
    """

    any_case: bool = False
    whole_lines: bool = False
    within_line: bool = False
    expanded: bool = False
    literal: bool = False
    all_matches: bool = False


def read_flags(letters: str, flags: Flags) -> Flags:
    """Change the flags by letters such as `gi`. Raises `InvalidParameterValueError` or `FeatureNotSupportedError`."""
    for letter in letters:
        match letter:
            case "g":
                flags.all_matches = True
            case "i":
                flags.any_case = True
            case "c":
                flags.any_case = False
            case "m" | "n":
                flags.whole_lines = flags.within_line = True
            case "p":
                flags.whole_lines, flags.within_line = False, True
            case "s":
                flags.whole_lines = flags.within_line = False
            case "w":
                flags.whole_lines, flags.within_line = True, False
            case "x":
                flags.expanded = True
            case "t":
                flags.expanded = False
            case "q":
                flags.literal = True
            case "e":
                flags.literal = False
            case "b":
                raise FeatureNotSupportedError("basic regular expressions are not supported: leave out the flag b")
            case _:
                raise InvalidParameterValueError(f'invalid regular expression option: "{letter}"')
    return flags


class Translation(Frozen):
    """A pattern for RE2.

    Attributes:
        greedy, lazy: whether it has parts that match as much, or as little, as possible. Alternatives are greedy.
        starts_lazy: the first of these parts is lazy.
        looks_ahead: whether it matches depends on what follows the match.
        backtracks: it has parts that RE2 lacks.
    """

    pattern: str
    greedy: bool
    lazy: bool
    starts_lazy: bool = False
    looks_ahead: bool = False
    backtracks: bool = False


def translate(pattern: str, flags: Flags, *, for_ascii: bool, for_re2: bool = True) -> Translation:
    """Translate a pattern, including the flags at its beginning, as in `(?i)foo`.

    Args:
        for_ascii: whether it is only used for texts of ASCII characters, for which a smaller pattern is enough.

    Raises:
        InvalidRegularExpressionError: the pattern is malformed.
        FeatureNotSupportedError: it has a collating element.
    """
    if pattern.startswith("***="):
        pattern, flags.literal = pattern[4:], True
    elif pattern.startswith("***:"):
        pattern = pattern[4:]
    elif pattern.startswith("(?") and pattern[2:3].isalpha():
        letters, closing, rest = pattern[2:].partition(")")
        if not closing:
            raise invalid("parentheses () not balanced")
        read_flags(letters, flags)
        pattern = rest
    return _Translator(pattern, flags, for_ascii=for_ascii, for_re2=for_re2).translation()


def invalid(why: str) -> InvalidRegularExpressionError:
    return InvalidRegularExpressionError(f"invalid regular expression: {why}")


def escaped(text: str) -> str:
    """A pattern that matches exactly this text."""
    return "".join(f"\\{character}" if character in _SPECIAL else character for character in text)


class _Translator:
    """Translates one pattern, from its first to its last character."""

    __slots__ = (
        "_backtracks", "_closed", "_cursor", "_flags", "_for_re2", "_greediness",
        "_groups", "_looks_ahead", "_open", "_output", "_pattern", "_sets", "_starts",
    )  # fmt: skip

    def __init__(self, pattern: str, flags: Flags, *, for_ascii: bool, for_re2: bool) -> None:
        self._pattern = pattern
        self._flags = flags
        self._sets = _ASCII if for_ascii else _UNICODE
        self._cursor = 0
        self._output: list[str] = []
        self._for_re2 = for_re2
        self._greediness: list[bool] = []
        """For each quantifier and `|`. The first decides for the whole pattern, so outer ones come first."""
        self._starts, self._closed = [0], 0
        """Where the entries of the open groups begin in that list, and those of the last closed one."""
        self._backtracks = self._looks_ahead = False
        self._groups = 0
        self._open: list[int | None] = []
        """The open parentheses: the number of a group, 0 if it captures nothing, None for lookahead and lookbehind."""

    def translation(self) -> Translation:
        flags = self._flags
        modes = (
            ("i" if flags.any_case else "") + ("m" if flags.whole_lines else "") + ("" if flags.within_line else "s")
        )
        prefix = f"(?{modes})" if modes else ""
        if flags.literal:
            return Translation(prefix + escaped(self._pattern), greedy=False, lazy=False)
        while self._cursor < len(self._pattern):
            pause_if_due()
            self._output.append(self._next())
        pattern, kinds = prefix + "".join(self._output), self._greediness
        if not self._for_re2:
            pattern = _CODE.sub(lambda code: code[0] if code[1] is None else f"\\U{code[1]:0>8}", pattern)
        return Translation(
            pattern, True in kinds, False in kinds, kinds[:1] == [False], self._looks_ahead, self._backtracks
        )

    def _beyond_re2(self, text: str, stand_in: str) -> str:
        self._backtracks = True
        return stand_in if self._for_re2 else text

    def _take(self) -> str:
        character = self._pattern[self._cursor]
        self._cursor += 1
        return character

    def _at(self, text: str) -> bool:
        return self._pattern.startswith(text, self._cursor)

    def _next(self) -> str:
        character = self._take()
        match character:
            case "\\":
                return self._escape()
            case "[":
                return self._brackets()
            case "(":
                return self._group()
            case "{" if not self._pattern[self._cursor : self._cursor + 1].isdigit():
                return r"\{"
            case "{":
                end = self._pattern.find("}", self._cursor)
                if end < 0:
                    raise invalid("braces {} not balanced")
                count, self._cursor = self._pattern[self._cursor - 1 : end + 1], end + 1
                return self._quantified(count)
            case "*" | "+" | "?":
                return self._quantified(character)
            case "|":
                self._greediness.insert(self._starts[-1], True)
            case ")" if self._open:
                self._open.pop()
                self._closed = self._starts.pop()
            case "$":
                self._looks_ahead = True
                return "$" if self._for_re2 or self._flags.whole_lines else r"\Z"
            case "#" if self._flags.expanded:
                end = self._pattern.find("\n", self._cursor)
                self._cursor = len(self._pattern) if end < 0 else end
                return ""
            case _ if self._flags.expanded and character.isspace():
                return ""
        return character

    def _quantified(self, quantifier: str) -> str:
        if self._at("?"):
            self._cursor += 1
            quantifier += "?"
        if quantifier[0] != "{" or "," in quantifier:
            at = self._closed if self._output[-1:] == [")"] else len(self._greediness)
            self._greediness.insert(at, len(quantifier) == 1 or not quantifier.endswith("?"))
        if self._pattern[self._cursor : self._cursor + 1] in tuple(_QUANTIFIERS) or self._output[-1:] in _UNREPEATABLE:
            raise invalid("quantifier operand invalid")
        return quantifier

    def _group(self) -> str:
        text = self._parenthesis()
        if text:
            self._starts.append(len(self._greediness))
        return text

    def _parenthesis(self) -> str:
        if not self._at("?"):
            captures = None not in self._open
            self._groups += captures
            self._open.append(self._groups * captures)
            return "(" if captures else "(?:"
        if self._at("?:"):
            self._cursor += 2
            self._open.append(0)
            return "(?:"
        if self._at("?#"):
            end = self._pattern.find(")", self._cursor)
            self._cursor = len(self._pattern) if end < 0 else end + 1
            return ""
        for kind in filter(self._at, ("?=", "?!", "?<=", "?<!")):
            self._cursor += len(kind)
            self._open.append(None)
            self._looks_ahead = True
            return self._beyond_re2(f"({kind}", "(?:")
        raise invalid("quantifier operand invalid")

    def _escape(self) -> str:
        if self._cursor == len(self._pattern):
            raise invalid("invalid escape \\ sequence")
        letter = self._take()
        if letter in _WORD_EDGES:
            return self._word_edge(letter)
        if letter in _ANCHORS:
            self._looks_ahead |= letter == "Z"
            return _ANCHORS[letter] if self._for_re2 else f"\\{letter}"
        if letter in "123456789" and not self._pattern[self._cursor : self._cursor + 1].isdigit():
            if int(letter) > self._groups or int(letter) in self._open or None in self._open:
                raise invalid("invalid backreference number")
            return self._beyond_re2(f"\\g<{letter}>", ".")
        if letter in "dswDSW":
            return f"[{'^' * letter.isupper()}{self._sets[letter.lower()]}]"
        return self._character(letter)

    def _word_edge(self, letter: str) -> str:
        """RE2 knows only `\\y` and `\\Y`, and only for ASCII."""
        self._looks_ahead = True
        if letter in "yY" and self._sets is _ASCII:
            return _WORD_EDGES[letter]
        return self._beyond_re2(_WORD_EDGES[letter], r"\b")

    def _character(self, letter: str) -> str:
        """An escape that means one character."""
        if letter in _CHARACTERS:
            return f"\\x{{{_CHARACTERS[letter]:X}}}"
        if letter == "B":
            return r"\\"
        if letter == "c" and self._cursor < len(self._pattern):
            return f"\\x{{{ord(self._take()) & 31:X}}}"
        if letter in _HEXADECIMAL:
            start = self._cursor
            most = start + _HEXADECIMAL[letter]
            while (
                self._cursor < min(most, len(self._pattern)) and self._pattern[self._cursor] in "0123456789abcdefABCDEF"
            ):
                self._cursor += 1
            digits = self._pattern[start : self._cursor]
            if not digits or (letter != "x" and self._cursor < most):
                raise invalid("invalid escape \\ sequence")
            return f"\\x{{{digits}}}"
        if letter.isdigit():
            raise FeatureNotSupportedError("octal escapes and back references above 9 are not supported")
        if letter.isalpha():
            raise invalid("invalid escape \\ sequence")
        return escaped(letter)

    def _brackets(self) -> str:
        """`[...]`. If the first character is `]`, it stands for itself."""
        if self._at("[:<:]]") or self._at("[:>:]]"):
            self._cursor += len("[:<:]]")
            return self._word_edge("m" if self._pattern[self._cursor - 4] == "<" else "M")
        is_negated = self._at("^")
        self._cursor += is_negated
        parts: list[str] = []
        first = self._cursor
        while self._cursor < len(self._pattern):
            pause_if_due()
            character = self._take()
            if character == "]" and self._cursor - 1 > first:
                if parts[-1] == "-":
                    parts[-1] = r"\-"
                if is_negated and self._flags.within_line:
                    parts.append("\\n")
                return f"[{'^' if is_negated else ''}{''.join(parts)}]"
            parts.append(self._in_brackets(character))
        raise invalid("brackets [] not balanced")

    def _in_brackets(self, character: str) -> str:
        if character == "[" and self._at(":"):
            name, closing, _ = self._pattern[self._cursor + 1 :].partition(":]")
            if not closing or name not in _NAMED:
                raise invalid("invalid character class")
            self._cursor += len(name) + 3
            return f"[:{name}:]" if self._sets is _ASCII else _NAMED[name]
        if character == "[" and (self._at(".") or self._at("=")):
            raise FeatureNotSupportedError("collating elements in regular expressions are not supported")
        if character != "\\":
            return character if character == "-" else escaped(character)
        if self._cursor == len(self._pattern):
            raise invalid("invalid escape \\ sequence")
        letter = self._take()
        if letter in "dswDSW":
            return self._sets[letter]
        return r"\-" if letter == "-" else self._character(letter)
