"""What sessions need from the node that hosts them, beyond the effects that their steps yield."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Any

from mynode.base.frozen import Frozen
from mynode.base.ids import NodeId, Version
from mynode.base.pausing import NodeRequest
from mynode.mvcc.cluster_version import cluster_origin
from mynode.mvcc.view import ReadView
from mynode.session.notification_log import NotificationLog
from mynode.session.tracing import Trace
from mynode.sql.runtime.counts import Counts, ReadCounts, Reset
from mynode.sql.runtime.lock_questions import Blockers, FindBlockers, ListLocks, ListWaits, LockList
from mynode.sql.runtime.session import BackendRow


class ReadFigures(Frozen):
    """Asks the core for the `NodeFigures`."""


class Host:
    """This class is the host of sessions without a node, as in tests. A node has `server.sessions.host.NodeHost`.

    The methods that wait raise the errors of `base.pausing.wait_for`.
    """

    system_id: int = 0
    """The cluster's id as a number."""

    @property
    def has_workers(self) -> bool:
        """Whether the node has sessions in several processes."""
        return False

    def ask_core(self, request: ReadCounts | Reset | ReadFigures) -> Any:
        """Wait for the result for the whole node. Only if it `has_workers`."""

    def pids(self) -> range | None:
        """The process ids that this process may give to sessions, unless these are all of its node's."""
        return None

    def is_leader(self) -> bool:
        """Whether this node leads."""
        return True

    def newest_view(self) -> ReadView | None:
        """The newest view of this node."""
        return None

    def has_newest_rights(self) -> bool:
        """Whether `newest_view` has every change of rights that has been acknowledged by now."""
        return True

    def notifications(self) -> NotificationLog:
        """Those up to `newest_view`."""
        return NotificationLog()

    def note_listeners(self, *, has_any: bool) -> None:
        """A session has begun or ceased to listen on a channel."""

    def older_members(self, subjects: Collection[str]) -> Collection[NodeId]:
        """See `mvcc.cluster_version.OLDER_MEMBERS`."""
        return ()

    def origin(self, view: ReadView) -> int:
        """The format with which the cluster began, given a fresh view."""
        return cluster_origin(view)

    def sessions_elsewhere(self, pid: int | None) -> Sequence[BackendRow]:
        """Wait for the rows of other nodes' sessions: all of them, or the one with this process id."""
        return ()

    def signal_elsewhere(self, pid: int, terminates: bool) -> bool:
        """Like `Backends.signal`, for a session of another node. It waits."""
        return False

    def counts_elsewhere(self, request: ReadCounts) -> Sequence[Counts | None]:
        """Wait for the counts of each other node; None for one that does not answer."""
        return ()

    def reset_elsewhere(self, reset: Reset) -> None:
        """Wait until the other nodes have carried it out, except those that do not answer."""

    def locks(self, question: ListLocks | ListWaits) -> LockList | None:
        """Wait for the leader's list of locks."""
        return LockList()

    def blockers(self, question: FindBlockers) -> Blockers:
        """Wait for the leader's list of the sessions that block another."""
        return Blockers()

    def vacuum(self, request: NodeRequest) -> None:
        """Wait for the work of VACUUM FULL."""

    def spread(self, version: Version) -> None:
        """Wait until `has_newest_rights` holds nowhere without this version."""

    def left_temporary(self) -> None:
        """A session no longer uses its temporary tables."""

    def left_id(self) -> None:
        """A transaction that has taken an id is over, and has not committed under it."""

    def traced(self, trace: Trace, sql: str, without_literals: str) -> None:
        """A traced statement has ended."""
