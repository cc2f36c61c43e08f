"""`infinity` and `-infinity` as dates and timestamps.

They are subclasses of Python's `date` and `datetime`, so the usual comparisons and sorts work, and finite values pay
nothing for them. Everything that needs a calendar raises `DatetimeOverflowError`. So code that does not expect an
infinite time fails clearly, instead of computing with the year 9999.
"""

from __future__ import annotations

from datetime import UTC, date, datetime, timedelta, tzinfo
from typing import Any, Final, NoReturn

from mynode.base.sql_errors import DatetimeOverflowError


def _refuse(*_: object, **__: object) -> NoReturn:
    raise DatetimeOverflowError("cannot compute with an infinite date or timestamp")


class Infinite:
    """What infinite dates, timestamps and intervals share. `sign` is 1 or -1."""

    sign: int

    def _beside(self, other: object) -> int:
        return self.sign - (other.sign if isinstance(other, Infinite) else 0)

    def __eq__(self, other: object) -> bool:
        return self._beside(other) == 0

    def __ne__(self, other: object) -> bool:
        return self._beside(other) != 0

    def __lt__(self, other: object) -> bool:
        return self._beside(other) < 0

    def __le__(self, other: object) -> bool:
        return self._beside(other) <= 0

    def __gt__(self, other: object) -> bool:
        return self._beside(other) > 0

    def __ge__(self, other: object) -> bool:
        return self._beside(other) >= 0

    def __hash__(self) -> int:
        return self.sign

    def __add__(self, _: object) -> Any:
        return self

    def __sub__(self, other: object) -> Any:
        return self if isinstance(other, timedelta) else _refuse()

    def __str__(self) -> str:
        return "infinity" if self.sign > 0 else "-infinity"

    def isoformat(self, *_: object, **__: object) -> str:
        """The text form, also in JSON."""
        return str(self)

    __repr__ = __str__
    __radd__ = __add__


for _name in ("__rsub__", "toordinal", "weekday", "isoweekday", "isocalendar", "timetuple", "time", "strftime"):
    setattr(Infinite, _name, _refuse)
for _name in ("year", "month", "day", "hour", "minute", "second", "microsecond"):
    setattr(Infinite, _name, property(_refuse))


class InfiniteDate(Infinite, date):
    """An infinite DATE; see `infinite_date`."""

    def __reduce_ex__(self, _: object) -> tuple[Any, ...]:
        return infinite_date, (self.sign,)


class InfiniteTimestamp(Infinite, datetime):
    """An infinite TIMESTAMP, or TIMESTAMP WITH TIME ZONE; see `infinite_timestamp`."""

    def date(self) -> InfiniteDate:
        """The date with the same sign."""
        return infinite_date(self.sign)

    def astimezone(self, tz: tzinfo | None = None) -> InfiniteTimestamp:
        """It is the same in every time zone."""
        return infinite_timestamp(self.sign, aware=True)

    def replace(self, *_: object, **changes: object) -> InfiniteTimestamp:
        """Only adding or removing the time zone changes anything."""
        return infinite_timestamp(self.sign, aware=changes.get("tzinfo", self.tzinfo) is not None)

    def __reduce_ex__(self, _: object) -> tuple[Any, ...]:
        return infinite_timestamp, (self.sign, self.tzinfo is not None)


_DATES: Final = {1: InfiniteDate(9999, 12, 31), -1: InfiniteDate(1, 1, 1)}
_TIMESTAMPS: Final = {
    (sign, zone is not None): InfiniteTimestamp(*day, tzinfo=zone)
    for sign, day in ((1, (9999, 12, 31)), (-1, (1, 1, 1)))
    for zone in (None, UTC)
}
for _sign in (1, -1):
    _DATES[_sign].sign = _TIMESTAMPS[_sign, False].sign = _TIMESTAMPS[_sign, True].sign = _sign


def infinite_date(sign: int) -> InfiniteDate:
    """`infinity` for the sign 1, `-infinity` for -1."""
    return _DATES[sign]


def infinite_timestamp(sign: int, aware: bool) -> InfiniteTimestamp:
    """Like `infinite_date`. `aware`: with a time zone."""
    return _TIMESTAMPS[sign, aware]


def extreme(value: Infinite, bits: int) -> int:
    """The greatest or least signed integer of this size, which stands for an infinite time in binary formats."""
    return (1 << bits - 1) - 1 if value.sign > 0 else -(1 << bits - 1)


def sign_of_extreme(number: int, bits: int) -> int:
    """The inverse of `extreme`; 0 for all other numbers."""
    return (number == (1 << bits - 1) - 1) - (number == -(1 << bits - 1))
