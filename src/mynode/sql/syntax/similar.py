"""Lets statements that differ only in their literals share one plan.

Many clients write the values into the text. Django, for example, sends a new text for each user:

    SELECT name FROM users WHERE id = 7 AND kind = 'x' LIMIT 1
    SELECT name FROM users WHERE id = 8 AND kind = 'y' LIMIT 1

From the second such text on, both become one general statement with parameters, which is parsed and planned only once:

    SELECT name FROM users WHERE id = $1 AND kind = $2 LIMIT 1        with (8, 'y')

Only literals that are compared, inserted or assigned become parameters. All others, such as the 1 of LIMIT or of ORDER
BY, can affect the plan or the types of the result.

To recognize a similar text, this module does not parse it. A regular expression splits it at the literals, and what is
left between them, the *shape*, is looked up.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from functools import lru_cache
from typing import Final, NamedTuple, TypeVar

from mynode.base.sql_errors import SqlError
from mynode.sql.syntax import ast
from mynode.sql.syntax.ast.walking import walk
from mynode.sql.syntax.tokens import BYTES, DECIMAL, INTEGER, PARAMETER, STRING, tokenize

T = TypeVar("T")

MAX_CHARS: Final = 20_000
"""Longer texts are not worth the search."""
_MAX_PARAMETERS: Final = 200
_UNCLEAR: Final = re.compile(r"--|/\*|\\|\$(?!\d)|\0")
"""Comments, escapes and dollar quotes: with them, a quote does not always begin or end a string."""
_LAST_COMMENT: Final = re.compile(r"/\*[^*\0]*+(?<!/)\*/[\s;]*+")
"""Tracing libraries end each statement with a different comment. It does not belong to the shape."""
_PIECE: Final = re.compile(
    r"""(["'0-9](?:(?<=")[^"]*+"|(?<=')(?:[^']++|'')*+'|(?<=[0-9])(?<![\w.$].)[0-9]{0,8}+(?![\w.])))"""
)
"""A quoted name, a string, or an integer that fits INTEGER. With a set of first characters, `re` searches faster."""
_LITERALS: Final = frozenset((STRING, INTEGER, DECIMAL, BYTES))
_FIRST_WORD: Final = re.compile(r"\A\s*+([A-Za-z]{1,20})")
_STRING, _INTEGER = "\0'", "\0" + "0"
_COMPARISONS: Final = frozenset(
    [
        ast.BinaryOperator.EQUAL,
        ast.BinaryOperator.NOT_EQUAL,
        ast.BinaryOperator.LESS,
        ast.BinaryOperator.LESS_OR_EQUAL,
        ast.BinaryOperator.GREATER,
        ast.BinaryOperator.GREATER_OR_EQUAL,
    ]
)


class Shape(NamedTuple):
    """A text that was split at its literals.

    Attributes:
        key: the same for all texts that differ only in the values of their literals.
        pieces: the text. Every second piece, from the second one on, is a literal or a quoted name.
    """

    key: str
    pieces: list[str]


class General(NamedTuple):
    """The general statement for a text, and the values that replace the text's literals.

    Attributes:
        shape: the key of the text's shape.
        first: the number of its first new parameter. Earlier parameters are the client's own.
        types: the declared types of the new parameters; None for strings, whose type depends on the context.
    """

    text: str
    shape: str
    first: int
    values: tuple[int | str, ...]
    types: tuple[str | None, ...]

    def completed(
        self, parameters: tuple[T, ...], declared: tuple[str | None, ...]
    ) -> tuple[tuple[T | int | str, ...], tuple[str | None, ...]]:
        """The values and the declared types of all parameters, given those of the client's own."""
        return (*parameters, *self.values), (*declared, *[None] * (len(parameters) - len(declared)), *self.types)


class Opening(NamedTuple):
    """Which pieces of a shape become parameters, the number of the first one, and their types (see `General`).

    Attributes:
        text: that of the general statement, if no literal stays in it. Then it is the same for all texts of the shape.
    """

    ordinals: tuple[int, ...]
    first: int
    types: tuple[str | None, ...]
    text: str | None


@lru_cache(128)  # The statistics ask when a statement arrives, and the engine when its batch runs.
def shape_of(text: str) -> Shape | None:
    """Split a text at its literals; None if it has none, or if that would take a parser."""
    if len(text) > MAX_CHARS:
        return None
    may_be_unclear = "--" in text or "/*" in text or "\\" in text or "$" in text or "\0" in text  # much faster
    if may_be_unclear and (unclear := _UNCLEAR.search(text)) is not None:
        if _LAST_COMMENT.fullmatch(text, unclear.start()) is None:
            return None
        text = text[: unclear.start()]
    pieces = _PIECE.split(text)
    if len(pieces) == 1:
        return None
    for number in range(1, len(pieces), 2):
        prefix = pieces[number - 1][-1:]
        if pieces[number][0] == "'" and (prefix.isidentifier() or prefix == "&"):  # X'00' is not a plain string.
            pieces[number - 1 : number + 1] = pieces[number - 1][:-1], prefix + pieces[number]
    marked = pieces.copy()
    marked[1::2] = [_STRING if piece[0] == "'" else _INTEGER if piece[0].isdigit() else piece for piece in pieces[1::2]]
    return Shape("".join(marked), pieces)


def without_literals(text: str) -> str:
    """The text with parameters instead of literals, without comments, and with single spaces. It has no secrets.

    A text that cannot be tokenized, or is very long, is cut to its first word.
    """
    try:
        tokens = list(tokenize(text)) if len(text) <= MAX_CHARS else []
    except SqlError:
        tokens = []
    if not tokens:
        return "".join(_FIRST_WORD.findall(text))
    number = max((int(token.value or 0) for token in tokens if token.symbol == PARAMETER), default=0)
    pieces: list[str] = []
    end = 1
    for token in tokens:
        if pieces and token.position > end:
            pieces.append(" ")
        end = token.position + len(token.text)
        if token.symbol in _LITERALS or token.text == "?":
            number += 1
            pieces.append(f"${number}")
        else:
            pieces.append(token.text)
            if token.value == "password" and tokens[1].value in ("role", "user", "group"):
                return "".join(pieces) + " …"  # A misquoted password would not be recognized as a literal.
    return "".join(pieces).strip().rstrip(";")


def opening_of(shape: Shape, tree: ast.Statement) -> Opening | None:
    """Find the literals that can become parameters, in the tree of one text of this shape. None if there are none."""
    if not isinstance(tree, ast.Query | ast.Insert | ast.Update | ast.Delete):
        return None
    nodes = list(walk(tree))
    positions = {
        value.position
        for node in nodes
        for value in _values(node)
        if isinstance(value, ast.IntegerLiteral | ast.StringLiteral)
    }
    ordinals, position = [], 1
    for ordinal, piece in enumerate(shape.pieces):
        if ordinal % 2 and position in positions and (piece[0] == "'" or piece[0].isdigit()):
            ordinals.append(ordinal)
        position += len(piece)
    if not 0 < len(ordinals) <= _MAX_PARAMETERS:
        return None
    first = 1 + max((node.number for node in nodes if isinstance(node, ast.Parameter)), default=0)
    types = tuple([None if shape.pieces[ordinal][0] == "'" else "integer" for ordinal in ordinals])
    has_all = shape.key.count("\0") == len(ordinals)
    return Opening(tuple(ordinals), first, types, _with_parameters(shape, ordinals, first) if has_all else None)


def _with_parameters(shape: Shape, ordinals: Sequence[int], first: int) -> str:
    pieces = shape.pieces.copy()
    for number, ordinal in enumerate(ordinals, first):
        pieces[ordinal] = f"${number}"
    return "".join(pieces)


def _values(node: object) -> Iterator[object]:
    """The operands of a comparison, and the values that a statement writes."""
    match node:
        case ast.Binary(operator, left, right) if operator in _COMPARISONS:
            yield from (left, right)
        case ast.Between(low=low, high=high):
            yield from (low, high)
        case ast.InList(items=items):
            yield from items
        case ast.Assignment(value=value):
            yield value
        case ast.Insert(source=ast.Values(rows=rows)):
            for row in rows:
                yield from row


def general_of(shape: Shape, opening: Opening) -> General:
    """The general statement for a text of this shape."""
    ordinals, first, types, text = opening
    literals = map(shape.pieces.__getitem__, ordinals)
    values = [piece[1:-1].replace("''", "'") if piece[0] == "'" else int(piece) for piece in literals]
    return General(text or _with_parameters(shape, ordinals, first), shape.key, first, tuple(values), types)
