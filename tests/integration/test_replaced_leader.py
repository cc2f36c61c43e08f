"""A leader that has been replaced without knowing it. It may report the count of a write by key, and nothing else."""

from contextlib import asynccontextmanager
from random import Random

import pytest
import trio
from trio.testing import wait_all_tasks_blocked

from mynode.actors.raft.term_checks import TermChecks
from mynode.base.errors import MyNodeError
from mynode.base.pausing import counted_turns
from mynode.session.explicit import ExplicitTransactions
from mynode.tools.verification.simulation.in_process import InProcessCluster, SqlClient
from mynode.transactions.coordinator import Coordinator
from mynode.transactions.unconfirmed import Unconfirmed
from tests.support.planted import plant

BEGIN = "BEGIN ISOLATION LEVEL READ COMMITTED"
ADD = "UPDATE t SET n = n + 1 WHERE id = ?"
READ = "SELECT n FROM t WHERE id = ?"
SCHEMA = (
    "CREATE TABLE t (id integer PRIMARY KEY, n integer)",
    "CREATE TABLE log (id serial PRIMARY KEY, t integer REFERENCES t, at timestamptz DEFAULT now())",
    "INSERT INTO t VALUES (1, 0), (2, 0), (3, 0)",
    "CREATE ROLE clerk",
    "GRANT ALL ON t TO clerk",
)


class Scene:
    """`old` is a session on the first leader. After `replace`, `new` is one on the second."""

    def __init__(self, cluster, leader):
        self.cluster, self.leader = cluster, leader
        self.old = SqlClient(cluster.nodes[leader])

    async def answer(self, sql, *parameters):
        """The rows, the tag or the SQLSTATE at the first leader."""
        try:
            return await self.old.execute(sql, *parameters) or self.old.tag
        except MyNodeError as error:
            return error.sqlstate

    async def prepare(self, *statements):
        """Only a statement with a known plan needs no round."""
        await self.old.execute(BEGIN)
        for statement in statements:
            await self.old.execute(*statement)
        await self.old.execute("ROLLBACK")
        await trio.sleep(0.2)

    async def replace(self, *changes):
        """The leader sleeps through an election and these changes, and wakes up cut off."""
        network, others = self.cluster.network, sorted(self.cluster.nodes.keys() - {self.leader})
        network.pause(self.leader)
        network.partition([self.leader], others)
        await trio.sleep(5)
        self.new = SqlClient(self.cluster.nodes[others[0]])
        for change in changes:
            await self.new.execute(change)
        network.resume(self.leader)

    async def waits_until_healed(self, sql, *parameters):
        """The answer, which must not come while the first leader is cut off."""
        answers = []

        async def ask():
            answers.append(await self.answer(sql, *parameters))

        async with trio.open_nursery() as nursery:
            nursery.start_soon(ask)
            await trio.sleep(0.3)
            assert not answers
            self.cluster.network.heal()
        return answers[0]


@asynccontextmanager
async def scene_of(seed=1, size=3):
    with counted_turns(1_000), trio.fail_after(120):
        async with trio.open_nursery() as nursery:
            cluster = InProcessCluster(size, seed=seed, nursery=nursery)
            await cluster.start_all()
            scene = Scene(cluster, await cluster.leader())
            for sql in SCHEMA:
                await scene.old.execute(sql)
            await scene.prepare((ADD, 1), (READ, 1))
            yield scene
            nursery.cancel_scope.cancel()


@pytest.mark.parametrize(
    ("sql", "tag"),
    [
        ("UPDATE t SET n = 5 WHERE id = 1 AND n = 0", "UPDATE 1"),
        ("INSERT INTO t VALUES (7, 0), (8, 0)", "INSERT 0 2"),
        ("INSERT INTO log (t) VALUES (1)", "INSERT 0 1"),
        ("DELETE FROM t WHERE id = 3", "DELETE 1"),
    ],
)
async def test_a_write_by_key_waits_for_no_other_node(sql, tag, autojump_clock):
    async with scene_of() as scene:
        for _ in range(10):  # A sequence reserves more and more numbers at once.
            await scene.prepare((sql,))
        await scene.answer(BEGIN)
        began = trio.current_time()
        assert await scene.answer(sql) == tag
        assert trio.current_time() == began
        assert await scene.answer("COMMIT") == "COMMIT"


@pytest.mark.parametrize(
    ("sql", "answer"),
    [
        ("SELECT n FROM t WHERE id = 1", [(10,)]),
        ("UPDATE t SET n = n + 1 WHERE id = 1 RETURNING n", [(11,)]),
        ("UPDATE t SET n = 1 WHERE id = 4", "UPDATE 1"),
        ("UPDATE t SET n = 1 WHERE id IN (1, 4)", "UPDATE 2"),
        ("UPDATE t SET n = 1 WHERE n = 0", "UPDATE 2"),
        ("UPDATE t SET n = (SELECT n FROM t WHERE id = 1) WHERE id = 3", "UPDATE 1"),
        ("UPDATE t SET n = pg_try_advisory_xact_lock(1)::int WHERE id = 3", "UPDATE 1"),
        ("INSERT INTO t VALUES (4, 0) ON CONFLICT DO NOTHING", "INSERT 0 0"),
    ],
)
async def test_all_other_answers_come_from_a_fresh_view(sql, answer, autojump_clock):
    async with scene_of() as scene:
        await scene.prepare((sql,))
        await scene.replace("UPDATE t SET n = 10 WHERE id = 1", "INSERT INTO t VALUES (4, 4)")
        await scene.answer(BEGIN)
        assert await scene.waits_until_healed(sql) == answer


async def test_an_error_comes_from_a_fresh_view(autojump_clock):
    async with scene_of() as scene:
        await scene.prepare((insert := "INSERT INTO t VALUES (?, 0)", 9))
        await scene.replace("DELETE FROM t WHERE id = 2")
        await scene.answer(BEGIN)
        assert await scene.waits_until_healed(insert, 2) == "INSERT 0 1"


@pytest.mark.parametrize("level", ["REPEATABLE READ", "SERIALIZABLE"])
async def test_the_stronger_levels_begin_on_a_fresh_view(level, autojump_clock):
    async with scene_of() as scene:
        await scene.replace("DELETE FROM t WHERE id = 1")
        await scene.answer(f"BEGIN ISOLATION LEVEL {level}")
        assert await scene.waits_until_healed(ADD, 1) == "UPDATE 0"


@pytest.mark.parametrize("then", ["COMMIT", "SELECT 1", "ROLLBACK TO s", "UPDATE t SET n = 0 WHERE id = 9"])
@pytest.mark.parametrize(
    "change", ["DELETE FROM t WHERE id = 1", "UPDATE t SET n = 7 WHERE id = 1", "CREATE VIEW v AS SELECT 1"]
)
async def test_nothing_follows_from_a_count_that_may_be_wrong(change, then, autojump_clock):
    async with scene_of() as scene:
        await scene.answer(BEGIN)
        await scene.answer("SAVEPOINT s")
        await scene.replace(change)
        before = await scene.new.execute("SELECT * FROM t")
        assert await scene.answer(ADD, 1) == "UPDATE 1"
        assert await scene.waits_until_healed(then) == "40001"
        if then != "COMMIT":
            assert await scene.answer("ROLLBACK TO s") == "40001"
            assert await scene.answer("COMMIT") == "ROLLBACK"
        assert await scene.new.execute("SELECT * FROM t") == before


@pytest.mark.parametrize("then", [(), ("SELECT 1",), ("SAVEPOINT s", "ROLLBACK TO s")])
@pytest.mark.parametrize("is_before", [True, False])
async def test_an_election_fails_no_transaction_whose_rows_are_unchanged(then, is_before, autojump_clock):
    async with scene_of() as scene:
        await scene.answer(BEGIN)
        if is_before:
            assert await scene.answer(ADD, 1) == "UPDATE 1"
        await scene.replace("UPDATE t SET n = 7 WHERE id = 2")
        if not is_before:
            assert await scene.answer(ADD, 1) == "UPDATE 1"
        scene.cluster.network.heal()
        for sql in then:
            await scene.old.execute(sql)
        assert await scene.answer("COMMIT") == "COMMIT"
        assert await scene.new.execute("SELECT n FROM t ORDER BY id") == [(1,), (7,), (0,)]


@pytest.mark.parametrize("calm_s", [0, *(0.78 + 0.02 * step for step in range(8))])
async def test_an_idle_transaction_is_confirmed_within_a_tick(calm_s, autojump_clock):
    """Also if the write comes just before the node stops waking up for each tick."""
    async with scene_of() as scene:
        await scene.answer(BEGIN)
        await trio.sleep(calm_s)
        await scene.answer(ADD, 1)
        await trio.sleep(0.06)
        await scene.replace("CREATE TABLE u (id integer)")
        scene.cluster.network.heal()
        assert await scene.answer("COMMIT") == "COMMIT"
        assert await scene.new.execute(READ, 1) == [(1,)]


async def test_a_confirmed_write_no_longer_depends_on_the_schema(autojump_clock):
    async with scene_of() as scene:
        await scene.answer(BEGIN)
        await scene.answer(ADD, 1)
        await SqlClient(scene.cluster.nodes[scene.leader]).execute("CREATE TABLE u (id integer)")
        await trio.sleep(0.2)
        await scene.answer(ADD, 2)
        await scene.replace()
        scene.cluster.network.heal()
        assert await scene.answer("COMMIT") == "COMMIT"


async def test_a_limit_is_checked_on_a_fresh_view(autojump_clock):
    async with scene_of() as scene:
        await scene.old.execute("ALTER TABLE t ADD s text UNIQUE")
        await scene.prepare((sql := "UPDATE t SET s = repeat('x', n) WHERE id = 1",))
        await scene.old.execute("UPDATE t SET n = 100000 WHERE id = 1")
        await scene.replace("UPDATE t SET n = 2 WHERE id = 1")
        await scene.answer(BEGIN)
        assert await scene.waits_until_healed(sql) == "UPDATE 1"


@pytest.mark.parametrize("is_in_flight", [False, True])
async def test_a_new_definition_fails_no_transaction_without_an_election(is_in_flight, autojump_clock):
    async with scene_of() as scene, trio.open_nursery() as nursery:
        await scene.answer(BEGIN)
        await scene.answer(ADD, 1)
        nursery.start_soon(SqlClient(scene.cluster.nodes[scene.leader]).execute, "CREATE TABLE u (id integer)")
        await wait_all_tasks_blocked()
        await trio.sleep(0 if is_in_flight else 0.1)
        assert await scene.answer("COMMIT") == "COMMIT"
        assert await scene.answer(READ, 1) == [(1,)]


async def test_a_revoked_role_gets_no_count(autojump_clock):
    async with scene_of() as scene:
        await scene.old.execute("SET ROLE clerk")
        await scene.prepare((ADD, 1))
        await scene.replace("REVOKE ALL ON t FROM clerk")
        await scene.answer(BEGIN)
        assert await scene.waits_until_healed(ADD, 1) == "42501"


# --- against a model --------------------------------------------------------------------------------------------------


async def follows_the_model(seed):
    """A random transaction on the replaced leader. Its rows, and all its counts if it commits, must be the model's."""
    random, rows = Random(seed), {1: 0, 2: 0, 3: 0}

    def carry_out(sql, key, table):
        if sql == READ:
            return [(table[key],)] if key in table else "SELECT 0"
        if sql == insert:
            return "23505" if key in table else table.update({key: 0}) or "INSERT 0 1"
        found = key in table
        if found and sql == ADD:
            table[key] += 1
        elif found:
            del table[key]
        return f"{sql.split()[0]} {found:d}"

    insert, delete = "INSERT INTO t VALUES (?, 0)", "DELETE FROM t WHERE id = ?"
    async with scene_of(seed, random.choice((3, 5))) as scene, trio.open_nursery() as nursery:
        await scene.prepare((insert, 9), (delete, 9))
        changes = [(random.choice((ADD, delete)), random.randint(1, 3)), (insert, 4)][: random.randint(1, 2)]
        for sql, key in changes:
            carry_out(sql, key, rows)
        await scene.answer(BEGIN)
        await scene.answer("SAVEPOINT s")
        await scene.replace(*[sql.replace("?", str(key)) for sql, key in changes])

        async def heal():
            await trio.sleep(0.3)
            scene.cluster.network.heal()

        nursery.start_soon(heal)
        own, are_counts_right = dict(rows), True
        for _ in range(random.randint(1, 3)):
            sql, key = random.choice((ADD, ADD, insert, delete, READ)), random.randint(1, 4)
            answer, right = await scene.answer(sql, key), carry_out(sql, key, own)
            if answer == "40001":
                return
            is_count = answer in ("UPDATE 1", "INSERT 0 1", "DELETE 1")
            are_counts_right &= answer == right
            assert is_count or are_counts_right, (sql, key, answer, right)
            if answer == "23505":
                return
        if random.random() < 0.3:
            await scene.answer("ROLLBACK TO s")
            own = rows
        has_committed = await scene.answer("COMMIT") == "COMMIT"
        assert are_counts_right or not has_committed
        assert dict(await scene.new.execute("SELECT * FROM t")) == (own if has_committed else rows)


@pytest.mark.parametrize("seed", range(12))
async def test_a_transaction_on_a_replaced_leader_follows_the_model(seed, autojump_clock):
    await follows_the_model(seed)


@pytest.mark.parametrize(
    "bug",
    [
        (Unconfirmed, "is_confirmed_by", "fresh.term == self.proof.term", "True"),
        (Coordinator, "_run_until_valid", "run.has_failed or not run.written or", ""),
        (
            ExplicitTransactions,
            "control",
            "yield from block.coordinator.wait_until_confirmed()",
            "block.coordinator.unconfirmed = ()",
        ),
        (TermChecks, "leaders_view", "Proof(view.term)", "Proof(view.term, is_given=True)"),
        (TermChecks, "ask", "self._next.append(reply)", "reply.answer(self._newest.value)"),
    ],
    ids=lambda bug: bug[1],
)
async def test_the_model_finds_a_planted_violation(bug, monkeypatch, autojump_clock):
    plant(monkeypatch, *bug)
    with pytest.RaisesGroup(AssertionError, flatten_subgroups=True):
        for seed in range(100):
            await follows_the_model(seed)
