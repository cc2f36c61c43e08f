"""A statement that waits in rpc_front has the same time limits as one that runs alone. In virtual time."""

from dataclasses import replace

import pytest
import trio

from mynode.actors.sql_session.open_session import Timeouts
from tests.support.crowd import INSERT, crowd_on, watch_batches

short = pytest.fixture(watch_batches, autouse=True, name="short")

UPDATE = "UPDATE t SET n = 1 WHERE id = 1"


@pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ"])
async def test_a_view_gets_too_old_during_the_wait_for_a_lock(level, autojump_clock):
    async with crowd_on(3, Timeouts(view_s=2)) as crowd:
        await crowd.other.execute(INSERT, 1)
        await crowd.script(0, f"BEGIN; {UPDATE}")
        began = trio.current_time()
        assert await crowd.script(1, f"BEGIN ISOLATION LEVEL {level}; {UPDATE}") == [[], "72000"]
        assert trio.current_time() - began == pytest.approx(2, abs=0.1)


async def test_a_stored_timeout_holds_for_the_first_statement_on_a_node_that_lags(autojump_clock):
    async with crowd_on(3) as crowd:
        await crowd.other.execute(INSERT, 1)
        await crowd.script(0, f"BEGIN; {UPDATE}")
        crowd.isolate()
        await crowd.other.execute("ALTER ROLE mynode SET statement_timeout = '1s'")
        floor = crowd.cluster.nodes[await crowd.cluster.leader()].newest_view.value.version
        began = trio.current_time()
        crowd.connection.submit([replace(crowd.request(7, UPDATE), floor=floor)])
        await trio.sleep(0.01)
        crowd.cluster.network.heal()
        assert await crowd.answers(1) == ["57014"]
        assert trio.current_time() - began == pytest.approx(1, abs=0.1)
