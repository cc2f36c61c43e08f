"""The newest read view of the state. Actors share it without messages, since a view is immutable."""

from __future__ import annotations

from mynode.base.ids import Version
from mynode.base.invariant import invariant
from mynode.mvcc.view import ReadView


class NewestView:
    """The newest state that this node has applied. Readers that need a newer one send `OpenViews` and wait.

    Most statements find their view here, which saves them a request to state_machine.

    Attributes:
        value: the newest view.

    Invariant: the version never decreases. Only state_machine calls `show`.
    """

    __slots__ = ("value",)

    def __init__(self, view: ReadView) -> None:
        self.value = view

    def show(self, view: ReadView) -> None:
        """Replace the view by a newer one."""
        invariant(view.version >= self.value.version, "the newest view never gets older")
        self.value = view

    def at_least(self, version: Version) -> ReadView | None:
        """The newest view, or None if this version is not applied yet."""
        view = self.value
        return view if view.version >= version else None
