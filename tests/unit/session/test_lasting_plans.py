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
        "CREATE FUNCTION pg_temp.f() RETURNS INTEGER LANGUAGE sql RETURN 1",
        "SET database = d; CREATE TABLE t (b TEXT); DROP TABLE t",
    ],
)
def test_a_plan_survives(sessions, change, monkeypatch) -> None:
    mine, other = sessions
    mine.execute(QUERY)
    run(other, change)
    monkeypatch.delattr(engine, "_plan")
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
