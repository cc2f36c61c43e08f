"""One line of the report that `mynode status` prints."""

from __future__ import annotations

from mynode.actors.ports import NodeStatus
from mynode.base.errors import MyNodeError
from mynode.base.frozen import Frozen


class StatusReport(Frozen):
    """A configured node's status, or the error from asking for it."""

    address: str
    status: NodeStatus | None
    error: MyNodeError | None
