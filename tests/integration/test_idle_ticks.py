"""Idle nodes sleep, and that neither delays an election nor shortens the promise behind a lease. In virtual time."""

from __future__ import annotations

from collections import Counter

import pytest
import trio
from trio.testing import MockClock

from mynode.actors.raft.actor import RaftActor
from mynode.actors.raft.ticker import Ticker
from mynode.base.errors import NoQuorumError
from mynode.base.limits import TICK_MS
from mynode.server.node.node import Node
from mynode.tools.verification.simulation.in_process import SqlClient
from tests.integration.test_leases import cluster_with


async def test_a_sleep_never_counts_a_tick_early_or_twice(autojump_clock: MockClock) -> None:
    ticker, began = Ticker(1), trio.current_time()
    woken: list[float] = []
    async with trio.open_nursery() as nursery:
        nursery.start_soon(ticker.run, lambda: woken.append(trio.current_time() - began))
        ticker.sleep(5)
        for time, passed in ((0.5, 0), (2.5, 2), (2.75, 0), (5.5, 2)):
            await trio.sleep_until(began + time)
            assert ticker.take_passed() == passed
        ticker.sleep(10)
        await trio.sleep(1.5)
        assert ticker.take_passed() == 1
        ticker.wake()
        await trio.sleep(2)
        assert (woken, ticker.take_passed()) == ([5, 7.5, 8.5], 0)
        nursery.cancel_scope.cancel()


async def test_a_prolonged_sleep_keeps_the_phase_and_the_number_of_its_ticks(autojump_clock: MockClock) -> None:
    ticker, began = Ticker(1), trio.current_time()
    woken: list[float] = []
    async with trio.open_nursery() as nursery:
        nursery.start_soon(ticker.run, lambda: woken.append(trio.current_time() - began))
        ticker.sleep(10)
        await trio.sleep(7.5)
        assert ticker.take_passed() == 7
        ticker.prolong(10)
        await trio.sleep(10)
        assert (woken, ticker.take_passed()) == ([17], 9)
        nursery.cancel_scope.cancel()


async def test_an_idle_follower_gets_few_messages_and_no_ticks(
    monkeypatch: pytest.MonkeyPatch, autojump_clock: MockClock
) -> None:
    calls: Counter[object] = Counter()
    tick, receive = RaftActor._post_tick, Node.receive
    monkeypatch.setattr(RaftActor, "_post_tick", lambda self: calls.update([self]) or tick(self))
    monkeypatch.setattr(Node, "receive", lambda self, *frame: calls.update([self]) or receive(self, *frame))
    async with cluster_with(lease_reads=False) as cluster:
        leader = await cluster.leader()
        await trio.sleep(3)
        calls.clear()
        await trio.sleep(9)
        followers = [node for node_id, node in cluster.nodes.items() if node_id != leader]
        heartbeats, clock_readings = 23, 4 * len(followers)
        for node in followers:
            assert calls[node._raft] == 0
            assert 0 < calls[node] <= heartbeats + clock_readings


@pytest.mark.parametrize("idle_s", [2.0, 2.2, 2.4, 2.6])
async def test_sleeping_nodes_replace_a_silent_leader_soon_but_only_after_its_lease(
    idle_s: float, monkeypatch: pytest.MonkeyPatch, autojump_clock: MockClock
) -> None:
    woken: list[None] = []
    tick = RaftActor._post_tick
    monkeypatch.setattr(RaftActor, "_post_tick", lambda self: woken.append(tick(self)))
    async with cluster_with(lease_reads=True) as cluster:
        leader = await cluster.leader()
        await trio.sleep(1.5)
        woken.clear()
        await trio.sleep(idle_s)
        assert len(woken) < len(cluster.nodes) * idle_s * 1000 / TICK_MS / 5
        assert await cluster.leader() == leader
        others = sorted(cluster.nodes.keys() - {leader})
        cluster.network.partition([leader], others)
        await SqlClient(cluster.nodes[others[0]]).execute("UPDATE t SET value = 1", timeout_s=1.5)
        with pytest.raises(NoQuorumError):
            await SqlClient(cluster.nodes[leader]).execute("SELECT value FROM t", timeout_s=0.1)
