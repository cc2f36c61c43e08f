"""Long texts and large transactions stop nobody else: the node's loop goes on meanwhile."""

from __future__ import annotations

from random import Random

import pytest
import trio

from mynode.base.errors import MyNodeError, QueryCanceledError
from mynode.base.pausing import counted_turns
from mynode.base.sql_errors import NumericOutOfRangeError, SqlSyntaxError
from mynode.client.client import open_client
from mynode.client.options import ClientOptions
from mynode.tools.verification.simulation.in_process import InProcessCluster
from tests.support.examples import IS_SOAK

ROWS = 20_000 if IS_SOAK else 4_000
MANY = 16_384 if IS_SOAK else 4_096


@pytest.fixture
def _turns_of_calls():
    """So that the number of turns does not depend on the machine's speed."""
    with counted_turns(200):
        yield


@pytest.mark.usefixtures("_turns_of_calls")
async def test_a_long_statement_is_worked_on_beside_the_others() -> None:
    long_text = "INSERT INTO t VALUES " + ", ".join(f"({number}, {number % 7} + 1)" for number in range(ROWS))
    async with trio.open_nursery() as nursery:
        cluster = InProcessCluster(1, seed=1, nursery=nursery)
        await cluster.start_all()
        await cluster.leader()
        async with open_client(cluster.transports(), ClientOptions(), random=Random(1)) as client:
            await client.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, x INTEGER)")
            answered = 0

            async def go_on() -> None:
                nonlocal answered
                while True:
                    await client.execute("SELECT x FROM t WHERE id = 1")
                    answered += 1

            async with trio.open_nursery() as others:
                others.start_soon(go_on)
                result = await client.execute(long_text, timeout=600)
                others.cancel_scope.cancel()
            assert result.rows_affected == ROWS
            assert answered > 20, "hundreds are, while the text is parsed alone"
            assert (await client.execute("SELECT count(*) FROM t")).rows == [(ROWS,)]
        nursery.cancel_scope.cancel()


@pytest.mark.parametrize(
    ("sql", "error"),
    [
        (f"SELECT {'1, ' * MANY}", SqlSyntaxError),
        (f"SELECT {'random() * ' * MANY} 1", NumericOutOfRangeError),
        (f"SELECT {', '.join(['random() > 2'] * MANY)} IN (1)", MyNodeError),
    ],
    ids=["syntax", "underflow", "columns"],
)
async def test_what_a_long_text_gets_wrong_is_told(sql: str, error: type[MyNodeError]) -> None:
    async with trio.open_nursery() as nursery:
        cluster = InProcessCluster(1, seed=1, nursery=nursery)
        await cluster.start_all()
        await cluster.leader()
        async with open_client(cluster.transports(), ClientOptions(), random=Random(1)) as client:
            with pytest.raises(error):
                await client.execute(sql, timeout=600)
            assert (await client.execute("SELECT 1")).rows == [(1,)]
        nursery.cancel_scope.cancel()


async def test_a_long_statement_can_be_cancelled() -> None:
    async with trio.open_nursery() as nursery:
        cluster = InProcessCluster(1, seed=1, nursery=nursery)
        await cluster.start_all()
        await cluster.leader()
        async with (
            open_client(cluster.transports(), ClientOptions(), random=Random(1)) as client,
            client.session() as session,
        ):
            await session.execute("SET statement_timeout = 20")
            with pytest.raises(QueryCanceledError):
                await session.execute(f"SELECT {' + '.join(['1'] * 100)} IN ({', '.join(['2'] * 100_000)})")
            await session.execute("RESET statement_timeout")
            assert (await session.execute("SELECT 1")).rows == [(1,)]
        nursery.cancel_scope.cancel()
