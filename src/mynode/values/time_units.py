"""The units of time, such as `hour`, and their other names."""

from __future__ import annotations

from typing import Final

_UNIT_CHARS: Final = 10
"""PostgreSQL compares only the first characters of a unit, so `microsecondsago` is accepted, too."""
_ALIASES: Final = {
    alias: unit
    for unit, aliases in {
        "microseconds": "microsecon us usec usecs usecond useconds",
        "milliseconds": "millisecon ms msec msecs msecond mseconds",
        "second": "second seconds s sec secs",
        "minute": "minute minutes m min mins",
        "hour": "hour hours h hr hrs",
        "day": "day days d",
        "week": "week weeks w",
        "month": "month months mon mons",
        "quarter": "quarter qtr",
        "year": "year years y yr yrs",
        "decade": "decade decades dec decs",
        "century": "century centuries c cent",
        "millennium": "millennium millennia mil mils",
        "timezone": "timezone",
        "timezone_hour": "timezone_h",
        "timezone_minute": "timezone_m",
        "julian": "julian j jd",
    }.items()
    for alias in aliases.split()
}


def unit_named(text: str) -> str:
    """The unit's usual name; for an unknown unit, the beginning of the text in lower case."""
    if text in _ALIASES:
        return _ALIASES[text]
    unit = text[:_UNIT_CHARS].lower()
    return _ALIASES.get(unit, unit)
