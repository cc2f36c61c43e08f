"""The list of sessions stays usable while they come and go."""

import gc

import pytest

from mynode.session import statistics
from tests.support.sql_sessions import SessionDatabase


@pytest.mark.parametrize("sql", ["SELECT count(*) FROM pg_stat_activity", "DROP DATABASE shop"])
def test_sessions_end_while_a_text_is_masked(monkeypatch, sql):
    database, mask = SessionDatabase(), statistics.without_literals
    watcher = database.session()
    watcher.execute("CREATE DATABASE shop")
    busy, leaving = database.session(), [database.session() for _ in range(3)]
    busy.execute("SELECT")
    busy.execute("SELECT 'a secret' AS unknown_so_far")

    def pause_and_mask(text):
        while leaving and "unknown_so_far" in text:
            leaving.pop().session.end()
        gc.collect()
        return mask(text)

    monkeypatch.setattr(statistics, "without_literals", pause_and_mask)
    assert watcher.answer(sql).error is None
    assert not leaving
    assert watcher.execute("SELECT query FROM pg_stat_activity WHERE pid <> pg_backend_pid()") == [
        ("SELECT $1 AS unknown_so_far",)
    ]
