"""PostgreSQL's own clients against a node: psql, psycopg and asyncpg, each as its users use it."""

from __future__ import annotations

import asyncio
import io
import re
import shutil
import subprocess
from collections.abc import AsyncIterator
from contextlib import suppress
from datetime import UTC, date, datetime
from decimal import Decimal
from enum import Enum
from functools import partial
from ipaddress import ip_interface
from pathlib import Path
from random import Random
from uuid import UUID

import asyncpg
import psycopg
import pytest
import trio
import trio.testing
from psycopg.types.enum import EnumInfo, register_enum

from mynode.base.limits import MAX_APPEND_BYTES
from mynode.client.embedded import open_embedded
from mynode.server.postgres.replies import message
from mynode.server.postgres.server import PostgresServer
from tests.support.postgres_clients import in_thread, postgres_node

ID = UUID("7e57ab1e-0000-4000-8000-000000000001")


@pytest.fixture
async def url(tmp_path: Path) -> AsyncIterator[str]:
    """Where a node of its own listens."""
    async with postgres_node(tmp_path / "data") as address:
        yield address


# --- psycopg ---------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("binary", [False, True])
async def test_psycopg_reads_back_what_it_wrote(url: str, binary: bool) -> None:
    row = (1, "ada", Decimal("12.50"), True, 0.5, b"\0x", date(2024, 2, 29), datetime(2024, 2, 29, 1, tzinfo=UTC), ID)

    def work() -> object:
        with psycopg.connect(url) as connection, connection.cursor(binary=binary) as cursor:
            cursor.execute(
                "CREATE TABLE t (a INTEGER PRIMARY KEY, b VARCHAR(9), c NUMERIC(9,2), d BOOLEAN, e FLOAT, f BYTEA,"
                " g DATE, h TIMESTAMPTZ, i UUID)"
            )
            cursor.execute("INSERT INTO t VALUES (%s, %s, %s, %s, %s, %s, %s, %s, %s)", row)
            return cursor.execute("SELECT * FROM t WHERE a = %s", (1,)).fetchall()

    assert await in_thread(work) == [row]


async def test_errors_carry_what_programs_look_at(url: str) -> None:
    def work() -> list[tuple[str | None, str | None]]:
        found = []
        with psycopg.connect(url, autocommit=True) as connection:
            connection.execute("CREATE TABLE t (a INTEGER PRIMARY KEY)")
            connection.execute("INSERT INTO t VALUES (1)")
            for sql in ("INSERT INTO t VALUES (1)", "SELECT nope FROM t"):
                with pytest.raises(psycopg.Error) as caught:
                    connection.execute(sql)
                found.append((caught.value.sqlstate, caught.value.diag.statement_position))
        return found

    assert await in_thread(work) == [("23505", None), ("42703", "8")]


async def test_errors_name_the_objects_that_they_are_about(url: str) -> None:
    cases = {
        "INSERT INTO child VALUES (1, NULL)": ("child", "a", None),
        "INSERT INTO child VALUES (1, 7)": ("child", None, "child_a_fkey"),
        "INSERT INTO child VALUES (-1, 1)": ("child", None, "positive"),
        "INSERT INTO parent VALUES (1)": ("parent", None, "parent_pkey"),
        "DELETE FROM parent": ("child", None, "child_a_fkey"),
        "INSERT INTO child VALUES (2, 1)": ("child", None, "child_a_key"),
    }

    def work() -> dict[str, tuple[str | None, ...]]:
        found = {}
        with psycopg.connect(url, autocommit=True) as connection:
            connection.execute("CREATE TABLE parent (a INTEGER PRIMARY KEY)")
            connection.execute(
                "CREATE TABLE child (id INTEGER CONSTRAINT positive CHECK (id > 0),"
                " a INTEGER NOT NULL UNIQUE REFERENCES parent)"
            )
            connection.execute("INSERT INTO parent VALUES (1)")
            connection.execute("INSERT INTO child VALUES (1, 1)")
            for sql in cases:
                with pytest.raises(psycopg.IntegrityError) as caught:
                    connection.execute(sql)
                diag = caught.value.diag
                assert diag.schema_name == "public"
                found[sql] = (diag.table_name, diag.column_name, diag.constraint_name)
        return found

    assert await in_thread(work) == cases


async def test_the_notices_of_deferred_triggers_reach_the_client(url: str) -> None:
    schema = """CREATE TABLE t (n integer);
        CREATE FUNCTION tell() RETURNS trigger LANGUAGE plpgsql
            AS 'BEGIN RAISE NOTICE ''%'', NEW.n; PERFORM 1 / NEW.n; RETURN NULL; END';
        CREATE CONSTRAINT TRIGGER c AFTER INSERT ON t INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION tell()"""

    def work() -> None:
        with psycopg.connect(url, autocommit=True) as connection:
            connection.execute(schema)
            told = []
            connection.add_notice_handler(lambda notice: told.append(notice.message_primary))
            connection.execute("INSERT INTO t VALUES (1)")
            connection.execute("INSERT INTO t VALUES (2); INSERT INTO t VALUES (3)")
            connection.execute("BEGIN; INSERT INTO t VALUES (4)")
            assert told == ["1", "2", "3"]
            connection.execute("COMMIT")
            connection.execute("BEGIN; INSERT INTO t VALUES (5); SET CONSTRAINTS c IMMEDIATE; ROLLBACK")
            with pytest.raises(psycopg.errors.DivisionByZero):
                connection.execute("BEGIN; INSERT INTO t VALUES (0); COMMIT")
            assert told == ["1", "2", "3", "4", "5", "0"]

    await in_thread(work)


async def test_notices_come_before_the_answer(url: str) -> None:
    def work() -> list[tuple[str | None, ...]]:
        found: list[tuple[str | None, ...]] = []
        with psycopg.connect(url, autocommit=True) as connection:
            connection.add_notice_handler(
                lambda diag: found.append((diag.severity, diag.sqlstate, diag.message_primary))
            )
            connection.execute("CREATE TABLE t (a INTEGER)")
            for sql in (
                "DROP TABLE IF EXISTS x",
                "DROP INDEX IF EXISTS x",
                "CREATE TABLE IF NOT EXISTS t (a INTEGER)",
                "ALTER TABLE t DROP COLUMN IF EXISTS b",
                "CREATE VIEW v AS SELECT a FROM t",
                "DROP TABLE t CASCADE",
                "COMMIT",
                "SET client_min_messages = error",
                "COMMIT",
            ):
                connection.execute(sql)
        return found

    assert await in_thread(work) == [
        ("NOTICE", "00000", 'table "x" does not exist, skipping'),
        ("NOTICE", "00000", 'index "x" does not exist, skipping'),
        ("NOTICE", "42P07", 'relation "t" already exists, skipping'),
        ("NOTICE", "00000", 'column "b" of relation "t" does not exist, skipping'),
        ("NOTICE", "00000", "drop cascades to view v"),
        ("WARNING", "25P01", "there is no transaction in progress"),
    ]


async def test_a_failed_transaction_takes_nothing_but_a_rollback(url: str) -> None:
    def work() -> object:
        with psycopg.connect(url) as connection:
            connection.execute("CREATE TABLE t (a INTEGER PRIMARY KEY)")
            connection.commit()
            connection.execute("INSERT INTO t VALUES (1)")
            with pytest.raises(psycopg.errors.DivisionByZero):
                connection.execute("SELECT 1 / 0")
            with pytest.raises(psycopg.errors.InFailedSqlTransaction):
                connection.execute("SELECT 1")
            connection.rollback()
            return connection.execute("SELECT count(*) FROM t").fetchone()

    assert await in_thread(work) == (0,)


def _insert_twice(connection: psycopg.Connection) -> None:
    with connection.pipeline():
        connection.execute("INSERT INTO t VALUES (1)")
        connection.execute("INSERT INTO t VALUES (1)")


async def test_a_pipeline_is_one_transaction_up_to_its_sync(url: str) -> None:
    def work() -> object:
        with psycopg.connect(url, autocommit=True) as connection:
            connection.execute("CREATE TABLE t (a INTEGER PRIMARY KEY)")
            with pytest.raises(psycopg.errors.UniqueViolation):
                _insert_twice(connection)
            with connection.pipeline():
                cursors = [connection.execute("INSERT INTO t VALUES (%s) RETURNING a", (a,)) for a in range(5)]
                returned = [cursor.fetchone() for cursor in cursors]
            return returned, connection.execute("SELECT count(*) FROM t").fetchone()

    assert await in_thread(work) == ([(a,) for a in range(5)], (5,))


async def test_a_cancel_reaches_the_statement(url: str) -> None:
    nine = "WITH n AS (VALUES (1), (2), (3), (4), (5), (6), (7), (8), (9)) SELECT count(*) FROM "

    def work() -> object:
        with psycopg.connect(url, autocommit=True) as connection:
            server = connection.pgconn
            server.send_query((nine + ", ".join(f"n AS n{place}" for place in range(9))).encode())
            while server.is_busy():  # as in PostgreSQL, a cancel that comes before its statement does nothing
                connection.cancel_safe(timeout=10)
                server.consume_input()
            result = server.get_result()
            assert result is not None
            assert server.get_result() is None
            return result.error_field(psycopg.pq.DiagnosticField.SQLSTATE)

    assert await in_thread(work) == b"57014"


async def test_psycopg_copies(url: str) -> None:
    rows = [(1, "ada\t\n", date(2024, 2, 29)), (2, None, None)]

    def work() -> object:
        found: list[object] = []
        with psycopg.connect(url, autocommit=True) as connection, connection.cursor() as cursor:
            cursor.execute("CREATE TABLE t (a BIGINT PRIMARY KEY, b TEXT, c DATE)")
            for how in ("TEXT", "BINARY"):
                with cursor.copy(f"COPY t FROM STDIN (FORMAT {how})") as copy:
                    copy.set_types(["int8", "text", "date"])
                    for row in rows:
                        copy.write_row(row)
                with cursor.copy(f"COPY (SELECT * FROM t ORDER BY a) TO STDOUT (FORMAT {how})") as copy:
                    copy.set_types(["int8", "text", "date"])
                    found.append(list(copy.rows()))
                cursor.execute("DELETE FROM t")
        return found

    assert await in_thread(work) == [rows, rows]


async def test_a_copy_that_fails_leaves_nothing_and_names_the_line(url: str) -> None:
    def work() -> object:
        found = []
        with psycopg.connect(url, autocommit=True) as connection, connection.cursor() as cursor:
            cursor.execute("CREATE TABLE t (a INTEGER PRIMARY KEY, b INTEGER)")
            for data in ("1\t1\n2\tx\n", "1\t1\n1\t1\n", "1\t1\n2\n"):
                with pytest.raises(psycopg.Error) as caught, cursor.copy("COPY t FROM STDIN") as copy:
                    copy.write(data)
                found.append((caught.value.sqlstate, caught.value.diag.context))
            with suppress(ZeroDivisionError), cursor.copy("COPY t FROM STDIN") as copy:
                copy.write("1\t1\n")
                raise ZeroDivisionError
            return found, connection.execute("SELECT count(*) FROM t").fetchone()

    lines = [
        ("22P02", 'COPY t, line 2, column b: "x"'),
        ("23505", "COPY t, line 2"),
        ("22P04", "COPY t, line 2"),
    ]
    assert await in_thread(work) == (lines, (0,))


async def test_a_copy_can_skip_bad_values_and_fill_in_defaults(url: str) -> None:
    def work() -> object:
        notices, statement = (
            [],
            "COPY t FROM STDIN (ON_ERROR ignore, REJECT_LIMIT 3, LOG_VERBOSITY verbose, DEFAULT 'D')",
        )
        with psycopg.connect(url, autocommit=True) as connection, connection.cursor() as cursor:
            connection.add_notice_handler(lambda notice: notices.append(notice.message_primary.partition("ty ")[2]))
            cursor.execute("CREATE DOMAIN given AS int NOT NULL DEFAULT 7")
            cursor.execute("CREATE TABLE t (a given, b varchar(2), c int GENERATED ALWAYS AS (a + 1))")
            with cursor.copy(statement) as copy:
                copy.write("x\tok\nD\tok\n\\N\tok\n1\tlong\n2\t\\N\n")
            told = notices.copy()
            for data, error in (("x\tok\n" * 4, "22P02"), ("1\tD\n", "22P04"), ("1\n", "22P04")):
                with pytest.raises(psycopg.errors.lookup(error)), cursor.copy(statement) as copy:
                    copy.write(data)
            return told, connection.execute("SELECT * FROM t ORDER BY a").fetchall()

    told = ['at line 1 for column "a": "x"', 'at line 3 for column "a": null input', 'at line 4 for column "b": "long"']
    assert await in_thread(work) == ([*told, ""], [(2, None, 3), (7, "ok", 8)])


async def test_a_copy_in_parts_keeps_the_rows_before_an_error(url: str) -> None:
    def work() -> object:
        data, counts = 3 * f"{'x' * MAX_APPEND_BYTES}\n" + "too\tmany\n", []
        with psycopg.connect(url, autocommit=True) as connection, connection.cursor() as cursor:
            cursor.execute("CREATE TABLE t (a TEXT)")
            for is_atomic in ("on", "off"):
                cursor.execute(f"SET copy_from_atomic_enabled = {is_atomic}")
                with pytest.raises(psycopg.errors.BadCopyFileFormat), cursor.copy("COPY t FROM STDIN") as copy:
                    copy.write(data)
                counts += connection.execute("SELECT count(*) FROM t").fetchone()
        return counts

    assert await in_thread(work) == [0, 3]


async def test_psycopg_takes_large_results_by_cursors(url: str) -> None:
    def work() -> object:
        with psycopg.connect(url) as connection:
            connection.execute("CREATE TABLE t (a INTEGER PRIMARY KEY)")
            connection.execute("INSERT INTO t VALUES (1), (2), (3), (4), (5)")
            with connection.cursor(name="c", scrollable=True, withhold=True) as cursor:
                cursor.execute("SELECT a FROM t WHERE a > %s ORDER BY a", (1,))
                first = cursor.fetchmany(3)
                cursor.scroll(-2)
                connection.commit()
                return first, cursor.fetchall()

    assert await in_thread(work) == ([(2,), (3,), (4,)], [(3,), (4,), (5,)])


async def test_a_connection_is_as_new_after_what_pools_send(url: str) -> None:
    def work() -> object:
        with psycopg.connect(url, autocommit=True, prepare_threshold=0) as connection:
            connection.prepared_max = 2
            added = [connection.execute(f"SELECT {number} + %s", (1,)).fetchone() for number in range(4)]
            connection.execute("SET application_name = 'report'")
            connection.execute("DECLARE c CURSOR WITH HOLD FOR SELECT 1")
            for sql in ("CLOSE ALL", "UNLISTEN *", "SELECT pg_advisory_unlock_all()", "DISCARD ALL"):
                connection.execute(sql)
            added.append(connection.execute("SELECT 0 + %s", (1,)).fetchone())
            return added, connection.execute("SHOW application_name").fetchone()

    assert await in_thread(work) == ([(1,), (2,), (3,), (4,), (1,)], ("",))


async def test_rows_are_locked_as_drivers_expect(url: str) -> None:
    def work() -> object:
        with psycopg.connect(url) as first, psycopg.connect(url) as second:
            first.execute("CREATE TABLE t (a INTEGER PRIMARY KEY, b INTEGER)")
            first.execute("INSERT INTO t VALUES (1, 1), (2, 2)")
            first.commit()
            locked = first.execute("SELECT b FROM t ORDER BY a LIMIT 1 FOR UPDATE").fetchall()
            others = second.execute("SELECT * FROM t FOR UPDATE SKIP LOCKED").fetchall()
            with pytest.raises(psycopg.errors.LockNotAvailable):
                second.execute("SELECT * FROM t FOR UPDATE NOWAIT")
            second.rollback()
            second.autocommit = True
            with pytest.raises(psycopg.errors.LockNotAvailable):
                second.execute("SELECT * FROM t FOR UPDATE NOWAIT")
            alone = second.execute("SELECT * FROM t FOR UPDATE SKIP LOCKED").fetchall()
            first.execute("SELECT * FROM t FOR UPDATE NOWAIT")  # the second session has no claims left
            return locked, others, alone

    assert await in_thread(work) == ([(1,)], [(2, 2)], [(2, 2)])


async def test_times_are_shown_in_the_session_s_time_zone(url: str) -> None:
    def work() -> object:
        with psycopg.connect(url, options="-c timezone=Asia/Kolkata", autocommit=True) as connection:
            told = [connection.info.parameter_status("TimeZone")]
            connection.execute("SET TIME ZONE 'Europe/Oslo'")
            told.append(connection.info.parameter_status("TimeZone"))
            result = connection.execute("SELECT TIMESTAMPTZ '2026-07-02 12:00Z'").pgresult
            return told, result and result.get_value(0, 0)

    assert await in_thread(work) == (["Asia/Kolkata", "Europe/Oslo"], b"2026-07-02 14:00:00+02")


# --- asyncpg ---------------------------------------------------------------------------------------------------------


async def test_asyncpg_prepares_and_fetches_in_portions(url: str) -> None:
    async def work() -> object:
        connection = await asyncpg.connect(url)
        await connection.execute("CREATE TABLE t (a INTEGER PRIMARY KEY, b TEXT)")
        await connection.executemany("INSERT INTO t VALUES ($1, $2)", [(a, str(a)) for a in range(10)])
        statement = await connection.prepare("SELECT b FROM t WHERE a > $1 ORDER BY a")
        async with connection.transaction():
            rows = [row["b"] async for row in statement.cursor(5, prefetch=2)]
            other = await connection.fetchval("SELECT count(*) FROM t")
        types = [parameter.name for parameter in statement.get_parameters()]
        await connection.close()
        return rows, other, types

    assert await in_thread(lambda: asyncio.run(work())) == (["6", "7", "8", "9"], 10, ["int4"])


async def test_empty_statements_tell_whether_a_connection_works(url: str) -> None:
    async def with_asyncpg() -> object:
        connection = await asyncpg.connect(url)
        found = [await connection.fetch(sql) for sql in (";", "", "-- ping", "/* ping */;")]
        await connection.close()
        return found

    def with_psycopg() -> object:
        with psycopg.connect(url) as connection:
            return [
                connection.execute(sql, prepare=prepare).description
                for sql in (";", "-- ping")
                for prepare in (False, True)
            ]

    assert await in_thread(lambda: asyncio.run(with_asyncpg())) == [[]] * 4
    assert await in_thread(with_psycopg) == [None] * 4


async def test_asyncpg_gets_the_types_that_it_was_told(url: str) -> None:
    """It decodes bytes by the types that the statement was described with, and encodes parameters by them."""

    async def work() -> object:
        connection = await asyncpg.connect(url)
        await connection.execute("CREATE TABLE t (s SMALLINT, i INT, b BIGINT, r REAL)")
        await connection.execute("INSERT INTO t VALUES ($1, $2, $3, $4)", 2, 1_000_000, 2**40, 0.1)
        found = await connection.fetchrow("SELECT s, i, b, sum(i), sum(b) FROM t WHERE r = $1 GROUP BY s, i, b", 0.1)
        mixed = await connection.fetchrow("SELECT coalesce(s, $1), s + $2, r * $3, b + $4, i FROM t", 7, 5, 2, 1)
        await connection.close()
        return tuple(found or ()), tuple(mixed or ())

    found, mixed = (2, 1_000_000, 2**40, 1_000_000, Decimal(2**40)), (2, 7, pytest.approx(0.2), 2**40 + 1, 1_000_000)
    assert await in_thread(lambda: asyncio.run(work())) == (found, mixed)


async def test_drivers_get_and_send_whole_types(url: str) -> None:
    async def work() -> object:
        connection = await asyncpg.connect(url)
        await connection.execute(
            "CREATE EXTENSION citext; CREATE DOMAIN age AS int; CREATE TYPE pet AS (kind CHAR(4), age age);"
            "CREATE TABLE t (name CITEXT, pet pet, codes CHAR(2)[]); INSERT INTO t VALUES ('Ada', '(cat,3)', '{a}')"
        )
        pet, codes = await connection.fetchrow("SELECT pet, codes FROM t WHERE name = $1", "ADA")
        await connection.close()
        with psycopg.connect(url) as other:  # %b declares a TEXT, which is compared as one.
            return tuple(pet), codes, other.execute("SELECT name = %s, name = %b FROM t", ("ADA", "ADA")).fetchone()

    assert await in_thread(lambda: asyncio.run(work())) == (("cat ", 3), ["a "], (True, False))


async def test_drivers_get_and_send_positions_ids_and_paths(url: str) -> None:
    async def work() -> object:
        connection = await asyncpg.connect(url)
        await connection.execute("CREATE EXTENSION ltree")
        query = "SELECT $1::pg_lsn + 1, $2::xid8, $3::pg_snapshot, $4::ltree || 'b', $5::macaddr8"
        row = await connection.fetchrow(query, 2**40, 7, (3, 9, (5,)), "a", "08:00:2b:01:02:03")
        await connection.close()
        with psycopg.connect(url) as other:
            other.execute("SET datestyle = German")
            days = other.execute("SELECT DATE '2026-02-03' FROM generate_series(1, 300)").pgresult
        return tuple(row), days.get_value(299, 0)

    row = 2**40 + 1, 7, (3, 9, (5,)), "a.b", "08:00:2b:ff:fe:01:02:03"
    assert await in_thread(lambda: asyncio.run(work())) == (row, b"03.02.2026")


async def test_asyncpg_prepares_again_when_a_column_changes_its_type(url: str) -> None:
    async def work() -> list[object]:
        connection = await asyncpg.connect(url)
        found = []
        for change in ("CREATE TABLE t (a INTEGER)", "ALTER TABLE t ALTER a TYPE REAL"):
            await connection.execute(change)
            found.append(await connection.fetchval("INSERT INTO t VALUES (1) RETURNING a"))
            found.append(await connection.fetchval("SELECT sum(a) FROM t"))
        await connection.close()
        return found

    assert await in_thread(lambda: asyncio.run(work())) == [1, 1, 1.0, 2.0]


async def test_a_pool_keeps_the_settings_of_the_start_up(url: str) -> None:
    async def work() -> list[object]:
        async with asyncpg.create_pool(url, min_size=1, server_settings={"search_path": "shop,public"}) as pool:
            await pool.execute("CREATE SCHEMA shop; SET search_path = public")
            return list(await pool.fetchrow("SELECT current_schemas(false), $1::INET", ip_interface("fe80::1/64")))

    assert await in_thread(lambda: asyncio.run(work())) == [["shop", "public"], ip_interface("fe80::1/64")]


async def test_migrations_of_different_databases_do_not_conflict(url: str) -> None:
    def work() -> object:
        with psycopg.connect(url, autocommit=True) as first:
            first.execute("CREATE DATABASE other")
            with psycopg.connect(url, dbname="other") as other:
                other.execute("CREATE TABLE t (a SERIAL PRIMARY KEY)")
                first.execute("CREATE TABLE t (a SERIAL PRIMARY KEY)")
                other.commit()
                return other.execute("INSERT INTO t DEFAULT VALUES RETURNING a").fetchone()

    assert await in_thread(work) == (1,)


async def test_asyncpg_learns_about_arrays(url: str) -> None:
    """It asks for the types of arrays by a WITH RECURSIVE query about `pg_type`."""
    row = (1, ["x", None, "y,z"], [date(2024, 2, 29)], [Decimal("1.5")], [ID], [[1, 2], [3, 4]])

    async def work() -> object:
        connection = await asyncpg.connect(url)
        await connection.execute(
            "CREATE TABLE t (a INT PRIMARY KEY, b TEXT[], c DATE[], d NUMERIC[], e UUID[], f BIGINT[])"
        )
        await connection.execute("INSERT INTO t VALUES ($1, $2, $3, $4, $5, $6)", *row)
        found = await connection.fetch("SELECT * FROM t WHERE a = ANY ($1)", [1, 2, 70_000])
        names = await connection.fetchval("SELECT array_agg(relname) FROM pg_class WHERE relname = ANY ($1)", ["t"])
        await connection.close()
        return [tuple(one) for one in found], names

    assert await in_thread(lambda: asyncio.run(work())) == ([row], ["t"])


async def test_psycopg_adapts_lists(url: str) -> None:
    def work() -> object:
        with psycopg.connect(url, autocommit=True) as connection:
            connection.execute("CREATE TABLE t (a INT PRIMARY KEY, b TEXT[])")
            connection.execute("INSERT INTO t VALUES (1, %s), (2, %s)", (["x", None, "y,z"], []))
            found = connection.execute("SELECT b FROM t WHERE a = ANY (%s) ORDER BY a", ([1, 2, 70_000],)).fetchall()
            binary = connection.execute("SELECT ARRAY[1.5, 2], %b::INT[]", ([1, 2],), binary=True).fetchone()
            return found, binary

    assert await in_thread(work) == ([(["x", None, "y,z"],), ([],)], ([Decimal("1.5"), Decimal(2)], [1, 2]))


async def test_a_record_of_unknown_types_gets_those_of_its_values_in_binary(url: str) -> None:
    def work() -> object:
        with psycopg.connect(url, autocommit=True) as connection:
            for name, entries in (("f", "1, NULL, ROW(2.5, ARRAY[3])"), ("g", "1, int4range(1, 2)")):
                connection.execute(f"CREATE FUNCTION {name}() RETURNS record LANGUAGE sql AS 'SELECT {entries}'")
            with pytest.raises(psycopg.errors.FeatureNotSupported, match="no binary format"):
                connection.execute("SELECT g()", binary=True)
            return connection.execute("SELECT f(), g()::text", binary=True).fetchone()

    assert await in_thread(work) == ((1, None, (Decimal("2.5"), [3])), '(1,"[1,2)")')


async def test_rows_that_are_cast_to_record_keep_their_types_in_binary(url: str) -> None:
    sql = "SELECT coalesce(array_agg(ROW(n, 'x')), ARRAY[]::record[]) FROM generate_series(1, %s) AS n"

    def work() -> object:
        with psycopg.connect(url, autocommit=True) as connection:
            return [connection.execute(sql, (count,), binary=True).fetchone() for count in (0, 2)]

    assert await in_thread(work) == [([],), ([(1, "x"), (2, "x")],)]


async def test_xmin_is_the_id_of_the_transaction(url: str) -> None:
    def work() -> None:
        with psycopg.connect(url) as connection:
            connection.execute("CREATE TABLE written AS SELECT 1 AS id")
            found = connection.execute("SELECT id FROM written WHERE xmin = pg_current_xact_id()::xid")
            assert found.fetchall() == [(1,)]

    await in_thread(work)


async def test_asyncpg_copies_records_and_queries(url: str) -> None:
    records = [(1, "ada"), (2, None)]

    async def work() -> object:
        connection = await asyncpg.connect(url)
        await connection.execute("CREATE TABLE t (a BIGINT PRIMARY KEY, b TEXT)")
        copied = await connection.copy_records_to_table("t", records=records, columns=["a", "b"])
        out = io.BytesIO()
        await connection.copy_from_query("SELECT * FROM t ORDER BY a", output=out, format="csv")
        await connection.close()
        return copied, out.getvalue()

    assert await in_thread(lambda: asyncio.run(work())) == ("COPY 2", b"1,ada\n2,\n")


# --- psql ------------------------------------------------------------------------------------------------------------


@pytest.mark.skipif(shutil.which("psql") is None, reason="needs psql: apt install postgresql-client")
async def test_psql_runs_several_statements_as_one(url: str) -> None:
    def run(*commands: str) -> str:
        arguments = [argument for command in commands for argument in ("-c", command)]
        done = subprocess.run(["psql", url, "-At", *arguments], capture_output=True, text=True, check=False, timeout=20)
        return done.stdout + done.stderr

    first = await in_thread(
        lambda: run("CREATE TABLE t (a INTEGER)", "INSERT INTO t VALUES (1); SELECT * FROM t; SELECT 1 / 0")
    )
    assert first == "CREATE TABLE\nINSERT 0 1\n1\nERROR:  division by zero\n"
    assert await in_thread(lambda: run("SELECT count(*) FROM t", "SELECT true, NULL, 'x'")) == "0\nt||x\n"


DESCRIBING = (
    r"\d",
        r"\d author",
        r"\d+ book",
        r"\d numbers",
        r"\d by_author",
        r"\dt+ book",
        r"\di",
        r"\dv",
        r"\ds",
    r"\df", r"\dn", r"\l", r"\du", r"\dT", r"\dd", r"\dp", r"\db", r"\dx", r"\sv numbers", r"\dt pg_catalog.pg_am",
)  # fmt: skip


@pytest.mark.skipif(shutil.which("psql") is None, reason="needs psql: apt install postgresql-client")
async def test_psql_describes_the_schema(url: str, rewrite: bool) -> None:
    folder = Path(__file__).parents[1] / "scripts" / "psql"
    script = "".join(f"\\echo '{command}'\n{command}\n" for command in DESCRIBING).replace("echo '", "echo '\\")

    def run() -> str:
        command = ["psql", url, "-X", "-q", "-f", str(folder / "schema.sql"), "-f", "-"]
        done = subprocess.run(command, input=script, capture_output=True, text=True, check=False, timeout=30)
        return done.stdout + done.stderr

    found = await in_thread(run)
    expected = folder / "described.txt"
    if rewrite:
        expected.write_text(found)
    assert found == expected.read_text()


@pytest.mark.skipif(shutil.which("pg_dump") is None, reason="needs pg_dump: apt install postgresql-client")
async def test_a_dump_of_a_restored_dump_is_the_same(url: str) -> None:
    schema = (Path(__file__).parents[1] / "scripts" / "psql" / "schema.sql").read_text()
    more = """CREATE TYPE mood AS ENUM ('sad', 'ok'); CREATE DOMAIN fine AS mood CHECK (VALUE <> 'sad'::mood);
        CREATE TABLE person (id SERIAL PRIMARY KEY, mood mood, usually fine DEFAULT 'ok'::mood);
        INSERT INTO person (mood) VALUES ('ok'), (NULL); CREATE TEMP TABLE hidden (a INTEGER);
        CREATE COLLATION nocase (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
        CREATE TABLE login (name VARCHAR(9) COLLATE nocase UNIQUE); INSERT INTO login VALUES ('Ada');
        CREATE UNLOGGED TABLE cache (gone INTEGER, a SERIAL UNIQUE, b INTEGER CHECK (b > 0)) WITH (fillfactor = 70);
        ALTER TABLE cache DROP gone; CREATE INDEX ON cache USING hash (b); CREATE STATISTICS related ON a, b FROM cache;
        CREATE STATISTICS summed ON (a + b) FROM cache; CREATE TYPE hours AS RANGE (SUBTYPE = time);
        CREATE SCHEMA apart; ALTER TYPE hours_multirange SET SCHEMA apart;
        CREATE FUNCTION fill() RETURNS oid RETURN lo_from_bytea(7, 'abc'); SELECT fill();"""

    def run(*command: str, text: str = "") -> str:
        done = subprocess.run(command, input=text, capture_output=True, text=True, check=False, timeout=30)
        assert done.stderr == ""
        lines = done.stdout.splitlines(keepends=True)
        return "".join(line for line in lines if not re.search(r"restrict |setval", line))  # These differ each time.

    def work() -> None:
        copy = url.replace("/mynode", "/copy")
        run("psql", url, "-X", "-q", text=f"{schema}; {more} CREATE DATABASE copy")
        dump = run("pg_dump", url)
        assert "COPY public.person (id, mood, usually) FROM stdin;\n1\tok\tok\n2\t\\N\tok\n" in dump
        assert "usually public.fine DEFAULT 'ok'::public.mood" in dump
        assert "CONSTRAINT fine_check CHECK" in dump
        assert "hidden" not in dump
        assert "CREATE UNLOGGED TABLE public.cache (\n    a integer NOT NULL," in dump
        assert "WITH (fillfactor='70')" in dump
        assert "ON public.cache USING hash (b)" in dump
        assert "CREATE STATISTICS public.related ON a, b FROM public.cache" in dump
        assert "CREATE STATISTICS public.summed ON (a + b) FROM public.cache" in dump
        assert "multirange_type_name = apart.hours_multirange" in dump
        assert "name character varying(9) COLLATE public.nocase" in dump
        assert "lowrite(0, '\\x616263')" in dump  # pg_dump has read this through FunctionCall.
        run("psql", copy, "-X", "-q", text=dump)
        assert run("pg_dump", copy) == dump

    await in_thread(work)


# --- coming in -------------------------------------------------------------------------------------------------------


async def test_another_database_is_named_in_the_error(url: str) -> None:
    def work() -> str:
        with pytest.raises(psycopg.OperationalError) as caught:
            psycopg.connect(url.replace("/mynode", "/other"))
        return str(caught.value)

    assert 'database "other" does not exist' in await in_thread(work)


async def test_crypt_checks_a_hash_that_postgresql_has_made(url: str) -> None:
    known = "$2a$04$91L4paSlkpm9aejVujzYiOJi1KoOCowdQY4z1x/xJ0kAHMGz8JOOq"
    query = "SELECT crypt('tea', %(hash)s) = %(hash)s, crypt('t', %(hash)s) = %(hash)s, crypt('', gen_salt('bf', 4))"

    def work() -> object:
        with psycopg.connect(url) as connection:
            connection.execute("CREATE EXTENSION pgcrypto")
            right, wrong, new = connection.execute(query, {"hash": known}).fetchone()
            return right, wrong, new[:7]

    assert await in_thread(work) == (True, False, "$2a$04$")


async def test_settings_come_with_the_connection(url: str) -> None:
    def work() -> object:
        options = "-c statement_timeout=5s -c application_name=report"
        with psycopg.connect(url, options=options) as connection:
            return [connection.execute(f"SHOW {name}").fetchone() for name in ("statement_timeout", "application_name")]

    assert await in_thread(work) == [("5s",), ("report",)]


async def test_one_client_too_many_is_told_so(tmp_path: Path) -> None:
    async with open_embedded(tmp_path / "data") as transport, trio.open_nursery() as nursery:
        server = PostgresServer(transport.sessions, Random(1), max_clients=1)
        listeners = await nursery.start(partial(trio.serve_tcp, server.serve, 0, host="127.0.0.1"))
        url = f"postgresql://ada@127.0.0.1:{listeners[0].socket.getsockname()[1]}/mynode"

        def connect_twice() -> None:
            with psycopg.connect(url), pytest.raises(psycopg.OperationalError, match="too many clients already"):
                psycopg.connect(url)

        await in_thread(connect_twice)
        nursery.cancel_scope.cancel()


async def test_prepare_keeps_its_constants_after_a_similar_query(url: str) -> None:
    def work() -> object:
        with psycopg.connect(url, autocommit=True) as connection:
            connection.execute("CREATE TABLE t (a INTEGER, b TEXT); INSERT INTO t VALUES (1, 'x'), (2, 'y')")
            connection.execute("SELECT a FROM t WHERE b = 'y' AND a < %s", (9,))
            connection.execute("PREPARE p AS SELECT a FROM t WHERE b = 'x' AND a < $1")
            return connection.execute("EXECUTE p(9)").fetchall()

    assert await in_thread(work) == [(1,)]


async def test_a_value_over_the_limit_leaves_the_connection_usable(url: str) -> None:
    def work() -> object:
        with psycopg.connect(url, autocommit=True) as connection:
            with pytest.raises(psycopg.errors.ProgramLimitExceeded):
                connection.execute("SELECT length(%b)", (bytes(135 << 20),))
            return connection.execute("SELECT 1").fetchone()

    assert await in_thread(work) == (1,)


async def test_a_stopping_server_answers_what_it_has_read_and_says_why_it_closes(tmp_path: Path) -> None:
    async with open_embedded(tmp_path / "data") as transport, trio.open_nursery() as nursery:
        server = PostgresServer(transport.sessions, Random(1))
        client, served = trio.testing.memory_stream_pair()
        nursery.start_soon(server.serve, served)
        start = b"\0\3\0\2user\0ada\0\0"
        await client.send_all((len(start) + 4).to_bytes(4, "big") + start)
        received = b""
        while not received.endswith(b"Z\0\0\0\5I"):
            received += await client.receive_some()
        assert received.startswith(b"v\0\0\0\x0c\0\3\0\0")
        await client.send_all(message(b"Q", b"CREATE TABLE t (a INTEGER)\0"))
        while not any(session.is_running for session in server._running):
            await trio.lowlevel.checkpoint()
        await server.stop()
        received = b"".join([data async for data in client])
    assert re.fullmatch(rb"C....CREATE TABLE\0Z....IE....SFATAL\0.*C57P01\0.*", received, re.DOTALL)


async def test_asyncpg_passes_empty_lists_enums_and_rows(url: str) -> None:
    async def work() -> None:
        connection = await asyncpg.connect(url)
        await connection.execute("CREATE TYPE mood AS ENUM ('calm', 'wild'); CREATE TABLE t (a mood, b mood[])")
        insert = "INSERT INTO t VALUES ($1, $2) RETURNING b, t"
        assert tuple(await connection.fetchrow(insert, "calm", ["wild", None])) == (
            ["wild", None],
            ("calm", ["wild", None]),
        )
        await connection.copy_records_to_table("t", records=[("wild", [])])
        assert await connection.fetchval("SELECT b FROM t WHERE a = ANY ($1)", ["wild"]) == []
        assert await connection.fetchval("SELECT count(*) FROM t WHERE 1 = ANY ($1)", []) == 0
        await connection.execute("ALTER TYPE mood ADD VALUE 'glad'")
        assert await connection.fetchval(insert, "glad", ["glad"]) == ["glad"]
        assert await connection.fetchval("SELECT ARRAY[ROW(1, 'a', NULL::date)]") == [(1, "a", None)]
        await connection.execute("CREATE TYPE pair AS (n INTEGER, m mood, t TEXT)")
        pair = await connection.fetchval("SELECT ($1::pair[])[1]", [(1, "calm", None)])
        assert dict(pair) == {"n": 1, "m": "calm", "t": None}
        await connection.close()

    await in_thread(lambda: asyncio.run(work()))


@pytest.mark.parametrize("binary", [False, True])
async def test_psycopg_adapts_a_registered_enum(url: str, binary: bool) -> None:
    mood = Enum("Mood", "calm wild")

    def work() -> None:
        with psycopg.connect(url, autocommit=True) as connection:
            connection.execute("CREATE TYPE mood AS ENUM ('calm', 'wild'); CREATE TABLE t (a mood, b mood[])")
            register_enum(EnumInfo.fetch(connection, "mood"), connection, mood)
            row, marks = (mood.calm, [mood.wild]), "%b, %b" if binary else "%t, %t"
            for sql in (f"SELECT {marks}", f"INSERT INTO t VALUES ({marks}) RETURNING *"):
                assert connection.execute(sql, row, binary=binary).fetchall() == [row]

    await in_thread(work)


async def test_the_user_and_its_power_are_reported_when_they_change(url: str) -> None:
    def work() -> None:
        with psycopg.connect(url, user="mynode", autocommit=True) as connection:
            for sql, expected in (
                ("CREATE ROLE bob", ["mynode", "on"]),
                ("SET ROLE bob", ["mynode", "off"]),
                ("BEGIN; SET LOCAL ROLE NONE", ["mynode", "on"]),
                ("ROLLBACK; SET SESSION AUTHORIZATION bob", ["bob", "off"]),
                ("DISCARD ALL", ["mynode", "on"]),
            ):
                connection.execute(sql)
                assert [*map(connection.info.parameter_status, ("session_authorization", "is_superuser"))] == expected

    await in_thread(work)


async def test_a_session_sees_its_prepared_statements_and_cursors(url: str) -> None:
    def work() -> None:
        with psycopg.connect(url) as connection:
            connection.execute("SELECT %s", (1,), prepare=True)
            connection.execute("PREPARE p (date) AS SELECT $1; DECLARE c CURSOR WITH HOLD FOR SELECT 1")
            listed = connection.execute("SELECT statement, parameter_types, from_sql FROM pg_prepared_statements")
            assert listed.fetchall() == [
                ("SELECT $1", ["smallint"], False),
                ("PREPARE p (date) AS SELECT $1", ["date"], True),
            ]
            assert connection.execute("SELECT name, is_holdable FROM pg_cursors").fetchall() == [("c", True)]

    await in_thread(work)
