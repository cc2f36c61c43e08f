"""Queries that arrive together share one request for a fresh view, and run only on that view. In virtual time."""

from __future__ import annotations

from dataclasses import replace

import pytest
import trio

from mynode.session.api import CancelRequest
from mynode.session.runner import Runner
from mynode.tools.verification.simulation.in_process import LATENCY_S
from tests.support.crowd import COUNT, INSERT, crowd_on, watch_batches

short = pytest.fixture(watch_batches, autouse=True, name="short")
SESSIONS = range(3)
IN_A_TRANSACTION = f"BEGIN ISOLATION LEVEL READ COMMITTED; {COUNT}"
anywhere = pytest.mark.parametrize("opening", [COUNT, IN_A_TRANSACTION])


@pytest.fixture
def runs(monkeypatch):
    """When each run of a query has begun."""
    times, run = [], Runner.first_rows
    monkeypatch.setattr(Runner, "first_rows", lambda *arguments: times.append(trio.current_time()) or run(*arguments))
    return times


async def settle(crowd, opening, runs):
    for session in SESSIONS:
        await crowd.script(session, opening)
    runs.clear()


def ask(crowd, sql=COUNT):
    requests = [crowd.request(session, sql) for session in SESSIONS]
    crowd.connection.submit(requests)
    return requests


@anywhere
async def test_queries_run_once_and_share_a_round_trip(opening, runs, autojump_clock):
    async with crowd_on(3) as crowd:
        await settle(crowd, opening, runs)
        asked = trio.current_time()
        ask(crowd)
        assert await crowd.answers(3) == [[(0,)]] * 3
        assert runs == [trio.current_time()] * 3
        assert asked < trio.current_time() < asked + 4 * LATENCY_S


@anywhere
@pytest.mark.parametrize(
    ("change", "sql", "rows"),
    [("INSERT INTO t VALUES (1)", COUNT, [(1,)]), ("CREATE TABLE u (id INTEGER)", "SELECT * FROM u", [])],
)
async def test_no_answer_comes_from_an_outdated_view(opening, change, sql, rows, runs, autojump_clock):
    async with crowd_on(3) as crowd:
        await settle(crowd, opening, runs)
        crowd.isolate()
        await crowd.other.execute(change)
        ask(crowd, sql)
        await trio.sleep(LATENCY_S)
        assert not runs
        crowd.cluster.network.heal()
        assert await crowd.answers(3) == [rows] * 3


@anywhere
async def test_a_description_waits_for_a_fresh_view(opening, runs, short, autojump_clock):
    async with crowd_on(3) as crowd:
        await settle(crowd, opening, runs)
        crowd.isolate()
        await crowd.other.execute("ALTER TABLE t ADD added TEXT")
        short.clear()
        crowd.connection.submit([replace(crowd.request(each, "SELECT * FROM t"), declared=()) for each in SESSIONS])
        await trio.sleep(LATENCY_S)
        crowd.cluster.network.heal()
        assert [reply.columns[-1].name for reply in await crowd.replies(3)] == ["added"] * 3
        assert len(short) == 3


@anywhere
async def test_a_node_that_is_cut_off_gives_no_answer(opening, runs, autojump_clock):
    async with crowd_on(3) as crowd:
        await settle(crowd, opening, runs)
        await crowd.open(4)
        crowd.isolate()
        ask(crowd)
        await trio.sleep(LATENCY_S)
        assert not runs
        crowd.connection.submit([crowd.request(3, COUNT)])
        assert await crowd.answers(3) == ["57P03"] * 4  # The one that was held back waits no longer than the others.
        crowd.cluster.network.heal()
        await trio.sleep(2)
        assert await crowd.script(3, COUNT) == [[(0,)]]


async def test_a_transaction_does_not_keep_the_view_of_a_cancelled_query(runs, autojump_clock):
    async with crowd_on(3) as crowd:
        await settle(crowd, IN_A_TRANSACTION + "; SAVEPOINT s", runs)
        crowd.isolate()
        await crowd.other.execute(INSERT, 1)
        first, *_ = ask(crowd)
        await trio.sleep(LATENCY_S)
        crowd.connection.submit([CancelRequest(first.session_id, first.sequence)])
        assert await crowd.answers(1) == ["57014"]
        crowd.cluster.network.heal()
        assert await crowd.answers(2) == [[(1,)]] * 2
        assert await crowd.script(0, f"ROLLBACK TO s; {COUNT}") == [[], [(1,)]]


async def test_a_query_that_was_held_back_gets_a_view_of_its_own(runs, autojump_clock):
    async with crowd_on(3) as crowd:
        await crowd.open(4)
        await settle(crowd, COUNT, runs)
        ask(crowd)
        await trio.sleep(LATENCY_S / 2)
        crowd.connection.submit([crowd.request(3, COUNT)])
        assert await crowd.answers(3) == [[(0,)]] * 3
        confirmed = trio.current_time()
        assert await crowd.answers(1) == [[(0,)]]
        assert trio.current_time() > confirmed


@anywhere
async def test_a_query_with_an_effect_runs_only_on_its_fresh_view(opening, runs, autojump_clock):
    async with crowd_on(3) as crowd:
        await settle(crowd, f"SET a.b = 'x'; {opening}", runs)
        crowd.isolate()
        await crowd.other.execute(INSERT, 1)
        ask(crowd, "SELECT set_config('a.b', current_setting('a.b') || count(*), false) FROM t")
        await trio.sleep(LATENCY_S)
        crowd.cluster.network.heal()
        assert await crowd.answers(3) == [[("x1",)]] * 3
        assert len(runs) == 3
        assert await crowd.both("SHOW a.b") == [[("x1",)]] * 2


async def test_a_write_reports_no_limit_that_only_an_outdated_view_exceeds(autojump_clock):
    async with crowd_on(3) as crowd:
        await crowd.script(0, f"INSERT INTO t VALUES (1, 2000000000); {COUNT}")
        crowd.isolate()
        await crowd.other.execute("UPDATE t SET n = 1")
        crowd.connection.submit([crowd.request(0, "DO $$BEGIN PERFORM repeat('x', n::int) FROM t; END$$")])
        await trio.sleep(LATENCY_S)
        crowd.cluster.network.heal()
        assert await crowd.answers(1) == [[]]


@pytest.mark.parametrize("sessions", [1, len(SESSIONS)])
async def test_queries_that_time_out_do_not_pile_up(sessions, runs, autojump_clock):
    async with crowd_on(3) as crowd:
        await settle(crowd, COUNT, runs)
        crowd.cluster.network.cut = {(crowd.node_id, other) for other in crowd.cluster.nodes}  # It keeps its leader.
        for _ in range(10):
            requests = [replace(crowd.request(session, COUNT), timeout_ms=100) for session in range(sessions)]
            assert await crowd.run(requests) == ["57P03"] * sessions
        await trio.sleep(1)
        assert not crowd.node._raft._readers
        assert not crowd.node._front._waits.readers
        crowd.cluster.network.heal()
        assert await crowd.both(COUNT) == [[(0,)]] * 2


async def test_a_query_that_was_held_back_outlives_those_before_it(runs, autojump_clock):
    async with crowd_on(3) as crowd:
        await crowd.open(4)
        await settle(crowd, COUNT, runs)
        crowd.isolate()
        requests = ask(crowd)
        await trio.sleep(LATENCY_S)
        crowd.connection.submit([crowd.request(3, COUNT)])
        crowd.connection.submit([CancelRequest(each.session_id, each.sequence) for each in requests])
        assert await crowd.answers(3) == ["57014"] * 3
        await trio.sleep(0.3)
        crowd.cluster.network.heal()
        assert await crowd.answers(1) == [[(0,)]]
