"""Views of the data that are held for too long, on a cluster of real actors in virtual time: they end, and let go."""

from __future__ import annotations

import gc
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from weakref import ref

import pytest
import trio
from trio.testing import MockClock

from mynode.actors.inbox import Forwarded
from mynode.actors.sql_session import open_session
from mynode.actors.sql_session.open_session import Timeouts
from mynode.base.errors import QueryCanceledError, SnapshotTooOldError
from mynode.base.sql_errors import IdleInTransactionTimeoutError
from mynode.session.api import StatementRequest, TransactionStatus
from mynode.storage.nodes import Epoch
from mynode.tools.verification.simulation.in_process import InProcessCluster, SqlClient
from tests.support.examples import IS_SOAK

VIEW_S = 20
IDLE_S = 60
RETENTION = 1_000 if IS_SOAK else 100
ROWS = 40_000
"""More than a connection's queue takes of them."""


@asynccontextmanager
async def opened(*, size: int = 1, statement_s: float = 0) -> AsyncIterator[tuple[InProcessCluster, SqlClient]]:
    async with trio.open_nursery() as nursery:
        timeouts = Timeouts(IDLE_S, statement_s=statement_s, view_s=VIEW_S)
        cluster = InProcessCluster(size, seed=1, nursery=nursery, timeouts=timeouts)
        await cluster.start_all()
        client = SqlClient(cluster.nodes[await cluster.leader()])
        await client.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, value INTEGER NOT NULL)")
        await client.execute("INSERT INTO t VALUES (0, 0)")
        yield cluster, client
        nursery.cancel_scope.cancel()


def is_held(epoch: ref[Epoch]) -> bool:
    """Whether there are views of that epoch, so that what has been replaced since cannot be written to."""
    if epoch() is not None:
        gc.collect()
    return epoch() is not None


def newest_epoch(cluster: InProcessCluster) -> ref[Epoch]:
    return ref(cluster.engines[1].tree.epoch)


async def test_a_transaction_lets_go_of_an_old_view_and_gets_it_back(autojump_clock: MockClock) -> None:
    async with opened() as (cluster, writer):
        reader = SqlClient(cluster.nodes[1])
        epoch = newest_epoch(cluster)
        await reader.execute("BEGIN")
        for second in range(VIEW_S - 1):
            assert await reader.execute("SELECT value FROM t WHERE id = 0") == [(0,)]
            await writer.execute("UPDATE t SET value = ? WHERE id = 0", second)
            cluster.engines[1].checkpoint()
            await trio.sleep(1)
        assert is_held(epoch)
        await trio.sleep(2)
        assert not is_held(epoch)
        assert await reader.execute("SELECT value FROM t WHERE id = 0") == [(0,)]
        await reader.execute("COMMIT")
        assert await reader.execute("SELECT value FROM t WHERE id = 0") == [(VIEW_S - 2,)]


@pytest.mark.parametrize("level", ["SERIALIZABLE", "READ COMMITTED"])
async def test_a_change_of_the_schema_lets_go_of_its_view(level: str, autojump_clock: MockClock) -> None:
    async with opened() as (cluster, writer):
        migration = SqlClient(cluster.nodes[1])
        epoch = newest_epoch(cluster)
        await migration.execute(f"BEGIN ISOLATION LEVEL {level}")
        await migration.execute("CREATE TABLE u (id INTEGER)")
        await writer.execute("CREATE TABLE v (id INTEGER)")
        cluster.engines[1].checkpoint()
        await trio.sleep(VIEW_S + 1)
        assert not is_held(epoch)
        await migration.execute("CREATE INDEX ON u (id)")
        await migration.execute("COMMIT")
        assert await writer.execute("SELECT * FROM u, v") == []


async def test_who_only_read_may_be_idle_and_who_wrote_hears_of_it(autojump_clock: MockClock) -> None:
    async with opened() as (cluster, writer):
        reader, other = SqlClient(cluster.nodes[1]), SqlClient(cluster.nodes[1])
        for client in (reader, other):
            await client.execute("BEGIN")
            assert await client.execute("SELECT value FROM t WHERE id = 0") == [(0,)]
        await other.execute("INSERT INTO t VALUES (1, 1)")
        await trio.sleep(IDLE_S + 1)
        await writer.execute("INSERT INTO t VALUES (2, 2)")
        assert await reader.execute("SELECT id FROM t") == [(0,), (2,)], "what it had read is unchanged"
        await reader.execute("INSERT INTO t VALUES (1, 10)")
        await reader.execute("COMMIT")
        for sql in ("SELECT 1", "COMMIT"):
            with pytest.raises(IdleInTransactionTimeoutError):
                await other.execute(sql)
        assert await other.execute("SELECT value FROM t WHERE id = 1") == [(10,)]


async def test_the_history_is_kept_for_a_transaction_unless_its_client_stays_silent(
    autojump_clock: MockClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(open_session, "IDLE_HOLD_S", IDLE_S)
    monkeypatch.setattr("mynode.session.system_settings.MIN_RETENTION_ENTRIES", RETENTION)
    async with opened() as (cluster, writer):
        reader = SqlClient(cluster.nodes[1])
        await writer.execute(f"ALTER SYSTEM SET history_retention = {RETENTION}")
        await reader.execute("BEGIN")
        await reader.execute("SELECT value FROM t")
        for number in range(RETENTION + 1):
            await writer.execute("UPDATE t SET value = ? WHERE id = 0", number)
        await trio.sleep(VIEW_S)
        assert await reader.execute("SELECT value FROM t") == [(0,)]
        await trio.sleep(2 * IDLE_S)
        with pytest.raises(SnapshotTooOldError):
            await reader.execute("SELECT value FROM t")
        await reader.execute("ROLLBACK")
        assert await reader.execute("SELECT value FROM t") == [(RETENTION,)]


async def test_a_query_whose_client_does_not_read_ends_and_lets_go_of_its_view(autojump_clock: MockClock) -> None:
    async with opened() as (cluster, writer):
        await writer.execute(f"INSERT INTO t SELECT n, 0 FROM generate_series(1, {ROWS}) AS n")
        reader = SqlClient(cluster.nodes[1])
        epoch = newest_epoch(cluster)
        request = StatementRequest(reader.session_id, 1, "SELECT * FROM t", (), 1_000_000, is_retry=False, floor=0)
        reader.connection.submit([request])
        try:
            await trio.sleep(VIEW_S - 1)
            await writer.execute("UPDATE t SET value = 1 WHERE id = 0")
            cluster.engines[1].checkpoint()
            assert is_held(epoch)
            await trio.sleep(2)
            assert not is_held(epoch), "nobody has read the error yet"
            last = None
            while last is None:
                last = next((reply for reply in await reader.connection.replies() if reply.is_final), None)
        finally:
            reader.connection.close()
        assert last.error is not None
        assert last.error.sqlstate == SnapshotTooOldError.sqlstate
        assert last.transaction is TransactionStatus.IDLE


async def test_the_node_limits_statements_unless_their_session_does(autojump_clock: MockClock) -> None:
    async with opened(size=3, statement_s=0.5) as (cluster, _):
        client = SqlClient(cluster.nodes[1])
        for sql, limit_s in (("RESET statement_timeout", 0.5), ("SET statement_timeout = 300", 0.3)):
            await client.execute(sql)
            cluster.network.partition([1], [2, 3])
            started = trio.current_time()
            with pytest.raises(QueryCanceledError, match="statement timeout"):
                await client.execute("SELECT * FROM t", timeout_s=100)
            assert trio.current_time() - started == pytest.approx(limit_s, abs=0.05)
            cluster.network.heal()
            await trio.sleep(5)


@pytest.mark.parametrize("at_leader", [True, False])
@pytest.mark.parametrize(
    "script",
    [
        "SELECT value FROM t WHERE id = 0",
        "UPDATE t SET value = value + 1 WHERE id = 0",
        "UPDATE t SET value = 1 WHERE id = 1",
        "SELECT pg_advisory_lock(1)",
        "BEGIN; UPDATE t SET value = 1 WHERE id = 0; COMMIT",
    ],
)
async def test_no_actor_keeps_the_view_of_its_last_work(script, at_leader, autojump_clock) -> None:
    async with opened(size=3) as (cluster, _):
        leader = await cluster.leader()
        follower, other = (node for node_id, node in cluster.nodes.items() if node_id != leader)
        client = SqlClient(cluster.nodes[leader] if at_leader else follower)
        for sql in script.split("; ") * 3:
            await client.execute(sql, timeout_s=1_000)
        await trio.sleep(2 * IDLE_S)
        epochs = [ref(engine.tree.epoch) for engine in cluster.engines.values()]
        for number in range(2):
            await SqlClient(other).execute(f"CREATE TABLE u{number} (id INTEGER)")
            await trio.sleep(1)
            for engine in cluster.engines.values():
                engine.checkpoint()
        assert not any(map(is_held, epochs))


async def test_the_lock_actor_keeps_no_view_of_its_last_grant(autojump_clock) -> None:
    async with opened(size=3) as (cluster, writer):
        leader = await cluster.leader()
        follower = min(cluster.nodes.keys() - {leader})
        node, engine = cluster.nodes[follower], cluster.engines[follower]
        await trio.sleep(2 * IDLE_S)
        epoch = ref(engine.tree.epoch)
        Forwarded(node._locks_inbox.post, 0).answer(node._access.newest_view)
        for number in range(2):
            await writer.execute(f"INSERT INTO t VALUES ({number + 1}, 0)")
            await trio.sleep(1)
            engine.checkpoint()
        assert not is_held(epoch)
