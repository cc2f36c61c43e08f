"""`DO FOR OWNER OF` is a change of rows, and is refused wherever those are."""

from __future__ import annotations

import pytest

from tests.support.sql_sessions import LocalSession, SessionDatabase

CHANGE = "DO FOR OWNER OF t 'WITH added AS (INSERT INTO t VALUES (1) RETURNING 1) TABLE added'"
FUNCTION = f"CREATE FUNCTION f() RETURNS int {{}} LANGUAGE plpgsql AS $$ BEGIN EXECUTE $c${CHANGE}$c$; RETURN 1; END $$"


@pytest.fixture
def session() -> LocalSession:
    session = SessionDatabase().session()
    session.execute("CREATE TABLE t (a int)")
    return session


@pytest.mark.parametrize(
    ("first", "last", "sqlstate"),
    [
        ("BEGIN READ ONLY", CHANGE, "25006"),
        ("SET default_transaction_read_only = on", CHANGE, "25006"),
        (FUNCTION.format("STABLE"), "SELECT f()", "0A000"),
        ("BEGIN", CHANGE.replace("(1)", "($1)"), "42P02"),
    ],
)
def test_it_is_refused(session: LocalSession, first: str, last: str, sqlstate: str) -> None:
    session.execute(first)
    assert session.answer(last).error.sqlstate == sqlstate
    session.execute("COMMIT")
    assert session.execute("TABLE t") == []


@pytest.mark.parametrize("script", [[CHANGE], ["BEGIN", CHANGE, "COMMIT"], [FUNCTION.format("VOLATILE"), "SELECT f()"]])
def test_it_writes(session: LocalSession, script: list[str]) -> None:
    for sql in script:
        session.execute(sql)
    assert session.execute("TABLE t") == [(1,)]
