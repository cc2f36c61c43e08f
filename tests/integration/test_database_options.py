"""Who may connect to a database, and when it can be dropped. The sessions are on three nodes."""

import pytest
import trio

from mynode.base.errors import MyNodeError
from mynode.tools.verification.simulation.in_process import SqlClient
from tests.integration.test_cluster_version import older_cluster, restart
from tests.support.waiting import users


async def connect(cluster, node, user, database):
    """A session in the database, or the SQLSTATE of the refusal."""
    client = SqlClient(cluster.nodes[node])
    client.connection = cluster.nodes[node].front.connect(user)
    try:
        await client.execute(f"SET database = {database}")
    except MyNodeError as error:
        return error.sqlstate
    return client


async def test_limits_of_connections_hold_across_nodes(nursery, autojump_clock):
    set_up = "CREATE USER ada CONNECTION LIMIT 2", "CREATE USER bob", "CREATE DATABASE narrow CONNECTION LIMIT 1"
    async with users(nursery, *set_up) as (cluster, (admin, *_)):
        first = await connect(cluster, 1, "ada", "narrow")
        assert await connect(cluster, 2, "bob", "narrow") == "53300"
        second = await connect(cluster, 2, "ada", "mynode")
        assert await connect(cluster, 3, "ada", "postgres") == "53300"
        assert await second.execute("SET database = postgres") == []
        with pytest.raises(MyNodeError, match='too many connections for database "narrow"'):
            await second.execute("SET database = narrow")
        assert await second.execute("SELECT current_database()") == [("postgres",)]

        first.connection.close()
        await trio.sleep(0.1)
        assert isinstance(await connect(cluster, 2, "bob", "narrow"), SqlClient)
        assert await admin("SET database = narrow", "ALTER DATABASE narrow CONNECTION LIMIT -1") == []
        assert isinstance(await connect(cluster, 3, "ada", "narrow"), SqlClient)


async def test_a_session_that_names_no_database_is_limited_too(nursery, autojump_clock):
    async with users(nursery, "CREATE USER ada CONNECTION LIMIT 0") as (cluster, (admin, *_)):
        client = SqlClient(cluster.nodes[2])
        client.connection = cluster.nodes[2].front.connect("ada")
        for sql in ("SELECT 1", "BEGIN", "SET work_mem = '1MB'"):
            with pytest.raises(MyNodeError, match='too many connections for role "ada"'):
                await client.execute(sql)
        await admin("ALTER ROLE ada CONNECTION LIMIT 1")
        assert await client.execute("SELECT 1") == [(1,)]


async def test_a_role_without_connect_takes_no_place(nursery, autojump_clock):
    set_up = "CREATE USER ada", "CREATE USER bob", "CREATE DATABASE narrow CONNECTION LIMIT 1"
    rights = "REVOKE CONNECT ON DATABASE narrow FROM PUBLIC", "GRANT CONNECT ON DATABASE narrow TO bob"
    async with users(nursery, *set_up, *rights) as (cluster, _):
        assert await connect(cluster, 1, "ada", "narrow") == "42501"
        assert isinstance(await connect(cluster, 2, "bob", "narrow"), SqlClient)


async def test_a_closed_database_lets_in_only_the_node_itself(nursery, autojump_clock):
    async with users(nursery, "CREATE DATABASE shop") as (cluster, (admin, user, _)):
        await user("SET database = shop", "CREATE TEMP TABLE t ()")
        assert await user("ALTER DATABASE shop ALLOW_CONNECTIONS false") == "22023"
        await admin("ALTER DATABASE shop WITH ALLOW_CONNECTIONS false")
        assert await connect(cluster, 1, "mynode", "shop") == "55000"
        assert await user("SELECT count(*) FROM t") == [0]
        user.session.close()
        await trio.sleep(1)
        await admin("ALTER DATABASE shop ALLOW_CONNECTIONS true", "SET database = shop")
        assert await admin("SELECT count(*) FROM pg_class WHERE relname = 't'") == [0]


async def test_a_database_in_use_is_dropped_only_by_force(nursery, autojump_clock):
    set_up = "CREATE USER ada", "CREATE DATABASE shop OWNER ada"
    async with users(nursery, *set_up) as (cluster, (admin, user, _)):
        await user("SET database = shop", "CREATE TABLE sale (n int)", "BEGIN", "INSERT INTO sale VALUES (1)")
        assert await admin("DROP DATABASE shop") == "55006"
        with pytest.raises(MyNodeError, match="must be a superuser to terminate"):
            await (await connect(cluster, 3, "ada", "mynode")).execute("DROP DATABASE shop WITH (FORCE)")
        assert await admin("DROP DATABASE shop WITH (FORCE)") == []
        assert await user("COMMIT") != []
        assert await user("SELECT 1") == "3D000"


async def test_force_drops_a_database_whose_clients_come_back_at_once(nursery, autojump_clock):
    async with users(nursery, "CREATE DATABASE shop") as (cluster, (admin, *_)), trio.open_nursery() as pool:

        async def arrive(node):
            answer = None
            while answer != "3D000":
                await trio.sleep(0.02)
                answer = await connect(cluster, node, "mynode", "shop")

        pool.start_soon(arrive, 2)
        pool.start_soon(arrive, 3)
        await trio.sleep(0.1)
        assert await admin("DROP DATABASE shop WITH (FORCE)") == []


async def test_a_drop_waits_for_a_session_that_is_leaving(nursery, autojump_clock):
    async with users(nursery, "CREATE DATABASE shop") as (_, (admin, user, _)):
        await user("SET database = shop")
        dropping = await admin.waits("DROP DATABASE shop")
        await user("RESET database")
        assert await dropping.result() == []


async def test_a_node_that_is_behind_gives_a_new_session_the_newest_defaults(nursery, autojump_clock):
    async with users(nursery) as (cluster, (admin, _, late)):
        await cluster.crash(late.node)
        await admin("ALTER SYSTEM SET search_path = tenant")
        assert await SqlClient(await cluster.start(late.node)).execute("SHOW search_path") == [("tenant",)]


async def test_an_older_cluster_keeps_its_aliases_until_they_are_dropped(nursery, autojump_clock):
    client = await restart(await older_cluster(nursery), 1, 2, 3)
    await trio.sleep(2)
    await client.execute("SET database = postgres")
    assert await client.execute("SELECT current_database(), count(*) FROM postgres.public.t") == [("mynode", 0)]
    with pytest.raises(MyNodeError, match="already exists"):
        await client.execute("CREATE DATABASE postgres")
    for sql in ("DROP DATABASE postgres", "SELECT FROM t", "CREATE DATABASE postgres", "SET database = postgres"):
        await client.execute(sql)
    assert await client.execute("SELECT current_database(), to_regclass('t')") == [("postgres", None)]
    assert await client.execute("SELECT datname FROM pg_database ORDER BY 1") == [("mynode",), ("postgres",)]


async def test_a_large_copy_is_one_snapshot_while_the_source_is_written(nursery, autojump_clock, monkeypatch):
    monkeypatch.setattr("mynode.mvcc.writeset.SPILLED_WRITES_BYTES", 20_000)
    async with users(nursery, "CREATE DATABASE shop") as (_, (writer, admin, reader)):
        await writer("SET database = shop", "CREATE TABLE t (id serial PRIMARY KEY, n int, pad text UNIQUE)")
        assert await writer("INSERT INTO t (n, pad) SELECT 0, md5(g::text) FROM generate_series(1, 3000) g") == []
        copying = admin.begins("CREATE DATABASE copy TEMPLATE shop")
        for _ in range(20):
            assert await writer("UPDATE t SET n = n + id - 1500 WHERE id IN (1, 2999)") == []
        assert await copying.result(60) == []
        assert await admin("ALTER DATABASE shop RENAME TO old") == "55006"
        assert await admin("ALTER DATABASE copy RENAME TO new") == []
        assert await reader("SET database = new", "SELECT count(*), sum(n) FROM t") == [(3000, 0)]
        assert await reader("INSERT INTO t (pad) VALUES ('') RETURNING id") == [3001]
        assert await reader("INSERT INTO t (pad) VALUES (md5('2999'))") == "23505"
