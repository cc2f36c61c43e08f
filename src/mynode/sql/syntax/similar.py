"""Lets statements that differ only in their literals share one plan.

Many clients write the values into the text. Django, for example, sends a new text for each user:

    SELECT name FROM users WHERE id = 7 AND kind = 'x' AND seen < '2026-01-01'::date LIMIT 1
    SELECT name FROM users WHERE id = 8 AND kind = 'x' AND seen < '2026-01-02'::date LIMIT 1

From the second such text on, both become one general statement with parameters, which is parsed and planned only once:

    SELECT name FROM users WHERE id = $1 AND kind = 'x' AND seen < $2::date LIMIT 1        with (8, '2026-01-02')

A literal becomes a parameter once two texts have differed in it. Until then the plan can use its value, for example to
choose a partial index. Literals that are more than a value always stay, such as the 1 of LIMIT or of ORDER BY. Lists
of about the same length are similar, too (`syntax.padding`). So are writes that differ in NULL, TRUE and
FALSE (`syntax.slots`).

To recognize a similar text, this module does not parse it. A regular expression splits it at the literals, and what is
left between them, the *shape*, is looked up.
"""

from __future__ import annotations

import re
from bisect import bisect_left, bisect_right
from collections.abc import Collection, Mapping, Sequence
from functools import lru_cache
from itertools import accumulate
from operator import ne
from typing import Final, NamedTuple, TypeVar

from mynode.base.limits import LONG_TEXT_CHARS, SHORT_LIST_ITEMS, SIMILAR_CHARS, SIMILAR_LITERALS
from mynode.base.pausing import pause_if_due
from mynode.sql.syntax import ast, padding
from mynode.sql.syntax.ast.walking import walk
from mynode.sql.syntax.parser import parse
from mynode.sql.syntax.replaceable import TYPES_OF_TIMES, long_lists, replaceable_literals
from mynode.sql.syntax.slots import WORDS, cut_slots, may_have_slots

T = TypeVar("T")

_UNCLEAR: Final = re.compile(r"""--|/\*|\$(?!\d)|['"]""")
"""Between the pieces: comments and dollar quotes, in which a quote does not begin a string, and unpaired quotes."""
_COMMENT: Final = re.compile(r"""("[^"]*+"|'[^']*+')|/\*[^*\0]*+(?<!/)\*/|(?<!\S)--[^\n\r\0]*+""")
"""A simple comment, or quoted text. Tracing libraries give each statement another, so it is not part of the shape."""
_CONTINUED: Final = re.compile(r"'[^\S\r\n]*+[\r\n]\s*+'")
"""Joins two strings, but not if a comment stands between them."""
_REST_OF_PIECE: Final = (
    r"""(?<=")[^"]*+"(?>(?:[.,] ?"[^"]*+")*)|(?<=')(?:[^']++|'')*+'|"""
    r"""(?:(?<=[0-9])(?<![\w.$].)|(?<=[ (,=<>\[]-)[0-9](?![0-9.e+-]{0,70}+\s*+::))"""
    r"""[0-9]{0,30}+(?:\.[0-9]{1,30}+)?(?:e[-+][0-9]{1,3}+)?(?![\w.])"""
)
_PIECE: Final = re.compile(rf"""(["'0-9-](?:{_REST_OF_PIECE}))""")
"""Quoted names, a string, or a number, with its sign unless a cast binds more tightly. With a set of first
characters, `re` searches faster."""
_PIECE_OR_WORD: Final = re.compile(
    rf"""(["'0-9nNtTfF-](?:{_REST_OF_PIECE}|"""
    r"(?:(?<=[(,=].)|(?<=[(,=] .)|(?<= (?ai:then) .))(?ai:(?<=n)ull|(?<=t)rue|(?<=f)alse)(?=[,):\s])))"
)
"""It finds a word only if `may_have_slots`, so texts with the same key are split in the same way."""
_ESCAPES_FOLLOW: Final = re.compile(r"(?<![\w$])[Ee]\Z")
_TYPE_BEFORE: Final = re.compile(rf"(?<![\w$.])({'|'.join(TYPES_OF_TIMES)})\s\Z", re.IGNORECASE)
_INSERT: Final = re.compile(r"\s*+insert\b", re.IGNORECASE)
_MANY_LITERALS: Final = 200
_STRING, _INTEGER, _BIGINT, _NUMERIC, _SLOT = "\0'", "\0i", "\0b", "\0n", "\0s"
_TYPES: Final = {_INTEGER: "integer", _BIGINT: "bigint", _NUMERIC: "numeric"}


class Shape(NamedTuple):
    """A text that was split at its literals.

    Attributes:
        key: the same for all texts that differ only in the values of their literals.
        pieces: an equivalent text. Every second piece, from the second one on, is a literal or quoted names.
        had_comments: whether the text had comments.
        slots: the ordinals of the pieces that are slots.
        sources: if lists of parameters are padded, the index of the client's value for each parameter.
        copies: for each padded list of literals, the ordinals of the pieces that only make it longer.
    """

    key: str
    pieces: list[str]
    had_comments: bool
    slots: Sequence[int]
    sources: Sequence[int]
    copies: Collection[range]


class General(NamedTuple):
    """The general statement for a text, and the values that replace the text's literals.

    Attributes:
        given: how many parameters the client must give. They come before the new ones.
        types: the declared types of the new parameters; None for strings, whose type depends on the context.
        sources: see `Shape`.
    """

    text: str
    given: int
    values: tuple[int | str | None, ...]
    types: tuple[str | None, ...]
    sources: Sequence[int]

    def all_values(self, own: tuple[T, ...]) -> tuple[T | int | str | None, ...]:
        """The values of all parameters, given those of the client's own."""
        return (*(map(own.__getitem__, self.sources) if self.sources else own), *self.values)

    def all_types(self, declared: Sequence[str | None]) -> tuple[str | None, ...]:
        """Likewise for their declared types."""
        if not self.given:
            return self.types
        own = [*declared[: self.given], *[None] * (self.given - len(declared))]
        return (*(map(own.__getitem__, self.sources) if self.sources else own), *self.types)

    def of_client(self, every: tuple[T, ...]) -> tuple[T, ...]:
        """Takes something for each parameter, and returns that for the client's own."""
        return tuple(dict(zip(self.sources, every, strict=False)).values()) if self.sources else every[: self.given]


class Opening(NamedTuple):
    """Which pieces of a shape become parameters.

    Attributes:
        first: the number of the first parameter.
        fixed: the pieces that could become parameters, but were the same in all texts so far, by their ordinals.
        nested: the ordinals of the literals that are not just compared or written, such as the arguments of functions.
        omitted: the `Shape.copies` that all texts have had so far, with those of them that could become parameters.
            The general statement leaves them out. So a list of fixed length still matches an index, and is no slower.
        columns: the ordinals of the literals that have the same place in the items of a long list. They become
            parameters together, because some are equal by chance, and each later difference would cost another plan.
        ordinals, types: those of the parameters; see `General`. A text with slots has its own types.
        text: that of the general statement, if it is the same for all texts that have the `fixed` pieces.
    """

    first: int
    fixed: Mapping[int, str]
    nested: frozenset[int]
    omitted: Mapping[range, frozenset[int]]
    columns: Sequence[Sequence[int]]
    ordinals: tuple[int, ...] = ()
    types: tuple[str | None, ...] = ()
    text: str | None = None


def shape_of(text: str, *, with_slots: bool = True) -> Shape | None:
    """Split a text at its literals; None if no other text can be similar, or if that would take a parser."""
    if len(text) <= LONG_TEXT_CHARS:
        return _shape(text, with_slots)
    return _long_shape(text, with_slots) if len(text) <= SIMILAR_CHARS else None


@lru_cache(2)
def _long_shape(text: str, with_slots: bool) -> Shape | None:
    """A batch of rows gets none. Its size varies, and the parser and the planner have their own shortcuts for it."""
    most = _MANY_LITERALS if _INSERT.match(text) else SIMILAR_LITERALS
    around = _PIECE.split(text, most + 1)[::2]
    if len(around) + "".join(around).count("$") > most + 1:
        return None
    pause_if_due()
    return _shape.__wrapped__(text, with_slots)


@lru_cache(128)  # The statistics ask when a statement arrives, and the engine when its batch runs.
def _shape(text: str, with_slots: bool) -> Shape | None:
    may_have_comments = "--" in text or "/*" in text  # These tests are much faster than the patterns.
    may_be_unclear = may_have_comments or "\\" in text or "$" in text or "\0" in text
    bare = _without_comments(text) if may_have_comments else text
    lowered, had_comments = bare.lower(), len(bare) < len(text)
    has_words = may_have_slots(lowered)
    pieces = (_PIECE_OR_WORD if has_words else _PIECE).split(bare)
    if may_be_unclear:
        pieces = _clear_pieces(pieces, bare)
    has_many = len(pieces) > 2 * SHORT_LIST_ITEMS + 1
    if has_many and (may_be_unclear or "  -" in text or "( -" in text):
        _drop_extra_spaces(pieces)
    has_many = has_many or (may_be_unclear and bare.count("$") > SHORT_LIST_ITEMS)
    sources, copies = padding.pad(pieces) if has_many and pieces and _may_have_list(lowered) else ((), ())
    if not pieces or (len(pieces) == 1 and not had_comments and not sources):
        return None
    slots = cut_slots(pieces) if has_words and with_slots else ()
    marked = pieces.copy()
    for number in slots:
        marked[number] = _SLOT
    for number in range(1, len(pieces), 2):
        piece = marked[number]
        if piece[0] == "'":
            marked[number] = piece if _is_prefix(pieces[number - 1][-1:]) else _STRING
        elif piece[-1].isdecimal():
            marked[number] = _INTEGER if len(piece) < 10 and piece.isdecimal() else _mark_of_number(piece)
    return Shape("".join(marked), pieces, had_comments, slots, sources, copies)


def _may_have_list(lowered: str) -> bool:
    if "in (" in lowered or "in(" in lowered:
        return True
    return "(array[" in lowered or lowered.count(" or ") + lowered.count(" when ") >= SHORT_LIST_ITEMS


def _drop_extra_spaces(pieces: list[str]) -> None:
    """psycopg writes a space before a negative number, and before a string with escapes."""
    pieces[:-1:2] = [each[:-1] if each.endswith((",  ", "=  ", "( ", "THEN  ")) else each for each in pieces[:-1:2]]


def _is_prefix(character: str) -> bool:
    """Whether a string after this character may not be a plain one, like X'00'."""
    return character.isidentifier() or character == "&"


def _without_comments(text: str) -> str:
    """This can misread escapes, dollar quotes and nested comments. `_clear_pieces` then finds what is left of them."""
    bare = "".join([" " if part is None else part for part in _COMMENT.split(text)])
    return text if _CONTINUED.search(bare) else bare


def _clear_pieces(pieces: list[str], text: str) -> list[str]:
    """The pieces, with `'a\\b'` for `E'a\\\\b'`; none if anything else is unclear."""
    if "\0" in text or _UNCLEAR.search(" ".join(pieces[::2])):
        return []
    for number in range(1, len(pieces), 2) if "\\" in text else ():
        before, piece = pieces[number - 1 : number + 1]
        if number > 1 and before.isspace():  # It may continue a string with escapes.
            return []
        if piece[0] == "'" and _ESCAPES_FOLLOW.search(before[-2:]):
            if "\\" in piece.replace("\\\\", "") or not before[:-1].strip() or _is_prefix(before[-2]):
                return []
            pieces[number - 1 : number + 1] = before[:-1], piece.replace("\\\\", "\\")
    return pieces


def _mark_of_number(piece: str) -> str:
    if "." in piece or "e" in piece or not -(2**63) <= int(piece) < 2**63:
        return _NUMERIC
    return _INTEGER if -(2**31) <= int(piece) < 2**31 else _BIGINT


def opening_of(shape: Shape) -> Opening | None:
    """Find the literals that could become parameters, in a valid text. None for other kinds of statements."""
    pieces = shape.pieces.copy()
    for ordinal in shape.slots:
        pieces[ordinal] = "0"  # This is valid wherever another literal is.
    tree = parse("".join(pieces))
    if not isinstance(tree, ast.Query | ast.Insert | ast.Update | ast.Delete | ast.Merge | ast.WithChanges | ast.Call):
        return None
    whole, nested = replaceable_literals(nodes := list(walk(tree)))
    starts = list(accumulate(map(len, pieces), initial=1))
    fixed = {
        ordinal: shape.pieces[ordinal]
        for ordinal in range(1, len(pieces), 2)
        if (starts[ordinal] in whole or starts[ordinal] in nested)
        and not (pieces[ordinal][0] == '"' or _is_prefix(pieces[ordinal - 1][-1:]))
    }
    first = 1 + max((node.number for node in nodes if isinstance(node, ast.Parameter)), default=0)
    inner = frozenset(each for each in fixed if starts[each] in nested)
    ordinals, columns = list(fixed), list[Sequence[int]]()
    positions = [starts[each] for each in ordinals]
    for low, high, length in long_lists(nodes):
        listed = ordinals[bisect_left(positions, low) : bisect_right(positions, high)]
        width, rest = divmod(len(listed), length)
        columns += [listed[at::width] for at in range(0 if rest else width)]
    omitted = {copies: frozenset(each for each in copies if fixed.pop(each, None)) for copies in shape.copies}
    return Opening(first, fixed, inner, omitted, columns)


def widened(opening: Opening, shape: Shape) -> Opening:
    """The opening with further parameters for the literals in which this text differs."""
    varied = {ordinal for ordinal, piece in opening.fixed.items() if piece != shape.pieces[ordinal]}
    varied.update(*[column for column in opening.columns if not varied.isdisjoint(column)] if varied else ())
    fixed = {ordinal: piece for ordinal, piece in opening.fixed.items() if ordinal not in varied}
    omitted = {copies: ordinals for copies, ordinals in opening.omitted.items() if copies in shape.copies}
    if len(fixed) == len(opening.fixed) and len(omitted) == len(opening.omitted):
        return opening
    added = [each for copies, some in opening.omitted.items() if copies not in omitted for each in some]
    ordinals = sorted([*opening.ordinals, *opening.fixed.keys() - fixed.keys(), *added])
    return _opened(opening._replace(fixed=fixed, omitted=omitted), ordinals, shape)


def narrowed(opening: Opening, shape: Shape) -> Opening | None:
    """What to try if the general statement has no plan: leave the nested literals alone."""
    if shape.slots or opening.nested.isdisjoint(opening.ordinals):
        return None
    fixed = {ordinal: piece for ordinal, piece in opening.fixed.items() if ordinal not in opening.nested}
    ordinals = [ordinal for ordinal in opening.ordinals if ordinal not in opening.nested]
    omitted = {copies: some - opening.nested for copies, some in opening.omitted.items()}
    return _opened(Opening(opening.first, fixed, frozenset(), omitted, opening.columns), ordinals, shape)


def _opened(opening: Opening, ordinals: Sequence[int], shape: Shape) -> Opening:
    types = tuple([_typed(shape.pieces[ordinal])[1] for ordinal in ordinals])
    has_all = shape.key.count("\0") == len(ordinals) + len(opening.fixed) + sum(map(len, opening.omitted.values()))
    text = _with_parameters(shape, ordinals, opening) if has_all else None
    return opening._replace(ordinals=tuple(ordinals), types=types, text=text)


def _typed(literal: str) -> tuple[int | str | None, str | None]:
    """Its value and its declared type."""
    if literal[0] == "'":
        text, _, cast = literal[1:].rpartition("'")
        return text.replace("''", "'"), cast[2:] or None
    if len(literal) < 10 and literal.isdecimal():
        return int(literal), "integer"
    if literal[0].isalpha():
        return WORDS[literal.lower()]
    mark = _mark_of_number(literal)
    return literal if mark is _NUMERIC else int(literal), _TYPES[mark]


def _with_parameters(shape: Shape, ordinals: Sequence[int], opening: Opening) -> str:
    pieces = shape.pieces.copy()
    for number, ordinal in enumerate(ordinals, opening.first):
        before, pieces[ordinal] = pieces[ordinal - 1], f"${number}"
        if before[-2:-1].isalpha() and (type_ := _TYPE_BEFORE.search(before[-16:])):  # `DATE $1` is a syntax error.
            pieces[ordinal - 1 : ordinal + 1] = before[: -len(type_[0])], f"CAST(${number} AS {type_[1]})"
    for copies in opening.omitted:
        pieces[copies.start : copies.stop] = [""] * len(copies)
    return "".join(pieces)


def general_of(shape: Shape, opening: Opening) -> General | None:
    """The general statement for a text of this shape; None if that is the text itself, or `widened` must come first."""
    (first, fixed, _, omitted, _, ordinals, types, text), piece_at = opening, shape.pieces.__getitem__
    if not (ordinals or shape.had_comments or shape.sources):
        return None
    if fixed and any(map(ne, map(piece_at, fixed), fixed.values())):
        return None
    if omitted and not all(map(shape.copies.__contains__, omitted)):
        return None
    values: Sequence[int | str | None]
    if shape.slots and ordinals:
        values, types = zip(*map(_typed, map(piece_at, ordinals)), strict=True)
    else:
        values = [
            piece[1:-1].replace("''", "'") if type_ is None else piece if type_ == "numeric" else int(piece)
            for piece, type_ in zip(map(piece_at, ordinals), types, strict=True)
        ]
    given = shape.sources[-1] + 1 if shape.sources else first - 1
    return General(text or _with_parameters(shape, ordinals, opening), given, tuple(values), types, shape.sources)
