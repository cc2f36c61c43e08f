"""A closed connection is freed at once. A node hardly ever looks for cycles among old objects."""

import gc
from collections import Counter

import psycopg
import pytest
import trio

import mynode.trio
from mynode.client.embedded import open_embedded
from tests.support.grpc import serving
from tests.support.ports import ScriptedNode

CONNECTIONS = 20
OWNED = (
    "Backend", "Exchange", "FrontConnection", "Line", "OpenSession", "PostgresConnection", "PostgresSession", "Session",
    "Guest", "Relay", "RelayCall", "SessionData", "TextReader",
)  # fmt: skip


def owned() -> Counter:
    kinds = Counter(map(type, gc.get_objects()))
    return Counter({kind: n for kind, n in kinds.items() if kind.__name__ in OWNED and "mynode" in kind.__module__})


async def over_postgres(address, *statements):
    def converse():
        with psycopg.connect(host=address.host, port=address.port, user="mynode", autocommit=True) as connection:
            for statement in statements:
                connection.execute(statement)
            with connection.cursor().copy("COPY t FROM STDIN") as copy:
                copy.write("1\n")
            assert connection.execute("SELECT a FROM t WHERE a = %s", [1], prepare=True).fetchone() == (1,)

    await trio.to_thread.run_sync(converse)


async def with_state(address):
    await over_postgres(
        address, "CREATE TEMP TABLE own ()", "LISTEN news", "SELECT pg_advisory_lock_shared(1)", "BEGIN",
        "DECLARE c CURSOR FOR SELECT * FROM t",
    )  # fmt: skip


async def over_grpc(address):
    async with mynode.trio.connect(str(address)) as client:
        await client.execute("INSERT INTO t VALUES (2)")


@pytest.mark.parametrize("visit", [over_postgres, with_state, over_grpc])
async def test_closed_connections_leave_nothing_behind(tmp_path, visit):
    async with open_embedded(tmp_path) as transport, serving(ScriptedNode(), sessions=transport.sessions) as address:
        await over_postgres(address, "CREATE TABLE t (a integer)")
        gc.disable()
        try:
            before = owned()
            for _ in range(CONNECTIONS):
                await visit(address)
            left = owned() - before
        finally:
            gc.enable()
    assert {kind.__name__: n for kind, n in left.items() if n > CONNECTIONS / 2} == {}
