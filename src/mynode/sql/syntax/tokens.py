"""Splits SQL text into tokens. For example, `SELECT a+1 -- sum` becomes

    symbol      text      value     position
    SELECT      SELECT    select    1
    identifier  a         a         8
    +           +         +         9
    integer     1         1         10
    end of statement                18

This is the only module that uses sqlparse. sqlparse's `Lexer` matches a text against a list of patterns. Its own list
is made for formatters: it joins signs with numbers (`a-1`) and keywords with each other (`NOT NULL`), treats a
backslash in `'...'` as an escape, and accepts comments of many dialects. So this module gives it PostgreSQL's lexical
rules instead (`_PATTERNS`), and adds what it lacks: positions, values, nested comments (which no pattern can match, so
they are replaced by spaces beforehand), and an error with a position for every text that is not a token.

Tokenizing takes linear time: all repetitions in the patterns are possessive, and it ends at the first error.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Iterable, Iterator
from functools import lru_cache
from itertools import accumulate, chain, pairwise, repeat
from operator import add
from typing import Final, NamedTuple

from sqlparse import tokens as kinds
from sqlparse.lexer import Lexer

from mynode.base.identifiers import cut, read_identifier
from mynode.base.invariant import invariant
from mynode.base.limits import MAX_STATEMENT_TOKENS
from mynode.base.pausing import pause_if_due, with_pauses
from mynode.base.sql_errors import (
    InvalidTextRepresentationError,
    ProgramLimitExceededError,
    SqlError,
    SqlSyntaxError,
)
from mynode.sql.syntax.escapes import unescape, unescape_unicode
from mynode.sql.syntax.keywords import SYMBOLS

IDENTIFIER: Final = "identifier"
INTEGER: Final = "integer"
DECIMAL: Final = "decimal"
STRING: Final = "string"
BYTES: Final = "bytes"
BITS: Final = "bits"
PARAMETER: Final = "parameter"
OTHER_OPERATOR: Final = "operator symbol"
END: Final = "end of statement"


class Token(NamedTuple):
    """One token. It is a NamedTuple because a statement can have a million tokens.

    Attributes:
        symbol: what the parser looks at: a keyword in upper case, an operator or punctuation mark (`!=` becomes `<>`),
            or one of the constants above, which are in lower case. A quoted name is always an IDENTIFIER.
        text: the characters in the statement; empty at END.
        value: for words, the name in lower case; for quoted names and strings, the text without quotes and escapes; for
            numbers, decimal digits without underscores; for BYTES, hexadecimal digits; for parameters, their number
            (empty for `?`); else the same as `symbol`.
        position: the number of the first character in the statement, from 1.
    """

    symbol: str
    text: str
    value: str
    position: int


class UnterminatedError(SqlSyntaxError):
    """A quoted text or comment has no end. More text may complete it, so a shell asks for another line."""


# --- the patterns ---------------------------------------------------------------------------------------------------

_LINE_COMMENT: Final = r"--[^\r\n]*+"
_CONTINUATION: Final = rf"'[ \t\f\v]*+(?:{_LINE_COMMENT})?+[\r\n](?:[ \t\n\r\f\v]++|{_LINE_COMMENT})*+'"
"""Between two parts of a string. Standard SQL joins parts that are on different lines, also across comments."""
_ESCAPE_STRING: Final = rf"[eE]'(?:[^'\\]++|\\(?s:.)|''|{_CONTINUATION})*+"
_PLAIN_STRING: Final = rf"'(?:[^']++|''|{_CONTINUATION})*+"
_UNICODE_TAIL: Final = r"(?:\s++[uU][eE][sS][cC][aA][pP][eE]\s*+'[^']')?"
_QUOTED_NAME: Final = r'"(?:[^"]++|"")*+'
_DOLLAR_STRING: Final = r"(?P<tag>\$(?:[^\W\d]\w*+)?\$)(?>(?-i:[^$]++|(?!(?P=tag))\$)*)"
_WORD: Final = r"[^\W\d][\w$]*+"
_OPERATOR: Final = (
    r"\.\.|::|=>|:=|&&|&<|&>|-\|-|"
    r"<<?<?->>?>?|<<?%|%>>?|%[%#]|#=|!!|@@@|"
    r"@>|<@|<=|>=|<>|!=|<<=?|->>?|>>=?|\|\|/|\|\||\|/|!?~~?\*?|#>>?|#-|@[?@]|[-+*/%^<>=;:.\[\]&|#@]"
)
_OPERATOR_PART: Final = r"(?:[+*/<>=~!@#%^&|]|-(?!-))"
"""Of a user-defined operator. Its last character cannot end a prefix operator, so `a*-b` stays two operators.

`==` is left out, because it is a common mistake that gets a hint.
"""
_COMMON: Final = re.compile(
    r"""(?:[,();\[\]]|[A-Za-z_][A-Za-z0-9_]{0,62}+(?![\w$'&])|"[A-Za-z0-9_]{1,63}+"(?!")|\.(?![.0-9])|::"""
    r"|\$?[0-9]{1,20}+(?![\w.])|'[^']{0,63}+'(?![\t-\r']| [\t-\r ']| ?--)"
    r"|(?:[-+*=]|[<>]=?|<>)(?![-+*/<>=~!@#%^&|]))"
    r"[ \n]{0,32}+"
)
"""A short and valid token, with the spaces after it. The other patterns would read it in the same way, but each step
of the lexer takes microseconds. So one step takes a run of these."""

_RUN_KIND: Final = kinds.Generic
_SPACE_KIND: Final = kinds.Whitespace
_WORD_KIND: Final = kinds.Name
_QUOTED_NAME_KIND: Final = kinds.Name.Quoted
_PARAMETER_KIND: Final = kinds.Name.Placeholder
_INTEGER_KIND: Final = kinds.Number.Integer
_OTHER_NUMBER_KIND: Final = kinds.Number
_PLAIN_STRING_KIND: Final = kinds.String.Single
_ESCAPE_STRING_KIND: Final = kinds.String.Escape
_BYTES_KIND: Final = kinds.String.Hexadecimal
_UNICODE_STRING_KIND: Final = kinds.String.Other
_UNICODE_NAME_KIND: Final = kinds.Name.Other
_DOLLAR_STRING_KIND: Final = kinds.Literal
_OPERATOR_KIND: Final = kinds.Operator
_OTHER_OPERATOR_KIND: Final = kinds.Operator.Other
_COMMENT_KIND: Final = kinds.Comment

_PATTERNS: Final = [
    (rf"(?-i:{_COMMON.pattern}){{1,32}}", _RUN_KIND),
    (r"[ \t\n\r\f\v]++", _SPACE_KIND),
    (rf"(?![bBeExX]'|[uU]&['\"]){_WORD}", _WORD_KIND),
    (r"[0-9]++(?!\w|\.(?!\.))", _INTEGER_KIND),
    (rf'{_QUOTED_NAME}"', _QUOTED_NAME_KIND),
    (rf"{_ESCAPE_STRING}'", _ESCAPE_STRING_KIND),
    (rf"[xXbB]'(?:[^']++|{_CONTINUATION})*+'", _BYTES_KIND),
    (rf"[uU]&{_PLAIN_STRING}'{_UNICODE_TAIL}", _UNICODE_STRING_KIND),
    (rf'[uU]&{_QUOTED_NAME}"{_UNICODE_TAIL}', _UNICODE_NAME_KIND),
    (rf"{_PLAIN_STRING}'", _PLAIN_STRING_KIND),
    (r"0[xXoObB]\w*+|(?:[0-9]\w*+(?:\.(?!\.)\w*+)?|\.[0-9]\w*+)(?:(?<=[eE])[+-]\w++)?", _OTHER_NUMBER_KIND),
    (_LINE_COMMENT, _COMMENT_KIND),
    (
        rf"(?!(?:==|{_OPERATOR})(?!{_OPERATOR_PART})){_OPERATOR_PART}+[*<>=^&|](?!{_OPERATOR_PART})|\^@|##",
        _OTHER_OPERATOR_KIND,
    ),
    (_OPERATOR, _OPERATOR_KIND),
    (r"\?|\$[0-9]\w*+", _PARAMETER_KIND),
    (rf"{_DOLLAR_STRING}(?-i:(?P=tag))", _DOLLAR_STRING_KIND),
]
"""Frequent patterns come first where the order does not change the meaning. If no pattern matches, sqlparse yields one
character of kind Error. The pattern of numbers also matches malformed ones, which `_number` rejects. sqlparse compiles
all patterns to ignore case, but the tag of a dollar-quoted string must not."""

_DOLLAR: Final = "\0"
"""Replaces the dollar sign in the text for the lexer. No statement contains this character."""


def _make_lexer() -> Lexer:
    lexer = Lexer()
    lexer.clear()
    lexer.set_SQL_REGEX([(pattern.replace(r"\$", _DOLLAR).replace("$", _DOLLAR), kind) for pattern, kind in _PATTERNS])
    return lexer


_LEXER: Final = _make_lexer()
_WINDOW: Final = 128 * 1024
_ONE_RUN_CHARS: Final = 2_048
"""Most statements are one run of `_COMMON` tokens. Up to this length, they need no lexer."""


# --- tokens ---------------------------------------------------------------------------------------------------------


def tokenize(text: str, start: int = 0) -> Iterator[Token]:
    """The tokens of `text` without whitespace and comments. The last one is END.

    `start` is the offset of the first token.

    It is lazy: it raises an error only when all tokens before it have been taken.

    Raises:
        UnterminatedError, SqlSyntaxError, FeatureNotSupportedError: with the position.
    """
    return chain.from_iterable(_runs(text, start))


def _runs(text: str, start: int) -> Iterator[Iterable[Token]]:
    """The tokens of each step of the lexer. No Python code runs for the single tokens of a run."""
    _refuse_bad_characters(text)
    position = start + 1
    if not start and len(text) <= _ONE_RUN_CHARS and sum(map(len, whole := _COMMON.findall(text))) == len(text):
        pause_if_due()
        yield _tokens_of(whole, position)
        yield (Token(END, "", "", len(text) + 1),)
        return
    blanked = _blank_block_comments(text)
    seen = _for_lexer(blanked) if len(text) <= _WINDOW else blanked
    for kind, part in _LEXER.get_tokens(seen[start:]) if len(text) <= _WINDOW else _in_windows(blanked, start):
        pause_if_due()
        written = part if seen is blanked else blanked[position - 1 : position - 1 + len(part)]
        if kind is _RUN_KIND:
            yield _tokens_of(_COMMON.findall(written), position)
        elif kind is not _SPACE_KIND and kind is not _COMMENT_KIND:
            yield (_rarer_token(kind, text, written, position),)
        position += len(written)
    invariant(position == len(text) + 1, "sqlparse's lexer yields every character")
    yield (Token(END, "", "", position),)


def _tokens_of(run: list[str], position: int) -> Iterator[Token]:
    positions = accumulate(map(len, run), initial=position)
    return map(tuple.__new__, repeat(Token), map(add, map(_common_token, run), zip(positions)))


def _for_lexer(text: str) -> str:
    """Hides `$` and quoted `/*`, for which sqlparse would search the whole text without a pause."""
    return text.replace("$", _DOLLAR).replace("/*", "\1*")


def _in_windows(text: str, start: int) -> Iterator[tuple[object, str]]:
    """The lexer's tokens of a long text. It steps over every character of a token, for seconds in a long literal.

    So it sees only a window of the text. A token that may be cut off there is matched with the same patterns here.
    """
    count = 0
    while start < len(text):
        if count > MAX_STATEMENT_TOKENS:
            raise ProgramLimitExceededError(
                f"the statement has more than {MAX_STATEMENT_TOKENS:,} words, values and symbols",
                hint="Send the rows in several statements or with COPY, or pass a long list as an array parameter.",
            )
        sure_until = start + _WINDOW // 2
        for kind, part in _LEXER.get_tokens(_for_lexer(text[start : start + _WINDOW])):
            if kind is kinds.Error or start + len(part) > sure_until:
                break
            yield kind, (written := text[start : start + len(part)])
            start += len(part)
            count += _count(kind, written)
        else:
            return
        matches = ((kind, re.compile(pattern, re.IGNORECASE).match(text, start)) for pattern, kind in _PATTERNS)
        kind, end = next(((kind, found.end()) for kind, found in matches if found), (kinds.Error, start + 1))
        pause_if_due()
        yield kind, (written := text[start:end])
        start, count = end, count + _count(kind, written)


def _count(kind: object, written: str) -> int:
    return len(_COMMON.findall(written)) if kind is _RUN_KIND else kind is not _SPACE_KIND


@lru_cache(4_096)
def _common_token(spaced: str) -> tuple[str, str, str]:
    """The fields of a `_COMMON` token, without its position."""
    found, first = spaced.rstrip(), spaced[0]
    if first.isdecimal():
        return INTEGER, found, found
    if first == "$":
        return PARAMETER, found, found[1:]
    if first in "'\"":
        return STRING if first == "'" else IDENTIFIER, found, found[1:-1]
    value = found.lower()
    return SYMBOLS.get(value, IDENTIFIER) if first.isidentifier() else found, found, value


def _rarer_token(kind: object, text: str, found: str, position: int) -> Token:
    if kind is _WORD_KIND:
        value = read_identifier(found)
        return Token(SYMBOLS.get(value, IDENTIFIER), found, value, position)
    if kind is _INTEGER_KIND:
        return Token(INTEGER, found, found, position)
    if kind is _PLAIN_STRING_KIND:
        return Token(STRING, found, _plain_string(found), position)
    if kind is _OPERATOR_KIND:
        symbol = "<>" if found == "!=" else found
        return Token(symbol, found, symbol, position)
    if kind is _PARAMETER_KIND:
        return Token(PARAMETER, found, _parameter_number(found, position), position)
    if kind is _OTHER_OPERATOR_KIND:
        return Token(OTHER_OPERATOR, found, found, position)
    if kind is _OTHER_NUMBER_KIND:
        return _number(found, position)
    if kind is _QUOTED_NAME_KIND:
        return Token(IDENTIFIER, found, _quoted_name(found, position), position)
    if kind is _ESCAPE_STRING_KIND:
        return Token(STRING, found, _escape_string(found, position), position)
    if kind is _UNICODE_STRING_KIND:
        return Token(STRING, found, _unicode_text(found, "'", position), position)
    if kind is _UNICODE_NAME_KIND:
        name = _unicode_text(found, '"', position)
        return Token(IDENTIFIER, found, _checked_name(name, position), position)
    if kind is _BYTES_KIND:
        digits = _plain_string(found[1:])
        if found[0] in "bB" or len(digits) % 2:  # An odd number of digits is not bytes.
            return Token(BITS, found, found[0] + digits, position)
        return Token(BYTES, found, _hexadecimal_digits(digits, position + 2), position)
    if kind is _DOLLAR_STRING_KIND:
        tag_length = found.index("$", 1) + 1
        return Token(STRING, found, found[tag_length:-tag_length], position)
    raise _no_token(text, position)


def _plain_string(found: str) -> str:
    body = found[1:-1]
    if "'" not in body:
        return body
    pause_if_due()
    if "\n" in body or "\r" in body:
        body = _CONTINUATION_FORM.sub(_without_continuation, body)
    return body.replace("''", "'")


def _without_continuation(match: re.Match[str]) -> str:
    pause_if_due()
    return "''" if match[0] == "''" else ""


_CONTINUATION_FORM: Final = re.compile(f"''|{_CONTINUATION}")
_ESCAPED_PART: Final = re.compile(rf"((?:[^'\\]++|\\(?s:.)|'')*+)(?:{_CONTINUATION}|')")


def _escape_string(found: str, position: int) -> str:
    """The value of `E'...'`. No escape spans two parts."""
    if "\n" not in found and "\r" not in found:
        return unescape(found[2:-1], position + 2)
    parts = with_pauses(_ESCAPED_PART.finditer(found, 2))
    return "".join([unescape(part[1], position + part.start()) for part in parts])


def _unicode_text(found: str, quote: str, position: int) -> str:
    """The value of `U&'...'` or `U&"..."`, perhaps with UESCAPE."""
    end = found.rindex(quote) if found.endswith(quote) and quote == '"' else len(found) - 1
    escape = "\\"
    tail = _UNICODE_TAIL_FORM.search(found)
    if tail is not None:
        escape, end = tail[1], tail.start() - 1
    body = _plain_string(found[2 : end + 1]) if quote == "'" else found[3:end].replace('""', '"')
    return unescape_unicode(body, escape, position)


_UNICODE_TAIL_FORM: Final = re.compile(r"\s+UESCAPE\s*'([^'])'\Z", re.IGNORECASE)


def _quoted_name(found: str, position: int) -> str:
    return _checked_name(found[1:-1].replace('""', '"'), position)


def _checked_name(name: str, position: int) -> str:
    if not name:
        raise SqlSyntaxError('zero-length delimited identifier at or near """"', position=position)
    return cut(name)


def _parameter_number(found: str, position: int) -> str:
    number = found[1:]
    if number and not (number.isascii() and number.isdigit()):
        raise SqlSyntaxError(f'trailing junk after parameter at or near "{_clip(found)}"', position=position)
    return number


_DIGITS: Final = "[0-9]++(?>(?:_[0-9]++)*)"
_DECIMAL_INTEGER: Final = re.compile(_DIGITS)
_BASED_INTEGER: Final = re.compile(r"0(?:[xX](?>(?:_?[0-9a-fA-F]++)+)|[oO](?>(?:_?[0-7]++)+)|[bB](?>(?:_?[01]++)+))")
_DECIMAL: Final = re.compile(rf"(?:{_DIGITS}(?:\.(?:{_DIGITS})?)?|\.{_DIGITS})(?:[eE][+-]?{_DIGITS})?")
_MAX_BASED_LENGTH: Final = 64
"""The maximum length of a hexadecimal, octal or binary number: enough for 64 bits, and converted quickly."""


def _number(found: str, position: int) -> Token:
    if _DECIMAL_INTEGER.fullmatch(found):
        return Token(INTEGER, found, found.replace("_", ""), position)
    if _DECIMAL.fullmatch(found):
        return Token(DECIMAL, found, found.replace("_", ""), position)
    if _BASED_INTEGER.fullmatch(found):
        digits = found.replace("_", "")
        if len(digits) > 2 + _MAX_BASED_LENGTH:
            raise SqlSyntaxError(f'the number "{_clip(found)}" is too long', position=position)
        return Token(INTEGER, found, str(int(digits, 0)), position)
    raise SqlSyntaxError(f'trailing junk after numeric literal at or near "{_clip(found)}"', position=position)


def _hexadecimal_digits(digits: str, position: int) -> str:
    wrong = re.search("[^0-9a-fA-F]", digits)
    if wrong:
        raise InvalidTextRepresentationError(
            f'"{wrong.group()}" is not a valid hexadecimal digit', position=position + wrong.start()
        )
    return digits


# --- errors ---------------------------------------------------------------------------------------------------------

_DOLLAR_TAG: Final = re.compile(r"\$(?:[^\W\d]\w*+)?\$")
_SHOWN_CHARACTERS: Final = 40


def _clip(text: str) -> str:
    return text if len(text) <= _SHOWN_CHARACTERS else text[:_SHOWN_CHARACTERS] + "..."


def _refuse_bad_characters(text: str) -> None:
    if "\0" in text:
        raise SqlSyntaxError("a statement cannot contain the character U+0000", position=text.index("\0") + 1)
    for start in () if text.isascii() else range(0, len(text), _WINDOW):
        try:
            text[start : start + _WINDOW].encode()
        except UnicodeEncodeError as error:
            raise SqlSyntaxError("a lone surrogate is not a character", position=start + error.start + 1) from None
        pause_if_due()


_HINTS: Final = {
    "!": 'Use NOT to negate a condition, or <> for "not equal".',
    "@": "Write parameters as ? or $1.",
}


def _no_token(text: str, position: int) -> SqlError:
    """The error for the text at `position`, where no pattern matched."""
    start = position - 1
    character = text[start]
    near = f'at or near "{_clip(text[start:])}"'
    if character in "bBeExXuU'":
        return UnterminatedError(f"unterminated quoted string {near}", position=position)
    if character == '"':
        return UnterminatedError(f"unterminated quoted identifier {near}", position=position)
    if character == "$" and _DOLLAR_TAG.match(text, start):
        return UnterminatedError(f"unterminated dollar-quoted string {near}", position=position)
    if character == "`":
        return SqlSyntaxError('syntax error at or near "`"', position=position, hint='Write names as "name".')
    if character.isascii() and character.isprintable():
        hint = _HINTS.get(character)
        return SqlSyntaxError(f'syntax error at or near "{character}"', position=position, hint=hint)
    name = unicodedata.name(character, "a control character")
    return SqlSyntaxError(
        f"unexpected character U+{ord(character):04X} ({name})",
        position=position,
        hint='Only letters, digits and ASCII symbols are allowed outside quotes. Write other names as "name".',
    )


# --- comments -------------------------------------------------------------------------------------------------------

_QUOTED_OR_COMMENT: Final = re.compile(
    rf"(?P<block>/\*)|{_ESCAPE_STRING}(?:'|\Z)|{_PLAIN_STRING}(?:'|\Z)|{_QUOTED_NAME}(?:\"|\Z)"
    rf"|{_DOLLAR_STRING}(?:(?P=tag)|\Z)|{_LINE_COMMENT}|{_WORD}"
)
"""A block comment, or text in which `/*` begins no comment: quoted text, whether it is closed or not, and line
comments.
Words are matched too, because the `e` of `name'...'` does not begin an escape string."""
_COMMENT_EDGE: Final = re.compile(r"/\*|\*/")


def _blank_block_comments(text: str) -> str:
    """The text with each block comment replaced by as many spaces, so that positions stay the same."""
    if "/*" not in text:
        return text
    pieces: list[str] = []
    copied = searched = 0
    while match := _QUOTED_OR_COMMENT.search(text, searched):
        pause_if_due()
        searched = match.end()
        if match["block"]:
            searched = _end_of_comment(text, match.start())
            pieces += (text[copied : match.start()], " " * (searched - match.start()))
            copied = searched
    pause_if_due()
    pieces.append(text[copied:])
    return "".join(pieces)


def _end_of_comment(text: str, start: int) -> int:
    """Comments can be nested: `/* a /* b */ c */` is one comment."""
    depth = 0
    for edge in _COMMENT_EDGE.finditer(text, start):
        pause_if_due()
        depth += 1 if edge.group() == "/*" else -1
        if depth == 0:
            return edge.end()
    raise UnterminatedError(f'unterminated /* comment at or near "{_clip(text[start:])}"', position=start + 1)


# --- several statements ---------------------------------------------------------------------------------------------


_SCRIPT_PIECE: Final = re.compile(
    rf"(?P<gap>(?:\s{{1,1000}}+|{_LINE_COMMENT}){{1,100}})|(?P<end>;[\s;]{{,1000}}+)|(?P<block>/\*)"
    r"|(?P<escapes>(?<=[eE])(?<![\w$][eE])')|(?<=\w)\$[\w$]{,10000}+|(?P<dollar>\$(?:[^\W\d]\w{,100}+)?\$)"
    r"|(?:[^;'\"$/\-]{1,1000}+|-(?!-)|/(?!\*)|(?<![eE])'[^']*+(?:'|\Z)|\"[^\"]*+(?:\"|\Z)){1,1000}|'[^']*+(?:'|\Z)|\$"
)
"""Matches what matters for splitting a script: semicolons, comments and quoted text. The text between them is matched
in long pieces, but none takes longer than a few milliseconds. Here `'it''s'` is two quoted texts, which makes no
difference.
"""
_ESCAPED: Final = re.compile(rf"(?:[^'\\]++|\\(?s:.)|''|{_CONTINUATION}){{,1000}}(?P<end>'|\\?\Z)?")


def split_statements(text: str) -> list[str]:
    """The statements of a script, without semicolons, surrounding comments and empty statements."""
    return [statement for _, statement in locate_statements(text)]


def locate_statements(text: str) -> list[tuple[int, str]]:
    """Like `split_statements`, but each statement comes with the number of characters before it.

    This only looks for semicolons that are not in quotes or comments, since a script can be long. Errors are found when
    the statement is parsed.
    """
    statements: list[tuple[int, str]] = []
    first, last, at = -1, 0, 0
    while piece := _SCRIPT_PIECE.match(text, at):
        pause_if_due()
        at = piece.end()
        if piece["gap"]:
            continue
        if piece["block"]:
            try:
                at = _end_of_comment(text, at - 2)
                continue
            except UnterminatedError:
                at = len(text)
        if piece["dollar"]:
            end = text.find(piece["dollar"], at)
            at = len(text) if end < 0 else end + len(piece["dollar"])
        while piece["escapes"] and (part := _ESCAPED.match(text, at)):
            pause_if_due()
            at = part.end()
            if part["end"] is not None:
                break
        if not piece["end"]:
            first, last = piece.start() if first < 0 else first, at
        elif first >= 0:
            statements.append((first, text[first:last].rstrip()))
            first = -1
    if first >= 0:
        statements.append((first, text[first:last].rstrip()))
    return _with_atomic_bodies(statements, text) if len(statements) > 1 else statements


_ATOMIC: Final = re.compile(
    r"create\s+(?:or\s+replace\s+)?(?:function|procedure)\s(?s:.)*?\sbegin\s+atomic\b(?!\s*end\Z)", re.IGNORECASE
)
_LONGEST_HEAD: Final = 10_000


def _with_atomic_bodies(statements: list[tuple[int, str]], text: str) -> list[tuple[int, str]]:
    """The semicolons between BEGIN ATOMIC and END belong to the definition of a function."""
    whole: list[tuple[int, str]] = []
    start = None
    for offset, statement in with_pauses(statements):
        if start is None and _ATOMIC.match(statement, 0, _LONGEST_HEAD) and _has_atomic(statement):
            start = offset
        if start is None:
            whole.append((offset, statement))
        elif statement[:4].upper() == "END" or offset == statements[-1][0]:
            whole.append((start, text[start : offset + len(statement)]))
            start = None
    return whole


def _has_atomic(statement: str) -> bool:
    try:
        return any(one.symbol == "BEGIN" and two.value == "atomic" for one, two in pairwise(tokenize(statement)))
    except SqlError:
        return False


def is_complete(text: str) -> bool:
    """Whether a shell can send `text`. An open BEGIN ATOMIC is incomplete: it would take in the next statement."""
    if not ends_with_semicolon(text):
        return False
    return "atomic" not in text.lower() or split_statements(f"{text}\nnext")[-1] == "next"


def ends_with_semicolon(text: str) -> bool:
    """Whether `text` is empty, or ends with a semicolon that is not in quotes or a comment."""
    symbol = ";"
    try:
        for token in tokenize(text):
            if token.symbol is not END:
                symbol = token.symbol
    except UnterminatedError:
        return False
    except SqlError:
        return text.rstrip().endswith(";")
    return symbol == ";"
