"""A cluster with a roster keeps its voters by itself, and loses no write, while machines join, die and leave."""

from contextlib import asynccontextmanager, suppress
from itertools import count
from random import Random

import pytest
import trio

from mynode.actors.ports import Applicant
from mynode.base.address import Address
from mynode.base.errors import MyNodeError, NotLeaderError, NotYetError, OperationRefusedError
from mynode.base.security.authority import Key
from mynode.base.security.keyring import KEY_FILE, ROSTER_FILE, Keyring, first_roster
from mynode.mvcc.roster import roster_of
from mynode.raft.membership import ChangeKind, MembershipChange
from mynode.server.membership.roster_client import DEAD_S
from mynode.tools.verification.simulation.in_process import InProcessCluster, SqlClient
from tests.support.examples import seeds


class Site:
    """Machines are known by the id of their node."""

    def __init__(self, cluster, directory):
        self.cluster, self.directory, self.secrets = cluster, directory, count()
        self.ports = {1: 1}

    async def leader(self):
        return self.cluster.nodes[await self.cluster.leader()]

    async def patiently(self, ask):
        with trio.fail_after(120):
            while True:
                with suppress(MyNodeError):
                    return await ask(await self.leader())
                await trio.sleep(0.5)

    def give_keyring(self, node_id, key, roster):
        (home := self.directory / str(node_id)).mkdir()
        (home / KEY_FILE).write_bytes(key.pem)
        (home / ROSTER_FILE).write_bytes(roster.encoded())
        self.cluster.keyrings[node_id] = Keyring(home, node_id, Address("memory", node_id))

    async def applicant(self, port, *, is_replica=False):
        key, secret = Key(), b"%d" % next(self.secrets)
        await self.patiently(lambda leader: leader.roster.invite(secret))
        return key, Applicant(secret, key.public_der, f"memory:{port}", is_replica)

    async def join(self, *, in_place_of=None, is_replica=False):
        port = self.ports[in_place_of] if in_place_of else 100 + next(self.secrets)
        key, applicant = await self.applicant(port, is_replica=is_replica)
        node_id, roster = await self.patiently(lambda leader: leader.roster.admit(applicant))
        self.give_keyring(node_id, key, roster)
        self.ports[node_id] = port
        await self.cluster.join(node_id)
        return node_id

    async def leave(self, node_id):
        async def remove(leader):
            if node_id not in leader.raft.membership.removed:
                await leader.change_members(MembershipChange(ChangeKind.REMOVE, node_id))

        await self.patiently(remove)

    async def roles(self, after_s=10):
        await trio.sleep(after_s)
        leader = await self.leader()
        members, standbys = leader.raft.membership, (await leader.status()).standbys
        return list(members.voters), list(standbys), [each for each in members.replicas if each not in standbys]


@asynccontextmanager
async def site_of(nursery, directory, machines, seed=1):
    site, key = Site(InProcessCluster(1, seed=seed, nursery=nursery), directory), Key()
    site.give_keyring(1, key, roster := first_roster(Address("memory", 1), key, b"k" * 32, {}))
    await site.cluster.start_all()
    await (await site.leader()).roster.found(roster)
    for _ in range(machines - 1):
        await site.join()
    yield site
    for node_id in site.cluster.disks:
        site.cluster.network.resume(node_id)


async def test_machines_vote_in_pairs(nursery, autojump_clock, tmp_path):
    async with site_of(nursery, tmp_path, 2) as site:
        assert await site.roles() == ([1], [2], [])
        await site.join(is_replica=True)
        assert await site.roles() == ([1], [2], [3])
        await site.join()
        assert await site.roles(3) == ([1, 2, 4], [], [3])
        await site.leave(1)
        voters, standbys, replicas = await site.roles()
        assert (len(voters), sorted(voters + standbys), replicas) == (1, [2, 4], [3])
        assert 1 not in site.cluster.nodes
        assert roster_of((await site.leader()).newest_view.value).former == (1,)


async def test_a_standby_takes_the_place_of_a_voter_that_stays_dead(nursery, autojump_clock, tmp_path):
    async with site_of(nursery, tmp_path, 4) as site:
        assert await site.roles(3) == ([1, 2, 3], [4], [])
        await site.cluster.kill(1)
        assert await site.roles(DEAD_S - 5) == ([1, 2, 3], [4], [])
        assert await site.roles(20) == ([2, 3, 4], [1], [])
        await site.cluster.kill(2)
        assert await site.roles(DEAD_S + 10) == ([2, 3, 4], [1], []), "no failure makes the cluster smaller"
        await site.cluster.start(1)
        assert await site.roles() == ([1, 3, 4], [2], [])


async def test_an_empty_machine_replaces_only_a_dead_member(nursery, autojump_clock, tmp_path):
    async with site_of(nursery, tmp_path, 3) as site:
        await site.roles(3)
        _, applicant = await site.applicant(site.ports[2])
        with pytest.raises(NotYetError, match="node 2 is running"):
            await (await site.leader()).roster.admit(applicant)
        await site.cluster.kill(2)
        assert await site.join(in_place_of=2) == 4
        assert await site.roles() == ([1, 3, 4], [], [])


async def test_a_member_that_was_added_by_hand_keeps_its_role(nursery, autojump_clock, tmp_path):
    async with site_of(nursery, tmp_path, 3) as site:
        await site.roles(3)
        await site.cluster.join(9)
        for kind in (ChangeKind.ADD_LEARNER, ChangeKind.PROMOTE):
            change = MembershipChange(kind, 9, site.cluster.address(9))
            await site.patiently(lambda leader, change=change: leader.change_members(change))
        assert await site.roles() == ([1, 2, 9], [3], [])
        with pytest.raises(OperationRefusedError, match="node 9 was added by hand"):
            await (await site.leader()).roster.rotate(b"n" * 32, {})
        await site.cluster.kill(9)
        assert await site.roles(DEAD_S + 10) == ([1, 2, 9], [3], [])
        assert await site.join() == 10


async def test_a_repeated_rotation_completes_the_first(nursery, tmp_path, monkeypatch):
    async def fail(*_):
        raise NotLeaderError("it has just lost the lead")

    async with site_of(nursery, tmp_path, 1) as site:
        leader, url, key = await site.leader(), f"file://{tmp_path}/backup", b"n" * 32
        await SqlClient(leader).execute(f"ALTER SYSTEM SET backup_url = '{url}'")
        with trio.fail_after(60):
            while True:
                if (tmp_path / "backup" / "manifest").exists():
                    break
                await trio.sleep(0.05)
        monkeypatch.setattr("mynode.server.membership.roster_client.alter_system", fail)
        with pytest.raises(NotLeaderError):
            await leader.roster.rotate(key, {})
        monkeypatch.undo()

        assert [await leader.roster.rotate(key, {}) for _ in range(2)] == [f"{url}-2"] * 2
        assert len(roster_of(leader.newest_view.value).authorities) == 2


@pytest.mark.parametrize("seed", seeds(2, soak=40))
async def test_under_faults_it_ends_with_all_voters_and_all_writes(nursery, autojump_clock, tmp_path, seed):
    random, acknowledged = Random(seed), []

    async def write():
        for number in count():
            with suppress(MyNodeError), trio.move_on_after(3):
                client = SqlClient(cluster.nodes[random.choice(sorted(cluster.nodes))], session_id=random.randbytes(16))
                try:
                    await client.execute("INSERT INTO t VALUES (?)", number, timeout_s=2)
                    acknowledged.append((number,))
                finally:
                    client.connection.close()
            await trio.sleep(random.uniform(0, 1))

    async def harm():
        """Brief faults, which meet the changes of the members at every step."""
        while not calm.is_set():
            await trio.sleep(random.uniform(0, 3))
            victim = random.choice([await cluster.leader(), random.choice(sorted(cluster.nodes))])
            if victim in machines:
                async with turns[victim]:
                    if victim in machines:
                        await random.choice([restart, isolate])(victim, random.uniform(0, 3))

    async def restart(victim, seconds):
        await random.choice([cluster.kill, cluster.crash])(victim)
        await trio.sleep(seconds)
        await cluster.start(victim)

    async def isolate(victim, seconds):
        cluster.network.partition([victim], [each for each in cluster.disks if each != victim])
        await trio.sleep(seconds)
        cluster.network.heal()

    async with site_of(nursery, tmp_path, 4, seed) as site, trio.open_nursery() as writing:
        cluster, machines, calm = site.cluster, {1, 2, 3, 4}, trio.Event()
        turns = {node_id: trio.Lock() for node_id in range(1, 100)}
        await SqlClient(await site.leader()).execute("CREATE TABLE t (n integer PRIMARY KEY)")
        await site.roles(3)
        writing.start_soon(write)
        async with trio.open_nursery() as harming:
            harming.start_soon(harm)
            for act in random.sample(["join", "leave", "replace", "outage"], 4):
                async with turns[victim := random.choice(sorted(machines))]:
                    if act == "join":
                        machines.add(await site.join())
                    elif act == "outage":
                        await restart(victim, DEAD_S + 15)
                    elif act == "leave":
                        machines.remove(victim)
                        await site.leave(victim)
                    else:
                        machines.remove(victim)
                        await cluster.kill(victim)
                        machines.add(await site.join(in_place_of=victim))
                await trio.sleep(random.uniform(4, 8))
            calm.set()
        voters, standbys, replicas = await site.roles(15)
        writing.cancel_scope.cancel()
        assert (len(voters), {*voters, *standbys}, replicas) == (3, machines, [])
        rows = [await SqlClient(cluster.nodes[each]).execute("SELECT n FROM t ORDER BY n") for each in machines]
        assert len(acknowledged) > 20
        assert all(set(acknowledged) <= set(each) for each in rows)
