"""The text of a statement as statistics, logs and traces show it."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from itertools import compress, pairwise, takewhile
from typing import Final

from mynode.base.limits import LONG_TEXT_CHARS
from mynode.base.sql_errors import SqlError
from mynode.sql.syntax.slots import WORDS, may_have_slots
from mynode.sql.syntax.tokens import BITS, BYTES, DECIMAL, END, INTEGER, PARAMETER, STRING, Token, tokenize

_LITERALS: Final = frozenset((STRING, INTEGER, DECIMAL, BYTES, BITS))
_FIRST_WORD: Final = re.compile(r"\A\s*+([A-Za-z]{1,20})")
_BEFORE_SECRETS: Final = {"password": ("role", "user", "group"), "connection": ("subscription",)}
"""The words after which a password follows, in statements about these objects."""
_MANY_CHARS: Final = 500
_PLAIN_LITERAL: Final = re.compile(
    r"(?<=[(, -])(?:'(?:[^']++|'')*+'|[0-9]++(?:\.[0-9]++)?|(?:(?<=[(,])|(?<=, ))(?ai:null|true|false))(?= ?[,):])"
)
_PLAIN_REST: Final = re.compile(
    r'(?i:insert into )(?:[ \n(),:=*\[\]\0]++|(?:[A-Za-z_]\w*+|"\w++")\.?|\$[0-9]{1,5}+\b|-\0)*+;?', re.ASCII
)
"""Only names, parameters and punctuation, so no part of a literal or a comment."""
_PARAMETER: Final = re.compile(r"\$([0-9]++)")


def without_literals(text: str) -> str:
    """The text with parameters instead of literals, without comments, and with single spaces. It has no secrets.

    The value of a setting can be a bare word, so it counts as one literal up to the end of the text.
    A text that cannot be tokenized, or is very long, is cut to its first word.
    """
    return (_MANY_CHARS < len(text) <= LONG_TEXT_CHARS and _of_plain_insert(text)) or _of_tokens(text)


def _of_tokens(text: str) -> str:
    try:
        tokens = list(tokenize(text)) if len(text) <= LONG_TEXT_CHARS else []
    except SqlError:
        tokens = []
    if not tokens:
        return "".join(_FIRST_WORD.findall(text))
    symbols, _, values, _ = zip(*tokens, strict=True)
    number = max([int(each or 0) for each in compress(values, map(PARAMETER.__eq__, symbols))], default=0)
    pieces: list[str] = []
    end, before_slots = 1, ("(", ",", "=", "THEN", "then") if may_have_slots(text.lower()) else ()
    setting = _start_of_setting(tokens) if "SET" in symbols else None
    start_of_setting = setting and setting.position
    for symbol, written, value, position in tokens:
        is_word = before_slots and pieces and pieces[-1] in before_slots and written.lower() in WORDS
        if position > end and pieces:
            pieces.append(" ")
        if position == start_of_setting:
            return "".join(pieces) + f"${number + 1}"
        end = position + len(written)
        if symbol in _LITERALS or written == "?" or is_word:
            number += 1
            pieces.append(f"${number}")
        else:
            pieces.append(written)
            if value in _BEFORE_SECRETS and _is_about(tokens, _BEFORE_SECRETS[value]):
                return "".join(pieces) + " …"  # A misquoted password would not be recognized as a literal.
    return "".join(pieces).strip().rstrip(";")


def _is_about(tokens: Sequence[Token], kinds: Sequence[str]) -> bool:
    pairs = pairwise(token.value for token in tokens)
    return any(verb in ("create", "alter") and kind in kinds for verb, kind in pairs)


def _start_of_setting(tokens: Sequence[Token]) -> Token | None:
    """The first token of the value in `SET [LOCAL] name {= | TO} value`, also in ALTER ROLE or in a function."""
    for at, token in enumerate(tokens):
        if token.symbol != "SET" or any(each.symbol == "UPDATE" for each in _since_semicolon(tokens[:at])):
            continue
        rest = iter(tokens[at + 1 :])
        name, after, is_custom = next(rest, None), next(rest, None), False
        if name is not None and name.value in ("local", "session") and after is not None and after.symbol != ".":
            name, after = after, next(rest, None)
        while after is not None and after.symbol == ".":
            name, after, is_custom = next(rest, None), next(rest, None), True
        if after is not None and (after.symbol == "TO" or after.text == "="):
            after = next(rest, None)
        elif not is_custom:  # Without the equals sign it is a mistake, but it still has the value.
            continue
        is_default = after is not None and after.symbol == "DEFAULT" and next(rest, after).symbol in (END, ";")
        if after is not None and after.symbol != END and not is_default:
            return after
    return None


def _since_semicolon(tokens: Sequence[Token]) -> Iterator[Token]:
    return takewhile(lambda token: token.symbol != ";", reversed(tokens))


def _of_plain_insert(text: str) -> str:
    """The same for a batch of rows as ORMs write it, several times as fast. Empty for any other text."""
    if text[0] not in "iI" or "\0" in text or not _PLAIN_REST.fullmatch(rest := _PLAIN_LITERAL.sub("\0", text)):
        return ""
    first, *others = " ".join(rest.split()).rstrip(";").split("\0")
    last = max(map(int, _PARAMETER.findall(rest)), default=0)
    return first + "".join([f"${number}{other}" for number, other in enumerate(others, last + 1)])
