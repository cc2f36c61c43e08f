"""Sets of characters. The classes are those of the C library's locale C.UTF-8, from Python's Unicode tables."""

from __future__ import annotations

from bisect import bisect
from collections.abc import Callable
from string import hexdigits
from typing import Final
from unicodedata import category

from mynode.base.frozen import Frozen
from mynode.values.portions import code_ranges, lower, upper

_ALPHABETIC_MARKS: Final = code_ranges("""
    345 363-36F 5B0-657 659-6DC 6E1-6E8 6ED-73F 7A6-7B0 816-817 81B-82C 897 8D4-8DF 8E3-8E9 8F0-93B 93E-94C 94E-94F
    955-983 9BE-9CC 9D7-9E3 A01-A03 A3E-A4C A51-A83 ABE-ACC AE2-AFC B01-B03 B3E-B4C B56-BCC BD7-C04 C3E-C4C C55-C83
    CBE-CCC CD5-D03 D3E-D4C D57-D83 DCF-E3A E4D EB1-EB9 EBB-EBC ECD F71-F83 F8D-FBC 102B-1036 1038 103B-109D 1712-1713
    1732-1733 1752-1773 17B6-17C8 1885-1938 1A17-1A5E 1A61-1A74 1ABF-1AC0 1ACC-1ACE 1B00-1B04 1B35-1B43 1B80-1BA9
    1BAC-1BAD 1BE7-1BF1 1C24-1C36 1DD3-1DF4 2DE0-2DFF A674-A67B A69E-A69F A802 A80B-A827 A880-A8C3 A8C5 A8FF-A92A
    A947-A952 A980-A983 A9B4-A9BF A9E5-AABE AAEB-AAF5 ABE3-ABEA FB1E 10376-10A0F 10D24-10D69 10EAB-10EFC 11000-11045
    11073-11074 11080-110B8 110C2-11132 11145-11146 11180-111BF 111CE-11234 11237-112E8 11300-11303 1133E-1134C
    11357-11363 113B8-113CD 11435-11441 11443-11445 114B0-114C1 115AF-115BE 115DC-1163E 11640-116B5 1171D-1172A
    1182C-11838 11930-1193C 11940-11942 119D1-119DF 119E4-11A0A 11A35-11A3E 11A51-11A97 11B60-11C3E 11C92-11D41 11D43
    11D47-11D96 11EF3-11F40 1611E-1612E 16F4F-16F92 16FF0-16FF1 1BC9E 1E000-1E08F 1E6E3-1E6F5 1E947""")
"""The marks in these ranges have Unicode's property Alphabetic, which Python does not know. Most are vowel signs."""
_EDGES_OF_MARKS: Final = [edge for each in _ALPHABETIC_MARKS for edge in (each.start, each.stop)]
_NO_BREAK_SPACES: Final = "\xa0\u2007\u202f"


def _is_alpha(character: str) -> bool:
    kind = category(character)
    if kind[0] == "M":
        return bisect(_EDGES_OF_MARKS, ord(character)) % 2 == 1
    return kind[0] == "L" or kind == "Nl" or character.isupper() or character.islower() or _is_other_digit(character)


def _is_other_digit(character: str) -> bool:
    return character.isdecimal() and not character.isascii()


def _is_alnum(character: str) -> bool:
    return character.isdecimal() or _is_alpha(character)


def _is_space(character: str) -> bool:
    return "\t" <= character <= "\r" or (category(character)[0] == "Z" and character not in _NO_BREAK_SPACES)


def _is_print(character: str) -> bool:
    return category(character) not in ("Cc", "Cn", "Cs", "Zl", "Zp")


def _is_graph(character: str) -> bool:
    return _is_print(character) and not _is_space(character)


CLASSES: Final[dict[str, Callable[[str], bool]]] = {
    "alnum": _is_alnum,
    "alpha": _is_alpha,
    "ascii": str.isascii,
    "blank": " \t".__contains__,
    "cntrl": lambda character: category(character) == "Cc",
    "digit": lambda character: "0" <= character <= "9",
    "graph": _is_graph,
    "lower": lambda character: character.islower() or upper(character) != character,
    "print": _is_print,
    "punct": lambda character: _is_graph(character) and not _is_alnum(character),
    "space": _is_space,
    "upper": lambda character: character.isupper() or lower(character) != character,
    "word": lambda character: character == "_" or _is_alnum(character),
    "xdigit": hexdigits.__contains__,
}

_CONTROL_NAMES: Final = """NUL SOH STX ETX EOT ENQ ACK BEL,alert BS,backspace HT,tab LF,newline VT,vertical-tab
    FF,form-feed CR,carriage-return SO SI DLE DC1 DC2 DC3 DC4 NAK SYN ETB CAN EM SUB ESC IS4,FS IS3,GS IS2,RS IS1,US"""
_SIGN_NAMES: Final = """space exclamation-mark quotation-mark number-sign dollar-sign percent-sign ampersand apostrophe
    left-parenthesis right-parenthesis asterisk plus-sign comma hyphen,hyphen-minus period,full-stop slash,solidus
    zero one two three four five six seven eight nine colon semicolon less-than-sign equals-sign greater-than-sign
    question-mark commercial-at left-square-bracket backslash,reverse-solidus right-square-bracket
    circumflex,circumflex-accent underscore,low-line grave-accent left-brace,left-curly-bracket vertical-line
    right-brace,right-curly-bracket tilde DEL"""
NAMED: Final = {
    name: chr(code)
    for code, names in zip(
        (code for code in range(128) if not chr(code).isalpha()), f"{_CONTROL_NAMES} {_SIGN_NAMES}".split(), strict=True
    )
    for name in names.split(",")
}
"""POSIX's names for the characters of ASCII that are no letters, as in `[[.comma.]]`."""


class CharacterSet(Frozen, cache_hash=True):
    """What one position of a pattern accepts.

    Attributes:
        classes: names in `CLASSES`, each with whether its members are wanted (`\\d`) or all others (`\\D`).
        is_negated: it has the characters that the other attributes do not name.
        ascii_classes: the classes that depend on the locale have only their members in ASCII.
    """

    members: frozenset[str] = frozenset()
    ranges: tuple[range, ...] = ()
    classes: tuple[tuple[str, bool], ...] = ()
    is_negated: bool = False
    ascii_classes: bool = False

    @property
    def is_listed(self) -> bool:
        """Whether `members` are all its characters."""
        return not (self.ranges or self.classes or self.is_negated)

    def has(self, character: str) -> bool:
        """Whether the character is in the set."""
        is_foreign = self.ascii_classes and not character.isascii()
        return self.is_negated != (
            character in self.members
            or any(ord(character) in each for each in self.ranges)
            or any(
                (CLASSES[name](character) and (name == "cntrl" or not is_foreign)) == is_wanted
                for name, is_wanted in self.classes
            )
        )
