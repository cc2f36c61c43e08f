"""Databases: each has tables of its own, whatever a session asks for by name."""

from __future__ import annotations

import pytest

from mynode.base.errors import MyNodeError
from mynode.base.sql_errors import (
    ActiveTransactionError,
    CannotChangeSettingError,
    DuplicateDatabaseError,
    InvalidCatalogNameError,
    ObjectInUseError,
    SerializationFailureError,
    UndefinedTableError,
)
from tests.support.sql_sessions import LocalSession, SessionDatabase


@pytest.fixture
def cluster() -> SessionDatabase:
    cluster = SessionDatabase()
    session = cluster.session()
    session.execute("CREATE TABLE t (a INTEGER PRIMARY KEY)")
    session.execute("INSERT INTO t VALUES (1)")
    session.execute("CREATE DATABASE other")
    return cluster


def session_in(cluster: SessionDatabase, database: str) -> LocalSession:
    session = cluster.session()
    session.execute(f"SET database = {database}")
    return session


def fails(session: LocalSession, sql: str, error: type[MyNodeError]) -> None:
    with pytest.raises(error):
        session.execute(sql)


def test_names_mean_the_tables_of_the_session_s_database(cluster: SessionDatabase) -> None:
    first, other = cluster.session(), session_in(cluster, "other")
    fails(other, "SELECT * FROM t", UndefinedTableError)
    other.execute("CREATE TABLE t (a TEXT UNIQUE, parent TEXT REFERENCES t (a))")
    other.execute("CREATE VIEW v AS SELECT a FROM t")
    other.execute("INSERT INTO t VALUES ('x', NULL), ('y', 'x')")
    for _ in range(2):  # Plans of the same text are kept for each.
        assert other.execute("SELECT * FROM t") == [("x", None), ("y", "x")]
        assert first.execute("SELECT * FROM t") == [(1,)]
    assert other.execute("SELECT a, current_database() FROM v WHERE a = 'y'") == [("y", "other")]
    assert other.execute("SHOW TABLES") == [("t",), ("v",)]
    other.execute("RESET ALL")
    assert other.execute("SELECT count(*) FROM t") == [(2,)]
    other.execute("RESET database")
    assert other.execute("SELECT count(*) FROM t") == [(1,)]


def test_execute_looks_for_tables_in_the_session_s_database(cluster: SessionDatabase) -> None:
    other = session_in(cluster, "other")
    other.execute("CREATE TABLE only_here (a INTEGER PRIMARY KEY)")
    other.execute("PREPARE add AS INSERT INTO only_here VALUES ($1)")
    other.execute("EXECUTE add(7)")
    assert other.execute("SELECT a FROM only_here") == [(7,)]


def test_a_transaction_stays_in_its_database(cluster: SessionDatabase) -> None:
    other = session_in(cluster, "other")
    other.execute("BEGIN")
    other.execute("CREATE TABLE t (a INTEGER)")
    other.execute("INSERT INTO t VALUES (5), (6)")
    other.execute("DECLARE c CURSOR FOR SELECT a FROM t")
    assert other.execute("FETCH ALL FROM c") == [(5,), (6,)]
    fails(other, "SET database = mynode", ActiveTransactionError)
    other.execute("ROLLBACK")
    fails(other, "SELECT * FROM t", UndefinedTableError)
    fails(other, "SELECT set_config('database', 'mynode', false)", CannotChangeSettingError)


@pytest.mark.usefixtures("unseen_sessions")
def test_a_dropped_database_is_gone_for_all(cluster: SessionDatabase) -> None:
    first, other, late = cluster.session(), session_in(cluster, "other"), session_in(cluster, "other")
    other.execute("CREATE TABLE t (a INTEGER PRIMARY KEY)")
    fails(other, "DROP DATABASE other", ObjectInUseError)
    fails(first, "DROP DATABASE mynode", ObjectInUseError)
    late.execute("BEGIN")
    late.execute("INSERT INTO t VALUES (1)")
    first.execute("DROP DATABASE other")
    fails(late, "COMMIT", SerializationFailureError)
    for sql in ("SELECT 1", "CREATE TABLE u (a INTEGER)", "INSERT INTO t VALUES (2)", "SET database = other"):
        fails(other, sql, InvalidCatalogNameError)
    first.execute("CREATE DATABASE other")
    fails(other, "SELECT * FROM t", UndefinedTableError)
    assert first.execute("SELECT * FROM t") == [(1,)]


def test_names_of_databases_are_unique(cluster: SessionDatabase) -> None:
    first = cluster.session()
    for name in ("other", "mynode", "postgres"):
        fails(first, f"CREATE DATABASE {name}", DuplicateDatabaseError)
    fails(first, "DROP DATABASE nope", InvalidCatalogNameError)
    assert first.answer("DROP DATABASE IF EXISTS nope").notices[0].message == 'database "nope" does not exist, skipping'
