"""A replay fails only if somebody else has changed what it has read, or beyond a limit of the manual."""

import struct

import pytest
import trio

from mynode.base import tape
from mynode.base.sql_errors import SqlError
from mynode.client import journal
from mynode.machine.machine import Machine
from mynode.server.jobs import reaper
from mynode.server.postgres.replies import message
from mynode.session.backends import Backends
from tests.integration.test_lasting_client import roaming
from tests.support.proxied import proxied

SCHEMA = (
    "CREATE TABLE t (id serial PRIMARY KEY, n integer)",
    "INSERT INTO t (n) VALUES (0), (0)",
    "CREATE TABLE post (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), body text)",
    "CREATE TABLE other (n integer)",
    "CREATE SEQUENCE s",
)
LEVELS = ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"]
ALL_ROWS = "SELECT (SELECT array_agg(t ORDER BY id) FROM t), (SELECT md5(array_agg(post ORDER BY id)::text) FROM post)"
ALONE = {
    "a UUID beside a long text": [
        "INSERT INTO post (body) VALUES (repeat('word ', 1000)) RETURNING id",
        "UPDATE post SET id = gen_random_uuid()",
        "UPDATE post SET body = body || random()",
    ],
    "more numbers than a page has": ["INSERT INTO t (n) SELECT generate_series(1, 90) RETURNING id"],
    "more clock readings": ["INSERT INTO post (id) SELECT uuidv7() FROM generate_series(1, 90)"],
    "a late READ ONLY": ["UPDATE t SET n = 1", "SET TRANSACTION READ ONLY", "SHOW transaction_read_only"],
    "a late level": ["SHOW transaction_isolation", "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ"],
    "a setting before it exists": [
        "INSERT INTO post (body) VALUES (current_setting('app.user', true))",
        "SELECT current_setting('app.user', true)",
        "SET LOCAL app.user = 'ada'",
    ],
    "the state of a sequence": ["UPDATE t SET n = 1", "SELECT is_called FROM s", "SELECT nextval('s')"],
}


async def copy(client, table, data):
    await client.send(f"COPY {table} FROM STDIN")
    assert (await client.next_message())[0] == b"G"
    await client.stream.send_all(message(b"d", data) + message(b"c"))
    assert await client.answer() == []


@pytest.mark.parametrize("name", ALONE)
async def test_a_transaction_that_nobody_disturbs_is_replayed(nursery, autojump_clock, monkeypatch, name):
    async with proxied(nursery, *SCHEMA, nodes=1) as it:
        a, b = await it.connect(), await it.connect()
        told = await a("BEGIN", *ALONE[name], ALL_ROWS)
        for _ in range(2):
            await b("INSERT INTO other VALUES (nextval('t_id_seq'))")
            await it.harm("hang up", 1)
            assert await a("SHOW application_name") == [""]
        assert await a("COMMIT", ALL_ROWS) == told
        assert it.proxy.counters.replayed == 2


@pytest.mark.parametrize("level", LEVELS)
async def test_a_polled_advisory_lock_is_refused_again(nursery, autojump_clock, level):
    async with proxied(nursery, *SCHEMA) as it:
        a, b, poll = await it.at("followers"), await it.at("leader"), "SELECT pg_try_advisory_xact_lock(7)"
        assert await b("BEGIN", poll, "INSERT INTO other VALUES (1)") == []
        assert await a(f"SET default_transaction_isolation = '{level}'", "BEGIN", poll) == ["f"]
        await b("COMMIT")
        assert await a(poll) == ["t"]
        seen = await a("SELECT count(*) FROM other")
        await it.harm("kill", a.place)
        assert await a("SELECT count(*) FROM other") == seen
        assert await b(poll) == ["f"]
        assert await a("UPDATE t SET n = 1", "COMMIT", poll) == ["t"]


async def test_what_was_read_under_an_advisory_lock_may_change(nursery, autojump_clock):
    async with proxied(nursery, *SCHEMA) as it:
        a, b = await it.at("followers"), await it.at("leader")
        await a("BEGIN ISOLATION LEVEL READ COMMITTED", "SELECT pg_advisory_xact_lock(7)", "SELECT * FROM other")
        await b("INSERT INTO other VALUES (1)")
        await it.harm("kill", a.place)
        assert await a("UPDATE t SET n = 1", "COMMIT") == []


@pytest.mark.parametrize(
    "take",
    [
        "PERFORM FROM t WHERE id = 1 FOR UPDATE SKIP LOCKED; RETURN found",
        "PERFORM FROM t WHERE id = 1 FOR UPDATE NOWAIT; RETURN true",
        "LOCK TABLE t NOWAIT; RETURN true",
        "PERFORM pg_advisory_xact_lock(1); RETURN true",
        "PERFORM pg_advisory_lock(1); RETURN true",
    ],
)
async def test_a_routine_finds_a_lock_busy_again(nursery, autojump_clock, take):
    body = f"BEGIN {take}; EXCEPTION WHEN lock_not_available THEN RETURN false; END"
    async with proxied(nursery, *SCHEMA, f"CREATE FUNCTION take() RETURNS bool LANGUAGE plpgsql AS '{body}'") as it:
        a, b = await it.at("followers"), await it.at("leader")
        await b("BEGIN", "SELECT pg_advisory_xact_lock(1) FROM t WHERE id = 1 FOR UPDATE")
        assert await a("BEGIN ISOLATION LEVEL READ COMMITTED", "SET lock_timeout = 50", "SELECT take()") == ["f"]
        await b("ROLLBACK")
        assert await a("SELECT take()") == ["t"]
        await it.harm("kill", a.place)
        assert await a("UPDATE t SET n = 1", "COMMIT") == []


@pytest.mark.parametrize("level", LEVELS)
async def test_a_worker_keeps_its_job_if_an_earlier_one_is_free_again(nursery, autojump_clock, level):
    async with proxied(nursery, *SCHEMA) as it:
        a, b = await it.at("followers"), await it.at("leader")
        take = f"BEGIN ISOLATION LEVEL {level}", "SELECT id FROM t ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED"
        assert (await b(*take), await a(*take)) == (["1"], ["2"])
        await b("ROLLBACK")
        await it.harm("kill", a.place)
        assert await a("DELETE FROM t WHERE id = 2", "COMMIT", "SELECT id FROM t") == ["1"]


async def test_a_replay_does_not_skip_a_row_that_was_being_inserted(nursery, autojump_clock):
    """Each of the two has missed the other's row, so one must fail."""
    async with proxied(nursery, *SCHEMA) as it:
        a, b = await it.at("followers"), await it.at("leader")
        take = "BEGIN ISOLATION LEVEL SERIALIZABLE", "SELECT id FROM t WHERE id <> 2 FOR UPDATE SKIP LOCKED"
        assert (await b(*take), await b("INSERT INTO t (id) VALUES (3)"), await a(*take)) == (["1"], [], [])
        assert (await a("INSERT INTO t (id) VALUES (4)"), await b("COMMIT")) == ([], [])
        await it.harm("kill", a.place)
        assert await a("COMMIT") == "40001"


@pytest.mark.parametrize("fault", ["kill", "freeze", "cut off", "hang up"])
@pytest.mark.parametrize("route", ["leader", "followers"])
async def test_a_transaction_keeps_its_id(nursery, autojump_clock, fault, route):
    async with proxied(nursery, *SCHEMA) as it:
        a, b = await it.at(route), await it.connect()
        [xmin] = await a("BEGIN", "INSERT INTO other VALUES (1) RETURNING xmin")
        [taken] = await a("SELECT txid_current()")
        heal = await it.harm(fault, a.place)
        await trio.sleep(reaper.GRACE_S + reaper.SILENCE_S)
        await heal()
        await trio.sleep(2 * reaper.GRACE_S)
        assert await b("SELECT txid_snapshot_xip(txid_current_snapshot())") == [taken]
        assert await a("COMMIT", "SELECT xmin FROM other") == [xmin]


@pytest.mark.parametrize(("returning", "answer"), [("", []), ("RETURNING n", "40001")])
async def test_a_replay_takes_a_new_id_if_its_own_has_ended(nursery, autojump_clock, monkeypatch, returning, answer):
    async with proxied(nursery, *SCHEMA) as it:
        a, b = await it.at("followers"), await it.at("leader")
        await a("BEGIN", f"INSERT INTO other VALUES (txid_current() % 1000) {returning}")
        with monkeypatch.context() as patch:
            patch.setattr(Backends, "taken_indexes", lambda _: (frozenset(), float("inf")))
            await trio.sleep(reaper.SILENCE_S)
        assert await b("SELECT txid_snapshot_xip(txid_current_snapshot())") == []
        await it.harm("kill", a.place)
        assert await a("COMMIT") == answer


@pytest.mark.parametrize("fault", [1, "x"])
async def test_a_batch_that_has_failed_midway_is_replayed(nursery, autojump_clock, fault):
    table = "(id uuid DEFAULT gen_random_uuid(), r float8 DEFAULT random(), s serial, n int UNIQUE)"
    async with roaming(nursery) as (it, a, _):
        await a(f"CREATE TABLE batch {table}", "BEGIN", "SAVEPOINT s")
        with pytest.raises(SqlError, check=lambda error: error.sqlstate in ("23505", "22P02")):
            await a.session.execute_many("INSERT INTO batch (n) VALUES ($1)", [(1,), (2,), (3,), (fault,), (4,)])
        told = await a("ROLLBACK TO s", "INSERT INTO batch (n) VALUES (1) RETURNING id")
        await it.harm("kill", a.node)
        assert await a("COMMIT", "SELECT id FROM batch") == told


@pytest.mark.parametrize(
    ("before", "after"),
    [([], ["ROLLBACK"]), ([], ["ROLLBACK TO p"]), (["ROLLBACK TO p"], []), (["ROLLBACK TO p", "SELECT lastval()"], [])],
)
async def test_currval_knows_the_number_of_a_statement_that_has_timed_out(nursery, autojump_clock, before, after):
    async with proxied(nursery, *SCHEMA, nodes=1) as it:
        a = await it.connect()
        await a("BEGIN", "SELECT nextval('s')", "SAVEPOINT p", "SET statement_timeout = 100")
        assert await a("SELECT nextval('s'), pg_sleep(1)") == "57014"
        await a(*before, "")
        await it.harm("hang up", 1)
        assert await a(*after, "SELECT currval('s')") == ["2"]


async def test_random_bytes_are_never_repeated(nursery, autojump_clock):
    async with proxied(nursery, "CREATE EXTENSION pgcrypto", "CREATE TABLE tokens (token bytea)", nodes=1) as it:
        a = await it.connect()
        for returning, answer in (("", []), ("RETURNING token", "40001")):
            await a("BEGIN", f"INSERT INTO tokens VALUES (gen_random_bytes(16)) {returning}")
            await it.harm("hang up", 1)
            assert await a("COMMIT") == answer


async def test_a_replay_does_not_miss_the_session_that_it_has_terminated(nursery, autojump_clock):
    async with proxied(nursery, nodes=1) as it:
        a, b = await it.connect(), await it.connect()
        assert await a("BEGIN", f"SELECT pg_terminate_backend({b.pid}, 1000), clock_timestamp()") != "40001"
        assert await b.answer() == "57P01"
        await it.harm("hang up", 1)
        assert await a("COMMIT") == []


async def test_a_replay_finds_the_prepared_statements_of_its_time(nursery, autojump_clock):
    async with roaming(nursery) as (it, a, _):
        await a("PREPARE p AS UPDATE t SET n = n + 1", "BEGIN", "EXECUTE p", "DEALLOCATE p", "SAVEPOINT s")
        assert await a("EXECUTE p") == "26000"
        await a("ROLLBACK TO s", "PREPARE p AS UPDATE t SET n = n + 10", "EXECUTE p")
        await it.harm("kill", a.node)
        assert await a("COMMIT", "EXECUTE p", "SELECT n FROM t") == [21]


@pytest.mark.parametrize(("rows", "answer"), [(990, []), (1_010, "40001")])
async def test_the_limit_of_a_copy_counts_its_data(nursery, autojump_clock, monkeypatch, rows, answer):
    monkeypatch.setattr(journal, "JOURNAL_BYTES", 101_000)
    async with proxied(nursery, f"CREATE TABLE wide ({', '.join(f'c{n} int' for n in range(10))})", nodes=1) as it:
        a = await it.connect()
        await a("BEGIN")
        await copy(a, "wide", (b"\t".join([b"123456789"] * 10) + b"\n") * rows)
        await it.harm("hang up", 1)
        assert await a("COMMIT") == answer
        assert await a("SELECT count(*) FROM wide") == [str(0 if answer else rows)]


@pytest.mark.parametrize(("count", "answer"), [(20, []), (21, "40001")])
async def test_the_limit_of_statements_ignores_those_that_are_prepared(
    nursery, autojump_clock, monkeypatch, count, answer
):
    monkeypatch.setattr(journal, "JOURNAL_STATEMENTS", 20)
    async with proxied(nursery, *SCHEMA, nodes=1) as it:
        a, budget = await it.connect(), it.proxy.upstreams[""].nodes.budget
        parses = [message(b"P", b"s%d\0UPDATE t SET n = $1\0\0\0" % n) for n in range(300)]
        await a.stream.send_all(b"".join(parses) + message(b"S"))
        await a.answer()
        await a("BEGIN")
        before = budget.left_bytes
        bind = message(b"B", b"\0s0\0" + struct.pack("!HHi", 0, 1, 1) + b"7\0\0")
        for _ in range(count):
            await a.stream.send_all(bind + message(b"E", bytes(5)) + message(b"S"))
            assert await a.answer() == []
        assert before - budget.left_bytes < 40_000
        await it.harm("hang up", 1)
        assert await a("COMMIT") == answer


@pytest.mark.parametrize(
    ("rows", "returning", "answer"), [(100, "RETURNING id", []), (101, "RETURNING id", "40001"), (150, "", [])]
)
async def test_beyond_the_recorded_inputs_a_replay_takes_new_numbers(
    nursery, autojump_clock, monkeypatch, rows, returning, answer
):
    monkeypatch.setattr(tape, "MAX_RECORDED_INPUTS", 100)
    async with proxied(nursery, *SCHEMA, nodes=1) as it:
        a = await it.connect()
        await a("BEGIN", f"INSERT INTO t (n) SELECT generate_series(1, {rows}) {returning}")
        await it.harm("hang up", 1)
        assert await a("COMMIT") == answer
        assert await a("SELECT count(*) - 2 FROM t") == [str(0 if answer else rows)]


async def test_a_transaction_beyond_the_memory_of_all_fails_alone(nursery, autojump_clock):
    async with proxied(nursery, *SCHEMA, nodes=1) as it:
        a, b, budget = await it.connect(), await it.connect(), it.proxy.upstreams[""].nodes.budget
        budget.left_bytes, insert = 30_000, f"INSERT INTO other VALUES (length('{'x' * 15_000}'))"
        assert (await a("BEGIN", insert), await b("BEGIN", insert)) == ([], [])
        await it.harm("hang up", 1)
        assert (await a("COMMIT"), await b("COMMIT"), budget.left_bytes) == ([], "40001", 30_000)


@pytest.mark.parametrize(("others", "answer"), [(2, []), (8, "40001")])
async def test_a_transaction_fails_once_too_many_sessions_have_written(
    nursery, autojump_clock, monkeypatch, others, answer
):
    monkeypatch.setitem(Machine.__init__.__kwdefaults__, "max_outcomes", 7)
    async with proxied(nursery, *SCHEMA, nodes=1) as it:
        a = await it.connect()
        await a("BEGIN", "UPDATE t SET n = 1")
        for _ in range(others):
            await trio.sleep(0.5)  # A new session must know a version that the table has not forgotten.
            other = await it.connect()
            assert await other("INSERT INTO other VALUES (1)") == []
        await it.harm("hang up", 1)
        assert await a("COMMIT") == answer


@pytest.mark.parametrize(("count", "answer"), [(256, None), (257, "55L01")])
async def test_only_so_many_advisory_locks_move(nursery, autojump_clock, count, answer):
    async with proxied(nursery, nodes=1) as it:
        a = await it.connect()
        await a(f"SELECT pg_advisory_lock(n) FROM generate_series(1, {count}) AS n")
        await it.harm("hang up", 1)
        assert (await a.answer() if answer else await a("SELECT 1")) == (answer or ["1"])


async def test_an_answer_has_one_digest_however_its_rows_are_stored_and_sent(nursery, autojump_clock):
    values = (
        "n::float4 / 3, n::numeric(9, 2), n::text::char(5), '2001-01-01'::date + n, now(), ARRAY[n], to_jsonb(n), "
        "md5(n::text)::uuid, n * interval '1 s', repeat('x', n % 90 * 60), int4range(0, n), '[2:2]={1}'::int[]"
    )
    names = ", ".join(f"c{n}" for n in range(12))
    table = f"CREATE TABLE mixed ({names}) AS SELECT {values} FROM generate_series(1, 300) AS n"
    async with proxied(nursery, *SCHEMA, table, "ALTER TABLE mixed ADD later integer DEFAULT 7") as it:
        a = await it.at("followers")
        queries = [f"SELECT {each} FROM mixed" for each in ("*", "c0, c2", "c1, c3, c4, c6, c7, c8, later", "c9")]
        await a("BEGIN", "UPDATE t SET n = 1", *queries, *queries, *(f"{each} LIMIT 70" for each in queries))
        await it.harm("kill", a.place)
        assert await a("COMMIT") == []
