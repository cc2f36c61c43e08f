"""Reads and writes intervals as text.

The session's `IntervalStyle` decides how they are written. All forms can be read in each style:

| style            | text                                             |
|------------------|--------------------------------------------------|
| postgres         | `1 year 2 mons 3 days 04:05:06`                  |
| postgres_verbose | `@ 1 year 2 mons 3 days 4 hours 5 mins 6 secs`   |
| sql_standard     | `+1-2 +3 +4:05:06`, or `1-2` without days        |
| iso_8601         | `P1Y2M3DT4H5M6S`                                 |

The fields of the first three forms are read from the last one to the first. So the unit is known before its number, and
a number before a time such as `04:05:06` is a number of days.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection
from contextvars import ContextVar
from itertools import pairwise
from typing import Final, NamedTuple

from mynode.base.frozen import Frozen
from mynode.base.sql_errors import IntervalFieldOverflowError, InvalidDatetimeError
from mynode.values.intervals import (
    DAYS_PER_MONTH,
    FIELDS,
    MICROSECONDS_PER_DAY,
    MICROSECONDS_PER_HOUR,
    MICROSECONDS_PER_MINUTE,
    MICROSECONDS_PER_SECOND,
    MONTHS_PER_YEAR,
    InfiniteInterval,
    Interval,
    infinite_interval,
    last_unit,
)
from mynode.values.time_units import unit_named

_MOST_CHARS: Final = 150
_MOST_DATE_PART: Final = 2**31 - 1
_MOST_MICROSECONDS: Final = 2**63 - 1

_MONTHS: Final = {"month": 1, "year": 12, "decade": 120, "century": 1_200, "millennium": 12_000}
_DAYS: Final = {"day": 1, "week": 7}
_MICROSECONDS: Final = {
    "microseconds": 1,
    "milliseconds": 1_000,
    "second": MICROSECONDS_PER_SECOND,
    "minute": MICROSECONDS_PER_MINUTE,
    "hour": MICROSECONDS_PER_HOUR,
}
_UNITS: Final = frozenset((*_MONTHS, *_DAYS, *_MICROSECONDS, "ago"))
_PARTS_OF_SECOND: Final = ("second", "milliseconds", "microseconds")

_FIELD: Final = re.compile(
    r"""
      (?P<clock> ([+-]?) \s* (\d+) : (\d+) (?: :(\d+) )? (\.\d*)? (?![\d:]) )
    | (?P<months> ([+-]?) \s* (\d+) - (\d+) (?![\d-]) )
    | (?P<number> [+-]? \s* \d+ (?:\.\d*)? | \.\d+ )
    | (?P<word> (?: [dhmsy] | mon ) (?![a-z/.-]) | [a-z]+ (?![\w+/.-]) )
    | (?: (?!\.\d) [^\w+-] )+
    """,
    re.VERBOSE | re.ASCII,
)
_ISO_NUMBER: Final = r"(-?(?:\d+(?:\.\d*)?|\.\d+)(?:[Ee][+-]?\d{1,3})?)"


class _IsoPart(Frozen):
    """One side of the `T` in an interval of ISO 8601.

    Attributes:
        units: by their letters, as in `1Y2M3D`.
        listed: numbers without letters, as in `1-2-3`.
        packed: numbers with all their digits, as in `00010203`.
    """

    units: dict[str, str]
    listed: re.Pattern[str]
    packed: re.Pattern[str]


_ISO_PARTS: Final = (
    _IsoPart(
        {"Y": "year", "M": "month", "D": "day", "W": "week"},
        re.compile(f"{_ISO_NUMBER}(?:-{_ISO_NUMBER}(?:-{_ISO_NUMBER})?)?", re.ASCII),
        re.compile(r"(\d{4})(\d\d)(\d\d)", re.ASCII),
    ),
    _IsoPart(
        {"H": "hour", "M": "minute", "S": "second"},
        re.compile(f"{_ISO_NUMBER}(?::{_ISO_NUMBER}(?::{_ISO_NUMBER})?)?", re.ASCII),
        re.compile(r"(\d\d)(\d\d)(\d\d(?:\.\d*)?)", re.ASCII),
    ),
)

USUAL_STYLE: Final = "postgres"
STYLES: Final = (USUAL_STYLE, "postgres_verbose", "sql_standard", "iso_8601")
_STYLE: Final[ContextVar[str]] = ContextVar("interval style of the session", default=USUAL_STYLE)
interval_style: Final = _STYLE.get
"""The interval style of the current statement; `postgres` outside a session."""


def use_interval_style(style: str) -> None:
    """Set the style for this task, until the next call."""
    if _STYLE.get() != style:
        _STYLE.set(style)


def parse_interval(text: str, fields: int = FIELDS[""]) -> Interval:
    """The interval with this text form.

    Args:
        fields: the type's fields. The last one is the unit of a number without a unit: `5` is `5 hours` for an
            INTERVAL DAY TO HOUR. And `1:02` means minutes and seconds only for an INTERVAL MINUTE TO SECOND.

    Raises `InvalidDatetimeError`, `IntervalFieldOverflowError` or `DatetimeOverflowError`.
    """
    reader = _Reader()
    shown = text if len(text) <= 60 else f"{text[:59]}…"
    text = text if len(text) <= _MOST_CHARS else ""
    if (word := text.strip().lower()) in ("infinity", "+infinity", "-infinity"):
        return infinite_interval(-1 if word[0] == "-" else 1)
    try:
        if text[:1] == "P":
            reader.read_iso(text)
        else:
            reader.read(text.lower(), last_unit(fields), fields == FIELDS["MINUTE TO SECOND"])
    except _WrongForm:
        raise InvalidDatetimeError(f'invalid input syntax for type interval: "{shown}"') from None
    except OverflowError:
        raise IntervalFieldOverflowError(f'interval field value out of range: "{shown}"') from None
    return Interval(reader.months, reader.days, reader.microseconds)


class _WrongForm(Exception):
    """The text is not an interval."""


class _Reader:
    """Adds up the parts of one text. All methods raise `_WrongForm`, or `OverflowError` if a part is out of range."""

    __slots__ = ("_known", "days", "microseconds", "months")

    def __init__(self) -> None:
        self._known: set[str] = set()
        """The units that the text has used. It cannot use one again."""
        self.months = self.days = self.microseconds = 0

    def read(self, text: str, last: str, has_minutes_first: bool) -> None:
        """Read PostgreSQL's form or the SQL standard's."""
        unit = ""
        is_ago = False
        found = _fields(text)
        if not found:
            raise _WrongForm
        kinds = [field[0] if field[0] == "ago" else field.lastgroup for field in found if field.lastgroup]
        if "ago" in kinds[:-1] or ("word", "word") in pairwise(["word", *kinds]):
            raise _WrongForm
        for field in reversed(_with_signs(found)):
            match field.lastgroup:
                case "clock":
                    self._add_clock(field, has_minutes_first)
                    unit = "day"
                case "months":
                    self._add_years_and_months(field)
                    unit = "month"
                case "number":
                    unit = unit or last
                    whole, fraction = _number(field[0])
                    self._learn(_PARTS_OF_SECOND if unit == "second" and fraction else (unit,))
                    self._add(whole, fraction, unit)
                    unit = "day" if unit == "hour" else unit  # a bare number before hours is days: `1 2 hours`
                case "word":
                    unit = unit_named(field[0])
                    is_ago = is_ago or unit == "ago"
                    if unit not in _UNITS:
                        raise _WrongForm
        if not self._known:
            raise _WrongForm
        if is_ago:
            self.months, self.days, self.microseconds = -self.months, -self.days, -self.microseconds

    def read_iso(self, text: str) -> None:
        """Read `P1Y2M3DT4H5M6S`, `P1-2-3T4:5:6` or `P00010203T040506`. Each number can have a sign."""
        for part, known in zip(text[1:].split("T", 1), _ISO_PARTS, strict=False):
            listed = known.packed.fullmatch(part) or known.listed.fullmatch(part)
            if listed is not None:
                pairs = [*zip(known.units, filter(None, listed.groups()), strict=False)]
            else:
                pairs = [(letter, number) for number, letter in re.findall(f"{_ISO_NUMBER}([A-Z])", part, re.ASCII)]
                if "".join(number + letter for letter, number in pairs) != part:
                    raise _WrongForm
            for letter, digits in pairs:
                number = float(digits)
                if letter not in known.units:
                    raise _WrongForm
                self._add(int(number), number - int(number), known.units[letter])
        if len(text) == 1:
            raise _WrongForm

    def _learn(self, units: Collection[str]) -> None:
        if not self._known.isdisjoint(units):
            raise _WrongForm
        self._known.update(units)

    def _add(self, whole: int, fraction: float, unit: str) -> None:
        """Add a number of units. Its fraction becomes months, or days and a time."""
        if unit in _MICROSECONDS:
            self._add_time(whole * _MICROSECONDS[unit], fraction * _MICROSECONDS[unit])
            return
        if abs(whole) > _MOST_DATE_PART:
            raise OverflowError
        if unit in _DAYS or unit == "month":
            self.days += whole * _DAYS.get(unit, 0)
            self.months += whole * _MONTHS.get(unit, 0)
            days = fraction * _DAYS.get(unit, DAYS_PER_MONTH)
            self.days += int(days)
            self._add_time(0, (days - int(days)) * MICROSECONDS_PER_DAY)
        elif unit in _MONTHS:
            self.months += whole * _MONTHS[unit] + round(fraction * _MONTHS[unit])
        else:
            raise _WrongForm

    def _add_time(self, microseconds: int, more: float = 0.0) -> None:
        """Add microseconds, rounding ties towards zero."""
        whole = int(more)
        rest = more - whole
        self.microseconds += microseconds + whole + (rest > 0.5) - (rest < -0.5)
        if abs(self.microseconds) > _MOST_MICROSECONDS:
            raise OverflowError

    def _add_clock(self, field: re.Match[str], has_minutes_first: bool) -> None:
        """Add `04:05`, `04:05:06.7` or, without hours, `05:06.7`."""
        self._learn(("hour", "minute", *_PARTS_OF_SECOND))
        sign, first, second, third, fraction = field.group(2, 3, 4, 5, 6)
        hour, minute, seconds = first, second, third or "0"
        if third is None and (fraction is not None or has_minutes_first):
            hour, minute, seconds = "0", first, second
        if int(minute) > 59 or int(seconds) > 60:
            raise _WrongForm if sign else OverflowError
        self._add(*_number(sign + hour), "hour")
        self._add(*_number(sign + minute), "minute")
        self._add(*_number(sign + seconds + (fraction or "")), "second")

    def _add_years_and_months(self, field: re.Match[str]) -> None:
        """Add `1-2`."""
        self._learn(("month",))
        sign, years, months = field.group(8, 9, 10)
        if int(months) >= MONTHS_PER_YEAR:
            raise OverflowError
        self._add(*_number(sign + years), "year")
        self._add(*_number(sign + months), "month")


def _number(text: str) -> tuple[int, float]:
    """The whole part of a number and its fraction, both with its sign."""
    sign = -1 if text[0] == "-" else 1
    whole, _, fraction = text.lstrip("+- \t\n\r\f\v").partition(".")
    return sign * int(whole or 0), sign * float(f"0.{fraction}0")


def _fields(text: str) -> list[re.Match[str]]:
    """The fields of a text. Spaces and punctuation are fields without a `lastgroup`."""
    fields = []
    offset = 0
    while offset < len(text):
        field = _FIELD.match(text, offset)
        if field is None:
            raise _WrongForm
        fields.append(field)
        offset = field.end()
    return fields


def _with_signs(fields: list[re.Match[str]]) -> list[re.Match[str]]:
    """The fields as the SQL standard reads them: a leading minus applies to all, if no other field has a sign.

    This holds only in the style `sql_standard`. In the others, `-1 2:03` is minus one day plus 2:03 hours.
    """
    if interval_style() != "sql_standard" or fields[0][0][0] != "-" or any(field[0][0] in "+-" for field in fields[1:]):
        return fields
    return _fields("".join(field[0] if field.lastgroup in (None, "word") else f" -{field[0]}" for field in fields)[2:])


# --- writing ---------------------------------------------------------------------------------------------------------


class _Units(NamedTuple):
    """The numbers in a text form. Each can be negative."""

    years: int
    months: int
    days: int
    hours: int
    minutes: int
    microseconds: int


def format_interval(value: Interval) -> str:
    """The text form in the session's style."""
    return str(value) if isinstance(value, InfiniteInterval) else _WRITERS[interval_style()](value)


def _usual(value: Interval) -> str:
    """`1 year 2 mons 3 days 04:05:06.5`.

    After a negative part, a positive one has a sign: `-1 days +02:00:00`.
    """
    months, days, microseconds = value.parts
    years = int(months / MONTHS_PER_YEAR)
    words = []
    sign = ""
    for count, unit in ((years, "year"), (months - MONTHS_PER_YEAR * years, "mon"), (days, "day")):
        if count:
            words.append(f"{sign if count > 0 else ''}{count} {unit}{'' if count == 1 else 's'}")
            sign = "+" if count < 0 else ""
    if microseconds or not words:
        words.append(("-" if microseconds < 0 else sign) + format_duration(abs(microseconds)))
    return " ".join(words)


def format_duration(microseconds: int) -> str:
    """Hours, minutes and seconds: `123:04:05.5`."""
    seconds, fraction = divmod(microseconds, MICROSECONDS_PER_SECOND)
    text = f"{seconds // 3600:02d}:{seconds // 60 % 60:02d}:{seconds % 60:02d}"
    return f"{text}.{fraction:06d}".rstrip("0") if fraction else text


def _units_of(value: Interval) -> _Units:
    months, days, microseconds = value.parts
    sign = -1 if microseconds < 0 else 1
    minutes, rest = divmod(abs(microseconds), MICROSECONDS_PER_MINUTE)
    years = int(months / MONTHS_PER_YEAR)
    clock = (minutes // 60, minutes % 60, rest)
    return _Units(years, months - MONTHS_PER_YEAR * years, days, *(sign * number for number in clock))


def _seconds(microseconds: int) -> str:
    whole, fraction = divmod(abs(microseconds), MICROSECONDS_PER_SECOND)
    return f"{'-' if microseconds < 0 else ''}{whole}" + (f".{fraction:06d}".rstrip("0") if fraction else "")


def _verbose(value: Interval) -> str:
    """`@ 1 year 2 mons 3 days 4 hours 5 mins 6.5 secs ago`. The first part decides whether it is `ago`."""
    *counts, microseconds = _units_of(value)
    parts = [(str(count), unit) for count, unit in zip(counts, ("year", "mon", "day", "hour", "min"), strict=True)]
    parts = [part for part in (*parts, (_seconds(microseconds), "sec")) if part[0] != "0"]
    if not parts:
        return "@ 0"
    is_ago = parts[0][0][0] == "-"
    if is_ago:
        parts = [(number[1:] if number[0] == "-" else f"-{number}", unit) for number, unit in parts]
    words = [
        f"{number} {unit}{'' if number == '1' or (number, unit) == ('-1', 'sec') else 's'}" for number, unit in parts
    ]
    return " ".join(("@", *words, *(("ago",) if is_ago else ())))


def _standard(value: Interval) -> str:
    """`1-2` or `3 4:05:06.5`, with one sign for all. Other intervals have a sign before each of the three parts."""
    units = _units_of(value)
    if not any(units):
        return "0"
    years, months, days, hours, minutes, microseconds = map(abs, units)
    clock = f"{hours}:" + format_duration(minutes * MICROSECONDS_PER_MINUTE + microseconds)[3:]
    signs = {number < 0 for number in units if number}
    if len(signs) == 2 or (any(units[:2]) and any(units[2:])):
        groups = ((units[:2], f"{years}-{months}"), (units[2:3], str(days)), (units[3:], clock))
        return " ".join(f"{'-' if min(numbers) < 0 else '+'}{text}" for numbers, text in groups)
    text = f"{years}-{months}" if any(units[:2]) else f"{days} {clock}" if days else clock
    return f"-{text}" if True in signs else text


def _iso(value: Interval) -> str:
    """`P1Y2M3DT4H5M6.5S`."""
    units = _units_of(value)
    texts = (*map(str, units[:5]), _seconds(units.microseconds))
    parts = [text + letter if text != "0" else "" for text, letter in zip(texts, "YMDHMS", strict=True)]
    clock = "".join(parts[3:])
    return f"P{''.join(parts[:3])}{f'T{clock}' if clock else ''}" if any(parts) else "PT0S"


_WRITERS: Final[dict[str, Callable[[Interval], str]]] = dict(
    zip(STYLES, (_usual, _verbose, _standard, _iso), strict=True)
)
