"""What SET and PREPARE leave behind goes with the client to another node, and with nobody else."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from random import Random

import pytest
import trio
from trio.testing import MockClock

from mynode.actors.sql_session.scheduler import Scheduler, Seat
from mynode.base.errors import NoQuorumError, OutcomeUnknownError, QueryCanceledError
from mynode.base.pausing import counted_turns
from mynode.base.sql_errors import (
    FeatureNotSupportedError,
    IdleInTransactionTimeoutError,
    InvalidStatementNameError,
    SerializationFailureError,
)
from mynode.client.client import Client, open_client
from mynode.client.options import ClientOptions
from mynode.client.session import Session
from mynode.tools.verification.simulation.in_process import InProcessCluster


@asynccontextmanager
async def running(size: int) -> AsyncIterator[tuple[InProcessCluster, Client]]:
    """A cluster with an empty table t (id), and a client that begins at node 1."""
    async with trio.open_nursery() as nursery:
        cluster = InProcessCluster(size, seed=1, nursery=nursery)
        await cluster.start_all()
        await cluster.leader()
        async with open_client(cluster.transports(), ClientOptions(), random=Random(1)) as client:
            await client.execute("CREATE TABLE t (id INTEGER PRIMARY KEY)")
            yield cluster, client
        nursery.cancel_scope.cancel()


async def shown(session: Session, name: str) -> object:
    return (await session.execute(f"SHOW {name}")).rows[0][0]


async def test_a_session_goes_on_at_another_node_as_it_was(autojump_clock: MockClock) -> None:
    async with running(3) as (cluster, client), client.session() as session:
        await session.execute("SET application_name = 'mine'")
        await session.execute("PREPARE add AS INSERT INTO t VALUES ($1)")
        await session.execute("EXECUTE add(1)")
        await cluster.crash(1)
        await session.execute("EXECUTE add(2)")
        assert await shown(session, "application_name") == "mine"
        await session.execute("DEALLOCATE add")
        await session.execute("RESET ALL")
        await cluster.start(1)
        await cluster.crash(2)
        assert await shown(session, "application_name") == ""
        with pytest.raises(InvalidStatementNameError):
            await session.execute("EXECUTE add(3)")
        assert (await session.execute("SELECT id FROM t")).rows == [(1,), (2,)]


async def test_what_a_lost_transaction_set_is_lost(autojump_clock: MockClock) -> None:
    async with running(3) as (cluster, client), client.session() as session:
        await session.execute("CREATE EXTENSION pgcrypto")
        await session.execute("SET application_name = 'before'")
        await session.begin()
        await session.execute("SET application_name = 'within'")
        await session.execute("PREPARE one AS SELECT 1")
        await session.execute("SELECT gen_random_bytes(8)")  # No replay repeats them.
        assert await shown(session, "application_name") == "within"
        await cluster.crash(1)
        with pytest.raises(SerializationFailureError):
            await session.execute("SELECT 1")
        await session.rollback()
        assert await shown(session, "application_name") == "before"
        assert (await session.execute("EXECUTE one")).rows == [(1,)]


async def test_a_set_without_an_answer_has_not_happened(autojump_clock: MockClock) -> None:
    async with running(1) as (_, client), client.session() as session:
        await session.execute("SET application_name = 'before'")
        with trio.move_on_after(0.0011):
            await session.execute("SET application_name = 'given up'")
        assert await shown(session, "application_name") == "before"


async def test_a_pooled_session_keeps_no_settings(autojump_clock: MockClock) -> None:
    async with running(1) as (_, client):
        for sql in ("SET application_name = 'x'", "PREPARE p AS SELECT 1"):
            with pytest.raises(FeatureNotSupportedError, match=r"no lasting effect in Client\.execute"):
                await client.execute(sql)
        async with client.transaction() as transaction:
            await transaction.execute("SET application_name = 'x'")
        assert (await client.execute("SHOW application_name")).rows == [("",)]
        with pytest.raises(InvalidStatementNameError):
            await client.execute("EXECUTE p")


async def test_statement_timeout_counts_at_the_node(autojump_clock: MockClock) -> None:
    async with running(3) as (cluster, client), client.session(node=0) as session:
        await session.execute("SET statement_timeout = 300")
        cluster.network.partition([1], [2, 3])
        before = trio.current_time()
        with pytest.raises(QueryCanceledError, match="statement timeout"):
            await session.execute("SELECT * FROM t")
        assert trio.current_time() - before < 0.5
        cluster.network.heal()
        await trio.sleep(5)
        await session.execute("RESET statement_timeout")
        await session.execute("SELECT * FROM t")


MINUTE = f"SELECT count(*) FROM t WHERE id NOT IN ({', '.join(map(str, range(1_000)))})"
"""Pauses more than twice."""


@pytest.fixture
def _long_pauses(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """The first two pauses of each statement take half a minute."""

    async def pause(_: Scheduler, seat: Seat) -> None:
        seat.turns += 1
        await trio.sleep(30 if seat.turns <= 2 else 0)

    monkeypatch.setattr(Scheduler, "next", pause)
    with counted_turns(1_000):
        yield


@pytest.mark.usefixtures("_long_pauses")
@pytest.mark.parametrize(
    ("settings", "timeout_s", "is_done"),
    [
        ([], None, True),
        ([], 30, False),
        ([], 100, True),
        (["SET statement_timeout = '3min'"], None, True),
        (["SET statement_timeout = 0"], None, True),
        (["SET statement_timeout = '50s'"], None, False),
        (["SET statement_timeout = '50s'"], 100, False),
        (["SET statement_timeout = '50s'", "RESET statement_timeout"], None, True),
        (["BEGIN", "SET LOCAL statement_timeout = 0"], None, True),
        (["SET statement_timeout = '50s'", "BEGIN", "SET LOCAL statement_timeout = 0", "ROLLBACK"], None, False),
    ],
)
async def test_a_long_statement_has_the_time_that_was_asked_for(
    settings: list[str], timeout_s: float | None, is_done: bool, autojump_clock: MockClock
) -> None:
    async with running(1) as (_, client), client.session() as session:
        for sql in settings:
            await session.execute(sql)
        if is_done:
            assert (await session.execute(MINUTE, timeout=timeout_s)).rows == [(0,)]
        else:
            with pytest.raises(QueryCanceledError, match="statement timeout"):
                await session.execute(MINUTE, timeout=timeout_s)


@pytest.mark.usefixtures("_long_pauses")
async def test_a_transaction_gives_its_time_to_each_statement(autojump_clock: MockClock) -> None:
    async with running(1) as (_, client):
        with pytest.raises(QueryCanceledError, match="statement timeout"):
            await client.in_transaction(lambda session: session.execute(MINUTE), timeout=30)
        await client.in_transaction(lambda session: session.execute(MINUTE + " "), timeout=100)


@pytest.mark.parametrize("sql", ["SELECT * FROM t", "INSERT INTO t VALUES (1)"])
async def test_without_a_limit_a_statement_does_not_wait_for_ever(sql: str, autojump_clock: MockClock) -> None:
    async with running(3) as (cluster, client), client.session() as session:
        await session.execute("SET statement_timeout = 0")
        for node_id in (2, 3):
            await cluster.crash(node_id)
        before = trio.current_time()
        with pytest.raises((NoQuorumError, OutcomeUnknownError)):
            await session.execute(sql)
        assert trio.current_time() - before < 100


async def test_a_session_may_be_less_patient_with_idle_transactions(autojump_clock: MockClock) -> None:
    async with running(1) as (_, client), client.session() as session:
        await session.execute("SET idle_in_transaction_session_timeout = '2s'")
        await session.begin()
        await trio.sleep(1)
        await session.execute("SELECT 1")
        await trio.sleep(3)
        with pytest.raises(IdleInTransactionTimeoutError):
            await session.execute("SELECT 1")
        await session.rollback()
