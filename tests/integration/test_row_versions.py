"""After a wait, a statement knows its rows by more than their keys. Each answer is PostgreSQL's."""

import trio

from mynode.machine.succession import inherited
from mynode.mvcc.keyspace import ID_OFFSET, INDEXES, ROWS, is_note
from mynode.mvcc.row_versions import id_of
from mynode.server.jobs.reaper import SILENCE_S
from mynode.session.backends import Backends
from tests.support.waiting import users

TABLES = (
    "CREATE TABLE parent (id INTEGER PRIMARY KEY)",
    "CREATE TABLE t (id INTEGER PRIMARY KEY REFERENCES parent ON UPDATE CASCADE, name TEXT, n INTEGER DEFAULT 0)",
)
ROWS_OF_T = "INSERT INTO parent SELECT generate_series(1, 9)", "INSERT INTO t VALUES (1, 'a'), (2, 'b'), (3, 'c')"
OF_A = "UPDATE t SET n = 1 WHERE name = 'a' RETURNING id"
OF_ALL = "WITH changed AS (UPDATE t SET n = 1 RETURNING id) SELECT id FROM changed ORDER BY id"
CASES = [
    ("UPDATE t SET id = 9 WHERE id = 1; INSERT INTO t VALUES (1, 'z')", OF_A, [9]),
    ("UPDATE t SET id = 9 WHERE id = 1; INSERT INTO t VALUES (1, 'a')", OF_A, [9]),
    ("UPDATE t SET id = 9 WHERE id = 1; UPDATE t SET id = 8 WHERE id = 9; UPDATE t SET n = 5", OF_A, [8]),
    ("UPDATE t SET id = 9 WHERE id = 1; UPDATE t SET id = 1 WHERE id = 9; SELECT txid_current()", OF_A, [1]),
    ("UPDATE t SET id = 9 WHERE id = 1; UPDATE t SET id = 1, name = 'a' WHERE id = 2", OF_A, [9]),
    ("UPDATE parent SET id = 11 WHERE id = 1; INSERT INTO t VALUES (4, 'a')", OF_A, [11]),
    ("INSERT INTO t VALUES (1) ON CONFLICT (id) DO UPDATE SET id = 7; INSERT INTO t VALUES (1, 'a')", OF_A, [7]),
    ("DELETE FROM t WHERE id = 1; INSERT INTO t VALUES (1, 'a')", OF_A, []),
    ("DELETE FROM t WHERE id = 1; INSERT INTO t VALUES (1, 'a'); SELECT txid_current()", OF_A, []),
    ("DELETE FROM t WHERE id = 1; INSERT INTO t VALUES (1, 'a'); UPDATE t SET id = 9 WHERE id = 1", OF_A, []),
    ("SAVEPOINT s; DELETE FROM t; INSERT INTO t VALUES (1, 'a'); ROLLBACK TO s; UPDATE t SET n = 5", OF_A, [1]),
    ("DELETE FROM t WHERE id = 1; INSERT INTO t VALUES (4, 'd')", OF_ALL, [2, 3]),
    ("UPDATE t SET id = 9 WHERE id = 1; INSERT INTO t VALUES (1, 'z')", OF_ALL, [2, 3, 9]),
    ("UPDATE t SET id = 9 WHERE id = 1; INSERT INTO t VALUES (1, 'z')", "DELETE FROM t WHERE id = 1 RETURNING id", []),
    ("UPDATE t SET id = 9 WHERE id = 1", "SELECT id FROM t WHERE name = 'a' FOR UPDATE", [9]),
    (
        "UPDATE t SET n = n WHERE id = 1",
        "UPDATE t SET n = 1 WHERE ctid = (SELECT ctid FROM t WHERE n = 0 ORDER BY id LIMIT 1) RETURNING id",
        [],
    ),
    (
        "UPDATE t SET n = n WHERE id = 1",
        "DELETE FROM t WHERE id < 3 AND xmin = (SELECT xmin FROM t WHERE id = 1) RETURNING id",
        [2],
    ),
]


async def test_a_statement_follows_its_rows_and_no_others(nursery, autojump_clock):
    async with users(nursery, *TABLES) as (_, (a, b, c)):
        for first, second, answer in CASES:
            assert await a("DELETE FROM t", "DELETE FROM parent", *ROWS_OF_T) == []
            await b("BEGIN", *first.split("; "))
            waiting = await c.waits("BEGIN", second)
            assert await b("COMMIT") == []
            assert (first, second, await waiting.result()) == (first, second, answer)
            assert await c("COMMIT") == []


async def test_versions_with_one_address_are_not_confused(nursery, autojump_clock, monkeypatch):
    monkeypatch.setattr("mynode.values.row_addresses._VERSIONS", 1)
    async with users(nursery, *TABLES, *ROWS_OF_T) as (_, (_a, b, c)):
        claim = "UPDATE t SET n = 1 WHERE ctid = (SELECT ctid FROM t WHERE n = 0 ORDER BY id LIMIT 1) RETURNING id"
        assert await b("BEGIN", claim) == [1]
        waiting = await c.waits("BEGIN", claim)
        await b("COMMIT")
        assert await waiting.result() == "40001"


async def test_a_row_is_followed_through_several_commits_and_partitions(nursery, autojump_clock):
    tables = (
        "CREATE TABLE p (id INTEGER, name TEXT) PARTITION BY RANGE (id)",
        "CREATE TABLE low PARTITION OF p FOR VALUES FROM (0) TO (10)",
        "CREATE TABLE high PARTITION OF p DEFAULT",
        "INSERT INTO p VALUES (1, 'a'), (2, 'b'), (3, 'c')",
    )
    async with users(nursery, *tables) as (_, (a, b, c)):
        await b("BEGIN", "UPDATE p SET id = id WHERE name = 'a'")
        waiting = await c.waits("BEGIN", "DELETE FROM p RETURNING id")
        moves = "UPDATE p SET id = 12 WHERE id = 2", "UPDATE p SET id = 13 WHERE id = 12"
        assert await a(*moves, "DELETE FROM p WHERE id = 3", "INSERT INTO p VALUES (3, 'c')") == []
        await b("COMMIT")
        assert await waiting.result() == [1, 13]


async def test_of_writers_with_the_same_xmin_only_one_wins(nursery, autojump_clock):
    async with users(nursery, *TABLES, *ROWS_OF_T, level="serializable") as (_, found):
        (version,) = await found[0]("SELECT xmin FROM t WHERE id = 1")
        for returning in ("xmin", "id", "xmin", "id"):
            sql = f"UPDATE t SET n = n WHERE id = 1 AND xmin = '{version}' RETURNING {returning}"
            (returned,) = [row for each in [user.begins(sql) for user in found] for row in await each.result()]
            (newer,) = await found[1]("SELECT xmin FROM t WHERE id = 1")
            assert newer > version
            assert returned == (newer if returning == "xmin" else 1)
            version = newer


async def test_a_large_transaction_keeps_its_id_and_its_notes_go_with_the_rows(nursery, autojump_clock):
    table = "CREATE TABLE big (id INTEGER PRIMARY KEY)"
    async with users(nursery, table) as (cluster, (a, b, _)):
        load = "INSERT INTO big SELECT generate_series(1, 5000)"
        (own,) = await a("BEGIN", "SET work_mem = '64kB'", load, "SELECT txid_current()")
        await a("COMMIT")
        assert await b("SELECT DISTINCT xmin FROM big") == [own]
        await b("DELETE FROM big WHERE id > 1", "BEGIN", "UPDATE big SET id = 2", "DELETE FROM big", "COMMIT")
        await trio.sleep(1)
        view = cluster.nodes[a.node].newest_view.value
        assert not [key for key, _ in view.scan(INDEXES, b"\x04") if is_note(key)]


def test_ids_continue_after_restores():
    note = INDEXES + bytes(4) + b"\xff" * 4

    def restored(records, old, version):
        chunks = inherited([zip(*sorted(records.items()), strict=True)], old, version)
        return {key: value for chunk in chunks for key, value in zip(*chunk, strict=True)}

    once = restored({ROWS: b"row", note: b"stale"}, 50, 10**15)
    twice = restored(once, 10**15 + 9, 2 * 10**15)
    assert note not in once
    assert id_of(10**15, once[ID_OFFSET]) == id_of(50, None) + 1
    assert id_of(2 * 10**15, twice[ID_OFFSET]) == id_of(10**15 + 9, once[ID_OFFSET]) + 1


async def test_a_reader_of_an_outbox_waits_for_ids_that_other_nodes_have_taken(nursery, autojump_clock):
    table = "CREATE TABLE outbox (xact xid8 DEFAULT pg_current_xact_id(), event TEXT)"
    settled = "SELECT event FROM outbox WHERE xact < pg_snapshot_xmin(pg_current_snapshot()) ORDER BY xact"
    async with users(nursery, table) as (cluster, (a, b, c)):
        await a("INSERT INTO outbox (event) VALUES ('first')")
        [slow] = await b("BEGIN", "INSERT INTO outbox (event) VALUES ('slow') RETURNING xact::text")
        await a("INSERT INTO outbox (event) VALUES ('fast')")
        assert await c("BEGIN ISOLATION LEVEL REPEATABLE READ", settled) == ["first"]
        await b("COMMIT")
        assert await c(settled) == ["first"]
        assert await c("SELECT pg_snapshot_xip(pg_current_snapshot())::text") == [slow]
        assert await c("COMMIT", settled) == ["first", "slow", "fast"]
        await b("BEGIN", "SELECT txid_current()", "ROLLBACK", "SELECT txid_current()")
        await trio.sleep(0.5)
        assert await a("INSERT INTO outbox (event) VALUES ('next')", settled) == ["first", "slow", "fast", "next"]
        await b("BEGIN", "INSERT INTO outbox (event) VALUES ('lost')")
        await trio.sleep(2 * SILENCE_S)
        await cluster.crash(b.node)
        assert len(await a("INSERT INTO outbox (event) VALUES ('last')", settled)) == 4
        await trio.sleep(2 * SILENCE_S)
        assert await c(settled) == ["first", "slow", "fast", "next", "last"]


async def test_nothing_commits_under_an_id_that_a_snapshot_has_shown_as_ended(nursery, autojump_clock, monkeypatch):
    async with users(nursery, "CREATE TABLE t (id INT)") as (_, (a, b, _c)):
        [taken] = await b("BEGIN", "INSERT INTO t VALUES (1)", "SELECT txid_current()")
        has_ended = f"SELECT txid_visible_in_snapshot({taken}, txid_current_snapshot())"
        assert await a(has_ended) == [False]
        with monkeypatch.context() as patch:
            patch.setattr(Backends, "taken_indexes", lambda _: (frozenset(), float("inf")))
            await trio.sleep(SILENCE_S)
        assert await a(has_ended) == [True]
        assert await b("COMMIT") == "40001"
        assert await a("SELECT id FROM t") == []
