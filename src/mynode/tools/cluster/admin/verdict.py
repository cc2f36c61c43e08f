"""The state of a cluster in one sentence, from the reports of its nodes."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any, Final, TypeAlias

Report: TypeAlias = dict[str, Any]
"""`NodeStatus.fields()` with the node's `address`; only `address` and `error` if the node does not answer."""

_SILENT_MS: Final = 3_000


def leader_with_quorum(reports: Iterable[Report]) -> Report | None:
    """The report of the leader that a majority of the cluster's nodes, without replicas, follows in the same term."""
    statuses = [report for report in reports if "node_id" in report]
    for leader in statuses:
        if leader["role"] == "leader":
            voters = _voters(leader, statuses)
            if 2 * len(_followers(leader, statuses) & voters) > len(voters):
                return leader
    return None


def verdict(reports: Sequence[Report]) -> str:
    """It begins with `down`, `at risk`, `needs attention` or `healthy`."""
    statuses = [report for report in reports if "node_id" in report]
    if statuses and all(each.get("disk_full") for each in statuses):
        return "down: all disks are full"
    if (leader := leader_with_quorum(statuses)) is None:
        return f"down: {'no majority of the nodes has a leader' if statuses else 'no node answers'}"
    voters, lost = _voters(leader, statuses), _lost(leader, statuses)
    spare = len(voters - lost.keys()) - (len(voters) // 2 + 1)
    facts = [f"node {id_} {why}" for id_, why in sorted(lost.items())]
    if leader.get("refuses_writes") or (spare < 0 and any(each.get("disk_full") for each in statuses)):
        return "down: the disks are full, so writes are refused"
    if any(each.get("troubles") or each.get("warnings") for each in statuses):
        facts.append("see the warnings below")
    state = "at risk" if spare <= 0 else "needs attention" if facts else "healthy"
    if leader.get("backup_age_ms") is None:
        facts.append("there is no continuous backup")
    if len(voters) == 1:
        joining = "a third machine" if leader.get("standbys") else "two more machines"
        safety = f"only one copy of each commit is certain, until {joining} can vote"
    elif spare <= 0:
        safety = "one more lost node stops the cluster"
    else:
        safety = f"the cluster survives the loss of {spare} {'node' if spare == 1 else 'nodes'}"
    return f"{state}: {'; '.join((safety, *facts))}"


def _lost(leader: Report, statuses: Sequence[Report]) -> dict[int, str]:
    """The members that confirm no writes, each with the reason."""
    answering, followers = {each["node_id"]: each for each in statuses}, _followers(leader, statuses)
    lost = {id_: "has a full disk" for id_, each in answering.items() if each.get("disk_full")}
    for peer in leader["peers"]:
        if (id_ := peer["node_id"]) not in answering:
            lost[id_] = "does not answer"
        elif id_ not in followers or (peer["last_heard_ms"] or 0) >= _SILENT_MS:
            lost[id_] = "does not hear the leader"
    return lost


def _voters(leader: Report, statuses: Sequence[Report]) -> set[int]:
    learners = {status["node_id"] for status in statuses if status["role"] == "learner"}
    return {leader["node_id"], *(peer["node_id"] for peer in leader["peers"] if not peer.get("is_replica"))} - learners


def _followers(leader: Report, statuses: Sequence[Report]) -> set[int]:
    return {
        each["node_id"] for each in statuses if (each["leader_id"], each["term"]) == (leader["node_id"], leader["term"])
    }
