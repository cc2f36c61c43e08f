"""`mynode status` marks what an operator has to look at."""

from __future__ import annotations

from dataclasses import replace

from mynode.cluster.admin.status import has_quorum, status_rows, troubles
from mynode.raft.effects import Role
from tests.support.ports import STATUS

SILENT = {"address": "127.0.0.1:9601", "error": "refused"}
HEALTHY = {"address": "127.0.0.1:9602", **STATUS.fields()}
FULL = {"address": "127.0.0.1:9603", **replace(STATUS, node_id=3, disk_full=True, troubles=("it is full",)).fields()}


def test_a_full_disk_and_a_silent_node_are_marked() -> None:
    silent, healthy, full = status_rows([SILENT, HEALTHY, FULL])
    assert silent[2] == "unreachable"
    assert "12 KiB" in healthy
    assert "12 KiB, disk full" in full
    assert troubles([SILENT, HEALTHY, FULL]) == ["node 3: it is full"]


def test_a_quorum_is_a_majority_that_follows_one_leader() -> None:
    peer = STATUS.peers[0]
    leader = replace(STATUS, node_id=1, leader_id=1, role=Role.LEADER, peers=(peer, replace(peer, node_id=3))).fields()
    follower = replace(STATUS, node_id=2, leader_id=1, role=Role.FOLLOWER).fields()
    assert has_quorum([leader, follower, SILENT])
    assert not has_quorum([leader, SILENT])
    assert not has_quorum([follower, follower])
    assert not has_quorum([leader, {**follower, "term": STATUS.term + 1}])
