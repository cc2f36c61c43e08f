"""The leader analyzes tables that have changed enough, and every node gets the statistics (in virtual time)."""

from __future__ import annotations

import trio

from mynode.server.jobs import analyzer
from mynode.tools.verification.simulation.in_process import InProcessCluster, SqlClient

SPEED_UP = 5
INTERVAL_S = analyzer.INTERVAL_S / SPEED_UP


async def test_changed_tables_are_analyzed_in_the_background(autojump_clock, monkeypatch):
    monkeypatch.setattr(analyzer, "INTERVAL_S", INTERVAL_S)
    monkeypatch.setattr(analyzer, "_AGAIN_AFTER_S", analyzer._AGAIN_AFTER_S / SPEED_UP)
    async with trio.open_nursery() as nursery:
        cluster = InProcessCluster(3, seed=1, nursery=nursery)
        await cluster.start_all()
        await trio.sleep(INTERVAL_S)
        clients = [SqlClient(node) for node in cluster.nodes.values()]
        writer, holder, _ = clients

        async def runs_after(sql, seconds=2.5 * INTERVAL_S):
            await writer.execute(sql)
            await trio.sleep(seconds)
            rows = await clients[2].execute("SELECT autoanalyze_count FROM pg_stat_user_tables ORDER BY relname")
            return [count for (count,) in rows]

        await writer.execute('CREATE TABLE "A b" (id INT PRIMARY KEY, n INT) PARTITION BY RANGE (id)')
        await writer.execute('CREATE TABLE part PARTITION OF "A b" DEFAULT')
        assert await runs_after("INSERT INTO part VALUES (0, 0)") == [0, 0]
        assert await runs_after("INSERT INTO part SELECT g, g % 5 FROM generate_series(1, 200) g") == [1, 1]
        plans = [await client.execute('EXPLAIN SELECT * FROM "A b" WHERE n = 1') for client in clients]
        assert plans[0] == plans[1] == plans[2]
        assert "rows=40 " in plans[0][0][0]

        await writer.execute("INSERT INTO part SELECT g, 1 FROM generate_series(201, 600) g")
        await holder.execute("BEGIN")
        await holder.execute("LOCK part")
        await trio.sleep(2 * INTERVAL_S)
        await holder.execute("COMMIT")
        assert await runs_after("UPDATE part SET n = 2 WHERE id < 10") == [1, 2]
        assert await runs_after("UPDATE part SET n = 3") == [1, 2]
        assert await runs_after("SELECT 1", 12 * INTERVAL_S) == [2, 3]

        assert await runs_after("CREATE INDEX ON part ((n + 1)) WHERE n < 0") == [2, 4]
        assert await runs_after("UPDATE part SET n = 4 WHERE id = 1", 13 * INTERVAL_S) == [3, 4]
        nursery.cancel_scope.cancel()
