"""Lets statements that differ only in their literals share one plan.

Many clients write the values into the text. Django, for example, sends a new text for each user:

    SELECT name FROM users WHERE id = 7 AND kind = 'x' AND seen < '2026-01-01'::date LIMIT 1
    SELECT name FROM users WHERE id = 8 AND kind = 'x' AND seen < '2026-01-02'::date LIMIT 1

Both become one general statement with parameters, which is parsed and planned only once:

    SELECT name FROM users WHERE id = $1 AND kind = $2 AND seen < $3::date LIMIT 1        with (8, 'x', '2026-01-02')

A literal that is compared with a column or written into one will probably differ, so it becomes a parameter in the
first text: that is the *guess*. Any other does so once two texts have differed in it. The engine gives a guess up if
the plan could gain from the values, and then that rule holds for all literals.

Literals that are more than a value always stay, such as the 1 of LIMIT or of ORDER BY. Lists of about the same length
are similar, too (`syntax.padding`). So are writes that differ in NULL, TRUE and FALSE (`syntax.slots`). A similar text
is recognized without a parser, by its shape (`syntax.shapes`).
"""

from __future__ import annotations

import re
from bisect import bisect_left
from collections.abc import Mapping, Sequence
from itertools import accumulate, pairwise
from operator import ne
from typing import Final, NamedTuple

from mynode.sql.syntax import ast
from mynode.sql.syntax.ast.walking import nodes_in
from mynode.sql.syntax.parser import parse
from mynode.sql.syntax.replaceable import TYPES_OF_TIMES, long_lists, replaceable_literals, values_of_columns
from mynode.sql.syntax.shapes import Shape, is_prefix, typed

_TYPE_BEFORE: Final = re.compile(rf"(?<![\w$.])({'|'.join(TYPES_OF_TIMES)})\s\Z", re.IGNORECASE)
_DATA_STATEMENTS: Final = ast.Query, ast.Insert, ast.Update, ast.Delete, ast.Merge, ast.WithChanges, ast.Call
_MOST_GUESSED: Final = 100
"""A text with more literals is a batch or a list, whose next one will probably have another length."""


class General(NamedTuple):
    """The general statement for a text, and the values that replace the text's literals.

    Attributes:
        given: how many parameters the client must give. They come before the new ones.
        types: the declared types of the new parameters; None for strings, whose type depends on the context.
        sources: see `Shape`.
        guessed_from: see `Opening`.
    """

    text: str
    given: int
    values: tuple[int | str | None, ...]
    types: tuple[str | None, ...]
    sources: Sequence[int]
    guessed_from: str | None

    def all_values[T](self, own: tuple[T, ...]) -> tuple[T | int | str | None, ...]:
        """The values of all parameters, given those of the client's own."""
        return (*(map(own.__getitem__, self.sources) if self.sources else own), *self.values)

    def all_types(self, declared: Sequence[str | None]) -> tuple[str | None, ...]:
        """Likewise for their declared types."""
        if not self.given:
            return self.types
        own = [*declared[: self.given], *[None] * (self.given - len(declared))]
        return (*(map(own.__getitem__, self.sources) if self.sources else own), *self.types)

    def of_client[T](self, every: tuple[T, ...]) -> tuple[T, ...]:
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
        columns: the ordinals of the literals that have the same place in the items of a long list. Once two have
            varied, all become parameters: the others may be equal by chance, and each would cost another plan.
        ordinals, types: those of the parameters; see `General`. A text with slots has its own types.
        text: that of the general statement, if it is the same for all texts that have the `fixed` pieces.
        guessed_from: the first text, if some parameters are a guess.
    """

    first: int
    fixed: Mapping[int, str]
    nested: frozenset[int]
    omitted: Mapping[range, frozenset[int]]
    columns: Sequence[Sequence[int]]
    ordinals: tuple[int, ...] = ()
    types: tuple[str | None, ...] = ()
    text: str | None = None
    guessed_from: str | None = None


def opening_of(shape: Shape) -> Opening | None:
    """Find the literals that could become parameters, in a valid text. None for other kinds of statements."""
    pieces = _without_words(shape)
    tree = parse("".join(pieces))
    return _opening(shape, pieces, nodes_in(tree)) if isinstance(tree, _DATA_STATEMENTS) else None


def guessed(shape: Shape, text: str, tree: ast.Statement) -> Opening | None:
    """The opening for the first text of a shape, which has this tree. None if no literal is likely to differ."""
    if not isinstance(tree, _DATA_STATEMENTS) or not 0 < shape.key.count("\0") <= _MOST_GUESSED:
        return None
    pieces = _without_words(shape)
    nodes = nodes_in(tree if (plain := "".join(pieces)) == text else parse(plain))
    if not (likely := values_of_columns(nodes)):
        return None
    opening, starts = _opening(shape, pieces, nodes), list(accumulate(map(len, pieces), initial=1))
    fixed = {ordinal: piece for ordinal, piece in opening.fixed.items() if starts[ordinal] not in likely}
    if not (ordinals := sorted(opening.fixed.keys() - fixed.keys())):
        return None
    return _opened(opening._replace(fixed=fixed, guessed_from=text), ordinals, shape)


def _without_words(shape: Shape) -> list[str]:
    pieces = shape.pieces.copy()
    for ordinal in shape.slots:
        pieces[ordinal] = "0"  # This is valid wherever another literal is.
    return pieces


def _opening(shape: Shape, pieces: list[str], nodes: list[object]) -> Opening:
    whole, nested = replaceable_literals(nodes)
    starts = list(accumulate(map(len, pieces), initial=1))
    fixed = {
        ordinal: shape.pieces[ordinal]
        for ordinal in range(1, len(pieces), 2)
        if (starts[ordinal] in whole or starts[ordinal] in nested)
        and not (pieces[ordinal][0] == '"' or is_prefix(pieces[ordinal - 1][-1:]))
    }
    first = 1 + max((node.number for node in nodes if type(node) is ast.Parameter), default=0)
    inner = frozenset(each for each in fixed if starts[each] in nested)
    ordinals, columns = list(fixed), list[Sequence[int]]()
    for low, high, length in long_lists(nodes):
        start, stop = (bisect_left(ordinals, position, key=starts.__getitem__) for position in (low, high + 1))
        columns += _columns(pieces, ordinals[start:stop], length)
    omitted = {copies: frozenset(each for each in copies if fixed.pop(each, None)) for copies in shape.copies}
    return Opening(first, fixed, inner, omitted, columns)


def _columns(pieces: list[str], ordinals: list[int], length: int) -> list[list[int]]:
    """The ordinals of a list's literals, by their place in an item. Empty unless all items have the same form."""
    width, rest = divmod(len(ordinals), length)
    gaps = [pieces[before + 1 : after] for before, after in pairwise(ordinals)]
    return [ordinals[at::width] for at in range(width)] if not rest and gaps[width:] == gaps[:-width] else []


def widened(opening: Opening, shape: Shape) -> Opening:
    """The opening with further parameters for the literals in which this text differs."""
    varied = {ordinal for ordinal, piece in opening.fixed.items() if piece != shape.pieces[ordinal]}
    if varied:
        varied.update(opening.ordinals)
        varied.update(*[column for column in opening.columns if len(varied.intersection(column)) > 1])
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
    types = tuple([typed(shape.pieces[ordinal])[1] for ordinal in ordinals])
    has_all = shape.key.count("\0") == len(ordinals) + len(opening.fixed) + sum(map(len, opening.omitted.values()))
    text = _with_parameters(shape, ordinals, opening) if has_all else None
    return opening._replace(ordinals=tuple(ordinals), types=types, text=text)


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
    (first, fixed, _, omitted, _, ordinals, types, text, guessed_from), piece_at = opening, shape.pieces.__getitem__
    if not (ordinals or shape.had_comments or shape.sources):
        return None
    if fixed and any(map(ne, map(piece_at, fixed), fixed.values())):
        return None
    if omitted and not all(map(shape.copies.__contains__, omitted)):
        return None
    values: Sequence[int | str | None]
    if shape.slots and ordinals:
        values, types = zip(*map(typed, map(piece_at, ordinals)), strict=True)
    else:
        values = [
            piece[1:-1].replace("''", "'") if type_ is None else piece if type_ == "numeric" else int(piece)
            for piece, type_ in zip(map(piece_at, ordinals), types, strict=True)
        ]
    given = shape.sources[-1] + 1 if shape.sources else first - 1
    text = text or _with_parameters(shape, ordinals, opening)
    return General(text, given, tuple(values), types, shape.sources, guessed_from)
