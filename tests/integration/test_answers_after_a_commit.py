"""What a client is told if something goes wrong between a commit and its answer."""

from io import StringIO
from random import Random

import pytest
import trio

from mynode.actors.state_machine.state_access import StateAccess
from mynode.base.errors import MyNodeError
from mynode.base.sql_errors import NotRepeatableError
from mynode.client.client import open_client
from mynode.client.options import ClientOptions
from mynode.server.rpc.bridge import await_in_asyncio, open_bridge
from mynode.server.rpc.execute import _answer
from mynode.session.api import StatementRequest
from mynode.tools.shell.printer import Printer
from mynode.tools.shell.shell import Shell
from mynode.tools.verification.simulation.in_process import LATENCY_S
from tests.support.waiting import unpin, users

TABLE = "CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER)", "INSERT INTO t VALUES (1, 0)"
FILL = "INSERT INTO t SELECT g, 0 FROM generate_series(2, 201) g RETURNING repeat('x', 100000)"
CHANGE = "UPDATE t SET n = n + 1 WHERE id = 1"


async def without_first_answer(cluster, user, other, sql):
    """The user's node dies when the statement has committed, and the client asks another node."""
    unpin(user.session)
    cluster.clocks[user.node].disk_delay_s = 0.1
    running = user.begins(sql)
    version = cluster.nodes[other.node].newest_view.value.version
    while cluster.nodes[other.node].newest_view.value.version == version:  # noqa: ASYNC110
        await trio.sleep(LATENCY_S / 4)
    await cluster.kill(user.node)
    return await running.result(60)


async def test_lock_of_a_statement_whose_node_died(nursery, autojump_clock):
    async with users(nursery, *TABLE) as (cluster, (other, user, _)):
        await trio.sleep(1)
        answer = await without_first_answer(cluster, user, other, f"{CHANGE} RETURNING pg_try_advisory_lock(id)")
        await trio.sleep(10)
        assert await other("SELECT n, pg_try_advisory_lock(id) FROM t") == [(1, True)]
        assert (answer, await user(CHANGE)) == ("40003", [])


@pytest.mark.parametrize("before", ["", "SELECT 1", "CREATE TEMP TABLE own ()"], ids=["new", "plain", "bound"])
async def test_write_whose_rows_were_lost(nursery, autojump_clock, before):
    async with users(nursery, *TABLE) as (cluster, (other, user, _)):
        user.session.close()
        if before:
            await user(before)
        await trio.sleep(1)
        assert await without_first_answer(cluster, user, other, FILL) == "40003"
        assert await user("SELECT count(*) FROM t") == [201]


async def test_timeout_while_a_trace_is_collected(nursery, autojump_clock):
    async with users(nursery, *TABLE) as (cluster, (other, user, absent)):
        await user("SET statement_timeout = 200")
        cluster.network.partition([absent.node], [other.node, user.node])
        answer = await user(f"EXPLAIN (ANALYZE, TRACE) {CHANGE}")
        assert (answer, await other("SELECT n FROM t")) == ([], [1])


async def test_retry_of_execute_whose_argument_fails_now(nursery, autojump_clock):
    free = "CREATE FUNCTION free_id() RETURNS bigint STABLE LANGUAGE sql AS 'SELECT 1 / count(*) FROM t WHERE n = 0'"
    async with users(nursery, *TABLE, free) as (cluster, (other, user, _)):
        await user("PREPARE take(int) AS UPDATE t SET n = 1 WHERE id = $1 RETURNING id")
        await trio.sleep(1)
        answer = await without_first_answer(cluster, user, other, "EXECUTE take(free_id())")
        assert (answer, await other("SELECT n FROM t")) == ([1], [1])


@pytest.mark.parametrize(
    ("sql", "expected"),
    [
        (FILL, ("40003", [201])),
        ("SELECT * FROM fill()", ("40003", [201])),
        ("SELECT repeat('returning', 10000) FROM generate_series(1, 2000)", ("08001", [1])),
    ],
    ids=["returning", "function", "query"],
)
async def test_stream_whose_node_died(nursery, autojump_clock, sql, expected):
    function = f"CREATE FUNCTION fill() RETURNS SETOF text LANGUAGE sql AS $${FILL}$$"
    async with (
        users(nursery, *TABLE, function) as (
            cluster,
            (other, user, _),
        ),
        open_client([cluster.transports()[user.node - 1]], ClientOptions(), random=Random(2)) as client,
        client.stream(sql) as rows,
    ):
        await cluster.kill(user.node)
        with pytest.raises(MyNodeError) as raised:
            _ = [batch async for batch in rows]
        assert (raised.value.sqlstate, await other("SELECT count(*) FROM t")) == expected


@pytest.mark.parametrize(
    ("sql", "expected"),
    [
        (f"{CHANGE} RETURNING repeat('x', 4000000)", ("40003", [1])),
        (f"WITH c AS ({CHANGE}) SELECT repeat('x', 100000) FROM generate_series(1, 50)", ("40003", [1])),
        (f"{CHANGE} RETURNING set_config('a.b', 'c', false)", ("40003", [1])),
        ("SELECT repeat('x', 4000000)", ("54000", [0])),
        ("SELECT set_config('a.b', 'c', false)", ("0A000", [0])),
        ("LISTEN a", ("0A000", [0])),
    ],
    ids=["long_value", "many_rows", "setting", "long_query", "only_setting", "listen"],
)
async def test_result_that_a_unary_call_refuses(nursery, autojump_clock, sql, expected):
    async with users(nursery, *TABLE) as (cluster, (user, _, _)):
        connection = cluster.nodes[user.node].front.connect()
        request = StatementRequest(bytes(16), 1, sql, (), 30_000, False, 0, transaction=0)
        async with open_bridge():
            with pytest.raises(MyNodeError) as raised:
                await await_in_asyncio(_answer(request, connection))
        assert (raised.value.sqlstate, await user("SELECT n FROM t")) == expected


async def test_late_entry_of_a_query_that_has_run_again(nursery, autojump_clock, monkeypatch):
    """The entry of the first attempt reaches the leader after the second one's."""
    function = f"CREATE FUNCTION change() RETURNS int LANGUAGE sql AS '{CHANGE} RETURNING n'"
    async with users(nursery, *TABLE, function) as (cluster, (other, user, _)):
        await user("CREATE TEMPORARY TABLE once AS SELECT 1")
        unpin(user.session)
        propose = StateAccess.propose

        def pause_and_propose(*arguments):
            monkeypatch.undo()
            cluster.network.pause(user.node)
            return propose(*arguments)

        monkeypatch.setattr(StateAccess, "propose", pause_and_propose)
        answer = await user("SELECT change() FROM once")
        cluster.network.resume(user.node)
        await trio.sleep(1)
        assert (answer, await other("SELECT n FROM t")) == ([1], [1])


@pytest.mark.parametrize(
    ("end", "expected"), [("COMMIT AND CHAIN", [1]), ("ROLLBACK WORK AND CHAIN", [0])], ids=["commit", "rollback"]
)
async def test_chained_transaction_whose_connection_broke(nursery, autojump_clock, end, expected):
    async with users(nursery, *TABLE) as (cluster, (other, user, _)):
        await user("BEGIN", CHANGE)
        cluster.muted.add(user.node)
        ending = await user.waits(end)
        cluster.hang_up(user.node)
        cluster.muted.clear()
        assert await ending.result() == []
        assert await user(CHANGE, "ROLLBACK") == []
        assert await other("SELECT n FROM t") == expected


@pytest.mark.parametrize(
    "opening",
    [
        ["BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY"],
        ["BEGIN", "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ", "SET LOCAL transaction_read_only = on"],
    ],
    ids=["begin", "set"],
)
async def test_chain_after_a_lost_node_keeps_the_modes(nursery, autojump_clock, opening):
    names = "transaction_isolation", "transaction_read_only", "default_transaction_read_only"
    modes = "SELECT " + ", ".join(f"current_setting('{name}')" for name in names)
    async with users(nursery, *TABLE) as (cluster, (_, user, _)):
        assert await user(*opening, "SET default_transaction_read_only = on") == []
        await cluster.kill(user.node)
        assert await user(modes) == "40001"
        await cluster.start(user.node)
        assert await user("ROLLBACK AND CHAIN", "ROLLBACK AND CHAIN", modes) == [("repeatable read", "on", "off")]
        assert await user("COMMIT", CHANGE) == []


async def test_execute_many_of_statements_that_write_and_return_rows(nursery, autojump_clock):
    function = f"CREATE FUNCTION change(int) RETURNS int LANGUAGE sql AS '{CHANGE} RETURNING n'"
    async with users(nursery, *TABLE, function) as (_, (user, _, _)):
        with pytest.raises(NotRepeatableError):
            await user.session.execute_many("SELECT change(?)", [(1,), (1,)])
        assert await user("SELECT n FROM t") == [0]
        sql = "WITH c AS (UPDATE t SET n = n + ? RETURNING n) SELECT n FROM c"
        assert (await user.session.execute_many(sql, [(1,), (2,)])).rows == [(1,), (3,)]


async def test_write_of_a_pooled_session_that_changes_a_setting(nursery, autojump_clock):
    async with (
        users(nursery, *TABLE) as (cluster, (other, _, _)),
        open_client(cluster.transports(), ClientOptions(), random=Random(2)) as client,
    ):
        with pytest.raises(MyNodeError, match="no lasting effect") as raised:
            await client.execute(f"DO $$BEGIN SET timezone = 'Asia/Tokyo'; {CHANGE}; END$$")
        assert (raised.value.sqlstate, await other("SELECT n FROM t")) == ("40003", [1])


async def test_first_statement_of_a_shell_whose_nodes_do_not_answer(nursery, autojump_clock):
    async with (
        users(nursery, *TABLE) as (cluster, (other, _, _)),
        open_client(cluster.transports(), ClientOptions(), random=Random(2)) as client,
    ):
        shell = Shell(client, Printer(StringIO(), StringIO(), output_format="table"))
        await client.execute("SELECT 1")
        cluster.muted.update(cluster.nodes)
        await shell.run(CHANGE)
        cluster.muted.clear()
        assert (shell.failure.sqlstate, await other("SELECT n FROM t")) == ("40003", [1])
