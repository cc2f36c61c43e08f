"""Workers that take jobs with SKIP LOCKED do not meet, and still respect the locks of others. In virtual time."""

from __future__ import annotations

import pytest
import trio

from mynode.actors.state_machine.state_access import StateAccess
from mynode.machine.commands import encode_command
from mynode.session.autocommit import Autocommit
from mynode.session.batch import Batch
from mynode.transactions.gate import Unapplied
from tests.support.crowd import crowd_on, run_all_alone, watch_batches

short = pytest.fixture(watch_batches, autouse=True, name="short")
FILL = "INSERT INTO t SELECT generate_series(1, 9), 0"
NEXT = "SELECT id FROM t WHERE n = 0 ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED"
TAKE = f"UPDATE t SET n = 1 WHERE id = ({NEXT}) RETURNING id"
TAKERS = [
    TAKE,
    f"DELETE FROM t WHERE id = ({NEXT}) RETURNING id",
    f"WITH next AS ({NEXT}) UPDATE t SET n = 1 FROM next WHERE t.id = next.id RETURNING t.id",
    f"WITH taken AS ({TAKE}) SELECT id FROM taken",
    f"MERGE INTO t USING ({NEXT}) AS next ON t.id = next.id WHEN MATCHED THEN DELETE",
    "SELECT take()",
]
FUNCTION = f"CREATE FUNCTION take() RETURNS integer LANGUAGE sql AS '{TAKE}'"
LOCK_AND_INSERT = "INSERT INTO t SELECT 10 + id, 2 FROM t WHERE id = 1 FOR UPDATE"


@pytest.mark.parametrize("sql", TAKERS)
async def test_single_statements_share_an_entry(sql, short, autojump_clock):
    async with crowd_on(3) as crowd:
        await crowd.script(0, f"{FILL}; {FUNCTION}; {sql}")
        short.clear()
        crowd.connection.submit([crowd.request(session, sql) for session in range(3)])
        replies = await crowd.replies(3)
        assert short == [sql] * 3
        assert len({reply.version for reply in replies}) == 1
        assert [reply.completion.rows_affected for reply in replies] == [1] * 3
        assert await crowd.other.execute("SELECT min(id) FROM t WHERE n = 0") == [(5,)]


@pytest.mark.parametrize("mode", ["UPDATE", "KEY SHARE"])
@pytest.mark.parametrize("sql", TAKERS)
async def test_a_batch_skips_what_another_node_holds(sql, mode, autojump_clock):
    async with crowd_on(3) as crowd:
        await crowd.script(0, f"{FILL}; {FUNCTION}; {sql}")
        await crowd.other.execute("BEGIN")
        await crowd.other.execute(f"SELECT FROM t WHERE id = 2 FOR {mode}")
        await crowd.both(sql)
        assert await crowd.script(0, "SELECT id FROM t WHERE n = 0 ORDER BY id LIMIT 2") == [[(2,), (5,)]]


async def test_a_batch_respects_the_lock_on_a_row_that_it_does_not_write(short, autojump_clock):
    async with crowd_on(3) as crowd:
        await crowd.script(0, FILL)
        await crowd.other.execute("BEGIN")
        await crowd.other.execute("SELECT FROM t WHERE id = 1 FOR KEY SHARE")
        assert await crowd.script(0, f"{LOCK_AND_INSERT} NOWAIT") == ["55P03"]
        crowd.connection.submit([crowd.request(0, LOCK_AND_INSERT)])
        await trio.sleep(1)
        assert await crowd.other.execute("SELECT count(*) FROM pg_locks WHERE NOT granted") == [(1,)]
        await crowd.other.execute("COMMIT")
        assert await crowd.answers(1) == [[]]


async def test_a_batch_does_not_deadlock_those_who_lock_in_order(autojump_clock):
    lock = "SELECT FROM t WHERE id = {} FOR UPDATE"
    async with crowd_on(3) as crowd:
        await crowd.script(0, f"{FILL}; BEGIN; {lock.format(2)}")
        both = "UPDATE t SET n = 1 WHERE id IN (SELECT id FROM t WHERE id <= 2 ORDER BY id FOR UPDATE)"
        crowd.connection.submit([crowd.request(1, both)])
        await trio.sleep(1)
        await crowd.other.execute("BEGIN")
        await crowd.other.execute(lock.format(1))
        await crowd.script(0, "ROLLBACK")
        await trio.sleep(1)
        await crowd.other.execute(lock.format(2))
        await crowd.other.execute("COMMIT")
        assert await crowd.answers(1) == [[]]


async def test_a_batch_does_not_skip_what_its_session_has_just_released(monkeypatch, autojump_clock):
    async with crowd_on(3) as crowd:
        await crowd.script(0, f"{FILL}; BEGIN; {NEXT}")
        monkeypatch.setattr(StateAccess, "unlock", lambda *_: None)
        assert await crowd.script(0, f"ROLLBACK; {TAKE}") == [[], [(1,)]]


async def test_the_next_holder_of_such_a_lock_sees_the_batch(monkeypatch, autojump_clock):
    commands, command = [], Batch.command
    monkeypatch.setattr(Batch, "command", lambda self: commands.append(command(self)) or commands[-1])
    async with crowd_on(1) as crowd:
        await crowd.script(0, f"{FILL}; {LOCK_AND_INSERT}")
    first, second = (key for key, _ in commands[0].writes[:2])
    unapplied = Unapplied(0)
    unapplied.add(7, encode_command(commands[-1]), [])
    assert [unapplied.index_for({key: 1}) for key in (first, second)] == [7, 0]


@pytest.mark.parametrize("level", ["SERIALIZABLE", "READ COMMITTED"])
async def test_transactions_of_one_node_ask_once_each(level, monkeypatch, autojump_clock):
    asked, ask = [], StateAccess.ask_locks
    async with crowd_on(3) as crowd:
        await crowd.script(0, FILL)
        await crowd.run([crowd.request(session, f"BEGIN ISOLATION LEVEL {level}") for session in range(3)])
        monkeypatch.setattr(StateAccess, "ask_locks", lambda *arguments: asked.append(ask(*arguments)))
        assert sorted(await crowd.run([crowd.request(each, NEXT) for each in range(3)])) == [[(1,)], [(2,)], [(3,)]]
        assert len(asked) == 3


@pytest.mark.parametrize(
    ("first", "second", "found"),
    [
        (NEXT, NEXT, 2),
        (f"{NEXT}; ROLLBACK", NEXT, 1),
        (f"SAVEPOINT a; {NEXT}; ROLLBACK TO a", NEXT, 1),
        (NEXT.replace("UPDATE", "SHARE"), NEXT.replace("UPDATE", "SHARE"), 1),
        (NEXT.replace("UPDATE", "NO KEY UPDATE"), NEXT.replace("UPDATE", "KEY SHARE"), 1),
        (NEXT.replace("UPDATE", "KEY SHARE"), NEXT, 2),
    ],
)
async def test_only_conflicting_claims_of_others_are_skipped(first, second, found, autojump_clock):
    async with crowd_on(1) as crowd:
        await crowd.script(0, f"{FILL}; BEGIN; {first}")
        assert (await crowd.script(1, f"BEGIN; {second}; {second}"))[1:] == [[(found,)]] * 2


async def test_long_statements_that_conflict_wait_for_each_other(monkeypatch, autojump_clock):
    runs, run = [], Autocommit._run
    monkeypatch.setattr(Autocommit, "_run", lambda *arguments: runs.append(1) or run(*arguments))
    run_all_alone(monkeypatch)
    sql, workers = TAKE.replace("ORDER BY id", "ORDER BY -id"), range(6)
    async with crowd_on(3) as crowd:
        await crowd.script(0, "INSERT INTO t SELECT generate_series(1, 90), 0")
        await crowd.open(len(workers))
        runs.clear()
        crowd.connection.submit([crowd.request(session, sql) for session in workers])
        taken = []
        while len(taken) < 60:
            for reply in await crowd.connection.replies():
                taken += reply.rows
                crowd.connection.submit([crowd.request(int.from_bytes(reply.session_id), sql)])
        assert len(set(taken)) == len(taken)
        assert len(runs) <= 3 * (len(taken) + len(workers))


async def test_workers_of_two_kinds_do_not_conflict_over_claimed_jobs(autojump_clock):
    async with crowd_on(1) as crowd:
        await crowd.script(0, f"{FILL}; UPDATE t SET n = 2 WHERE id = 5; BEGIN; {TAKE}")
        assert await crowd.script(1, f"BEGIN; {TAKE.replace('n = 0', 'n = 2')}") == [[], [(5,)]]
        assert [await crowd.script(session, "COMMIT") for session in (0, 1)] == [[[]]] * 2


async def test_writers_of_one_row_that_arrive_together_take_turns(autojump_clock):
    update, writers = "UPDATE t SET n = n + 1 WHERE id = 1 RETURNING n", range(3)
    async with crowd_on(3) as crowd:
        await crowd.script(0, FILL)
        await crowd.run([crowd.request(session, "BEGIN") for session in writers])
        crowd.connection.submit([crowd.request(session, update) for session in writers])
        assert await crowd.answers(1) == [[(1,)]]
        for session in writers[:-1]:
            crowd.connection.submit([crowd.request(session, "COMMIT")])
            assert await crowd.answers(2) == [[], [(session + 2,)]]
