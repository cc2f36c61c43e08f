"""`mynode status` marks what an operator has to look at."""

from __future__ import annotations

import json
from dataclasses import replace
from unittest.mock import Mock

from mynode.actors.ports import TrialStatus
from mynode.raft.effects import Role
from mynode.server.rpc.status import status_from_message, status_to_message
from mynode.tools.cluster.admin.status import show_status, status_rows, troubles
from mynode.tools.cluster.admin.verdict import leader_with_quorum, verdict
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
    leader = replace(
        STATUS, node_id=1, leader_id=1, role=Role.LEADER, peers=(replace(peer, node_id=2), replace(peer, node_id=3))
    ).fields()
    follower = replace(STATUS, node_id=2, leader_id=1, role=Role.FOLLOWER).fields()
    assert leader_with_quorum([leader, follower, SILENT])
    assert not leader_with_quorum([leader, SILENT])
    assert not leader_with_quorum([follower, follower])
    assert not leader_with_quorum([leader, {**follower, "term": STATUS.term + 1}])


def cluster(voters, *, silent=(), standbys=(), **of_leader):
    others = [*range(2, voters + 1), *standbys]
    peers = [replace(STATUS.peers[0], node_id=id_, is_replica=id_ in standbys) for id_ in others]
    leader = replace(
        STATUS, node_id=1, leader_id=1, peers=peers, standbys=standbys, **{"backup_age_ms": 0, **of_leader}
    )
    followers = [replace(STATUS, node_id=id_, leader_id=1, role=Role.FOLLOWER) for id_ in others if id_ not in silent]
    return [each.fields() for each in (leader, *followers)] + [SILENT] * len(silent)


def test_a_trial_is_shown_and_leaves_the_cluster_healthy(monkeypatch, capsys) -> None:
    def shown(*, as_json=False, **of_leader):
        reports = [{"address": "here:1", **each} for each in cluster(3, format=5, **of_leader)]
        del reports[1]["format"], reports[1]["trial"]  # As from 0.5.0.
        monkeypatch.setattr("mynode.tools.cluster.admin.status._ask_all", Mock(side_effect=[reports, []]))
        assert show_status("127.0.0.1:1", as_json=as_json) == 0
        return capsys.readouterr().out

    assert "trial" not in shown()
    text = shown(trial=TrialStatus(86_100_000))
    assert text.startswith("healthy")
    assert text.splitlines()[-2:] == [
        "upgrade: on trial for another 23 h 55 min; `mynode upgrade finish` ends it now",
        "waiting for the end of the trial: nothing",
    ]
    trial = TrialStatus(60_000, (2,), (3,), ("telepathy", "time travel"))
    assert shown(trial=trial).splitlines()[-2:] == [
        "upgrade: on trial for another 1 min; suspended while node 2 runs the last release and node 3 does not answer",
        "waiting for the end of the trial: telepathy; time travel",
    ]
    assert json.loads(shown(trial=trial, as_json=True))[0]["trial"] == {
        "remaining_ms": 60_000,
        "older_nodes": [2],
        "silent_nodes": [3],
        "waiting_features": ["telepathy", "time travel"],
    }
    status = replace(STATUS, format=5, trial=trial)
    assert status_from_message(status_to_message(status)) == status


def test_the_verdict() -> None:
    assert [
        verdict(reports)
        for reports in (
            cluster(5),
            cluster(3, backup_age_ms=None),
            cluster(3, warnings=("the backup fails",)),
            cluster(5, silent=[4]),
            cluster(3, silent=[2]),
            cluster(1),
            cluster(1, standbys=[2]),
            [*cluster(3, silent=[2]), {**HEALTHY, "role": "pre-candidate", "leader_id": None}],
            cluster(3, disk_full=True),
            cluster(3, refuses_writes=True),
            cluster(3, silent=[2, 3]),
            [SILENT],
        )
    ] == [
        "healthy: the cluster survives the loss of 2 nodes",
        "healthy: the cluster survives the loss of 1 node; there is no continuous backup",
        "needs attention: the cluster survives the loss of 1 node; see the warnings below",
        "needs attention: the cluster survives the loss of 1 node; node 4 does not answer",
        "at risk: one more lost node stops the cluster; node 2 does not answer",
        "at risk: only one copy of each commit is certain, until two more machines can vote",
        "at risk: only one copy of each commit is certain, until a third machine can vote",
        "at risk: one more lost node stops the cluster; node 2 does not hear the leader",
        "at risk: one more lost node stops the cluster; node 1 has a full disk",
        "down: the disks are full, so writes are refused",
        "down: no majority of the nodes has a leader",
        "down: no node answers",
    ]
