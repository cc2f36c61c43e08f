"""A range partition takes no new array that `<` would put elsewhere, and keeps those that it has."""

from __future__ import annotations

import pytest

from mynode.sql.analysis.partitions.tree import Node
from tests.support.sql_sessions import LocalSession, SessionDatabase


@pytest.fixture
def session() -> LocalSession:
    session = SessionDatabase().session()
    for sql in (
        "CREATE TABLE t (a int[]) PARTITION BY RANGE (a)",
        "CREATE TABLE low PARTITION OF t FOR VALUES FROM ('{1}') TO ('{2}')",
        "CREATE TABLE high PARTITION OF t FOR VALUES FROM ('{2}') TO (MAXVALUE)",
        "INSERT INTO t VALUES ('{1}'), ('{3}')",
    ):
        session.execute(sql)
    return session


@pytest.mark.parametrize(
    "statements",
    [
        ["INSERT INTO t VALUES ('{{1}}')"],
        ["INSERT INTO t SELECT ARRAY[[n]] FROM generate_series(100, 1, -1) AS n"],
        ["INSERT INTO high VALUES ('{{1}}')"],
        ["UPDATE t SET a = '{{1}}' WHERE a = '{3}'"],
        ["UPDATE t SET a = '{{1}}' WHERE a = '{1}'"],
        ["DROP TABLE high", "CREATE TABLE rest PARTITION OF t DEFAULT", "INSERT INTO t VALUES ('{{1}}')"],
        ["CREATE TABLE least PARTITION OF t FOR VALUES FROM (MINVALUE) TO ('{{0}}')"],
        [
            "ALTER TABLE t DETACH PARTITION high",
            "INSERT INTO high VALUES ('{{1}}')",
            "ALTER TABLE t ATTACH PARTITION high FOR VALUES FROM ('{2}') TO (MAXVALUE)",
        ],
        [
            "CREATE TYPE size AS ENUM ('s', 'm', 'l')",
            "CREATE TABLE u (a size[]) PARTITION BY RANGE (a)",
            "CREATE TABLE large PARTITION OF u FOR VALUES FROM ('{m}') TO (MAXVALUE)",
            "INSERT INTO u VALUES ('{m,s}')",
            "INSERT INTO u VALUES ('{s}')",
        ],
    ],
)
def test_it_is_refused(session: LocalSession, statements: list[str]) -> None:
    for sql in statements[:-1]:
        session.execute(sql)
    assert session.answer(statements[-1]).error.sqlstate == "0A000"


def test_other_keys_find_their_partitions(session: LocalSession) -> None:
    for sql in (
        'CREATE TABLE u (n int, a text[] COLLATE "en-x-icu") PARTITION BY RANGE (n, a)',
        "CREATE TABLE one PARTITION OF u FOR VALUES FROM (1, MINVALUE) TO (1, '{B}')",
        "CREATE TABLE two PARTITION OF u FOR VALUES FROM (1, '{B}') TO (2, MAXVALUE)",
        "CREATE TABLE rest PARTITION OF u DEFAULT",
        "INSERT INTO u VALUES (1, '{a}'), (1, '{c}'), (2, '{{a}}'), (3, '{}'), (1, NULL)",
    ):
        session.execute(sql)
    counts = "SELECT (SELECT count(*) FROM one), (SELECT count(*) FROM two), (SELECT count(*) FROM rest)"
    assert session.execute(counts) == [(1, 2, 2)]


def test_a_row_that_an_older_release_has_placed_is_found(
    session: LocalSession, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as older:
        older.setattr(Node, "child_for_new", Node.child_for)
        session.execute("INSERT INTO t VALUES ('{{1}}')")
    assert session.execute("SELECT a::text FROM t WHERE a = '{{1}}'") == [("{{1}}",)]
    assert session.execute("SELECT count(*) FROM t WHERE a < '{2}'") == [(2,)]
    assert session.execute("SELECT a::text FROM t ORDER BY t.a") == [("{1}",), ("{{1}}",), ("{3}",)]
    session.execute("UPDATE t SET a = '{1,1}' WHERE a = '{{1}}'")
    assert session.execute("SELECT count(*) FROM low") == [(2,)]
