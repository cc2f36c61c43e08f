"""The session settings that affect the meaning of a statement and the constants in its plan."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, tzinfo
from typing import TypeAlias

from mynode.relation.names import SearchPath, search_path, use_search_path
from mynode.sql.binding.older_rules import older_rules
from mynode.values.interval_texts import USUAL_STYLE, interval_style, use_interval_style
from mynode.values.styles import USUAL_STYLES, Styles, styles, use_styles
from mynode.values.time_zones import session_zone, use_session_zone

SessionContext: TypeAlias = tuple[tzinfo, str, Styles, SearchPath]


def session_context() -> SessionContext:
    """The time zone, the styles of values and the search path of the current statement."""
    return session_zone(), interval_style(), styles(), search_path()


@contextmanager
def in_session(session: SessionContext) -> Iterator[None]:
    """A block with these settings, as for a late part of a plan whose session may have changed them since."""
    before = session_context()
    _use(*session)
    try:
        yield
    finally:
        _use(*before)


def _use(zone: tzinfo, of_intervals: str, of_others: Styles, path: SearchPath) -> None:
    use_session_zone(zone)
    use_interval_style(of_intervals)
    use_styles(of_others)
    use_search_path(path)


@contextmanager
def as_stored(*, in_utc: bool = False) -> Iterator[None]:
    """In this block, constants are read and written in the styles of stored definitions, not in the session's.

    Stored times have their offsets, so the time zone matters only for text from older versions, which read it in the
    session's zone. Indexes and generated columns have always used UTC.
    """
    with in_session((UTC if in_utc else session_zone(), USUAL_STYLE, USUAL_STYLES, search_path())), older_rules():
        yield
