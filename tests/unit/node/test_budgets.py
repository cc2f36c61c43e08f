"""The work of three nodes, and of their proxy, for one transaction. `tests/test_lines.py` counts in real processes.

Virtual time makes the counts repeatable. They may only go down: a better figure replaces its budget, plus a tenth.
"""

import socket
from collections import Counter
from contextlib import AsyncExitStack
from pathlib import Path
from random import Random

import pytest
import trio

import mynode
from benches.counting import Counts
from mynode.client.proxy import Route, open_proxy
from mynode.loop.dispatcher import Dispatcher
from mynode.server.postgres.server import PostgresServer
from mynode.tools.verification.simulation.in_process import InProcessCluster, SqlClient
from tests.integration.test_postgres_pipelines import SYNC, execute, message, parse, query

SCHEMA = (
    "CREATE TABLE accounts (id integer PRIMARY KEY, balance integer NOT NULL)",
    # Without a key, the rows of transactions that begin at the same virtual time would get the same id, and wait.
    "CREATE TABLE history (account integer PRIMARY KEY, delta integer, at timestamp)",
    "CREATE TABLE orders (id serial PRIMARY KEY, account integer NOT NULL REFERENCES accounts)",
    "INSERT INTO accounts SELECT n, 0 FROM generate_series(1, 200) AS n",
)
SIMPLE_UPDATE = (
    "BEGIN",
    "UPDATE accounts SET balance = balance + 1 WHERE id = $1",
    "SELECT balance FROM accounts WHERE id = $1",
    "INSERT INTO history VALUES ($1, 1, CURRENT_TIMESTAMP)",
    "COMMIT",
)
ORM = (
    "BEGIN",
    "SELECT accounts.id, accounts.balance FROM accounts WHERE accounts.id = {} LIMIT 21 FOR UPDATE",
    "SAVEPOINT s1",
    "INSERT INTO orders (account) VALUES ({}) RETURNING orders.id",
    "RELEASE SAVEPOINT s1",
    "UPDATE accounts SET balance = 5 WHERE accounts.id = {}",
    "COMMIT",
)
BUDGETS = {
    # script, clients, way, level: bytecodes, task switches, messages, messages between nodes
    ("simple-update", 1, "direct", "read committed"): (71_000, 38, 42, 9),
    ("simple-update", 1, "direct", "serializable"): (71_000, 37, 42, 9),
    ("simple-update", 16, "direct", "read committed"): (43_000, 22, 16, 2),
    ("simple-update", 1, "proxy", "read committed"): (87_000, 68, 45, 9.5),
    ("orm", 1, "direct", "read committed"): (90_000, 49, 48, 11),
}
SOURCE = str(Path(mynode.__file__).parent)


async def ask(stream, data):
    await stream.send_all(data)
    received = b""
    while received[-6:-1] != b"Z\0\0\0\5":
        received += await stream.receive_some()
    assert b"SERROR" not in received, received


def requests(script, account):
    if script == "orm":
        return [query(sql.format(account)) for sql in ORM]
    return [
        execute(*[str(account)] * ("$1" in sql), statement=f"s{number}") + SYNC
        for number, sql in enumerate(SIMPLE_UPDATE)
    ]


async def connect(server, level, nursery, stack):
    with socket.create_server(("127.0.0.1", 0)) as listener:
        pair = socket.create_connection(listener.getsockname()), listener.accept()[0]
    ours, its = (trio.SocketStream(stack.enter_context(trio.socket.from_stdlib_socket(each))) for each in pair)
    nursery.start_soon(server.serve, its)
    settings = f"user\0mynode\0default_transaction_isolation\0{level}\0\0"
    await ask(ours, message(b"", b"\0\3\0\0", settings.encode()))
    await ask(ours, b"".join(parse(sql, f"s{number}") for number, sql in enumerate(SIMPLE_UPDATE)) + SYNC)
    return ours


async def run_all(streams, script, rounds):
    async def run(number, stream):
        for round_ in rounds:
            for request in requests(script, 1 + number + len(streams) * round_):
                await ask(stream, request)

    async with trio.open_nursery() as clients:
        for each in enumerate(streams):
            clients.start_soon(run, *each)


async def cluster_has_caught_up(cluster):
    """A follower that connects late would be left out, or be counted with its work on the set-up."""
    version = max(node.newest_view.value.version for node in cluster.nodes.values())
    for node in cluster.nodes.values():
        await node.slots.view_of(version)


async def work_for(script, clients, way, level):
    """The counts of `Counts`, and the messages between nodes, for one transaction."""
    async with AsyncExitStack() as stack:
        nursery = await stack.enter_async_context(trio.open_nursery())
        stack.callback(nursery.cancel_scope.cancel)
        cluster = InProcessCluster(3, seed=1, nursery=nursery)
        await cluster.start_all()
        leader = cluster.nodes[await cluster.leader()]
        for sql in SCHEMA:
            await SqlClient(leader).execute(sql)
        if way == "direct":
            server = PostgresServer(leader.front, Random(1))
        else:
            clusters = {"": ([cluster.relay_transport(cluster.address(leader.node_id))], None)}
            server = await stack.enter_async_context(
                open_proxy(clusters, route=Route.LEADER, random=Random(1), dispatcher=Dispatcher())
            )
        sessions = await stack.enter_async_context(trio.open_nursery())
        stack.callback(sessions.cancel_scope.cancel)
        streams = [await connect(server, level, sessions, stack) for _ in range(clients)]
        await run_all(streams, script, range(rounds := 4 if clients == 1 else 2))
        await cluster_has_caught_up(cluster)
        sent = Counter()
        for node in cluster.nodes.values():
            stack.enter_context(node.counting(sent))
        counts = Counts(by_function=True)
        try:
            await run_all(streams, script, range(rounds, 2 * rounds))
        finally:
            found = counts.end() | {"between nodes": sent.total()}
    return {name: count / (clients * rounds) for name, count in found.items()}


@pytest.mark.parametrize("cell", BUDGETS, ids=lambda cell: " ".join(map(str, cell)))
async def test_a_transaction_stays_within_its_budget(cell, autojump_clock):
    """Only MyNode's own bytecodes count. The task switches include those of the clients and the simulated network."""
    work = await work_for(*cell)
    own = sum(count for name, count in work.items() if name.startswith(SOURCE) and "/verification/" not in name)
    found = round(own), work["task switches"], work["messages"], work["between nodes"]
    assert all(count <= budget for count, budget in zip(found, BUDGETS[cell], strict=True)), found
