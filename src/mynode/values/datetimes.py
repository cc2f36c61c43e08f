"""Values of DATE, TIMESTAMP and TIME, and their text form.

Dates and timestamps are Python's: from year 1 to 9999 of the Gregorian calendar, with microseconds. For other years,
see `distant_times`, and for `infinity`, `infinite_times`. A timestamp with a time zone is stored in UTC, and shown in
the session's time zone.

A time of day is from 00:00:00 to 24:00:00. Python has no value for that end, so it is an `EndOfDay`.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from datetime import MAXYEAR, MINYEAR, UTC, date, datetime, time, timedelta, timezone
from functools import lru_cache
from typing import Final

from msgspec import json

from mynode.values.distant_times import DistantTimestamp, combined, date_of_ordinal, later, twin_of, with_real_year
from mynode.values.infinite_times import (
    Infinite,
    infinite_timestamp,
)
from mynode.values.styles import styles
from mynode.values.time_zones import in_zone, offset_at, session_zone

EPOCH: Final = datetime(1970, 1, 1)
EPOCH_UTC: Final = EPOCH.replace(tzinfo=UTC)
MICROSECOND: Final = timedelta(microseconds=1)
MICROSECOND_DIGITS: Final = 6
SECOND: Final = timedelta(seconds=1)
DAY: Final = timedelta(days=1)

MONTHS: Final = (
    "January", "February", "March", "April", "May", "June",
    "July", "August", "September", "October", "November", "December",
)  # fmt: skip
DAYS: Final = ("Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday")
_BETWEEN_FIELDS: Final = {"SQL": "/", "Postgres": "-", "German": "."}


class ZonedTime(time):
    """A time of day with a time zone, which is a fixed offset from UTC.

    It sorts as in SQL, not as in Python: if two times are equal in UTC, the one further east is less. So `12:00+01` is
    less than `11:00+00`.
    """

    __slots__ = ()

    @property
    def offset(self) -> timedelta:
        """How far the time zone is east of UTC."""
        return self.utcoffset() or timedelta()

    def _order(self) -> tuple[timedelta, timedelta]:
        return since_midnight(self) - self.offset, -self.offset

    def __eq__(self, other: object) -> bool:
        return isinstance(other, ZonedTime) and self._order() == other._order()

    def __ne__(self, other: object) -> bool:
        return not self == other

    def __hash__(self) -> int:
        return hash(self._order())

    def __lt__(self, other: time) -> bool:
        return isinstance(other, ZonedTime) and self._order() < other._order()

    def __le__(self, other: time) -> bool:
        return isinstance(other, ZonedTime) and self._order() <= other._order()

    def __gt__(self, other: time) -> bool:
        return isinstance(other, ZonedTime) and self._order() > other._order()

    def __ge__(self, other: time) -> bool:
        return isinstance(other, ZonedTime) and self._order() >= other._order()


class EndOfDay(time):
    """24:00:00, which is later than all other times of day. Python's own code takes it for 23:59:59.999999."""

    __slots__ = ()
    hour, minute, second, microsecond = 24, 0, 0, 0

    def __eq__(self, other: object) -> bool:
        return type(other) is EndOfDay

    def __ne__(self, other: object) -> bool:
        return not self == other

    def __hash__(self) -> int:
        return self.hour

    def __lt__(self, other: time) -> bool:
        return False

    def __le__(self, other: time) -> bool:
        return self == other

    def __gt__(self, other: time) -> bool:
        return self != other

    def __ge__(self, other: time) -> bool:
        return True

    def isoformat(self, timespec: str = "auto") -> str:
        """The text form."""
        return time(0, tzinfo=self.tzinfo).isoformat(timespec).replace("00", "24", 1)

    def __repr__(self) -> str:
        return self.isoformat()


class ZonedEndOfDay(ZonedTime, EndOfDay):
    """24:00:00 with a time zone."""

    __slots__ = ()


_LAST_CLOCK: Final = (23, 59, 59, 999_999)
END_OF_DAY: Final = EndOfDay(*_LAST_CLOCK)


def time_of_day(duration: timedelta) -> time:
    """The time at this duration after midnight, up to a whole day."""
    return END_OF_DAY if duration == DAY else after_midnight(duration)


def with_offset(value: time, offset: timedelta) -> ZonedTime:
    """The time of day with this offset from UTC instead of the one that it has."""
    if isinstance(value, EndOfDay):
        return ZonedEndOfDay(*_LAST_CLOCK, timezone(offset))
    return ZonedTime(value.hour, value.minute, value.second, value.microsecond, timezone(offset))


def in_session_zone(value: time, now: datetime | None = None) -> ZonedTime:
    """The time of day with the offset that the session's time zone has now; without `now`, at the beginning of 2000."""
    return with_offset(value, offset_at(now or datetime(2000, 1, 1, tzinfo=UTC)))


def without_zone(value: time) -> time:
    """What the clock shows, as a time without a time zone."""
    return END_OF_DAY if value.hour == 24 else time(value.hour, value.minute, value.second, value.microsecond)


def since_midnight(value: time) -> timedelta:
    """How long after midnight a time of day is, by its own clock."""
    return timedelta(0, 3600 * value.hour + 60 * value.minute + value.second, value.microsecond)


def after_midnight(duration: timedelta) -> time:
    """The time of day at this duration after midnight. Whole days are ignored."""
    return (EPOCH + duration % DAY).time()


def shifted(value: datetime, by: timedelta) -> datetime:
    """`value + by`. Raises `DatetimeOverflowError`."""
    try:
        return value + by
    except OverflowError:
        distant: datetime = later(value, by)
        return distant


def date_plus_days(value: date, days: int) -> date:
    """`value + days`. Raises `DatetimeOverflowError`."""
    if isinstance(value, Infinite):
        return value
    try:
        return date.fromordinal(value.toordinal() + days)
    except ValueError, OverflowError:
        return date_of_ordinal(value.toordinal() + days)


def in_utc(value: datetime) -> datetime:
    """A time with a time zone, converted to UTC. Raises `DatetimeOverflowError`."""
    return in_zone(value, UTC)


def microseconds_of(value: datetime) -> int:
    """The microseconds since 1970 of a time in UTC or without a time zone."""
    return (value - (EPOCH if value.tzinfo is None else EPOCH_UTC)) // MICROSECOND


def microseconds_of_all(values: Sequence[datetime]) -> list[int] | None:
    """`microseconds_of` for each of one or more times. None if only some of them have a time zone."""
    epoch = EPOCH if values[0].tzinfo is None else EPOCH_UTC
    try:
        return [(value - epoch) // MICROSECOND for value in values]
    except TypeError:
        return None


def from_microseconds(count: int, *, aware: bool) -> datetime:
    """The time for a result of `microseconds_of`. Raises `DatetimeOverflowError`.

    Args:
        aware: whether the time has a time zone, which is UTC.
    """
    return shifted(EPOCH_UTC if aware else EPOCH, MICROSECOND * count)


def rounded_to(value: datetime, digits: int) -> datetime:
    """The time rounded to this many fractional digits.

    Ties round away from the year 2000, PostgreSQL's epoch. Raises `DatetimeOverflowError`.
    """
    if isinstance(value, Infinite):
        return value
    unit = 10 ** (MICROSECOND_DIGITS - digits)
    if not (rest := value.microsecond % unit):
        return value
    goes_up = 2 * rest >= unit if value.year >= 2000 else 2 * rest > unit
    return shifted(value, MICROSECOND * (unit - rest if goes_up else -rest))


def rounded_time(value: time, digits: int) -> time:
    """The time of day rounded to this many fractional digits. Raises `DatetimeOverflowError`."""
    start = datetime(2000, 1, 1)
    rounded = time_of_day(rounded_to(start + since_midnight(value), digits) - start)
    return with_offset(rounded, value.offset) if isinstance(value, ZonedTime) else rounded


def format_time(value: time) -> str:
    """The text form of a time of day: `03:04:05.5` or `03:04:05+05:30`."""
    text = without_zone(value).isoformat()
    text = text.rstrip("0") if value.microsecond else text
    return text + format_offset(value.offset) if isinstance(value, ZonedTime) else text


def format_datetime(value: date) -> str:
    """The text form in PostgreSQL's ISO style: `2026-01-02`, `2026-01-02 03:04:05.5` or `2026-01-02 03:04:05+00`."""
    if not isinstance(value, datetime) or isinstance(value, Infinite):
        return value.isoformat()
    if type(value) is DistantTimestamp:
        return _format_by_twin(format_datetime, value)
    if value.tzinfo is None:
        return _on_the_clock(value)
    if not (offset := offset_at(value)):
        return _on_the_clock(value) + "+00"
    try:
        return _on_the_clock(value + offset) + format_offset(offset)
    except OverflowError:  # In this zone, the moment is on the day after Python's last day, or before its first.
        return _format_by_twin(format_datetime, value)


def _format_by_twin(write: Callable[[date], str], value: date) -> str:
    twin, cycles = twin_of(value)
    local = twin.astimezone(session_zone()) if isinstance(twin, datetime) and twin.tzinfo else twin
    return with_real_year(write(twin), local.year, cycles)


def format_in_style(value: date) -> str:
    """The text for the session's `datestyle`: also `01/02/2026`, `02.01.2026` or `Fri Jan 02 03:04:05 2026 UTC`."""
    style = styles()
    if style.date_format == "ISO" or isinstance(value, Infinite):
        return format_datetime(value)
    if not MINYEAR < value.year < MAXYEAR:
        return _format_by_twin(format_in_style, value)
    zone = ""
    if isinstance(value, datetime) and value.tzinfo is not None:
        value = value.astimezone(session_zone())
        zone = f" {zone_abbreviation(value)}"
    order = -1 if style.date_order == "DMY" or style.date_format == "German" else 1
    day, year = f"{value.day:02d}", f"{value.year:04d}"
    text = _BETWEEN_FIELDS[style.date_format].join((*(f"{value.month:02d}", day)[::order], year))
    if not isinstance(value, datetime):
        return text
    if style.date_format != "Postgres":
        return f"{text} {format_time(value.time())}{zone}"
    words = (DAYS[value.weekday()][:3], *(MONTHS[value.month - 1][:3], day)[::order], format_time(value.time()), year)
    return " ".join(words) + zone


def zone_abbreviation(value: datetime) -> str:
    """That of the time's own zone, such as `CET`, or `+02` if it has none."""
    return (value.tzname() or "").removeprefix("UTC").removesuffix(":00") or "UTC"


def _on_the_clock(value: datetime) -> str:
    """The day and the time without the zone. `isoformat` takes ten times as long as JSON's encoder."""
    is_plain = type(value) is datetime and value.tzinfo in (None, UTC)
    text = json.encode(value)[1:].decode().replace("T", " ") if is_plain else value.isoformat(" ")
    return text[:26].rstrip("0") if value.microsecond else text[:19]


@lru_cache(64)
def format_offset(offset: timedelta) -> str:
    """`+00` or `+05:30`. Historical offsets can also have seconds."""
    seconds = round(offset.total_seconds())
    minutes, rest = divmod(abs(seconds), 60)
    text = f"{'-' if seconds < 0 else '+'}{minutes // 60:02d}"
    text += f":{minutes % 60:02d}" if minutes % 60 or rest else ""
    return text + (f":{rest:02d}" if rest else "")


def midnight(value: date) -> datetime:
    """The beginning of a day, without a time zone."""
    return infinite_timestamp(value.sign, False) if isinstance(value, Infinite) else combined(value, time())
