"""The continuous backup of three nodes in virtual time, with a store in memory that can fail, hang and lose answers."""

from random import Random

import pytest
import trio

from mynode.base.disk.memory import MemoryDisk
from mynode.base.disk.temporary import TemporaryFiles
from mynode.base.errors import ConfigError, CorruptionError, NoQuorumError, StoreError
from mynode.base.sql_errors import ReservedNameError
from mynode.base.versions import FORMAT, PREVIOUS_FORMAT
from mynode.mvcc import keyspace
from mynode.mvcc.retention import setting_in
from mynode.mvcc.slots import BACKUP_SLOT
from mynode.server.backup import writer as backup_writer
from mynode.server.backup.continuous import manifest as manifests
from mynode.server.backup.continuous import replay
from mynode.server.backup.continuous.archive import Archive
from mynode.server.backup.continuous.replay import existing_manifest, find_moment, state_at
from mynode.server.backup.continuous.standing import Standing, standing_of
from mynode.server.backup.continuous.stores import changed_meanwhile
from mynode.server.backup.settings import BackupSettings
from mynode.server.backup.writer import BackupTarget
from mynode.tools.verification.simulation.in_process import InProcessCluster, SqlClient
from tests.integration.test_cluster_version import cluster_of_release
from tests.support.examples import seeds

KEY = b"k" * 32


class MemoryStore:
    url = "memory:"

    def __init__(self):
        self.files, self.requests, self.written_bytes = {}, 0, 0
        self.random, self.failing, self.slowest_s = Random(0), 0.0, 0.01
        self.check = lambda: None
        self.is_atomic = True

    async def run(self, call):
        """A request can be slow, fail, or succeed without an answer."""
        self.requests += 1
        await trio.sleep(self.random.random() * self.slowest_s)
        self.fail_by_chance()
        result = call()
        self.check()
        self.fail_by_chance()
        return result

    def fail_by_chance(self):
        if self.random.random() < self.failing:
            raise StoreError("the store is down")

    def get(self, name):
        return self.files.get(name)

    def put(self, name, content):
        self.files[name] = content
        self.written_bytes += len(content)

    def swap(self, name, old, new):
        if self.files.get(name) != old:
            raise changed_meanwhile(self, name)
        self.put(name, new)

    def swaps_atomically(self):
        return self.is_atomic

    def names(self):
        return [name for name in self.files if name != "manifest"]

    def delete(self, names):
        for name in names:
            self.files.pop(name, None)


class Site:
    """A cluster that backs up to a store."""

    def __init__(self, nursery, store, seed=1, retention_s=3_600, size=3):
        self.store, self.archive, self.retention_s = store, Archive(store, KEY), retention_s
        self.cluster = InProcessCluster(size, seed=seed, nursery=nursery, backup=self._target)

    def _target(self, node):
        async def run(call):
            await self.cluster.network.wait_while_paused(node)
            result = await self.store.run(call)
            await self.cluster.network.wait_while_paused(node)
            return result

        return BackupTarget(self.archive, self.retention_s, run)

    async def start(self):
        await self.cluster.start_all()
        await self.execute("CREATE TABLE t (id SERIAL PRIMARY KEY, v TEXT)")
        await self.execute("CREATE INDEX ON t (v)")
        return self

    async def leader(self):
        return self.cluster.nodes[await self.cluster.leader()]

    async def execute(self, sql):
        return await SqlClient(await self.leader()).execute(sql)

    async def state(self):
        return live(dict((await (await self.leader()).slots.fresh_view()).scan(b"", keyspace.INHERITED_END)))

    def restored(self, time_s=None):
        moment = find_moment(existing_manifest(self.archive), None if time_s is None else int(1000 * time_s))
        chunks = state_at(self.archive, moment, TemporaryFiles(MemoryDisk()))
        pairs = [pair for chunk in chunks for pair in zip(*chunk, strict=True)]
        assert [key for key, _ in pairs] == sorted(dict(pairs))
        return live({key: value for key, value in pairs if value is not None and key < keyspace.INHERITED_END})

    async def status(self):
        return await (await self.leader()).status()


def live(records):
    """Without dropped tables and the notes about them, which are collected at other times."""
    notes = [key for key in records if key.startswith(keyspace.GARBAGE)]
    dead = (keyspace.GARBAGE, *(note[1:] for note in notes))
    return {key: value for key, value in records.items() if not key.startswith(dead)}


@pytest.fixture(autouse=True)
def small_files(monkeypatch):
    monkeypatch.setattr(backup_writer, "BACKUP_FILE_BYTES", 2_000)
    monkeypatch.setattr(manifests, "BACKUP_MERGED_BYTES", 8_000)
    monkeypatch.setattr(manifests, "BACKUP_SMALLEST_BASE_BYTES", 10_000)
    monkeypatch.setattr(manifests, "_PERIODS_MS", (30_000, 10_000))
    monkeypatch.setattr(replay, "_RUN_BYTES", 3_000)


@pytest.fixture
async def site(nursery):
    return await Site(nursery, MemoryStore()).start()


CHANGES = (
    "INSERT INTO t (v) SELECT md5(random()::text) FROM generate_series(1, 20)",
    "INSERT INTO t (v) VALUES ('one')",
    "UPDATE t SET v = md5(v) WHERE id % 7 = 0",
    "DELETE FROM t WHERE id % 11 = (SELECT max(id) % 11 FROM t)",
    "DROP TABLE IF EXISTS copy",
    "CREATE TABLE IF NOT EXISTS copy AS SELECT * FROM t",
)


@pytest.mark.parametrize("seed", seeds(3, soak=23))
async def test_every_retained_moment_can_be_restored_whatever_fails(nursery, autojump_clock, seed):
    random, store = Random(seed), MemoryStore()
    site = await Site(nursery, store, seed, retention_s=60).start()
    cluster, states = site.cluster, {}
    await trio.sleep(5)

    def has_all_files():
        assert {file.name for file in existing_manifest(site.archive).files()} <= store.files.keys()

    async def pause(node):
        cluster.network.pause(node)
        await trio.sleep(random.uniform(2, 9))
        cluster.network.resume(node)

    store.random, store.failing, store.slowest_s, store.check = random, 0.03, 0.3, has_all_files
    for step in range(45):
        await site.execute(random.choice(CHANGES))
        before = await site.state()
        await trio.sleep(0.1)
        now = trio.current_time()
        await trio.sleep(random.uniform(0.1, 3))
        if await site.state() == before:  # The node also writes by itself.
            states[now] = before
        if step % 10 == 4:
            await cluster.crash(leader := await cluster.leader())
            await cluster.start(leader)
        elif step % 10 == 9:
            nursery.start_soon(pause, await cluster.leader())
            await trio.sleep(3)
    store.failing, store.slowest_s = 0, 0.01
    await trio.sleep(15)

    assert site.restored() == await site.state()
    retained = {time: state for time, state in states.items() if time > trio.current_time() - 60}
    assert len(retained) > 10
    assert [time for time, state in retained.items() if site.restored(time) != state] == []
    span = existing_manifest(site.archive).live
    assert span.complete[0].time_ms <= 1000 * trio.current_time() - 60_000
    assert span.complete[1].time_ms > span.time_ms - 60_000, "older ones are gone"
    await cluster.crash(await cluster.leader())
    await site.execute(CHANGES[1])
    await trio.sleep(5)
    assert sorted(store.names()) == sorted(file.name for file in existing_manifest(site.archive).files())


async def test_a_large_transaction_enters_the_backup_whole(site, autojump_clock, monkeypatch):
    monkeypatch.setattr(backup_writer, "BACKUP_FILE_BYTES", 500_000)
    await trio.sleep(5)
    before, states = await site.state(), []
    site.store.check = lambda: states.append(site.restored())
    await site.execute("INSERT INTO t (id, v) SELECT n, repeat('x', 4000) || n FROM generate_series(1, 400) n")
    await trio.sleep(2.5)
    site.store.check = lambda: None
    await trio.sleep(5)
    rows = {sum(key.startswith(keyspace.ROWS) for key in state) for state in [before, *states, site.restored()]}
    assert (rows, site.restored()) == ({0, 400}, await site.state())


async def test_an_idle_cluster_uploads_nothing_and_files_are_merged(site, autojump_clock):
    for _ in range(30):
        await site.execute(CHANGES[1])
        await trio.sleep(2)
    await trio.sleep(10)
    assert len(site.store.files) < 15
    requests, written = site.store.requests, site.store.written_bytes
    await trio.sleep(40)
    assert site.store.requests == requests
    await site.cluster.crash(await site.cluster.leader())
    await trio.sleep(10)
    assert (site.store.written_bytes, (await site.status()).backup_age_ms) == (written, 0)


async def test_a_store_that_is_down_costs_no_commit_until_the_slot_is_lost(site, autojump_clock):
    await trio.sleep(5)
    site.store.failing = 1
    await site.execute(CHANGES[0])
    await trio.sleep(30)
    assert [round((await node.status()).backup_age_ms, -4) for node in site.cluster.nodes.values()] == [30_000] * 3
    assert (await site.status()).warnings == ("the backup fails: the store is down",)
    site.store.failing = 0
    await trio.sleep(5)
    saved, time = await site.state(), trio.current_time()
    assert (site.restored(), (await site.status()).backup_age_ms, (await site.status()).warnings) == (saved, 0, ())

    site.store.failing = 1
    await site.execute(CHANGES[0])
    await trio.sleep(10)
    slots = (await site.leader()).slots
    await slots.give_up(await slots.find(BACKUP_SLOT), "of a test")
    await trio.sleep(10)
    assert round((await site.status()).backup_age_ms, -4) == 20_000
    site.store.failing = 0
    await trio.sleep(10)
    assert (site.restored(), (await site.status()).backup_age_ms) == (await site.state(), 0)
    assert site.restored(existing_manifest(site.archive).spans[0].time_ms / 1000 + 0.0005) == saved
    with pytest.raises(ConfigError, match="does not have"):
        site.restored(time + 10)


async def test_a_store_that_refuses_only_the_manifest_gets_no_more_files(site, autojump_clock, monkeypatch):
    def refuse(*_):
        raise StoreError("conditions are not implemented")

    await trio.sleep(5)
    monkeypatch.setattr(site.store, "swap", refuse)
    await site.execute(CHANGES[1])
    await trio.sleep(3)
    names = site.store.names()
    await trio.sleep(7)
    assert site.store.names() == names


async def test_the_last_change_may_be_a_setting_or_the_drop_of_the_slot(site, autojump_clock):
    await site.execute("SELECT pg_create_logical_replication_slot('another', 'pgoutput')")
    await site.execute(CHANGES[1])
    await trio.sleep(5)
    await site.execute("ALTER SYSTEM SET history_retention = '3h'")
    await trio.sleep(3)
    assert setting_in(existing_manifest(site.archive).retention)[1] == 3 * 3_600
    await site.execute(f"SELECT pg_drop_replication_slot('{BACKUP_SLOT}')")
    with pytest.raises(ReservedNameError):
        await (await site.leader()).slots.create(BACKUP_SLOT, keyspace.FIRST_DATABASE, "pgoutput")
    await trio.sleep(10)
    assert (site.restored(), (await site.status()).backup_age_ms) == (await site.state(), 0)


async def test_another_cluster_writes_nothing(site, nursery, autojump_clock):
    await trio.sleep(5)
    files = dict(site.store.files)
    other = await Site(nursery, MemoryStore(), seed=2, size=1).start()
    await other.cluster.stop(1)
    other.store.files = site.store.files
    await other.cluster.start(1)
    await trio.sleep(10)
    assert site.store.files == files
    assert "has the backup of another cluster" in (await other.status()).warnings[0]


async def empty_all(site):
    await trio.sleep(5)
    for node in site.cluster.disks:
        await site.cluster.kill(node)
        site.cluster.empty(node)


async def test_emptied_nodes_found_no_cluster_beside_their_backup(site, autojump_clock):
    await empty_all(site)
    await site.cluster.start_all()
    await trio.sleep(30)
    for node in site.cluster.nodes.values():
        assert node.raft.standing.term == 0
        assert "`mynode restore memory:`" in node.troubles[0]
        with pytest.raises(NoQuorumError, match="mynode restore"):
            SqlClient(node)


async def test_they_do_not_vote_for_an_empty_node_that_knows_of_no_backup(site, autojump_clock):
    await empty_all(site)
    await site.cluster.start(1)
    await site.cluster.start(2)
    site.archive = Archive(MemoryStore(), KEY)
    await site.cluster.start(3)
    await trio.sleep(30)
    assert [node.raft.standing.term for node in site.cluster.nodes.values()] == [0, 0, 0]


async def test_an_emptied_node_without_peers_stops(site, autojump_clock):
    await trio.sleep(5)
    with pytest.RaisesGroup(pytest.RaisesExc(ConfigError, match="holds a backup"), flatten_subgroups=True):
        async with trio.open_nursery() as process:
            await Site(process, site.store, size=1).cluster.start_all()


async def test_a_cluster_is_founded_only_when_the_store_has_answered(nursery, autojump_clock):
    site = Site(nursery, MemoryStore())
    site.store.failing = 1
    await site.cluster.start_all()
    await trio.sleep(30)
    assert site.cluster.nodes[1].raft.standing.term == 0
    assert "the store is down" in site.cluster.nodes[1].troubles[0]
    site.store.failing = 0
    await site.execute("CREATE TABLE t ()")
    await trio.sleep(5)
    assert not any(node.troubles for node in site.cluster.nodes.values())


@pytest.mark.parametrize("is_needed", [False, True], ids=["it finds a leader", "its vote is needed"])
async def test_the_last_node_of_a_new_cluster_joins_although_the_backup_has_begun(nursery, autojump_clock, is_needed):
    site = Site(nursery, MemoryStore())
    for node in (1, 2):
        await site.cluster.start(node)
    await site.execute("CREATE TABLE t AS SELECT 1 AS n")
    await trio.sleep(5)
    assert site.archive.exists()
    if is_needed:
        await site.cluster.kill(await site.cluster.leader())
    late = await site.cluster.start(3)
    await trio.sleep(10)
    assert (await SqlClient(late).execute("SELECT n FROM t"), late.troubles) == ([(1,)], ())


@pytest.mark.parametrize("is_idle", [True, False])
async def test_a_late_manifest_is_undone_on_a_store_that_ignores_conditions(nursery, autojump_clock, is_idle):
    """The former leader's manifest names files that its successor has merged and removed."""
    (store := MemoryStore()).is_atomic = False
    site = await Site(nursery, store).start()

    async def write(times):
        for _ in range(times):
            await site.execute(CHANGES[1])
            await trio.sleep(2)

    await write(3)
    late, (first_s, first) = store.files["manifest"], (trio.current_time(), await site.state())
    await site.cluster.crash(await site.cluster.leader())
    await write(30)
    await trio.sleep(5)
    spans = len(existing_manifest(site.archive).spans)

    store.files["manifest"] = late
    assert not {file.name for file in existing_manifest(site.archive).files()} <= store.files.keys()
    await write(0 if is_idle else 1)
    await trio.sleep(3)

    assert len(existing_manifest(site.archive).spans) == spans
    assert (site.restored(), site.restored(first_s)) == (await site.state(), first)


async def test_files_are_not_encrypted_during_a_trial(nursery, autojump_clock):
    settings = BackupSettings(BackupTarget(Archive(MemoryStore(), KEY), 60, None), key=KEY)
    for format_, key in ((PREVIOUS_FORMAT, None), (FORMAT, KEY)):
        cluster = await cluster_of_release(nursery, format_, size=1)
        assert settings.key_of_files(await cluster.nodes[1].slots.fresh_view()) == key


async def test_of_two_copies_of_a_cluster_only_one_goes_on(nursery, autojump_clock):
    site = await Site(nursery, MemoryStore(), size=1).start()
    await trio.sleep(5)
    await site.cluster.stop(1)
    twin = Site(nursery, site.store, size=1)
    for name in site.cluster.disks[1].list():
        original, copy = site.cluster.disks[1].open(name), twin.cluster.disks[1].create(name)
        copy.write(0, original.read(0, original.size()))
    for each in (site, twin):
        await each.cluster.start_all()
    await trio.sleep(5)
    for _ in range(3):
        for each, text in ((site, "first"), (twin, "second"), (twin, "more")):
            await each.execute(f"INSERT INTO t (v) VALUES ('{text}')")
            await trio.sleep(3)
    winner, loser = (twin, site) if (await site.status()).warnings else (site, twin)
    assert (site.restored(), (await winner.status()).warnings) == (await winner.state(), ())
    assert "has the backup of another cluster" in (await loser.status()).warnings[0]


async def test_each_missing_or_damaged_file_is_named(site, autojump_clock):
    for change in CHANGES:
        await site.execute(change)
        await trio.sleep(0.5)
    await trio.sleep(2)
    files, moment = site.store.files, find_moment(existing_manifest(site.archive), None)
    needed = ["manifest", *(file.name for file in (*moment.base.parts, *moment.span.changes_after(moment.base.begun)))]
    assert len(needed) > 3
    for name in needed:
        whole = files.pop(name)
        for content in (
            None,
            b"",
            whole[:-1],
            whole[:60] + b"\0\1" + whole[62:],
            files[needed[needed.index(name) - 1]],
        ):
            files[name] = content
            with pytest.raises((CorruptionError, ConfigError), match=name):
                site.restored()
        files[name] = whole
    for key, problem in ((None, "no key file was given"), (b"x" * 32, "another key")):
        with pytest.raises(ConfigError, match=problem):
            existing_manifest(Archive(site.store, key))


async def test_a_file_that_somebody_has_removed_leads_to_a_new_base(site, autojump_clock):
    for _ in range(2):
        await site.execute(CHANGES[1])
        await trio.sleep(2)
    del site.store.files[existing_manifest(site.archive).live.changes[-1].name]
    await trio.sleep(30)
    await site.execute(CHANGES[1])
    await trio.sleep(5)
    assert site.restored() == await site.state()


async def test_a_restore_follows_files_that_are_merged_meanwhile(site, autojump_clock):
    for _ in range(3):
        await site.execute(CHANGES[1])
        await trio.sleep(2.5)
    moment, state = find_moment(existing_manifest(site.archive), None), await site.state()
    await trio.sleep(30)
    await site.execute(CHANGES[1])
    await trio.sleep(5)
    assert moment.span.changes[-1].name not in site.store.files
    chunks = state_at(site.archive, moment, TemporaryFiles(MemoryDisk()))
    assert (
        live(
            {key: value for chunk in chunks for key, value in zip(*chunk, strict=True) if key < keyspace.INHERITED_END}
        )
        == state
    )


async def test_no_backup_begins_where_one_has_vanished(nursery, autojump_clock):
    store = MemoryStore()
    store.url = "file:///mount"
    site = await Site(nursery, store).start()
    await trio.sleep(5)
    mounted, store.files = store.files, {}
    await site.cluster.crash(leader := await site.cluster.leader())
    await site.cluster.start(leader)
    await trio.sleep(10)
    assert (await site.status()).backup_age_ms > 0
    await site.execute(CHANGES[1])
    await trio.sleep(5)
    assert store.files == {}
    assert any("file:///mount has vanished" in each for each in (await site.status()).warnings)

    store.files = mounted
    await trio.sleep(5)
    assert (site.restored(), (await site.status()).backup_age_ms) == (await site.state(), 0)
    assert len(existing_manifest(site.archive).spans) == 1

    store.files = {}
    await site.execute(f"SELECT pg_drop_replication_slot('{BACKUP_SLOT}')")
    await trio.sleep(10)
    assert (site.restored(), (await site.status()).backup_age_ms) == (await site.state(), 0)

    store.files, site.archive.url = {}, "file:///elsewhere"
    await site.cluster.crash(await site.cluster.leader())
    await trio.sleep(10)
    assert (site.restored(), (await site.status()).backup_age_ms) == (await site.state(), 0)


def test_a_record_of_format_4_has_no_url():
    assert standing_of({keyspace.BACKUP: b"\x92\xc4\x01a\x01"}) == Standing(b"a", 1, "")


async def test_a_store_that_refuses_deletes_is_reported_and_gets_new_bases(site, autojump_clock, monkeypatch):
    def refuse(_):
        raise StoreError("access denied")

    await trio.sleep(5)
    bases = existing_manifest(site.archive).live.complete
    with monkeypatch.context() as patch:
        patch.setattr(site.store, "delete", refuse)
        for _ in range(12):
            await site.execute(CHANGES[0])
            await trio.sleep(3)
        assert (await site.status()).warnings == ("the backup cannot remove its old files: access denied",)
        assert existing_manifest(site.archive).live.complete[-1].time_ms > bases[-1].time_ms
    await trio.sleep(61)
    assert (site.restored(), (await site.status()).warnings) == (await site.state(), ())
    assert sorted(site.store.names()) == sorted(file.name for file in existing_manifest(site.archive).files())
