"""INTERVAL values.

An interval keeps months, days and microseconds apart, because months and days differ in length. February has 28 days,
and the last Sunday in October has 25 hours in Oslo.
"""

from __future__ import annotations

from datetime import timedelta
from typing import Any, Final, TypeAlias

from mynode.base.sql_errors import DatetimeOverflowError
from mynode.values.infinite_times import Infinite, extreme

MICROSECONDS_PER_SECOND: Final = 1_000_000
MICROSECONDS_PER_MINUTE: Final = 60 * MICROSECONDS_PER_SECOND
MICROSECONDS_PER_HOUR: Final = 60 * MICROSECONDS_PER_MINUTE
MICROSECONDS_PER_DAY: Final = 24 * MICROSECONDS_PER_HOUR
DAYS_PER_MONTH: Final = 30
"""The length of a month in comparisons and in fractions of months."""
MONTHS_PER_YEAR: Final = 12
_MOST_MONTHS: Final = 2**31 - 1
_MOST_MICROSECONDS: Final = 2**63 - 1

FIELDS: Final = {
    "": 0x7FFF,
    "YEAR": 0x4,
    "MONTH": 0x2,
    "DAY": 0x8,
    "HOUR": 0x400,
    "MINUTE": 0x800,
    "SECOND": 0x1000,
    "YEAR TO MONTH": 0x6,
    "DAY TO HOUR": 0x408,
    "DAY TO MINUTE": 0xC08,
    "DAY TO SECOND": 0x1C08,
    "HOUR TO MINUTE": 0xC00,
    "HOUR TO SECOND": 0x1C00,
    "MINUTE TO SECOND": 0x1800,
}
"""The fields to which a column can restrict its intervals, with PostgreSQL's codes. The first one is no restriction."""
FULL_PRECISION: Final = 0xFFFF
"""The precision of an INTERVAL that does not name one."""

_Parts: TypeAlias = tuple[int, int, int]


class Interval(timedelta):
    """An interval. As a timedelta, it has 30 days for each month.

    SQL compares intervals in this way, too: `1 mon` equals `30 days` and is less than `31 days`. So the operators of
    timedelta compare intervals.

    Attributes:
        parts: the months, days and microseconds. Each can be negative.
    """

    __slots__ = ("parts",)
    parts: _Parts

    def __new__(cls, months: int = 0, days: int = 0, microseconds: int = 0) -> Interval:
        """Raises `DatetimeOverflowError`."""
        try:
            self = super().__new__(cls, DAYS_PER_MONTH * months + days, 0, microseconds)
        except OverflowError:
            for each in _INFINITE.values():
                if each.parts == (months, days, microseconds):
                    return each
            raise DatetimeOverflowError("interval out of range") from None
        if abs(months) > _MOST_MONTHS or abs(days) > timedelta.max.days or abs(microseconds) > _MOST_MICROSECONDS:
            raise DatetimeOverflowError("interval out of range")
        self.parts = (months, days, microseconds)
        return self

    def __reduce__(self) -> tuple[type[Interval], _Parts]:
        """The call that makes an equal interval, for `pickle` and `copy`."""
        return Interval, self.parts

    def __repr__(self) -> str:
        months, days, microseconds = self.parts
        return f"Interval(months={months}, days={days}, microseconds={microseconds})"


class InfiniteInterval(Infinite, Interval):
    """`infinity` or `-infinity`. As in PostgreSQL's binary format, all its `parts` are the greatest or the least."""

    def __bool__(self) -> bool:
        return True

    def __reduce_ex__(self, _: object) -> tuple[Any, ...]:
        return infinite_interval, (self.sign,)


def _infinite(sign: int) -> InfiniteInterval:
    value = timedelta.__new__(InfiniteInterval, sign * timedelta.max.days)
    value.sign = sign
    value.parts = (extreme(value, 32), extreme(value, 32), extreme(value, 64))
    return value


_INFINITE: Final = {sign: _infinite(sign) for sign in (1, -1)}


def infinite_interval(sign: int) -> InfiniteInterval:
    """`infinity` for the sign 1, `-infinity` for -1."""
    return _INFINITE[sign]


def sign_of_sum(*terms: tuple[int, object], what: str = "interval") -> int:
    """The sign of a sum that is infinite, or else 0. Each term is a sign and a time or an interval.

    Raises `DatetimeOverflowError` for infinity minus infinity.
    """
    signs = {sign * value.sign for sign, value in terms if isinstance(value, Infinite)}
    if len(signs) > 1:
        raise DatetimeOverflowError(f"{what} out of range")
    return sum(signs)


def interval_of(duration: timedelta) -> Interval:
    """The interval for a Python timedelta, keeping days and hours separate."""
    if isinstance(duration, Interval):
        return duration
    return Interval(0, duration.days, duration.seconds * MICROSECONDS_PER_SECOND + duration.microseconds)


def of_microseconds(count: int) -> Interval:
    """The interval in days and a time, as in a difference of two times."""
    return Interval(0, *carried(0, count, MICROSECONDS_PER_DAY))


def elapsed(span: timedelta) -> Interval:
    """`of_microseconds` for the difference of two timestamps, which needs no check of its range."""
    days, rest = span.days, span.seconds * MICROSECONDS_PER_SECOND + span.microseconds
    interval = timedelta.__new__(Interval, days, 0, rest)
    interval.parts = (0, days + 1, rest - MICROSECONDS_PER_DAY) if days < 0 < rest else (0, days, rest)
    return interval


def carried(larger: int, smaller: int, size: int) -> tuple[int, int]:
    """Carry each full `size` of the smaller unit into the larger unit, and give both numbers the same sign."""
    total = larger * size + smaller
    sign = -1 if total < 0 else 1
    larger, smaller = divmod(abs(total), size)
    return sign * larger, sign * smaller


def last_unit(fields: int) -> str:
    """The smallest unit that an INTERVAL with these `FIELDS` can have, such as `minute`."""
    return _LAST_UNITS[fields]


_LAST_UNITS: Final = {code: (words or "SECOND").rpartition(" ")[2].lower() for words, code in FIELDS.items()}


def restricted_interval(value: Interval, fields: int, digits: int) -> Interval:
    """The interval truncated to the smallest unit of `fields`, with seconds rounded to `digits` fractional digits."""
    if isinstance(value, Infinite):
        return value
    months, days, microseconds = value.parts
    match last_unit(fields):
        case "year":
            return Interval(multiple(months, MONTHS_PER_YEAR))
        case "month":
            return Interval(months)
        case "day":
            return Interval(months, days)
        case "hour":
            return Interval(months, days, multiple(microseconds, MICROSECONDS_PER_HOUR))
        case "minute":
            return Interval(months, days, multiple(microseconds, MICROSECONDS_PER_MINUTE))
    if digits == FULL_PRECISION:
        return value
    unit = 10 ** (6 - digits)
    half = unit // 2 if microseconds >= 0 else -(unit // 2)
    return Interval(months, days, multiple(microseconds + half, unit))


def multiple(number: int, unit: int) -> int:
    """The number rounded towards zero to a multiple of the unit."""
    return number - number % unit if number >= 0 else number + -number % unit
