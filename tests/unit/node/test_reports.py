"""The lag that a leader reports."""

import pytest

from mynode.actors.ports import NodeIdentity
from mynode.raft.effects import PeerProgress, RaftStatus, Role
from mynode.raft.membership import Membership
from mynode.server.node.reports import members_report

RESTORED = 1_800_000_000_000_000


@pytest.mark.parametrize(
    ("first", "last", "match", "lag"),
    [
        (1, 10, 0, 10),
        (1, 10, 7, 3),
        (50_001, 60_000, 7, 59_993),
        (RESTORED + 1, RESTORED + 10, 0, 11),
        (RESTORED + 1, RESTORED, 0, 1),
        (RESTORED + 1, RESTORED + 10, RESTORED, 10),
    ],
)
def test_the_lag_counts_entries_that_have_existed(first, last, match, lag):
    peer = PeerProgress(2, match, match + 1, "probe", 0)
    raft = RaftStatus(1, 1, Role.LEADER, 1, last, first, last, (peer,), Membership(voters={1: "a:1", 2: "b:1"}))
    report = members_report(raft, NodeIdentity("test", 1), lambda *_: None)
    assert [member.lag_entries for member in report.members] == [0, lag]
