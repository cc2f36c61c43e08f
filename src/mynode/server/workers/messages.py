"""The messages on a `link`, apart from those that the actors have anyway.

| from   | also sends                                                                                           |
|--------|------------------------------------------------------------------------------------------------------|
| core   | each `SessionQuestion`, and the messages of `actors.workers`                                |
| worker | `Lock`, `Unlock`, `Orphaned`, `AbandonProposal`, `AskNode`, `FoundSilent`, and a `Job` for the batcher |
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import Final

from mynode.actors.rpc_front.logins import Caller
from mynode.base.errors import MyNodeError
from mynode.base.frozen import Frozen
from mynode.base.ids import LogIndex, NodeId, ProposalId, SessionId, Version
from mynode.base.measures import SessionMeasures
from mynode.base.security.cluster_token import ClusterToken
from mynode.raft.effects import LeaderChange, Standing
from mynode.raft.membership import Membership
from mynode.server.membership.releases import Announced
from mynode.server.workers.feed import Base
from mynode.session.tracing import Trace
from mynode.sql.runtime.counts import Counts

TICK_S: Final = 0.25
"""The core sends `Facts` this often, and a worker sends a `Report`."""


# --- to a worker -----------------------------------------------------------------------------------------------------


class ReserveFacts(Frozen):
    """What the core's `DiskSpace` has last answered.

    Attributes:
        is_close: whether `check_own_room` fails.
        left_bytes: how much temporary files must leave free.
    """

    step_leaves: int | None
    spare_bytes: float
    is_close: bool
    left_bytes: int
    is_full: bool


class Facts(Frozen):
    """All that the core publishes. `number` is that of `Head.facts`."""

    number: int
    standing: Standing
    leader: LeaderChange | None
    membership: Membership
    silent: frozenset[NodeId]
    refusal: MyNodeError | None
    releases: Announced
    since_epoch_s: float | None
    reserve: ReserveFacts
    seal_key: bytes
    token: ClusterToken | None


class Hello(Frozen):
    """The first frame. The worker begins with this base. `started` is when the node did."""

    base: Base
    facts: Facts
    started: datetime


class Applied(Frozen):
    """Begins each later frame: the core has this version."""

    version: Version


class CatchUp(Frozen):
    """Has no content. Like any message, it makes the worker apply what the core has."""


class MoveToBase(Frozen):
    """Answered once the worker has moved to this base, and has reported that."""

    number: int


class SendReport(Frozen):
    """Answered after a `Report`."""


class Shed(Frozen):
    """The worker is busy, so idle sessions should go on elsewhere."""


class Drain(Frozen):
    """See `EndSessions`. Answered when the worker has no more sessions."""

    at_once: bool


class OpenBranch(Frozen):
    """A relay of the core has its first request for this worker. The attributes are the relay's."""

    branch: int
    caller: Caller
    user: str | None
    user_id: int | None


class BranchRequests(Frozen):
    """A batch of a relay's requests."""

    branch: int
    batch: bytes


class HoldBranch(Frozen):
    """The relay's client reads too slowly, or has caught up."""

    branch: int
    is_held: bool


class CloseBranch(Frozen):
    """The relay is closed."""

    branch: int


# --- to the core -----------------------------------------------------------------------------------------------------


class Report(Frozen):
    """A worker's state. Its first report says that it is ready.

    Attributes:
        load: the share of the last tick in which it was busy.
        batches: how many `BranchRequests` it has handled.
        has_backlog: whether messages wait for its rpc_front. They may yet open sessions.
        sessions, databases: of the sessions that have not ended completely; see `Backends.databases`.
        oldest_base, present_base: see `Feed.release`.
        damage: describes a damaged page that it has found.
        measures, counts, transactions: since its last report.
    """

    os_pid: int
    load: float
    batches: int
    has_backlog: bool
    sessions: frozenset[SessionId]
    databases: dict[int, str]
    oldest_base: int
    present_base: int
    damage: str | None
    measures: SessionMeasures
    counts: Counts | None
    transactions: dict[str, tuple[int, int]]


class FoundDamage(Frozen):
    """The last message of a worker that a damaged page ends. `words` is as `Report.damage`."""

    words: str


class FreshView(Frozen):
    """See `ReadAsk`."""


class ViewOf(Frozen):
    """See `OpenViews`."""

    at_least: Version


class Proposed(Frozen):
    """See `ProposeAsk`. The core checks the disk's reserve."""

    id: ProposalId
    command: bytes
    clients: int


class Left(Frozen):
    """For the reaper and the sweeper; see `Backends.left_indexes` and `SessionRegistry.abandoned`."""

    indexes: set[LogIndex]
    schemas: set[str]


class Traced(Frozen):
    """See `Tracer.ended`."""

    trace: Trace
    sql: str
    text: str


class FindMarks(Frozen):
    """See `Tracer.collect`."""

    proposals: Sequence[ProposalId]


class TakePlace(Frozen):
    """A client of PostgreSQL's protocol has logged in. Answer: whether the node has room for it."""


class LeavePlace(Frozen):
    """That client has gone."""


class BranchReplies(Frozen):
    """Encoded replies for a relay, and the state of its branch; see `Relay`."""

    branch: int
    items: list[bytes]
    has_admitted: bool
    is_closed: bool
