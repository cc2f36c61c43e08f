"""The rules of the actors in docs/architecture/README.md, as far as a program can check them."""

import gc
import re
from pathlib import Path
from types import FunctionType, ModuleType

import trio

from mynode import actors
from mynode.actors import protocol
from mynode.actors.inbox import Inbox
from mynode.actors.rpc_front.actor import RpcFrontActor
from mynode.actors.rpc_front.lock_service import LockService
from mynode.loop.alarms import Alarms
from mynode.loop.turns import Turns
from mynode.server.node import Node
from mynode.server.workers.link import Link
from mynode.tools.verification.simulation.in_process import InProcessCluster, MemoryNetwork, SqlClient
from mynode.tools.verification.simulation.workers import WorkerTask

SOURCE = Path(actors.__file__).parents[1]
TABLE = [line.split("|")[1:-1] for line in protocol.__doc__.splitlines() if re.match(r"\| \w.*`", line)][1:]
MAY_WAIT_FOR = {cells[0].split()[0]: set(re.findall(r"\w+", cells[-1])) for cells in TABLE}
JOBS = {
    "backup.archiver", "jobs.analyzer", "jobs.cron.scheduler", "membership.founder", "membership.steward",
    "membership.trial_keeper", "membership.upgrader", "replication.slot_watcher", "replication.subscriptions",
    "space.collector",
}  # fmt: skip
OPAQUE = (type, ModuleType, MemoryNetwork, WorkerTask, Link, Alarms, Turns, trio.lowlevel.Task, trio.CancelScope)


def is_actor(value):
    return type(value).__name__.endswith("Actor")


def name_of(module):
    """The name in the table of the actor that this module has, or that it acts for."""
    package, name = module.split(".")[-2:]
    return package if name == "actor" else {"monitor": "space", "state_access": "rpc_front"}.get(name, name)


def is_job(value):
    return type(value).__module__.removeprefix("mynode.server.") in JOBS and hasattr(value, "run")


def ways_to_others(start):
    """How `start` reaches an actor, a job or the node. Alarms and links only post; owners only take turns."""
    seen, left = {id(start)}, [(start, ())]
    while left:
        value, way = left.pop()
        for each in (value.__closure__ or ()) if isinstance(value, FunctionType) else gc.get_referents(value):
            if id(each) not in seen and not isinstance(each, OPAQUE):
                seen.add(id(each))
                is_part_of_front = isinstance(each, LockService) and not isinstance(start, RpcFrontActor)
                if is_actor(each) or is_job(each) or isinstance(each, Node) or is_part_of_front:
                    yield ">".join(type(step).__name__ for step in (*way, value, each))
                else:
                    left.append((each, (*way, value)))


async def test_actors_have_bounded_inboxes_and_nobody_can_call_them(nursery, autojump_clock):
    node = await InProcessCluster(1, seed=1, nursery=nursery).start(1)
    await SqlClient(node).execute("CREATE TABLE t (id SERIAL)")
    tasks = [task for each in nursery.child_tasks for task in descendants(each)]
    owners = {task.coro.cr_frame.f_locals.get("self") for task in tasks}
    running = [each for each in owners if is_actor(each) or is_job(each)]
    names = {name_of(type(each).__module__) for each in running if is_actor(each)}
    assert names == MAY_WAIT_FOR.keys() - {"locks"}
    for each in running:
        assert [name for name in dir(each) if not name.startswith("_")] == ["run"], each
        inbox = getattr(each, "_inbox", None)
        assert (isinstance(inbox, Inbox) and inbox.capacity < 200_000) if is_actor(each) else inbox is None, each
        assert not " ".join(ways_to_others(each))


def descendants(task):
    yield task
    for nursery in task.child_nurseries:
        for child in nursery.child_tasks:
            yield from descendants(child)


def test_actors_wait_for_full_inboxes_in_one_direction():
    order = list(MAY_WAIT_FOR)
    assert all(order.index(name) < order.index(other) for name in order for other in MAY_WAIT_FOR[name])
    found = {
        name_of(f"{path.parent.name}.{path.stem}"): waited_for
        for path in (*SOURCE.glob("actors/**/*.py"), *SOURCE.glob("server/**/*.py"))
        if (waited_for := set(re.findall(r"await self\._(\w+)\.send\(", path.read_text())) & MAY_WAIT_FOR.keys())
    }
    assert found == {name: others for name, others in MAY_WAIT_FOR.items() if others}
