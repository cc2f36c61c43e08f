"""The proxy has one budget for all that it keeps for its clients."""

import pytest
import trio
from trio.testing import lockstep_stream_pair, wait_all_tasks_blocked

from mynode.base.limits import KIB, MIB
from tests.integration.test_postgres_pipelines import SYNC, execute, go_on, parse
from tests.support.proxied import proxied

NOTIFY = "SELECT count(pg_notify('news', g || repeat('x', 7000))) FROM generate_series(1, 10) g"
LONG_RESULT = f"SELECT repeat('x', {20 * KIB}) || g FROM generate_series(1, 200) g"


def connections(it):
    return len(it.proxy.upstreams[""].connections)


async def test_listeners_that_do_not_read_are_closed_and_others_lose_nothing(nursery, autojump_clock):
    async with proxied(nursery, nodes=1, max_bytes=MIB) as it:
        reader, silent = await it.connect(), [await it.connect(pair=lockstep_stream_pair) for _ in range(6)]
        for each in (reader, *silent):
            await each("LISTEN news")
        for _ in range(8):
            await reader(NOTIFY)
        await trio.sleep(1)
        assert await reader("SELECT 1") == ["1"]
        assert len(reader.notifications) == 80
        assert 1 < connections(it) < 5
        assert it.proxy.kept.used_bytes() < 2 * MIB


async def test_unread_results_count_but_one_of_any_size_gets_through(nursery, autojump_clock):
    async with proxied(nursery, nodes=1, max_bytes=200 * KIB) as it:
        clients = [await it.connect(pair=lockstep_stream_pair) for _ in range(3)]
        await clients[0].send(LONG_RESULT)
        await trio.sleep(1)
        assert it.proxy.kept.used_bytes() > MIB
        assert len(await clients[0].answer()) == 200
        await wait_all_tasks_blocked()
        assert it.proxy.kept.used_bytes() == 0
        for each in clients:
            await each.send(LONG_RESULT)
        await trio.sleep(2)
        assert connections(it) == 1


async def test_waiting_statements_and_journals_share_the_budget(nursery, autojump_clock):
    comment = f" -- {'x' * 100 * KIB}"
    async with proxied(nursery, "CREATE TABLE t (n int)", nodes=1, max_bytes=450 * KIB) as it:
        holder, *waiters = [await it.connect() for _ in range(4)]
        await holder("SELECT pg_advisory_lock(1)")

        async def answers():
            waiting = [each.begins(f"SELECT pg_advisory_xact_lock_shared(1) {comment}\n, 1") for each in waiters]
            await trio.sleep(1)
            await holder("SELECT pg_advisory_unlock(1)")
            return [await each.result() for each in waiting]

        assert await answers() == [[("", "1")]] * 3
        assert it.proxy.kept.used_bytes() == 0
        await holder(
            "SELECT pg_advisory_lock(1)", "BEGIN", *[f"INSERT INTO t VALUES (length('{n}{comment}'))" for n in range(3)]
        )
        assert (await answers()).count([("", "1")]) == 2
        assert await holder("COMMIT", "SELECT count(*) FROM t") == ["3"]


@pytest.mark.parametrize(
    ("sql", "least_mib"),
    [
        (f"SELECT repeat('x', {2 * MIB})", 2),
        (f"SELECT repeat('x', {2 * MIB}) || g FROM generate_series(1, 8) g", 10),
        (f"COPY (SELECT repeat('x', {2 * MIB}) || g FROM generate_series(1, 8) g) TO STDOUT", 10),
    ],
    ids=["last reply", "part", "copy"],
)
async def test_the_row_that_is_being_sent_counts(nursery, autojump_clock, sql, least_mib):
    async with proxied(nursery, nodes=1) as it:
        client = await it.connect(pair=lockstep_stream_pair)
        await client.send(sql)
        await trio.sleep(1)
        assert least_mib * MIB < it.proxy.kept.used_bytes() < (least_mib + 2) * MIB
        await client.answer()
        await wait_all_tasks_blocked()
        assert it.proxy.kept.used_bytes() == 0


async def test_the_rows_of_a_suspended_portal_count_until_they_are_fetched(nursery, autojump_clock):
    async with proxied(nursery, "CREATE TABLE t (n int)", nodes=1) as it:
        client = await it.connect()
        await client("BEGIN")
        sql = f"INSERT INTO t SELECT generate_series(1, 50) RETURNING repeat('x', {10 * KIB}) || n"
        await client.stream.send_all(parse(sql) + execute(portal="p", max_rows=10) + SYNC)
        assert len(await client.answer()) == 10
        suspended_bytes = it.proxy.kept.used_bytes()
        await client.stream.send_all(go_on("p", 0) + SYNC)
        assert len(await client.answer()) == 40
        assert 400 * KIB < suspended_bytes - it.proxy.kept.used_bytes() < 410 * KIB


@pytest.mark.parametrize("value", ["{}", "ARRAY['a', {}, 'b']", "ROW(1, ARRAY['a', {}, 'b'])"])
async def test_rows_of_uneven_size_count_in_full(nursery, autojump_clock, value):
    text = f"repeat('x', CASE g WHEN 7 THEN {500 * KIB} ELSE 1 END)"
    async with proxied(nursery, nodes=1) as it:
        client = await it.connect(pair=lockstep_stream_pair)
        await client.send(f"SELECT {value.format(text)} FROM generate_series(1, 10) g")
        await trio.sleep(1)
        assert it.proxy.kept.used_bytes() > 4 * 500 * KIB  # The rows, and three times the unsent bytes.
