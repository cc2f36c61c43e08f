"""Texts that differ only in their literals share a plan, and still answer and fail each in its own way."""

from __future__ import annotations

import pytest

from mynode.base.sql_errors import InvalidDatetimeError, ParameterCountError
from mynode.mvcc.transaction import Transaction
from mynode.sql import engine
from mynode.sql.syntax.parser import parse
from mynode.sql.syntax.similar import general_of, opening_of, shape_of
from tests.support.sql_database import SqlDatabase


@pytest.fixture
def database() -> SqlDatabase:
    database = SqlDatabase()
    database.execute("CREATE TABLE t (id BIGINT PRIMARY KEY, name TEXT, day DATE)")
    database.execute("INSERT INTO t VALUES (1, 'it''s', '2026-01-01'), (2, 'b', '2026-01-02'), (3, 'c', NULL)")
    return database


def general(text: str) -> tuple[str, tuple[int | str, ...]] | None:
    """The general statement of a text, and its values."""
    shape = shape_of(text)
    opening = shape and opening_of(shape, parse(text))
    if not shape or not opening:
        return None
    found = general_of(shape, opening)
    return found.text, found.values


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (
            """SELECT "a1", 'x', 1.5 FROM "t" WHERE id = 7 AND name = 'it''s' LIMIT 1""",
            ("""SELECT "a1", 'x', 1.5 FROM "t" WHERE id = $1 AND name = $2 LIMIT 1""", (7, "it's")),
        ),
        ("SELECT 1 FROM t WHERE a = $2 AND b IN (3, $1)", ("SELECT 1 FROM t WHERE a = $2 AND b IN ($3, $1)", (3,))),
        ("INSERT INTO t VALUES (1, 'a'), (2, 'b')", ("INSERT INTO t VALUES ($1, $2), ($3, $4)", (1, "a", 2, "b"))),
        (
            "UPDATE t SET a = a + 1, b = 2 WHERE c < 12345678901",
            ("UPDATE t SET a = a + 1, b = $1 WHERE c < 12345678901", (2,)),
        ),
        ("SELECT a FROM t WHERE b = X'00' AND c = 5", ("SELECT a FROM t WHERE b = X'00' AND c = $1", (5,))),
        ("SELECT a FROM t ORDER BY 1", None),
        ("SELECT a FROM t WHERE b = 5 -- it's here", None),
        ("SELECT a FROM t WHERE b = $$5$$ AND c = 5", None),
        ("SELECT a FROM t WHERE b = 5 FOR UPDATE", ("SELECT a FROM t WHERE b = $1 FOR UPDATE", (5,))),
        ("CREATE TABLE t (a INTEGER CHECK (a > 5))", None),
    ],
)
def test_the_general_statement(text: str, expected: object) -> None:
    assert general(text) == expected


def test_a_third_text_is_neither_parsed_nor_planned(database: SqlDatabase, monkeypatch: pytest.MonkeyPatch) -> None:
    assert database.rows("SELECT name FROM t WHERE id = 1") == [("it's",)]
    assert database.rows("SELECT name FROM t WHERE id = 2") == [("b",)]
    monkeypatch.delattr(engine, "_parse")
    monkeypatch.delattr(engine, "_plan")
    assert database.rows("SELECT name FROM t WHERE id = 3") == [("c",)]


def test_an_error_is_that_of_the_text(database: SqlDatabase) -> None:
    text = "SELECT id FROM t WHERE day = '2026-01-0{}'"
    assert [database.rows(text.format(day)) for day in (1, 2, 3)] == [[(1,)], [(2,)], []]
    with pytest.raises(InvalidDatetimeError, match='"2026-01-0x"') as caught:
        database.rows(text.format("x"))
    assert caught.value.position == text.index("'") + 1
    assert database.rows(text.format(2)) == [(2,)]


def test_the_client_must_give_its_own_parameters(database: SqlDatabase) -> None:
    text = "SELECT id FROM t WHERE id = $1 AND name <> 'x{}'"
    assert [database.rows(text.format(number), (2,)) for number in range(3)] == [[(2,)]] * 3
    with pytest.raises(ParameterCountError, match="the statement has 1 parameter, but 2 values were given"):
        database.rows(text.format(3), (2, "x4"))


def test_a_statement_that_needs_its_literals_keeps_them(database: SqlDatabase) -> None:
    """The expression in GROUP BY is the one in the select list only as long as their literals are the same."""
    text = "SELECT name = '{0}', count(*) FROM t GROUP BY name = '{0}' ORDER BY 1"
    assert [database.rows(text.format(name)) for name in "bcx"] == [[(False, 2), (True, 1)]] * 2 + [[(False, 3)]]


def test_literals_still_find_a_partial_index(database: SqlDatabase, monkeypatch: pytest.MonkeyPatch) -> None:
    database.execute("CREATE TABLE job (id INTEGER PRIMARY KEY, status TEXT, tries INTEGER)")
    database.execute("INSERT INTO job VALUES (1, 'open', 0), (2, 'done', 1)")
    database.execute("CREATE INDEX open_jobs ON job (tries) WHERE status = 'open'")
    explained = database.rows("EXPLAIN (COSTS OFF) UPDATE job SET tries = 1 WHERE status = 'open'")
    assert any("open_jobs" in str(line) for line in explained)
    for tries in range(1, 5):
        updating = Transaction(database.view)
        database.run(updating, f"UPDATE job SET tries = {tries} WHERE status = 'open'")
        database.execute(f"UPDATE job SET tries = {tries} WHERE id = 2")
        assert database.commit(updating)  # It did not read row 2, as a scan of the table would.
    monkeypatch.delattr(engine, "_plan")
    database.execute("UPDATE job SET tries = 5 WHERE id = 2")  # A statement that cannot use it shares its plan.


def test_a_last_comment_is_not_a_part_of_the_shape() -> None:
    plain = shape_of("SELECT a FROM t WHERE b = 'x' ")
    assert shape_of("SELECT a FROM t WHERE b = 'x' /*traceparent='00-1'*/;") == plain
    for text in ("SELECT 1 /* a */ + 2", "SELECT 1 /* a /*/", "SELECT '/* a */', 1", "SELECT 1 /* a */ */"):
        assert shape_of(text) is None
