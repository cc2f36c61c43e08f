"""PostgreSQL's clients begin at READ COMMITTED, unless the cluster is older than that rule."""

from contextlib import AsyncExitStack
from unittest.mock import AsyncMock, patch

import trio

from mynode.mvcc.cluster_identity import identity_of
from mynode.server.membership.upgrader import Upgrader
from mynode.tools.verification.simulation.in_process import SqlClient
from tests.support.proxied import Client, proxied
from tests.support.trials import founded_by_release

LEVEL = "SHOW transaction_isolation"
DESCRIBED = "SELECT setting, boot_val, reset_val, source FROM pg_settings WHERE name = 'default_transaction_isolation'"
RESETS = ("RESET ALL", "DISCARD ALL", "RESET default_transaction_isolation")
RUN = Upgrader.run


async def levels(site):
    """Those of a new client of the proxy, and of one of MyNode's own."""
    (of_proxy,) = await (await site.connect())(LEVEL)
    ((own,),) = await SqlClient(site.cluster.nodes[1]).execute(LEVEL)
    return of_proxy, own


async def restart(site):
    for node in site.cluster.disks:
        await site.cluster.kill(node)
    await site.cluster.start_all()


async def test_a_new_cluster(nursery, autojump_clock):
    async with proxied(nursery) as site:
        assert await levels(site) == ("read committed", "serializable")
        await restart(site)
        a = await site.connect()
        assert await a("CREATE TABLE t ()", DESCRIBED) == [(*["read committed"] * 3, "default")]
        for reset in RESETS:
            assert await a("SET default_transaction_isolation = serializable", reset, LEVEL) == ["read committed"]
        locally = await a("BEGIN", "SET LOCAL default_transaction_isolation TO DEFAULT", DESCRIBED)
        assert locally == [(*["read committed"] * 3, "session")]
        assert await levels(site) == ("read committed", "serializable")


async def test_a_direct_connection_loses_no_commit_to_a_concurrent_update(nursery, autojump_clock):
    async with proxied(nursery, "CREATE TABLE t AS SELECT 0 AS n") as site:
        a, b = Client(await site.cluster.connect_postgres(), None, nursery), await site.connect()
        await a.stream.send_all(b"\0\0\0\x15\0\3\0\0user\0mynode\0\0")
        await a.answer()
        await a("BEGIN", "SELECT n FROM t")
        await b("UPDATE t SET n = n + 1")
        assert await a("UPDATE t SET n = n + 1", "COMMIT", "SELECT n FROM t") == ["2"]


async def test_a_stored_default_governs_all_clients(nursery, autojump_clock):
    async with proxied(nursery) as site:
        a = await site.connect()
        for level in ("serializable", "read committed"):
            await a(f"ALTER SYSTEM SET default_transaction_isolation = '{level}'")
            assert await levels(site) == (level, level)
        await a("ALTER SYSTEM RESET ALL")
        assert await levels(site) == ("read committed", "serializable")


async def test_the_level_moves_with_the_session(nursery, autojump_clock):
    async with proxied(nursery, "CREATE TABLE t ()") as site:
        a = await site.connect()
        await a("BEGIN", "INSERT INTO t DEFAULT VALUES")
        await site.harm("kill", a.place)
        assert await a("COMMIT", "RESET ALL", DESCRIBED) == [(*["read committed"] * 3, "default")]


async def test_an_older_cluster_in_which_nothing_was_defined(nursery, autojump_clock):
    with patch.object(Upgrader, "run", AsyncMock()):
        async with proxied(nursery) as site:
            await restart(site)
            assert await levels(site) == ("serializable", "serializable")
            with patch.object(Upgrader, "run", RUN):
                await restart(site)
                await trio.sleep(5)
            assert identity_of(site.cluster.nodes[1].newest_view.value) is not None
            assert await (await site.connect())("CREATE TABLE t ()") == []
            assert await levels(site) == ("serializable", "serializable")


async def test_an_older_cluster_stays_serializable(nursery, autojump_clock):
    async with AsyncExitStack() as stack:
        with founded_by_release(4):
            site = await stack.enter_async_context(proxied(nursery, "CREATE TABLE t ()"))
        assert await levels(site) == ("serializable", "serializable")
        await restart(site)
        await trio.sleep(5)
        assert await (await site.connect())("ALTER SYSTEM RESET ALL", *RESETS, LEVEL) == ["serializable"]
        assert await levels(site) == ("serializable", "serializable")
