"""GROUP BY, with ROLLUP, CUBE and GROUPING SETS.

Each is shorthand for several grouping sets. Several in one GROUP BY stand for all combinations of their sets:

    GROUP BY a, ROLLUP (b, c)    means    GROUP BY GROUPING SETS ((a, b, c), (a, b), (a))
"""

from __future__ import annotations

from itertools import chain, combinations, product
from typing import Final, TypeAlias

from mynode.base.limits import MAX_GROUPING_SETS
from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import StatementTooComplexError, TooManyColumnsError
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser.cursor import Cursor
from mynode.sql.syntax.parser.expressions import parse_expression

_Set: TypeAlias = tuple[range, ...]
"""Numbers of expressions. A short text can stand for many large sets, but each has only a few ranges."""

_WIDEST_CUBE: Final = 12


def parse_group_by(cursor: Cursor) -> tuple[tuple[ast.Expression, ...], tuple[_Set, ...], bool]:
    """`[ALL | DISTINCT] item, ...`.

    Returns all expressions, their numbers in each grouping set, and whether DISTINCT applies to the sets. A plain
    GROUP BY returns no sets. Repetitions stay, because only the planner knows which expressions mean the same.
    """
    distinct = cursor.accept("DISTINCT")
    if not distinct:
        cursor.accept("ALL")
    keys: list[ast.Expression] = []
    items = [_parse_item(cursor, keys)]
    count = _checked(len(items[0]))
    while cursor.accept(","):
        item = _parse_item(cursor, keys)
        count = _checked(count * len(item))
        if len(item) == len(items[-1]) == 1:
            item = [(range(items.pop()[0][0].start, len(keys)),)]
        items.append(item)
    if count == 1:
        return tuple(keys), (), False
    return tuple(keys), tuple(tuple(chain(*parts)) for parts in with_pauses(product(*items))), distinct


def _checked(sets: int) -> int:
    if sets > MAX_GROUPING_SETS:
        raise StatementTooComplexError(f"too many grouping sets present (maximum {MAX_GROUPING_SETS})")
    return sets


def _parse_item(cursor: Cursor, keys: list[ast.Expression]) -> list[_Set]:
    """The grouping sets that one item stands for. `()` is an empty one: one group of all rows."""
    word, following = cursor.token.text.lower(), cursor.following
    if word == "grouping" and following.text.lower() == "sets":
        cursor.advance()
        cursor.advance()
        cursor.expect("(")
        sets = _parse_item(cursor, keys)
        while cursor.accept(","):
            sets += _parse_item(cursor, keys)
            _checked(len(sets))
        cursor.expect(")")
        return sets
    if word in ("rollup", "cube") and following.symbol == "(":
        position = cursor.advance().position
        cursor.advance()
        parts = [_parse_part(cursor, keys)]
        while cursor.accept(","):
            parts.append(_parse_part(cursor, keys))
        cursor.expect(")")
        return _rolled_up(parts) if word == "rollup" else _cubed(parts, position)
    return [(_parse_part(cursor, keys),)]


def _parse_part(cursor: Cursor, keys: list[ast.Expression]) -> range:
    """Add the next expressions to `keys`. Returns their numbers."""
    start = len(keys)
    keys += _parse_keys(cursor)
    return range(start, len(keys))


def _parse_keys(cursor: Cursor) -> tuple[ast.Expression, ...]:
    """`expression`, `(expression, ...)` or `()`."""
    if cursor.symbol == "(" and cursor.following.symbol == ")":
        cursor.advance()
        cursor.advance()
        return ()
    is_in_parentheses = cursor.symbol == "("
    expression = parse_expression(cursor)
    if not isinstance(expression, ast.RowValue):
        return (expression,)
    has_number = any(isinstance(entry, ast.IntegerLiteral) for entry in expression.entries)  # no position in `ROW(…)`
    return expression.entries if is_in_parentheses or not has_number else (expression,)


def _rolled_up(parts: list[range]) -> list[_Set]:
    """`ROLLUP (a, b)` means the sets (a, b), (a) and ()."""
    _checked(len(parts) + 1)
    return [*((range(parts[0].start, last.stop),) for last in reversed(parts)), ()]


def _cubed(parts: list[range], position: int) -> list[_Set]:
    """`CUBE (a, b)` means the sets (a, b), (a), (b) and ()."""
    if len(parts) > _WIDEST_CUBE:
        raise TooManyColumnsError(f"CUBE is limited to {_WIDEST_CUBE} elements", position=position)
    return [chosen for count in range(len(parts), -1, -1) for chosen in combinations(parts, count)]
