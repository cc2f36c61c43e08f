"""Random writes, drops and collections against a copy of the state for each version, on a page file that compacts."""

from __future__ import annotations

from random import Random

import pytest

from mynode.base.disk.memory import MemoryDisk
from mynode.machine.commands import CollectCommand, TransactionCommand, encode_command
from mynode.machine.machine import Machine
from mynode.mvcc import garbage, keyspace
from mynode.mvcc.garbage import NEVER_VISIBLE, Collection, Sweep
from mynode.mvcc.history import HISTORY_END, TIMES, TIMES_END, historic_view, history_key, version_at
from mynode.mvcc.readset import ReadSet
from mynode.raft.messages import Entry, EntryKind
from mynode.storage import tree
from mynode.storage.pages import PageEngine, check
from mynode.storage.pages.compaction import THOROUGH, compact
from tests.support.examples import seeds
from tests.support.page_engine import assert_sound


@pytest.fixture(autouse=True)
def deep_trees(monkeypatch):
    for module in (tree, check):
        monkeypatch.setattr(module, "FAN_OUT", 8)
        monkeypatch.setattr(module, "MIN_FILL", 2)
    monkeypatch.setattr(tree, "MERGE_FILL", 6)
    monkeypatch.setattr(garbage, "COLLECT_STEP_LEAVES", 20)


def prefix(table):
    return keyspace.ROWS + bytes((table,))


class Database:
    def __init__(self):
        self.disk = MemoryDisk()
        self.restart()
        self.states = [{}]

    def restart(self):
        self.engine = PageEngine.open(self.disk, cache_bytes=50_000)
        self.machine = Machine(self.engine)

    @property
    def version(self):
        return self.machine.applied_index

    def apply(self, command, state):
        index = self.version + 1
        self.machine.apply([Entry(1, index, EntryKind.COMMAND, b"", encode_command(command), 1_000 * index)])
        self.states.append(state)

    def write(self, writes, *, without=b"\xff"):
        state = {**self.states[-1], **writes}
        state = {key: value for key, value in state.items() if value is not None and not key.startswith(without)}
        in_order = tuple(sorted(writes.items()))
        self.apply(TransactionCommand(bytes(16), self.version + 1, 0, self.version, ReadSet(), in_order, b""), state)

    def collect(self, watermark):
        sweep = Sweep(lambda: self.engine.tree, watermark)
        for steps in (sweep.ranges(), sweep.tombstones()):
            for collection in steps:
                self.apply(CollectCommand(collection), self.states[-1])

    def rows(self, version):
        """As SQL sees them: without the tables that are dropped at that version."""
        view = historic_view(self.machine.view(), version)
        dropped = tuple(key[1:] for key in self.states[version] if key.startswith(keyspace.GARBAGE))
        return {key: value for key, value in view.scan(keyspace.ROWS, keyspace.INDEXES) if not key.startswith(dropped)}

    def check(self, version):
        assert self.rows(version) == {k: v for k, v in self.states[version].items() if k.startswith(keyspace.ROWS)}


@pytest.mark.parametrize("seed", seeds(3))
def test_the_past_stays_readable_and_all_garbage_goes(seed):
    random, database, tables, watermark = Random(seed), Database(), [0, 1], 0
    for step in range(70):
        table, kind = random.choice(tables), random.random()
        if step == 10:
            database.apply(CollectCommand(Collection(0)), database.states[-1])
        elif kind < 0.7:
            keys = [prefix(table) + b"%03d" % random.randrange(300) for _ in range(random.choice((1, 5, 150)))]
            values = (None, None, None, b"", *[b"%d" % step] * 12, b"%04d" % step * 600)
            database.write({key: random.choice(values) for key in keys})
        elif kind < 0.78:
            tables = [*set(tables) - {table}, max(tables) + 1]
            database.write({keyspace.GARBAGE + prefix(table): b""}, without=prefix(table))
        elif kind < 0.9:
            database.engine.checkpoint()
            database.restart()
        elif step > 10:
            watermark = random.randint(watermark, database.version)
            database.collect(watermark)
            found = database.engine.tree
            assert all(version > watermark for _, version in found.tombstones(b"", keyspace.MACHINE))
            assert not found.count_in(keyspace.HISTORY, history_key(watermark + 1))
            assert watermark == 0 or version_at(database.machine.view(), 1_000 * watermark) == watermark
            database.machine.check_invariants()
            database.check(watermark)
        if step % 4 == 0:
            database.check(random.randint(watermark, database.version))
    database.collect(database.version)
    for needs_checkpoint in compact(database.engine, THOROUGH):
        if needs_checkpoint:
            database.engine.checkpoint(force=True)
    database.machine.check_invariants()
    assert_sound(database.disk)
    left = {key: value for key, (_, value) in database.engine.tree.scan(b"", keyspace.MACHINE)}
    assert left == database.rows(database.version)
    database.check(database.version)
    assert not database.engine.tree.count_in(keyspace.HISTORY, HISTORY_END)
    assert database.engine.tree.count_in(TIMES, TIMES_END) < 30


def test_a_collection_removes_nothing_but_garbage():
    database = Database()
    database.apply(CollectCommand(Collection(0)), {})
    database.write({prefix(table) + b"%03d" % number: b"x" for table in (1, 2, 3) for number in range(50)})
    names = dict.fromkeys((keyspace.CATALOG + b"b", keyspace.CATALOG + b"t"))
    database.write({prefix(1) + b"000": None, **names, keyspace.GARBAGE + prefix(2): b""})
    database.write({keyspace.GARBAGE + prefix(3): NEVER_VISIBLE})
    ranges = tuple((low, b"\xff") for low in (b"", prefix(1), prefix(2), prefix(3), keyspace.HISTORY, TIMES))

    def left(watermark):
        database.apply(CollectCommand(Collection(watermark, ranges, ((b"", b"\xff"), (b"z", b"a")))), {})
        database.machine.check_invariants()
        return [
            database.engine.tree.count_in(low, low + b"\xff") for low in (keyspace.CATALOG, *map(prefix, (1, 2, 3)))
        ]

    assert left(2) == [2, 50, 50, 0]
    assert left(10**9) == [1, 49, 0, 0]
    assert database.machine.status().watermark < database.version


@pytest.mark.parametrize("seed", seeds(6))
def test_runs_of_tombstones_go_and_their_neighbours_stay(seed):
    random, disk, model = Random(seed), MemoryDisk(), {}
    engine = PageEngine.open(disk, cache_bytes=50_000)
    editor = engine.tree.edit()
    while len(model) < 1500:
        choices = random.choice(
            ([(1, None)], [(1, None), (3, None)], [(1, b"x")], [(1, None), (2, b"x")], [(1, b"y" * 3000), (2, None)])
        )
        for _ in range(random.choice((1, 7, 60, 600))):
            model[key := b"%05d" % len(model)] = record = random.choice(choices)
            editor.put(key, *record)
    for index, (low, high) in enumerate([*[sorted(random.sample(sorted(model), 2)) for _ in range(4)], (b"", b"\xff")]):
        engine.adopt(old := editor.commit(), index + 1)
        if random.random() < 0.7:
            engine.checkpoint()
        editor, before = old.edit(), model
        model = {key: record for key, record in before.items() if not low <= key < high or record[1] or record[0] > 2}
        assert editor.remove_tombstones(low, high, 2) == len(before) - len(model)
        editor.as_tree().check_invariants()
        assert dict(editor.as_tree().scan(b"", None)) == model
        assert dict(old.scan(b"", None)) == before
    engine.adopt(editor.commit(), 9)
    engine.checkpoint()
    assert_sound(disk)


def test_tombstones_that_lie_far_apart_are_not_named_as_one_range():
    database, keys = Database(), [prefix(1) + b"%04d" % number for number in range(2000)]
    database.apply(CollectCommand(Collection(0)), {})
    database.write(dict.fromkeys(keys, b"x"))
    database.write(dict.fromkeys(keys[:60] + keys[-60:]))
    database.engine.checkpoint()
    found = database.engine.tree
    ranges = [each for step in Sweep(lambda: found, database.version).tombstones() for each in step.tombstones]
    assert len(ranges) <= 4
    assert 120 <= sum(found.count_in(*each) for each in ranges) < 140
