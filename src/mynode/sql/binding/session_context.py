"""The session settings that affect the meaning of a statement and the constants in its plan."""

from __future__ import annotations

from datetime import tzinfo
from typing import TypeAlias

from mynode.relation.names import SearchPath, search_path
from mynode.values.interval_texts import interval_style
from mynode.values.styles import Styles, styles
from mynode.values.time_zones import session_zone

SessionContext: TypeAlias = tuple[tzinfo, str, Styles, SearchPath]


def session_context() -> SessionContext:
    """The time zone, the styles of values and the search path of the current statement."""
    return session_zone(), interval_style(), styles(), search_path()
