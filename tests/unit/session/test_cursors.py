"""Cursors of a session, and the portals that are cursors too."""

from __future__ import annotations

from dataclasses import replace
from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from mynode.base.errors import MyNodeError, OperationRefusedError, QueryMemoryError, SnapshotTooOldError
from mynode.base.sql_errors import (
    DuplicateCursorError,
    InFailedTransactionError,
    InvalidCursorNameError,
    NoActiveTransactionError,
)
from mynode.session.api import Portal, StatementReply
from mynode.sql.execution.cursor import Cursor
from mynode.sql.runtime.context import Execution, Memory
from mynode.sql.runtime.result import Completion
from mynode.sql.syntax.ast import FetchFrom
from tests.support.sql_sessions import LocalSession, SessionDatabase


@pytest.fixture
def session() -> LocalSession:
    session = SessionDatabase().session()
    session.execute("CREATE TABLE t (a INTEGER PRIMARY KEY)")
    session.execute("INSERT INTO t VALUES (1), (2), (3), (4), (5)")
    return session


def numbers(session: LocalSession, sql: str) -> list[object]:
    return [row[0] for row in session.execute(sql)]


def fails(session: LocalSession, sql: str, error: type[MyNodeError]) -> None:
    with pytest.raises(error):
        session.execute(sql)


def test_cursors_for_similar_queries_share_a_plan(session: LocalSession, monkeypatch) -> None:
    session.execute("BEGIN")
    for number in range(1, 5):
        if number == 3:
            monkeypatch.delattr("mynode.sql.engine.engine.plan_statement")
        session.execute(f'DECLARE "cursor_{number}" NO SCROLL CURSOR FOR SELECT a FROM t WHERE a = {number}')
    assert [numbers(session, f"FETCH ALL cursor_{number}") for number in range(1, 5)] == [[1], [2], [3], [4]]


def test_an_error_has_its_position_in_the_declaration(session: LocalSession) -> None:
    text = "DECLARE c CURSOR WITH HOLD FOR SELECT missing FROM t"
    with pytest.raises(MyNodeError) as raised:
        session.execute(text)
    assert raised.value.position == text.index("missing") + 1


def test_a_cursor_sees_what_was_there_when_it_was_declared(session: LocalSession) -> None:
    session.execute("BEGIN")
    session.execute("INSERT INTO t VALUES (6)")
    session.execute("DECLARE c CURSOR FOR SELECT a FROM t ORDER BY a")
    assert numbers(session, "FETCH 2 FROM c") == [1, 2]
    session.execute("DELETE FROM t WHERE a > 2")
    assert numbers(session, "FETCH ALL FROM c") == [3, 4, 5, 6]
    assert session.answer("COMMIT").tag == "COMMIT"
    fails(session, "FETCH c", InvalidCursorNameError)


def test_cursors_end_with_the_savepoint_in_which_they_began(session: LocalSession) -> None:
    session.execute("BEGIN")
    session.execute("DECLARE early CURSOR FOR SELECT a FROM t")
    session.execute("SAVEPOINT s")
    session.execute("DECLARE late CURSOR FOR SELECT a FROM t")
    fails(session, "DECLARE late CURSOR FOR SELECT 1", DuplicateCursorError)
    fails(session, "FETCH early", InFailedTransactionError)
    session.execute("ROLLBACK TO s")
    assert numbers(session, "FETCH early") == [1]
    fails(session, "FETCH late", InvalidCursorNameError)


def test_with_hold_outlives_a_commit_only(session: LocalSession) -> None:
    fails(session, "DECLARE c CURSOR FOR SELECT 1", NoActiveTransactionError)
    for name, end in (("kept", "COMMIT"), ("lost", "ROLLBACK")):
        session.execute("BEGIN")
        session.execute(f"DECLARE {name} CURSOR WITH HOLD FOR SELECT a FROM t ORDER BY a")
        assert numbers(session, f"FETCH {name}") == [1]
        session.execute(end)
    session.execute("DECLARE alone CURSOR WITH HOLD FOR SELECT a FROM t ORDER BY a")
    session.execute("DELETE FROM t")
    assert numbers(session, "FETCH 2 FROM kept") == [2, 3]
    assert numbers(session, "FETCH 2 FROM alone") == [1, 2]
    fails(session, "FETCH lost", InvalidCursorNameError)
    session.execute("CLOSE ALL")
    fails(session, "FETCH kept", InvalidCursorNameError)


def test_a_query_that_fails_in_a_fetch_cannot_go_on(session: LocalSession) -> None:
    session.execute("BEGIN")
    session.execute("DECLARE c CURSOR FOR SELECT 1 / (a - 5) FROM t")
    session.execute("SAVEPOINT s")
    fails(session, "FETCH ALL FROM c", MyNodeError)
    session.execute("ROLLBACK TO s")
    fails(session, "FETCH c", OperationRefusedError)


def test_what_a_cursor_holds_is_let_go(session: LocalSession) -> None:
    session.execute("BEGIN")
    session.execute("DECLARE c SCROLL CURSOR FOR SELECT repeat('x', 100000) FROM t")
    session.execute("FETCH 2 FROM c")
    assert session.session.held_bytes > 200_000
    session.session.let_go_of_view()
    fails(session, "FETCH c", SnapshotTooOldError)
    session.execute("ROLLBACK")
    session.execute("DECLARE c CURSOR WITH HOLD FOR SELECT repeat('x', 100000) FROM t")
    assert session.session.is_holding
    session.session.end_transaction(QueryMemoryError("the node has no memory left"))
    assert session.session.held_bytes == 0
    fails(session, "FETCH c", InvalidCursorNameError)


def test_a_portal_gives_the_rows_of_a_query_in_portions(session: LocalSession) -> None:
    def ask(portal: Portal, sql: str = "SELECT a FROM t ORDER BY a") -> StatementReply:
        request = replace(session.request(sql), portal=portal)
        (reply,) = session.replies(session.steps(request))
        return reply

    session.execute("BEGIN")
    assert ask(Portal("p", 3)).rows == [(1,), (2,), (3,)]
    last = ask(Portal("p", 3, goes_on=True))
    assert (last.rows, last.completion) == ([(4,), (5,)], Completion("PORTAL 2", 2))
    long = "SELECT generate_series(1, 100000)"
    assert ask(Portal("", 1), long).rows == ask(Portal("", 1), long).rows == [(1,)]
    short = ask(Portal("", 1))
    assert (len(short.rows), short.completion) == (5, Completion("SELECT 5", 5)), "the protocol keeps the other rows"


steps = st.tuples(st.sampled_from(FetchFrom), st.integers(-7, 7))


@given(st.integers(0, 5), st.integers(1, 3), st.lists(steps, max_size=6))
def test_every_walk_goes_as_in_a_list(count: int, batch: int, walk: list[tuple[FetchFrom, int]]) -> None:
    def run() -> Execution:
        for start in range(1, count + 1, batch):
            yield [(number,) for number in range(start, min(start + batch, count + 1))]
        return Completion("SELECT", 0)

    cursor, position = Cursor(run(), (), Memory()), 0
    cursor.scrolls = True
    for start, steps in walk:
        if start is FetchFrom.START:
            wanted = [steps if steps >= 0 else max(0, count + 1 + steps)]
        elif start is FetchFrom.HERE_TO_ONE or steps == 0:
            wanted = [max(0, position + (steps if start is FetchFrom.HERE_TO_ONE else 0))]
        else:
            way = 1 if (steps > 0) == (start is FetchFrom.HERE) else -1
            wanted = [position + way * step for step in range(1, abs(steps) + 1)]
        given_rows = [row for rows in cursor.fetch(start, steps) for row in rows]
        assert given_rows == [(number,) for number in wanted if 1 <= number <= count]
        position = min(max(wanted[-1], 0), count + 1)


def test_a_cursor_fetches_the_rest_at_once_when_it_has_too_many_rows_to_remember(session, monkeypatch) -> None:
    monkeypatch.setattr("mynode.sql.execution.suspended.MAX_ROW_LOCKS", 2)
    for sql in "CREATE SEQUENCE s", "BEGIN", "DECLARE c CURSOR FOR SELECT nextval('s') FROM t FOR UPDATE":
        session.execute(sql)
    assert (numbers(session, "FETCH 2 c"), numbers(session, "SELECT currval('s')")) == ([1, 2], [2])
    assert (numbers(session, "FETCH c"), numbers(session, "SELECT currval('s')")) == ([3], [5])
    assert numbers(session, "FETCH ALL c") == [4, 5]


@pytest.mark.parametrize("order", ["id", "-id DESC"])
def test_a_locking_cursor_follows_concurrent_changes_across_batches(order) -> None:
    random, database = Random(order), SessionDatabase()
    reader, writer = database.session(), database.session()
    writer.execute("CREATE TABLE t (id int PRIMARY KEY, n int)")
    writer.execute("INSERT INTO t SELECT g, g % 5 FROM generate_series(1, 900) g")
    reader.execute("BEGIN ISOLATION LEVEL READ COMMITTED")
    reader.execute(f"DECLARE c CURSOR FOR SELECT id, n FROM t WHERE n > 0 ORDER BY {order} FOR UPDATE")
    waiting = {key: key % 5 for key in range(1, 901) if key % 5}
    while waiting:
        for key in random.sample(list(waiting), min(len(waiting), random.choice((0, 0, 3)))):
            waiting[key] = random.randrange(3)
            writer.execute("UPDATE t SET n = $2 WHERE id = $1", key, waiting[key])
        waiting, count = {key: n for key, n in waiting.items() if n}, random.choice((1, 7, 60, 270))
        assert reader.execute(f"FETCH {count} c") == [(key, waiting.pop(key)) for key in list(waiting)[:count]]
    assert reader.execute("FETCH c") == []
