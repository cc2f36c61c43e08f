"""A usual statement is answered within the call that submits it, unless it must wait. In virtual time."""

import pytest
import trio

from mynode.actors.state_machine.state_access import StateAccess
from tests.support.crowd import crowd_on, watch_batches

short = pytest.fixture(watch_batches, autouse=True, name="short")
levels = pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])

SCHEMA = (
    "ALTER SEQUENCE s CACHE 50",  # Otherwise a follower asks the leader for each number.
    "CREATE TABLE child (id BIGINT PRIMARY KEY DEFAULT nextval('s'), parent INTEGER REFERENCES t ON DELETE CASCADE)",
    "CREATE TABLE audit (id INTEGER)",
    "CREATE FUNCTION audited() RETURNS trigger LANGUAGE plpgsql AS"
    " $$BEGIN INSERT INTO audit VALUES (NEW.id); RETURN NEW; END$$",
    "CREATE TRIGGER audited AFTER UPDATE ON t FOR EACH ROW EXECUTE FUNCTION audited()",
    "INSERT INTO t SELECT generate_series(1, 9), 0",
    "SELECT nextval('s') FROM generate_series(1, 16)",  # The session's cache doubles each time it is used up.
)


def usual(level, key):
    return {
        f"BEGIN ISOLATION LEVEL {level}": [],
        f"SELECT n FROM t WHERE id = {key} FOR UPDATE": [(0,)],
        f"UPDATE t SET n = n + 1 WHERE id = {key} RETURNING n": [(1,)],
        "SAVEPOINT a": [],
        f"INSERT INTO child (parent) VALUES ({key + 1}) RETURNING parent": [(key + 1,)],
        "ROLLBACK TO a": [],
        f"INSERT INTO child (parent) VALUES ({key})": [],
        f"DELETE FROM t WHERE id = {key}": [],
        "SELECT nextval('s') > 1": [(True,)],
        f"SELECT count(*) FROM child WHERE parent = {key}": [(0,)],
        f"SELECT id FROM audit WHERE id = {key}": [(key,)],
    }


async def warm_up(crowd, level):
    for sql in (*SCHEMA, *usual(level, 1), "COMMIT"):
        await crowd.run([crowd.request(0, sql)])


@levels
async def test_the_only_voter_answers_before_the_submitting_task_goes_on(level, short, autojump_clock):
    async with crowd_on(1) as crowd:
        await warm_up(crowd, level)
        for sql, rows in usual(level, 3).items():
            short.clear()
            with crowd.node.front.dispatcher:
                crowd.connection.submit([crowd.request(0, sql)])
            assert short == [sql]
            assert await crowd.answers(1) == [rows]


@levels
async def test_a_follower_needs_no_task_and_at_most_one_request_for_locks(level, short, monkeypatch, autojump_clock):
    asked, ask = [], StateAccess.ask_locks
    async with crowd_on(3) as crowd:
        await warm_up(crowd, level)
        monkeypatch.setattr(StateAccess, "ask_locks", lambda *arguments: asked.append(ask(*arguments)))
        for sql, rows in usual(level, 3).items():
            asked.clear()
            short.clear()
            assert await crowd.run([crowd.request(0, sql)]) == [rows]
            assert short == [sql]
            assert len(asked) <= 1


async def test_locks_that_were_taken_at_once_keep_others_out_and_survive_a_failover(autojump_clock):
    async with crowd_on(3) as crowd:
        await crowd.script(0, "INSERT INTO t VALUES (1, 0)")
        await crowd.other.execute("BEGIN ISOLATION LEVEL READ COMMITTED")
        await crowd.other.execute("UPDATE t SET n = 1 WHERE id = 1")
        assert await crowd.script(0, "SELECT n FROM t FOR UPDATE NOWAIT") == ["55P03"]
        await crowd.cluster.nodes[await crowd.cluster.leader()].transfer_leadership(crowd.node_id)
        await trio.sleep(1)
        assert await crowd.cluster.leader() == crowd.node_id
        assert await crowd.script(0, "SELECT n FROM t FOR UPDATE NOWAIT") == ["55P03"]
        await crowd.other.execute("COMMIT")
        assert await crowd.script(0, "SELECT n FROM t FOR UPDATE NOWAIT") == [[(1,)]]


async def test_a_release_lets_the_waiter_in_before_the_next_statement(autojump_clock):
    change = "UPDATE t SET n = 10 * n + ? WHERE id = 1 RETURNING n"
    async with crowd_on(1) as crowd:
        await crowd.script(0, "INSERT INTO t VALUES (1, 0)")
        for session in range(3):
            await crowd.script(session, "BEGIN ISOLATION LEVEL READ COMMITTED")
        await crowd.run([crowd.request(0, change, 9)])
        crowd.connection.submit([crowd.request(1, change, 1)])
        await trio.sleep(0.1)
        crowd.connection.submit([crowd.request(0, "ROLLBACK"), crowd.request(2, change, 2)])
        assert await crowd.answers(2) == [[], [(1,)]]
        crowd.connection.submit([crowd.request(1, "COMMIT")])
        assert await crowd.answers(2) == [[], [(12,)]]
