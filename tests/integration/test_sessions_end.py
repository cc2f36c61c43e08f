"""Sessions end with their connection, and statements when they are told to, whatever else waits (in virtual time)."""

from __future__ import annotations

import pytest
import trio
from trio.testing import MockClock

from mynode.actors.protocol import FRONT_REQUESTS
from mynode.actors.rpc_front.connection import REFUSALS
from mynode.base.limits import CONNECTION_OUTBOX_REPLIES
from mynode.session.api import CancelRequest, CloseRequest, StatementRequest
from mynode.tools.verification.simulation.in_process import InProcessCluster, SqlClient


def select_1(session_id: bytes, sequence: int) -> StatementRequest:
    return StatementRequest(session_id, sequence, "SELECT 1", (), 1000, False, 0)


async def test_a_connection_that_closes_while_the_front_is_flooded_ends_its_sessions(
    autojump_clock: MockClock,
) -> None:
    async with trio.open_nursery() as nursery:
        cluster = InProcessCluster(1, seed=1, nursery=nursery)
        node = await cluster.start(1)
        clients = [SqlClient(node) for _ in range(20)]
        for client in clients:
            await client.execute("SELECT 1")
        assert node.front.session_count == 20
        flood = SqlClient(node)
        for _ in range(FRONT_REQUESTS):
            flood.connection.submit([CancelRequest(flood.session_id, 1)])
        for client in clients:
            client.connection.close()
        await trio.sleep(1)
        assert node.front.session_count == 0
        nursery.cancel_scope.cancel()


async def test_a_cancel_is_not_lost_while_the_front_is_flooded(autojump_clock: MockClock) -> None:
    async with trio.open_nursery() as nursery:
        cluster = InProcessCluster(1, seed=1, nursery=nursery)
        node = await cluster.start(1)
        client, flood = SqlClient(node), SqlClient(node)
        for sequence in (1, 2):
            sleeping = StatementRequest(client.session_id, sequence, "SELECT pg_sleep(9)", (), 20_000, False, 0)
            client.connection.submit([sleeping])
            await trio.sleep(1)
            for _ in range(2 * FRONT_REQUESTS):
                flood.connection.submit([CancelRequest(flood.session_id, 1)])
            client.connection.submit([CancelRequest(flood.session_id, 1)])
            client.connection.submit([CancelRequest(client.session_id, sequence)])
            assert len(node._front_inbox) == FRONT_REQUESTS + 2
            (reply,) = await client.connection.replies()
            assert reply.error.sqlstate == "57014"
        nursery.cancel_scope.cancel()


async def test_a_cancel_reaches_a_statement_that_waits_for_its_turn(autojump_clock: MockClock) -> None:
    async with trio.open_nursery() as nursery:
        cluster = InProcessCluster(1, seed=1, nursery=nursery)
        client = SqlClient(await cluster.start(1))
        await client.execute("CREATE TABLE t (id INTEGER)")
        client.connection.submit([select_1(client.session_id, 2)])
        insertion = StatementRequest(client.session_id, 3, "INSERT INTO t VALUES (1)", (), 1000, False, 0)
        client.connection.submit([insertion, CancelRequest(client.session_id, 3)])
        client.connection.submit([select_1(client.session_id, 4)])
        sqlstates: list[str | None] = []
        while len(sqlstates) < 3:
            sqlstates += [each.error and each.error.sqlstate for each in await client.connection.replies()]
        assert sqlstates == [None, "57014", None]
        assert await SqlClient(cluster.nodes[1]).execute("SELECT * FROM t") == []
        nursery.cancel_scope.cancel()


async def test_a_connection_that_the_node_closed_opens_nothing(autojump_clock: MockClock) -> None:
    async with trio.open_nursery() as nursery:
        cluster = InProcessCluster(1, seed=1, nursery=nursery)
        node = await cluster.start(1)
        rude = SqlClient(node)
        too_many = CONNECTION_OUTBOX_REPLIES + REFUSALS + 100
        rude.connection.submit([select_1(rude.session_id, number) for number in range(1, too_many)])
        await trio.sleep(1)
        assert node.front.session_count == 0
        rude.connection.submit([select_1(b"another session.", 1)])
        await trio.sleep(1)
        assert node.front.session_count == 0
        rude.connection.close()
        nursery.cancel_scope.cancel()


async def test_a_cancel_while_the_outcome_is_on_its_way_ends_a_conflicting_statement(
    autojump_clock: MockClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with trio.open_nursery() as nursery:
        cluster = InProcessCluster(1, seed=1, nursery=nursery)
        node = await cluster.start(1)
        await cluster.leader()
        first, second = SqlClient(node), SqlClient(node)
        await first.execute("CREATE TABLE c (id INTEGER PRIMARY KEY, n INTEGER NOT NULL)")
        await second.execute("SELECT 1")

        apply, may_apply = node._state_machine._apply, trio.Event()

        def apply_later(entries):
            yield may_apply.wait
            yield from apply(entries)

        def update(client: SqlClient, sql: str) -> None:
            client.sequence += 1
            request = StatementRequest(client.session_id, client.sequence, sql, (), 5000, False, 0)
            client.connection.submit([request])

        await first.execute("INSERT INTO c VALUES (1, 0)")
        monkeypatch.setattr(node._state_machine, "_apply", apply_later)
        update(first, "UPDATE c SET n = 100 WHERE id = 1")
        await trio.sleep(0.05)
        update(second, "UPDATE c SET n = n + 1 WHERE id = 1")
        await trio.sleep(0.05)
        second.connection.submit([CancelRequest(second.session_id, second.sequence)])
        await trio.sleep(0.05)
        may_apply.set()
        (reply,) = await second.connection.replies()
        assert reply.error is not None
        assert reply.error.sqlstate == "57014"
        assert await SqlClient(node).execute("SELECT n FROM c") == [(100,)]
        nursery.cancel_scope.cancel()


async def test_nobody_ends_a_session_of_another_connection(autojump_clock: MockClock) -> None:
    """Not even who has learnt its id."""
    async with trio.open_nursery() as nursery:
        cluster = InProcessCluster(1, seed=1, nursery=nursery)
        node = await cluster.start(1)
        await cluster.leader()
        client, stranger = SqlClient(node), SqlClient(node)
        await client.execute("CREATE TABLE c (id INTEGER PRIMARY KEY)")
        await client.execute("BEGIN")
        await client.execute("INSERT INTO c VALUES (1)")
        stranger.connection.submit([CancelRequest(client.session_id, 4), CloseRequest(client.session_id)])
        stranger.connection.submit([StatementRequest(client.session_id, 9, "ROLLBACK", (), 1000, False, 0)])
        await stranger.connection.replies()
        await client.execute("COMMIT")
        assert await client.execute("SELECT id FROM c") == [(1,)]
        nursery.cancel_scope.cancel()
