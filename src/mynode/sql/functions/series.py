"""Functions that return rows, such as `generate_series`."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from decimal import Decimal
from functools import cache
from itertools import accumulate, repeat, takewhile
from typing import Any, Final

from mynode.base.invariant import unreachable
from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import InvalidParameterValueError, UndefinedColumnError
from mynode.sql.functions.function import Function
from mynode.sql.functions.numeric import add
from mynode.sql.syntax.keywords import BARE_ALIASES, COLUMN_ONLY, FUNCTION_ONLY, RESERVED, UNRESERVED
from mynode.values.types import BIGINT, BOOLEAN, CHAR_BYTE, INTEGER, NUMERIC, RECORD, TEXT, Row, SqlType, Value


def returning(
    name: str,
    parameters: tuple[SqlType, ...],
    columns: tuple[tuple[str, SqlType], ...],
    rows: Callable[..., Iterable[Value]],
    *,
    takes_context: bool = False,
) -> Function:
    """A function that returns rows with these columns.

    If there is only one column, it usually has the name of the function.
    """
    result = columns[0][1] if len(columns) == 1 else RECORD
    return Function(name, parameters, result, _no_value, columns=columns, rows=rows, takes_context=takes_context)


def _no_value(*_: Value) -> Value:
    unreachable("a function that returns rows is called for them")


@cache
def as_rows(function: Function) -> Function:
    """The function for use in FROM.

    There, a function that returns a value returns one row, even if the value is NULL.
    """
    if function.columns:
        return function
    implementation, is_strict = function.implementation, function.strict
    skipped = 1 if function.takes_context else 0

    def rows(*arguments: Value) -> tuple[Value]:
        return (None if is_strict and None in arguments[skipped:] else implementation(*arguments),)

    return replace(function, strict=False, columns=((function.name, function.result),), rows=rows)


@cache
def only_column(function: Function, name: str) -> Function:
    """The function that returns one column of the rows of another one."""
    names = [column for column, _ in function.columns]
    rows = function.rows
    if name not in names or rows is None:
        raise UndefinedColumnError(f'column "{name}" not found in the result of {function.name}()')
    place = names.index(name)

    def values(*arguments: Value) -> Iterator[Value]:
        for row in rows(*arguments):
            yield row[place] if isinstance(row, tuple) else row

    return replace(function, result=function.columns[place][1], columns=(function.columns[place],), rows=values)


def _series(start: Any, stop: Any, step: Any = 1) -> Iterable[int | Decimal]:
    if not step:
        raise InvalidParameterValueError("step size cannot equal zero")
    if isinstance(start, int):
        return range(start, stop + (1 if step > 0 else -1), step)
    for name, value in (("start value", start), ("stop value", stop), ("step size", Decimal(step))):
        if not value.is_finite():
            raise InvalidParameterValueError(f"{name} cannot be {'NaN' if value.is_nan() else 'infinity'}")
    values = accumulate(with_pauses(repeat(Decimal(step))), add, initial=start)
    return takewhile(stop.__ge__ if step > 0 else stop.__le__, values)


_KINDS: Final = (
    (UNRESERVED, "U", "unreserved"),
    (COLUMN_ONLY, "C", "unreserved (cannot be function or type name)"),
    (FUNCTION_ONLY, "T", "reserved (can be function or type name)"),
    (RESERVED, "R", "reserved"),
)


def _keywords() -> Iterator[Row]:
    for word, code, description in sorted((word, *kind) for words, *kind in _KINDS for word in words):
        is_label = word in BARE_ALIASES
        yield word.lower(), code, is_label, description, "can be bare label" if is_label else "requires AS"


SERIES: Final = (
    *(
        returning("generate_series", (type_,) * count, (("generate_series", type_),), _series)
        for type_ in (INTEGER, BIGINT, NUMERIC)
        for count in (2, 3)
    ),
    returning(
        "pg_get_keywords",
        (),
        (("word", TEXT), ("catcode", CHAR_BYTE), ("barelabel", BOOLEAN), ("catdesc", TEXT), ("baredesc", TEXT)),
        _keywords,
    ),
)
