"""The settings that decide how a session reads and writes dates, and how it writes floats and binary data.

Time zones (`time_zones`) and intervals (`interval_texts`) have their own modules.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final, NamedTuple


class Styles(NamedTuple):
    """The values of `datestyle`, `extra_float_digits` and `bytea_output`.

    Attributes:
        date_order: the order of the fields in `01/02/03`: MDY, DMY or YMD.
        float_digits: 1 writes floats exactly. Below that, it is added to the digits that the type always keeps.
        escapes_bytes: whether BYTEA is written with escapes, instead of hexadecimal digits.
        date_format: how dates are written: ISO, SQL, Postgres or German.
    """

    date_order: str = "MDY"
    float_digits: int = 1
    escapes_bytes: bool = False
    date_format: str = "ISO"

    @staticmethod
    def of(settings: Mapping[str, str]) -> Styles:
        """The styles for these settings, as SHOW returns them. `USUAL_STYLES` if they have their defaults."""
        found = Styles(
            settings.get("datestyle", "MDY")[-3:],
            min(1, int(settings.get("extra_float_digits", 1))),
            settings.get("bytea_output") == "escape",
            settings.get("datestyle", "ISO").partition(",")[0],
        )
        return USUAL_STYLES if found == USUAL_STYLES else found


USUAL_STYLES: Final = Styles()
_STYLES: Final[ContextVar[Styles]] = ContextVar("styles of the session", default=USUAL_STYLES)
styles: Final = _STYLES.get
"""The styles of the current statement; the usual ones outside a session."""


def use_styles(new: Styles) -> None:
    """Set the styles for this task, until the next call."""
    if _STYLES.get() is not new:
        _STYLES.set(new)


@contextmanager
def usual_styles() -> Iterator[None]:
    """Ignore the session's styles in this block, for texts and values that all sessions share."""
    before = _STYLES.get()
    use_styles(USUAL_STYLES)
    try:
        yield
    finally:
        use_styles(before)
