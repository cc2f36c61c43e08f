"""When all disks fill, writes get 53100 in time, and the cluster has a way out (in virtual time)."""

from contextlib import asynccontextmanager

import pytest
import trio

from mynode.actors.state_machine.space import DiskSpace
from mynode.base.disk.temporary import BlockFile
from mynode.base.errors import DiskFullError
from mynode.base.limits import KIB, MIB
from mynode.raft.messages import AppendRequest, Entry, EntryKind
from tests.support.examples import IS_SOAK
from tests.support.waiting import users

DISK_BYTES = 12 * MIB
TABLE = "CREATE TABLE t (id SERIAL PRIMARY KEY, v TEXT)"
LONG_ROW = f"INSERT INTO t (v) VALUES (repeat('x', {100 * KIB}))"
SHORT_ROWS = "INSERT INTO t (v) SELECT repeat('x', 200) FROM generate_series(1, 500)"
COUNT = "SELECT count(*) FROM t"


def cases(usual, *more):
    return [usual, *more] if IS_SOAK else [usual]


@asynccontextmanager
async def small_disks(nursery, *sizes):
    """The sizes are those of the users' nodes, beginning with the leader."""
    async with users(nursery, TABLE) as (cluster, found):
        for user, size in zip(found, sizes or [DISK_BYTES] * 3, strict=True):
            cluster.disks[user.node].capacity_bytes = size
        await trio.sleep(4)
        yield cluster, found


async def fill(user, sql=LONG_ROW):
    """How many of these statements succeed."""
    count = 0
    while (result := await user(sql, within_s=30)) == []:
        count += 1
    assert result == "53100", result
    return count


async def eventually(user, sql, expected, within_s=60):
    with trio.fail_after(within_s):
        while await user(sql, within_s=2) != expected:  # noqa: ASYNC110
            await trio.sleep(1)


def take_all(disk):
    """Another program takes every free byte."""
    disk.foreign_bytes += disk.room_bytes()


async def assert_alike(cluster):
    with trio.fail_after(30):
        while len({node.newest_view.value.version for node in cluster.nodes.values()}) > 1:  # noqa: ASYNC110
            await trio.sleep(0.1)
    trees = [list(node.newest_view.value.tree.scan(b"", None)) for node in cluster.nodes.values()]
    assert all(tree == trees[0] for tree in trees)


@pytest.mark.parametrize("way_out", cases("DELETE FROM t WHERE id % 2 = 0", "DROP TABLE t", "TRUNCATE t"))
async def test_full_disks_refuse_growth_and_have_a_way_out(nursery, autojump_clock, way_out):
    async with small_disks(nursery) as (cluster, found):
        user = found[1]
        rows = 0
        while not (warnings := cluster.nodes[user.node].warnings):
            assert await user(LONG_ROW) == []
            rows += 1
        assert warnings[0].startswith("its disk is nearly full")
        assert 10 < (more := await fill(user)) < 40, "the warning comes long before"
        assert (rows + more) * 100 * KIB > 0.75 * DISK_BYTES, "the log has made room for the data"
        await fill(user, "INSERT INTO t (v) VALUES (repeat('x', 20000))")
        await trio.sleep(2)
        (rows,) = await user(COUNT)
        for each in found:
            began = trio.current_time()
            assert await each(LONG_ROW) == "53100"
            assert await each("UPDATE t SET v = 'short' WHERE id = 1") == "53100"
            assert await each("BEGIN", LONG_ROW, "COMMIT") == "53100"
            assert trio.current_time() - began < 1
            assert await each(COUNT) == [rows]
            status = await cluster.nodes[each.node].status()
            assert (status.troubles, status.warnings[0][:18]) == ((), "the disks are full")
        assert (await cluster.nodes[user.node].copy_state())[0].version
        assert await user(way_out, "VACUUM FULL", TABLE.replace("TABLE", "TABLE IF NOT EXISTS")) == []
        assert await user(*[LONG_ROW] * 20) == []
        await assert_alike(cluster)


@pytest.mark.parametrize("rows", cases("id % 40 = 0 AND id < 3000", "id % 2 = 0", "true"))
async def test_a_delete_may_change_more_leaves_than_the_reserve_holds(nursery, autojump_clock, rows):
    async with small_disks(nursery) as (cluster, (user, *_)):
        await fill(user, SHORT_ROWS.replace("200", "1000").replace("500", "100"))
        (left,) = await user(f"{COUNT} WHERE NOT ({rows})")
        assert await user(f"DELETE FROM t WHERE {rows}", "VACUUM FULL", COUNT) == [left]
        assert await user(LONG_ROW) == []
        assert not any(node.troubles for node in cluster.nodes.values())


async def test_a_load_that_is_too_large_leaves_nothing_behind(nursery, autojump_clock):
    async with small_disks(nursery) as (_, (user, other, _)):
        assert await user(SHORT_ROWS.replace("200", "2000").replace("500", "7000")) == "53100"
        await eventually(other, SHORT_ROWS.replace("200", "1000").replace("500", "4500"), [])
        assert await user(COUNT) == [4500]


async def test_the_history_gives_way_unless_it_was_promised_for_a_time(nursery, autojump_clock):
    async with small_disks(nursery, *[5 * MIB] * 3) as (_, (user, *_)):
        assert await user("ALTER SYSTEM SET history_retention = '1h'", LONG_ROW) == []
        update = f"UPDATE t SET v = repeat(substr(md5(v), 1, 1), {50 * KIB}) || random()"
        await fill(user, update)
        await trio.sleep(20)
        assert await user(update) == "53100"
        assert await user("ALTER SYSTEM RESET history_retention") == []
        await eventually(user, update, [])


@pytest.mark.parametrize("by_others", cases(True, False))
async def test_a_cluster_restarts_on_full_disks(nursery, autojump_clock, by_others):
    async with small_disks(nursery, *[(30 if by_others else 12) * MIB] * 3) as (cluster, found):
        user = found[0]
        for _ in range(60):
            assert await user(LONG_ROW) == []
        rows = 60 if by_others else 60 + await fill(user)
        for node_id, disk in cluster.disks.items():
            await cluster.crash(node_id)
            take_all(disk)
        await cluster.start_all()
        await cluster.leader()
        assert await user(COUNT) == [rows]
        await fill(user)
        assert await user("DELETE FROM t WHERE id > 10", "VACUUM FULL", LONG_ROW, COUNT) == [11]


async def test_the_reserve_outlasts_a_program_that_takes_every_free_byte(nursery, autojump_clock):
    async def take_again_and_again():
        while True:
            for disk in cluster.disks.values():
                take_all(disk)
            await trio.sleep(0.002)

    async with small_disks(nursery) as (cluster, (_, user, _)):
        assert await user(LONG_ROW) == []
        nursery.start_soon(take_again_and_again)
        rows = 1 + await fill(user)
        await cluster.kill(await cluster.leader())
        assert await user(COUNT) == [rows]
        assert await user("DROP TABLE t") == []


@pytest.mark.parametrize("place", cases(0, 1))
async def test_one_small_disk_stops_only_its_node(nursery, autojump_clock, place):
    sizes = [None] * 3
    sizes[place] = 6 * MIB
    async with small_disks(nursery, *sizes) as (cluster, found):
        small, user = cluster.nodes[found[place].node], found[2]
        began = trio.current_time()
        for _ in range(120):
            assert await user(LONG_ROW) == []
        assert trio.current_time() - began < 15
        await trio.sleep(35)
        assert small.troubles[0].startswith("its disk is full")
        assert await user("DROP TABLE t", "VACUUM (FULL, DISCARD_HISTORY)", TABLE, LONG_ROW) == []
        assert cluster.engines[await cluster.leader()].file_bytes() < MIB
        await trio.sleep(10)
        assert not small.troubles
        await assert_alike(cluster)


async def test_a_small_disk_decides_while_the_majority_needs_it(nursery, autojump_clock):
    async with small_disks(nursery, None, 6 * MIB, None) as (cluster, (user, _, other)):
        await cluster.kill(other.node)
        await trio.sleep(10)
        rows = await fill(user)
        assert await user(COUNT) == [rows]
        await cluster.start(other.node)
        await eventually(user, LONG_ROW, [])


async def test_clients_on_all_nodes_do_not_overrun_the_reserve(nursery, autojump_clock):
    async with small_disks(nursery) as (cluster, found):
        counts = []

        async def work(user):
            counts.append(await fill(user, LONG_ROW.replace(str(100 * KIB), str(300 * KIB))))

        async with trio.open_nursery() as clients:
            for user in found:
                clients.start_soon(work, user)
        await trio.sleep(2)
        assert await found[0](COUNT) == [sum(counts)]
        assert all(node.space.free_bytes() > DISK_BYTES / 12 for node in cluster.nodes.values())


def large_append(index, term=1, prev_term=1):
    """One of these fits on a disk of `DISK_BYTES`, but two do not."""
    entry = Entry(term, index, EntryKind.COMMAND, b"", bytes(3 * MIB))
    return AppendRequest(term, index - 1, prev_term, 0, (entry,))


@pytest.mark.parametrize(
    ("second", "is_accepted"),
    [((101,), False), ((100,), True), ((99,), True), ((101, 2), True)],
    ids=["next", "repeated", "earlier", "of a new leader"],
)
async def test_an_append_waits_only_for_entries_that_do_not_need_it(nursery, autojump_clock, second, is_accepted):
    async with small_disks(nursery) as (cluster, found):
        space = cluster.nodes[found[1].node].space
        space.log.value = space.with_entries(large_append(100))
        assert (space.with_entries(large_append(*second)) is not None) is is_accepted


async def test_entries_that_are_not_in_the_log_keep_no_room(nursery, autojump_clock):
    async with small_disks(nursery) as (cluster, found):
        space = cluster.nodes[found[1].node].space
        space.log.value = space.with_entries(large_append(100))
        assert space.measure().room.now < DISK_BYTES / 2
        await trio.sleep(4)
        assert space.measure().room.now > DISK_BYTES * 3 / 4


async def test_a_temporary_file_leaves_the_reserve_alone(nursery, autojump_clock):
    async with small_disks(nursery) as (cluster, (user, *_)):
        for disk in cluster.disks.values():
            take_all(disk)
        node = cluster.nodes[user.node]
        file = BlockFile(node.registry.allowance.files, None)
        file.write(bytes(MIB))
        with pytest.raises(DiskFullError, match="reserve"):
            file.write(bytes(MIB // 2))
        assert await user("DROP TABLE t") == []


async def test_a_node_that_waits_for_room_does_not_spin(nursery, autojump_clock, monkeypatch):
    looks = []

    def may_apply(space):
        if space.engine is not cluster.engines[found[2].node]:
            return True
        looks.append(trio.current_time())
        assert looks.count(looks[-1]) < 10
        space._note_left_behind("its disk is full")
        return False

    async with small_disks(nursery) as (cluster, found):
        with monkeypatch.context() as patched:
            patched.setattr(DiskSpace, "is_short", lambda _: True)
            patched.setattr(DiskSpace, "may_apply", may_apply)
            assert await found[0](LONG_ROW) == []
            await trio.sleep(1)
        assert looks
        await assert_alike(cluster)
