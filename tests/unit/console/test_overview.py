"""The overview's queries, which run as the console's user in the databases of other roles."""

from contextlib import asynccontextmanager
from random import Random

from mynode.client.client import open_client
from mynode.client.options import ClientOptions
from mynode.tools.console import overview
from tests.support.waiting import users

OVERLOAD = "CREATE FUNCTION public.pg_table_size(oid) RETURNS bigint LANGUAGE sql AS 'SELECT -1'"


async def test_it_calls_no_functions_of_the_database(nursery, autojump_clock, monkeypatch):
    async with users(nursery, "CREATE TABLE t (n int)", OVERLOAD) as (cluster, _):

        @asynccontextmanager
        async def connect(*_, **__):
            async with open_client(cluster.transports(), ClientOptions(), random=Random(2)) as client:
                yield client

        monkeypatch.setattr(overview, "connect", connect)
        found = await overview.overview({1: "node"}, "mynode")
    assert found["errors"] == []
    assert found["statements"]
    assert [(name, size >= 0) for _, _, name, _, size, _ in found["tables"]] == [("t", True)]
