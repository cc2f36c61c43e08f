"""Transactions that outgrow `work_mem` and the limit of row locks, on three nodes in virtual time."""

from contextlib import asynccontextmanager
from functools import partial

import pytest
import trio

from mynode.base.disk.temporary import TemporaryFiles
from mynode.base.errors import MyNodeError, QueryCanceledError
from mynode.base.sql_errors import ForeignKeyViolationError, UniqueViolationError
from mynode.machine.commands import FoldCommand, StageCommand, TransactionCommand
from mynode.mvcc import keyspace
from mynode.relation.index_check import check_indexes
from mynode.server.space import collector
from mynode.session.api import CancelRequest, short_id
from mynode.tools.verification.simulation.in_process import InProcessCluster, SqlClient
from mynode.transactions.load_probes import LoadProbes
from tests.support.crowd import watch_batches

ROWS = 600
LOAD = f"INSERT INTO t SELECT g, g * 7 % {ROWS}, 0 FROM generate_series(1, {ROWS}) g"
TOTALS = "SELECT count(*), sum(v) FROM t"


@pytest.fixture(autouse=True)
def small_limits(monkeypatch):
    for module in ("mvcc.locks", "mvcc.readset", "mvcc.writeset", "transactions.coordinator"):
        monkeypatch.setattr(f"mynode.{module}.MAX_ROW_LOCKS", 160)
    monkeypatch.setattr("mynode.mvcc.readset._SMALL_BYTES", 200)
    monkeypatch.setattr("mynode.session.batch.SHORT_WRITES_BYTES", 1_000)
    monkeypatch.setattr("mynode.sql.execution.modify.consequences._PORTION", 160)
    monkeypatch.setattr("mynode.mvcc.chunks.STAGED_PART_WRITES", 50)
    monkeypatch.setattr("mynode.machine.staging.FOLDED_PARTS", 2)


@asynccontextmanager
async def three_nodes(level="serializable"):
    """Yields the cluster, a session on a follower, and one on the leader."""
    async with trio.open_nursery() as nursery:
        cluster = InProcessCluster(3, seed=1, nursery=nursery, work_bytes=2_000)
        await cluster.start_all()
        leader = await cluster.leader()
        one, other = SqlClient(cluster.nodes[leader % 3 + 1]), SqlClient(cluster.nodes[leader])
        await one.execute("CREATE TABLE t (id INT PRIMARY KEY, u INT UNIQUE, v INT)")
        for client in (one, other):
            await client.execute(f"SET default_transaction_isolation = '{level}'")
        with trio.fail_after(200):
            yield cluster, one, other
        for node in cluster.nodes.values():
            await SqlClient(node).execute("SELECT 1 FROM t LIMIT 1")
            assert check_indexes(node.newest_view.value) == []
        nursery.cancel_scope.cancel()


def at_proposal(monkeypatch, node, kind, number):
    """An event that is set when the node proposes its `number`th command of this kind, which then takes a second."""
    event, propose, seen = trio.Event(), node._access.propose, []

    async def watched(command, *arguments):
        seen.extend([command] * isinstance(command, kind))
        if len(seen) == number and not event.is_set():
            event.set()
            await trio.sleep(1)
        return await propose(command, *arguments)

    monkeypatch.setattr(node._access, "propose", watched)
    return event


def staged_records(cluster):
    return sum(engine.tree.count_in(keyspace.STAGED, keyspace.HISTORY) for engine in cluster.engines.values())


async def in_vain(client, sql):
    with pytest.raises((MyNodeError, trio.BrokenResourceError, trio.ClosedResourceError)):
        await client.execute(sql)


@pytest.mark.parametrize("level", ["serializable", "repeatable read", "read committed"])
async def test_it_sees_its_own_writes_and_others_see_all_or_nothing(autojump_clock, level):
    async with three_nodes(level) as (_, one, other):
        for sql in ("BEGIN", LOAD, "SAVEPOINT loaded", "DELETE FROM t WHERE id % 2 = 0"):
            await one.execute(sql)
        assert await one.execute(TOTALS) == [(ROWS // 2, 0)]
        with pytest.raises(UniqueViolationError):
            await one.execute(f"INSERT INTO t SELECT -g, {ROWS + 299} - g, 0 FROM generate_series(1, 400) g")
        for sql in (
            "ROLLBACK TO loaded",
            f"UPDATE t SET id = id + 1, u = {ROWS} - u, v = 1",
            "UPDATE t SET v = v + 1 FROM generate_series(1, 2) twice",
            "CREATE INDEX ON t (v, u)",
            "ALTER TABLE t ALTER v TYPE BIGINT USING v + 1",
            "CREATE TABLE copied AS SELECT * FROM t",
        ):
            await one.execute(sql)
        assert await one.execute("SELECT id FROM t WHERE v = 3 ORDER BY u DESC LIMIT 1") == [(ROWS + 1,)]
        await one.execute("COMMIT")
        assert await other.execute(TOTALS) == await other.execute(TOTALS[:-1] + "copied") == [(ROWS, 3 * ROWS)]
        for sql in ("BEGIN", "DELETE FROM t"):
            await one.execute(sql)
        assert await other.execute(TOTALS) == [(ROWS, 3 * ROWS)]
        await one.execute("ROLLBACK")
        assert await one.execute(TOTALS) == [(ROWS, 3 * ROWS)]


async def test_it_locks_only_the_table_of_which_it_writes_too_many_rows(autojump_clock):
    async with three_nodes("read committed") as (_, one, other), trio.open_nursery() as nursery:
        for sql in (LOAD, "CREATE TABLE small (id INT PRIMARY KEY)", "BEGIN", "UPDATE t SET v = 1"):
            await one.execute(sql)
        await one.execute("INSERT INTO small VALUES (1)")
        await other.execute("INSERT INTO small VALUES (2)")
        nursery.start_soon(other.execute, "UPDATE t SET v = v * 10 WHERE id = 1")
        await trio.sleep(1)
        assert await one.execute("SELECT relation::regclass::text FROM pg_locks WHERE NOT granted") == [("t",)]
        await one.execute("COMMIT")
        await trio.sleep(1)
        assert await one.execute(TOTALS) == [(ROWS, ROWS + 9)]


async def test_loads_with_interleaved_keys_do_not_wait_for_each_other(autojump_clock):
    async with three_nodes("read committed") as (_, one, other):
        await one.execute("CREATE TABLE child (id INT REFERENCES t)")
        for client, odd in ((one, 0), (other, 1)):
            await client.execute("BEGIN")
            await client.execute("INSERT INTO t VALUES ($1, $1, 1)", odd)
        for first, last in ((1, 100), (101, 200), (201, 599)):
            for client, odd in ((one, 0), (other, 1)):
                keys = f"2 * g + {odd} AS id FROM generate_series({first}, {last}) g"
                await client.execute(f"INSERT INTO t SELECT id, id, 1 FROM (SELECT {keys}) AS keys")
                await client.execute(f"INSERT INTO child SELECT {keys}")
        await one.execute("COMMIT")
        await other.execute("UPDATE t SET v = 2 WHERE id IN (2, 3)")
        await other.execute("COMMIT")
        assert await one.execute(TOTALS) == [(2 * ROWS, 2 * ROWS + 2)]


@pytest.fixture
def lost_probes(monkeypatch):
    """Validation alone must keep a load and other writers apart."""
    monkeypatch.setattr(LoadProbes, "holds_back", lambda *_: False)


@pytest.mark.usefixtures("lost_probes")
@pytest.mark.parametrize(("row", "key", "loser"), [(f"{ROWS}, -1", "t_pkey", 0), ("-1, 0", "t_u_key", 1)])
async def test_of_a_load_and_another_writer_of_its_key_the_second_commit_fails(autojump_clock, row, key, loser):
    async with three_nodes("read committed") as (_, *clients):
        for client, sql in zip(clients, (LOAD, f"INSERT INTO t VALUES ({row}, 0)"), strict=True):
            await client.execute("BEGIN")
            await client.execute(sql)
        await clients[1 - loser].execute("COMMIT")
        with pytest.raises(UniqueViolationError, match=key):
            await clients[loser].execute("COMMIT")
        assert await clients[loser].execute(TOTALS) == [(ROWS if loser else 1, 0)]


@pytest.mark.usefixtures("lost_probes")
async def test_a_load_does_not_find_its_row_by_the_entry_of_another_writer_of_its_key(autojump_clock):
    async with three_nodes("read committed") as (_, one, other):
        for sql in ("CREATE INDEX ON t (v)", "BEGIN", "SAVEPOINT empty", LOAD):
            await one.execute(sql)
        await other.execute("INSERT INTO t VALUES (1, -1, 5)")
        with pytest.raises(UniqueViolationError, match="t_pkey"):
            await one.execute("SELECT * FROM t WHERE v = 5")
        await one.execute("ROLLBACK TO empty")
        assert await one.execute("UPDATE t SET v = 6 WHERE v = 5 RETURNING *") == [(1, -1, 6)]
        await one.execute("COMMIT")


async def test_two_loads_of_one_table_with_different_keys_both_commit(autojump_clock):
    async with three_nodes() as (_, one, other):
        for client, key in ((one, 0), (other, 2_000)):
            await client.execute("BEGIN")
            await client.execute("INSERT INTO t VALUES ($1, $1, 1)", key)

        async def load(client, first):
            await client.execute(f"INSERT INTO t SELECT g, g, 1 FROM generate_series({first}, {first + ROWS - 1}) g")
            await client.execute("COMMIT")

        async with trio.open_nursery() as nursery:
            nursery.start_soon(load, one, 1)
            nursery.start_soon(load, other, 2_001)
        assert await one.execute(TOTALS) == [(2 * ROWS + 2,) * 2]


@pytest.mark.parametrize("level", ["serializable", "read committed"])
async def test_foreign_keys_hold_for_more_rows_than_their_notes_have_room_for(autojump_clock, level):
    async with three_nodes(level) as (_, one, _):
        await one.execute(LOAD)
        await one.execute(
            "CREATE TABLE c (id INT PRIMARY KEY, t INT REFERENCES t, next INT REFERENCES c ON DELETE CASCADE)"
        )
        children = f"INSERT INTO c SELECT g, g, least(g + 200, {ROWS}) FROM generate_series(1, {ROWS}) g"
        with pytest.raises(ForeignKeyViolationError, match="c_t_fkey"):
            await one.execute(children.replace("g, g,", "g, g - 1,"))
        await one.execute(children)
        await one.execute("DELETE FROM c WHERE id < 400")
        with pytest.raises(ForeignKeyViolationError):
            await one.execute("DELETE FROM t WHERE id <= 400")
        await one.execute(f"DELETE FROM c WHERE id = {ROWS}")
        await one.execute("DELETE FROM t")
        assert await one.execute("SELECT count(*) FROM c") == [(0,)]


async def test_a_node_that_dies_while_it_stages_leaves_nothing(autojump_clock, monkeypatch):
    async with three_nodes() as (cluster, one, other):
        victim = await cluster.leader() % 3 + 1
        staging = at_proposal(monkeypatch, cluster.nodes[victim], StageCommand, 3)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(in_vain, one, LOAD)
            await staging.wait()
            await cluster.crash(victim)
            nursery.cancel_scope.cancel()
        assert staged_records(cluster)
        await cluster.start(victim)
        await trio.sleep(40)
        assert await other.execute(TOTALS) == [(0, None)]
        assert not staged_records(cluster)


async def test_the_leader_does_not_fold_beside_a_session_that_makes_progress(autojump_clock, monkeypatch):
    monkeypatch.setattr(collector, "COLLECT_INTERVAL_S", 0.5)
    async with three_nodes() as (cluster, one, _):
        leader = await cluster.leader()
        by_leader = at_proposal(monkeypatch, cluster.nodes[leader], FoldCommand, 1)
        access = cluster.nodes[leader % 3 + 1]._access
        propose = access.propose

        async def slowly(*arguments):
            await trio.sleep(collector.COLLECT_INTERVAL_S / 2)
            return await propose(*arguments)

        monkeypatch.setattr(access, "propose", slowly)
        await one.execute(LOAD, timeout_s=100)
        assert not by_leader.is_set()


async def test_the_leader_folds_what_a_dead_node_has_committed(autojump_clock, monkeypatch):
    async with three_nodes() as (cluster, one, other):
        victim = await cluster.leader() % 3 + 1
        folding = at_proposal(monkeypatch, cluster.nodes[victim], FoldCommand, 2)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(in_vain, one, LOAD)
            await folding.wait()
            await cluster.crash(victim)
            nursery.cancel_scope.cancel()
        await other.execute(f"UPDATE t SET v = 5 WHERE id = {ROWS}")
        await other.execute(f"DELETE FROM t WHERE u = {ROWS - 7}")
        assert staged_records(cluster)
        assert await other.execute(TOTALS) == [(ROWS - 1, 5)]
        await cluster.start(victim)
        await trio.sleep(15)
        assert not staged_records(cluster)
        assert await SqlClient(cluster.nodes[victim]).execute(TOTALS) == [(ROWS - 1, 5)]


@pytest.mark.parametrize(("kind", "rows"), [(StageCommand, 0), (FoldCommand, ROWS)])
async def test_a_cancelled_commit_says_what_has_happened(autojump_clock, monkeypatch, kind, rows):
    async with three_nodes() as (cluster, one, other):
        reached = at_proposal(monkeypatch, cluster.nodes[await cluster.leader() % 3 + 1], kind, 2)

        async def cancel():
            await reached.wait()
            one.connection.submit([CancelRequest(one.session_id, one.sequence)])

        async with trio.open_nursery() as nursery:
            nursery.start_soon(cancel)
            if rows:
                await one.execute(LOAD)
            else:
                with pytest.raises(QueryCanceledError):
                    await one.execute(LOAD)
        assert await other.execute("SELECT count(*) FROM t") == [(rows,)]


async def test_a_backup_has_all_of_a_transaction_that_is_being_folded(autojump_clock, monkeypatch):
    async with three_nodes() as (cluster, one, _), trio.open_nursery() as nursery:
        leader = await cluster.leader()
        folding = at_proposal(monkeypatch, cluster.nodes[leader % 3 + 1], FoldCommand, 2)
        nursery.start_soon(one.execute, LOAD)
        await folding.wait()
        view, _ = await cluster.nodes[leader].copy_state()
        assert view.tree.count_in(keyspace.STAGED, keyspace.HISTORY) == 0
        assert view.tree.count_in(keyspace.ROWS, keyspace.INDEXES) == ROWS


async def test_a_staged_write_waits_for_a_row_lock(autojump_clock):
    async with three_nodes("read committed") as (_, one, other):
        await one.execute("CREATE TABLE long (id INT PRIMARY KEY, s TEXT)")
        for sql in ("INSERT INTO long VALUES (1, '')", "BEGIN", "SELECT * FROM long FOR UPDATE"):
            await other.execute(sql)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(one.execute, "UPDATE long SET s = s || repeat('b', 5000)")
            await trio.sleep(1)
            await other.execute("UPDATE long SET s = 'a'")
            await other.execute("COMMIT")
        assert await one.execute("SELECT left(s, 2), length(s) FROM long") == [("ab", 5001)]


async def test_a_unique_index_finds_a_duplicate_in_the_file(autojump_clock):
    async with three_nodes() as (_, one, _):
        await one.execute(LOAD)
        await one.execute(f"UPDATE t SET v = CASE id WHEN {ROWS} THEN 7 ELSE nullif(u % 1000, 0) END")
        await one.execute("BEGIN")
        with pytest.raises(UniqueViolationError) as raised:
            await one.execute("CREATE UNIQUE INDEX ON t (v)")
        assert raised.value.detail == "Key (v)=(7) is duplicated."
        for sql in (
            "ROLLBACK",
            "BEGIN",
            "UPDATE t SET v = NULL WHERE id = 1",
            "CREATE UNIQUE INDEX ON t (v)",
            "COMMIT",
        ):
            await one.execute(sql)


async def test_other_nodes_see_the_progress_of_a_commit_and_of_an_index(autojump_clock, monkeypatch):
    async with three_nodes() as (cluster, one, other):
        node = cluster.nodes[await cluster.leader() % 3 + 1]
        staging = at_proposal(monkeypatch, node, StageCommand, 3)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(one.execute, LOAD)
            await staging.wait()
            assert await other.execute(
                "SELECT session, phase, done BETWEEN 1 AND total, total FROM mynode_progress"
            ) == [(short_id(one.session_id), "committing: replicating writes", True, 2 * ROWS)]
        monkeypatch.setattr("mynode.relation.index_build.ROWS_INDEXED_AT_ONCE", 100)
        building = at_proposal(monkeypatch, node, TransactionCommand, 2)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(one.execute, "CREATE INDEX CONCURRENTLY ON t (v)")
            await building.wait()
            shown = "relid::regclass::text, command, phase, tuples_done < tuples_total"
            assert await other.execute(f"SELECT {shown} FROM pg_stat_progress_create_index") == [
                ("t", "CREATE INDEX", "building index: loading tuples in tree", True)
            ]
        assert await other.execute("SELECT * FROM mynode_progress") == []


@pytest.mark.parametrize("end", ["cancel", "crash"])
async def test_a_sort_that_is_ended_leaves_no_file(autojump_clock, monkeypatch, end):
    files, create, spilled = [], TemporaryFiles.create, trio.Event()

    def watched(self):
        files.append(create(self))
        spilled.set()
        return files[-1]

    async with three_nodes() as (cluster, one, _):
        victim = await cluster.leader() % 3 + 1
        monkeypatch.setattr(TemporaryFiles, "create", watched)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(in_vain, one, "SELECT pg_sleep(1) FROM (SELECT generate_series(1, 2000) g ORDER BY g) q")
            await spilled.wait()
            assert files[0].size()
            if end == "cancel":
                one.connection.submit([CancelRequest(one.session_id, one.sequence)])
            else:
                await cluster.crash(victim)
                nursery.cancel_scope.cancel()
        if end == "crash":
            await cluster.start(victim)
        assert not [name for name in cluster.disks[victim].list() if name.startswith("temporary")]
        for file in files:
            with pytest.raises(MyNodeError):
                file.size()


def put_far_away(monkeypatch, cluster, leader, round_trip_s):
    """Delay the requests of one follower to the other. Returns the nodes that it asks."""
    client, asked = cluster.nodes[leader % 3 + 1]._client, []
    ask = client.ask

    async def delayed(node, request):
        asked.append(node)
        await trio.sleep(0 if node == leader else round_trip_s)
        return await ask(node, request)

    monkeypatch.setattr(client, "ask", delayed)
    return asked


@pytest.mark.parametrize(("round_trip_s", "most_lag"), [(0, 3), (0.03, 6), (0.1, 6)])
async def test_a_slow_node_does_not_fall_behind(autojump_clock, monkeypatch, round_trip_s, most_lag):
    async with three_nodes() as (cluster, one, _):
        leader = await cluster.leader()
        put_far_away(monkeypatch, cluster, leader, round_trip_s)
        slow = cluster.nodes[(leader + 1) % 3 + 1]
        await SqlClient(slow).execute("TABLE t")  # Without clients, it has not applied the set-up yet.
        apply, lags = slow._state_machine._apply, []

        def slowly(entries):
            yield partial(trio.sleep, 0.1 * len(entries))
            lags.append(cluster.nodes[leader].newest_view.value.version - slow.newest_view.value.version)
            yield from apply(entries)

        monkeypatch.setattr(slow._state_machine, "_apply", slowly)
        await one.execute(LOAD)
        assert len(lags) > 10
        assert max(lags) <= most_lag


async def test_a_distant_node_does_not_set_the_pace(autojump_clock, monkeypatch):
    async with three_nodes() as (cluster, one, _):
        leader = await cluster.leader()
        asked = put_far_away(monkeypatch, cluster, leader, 0.1)
        await one.execute(LOAD)
        assert len(asked) - asked.count(leader) < asked.count(leader) / 4


async def test_a_load_does_not_wait_for_the_heartbeats_of_a_node_without_clients(autojump_clock):
    async with three_nodes() as (cluster, one, _):
        await trio.sleep(5)
        leader = cluster.nodes[await cluster.leader()]
        began, first = trio.current_time(), leader.newest_view.value.version
        await one.execute(LOAD)
        entries = leader.newest_view.value.version - first
        assert entries > 10
        assert trio.current_time() - began < 0.02 * entries  # Virtual time; heartbeats are 0.1 s apart.


@pytest.mark.parametrize("first", ["SELECT 1", "DELETE FROM t WHERE id = 0", "SAVEPOINT s"])
async def test_a_transaction_can_grow_large_after_a_short_statement(first, monkeypatch, autojump_clock):
    short = watch_batches(monkeypatch)
    async with three_nodes() as (cluster, one, other):
        staged = at_proposal(monkeypatch, cluster.nodes[await cluster.leader() % 3 + 1], StageCommand, 1)
        for sql in ("BEGIN", first, LOAD, "COMMIT"):
            await one.execute(sql)
        assert first in short
        assert staged.is_set()
        assert await other.execute(TOTALS) == [(ROWS, 0)]
