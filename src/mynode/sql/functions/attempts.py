"""Functions that postpone an error until its value is needed; see `optimizer.join_aggregates`.

| function | result |
|---|---|
| `or_null(x)` | `x`, or NULL if it fails |
| `error_of(x)` | NULL, or a number for the error of `x`; equal errors of an execution have the same number |
| `raise_error(n)` | raises the error with this number |
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from typing import Any, Final

from mynode.base.sql_errors import SqlError
from mynode.sql.functions.function import Function
from mynode.values.types import INTEGER, SqlType, Value


def _or_null(_context: Any, compute: Callable[..., Value], *arguments: object) -> Value:
    try:
        return compute(*arguments)
    except SqlError:
        return None


def _error_of(context: Any, compute: Callable[..., Value], *arguments: object) -> int | None:
    try:
        compute(*arguments)
    except SqlError as error:
        known: dict[object, tuple[int, SqlError]] = context.kept.setdefault(_error_of, {})
        return known.setdefault((error.message, error.detail), (len(known), error))[0]
    return None


def _raise_error(context: Any, number: int) -> None:
    _, error = list(context.kept[_error_of].values())[number]
    raise error.with_traceback(None)


@cache
def attempts(type_: SqlType) -> tuple[Function, Function]:
    """`or_null` and `error_of` for this type."""
    return (
        Function("or_null", (type_,), type_, _or_null, strict=False, nullable=True, takes_context=True),
        Function("error_of", (type_,), INTEGER, _error_of, strict=False, nullable=True, takes_context=True),
    )


def is_attempt(function: Function) -> bool:
    """Whether it is one of the `attempts`. Instead of a value, these get a function that computes it."""
    return function.implementation in (_or_null, _error_of)


RAISE_ERROR: Final = Function("raise_error", (INTEGER,), INTEGER, _raise_error, takes_context=True)
