"""NUMERIC values: exact decimal numbers with a scale, as in PostgreSQL, and their text form.

A value is a `Decimal` whose exponent is minus its scale: 1.50 has the scale 2. So no exponent is above zero. NaN and
both infinities are values, too. There is no -0. Values with different scales can be equal: 1.5 = 1.50.
"""

from __future__ import annotations

import re
from decimal import ROUND_DOWN, ROUND_HALF_UP, Context, Decimal, Overflow
from functools import lru_cache
from typing import Final

from mynode.base.sql_errors import NumericOutOfRangeError

MAX_WHOLE_DIGITS: Final = 16_384
"""The maximum number of digits before the point.

This is an eighth of PostgreSQL's limit, so that no operation on two numbers takes long.
"""
MAX_SCALE: Final = 16_383
"""The maximum number of digits after the point, as in PostgreSQL."""
MAX_TEXT_LENGTH: Final = MAX_WHOLE_DIGITS + MAX_SCALE + 2

_ZERO: Final = Decimal(0)
_ONE: Final = Decimal(1)
NAN: Final = Decimal("NaN")
INFINITY: Final = Decimal("Infinity")
NEGATIVE_INFINITY: Final = Decimal("-Infinity")
_WORDS: Final = {"nan": NAN, "inf": INFINITY, "infinity": INFINITY}
DIGITS: Final = "[0-9]++(?:_[0-9]++)*+"
_FORM: Final = re.compile(rf"[+-]?({DIGITS}(\.({DIGITS})?)?|\.{DIGITS})([eE][+-]?{DIGITS})?")
_BASED_FORM: Final = re.compile(r"[+-]?0(x(_?[0-9a-f])++|o(_?[0-7])++|b(_?[01])++)", re.ASCII | re.IGNORECASE)
_USUAL_FORM: Final = re.compile(r"-?[0-9]{1,100}(?:\.[0-9]{1,100})?")
_SPACES: Final = " \t\n\r\f\v"
_MAX_EXPONENT_DIGITS: Final = 9
_PART_DIGITS: Final = 4_000

EXACT: Final = Context(prec=MAX_TEXT_LENGTH, Emax=999_999_999, Emin=-999_999_999, traps=[Overflow])
"""Computes exact sums and products of all numbers within the limits. Digits after `MAX_SCALE` are cut off.

Undefined results, such as Infinity - Infinity, are NaN.
"""
_multiply: Final = EXACT.multiply


@lru_cache(256)
def with_digits(precision: int, rounding: str = ROUND_DOWN) -> Context:
    """A context with this number of significant digits. Callers share it, so they must not change it."""
    return Context(prec=max(precision, 1), Emax=999_999_999, Emin=-999_999_999, rounding=rounding, traps=[Overflow])


partial_sum: Final = with_digits(2 * MAX_TEXT_LENGTH).add
"""Adds exactly, even if the sum is too large for a NUMERIC."""


def scale_of(value: Decimal) -> int:
    """The number of digits after the point; 0 for NaN and infinities."""
    return -_multiply(value, _ZERO).adjusted()  # The zero keeps the exponent. `as_tuple` would copy every digit.


@lru_cache(256)
def _unit(scale: int) -> Decimal:
    return _ONE.scaleb(-scale, EXACT)


def with_scale(value: Decimal, scale: int, rounding: str = ROUND_HALF_UP) -> Decimal:
    """The value with `scale` digits after the point: rounded (halves away from zero), or filled with zeros.

    A negative scale rounds before the point: 1234 with the scale -2 is 1200. NaN and infinities do not change. Raises
    `NumericOutOfRangeError`.
    """
    if not value.is_finite():
        return value
    if value and value.adjusted() >= MAX_WHOLE_DIGITS:
        raise overflow()
    rounded = (value or _ZERO).quantize(_unit(scale), rounding, EXACT)
    return checked(rounded if scale >= 0 else rounded.quantize(_ONE, context=EXACT))


def to_integer(value: Decimal, scale: int) -> int:
    """A finite value times 10 ** scale, without its fraction.

    This converts the text in parts, because Python's `int` takes time in proportion to the square of the digits.
    """
    digits = f"{value.copy_abs().scaleb(scale, EXACT).to_integral_value(ROUND_DOWN):f}"
    number = 0
    for start in range(0, len(digits), _PART_DIGITS):
        part = digits[start : start + _PART_DIGITS]
        number = number * 10 ** len(part) + int(part)
    return number if value >= 0 else -number


def from_integer(number: int, scale: int) -> Decimal:
    """The inverse of `to_integer`: number / 10 ** scale."""
    if number.bit_length() < 4 * _PART_DIGITS:
        return Decimal(number).scaleb(-scale, EXACT)
    more, less = divmod(number, 10**_PART_DIGITS)
    return EXACT.add(from_integer(more, scale - _PART_DIGITS), from_integer(less, scale))


def checked(value: Decimal) -> Decimal:
    """Turn a result into a valid value: check the limits, and change -0 to 0. Raises `NumericOutOfRangeError`.

    The result's exponent must not be above zero.
    """
    if not value:
        return value.copy_abs()
    if value.adjusted() >= MAX_WHOLE_DIGITS:
        raise overflow()
    return value


def overflow() -> NumericOutOfRangeError:
    """The error for a number with too many digits."""
    return NumericOutOfRangeError("value overflows numeric format")


def parse_based(text: str) -> int | None:
    """The integer in a text such as `0x1F`, `0o17` or `-0b1_0`; None for other texts."""
    return int(text, 0) if _BASED_FORM.fullmatch(text) else None


def parse_numeric(text: str) -> Decimal | None:
    """The value with this text form; None if the text is not a number. Raises `NumericOutOfRangeError`."""
    if _USUAL_FORM.fullmatch(text):
        return checked(Decimal(text))
    stripped = text.strip(_SPACES)
    word = stripped.lower().lstrip("+-")
    if word in _WORDS and len(stripped) - len(word) <= 1:
        if word != "nan":
            return _WORDS[word].copy_negate() if stripped.startswith("-") else _WORDS[word]
        return NAN if stripped.lower() == "nan" else None
    if (based := parse_based(stripped)) is not None:
        return checked(from_integer(based, 0))
    if not _FORM.fullmatch(stripped):
        return None
    stripped = stripped.replace("_", "")
    mantissa, _, exponent = stripped.lower().partition("e")
    if len(mantissa) > MAX_TEXT_LENGTH or len(exponent.lstrip("+-0")) > _MAX_EXPONENT_DIGITS:
        raise overflow()
    return as_numeric(Decimal(stripped))


def as_numeric(value: Decimal) -> Decimal:
    """Turn any Decimal into a NUMERIC value, whose exponent is at most zero. Raises `NumericOutOfRangeError`."""
    if value.is_nan():
        return NAN
    scale = scale_of(value)
    return checked(value) if 0 <= scale <= MAX_SCALE else with_scale(value, min(max(scale, 0), MAX_SCALE))


def format_numeric(value: Decimal) -> str:
    """The text form: all digits, with the zeros of the scale, and without an exponent."""
    return format(value, "f")


def from_float(value: float, digits: int = 15) -> Decimal:
    """The float rounded to `digits` significant digits, without trailing zeros, as in PostgreSQL."""
    return as_numeric(Decimal(f"{value:.{digits}g}"))


def round_to_integer(value: Decimal) -> int:
    """The integer nearest to a finite value. Ties round away from zero."""
    return int(value.to_integral_value(ROUND_HALF_UP))
