"""The journal has every commit after the oldest slot, whatever is staged, folded, collected or restarted meanwhile."""

from dataclasses import replace
from functools import partial
from random import Random

import pytest

from mynode.base.errors import SnapshotTooOldError
from mynode.machine.commands import CollectCommand, FoldCommand, PartCommand, SlotCommand, TransactionCommand
from mynode.machine.outcomes import Committed, Conflicted
from mynode.mvcc import chunks, keyspace
from mynode.mvcc.garbage import Collection, Sweep
from mynode.mvcc.journal import POSITIONS_PER_WRITE, ChangeReader
from mynode.mvcc.readset import ReadSet
from mynode.mvcc.retention import watermark
from mynode.mvcc.slots import Slot, current_position, find_slot
from tests.support.examples import seeds
from tests.unit.machine.test_staging import Driver, stage, writes_of


@pytest.fixture(autouse=True)
def small_steps(monkeypatch):
    monkeypatch.setattr(chunks, "STAGED_PART_WRITES", 20)


def put_slot(driver, slot, name="s", view=None):
    return driver.apply(SlotCommand(driver.machine.applied_index if view is None else view, name, slot))


def view_of(driver):
    return driver.machine.view()


def slot_of(driver, name="s"):
    return find_slot(driver.machine.view().tree, name)


def state_of(driver):
    return dict(driver.machine.view().scan(keyspace.CATALOG, keyspace.COUNTERS))


def collect(driver):
    for collection in Sweep(lambda: driver.machine.view().tree, driver.machine.applied_index).ranges():
        driver.apply(CollectCommand(collection))


def commit_something(driver, random):
    choice, writes = random.random(), writes_of(random, random.choice((1, 10, 200)))
    definition = ((keyspace.CATALOG + b"t", b"%d" % random.randrange(9)),)
    if choice < 0.3:
        return driver.commit(definition, staged=stage(driver, writes))
    if choice < 0.4:
        parts = tuple(driver.apply(PartCommand(part)).version for part in (definition, writes[:-1]))
        index = driver.machine.applied_index
        return driver.apply(TransactionCommand(index.to_bytes(16), 1, index, index, ReadSet(), writes[-1:], b"", parts))
    return driver.commit((*writes, (keyspace.STATEMENTS, b"log"), (keyspace.NOTIFICATIONS, b"news")))


@pytest.mark.parametrize("seed", seeds(3))
def test_a_base_and_the_commits_after_it_give_every_later_state(seed):
    random, driver = Random(seed), Driver()
    commit_something(driver, random)
    put_slot(driver, Slot("s", b"token", keyspace.FIRST_DATABASE))
    reader, copy, states = ChangeReader(partial(view_of, driver)), state_of(driver), {}
    for _ in range(60):
        if (choice := random.random()) < 0.45:
            version = commit_something(driver, random).version
            states[version] = state_of(driver)
        elif choice < 0.65:
            driver.apply(FoldCommand(random.choice((2, 50)), random.choice((None, None, 7))))
        elif choice < 0.8:
            collect(driver)
        elif choice < 0.85:
            driver.restart()
        else:
            slot, until = slot_of(driver), random.choice([0, *states])
            position = slot.position
            for commit in reader.commits(slot.version, until):
                writes = [write for chunk in commit.chunks() for write in zip(*chunk, strict=True)]
                assert writes == sorted(dict(writes).items())
                assert position <= commit.start <= commit.end - POSITIONS_PER_WRITE * len(writes)
                assert [commit.replaced(key) for key, _ in writes] == [copy.get(key) for key, _ in writes]
                assert [commit.find(key) for key, _ in writes[::7]] == [(value,) for _, value in writes[::7]]
                assert commit.find(b"\x02\0\0\0\1none") is None
                copy = {key: value for key, value in (copy | dict(writes)).items() if value is not None}
                assert copy == states.pop(commit.version)
                assert reader.version_before(commit.end - 1, slot.version) == commit.version - 1
                position = commit.end
            assert all(version > until for version in states)
            version = reader.version_before(position, slot.version)
            assert isinstance(put_slot(driver, replace(slot, version=version, position=position)), Committed)
        driver.machine.check_invariants()
    put_slot(driver, None)
    for _ in range(30):
        driver.apply(FoldCommand())
    collect(driver)
    for prefix in (keyspace.JOURNAL, keyspace.STAGED, keyspace.STATEMENTS):
        assert driver.records(prefix, keyspace.after_prefix(prefix)) == []


def test_without_a_valid_slot_nothing_is_kept_but_the_position_rises():
    driver, positions = Driver(), []
    reader = ChangeReader(driver.machine.view)
    for slot in (None, Slot("s", b"token"), "lost", None):
        put_slot(driver, replace(slot_of(driver), lost="it was slow") if slot == "lost" else slot)
        version = driver.commit(writes_of(Random(1), 3)).version
        positions.append(current_position(driver.machine.view()))
        if isinstance(slot, Slot):
            assert [commit.version for commit in reader.commits(version - 1)] == [version]
        else:
            with pytest.raises(SnapshotTooOldError):
                list(reader.commits(version - 1))
    assert positions == sorted(set(positions))
    assert len(driver.records(keyspace.JOURNAL, keyspace.HISTORY)) == 1


@pytest.mark.parametrize("database", [None, keyspace.FIRST_DATABASE])
def test_only_a_logical_slot_holds_the_watermark(database):
    driver = Driver()
    created = put_slot(driver, Slot("s", b"token", database)).version
    last = driver.commit(writes_of(Random(1), 3)).version
    driver.apply(CollectCommand(Collection(last)))
    assert watermark(driver.machine.view()) == (last if database is None else created)


def test_a_late_or_repeated_command_changes_no_slot():
    driver = Driver()
    before = driver.machine.applied_index
    put_slot(driver, draft := Slot("s", b"token"))
    first = slot_of(driver)
    put_slot(driver, replace(first, version=driver.commit(writes_of(Random(1), 3)).version))
    assert isinstance(put_slot(driver, None, view=first.created), Conflicted)
    assert isinstance(put_slot(driver, first), Conflicted)
    assert isinstance(put_slot(driver, replace(slot_of(driver), position=2**60)), Conflicted)
    put_slot(driver, replace(slot_of(driver), lost="it was slow"))
    assert isinstance(put_slot(driver, replace(slot_of(driver), lost="")), Conflicted)
    put_slot(driver, None)
    assert isinstance(put_slot(driver, draft, view=before), Conflicted)
    assert slot_of(driver) is None
