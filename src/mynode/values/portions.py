"""Works on long texts and byte strings in portions, with pauses between them.

One call of a method of `str` or `bytes` blocks the whole process: up to a second for the longest texts. On a portion it
takes at most a few milliseconds. A short value is one portion, and costs nearly nothing more.

No result is longer than a row can be, 65 MiB, so that no statement fills the memory. (Only the text form of bytes can
be twice as long.) The length is checked before the memory is allocated.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import lru_cache
from itertools import dropwhile
from re import Pattern
from typing import Final, NoReturn

from mynode.base.limits import MAX_ROW_BYTES, PORTION
from mynode.base.pausing import pause_if_due
from mynode.base.sql_errors import ProgramLimitExceededError


def too_long() -> NoReturn:
    """Raises the error for a result that is too long."""
    raise ProgramLimitExceededError("requested length too large")


def join[AnyStr: (bytes, str)](parts: Sequence[AnyStr], between: AnyStr) -> AnyStr:
    """`between.join(parts)`, for a few thousand parts. Raises `ProgramLimitExceededError`."""
    if sum(map(len, parts)) + len(between) * (len(parts) - 1) > MAX_ROW_BYTES:
        too_long()
    return between.join(parts)


def joined[AnyStr: (bytes, str)](parts: Iterable[AnyStr], between: AnyStr) -> AnyStr:
    """`between.join(parts)`, for many or large parts. No further part is computed after the result is too long."""
    found: list[AnyStr] = []
    pieces: list[AnyStr] = []
    size = -len(between)
    for part in parts:
        size += len(between) + len(part)
        if size > MAX_ROW_BYTES:
            too_long()
        found.append(part)
        if len(found) == _JOINED_AT_ONCE:
            pieces.append(between.join(found))
            found.clear()
            pause_if_due()
    return between.join(pieces + found)


_JOINED_AT_ONCE: Final = 4_096


def portions[AnyStr: (bytes, str)](value: AnyStr, size: int = PORTION) -> Iterator[AnyStr]:
    """The value in parts of `size` characters or bytes.

    The last one can be shorter. There can be a pause before each.
    """
    for start in range(0, len(value), size):
        pause_if_due()
        yield value[start : start + size]


def change[Source: (str, bytes), Target: (str, bytes)](
    value: Source, work: Callable[[Source], Target], nothing: Target
) -> Target:
    """`work(value)`, for a function that changes each character or byte independently of the others.

    Args:
        nothing: "" or b"", of the type that `work` returns.
    """
    return work(value) if len(value) <= PORTION else joined(map(work, portions(value)), nothing)


def in_quotes(text: str, for_quote: str = '\\"') -> str:
    """The text in double quotes, with its backslashes doubled and its own quotes replaced."""
    if len(text) > PORTION:
        inner = joined((in_quotes(part, for_quote)[1:-1] for part in portions(text)), "")
    else:
        inner = text.replace("\\", "\\\\").replace('"', for_quote)
    return f'"{inner}"'


def contains(text: str, character: Pattern[str]) -> bool:
    """Whether a pattern for one character matches anywhere."""
    return bool(character.search(text)) if len(text) <= PORTION else any(map(character.search, portions(text)))


def find[AnyStr: (bytes, str)](value: AnyStr, part: AnyStr, start: int = 0) -> int:
    """`value.find(part, start)`."""
    if len(value) <= PORTION:
        return value.find(part, start)
    reach = max(PORTION, len(part))
    while start + reach + len(part) < len(value):
        found = value.find(part, start, start + reach + len(part))
        if found >= 0:
            return found
        start += reach + 1
        pause_if_due()
    return value.find(part, start)


def split[AnyStr: (bytes, str)](value: AnyStr, separator: AnyStr) -> Iterator[list[AnyStr]]:
    """`value.split(separator)`, as several lists.

    A separator can cross the border between two portions. So each portion reaches to the next separator, and what
    follows its last one is split again, together with the next portion.
    """
    start = 0
    while len(value) - start > PORTION:
        found = find(value, separator, start)
        if found < 0:
            yield [value[start:]]
            return
        end = max(found + len(separator), start + PORTION)
        parts = value[start:end].split(separator)
        start = end - len(parts.pop())
        yield parts
        pause_if_due()
    yield value[start:].split(separator)


def unescape[AnyStr: (bytes, str)](value: AnyStr, escape: AnyStr, decode: Callable[[AnyStr], AnyStr]) -> AnyStr | None:
    """Replaces the escapes in a value. A doubled escape character stands for itself; `decode` gets what follows a
    single one.

    With `!`, `a!!b!101c` is split into `a`, ``, `b` and `101c`. The empty part shows that there were two. `decode` gets
    `101c`. Returns None if the value ends with a single escape character.
    """
    output: list[AnyStr] = []
    is_plain = True
    """Whether the next part is plain text: it follows no escape character, or two."""
    for parts in split(value, escape):
        found: list[AnyStr] = []
        for part in parts:
            found.append(part if is_plain else decode(part) if part else escape)
            is_plain = not (is_plain or part)
        output.append(value[:0].join(found))
    return None if is_plain else joined(output, value[:0])


NEWLY_CASED: Final = re.compile(
    "[\u019b\u0264\u1c89\u1c8a\ua7cb-\ua7cf\ua7d2-\ua7d5\ua7da-\ua7dc\U00010d50-\U00010d85\U00016ea0-\U00016ed3]"
)
"""The letters that got another case after Unicode 15. They stay as they are, because indexes store changed texts."""


def lower(text: str) -> str:
    """The text in lower case, character by character as in PostgreSQL: Σ becomes σ even at the end of a word."""
    return text.lower() if len(text) <= PORTION and text.isascii() else change(text, _lower, "")


def _lower(text: str) -> str:
    plain = text.replace("Σ", "σ").replace("İ", "i")
    if NEWLY_CASED.search(plain):
        return "".join(each if NEWLY_CASED.match(each) else each.lower() for each in plain)
    return plain.lower()


def upper(text: str) -> str:
    """The text in upper case, character by character as in PostgreSQL: ß does not change, because its capital is two
    letters.
    """
    return text.upper() if len(text) <= PORTION and text.isascii() else change(text, _upper, "")


def _upper(text: str) -> str:
    changed = text.upper()
    is_simple = len(changed) == len(text) and not NEWLY_CASED.search(text)
    return changed if is_simple else "".join(map(upper_character, text))


@lru_cache(4_096)
def upper_character(character: str) -> str:
    """The capital letter, if it is one character; otherwise the character itself."""
    if NEWLY_CASED.match(character):
        return character
    return next((capital for capital in (character.upper(), character.title()) if len(capital) == 1), character)


def strip(text: str, characters: str = " ", *, start: bool = True, end: bool = True) -> str:
    """`text.strip(characters)`, or only at one end.

    Python's `strip` is slow if there are many different `characters`.
    """
    if len(text) <= PORTION and len(characters) <= _FEW:
        return (str.strip if start and end else str.lstrip if start else str.rstrip)(text, characters)
    unwanted: set[str] = set()
    for part in portions(characters):
        unwanted.update(part)
    if start:
        text = text[_leading(text, unwanted) :]
    return text[: len(text) - _leading(text[::-1], unwanted)] if end else text


_FEW: Final = 64


def _leading(text: str, characters: set[str]) -> int:
    """The number of characters at the beginning that are in this set."""
    offset = 0
    for part in portions(text):
        rest = sum(1 for _ in dropwhile(characters.__contains__, part))
        offset += len(part) - rest
        if rest:
            break
    return offset
