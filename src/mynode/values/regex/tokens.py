"""Splits a pattern into tokens. The dialects differ only here."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from dataclasses import replace
from enum import Enum, auto
from typing import Any, Final, NamedTuple

from mynode.base.frozen import Frozen
from mynode.base.pausing import pause_if_due
from mynode.values.portions import CASED, lower, upper
from mynode.values.regex.characters import CLASSES, NAMED, CharacterSet
from mynode.values.regex.tree import Preference, invalid

_MOST_REPETITIONS: Final = 255
_MOST_CODE: Final = 0x7FFFFFFE
_CHARACTERS: Final = {"a": 7, "b": 8, "B": 92, "e": 27, "f": 12, "n": 10, "r": 13, "t": 9, "v": 11}
_CLASSES: Final = {"d": "digit", "s": "space", "w": "word"}
_HEXADECIMAL: Final = {
    letter: re.compile(f"[0-9A-Fa-f]{{{digits}}}") for letter, digits in (("u", "4"), ("U", "8"), ("x", "1,255"))
}
_DECIMAL: Final = re.compile(r"[0-9]{1,255}")
_OCTAL: Final = re.compile(r"[0-3][0-7]{0,2}|[4-7][0-7]?")
_BOUNDS: Final = {"*": (0, None), "+": (1, None), "?": (0, 1)}
_BAD_ESCAPE: Final = "invalid escape \\ sequence"
_BAD_BOUND: Final = "invalid repetition count(s)"
_BAD_RANGE: Final = "invalid character range"
_OPEN_BRACKETS: Final = "brackets [] not balanced"
BAD_QUANTIFIER: Final = "quantifier operand invalid"


class Dialect(Enum):
    """The syntax of a pattern: PostgreSQL's own, one of the two of POSIX, or a plain text."""

    ADVANCED = auto()
    EXTENDED = auto()
    BASIC = auto()
    LITERAL = auto()


class Options(Frozen):
    """How a pattern is read.

    Attributes:
        whole_lines: `^` and `$` also match at the beginning and end of each line.
        within_line: `.` and `[^...]` do not match a line break.
        expanded: spaces and comments in the pattern are ignored.
        ascii_only: only the characters of ASCII have classes and cases, as with the collation "C".
    """

    dialect: Dialect = Dialect.ADVANCED
    any_case: bool = False
    whole_lines: bool = False
    within_line: bool = False
    expanded: bool = False
    ascii_only: bool = False

    def cases_of(self, character: str) -> tuple[str, str]:
        """Its lower and upper case."""
        has_case = character.isascii() or not self.ascii_only
        return (lower(character), upper(character)) if has_case else (character, character)


LETTERS: Final[dict[str, dict[str, Any]]] = {
    "b": {"dialect": Dialect.BASIC},
    "e": {"dialect": Dialect.EXTENDED},
    "q": {"dialect": Dialect.LITERAL},
    "c": {"any_case": False},
    "i": {"any_case": True},
    "m": {"whole_lines": True, "within_line": True},
    "n": {"whole_lines": True, "within_line": True},
    "p": {"whole_lines": False, "within_line": True},
    "s": {"whole_lines": False, "within_line": False},
    "w": {"whole_lines": True, "within_line": False},
    "t": {"expanded": False},
    "x": {"expanded": True},
}
"""How each letter, as in `(?i)`, changes the options."""


def without_options(pattern: str, options: Options) -> tuple[str, Options]:
    """The pattern without the `***=` or `(?i)` at its beginning, and the options that then apply."""
    if options.dialect is Dialect.LITERAL:
        if options.expanded or options.whole_lines or options.within_line:
            raise invalid("invalid argument to regex function")
        return pattern, options
    if pattern.startswith("***="):
        return pattern[4:], replace(options, dialect=Dialect.LITERAL)
    if pattern.startswith("***:"):
        pattern, options = pattern[4:], replace(options, dialect=Dialect.ADVANCED)
    elif pattern.startswith("***") and len(pattern) > 3:
        raise invalid("invalid regexp (reg version 0.8)" if pattern[3] == "?" else BAD_QUANTIFIER)
    if options.dialect is Dialect.ADVANCED and pattern.startswith("(?") and pattern[2:3].isalpha():
        letters, closing, pattern = pattern[2:].partition(")")
        if not closing or not LETTERS.keys() >= set(letters):
            raise invalid("invalid embedded option")
        for letter in letters:
            options = replace(options, **LETTERS[letter])
    return pattern, options


class Token(NamedTuple):
    """A token. The kinds, and their values:

    | kind                            | value                                           |
    |---------------------------------|-------------------------------------------------|
    | `set`                           | a `CharacterSet`, and its spelling as a literal |
    | `quantifier`                    | the least and the greatest count, a preference  |
    | `reference`                     | the number of a group                           |
    | `constraint`                    | `^`, `$`, or the letter of an escape such as \\y |
    | `open`                          | what follows the parenthesis: ``, `?:`, `?=` …  |
    | `close`, `or`, `end`            |                                                 |
    """

    kind: str
    value: Any = None


class Tokenizer:
    """Reads one pattern. Raises `InvalidRegularExpressionError`.

    Args:
        groups: says how many groups have begun so far. That decides whether `\\12` is a back reference.
    """

    def __init__(self, pattern: str, options: Options, groups: Callable[[], int]) -> None:
        self._pattern, self._options, self._groups = pattern, options, groups
        self._cursor = 0
        self._is_advanced = options.dialect is Dialect.ADVANCED

    def tokens(self) -> Iterator[Token]:
        """The tokens. Each is read when it is asked for."""
        dialect, token = self._options.dialect, Token("open")
        while True:
            pause_if_due()
            if dialect is not Dialect.LITERAL:
                self._skip_comments()
            if not (character := self._take()):
                break
            if dialect is Dialect.LITERAL:
                token = self._literal(ord(character))
            else:
                token = self._basic(character, token) if dialect is Dialect.BASIC else self._extended(character)
            yield token
        yield Token("end")

    def literal(self, character: str) -> Token:
        """The token for a character that stands for itself."""
        return self._literal(ord(character))

    def _take(self) -> str:
        self._cursor += 1
        return self._pattern[self._cursor - 1 : self._cursor]

    def _next(self) -> str:
        return self._pattern[self._cursor : self._cursor + 1]

    def _accept(self, text: str) -> bool:
        if is_there := self._pattern.startswith(text, self._cursor):
            self._cursor += len(text)
        return is_there

    def _skip_to(self, end: str) -> bool:
        found = self._pattern.find(end, self._cursor)
        self._cursor = len(self._pattern) if found < 0 else found + len(end)
        return found >= 0

    def _skip_spaces(self) -> None:
        while self._options.expanded and (character := self._next()):
            if character == "#":
                self._skip_to("\n")
            elif CLASSES["space"](character):
                self._cursor += 1
            else:
                break

    def _skip_comments(self) -> None:
        self._skip_spaces()
        while self._is_advanced and self._accept("(?#"):
            self._skip_to(")")
            self._skip_spaces()

    def _extended(self, character: str) -> Token:
        match character:
            case "|":
                return Token("or")
            case "*" | "+" | "?":
                return Token("quantifier", (*_BOUNDS[character], self._preference()))
            case "{":
                self._skip_spaces()
                return self._bound("}") if "0" <= self._next() <= "9" else self.literal(character)
            case "(" if self._is_advanced and self._next() == "?":
                for kind in filter(self._accept, ("?:", "?=", "?!", "?<=", "?<!")):
                    return Token("open", kind)
                raise invalid(BAD_QUANTIFIER)
            case "(":
                return Token("open", "")
            case ")":
                return Token("close")
            case "^" | "$":
                return Token("constraint", character)
            case "\\":
                found = self._escape() if self._is_advanced else ord(self._escaped())
                return self._literal(found) if isinstance(found, int) else found
        return self._common(character)

    def _basic(self, character: str, last: Token) -> Token:
        match character:
            case "*" if last.kind != "open" and last != ("constraint", "^"):
                return Token("quantifier", (0, None, Preference.LONGEST))
            case "^" if last.kind == "open":
                return Token("constraint", character)
            case "$":
                self._skip_spaces()
                is_last = not self._next() or self._pattern.startswith("\\)", self._cursor)
                return Token("constraint", character) if is_last else self.literal(character)
            case "\\":
                match letter := self._escaped():
                    case "{":
                        return self._bound("\\}")
                    case "(" | ")":
                        return Token("open", "") if letter == "(" else Token("close")
                    case "<" | ">":
                        return Token("constraint", "m" if letter == "<" else "M")
                return Token("reference", int(letter)) if "1" <= letter <= "9" else self.literal(letter)
        return self._common(character)

    def _common(self, character: str) -> Token:
        if character == ".":
            return self._set(CharacterSet(frozenset("\n" * self._options.within_line), is_negated=True))
        if character != "[":
            return self.literal(character)
        if self._accept("[:<:]]"):
            return Token("constraint", "m")
        return Token("constraint", "M") if self._accept("[:>:]]") else self._brackets()

    def _preference(self) -> Preference:
        return Preference.SHORTEST if self._is_advanced and self._accept("?") else Preference.LONGEST

    def _bound(self, end: str) -> Token:
        inner = ""
        self._skip_spaces()
        while not self._accept(end):
            if not (character := self._take()):
                raise invalid("braces {} not balanced")
            inner += character
            if character not in "0123456789," or inner.count(",") > 1 or len(inner) > _MOST_REPETITIONS:
                raise invalid(_BAD_BOUND)
            self._skip_spaces()
        first, comma, last = inner.partition(",")
        least = int(first or 0)
        most = int(last) if last else None if comma else least
        if not least <= (least if most is None else most) <= _MOST_REPETITIONS:
            raise invalid(_BAD_BOUND)
        prefers = self._preference()
        return Token("quantifier", (least, most, prefers if comma else Preference.NONE))

    def _escaped(self) -> str:
        if not (letter := self._take()):
            raise invalid(_BAD_ESCAPE)
        return letter

    def _escape(self) -> Token | int:
        """What a backslash begins: the code of a character, or something else."""
        letter = self._escaped()
        if not (letter.isascii() and letter.isalnum()):
            return ord(letter)
        if letter in _CHARACTERS:
            return _CHARACTERS[letter]
        if letter in "AZmMyY":
            return Token("constraint", letter)
        if letter.lower() in _CLASSES:
            return self._set(CharacterSet(classes=((_CLASSES[letter.lower()], letter.islower()),)))
        if letter == "c":
            return ord(self._escaped()) % 32
        if letter in _HEXADECIMAL:
            if (code := int(self._digits(_HEXADECIMAL[letter]), 16) % 2**32) > _MOST_CODE:
                raise invalid(_BAD_ESCAPE)
            return code
        first = self._cursor = self._cursor - 1
        digits = self._digits(_DECIMAL)
        if letter != "0" and (len(digits) == 1 or int(digits) <= self._groups()):
            return Token("reference", int(digits))
        self._cursor = first
        return int(self._digits(_OCTAL), 8)

    def _digits(self, form: re.Pattern[str]) -> str:
        if not (found := form.match(self._pattern, self._cursor)):
            raise invalid(_BAD_ESCAPE)
        self._cursor = found.end()
        return found[0]

    def _set(self, characters: CharacterSet) -> Token:
        return Token("set", (replace(characters, ascii_classes=True) if self._options.ascii_only else characters, ""))

    def _literal(self, code: int) -> Token:
        members = self._members(code)
        spellings = set(lower(members) if self._options.any_case else members)
        return Token("set", (CharacterSet(frozenset(members)), spellings.pop() if len(spellings) == 1 else ""))

    def _members(self, code: int) -> str:
        if code > 0x10FFFF:
            return ""
        return "".join(self._options.cases_of(chr(code))) if self._options.any_case else chr(code)

    def _brackets(self) -> Token:
        is_negated = self._accept("^")
        members = set("\n" * (is_negated and self._options.within_line))
        ranges: list[range] = []
        classes: list[tuple[str, bool]] = []
        first = self._cursor
        while self._cursor == first or not self._accept("]"):
            pause_if_due()
            if self._cursor > first and self._at_dash():
                raise invalid(_BAD_RANGE)
            low = self._bracket_item()
            if isinstance(low, CharacterSet):
                members |= low.members
                classes += low.classes
            elif self._at_dash():
                self._cursor += 1
                high = self._bracket_item()
                if isinstance(high, CharacterSet) or high < low:
                    raise invalid(_BAD_RANGE)
                ranges.append(range(low, high + 1))
                members.update(self._other_cases(ranges[-1]))
            else:
                members.update(self._members(low))
        return self._set(CharacterSet(frozenset(members), tuple(ranges), tuple(dict.fromkeys(classes)), is_negated))

    def _at_dash(self) -> bool:
        return self._next() == "-" and not self._pattern.startswith("-]", self._cursor)

    def _bracket_item(self) -> int | CharacterSet:
        """The code of a character, which can be the end of a range, or a class."""
        if not (character := self._take()) or (character == "[" and not self._next()):
            raise invalid(_OPEN_BRACKETS)
        if character == "\\" and self._is_advanced:
            if isinstance(found := self._escape(), int):
                return found
            if found.kind != "set":
                raise invalid(_BAD_ESCAPE)
            return CharacterSet(classes=found.value[0].classes)
        if character != "[" or self._next() not in ":.=":
            return ord(character)
        kind, start = self._take(), self._cursor
        if not self._skip_to(f"{kind}]") or not self._next():
            raise invalid(_OPEN_BRACKETS)
        name = self._pattern[start : self._cursor - 2]
        if kind == ":":
            if name not in CLASSES:
                raise invalid("invalid character class")
            return CharacterSet(
                classes=(("alpha" if self._options.any_case and name in ("lower", "upper") else name, True),)
            )
        if len(name := NAMED.get(name, name)) != 1:
            raise invalid("invalid collating element")
        return ord(name) if kind == "." else CharacterSet(frozenset(self._members(ord(name))))

    def _other_cases(self, codes: range) -> Iterator[str]:
        for cased in CASED if self._options.any_case else ():
            for code in range(max(cased.start, codes.start), min(cased.stop, codes.stop)):
                pause_if_due()
                yield from (each for each in self._options.cases_of(chr(code)) if ord(each) not in codes)
