"""The session settings that affect the meaning of a statement and the constants in its plan."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, tzinfo
from typing import TypeAlias

from mynode.relation.names import SearchPath, search_path
from mynode.values.interval_texts import USUAL_STYLE, interval_style, use_interval_style
from mynode.values.styles import Styles, styles, usual_styles
from mynode.values.time_zones import session_zone, use_session_zone

SessionContext: TypeAlias = tuple[tzinfo, str, Styles, SearchPath]


def session_context() -> SessionContext:
    """The time zone, the styles of values and the search path of the current statement."""
    return session_zone(), interval_style(), styles(), search_path()


@contextmanager
def as_stored(*, in_utc: bool = False) -> Iterator[None]:
    """In this block, constants are read and written in the styles of stored definitions, not in the session's.

    Stored times have their offsets, so the time zone matters only for text from older versions, which read it in the
    session's zone. Indexes and generated columns have always used UTC.
    """
    zone, style = session_zone(), interval_style()
    use_session_zone(UTC if in_utc else zone)
    use_interval_style(USUAL_STYLE)
    try:
        with usual_styles():
            yield
    finally:
        use_session_zone(zone)
        use_interval_style(style)
