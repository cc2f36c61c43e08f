"""Finds the NaNs in a value, and makes them usable as keys. In SQL, a NaN equals itself; in Python, it does not."""

from __future__ import annotations

import math
from decimal import Decimal
from operator import ne
from typing import Any, Final

from mynode.base.pausing import pause_if_due, with_pauses
from mynode.values.arrays import Bounded, like
from mynode.values.numeric import NAN
from mynode.values.records import Record
from mynode.values.types import Value

NESTED: Final = frozenset((tuple, list, Record, Bounded))
"""The types whose values equal themselves even if they contain NaN, but not their copies."""


def canonical(value: Value) -> Value:
    """The value, with every NaN replaced by one shared object, which dicts and sets then find by identity."""
    if type(value) in NESTED:
        return _canonical_parts(value) if has_nan(value) else value
    return value if value == value else NAN if isinstance(value, Decimal) else math.nan


def _canonical_parts(value: Any) -> Value:
    if type(value) is Record:
        return Record(value.names, tuple(map(canonical, value.values)))
    if type(value) is Bounded:
        return like(value, tuple(map(canonical, with_pauses(value))))
    parts: Value = type(value)(map(canonical, with_pauses(value)))
    return parts


def has_nan(value: Any) -> bool:
    """Whether the value is NaN, or has it as an element or a field."""
    if type(value) not in NESTED:
        return bool(value != value)
    parts = value.values if type(value) is Record else value
    pause_if_due()
    if NESTED.isdisjoint(map(type, parts)):
        return any(map(ne, parts, parts))
    return any(map(has_nan, with_pauses(parts)))
