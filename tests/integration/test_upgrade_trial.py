"""The trial of an upgrade, on real actors in virtual time: how long it lasts, and that no node is left behind."""

from random import Random
from unittest.mock import AsyncMock, patch

import pytest
import trio

from mynode.actors.ports import ClockReading, TrialStatus
from mynode.base.disk.memory import MemoryDisk
from mynode.base.errors import DiskFullError, MyNodeError, NotYetError
from mynode.base.versions import FORMAT, PREVIOUS_FORMAT
from mynode.mvcc.cluster_version import has_newest_format
from mynode.mvcc.keyspace import TRIAL
from mynode.mvcc.trial import BEGINNING, Trial, trial_of
from mynode.raft.membership import ChangeKind, MembershipChange
from mynode.server.membership.trial_keeper import ENDING_PATIENCE_S, RETRY_S, TrialKeeper
from mynode.storage.data_directory import claim, required_format
from mynode.tools.verification.simulation.in_process import InProcessCluster, SqlClient
from tests.integration.test_cluster_version import greet, records, restart, store
from tests.integration.test_wrong_clocks import lead
from tests.support.trials import founded_by_release

DAY_S = 86_400
ON_TRIAL, ENDED = {(PREVIOUS_FORMAT, PREVIOUS_FORMAT)}, {(FORMAT, PREVIOUS_FORMAT)}


def with_directories(nursery, size):
    cluster = InProcessCluster(size, seed=1, nursery=nursery)
    for node, disk in cluster.disks.items():
        claim(disk, node, "test", "here")
    return cluster


async def upgraded(nursery, length=None, size=3):
    """Its trial has just begun. Node 1 leads."""
    cluster = with_directories(nursery, size)
    with founded_by_release(), patch.object(TrialKeeper, "run", AsyncMock()):
        client = await restart(cluster, *cluster.disks)
        await client.execute("CREATE TABLE t ()")
        if length is not None:
            await set_length(cluster, length)
    await restart(cluster, *cluster.disks)
    await lead(cluster, 1)
    await trio.sleep(1)
    return cluster


async def set_length(cluster, length):
    await SqlClient(cluster.nodes[1]).execute(f"ALTER SYSTEM SET mynode.upgrade_trial = '{length}'")


async def join(cluster, node, kind):
    cluster.disks[node] = MemoryDisk()
    claim(cluster.disks[node], node, "test", "here")
    await cluster.start(node)
    await cluster.nodes[1].change_members(MembershipChange(kind, node, cluster.address(node)))
    await trio.sleep(5)


def directories(cluster):
    """The format that each node's directory requires."""
    return [required_format(disk) for disk in cluster.disks.values()]


async def trial(cluster):
    return (await cluster.nodes[await cluster.leader()].status()).trial


def go_back(cluster, node):
    for each in cluster.nodes.keys() - {node}:
        greet(cluster.nodes[each], node, PREVIOUS_FORMAT)


async def test_the_trial_lasts_a_day(nursery, autojump_clock):
    cluster = await upgraded(nursery)
    assert await SqlClient(cluster.nodes[2]).execute("SHOW mynode.upgrade_trial") == [("1d",)]
    assert DAY_S - 3 <= (await trial(cluster)).remaining_ms / 1000 <= DAY_S
    await store(cluster, TRIAL, Trial(DAY_S - 30).encoded())
    await trio.sleep(25)
    assert (records(cluster), directories(cluster)) == (ON_TRIAL, [PREVIOUS_FORMAT] * 3)
    assert [node.warnings for node in cluster.nodes.values()] == [()] * 3
    await trio.sleep(10)
    assert (records(cluster), directories(cluster)) == (ENDED, [FORMAT] * 3)
    status = await cluster.nodes[3].status()
    assert (status.format, status.trial, cluster.nodes[3].newest_view.value.get(TRIAL)) == (FORMAT, None, None)


async def test_the_elapsed_time_survives_restarts_and_new_leaders(nursery, autojump_clock, monkeypatch):
    monkeypatch.setattr("mynode.server.membership.trial_keeper.STORE_S", 20)
    cluster = await upgraded(nursery, "1min")
    await trio.sleep(25)
    await lead(cluster, 2)
    await trio.sleep(25)
    for node in list(cluster.nodes):
        await cluster.crash(node)
    await trio.sleep(2 * DAY_S)
    await restart(cluster, 1, 2, 3)
    await trio.sleep(10)
    assert records(cluster) == ON_TRIAL
    await trio.sleep(20)
    assert records(cluster) == ENDED


@pytest.mark.parametrize("size", [1, 3])
async def test_a_wrong_clock_does_not_shorten_it(nursery, autojump_clock, size):
    cluster = await upgraded(nursery, "1min", size)
    for jump_s in (400 * DAY_S, DAY_S, DAY_S):
        cluster.clocks[1].offset_s += jump_s
        await trio.sleep(15)
    assert records(cluster) == ON_TRIAL
    await trio.sleep(30)
    assert records(cluster) == ENDED


async def test_the_setting_prolongs_and_shortens_it(nursery, autojump_clock):
    cluster = await upgraded(nursery, "30s")
    await trio.sleep(20)
    await set_length(cluster, "7d")
    await trio.sleep(30)
    assert 7 * DAY_S - 55 <= (await trial(cluster)).remaining_ms / 1000 <= 7 * DAY_S - 45
    client = SqlClient(cluster.nodes[2])
    for sql, sqlstate in (
        ("SET mynode.upgrade_trial = 0", "55P02"),
        ("ALTER DATABASE mynode SET mynode.upgrade_trial = 0", "55P02"),
        ("ALTER SYSTEM SET mynode.upgrade_trial = -1", "22023"),
        ("ALTER SYSTEM SET mynode.upgrade_trial = 'long'", "22023"),
    ):
        with pytest.raises(MyNodeError) as refusal:
            await client.execute(sql)
        assert refusal.value.sqlstate == sqlstate
    with patch("mynode.session.system_settings.read_value"):  # The last release stores any text.
        await set_length(cluster, "long")
    assert DAY_S - 60 <= (await trial(cluster)).remaining_ms / 1000 <= DAY_S
    await set_length(cluster, "0")
    await trio.sleep(4)
    assert records(cluster) == ENDED


async def test_a_node_that_goes_back_starts_it_over(nursery, autojump_clock):
    cluster = await upgraded(nursery)
    await store(cluster, TRIAL, Trial(DAY_S - 10).encoded())
    go_back(cluster, 3)
    await trio.sleep(30)
    waiting = "the encryption of backup files", "the INCLUDE of primary keys"
    assert await trial(cluster) == TrialStatus(1000 * DAY_S, (3,), (), waiting)
    with pytest.raises(MyNodeError, match="until all nodes are upgraded; still to be upgraded: node 3") as refusal:
        await cluster.nodes[1].finish_upgrade()
    assert (refusal.value.sqlstate, records(cluster)) == ("55000", ON_TRIAL)


@pytest.mark.parametrize("kind", [None, ChangeKind.ADD_LEARNER, ChangeKind.ADD_REPLICA])
async def test_it_waits_for_a_member_that_is_down(nursery, autojump_clock, kind):
    cluster = await upgraded(nursery, "40s")
    if kind is not None:
        await join(cluster, 4, kind)
        assert (records(cluster), directories(cluster)) == (ON_TRIAL, [PREVIOUS_FORMAT] * 4)
    await cluster.crash(down := max(cluster.nodes))
    await trio.sleep(60)
    status = await trial(cluster)
    assert (status.silent_nodes, status.remaining_ms > 15_000) == ((down,), True)
    with pytest.raises(NotYetError, match=f"until all nodes answer; silent: node {down}"):
        await cluster.nodes[1].finish_upgrade()
    await cluster.nodes[1].change_members(MembershipChange(ChangeKind.REMOVE, down))
    await trio.sleep(40)
    assert records(cluster) == ENDED


@pytest.mark.parametrize("size", [1, 3, 5])
async def test_an_operator_ends_it(nursery, autojump_clock, size):
    cluster = await upgraded(nursery, size=size)
    assert await cluster.nodes[1].finish_upgrade()
    for node in list(cluster.nodes):
        await cluster.crash(node)
    assert directories(cluster) == [FORMAT] * size
    await restart(cluster, *cluster.disks)
    assert not await cluster.nodes[1].finish_upgrade()
    await trio.sleep(3)
    assert (records(cluster), directories(cluster)) == (ENDED, [FORMAT] * size)


async def test_a_node_that_has_just_stopped_keeps_the_way_back_open_for_all(nursery, autojump_clock):
    cluster = await upgraded(nursery)
    await cluster.crash(3)
    with pytest.raises(NotYetError, match="because node 3 did not confirm its end"):
        await cluster.nodes[1].finish_upgrade()
    await trio.sleep(2)
    assert (records(cluster), directories(cluster)) == (ON_TRIAL, [PREVIOUS_FORMAT] * 3)


async def test_followers_call_off_the_end_if_the_leader_goes_back(nursery, autojump_clock):
    cluster = await upgraded(nursery)
    await cluster.crash(3)
    with patch.object(TrialKeeper, "run", AsyncMock()):
        await cluster.start(3)
        await trio.sleep(3)
    await lead(cluster, 3)
    await store(cluster, TRIAL, Trial(5, is_ending=True).encoded())
    await trio.sleep(1)
    assert directories(cluster) == [FORMAT, FORMAT, PREVIOUS_FORMAT]
    go_back(cluster, 3)
    await trio.sleep(2)
    assert (trial_of(cluster.nodes[3].newest_view.value), directories(cluster)) == (BEGINNING, [PREVIOUS_FORMAT] * 3)


async def test_a_node_that_has_confirmed_keeps_its_word_after_a_restart(nursery, autojump_clock):
    """It starts from a checkpoint in which the trial is running, and hears from nobody."""
    cluster = await upgraded(nursery)
    assert await cluster.nodes[1].finish_upgrade()
    for node in list(cluster.nodes):
        await cluster.crash(node)
    with patch("mynode.server.membership.trial_keeper.is_founded", return_value=True), founded_by_release():
        await cluster.start(2)
        await trio.sleep(60)
    assert directories(cluster) == [FORMAT] * 3


async def test_a_full_disk_puts_off_the_end(nursery, autojump_clock):
    cluster = await upgraded(nursery, "10s")
    with patch("mynode.server.membership.trial_keeper.require_format", side_effect=DiskFullError("it is full")):
        await trio.sleep(15 + ENDING_PATIENCE_S)
    await trio.sleep(2)
    assert (records(cluster), directories(cluster)) == (ON_TRIAL, [PREVIOUS_FORMAT] * 3)
    await trio.sleep(RETRY_S)
    assert (records(cluster), directories(cluster)) == (ENDED, [FORMAT] * 3)


@pytest.mark.parametrize("seed", range(6))
async def test_the_version_never_rises_while_a_directory_is_open_to_the_last_release(nursery, autojump_clock, seed):
    cluster, random = await upgraded(nursery, "8s"), Random(seed)
    await trio.sleep(6)
    while not any(has_newest_format(node.newest_view.value) for node in cluster.nodes.values()):
        await trio.sleep(random.uniform(0, 1.5))
        await cluster.crash(victim := random.choice(sorted(cluster.nodes)))
        await trio.sleep(random.choice((0, 0.5, 8)))
        await cluster.start(victim)
        await trio.sleep(random.choice((0.5, 1, 3, RETRY_S / 2)))
    assert directories(cluster) == [FORMAT] * 3


async def test_an_open_stream_of_an_older_node_is_refused_afterwards(nursery, autojump_clock):
    cluster, refusals = await upgraded(nursery), []
    cluster.nodes[1].releases.admit(4, PREVIOUS_FORMAT, None)
    cluster.nodes[1].receive(4, (ClockReading(1),), refusals.append)
    assert await cluster.nodes[1].finish_upgrade()
    cluster.nodes[1].receive(4, (ClockReading(1),), refusals.append)
    assert ["node 4 runs an older release" in each for each in refusals] == [True]


async def test_a_new_cluster_has_no_trial(nursery, autojump_clock):
    cluster = with_directories(nursery, 3)
    await restart(cluster, 1, 2, 3)
    await lead(cluster, 1)
    await trio.sleep(1)
    await join(cluster, 4, ChangeKind.ADD_REPLICA)
    assert (await trial(cluster), directories(cluster)) == (None, [FORMAT] * 4)
    assert not await cluster.nodes[1].finish_upgrade()
