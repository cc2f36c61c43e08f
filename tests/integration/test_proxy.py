"""Sessions that outlive their nodes, behind a proxy, in virtual time."""

import pytest
import trio
from trio.testing import lockstep_stream_pair

from mynode.base.limits import ALL_JOURNALS_BYTES, CONNECTION_OUTBOX_PARTS
from mynode.client import journal
from mynode.client.proxy.upstream import DEFAULT_ROUTE
from mynode.server.postgres.replies import message
from mynode.session import notification_log
from mynode.session.api import Move, StatementReply, StatementRequest
from mynode.session.relay import Leave
from tests.integration.test_postgres_pipelines import SYNC, execute, parse
from tests.support.proxied import proxied

TABLE = "CREATE TABLE t (id serial PRIMARY KEY, n integer)", "INSERT INTO t (n) VALUES (0)"
FAULTS = ["kill", "freeze", "cut off", "stop", "hang up"]
LONGEST_PAUSE_S = {"kill": 2.5, "hang up": 1, "freeze": 4, "cut off": 4, "stop": 2.5}
READ_COMMITTED = "BEGIN ISOLATION LEVEL READ COMMITTED"


@pytest.mark.parametrize("route", ["leader", "followers"])
@pytest.mark.parametrize("fault", FAULTS)
async def test_a_session_and_its_transaction_go_on(nursery, autojump_clock, fault, route):
    async with proxied(nursery, *TABLE) as it:
        a, b = await it.at(route, application_name="first"), await it.connect()
        await a("SET application_name = 'second'", "SET my.value = 7", "PREPARE p AS SELECT $1::int + 1", "LISTEN news")
        await a("CREATE TEMP TABLE own AS SELECT 5 AS n", "SELECT pg_advisory_lock(1), pg_advisory_lock(1)")
        drawn = "INSERT INTO t (n) VALUES (1) RETURNING id, gen_random_uuid(), random(), clock_timestamp()"
        [(id_, *_)] = await a("BEGIN", "SET LOCAL my.value = 8", "SELECT pg_advisory_xact_lock(2)", drawn)
        now = await a("UPDATE t SET n = n + 1 WHERE id = 1", "SELECT now()")
        await b("NOTIFY news, 'before'")
        began, heal = trio.current_time(), await it.harm(fault, a.place)
        await trio.sleep(6 if fault == "stop" else 0)  # A stopping node lets transactions finish.
        assert await a("SELECT now()") == now
        assert await a("UPDATE t SET n = n + 1 WHERE id = 1 RETURNING n") == ["2"]
        assert trio.current_time() - began < LONGEST_PAUSE_S[fault] + 6 * (fault == "stop")
        assert await b("NOTIFY news, 'after'", "SELECT pg_try_advisory_lock(1), pg_try_advisory_lock(2)") == [
            ("f", "f")
        ]
        assert await a("SELECT lastval(), current_setting('my.value')") == [(id_, "8")]
        assert await a("COMMIT", "SELECT id, n FROM t ORDER BY id") == [("1", "2"), (id_, "1")]
        assert it.proxy.counters.replayed == 1
        assert await a("SELECT now()") != now
        await heal()
        await trio.sleep(10)
        assert await a("SELECT pg_backend_pid(), current_setting('my.value'), n FROM own") == [(str(a.pid), "7", "5")]
        assert await a("EXECUTE p(1)") == ["2"]
        assert await a("RESET application_name", "SHOW application_name") == ["first"]
        assert a.notifications == ["before", "after"]
        assert await b(f"SELECT count(*) FROM pg_stat_activity WHERE pid = {a.pid}") == ["1"]
        assert await a("SELECT pg_advisory_unlock(1)") == ["t"]
        assert await b("SELECT pg_try_advisory_lock(1), pg_try_advisory_lock(2)") == [("f", "t")]
        assert await a("SELECT pg_advisory_unlock(1)") == ["t"]
        assert await b("SELECT pg_advisory_lock(1)") == [""]
        assert it.proxy.upstreams[""].nodes.budget.left_bytes == ALL_JOURNALS_BYTES


@pytest.mark.parametrize("fault", ["kill", "freeze", "hang up"])
@pytest.mark.parametrize("is_explicit", [False, True])
async def test_a_write_in_flight_takes_effect_once(nursery, autojump_clock, fault, is_explicit):
    async with proxied(nursery, *TABLE) as it:
        a = await it.at("followers")
        for count in range(1, 9):  # The fault comes at each moment of the statement's way.
            add = "UPDATE t SET n = n + 1 RETURNING n"
            if is_explicit:
                assert await a("BEGIN", f"SET my.count = {count}", add) == [str(count)]
            place, running = a.place, a.begins("COMMIT" if is_explicit else add)
            await trio.sleep(count * 2**-10)
            heal = await it.harm(fault, place)
            assert await running.result(5) == ([] if is_explicit else [str(count)])
            assert (a.tag, a.status) == ("COMMIT" if is_explicit else "UPDATE 1", "I")
            await heal()
            assert await a("SELECT n FROM t") == [str(count)]
            assert not is_explicit or await a("SHOW my.count") == [str(count)]
        assert 0 < it.proxy.counters.settled < 8


async def test_a_settled_statement_leaves_what_it_did_to_the_session(nursery, autojump_clock):
    async with proxied(nursery, *TABLE) as it:
        a = await it.at("followers")

        async def unanswered(sql):
            it.cluster.muted.add(place := a.place)
            running = await a.waits(sql)
            heal = await it.harm("kill", place)
            it.cluster.muted.clear()
            result = await running.result(5)
            await heal()
            return result

        assert await unanswered("CREATE TEMP TABLE own AS SELECT 5 AS n") == []
        assert await a("SELECT n FROM own") == ["5"]
        await a("BEGIN ISOLATION LEVEL REPEATABLE READ", "LISTEN news", "NOTIFY news, 'own'", "UPDATE t SET n = 1")
        assert await unanswered("COMMIT AND CHAIN") == []
        assert await a("SHOW transaction_isolation") == ["repeatable read"]
        assert await a("COMMIT", "SELECT n FROM t") == ["1"]
        assert a.notifications == ["own"]
        await a("CREATE PROCEDURE p() LANGUAGE plpgsql AS $$ BEGIN UPDATE t SET n = 2; COMMIT; DELETE FROM t; END $$")
        assert await unanswered("CALL p()") == "40003"
        assert it.proxy.counters.settled == 3


async def test_row_locks_move_with_their_transaction(nursery, autojump_clock):
    async with proxied(nursery, *TABLE) as it:
        a, b = await it.at("followers"), await it.at("leader")
        assert await a(READ_COMMITTED, "SELECT n FROM t FOR UPDATE") == ["0"]
        waiting = await b.waits("UPDATE t SET n = n + 10 RETURNING n")
        await it.harm("freeze", a.place)
        await waiting.goes_on(8)
        assert await a("UPDATE t SET n = 1", "COMMIT") == []
        assert await waiting.result() == ["11"]


async def test_a_transaction_whose_answers_have_changed_fails_and_the_connection_stays(nursery, autojump_clock):
    async with proxied(nursery, *TABLE) as it:
        a, b = await it.at("followers"), await it.at("leader")
        await a("SET my.value = 1", READ_COMMITTED, "SET my.value = 2", "INSERT INTO t (n) VALUES (1)", "SAVEPOINT s")
        assert await a("SELECT n FROM t WHERE id = 1") == ["0"]
        await b("UPDATE t SET n = 5")
        await it.harm("kill", a.place)
        assert await a("SELECT 1") == "40001"
        assert a.status == "E"
        assert await a("ROLLBACK TO s") == "40001"
        assert await a("ROLLBACK", "SELECT current_setting('my.value'), count(*) FROM t") == [("1", "1")]
        assert (it.proxy.counters.differed, it.proxy.counters.replayed) == (1, 0)


@pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])
async def test_what_a_transaction_has_read_before_its_first_lock_may_change(nursery, autojump_clock, level):
    async with proxied(nursery, *TABLE, "INSERT INTO t (n) SELECT generate_series(1, 5)") as it:
        a, b = await it.at("followers"), await it.at("leader")
        assert await a(f"BEGIN ISOLATION LEVEL {level}", "SELECT sum(n) FROM t") == ["15"]
        assert await a("DECLARE c CURSOR FOR SELECT n FROM t ORDER BY id", "FETCH 2 FROM c") == ["0", "1"]
        await b("UPDATE t SET n = n + 100")
        await it.harm("kill", a.place)
        assert await a("FETCH 2 FROM c") == ["2", "3"]
        assert await a("SELECT sum(n) FROM t") == ["615" if level == "READ COMMITTED" else "15"]
        assert await a("COMMIT") == []


async def test_a_replay_gives_the_same_salt(nursery, autojump_clock):
    async with proxied(nursery, "CREATE EXTENSION pgcrypto", "CREATE TABLE salts (salt text)") as it:
        a = await it.at("followers")
        told = await a("BEGIN", "INSERT INTO salts VALUES (gen_salt('bf', 4)) RETURNING salt")
        await it.harm("hang up", a.place)
        assert await a("COMMIT", "SELECT salt FROM salts WHERE starts_with(crypt('a', salt), salt)") == told
        assert it.proxy.counters.replayed == 1


async def test_a_replay_repeats_no_effect_and_no_notice(nursery, autojump_clock):
    async with proxied(nursery, *TABLE, "CREATE SEQUENCE s") as it:
        a, b = await it.at("followers"), await it.at("leader")
        await a(
            "SELECT pg_advisory_lock(1)", "BEGIN", "SELECT setval('s', 10)", "DO $$ BEGIN RAISE NOTICE 'once'; END $$"
        )
        await a("SELECT pg_advisory_unlock(1)", "SELECT pg_advisory_lock(2)", "SAVEPOINT s")
        assert await a("INSERT INTO t VALUES (1, 1)") == "23505"
        assert await a("ROLLBACK TO s", "SET LOCAL statement_timeout = 10", "SELECT pg_sleep(1)") == "57014"
        assert await b("SELECT nextval('s'), pg_try_advisory_lock(1)") == [("11", "t")]
        await it.harm("kill", a.place)
        assert await a("SELECT 1") == "25P02"
        assert await a("ROLLBACK TO s", "COMMIT", "SELECT nextval('s'), pg_advisory_unlock(2)") == [("12", "t")]
        assert await b("SELECT pg_try_advisory_lock(2)") == ["t"]
        assert (a.notices, it.proxy.counters.replayed) == (["once"], 1)


async def test_a_transaction_beyond_the_journal_fails(nursery, autojump_clock, monkeypatch):
    monkeypatch.setattr(journal, "JOURNAL_BYTES", 200)
    async with proxied(nursery, *TABLE) as it:
        a = await it.at("followers")
        await a("BEGIN", *["INSERT INTO t (n) VALUES (1)"] * 10)
        assert it.proxy.upstreams[""].nodes.budget.left_bytes == ALL_JOURNALS_BYTES
        await it.harm("kill", a.place)
        assert await a("COMMIT") == "40001"
        assert await a("SELECT count(*) FROM t") == ["1"]
        assert it.proxy.counters.unreplayable == 1


@pytest.mark.parametrize("begin", ["SELECT 1", READ_COMMITTED])
async def test_a_result_in_progress_continues_from_the_same_version(nursery, autojump_clock, begin):
    async with proxied(nursery, *TABLE, "INSERT INTO t (n) SELECT generate_series(1, 99)") as it:
        a, b = await it.at("followers", pair=lockstep_stream_pair), await it.at("leader")
        await a(begin)
        await a.send("SELECT n * 100 + m, now(), repeat('x', 99) FROM t, generate_series(0, 99) AS m ORDER BY 1")
        rows = await a.answer(10)
        await b("DELETE FROM t WHERE n % 2 = 0")
        await it.harm("kill", a.place)
        rows += await a.answer()
        assert [int(row[0]) for row in rows] == list(range(10_000))
        assert len({row[1] for row in rows}) == 1
        assert (a.tag, it.proxy.counters.continued) == ("SELECT 10000", 1)


async def test_a_result_that_comes_out_differently_fails(nursery, autojump_clock):
    async with proxied(nursery) as it:
        a = await it.at("followers", pair=lockstep_stream_pair)
        own = "(SELECT backend_start FROM pg_stat_activity WHERE pid = pg_backend_pid())"
        await a.send(f"SELECT {own}, repeat('x', 99) FROM generate_series(1, 10000)")
        await a.answer(10)
        await it.harm("kill", a.place)
        assert await a.answer() == "40001"
        assert await a("SELECT 1") == ["1"]


async def test_a_copy_and_a_pipeline_go_on(nursery, autojump_clock):
    async with proxied(nursery, *TABLE) as it:
        a = await it.at("followers")
        await a.send("COPY t (n) FROM STDIN")
        assert (await a.next_message())[0] == b"G"
        await a.stream.send_all(message(b"d", b"1\n" * 5_000))
        await trio.sleep(0.5)
        heal = await it.harm("kill", a.place)
        await a.stream.send_all(message(b"d", b"2\n") + message(b"c"))
        assert (await a.answer(), a.tag) == ([], "COPY 5001")
        await heal()
        parse = message(b"P", b"\0UPDATE t SET n = n + 1 WHERE id = 1 RETURNING n, pg_sleep(0.1)\0\0\0")
        run = message(b"B", bytes(8)) + message(b"E", bytes(5))
        await a.stream.send_all(parse + 10 * run + message(b"S"))
        await trio.sleep(0.45)
        await it.harm("kill", a.place)
        assert [row[0] for row in await a.answer()] == [str(n) for n in range(1, 11)]
        assert await a("SELECT sum(n), max(id) FROM t") == [("5012", "5002")]


async def test_without_a_majority_statements_wait_and_then_fail(nursery, autojump_clock):
    async with proxied(nursery, *TABLE, patience_s=10) as it:
        idle, writer, late, holder = [await it.connect() for _ in range(4)]
        await holder("SELECT pg_advisory_lock(1)")
        it.cluster.network.partition([1], [2], [3])
        began, running = trio.current_time(), writer.begins("UPDATE t SET n = 1")
        assert await holder.answer() in ("55L01", "57P01")
        assert trio.current_time() - began < 5
        assert await running.result(20) == "40003"
        assert 10 <= trio.current_time() - began < 18
        assert (await it.connect()).closed == "57P03"
        running = await late.waits("SELECT 1 FROM t")
        it.cluster.network.heal()
        assert await running.result(9) == ["1"]
        assert await idle("SELECT pg_advisory_lock(1)") == [""]


async def test_a_vanished_proxy_frees_its_locks_and_temporary_tables(nursery, autojump_clock):
    async with proxied(nursery, *TABLE) as it:
        holder, writer, b = await it.at("followers"), await it.at("followers"), await it.at("leader")
        await holder("SELECT pg_advisory_lock(1)", "CREATE TEMP TABLE own ()")
        await b("CREATE TEMP TABLE kept ()")
        await writer("BEGIN", "UPDATE t SET n = 1")
        for connection in it.proxy.upstreams[""].connections:
            if connection.pid != b.pid:
                connection.session.is_closed = True  # It does not move, and says nothing.
        for node in {holder.place, writer.place}:
            it.cluster.hang_up(node)
        assert await b.begins("UPDATE t SET n = 2").result(0.5) == []
        assert await b.begins("SELECT pg_advisory_lock(1)").result(6) == [""]
        await trio.sleep(190)
        assert await b("SELECT relname FROM pg_class WHERE relpersistence = 't'") == ["kept"]


async def test_a_client_that_leaves_frees_everything_at_once(nursery, autojump_clock):
    async with proxied(nursery) as it:
        a, b = await it.connect(), await it.connect()
        await a("SELECT pg_advisory_lock(1)", "CREATE TEMP TABLE own ()")
        await a.stream.aclose()
        await trio.sleep(0.2)
        assert await b("SELECT pg_try_advisory_lock(1), count(*) FROM pg_class WHERE relname = 'own'") == [("t", "0")]


async def test_sessions_go_to_the_leader_until_it_is_full(nursery, autojump_clock, monkeypatch):
    async with proxied(nursery, *TABLE, route=DEFAULT_ROUTE) as it:
        for module in ("actors.rpc_front.relay", "actors.rpc_front.actor", "server.workers.pool"):
            monkeypatch.setattr(f"mynode.{module}.MAX_SESSIONS", 2)
        await trio.sleep(1)  # A worker reports ended sessions only from time to time.
        clients, leader = [await it.connect() for _ in range(4)], await it.cluster.leader()
        for _ in range(3):
            for client in clients:
                assert await client("BEGIN", "UPDATE t SET n = n + 1", "COMMIT") == []
            assert [client.place == leader for client in clients] == [True, True, False, False]
            await trio.sleep(5)
        await clients.pop(0).stream.aclose()
        await trio.sleep(15)
        assert [client.place for client in clients].count(leader) == 2


async def test_a_listener_that_has_missed_notifications_is_closed(nursery, autojump_clock, monkeypatch):
    monkeypatch.setattr(notification_log, "KEPT_NOTIFICATION_BYTES", 1_000)
    async with proxied(nursery) as it:
        a, b = await it.at("followers"), await it.at("leader")
        await a("LISTEN news")
        await it.harm("freeze", a.place)
        await b(*[f"NOTIFY news, '{n}'" for n in range(9)])
        assert await a.answer() == "08001"


async def test_a_listener_that_returns_to_the_same_node_hears_on(nursery, autojump_clock):
    async with proxied(nursery, nodes=1) as it:
        a, b = await it.connect(), await it.connect()
        await a("LISTEN news")
        for payload in ("first", "second"):
            heal = await it.harm("hang up", a.place)
            await heal()
            await b(f"NOTIFY news, '{payload}'")
        assert await a("SELECT 1") == ["1"]
        assert a.notifications == ["first", "second"]


async def test_a_listener_passes_over_a_node_that_has_forgotten_its_notification(nursery, autojump_clock):
    async with proxied(nursery, *TABLE) as it:
        a, b = await it.at("followers"), await it.at("leader")
        await a("LISTEN news", "BEGIN", "SELECT 1")
        await b("NOTIFY news, 'held'", "UPDATE t SET n = 1")
        await trio.sleep(40)  # A restart begins at the last checkpoint.
        heal = await it.harm("kill", next(each for each in it.cluster.nodes if each not in (a.place, b.place)))
        await heal()
        await it.harm("kill", a.place)
        assert await a("COMMIT", "SELECT 1") == ["1"]
        assert a.notifications == ["held"]


async def test_a_ticket_is_worth_no_more_than_its_password(nursery, autojump_clock):
    async with proxied(nursery, "CREATE USER ada") as it:
        a, b = await it.at("followers", user="ada"), await it.at("leader")
        assert await a("SELECT current_user") == ["ada"]
        await b("ALTER USER ada PASSWORD 'new'")
        assert await a("SELECT 1") == ["1"]
        await it.harm("kill", a.place)
        assert await a.answer() == "28000"


async def test_cancel_and_terminate_reach_a_session_that_has_moved(nursery, autojump_clock):
    async with proxied(nursery) as it:
        a, b = await it.at("followers"), await it.at("leader")
        running = await a.waits("SELECT pg_sleep(100)")
        await it.harm("kill", a.place)
        await running.goes_on(2)
        assert await b(f"SELECT mynode_is_here({a.pid}), mynode_is_here({b.pid})") == [("f", "t")]
        assert await b(f"SELECT pg_cancel_backend({a.pid})") == ["t"]
        assert await running.result() == "57014"
        assert await b(f"SELECT pg_terminate_backend({a.pid})") == ["t"]
        assert await a.answer() == "57P01"


async def test_sessions_spread_and_return_to_a_node_that_is_back(nursery, autojump_clock):
    async with proxied(nursery) as it:
        clients = [await it.connect() for _ in range(6)]
        report = await it.at("followers")
        assert sorted(each.place for each in clients) == [1, 1, 2, 2, 3, 3]
        heal = await it.harm("kill", await it.cluster.leader())
        await trio.sleep(5)
        assert report.place != await it.cluster.leader()
        await heal()
        assert sorted(it.proxy.upstreams[""].sessions_by_node().values()) == [2, 2, 3]
        assert (await it.at("nowhere")).closed == "22023"


async def test_a_statement_that_uses_a_replication_slot_never_runs_twice(nursery, autojump_clock):
    take = "SELECT count(*) > 0 FROM pg_logical_slot_get_changes('s', NULL, NULL)"
    async with proxied(nursery, *TABLE, "SELECT pg_create_logical_replication_slot('s', 'test_decoding')") as it:
        a = await it.at("followers")
        assert await a("UPDATE t SET n = 1", "BEGIN", take) == ["t"]
        heal = await it.harm("kill", a.place)
        assert await a("COMMIT") == "40001"
        await heal()
        it.cluster.muted.add(place := a.place)
        running = await a.waits(take)
        await it.harm("kill", place)
        assert (await running.result(3), a.closed) == ("40003", "40003")


@pytest.mark.parametrize("level", ["REPEATABLE READ", "SERIALIZABLE"])
async def test_a_transaction_that_reads_first_is_replayed_twice_and_commits(nursery, autojump_clock, level):
    async with proxied(nursery, *TABLE, "CREATE TABLE other (n integer)") as it:
        a, b = await it.at("followers"), await it.connect()
        await a("PREPARE add AS INSERT INTO t (n) VALUES ($1) RETURNING id, gen_random_uuid()")
        assert await a(f"BEGIN ISOLATION LEVEL {level}", "SELECT n FROM t") == ["0"]
        await a("EXECUTE add(1)", "CREATE TABLE new (id serial)", "SELECT 'new'::regclass::oid")
        for _ in range(2):
            await b("INSERT INTO other VALUES (nextval('t_id_seq'))")
            await (await it.harm("kill", a.place))()
        assert await a("UPDATE t SET n = n + 1", "COMMIT", "SELECT id, n FROM t") == [("1", "1"), ("2", "2")]
        assert it.proxy.counters.replayed == 2


async def test_a_client_that_does_not_read_takes_little_memory_and_holds_up_nobody(nursery, autojump_clock):
    async with proxied(nursery, nodes=1) as it:
        a, b = await it.connect(pair=lockstep_stream_pair), await it.connect()
        await a.send("SELECT repeat('x', 99), generate_series(1, 100000)")
        await trio.sleep(1)
        assert await b("SELECT wait_event FROM pg_stat_activity WHERE pid <> pg_backend_pid()") == ["ClientWrite"]
        assert sum(len(each.waiting) for each in it.proxy.upstreams[""].connections) <= CONNECTION_OUTBOX_PARTS


async def test_a_node_believes_only_what_it_has_sealed(nursery, autojump_clock):
    async with proxied(nursery, nodes=1) as it:
        a = await it.connect()
        await a("BEGIN", "SELECT random()")
        (session,) = [each.session for each in it.proxy.upstreams[""].connections]
        ticket, draws = session.journal.holdings.ticket, session.journal.entries[0].request.draws
        opening = session.journal.move().opening
        stream = await it.cluster.relay_transports()[0].connect()

        async def error_of(session_id, sql, **fields):
            await stream.send([StatementRequest(session_id, 99, sql, (), 1_000, False, 0, **fields)])
            while not (replies := [each for each in await stream.receive() if isinstance(each, StatementReply)]):
                pass
            return replies[0].error and replies[0].error.sqlstate

        assert await error_of(session.id, "SELECT 1") == "53300"
        assert await error_of(bytes(16), "", move=Move(ticket)) == "28000"
        assert await error_of(session.id, "", move=Move(ticket.replace(b"mynode", b"monode"))) == "28000"
        session._leave(Leave(session.id))
        session.is_closed = True
        await trio.sleep(0.1)
        assert await error_of(session.id, "", move=Move(ticket, opening)) is None
        assert await error_of(session.id, "SELECT random()", draws=draws) is None
        assert await error_of(session.id, "SELECT 2 * random()", draws=draws) == "28000"


async def test_a_query_that_leaves_something_in_its_transaction_is_replayed(nursery, autojump_clock):
    async with proxied(nursery, "SELECT lo_create(77), lo_create(78)", nodes=1) as it:
        a = await it.connect()
        assert await a(READ_COMMITTED, "SELECT lo_open(77, 393216)") == ["0"]
        await it.harm("hang up", 1)
        assert await a("SELECT lo_open(78, 393216)") == ["1"]
        assert await a("SELECT lowrite(0, 'a')", "COMMIT", "SELECT lo_get(77), lo_get(78)") == [("\\x61", "\\x")]
        taken = await a(READ_COMMITTED, "SELECT pg_current_xact_id()")
        await it.harm("hang up", 1)
        assert await a("SELECT pg_current_xact_id()") == taken


async def test_a_session_that_cannot_move_stays_while_its_node_works(nursery, autojump_clock):
    async with proxied(nursery, "CREATE USER ada") as it:
        a, b = await it.at("leader", user="ada"), await it.at("leader")
        await b("ALTER USER ada PASSWORD 'new'")
        before = a.place
        await it.cluster.nodes[before].transfer_leadership(None)
        await trio.sleep(3)
        assert (await a("SELECT 1"), a.place, b.place) == (["1"], before, await it.cluster.leader())
        assert await b("SELECT count(*) FROM pg_stat_activity") == ["2"]


async def test_a_session_does_not_go_on_in_another_database_of_the_same_name(nursery, autojump_clock):
    async with proxied(nursery, "CREATE DATABASE d", "CREATE DATABASE e") as it:
        a, b = await it.at("followers", database="d"), await it.at("leader")
        await b("ALTER DATABASE d SET lock_timeout = 1", "COMMENT ON DATABASE d IS 'the same'")
        await (await it.harm("kill", a.place))()
        assert await a("BEGIN", "SELECT current_database()") == ["d"]
        await it.harm("freeze", a.place)
        assert await b("ALTER DATABASE d RENAME TO old", "ALTER DATABASE e RENAME TO d") == []
        assert await a.answer() == "3D000"


async def test_a_portal_ends_with_its_own_commit(nursery, autojump_clock):
    async with proxied(nursery) as it:
        client = await it.connect()
        await client("BEGIN")
        await client.stream.send_all(parse("COMMIT") + execute() + message(b"D", b"P\0") + SYNC)
        assert await client.answer() == "34000"
