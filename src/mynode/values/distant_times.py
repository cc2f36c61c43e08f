"""Dates and timestamps outside Python's years 1 to 9999, back to 4714 BC.

The Gregorian calendar repeats after 400 years, with its weekdays. So each such time has a *twin* in Python's calendar,
a whole number of these cycles away, and Python computes with the twin. The twins of early times lie before the first
rule of any time zone, and those of late times after the last one.

- A time within Python's years always has Python's own class, so it pays nothing for the others.
- A `Distant` is a subclass whose attributes, operators and comparisons are those of the time that it stands for. Code
  in C, such as `datetime.combine`, would see the twin: use `combined`.
- Years count as in astronomy: 0 is 1 BC.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from datetime import MAXYEAR, MINYEAR, UTC, date, datetime, time, timedelta
from operator import attrgetter, eq, ge, gt, le, lt, ne
from typing import Any, Final, NamedTuple

from mynode.base.sql_errors import DatetimeOverflowError
from mynode.values.infinite_times import Infinite

CYCLE_YEARS: Final = 400
_CYCLE: Final = timedelta(146_097)
_EARLY_TWINS: Final = 400
_LATE_TWINS: Final = 9_200
_FIRST_DAY: Final = -1_721_425
"""The ordinal of 4714-11-24 BC, the Julian day 0."""
_LAST_DAY_OF_PYTHON: Final = date.max.toordinal()
_LAST_DAY: Final = 2_145_762_068
"""The ordinal of 5874897-12-31."""
_LAST_DAY_OF_TIMESTAMPS: Final = 107_471_144
"""The ordinal of 294246-12-31. Soon after it, the microseconds since 1970 need more than 64 bits."""


class _IsoDate(NamedTuple):
    year: int
    week: int
    weekday: int


class Distant:
    """What distant dates and timestamps share. The time is `cycles` times 400 years after `twin`."""

    twin: Any
    cycles: int

    @property
    def year(self) -> int:
        """0 is 1 BC."""
        return int(self.twin.year) + CYCLE_YEARS * self.cycles

    def __add__(self, other: Any) -> Any:
        return later(self, other) if isinstance(other, timedelta) else NotImplemented

    def __sub__(self, other: Any) -> Any:
        if isinstance(other, timedelta):
            return later(self, -other)
        twin, cycles = twin_of(other)
        return self.twin - twin + _CYCLE * (self.cycles - cycles)

    def __rsub__(self, other: Any) -> Any:
        return -(self - other)

    def __hash__(self) -> int:
        return hash((self.twin, self.cycles))

    def __reduce_ex__(self, _: object) -> tuple[Any, ...]:
        return after_cycles, (self.twin, self.cycles)

    def __str__(self) -> str:
        return self.isoformat(" ") if isinstance(self.twin, datetime) else self.isoformat()

    def toordinal(self) -> int:
        """The number of the day. That of 0001-01-01 is 1."""
        return int(self.twin.toordinal()) + _CYCLE.days * self.cycles

    def isocalendar(self) -> Any:
        """The ISO year, week and weekday."""
        year, week, weekday = self.twin.isocalendar()
        return _IsoDate(year + CYCLE_YEARS * self.cycles, week, weekday)

    def isoformat(self, *arguments: Any, **options: Any) -> str:
        """As in PostgreSQL, an early time ends with `BC`."""
        return with_real_year(self.twin.isoformat(*arguments, **options), self.twin.year, self.cycles)

    def replace(self, *_: Any, **changes: Any) -> Any:
        """The same day with other parts of the clock, or another time zone."""
        return after_cycles(self.twin.replace(**changes), self.cycles)

    __repr__ = __str__
    __radd__ = __add__


def _comparison(test: Callable[[Any, Any], bool]) -> Callable[[Any, object], Any]:
    def compare(value: Any, other: object) -> Any:
        if isinstance(other, Infinite) or not isinstance(other, date):
            return NotImplemented
        if abs(years := value.year - other.year) > 1:
            return test(years, 0)
        return test(value - other, timedelta())

    return compare


for _test in (eq, ne, lt, le, gt, ge):
    setattr(Distant, f"__{_test.__name__}__", _comparison(_test))
for _name in ("utcoffset", "dst", "tzname", "timetuple"):
    setattr(Distant, _name, property(attrgetter(f"twin.{_name}")))


class DistantDate(Distant, date):
    """A DATE; see `after_cycles`."""


class DistantTimestamp(Distant, datetime):
    """A TIMESTAMP, or TIMESTAMP WITH TIME ZONE; see `after_cycles`."""

    def date(self) -> Any:
        """Its day."""
        return after_cycles(self.twin.date(), self.cycles)

    def astimezone(self, tz: Any = None) -> Any:
        """The same moment in another zone."""
        return after_cycles(self.twin.astimezone(tz), self.cycles)

    def timestamp(self) -> float:
        """The seconds since 1970."""
        return float((self - datetime(1970, 1, 1, tzinfo=self.tzinfo and UTC)).total_seconds())


def after_cycles(value: Any, cycles: int) -> Any:
    """One of Python's dates or timestamps, moved by so many times 400 years. Raises `DatetimeOverflowError`."""
    year = value.year + CYCLE_YEARS * cycles
    if MINYEAR <= year <= MAXYEAR:
        return value.replace(year=year)
    is_date, ordinal = not isinstance(value, datetime), value.toordinal() + _CYCLE.days * cycles
    if not _FIRST_DAY <= ordinal <= (_LAST_DAY if is_date else _LAST_DAY_OF_TIMESTAMPS):
        raise DatetimeOverflowError(f"{'date' if is_date else 'timestamp'} out of range")
    twin = value.replace(year=_twin_year(year))
    day = twin.year, twin.month, twin.day
    found = DistantDate(*day) if is_date else DistantTimestamp.combine(twin, twin.timetz())
    found.twin, found.cycles = twin, (year - twin.year) // CYCLE_YEARS
    return found


def _twin_year(year: int) -> int:
    """A year with the same calendar and the same rules of time zones, far from the ends of Python's calendar."""
    if _EARLY_TWINS <= year < _LATE_TWINS:
        return year
    return (_EARLY_TWINS if year < _EARLY_TWINS else _LATE_TWINS) + year % CYCLE_YEARS


def twin_of(value: Any) -> tuple[Any, int]:
    """The inverse of `after_cycles` for any finite time. The twin has room for a cycle after it."""
    if isinstance(value, Distant):
        return value.twin, value.cycles
    year = _twin_year(value.year)
    return value.replace(year=year), (value.year - year) // CYCLE_YEARS


def by_twin[T: date](change: Callable[[Any], T], value: date) -> T:
    """`change(value)`, even if the value or the result is distant. Raises `DatetimeOverflowError`."""
    twin, cycles = twin_of(value)
    found: T = after_cycles(change(twin), cycles)
    return found


def later(value: Any, by: timedelta) -> Any:
    """`value + by`, even if the value or the result is distant. Raises `DatetimeOverflowError`."""
    twin, cycles = twin_of(value)
    more, days = divmod(by.days, _CYCLE.days)
    rest = timedelta(days, by.seconds, by.microseconds)
    return after_cycles(twin + rest, cycles + more)


def date_of(year: int, month: int, day: int) -> date:
    """Like `date`. Raises `ValueError` if the month has no such day, or `DatetimeOverflowError`."""
    if MINYEAR <= year <= MAXYEAR:
        return date(year, month, day)
    cycles, rest = divmod(year - _EARLY_TWINS, CYCLE_YEARS)
    found: date = after_cycles(date(_EARLY_TWINS + rest, month, day), cycles)
    return found


def date_of_ordinal(ordinal: int) -> date:
    """Like `date.fromordinal`. Raises `DatetimeOverflowError`."""
    if 0 < ordinal <= _LAST_DAY_OF_PYTHON:
        return date.fromordinal(ordinal)
    cycles, rest = divmod(ordinal - 1, _CYCLE.days)
    found: date = after_cycles(date.fromordinal(rest + 1), cycles)
    return found


def combined(day: date, clock: time) -> datetime:
    """Like `datetime.combine`. Raises `DatetimeOverflowError`."""
    if isinstance(day, Distant):
        return by_twin(lambda twin: datetime.combine(twin, clock), day)
    return datetime.combine(day, clock)


def year_of_era(year: int) -> int:
    """The number with which a year is written, before `BC` or without it."""
    return year if year > 0 else 1 - year


def with_real_year(text: str, twin_year: int, cycles: int) -> str:
    """The text of a time, from that of its twin."""
    year = twin_year + CYCLE_YEARS * cycles
    written = re.sub(rf"(?<!:\d\d\.)\b{twin_year:04d}", f"{year_of_era(year):04d}", text, count=1)
    return written if year > 0 else f"{written} BC"
