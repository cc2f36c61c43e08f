"""Applies the modifiers of a type, such as VARCHAR(10), to a value that is stored in a column or cast.

| type              | stored                                     | cast          |
|-------------------|--------------------------------------------|---------------|
| NUMERIC(p, s)     | rounded to the scale; 22003 if it is too large | the same  |
| VARCHAR(n)        | 22001 if longer; but spaces are cut off    | cut off       |
| CHAR(n)           | the same; spaces at the end are not kept   | the same, cut off |
| BIT(n), BIT VARYING(n) | 22026 for another length; 22001 if longer | cut off, or filled with zeros |
| TIMESTAMP(p), TIME(p) | rounded                                | the same      |
| INTERVAL DAY TO HOUR … | without smaller units; with (p) rounded | the same     |
| array of one of these | applied to each element                | the same      |
"""

from __future__ import annotations

from collections.abc import Callable
from decimal import ROUND_HALF_UP, Decimal
from functools import partial
from operator import methodcaller
from typing import TypeAlias

from mynode.base.sql_errors import NumericOutOfRangeError, StringTooLongError
from mynode.values.arrays import change_elements
from mynode.values.bit_strings import restricted_bits
from mynode.values.casts import CastLevel, find_cast
from mynode.values.datetimes import rounded_time, rounded_to
from mynode.values.intervals import restricted_interval
from mynode.values.numeric import EXACT, with_scale
from mynode.values.portions import strip
from mynode.values.text import text_parser
from mynode.values.types import (
    BPCHAR,
    EMBEDDINGS,
    INTERVAL,
    NUMERIC,
    TEXTS,
    TIME,
    TIMETZ,
    VARBIT,
    Category,
    SqlType,
    Value,
    uncollated,
)

Restrict: TypeAlias = Callable[..., Value]
"""Takes one value of the base type that is not NULL."""


def restriction(target: SqlType, *, explicit: bool) -> Restrict | None:
    """The function that applies the modifiers of `target` to a value of its base type; None if there are no modifiers.

    Args:
        explicit: whether this is a cast. Otherwise the value is stored in a column.
    """
    if target.unmodified is None:
        return None
    if target.element is not None:
        change = restriction(target.element, explicit=explicit)
        return change and partial(change_elements, change=change)
    if not target.modifiers:
        return None
    if target.is_keyed:
        restrict, collate = restriction(uncollated(target), explicit=explicit), text_parser(target.base)
        return restrict and (
            lambda value: value if restrict(value.text) is value.text else collate(str(restrict(value.text)))
        )
    if target.base is NUMERIC:
        return _numeric_restriction(*target.modifiers)
    if target.base in TEXTS:
        return _text_restriction(_cut if explicit else _text, target)
    if target.category is Category.BITS:
        return partial(restricted_bits, length=target.modifiers[0], varies=target.base is VARBIT, explicit=explicit)
    if target.base in EMBEDDINGS:
        return methodcaller("restricted", target.modifiers[0])
    if target.base is INTERVAL:
        fields, digits = target.modifiers
        return partial(restricted_interval, fields=fields, digits=digits)
    return partial(rounded_time if target.base in (TIME, TIMETZ) else rounded_to, digits=target.modifiers[0])


def stored_as(value: Value, source: SqlType, target: SqlType) -> Value:
    """Convert a value from one column type to another, where an assignment cast exists.

    Raises `NumericOutOfRangeError` or `StringTooLongError`.
    """
    if value is None or source == target:
        return value
    cast = find_cast(source.base, target.base, CastLevel.ASSIGNMENT)
    restrict = restriction(target, explicit=False)
    converted = value if cast is None else cast.convert(value)
    return converted if restrict is None else restrict(converted)


def _numeric_restriction(precision: int, scale: int) -> Restrict:
    unit, digits = Decimal((0, (1,), -scale)), precision - scale
    has_scale = unit.same_quantum

    def restrict(value: Decimal) -> Decimal:
        if scale >= 0 and value.adjusted() < digits:
            if has_scale(value):
                return value
            rounded = value.quantize(unit, ROUND_HALF_UP, EXACT) if value.is_finite() else None
            if rounded and rounded.adjusted() < digits:
                return rounded
        return restricted_numeric(value, precision, scale)

    return restrict


def _text_restriction(shorten: Callable[[str, int, bool, str], str], target: SqlType) -> Restrict:
    length, pads = target.modifiers[0], target.base is BPCHAR

    def restrict(value: str) -> str:
        return value if len(value) <= length else shorten(value, length, pads, target.name)

    def without_padding(value: str) -> str:
        return (
            str(value)
            if len(value) <= length and not value.endswith(" ")
            else shorten(value, length, pads, target.name)
        )

    return without_padding if pads else restrict


def restricted_numeric(value: Decimal, precision: int, scale: int) -> Decimal:
    """The value as a NUMERIC(precision, scale). Raises `NumericOutOfRangeError`."""
    rounded = with_scale(value, scale)
    if rounded.is_infinite():
        raise NumericOutOfRangeError(
            "numeric field overflow",
            detail=f"A field with precision {precision}, scale {scale} cannot hold an infinite value.",
        )
    if rounded and rounded == rounded and rounded.adjusted() >= precision - scale:
        bound = f"10^{precision - scale}" if precision != scale else "1"
        raise NumericOutOfRangeError(
            "numeric field overflow",
            detail=f"A field with precision {precision}, scale {scale} must round to an absolute value less than "
            f"{bound}.",
        )
    return rounded


def _text(value: str, length: int, pads: bool, label: str) -> str:
    if len(value) > length and strip(value[length:], " "):
        raise StringTooLongError(f"value too long for type {label}")
    return _cut(value, length, pads, label)


def _cut(value: str, length: int, pads: bool, label: str) -> str:
    kept = value[:length]
    return strip(kept, " ", start=False) if pads else kept
