"""Values that are longer than an entry of the log, and results of writes that the outcome table cannot keep."""

from __future__ import annotations

import json

import psycopg
import trio

from mynode.base.limits import LONG_BYTES, MAX_TRANSACTION_BYTES
from mynode.mvcc import keyspace
from mynode.tools.verification.simulation.in_process import InProcessCluster, SqlClient
from tests.support.postgres_clients import postgres_node

TEXT = 'é\t"\\,\n' + "abcdefg " * (LONG_BYTES // 8) + "\\"
ROW = (1, TEXT, TEXT.encode(), {"a": TEXT}, None, "")


async def test_long_values_pass_every_form_of_the_protocol(tmp_path):
    def work(url):
        with psycopg.connect(url, autocommit=True) as connection, connection.cursor() as cursor:
            cursor.execute("CREATE TABLE t (id INT, t TEXT, b BYTEA, j JSONB, n INT, e TEXT)")
            cursor.execute("INSERT INTO t VALUES (%s, %s, %s, %s, %s, %s)", (*ROW[:3], json.dumps(ROW[3]), *ROW[4:]))
            for format_ in ("text", "csv", "binary"):
                with cursor.copy(f"COPY t TO STDOUT (FORMAT {format_})") as copy:
                    data = b"".join(copy)
                cursor.execute("TRUNCATE t")
                with cursor.copy(f"COPY t FROM STDIN (FORMAT {format_})") as copy:
                    copy.write(data)
                assert cursor.execute("SELECT * FROM t", binary=format_ == "binary").fetchall() == [ROW]
            assert cursor.execute(f"UPDATE t SET e = '{TEXT}' RETURNING e").fetchall() == [(TEXT,)]
            many = "INSERT INTO t (id, t) SELECT g, repeat('x', 2000) FROM generate_series(2, 1001) g RETURNING id, t"
            assert cursor.execute(many).fetchall() == [(number, "x" * 2000) for number in range(2, 1002)]

    async with postgres_node(tmp_path / "data") as url:
        await trio.to_thread.run_sync(work, url)


async def test_a_value_is_replicated_in_pieces(autojump_clock):
    value = bytes(range(256)) * (MAX_TRANSACTION_BYTES // 256 + 1)
    async with trio.open_nursery() as nursery:
        cluster = InProcessCluster(2, seed=1, nursery=nursery)
        await cluster.start_all()
        client = SqlClient(cluster.nodes[await cluster.leader()])
        await client.execute("CREATE TABLE t (id INT PRIMARY KEY, value BYTEA)")
        await client.execute("INSERT INTO t VALUES (1, 'a'), (2, ?), (3, 'b')", value)
        for node_id, node in cluster.nodes.items():
            assert await SqlClient(node).execute("SELECT value FROM t") == [(b"a",), (value,), (b"b",)]
            assert not cluster.engines[node_id].tree.count_in(keyspace.STAGED, keyspace.after_prefix(keyspace.STAGED))
        nursery.cancel_scope.cancel()
