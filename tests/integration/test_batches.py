"""Batches really happen, and clients cannot tell them from statements that run alone. In virtual time."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest
import trio
from trio.testing import MockClock

from mynode.actors.sql_session.short_waits import ShortWaits
from mynode.actors.state_machine.state_access import StateAccess
from mynode.base.limits import CONNECTION_OUTBOX_REPLIES, MAX_STORED_RESULT_BYTES
from mynode.base.sql_errors import NumericOutOfRangeError
from mynode.raft.core import RaftCore
from mynode.session import batch
from mynode.session.api import CancelRequest
from mynode.session.batch_messages import Returned
from mynode.sql.execution import literal_casts
from mynode.sql.plan.expressions import ParameterValue
from mynode.tools.verification.simulation.in_process import LATENCY_S
from mynode.values.text import format_text
from tests.support.crowd import COUNT, INSERT, crowd_on, run_all_alone, watch_batches

short = pytest.fixture(watch_batches, autouse=True, name="short")


async def test_writes_share_an_entry_and_reads_share_a_fresh_view(short: list[str], autojump_clock: MockClock) -> None:
    async with crowd_on(3) as crowd:
        crowd.connection.submit(requests := crowd.inserts(1, 2, 3))
        assert len({reply.version for reply in await crowd.replies(3)}) == 1
        assert short == [INSERT] * 3
        assert await crowd.run([replace(request, is_retry=True) for request in requests]) == [[]] * 3
        await crowd.other.execute(INSERT, 4)
        assert await crowd.both(COUNT) == [[(4,)]] * 2
        assert short.count(COUNT) == 2


@pytest.mark.parametrize(("clients", "at_leader"), [(16, True), (64, False), (64, True)])
async def test_followers_take_turns_only_if_the_leader_has_many_clients(clients, at_leader, autojump_clock) -> None:
    async with crowd_on(5) as crowd:
        leader = crowd.cluster.nodes[await crowd.cluster.leader()]
        crowd.connection = leader.front.connect() if at_leader else crowd.connection
        await crowd.open(clients)
        await trio.sleep(2)  # The follower that made the table counts as one with clients until then.
        spreads = []
        for first in range(0, 30 * clients, clients):
            await crowd.run(crowd.inserts(*range(first, first + clients)))
            followers = [await node.status() for node in crowd.cluster.nodes.values() if node is not leader]
            spreads.append(len({status.applied_index for status in followers}))
        assert (spreads[10:] == [4] * 20) is (at_leader and clients == 64), spreads


async def test_a_statement_that_fails_leaves_nothing_in_its_batch(short: list[str], autojump_clock: MockClock) -> None:
    async with crowd_on(1) as crowd:
        sql = "INSERT INTO t VALUES (?), (?)"
        requests = [crowd.request(session, sql, *keys) for session, keys in enumerate([(1, 2), (3, 1), (4, 5)])]
        assert await crowd.run(requests) == [[], "23505", []]
        assert short == [sql] * 2
        assert await crowd.other.execute("SELECT id FROM t ORDER BY id") == [(1,), (2,), (4,), (5,)]


@pytest.mark.parametrize(
    ("setting", "sql"),
    [
        ("CREATE ROLE guest; SET ROLE guest", COUNT),
        ("CREATE ROLE guest; SET ROLE guest", "UPDATE t SET n = 1"),
        ("SET TIME ZONE 'Asia/Tokyo'", "SELECT to_timestamp(id)::text FROM t"),
        ("SET intervalstyle = iso_8601", "SELECT (id * INTERVAL '1 day')::text FROM t"),
        ("CREATE SCHEMA a; CREATE TABLE a.t (id INTEGER); SET search_path = a", COUNT),
        ("CREATE TEMPORARY TABLE t (id INTEGER)", COUNT),
        ("CREATE DATABASE d; SET database = d", COUNT),
        ("SET application_name = 'a'", "UPDATE t SET n = 1 RETURNING current_setting('application_name')"),
        ("SET a.b = 'c'", "SELECT current_setting('a.b', true)"),
        ("SET a.b = 'c'; RESET a.b", "SELECT current_setting('a.b', true)"),
        ("SET a.b = 'c'; RESET a.b", "UPDATE t SET n = 1 RETURNING current_setting('a.b', true)"),
        ("SELECT nextval('s')", "SELECT currval('s')"),
        ("SELECT nextval('s')", "UPDATE t SET n = lastval() RETURNING n"),
    ],
)
async def test_sessions_of_a_batch_keep_their_own_settings(setting: str, sql: str, autojump_clock: MockClock) -> None:
    async with crowd_on(1) as crowd:
        await crowd.script(1, f"INSERT INTO t VALUES (1); {setting}")
        alone = await crowd.script(0, sql) + await crowd.script(1, sql)
        assert alone[0] != alone[1]
        for order in ((0, 1), (1, 0)):
            assert await crowd.run([crowd.request(session, sql) for session in order]) == alone


async def test_a_batch_that_loses_a_conflict_does_not_change_currval(autojump_clock: MockClock) -> None:
    async with crowd_on(3) as crowd:
        await crowd.run(crowd.inserts(0, 1))
        before = await crowd.both("SELECT nextval('s')")
        await crowd.other.execute("UPDATE t SET n = 7")
        sql = "UPDATE t SET n = currval('s') + 0 * nextval('s') WHERE id = ? RETURNING n"
        assert await crowd.run([crowd.request(session, sql, session) for session in (0, 1)]) == before


async def test_a_cancel_does_not_stop_a_write_that_is_proposed(autojump_clock: MockClock) -> None:
    async with crowd_on(3) as crowd:
        early, late, _ = requests = crowd.inserts(1, 2, 3)
        crowd.connection.submit([*requests, CancelRequest(early.session_id, early.sequence)])
        await trio.sleep(LATENCY_S)
        crowd.connection.submit([CancelRequest(late.session_id, late.sequence)])
        assert await crowd.answers(3) == ["57014", [], []]
        assert await crowd.other.execute("SELECT id FROM t ORDER BY id") == [(2,), (3,)]


async def test_a_batch_that_reaches_its_node_in_a_snapshot_is_not_reported_as_refused(
    monkeypatch: pytest.MonkeyPatch,
    autojump_clock: MockClock,
) -> None:
    """The node proposes the entry again, and the second one conflicts with the first."""
    monkeypatch.setattr(RaftCore, "log_wanted_after", lambda *_: None)  # The leader does not keep its log for the node.
    async with crowd_on(3) as crowd, trio.open_nursery() as nursery:
        crowd.connection.submit(crowd.inserts(1, 2))
        await trio.sleep(1.5 * LATENCY_S)
        await crowd.fall_behind()
        nursery.start_soon(crowd.node.front.drain)
        crowd.cluster.network.heal()
        assert await crowd.answers(2) == [[], []]


@pytest.mark.parametrize("forged", [{"sequence": 0}, {"sequence": 2**64 - 1}, {"sequence": 1}, {"floor": 2**64 - 1}])
async def test_a_forged_request_does_not_harm_its_batch(forged: dict[str, Any], autojump_clock: MockClock) -> None:
    async with crowd_on(1) as crowd:
        bad, good = crowd.inserts(1, 2)
        answers = await crowd.run([replace(bad, timeout_ms=100, **forged), good])
        assert answers[1] == []
        assert await crowd.other.execute(COUNT) == [(answers.count([]),)]


async def test_a_request_that_arrives_on_two_connections_is_applied_once(autojump_clock: MockClock) -> None:
    async with crowd_on(1) as crowd:
        request = crowd.request(5, "INSERT INTO t SELECT count(*) FROM t")
        crowd.node.front.connect().submit([request])
        assert await crowd.run([request]) == [[]]
        assert await crowd.other.execute(COUNT) == [(1,)]


async def test_long_statements_leave_their_batch(short: list[str], autojump_clock: MockClock) -> None:
    async with crowd_on(1) as crowd:
        sql = "WITH RECURSIVE r (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r WHERE n < {}) SELECT max(n) FROM r"
        for steps in (3, 3_000):
            assert await crowd.both(f"SELECT ({sql.format(steps)})") == [[(steps,)]] * 2
            assert len(short) == 2


async def test_a_batch_stores_no_result_that_is_too_large(autojump_clock: MockClock) -> None:
    async with crowd_on(1) as crowd:
        await crowd.run(crowd.inserts(0, 1))
        sql = f"UPDATE t SET n = 1 RETURNING repeat('x', id * {MAX_STORED_RESULT_BYTES})"
        for _ in range(3):
            assert await crowd.other.execute(sql) == [("",), ("x" * MAX_STORED_RESULT_BYTES,)]
        assert not any(len(value) > 1_000 for _, value in crowd.cluster.nodes[1].newest_view.value.scan(b"", None))


@pytest.mark.parametrize("value", ["tableoid::regclass", "ARRAY[pg_typeof(id)]", "ROW(id, tableoid::regclass)"])
async def test_a_write_returns_an_object_with_its_oid(value, autojump_clock) -> None:
    """The binary format needs it."""
    async with crowd_on(1) as crowd:
        written, read = await crowd.script(0, f"INSERT INTO t VALUES (1) RETURNING {value}; SELECT {value} FROM t")
        assert written == read


@pytest.mark.parametrize("begin", ["SELECT 1", "BEGIN"])
@pytest.mark.parametrize("text", ["UPDATE t SET n = {}::smallint WHERE id = 9", "SELECT {}::smallint FROM t"])
async def test_a_short_statement_checks_its_literals_without_a_row(begin, text, autojump_clock) -> None:
    async with crowd_on(1) as crowd:
        for sql in (begin, *map(text.format, range(5))):
            await crowd.other.execute(sql)
        with pytest.raises(NumericOutOfRangeError, match="smallint out of range"):
            await crowd.other.execute(text.format(99_999))


async def test_an_update_of_a_row_checks_only_the_casts_that_it_skips(monkeypatch, autojump_clock) -> None:
    checked = []
    compiled = literal_casts._compiled
    text = "UPDATE t SET n = {0}::smallint + CASE WHEN id = 9 THEN {1}::numeric(2, 1) ELSE 0 END WHERE id = 1"

    def noting(value):
        check = compiled(value)
        return lambda parameters: (checked.append(value), check(parameters))[1]

    monkeypatch.setattr(literal_casts, "_compiled", noting)
    async with crowd_on(1) as crowd:
        for sql in ("INSERT INTO t VALUES (1)", *(text.format(n, n) for n in range(5))):
            checked.clear()
            await crowd.other.execute(sql)
        assert {each.number for each in checked if isinstance(each, ParameterValue)} == {3}
        with pytest.raises(NumericOutOfRangeError):
            await crowd.other.execute(text.format(7, 99))
        assert await crowd.other.execute("SELECT n FROM t") == [(4,)]


async def test_a_literal_that_does_not_fit_its_cast_fails_only_its_statement(autojump_clock) -> None:
    text = "INSERT INTO t VALUES ({0}, CASE WHEN random() > 1 THEN {0}::smallint END)"
    async with crowd_on(1) as crowd:
        await crowd.open(4)
        for key in (7, 8, 9):
            await crowd.other.execute(text.format(key))
        assert await crowd.run([crowd.request(at, text.format(at)) for at in range(4)]) == [[]] * 4
        requests = [crowd.request(at, text.format(key)) for at, key in enumerate((11, 12, 99_999, 13))]
        assert await crowd.run(requests) == [[], [], "22003", []]


@pytest.mark.parametrize("type_", ["int2vector", "oidvector"])
async def test_a_write_returns_a_vector_as_a_query_does(type_, autojump_clock) -> None:
    async with crowd_on(1) as crowd:
        value = f"'1 2'::{type_}"
        written, read = await crowd.script(0, f"INSERT INTO t VALUES (1) RETURNING {value}; SELECT {value} FROM t")
        assert format_text(written[0][0]) == format_text(read[0][0])


@pytest.mark.parametrize(
    ("setting", "value", "is_short"),
    [
        ("timezone = 'UTC'", "ROW(timestamptz '2026-01-01')", True),
        ("timezone = 'Asia/Tokyo'", "timestamptz '2026-01-01'", True),
        ("timezone = 'Asia/Tokyo'", "ROW(timestamptz '2026-01-01')", False),
        ("intervalstyle = iso_8601", "ARRAY[ROW(interval '1 day')]", False),
        ("bytea_output = escape", "ROW('a'::bytea)", False),
        ("timezone = 'UTC'", "pair()", False),
    ],
)
async def test_a_write_returns_a_row_as_text_only_if_nothing_is_lost(short, setting, value, is_short, autojump_clock):
    """An outcome has the text in the usual styles. The binary format needs the types of the entries."""
    async with crowd_on(1) as crowd:
        await crowd.script(0, f"CREATE FUNCTION pair() RETURNS record LANGUAGE sql AS 'SELECT 1, 2'; SET {setting}")
        assert len((await crowd.script(0, sql := f"INSERT INTO t VALUES (1) RETURNING {value}"))[0]) == 1
        assert (sql in short) == is_short


async def test_a_result_that_cannot_be_encoded_does_not_stop_the_node(
    monkeypatch: pytest.MonkeyPatch, autojump_clock: MockClock
) -> None:
    monkeypatch.setattr(batch, "encode_result", lambda _: 1 / 0)
    async with crowd_on(1) as crowd:
        assert await crowd.run(crowd.inserts(0, 1)) == [[], []]


async def test_impatient_clients_leave_a_bounded_number_of_proposals(
    monkeypatch: pytest.MonkeyPatch, autojump_clock: MockClock
) -> None:
    waiting: list[None] = []
    propose = StateAccess.propose

    async def counted(*arguments: Any) -> object:
        waiting.append(None)
        try:
            return await propose(*arguments)
        finally:
            waiting.pop()

    monkeypatch.setattr(StateAccess, "propose", counted)
    async with crowd_on(3) as crowd:
        crowd.isolate()
        answers = []
        for key in range(0, 12, 2):
            answers += await crowd.run([replace(each, timeout_ms=5) for each in crowd.inserts(key, key + 1)])
        assert set(answers) <= {"40003", "57014", "57P03"}
        assert not waiting
        crowd.cluster.network.heal()
        await trio.sleep(5)
        assert all(answers[key] == "40003" for (key,) in await crowd.other.execute("SELECT id FROM t"))


async def test_replies_stay_in_order_for_a_client_that_reads_late(short: list[str], autojump_clock: MockClock) -> None:
    async with crowd_on(1) as crowd:
        sessions = range(CONNECTION_OUTBOX_REPLIES + 2)
        await crowd.open(len(sessions))
        requests = [crowd.request(session, sql) for sql in (COUNT, "SHOW timezone") for session in sessions]
        crowd.connection.submit(requests)
        await trio.sleep(0.1)
        last = {reply.session_id: reply.sequence for reply in await crowd.replies(len(requests))}
        assert last == {request.session_id: request.sequence for request in requests}
        assert len(short) >= len(sessions)


@pytest.mark.parametrize(
    "script",
    [
        f"ROLLBACK; BEGIN READ ONLY; {COUNT}; {COUNT}; INSERT INTO t VALUES (1); {COUNT}",
        "INSERT INTO t VALUES (1); SAVEPOINT a; INSERT INTO t VALUES (2); INSERT INTO t VALUES (3), (1); ROLLBACK TO a",
        "INSERT INTO t VALUES (1); DECLARE c CURSOR FOR SELECT * FROM t; INSERT INTO t VALUES (2); FETCH ALL c",
        "CREATE TABLE u (t INTEGER REFERENCES t DEFERRABLE INITIALLY DEFERRED); INSERT INTO u VALUES (1)",
        "CREATE TABLE u (a INTEGER UNIQUE DEFERRABLE INITIALLY DEFERRED); INSERT INTO u VALUES (1), (1)",
        "SELECT * FROM t; ALTER TABLE t ADD m INTEGER DEFAULT 3; INSERT INTO t VALUES (1); SELECT * FROM t",
        "SELECT set_config('timezone', 'Asia/Tokyo', true); SELECT to_timestamp(0)::text",
        *(
            f"INSERT INTO t VALUES (1); SET a.b = 'x'; {sql}; SHOW a.b; COMMIT; {sql}; SHOW a.b"
            for local in ("true", "false")
            for call in [f"set_config('a.b', current_setting('a.b') || 'y', {local})"]
            for sql in (
                f"SELECT {call}",
                f"SELECT {call}, 1 / (id - 1) FROM t",
                f"SELECT {call}, pg_backend_pid() > 0",
                f"SELECT {call} FROM t FOR UPDATE",
                f"UPDATE t SET n = length({call}) RETURNING n",
            )
        ),
        "CREATE FUNCTION f() RETURNS text SET timezone = 'UTC' RETURN set_config('timezone', 'Asia/Tokyo', true); "
        "SELECT f(); SHOW timezone",
        "SELECT set_config('transaction_read_only', 'on', true); INSERT INTO t VALUES (1)",
        f"CREATE ROLE a; SELECT set_config('role', 'a', true); SELECT current_user; {COUNT}",
        f"CREATE ROLE a; COMMIT; BEGIN; SET LOCAL ROLE a; SELECT current_user; SET ROLE b; ROLLBACK; {COUNT}",
        "CREATE ROLE a; CREATE ROLE b; COMMIT; SET SESSION AUTHORIZATION a; SET ROLE b; "
        "SELECT set_config('role', 'b', false); SET session_replication_role = replica; SELECT current_user",
        "SELECT nextval('s'); INSERT INTO t VALUES (nextval('s')); SELECT currval('s'), lastval()",
        f"{COUNT}; CREATE VIEW v AS SELECT nextval('s'); SELECT nextval('s'); SELECT * FROM v; SELECT lastval()",
        "CREATE TABLE u (id SERIAL, n BIGINT); INSERT INTO u (n) VALUES (0); "
        + "INSERT INTO u (n) VALUES (setval('u_id_seq', 50)); " * 2
        + "SELECT id FROM u ORDER BY id",
        "INSERT INTO t SELECT generate_series(1, 3); SELECT 1 / (3 - id) FROM t",
        "ROLLBACK; BEGIN; SAVEPOINT a; SET TRANSACTION READ ONLY; RELEASE a; INSERT INTO t VALUES (1); RELEASE a",
        "INSERT INTO t VALUES (1); SAVEPOINT a; RELEASE b; SAVEPOINT c; ROLLBACK TO a; RELEASE a; BEGIN",
        "SET LOCAL timezone = 'Asia/Tokyo'; SHOW timezone; COMMIT AND CHAIN; SHOW timezone; SET timezone = 'x'",
        "SET a.b = 1; SET LOCAL a.b = 2; COMMIT; SHOW a.b; BEGIN; RESET ALL; SHOW a.b; ROLLBACK; SHOW a.b; ABORT",
        "DECLARE c CURSOR FOR SELECT 1; CLOSE c; CLOSE ALL; UNLISTEN *; CLOSE c",
        "ROLLBACK; START TRANSACTION READ ONLY, ISOLATION LEVEL READ COMMITTED; SHOW transaction_isolation",
        "COMMIT; SAVEPOINT a; WITH n AS (INSERT INTO t VALUES (1) RETURNING id) SELECT * FROM n; VALUES (1)",
        "WITH n AS (INSERT INTO t VALUES (1) RETURNING id) SELECT * FROM n; WITH n AS (SELECT 1) SELECT * FROM n",
    ],
)
async def test_a_transaction_gets_the_same_answers_alone(
    script: str, short: list[str], monkeypatch: pytest.MonkeyPatch, autojump_clock: MockClock
) -> None:
    async def answers() -> object:
        async with crowd_on(1) as crowd:
            return await crowd.script(0, f"BEGIN; {COUNT}; {script}; COMMIT; SELECT * FROM t")

    in_batches = await answers()
    assert short
    run_all_alone(monkeypatch)
    assert await answers() == in_batches


async def test_what_frameworks_send_around_their_queries_is_short(short: list[str], autojump_clock: MockClock) -> None:
    script = (
        'BEGIN READ WRITE; SAVEPOINT "s1_x1"; SET LOCAL lock_timeout = 10; WITH n AS (SELECT 1) SELECT * FROM n; '
        'RELEASE SAVEPOINT "s1_x1"; SAVEPOINT "s1_x2"; ROLLBACK; CLOSE ALL; UNLISTEN *; RESET ALL; '
        "BEGIN; SET LOCAL ROLE mynode; SELECT set_config('role', 'none', true), set_config('a.b', 'c', true); COMMIT; "
        "SHOW standard_conforming_strings; SELECT pg_advisory_unlock_all(); "
        "INSERT INTO t VALUES (nextval('s')); SELECT lastval(); DISCARD ALL"
    )
    async with crowd_on(1) as crowd:
        await crowd.script(0, "SELECT nextval('s')")
        short.clear()
        await crowd.script(0, script)
        assert short == script.split("; ")
        counted = await crowd.script(0, "SELECT query, calls FROM pg_stat_statements WHERE query ~ 'SAVE' ORDER BY 1")
        assert counted == [[("RELEASE SAVEPOINT $1", 1), ("SAVEPOINT $1", 2)]]


async def test_a_description_is_not_a_call_and_needs_privileges(short: list[str], autojump_clock: MockClock) -> None:
    async with crowd_on(1) as crowd:
        await crowd.script(1, "CREATE ROLE guest; SET ROLE guest")
        short.clear()
        assert await crowd.run([replace(crowd.request(each, COUNT), declared=()) for each in (0, 1)]) == [[], "42501"]
        assert short == [COUNT]
        calls = f"SELECT calls FROM pg_stat_statements WHERE query = '{COUNT}'"
        assert await crowd.script(0, calls) == [[(1,)]]  # the failure


async def test_short_statements_read_settings(short: list[str], autojump_clock: MockClock) -> None:
    async with crowd_on(3) as crowd:
        insert, query = "INSERT INTO t VALUES (current_setting('a.b')::int)", "SELECT current_setting('a.b')"
        await crowd.script(0, f"SET a.b = 1; {insert}")
        assert [("2",)] in await crowd.script(0, f"BEGIN; SET LOCAL a.b = 2; {insert}; {query}; COMMIT")
        assert await crowd.script(0, query) == [[("1",)]]
        assert short.count(insert) == short.count(query) == 2
        assert await crowd.other.execute("SELECT id FROM t ORDER BY id") == [(1,), (2,)]


@pytest.mark.parametrize("in_function", [False, True])
async def test_a_statement_joins_a_batch_although_its_plan_takes_long(in_function, monkeypatch, autojump_clock) -> None:
    counts = " + ".join(f"(SELECT count(*) + {n} FROM t WHERE id < 0)" for n in range(7))
    insert = f"INSERT INTO t SELECT $1 + 0, {counts}"
    sql = "SELECT f($1)" if in_function else insert
    async with crowd_on(3) as crowd:
        await crowd.script(0, f"CREATE FUNCTION f(int) RETURNS int LANGUAGE sql AS '{insert} RETURNING id'")
        await crowd.run([crowd.request(0, sql, 3)])
        answers, answer_job = [], ShortWaits._answer_job
        monkeypatch.setattr(ShortWaits, "_answer_job", lambda *given: answers.append(given[2]) or answer_job(*given))
        await crowd.run([crowd.request(session, sql, session) for session in range(3)])
        assert [isinstance(each, Returned) for each in answers] == [False] * 3


async def test_a_session_with_temporary_tables_shares_all_but_its_commits(short, autojump_clock) -> None:
    async with crowd_on(3) as crowd:
        await crowd.run(crowd.inserts(1))
        assert await crowd.both(COUNT) == [[(1,)]] * 2
        await crowd.script(0, "CREATE TEMP TABLE t (id INTEGER, n BIGINT) ON COMMIT DELETE ROWS")
        short.clear()
        assert await crowd.both(COUNT) == [[(0,)], [(1,)]]
        fill = "INSERT INTO t VALUES (2), (3)"
        answers = await crowd.script(0, f"BEGIN; {fill}; {COUNT}; COMMIT; {fill}; {COUNT}; DISCARD TEMP; {COUNT}")
        assert list(filter(None, answers)) == [[(2,)], [(0,)], [(1,)]]
        assert (short.count(COUNT), short.count(fill)) == (5, 1)


@pytest.mark.parametrize(("child", "parent", "target"), [("p", "p", "p1"), ("p1", "p", "p"), ("p", "p1", "p")])
async def test_repeated_inserts_into_partitions_cannot_refer_to_each_other(
    monkeypatch, autojump_clock, child, parent, target
):
    watch_batches(monkeypatch)
    set_up = f"""CREATE TABLE p (id INTEGER PRIMARY KEY, r INTEGER) PARTITION BY RANGE (id);
        CREATE TABLE p1 PARTITION OF p FOR VALUES FROM (0) TO (100);
        ALTER TABLE {child} ADD FOREIGN KEY (r) REFERENCES {parent}; INSERT INTO p VALUES (50, 50)"""
    async with crowd_on(3) as crowd:
        assert await crowd.script(0, " ".join(set_up.split())) == [[]] * 4
        await crowd.open(12)
        rows, sql = [(1, 50), (2, 3), (3, 2)], f"INSERT INTO {target} VALUES (?, ?)"
        assert await crowd.run([crowd.request(at, sql, *row) for at, row in enumerate(rows)]) == [[], "23503", "23503"]
