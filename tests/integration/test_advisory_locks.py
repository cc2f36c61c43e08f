"""Advisory locks across nodes, and through faults."""

from dataclasses import replace

import pytest
import trio

from mynode.base.errors import MyNodeError
from mynode.base.limits import MAX_READ_SET_ITEMS
from mynode.mvcc import readset
from mynode.raft.messages import ForwardProposals
from mynode.session.backends import Backend
from mynode.session.state import EMPTY_STATE
from mynode.tools.verification.simulation.in_process import SqlClient
from tests.support.crowd import COUNT, INSERT, crowd_on, watch_batches
from tests.support.examples import IS_SOAK
from tests.support.waiting import users

READ_SET_ITEMS = MAX_READ_SET_ITEMS if IS_SOAK else 64
TABLE = "CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER)", "INSERT INTO t VALUES (1, 0)"
LOST = "55L01"


async def test_locks_of_the_session_count_their_calls_and_outlast_transactions(nursery, autojump_clock):
    async with users(nursery) as (_, (a, b, c)):
        await a("BEGIN", "SELECT pg_advisory_lock(1), pg_advisory_lock(1), pg_advisory_xact_lock(1)", "ROLLBACK")
        assert await b("SELECT pg_try_advisory_lock(1), pg_try_advisory_lock(0, 1)") == [(False, True)]
        assert await c("CREATE DATABASE d", "SET database = d", "SELECT pg_try_advisory_lock(1)") == [True]
        waiting = await b.waits("SELECT pg_advisory_lock(1)")
        assert await a("SELECT pg_advisory_unlock(1)") == [True]
        await waiting.goes_on()
        assert await a("SELECT pg_advisory_unlock(1)") == [True]
        assert await waiting.result() == [""]
        result = await a.session.execute("SELECT pg_advisory_unlock(1)")
        assert result.rows == [(False,)]
        assert [each.message for each in result.notices] == ["you don't own a lock of type ExclusiveLock"]
        assert await a("SET lock_timeout = 100", "SELECT pg_advisory_lock(1)") == "55P03"
        await b("DISCARD ALL")
        assert await a("SELECT pg_try_advisory_lock(1), pg_try_advisory_lock(0, 1)") == [(True, True)]
        waiting = await b.waits("SELECT pg_advisory_lock(1)")
        a.session.close()
        assert await waiting.result() == [""]


async def test_locks_of_the_transaction_end_with_it_or_with_their_savepoint(nursery, autojump_clock):
    async with users(nursery, *TABLE) as (_, (a, b, c)):
        taken = "SELECT n FROM generate_series(1, 3) AS n WHERE NOT pg_try_advisory_xact_lock(n)"
        await a("SELECT pg_advisory_xact_lock(3)", "BEGIN", "SELECT pg_advisory_xact_lock_shared(1)", "SAVEPOINT s")
        await a("SELECT pg_advisory_xact_lock(2), pg_advisory_lock(2)", "UPDATE t SET n = 1")
        assert await b(taken) == [1, 2]
        assert await c("SELECT pg_try_advisory_xact_lock_shared(1)") == [True]
        await a("ROLLBACK TO s", "UPDATE t SET n = 2")
        assert await b(taken) == [1, 2]
        await a("COMMIT")
        assert await b(taken) == [2]
        await a("SELECT pg_advisory_unlock_all()")
        assert await b(taken) == []


@pytest.mark.parametrize("level", ["read committed", "serializable"])
async def test_the_next_holder_sees_what_the_last_one_wrote(nursery, autojump_clock, level):
    function = """CREATE FUNCTION add() RETURNS integer LANGUAGE plpgsql AS $$ DECLARE seen integer; BEGIN
        PERFORM pg_advisory_xact_lock(1); SELECT max(id) INTO seen FROM t; RETURN seen; END $$"""
    async with users(nursery, *TABLE, function, level=level) as (_, (a, b, c)):
        await a("BEGIN", "SELECT pg_advisory_xact_lock(1)", "INSERT INTO t VALUES (2, 0)")
        second = await b.waits("BEGIN", "SELECT pg_advisory_xact_lock(1)", "SELECT max(id) FROM t")
        third = await c.waits("BEGIN", "SELECT add()")
        await a("COMMIT")
        assert await second.result() == [2]
        assert await b("INSERT INTO t VALUES (3, 0)", "COMMIT") == []
        assert await third.result() == [3]
        alone = await a.waits("SELECT add()")
        await c("INSERT INTO t VALUES (4, 0)", "COMMIT")
        assert await alone.result() == [4]


async def test_a_statement_that_runs_again_takes_its_lock_once(nursery, autojump_clock):
    async with users(nursery, *TABLE) as (_, (a, b, _)):
        await a("BEGIN", "UPDATE t SET n = 1")
        waiting = await b.waits("UPDATE t SET n = n + 1 WHERE pg_try_advisory_lock(id) RETURNING n")
        await a("COMMIT")
        assert await waiting.result() == [2]
        assert await b("SELECT pg_advisory_unlock(1), pg_advisory_unlock(1)") == [(True, False)]


async def test_a_deadlock_with_a_row_lock_is_found(nursery, autojump_clock):
    async with users(nursery, *TABLE) as (_, (a, b, _)):
        await a("SELECT pg_advisory_lock(1)")
        await b("BEGIN", "UPDATE t SET n = 1")
        waiting = await a.waits("BEGIN", "UPDATE t SET n = 2")
        assert await b("SELECT pg_advisory_lock(1)") == "40P01"
        assert await waiting.result() == []


async def test_a_holder_keeps_its_lock_when_the_leader_is_lost(nursery, autojump_clock):
    async with users(nursery, *TABLE) as (cluster, (a, b, c)):
        await a("SELECT pg_advisory_lock(2)")
        await b("SELECT pg_advisory_lock(1)")
        waiting = await c.waits("SELECT pg_advisory_lock(1)")
        await cluster.kill(a.node)
        await waiting.goes_on(10)
        assert await b("UPDATE t SET n = 1", "SELECT pg_try_advisory_lock(2), pg_advisory_unlock(1)") == [(True, True)]
        assert await waiting.result() == [""]
        await cluster.start(a.node)
        assert await a("UPDATE t SET n = 2") == LOST, "the session goes on with a new process"
        assert await a("SELECT n FROM t") == [1]


async def test_a_holder_that_is_cut_off_is_told_before_the_next_one_gets_the_lock(nursery, autojump_clock):
    async with users(nursery, *TABLE) as (cluster, (a, b, c)):
        await b("SELECT pg_advisory_lock(1)")
        [holder] = [each for registry in cluster.registries(b.node) for each in registry.backends.by_pid.values()]
        waiting = await c.waits("SELECT pg_advisory_lock(1)")
        cluster.network.partition([b.node], [a.node, c.node])
        while holder.advisory().is_holding:
            await waiting.goes_on(0.25)
        assert await waiting.result(5) == [""]
        cluster.network.heal()
        assert await b("UPDATE t SET n = 1") == LOST


@pytest.mark.parametrize("place", [0, 1], ids=["leader", "follower"])
async def test_a_holder_that_was_paused_cannot_commit(nursery, autojump_clock, place):
    async with users(nursery, *TABLE) as (cluster, everybody):
        holder, other = everybody[place], everybody[2]
        await holder("BEGIN", "SELECT pg_advisory_xact_lock(1)", "INSERT INTO t VALUES (2, 0)")
        cluster.network.pause(holder.node)
        with trio.fail_after(15):
            assert await other("SELECT pg_advisory_lock(1)", "SELECT pg_advisory_unlock(1)") == [True]
        cluster.network.resume(holder.node)
        assert await holder("COMMIT") in ("40001", LOST, "57014")
        assert await other("SELECT id FROM t") == [1]


@pytest.mark.parametrize(("locks", "released"), [(1, "all"), (READ_SET_ITEMS + 1, "all"), (READ_SET_ITEMS + 1, "last")])
async def test_a_commit_that_arrives_after_its_locks_were_released_is_turned_away(
    nursery, autojump_clock, monkeypatch, locks, released
):
    monkeypatch.setattr(readset, "MAX_READ_SET_ITEMS", READ_SET_ITEMS)
    monkeypatch.setattr(readset, "_SMALL_BYTES", READ_SET_ITEMS * readset._ITEM_OVERHEAD_BYTES)
    async with users(nursery, *TABLE) as (cluster, (other, follower, _)):
        holder = SqlClient(cluster.nodes[follower.node])
        await holder.execute(f"SELECT count(pg_advisory_lock(n)) FROM generate_series(1, {locks}) AS n")
        leader, late = cluster.nodes[other.node], []
        receive = leader.receive

        def hold_back(sender, messages, refuse):
            late.extend((sender, (each,), refuse) for each in messages if isinstance(each, ForwardProposals))
            receive(sender, tuple(each for each in messages if not isinstance(each, ForwardProposals)), refuse)

        with monkeypatch.context() as patch:
            patch.setattr(leader, "receive", hold_back)
            if released == "all":
                with trio.move_on_after(1):
                    await holder.execute("INSERT INTO t VALUES (2, 0)")
                holder.connection.close()
            else:
                with pytest.raises(MyNodeError, match="may still be applied"):
                    await holder.execute("INSERT INTO t VALUES (2, 0)", timeout_s=1)
                assert await holder.execute(f"SELECT pg_advisory_unlock({locks})") == [(True,)]
            assert await other(f"SELECT pg_advisory_lock({locks})", "SELECT id FROM t") == [1]
        receive(*late[0])
        await trio.sleep(1)
        assert await other("SELECT id FROM t") == [1]


@pytest.mark.parametrize(("timeout_ms", "first_error"), [(0, "57P03"), (300, "57014")])
async def test_another_error_does_not_hide_the_loss(nursery, autojump_clock, timeout_ms, first_error):
    async with users(nursery, *TABLE) as (cluster, (a, b, c)):
        await b(f"SET statement_timeout = {timeout_ms}", "SELECT pg_advisory_lock(1)")
        cluster.network.partition([b.node], [a.node, c.node])
        assert await c("SELECT pg_advisory_lock(1)") == [""]
        assert await b("UPDATE t SET n = 1", within_s=30) == first_error
        cluster.network.heal()
        await b("SET statement_timeout = 0")
        assert await b("UPDATE t SET n = 2") == LOST
        assert await b("SELECT n FROM t") == [0]


async def test_only_the_commits_of_a_holder_run_alone(autojump_clock, monkeypatch):
    short = watch_batches(monkeypatch)
    async with crowd_on(3) as crowd:
        await crowd.script(0, "SELECT pg_advisory_lock(1)")
        short.clear()
        script = f"INSERT INTO t VALUES (1, 0); BEGIN; UPDATE t SET n = 1; COMMIT; {COUNT}"
        assert await crowd.script(0, script) == [[], [], [], [], [(1,)]]
        assert short == ["BEGIN", "UPDATE t SET n = 1", COUNT]


@pytest.mark.parametrize("begin", ["SHOW work_mem", "BEGIN"])
async def test_a_holder_releases_all_its_locks_although_that_is_short_for_others(autojump_clock, monkeypatch, begin):
    short, release = watch_batches(monkeypatch), "SELECT pg_advisory_unlock_all()"
    async with crowd_on(3) as crowd:
        await crowd.script(1, release)
        assert short[-1] == release
        await crowd.script(0, f"SELECT pg_advisory_lock(1); {begin}; {release}")
        assert await crowd.other.execute("SELECT pg_advisory_lock(1)") == [("",)]


@pytest.mark.parametrize("begin", ["SHOW work_mem", "BEGIN", "BEGIN ISOLATION LEVEL READ COMMITTED"])
async def test_a_short_query_notices_the_loss_by_its_view(autojump_clock, monkeypatch, begin):
    watch_batches(monkeypatch)
    monkeypatch.setattr(Backend, "lose_advisory_locks", lambda *_: None)
    async with crowd_on(3) as crowd:
        assert await crowd.script(0, f"SELECT pg_advisory_lock(1); {COUNT}") == [[("",)], [(0,)]]
        crowd.isolate()
        assert await crowd.other.execute("SELECT pg_advisory_lock(1)") == [("",)]
        crowd.cluster.network.heal()
        await crowd.script(0, begin)
        assert await crowd.script(0, f"{COUNT}; ROLLBACK; {COUNT}") == [LOST, [], [(0,)]]


async def test_a_lock_whose_reply_was_missed_is_released_silently(autojump_clock):
    async with crowd_on(3) as crowd:
        await crowd.script(0, "SELECT pg_advisory_lock(1)")
        assert await crowd.run([replace(crowd.request(0, INSERT, 1), state=EMPTY_STATE.encoded())]) == [[]]
        assert await crowd.both("SELECT pg_try_advisory_lock_shared(1)") == [[(True,)]] * 2


@pytest.mark.parametrize("name", ["old", "other"])
@pytest.mark.parametrize("lock", [("SELECT pg_advisory_lock(1)",), ("BEGIN", "SELECT pg_advisory_xact_lock(1)")])
@pytest.mark.usefixtures("unseen_sessions")
async def test_locks_end_with_their_database(nursery, autojump_clock, name, lock):
    async with users(nursery, "CREATE DATABASE old", "CREATE DATABASE kept") as (_, (admin, holder, bystander)):
        assert await holder("SET database = old", *lock) == [""]
        await bystander("SET database = kept", "SELECT pg_advisory_lock(1)", "SET database = old")
        assert await bystander("SELECT pg_advisory_lock(2), pg_advisory_unlock(2)", "SET database = kept") == []
        assert await admin("DROP DATABASE old", f"CREATE DATABASE {name}", f"SET database = {name}") == []
        assert await admin("SELECT pg_try_advisory_lock(1)") == [True]
        await trio.sleep(0.5)
        listed = "SELECT datname FROM pg_locks JOIN pg_database d ON d.oid = database WHERE locktype = 'advisory'"
        assert sorted(await admin(listed)) == ["kept", name]
        assert await bystander("SELECT pg_advisory_unlock(1)") == [True]


@pytest.mark.usefixtures("unseen_sessions")
async def test_holder_is_told_at_once_that_its_database_is_a_new_one(nursery, autojump_clock):
    async with users(nursery, "CREATE DATABASE d") as (_, (admin, holder, _)):
        assert await holder("SET database = d", "SELECT pg_advisory_lock(1)") == [""]
        assert await admin("DROP DATABASE d", "CREATE DATABASE d") == []
        assert (await holder(*TABLE), await holder(*TABLE)) == (LOST, [])
