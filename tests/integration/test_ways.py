"""A statement runs in a batch or alone, whatever its history, and loses no work when it changes. In virtual time."""

from dataclasses import replace
from functools import partial

import pytest
import trio

from mynode.actors.state_machine.state_access import StateAccess
from mynode.session.api import CancelRequest
from mynode.tools.verification.simulation.in_process import LATENCY_S
from tests.support.crowd import COUNT, INSERT, crowd_on, watch_batches
from tests.support.rows_read import rows_read

short = pytest.fixture(watch_batches, autouse=True, name="short")

LOOP = "WITH RECURSIVE r (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r WHERE n < ?) "
PURE = LOOP + "SELECT max(n) + (SELECT count(*) FROM t) FROM r"
LONG = 3_000


def each(crowd, sql, *values):
    return [crowd.request(session, sql, value) for session, value in enumerate(values)]


async def test_long_runs_do_not_keep_short_ones_out_of_their_batch(short, autojump_clock):
    async with crowd_on(3) as crowd:
        await crowd.run(each(crowd, PURE, 1))
        for _ in range(3):
            short.clear()
            assert await crowd.run(each(crowd, PURE, 2, LONG, 3)) == [[(2,)], [(LONG,)], [(3,)]]
            assert short == [PURE] * 2


@pytest.mark.parametrize("opening", ["SELECT 1", "BEGIN; SELECT 1"])
@pytest.mark.parametrize("added", ["", " WHERE random() < 2"], ids=["pure", "volatile"])
async def test_a_statement_that_goes_on_alone_reads_nothing_twice(opening, added, autojump_clock):
    sql = (
        "WITH RECURSIVE r (n) AS (SELECT max(id) FROM t UNION ALL SELECT n + 1 FROM r WHERE n < ?) SELECT max(n) FROM r"
    )
    async with crowd_on(1) as crowd:
        await crowd.script(0, f"INSERT INTO t VALUES (1); {opening}")
        counts = []
        for steps in (2, 2, LONG):
            with rows_read() as read:
                assert await crowd.run(each(crowd, sql + added, steps)) == [[(steps,)]]
            counts.append(read.count)
        assert counts[1] == counts[2] > 0


async def test_a_long_run_on_an_outdated_view_is_dropped(autojump_clock):
    async with crowd_on(3) as crowd:
        await crowd.run(each(crowd, PURE, 1))
        crowd.isolate()
        await crowd.other.execute(INSERT, 1)
        crowd.connection.submit(requests := each(crowd, PURE, LONG, LONG, 1))
        await trio.sleep(LATENCY_S)
        crowd.connection.submit([CancelRequest(requests[0].session_id, requests[0].sequence)])
        assert await crowd.answers(1) == ["57014"]
        crowd.cluster.network.heal()
        assert await crowd.answers(2) == [[(LONG + 1,)], [(2,)]]


async def test_a_query_that_has_left_its_batch_reports_its_error_and_obeys_its_timeout(autojump_clock):
    async with crowd_on(1) as crowd:
        sql = LOOP + f"SELECT sum(1 / (n - {LONG})) FROM r"
        assert await crowd.run(each(crowd, sql, 2)) == [[(0,)]]
        assert await crowd.run(each(crowd, sql, LONG)) == ["22012"]
        assert await crowd.script(0, "SET statement_timeout = 50; SELECT pg_sleep(1)") == [[], "57014"]


async def test_queries_of_a_batch_have_their_own_time_limits(autojump_clock):
    async with crowd_on(3) as crowd:
        await crowd.script(0, f"SET statement_timeout = 50; {COUNT}")
        crowd.isolate()
        began, requests = trio.current_time(), [crowd.request(session, COUNT) for session in range(3)]
        crowd.connection.submit([*requests[:2], replace(requests[2], timeout_ms=100)])
        for answer, seconds in (("57014", 0.05), ("57P03", 0.1)):
            assert (await crowd.answers(1), trio.current_time() - began) == ([answer], pytest.approx(seconds))
        crowd.cluster.network.heal()
        assert await crowd.answers(1) == [[(0,)]]


async def test_each_query_of_a_batch_is_counted_and_shown(autojump_clock):
    sql = "SELECT id FROM t WHERE id <= $1"
    async with crowd_on(3) as crowd:
        await crowd.run(crowd.inserts(1, 2))
        await crowd.run(each(crowd, sql, 0))
        await crowd.run(each(crowd, sql, 2, 1, 2))
        counted = f"SELECT calls, rows FROM pg_stat_statements WHERE query = '{sql}'"
        shown = f"SELECT state, count(*) FROM pg_stat_activity WHERE query = '{sql}' GROUP BY 1"
        assert await crowd.script(3, f"{counted}; {shown}") == [[(4, 5)], [("idle", 3)]]


async def test_queries_of_a_batch_are_transactions_of_their_own(autojump_clock):
    async with crowd_on(3) as crowd:
        for _ in range(2):
            answers = await crowd.run([crowd.request(at, "SELECT txid_current(), txid_current()") for at in range(3)])
            assert len({first for [(first, second)] in answers if first == second}) == 3


def pipeline(crowd, *statements):
    first, *others = [crowd.request(0, sql) for sql in statements]
    crowd.connection.submit([first, *[replace(request, runs_ahead=True) for request in others]])


async def test_a_pipeline_in_a_transaction_shares_one_fresh_view(monkeypatch, autojump_clock):
    asked, ask = [], StateAccess.ask_fresh_view
    async with crowd_on(3) as crowd:
        await crowd.script(0, f"BEGIN ISOLATION LEVEL READ COMMITTED; {COUNT}")
        await crowd.other.execute(INSERT, 1)
        monkeypatch.setattr(StateAccess, "ask_fresh_view", lambda *arguments: asked.append(ask(*arguments)))
        pipeline(crowd, COUNT, "INSERT INTO t VALUES (2)", COUNT, "SELECT 1 + count(*) FROM t")
        assert (await crowd.answers(4), len(asked)) == ([[(1,)], [], [(2,)], [(3,)]], 1)


@pytest.mark.parametrize(
    "script",
    [
        f"{COUNT}; INSERT INTO t VALUES (1); BEGIN",
        f"BEGIN; {COUNT}; INSERT INTO t VALUES (1); COMMIT; BEGIN",
        f"BEGIN; {COUNT}; INSERT INTO t VALUES (1); COMMIT AND CHAIN",
    ],
)
async def test_a_pipeline_reads_what_it_has_committed(script, monkeypatch, autojump_clock):
    """The batcher can answer before the session's node has applied the entry."""
    statements = [*script.split("; "), COUNT]
    async with crowd_on(3) as crowd:
        await crowd.script(0, COUNT)
        machine = crowd.node._state_machine
        apply = machine._apply

        def late(entries):
            yield partial(trio.sleep, 0.1)
            yield from apply(entries)

        monkeypatch.setattr(machine, "_apply", late)
        pipeline(crowd, *statements)
        assert (await crowd.answers(len(statements)))[-1] == [(1,)]


@pytest.mark.parametrize("opening", ["SELECT 1", "BEGIN"])
async def test_a_large_result_goes_on_alone_with_all_its_rows(opening, short, autojump_clock):
    sql = "SELECT n, repeat('x', 1000) FROM generate_series(1, ?) AS n"
    async with crowd_on(1) as crowd:
        await crowd.run(each(crowd, sql, 1))
        await crowd.script(0, opening)
        short.clear()
        answers = await crowd.run(each(crowd, sql, 700, 2))
        assert answers == [[(n, "x" * 1000) for n in range(1, last + 1)] for last in (700, 2)]
        assert short == [sql]


async def test_a_transaction_forgets_the_view_of_a_first_query_that_did_not_count(autojump_clock):
    async with crowd_on(3) as crowd:
        for sql in (COUNT, "BEGIN"):
            await crowd.run([crowd.request(session, sql) for session in range(3)])
        crowd.isolate()
        await crowd.other.execute(INSERT, 1)
        crowd.connection.submit([crowd.request(session, COUNT) for session in range(3)])
        await trio.sleep(LATENCY_S)
        crowd.cluster.network.heal()
        assert await crowd.answers(3) == [[(1,)]] * 3
        assert await crowd.script(0, f"{COUNT}; INSERT INTO t VALUES (2); COMMIT") == [[(1,)], [], []]
