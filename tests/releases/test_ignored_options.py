"""Statements of d7b95e6 that MyNode does not obey, or PostgreSQL would refuse. They run, and get a warning."""

import pytest

from tests.support.waiting import users


@pytest.mark.parametrize(
    ("sql", "warned"),
    [
        ("CREATE INDEX ON t USING gin (title)", ["a GIN index finds only equal values"]),
        ("CREATE INDEX ON t USING gin (owner, tags)", ["a GIN index finds only equal values"]),
        ("CREATE INDEX ON t USING gin (tags)", []),
    ],
)
async def test_it_runs(nursery, autojump_clock, sql, warned):
    async with users(nursery) as (_, (a, *_)):
        await a("CREATE TABLE t (owner int, title text, tags text[])", "INSERT INTO t VALUES (1, 'a', '{b}')")
        notices = (await a.session.execute(sql)).notices
        assert [each.message[: len(start)] for each, start in zip(notices, warned, strict=True)] == warned
        assert await a("SELECT owner FROM t WHERE owner = 1 AND title = 'a' AND tags @> '{b}'") == [1]
        assert await a("CREATE EXTENSION btree_gin", "DROP EXTENSION btree_gin", "SELECT 1") == [1]
