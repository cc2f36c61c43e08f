"""GROUP BY, with ROLLUP, CUBE and GROUPING SETS.

Each is shorthand for several grouping sets. Several in one GROUP BY stand for all combinations of their sets:

    GROUP BY a, ROLLUP (b, c)    means    GROUP BY GROUPING SETS ((a, b, c), (a, b), (a))
"""

from __future__ import annotations

from itertools import accumulate, combinations, product
from typing import Final, TypeAlias

from mynode.base.limits import MAX_GROUPING_KEYS, MAX_GROUPING_SETS
from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import StatementTooComplexError, TooManyColumnsError
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser.cursor import Cursor
from mynode.sql.syntax.parser.expressions import parse_expression

_Set: TypeAlias = tuple[ast.Expression, ...]

_WIDEST_CUBE: Final = 12


def parse_group_by(cursor: Cursor) -> tuple[_Set, tuple[tuple[int, ...], ...], bool]:
    """`[ALL | DISTINCT] item, ...`.

    Returns all expressions, their numbers in each grouping set, and whether DISTINCT applies to the sets. A plain
    GROUP BY returns no sets. Repetitions stay, because only the planner knows which expressions mean the same.
    """
    distinct = cursor.accept("DISTINCT")
    if not distinct:
        cursor.accept("ALL")
    items = [_parse_item(cursor)]
    count, keys = len(items[0]), _keys_in(items[0])
    while cursor.accept(","):
        items.append(item := _parse_item(cursor))
        count, keys = count * len(item), keys * len(item) + count * _keys_in(item)
        _check_size(count, keys)
    if all(len(item) == 1 for item in items):
        return tuple(each for (part,) in items for each in part), (), False
    written = {id(each): each for item in items for part in item for each in part}
    numbers = {key: number for number, key in enumerate(written)}
    sets = tuple(tuple(numbers[id(each)] for part in parts for each in part) for parts in with_pauses(product(*items)))
    return tuple(written.values()), sets, distinct


def _keys_in(sets: list[_Set]) -> int:
    return sum(map(len, sets))


def _check_size(sets: int, keys: int) -> None:
    """A short text can stand for many large sets, so they are counted before they are built."""
    if sets > MAX_GROUPING_SETS:
        raise StatementTooComplexError(f"too many grouping sets present (maximum {MAX_GROUPING_SETS})")
    if keys > MAX_GROUPING_KEYS:
        raise StatementTooComplexError(
            f"the grouping sets have more than {MAX_GROUPING_KEYS:,} keys in all", hint="Use fewer sets or fewer keys."
        )


def _parse_item(cursor: Cursor) -> list[_Set]:
    """The grouping sets that one item stands for. `()` is an empty one: one group of all rows."""
    word, following = cursor.token.text.lower(), cursor.following
    if word == "grouping" and following.text.lower() == "sets":
        cursor.advance()
        cursor.advance()
        cursor.expect("(")
        sets = _parse_item(cursor)
        keys = _keys_in(sets)
        while cursor.accept(","):
            sets += (item := _parse_item(cursor))
            keys += _keys_in(item)
            _check_size(len(sets), keys)
        cursor.expect(")")
        return sets
    if word in ("rollup", "cube") and following.symbol == "(":
        position = cursor.advance().position
        cursor.advance()
        parts = [_parse_part(cursor)]
        while cursor.accept(","):
            parts.append(_parse_part(cursor))
        cursor.expect(")")
        return _rolled_up(parts) if word == "rollup" else _cubed(parts, position)
    return [_parse_part(cursor)]


def _parse_part(cursor: Cursor) -> _Set:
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


def _rolled_up(parts: list[_Set]) -> list[_Set]:
    """`ROLLUP (a, b)` means the sets (a, b), (a) and ()."""
    _check_size(len(parts) + 1, sum(accumulate(map(len, parts))))
    return [tuple(each for part in parts[:count] for each in part) for count in range(len(parts), -1, -1)]


def _cubed(parts: list[_Set], position: int) -> list[_Set]:
    """`CUBE (a, b)` means the sets (a, b), (a), (b) and ()."""
    if len(parts) > _WIDEST_CUBE:
        raise TooManyColumnsError(f"CUBE is limited to {_WIDEST_CUBE} elements", position=position)
    _check_size(2 ** len(parts), 2 ** (len(parts) - 1) * _keys_in(parts))
    return [
        tuple(each for part in chosen for each in part)
        for count in range(len(parts), -1, -1)
        for chosen in combinations(parts, count)
    ]
