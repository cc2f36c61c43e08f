"""How many round trips between the nodes each statement waits for, in virtual time. The manual has the table."""

import re
from pathlib import Path

import pytest
import trio

from mynode.tools.verification.simulation.in_process import LATENCY_S, InProcessCluster, SqlClient
from tests.integration.test_postgres_faults import connect, server_on
from tests.integration.test_postgres_pipelines import execute, message, parse, run

__all__ = ["connect"]

MANUAL = Path(__file__).parents[2] / "docs" / "performance.md"
SCHEMA = "CREATE TABLE t (id SERIAL PRIMARY KEY, n INTEGER)", "INSERT INTO t (n) VALUES (0)"
SELECT, UPDATE = "SELECT n FROM t WHERE id = 1", "UPDATE t SET n = n + 1 WHERE id = 1"
INSERT = "INSERT INTO t (n) VALUES (0)"
STATEMENTS = {
    "a query outside a transaction": ((), SELECT, ()),
    "a write outside a transaction": ((), INSERT, ()),
    "the first query of a transaction": (("BEGIN",), SELECT, ("COMMIT",)),
    "a later query": (("BEGIN", "SELECT 1"), SELECT, ("COMMIT",)),
    "a later write": (("BEGIN", "SELECT 1"), f"{UPDATE} RETURNING n", ("COMMIT",)),
    "a later write [by key](transactions.md#when-a-node-fails)": (("BEGIN", "SELECT 1"), UPDATE, ("COMMIT",)),
    "a later write that takes numbers from a sequence": (("BEGIN", "SELECT 1"), f"{INSERT} RETURNING id", ("COMMIT",)),
    "`COMMIT` after a write": (("BEGIN", UPDATE), "COMMIT", ()),
}


@pytest.fixture
async def places(nursery, request):
    """Five nodes, the leader, and a follower. The parameter turns leases on."""
    cluster = InProcessCluster(5, seed=1, nursery=nursery, lease_reads=getattr(request, "param", False))
    await cluster.start_all()
    leader = await cluster.leader()
    for sql in SCHEMA:
        await SqlClient(cluster.nodes[leader]).execute(sql)
    return cluster, leader, next(node for node in cluster.nodes if node != leader)


async def round_trips(client, before, sql, after):
    """The fewest of several runs, since the first ones look for a follower's witness.

    It is rounded down, because a simulated link carries one frame at a time, which can add half a round trip.
    """
    found = []
    for _ in range(8):
        for each in before:
            await client.execute(each)
        began = trio.current_time()
        await client.execute(sql)
        found.append(int((trio.current_time() - began) / (2 * LATENCY_S) + 0.01))
        for each in after:
            await client.execute(each)
    return min(found)


async def test_the_table_of_the_manual(places, autojump_clock):
    cluster, *nodes = places
    measured = {name: [] for name in STATEMENTS}
    for node in nodes:
        for level in ("serializable", "read committed"):
            client = SqlClient(cluster.nodes[node])
            await client.execute(f"SET default_transaction_isolation = '{level}'")
            for name, statements in STATEMENTS.items():
                measured[name].append(await round_trips(client, *statements))
    rows = re.findall(r"^\| (.+?) \| (\d \| \d \| \d \| \d) \|$", MANUAL.read_text("utf-8"), re.MULTILINE)
    assert measured == {name: list(map(int, counts.split(" | "))) for name, counts in rows}


@pytest.mark.parametrize("places", [True], indirect=True)
async def test_with_leases_only_commits_wait_at_the_leader(places, autojump_clock):
    cluster, leader, _ = places
    client = SqlClient(cluster.nodes[leader])
    await client.execute("SET default_transaction_isolation = 'read committed'")
    waiting = [name for name, statements in STATEMENTS.items() if await round_trips(client, *statements)]
    assert waiting == ["a write outside a transaction", "`COMMIT` after a write"]


ROWS = 200
NUMBERED_IF_ZERO = "(coalesce(nullif({}, 0), nextval('t_id_seq')), 0)"
MANY_ROWS = {
    "VALUES": run(f"INSERT INTO t (n) VALUES {', '.join(['(0)'] * ROWS)}"),
    "batch": parse("INSERT INTO t (n) VALUES ($1)") + execute("0") * ROWS,
    "COPY": run("COPY t (n) FROM STDIN") + message(b"d", b"0\n" * ROWS) + message(b"c"),
}


@pytest.mark.parametrize("way", MANY_ROWS)
async def test_a_follower_asks_once_for_the_numbers_of_many_rows(
    places, nursery, autojump_clock, connect, monkeypatch, way
):
    cluster, leader, follower = places
    client, counters = await connect(server_on(cluster, follower)), cluster.nodes[follower]._counters
    await SqlClient(cluster.nodes[leader]).execute("SELECT count(nextval('t_id_seq')) FROM generate_series(1, 999)")
    asked, ask = [], counters.ask
    monkeypatch.setattr(counters, "ask", lambda request: asked.append(request.count) or ask(request))
    await client.sql("BEGIN")
    assert (await client.ask(MANY_ROWS[way]))[-1] == "ZT"
    assert asked == [ROWS]
    assert (await client.ask(run("INSERT INTO t (n) VALUES (0) RETURNING id")))[0] == str(1001 + ROWS)


@pytest.mark.parametrize(
    "statements",
    [
        run(f"INSERT INTO t VALUES (DEFAULT, 0), {', '.join(f'({-n}, 0)' for n in range(1, ROWS))}"),
        run(f"INSERT INTO t VALUES {', '.join(NUMBERED_IF_ZERO.format(-n) for n in range(ROWS))}"),
        parse(f"INSERT INTO t VALUES {NUMBERED_IF_ZERO.format('$1::int')}")
        + b"".join(execute(str(-n)) for n in range(ROWS)),
    ],
    ids=["one default", "conditional", "conditional batch"],
)
async def test_it_asks_for_no_numbers_that_the_rows_do_not_need(
    places, nursery, autojump_clock, connect, monkeypatch, statements
):
    """Others could take numbers before it returns them, which would leave a large gap."""
    cluster, _, follower = places
    client, counters = await connect(server_on(cluster, follower)), cluster.nodes[follower]._counters
    asked, ask = [], counters.ask
    monkeypatch.setattr(counters, "ask", lambda request: asked.append(request.count) or ask(request))
    await client.sql("BEGIN")
    assert (await client.ask(statements))[-1] == "ZT"
    assert asked == [1]
