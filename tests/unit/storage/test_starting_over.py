"""A node that gives up its data forgets neither its term and vote nor how far its log has reached."""

from itertools import count

import pytest

from mynode.base.disk.memory import MemoryDisk
from mynode.base.errors import CorruptionError, DiskError
from mynode.raft.effects import NO_FORMER_LOG, FormerLog, HardState, Persist
from mynode.raft.messages import Entry, EntryKind
from mynode.server.node import NodeFiles
from mynode.storage.starting_over import FORMER_LOG_FILE
from mynode.tools.inspect.check import check_disk

VOTE = HardState(7, 2)
SNAPSHOT = 90, 7


def opened(disk, **options):
    return NodeFiles.open(disk, "incarnation", segment_bytes=4_096, **options)


def append(files, last, term, hard_state=None):
    for index in range(files.raft_log.last_index + 1, last + 1):
        entry = Entry(term, index, EntryKind.COMMAND, b"", bytes(1_000))
        files.raft_log.append([Persist(index, hard_state, (entry,))])


def old_disk(seed=0):
    """A checkpoint after entry 15, and a log of several segments that ends with entry 20 of term 5."""
    files = opened(disk := MemoryDisk(seed))
    append(files, 20, 5, VOTE)
    for _ in range(2):
        files.engine.adopt(files.engine.tree, 15, 5, b"members")
        files.engine.checkpoint(force=True)
    files.raft_log.truncate_front(10)
    assert files.raft_log.first_index > 1
    files.close()
    return disk


def state_of(files):
    return files.engine.applied_index, files.raft_log.last_index, files.former_log, files.raft_log.hard_state


KEPT, GIVEN_UP = (15, 20, NO_FORMER_LOG, VOTE), (0, 0, FormerLog(5, 20, 7), VOTE)


def cut_power(disk, operations, **options):
    """Whether the power has failed before the files were open."""
    disk.fail_power_after(operations)
    try:
        opened(disk, **options)
    except DiskError:
        assert disk.is_without_power
    has_failed = disk.is_without_power
    disk.crash()
    return has_failed


@pytest.mark.parametrize("seed", range(6))
def test_the_power_may_fail_at_each_step_and_again_in_the_recovery(seed):
    found = []
    for operations in count():
        has_failed = cut_power(disk := old_disk(1_000 * seed + operations), operations, unfitting=SNAPSHOT)
        for again in count():
            if not cut_power(disk, again):
                break
        found.append(state_of(opened(disk)))
        assert state_of(opened(disk, unfitting=SNAPSHOT)) == GIVEN_UP
        if not has_failed:
            break
    assert set(found) == {KEPT, GIVEN_UP}
    assert found[-1] == GIVEN_UP


@pytest.mark.parametrize(
    ("snapshot", "state"), [((20, 5), KEPT), ((12, 5), KEPT), ((2, 1), KEPT), ((21, 5), GIVEN_UP), ((18, 6), GIVEN_UP)]
)
def test_a_log_that_holds_the_snapshot_s_entry_is_kept(snapshot, state):
    assert state_of(opened(old_disk(), unfitting=snapshot)) == state


def test_the_former_log_counts_until_the_log_has_reached_it():
    files = opened(disk := old_disk(), unfitting=SNAPSHOT)
    append(files, 3, 5, HardState(8, None))
    files = opened(disk, unfitting=SNAPSHOT)
    assert files.former_log == FormerLog(5, 20, 8)
    append(files, 19, 5)
    files = opened(disk)
    assert files.former_log == FormerLog(5, 20, 8)
    append(files, 20, 5)
    assert opened(disk).former_log == NO_FORMER_LOG
    assert FORMER_LOG_FILE not in disk.list()


def test_damage_is_not_taken_for_a_new_node():
    opened(disk := old_disk(), unfitting=SNAPSHOT).close()
    assert not check_disk(disk).problems
    disk.flip(FORMER_LOG_FILE, 19)
    assert FORMER_LOG_FILE in check_disk(disk).problems[0]
    with pytest.raises(CorruptionError, match=FORMER_LOG_FILE):
        opened(disk)
