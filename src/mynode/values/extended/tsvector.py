"""Values of TSVECTOR: the lexemes of a document in sorted order, each with its positions: `'cat':3 'fat':2A,7`.

An occurrence is a position from 1 to `MAX_POSITION` and a weight, in one number as in the binary format: the weight
(0 for D up to 3 for A) is in the two bits above the position. A stripped lexeme has no occurrences.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import lru_cache
from typing import Final, TypeAlias

from mynode.base.limits import MIB
from mynode.base.pausing import pause_if_due, with_pauses
from mynode.base.sql_errors import ProgramLimitExceededError, SqlSyntaxError
from mynode.values.extended.reader import Reader
from mynode.values.text import shortened

Lexemes: TypeAlias = Mapping[str, Sequence[int]]
"""The occurrences of each lexeme."""

WEIGHT_SHIFT: Final = 14
MAX_POSITION: Final = (1 << WEIGHT_SHIFT) - 1
"""Greater positions are reduced to this one. It is also the mask for the position of an occurrence."""
WEIGHTS: Final = "DCBA"
MAX_LEXEME_BYTES: Final = 2_046
MAX_BYTES: Final = MIB - 1
"""The limit for the lexemes and occurrences of a vector, and for the lexemes of a query."""
MAX_TEXT_CHARS: Final = 8 * MIB
"""The longest text that is read as a vector or a query, so that the parsed form fits in memory."""
_MOST_OCCURRENCES: Final = 256
_ALWAYS_FIT: Final = MAX_BYTES // (MAX_LEXEME_BYTES + 2 * _MOST_OCCURRENCES + 2)
_KEPT_OCCURRENCES: Final = 8_192

QUOTED: Final = r"'(?>(?:[^'\\]++|''|\\.)+)'"
SPACES: Final = re.compile(r"\s*+")
_LEXEME: Final = re.compile(rf"{QUOTED}|(?>(?:[^'\s\\]|\\.)(?:[^:\s\\]++|\\.)*)", re.DOTALL)
_OCCURRENCE: Final = re.compile(r"([0-9]++)[dD]*+([a-cA-C*]?)[0-9]*+")
_ESCAPE: Final = re.compile(r"\\(.)", re.DOTALL)
_ESCAPE_IN_QUOTES: Final = re.compile(r"[\\'](.)", re.DOTALL)
_CANONICAL: Final = re.compile(r"'((?>(?:[^']++|'')+))'(?::([^ ]++))?")
_IS_SEARCHABLE: Final = re.compile(r"[^' \\:][^' \\]*").fullmatch
"""Where such a word follows a space and a quote, a lexeme begins. Any other quote is followed by one of `' :`."""
_MOST_SEARCHES: Final = 16
_SHORT: Final = 16_384


def unescaped(token: str) -> str:
    """The lexeme of a token, which may be quoted. Raises `ProgramLimitExceededError`."""
    if len(token) > 2 * MAX_LEXEME_BYTES + 2:
        return checked(token)
    return checked(_ESCAPE_IN_QUOTES.sub(r"\1", token[1:-1]) if token[0] == "'" else _ESCAPE.sub(r"\1", token))


def checked(lexeme: str) -> str:
    """Returns the lexeme if it is not too long. Raises `ProgramLimitExceededError`."""
    if len(lexeme) > MAX_LEXEME_BYTES // 4 and (size := len(lexeme.encode())) > MAX_LEXEME_BYTES:
        raise ProgramLimitExceededError(f"word is too long ({size} bytes, max {MAX_LEXEME_BYTES} bytes)")
    return lexeme


def check_length(text: str, type_name: str) -> None:
    """Raises `ProgramLimitExceededError` if the text is too long to be read."""
    if len(text) > MAX_TEXT_CHARS:
        raise ProgramLimitExceededError(f"string is too long for {type_name} (max {MAX_TEXT_CHARS} characters)")


def quoted(lexeme: str) -> str:
    """The lexeme as the text forms write it."""
    return "'" + lexeme.replace("'", "''").replace("\\", "\\\\") + "'"


def after_spaces(text: str, offset: int) -> int:
    """The offset of the next character that is not a space."""
    found = SPACES.match(text, offset)
    return offset if found is None else found.end()


def parse(text: str) -> Lexemes:
    """The lexemes of any valid text form. Raises `SqlSyntaxError` or `ProgramLimitExceededError`."""
    check_length(text, "tsvector")
    lexemes: dict[str, list[int]] = {}
    offset = 0
    while (offset := after_spaces(text, offset)) < len(text):
        pause_if_due()
        found = _LEXEME.match(text, offset, offset + 4 * MAX_LEXEME_BYTES)
        if found is None:
            raise _invalid(text)
        occurrences, offset = lexemes.setdefault(unescaped(found[0]), []), found.end()
        if text.startswith(":", offset):
            offset = _parse_occurrences(text, offset, occurrences)
    return lexemes


def _parse_occurrences(text: str, offset: int, occurrences: list[int]) -> int:
    while found := _OCCURRENCE.match(text, offset + 1):
        pause_if_due()
        position = min(int(found[1].lstrip("0")[:6] or 0), MAX_POSITION)
        if not position:
            raise SqlSyntaxError(f'wrong position info in tsvector: "{shortened(text)}"')
        occurrences.append(WEIGHTS.index(found[2].upper().replace("*", "A")) << WEIGHT_SHIFT | position)
        offset = found.end()
        if offset == len(text) or text[offset].isspace():
            return offset
        if text[offset] != ",":
            break
    raise _invalid(text)


def _invalid(text: str) -> SqlSyntaxError:
    return SqlSyntaxError(f'syntax error in tsvector: "{shortened(text)}"')


def written(lexemes: Lexemes) -> str:
    """The canonical text. Of equal positions, the greatest weight stays. Raises `ProgramLimitExceededError`."""
    size = 0
    for lexeme, occurrences in with_pauses(lexemes.items()) if len(lexemes) > _ALWAYS_FIT else ():
        size += len(lexeme.encode()) + 2 * min(len(occurrences), _MOST_OCCURRENCES) + 2 * bool(occurrences)
        if size > MAX_BYTES:
            raise ProgramLimitExceededError(f"string is too long for tsvector (max {MAX_BYTES} bytes)")
    return " ".join([quoted(lexeme) + _written(lexemes[lexeme]) for lexeme in with_pauses(sorted(lexemes))])


def _written(occurrences: Sequence[int]) -> str:
    if len(occurrences) <= 1:
        return ":" + _text_of(occurrences[0]) if occurrences else ""
    by_weight = sorted(set(with_pauses(occurrences)) if len(occurrences) > _MOST_OCCURRENCES else occurrences)
    heaviest = {each & MAX_POSITION: each for each in by_weight}
    return ":" + ",".join(map(_text_of, map(heaviest.__getitem__, sorted(heaviest)[:_MOST_OCCURRENCES])))


@lru_cache(_KEPT_OCCURRENCES)
def _text_of(occurrence: int) -> str:
    return f"{occurrence & MAX_POSITION}{WEIGHTS[occurrence >> WEIGHT_SHIFT]}".removesuffix("D")


def occurrences_in(listed: str) -> list[int]:
    """The occurrences in a list such as `2A,7`."""
    return [
        int(each) if each[-1] <= "9" else WEIGHTS.index(each[-1]) << WEIGHT_SHIFT | int(each[:-1])
        for each in listed.split(",")
        if each
    ]


class Vector(Mapping[str, Sequence[int]]):
    """The lexemes of a canonical text, in order. They are parsed on demand, because a query needs few.

    Much work needs no numbers, and takes the *list* of a lexeme's occurrences as it is written: `2A,7`, or nothing.
    """

    __slots__ = ("_parsed", "_searches", "_text")

    def __init__(self, text: str) -> None:
        self._text, self._searches = text, 0
        self._parsed: dict[str, str] | None = None

    @property
    def lists(self) -> Mapping[str, str]:
        """The list of each lexeme."""
        if self._parsed is None:
            text = self._text
            pairs: Iterable[tuple[str, str]]
            if len(text) < _SHORT:
                pairs = _CANONICAL.findall(text)
            else:
                pairs = ((found[1], found[2] or "") for found in with_pauses(_CANONICAL.finditer(text)))
            if "''" in text or "\\" in text:
                pairs = ((_ESCAPE_IN_QUOTES.sub(r"\1", lexeme), occurrences) for lexeme, occurrences in pairs)
            self._parsed = dict(pairs)
        return self._parsed

    def list_of(self, wanted: str) -> str | None:
        """The list of this lexeme; None if it is missing. The first few calls only search the text."""
        self._searches += 1
        if self._searches > _MOST_SEARCHES or not _IS_SEARCHABLE(wanted):
            return self.lists.get(wanted)
        text, head = self._text, f" '{wanted}'"
        if text.startswith(head[1:]):
            start = len(head) - 1
        elif (start := text.find(head) + len(head)) < len(head):
            return None
        if not text.startswith(":", start):
            return None if text.startswith("'", start) else ""  # `'it'` would come before `'it''s'`.
        end = text.find(" ", start)
        return text[start + 1 : end] if end > 0 else text[start + 1 :]

    def find(self, wanted: str, *, is_prefix: bool) -> dict[str, str]:
        """The list of the lexeme `wanted`, or of each that begins with it."""
        if not is_prefix:
            return {} if (listed := self.list_of(wanted)) is None else {wanted: listed}
        self._searches += 1
        if self._searches > _MOST_SEARCHES or not _IS_SEARCHABLE(wanted):
            return {each: listed for each, listed in with_pauses(self.lists.items()) if each.startswith(wanted)}
        text, head, found = self._text, f"'{wanted}", {}
        start = 0 if text.startswith(head) else text.find(f" {head}") + 1
        while text.startswith(head, start) and (each := _CANONICAL.match(text, start)):
            pause_if_due()
            lexeme = _ESCAPE_IN_QUOTES.sub(r"\1", each[1]) if "'" in each[1] or "\\" in each[1] else each[1]
            found[lexeme], start = each[2] or "", each.end() + 1
        return found

    def count_words(self) -> int:
        """The number of occurrences. A stripped lexeme counts as one."""
        lists = self._text.split("'")[::2] if len(self._text) < _SHORT else with_pauses(self.lists.values())
        return len(self) + "".join(lists).count(",")

    def __getitem__(self, lexeme: str) -> Sequence[int]:
        return occurrences_in(self.lists[lexeme])

    def __contains__(self, lexeme: object) -> bool:
        return lexeme in self.lists

    def __iter__(self) -> Iterator[str]:
        return iter(with_pauses(self.lists))

    def __len__(self) -> int:
        return len(self.lists) if "''" in self._text else self._text.count("'") // 2

    def __bool__(self) -> bool:
        return bool(self._text)


def send(text: str) -> bytes:
    """The number of lexemes, 4 bytes; each lexeme, a zero byte, and its count and occurrences, 2 bytes each."""
    vector = Vector(text)
    return len(vector).to_bytes(4) + b"".join(
        [
            b"".join([lexeme.encode(), b"\0", *(each.to_bytes(2) for each in (len(occurrences), *occurrences))])
            for lexeme, occurrences in vector.items()
        ]
    )


def receive(data: bytes) -> str:
    """The inverse of `send`. Raises `InvalidBinaryRepresentationError` or `ProgramLimitExceededError`."""
    reader = Reader(data, "tsvector")
    lexemes: dict[str, list[int]] = {}
    for _ in range(reader.number(4)):
        occurrences = lexemes.setdefault(checked(reader.word()), [])
        for _ in range(reader.number(2)):
            occurrences.append(reader.number(2))
            if not occurrences[-1] & MAX_POSITION:
                raise reader.invalid()
    reader.end()
    return written(lexemes)
