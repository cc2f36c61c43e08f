"""The effects that a `Session` yields to its actor, in addition to those of `transactions.effects`."""

from __future__ import annotations

from typing import Any, TypeAlias

from mynode.base.frozen import Frozen
from mynode.base.ids import NodeId, ProposalId
from mynode.session.api import StatementReply
from mynode.session.batch_messages import Job
from mynode.transactions.effects import SNAPSHOT as SNAPSHOT
from mynode.transactions.effects import LeadersView as LeadersView
from mynode.transactions.effects import Lock as Lock
from mynode.transactions.effects import OpenFreshView as OpenFreshView
from mynode.transactions.effects import OpenView as OpenView
from mynode.transactions.effects import Propose as Propose


class RunInBatch(Frozen):
    """Offers a job to the batcher on the leader. Result: a `BatchAnswer`, within a bounded time."""

    job: Job


class Limit(Frozen):
    """The statement has found a stored `statement_timeout`, so `SessionData.limit_ms` has changed. Result: None."""


class CopyLimit(Limit):
    """The statement is a part of a COPY, which has used up so much of its `statement_timeout`. Result: None."""

    spent_ms: float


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
    OpenView | OpenFreshView | Lock | Propose | RunInBatch | Limit | Backoff | CollectMarks | Emit
)
Answer: TypeAlias = Any
