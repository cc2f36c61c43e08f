"""Sessions whose statements reach a node together, so that they form batches."""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import replace
from itertools import count

import pytest
import trio
from trio.testing import wait_all_tasks_blocked

from mynode.actors.sql_session.actor import StatementRunner
from mynode.actors.sql_session.open_session import DEFAULT_TIMEOUTS, OpenSession, Timeouts
from mynode.base.pausing import Pause, counted_turns
from mynode.session.api import Row, StatementReply, StatementRequest, Value
from mynode.tools.verification.simulation.in_process import InProcessCluster, SqlClient

INSERT = "INSERT INTO t VALUES (?, 0)"
COUNT = "SELECT count(*) FROM t"
OPENING = "SHOW is_superuser"


def watch_batches(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """The statements that have succeeded without a task of their own, except for a single pause."""
    answered: list[str] = []
    long_waits = Counter()
    end, wait_long = OpenSession.end, StatementRunner._wait_long

    def ended(session, now, final, runs):
        if final.error is None and session.request.sql != OPENING and long_waits[session.activity] <= 1:
            answered.append(session.request.sql)
        return end(session, now, final, runs)

    def waited(self, session, effect):
        long_waits[session.activity] += 1 if effect == Pause() else 2
        return wait_long(self, session, effect)

    monkeypatch.setattr(OpenSession, "end", ended)
    monkeypatch.setattr(StatementRunner, "_wait_long", waited)
    return answered


def run_all_alone(monkeypatch: pytest.MonkeyPatch) -> None:
    """From now on, each statement commits with an entry of its own."""
    monkeypatch.setattr("mynode.session.group_commit._may_join", lambda *_: False)


class Crowd:
    """Numbered sessions on one connection to a follower, or to the only node. `other` is a session on the leader."""

    def __init__(self, cluster: InProcessCluster, leader: int) -> None:
        self.cluster = cluster
        self.node_id = leader % len(cluster.nodes) + 1
        self.node = cluster.nodes[self.node_id]
        self.connection = self.node.front.connect()
        self.other = SqlClient(cluster.nodes[leader])
        self._sequences = count(1)
        self._rows: dict[bytes, Sequence[Row]] = {}

    def request(self, session: int, sql: str, *parameters: Value) -> StatementRequest:
        return StatementRequest(session.to_bytes(16), next(self._sequences), sql, parameters, 20_000, False, 0)

    def inserts(self, *keys: int) -> list[StatementRequest]:
        return [self.request(session, INSERT, key) for session, key in enumerate(keys)]

    async def replies(self, number: int) -> list[StatementReply]:
        """The last parts of the next replies, each with the rows of all parts."""
        replies: list[StatementReply] = []
        while len(replies) < number:
            for part in await self.connection.replies():
                rows = [*self._rows.pop(part.session_id, ()), *part.rows]
                if part.is_final or part.parameter_types is not None:
                    replies.append(replace(part, rows=rows))
                else:
                    self._rows[part.session_id] = rows
        return replies

    async def answers(self, number: int) -> list[list[Row] | str]:
        """The rows or the SQLSTATE of the next replies, by session."""
        replies = sorted(await self.replies(number), key=lambda reply: reply.session_id)
        return [reply.error.sqlstate if reply.error else list(reply.rows) for reply in replies]

    async def run(self, requests: Sequence[StatementRequest]) -> list[list[Row] | str]:
        self.connection.submit(requests)
        answers = await self.answers(len(requests))
        await wait_all_tasks_blocked()
        return answers

    async def open(self, sessions: int) -> None:
        """The first statement of a session takes longer to arrive, so it could miss its group."""
        await self.run([self.request(session, OPENING) for session in range(sessions)])

    async def both(self, sql: str) -> list[list[Row] | str]:
        return await self.run([self.request(0, sql), self.request(1, sql)])

    async def script(self, session: int, script: str) -> list[list[Row] | str]:
        return [(await self.run([self.request(session, sql)]))[0] for sql in script.split("; ")]

    def isolate(self) -> None:
        self.cluster.network.partition([self.node_id], sorted(self.cluster.nodes.keys() - {self.node_id}))

    async def fall_behind(self) -> None:
        """Isolate the node until it needs a snapshot. The leader must not keep its log for it."""
        self.isolate()
        for _ in range(60):
            await self.other.execute(f"UPDATE t SET n = n + 1 RETURNING '{'x' * 200}'")
        leader = self.cluster.nodes[await self.cluster.leader()]
        for key in count(10):
            if (await leader.status()).first_log_index > 10:
                break
            await self.other.execute(INSERT, key)
            await trio.sleep(0.05)


@asynccontextmanager
async def crowd_on(size: int, timeouts: Timeouts = DEFAULT_TIMEOUTS) -> AsyncIterator[Crowd]:
    with counted_turns(1_000), trio.fail_after(60):
        async with trio.open_nursery() as nursery:
            cluster = InProcessCluster(
                size, seed=1, nursery=nursery, checkpoint_entries=10, segment_bytes=4_096, timeouts=timeouts
            )
            await cluster.start_all()
            crowd = Crowd(cluster, await cluster.leader())
            await crowd.script(0, "CREATE TABLE t (id INTEGER PRIMARY KEY, n BIGINT); CREATE SEQUENCE s")
            await crowd.open(3)
            yield crowd
            nursery.cancel_scope.cancel()
