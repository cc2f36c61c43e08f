"""JSON as text: its tokens, its parts, and the canonical form of JSONB.

A document stays a text in memory and on disk. Functions cut it into the texts of its parts, and put parts together:

    members('{"a": [1, 2], "b": 3}')     ("a", "[1, 2]"), ("b", "3")
    elements('[1, 2]')                   "1", "2"

So no large tree of objects has to be built, counted and freed, and whatever is not needed is only skipped. The
canonical form has no duplicate keys; shorter keys come first, and those of the same length in the order of their bytes.
Numbers are written as NUMERIC values are. Where it can, `short_json` does the same work much faster.
"""

from __future__ import annotations

import json
import re
from array import array
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import suppress
from itertools import repeat
from json.encoder import encode_basestring
from typing import Any, Final

from msgspec import Raw

from mynode.base.limits import MAX_JSON_DEPTH, PORTION
from mynode.base.pausing import empty, pause_if_due, with_pauses
from mynode.base.sql_errors import (
    InvalidTextRepresentationError,
    StatementTooComplexError,
    UntranslatableCharacterError,
)
from mynode.values import short_json
from mynode.values.numeric import format_numeric, parse_numeric
from mynode.values.portions import change, joined

_SPACE: Final = r"[ \t\n\r]*+"
_CHARACTERS: Final = r'(?:[^"\\\x00-\x1f]++|\\(?:["\\/bfnrt]|u[0-9a-fA-F]{4}))'
_STRING: Final = rf'"{_CHARACTERS}*+"'
_PORTION: Final = _CHARACTERS + "{0,4096}+"
"""A run of string characters with few enough escapes to be matched without a pause."""
_NUMBER: Final = r"-?(?:0|[1-9][0-9]*+)(?>(?:\.[0-9]++)?)(?>(?:[eE][+-]?[0-9]++)?)"
_TOKEN: Final = re.compile(rf"{_SPACE}([{{}}\[\],:]|\"{_PORTION}\"|(?:{_NUMBER}|true|false|null)(?![\w.]))")
_VALID_TOKEN: Final = re.compile(r'("[^"\\]*+(?:\\.[^"\\]*+)*"|[][{}]|[^][{}\s,:"]++)(\s*+:)?')
_INVALID_TOKEN: Final = re.compile(r"-?[0-9]+(?:\.[0-9]*)?(?:[eE][+-]?[0-9]*)?\w*|-?\w+|.", re.DOTALL)
_INVALID_STRING: Final = re.compile(rf'"{_CHARACTERS}*+(\\u|\\.|[\x00-\x1f])?')
_CHARACTERS_AT_ONCE: Final = re.compile(_PORTION)
_REST: Final = re.compile(rf"{_SPACE}(.*)", re.DOTALL)
_SHOWN: Final = 60
_SPACES: Final = re.compile(_SPACE)
_SURROGATES: Final = re.compile("([\ud800-\udbff]{2})|[\ud800-\udfff]")
_PLAIN_NUMBER: Final = re.compile(r"(?!-0)-?[0-9]{1,400}(?:\.[0-9]{1,400})?")
"""Matches numbers that are already in NUMERIC's text form."""
_LONG_NUMBER: Final = 100
_TO_ORDER: Final = frozenset((list, dict, Raw))
_FEW_KEYS: Final = 1_000


# --- tokens ----------------------------------------------------------------------------------------------------------

_VALUE: Final = "JSON value"
_FIRST_ELEMENT: Final = 'array element or "]"'
_NEXT_ELEMENT: Final = '"," or "]"'
_FIRST_KEY: Final = 'string or "}"'
_KEY: Final = "string"
_COLON: Final = '":"'
_NEXT_MEMBER: Final = '"," or "}"'
_END: Final = "end of input"


def tokens(text: str) -> Iterator[tuple[str, bool]]:
    """The tokens of a document without commas and colons, each with a flag that marks keys.

    Raises `InvalidTextRepresentationError` as soon as the text is not JSON, and `StatementTooComplexError`.
    """
    if len(text) <= PORTION and short_json.is_valid(text):
        return with_pauses([(token, bool(colon)) for token, colon in _VALID_TOKEN.findall(text)])
    return _checked_tokens(text)


def _checked_tokens(text: str) -> Iterator[tuple[str, bool]]:
    due = _VALUE
    """What has to come next, in the words of PostgreSQL's messages."""
    around: list[str] = []
    """For each open array and object, what comes after one of its values."""
    start = 0
    while found := _TOKEN.match(text, start) or _long_string(text, start):
        pause_if_due()
        start, token = found.end(), found[1]
        first = token[0]
        if first not in "]},:" and due in (_VALUE, _FIRST_ELEMENT):
            if first in "[{":
                around.append(_NEXT_ELEMENT if first == "[" else _NEXT_MEMBER)
                due = _FIRST_ELEMENT if first == "[" else _FIRST_KEY
                if len(around) > MAX_JSON_DEPTH:
                    raise StatementTooComplexError("stack depth limit exceeded")
            else:
                due = around[-1] if around else _END
            yield token, False
        elif first == '"' and due in (_KEY, _FIRST_KEY):
            due = _COLON
            yield token, True
        elif first == ":" and due is _COLON:
            due = _VALUE
        elif first == "," and due in (_NEXT_ELEMENT, _NEXT_MEMBER):
            due = _VALUE if due is _NEXT_ELEMENT else _KEY
        elif first in "]}" and due in ((_FIRST_ELEMENT, _NEXT_ELEMENT) if first == "]" else (_FIRST_KEY, _NEXT_MEMBER)):
            around.pop()
            due = around[-1] if around else _END
            yield token, False
        else:
            raise _invalid(f'Expected {due}, but found "{token[:_SHOWN]}".')
    start = _after_spaces(text, start)
    if start < len(text):
        raise _invalid(_why_no_token(text, start))
    if due is not _END:
        raise _invalid("The input string ended unexpectedly.")


def _long_string(text: str, start: int) -> re.Match[str] | None:
    first = _after_spaces(text, start)
    end = _end_of_string(text, first) if text.startswith('"', first) else 0
    return _REST.match(text, start, end) if end else None


def _end_of_string(text: str, start: int) -> int:
    """The offset after the string that begins at `start`; 0 if it is not valid."""
    end = start + 1
    while (found := _CHARACTERS_AT_ONCE.match(text, end)) and found.end() > end:
        pause_if_due()
        end = found.end()
    return end + 1 if text.startswith('"', end) else 0


def check(text: str) -> None:
    """Check that the text is valid JSON. Raises the errors of `tokens`."""
    if not short_json.is_valid(text):
        for _ in _checked_tokens(text):
            pass


def _invalid(detail: str) -> InvalidTextRepresentationError:
    return InvalidTextRepresentationError("invalid input syntax for type json", detail=detail)


def _why_no_token(text: str, start: int) -> str:
    string = _INVALID_STRING.match(text, start)
    if string is None or not string[1]:
        token = _INVALID_TOKEN.match(text, start) if string is None else string
        return f'Token "{token[0][:_SHOWN] if token else ""}" is invalid.'
    if string[1] == "\\u":
        return '"\\u" must be followed by four hexadecimal digits.'
    if string[1].startswith("\\"):
        return f'Escape sequence "{string[1]}" is invalid.'
    return f"Character with value 0x{ord(string[1]):02x} must be escaped."


def fold[Folded](
    text: str,
    scalar: Callable[[str], Folded],
    array: Callable[[list[Folded]], Folded],
    object_: Callable[[list[tuple[str, Folded]]], Folded],
) -> Folded:
    """Reduce a document to one value, from the inside out, without recursion.

    Args:
        scalar: gets the token of a string, number or word.
        array: gets the results for the elements.
        object_: gets the keys as they are written, and the results for their values.

    Raises the errors of `tokens`.
    """
    waiting: list[tuple[list[tuple[str, Folded]], str]] = []
    found: list[tuple[str, Folded]] = []
    """The members of the innermost open array or object; those of an array have empty keys."""
    key = ""
    for token, is_key in tokens(text):
        if is_key:
            key = token
            continue
        if token in "[{":
            waiting.append((found, key))
            found, key = [], ""
            continue
        if token == "]":
            folded = array([value for _, value in with_pauses(found)])
        elif token == "}":
            folded = object_(found)
        else:
            folded = scalar(token)
        if token in "]}":
            empty(found)
            found, key = waiting.pop()
        found.append((key, folded))
        key = ""
    return found[0][1]


# --- strings and numbers ---------------------------------------------------------------------------------------------


def quoted(text: str) -> str:
    """The text as a JSON string."""
    return f'"{change(text, _escaped, "")}"' if len(text) > PORTION else encode_basestring(text)


def _escaped(text: str) -> str:
    return encode_basestring(text)[1:-1]


def unquoted(string: str) -> str:
    """The text of a JSON string.

    Raises `UntranslatableCharacterError` for `\\u0000`, and `InvalidTextRepresentationError` for half a surrogate pair.
    """
    if "\\" not in string:
        return string[1:-1]
    text: str = json.loads(string)
    if "\\u" in string:
        if "\0" in text:
            raise UntranslatableCharacterError(
                "unsupported Unicode escape sequence", detail="\\u0000 cannot be converted to text."
            )
        half = _SURROGATES.search(text)
        if half is not None:
            raise _invalid(
                "Unicode high surrogate must not follow a high surrogate."
                if half[1]
                else "Unicode low surrogate must follow a high surrogate."
            )
    return text


def canonical_scalar(token: str) -> str:
    """A string, number or word in the form of JSONB."""
    if token[0] == '"':
        return quoted(unquoted(token)) if "\\" in token else token
    if token[0] in "tfn" or _PLAIN_NUMBER.fullmatch(token):
        return token
    number = parse_numeric(token)
    return token if number is None else format_numeric(number)


# --- whole documents -------------------------------------------------------------------------------------------------


def canonical(text: str) -> str:
    """The text in the form of JSONB.

    Raises the errors of `tokens` and `unquoted`, `NumericOutOfRangeError`, and `ProgramLimitExceededError`.
    """
    if (value := short_json.value_of(text)) is not None:
        with suppress(RecursionError, _LongNumberError):
            return short_json.text_of(_in_order([value])[0])
    return fold(text, canonical_scalar, written_array, lambda found: written_object(map(_with_plain_key, found)))


class _LongNumberError(Exception):
    """A short document can have a long canonical form: `[1e100000, …]`."""


def _in_order(value: Any) -> Any:
    """A list, a dict or a `Raw` number from `short_json.value_of`, in canonical form."""
    pause_if_due()
    if type(value) is list:
        return [_in_order(part) if type(part) in _TO_ORDER else part for part in value]
    if type(value) is dict:
        return {key: _in_order(part) if type(part := value[key]) in _TO_ORDER else part for key in sorted_keys(value)}
    if len(number := canonical_scalar(str(value, "ascii"))) > _LONG_NUMBER:
        raise _LongNumberError
    return Raw(number)


def _with_plain_key(member: tuple[str, str]) -> tuple[str, str]:
    return unquoted(member[0]), member[1]


def written_array(parts: Iterable[str]) -> str:
    """The array with these elements."""
    return f"[{joined(parts, ', ')}]"


def written_object(found: Iterable[tuple[str, str]]) -> str:
    """The object with these members in JSONB order. For duplicate keys, the last member wins."""
    last = dict(with_pauses(found))
    return f"{{{joined((f'{quoted(key)}: {last[key]}' for key in with_pauses(sorted_keys(last))), ', ')}}}"


def sorted_keys(keys: Collection[str]) -> list[str]:
    """The keys of an object in JSONB order."""
    if len(keys) <= _FEW_KEYS and all(map(str.isascii, keys)):
        return sorted(sorted(keys), key=len)
    return sorted(with_pauses(keys), key=key_order)


def key_order(key: str) -> tuple[int, bytes]:
    """The sort key for an object's keys."""
    encoded = key.encode()
    return len(encoded), encoded


# --- the parts of a document -----------------------------------------------------------------------------------------

_MEMBER: Final = re.compile(rf"{_SPACE}[{{,]{_SPACE}({_STRING}){_SPACE}:{_SPACE}")
_ELEMENT: Final = re.compile(rf"{_SPACE}[\[,]{_SPACE}(?!\])")
_SCALAR: Final = re.compile(r"[^,\]}\s]++")
_STRING_OR_BRACKET: Final = re.compile(rf"[\[\]{{}}]|{_STRING}")
_KEY_OR_PART: Final = re.compile(rf"{_STRING}(?>({_SPACE}:)?)|[\[\]{{}}]|[^\s,:\[\]{{}}\"]++")
_skip: Final = json.JSONDecoder(parse_int=float).raw_decode


_KINDS: Final = {"{": "object", "[": "array", '"': "string", "t": "boolean", "f": "boolean", "n": "null"}


def kind_of(text: str) -> str:
    """Whether a document is an object, an array, a string, a number, a boolean or null."""
    return _KINDS.get(text[0]) or _KINDS.get(text[_after_spaces(text, 0)], "number")


def members(text: str) -> Iterator[tuple[str, str]]:
    """The keys of an object and the texts of their values, in their order. Nothing for other documents."""
    end = 0
    while found := _MEMBER.match(text, end):
        pause_if_due()
        end = _end_of_value(text, found.end())
        yield unquoted(found[1]), text[found.end() : end]


def by_key(text: str) -> dict[str, str]:
    """The `members`. If a key occurs several times, the last one counts."""
    found = short_json.members(text)
    return dict(members(text)) if found is None else {key: str(value, "utf-8") for key, value in found.items()}


def elements(text: str) -> Iterator[str]:
    """The texts of an array's elements. Nothing for other documents."""
    found = short_json.elements(text)
    return _each_element(text) if found is None else map(str, with_pauses(found), repeat("utf-8"))


def _each_element(text: str) -> Iterator[str]:
    end = 0
    while found := _ELEMENT.match(text, end):
        pause_if_due()
        end = _end_of_value(text, found.end())
        yield text[found.end() : end]


def nested_parts(text: str) -> Iterator[tuple[int, str]]:
    """The document and all its nested parts in pre-order, each with its depth.

    The ends of all parts are found in one pass, so that deep documents take no longer than others.
    """
    ends = array("q")
    around: list[int] = []
    for token in with_pauses(_STRING_OR_BRACKET.finditer(text)):
        if token[0] in "[{":
            around.append(len(ends))
            ends.append(0)
        elif token[0] in "]}":
            ends[around.pop()] = token.end()
    level = number = 0
    for token in _KEY_OR_PART.finditer(text):
        pause_if_due()
        found = token[0]
        if found in "]}":
            level -= 1
        elif found in "[{":
            yield level, text[token.start() : ends[number]]
            level, number = level + 1, number + 1
        elif not token[1]:
            yield level, found


def _after_spaces(text: str, start: int) -> int:
    spaces = _SPACES.match(text, start)
    return start if spaces is None else spaces.end()


def _end_of_value(text: str, start: int) -> int:
    """The offset after the value that begins at `start`.

    Python's own parser is much faster for short texts, but does not pause in long ones.
    """
    if text[start] == '"':
        return _end_of_string(text, start)
    if text[start] not in "[{":
        found = _SCALAR.match(text, start)
        return start if found is None else found.end()
    if len(text) <= PORTION:
        try:
            return _skip(text, start)[1]
        except RecursionError:
            pass
    depth = 0
    for token in with_pauses(_STRING_OR_BRACKET.finditer(text, start)):
        depth += {"[": 1, "{": 1, "]": -1, "}": -1}.get(token[0], 0)
        if depth == 0:
            return token.end()
    return len(text)
