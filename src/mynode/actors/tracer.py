"""Notes when the entries of traced statements pass this node, and collects the notes of the other nodes.

`session.tracing` describes what a trace is. The ids of traced proposals begin with `TRACED`, and those of all others
are lower. So raft finds traced entries with one comparison each, and usually finds none:

    4f1c…  <  ff     not traced
    ff83…  >= ff     traced

A node answers with the notes that it has so far. Followers apply an entry shortly after the client has its reply, so
the asking node repeats its question until all have applied it, within `COLLECT_TIMEOUT_S`.
"""

from __future__ import annotations

from collections import OrderedDict, deque
from collections.abc import Callable, Iterable, Sequence
from typing import Final, Protocol, TypeAlias

import trio

from mynode.actors.inbox import Inbox
from mynode.actors.ports import PeerMessage, TraceMessage, TraceRequest, TraceResponse
from mynode.actors.published import PublishedRaft
from mynode.base.frozen import Frozen
from mynode.base.ids import TRACED, NodeId, ProposalId
from mynode.base.log import Log
from mynode.base.log_throttle import LogThrottle
from mynode.raft.messages import Entry
from mynode.session.effects import CollectedMarks
from mynode.session.tracing import Point, Trace

log = Log(__name__)

TRACES_KEPT: Final = 256
COLLECT_TIMEOUT_S: Final = 0.5
ASK_AGAIN_S: Final = 0.05
_COMMENT_CHARS: Final = 1_000

Post: TypeAlias = Callable[[NodeId, tuple[PeerMessage, ...]], bool]
"""Sends messages to a peer; see `PeerLinks.post`."""


class EndedTrace(Frozen):
    """The trace of a statement that has ended.

    Attributes:
        text: the statement without its literals.
        tail: the end of its original text, where a comment may name a parent trace.
    """

    trace: Trace
    text: str
    tail: str


class Traces(Protocol):
    """What sessions use of their node's `Tracer`."""

    def ended(self, trace: Trace, sql: str, text: str) -> None:
        """See `Tracer.ended`."""

    async def collect(self, proposals: Sequence[ProposalId]) -> CollectedMarks:
        """See `Tracer.collect`."""


class Tracer:
    """The notes of one node. Raft and state_machine note points, and sessions wait for answers.

    Args:
        now_us: the cluster's time in µs since 1970.

    Invariant: `_notes` has at most `TRACES_KEPT` proposals, with at most one time for each node and point.
    """

    def __init__(self, node_id: NodeId, *, now_us: Callable[[], int], post: Post, raft: PublishedRaft) -> None:
        self._node_id = node_id
        self._now_us = now_us
        self._post = post
        self._raft = raft
        self._notes: OrderedDict[ProposalId, dict[tuple[NodeId, int], int]] = OrderedDict()
        self._unsynced: deque[tuple[int, ProposalId]] = deque()
        """Traced proposals that are appended but not durable, with the numbers of their persists."""
        self._news = trio.Event()
        self._exporter: Inbox[EndedTrace] | None = None
        self._throttle = LogThrottle()

    # --- exporting ---------------------------------------------------------------------------------------------------

    def subscribe(self) -> Inbox[EndedTrace]:
        """The inbox for the traces that end from now on."""
        self._exporter = Inbox(TRACES_KEPT)
        return self._exporter

    def ended(self, trace: Trace, sql: str, text: str) -> None:
        """A traced statement has ended. If the subscriber is too far behind, its trace is dropped."""
        if self._exporter is None or self._exporter.offer(EndedTrace(trace, text, sql[-_COMMENT_CHARS:])):
            return
        if (left_out := self._throttle.due("dropped")) is not None:
            log.warning("traces dropped", reason="the collector is too slow", **left_out)

    # --- called by raft and state_machine ----------------------------------------------------------------------------

    def appended(self, entries: Iterable[Entry], persist: int) -> None:
        """Note that these entries are in the log. They become durable with the persist of this number."""
        for entry in entries:
            if entry.proposal_id >= TRACED:
                self._note(entry.proposal_id, self._node_id, Point.APPENDED, self._now_us())
                self._unsynced.append((persist, entry.proposal_id))

    def synced(self, persist: int) -> None:
        """All persists up to this number are durable."""
        while self._unsynced and self._unsynced[0][0] <= persist:
            self._note(self._unsynced.popleft()[1], self._node_id, Point.SYNCED, self._now_us())

    def reached(self, point: Point, entries: Iterable[Entry]) -> None:
        """Note that these entries have reached a later point: committed or applied."""
        for entry in entries:
            if entry.proposal_id >= TRACED:
                self._note(entry.proposal_id, self._node_id, point, self._now_us())

    def _note(self, proposal: ProposalId, node: NodeId, point: int, at_us: int) -> None:
        notes = self._notes.setdefault(proposal, {})
        notes.setdefault((node, point), at_us)
        if len(self._notes) > TRACES_KEPT:
            self._notes.popitem(last=False)

    # --- other nodes -------------------------------------------------------------------------------------------------

    def receive(self, sender: NodeId, message: TraceMessage) -> None:
        """Answer another node, or take its answer."""
        match message:
            case TraceRequest(proposals):
                notes = [
                    (proposal, point, at_us)
                    for proposal in proposals
                    for (node, point), at_us in self._notes.get(proposal, {}).items()
                    if node == self._node_id
                ]
                self._post(sender, (TraceResponse(tuple(notes)),))
            case TraceResponse(notes):
                for proposal, point, at_us in notes:
                    if proposal in self._notes:
                        self._note(proposal, sender, point, at_us)
                self._news.set()

    async def collect(self, proposals: Sequence[ProposalId]) -> CollectedMarks:
        """What all nodes have noted about these proposals."""
        if proposals:
            with trio.move_on_after(COLLECT_TIMEOUT_S):
                while late := self._have_not_applied(proposals[-1]):
                    self._news = trio.Event()
                    for peer in late:
                        self._post(peer, (TraceRequest(tuple(proposals)),))
                    with trio.move_on_after(ASK_AGAIN_S):
                        await self._news.wait()
        marks = [
            (at_us, node, point)
            for proposal in proposals
            for (node, point), at_us in self._notes.get(proposal, {}).items()
        ]
        return CollectedMarks(self._node_id, tuple(marks))

    def _have_not_applied(self, proposal: ProposalId) -> list[NodeId]:
        notes = self._notes.get(proposal, {})
        members = self._raft.membership.members
        return [peer for peer in members if peer != self._node_id and (peer, Point.APPLIED) not in notes]
