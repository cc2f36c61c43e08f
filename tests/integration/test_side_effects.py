"""`setval` and non-transactional messages in statements that wait, and so run again."""

import pytest

from mynode.base.sql_errors import SerializationFailureError
from mynode.mvcc import side_effects
from mynode.transactions import coordinator
from tests.support.waiting import users

SET_UP = (
    "CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER)",
    "INSERT INTO t VALUES (1, 0), (2, 0)",
    "CREATE SEQUENCE s START 500 MINVALUE 1",
)
NEXT = "SELECT nextval('s')"
LEVELS = "read committed", "serializable"
BEGINNINGS = "BEGIN", "SHOW work_mem"


def function(body):
    return f"CREATE FUNCTION f() RETURNS bigint LANGUAGE plpgsql AS $$ DECLARE v bigint; BEGIN {body} END $$"


RESET_ONCE = """
    IF v = 0 THEN PERFORM setval('s', 1, false); UPDATE t SET n = 1 WHERE id = 1; END IF;
    RETURN nextval('s');"""
GUARDS = {
    "row": "SELECT n INTO v FROM t WHERE id = 1 FOR UPDATE;",
    "update": "UPDATE t SET n = n WHERE id = 1 RETURNING n INTO v;",
    "table": "LOCK TABLE t IN EXCLUSIVE MODE; SELECT n INTO v FROM t WHERE id = 1;",
    "advisory": "PERFORM pg_advisory_xact_lock(1); SELECT n INTO v FROM t WHERE id = 1;",
    "handler": """BEGIN SELECT n INTO v FROM t WHERE id = 1 FOR UPDATE;
        EXCEPTION WHEN lock_not_available THEN RETURN 0; END;""",
}


@pytest.mark.parametrize("level", LEVELS)
@pytest.mark.parametrize("guard", GUARDS)
async def test_setval_waits_for_the_lock_that_guards_it(nursery, autojump_clock, guard, level):
    async with users(nursery, *SET_UP, function(GUARDS[guard] + RESET_ONCE), level=level) as (_, (a, b, c)):
        assert await a("BEGIN", "SELECT f()") == [1]
        assert await a(NEXT) == [2]
        in_block = await b.waits("BEGIN", "SELECT f()")
        alone = await c.waits("SELECT f()")
        assert await a(NEXT) == [3]
        assert await a("COMMIT") == []
        assert await in_block.result() == [4]
        assert await b("COMMIT") == []
        assert await alone.result() == [5]


@pytest.mark.parametrize("timing", ["BEFORE", "AFTER"])
async def test_setval_in_a_trigger_waits_for_its_row(nursery, autojump_clock, timing):
    reset = """CREATE FUNCTION reset() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        IF OLD.n = 0 THEN PERFORM setval('s', 1, false); END IF; RETURN NEW; END $$"""
    trigger = f"CREATE TRIGGER reset {timing} UPDATE ON t FOR EACH ROW EXECUTE FUNCTION reset()"
    update = "UPDATE t SET n = 1 WHERE id = 1"
    async with users(nursery, *SET_UP, reset, trigger) as (_, (a, b, c)):
        assert await a("BEGIN", update, NEXT) == [1]
        waiting = await b.waits("BEGIN", update)
        await a("COMMIT")
        assert (await waiting.result(), await c(NEXT)) == ([], [2])


@pytest.mark.parametrize("ending", ["COMMIT", "ROLLBACK"])
async def test_a_statement_that_fails_after_its_wait_has_not_called_setval(nursery, autojump_clock, ending):
    guarded = function("PERFORM FROM t WHERE id = 1 FOR UPDATE; RETURN setval('s', 7);")
    async with users(nursery, *SET_UP, guarded) as (_, (a, b, c)):
        await a("BEGIN", "UPDATE t SET n = 1")
        assert await c("SET lock_timeout = 100", "SELECT f()") == "55P03"
        waiting = await b.waits("BEGIN ISOLATION LEVEL REPEATABLE READ", "SELECT f()")
        await a(ending)
        assert (await waiting.result(), await c(NEXT)) == (("40001", [500]) if ending == "COMMIT" else ([7], [8]))


async def test_a_handler_gets_the_timeout_of_a_wait_before_setval(nursery, autojump_clock):
    body = """BEGIN PERFORM FROM t FOR UPDATE; RETURN setval('s', 7);
        EXCEPTION WHEN lock_not_available THEN RETURN setval('s', 9); END;"""
    async with users(nursery, *SET_UP, function(body)) as (_, (a, b, _)):
        await a("BEGIN", "UPDATE t SET n = 1")
        assert await b("SET lock_timeout = 100", "SELECT f()") == [9]


async def test_setval_sees_the_row_that_skip_locked_takes(nursery, autojump_clock):
    body = """SELECT id INTO v FROM t ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED;
        IF v = 1 THEN PERFORM setval('s', 7); END IF; RETURN v;"""
    async with users(nursery, *SET_UP, function(body)) as (_, (a, b, _)):
        await a("BEGIN", "UPDATE t SET n = 1 WHERE id = 1")
        assert await b("SELECT f(), nextval('s')") == [(2, 500)]


@pytest.mark.parametrize("level", LEVELS)
@pytest.mark.parametrize("begin", BEGINNINGS)
async def test_a_later_wait_repeats_no_setval_and_keeps_its_numbers(nursery, autojump_clock, begin, level):
    body = "PERFORM setval('s', 1, false); v := nextval('s'); UPDATE t SET n = n + 1; RETURN v;"
    async with users(nursery, *SET_UP, function(body), level=level) as (_, (a, b, c)):
        await a("BEGIN", "UPDATE t SET n = 1")
        waiting = await b.waits(begin, "SELECT f()")
        assert await c(NEXT) == [2]
        await a("COMMIT")
        assert await waiting.result() == [1]
        assert await c(NEXT) == [3]
        assert await b("SELECT f()") == [1], "the next statement calls it again"
        assert await c(NEXT) == [2]


@pytest.mark.parametrize("level", LEVELS)
@pytest.mark.parametrize("begin", BEGINNINGS)
@pytest.mark.parametrize(
    ("body", "stored"),
    [
        ("v := nextval('s'); {reset}", 501),
        ("SELECT last_value INTO v FROM s; {reset}", 500),
        ("v := currval('s'); {reset}", 500),
        ("v := nextval('s'); v := v + (SELECT last_value FROM s) + nextval('s'); {reset}", 1504),
        ("PERFORM setval('s', 7); SELECT last_value INTO v FROM s; v := v + nextval('s'); {reset}", 15),
        ("v := nextval('other'); {reset}", 1),
    ],
)
async def test_a_later_wait_keeps_what_sequences_said_before_setval(
    nursery, autojump_clock, body, stored, begin, level
):
    body = body.format(reset="PERFORM setval('s', 1, false); UPDATE t SET n = v;")
    async with users(nursery, *SET_UP, "CREATE SEQUENCE other", level=level) as (_, (a, b, c)):
        await a("BEGIN", "UPDATE t SET n = 1")
        waiting = await b.waits(NEXT, begin, f"DO $$ DECLARE v bigint; BEGIN {body} END $$")
        await a("COMMIT")
        assert await waiting.result() == []
        assert (await b("SELECT DISTINCT n FROM t"), await c(NEXT)) == ([stored], [1])


@pytest.mark.parametrize("begin", BEGINNINGS)
async def test_a_number_of_another_sequence_comes_after_the_wait(nursery, autojump_clock, begin):
    body = "PERFORM setval('s', 1); UPDATE t SET n = n + 1; RETURN nextval('other');"
    async with users(nursery, *SET_UP, "CREATE SEQUENCE other", function(body), level=LEVELS[0]) as (_, (a, b, _)):
        await a("BEGIN", "UPDATE t SET n = 1")
        waiting = await b.waits(begin, "SELECT f()")
        before = await a("SELECT nextval('other')")
        await a("COMMIT")
        assert await waiting.result() > before


@pytest.mark.parametrize("begin", BEGINNINGS)
@pytest.mark.parametrize("question", ["nextval('s')", "last_value FROM s"])
async def test_a_new_question_about_the_time_before_setval_fails(nursery, autojump_clock, question, begin):
    body = f"""IF EXISTS (SELECT FROM t WHERE n = 1) THEN PERFORM {question}; END IF;
        PERFORM setval('s', 1, false); UPDATE t SET n = 2; RETURN 0;"""
    async with users(nursery, *SET_UP, function(body), level=LEVELS[0]) as (_, (a, b, c)):
        await a("BEGIN", "UPDATE t SET n = 1")
        waiting = await b.waits(begin, "SELECT f()")
        await a("COMMIT")
        assert await waiting.result() == "40001"
        assert (await c("SELECT DISTINCT n FROM t"), await c(NEXT)) == ([1], [1])


async def test_setval_rests_on_no_stale_view(nursery, autojump_clock):
    async with users(nursery, *SET_UP) as (cluster, (a, b, c)):
        await b("TABLE t")
        cluster.network.partition([b.node], [a.node, c.node])
        await a("UPDATE t SET n = 1")
        waiting = await b.waits("DO $$ BEGIN PERFORM setval('s', 1) FROM t WHERE n = 0; END $$")
        cluster.network.heal()
        assert await waiting.result(5) == []
        assert await c(NEXT) == [500]


@pytest.mark.parametrize("begin", BEGINNINGS)
async def test_each_message_is_emitted_once(nursery, autojump_clock, begin):
    emit = "PERFORM pg_logical_emit_message(false, 'p', {});".format
    update = "UPDATE t SET n = n + 1 WHERE id = 1 RETURNING n INTO v;"
    body = f"{emit("'same'") * 2} {update} {emit('v::text')} RETURN v;"
    slot = "SELECT pg_create_logical_replication_slot('s', 'test_decoding')"
    async with users(nursery, *SET_UP, function(body), slot) as (_, (a, b, c)):
        await a("BEGIN", "UPDATE t SET n = 5")
        waiting = await b.waits(begin, "SELECT f()")
        await a("COMMIT")
        assert await waiting.result() == [6]
        messages = "SELECT split_part(data, 'content:', 2) FROM pg_logical_slot_get_changes('s', NULL, NULL)"
        assert await c(f"{messages} WHERE data LIKE 'message%'") == ["same", "same", "6"]


async def test_a_long_statement_is_not_validated_before_each_effect(nursery, autojump_clock, monkeypatch):
    calls, catch_up = [], coordinator.Coordinator._catch_up
    monkeypatch.setattr(coordinator, "_LOCKS_PER_EFFECT", 2)
    monkeypatch.setattr(coordinator.Coordinator, "_catch_up", lambda *given: calls.append(1) or catch_up(*given))
    body = "FOR k IN 3..60 LOOP INSERT INTO t VALUES (k); v := setval('s', k); END LOOP; RETURN v;"
    async with users(nursery, *SET_UP, function(body)) as (_, (a, _, _)):
        assert await a("SELECT f(), nextval('s')") == [(60, 61)]
        assert 1 < len(calls) < 12


def test_a_run_that_takes_another_course_performs_its_effects(monkeypatch):
    effects, performed, numbers = side_effects.SideEffects(), [], iter(range(100))

    def run(*calls):
        effects.begin_run()
        for call in calls:
            effects.once("s", call, lambda call=call: performed.append(call))
        return effects.draw("s", numbers.__next__)

    assert [run("a", "b"), run("a", "b"), run("c", "b")] == [0, 0, 1]
    assert performed == ["a", "b", "c", "b"]
    with pytest.raises(SerializationFailureError):
        run()
    monkeypatch.setattr(side_effects, "MAX_RECORDED_INPUTS", 0)
    assert run("d") == 2
    with pytest.raises(SerializationFailureError):
        run("d")
