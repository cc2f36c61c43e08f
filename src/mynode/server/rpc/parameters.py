"""Checks the parameters that a client has sent."""

from __future__ import annotations

from itertools import chain
from typing import Any, Final

from mynode.base.errors import ProtocolViolationError
from mynode.base.limits import MAX_PARAMETERS
from mynode.session.api import Row
from mynode.values.arrays import MAX_DIMENSIONS, Bounded
from mynode.values.packing import EXTENSION_TYPES

_INT64_MIN: Final = -(2**63)
MAX_NUMBER: Final = 2**63 - 1
"""The largest integer in a request."""
VALUE_TYPES: Final = frozenset({type(None), bool, int, float, str, bytes, tuple}) | EXTENSION_TYPES


def check_parameters(rows: tuple[Any, ...], types: frozenset[type]) -> tuple[Row, ...]:
    """Check rows of parameters, of which there must be at least one. Raises `ProtocolViolationError`."""
    if set(map(type, rows)) != {tuple}:
        raise ProtocolViolationError("a repeated statement has no rows of parameters")
    if (longest := max(map(len, rows))) > MAX_PARAMETERS:
        raise ProtocolViolationError(f"{longest} parameters exceed the limit of {MAX_PARAMETERS}")
    kinds = set(map(type, chain.from_iterable(rows)))
    if not kinds - {Bounded} <= types:
        raise ProtocolViolationError("a parameter is not a SQL value")
    for value in chain.from_iterable(rows) if kinds & {int, tuple, Bounded} else ():
        if type(value) is int and not _INT64_MIN <= value <= MAX_NUMBER:
            raise ProtocolViolationError("an integer parameter has more than 64 bits")
        if isinstance(value, tuple):
            _check_array(value, 1, types)
    return rows


def _check_array(array: tuple[object, ...], depth: int, types: frozenset[type]) -> None:
    if depth > MAX_DIMENSIONS or not types.issuperset(map(type, array)):
        raise ProtocolViolationError("a parameter is not an array of SQL values")
    for value in array:
        if type(value) is int and not _INT64_MIN <= value <= MAX_NUMBER:
            raise ProtocolViolationError("an integer in an array does not fit into 64 bits")
        if type(value) is tuple:
            _check_array(value, depth + 1, types)
