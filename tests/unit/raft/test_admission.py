"""What no node without a fault says: refused, and nothing of it taken in. The module's table, row by row."""

from __future__ import annotations

from random import Random

import pytest

from mynode.base.ids import NodeId
from mynode.base.limits import MAX_TRANSACTION_BYTES
from mynode.raft.config import RaftConfig, Restored
from mynode.raft.core import RaftCore
from mynode.raft.effects import Effects, Role
from mynode.raft.events import Persisted, Receive, Tick
from mynode.raft.membership import Membership, encode_membership
from mynode.raft.messages import (
    AppendRequest,
    AppendResponse,
    Entry,
    EntryKind,
    ForwardProposals,
    Heartbeat,
    HeartbeatResponse,
    Message,
    Proposal,
    ReadIndexRequest,
    ReadIndexResponse,
    Removed,
    SnapshotChunk,
    SnapshotResponse,
    TimeoutNow,
    VoteRequest,
    VoteResponse,
)

MEMBERS = encode_membership(Membership({1: "", 2: "", 3: ""}))
CONFIG = Entry(5, 1, EntryKind.CONFIG, b"", MEMBERS)


def entry(index: int, term: int) -> Entry:
    return Entry(term, index, EntryKind.COMMAND, b"", b"")


def follower() -> RaftCore:
    """Node 1 in term 5, which node 2 leads; it has three entries, two of them committed."""
    node = RaftCore(RaftConfig(1, (1, 2, 3)), Restored(), Random(1))
    effects = node.step([Receive(2, AppendRequest(5, 0, 0, 2, (CONFIG, entry(2, 5), entry(3, 5))))])
    assert effects.objections == []
    return node


def leader() -> RaftCore:
    """Node 1 leads term 1; its log has one entry, and no heartbeat round has begun."""
    node = RaftCore(RaftConfig(1, (1, 2, 3), election_ticks=3, heartbeat_ticks=1), Restored(), Random(1))
    while node.status().role is not Role.PRE_CANDIDATE:
        node.step([Tick()])
    node.step([Receive(2, VoteResponse(1, pre_vote=True, granted=True))])
    node.step([Persisted(1), Receive(2, VoteResponse(1, pre_vote=False, granted=True))])
    assert node.status().role is Role.LEADER
    return node


def refused(node: RaftCore, sender: NodeId, message: Message) -> str:
    """Why the node refuses it; it is as if it had not come."""
    before = node.status()
    effects = node.step([Receive(sender, message)])
    [objection] = effects.objections
    assert objection.sender == sender
    assert effects == Effects(objections=[objection])
    assert node.status() == before
    node.check_invariants()
    return objection.reason


FAR = 5 + 2**32 + 1
CHUNK = SnapshotChunk(FAR, 9, 5, MEMBERS, 0, b"", 0, is_last=False)


@pytest.mark.parametrize(
    "message",
    [
        VoteRequest(FAR, 1, 1, pre_vote=False, transfer=True),
        VoteRequest(2**63 - 1, 1, 1, pre_vote=True, transfer=False),
        VoteResponse(FAR, pre_vote=False, granted=False),
        AppendRequest(FAR, 3, 5, 0, ()),
        AppendResponse(FAR, False, 0, 0, 0, 0),
        Heartbeat(FAR, 0, 1),
        HeartbeatResponse(FAR, 1, 0, 0),
        ReadIndexRequest(FAR, 1),
        ReadIndexResponse(FAR, 1, 1),
        ForwardProposals(FAR, ()),
        TimeoutNow(FAR),
        CHUNK,
        SnapshotResponse(FAR, 1, 1, 1),
        Removed(FAR, 9),
    ],
    ids=lambda message: type(message).__name__,
)
def test_no_message_ends_all_elections(message: Message) -> None:
    """Terms are counted with 63 bits: a node in the last one could elect nobody any more."""
    assert refused(follower(), 3, message) == f"term {message.term} is more than 2**32 above 5"


def test_many_messages_that_come_together_raise_the_term_no_further_than_one() -> None:
    node = follower()
    steps = [Receive(3, ReadIndexRequest(5 + number * 2**32, 1)) for number in range(1, 100)]
    assert len(node.step(steps).objections) == 98
    assert node.status().term == 5 + 2**32


@pytest.mark.parametrize(
    "message",
    [
        Heartbeat(5, 0, 1),
        AppendRequest(5, 3, 5, 0, ()),
        SnapshotChunk(5, 9, 5, MEMBERS, 0, b"", 0, is_last=False),
        TimeoutNow(5),
        Removed(5, 9),
    ],
    ids=lambda message: type(message).__name__,
)
def test_a_term_has_one_leader(message: Message) -> None:
    assert refused(follower(), 3, message) == "it claims to lead term 5, but node 2 does"
    assert follower().step([Receive(2, message)]).objections == []


def test_nobody_tells_a_leader_that_another_one_leads() -> None:
    assert refused(leader(), 2, Heartbeat(1, 0, 1)) == "it claims to lead term 1, but node 1 does"


@pytest.mark.parametrize(
    ("message", "reason"),
    [
        (VoteRequest(6, 9, 6, pre_vote=False, transfer=False), "its log ends with entry 9 of term 6"),
        (VoteRequest(6, 9, 0, pre_vote=False, transfer=False), "its log ends with entry 9 of term 0"),
        (VoteRequest(6, 0, 5, pre_vote=True, transfer=False), "its log ends with entry 0 of term 5"),
        (AppendRequest(6, 0, 0, 0, (entry(1, 6),)), "does not begin with a configuration"),
        (AppendRequest(6, 3, 7, 0, ()), "an entry of term 7 is in the log of term 6"),
        (AppendRequest(6, 3, 5, 0, (entry(4, 7),)), "entry 4 is of term 7, after one of 5, in term 6"),
        (AppendRequest(6, 3, 5, 0, (entry(4, 6), entry(5, 5))), "entry 5 is of term 5, after one of 6"),
        (AppendRequest(6, 2, 4, 0, ()), "entry 2 differs from the committed one"),
        (AppendRequest(6, 0, 3, 0, ()), "entry 0 differs from the committed one"),
        (AppendRequest(6, 1, 5, 0, (entry(2, 6),)), "entry 2 differs from the committed one"),
        (Heartbeat(6, 4, 1), "it commits entry 4 of a log that ends at 3"),
        (SnapshotChunk(6, 9, 7, MEMBERS, 0, b"", 0, is_last=False), "a snapshot up to entry 9 of term 7"),
        (SnapshotChunk(6, 0, 5, MEMBERS, 0, b"", 0, is_last=False), "a snapshot up to entry 0 of term 5"),
        (Removed(6, 0), "without naming a configuration"),
    ],
)
def test_a_log_that_cannot_be_is_refused(message: Message, reason: str) -> None:
    assert reason in refused(follower(), 3, message)


def test_what_is_late_is_no_lie() -> None:
    """Entries of an earlier leader that were replaced since, and what it had committed."""
    node = follower()
    assert node.step([Receive(3, AppendRequest(4, 1, 4, 2, (entry(2, 4),)))]).objections == []
    assert node.step([Receive(3, Heartbeat(4, 9, 1))]).objections == []


@pytest.mark.parametrize(
    ("message", "reason"),
    [
        (AppendResponse(1, True, 2, 0, 0, 0), "it acknowledges entry 2, but the log ends at 1"),
        (HeartbeatResponse(1, 0, 2, 0), "it acknowledges entry 2, but the log ends at 1"),
        (HeartbeatResponse(1, 1, 1, 0), "it answers heartbeat round 1, but 0 is the newest"),
        (ForwardProposals(1, (Proposal(b"", EntryKind.CONFIG, MEMBERS),)), "not a command"),
        (ForwardProposals(1, (Proposal(b"", EntryKind.NOOP, b""),)), "not a command"),
        (
            ForwardProposals(1, (Proposal(b"", EntryKind.COMMAND, bytes(MAX_TRANSACTION_BYTES + 1)),)),
            "not a command",
        ),
    ],
)
def test_a_leader_believes_no_answer_that_cannot_be(message: Message, reason: str) -> None:
    assert reason in refused(leader(), 2, message)
