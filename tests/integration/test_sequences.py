"""Sequences in a cluster: one order for all nodes, and no number twice."""

from contextlib import closing

import pytest
import trio

import mynode
from mynode.actors.cluster_messages import ClusterRequest, ClusterResponse
from mynode.base.errors import MyNodeError, NoQuorumError, ProtocolViolationError
from mynode.relation.counter_records import Grant, Numbering, SequenceState, TakeNumbers, WriteState
from mynode.server.rpc.peer_codec import decode_peer_messages, encode_peer_messages
from mynode.tools.verification.simulation.in_process import InProcessCluster, SqlClient
from tests.support.crowd import run_all_alone
from tests.support.examples import IS_SOAK

INSERT = "INSERT INTO t DEFAULT VALUES RETURNING id"
NEXTVAL = "SELECT nextval('t_id_seq')"


async def started(nursery):
    """A cluster, and a client for each node, beginning with the leader's."""
    cluster = InProcessCluster(3, seed=1, nursery=nursery)
    await cluster.start_all()
    leader = await cluster.leader()
    clients = [SqlClient(cluster.nodes[node]) for node in sorted(cluster.nodes, key=lambda node: node != leader)]
    await clients[0].execute("CREATE TABLE t (id SERIAL PRIMARY KEY, a INTEGER)")
    return cluster, leader, clients


async def value(client, sql):
    return (await client.execute(sql))[0][0]


async def test_numbers_rise_across_nodes_without_gaps(nursery, autojump_clock):
    _, _, clients = await started(nursery)
    assert [await value(clients[turn % 3], INSERT) for turn in range(60)] == list(range(1, 61))
    began = trio.current_time()
    await clients[1].execute("INSERT INTO t (a) SELECT generate_series(1, 1000)")
    assert trio.current_time() - began < 0.2, "not a round trip for each row"
    assert await value(clients[0], INSERT) == 1061
    assert await clients[2].execute("SELECT last_value, is_called FROM t_id_seq") == [(1061, True)]


async def test_setval_holds_everywhere_at_once_and_causes_no_conflict(nursery, autojump_clock):
    _, _, (first, second, third) = await started(nursery)
    await third.execute("BEGIN")
    assert await value(third, INSERT) == 1
    assert await value(third, "SELECT nextval('t_id_seq')") == 2
    for sql in ("BEGIN", "SELECT setval('t_id_seq', 500)", "ROLLBACK", "CREATE TABLE other (a INTEGER)"):
        await second.execute(sql)
    assert [await value(client, INSERT) for client in (first, third)] == [501, 502]
    await third.execute("COMMIT")


async def test_a_cache_grows_in_each_session_of_a_follower(nursery, autojump_clock):
    _, _, (at_leader, client, _) = await started(nursery)
    await client.execute("ALTER SEQUENCE t_id_seq CACHE 4")
    order = [client, at_leader] * 8
    assert [await value(each, NEXTVAL) for each in order][::2] == [1, 3, 4, 7, 8, 9, 10, 15]


async def test_the_numbers_of_a_session_rise_although_the_leader_takes_some_for_it(nursery, autojump_clock):
    _, _, (_, client, _) = await started(nursery)
    await client.execute("ALTER SEQUENCE t_id_seq CACHE 20")
    taken = [await value(client, sql) for sql in [NEXTVAL, NEXTVAL, *[INSERT] * 4] * 3]
    assert taken == sorted(set(taken))


async def test_a_new_session_gets_no_cached_number_from_before_setval(nursery, autojump_clock):
    cluster, leader, (at_leader, *_) = await started(nursery)
    await at_leader.execute("ALTER SEQUENCE t_id_seq CACHE 20")
    follower = cluster.nodes[leader % 3 + 1]
    await SqlClient(follower).execute(f"{NEXTVAL} FROM generate_series(1, 4)")
    await at_leader.execute("SELECT setval('t_id_seq', 1000)")
    assert await value(SqlClient(follower), NEXTVAL) == 1001


async def test_a_neighbour_does_not_refill_the_cache_with_numbers_from_before_setval(nursery, autojump_clock):
    cluster, leader, _ = await started(nursery)
    follower = cluster.nodes[leader % 3 + 1]
    client = SqlClient(follower)
    await client.execute("ALTER SEQUENCE t_id_seq CACHE 20")

    async def take(neighbour):
        while True:
            await neighbour.execute(NEXTVAL)

    for _ in range(3):
        nursery.start_soon(take, SqlClient(follower))
    for least in range(10_000, 500_000 if IS_SOAK else 200_000, 10_000):
        await client.execute(f"SELECT setval('t_id_seq', {least})")
        assert await value(client, NEXTVAL) > least


async def test_setval_leaves_no_gap_in_another_sequence(nursery, autojump_clock):
    cluster, leader, _ = await started(nursery)
    client, neighbour = (SqlClient(cluster.nodes[leader % 3 + 1]) for _ in range(2))
    await client.execute("ALTER SEQUENCE t_id_seq CACHE 2")
    await client.execute("CREATE SEQUENCE other")

    async def reset():
        while True:
            await neighbour.execute("SELECT setval('other', 1)")

    nursery.start_soon(reset)
    assert [await value(client, NEXTVAL) for _ in range(60)] == list(range(1, 61))


async def test_a_planned_change_of_leader_leaves_no_gap(nursery, autojump_clock):
    cluster, leader, clients = await started(nursery)
    assert await value(clients[1], INSERT) == 1
    await cluster.stop(leader)
    assert await value(clients[1], INSERT) == 2


async def test_no_number_comes_twice_while_leaders_are_cut_off(nursery, autojump_clock):
    cluster, _, _ = await started(nursery)
    taken = []

    async def take(node):
        client = SqlClient(node)
        while True:
            try:
                taken.extend(await client.execute("SELECT nextval('t_id_seq') FROM generate_series(1, 5)"))
            except MyNodeError:
                continue
            await trio.sleep(0.1)

    async with trio.open_nursery() as takers:
        for node in cluster.nodes.values():
            takers.start_soon(take, node)
        for _ in range(2):
            await trio.sleep(1)
            leader, before = await cluster.leader(), len(taken)
            cluster.network.partition([leader], [node for node in cluster.nodes if node != leader])
            await trio.sleep(4)
            assert len(taken) > before + 50
            cluster.network.heal()
        takers.cancel_scope.cancel()
    assert len(set(taken)) == len(taken)


async def test_without_a_quorum_the_statement_is_not_executed(nursery, autojump_clock, monkeypatch):
    run_all_alone(monkeypatch)  # A message to the batcher would leave the outcome open.
    cluster, _, clients = await started(nursery)
    await value(clients[1], INSERT)
    cluster.network.partition([1], [2], [3])
    with pytest.raises(NoQuorumError):
        await clients[1].execute(INSERT, timeout_s=20)


def test_requests_between_nodes_are_checked():
    numbering = Numbering(1, -1, -(2**63), 5, False)
    messages = (
        ClusterRequest(1, TakeNumbers(7, numbering, 3)),
        ClusterRequest(2, WriteState(7, numbering, SequenceState(4, True))),
        ClusterResponse(1, Grant(5, 3, 90)),
    )
    assert decode_peer_messages(b"\x93" + b"".join(encode_peer_messages(messages))) == messages
    (too_many,) = encode_peer_messages([ClusterRequest(1, TakeNumbers(7, numbering, 2**40))])
    with pytest.raises(ProtocolViolationError):
        decode_peer_messages(b"\x91" + too_many)


def test_an_embedded_database_goes_on_without_a_gap(tmp_path):
    for expected in (1, 2):
        with closing(mynode.connect(f"file:{tmp_path}", autocommit=True)) as connection:
            connection.run("CREATE SEQUENCE IF NOT EXISTS s", ())
            assert connection.run("SELECT nextval('s')", ()).rows == [(expected,)]


@pytest.mark.parametrize("before", [(), ("BEGIN", "DROP TABLE t", "CREATE TABLE t (id SERIAL, a INTEGER)")])
async def test_a_statement_that_turns_out_not_to_be_short_leaves_no_gap(nursery, autojump_clock, before):
    _, _, (client, _, _) = await started(nursery)
    for sql in before:
        await client.execute(sql)
    for rows in (1, 1, 1, 1, 700, 1):
        await client.execute("INSERT INTO t (a) SELECT generate_series(1, $1) RETURNING repeat('x', 500)", rows)
    assert await client.execute("SELECT count(*), max(id) FROM t") == [(705, 705)]


LEVELS = ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"]


async def sqlstate(client, sql):
    with pytest.raises(MyNodeError) as raised:
        await client.execute(sql)
    return raised.value.sqlstate


@pytest.mark.parametrize("level", LEVELS)
async def test_a_restart_fails_if_others_have_taken_its_numbers(nursery, autojump_clock, level):
    """PostgreSQL lets the others wait, so no number comes twice there either."""
    _, _, (first, second, other) = await started(nursery)
    for client in (first, second):
        await other.execute("SELECT setval('t_id_seq', 1)")
        await client.execute(f"BEGIN ISOLATION LEVEL {level}")
        await client.execute("ALTER SEQUENCE t_id_seq RESTART 2")
        assert [await value(each, NEXTVAL) for each in (client, other)] == [2, 2]
        assert await sqlstate(client, "COMMIT") == "40001"
        assert await value(client, NEXTVAL) == 3
        for before, meanwhile, restart, after in [(3, 0, 1, 1), (1, 2, 4, 4), (4, 50, 10**6, 10**6)]:
            await other.execute(f"SELECT setval('t_id_seq', {before})")
            await client.execute(f"BEGIN ISOLATION LEVEL {level}")
            await client.execute(f"ALTER SEQUENCE t_id_seq RESTART {restart}")
            await other.execute(f"{NEXTVAL} FROM generate_series(1, {meanwhile})")
            await client.execute("COMMIT")
            assert await value(other, NEXTVAL) == after


async def test_a_restart_that_is_rolled_back_causes_no_conflict(nursery, autojump_clock):
    _, _, (other, client, _) = await started(nursery)
    for sql in ("BEGIN", INSERT, "SAVEPOINT a", "ALTER SEQUENCE t_id_seq RESTART", "ROLLBACK TO a"):
        await client.execute(sql)
    assert await value(other, NEXTVAL) == 2
    await client.execute("COMMIT")


async def test_a_number_that_is_taken_during_the_commit_of_a_restart_comes_once(nursery, autojump_clock):
    _, _, (other, client, _) = await started(nursery)

    async def commit(taken):
        try:
            await client.execute("COMMIT")
        except MyNodeError as error:
            failures.append(error.sqlstate)
        else:
            taken.append(own)

    failures = []
    for delay_ms in range(0, 40, 2):
        await other.execute("SELECT setval('t_id_seq', 1)")
        await client.execute("BEGIN")
        await client.execute("ALTER SEQUENCE t_id_seq RESTART 2")
        own, taken = await value(client, NEXTVAL), []
        async with trio.open_nursery() as both:
            both.start_soon(commit, taken)
            await trio.sleep(delay_ms / 1000)
            taken.append(await value(other, NEXTVAL))
        assert sorted(taken) in ([2], [2, 3]), delay_ms
    assert set(failures) == {"40001"}
    assert len(failures) < 20


@pytest.mark.parametrize("restart", ["ALTER SEQUENCE t_id_seq RESTART 2", "TRUNCATE t RESTART IDENTITY"])
async def test_an_older_snapshot_takes_no_number_from_before_a_restart(nursery, autojump_clock, restart):
    _, _, (old, client, _) = await started(nursery)
    assert await value(client, NEXTVAL) == 1
    await old.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    await old.execute("SELECT count(*) FROM pg_class")
    await client.execute(restart)
    assert await sqlstate(old, NEXTVAL) == "40001"
