"""Transactions that share views and entries stay serializable, and every answer to a COMMIT is true."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import replace
from random import Random
from typing import Any

import pytest
import trio
from trio.testing import MockClock

from mynode.actors.rpc_front import commit_delay
from mynode.actors.sql_session.open_session import OpenSession, Timeouts
from mynode.raft.core import RaftCore
from mynode.session import system_settings
from mynode.session.api import CancelRequest, CloseRequest, StatementReply, StatementRequest, TransactionStatus
from mynode.session.session import Session
from mynode.tools.verification.simulation.in_process import LATENCY_S, SqlClient
from mynode.tools.verification.simulation.main import deterministic_scheduling
from mynode.transactions.held_locks import HeldLocks
from tests.support.crowd import COUNT, Crowd, crowd_on, watch_batches
from tests.support.examples import seeds

short = pytest.fixture(watch_batches, autouse=True, name="short")

IDS = "SELECT id FROM t ORDER BY id"
ONE, TWO, THREE = (f"INSERT INTO t VALUES ({key}, 0)" for key in (1, 2, 3))


async def succeed(crowd: Crowd, session: int, script: str) -> None:
    assert not [answer for answer in await crowd.script(session, script) if isinstance(answer, str)]


async def prepared(crowd: Crowd, *scripts: str) -> list[StatementRequest]:
    """Run each script in a transaction of its own session. Returns their COMMITs."""
    for session, script in enumerate(scripts):
        await trio.sleep(LATENCY_S)  # The keys in a table without a primary key come from the clock.
        await succeed(crowd, session, f"BEGIN; {script}")
    return [crowd.request(session, "COMMIT") for session in range(len(scripts))]


def cancel(request: StatementRequest) -> CancelRequest:
    return CancelRequest(request.session_id, request.sequence)


@pytest.fixture
def opened(monkeypatch: pytest.MonkeyPatch) -> list[Session]:
    """The sessions that have held a view after a statement."""
    sessions: list[Session] = []
    end = OpenSession.end

    def noted(self: OpenSession, *arguments: object) -> bool:
        if self.session.holds_view and self.session not in sessions:
            sessions.append(self.session)
        return end(self, *arguments)

    monkeypatch.setattr(OpenSession, "end", noted)
    return sessions


@pytest.fixture
def lost_locks(monkeypatch: pytest.MonkeyPatch) -> None:
    """No lock is in anybody's way, as if a failover had dropped them all. Validation alone keeps transactions apart."""

    def acquire(*_: object, **__: object) -> Iterator[None]:
        yield from ()

    monkeypatch.setattr(HeldLocks, "acquire", acquire)


async def test_transactions_share_a_fresh_view_and_an_entry(short: list[str], autojump_clock: MockClock) -> None:
    async with crowd_on(3) as crowd:
        await crowd.both("BEGIN")
        await crowd.other.execute(THREE)
        assert await crowd.both(read := "SELECT n FROM t WHERE id = 3") == [[(0,)]] * 2
        await crowd.run(inserts := crowd.inserts(1, 2))
        crowd.connection.submit([crowd.request(session, "COMMIT") for session in (1, 0)])
        first, second = await crowd.replies(2)
        assert first.version == second.version
        assert first.transaction is second.transaction is TransactionStatus.IDLE
        assert Counter(short) - Counter([THREE]) == {"BEGIN": 2, read: 2, inserts[0].sql: 2, "COMMIT": 2}
        assert await crowd.other.execute(COUNT) == [(3,)]


CHILD = f"{THREE}; CREATE TABLE u (t INTEGER REFERENCES t)"


@pytest.mark.parametrize(
    ("schema", "first", "second", "answer"),
    [
        (THREE, ONE, ONE, "40001"),
        (THREE, f"SELECT n FROM t WHERE id = 2; {ONE}", f"SELECT n FROM t WHERE id = 1; {TWO}", "40001"),
        (THREE, f"{COUNT}; {ONE}", f"{COUNT}; {TWO}", "40001"),
        (THREE, f"{COUNT}; {ONE}", TWO, []),
        (THREE, ONE, f"{COUNT}; {TWO}", []),
        (THREE, f"{COUNT}; {ONE}", f"SAVEPOINT a; {COUNT}; ROLLBACK TO a; {TWO}", "40001"),
        ("CREATE UNIQUE INDEX ON t (n)", ONE, TWO, "40001"),
        ("CREATE TABLE u (a SERIAL, b INTEGER)", "INSERT INTO u (b) VALUES (1)", "INSERT INTO u (b) VALUES (1)", []),
        (CHILD, "UPDATE t SET n = 1", "INSERT INTO u VALUES (3)", []),
        (f"{CHILD[:-1]} INITIALLY DEFERRED)", ONE, "INSERT INTO u VALUES (9)", "23503"),
    ],
)
@pytest.mark.usefixtures("lost_locks")
async def test_a_commit_comes_after_or_before_the_others_of_its_batch(
    schema: str, first: str, second: str, answer: object, autojump_clock: MockClock
) -> None:
    async with crowd_on(1) as crowd:
        await succeed(crowd, 2, schema)
        assert await crowd.run(await prepared(crowd, first, second)) == [[], answer]


@pytest.mark.parametrize("is_known", [True, False], ids=["seen by the node", "seen only in the log"])
@pytest.mark.parametrize(
    ("script", "change"),
    [
        (ONE, ONE),
        (f"{COUNT}; {ONE}", TWO),
        ("INSERT INTO u VALUES (3)", "DELETE FROM t"),
        ("INSERT INTO u VALUES (3)", "ALTER TABLE u ADD c INTEGER"),
        (ONE, "CREATE INDEX ON t (n)"),
    ],
)
@pytest.mark.usefixtures("lost_locks")
async def test_a_conflict_fails_only_its_own_transaction(
    script: str, change: str, is_known: bool, autojump_clock: MockClock
) -> None:
    async with crowd_on(1 if is_known else 3) as crowd:
        await succeed(crowd, 2, f"{CHILD}; CREATE DATABASE d")
        await succeed(crowd, 1, "SET database = d; CREATE TABLE t (id INTEGER PRIMARY KEY, n BIGINT)")
        commits = await prepared(crowd, script, ONE)
        await crowd.other.execute(change)
        assert await crowd.run(commits) == ["40001", []]
        assert await crowd.script(1, IDS) == [[(1,)]]


@pytest.mark.usefixtures("lost_locks")
async def test_a_commit_succeeds_if_the_one_in_its_way_fails(autojump_clock: MockClock) -> None:
    async with crowd_on(3) as crowd:
        commits = await prepared(crowd, f"{ONE}; {TWO}", TWO)
        await crowd.other.execute(ONE)
        assert await crowd.run(commits) == ["40001", []]


@pytest.mark.usefixtures("lost_locks")
async def test_a_transaction_below_the_watermark_cannot_miss_a_deletion(
    monkeypatch: pytest.MonkeyPatch, autojump_clock: MockClock
) -> None:
    monkeypatch.setattr(system_settings, "MIN_RETENTION_ENTRIES", 1)
    async with crowd_on(1) as crowd:
        await succeed(crowd, 2, f"{ONE}; {TWO}; ALTER SYSTEM SET history_retention = 5")
        commits = await prepared(crowd, "UPDATE t SET n = 1 WHERE id = 1")
        await succeed(crowd, 2, "DELETE FROM t WHERE id = 1" + "; UPDATE t SET n = n + 1" * 10)
        assert await crowd.run(commits) == ["40001"]


@pytest.mark.usefixtures("lost_locks")
async def test_only_a_successful_commit_keeps_settings(autojump_clock: MockClock) -> None:
    async with crowd_on(1) as crowd:
        script = f"SET application_name = 'kept'; SET LOCAL application_name = 'local'; {ONE}"
        assert await crowd.run(await prepared(crowd, script, script)) == [[], "40001"]
        assert await crowd.both("SHOW application_name") == [[("kept",)], [("",)]]


async def test_a_cancel_does_not_stop_a_commit_that_is_proposed(autojump_clock: MockClock) -> None:
    async with crowd_on(3) as crowd:
        early, late, undecided = commits = await prepared(crowd, ONE, f"{COUNT}; {TWO}", f"{COUNT}; {THREE}")
        crowd.connection.submit([*commits, cancel(early)])
        await trio.sleep(LATENCY_S)
        crowd.connection.submit([cancel(late), cancel(undecided)])
        assert await crowd.answers(3) == ["57014", [], "57014"]
        await trio.sleep(10 * LATENCY_S)
        assert await crowd.both(IDS) == [[(2,)]] * 2


async def test_cancelling_a_pipeline_also_cancels_its_statement_in_a_batch(autojump_clock: MockClock) -> None:
    async with crowd_on(1) as crowd:
        await crowd.script(0, "BEGIN")
        pipeline = [crowd.request(0, ONE), replace(crowd.request(0, TWO), runs_ahead=True)]
        crowd.connection.submit([*pipeline, *map(cancel, pipeline)])
        assert await crowd.answers(2) == ["57014", "25P02"]


@pytest.mark.parametrize(("how", "answers"), [("drain", [[], "40001"]), ("stop", ["40003", "40003"])])
@pytest.mark.usefixtures("lost_locks")
async def test_a_node_that_ends_answers_all_commits(how: str, answers: object, autojump_clock: MockClock) -> None:
    async with crowd_on(3) as crowd:
        crowd.connection.submit(await prepared(crowd, ONE, ONE))
        await trio.sleep(LATENCY_S)
        await getattr(crowd.node.front, how)()
        assert await crowd.answers(2) == answers


async def test_a_retry_on_another_node_agrees_with_the_batch(autojump_clock: MockClock) -> None:
    async with crowd_on(3) as crowd:

        async def retried(commit: StatementRequest) -> str | None:
            crowd.other.connection.submit([replace(commit, is_retry=True)])
            (reply,) = await crowd.other.connection.replies()
            return reply.error.sqlstate if reply.error else None

        commits = await prepared(crowd, ONE, TWO)
        assert await retried(commits[0]) == "40001"
        assert await crowd.run(commits) in (["40001", []], ["40003", []])
        commits = await prepared(crowd, ONE, THREE)
        assert await crowd.run(commits) == [[], []]
        assert [await retried(commit) for commit in commits] == [None, None]


async def test_commits_that_reach_their_node_in_a_snapshot_do_not_conflict_with_themselves(
    monkeypatch: pytest.MonkeyPatch, autojump_clock: MockClock
) -> None:
    monkeypatch.setattr(RaftCore, "log_wanted_after", lambda *_: None)
    async with crowd_on(3) as crowd:
        crowd.connection.submit(await prepared(crowd, ONE, TWO))
        await trio.sleep(1.5 * LATENCY_S)
        await crowd.fall_behind()
        crowd.cluster.network.heal()
        assert await crowd.answers(2) == [[], []]


@pytest.mark.parametrize("forged", [{"sequence": 2**64 - 1}, {"sequence": 1}, {"floor": 2**64 - 1}])
async def test_a_forged_commit_does_not_harm_its_batch(forged: dict[str, Any], autojump_clock: MockClock) -> None:
    async with crowd_on(1) as crowd:
        bad, good = await prepared(crowd, ONE, TWO)
        answers = await crowd.run([replace(bad, **forged), good])
        assert answers[1] == []
        assert await crowd.other.execute(COUNT) == [(answers.count([]),)]


async def test_a_session_on_two_connections_commits_once(autojump_clock: MockClock) -> None:
    async with crowd_on(1) as crowd:
        commits = await prepared(crowd, ONE, TWO)
        twin = SqlClient(crowd.node, session_id=commits[0].session_id)
        await twin.execute("BEGIN")
        await twin.execute(THREE)
        twin.connection.submit(commits[:1])
        assert await crowd.run(commits) == [[], []]
        assert await crowd.other.execute(COUNT) == [(2,)]


async def test_time_limits_hold_for_a_session_that_never_wakes(
    opened: list[Session], autojump_clock: MockClock
) -> None:
    async with crowd_on(1, Timeouts(idle_in_transaction_s=0.3, view_s=0.1)) as crowd:
        early, late = await prepared(crowd, ONE, TWO)
        assert [session.holds_view for session in opened] == [True, True]
        await trio.sleep(0.2)
        assert [session.holds_view for session in opened] == [False, False]
        assert await crowd.run([early]) == [[]]
        await trio.sleep(0.2)
        assert await crowd.run([late]) == ["25P03"]


async def test_a_session_that_ends_releases_its_view(opened: list[Session], autojump_clock: MockClock) -> None:
    async with crowd_on(1) as crowd:
        (commit,) = await prepared(crowd, ONE)
        crowd.connection.submit([CloseRequest(commit.session_id)])
        await trio.sleep(LATENCY_S)
        assert [session.holds_view for session in opened] == [False]


ROWS = 40
SESSIONS = 16


@pytest.mark.parametrize("seed", seeds(2))
def test_random_transactions_that_share_entries_have_a_serial_order(seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    """Each transaction reads a row or a range, and writes its own number into another row."""
    monkeypatch.setattr(commit_delay, "ENOUGH_COMMITS", commit_delay.FEWEST_SESSIONS)
    random = Random(seed)
    entries: dict[int, list[tuple[dict[int, object], int, int]]] = {}

    async def work(crowd: Crowd, session: int) -> None:
        connection = crowd.cluster.nodes[1 + session % 2].front.connect()

        async def run(sql: str, *parameters: int) -> StatementReply:
            connection.submit([crowd.request(session, sql, *parameters)])
            (reply,) = await connection.replies()
            assert reply.error is None or (sql[:6], reply.error.sqlstate) in (("INSERT", "40001"), ("COMMIT", "40001"))
            return reply

        for number in range(10 * session, 10 * session + 10):
            low, width, target = random.randrange(ROWS), random.choice((1, 3)), random.randrange(ROWS)
            await run("BEGIN")
            where = f"= {low}" if width == 1 else f"BETWEEN {low} AND {low + width - 1}"
            rows = {row[0]: row[1] for row in (await run(f"SELECT id, n FROM t WHERE id {where}")).rows}
            upsert = "INSERT INTO t VALUES (?, ?) ON CONFLICT (id) DO UPDATE SET n = excluded.n"
            if (await run(upsert, target, number)).error is not None:
                await run("ROLLBACK")
                continue
            await trio.sleep(random.randrange(3) * LATENCY_S)
            if (reply := await run("COMMIT")).error is None:
                seen: dict[int, object] = {key: rows.get(key) for key in range(low, low + width)}
                entries.setdefault(reply.version, []).append((seen, target, number))

    async def main() -> object:
        async with crowd_on(3) as crowd:
            async with trio.open_nursery() as nursery:
                for session in range(SESSIONS):
                    nursery.start_soon(work, crowd, session)
            return await crowd.other.execute("SELECT id, n FROM t ORDER BY id")

    with deterministic_scheduling(seed):
        final = trio.run(main, clock=MockClock(autojump_threshold=0))
    assert sum(len(members) > 1 for members in entries.values()) >= 5
    model: dict[int, int] = {}
    for _, members in sorted(entries.items()):
        while members:  # The next one must change nothing that the others have read.
            harms = [any(one[1] in other[0] for other in members if other is not one) for one in members]
            seen, target, number = members.pop(harms.index(False))
            assert seen == {key: model.get(key) for key in seen}
            model[target] = number
    assert final == sorted(model.items())
