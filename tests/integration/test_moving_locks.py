"""A session's locks move with it: nobody else gets them meanwhile, and none is left behind."""

import pytest
import trio

from mynode.actors.rpc_front.lock_service import TICK_S
from mynode.base.ids import NO_NODE
from mynode.client.client import open_client
from mynode.session.relay import Holding
from mynode.tools.verification.simulation.in_process import LATENCY_S
from mynode.transactions.lock_manager import RECOVERY_TICKS
from tests.support.proxied import proxied
from tests.support.waiting import User

TABLE = "CREATE TABLE t (id integer PRIMARY KEY, n integer)", "INSERT INTO t VALUES (1, 0), (2, 0), (3, 0)"
BEGIN = "BEGIN ISOLATION LEVEL READ COMMITTED"
LOCKS = "SELECT count(*) FROM pg_locks"


async def moves_late(it, holder):
    """Kill its node. The next one's request for its locks arrives after it has given up, and has gone to a third."""
    it.cluster.network.stalls_s = [3]
    await it.harm("kill", holder.place)
    await trio.sleep(2.5)
    assert not it.cluster.network.stalls_s


@pytest.mark.parametrize("lock", ["pg_advisory_lock", "pg_advisory_xact_lock"])
async def test_a_late_move_takes_no_advisory_lock(nursery, autojump_clock, lock):
    async with proxied(nursery, nodes=5) as it:
        holder, other = await it.at("followers"), await it.at("leader")
        assert await holder(BEGIN, f"SELECT {lock}(1)") == [""]
        await moves_late(it, holder)
        await (waiting := await other.waits("SELECT pg_advisory_lock(1)")).goes_on(12)
        assert await holder("COMMIT", "SELECT pg_advisory_unlock_all()") == [""]
        assert await waiting.result() == [""]


async def test_a_late_move_neither_takes_nor_keeps_a_row(nursery, autojump_clock):
    async with proxied(nursery, *TABLE, nodes=5) as it:
        holder, other = await it.at("followers"), await it.at("leader")
        assert await holder(BEGIN, "SELECT n FROM t WHERE id = 1 FOR UPDATE") == ["0"]
        await moves_late(it, holder)
        await (waiting := await other.waits("UPDATE t SET n = n + 1 WHERE id = 1 RETURNING n")).goes_on(12)
        assert await holder("ROLLBACK") == []
        assert await waiting.result() == ["1"]
        assert await other(LOCKS) == ["0"]


async def test_a_client_that_leaves_during_its_move_leaves_no_lock(nursery, autojump_clock):
    async with proxied(nursery, *TABLE) as it:
        holder, other = await it.at("followers"), await it.at("leader")
        await holder("SELECT pg_advisory_lock(1)", BEGIN, "SELECT n FROM t FOR UPDATE")
        it.cluster.network.stalls_s = [1]
        it.cluster.hang_up(holder.place)
        await trio.sleep(0.5)
        await holder.stream.aclose()
        await trio.sleep(2)
        assert await other(LOCKS) == ["0"]


async def test_what_a_session_has_left_on_a_node_does_not_expire_with_its_new_locks(nursery, autojump_clock):
    async with proxied(nursery) as it:
        holder, other = await it.at("followers"), await it.at("leader")
        await holder("SELECT pg_advisory_lock(1)")
        (session,) = (each.session for each in it.proxy.upstreams[""].connections if each.pid == holder.pid)
        home = session.node
        home.suspect()
        session.move()
        assert await holder("SELECT pg_advisory_unlock(1)") == ["t"]
        assert session.node is not home
        session.relocate(home)
        await holder("SELECT pg_advisory_lock(2)")
        assert session.node is home
        await trio.sleep(7)
        assert await other("SELECT pg_try_advisory_lock(1), pg_try_advisory_lock(2)") == [("t", "f")]


@pytest.mark.parametrize("is_back", [True, False])
async def test_the_next_leader_is_not_misled_by_what_sessions_have_left_on_a_node(nursery, autojump_clock, is_back):
    """If the node comes back only after the election, what it declares lasts until it ends these sessions."""
    async with proxied(nursery, *TABLE, nodes=5) as it:
        sessions = [await it.at("followers") for _ in range(5)]
        first, second, holder = sessions[0], sessions[4], await it.at("leader")
        node = first.place
        assert second.place == node
        await first("SELECT pg_advisory_lock(1)")
        waiting = await second.waits("SELECT pg_advisory_lock(2), pg_advisory_lock(1)")
        await holder("SELECT pg_advisory_lock(3)")
        await it.harm("freeze", node)
        await trio.sleep(3)
        assert await first("SELECT pg_advisory_unlock(1)") == ["t"]
        assert await waiting.result() == [("", "")]
        assert await second("SELECT pg_advisory_unlock_all()") == [""]
        assert await holder("SELECT pg_try_advisory_lock(1)") == ["t"]
        waiting = await second.waits("SELECT pg_advisory_lock(3)")
        if is_back:
            it.cluster.network.resume(node)
            await trio.sleep(0.1)
        await it.harm("kill", holder.place)
        await trio.sleep(1)
        it.cluster.network.resume(node)
        assert await holder("SELECT pg_advisory_unlock(1), pg_advisory_unlock(3)") == [("t", "t")]
        assert await waiting.result(10) == [""]


async def test_a_statement_that_was_in_flight_keeps_no_lock(nursery, autojump_clock):
    async with proxied(nursery, *TABLE) as it:
        writer, other = await it.at("followers"), await it.at("leader")
        it.cluster.muted.add(writer.place)
        writing = writer.begins("UPDATE t SET n = n + 1 WHERE id = 1 RETURNING n")
        assert await writing.result(4) == ["1"]
        assert it.proxy.counters.settled == 1
        await trio.sleep(0.1)
        assert await other(LOCKS) == ["0"]


# --- locks that no node declares --------------------------------------------------------------------------------------

TAKE = "SELECT id FROM t ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED"
ADD = "UPDATE t SET n = n + 1 WHERE id = 1 RETURNING n"


@pytest.mark.parametrize("fault", ["kill", "freeze", "cut off", "stop"])
async def test_row_locks_survive_the_leader_that_had_their_sessions(nursery, autojump_clock, fault):
    async with proxied(nursery, *TABLE) as it:
        holder, waiter, writer = await it.at("leader"), await it.at("followers"), await it.at("followers")
        assert await holder(BEGIN, "SELECT n FROM t WHERE id = 1 FOR UPDATE") == ["0"]
        in_transaction, alone = await waiter.waits(BEGIN, ADD, "COMMIT"), await writer.waits(ADD)
        await it.harm(fault, holder.place)
        await in_transaction.goes_on(8)
        await alone.goes_on()
        assert await holder("UPDATE t SET n = 10 WHERE id = 1", "COMMIT") == []
        assert await in_transaction.result() == []
        assert await alone.result() in (["11"], ["12"])


@pytest.mark.parametrize("fault", ["kill", "freeze"])
async def test_the_row_locks_of_our_own_client_survive_the_leader(nursery, autojump_clock, fault):
    async with proxied(nursery, *TABLE) as it:
        leader, transports = await it.cluster.leader(), it.cluster.transports()
        async with open_client([transports[leader - 1], *transports[: leader - 1], *transports[leader:]]) as client:
            holder, waiter = User(client.session(), leader, nursery), await it.at("followers")
            assert await holder(BEGIN, "SELECT n FROM t WHERE id = 1 FOR UPDATE") == [0]
            waiting = await waiter.waits(ADD)
            await it.harm(fault, leader)
            await waiting.goes_on(8)
            assert await holder("UPDATE t SET n = 10 WHERE id = 1", "COMMIT") == []
            assert await waiting.result() == ["11"]


async def test_workers_keep_their_jobs(nursery, autojump_clock):
    """Although a more urgent job has come, and other workers look for one during the failover."""
    async with proxied(nursery, *TABLE) as it:
        first, second = await it.at("leader"), await it.at("leader")
        others = [await it.at("followers"), await it.at("followers")]
        assert (await first(BEGIN, TAKE), await second(BEGIN, TAKE)) == (["1"], ["2"])
        await others[0]("INSERT INTO t VALUES (0, 0)")
        await it.harm("kill", first.place)
        taking = [other.begins(BEGIN, TAKE) for other in others]
        assert sorted([await each.result(3) for each in taking]) == [["0"], ["3"]]
        assert await first("DELETE FROM t WHERE id = 1", "COMMIT") == []
        assert await second("DELETE FROM t WHERE id = 2", "COMMIT") == []


async def pause_after(nursery, fault, *statements, then=None):
    """How long a write on a follower takes after the leader is lost, whose session has run these statements."""
    async with proxied(nursery, *TABLE) as it:
        bystander, writer, leader = await it.at("leader"), await it.at("followers"), await it.cluster.leader()
        assert not isinstance(await bystander(*statements), str)
        await trio.sleep(0.5)
        if then is not None:
            then(it, bystander)
        await it.harm(fault, leader)
        began = trio.current_time()
        await it.cluster.nodes[writer.place].raft.leader.wait_value(lambda change: change.leader not in (None, leader))
        elected = trio.current_time()
        assert await writer("UPDATE t SET n = 1 WHERE id = 3 RETURNING n") == ["1"]
        assert elected > began
        return trio.current_time() - elected


@pytest.mark.parametrize("fault", ["kill", "freeze"])
@pytest.mark.parametrize("statements", [[BEGIN, ADD, "COMMIT"], ["BEGIN ISOLATION LEVEL REPEATABLE READ", "TABLE t"]])
async def test_without_such_locks_a_new_leader_waits_for_nobody(nursery, autojump_clock, fault, statements):
    assert await pause_after(nursery, fault, *statements) < 20 * LATENCY_S


async def test_a_new_leader_waits_only_until_the_replay_has_ended(nursery, autojump_clock):
    assert await pause_after(nursery, "kill", BEGIN, ADD) < 40 * LATENCY_S


async def test_a_new_leader_does_not_wait_long_for_a_session_that_never_comes(nursery, autojump_clock):
    def stall(it, bystander):
        for connection in it.proxy.upstreams[""].connections:
            connection.session.is_closed = connection.pid == bystander.pid  # It does not move, and says nothing.

    waited_s = await pause_after(nursery, "kill", BEGIN, ADD, then=stall)
    assert waited_s == pytest.approx(RECOVERY_TICKS * TICK_S, abs=TICK_S)


async def test_somebody_who_has_not_logged_in_cannot_delay_a_failover(nursery, autojump_clock):
    async with proxied(nursery, nodes=1) as it:
        stream = await it.cluster.relay_transports()[0].connect()
        await stream.send([Holding(frozenset({NO_NODE}), bytes(16), bytes(40))])
        assert not it.cluster.nodes[1].registry.locks.expected


async def test_a_session_that_leaves_a_live_node_keeps_its_rows(nursery, autojump_clock):
    async with proxied(nursery, *TABLE) as it:
        holder, waiter = await it.at("followers"), await it.at("leader")
        assert await holder(BEGIN, ADD) == ["1"]
        waiting = await waiter.waits(ADD)
        it.cluster.muted.add(holder.place)
        await waiting.goes_on(8)
        assert it.proxy.counters.replayed == 1
        assert await holder("COMMIT") == []
        assert await waiting.result() == ["2"]


# --- what a replay releases -------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("route", "fault"), [("followers", "kill"), ("followers", "freeze"), ("leader", "kill")])
async def test_a_replayed_rollback_frees_no_row_that_is_locked_again(nursery, autojump_clock, route, fault):
    async with proxied(nursery, *TABLE) as it:
        holder, waiter = await it.at(route), await it.at("leader" if route == "followers" else "followers")
        lock = "SELECT n FROM t WHERE id = {} FOR UPDATE".format
        assert await holder(BEGIN, "SAVEPOINT s", lock(1), lock(2), "ROLLBACK TO s", lock(1)) == ["0"]
        waiting = await waiter.waits(ADD)
        await it.harm(fault, holder.place)
        await waiting.goes_on(8)
        assert await (await it.connect())(f"{lock(2)} NOWAIT") == ["0"]
        assert await holder("ROLLBACK TO s") == []
        assert await waiting.result() == ["1"]
