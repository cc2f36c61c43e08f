"""The times in JSON paths: what `.datetime()` reads, how they are compared, and their texts.

Unlike the values of TIMESTAMPTZ and TIMETZ, they keep the time zone in which they are written.
"""

from __future__ import annotations

import re
from datetime import date, datetime, time, timedelta, timezone
from typing import Final, TypeAlias

from mynode.base.sql_errors import (
    DatetimeOverflowError,
    FeatureNotSupportedError,
    InvalidJsonDatetimeError,
)
from mynode.sql.functions.date_reading import read_by_template
from mynode.values.datetimes import in_session_zone, midnight, since_midnight
from mynode.values.time_zones import to_moment

TimeItem: TypeAlias = date | time

_ISO: Final = re.compile(
    r"(?P<date>\d{4}-\d\d-\d\d)?(?:(?(date)[T ])(?P<time>\d\d:\d\d:\d\d(?:\.\d{1,6})?)"
    r"(?: ?(?P<sign>[+-])(?P<hours>\d\d?)(?::(?P<minutes>\d\d))?)?)?",
    re.ASCII,
)
_NAMES: Final = {
    "date": "date",
    "time without time zone": "time",
    "time with time zone": "timetz",
    "timestamp without time zone": "timestamp",
    "timestamp with time zone": "timestamptz",
}
"""The names of the types, and the short ones in errors."""


def time_type(item: TimeItem) -> str:
    """The name of the SQL type."""
    if not isinstance(item, (datetime, time)):
        return "date"
    zone = "without" if item.tzinfo is None else "with"
    return f"{'time' if isinstance(item, time) else 'timestamp'} {zone} time zone"


def time_text(item: TimeItem) -> str:
    """The time in the form of ISO 8601."""
    text = item.isoformat()
    return re.sub(r"(\.\d*?)0+(?!\d)", r"\1", text) if "." in text else text


def read_time(text: str, template: str | None) -> TimeItem:
    """What `.datetime(template)` returns for a string. Without a template, the text has the form of ISO 8601.

    Raises `InvalidJsonDatetimeError`, `DatetimeOverflowError`, or the errors of `read_by_template`.
    """
    if template is not None:
        return read_by_template(text, template)
    found = _ISO.fullmatch(text)
    if found is not None and text:
        try:
            return _read(found)
        except ValueError:
            raise DatetimeOverflowError(f'date/time field value out of range: "{text}"') from None
    raise InvalidJsonDatetimeError(
        f'datetime format is not recognized: "{text}"',
        hint="Use a datetime template argument to specify the input data format.",
    )


def _read(found: re.Match[str]) -> TimeItem:
    if found["time"] is None:
        return date.fromisoformat(found["date"])
    zone = None
    if found["sign"]:
        offset = timedelta(hours=int(found["hours"]), minutes=int(found["minutes"] or 0))
        zone = timezone(-offset if found["sign"] == "-" else offset)
    seconds, _, fraction = found["time"].partition(".")
    clock = time.fromisoformat(seconds).replace(microsecond=int(fraction.ljust(6, "0")), tzinfo=zone)
    return clock if found["date"] is None else datetime.combine(date.fromisoformat(found["date"]), clock)


def order_of_times(left: TimeItem, right: TimeItem, *, in_zone: bool) -> int | None:
    """Negative, zero or positive; None if one is a time of day and the other is not.

    Args:
        in_zone: whether a time without a time zone may be interpreted in the session's zone.

    Raises `FeatureNotSupportedError` if that is necessary but not allowed.
    """
    if isinstance(left, time) != isinstance(right, time):
        return None
    types = time_type(left), time_type(right)
    zoned = [type_.endswith("with time zone") for type_ in types]
    if zoned[0] != zoned[1] and not in_zone:
        source, target = (_NAMES[type_] for type_ in (types if zoned[1] else reversed(types)))
        raise FeatureNotSupportedError(
            f"cannot convert value from {source} to {target} without time zone usage",
            hint="Use *_tz() function for time zone support.",
        )
    if isinstance(left, time) and isinstance(right, time):
        pair = [_time_key(item, zoned=any(zoned)) for item in (left, right)]
        return (pair[0] > pair[1]) - (pair[0] < pair[1])
    moments = [_moment(item, zoned=any(zoned)) for item in (left, right) if not isinstance(item, time)]
    return (moments[0] > moments[1]) - (moments[0] < moments[1])


def _time_key(item: time, *, zoned: bool) -> tuple[timedelta, timedelta]:
    """A key that sorts times of day as PostgreSQL does: first the time in UTC, then the zones from east to west."""
    offset = item.utcoffset()
    if offset is None:
        offset = in_session_zone(item).offset if zoned else timedelta()
    return since_midnight(item.replace(tzinfo=None)) - offset, -offset


def _moment(item: date, *, zoned: bool) -> datetime:
    local = item if isinstance(item, datetime) else midnight(item)
    return to_moment(local) if zoned and local.tzinfo is None else local
