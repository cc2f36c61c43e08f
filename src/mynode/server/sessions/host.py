"""The node as its sessions see it. Each method reads a published value, posts a message, or yields an effect."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass
from typing import Any, override

from mynode.actors.cluster_messages import ListBackends, SignalBackend
from mynode.actors.inbox import Inbox
from mynode.actors.protocol import WakeUp
from mynode.actors.published import PublishedNotifications, PublishedRaft
from mynode.actors.state_machine.newest_view import NewestView
from mynode.actors.tracer import Traces
from mynode.actors.workers import (
    AskCore,
    Workers,
)
from mynode.base.ids import NodeId, Version
from mynode.base.pausing import NodeRequest, wait_for
from mynode.mvcc.view import ReadView
from mynode.server.membership.releases import PeerReleases
from mynode.server.requests.cluster_client import peers_for
from mynode.server.sessions.cluster_services import Spread
from mynode.session.host import Host, ReadFigures
from mynode.session.notification_log import NotificationLog
from mynode.session.tracing import Trace
from mynode.sql.runtime.counts import Counts, PackedCounts, ReadCounts, Reset
from mynode.sql.runtime.lock_questions import Blockers, FindBlockers, ListLocks, ListWaits, LockList
from mynode.sql.runtime.session import BackendRow


@dataclass(frozen=True, slots=True)
class NodeHost(Host):
    """`ClusterServices.perform` carries out its effects."""

    node_id: NodeId
    raft: PublishedRaft
    newest: NewestView
    notified: PublishedNotifications
    releases: PeerReleases
    tracer: Traces
    sweeper: Inbox[WakeUp]
    reaper: Inbox[WakeUp]
    workers: Workers
    knows_rights: Callable[[], bool]
    system_id: int = 0

    @property
    @override
    def has_workers(self) -> bool:
        return self.workers.exist

    @override
    def ask_core(self, request: ReadCounts | Reset | ReadFigures) -> Any:
        return wait_for(AskCore(request))

    @override
    def pids(self) -> range | None:
        return self.workers.pids(self.node_id)

    @override
    def is_leader(self) -> bool:
        return self.raft.leads

    @override
    def newest_view(self) -> ReadView:
        return self.newest.value

    @override
    def has_newest_rights(self) -> bool:
        return self.knows_rights()

    @override
    def notifications(self) -> NotificationLog:
        return self.notified.log

    @override
    def note_listeners(self, *, has_any: bool) -> None:
        self.notified.are_wanted = has_any

    @override
    def older_members(self, subjects: Collection[str]) -> Collection[NodeId]:
        return self.releases.older_members(subjects)

    @override
    def origin(self, view: ReadView) -> int:
        return self.releases.origin(view)

    @override
    def sessions_elsewhere(self, pid: int | None) -> Sequence[BackendRow]:
        has_others = self.workers.exist or peers_for(pid, self.node_id, self.raft.membership)
        return wait_for(ListBackends(pid)) if has_others else ()

    @override
    def signal_elsewhere(self, pid: int, terminates: bool) -> bool:
        answer: bool = wait_for(SignalBackend(pid, terminates))
        return answer

    @override
    def counts_elsewhere(self, request: ReadCounts) -> Sequence[Counts | None]:
        answers = self._ask_peers(request)
        return [Counts.unpacked(each.packed) if isinstance(each, PackedCounts) else None for each in answers]

    @override
    def reset_elsewhere(self, reset: Reset) -> None:
        self._ask_peers(reset)

    def _ask_peers(self, request: ReadCounts | Reset) -> Sequence[object]:
        peers = peers_for(None, self.node_id, self.raft.membership)
        return wait_for(request) if peers else ()

    @override
    def locks(self, question: ListLocks | ListWaits) -> LockList | None:
        answer: LockList | None = wait_for(question)
        return answer

    @override
    def blockers(self, question: FindBlockers) -> Blockers:
        answer: Blockers = wait_for(question)
        return answer

    @override
    def vacuum(self, request: NodeRequest) -> None:
        wait_for(request)

    @override
    def spread(self, version: Version) -> None:
        wait_for(Spread(version))

    @override
    def left_temporary(self) -> None:
        self.sweeper.offer(WakeUp())

    @override
    def left_id(self) -> None:
        self.reaper.offer(WakeUp())

    @override
    def traced(self, trace: Trace, sql: str, without_literals: str) -> None:
        self.tracer.ended(trace, sql, without_literals)
