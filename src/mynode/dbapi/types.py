"""PEP 249's type objects, to compare with the type codes in `Cursor.description`, and its constructors.

A type code is the name of the SQL type, such as `bigint`. Values and parameters are `bool`, `int`, `Decimal`, `float`,
`str`, `bytes`, `date`, `datetime` (in UTC for TIMESTAMP WITH TIME ZONE, otherwise without a time zone), `time`,
`timedelta` and `uuid.UUID`. `ROWID` equals no type code.
"""

from __future__ import annotations

import re
from datetime import UTC, date, datetime, time
from typing import Final

_MODIFIERS: Final = re.compile(r"\([0-9,]+\)")


class TypeObject:
    """Equals each of its type names, also with modifiers: `numeric(10,2)`."""

    def __init__(self, name: str, *type_names: str) -> None:
        self._name = name
        self._type_names = frozenset(type_names)

    def __eq__(self, other: object) -> bool:
        return other is self or (isinstance(other, str) and _MODIFIERS.sub("", other) in self._type_names)

    def __hash__(self) -> int:
        return hash(self._name)

    def __repr__(self) -> str:
        return self._name

    def __reduce__(self) -> str:
        """Each exists only once, so `pickle` and `copy` look it up in this module by its name."""
        return self._name


STRING: Final = TypeObject("STRING", "text", "character varying", "character", "bpchar", "name")
BINARY: Final = TypeObject("BINARY", "bytea")
NUMBER: Final = TypeObject(
    "NUMBER", "boolean", "smallint", "integer", "bigint", "numeric", "real", "double precision", "oid"
)
DATETIME: Final = TypeObject(
    "DATETIME",
    "date",
    "timestamp without time zone",
    "timestamp with time zone",
    "time without time zone",
    "time with time zone",
    "interval",
)
ROWID: Final = TypeObject("ROWID")

Binary = bytes
Date = date
Time = time
Timestamp = datetime


def _date_from_ticks(ticks: float) -> date:
    """The date in UTC, from seconds since 1970."""
    return datetime.fromtimestamp(ticks, UTC).date()


def _timestamp_from_ticks(ticks: float) -> datetime:
    """The time in UTC, from seconds since 1970."""
    return datetime.fromtimestamp(ticks, UTC)


def _time_from_ticks(ticks: float) -> time:
    """The time of day in UTC, from seconds since 1970."""
    return datetime.fromtimestamp(ticks, UTC).time()


DateFromTicks = _date_from_ticks
TimeFromTicks = _time_from_ticks
TimestampFromTicks = _timestamp_from_ticks
