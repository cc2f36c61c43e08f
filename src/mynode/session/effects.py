"""The effects that a `Session`, or the `Lane`, yields to its actor, and the results that it gets for them."""

from __future__ import annotations

from typing import TypeAlias

from mynode.base.frozen import Frozen
from mynode.base.ids import NodeId, ProposalId, Version
from mynode.machine.commands import Command
from mynode.machine.outcomes import Outcome
from mynode.mvcc.keyspace import Areas
from mynode.mvcc.view import ReadView
from mynode.session.api import StatementReply, StatementRequest
from mynode.session.claims_api import ClaimResponse, ClaimWait
from mynode.session.lane_api import LaneAnswer


class OpenView(Frozen):
    """Asks for the newest view of this node, at least of version `at_least`. No round trip. Result: a `ReadView`."""

    at_least: Version


class OpenFreshView(Frozen):
    """Asks for a view with every write that any node has acknowledged so far (read index). Result: a `ReadView`."""


class GoFirst(Frozen):
    """Asks for precedence over all proposals that write into these areas. Result: a `HeadStart`.

    Precedence lasts until the next proposal or the end of the steps, but only for a short time.
    """

    areas: Areas


class HeadStart(Frozen):
    """A view, and the id that `Propose` must use. Data in the areas normally stays unchanged until that proposal."""

    proposal: ProposalId
    view: ReadView


class Propose(Frozen):
    """Puts a command into the raft log. Result: its `Outcome`, when it is applied on this node.

    `trace` is the proposal's id if it is traced; otherwise the node chooses one.
    """

    command: Command
    head_start: HeadStart | None = None
    trace: ProposalId | None = None


class RunInLane(Frozen):
    """Runs a statement in the hot lane on the leader's node. Result: a `LaneAnswer`, within a bounded time."""

    request: StatementRequest


class Claim(Frozen):
    """Claims rows for the open transaction, until it ends. Result: a `ClaimResponse`.

    `patience_ms` limits the wait for other transactions (0: no limit). After that, the step gets
    `LockNotAvailableError`.
    """

    keys: tuple[bytes, ...]
    is_shared: bool
    wait: ClaimWait
    patience_ms: int


class Limit(Frozen):
    """Limits the statement to `timeout_ms` from its arrival. The client can allow less. 0: no limit. Result: None."""

    timeout_ms: int


class Backoff(Frozen):
    """Waits for a short, random time before a retry; the time grows with each attempt. Result: None."""

    attempt: int


class CollectMarks(Frozen):
    """Asks all nodes when these traced proposals passed them. Result: `CollectedMarks`, within a bounded time."""

    proposals: tuple[ProposalId, ...]


class CollectedMarks(Frozen):
    """The answer to `CollectMarks`.

    Attributes:
        node: the node on which the session runs.
        marks: times in µs since 1970, nodes, and points (`session.tracing.Point`).
    """

    node: NodeId
    marks: tuple[tuple[int, NodeId, int], ...]


class Emit(Frozen):
    """Sends a reply to the client, and waits while the client does not read. Result: None."""

    reply: StatementReply


SessionEffect: TypeAlias = (
    OpenView | OpenFreshView | GoFirst | Propose | RunInLane | Claim | Limit | Backoff | CollectMarks | Emit
)
Answer: TypeAlias = ReadView | HeadStart | Outcome | LaneAnswer | ClaimResponse | CollectedMarks | None
