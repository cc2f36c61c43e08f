"""Functions that accept NULL arguments: GREATEST, LEAST and NULLIF for each type, and counts of NULLs."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import lru_cache
from typing import Final

from mynode.base.pausing import pause_if_due
from mynode.base.sql_errors import UndefinedFunctionError
from mynode.sql.functions.function import Function
from mynode.values.compare import compare, order_key_for
from mynode.values.types import ANY, INTEGER, SqlType, Value, is_comparable


def _known(values: Iterable[Value]) -> Iterator[Value]:
    for value in values:
        if value is not None:
            pause_if_due()
            yield value


def nullif(left: Value, right: Value) -> Value:
    """NULL if both values are equal, else the first one."""
    return None if compare(left, right) == 0 else left


_KEPT: Final = 1_024


@lru_cache(_KEPT)
def choice(name: str, type_: SqlType) -> Function:
    """`greatest`, `least` or `nullif` for this type. Raises `UndefinedFunctionError` if its values have no order."""
    if not is_comparable(type_):
        raise UndefinedFunctionError(f"could not identify a comparison function for type {type_}")
    if name == "nullif":
        return Function(name, (type_, type_), type_, nullif, strict=False, nullable=True)
    choose, key = max if name == "greatest" else min, order_key_for(type_)

    def chosen(*values: Value) -> Value:
        return choose(_known(values), key=key, default=None)

    return Function(name, (type_,), type_, chosen, strict=False, nullable=True, variadic=True)


CONDITIONAL: Final = (
    Function(
        "num_nulls", (ANY,), INTEGER, lambda *values: values.count(None), strict=False, nullable=False, variadic=True
    ),
    Function(
        "num_nonnulls",
        (ANY,),
        INTEGER,
        lambda *values: len(values) - values.count(None),
        strict=False,
        nullable=False,
        variadic=True,
    ),
)
