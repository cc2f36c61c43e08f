"""The rows of a long `INSERT … VALUES`, if they have only constants. Dumps and drivers write such statements.

A syntax tree and a plan take about 400 bytes for each value, and several times as long as inserting it. Instead, the
parser only checks these rows, with one pattern for a whole row. They are read again while they are inserted.

    (1, 'a', '2030-01-31'::date), (2, NULL, '2030-02-01'::date), …       an integer, a string, a cast of a string

All values of a column must be of one kind, or NULL; or all must be the same one of `_COMPUTED`. Any other VALUES is
parsed as usual.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from typing import Final

from mynode.base.limits import LONG_TEXT_CHARS, MAX_COLUMNS
from mynode.base.pausing import pause_if_due
from mynode.sql.syntax import ast
from mynode.sql.syntax.escapes import unescape
from mynode.values.numeric import parse_numeric
from mynode.values.types import Row, Value

_SPACE: Final = r"[ \t\n\r]*+"
_COMPUTED: Final = ("default", "now()", "current_timestamp", "gen_random_uuid()")
_WORDS: Final = "|".join(map(re.escape, ("null", "true", "false", *_COMPUTED)))
_WITHOUT_VALUE: Final = "nNdDcCgG"
"""The first letters of NULL and of `_COMPUTED`."""
_CONSTANT: Final = (
    r"'(?:[^']++|'')*+'|[eE]'(?:[^'\\]++|\\(?s:.)|'')*+'"
    r"|-?[0-9]{1,100}+(?:\.[0-9]{1,100}+)?(?:[eE][+-]?[0-9]{1,3}+)?"
    f"|(?ai:{_WORDS})"
)
_CAST: Final = r"(?:::[A-Za-z_][A-Za-z0-9_.]{0,127}+(?:\[\])?)?"
_VALUE: Final = rf"{_SPACE}({_CONSTANT})({_CAST}){_SPACE}"
_ANY_VALUE: Final = re.compile(f"[(,]{_VALUE}")
_BETWEEN: Final = re.compile(f"{_SPACE},{_SPACE}")
_BIGINT_DIGITS: Final = 18
_SAMPLES: Final = {**dict.fromkeys("'eE", "''"), **dict.fromkeys("tTfF", "true")}
_FEW_VALUES: Final = 1_000
_FEWEST_ROWS: Final = 100
"""Fewer rows are parsed as usual, which takes little memory and gives errors a position."""


def _matches(text: str, start: int, count: int) -> Iterator[re.Match[str]]:
    """The rows of `count` constants, up to the first text that is not one."""
    row = re.compile(rf"\({','.join([_VALUE] * count)}\)")
    while found := row.match(text, start):
        pause_if_due()
        yield found
        if (between := _BETWEEN.match(text, found.end())) is None:
            return
        start = between.end()


def survey(text: str, start: int) -> tuple[list[str], int] | None:
    """For each column of the rows at this offset, a constant of its kind; and where the rows end.

    None if they are too few, or if a column has values of several kinds. More rows of another form may follow.
    """
    count, end = 0, start
    while count <= MAX_COLUMNS and (value := _ANY_VALUE.match(text, end)):
        count, end = count + 1, value.end()
    kinds: list[set[tuple[str, str]]] = [set() for _ in range(count)]
    rows = 0
    for found in _matches(text, start, count) if 0 < count <= MAX_COLUMNS else ():
        parts, rows, end = found.groups(), rows + 1, found.end()
        for seen, constant, cast in zip(kinds, parts[::2], parts[1::2], strict=True):
            if (first := constant[0]) in _WITHOUT_VALUE:
                word = constant.lower()
                seen.add(("''" if cast and word == "null" else word, cast))
            else:
                is_integer = len(constant) <= _BIGINT_DIGITS and constant.lstrip("-").isdigit()
                seen.add((_SAMPLES.get(first) or ("0" if is_integer else "0.0"), cast))
    may_share_plan = len(text) <= LONG_TEXT_CHARS and rows * count <= _FEW_VALUES  # That is faster still.
    samples = list(map(_sample, kinds)) if rows >= _FEWEST_ROWS and not may_share_plan else []
    return (samples, end) if samples and all(samples) else None


def _sample(kinds: set[tuple[str, str]]) -> str:
    """Empty if no one kind fits all values."""
    if len(kinds) > 1 and not any(constant in _COMPUTED for constant, _ in kinds):
        kinds = kinds - {("null", ""), *([("0", "")] if ("0.0", "") in kinds else [])}
    (constant, cast), *others = kinds
    return "" if others or (cast and constant != "''") else constant + cast


def read(rows: ast.ConstantRows) -> Iterator[Row]:
    """The values. Those of casts are the strings; computed ones are NULL. Raises an `SqlError` for a wrong escape."""
    readers = [_READERS.get(type(column), _string) for column in rows.columns]
    for found in _matches(rows.text, rows.start, len(readers)):
        pairs = zip(readers, found.groups()[::2], strict=True)
        yield tuple([None if constant[0] in _WITHOUT_VALUE else reader(constant) for reader, constant in pairs])


def _string(constant: str) -> str:
    return constant[1:-1].replace("''", "'") if constant[0] == "'" else unescape(constant[2:-1], 0)


_READERS: Final[dict[type, Callable[[str], Value]]] = {
    ast.IntegerLiteral: int,
    ast.DecimalLiteral: parse_numeric,
    ast.BooleanLiteral: lambda constant: constant[0] in "tT",
}
