"""Lessons about consensus: how the nodes agree, and go on when one of them is lost."""

from __future__ import annotations

from functools import partial

import trio

from mynode.base.errors import NotYetError
from mynode.base.ids import NodeId
from mynode.base.invariant import invariant
from mynode.base.limits import TICK_MS
from mynode.raft.effects import Role
from mynode.raft.membership import ChangeKind, MembershipChange
from mynode.tools.console.lessons.stage import PATIENCE_TICKS, Stage


async def prepare(stage: Stage) -> NodeId:
    """Start the cluster with an empty table `note`, and let it come to rest. Returns the leader."""
    await stage.cluster.start_all()
    leader = await stage.cluster.leader()
    await stage.run("CREATE TABLE note (id INTEGER PRIMARY KEY, words TEXT)")
    await trio.sleep(0.5)
    return leader


async def replication(stage: Stage) -> None:
    """The path of a write."""
    leader = await prepare(stage)
    other = leader % 5 + 1
    before = stage.commit(leader)
    stage.step(
        "A client writes",
        f"A client sends an INSERT to node {other}, a follower. The node works out which rows would change, but "
        f"changes nothing yet. It sends this proposal to the leader, node {leader}.",
    )
    async with trio.open_nursery() as nursery:
        nursery.start_soon(lambda: stage.run("INSERT INTO note VALUES (1, 'hello')", at=other))
        nodes = stage.cluster.nodes
        await stage.until(lambda: nodes[leader].raft.standing.last_index > before)
        stage.step(
            "The leader makes it an entry",
            "The leader gives the write the next number in its log, and sends this entry to all followers. Each "
            "saves it to disk, and only then confirms it. Watch the new cell appear in each row.",
        )
        await stage.until(lambda: stage.commit(leader) > before)
        invariant(sum(each.raft.standing.durable_index > before for each in nodes.values()) >= 3, "three disks have it")
        stage.step(
            "A majority has it",
            "Three disks have the entry, so it is committed: final. Even if any two nodes are lost, one copy "
            "remains, and its owner votes for nobody who lacks the entry. Each node now applies the write to its "
            "tables, and the client gets its answer.",
        )
    await stage.until(lambda: all(stage.commit(node) > before for node in nodes))
    invariant({stage.last(node) for node in nodes} == {before + 1}, "the write is one entry, on all nodes")
    await trio.sleep(0.02)


async def lost_leader(stage: Stage) -> None:
    """The leader is killed and comes back."""
    leader = await prepare(stage)
    stage.step(
        "The leader is killed",
        f"Node {leader} dies without warning. The others notice only that it has gone silent, and their election "
        "timers run out.",
    )
    stage.say(f"kill -9 of node {leader}")
    await stage.cluster.kill(leader)
    await stage.until(lambda: stage.has(Role.PRE_CANDIDATE))
    stage.step(
        "They elect another",
        "Four nodes are left, and three votes are needed. A node votes only for a candidate whose log is at least "
        "as new as its own. Any three nodes include one that has every committed entry, so the winner has them too.",
    )
    new = await stage.cluster.leader()
    stage.step(
        "Writes continue",
        f"Node {new} leads, and the client's next write succeeds without the lost node. The client only had to wait "
        "a moment.",
    )
    await stage.run("INSERT INTO note VALUES (1, 'still here')")
    await trio.sleep(0.05)
    stage.step(
        "The old leader returns",
        f"Node {leader} starts with what it had on its disk. It learns of the newer term, follows, and gets the "
        "entries that it has missed.",
    )
    stage.say(f"node {leader} starts")
    await stage.cluster.start(leader)
    await stage.until(lambda: stage.commit(leader) == stage.commit(new))
    invariant(stage.cluster.nodes[leader].raft.leader_id == new != leader, "the old leader follows the new one")
    await trio.sleep(0.1)


async def snapshot(stage: Stage) -> None:
    """A node gets a snapshot."""
    leader = await prepare(stage)
    away = leader % 5 + 1
    await stage.cluster.kill(away)
    behind = stage.commit(leader)
    await trio.sleep(PATIENCE_TICKS * TICK_MS / 1_000 + 1)
    number = 0
    while (await stage.cluster.nodes[leader].raft_status()).first_index <= behind + 1:
        await stage.run(f"INSERT INTO note VALUES ({number}, '{'x' * 500}')", at=leader)
        number += 1
    stage.step(
        "A node is away",
        f"Node {away} is switched off, and the others have written a lot. A log cannot grow for ever, so from time "
        f"to time each node saves its tables to disk and deletes old entries, even those that node {away} still "
        "needs.",
    )
    await trio.sleep(0.1)
    stage.step(
        "It comes back",
        f"Node {away} needs the entries after its last one, but the leader has deleted them.",
    )
    stage.say(f"node {away} starts")
    await stage.cluster.start(away)
    await stage.until_found(partial(_gets_snapshot, stage, away), True)
    stage.step(
        "It gets a snapshot",
        "So the leader sends a snapshot instead: a copy of its tables, in pieces. If the connection breaks, the "
        "transfer continues where it stopped.",
    )
    await stage.until_found(partial(_gets_snapshot, stage, away), False)
    stage.step(
        "The log continues from there",
        "The node replaces its old data with the snapshot, in one step that a crash cannot cut in half. Then it gets "
        "the newest entries, and is a full member again.",
    )
    await stage.run("INSERT INTO note VALUES (-1, 'welcome back')", at=leader)
    await stage.until(lambda: stage.commit(away) == stage.commit(leader))
    await trio.sleep(0.05)


async def _gets_snapshot(stage: Stage, node: NodeId) -> bool:
    peers = [peer for each in list(stage.cluster.nodes.values()) for peer in (await each.raft_status()).peers]
    return any(peer.peer == node and peer.state == "snapshot" for peer in peers)


async def members(stage: Stage) -> None:
    """A node joins, and another leaves."""
    leader = await prepare(stage)
    old = leader % 5 + 1
    stage.step(
        "A new machine",
        "Node 6 starts with an empty disk. It is not a member yet, so it waits.",
    )
    stage.say("node 6 starts")
    await stage.cluster.join(6)
    stage.look()
    await trio.sleep(0.1)
    stage.step(
        "It learns",
        "An operator adds it as a learner: it copies the log, but has no vote. With a vote, it would raise the "
        "majority from three to four at once, long before it could confirm any new write.",
    )
    stage.say("an operator adds node 6")
    node = stage.cluster.nodes[leader]
    await node.change_members(MembershipChange(ChangeKind.ADD_LEARNER, 6, stage.cluster.address(6)))
    await stage.until(lambda: stage.commit(6) == stage.commit(leader))
    invariant(stage.cluster.nodes[6].raft.standing.role is Role.LEARNER, "it has no vote yet")
    stage.step(
        "It votes",
        "It has caught up, so it becomes a voter. The list of members is itself an entry of the log. So all nodes "
        "agree on who is a member, just as they agree on data.",
    )
    while True:
        try:
            await node.change_members(MembershipChange(ChangeKind.PROMOTE, 6))
            break
        except NotYetError:
            await trio.sleep(0.05)
    await trio.sleep(0.05)
    stage.step(
        "An old one leaves",
        f"Node {old} is removed and stops. Only one member changes at a time, so the majorities before and after "
        "always have a node in common.",
    )
    stage.say(f"an operator removes node {old}")
    await node.change_members(MembershipChange(ChangeKind.REMOVE, old))
    await stage.cluster.ended(old).wait()
    invariant(node.raft.membership.voters.keys() == {*range(1, 7)} - {old}, "the new node has replaced the old")
    await stage.cluster.kill(old)
    stage.say(f"node {old} stops")
    await trio.sleep(0.05)
