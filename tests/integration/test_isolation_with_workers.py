"""The scripts of isolation run on a node, at each level. Workers change no answer, and no wait for a lock.

The scripts' own answers are those of sessions without locks. So the reference is a node without workers.
"""

import struct
from math import inf

import pytest
import trio

from mynode.tools.verification.simulation.in_process import InProcessCluster
from tests.scripts.test_isolation_scripts import ISOLATION
from tests.support.proxied import Client

LEVELS = ("read committed", "repeatable read", "serializable")
STEP_S = 0.1
"""A statement that takes longer waits for a lock."""


def lines_of(script):
    blocks = (block.partition("\n----")[0] for block in script.strip("\n").split("\n\n"))
    return [line.split(": ", 1) for block in blocks if not block.startswith("#") for line in block.splitlines()]


async def connect(cluster, database, nursery):
    stream = await cluster.connect_postgres(1)
    body = struct.pack("!HH", 3, 0) + f"user\0mynode\0database\0{database}\0\0".encode()
    await stream.send_all((len(body) + 4).to_bytes(4) + body)
    client = Client(stream, None, nursery)
    await client.answer()
    return client


async def run_script(cluster, lines, level):
    """For each session, its answers, each with the line during which it came."""
    clients, queues, answers, step = {}, {}, {}, 0

    async def follow(client, statements, answered):
        async for sql in statements:
            answered.append((sql, await client(sql), client.tag, step))

    async with trio.open_nursery() as nursery:
        for name in dict(lines):
            client = clients[name] = await connect(cluster, level.replace(" ", "_"), nursery)
            await client(f"SET default_transaction_isolation = '{level}'")
            queues[name], statements = trio.open_memory_channel(inf)
            nursery.start_soon(follow, client, statements, answers.setdefault(name, []))
        in_workers = [pid for each in cluster.registries(1)[1:] for pid in each.backends.by_pid]
        assert len(in_workers) >= len(clients) * bool(cluster.spawners)
        for name, sql in lines:
            step += 1
            queues[name].send_nowait(sql)
            await trio.sleep(STEP_S)
        nursery.cancel_scope.cancel()
    for client in clients.values():
        await client.stream.aclose()
    await trio.sleep(STEP_S)
    return answers


async def run_levels(lines, workers):
    async with trio.open_nursery() as nursery:
        cluster = InProcessCluster(1, seed=1, nursery=nursery, workers=lambda _: workers)
        await cluster.start_all()
        await cluster.leader()
        await trio.sleep(1)
        owner = await connect(cluster, "mynode", nursery)
        assert await owner(*(f"CREATE DATABASE {level.replace(' ', '_')}" for level in LEVELS)) == []
        answers = {level: await run_script(cluster, lines, level) for level in LEVELS}
        nursery.cancel_scope.cancel()
    return answers


@pytest.mark.parametrize("path", ISOLATION, ids=lambda path: path.stem)
async def test_two_workers_answer_and_wait_as_one_process_does(autojump_clock, path):
    lines = lines_of(path.read_text())
    expected = await run_levels(lines, 0)
    assert all(answers for sessions in expected.values() for answers in sessions.values())
    assert await run_levels(lines, 2) == expected
