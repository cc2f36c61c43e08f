"""What sessions hold while they wait for their clients, on a node whose memory is said to be used up."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest
import trio
from trio.testing import MockClock

from mynode.base.errors import QueryMemoryError
from mynode.base.limits import CONNECTION_OUTBOX_PARTS, KIB, MIB
from mynode.base.pausing import counted_turns
from mynode.session.api import StatementRequest
from mynode.tools.verification.simulation.in_process import InProcessCluster, SqlClient

LIMIT = 1_000 * MIB


class Memory:
    """Whatever a test says that the process takes; it grows a little with each look, up to a bound."""

    def __init__(self) -> None:
        self.taken = 100 * MIB
        self.grows_to = 0

    def taken_bytes(self) -> int:
        if self.taken < self.grows_to:
            self.taken += 50 * MIB
        return self.taken

    def tidy(self) -> None:
        return


@asynccontextmanager
async def opened() -> AsyncIterator[tuple[InProcessCluster, Memory, SqlClient]]:
    async with trio.open_nursery() as nursery:
        memory = Memory()
        cluster = InProcessCluster(1, seed=1, nursery=nursery, memory=memory, max_memory_bytes=LIMIT)
        await cluster.start_all()
        client = SqlClient(cluster.nodes[await cluster.leader()])
        await client.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, value TEXT)")
        yield cluster, memory, client
        nursery.cancel_scope.cancel()


async def test_the_largest_transaction_ends_where_memory_is_used_up(autojump_clock: MockClock) -> None:
    with counted_turns(1_000_000):  # What it grows by is put down to who pauses.
        await end_the_largest()


async def end_the_largest() -> None:
    async with opened() as (cluster, memory, _):
        sizes = [0, 600, 900, 700]
        writers = [SqlClient(cluster.nodes[1]) for _ in sizes]
        for row, (writer, size) in enumerate(zip(writers, sizes, strict=True)):
            await writer.execute("BEGIN")
            await writer.execute("INSERT INTO t VALUES (?, ?)", row, "x" * size * KIB)
        memory.taken = LIMIT
        await writers[1].execute("SELECT 1")
        memory.taken = LIMIT // 2
        await trio.sleep(1)
        with pytest.raises(QueryMemoryError, match="1,000 MiB"):
            await writers[2].execute("SELECT 1")
        await writers[2].execute("ROLLBACK")
        for row in (0, 1, 3):
            await writers[row].execute("COMMIT")
        assert await writers[2].execute("SELECT id FROM t") == [(0,), (1,), (3,)]


async def test_a_client_that_does_not_read_holds_up_nobody(autojump_clock: MockClock) -> None:
    with counted_turns(1):
        await end_the_slow_reader()


async def end_the_slow_reader() -> None:
    async with opened() as (cluster, memory, client):
        reader = SqlClient(cluster.nodes[1])
        four = "(VALUES (1), (2), (3), (4))"
        sql = f"SELECT repeat('x', 300000) || a.n || b.n FROM {four} a (n), {four} b (n)"
        reader.sequence += 1
        memory.grows_to = LIMIT - 100 * MIB
        reader.connection.submit([StatementRequest(reader.session_id, 1, sql, (), 1_000_000, False, 0)])
        await trio.sleep(1)
        memory.taken = LIMIT + MIB
        await client.execute("BEGIN")
        await client.execute("INSERT INTO t VALUES (1, ?)", "x" * 300 * KIB)
        await trio.sleep(1)
        memory.taken = 400 * MIB
        await client.execute("COMMIT")
        parts = []
        while not parts or not parts[-1].is_final:
            parts += await reader.connection.replies()
        assert len(parts) == CONNECTION_OUTBOX_PARTS + 1
        assert parts[-1].error is not None
        assert parts[-1].error.sqlstate == "53200"
        assert await reader.execute("SELECT id FROM t") == [(1,)]


async def test_a_transaction_ends_if_its_own_statement_has_used_up_the_memory(autojump_clock: MockClock) -> None:
    with counted_turns(1_000_000):
        async with opened() as (_, memory, client):
            await client.execute("BEGIN")
            memory.taken = LIMIT
            await client.execute("INSERT INTO t VALUES (1, ?)", "x" * 600 * KIB)
            with pytest.raises(QueryMemoryError):
                await client.execute("COMMIT")
