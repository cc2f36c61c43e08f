"""A move changes nothing in a session silently; what cannot move gives an error when it is used."""

import pytest

from mynode.session import state_changes, steps
from mynode.session.api import Completion
from tests.support.proxied import proxied

SCHEMA = "CREATE TABLE t (id serial PRIMARY KEY, n integer)", "INSERT INTO t (n) VALUES (0)", "CREATE ROLE ada"
SET = "set_config('app.tenant', 'new', false)"


async def unanswered(it, client, sql):
    """The result of a statement whose answer is lost with its link."""
    it.cluster.muted.add(place := client.place)
    running = await client.waits(sql)
    await it.harm("hang up", place)
    it.cluster.muted.clear()
    return await running.result(5)


async def move(it, client):
    await it.harm("hang up", client.place)
    await client("SHOW application_name")


@pytest.mark.parametrize(
    ("write", "answer"),
    [
        (f"UPDATE t SET n = 1 RETURNING {SET}", ["new"]),
        ("DO $$ BEGIN UPDATE t SET n = 1; SET app.tenant = 'new'; END $$", []),
        ("DO $$ BEGIN SET app.tenant = 'new'; COMMIT; UPDATE t SET n = 1; END $$", []),
        ("DO $$ BEGIN SET app.tenant = 'new'; UPDATE t SET n = 1; COMMIT; END $$", "40003"),
        (f"UPDATE t SET n = 1 RETURNING {SET}, repeat('x', 1100000)", "08007"),
        (f"UPDATE t SET n = 1 RETURNING {SET}, pg_advisory_lock(1)", "08007"),
    ],
)
async def test_a_write_keeps_its_settings(nursery, autojump_clock, write, answer):
    async with proxied(nursery, *SCHEMA, nodes=1) as it:
        a = await it.connect()
        await a("SET app.tenant = 'old'", "SET app.other = 'kept'")
        assert await unanswered(it, a, write) == answer
        assert it.proxy.counters.settled == 1
        for _ in range(2):
            shown = await a("SELECT current_setting('app.tenant'), current_setting('app.other'), n FROM t")
            assert shown == [("new", "kept", "1")]
            await move(it, a)


async def test_a_write_keeps_all_else_that_it_did_to_the_session(nursery, autojump_clock):
    async with proxied(nursery, *SCHEMA, nodes=1) as it:
        a, b = await it.connect(), await it.connect()
        await a("SET lock_timeout = 5", "SELECT pg_advisory_lock(1), pg_advisory_lock(1)")
        await b("ALTER DATABASE mynode SET app.stored = 'read'", "GRANT USAGE ON SEQUENCE t_id_seq TO ada")
        work = """DO $$ BEGIN INSERT INTO t (n) VALUES (1); PERFORM pg_advisory_unlock(1), pg_reload_conf();
            RESET lock_timeout; SET LOCAL app.local = 'gone'; SET ROLE ada; END $$"""
        assert await unanswered(it, a, work) == []
        shown = ", ".join(f"current_setting('{name}')" for name in ("lock_timeout", "app.local", "app.stored"))
        assert await a(f"SELECT current_user, lastval(), {shown}") == [("ada", "2", "0", "", "read")]
        assert await a("SELECT pg_advisory_unlock(1), pg_advisory_unlock(1)") == [("t", "f")]


async def test_a_commit_keeps_what_its_triggers_did_and_its_modes(nursery, autojump_clock):
    trigger = (
        "CREATE SEQUENCE s",
        f"""CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS $$
            BEGIN PERFORM {SET}, nextval('s'); RETURN NULL; END $$""",
        "CREATE CONSTRAINT TRIGGER late AFTER UPDATE ON t INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION f()",
    )
    async with proxied(nursery, *SCHEMA, *trigger, nodes=1) as it:
        a = await it.connect()
        await a("SELECT nextval('s')", "BEGIN", "SET app.tenant = 'old'", "SET app.other = 'kept'")
        await a("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ", "UPDATE t SET n = 1")
        assert await unanswered(it, a, "COMMIT AND CHAIN") == []
        names = "app.tenant", "app.other", "transaction_isolation"
        shown = await a(f"SELECT lastval(), {', '.join(f"current_setting('{name}')" for name in names)}")
        assert shown == [("2", "new", "kept", "repeatable read")]


@pytest.mark.parametrize(
    ("before", "sql", "answer"),
    [
        (["SELECT pg_advisory_lock(1)"], "SELECT pg_advisory_unlock(1)", ["t"]),
        (["SELECT pg_advisory_lock(1)"], "UPDATE t SET n = 1 RETURNING pg_advisory_unlock(1)", ["t"]),
        (["SELECT pg_advisory_lock(1)", "BEGIN", "UPDATE t SET n = 1"], "SELECT pg_advisory_unlock(1)", ["t"]),
        (["BEGIN", "SELECT pg_advisory_xact_lock(1)"], "COMMIT", []),
        (["BEGIN", "SELECT pg_advisory_xact_lock(1)", "UPDATE t SET n = 1"], "ROLLBACK", []),
        (["BEGIN", "SELECT pg_advisory_xact_lock(1)", "UPDATE t SET n = 1"], "SELECT 1 / 0", "40001"),
    ],
)
async def test_the_answer_to_a_release_of_an_advisory_lock_may_be_lost(nursery, autojump_clock, before, sql, answer):
    async with proxied(nursery, *SCHEMA) as it:
        a, b = await it.at("followers"), await it.at("leader")
        await a("SELECT pg_advisory_lock(2)", *before)
        waiting = await b.waits("SELECT pg_advisory_lock(1)")
        assert await unanswered(it, a, sql) == answer
        assert await waiting.result() == [""]
        assert await b("SELECT pg_try_advisory_lock(2)") == ["f"]
        assert await a("ROLLBACK", "SELECT pg_advisory_unlock(1), pg_advisory_unlock(2)") == [("f", "t")]


async def test_a_savepoint_releases_the_advisory_locks_that_have_moved(nursery, autojump_clock):
    async with proxied(nursery, *SCHEMA) as it:
        a, b, lock = await it.at("followers"), await it.at("leader"), "SELECT pg_advisory_xact_lock({})".format
        await a("BEGIN", lock(1), "SELECT pg_advisory_xact_lock_shared(3)", "SAVEPOINT s", lock(2), "ROLLBACK TO s")
        await a(lock(2), lock(1), lock(3))
        waiting = await b.waits(lock(2))
        await move(it, a)
        await waiting.goes_on()
        await a("ROLLBACK TO s")
        assert await waiting.result() == [""]
        tries = "pg_try_advisory_xact_lock(1), pg_try_advisory_xact_lock(3), pg_try_advisory_xact_lock_shared(3)"
        assert await b(f"SELECT {tries}") == [("f", "f", "t")]


async def test_a_statement_that_does_not_unlock_again_ends_its_session(nursery, autojump_clock):
    async with proxied(nursery, *SCHEMA) as it:
        a, b = await it.at("followers"), await it.at("leader")
        await a("SELECT pg_advisory_lock(1)")
        it.cluster.muted.add(place := a.place)
        running = await a.waits("SELECT pg_advisory_unlock(1) FROM t")
        assert await b("SELECT pg_advisory_lock(1)", "DELETE FROM t") == []
        await it.harm("kill", place)
        assert await running.result(5) in ("55L01", "57P01")
        assert (a.closed or await a.answer()) == "57P01"


async def test_a_commit_that_has_failed_is_not_taken_for_a_release(nursery, autojump_clock):
    async with proxied(nursery, *SCHEMA, "CREATE TABLE u (id integer REFERENCES t INITIALLY DEFERRED)") as it:
        a = await it.at("followers")
        await a("BEGIN", "SELECT pg_advisory_xact_lock(1)", "INSERT INTO u VALUES (7)")
        assert await unanswered(it, a, "COMMIT") == "40001"
        assert await a("SELECT count(*) FROM u") == ["0"]


def test_a_reader_that_cannot_apply_the_changes_reports_them_as_lost():
    result = steps.encode_result(steps.WriteResult(Completion("UPDATE 1", 1)))
    changes = state_changes.StateChanges("ada", {"app.tenant": "new"}, frozenset(), (), (), False, None)
    stored = state_changes.with_changes(result, changes)
    assert steps.decode_result(stored).sqlstate == "08007"
    assert state_changes.split_changes(stored) == (result, changes)


async def test_currval_is_never_an_older_number(nursery, autojump_clock):
    async with proxied(nursery, *SCHEMA, nodes=1) as it:
        a, b = await it.connect(), await it.connect()
        assert await a("INSERT INTO t (n) VALUES (1)", "SELECT lastval()") == ["2"]
        assert await unanswered(it, a, "INSERT INTO t (n) VALUES (2)") == []
        await move(it, a)
        assert await a("SELECT lastval()") == "55000"
        await a("BEGIN", "INSERT INTO t (n) VALUES (3)", "SELECT sum(n) FROM t", "INSERT INTO t (n) VALUES (4)")
        await b("UPDATE t SET n = 9 WHERE id = 1")
        await move(it, a)
        assert await a("COMMIT") == "40001"
        assert await a("SELECT lastval()") == ["5"]


async def test_a_held_cursor_says_that_it_is_lost_and_can_be_closed(nursery, autojump_clock):
    async with proxied(nursery, *SCHEMA, nodes=1) as it:
        a, declare = await it.connect(), "DECLARE {} CURSOR WITH HOLD FOR SELECT n FROM t".format
        await a(declare("alone"), "BEGIN", declare("undone"), "ROLLBACK", "BEGIN", declare("replayed"))
        await move(it, a)
        assert await a("FETCH replayed", "UPDATE t SET n = 1") == []
        assert await unanswered(it, a, "COMMIT") == []
        await move(it, a)
        assert await a("SELECT name, is_holdable FROM pg_cursors ORDER BY 1") == [("alone", "t"), ("replayed", "t")]
        assert [await a(sql) for sql in ("FETCH alone", "MOVE replayed", declare("alone"))] == ["55000"] * 2 + ["42P03"]
        assert await a("CLOSE alone", declare("alone"), "FETCH alone") == ["1"]


async def test_a_reload_and_deferrable_move(nursery, autojump_clock):
    async with proxied(nursery, *SCHEMA, nodes=1) as it:
        a = await it.connect()
        await a("ALTER DATABASE mynode SET lock_timeout = 7", "BEGIN DEFERRABLE", "SELECT pg_reload_conf()", "COMMIT")
        await it.harm("hang up", 1)
        assert await a("BEGIN DEFERRABLE", "SHOW lock_timeout") == ["7ms"]
        await move(it, a)
        assert await a("SHOW transaction_deferrable") == ["on"]
