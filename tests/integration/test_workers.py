"""A node with workers, as tasks in virtual time: users see one node, and a worker's faults stay its own.

`BUGS` has a planted bug for each invariant of `mynode.server.workers`, and the test that must notice it.
"""

import gc
import struct
import weakref
from contextlib import asynccontextmanager, contextmanager, suppress
from math import inf
from random import Random

import pytest
import trio
from trio.testing import MockClock

from mynode.actors.inbox import Reply
from mynode.base.errors import CorruptionError, OutcomeUnknownError
from mynode.client.proxy import Route, open_proxy
from mynode.machine.commands import EndIdsCommand
from mynode.mvcc.taken_ids import taken_in
from mynode.server.workers import supervisor
from mynode.server.workers.branches import Router
from mynode.server.workers.deputy import Deputy
from mynode.server.workers.link import Link
from mynode.server.workers.pool import Pool
from mynode.server.workers.uplink import Uplink
from mynode.server.workers.worker import Worker
from mynode.storage.pages.format import FILE_NAME, PAGE_BYTES
from mynode.tools.verification.simulation.in_process import WORKER_HANG_S, InProcessCluster, SqlClient
from mynode.tools.verification.simulation.main import deterministic_scheduling
from mynode.tools.verification.simulation.workers import WorkerTask
from tests.support.planted import plant
from tests.support.proxied import Client, Proxied

TABLE = "CREATE TABLE t (id int PRIMARY KEY, n int)", "INSERT INTO t VALUES (1, 0), (2, 0)"


class Site:
    """Node 1 has two workers. `a` and `b` are clients of one each, and `c` is a client of the core."""

    def __init__(self, cluster, nursery):
        self.cluster, self.nursery = cluster, nursery

    @property
    def node(self):
        return self.cluster.nodes[1]

    def task(self, number):
        return self.cluster.spawners[1].tasks[number]

    def process_of(self, client):
        """0 for the core."""
        found = [number for number, each in enumerate(self.cluster.registries(1)) if client.pid in each.backends.by_pid]
        return found[0]

    async def connect(self):
        stream = await self.cluster.connect_postgres(1)
        body = struct.pack("!HH", 3, 0) + b"user\0mynode\0\0"
        await stream.send_all((len(body) + 4).to_bytes(4) + body)
        client = Client(stream, None, self.nursery)
        await client.answer()
        return client

    @asynccontextmanager
    async def proxy(self):
        clusters = {"": ([self.cluster.relay_transport(self.cluster.address(1))], self.cluster.relay_transport)}
        async with open_proxy(clusters, route=Route.ANY, random=Random(1)) as proxy, trio.open_nursery() as clients:
            await trio.sleep(1)
            yield Proxied(self.cluster, proxy, clients)
            clients.cancel_scope.cancel()


@asynccontextmanager
async def site(nodes=1, **options):
    async with trio.open_nursery() as nursery:
        cluster = InProcessCluster(nodes, seed=1, nursery=nursery, workers=lambda node: 2 * (node == 1), **options)
        cluster.core_sessions = 1
        await cluster.start_all()
        await cluster.leader()
        await trio.sleep(1)
        found = Site(cluster, nursery)
        found.c, found.a, found.b = [await found.connect() for _ in range(3)]
        assert [found.process_of(each) for each in (found.c, found.a, found.b)] == [0, 1, 2]
        assert await found.a(*TABLE) == []
        with trio.fail_after(200):
            yield found
        nursery.cancel_scope.cancel()


# --- users see one node ----------------------------------------------------------------------------------------------


@pytest.mark.parametrize("nodes", [1, 3])
async def test_each_process_reads_what_another_has_just_written(autojump_clock, nodes):
    async with site(nodes) as it:
        clients = [it.a, it.b, it.c]
        for count in range(1, 13):
            assert await clients[count % 3]("UPDATE t SET n = n + 1 WHERE id = 1") == []
            assert await clients[(count + 1) % 3]("SELECT n FROM t WHERE id = 1") == [str(count)]


async def test_a_cut_off_node_serves_no_stale_read(autojump_clock):
    async with site(3) as it:
        it.cluster.network.partition([1], [2, 3])
        await trio.sleep(4)
        await SqlClient(it.cluster.nodes[2]).execute("UPDATE t SET n = 1")
        assert isinstance(await it.a("SELECT n FROM t"), str)


async def test_a_lock_brings_what_its_last_holder_wrote(autojump_clock):
    async with site() as it:
        for count, (first, second) in enumerate([(it.a, it.b), (it.c, it.a), (it.b, it.c)], 1):
            await first("BEGIN", "UPDATE t SET n = n + 1 WHERE id = 1")
            waiting = await second.waits("SELECT n FROM t WHERE id = 1 FOR UPDATE")
            await first("COMMIT")
            assert await waiting.result() == [str(count)]


async def test_a_released_lock_is_free_for_the_next_statement(autojump_clock):
    async with site() as it:
        for holder, other in [(it.a, it.b), (it.b, it.c), (it.c, it.a)] * 6:
            assert await holder("SELECT pg_try_advisory_lock(1)") == ["t"]
            assert await other("SELECT pg_try_advisory_lock(1)") == ["f"]
            assert await holder("SELECT pg_advisory_unlock(1)") == ["t"]


@pytest.mark.parametrize("nodes", [1, 3])
async def test_a_released_row_is_not_skipped(autojump_clock, nodes):
    claim = (
        "UPDATE t SET n = n + 1 WHERE id = (SELECT id FROM t ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED) RETURNING id"
    )
    async with site(nodes) as it:
        for holder, other in [(it.a, it.b), (it.b, it.c), (it.a, it.c)]:
            assert await holder("BEGIN", "SELECT id FROM t WHERE id = 1 FOR UPDATE") == ["1"]
            assert await other(claim) == ["2"]
            await trio.sleep(0.1)
            wire = it.task(it.process_of(holder)).wire
            wire._is_running.value = False  # The core does not notice by itself that a message has come.
            await holder("ROLLBACK")
            assert await other(claim) == ["1"]
            wire._is_running.value = True


@pytest.mark.parametrize("nodes", [1, 3])
@pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])
async def test_each_process_notices_what_another_has_just_revoked(autojump_clock, nodes, level):
    async with site(nodes) as it:
        await it.c("CREATE ROLE ann")
        for admin, ann in [(it.c, it.a), (it.b, it.a), (it.a, it.c)]:
            await admin("GRANT SELECT ON t TO ann")
            assert await ann(f"BEGIN ISOLATION LEVEL {level}", "SET ROLE ann", *["TABLE t LIMIT 0"] * 2) == []
            await admin("REVOKE SELECT ON t FROM ann")
            assert await ann("TABLE t LIMIT 0") == "42501"
            await ann("ROLLBACK")


async def test_a_transaction_finds_the_newest_past_and_position(autojump_clock):
    async with site() as it:
        await it.c("SELECT pg_create_logical_replication_slot('first', 'pgoutput')")
        await it.a("BEGIN ISOLATION LEVEL REPEATABLE READ", "TABLE t")
        await it.c("UPDATE t SET n = 7")
        version = it.node.newest_view.value.version
        assert await it.a(f"SELECT n FROM t FOR SYSTEM_TIME AS OF {version}") == ["7", "7"]
        await it.c("SELECT pg_drop_replication_slot('first')")
        assert await it.a("SELECT slot_name FROM pg_replication_slots WHERE slot_name = 'first'") == []


async def test_lock_table_stops_the_queries_of_workers(autojump_clock):
    async with site() as it:
        await it.a("BEGIN")
        await it.c("BEGIN", "LOCK TABLE t")
        waiting = await it.a.waits("SELECT count(*) FROM t")
        await it.c("INSERT INTO t VALUES (3, 0)", "COMMIT")
        assert await waiting.result() == ["3"]


async def test_a_writer_waits_for_the_keys_of_a_load(autojump_clock):
    async with site() as it:
        await it.a("BEGIN", "INSERT INTO t SELECT g, 0 FROM generate_series(3, 12000) g")
        waiting = await it.b.waits("INSERT INTO t VALUES (11999, 1)")
        assert await it.a("COMMIT") == []
        assert await waiting.result(5) == "23505"


async def test_sessions_see_and_signal_each_other(autojump_clock):
    async with site(3) as it:
        clients = [it.a, it.b, it.c]
        here = "SELECT pid FROM pg_stat_activity WHERE mynode_is_here(pid) AND datname <> '' ORDER BY 1"
        for sender, sleeper in zip(clients, [*clients[1:], it.a], strict=True):
            assert await sender(here) == [str(pid) for pid in sorted(each.pid for each in clients)]
            sleeping = await sleeper.waits("SELECT pg_sleep(100)")
            assert await sender(f"SELECT pg_cancel_backend({sleeper.pid})") == ["t"]
            assert await sleeping.result() == "57014"
        sleeping, to_first_worker = await it.b.waits("SELECT pg_sleep(100)"), await it.cluster.connect_postgres(1)
        await to_first_worker.send_all(struct.pack("!iiii", 16, 80877102, it.b.pid, it.b.secret))
        assert await sleeping.result() == "57014"


async def test_notifications_arrive_without_a_statement(autojump_clock):
    async with site() as it:
        await it.a("LISTEN news")
        await it.b("NOTIFY news, 'one'")
        with trio.fail_after(0.05):
            assert (await it.a.next_message())[1].endswith(b"news\0one\0")


async def test_temporary_tables_and_ids_last_as_long_as_their_sessions(autojump_clock):
    async with site() as it:
        await it.a("CREATE TEMP TABLE own (n int)", "INSERT INTO own VALUES (7)")
        await it.a("BEGIN", "SELECT pg_current_xact_id()")
        await it.b("CREATE TEMP TABLE other (n int)", "DISCARD TEMP")  # This wakes the sweeper.
        await trio.sleep(10)
        assert len(taken_in(it.node.newest_view.value)) == 1
        assert await it.a("UPDATE t SET n = 1", "COMMIT", "SELECT n FROM own") == ["7"]
        await it.a.stream.aclose()
        await trio.sleep(1)
        assert await it.b("SELECT count(*) FROM pg_class WHERE relname = 'own'") == ["0"]


async def test_statistics_and_metrics_are_those_of_the_node(autojump_clock):
    async with site() as it:
        calls = "SELECT calls FROM pg_stat_statements WHERE query LIKE 'SELECT n FROM t%'"
        await it.c("CREATE EXTENSION pg_stat_statements")
        for each in (it.a, it.b, it.c):
            await each("SELECT n FROM t WHERE id = 1")
        assert [await each(calls) for each in (it.a, it.c)] == [["3"], ["3"]]
        assert await it.b("SELECT pg_stat_statements_reset()", calls) == await it.c(calls) == []
        database = "SELECT numbackends, xact_rollback FROM pg_stat_database WHERE datname = 'mynode'"
        assert await it.a("SELECT 1 / 0") == "22012"
        assert await it.b(database) == await it.c(database) == [("3", "1")]
        assert it.node.measures.errors["select", "22012"] == 1
        status = await it.node.status()
        assert (status.sessions, [each.sessions for each in status.workers]) == (3, [1, 1])


async def test_the_limit_of_connections_is_that_of_the_node(autojump_clock):
    async with site() as it:
        it.node.pool.setup = it.node.pool.setup.__replace__(max_clients=4)
        last = await it.connect()
        assert (last.closed, (await it.connect()).closed) == (None, "53300")
        await last.stream.aclose()
        await trio.sleep(0.1)
        assert (await it.connect()).closed is None


async def test_a_lone_client_stays_in_the_core_however_often_it_connects(autojump_clock):
    async with site() as it:
        for client in (it.a, it.b, it.c):
            await client.stream.aclose()
        await trio.sleep(1)
        for _ in range(5):
            it.node.pool.own_load = 1.0
            client = await it.connect()
            assert it.process_of(client) == 0
            await client.stream.aclose()
            await trio.sleep(0.001)


async def test_workers_keep_the_disks_reserve(autojump_clock):
    async with site() as it:
        disk = it.cluster.disks[1]
        disk.capacity_bytes = 24 * 2**20
        await it.c("CREATE TABLE wide (text text)")
        await trio.sleep(4)
        grow = "INSERT INTO wide SELECT repeat(md5(g::text), 2000) FROM generate_series(1, 8) g"
        while (result := await it.a(grow)) == []:
            assert it.node.space.measure().room.now > 0
        assert result == "53100"
        assert await it.b("DROP TABLE wide", "VACUUM (FULL, DISCARD_HISTORY)", "UPDATE t SET n = 1") == []


# --- checkpoints and snapshots ---------------------------------------------------------------------------------------


async def test_an_old_view_outlasts_checkpoints(autojump_clock):
    async with site(checkpoint_entries=2) as it:
        await it.c("CREATE TABLE wide AS SELECT g AS id, repeat('0', 500) AS text FROM generate_series(1, 200) g")
        await trio.sleep(3)
        read = "SELECT count(*), min(text) = max(text), left(min(text), 1) FROM wide"
        sql = it.task(1).worker.sql
        view = sql.access.newest_view
        before = list(view.scan(b"", None))
        for digit in "12345":
            await it.c(f"UPDATE wide SET text = repeat('{digit}', 500)", "UPDATE t SET n = n + 1")
            await trio.sleep(1.5)
            assert await it.b(read) == [("200", "t", digit)]
        sql.caches.give_way()
        assert list(view.scan(b"", None)) == before
        del view
        await trio.sleep(1)
        assert {each.oldest_base for each in it.node.pool.members.values()} == {it.node.pool.feed.base.number}


@pytest.mark.parametrize("nodes", [1, 3])
async def test_idle_sessions_keep_no_checkpoint(autojump_clock, nodes):
    """Not even through a cycle, since an idle worker may never collect garbage."""
    async with site(nodes, checkpoint_entries=1) as it, it.proxy() as proxy:
        clients, pool = [it.a, await proxy.connect()], it.node.pool
        for script in (
            "SELECT n FROM t WHERE id = 1",
            "UPDATE t SET n = n + 1",
            "SELECT pg_advisory_lock(1); SELECT pg_advisory_unlock(1)",
            "BEGIN; UPDATE t SET n = 1 WHERE id = 1; COMMIT",
            "BEGIN; SELECT 1 / (n - n) FROM t; ROLLBACK",
            "INSERT INTO t VALUES (1, 1)",
            "SELECT * FROM pg_stat_activity, pg_locks",
            "CREATE TABLE u AS SELECT generate_series(1, 3000) AS n; DROP TABLE u",
        ):
            with without_garbage_collection():
                for client in clients:
                    for sql in script.split("; "):
                        await client(sql)
                for _ in range(2):
                    await it.c("UPDATE t SET n = n + 1")
                    await trio.sleep(1.6)
                assert min(each.oldest_base for each in pool.members.values()) >= pool.feed.base.number - 1, script


@contextmanager
def without_garbage_collection():
    gc.disable()
    try:
        yield
    finally:
        gc.enable()


async def test_damage_that_a_worker_finds_is_the_nodes_trouble(autojump_clock, monkeypatch):
    """Even if it ends the worker."""
    run = WorkerTask.run

    async def run_until_damage(*arguments):
        with suppress(CorruptionError):
            await run(*arguments)

    monkeypatch.setattr(WorkerTask, "run", run_until_damage)
    async with site(checkpoint_entries=1) as it:
        await it.c("INSERT INTO t SELECT g, g FROM generate_series(3, 2000) g")
        await trio.sleep(3)
        disk = it.cluster.disks[1]
        for page in range(2, disk.open(FILE_NAME).size() // PAGE_BYTES):
            disk.flip(FILE_NAME, page * PAGE_BYTES + 20, 0xFF)
        it.task(1).worker.sql.caches.give_way()
        await it.a.send("SELECT sum(n) FROM t")
        await trio.sleep(0.5)
        assert [each[:23] for each in it.node.troubles] == ["its files are damaged: "]


async def test_sessions_outlast_a_snapshot(autojump_clock):
    async with site(3, checkpoint_entries=5, segment_bytes=4096, follower_patience_ticks=10) as it:
        cluster, before = it.cluster, it.node.space.engine
        cluster.network.partition([1], [2, 3])
        await trio.sleep(4)
        writer = SqlClient(cluster.nodes[2])
        for _ in range(40):
            await writer.execute("UPDATE t SET n = n + 1")
            await writer.execute(f"COMMENT ON TABLE t IS '{'x' * 500}'")
            await trio.sleep(0.2)
        old_file = weakref.ref(it.task(1).worker._follower._file)
        with without_garbage_collection():
            cluster.network.heal()
            await trio.sleep(5)
            assert it.node.space.engine is not before
            assert old_file() is None, "its disk space is free"
        assert await it.a("UPDATE t SET n = n + 1", "SELECT n FROM t") == await it.b("SELECT n FROM t") == ["41"] * 2


# --- faults ----------------------------------------------------------------------------------------------------------


async def test_a_dead_worker_frees_its_locks_and_is_replaced(autojump_clock):
    async with site() as it:
        await it.a("SELECT pg_advisory_lock(1)", "BEGIN", "UPDATE t SET n = 5")
        waiting = await it.b.waits("UPDATE t SET n = n + 1", "SELECT pg_advisory_lock(1)", "SELECT n FROM t")
        it.task(1).kill()
        assert await waiting.result() == ["1", "1"]
        await trio.sleep(1)
        assert [(each.is_ready, each.restarts) for each in it.node.pool.statuses()] == [(True, 1), (True, 0)]
        assert it.process_of(await it.connect()) == 1


async def test_nobody_waits_for_a_stopped_worker(autojump_clock):
    async with site(checkpoint_entries=2) as it:
        (stopped := it.task(1)).is_running.value = False
        with trio.fail_after(WORKER_HANG_S - 1):
            await trio.sleep(1.5)
            assert await it.b("UPDATE t SET n = 1", "SELECT count(*) FROM pg_stat_activity") == ["2"]
            assert it.process_of(await it.connect()) == 2
            assert "its worker 1 does not answer" in it.node.warnings
        await stopped.ended.wait()
        await trio.sleep(1)
        assert not it.node.warnings


async def test_a_worker_that_keeps_too_much_of_the_feed_is_replaced(autojump_clock, monkeypatch):
    monkeypatch.setattr(supervisor, "LEAST_LAG_BYTES", 1_000)
    monkeypatch.setattr(supervisor, "_LAG_CHECKPOINTS", 0)
    async with site(checkpoint_entries=1) as it:
        await trio.sleep(2)
        (stopped := it.task(1)).is_running.value = False
        await it.c("INSERT INTO t SELECT g, g FROM generate_series(3, 200) g")
        with trio.fail_after(WORKER_HANG_S - 2):
            await stopped.ended.wait()
        assert not it.task(2).ended.is_set()


async def test_the_proxys_sessions_move_from_a_dead_worker(autojump_clock):
    async with site() as it, it.proxy() as proxy:
        client = await proxy.connect()
        await client("SET work_mem = '5MB'", "SELECT pg_advisory_lock(1)", "BEGIN", "UPDATE t SET n = 5 WHERE id = 1")
        it.task(it.process_of(client)).kill()
        assert await client("UPDATE t SET n = n + 1 WHERE id = 1", "COMMIT", "SHOW work_mem") == ["5MB"]
        await trio.sleep(10)
        assert await it.c("SELECT n, pg_try_advisory_lock(1) FROM t WHERE id = 1") == [("6", "f")]


async def test_the_proxys_sessions_move_from_frozen_workers(autojump_clock):
    async with site() as it, it.proxy() as proxy:
        client = await proxy.connect()
        await client("SELECT pg_advisory_lock(1)", "BEGIN", "UPDATE t SET n = 5 WHERE id = 1")
        await it.a("BEGIN", "UPDATE t SET n = 7 WHERE id = 2")
        for number in (1, 2):
            it.task(number).is_running.value = False
        with trio.fail_after(2.5):
            assert await client("UPDATE t SET n = n + 1 WHERE id = 1", "COMMIT") == []
        assert await it.c("SELECT id FROM t FOR UPDATE SKIP LOCKED") == ["1"]
        for number in (1, 2):
            it.task(number).is_running.value = True
        assert await it.a("COMMIT", "SELECT n FROM t ORDER BY id") == ["6", "7"]
        await trio.sleep(1)
        assert sorted([it.process_of(await proxy.connect()) for _ in range(2)]) == [1, 2]
        assert await client("SELECT pg_advisory_unlock(1)") == ["t"]
        assert not it.node.pool.restarts


@pytest.mark.parametrize(
    "late",
    [
        ("SELECT 1", "UPDATE t SET n = n + 1 WHERE id = 1"),
        ("SELECT 1", "UPDATE t SET n = n + 1 WHERE id IN (SELECT min(id) FROM t)"),
        ("BEGIN; UPDATE t SET n = n + 1 WHERE id = 1", "COMMIT"),
        ("UPDATE t SET n = n + 1 WHERE id = 1", "SELECT pg_advisory_lock(2), pg_advisory_unlock(2)"),
    ],
)
async def test_a_worker_that_thaws_repeats_no_write_and_takes_or_frees_no_lock(autojump_clock, late):
    await thaw_after(*late)


async def thaw_after(before, in_flight):
    async with site() as it, it.proxy() as proxy:
        client, free = await proxy.connect(), "SELECT pg_try_advisory_xact_lock(1), pg_try_advisory_xact_lock(2)"
        await client("SELECT pg_advisory_lock(1)", before)
        (frozen := it.task(it.process_of(client))).is_running.value = False
        assert isinstance(await client(in_flight), list)
        await client("BEGIN", "UPDATE t SET n = 9 WHERE id = 2")
        assert not frozen.ended.is_set()
        frozen.is_running.value = True
        await trio.sleep(8)
        assert client.pid not in frozen.worker.sql.registry.backends.by_pid
        frozen.kill()
        await trio.sleep(8)
        assert await it.c(free) == [("f", "t")]
        assert await it.c("SELECT id FROM t FOR UPDATE SKIP LOCKED") == ["1"]
        assert await client("COMMIT", "SELECT n FROM t ORDER BY id") == ["1", "9"]


async def test_a_busy_worker_keeps_its_sessions(autojump_clock):
    async with site() as it, it.proxy() as proxy:
        client = await proxy.connect()
        await client("BEGIN", "UPDATE t SET n = 5 WHERE id = 1")
        busy = it.task(number := it.process_of(client))
        busy.is_busy, busy.is_running.value = True, False
        waiting = await client.waits("SELECT n FROM t WHERE id = 1")
        await trio.sleep(WORKER_HANG_S - 2)
        busy.is_running.value = True
        assert (await waiting.result(), it.process_of(client)) == (["5"], number)
        assert proxy.proxy.upstreams[""].nodes.counters.replayed == 0


async def test_a_session_returns_to_the_worker_that_still_has_it(autojump_clock):
    async with site() as it, it.proxy() as proxy:
        client = await proxy.connect()
        await client("BEGIN", "UPDATE t SET n = 5 WHERE id = 1")
        it.task(it.process_of(client)).worker._load_meter.take = lambda: 0.6  # A new session would avoid it.
        for _ in range(4):
            await trio.sleep(0.3)
            assert await client("UPDATE t SET n = n + 1 WHERE id = 1") == []
            assert sum(client.pid in each.backends.by_pid for each in it.cluster.registries(1)) == 1
        assert proxy.proxy.upstreams[""].nodes.counters.replayed == 0
        it.cluster.hang_up(1)
        assert await client("COMMIT", "SELECT n FROM t WHERE id = 1") == ["9"]


async def test_idle_sessions_leave_a_busy_worker(autojump_clock):
    async with site() as it, it.proxy() as proxy:
        clients = [await proxy.connect() for _ in range(8)]
        bound, *free = [each for each in clients if it.process_of(each) == 1]
        await bound("CREATE TEMP TABLE own (n int)")
        it.task(1).worker._load_meter.take = lambda: 1.0
        await trio.sleep(3)
        assert [await each("SELECT 1") for each in (bound, *free)] == [["1"]] * 4
        assert [it.process_of(each) for each in (bound, *free)].count(1) < 4
        assert it.process_of(bound) == 1


async def test_a_stopping_node_lets_the_transactions_of_workers_finish(autojump_clock):
    async with site() as it:
        await it.a("BEGIN", "UPDATE t SET n = 1")
        async with trio.open_nursery() as nursery:
            nursery.start_soon(it.node.stop)
            await trio.sleep(2)
            assert nursery.child_tasks
            assert await it.a("COMMIT") == []


async def test_a_worker_ends_with_its_core_even_during_a_write(autojump_clock):
    async with site(3) as it:
        it.cluster.network.partition([1], [2, 3])
        worker = it.task(1).worker
        async with trio.open_nursery() as nursery:
            nursery.start_soon(propose, worker)
            await trio.sleep(0.1)
            await it.cluster.kill(1)
        assert it.task(1).ended.is_set()


async def propose(worker):
    with pytest.raises(OutcomeUnknownError):
        await worker.sql.access.propose(EndIdsCommand((1,)), Reply(), inf)


# --- planted bugs ----------------------------------------------------------------------------------------------------

BUGS = {
    "a worker reads although the core knows no read index": (
        (Uplink, "_open_fresh_view", "1_000 * self._clock() < head.fresh_until_ms", "True"),
        test_a_cut_off_node_serves_no_stale_read,
    ),
    "the feed lacks the last entries": (
        (Uplink, "_open_fresh_view", "ask_view(head.applied,", "ask_view(0,"),
        test_each_process_reads_what_another_has_just_written,
    ),
    "an answer overtakes the entries": (
        (Worker, "_handle", "self._follower.newest.value.version < version", "False"),
        test_a_lock_brings_what_its_last_holder_wrote,
    ),
    "pages are reused under a view": (
        (Pool, "release_bases", "each.oldest_base", "each.present_base"),
        test_an_old_view_outlasts_checkpoints,
    ),
    "a session is placed anew while its worker has it": (
        (Router, "keep_only", "trunk.homes.keys() - sessions", "list(trunk.homes)"),
        test_a_session_returns_to_the_worker_that_still_has_it,
    ),
    "a worker that thaws frees the locks of a session that has moved": (
        (Deputy, "_is_fenced", "pid >= FIRST_ROAMING_PID", "False"),
        lambda _: thaw_after("SELECT 1", "UPDATE t SET n = n + 1 WHERE id = 1"),
    ),
    "a dead worker keeps its locks": (
        (Deputy, "bury", "sorted(self._lockers)", "()"),
        test_a_dead_worker_frees_its_locks_and_is_replaced,
    ),
    "a write is said to have failed when the core ends": (
        (Link, "_end", "error if is_write else", "error if False else"),
        test_a_worker_ends_with_its_core_even_during_a_write,
    ),
    "the core waits for a silent worker": (
        (supervisor.Supervisor, "_tick", "member.silent_ticks > SILENT_TICKS", "False"),
        test_nobody_waits_for_a_stopped_worker,
    ),
}


@pytest.mark.parametrize("name", BUGS)
def test_a_planted_bug_is_found(name, monkeypatch):
    bug, test = BUGS[name]

    def run():
        with deterministic_scheduling(1):
            trio.run(test, *[1] * test.__code__.co_argcount, clock=MockClock(autojump_threshold=0))

    run()
    plant(monkeypatch, *bug)
    with pytest.raises(BaseExceptionGroup) as raised:
        run()
    assert not raised.group_contains((NameError, AttributeError, TypeError))
