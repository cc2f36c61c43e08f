"""A short query that needs a fresh view, but can run on the newest one while that is on its way."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from msgspec import Struct

from mynode.base.ids import Version
from mynode.base.invariant import unreachable
from mynode.mvcc.view import ReadView

if TYPE_CHECKING:
    from mynode.session.data import SessionData
    from mynode.session.state import SessionState


class EarlyQuery[T](Struct, eq=False):
    """An effect like `OpenFreshView`. Before its driver answers, it may call `run_early`.

    Invariant: what an early run returns, and what it sets in the session, count only if the fresh view has the same
    version. Otherwise the query runs again.
    """

    data: SessionData
    query: Callable[[ReadView], T]
    _early: tuple[T, Version, SessionState, SessionState] | None = None

    def run_early(self, view: ReadView) -> None:
        """Run the query on a view that may be outdated. Raises what the query raises."""
        data = self.data
        before = data.state
        self._early = self.query(view), view.version, before, data.state
        data.state = before

    def result(self, fresh: object) -> tuple[T, Version]:
        """Given the answer to this effect: the result of the query, and the version of its view."""
        if not isinstance(fresh, ReadView):
            unreachable(f"a view was answered with {fresh}")
        if self._early is not None:
            result, version, before, after = self._early
            if version == fresh.version and self.data.state is before:
                self.data.state = after
                return result, version
        return self.query(fresh), fresh.version
