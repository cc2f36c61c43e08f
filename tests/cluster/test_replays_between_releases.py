"""During a rolling upgrade, a node replays what a node of the other release has recorded."""

from __future__ import annotations

from pathlib import Path

from mynode.testing.cluster import real_cluster
from mynode.trio import connect
from tests.support import last_release

pytestmark = last_release.MARKS

WORK = (
    "BEGIN ISOLATION LEVEL READ COMMITTED DEFERRABLE",
    "INSERT INTO post (title) SELECT 'title ' || n % 20 FROM generate_series(1, 80) AS n RETURNING id, token, at",
    "INSERT INTO many SELECT nextval('many_numbers') FROM generate_series(1, 8300)",
    "SELECT DISTINCT title FROM post",
    "SELECT txid_current() > 0",
    "SELECT pg_reload_conf(), current_setting('app.unknown', true)",
    "DECLARE held CURSOR WITH HOLD FOR SELECT 1",
)
"""Their replay needs recorded values of each kind, more than a page of numbers, and the last fields of a ticket."""


async def test_a_transaction_moves_to_the_other_release(tmp_path: Path) -> None:
    upgraded = set()

    open_either = last_release.opener(upgraded)
    async with real_cluster(tmp_path, nodes=3, open_node=open_either, settings={"workers": None}) as cluster:
        await cluster.wait_for_leader()
        target = ",".join(map(str, cluster.addresses))
        async with connect(target) as client:
            columns = "token uuid DEFAULT gen_random_uuid(), at timestamptz DEFAULT clock_timestamp(), title text"
            await client.execute(f"CREATE TABLE post (id serial PRIMARY KEY, {columns})")
            await client.execute("CREATE TABLE many (id integer)")
            await client.execute("CREATE SEQUENCE many_numbers")
        for newer, lost in ((1, 1), (2, 3)):  # Each time, the lost node is the only one of its release.
            await cluster.stop(newer)
            upgraded.add(newer)
            await cluster.start(newer)
            await cluster.wait_until_caught_up()
            first = cluster.addresses[lost - 1]
            async with connect(f"{first},{cluster.addresses[1]}") as client, client.session() as session:
                told = [(await session.execute(sql)).rows for sql in WORK]
                assert session.address == str(first)
                await cluster.kill(lost)
                await session.execute("COMMIT", timeout=60)
                rows = await session.execute("SELECT id, token, at FROM post WHERE id >= ? ORDER BY id", told[1][0][:1])
                assert rows.rows == told[1]
                counts = await session.execute("SELECT count(*), count(DISTINCT id) FROM many")
                assert counts.rows == [(8300 * newer,) * 2]
            await cluster.start(lost)
            await cluster.wait_until_caught_up()
