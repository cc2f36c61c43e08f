"""PostgreSQL writes an `oid` into JSON as a string, and programs that read the catalog as JSON compare it so.

The value is a plain integer here, so only the type of an argument can tell.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import lru_cache
from itertools import chain, repeat
from operator import call
from typing import Any, Final, TypeAlias

from mynode.sql.functions.function import Aggregate, Function
from mynode.sql.functions.json_values import JSON_AGGREGATES, JSON_VALUES
from mynode.values.arrays import change_elements
from mynode.values.records import Record
from mynode.values.types import OID, SqlType, Value

_Convert: TypeAlias = Callable[[Any], Any]
_KEPT: Final = 256


def _unchanged(value: object) -> object:
    return value


def _converter(type_: SqlType) -> _Convert:
    """It turns the oids in a value of this type into texts."""
    if type_ is OID:
        return lambda value: None if value is None else str(value)
    if type_.element is not None and (each := _converter(type_.element)) is not _unchanged:
        return lambda array: array and change_elements(array, each)
    steps = [_converter(field) for _, field in type_.fields]
    if all(step is _unchanged for step in steps):
        return _unchanged
    return lambda row: None if row is None else Record(row.names, tuple(map(call, steps, row.values)))


@lru_cache(_KEPT)
def for_function(function: Function, types: tuple[SqlType, ...]) -> Function:
    """The function for arguments of these types."""
    steps = list(map(_converter, types))
    if function not in JSON_VALUES or all(step is _unchanged for step in steps):
        return function

    def run(*values: Value) -> Value:  # VARIADIC repeats the last argument.
        made: Value = function.implementation(*map(call, chain(steps, repeat(steps[-1])), values))
        return made

    return replace(function, implementation=run)


@lru_cache(_KEPT)
def for_aggregate(aggregate: Aggregate, type_: SqlType) -> Aggregate:
    """The aggregate for values of this type. Those are its last argument."""
    convert = _converter(type_)
    if aggregate not in JSON_AGGREGATES or convert is _unchanged:
        return aggregate

    def step(state: object, boxes: Sequence[Any]) -> object:
        if aggregate.second is None:
            return aggregate.step(state, [(convert(value),) for (value,) in boxes])
        return aggregate.step(state, [(key, (convert(value),)) for key, (value,) in boxes])

    return replace(aggregate, step=step)
