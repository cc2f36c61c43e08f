"""A COPY consists of many statements, but its client sees only one."""

from __future__ import annotations

from struct import pack
from unittest.mock import Mock

import pytest
import trio
from trio.testing import wait_all_tasks_blocked

from mynode.base.limits import MAX_APPEND_BYTES
from mynode.server.postgres import copying, replies
from mynode.tools.verification.simulation.in_process import InProcessCluster
from tests.integration.test_postgres_pipelines import COPY_DONE, connected, message, query, run
from tests.integration.test_postgres_pipelines import client as client
from tests.integration.test_postgres_pipelines import sessions as sessions

BEGUN = query("COPY t FROM STDIN") + message(b"d", b"1\n2\n")


async def until_copying(other) -> None:
    while (await other.ask(run("SELECT count(*) FROM pg_stat_progress_copy WHERE bytes_processed > 0")))[0] == "0":
        await wait_all_tasks_blocked()


@pytest.mark.parametrize("is_atomic", ["on", "off"])
@pytest.mark.parametrize("by_sql", [True, False])
async def test_a_copy_that_waits_for_data_can_be_cancelled(sessions, client, is_atomic, by_sql) -> None:
    await client.ask(run(f"SET copy_from_atomic_enabled = {is_atomic}"))
    await client.send(BEGUN)
    async with connected(sessions) as other:
        await until_copying(other)
        if by_sql:
            await other.ask(run(f"SELECT pg_cancel_backend({client.session.pid})"))
        else:
            client.session.cancel()
    await client.send(COPY_DONE)
    assert await client.replies() == ["G", "57014", "ZI"]
    await client.send(BEGUN + COPY_DONE)
    assert await client.replies() == ["G", "COPY 2", "ZI"]


@pytest.mark.parametrize(("begin", "status"), [("BEGIN", "ZT"), ("SELECT 1", "ZI")])
async def test_a_transaction_is_not_idle_during_a_copy(nursery, autojump_clock, begin, status) -> None:
    cluster = InProcessCluster(1, seed=1, nursery=nursery)
    await cluster.start_all()
    async with connected(cluster.nodes[await cluster.leader()].front) as client:
        await client.ask(run("CREATE TABLE t (a int)", "SET idle_in_transaction_session_timeout = '1s'"))
        await client.ask(run(begin))
        await client.send(BEGUN)
        await trio.sleep(3.5)
        await client.send(COPY_DONE)
        assert await client.replies() == ["G", "COPY 2", status]
        await trio.sleep(1.5)
        assert ("25P03" in await client.ask(run("SELECT 1"))) == (begin == "BEGIN")


@pytest.mark.parametrize("has_trigger", [False, True])
async def test_statement_timeout_limits_the_whole_copy(nursery, autojump_clock, has_trigger) -> None:
    cluster = InProcessCluster(1, seed=1, nursery=nursery)
    await cluster.start_all()
    front = cluster.nodes[await cluster.leader()].front
    async with connected(front) as client, connected(front) as other:
        await client.ask(run("CREATE TABLE t (a int UNIQUE)", "SET statement_timeout = '5s'"))
        if has_trigger:
            await client.ask(run("CREATE FUNCTION f() RETURNS trigger AS 'BEGIN RETURN NEW; END' LANGUAGE plpgsql"))
            await client.ask(run("CREATE TRIGGER f BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION f()"))

        await client.send(BEGUN)
        for row in range(3, 20):  # It fails although the data does not end.
            await trio.sleep(0.4)
            await client.send(message(b"d", b"%d\n" % row))
        assert await client.replies() == ["G", "57014", "ZI"]

        await other.ask(run("BEGIN"))
        await other.ask(run("INSERT INTO t VALUES (2)"))
        began = trio.current_time()
        await client.send(BEGUN)
        await trio.sleep(4)
        await client.send(COPY_DONE)
        assert await client.replies() == ["G", "57014", "ZI"]
        assert trio.current_time() - began < 6, "a wait for a lock gets only the rest of the time"
        await other.ask(run("ROLLBACK"))

        await client.ask(run("BEGIN"))
        for data in b"1\n", b"2\n":  # Each COPY of a transaction has the whole time.
            await client.send(query("COPY t FROM STDIN") + message(b"d", data))
            await trio.sleep(4)
            await client.send(COPY_DONE)
            assert await client.replies() == ["G", "COPY 1", "ZT"]


async def test_long_rows_do_not_pile_up_if_the_node_takes_only_some(client, monkeypatch) -> None:
    await client.ask(
        run(
            "CREATE TABLE long (a text)",
            "CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN new.a = repeat(new.a, 5); RETURN new; END'",
            "CREATE TRIGGER f BEFORE INSERT ON long FOR EACH ROW EXECUTE FUNCTION f()",
        )
    )
    sent, start = [], client.session.start

    def counted(*arguments, more=(), **options):
        sent.append(1 + len(more))
        start(*arguments, more=more, **options)

    monkeypatch.setattr(client.session, "start", counted)
    row = message(b"d", b"x" * (MAX_APPEND_BYTES // 8) + b"\n")
    await client.send(query("COPY long FROM STDIN") + 40 * row + COPY_DONE)
    assert await client.replies() == ["G", "COPY 40", "ZI"]
    assert max(sent) <= 9


@pytest.mark.parametrize("is_atomic", ["on", "off"])
async def test_a_copy_sends_its_notices(client, is_atomic) -> None:
    await client.ask(
        run(
            "CREATE FUNCTION tell() RETURNS int LANGUAGE plpgsql AS $$BEGIN RAISE NOTICE 'row'; RETURN 1; END$$",
            "CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM tell(); RETURN new; END'",
            "CREATE TRIGGER f BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION f()",
            f"SET copy_from_atomic_enabled = {is_atomic}",
        )
    )
    await client.send(BEGUN + COPY_DONE)
    assert await client.replies() == ["G", "N", "N", "COPY 2", "ZI"]
    await client.send(query("COPY (SELECT tell()) TO STDOUT"))
    assert await client.replies() == ["H", "d", "N", "c", "COPY 1", "ZI"]


@pytest.mark.parametrize(
    ("before", "expected"),
    [
        (["BEGIN READ ONLY"], ["25006", "ZE"]),
        (["SET default_transaction_read_only = on", "SET copy_from_atomic_enabled = off"], ["25006", "ZI"]),
        (["CREATE DOMAIN known AS int NOT NULL", "ALTER TABLE t ADD k known"], ["COPY 0", "ZI"]),
        (
            [
                "CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN RAISE NOTICE ''; RETURN NULL; END$$",
                "CREATE TRIGGER f AFTER INSERT ON t EXECUTE FUNCTION f()",
            ],
            ["N", "COPY 0", "ZI"],
        ),
    ],
    ids=["read-only transaction", "read-only session", "domain", "trigger"],
)
async def test_a_copy_without_rows_is_a_write(client, before, expected) -> None:
    for sql in before:
        await client.ask(run(sql))
    await client.send(query("COPY t FROM STDIN") + COPY_DONE)
    assert await client.replies() == ["G", *expected]


async def copied(client, sql, lines) -> list[str]:
    await client.send(query(sql) + message(b"d", "".join(f"{line}\n" for line in lines).encode()) + COPY_DONE)
    return (await client.replies())[1:-1]


@pytest.mark.parametrize("is_partitioned", [False, True])
async def test_rows_with_a_condition_defaults_and_triggers_are_one_statement(client, is_partitioned) -> None:
    await client.ask(
        run(
            "CREATE FUNCTION next() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT count(*) FROM c); END'",
            "CREATE TABLE c (id int PRIMARY KEY, n int DEFAULT next())" + " PARTITION BY RANGE (id)" * is_partitioned,
            *["CREATE TABLE rest PARTITION OF c DEFAULT"] * is_partitioned,
            "CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS "
            "'BEGIN INSERT INTO t SELECT sum(n) FROM added; RETURN NULL; END'",
            "CREATE TRIGGER f AFTER INSERT ON c REFERENCING NEW TABLE AS added EXECUTE FUNCTION f()",
        )
    )
    assert await copied(client, "COPY c (id) FROM STDIN WHERE id % 2 = 0", range(10)) == ["COPY 5"]
    assert await client.ask(run("TABLE t")) == [str(0 + 1 + 2 + 3 + 4), "SELECT 1", "ZI"]


@pytest.mark.parametrize(
    ("last", "code", "where", "calls"),
    [("1", "23505", "COPY c, line 7", 5), ("x", "22P02", "line 7, column id", 0), ("0", "P0004", "None", 5)],
)
async def test_triggers_run_once_before_an_error(client, monkeypatch, last, code, where, calls) -> None:
    await client.ask(
        run(
            "CREATE TABLE c (id int PRIMARY KEY)",
            "CREATE SEQUENCE calls",
            "CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS "
            "$$BEGIN ASSERT new.id > 0; PERFORM nextval('calls'); RETURN new; END$$",
            "CREATE TRIGGER f BEFORE INSERT ON c FOR EACH ROW WHEN (new.id > 1) EXECUTE FUNCTION f()",
            "CREATE TRIGGER g AFTER INSERT ON c FOR EACH ROW WHEN (new.id = 0) EXECUTE FUNCTION f()",
        )
    )
    monkeypatch.setattr(copying, "ROWS_AT_ONCE", 4)
    monkeypatch.setattr(replies, "error", sent := Mock(wraps=replies.error))
    assert await copied(client, "COPY c FROM STDIN", [*range(1, 7), last]) == [code]
    assert where in str(sent.call_args.kwargs["where"])
    assert "batch" not in str(sent.call_args.args[0].context)
    assert (await client.ask(run("SELECT nextval('calls') - 1")))[0] == str(calls)


async def test_triggers_and_foreign_keys_see_all_parts_as_one_statement(client, monkeypatch) -> None:
    await client.ask(
        run(
            "CREATE TABLE c (id int PRIMARY KEY, up int REFERENCES c, seen int)",
            "INSERT INTO c VALUES (0)",
            "CREATE FUNCTION seen() RETURNS int STABLE LANGUAGE sql AS 'SELECT 0; SELECT count(*) FROM c'",
            "ALTER TABLE c ALTER seen SET DEFAULT seen()",
            "CREATE FUNCTION clear() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN DELETE FROM c; RETURN NULL; END'",
            "CREATE TRIGGER clear BEFORE INSERT ON c EXECUTE FUNCTION clear()",
            "CREATE FUNCTION tally() RETURNS trigger LANGUAGE plpgsql AS "
            "'BEGIN INSERT INTO t SELECT count(*) + 100 * sum(seen) + 1000 * TG_NARGS FROM added; RETURN NULL; END'",
            "CREATE TRIGGER whole AFTER INSERT ON c REFERENCING NEW TABLE AS added EXECUTE FUNCTION tally()",
            "CREATE TRIGGER first AFTER INSERT ON c REFERENCING NEW TABLE AS added FOR EACH ROW WHEN (new.id = 1) "
            "EXECUTE FUNCTION tally(1)",
        )
    )
    monkeypatch.setattr(copying, "ROWS_AT_ONCE", 2)
    assert await copied(client, "COPY c (id, up) FROM STDIN", [f"{key}\t5" for key in range(1, 6)]) == ["COPY 5"]
    assert await client.ask(run("TABLE t ORDER BY 1")) == ["505", "1505", "SELECT 2", "ZI"]
    assert await copied(client, "COPY c (id, up) FROM STDIN", ["1\t1", "2\t1", "3\t9"]) == ["23503"]


async def test_collected_binary_rows_can_have_nulls_anywhere(client) -> None:
    await client.ask(
        run(
            "CREATE TABLE c (small int2, single real, big int8)",
            "CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN new; END'",
            "CREATE TRIGGER f BEFORE INSERT ON c FOR EACH ROW EXECUTE FUNCTION f()",
        )
    )
    fields = [pack("!ih", 2, 1), pack("!if", 4, 1.5), pack("!iq", 8, 2**40)]
    rows = [b"".join([pack("!h", 3), *fields[:at], pack("!i", -1), *fields[at + 1 :]]) for at in range(3)]
    data = b"PGCOPY\n\xff\r\n\0" + bytes(8) + b"".join(rows)
    await client.send(query("COPY c FROM STDIN (FORMAT binary)") + message(b"d", data) + COPY_DONE)
    assert await client.replies() == ["G", "COPY 3", "ZI"]
    assert (await client.ask(run("SELECT sum(small) + sum(single) + sum(big) / 2 ^ 40 FROM c")))[0] == "7"


async def test_all_parts_and_routines_have_one_statement_timestamp(client, monkeypatch) -> None:
    late = "CREATE FUNCTION late() RETURNS timestamptz LANGUAGE sql AS 'SELECT 1; SELECT statement_timestamp()'"
    await client.ask(run("ALTER TABLE t ADD at timestamptz DEFAULT statement_timestamp()", late))
    monkeypatch.setattr(copying, "ROWS_AT_ONCE", 2)
    for first in 0, 5:
        assert await copied(client, "COPY t (a) FROM STDIN", range(first, first + 5)) == ["COPY 5"]
    assert (await client.ask(run("SELECT count(DISTINCT at) FROM t")))[0] == "2"
    assert (await client.ask(run("SELECT late() = late() AND late() = statement_timestamp()")))[0] == "t"


async def test_a_policy_does_not_see_the_earlier_parts(client, monkeypatch) -> None:
    policy = "CREATE POLICY few ON t FOR INSERT WITH CHECK ((SELECT count(*) FROM every) = 0)"
    grants = "CREATE ROLE loader", "GRANT ALL ON t, every TO loader", "ALTER TABLE t ENABLE ROW LEVEL SECURITY"
    await client.ask(run("CREATE VIEW every AS TABLE t", policy, *grants, "SET ROLE loader"))
    monkeypatch.setattr(copying, "ROWS_AT_ONCE", 2)
    assert await copied(client, "COPY t FROM STDIN", range(5)) == ["COPY 5"]
    assert await copied(client, "COPY t FROM STDIN", [5]) == ["42501"]


@pytest.mark.parametrize("target", ["c FROM STDIN", "c FROM STDIN WHERE a > '1 min'", "v FROM STDIN WHERE b > '1 min'"])
async def test_a_bare_number_gets_the_unit_of_its_interval_column(client, target) -> None:
    await client.ask(run("CREATE TABLE c (a interval minute, b interval hour[])", "CREATE VIEW v (b, a) AS TABLE c"))
    assert await copied(client, f"COPY {target}", ["30\t{2}"]) == ["COPY 1"]
    assert await client.ask(run("SELECT a || ' ' || b[1] FROM c")) == ["00:30:00 02:00:00", "SELECT 1", "ZI"]


@pytest.mark.parametrize(
    ("type_", "condition", "kept", "left_out"),
    [
        ("numeric(3, 1)", "a = 1.3", "1.26", "12345"),
        ("numeric(3, 1)", "a < 10", "1", "Infinity"),
        ("numeric(3, 1)[]", "a = '{1.3}'", "{1.26}", "{12345}"),
        ("timestamp(0)", "a = '2026-01-01'", "2025-12-31 23:59:59.9", "2026-01-01 00:00:00.5"),
        ("varchar(2)", "a LIKE '__'", "ab", "too long"),
        ("bit(3)", "a = '101'", "101", "100"),
    ],
)
async def test_a_condition_sees_rounded_values_and_can_leave_out_long_ones(
    client, type_, condition, kept, left_out
) -> None:
    await client.ask(run(f"CREATE TABLE c (a {type_})"))
    assert await copied(client, f"COPY c FROM STDIN WHERE {condition}", [left_out, kept]) == ["COPY 1"]
    assert await client.ask(run(f"SELECT {condition} FROM c")) == ["t", "SELECT 1", "ZI"]


@pytest.mark.parametrize(("condition", "reply"), [("true", "COPY 2"), ("false", "COPY 0")])
async def test_a_table_without_columns_obeys_the_condition(client, condition, reply) -> None:
    await client.ask(run("CREATE TABLE c ()"))
    assert await copied(client, f"COPY c FROM STDIN WHERE {condition}", ["", ""]) == [reply]


@pytest.mark.parametrize(("condition", "reply"), [("id < 20", "COPY 20"), ("id < 19", "23503"), ("id < 0", "COPY 0")])
async def test_copied_rows_can_refer_to_later_ones_that_pass_the_condition(client, condition, reply) -> None:
    await client.ask(run("CREATE TABLE tree (id int PRIMARY KEY, parent int REFERENCES tree)"))
    assert await copied(client, f"COPY tree FROM STDIN WHERE {condition}", [f"{n}\t19" for n in range(30)]) == [reply]


@pytest.mark.parametrize(
    ("target", "lines", "count"),
    [
        ("v FROM STDIN", [1, 2, 3], 3),
        ("v FROM STDIN", [2], 1),
        ("v FROM STDIN WHERE a > 1", [1, 2, 3], 2),
        ("t FROM STDIN", [1, 2, 3], 2),
    ],
)
async def test_a_copy_counts_skipped_rows_only_for_a_view(client, target, lines, count) -> None:
    await client.ask(
        run(
            "CREATE VIEW v AS TABLE t",
            "CREATE VIEW ignored AS TABLE t",
            "CREATE FUNCTION skip() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'",
            "CREATE TRIGGER skip INSTEAD OF INSERT ON ignored FOR EACH ROW EXECUTE FUNCTION skip()",
            "CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO ignored VALUES (0); "
            "ASSERT NOT found; IF new.a = 2 THEN RETURN NULL; END IF; RETURN new; END'",
            "CREATE TRIGGER f INSTEAD OF INSERT ON v FOR EACH ROW EXECUTE FUNCTION f()",
            "CREATE TRIGGER f BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION f()",
        )
    )
    await client.ask(run("BEGIN"))
    assert await copied(client, f"COPY {target}", lines) == [f"COPY {count}"]
    assert await client.ask(run("INSERT INTO v VALUES (2)")) == ["INSERT 0 0", "ZT"]


@pytest.mark.parametrize("privilege", ["SELECT", "TRIGGER"])
async def test_a_copy_without_the_privilege_fails_before_its_data(client, privilege) -> None:
    await client.ask(run("CREATE ROLE ann", f"GRANT {privilege} ON t TO ann", "SET ROLE ann"))
    await client.send(query("COPY t FROM STDIN"))
    assert await client.replies() == ["42501", "ZI"]


@pytest.mark.parametrize("is_atomic", ["on", "off"])
@pytest.mark.parametrize("condition", ["", "WHERE mood > 'sad'"])
async def test_a_copy_needs_only_insert_and_quotes_no_row(client, monkeypatch, is_atomic, condition) -> None:
    await client.ask(
        run(
            "CREATE TYPE mood AS ENUM ('sad', 'glad')",
            "CREATE TABLE c (id int CHECK (id > 0), mood mood, secret text DEFAULT 'hidden', UNIQUE (id, secret))",
            "CREATE ROLE ann",
            "GRANT INSERT ON c TO ann",
            "SET ROLE ann",
        )
    )
    await client.ask(run(f"SET copy_from_atomic_enabled = {is_atomic}"))
    sql = f"COPY c (id, mood) FROM STDIN {condition}"
    assert await copied(client, sql, ["1\tglad", "2\tglad"]) == ["COPY 2"]
    monkeypatch.setattr(replies, "error", sent := Mock(wraps=replies.error))
    assert await copied(client, sql, ["3\tglad", "0\tglad"]) == ["23514"]
    assert await copied(client, sql, ["4\tglad", "1\tglad"]) == ["23505"]
    assert "hidden" not in str(sent.call_args_list)


async def test_an_error_in_a_batch_with_triggers_quotes_no_unreadable_row(client, monkeypatch) -> None:
    await client.ask(
        run(
            "CREATE TABLE log (secret text, id int CHECK (id < 2))",
            "CREATE FUNCTION f() RETURNS trigger SECURITY DEFINER LANGUAGE plpgsql AS "
            "$$BEGIN INSERT INTO log VALUES ('hidden', new.id); RETURN new; END$$",
            "CREATE TABLE c (id int)",
            "CREATE TRIGGER f BEFORE INSERT ON c FOR EACH ROW EXECUTE FUNCTION f()",
            "CREATE ROLE ann",
            "GRANT ALL ON c TO ann",
            "SET ROLE ann",
        )
    )
    monkeypatch.setattr(replies, "error", sent := Mock(wraps=replies.error))
    assert await copied(client, "COPY c FROM STDIN", [1, 2]) == ["23514"]
    assert sent.call_args.args[0].detail is None
    assert "line 2" in sent.call_args.kwargs["where"]
