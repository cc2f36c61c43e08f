"""The nemesis injects random faults into an `InProcessCluster`, one after another. The seed decides which and when."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from random import Random
from typing import TypeAlias

import trio
from trio_util import AsyncValue

from mynode.base.errors import MyNodeError, NotYetError
from mynode.base.ids import NodeId
from mynode.raft.membership import ChangeKind, Membership, MembershipChange
from mynode.storage.pages.format import FILE_NAME
from mynode.tools.verification.simulation.in_process import InProcessCluster
from mynode.tools.verification.simulation.proxies import Proxies
from mynode.tools.verification.simulation.workers import WorkerTask
from mynode.tools.verification.workloads.pauses import Pauses

_Act: TypeAlias = Callable[[], Awaitable[None]]


class Nemesis:
    """Injects faults, and changes the leader and the members.

    | what            | faults                                                                               |
    |-----------------|--------------------------------------------------------------------------------------|
    | processes       | killed, stopped, paused; the machine loses power; its clock jumps or runs too fast   |
    | disks           | a sync fails; power is lost in the middle of a write; the disk is full               |
    | links           | between two groups, in one direction only, from a node to its clients; a proxy dies  |
    | locks           | a node is cut off or paused while its stalled client holds a lock, which expires     |
    | moves           | sessions with locks must move, and their requests for these locks arrive late        |
    | workers         | one is killed or paused; some are busy, so that sessions move away from them         |
    | by the operator | leadership is transferred, voters and replicas join and are removed                  |
    | everything      | all machines lose power at the same moment                                           |

    Invariants: except for the last row, only a minority of the voters is down at any time, so the cluster can always
    go on. At least three voters remain.

    Args:
        say: called with a line about each fault.
        pauses: those of the clients.
    """

    def __init__(
        self,
        cluster: InProcessCluster,
        proxies: Proxies,
        random: Random,
        nursery: trio.Nursery,
        say: Callable[[str], None],
        pauses: Pauses,
    ) -> None:
        self._cluster = cluster
        self._proxies = proxies
        self._random = random
        self._nursery = nursery
        self._down: set[NodeId] = set()
        self._all_up = AsyncValue(True)
        self._next_id = max(cluster.disks) + 1
        self._say = say
        self._pauses = pauses

    async def harm(self, steps: int) -> None:
        """Inject `steps` faults, with a random pause before each."""
        processes: list[_Act] = [self._crash, self._kill, self._stop, self._pause, self._skew]
        disks: list[_Act] = [self._fail_sync, self._lose_power, self._fill]
        checkpoints: list[_Act] = [partial(self._lose_power, in_checkpoint=True)]
        links: list[_Act] = [self._partition, self._cut, self._mute, self._hang_up, self._kill_proxy]
        locks: list[_Act] = [self._cut_off_holder, self._pause_holder]
        moves: list[_Act] = [self._delay_moves]
        operators: list[_Act] = [self._transfer, self._add, self._remove, self._black_out]
        workers = self._worker_faults()
        for _ in range(steps):
            await trio.sleep(self._random.uniform(0.1, 1.5))
            kinds = [processes, disks, checkpoints, links, locks, moves, operators, *[workers] * 3]
            act = self._random.choice(self._random.choice([kind for kind in kinds if kind]))
            with suppress(MyNodeError), trio.move_on_after(13 if act in locks + moves + workers else 5):
                await act()
        await trio.sleep(0.5)

    async def harm_mildly(self, steps: int) -> None:
        """Take `steps` times one node away from its clients, or slow it. The cluster recovers before the next one."""
        acts: list[_Act] = [self._crash, self._kill, self._stop, self._pause, self._isolate, self._mute, self._replace]
        acts += [self._slow_down, *self._worker_faults() * 2]
        for _ in range(steps):
            await trio.sleep(self._random.uniform(1.5, 3))
            with suppress(MyNodeError):
                await self._random.choice(acts)()
            await self._all_up.wait_value(True)
        await trio.sleep(0.5)

    async def harm_workers(self, steps: int) -> None:
        """Inject `steps` faults, all into workers."""
        for _ in range(steps):
            await trio.sleep(self._random.uniform(0.3, 1.5))
            await self._random.choice(self._worker_faults())()
        await trio.sleep(0.5)

    async def transfer_only(self, steps: int) -> None:
        """Transfer leadership `steps` times. That is no fault: the nodes reach each other throughout."""
        for _ in range(steps):
            await trio.sleep(self._random.uniform(0.1, 1.5))
            with suppress(MyNodeError):
                await self._transfer()
        await trio.sleep(0.5)

    async def heal(self) -> None:
        """Repair all links and clocks, and wait until all members run again."""
        self._cluster.network.heal()
        for clock in self._cluster.clocks.values():  # a node whose date is far wrong sends its clients to other nodes
            clock.offset_s = 0
            clock.set_rate(1.0)
        await self._all_up.wait_value(True)

    def _membership(self) -> Membership:
        """The newest that any node knows."""
        memberships = [node.raft.membership for node in self._cluster.nodes.values()]
        return max(memberships, key=lambda each: (len(each.removed), len(each.members), len(each.voters)))

    def _voters(self) -> list[NodeId]:
        """The running voters."""
        return sorted(self._membership().voters.keys() & self._cluster.nodes.keys())

    def _replicas(self) -> list[NodeId]:
        """The replicas that are not down."""
        return sorted((self._membership().replicas.keys() & self._cluster.nodes.keys()) - self._down)

    def _victim(self) -> NodeId | None:
        """Choose a node that may go down now, and count it as down; None if a majority would not remain."""
        voters = [each for each in self._voters() if each not in self._down]
        if not voters or 2 * (len(self._down) + 1) >= len(voters) + len(self._down):
            return None
        leaders = [each for each in voters if self._cluster.nodes[each].raft.leads]
        victim = self._random.choice([*voters, *leaders, *leaders, *self._replicas()])
        self._down.add(victim)
        self._all_up.value = False
        return victim

    async def _crash(self) -> None:
        victim = self._victim()
        if victim is not None:
            self._say(f"node {victim} loses power")
            await self._cluster.crash(victim)
            self._nursery.start_soon(self._bring_back, victim)

    async def _kill(self) -> None:
        victim = self._victim()
        if victim is not None:
            self._say(f"node {victim} is killed")
            await self._cluster.kill(victim)
            self._nursery.start_soon(self._bring_back, victim)

    async def _stop(self) -> None:
        victim = self._victim()
        if victim is not None:
            self._say(f"node {victim} is asked to stop")
            with trio.CancelScope(shield=True):
                await self._cluster.stop(victim)
            self._nursery.start_soon(self._bring_back, victim)

    async def _bring_back(self, node_id: NodeId) -> None:
        await trio.sleep(self._random.uniform(0, 4))
        self._say(f"node {node_id} starts")
        await self._start(node_id)
        self._is_back(node_id)

    async def _start(self, node_id: NodeId) -> None:
        try:
            await self._cluster.start(node_id)
        except MyNodeError as error:
            raise AssertionError(f"node {node_id} does not start: {error}") from error

    def _is_back(self, node_id: NodeId) -> None:
        self._down.discard(node_id)
        self._all_up.value = not self._down

    async def _pause(self) -> None:
        """Pause a process, usually for longer than an election, so that another node leads when it resumes."""
        victim = self._victim()
        if victim is not None:
            self._say(f"node {victim} is paused")
            self._cluster.network.pause(victim)
            self._nursery.start_soon(self._resume, victim)

    async def _resume(self, node_id: NodeId) -> None:
        await trio.sleep(self._random.uniform(0.1, 4))
        self._say(f"node {node_id} resumes")
        self._cluster.network.resume(node_id)
        self._is_back(node_id)

    async def _skew(self) -> None:
        """Set a node's clock wrong, and make it run too fast or too slow from now on."""
        node_id = self._random.choice(sorted(self._cluster.nodes))
        clock = self._cluster.clocks[node_id]
        clock.offset_s = self._random.uniform(-100, 100)
        # Only leases rely on clocks that run at nearly the same rate.
        clock.set_rate(
            self._random.choice((0.9, 0.95, 1.0) if self._cluster.lease_reads else (0.5, 0.9, 1.0, 1.1, 2.0))
        )
        self._say(f"the clock of node {node_id} is {clock.offset_s:+.1f} s off and runs {clock.rate} times as fast")
        await trio.lowlevel.checkpoint()

    # --- workers -----------------------------------------------------------------------------------------------------

    def _worker_faults(self) -> list[_Act]:
        acts: list[_Act] = [self._kill_worker, self._kill_holding_worker, self._pause_worker, self._load_workers]
        return acts if self._cluster.spawners else []

    def _some_worker(self) -> tuple[str, WorkerTask]:
        node_id, spawner = self._random.choice(sorted(self._cluster.spawners.items()))
        number, task = self._random.choice(sorted(spawner.tasks.items()))
        return f"worker {number} of node {node_id}", task

    async def _kill_worker(self) -> None:
        name, task = self._some_worker()
        self._say(f"{name} is killed")
        task.kill()

    async def _kill_holding_worker(self) -> None:
        """Wait a little for a worker with a lock whose session cannot move. Only its core can release that."""
        for _ in range(200):
            for node_id, spawner in sorted(self._cluster.spawners.items()):
                for number, task in sorted(spawner.tasks.items()):
                    if task.has_lock_of_direct_client():
                        self._say(f"worker {number} of node {node_id} holds a lock, and is killed")
                        task.kill()
                        return
            await trio.sleep(0.01)

    async def _pause_worker(self) -> None:
        """Sometimes for so long that its core replaces it."""
        name, task = self._some_worker()
        self._say(f"{name} is paused")
        task.is_running.value = task.ended.is_set()
        try:
            await trio.sleep(self._random.uniform(0.1, 7))
        finally:
            task.is_running.value = True

    async def _load_workers(self) -> None:
        self._say("from now on, workers are sometimes busy")
        for spawner in self._cluster.spawners.values():
            spawner.is_ever_busy = True

    # --- disks -------------------------------------------------------------------------------------------------------

    async def _fail_sync(self) -> None:
        """Fail a sync, which ends the process. Sometimes the machine loses power too, and with it the unsynced data."""
        victim = self._victim()
        if victim is not None:
            self._say(f"a sync of node {victim} fails")
            with trio.CancelScope(shield=True):
                failed = await self._cluster.fail_sync(victim, within_s=3)
            if not failed:
                self._is_back(victim)
                return
            if self._random.random() < 0.5:
                self._say(f"node {victim} loses power, too")
                await self._cluster.crash(victim)
            self._nursery.start_soon(self._bring_back, victim)

    async def _lose_power(self, *, in_checkpoint: bool = False) -> None:
        """Cut a machine's power between two disk operations of the same update."""
        victim = self._victim()
        if victim is not None:
            if in_checkpoint:
                self._say(f"node {victim} loses power during a checkpoint")
                self._cluster.disks[victim].fail_power_in_sync(FILE_NAME, after=self._random.randrange(2))
            else:
                operations = self._random.randrange(20)
                self._say(f"node {victim} loses power after {operations} more disk operations")
                self._cluster.disks[victim].fail_power_after(operations)
            with trio.CancelScope(shield=True):
                with trio.move_on_after(3):
                    await self._cluster.ended(victim).wait()
                await self._cluster.crash(victim)
            self._nursery.start_soon(self._bring_back, victim)

    async def _fill(self) -> None:
        victim = self._victim()
        if victim is not None:
            self._say(f"the disk of node {victim} is full")
            self._cluster.disks[victim].capacity_bytes = 0
            self._nursery.start_soon(self._make_room, victim)

    async def _make_room(self, node_id: NodeId) -> None:
        await trio.sleep(self._random.uniform(0.5, 6))
        self._say(f"the disk of node {node_id} has space again")
        self._cluster.disks[node_id].capacity_bytes = None
        self._is_back(node_id)

    async def _black_out(self) -> None:
        """Cut the power of all machines at the same moment. Everything acknowledged must still be on their disks."""
        if self._down:
            return
        self._say("all nodes lose power")
        nodes = sorted(self._cluster.nodes)
        with trio.CancelScope(shield=True):
            for node_id in nodes:
                self._cluster.disks[node_id].fail_power_after(0)
            for node_id in nodes:
                await self._cluster.crash(node_id)
            for node_id in nodes:
                await self._start(node_id)

    # --- links and members -------------------------------------------------------------------------------------------

    async def _partition(self) -> None:
        nodes = list(self._cluster.nodes)
        self._random.shuffle(nodes)
        split = self._random.randrange(1, len(nodes))
        self._say(f"nodes {_names(nodes[:split])} are cut off from nodes {_names(nodes[split:])}")
        self._cluster.network.partition(nodes[:split], nodes[split:])
        await trio.sleep(self._random.uniform(0.1, 3))
        self._say("the nodes are connected again")
        self._cluster.network.heal()

    async def _isolate(self) -> None:
        """Cut one node off from the others, but not from its clients."""
        victim = self._victim()
        if victim is not None:
            self._say(f"node {victim} is cut off")
            self._cluster.network.partition([victim], [each for each in self._cluster.nodes if each != victim])
            await trio.sleep(self._random.uniform(1, 8))
            self._say("the nodes are connected again")
            self._cluster.network.heal()
            self._is_back(victim)

    async def _slow_down(self) -> None:
        victim = self._victim()
        if victim is not None:
            self._say(f"the links of node {victim} are slow")
            self._cluster.network.delays_s[victim] = self._random.uniform(0.02, 0.2)
            await trio.sleep(self._random.uniform(1, 4))
            self._say("all links are repaired")
            self._cluster.network.heal()
            self._is_back(victim)

    async def _holder(self) -> NodeId | None:
        """Wait a little for a node whose session keeps a lock while a client pauses. Other faults seldom meet one."""
        before: set[tuple[NodeId, int]] = set()
        for _ in range(16):
            holders = {
                (node_id, pid)
                for node_id in self._cluster.nodes
                for registry in self._cluster.registries(node_id)
                for pid, backend in registry.backends.by_pid.items()
                if backend.holds_locks() or backend.advisory().is_holding
            }
            if (lasting := holders & before) and self._pauses.count:
                return self._random.choice(sorted(lasting))[0]
            before = holders
            await trio.sleep(0.15)
        return None

    async def _cut_off_holder(self) -> None:
        """Break the connections of a node with a lock. Its clients go on only when it has caught up again."""
        cluster = self._cluster
        if (victim := await self._holder()) is None:
            return
        others = [node_id for node_id in cluster.nodes if node_id != victim]
        self._say(f"node {victim} holds a lock, and its connections to the other nodes break")
        cluster.network.partition([victim], others)
        for node_id in others:
            cluster.nodes[node_id].hung_up(victim)
        with self._pauses.stalled():
            await trio.sleep(self._random.uniform(1, 7))
            self._say("the nodes are connected again")
            cluster.network.heal()
            await trio.sleep(self._random.uniform(0, 1.5))

    async def _pause_holder(self) -> None:
        """Pause a node with a lock until even advisory locks have expired. Its clients go on as soon as it does."""
        if (victim := await self._holder()) is None or self._down:
            return
        self._say(f"node {victim} holds a lock, and is paused")
        self._cluster.network.pause(victim)
        with self._pauses.stalled():
            await trio.sleep(self._random.uniform(6, 9))
            self._say(f"node {victim} resumes")
            self._cluster.network.resume(victim)

    async def _delay_moves(self) -> None:
        """Drive all sessions to a follower whose link then stalls for longer than a move may take. They try another."""
        cluster = self._cluster
        if (holder := await self._holder()) is None:
            return
        if not (
            followers := [each for each in self._voters() if each != holder and not cluster.nodes[each].raft.leads]
        ):
            return
        slow = self._random.choice(followers)
        self._say(f"node {holder} holds a lock; all clients must move to node {slow}, whose requests arrive late")
        cluster.network.stalls_s = [self._random.uniform(2.1, 4)]
        for node_id in sorted(cluster.nodes.keys() - {slow}):
            cluster.hang_up(node_id)
        with self._pauses.stalled():
            await trio.sleep(self._random.uniform(6, 10))
            cluster.network.stalls_s = []

    async def _cut(self) -> None:
        """Cut random links in one direction."""
        nodes = list(self._cluster.nodes)
        cut = [(a, b) for a in nodes for b in nodes if a != b and self._random.random() < 0.3]
        self._say("these links are cut: " + ", ".join(f"{a}>{b}" for a, b in cut))
        self._cluster.network.cut = set(cut)
        await trio.sleep(self._random.uniform(0.1, 2))
        self._say("all links are repaired")
        self._cluster.network.heal()

    async def _mute(self) -> None:
        """Hold back a node's replies. Its clients send the same statements to other nodes; each must run only once."""
        node_id = self._random.choice(sorted(self._cluster.nodes))
        self._say(f"the replies of node {node_id} reach no client")
        self._cluster.muted.add(node_id)
        await trio.sleep(self._random.uniform(0.1, 3))
        self._say(f"the replies of node {node_id} reach clients again")
        self._cluster.muted.discard(node_id)

    async def _hang_up(self) -> None:
        """Break client connections several times, as a restarting load balancer or a loose cable does."""
        times = self._random.randrange(1, 20)
        self._say(f"client connections break {times} times")
        for _ in range(times):
            self._cluster.hang_up(self._random.choice(sorted(self._cluster.nodes)))
            await trio.sleep(self._random.uniform(0, 0.1))

    async def _kill_proxy(self) -> None:
        self._say("a proxy is killed, and another one starts")
        await self._proxies.replace_one()

    async def _transfer(self) -> None:
        leader = await self._cluster.leader()
        to = self._random.choice([None, *self._voters()])
        self._say(f"node {leader} is asked to transfer leadership to {'any node' if to is None else f'node {to}'}")
        await self._cluster.nodes[leader].transfer_leadership(to)

    async def _add(self) -> None:
        if len(self._membership().members) < 7:
            await self.add_node(as_replica=self._random.random() < 0.25)

    async def add_node(self, *, as_replica: bool) -> None:
        """Start a new node, and make it a replica or a voter."""
        node_id, self._next_id = self._next_id, self._next_id + 1
        self._say(f"node {node_id} joins{' as a replica' * as_replica}")
        await self._cluster.join(node_id)
        for kind in (ChangeKind.ADD_REPLICA,) if as_replica else (ChangeKind.ADD_LEARNER, ChangeKind.PROMOTE):
            await self._change(kind, node_id)

    async def _remove(self) -> None:
        voters = self._voters()
        dispensable = [*(voters if len(voters) > 3 else ()), *self._replicas()]
        if dispensable and not self._down:
            node_id = self._random.choice(dispensable)
            self._say(f"node {node_id} is removed")
            await self._change(ChangeKind.REMOVE, node_id)

    async def _replace(self) -> None:
        await self._add()
        await self._remove()

    async def _change(self, kind: ChangeKind, node_id: NodeId) -> None:
        change = MembershipChange(kind, node_id, self._cluster.address(node_id))
        while True:
            try:
                await self._cluster.nodes[await self._cluster.leader()].change_members(change)
            except NotYetError:
                await trio.sleep(0.1)
            else:
                return


def _names(nodes: list[NodeId]) -> str:
    return " ".join(str(node_id) for node_id in sorted(nodes)) or "(none)"
