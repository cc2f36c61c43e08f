"""Plans outlast the changes of the catalog that cannot concern them, and no others."""

from __future__ import annotations

import pytest

from mynode.base.sql_errors import InsufficientPrivilegeError, InvalidSchemaNameError, UndefinedTableError
from mynode.sql import engine
from tests.support.sql_sessions import SessionDatabase

QUERY = "SELECT * FROM t"


@pytest.fixture
def sessions():
    database = SessionDatabase()
    mine, other = database.session(), database.session()
    run(mine, "CREATE TABLE t AS SELECT 1 AS a; CREATE DATABASE d; CREATE ROLE guest; GRANT SELECT ON t TO guest")
    return mine, other


def run(session, script):
    return [session.execute(sql) for sql in script.split("; ")][-1]


@pytest.mark.parametrize(
    "change",
    [
        "CREATE TEMPORARY TABLE t (b TEXT); TRUNCATE t",
        "TRUNCATE t",
        "CREATE TABLE u (a serial); CREATE VIEW v AS TABLE t; ALTER TABLE u ADD b text; DROP TABLE u",
        "CREATE FUNCTION pg_temp.f() RETURNS INTEGER LANGUAGE sql RETURN 1",
        "SET database = d; CREATE TABLE t (b TEXT); DROP TABLE t",
    ],
)
def test_a_plan_survives(sessions, change, monkeypatch) -> None:
    mine, other = sessions
    mine.execute(QUERY)
    run(other, change)
    monkeypatch.delattr(engine, "plan_statement")
    assert mine.execute(QUERY) == ([] if change == "TRUNCATE t" else [(1,)])


def test_a_query_of_the_catalog_sees_the_change(sessions) -> None:
    mine, other = sessions
    query = "SELECT count(*) FROM pg_class WHERE relname = 't'"
    assert mine.execute(query) == [(1,)]
    other.execute("CREATE TEMPORARY TABLE t (b TEXT)")
    assert mine.execute(query) == [(2,)]


def test_an_own_temporary_table_hides_another_table(sessions) -> None:
    mine, _ = sessions
    assert run(mine, f"CREATE TEMPORARY TABLE u (a INTEGER); {QUERY}") == [(1,)]
    assert run(mine, f"CREATE TEMPORARY TABLE t AS SELECT 2; {QUERY}") == [(2,)]
    assert run(mine, f"DROP TABLE t; {QUERY}") == [(1,)]


def test_a_plan_for_a_foreign_temporary_table_ends_with_it(sessions) -> None:
    mine, other = sessions
    [(schema,)] = run(other, "CREATE TEMPORARY TABLE u AS SELECT 2; SELECT pg_my_temp_schema()::regnamespace::text")
    assert mine.execute(f"SELECT * FROM {schema}.u") == [(2,)]
    other.execute("DROP TABLE u")
    with pytest.raises((UndefinedTableError, InvalidSchemaNameError)):
        mine.execute(f"SELECT * FROM {schema}.u")


def test_privileges_can_be_lost_from_another_database(sessions) -> None:
    mine, other = sessions
    assert run(mine, f"CREATE ROLE member IN ROLE guest; SET ROLE member; {QUERY}") == [(1,)]
    run(other, "SET database = d; REVOKE guest FROM member")
    with pytest.raises(InsufficientPrivilegeError):
        mine.execute(QUERY)


@pytest.mark.parametrize(
    ("sql", "change", "rows"),
    [
        ("TABLE t", "CREATE TABLE s.t AS SELECT 2", [(2,)]),
        ("TABLE t", "CREATE VIEW s.t AS SELECT 2", [(2,)]),
        ("TABLE v", "CREATE OR REPLACE VIEW w AS SELECT a + 1 AS a FROM t", [(2,)]),
        ("TABLE v", "ALTER TABLE t RENAME TO old; CREATE TABLE t AS SELECT 2 AS a", [(1,)]),
        ("SELECT count(*) FROM pg_am", "CREATE TABLE pg_am ()", [(0,)]),
        ("SELECT to_json(json_populate_record(NULL::t, '{}'))::text", "ALTER TABLE t RENAME a TO b", [('{"b":null}',)]),
        ("SELECT 'q'::regclass::text", "ALTER SEQUENCE q SET SCHEMA s", [("q",)]),
        ("SELECT last_value FROM q", "ALTER SEQUENCE q RESTART 7", [(7,)]),
        ("INSERT INTO v DEFAULT VALUES RETURNING a", "ALTER TABLE t ALTER a SET DEFAULT 5", [(5,)]),
        ("SELECT count(*) FROM p", "CREATE TABLE p1 PARTITION OF p DEFAULT; INSERT INTO p VALUES (1)", [(1,)]),
        ("SELECT enum_last(NULL::e)::text", "ALTER TYPE e ADD VALUE 'b'", [("b",)]),
    ],
)
def test_a_plan_follows_what_it_has_looked_up(sessions, sql, change, rows) -> None:
    mine, other = sessions
    run(other, "CREATE SCHEMA s; CREATE VIEW w AS TABLE t; CREATE VIEW v AS TABLE w; CREATE SEQUENCE q")
    run(other, "CREATE TYPE e AS ENUM ('a'); CREATE TABLE p (a integer) PARTITION BY LIST (a)")
    run(mine, f"SET search_path = s, public; {sql}")
    run(other, change)
    assert mine.execute(sql) == rows


def test_a_plan_of_a_transaction_ends_with_its_changes(sessions) -> None:
    mine, other = sessions
    assert run(mine, f"BEGIN; ALTER TABLE t ADD b integer DEFAULT 2; {QUERY}") == [(1, 2)]
    assert other.execute(QUERY) == [(1,)]
    assert run(mine, f"{QUERY}; ROLLBACK; {QUERY}") == [(1,)]
