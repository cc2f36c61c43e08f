"""A user who has logged in tries to see or do more than it was granted."""

from __future__ import annotations

from contextvars import copy_context
from dataclasses import replace

import pytest

from mynode.base.sql_errors import InsufficientPrivilegeError, InvalidParameterValueError, UndefinedObjectError
from mynode.session.settings import Settings
from mynode.session.state import SessionState
from tests.support.sql_sessions import LocalSession, SessionDatabase


@pytest.fixture
def database() -> SessionDatabase:
    database = SessionDatabase()
    administer(
        database,
        """CREATE USER eve; CREATE TABLE t (k TEXT PRIMARY KEY, n INT NOT NULL CHECK (n > 0));
        CREATE TABLE child (k TEXT REFERENCES t DEFERRABLE); INSERT INTO t VALUES ('secret', 1);
        INSERT INTO child VALUES ('secret'); CREATE VIEW v AS TABLE t""",
    )
    return database


@pytest.fixture
def eve(database: SessionDatabase) -> LocalSession:
    return database.session(user="eve")


def administer(database: SessionDatabase, script: str) -> None:
    for sql in script.split(";"):
        database.session().execute(sql)


@pytest.mark.parametrize(
    "script",
    [
        "UPDATE t SET n = NULL",
        "UPDATE t SET n = 0",
        "WITH x AS (UPDATE t SET n = 0) SELECT 1",
        "UPDATE t SET n = row_to_json(t.*)::TEXT::INT",
        "DELETE FROM t",
        "BEGIN; SET CONSTRAINTS ALL DEFERRED; DELETE FROM t; COMMIT",
    ],
)
def test_errors_quote_rows_only_to_their_readers(database: SessionDatabase, eve: LocalSession, script: str) -> None:
    def error() -> str:
        (found,) = filter(None, (eve.answer(sql).error for sql in script.split(";")))
        return f"{found.message} {found.detail}"

    administer(database, "GRANT UPDATE, DELETE ON t TO eve; GRANT SELECT ON child TO eve")
    assert "secret" not in error()
    administer(database, "GRANT SELECT ON t TO eve")
    assert "secret" in error()


@pytest.mark.parametrize("name", ["t", "v"])
@pytest.mark.parametrize("loss", ["REVOKE ALL ON t, v FROM readers", "REVOKE readers FROM eve", "DROP TABLE t CASCADE"])
def test_a_lost_privilege_is_lost_for_the_past(
    database: SessionDatabase, eve: LocalSession, name: str, loss: str
) -> None:
    administer(database, "CREATE ROLE readers ROLE eve; GRANT SELECT ON t, v TO readers")
    query = f"SELECT k FROM {name} AS OF SYSTEM TIME {database.machine.applied_index}"
    assert eve.execute(query) == [("secret",)]
    administer(database, loss)
    with pytest.raises(InsufficientPrivilegeError):
        eve.execute(query)


@pytest.mark.parametrize(
    "sql",
    [
        "SELECT k FROM t WHERE n = 1",
        "SELECT k FROM t WHERE n = 3",
        "EXPLAIN (ANALYZE, TRACE) SELECT k FROM t WHERE n = 1",
        "CREATE SEQUENCE s OWNED BY t.n",
        "ALTER SYSTEM SET history_retention = 1000",
        "SET SESSION AUTHORIZATION mynode",
    ],
)
def test_refused_even_if_the_superuser_has_left_a_plan(database: SessionDatabase, eve: LocalSession, sql: str) -> None:
    administer(database, "GRANT ALL ON SCHEMA public TO eve; SELECT k FROM t WHERE n = 1; SELECT k FROM t WHERE n = 2")
    with pytest.raises(InsufficientPrivilegeError):
        eve.execute(sql)


def test_a_dropped_user_postgres_does_not_become_the_superuser(database: SessionDatabase) -> None:
    administer(database, "CREATE USER postgres")
    session = database.session(user="postgres")
    administer(database, "DROP USER postgres")
    with pytest.raises(UndefinedObjectError):
        session.execute("TABLE t")


def test_only_operators_see_and_cancel_the_statements_of_others(database: SessionDatabase, eve: LocalSession) -> None:
    query = "SELECT query FROM pg_stat_activity WHERE pid = 1"
    assert eve.execute(query) == [("<insufficient privilege>",)]
    with pytest.raises(InsufficientPrivilegeError):
        eve.execute("SELECT set_config('session_authorization', 'mynode', false), pg_cancel_backend(1)")
    with pytest.raises(InsufficientPrivilegeError):
        eve.execute("TABLE t")
    eve.execute("RESET SESSION AUTHORIZATION")
    administer(database, "GRANT mynode_operator TO eve")
    assert eve.execute(query) == [("CREATE USER eve",)]
    assert eve.execute("SELECT pg_cancel_backend(1)") == [(True,)]


def test_a_password_cannot_take_minutes_to_check(eve: LocalSession) -> None:
    key = "A" * 43 + "="
    with pytest.raises(InvalidParameterValueError):
        eve.execute(f"ALTER USER eve PASSWORD 'SCRAM-SHA-256$999999999:AAAA${key}:{key}'")


def test_the_log_of_slow_statements_runs_nothing(database: SessionDatabase, eve: LocalSession) -> None:
    eve.answer("ANALYZE SELECT count(*) FROM pg_class")
    assert copy_context().run(eve.session.explained, database.machine.view())[1] == []


def test_grants_on_the_sequence_of_a_column(database: SessionDatabase, eve: LocalSession) -> None:
    administer(database, "CREATE TABLE c (id SERIAL); GRANT ALL ON c TO eve")
    eve.can_wait = True
    with pytest.raises(InsufficientPrivilegeError):
        eve.execute("SELECT setval('c_id_seq', 7)")
    administer(database, "GRANT ALL ON ALL SEQUENCES IN SCHEMA public TO eve")
    for _ in range(2):
        eve.execute("SELECT setval('c_id_seq', 7)")
        assert eve.execute("INSERT INTO c DEFAULT VALUES RETURNING id") == [(8,)]


def test_connect_counts_for_the_user_that_logged_in(database: SessionDatabase, eve: LocalSession) -> None:
    administer(database, "CREATE ROLE anon ROLE eve; REVOKE CONNECT ON DATABASE mynode FROM PUBLIC")
    with pytest.raises(InsufficientPrivilegeError):
        eve.execute("SELECT 1")
    administer(database, "GRANT CONNECT ON DATABASE mynode TO eve")
    eve.execute("SET ROLE anon")
    assert eve.execute("SELECT current_user") == [("anon",)]


def test_a_role_sees_only_the_texts_of_its_own_statements(database: SessionDatabase, eve: LocalSession) -> None:
    def count(session: LocalSession, sql: str) -> None:
        session.execute(sql)
        data = session.session.data
        data.backend.statistics.add([(data.backend.sql, data.run_by, 0.1, 1, None, True)])

    administer(database, "CREATE ROLE anon ROLE eve")
    for session, sql in (
        (database.session(), "SELECT 1 AS plans"),
        (database.session(), "SELECT 1"),
        (eve, "SELECT 2"),
    ):
        count(session, sql)
    query = "SELECT userid::regrole::text, query, calls FROM pg_stat_statements ORDER BY 1, 2"
    hidden = ("mynode", "<insufficient privilege>", 1)
    assert eve.execute(query) == [("eve", "SELECT $1", 1), hidden, hidden]
    eve.execute("SET ROLE anon")
    assert {text for _, text, _ in eve.execute(query)} == {hidden[1]}
    assert eve.execute("SELECT DISTINCT query FROM pg_stat_activity") == [(hidden[1],)]
    administer(database, "GRANT pg_read_all_stats TO anon")
    assert ("mynode", "SELECT $1 AS plans", 1) in eve.execute(query)


@pytest.mark.parametrize(("user", "limit"), [("eve", "32GB"), ("mynode", "-1")])
def test_a_state_from_the_client_lifts_no_limit(database: SessionDatabase, user: str, limit: str) -> None:
    session = database.session(user=user)
    session.session.data.restore(SessionState(Settings({"temp_file_limit": "-1", "app.a": "b"})).encoded())
    assert session.execute("SELECT current_setting('temp_file_limit'), current_setting('app.a')") == [(limit, "b")]


def test_a_start_up_option_lifts_no_limit(eve: LocalSession) -> None:
    request = replace(eve.request("SET temp_file_limit = '-1'"), at_start=True)
    assert [reply.error.sqlstate for reply in eve.replies(eve.steps(request))] == ["42501"]


def test_errors_quote_only_readable_columns(database: SessionDatabase, eve: LocalSession) -> None:
    administer(
        database, "ALTER TABLE t ADD u INT UNIQUE; INSERT INTO t VALUES ('b', 1, 2); GRANT ALL (n, u) ON t TO eve"
    )
    assert eve.answer("UPDATE t SET u = 2").error.detail == "Key (u)=(2) already exists."
    assert eve.answer("UPDATE t SET n = 0").error.detail is None
    administer(database, "GRANT UPDATE (k) ON t TO eve")
    assert eve.answer("UPDATE t SET k = 'b'").error.detail is None


def test_a_view_of_its_own_tells_nothing_about_other_columns(database: SessionDatabase, eve: LocalSession) -> None:
    administer(database, "GRANT SELECT (n), UPDATE (n) ON t TO eve")
    eve.execute("CREATE TEMP VIEW guess AS SELECT n FROM t WHERE k = 'secret'")
    with pytest.raises(InsufficientPrivilegeError):
        eve.execute("UPDATE guess SET n = 1")


@pytest.mark.parametrize("objects", ["pg_shadow", "pg_catalog.pg_proc", "ALL TABLES IN SCHEMA information_schema"])
def test_a_revoke_on_the_system_does_not_seem_to_work(database: SessionDatabase, objects: str) -> None:
    assert database.session().answer(f"REVOKE SELECT ON {objects} FROM PUBLIC").error.sqlstate == "0A000"


def test_a_table_numbers_its_rows_without_a_grant_on_its_sequence(database: SessionDatabase, eve: LocalSession) -> None:
    tables = "CREATE TABLE c (id SERIAL) PARTITION BY LIST (id); CREATE TABLE part PARTITION OF c DEFAULT"
    administer(database, f"{tables}; GRANT INSERT ON c, part TO eve; ALTER TABLE c RENAME TO d")
    for table in "d", "part":
        eve.execute(f"INSERT INTO {table} DEFAULT VALUES")
    with pytest.raises(InsufficientPrivilegeError):
        eve.execute("SELECT nextval('c_id_seq')")
    administer(database, "GRANT SELECT (id) ON d TO eve")
    assert eve.execute("SELECT lastval(), nextval('c_id_seq')") == [(2, 3)]
