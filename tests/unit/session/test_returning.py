"""RETURNING: rows of a statement that writes come when it is committed, and again for a retry."""

from __future__ import annotations

import pytest

from mynode.base.errors import OutcomeUnknownError
from mynode.base.limits import MAX_STORED_RESULT_BYTES
from mynode.session.api import ColumnInfo
from tests.support.sql_sessions import SessionDatabase

COLUMNS = (ColumnInfo("id", "integer"), ColumnInfo("name", "text"))
INSERT = "INSERT INTO t VALUES (1, 'one'), (2, NULL) RETURNING *"


@pytest.fixture
def database() -> SessionDatabase:
    database = SessionDatabase()
    database.session().execute("CREATE TABLE t (id INTEGER PRIMARY KEY, name TEXT)")
    return database


def test_rows_come_with_the_completion(database: SessionDatabase) -> None:
    answer = database.session().answer(INSERT)
    assert (answer.columns, answer.rows, answer.tag) == (COLUMNS, [(1, "one"), (2, None)], "INSERT 0 2")
    answer = database.session().answer("DELETE FROM t WHERE id > 5 RETURNING *")
    assert (answer.columns, answer.rows, answer.tag) == (COLUMNS, [], "DELETE 0")


def test_a_retry_has_the_rows_of_the_first_attempt(database: SessionDatabase) -> None:
    session = database.session()
    database.loses_outcomes = True
    with pytest.raises(OutcomeUnknownError):
        session.execute(INSERT)
    database.loses_outcomes = False
    database.apply(database.held.pop())
    answer = session.answer(INSERT, is_retry=True)
    assert (answer.columns, answer.rows, answer.tag) == (COLUMNS, [(1, "one"), (2, None)], "INSERT 0 2")
    assert session.answer(INSERT, is_retry=True).rows == answer.rows


def test_rows_after_a_conflict_are_those_of_the_attempt_that_commits(database: SessionDatabase) -> None:
    session = database.session()
    session.execute(INSERT)
    other = database.session()
    other.execute("BEGIN")
    assert other.execute("UPDATE t SET name = 'other' WHERE id = 1 RETURNING name") == [("other",)]
    assert session.execute("UPDATE t SET name = name || '!' WHERE id = 1 RETURNING name") == [("one!",)]
    assert other.answer("COMMIT").error is not None


def test_rows_that_are_too_many_to_keep_are_sent_but_not_for_a_retry(database: SessionDatabase) -> None:
    session = database.session()
    session.execute(INSERT)
    text, sql = "x" * (MAX_STORED_RESULT_BYTES // 2), "UPDATE t SET name = ? RETURNING name, name"
    assert session.execute(sql, text) == [(text, text)] * 2
    retried = session.answer(sql, text, is_retry=True)
    assert retried.error is not None
    assert "was committed" in retried.error.message
