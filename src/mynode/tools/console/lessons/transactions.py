"""Lessons about what clients see."""

from __future__ import annotations

from random import Random
from typing import Final

import trio

from mynode.base.errors import NoQuorumError
from mynode.base.invariant import invariant, unreachable
from mynode.base.sql_errors import SerializationFailureError
from mynode.client.client import open_client
from mynode.tools.console.lessons.consensus import prepare
from mynode.tools.console.lessons.stage import SEED, Stage

_BALANCE: Final = "SELECT balance FROM account WHERE name = 'Ada'"
_DEPOSIT: Final = "UPDATE account SET balance = balance + 10 WHERE name = '{}' RETURNING balance"


async def stale_read(stage: Stage) -> None:
    """An old leader that does not know of its successor refuses to answer."""
    old = await prepare(stage)
    await stage.run("INSERT INTO note VALUES (1, 'old')")
    await trio.sleep(0.2)
    with_it, *others = [node for node in stage.cluster.nodes if node != old]
    stage.step(
        "The leader is cut off",
        f"The network breaks in two: nodes {old} and {with_it} here, three nodes there. Node {old} leads a minority "
        "now, so it can commit nothing. After a second, it gives up.",
    )
    stage.cluster.network.partition([old, with_it], others)
    await stage.until(lambda: any(stage.cluster.nodes[node].raft.leader_id in others for node in others))
    new = next(node for node in others if stage.cluster.nodes[node].raft.leader_id == node)
    await stage.until(lambda: not stage.cluster.nodes[old].raft.leads)
    stage.step(
        "The majority goes on",
        f"The three elect node {new}, and a client changes the row there.",
    )
    await stage.run("UPDATE note SET words = 'new' WHERE id = 1", at=new)
    await trio.sleep(0.01)
    stage.step(
        "Someone asks the old leader",
        f"Another client reads the row at node {old}, which has only the old value. Returning it would be a stale "
        f"read. But before every read, a majority must confirm who leads. Node {old} cannot reach a majority, so the "
        "client gets an error instead of old data.",
    )
    # The first client knows of the newer value, so the node would only wait for that.
    async with open_client([stage.cluster.transports()[old - 1]], random=Random(SEED + 1)) as other:
        try:
            await other.execute("SELECT words FROM note WHERE id = 1", timeout=1)
        except NoQuorumError:
            pass
        else:
            unreachable("there is no stale read")
    stage.step(
        "The network is repaired",
        f"Node {old} learns of the newer term and follows. The same query now finds the new value.",
    )
    stage.cluster.network.heal()
    await stage.until(lambda: stage.cluster.nodes[old].raft.leader_id == new)
    invariant(await stage.run("SELECT words FROM note WHERE id = 1", at=old) == "new", "the new value is found")
    await trio.sleep(0.05)


async def write_skew(stage: Stage) -> None:
    """Two doctors go home at the same time."""
    leader = await prepare(stage)
    await stage.run("CREATE TABLE doctor (name TEXT PRIMARY KEY, on_call BOOLEAN)")
    await stage.run("INSERT INTO doctor VALUES ('Ada', true), ('Grace', true)")
    await trio.sleep(0.2)
    count = "SELECT count(*) FROM doctor WHERE on_call"
    first, second = (stage.client.session(node=node % 5) for node in (leader, leader + 1))
    async with first, second:
        stage.step(
            "Two doctors are on call",
            "At least one must stay. Both want to go home, and both programs first ask how many are on call, each in "
            "its own transaction, at different nodes.",
        )
        for session in (first, second):
            await session.begin()
            invariant((await session.execute(count)).rows == [(2,)], "two are on call")
        stage.step(
            "Both see two",
            "So each program takes its own doctor off the list. They change different rows, so neither is in the "
            "other's way.",
        )
        await first.execute("UPDATE doctor SET on_call = false WHERE name = 'Ada'")
        await second.execute("UPDATE doctor SET on_call = false WHERE name = 'Grace'")
        stage.step("The first commits", "Ada's transaction is the first in the log, and it counts. Ada goes home.")
        before = stage.last(leader)
        await first.commit()
        invariant(stage.last(leader) == before + 1, "the first transaction is an entry")
        stage.step(
            "The second is refused",
            "Before Grace's transaction can commit, the cluster checks whether what it has read is still true. It is "
            "not: only one doctor is on call now. So it gets no entry in the log, and the client gets the error "
            "40001: try again.",
        )
        try:
            await second.commit()
        except SerializationFailureError:
            pass
        else:
            unreachable("the second transaction is refused")
        invariant(stage.last(leader) == before + 1, "the second transaction gets no entry")
    stage.step(
        "One doctor stays",
        "The program runs the transaction again, sees that one doctor is left, and keeps Grace on call. At the "
        "two weaker isolation levels, both would have gone home. That mistake is called write skew.",
    )
    invariant(await stage.run(count) == 1, "one doctor stays")
    await trio.sleep(0.02)


async def levels(stage: Stage) -> None:
    """At each level, a transaction waits for a row, and another one commits a change of what it has read."""
    leader = await prepare(stage)
    await stage.run("CREATE TABLE account (name TEXT PRIMARY KEY, balance INTEGER)")
    await stage.run("INSERT INTO account VALUES ('Ada', 100), ('Grace', 100)")
    await trio.sleep(0.2)
    first, second = (stage.client.session(node=node % 5) for node in (leader, leader + 1))
    answers: list[object] = []

    async def ask(sql: str) -> None:
        try:
            answers.extend(row[0] for row in (await second.execute(sql)).rows)
        except SerializationFailureError as error:
            answers.append(error.sqlstate)
            await second.rollback()

    async def both_deposit(level: str, tasks: trio.Nursery) -> None:
        await second.execute(f"BEGIN ISOLATION LEVEL {level}")
        await ask(_BALANCE)
        await first.begin()
        await first.execute(_DEPOSIT.format("Ada"))
        tasks.start_soon(ask, _DEPOSIT.format("Ada"))
        await trio.sleep(0.03)

    async def read_and_deposit_elsewhere(level: str) -> None:
        await second.execute(f"BEGIN ISOLATION LEVEL {level}")
        await ask(_BALANCE)
        await first.execute(_DEPOSIT.format("Ada"))
        await ask(_BALANCE)
        await ask(_DEPOSIT.format("Grace"))
        await ask("COMMIT")
        await trio.sleep(0.01)

    async with first, second:
        stage.step(
            "Writers wait for each other",
            "Ada has 100. One program reads that. Another, at a different node, adds 10 and has not committed yet. Now "
            "the first wants to add 10 too. The leader keeps the locks of all nodes, and lets it wait. That is the "
            "same at every level.",
        )
        async with trio.open_nursery() as tasks:
            await both_deposit("READ COMMITTED", tasks)
            invariant(answers == [100], "the second writer waits")
            stage.step(
                "READ COMMITTED goes on",
                "The lock's holder commits. The waiting statement runs again on the new balance, and makes it 120, "
                "although its transaction has just read 100. Each statement sees what was committed before it.",
            )
            await first.commit()
        await second.commit()
        stage.step(
            "REPEATABLE READ refuses",
            "The same again, one level up. Now the transaction keeps one view, in which Ada has 120. It cannot change "
            "a row that has changed since, so its wait ends with the error 40001: try again. SERIALIZABLE would too.",
        )
        async with trio.open_nursery() as tasks:
            await both_deposit("REPEATABLE READ", tasks)
            await first.commit()
        stage.step(
            "REPEATABLE READ allows other rows",
            "The program reads Ada's balance twice, and gets 130 both times, though the other has added 10 in between. "
            "Then it writes to Grace's account. Nobody else has changed that row, so it commits, even if what it "
            "writes depends on the outdated 130.",
        )
        await read_and_deposit_elsewhere("REPEATABLE READ")
        stage.step(
            "SERIALIZABLE checks every read",
            "The same at the strongest level. The COMMIT fails with 40001, because Ada's balance has changed since "
            "it was read. So whatever commits could have run alone. In return, programs must be ready to try again.",
        )
        await read_and_deposit_elsewhere("SERIALIZABLE")
    invariant(answers == [100, 120, 120, "40001", 130, 130, 110, 140, 140, 120, "40001"], "each level acts as told")


async def retry(stage: Stage) -> None:
    """An answer is lost, and the client asks another node."""
    leader = await prepare(stage)
    await stage.run("CREATE TABLE counter (n INTEGER)")
    await stage.run("INSERT INTO counter VALUES (0)")
    await trio.sleep(0.2)
    async with stage.client.session() as session:
        await session.execute("SELECT n FROM counter")
        here = next(node for node in stage.cluster.nodes if stage.cluster.nodes[node].front.session_count)
        before = stage.commit(leader)
        stage.step(
            "A client counts",
            f"A client sends UPDATE counter SET n = n + 1 to node {here}. From now on, that node's answers get lost "
            "on their way to clients.",
        )
        stage.cluster.muted.add(here)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(session.execute, "UPDATE counter SET n = n + 1")
            await stage.until(lambda: stage.commit(leader) > before)
            stage.step(
                "Written, but who knows?",
                "The write is committed on all nodes. But the client has no answer, and cannot tell whether the node "
                "died before the write or after it. Giving up may lose the write; repeating it may apply it twice.",
            )
            stage.say(f"the answer of node {here} is lost")
            await trio.sleep(0.5)
            stage.step(
                "The client asks another node",
                "MyNode's client moves its session to another node, and asks what has become of the statement with "
                "this number. The cluster remembers each session's last write, so this node returns the first answer.",
            )
        invariant(session.address != stage.cluster.address(here), "another node has answered")
    stage.step("It counted once", "The counter is 1, not 2.")
    invariant(await stage.run("SELECT n FROM counter") == 1, "it was applied once")
    await trio.sleep(0.02)
