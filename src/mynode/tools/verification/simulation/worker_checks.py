"""Checks those invariants of `mynode.server.workers` whose violation clients would seldom notice."""

from __future__ import annotations

from typing import Final

import trio

from mynode.base.ids import NodeId
from mynode.base.invariant import invariant
from mynode.base.memory_shares import CachePool
from mynode.mvcc.view import ReadView
from mynode.server.workers.worker import Worker
from mynode.session.data import SessionRegistry
from mynode.tools.verification.simulation.in_process import InProcessCluster

_LOOK_S: Final = 0.05
_REPORT_S: Final = 5.0
"""Enough for several checkpoints."""
_BETWEEN_REPORTS_S: Final = 2.5
"""Meanwhile the cores reuse pages. Before the first report, they write some."""


async def watch_sessions(cluster: InProcessCluster) -> None:
    """No session is in two processes of a node, apart from fenced workers. Runs until cancelled."""
    while True:
        for node_id in cluster.nodes:
            fenced = _fenced(cluster, node_id)
            pids = [pid for each in cluster.registries(node_id) if each not in fenced for pid in each.backends.by_pid]
            invariant(len(set(pids)) == len(pids), f"no session is in two processes of node {node_id}")
        await trio.sleep(_LOOK_S)


def _fenced(cluster: InProcessCluster, node_id: NodeId) -> list[SessionRegistry]:
    if (pool := cluster.nodes[node_id].pool) is None:
        return []
    tasks = [cluster.spawners[node_id].tasks[number] for number, each in pool.members.items() if each.trunk.fenced]
    return [task.worker.sql.registry for task in tasks if task.worker is not None]


async def watch_old_views(cluster: InProcessCluster) -> None:
    """Each worker keeps a view as a long report would, and then reads the same from its pages. No disk may fail."""
    while True:
        await trio.sleep(_BETWEEN_REPORTS_S)
        await _keep_views(cluster)


async def _keep_views(cluster: InProcessCluster) -> None:
    views = {worker: worker.sql.access.newest_view for worker in _running(cluster)}
    before = {worker: _content(view) for worker, view in views.items()}
    await trio.sleep(_REPORT_S)
    for worker in [each for each in _running(cluster) if each in views]:
        _empty_cache(worker)
        invariant(_content(views[worker]) == before[worker], "a worker's view keeps its pages")


def _running(cluster: InProcessCluster) -> list[Worker]:
    return [worker for node_id in cluster.nodes for worker in cluster.workers_of(node_id)]


def _empty_cache(worker: Worker) -> None:
    CachePool(0, lambda: [(worker.sql.core.node_cache(), 1)]).give_way()


async def compare_with_core(cluster: InProcessCluster, node_id: NodeId) -> None:
    """At the same version, each worker of the node has the data of its core."""
    for worker in cluster.workers_of(node_id):
        core, own = cluster.nodes[node_id].newest_view, worker.sql.core.newest
        while own.value.version != (version := core.value.version):
            await worker.sql.access.open_view(version)
        invariant(_content(own.value) == _content(core.value), f"the workers of node {node_id} have its data")


def _content(view: ReadView) -> list[object]:
    return list(view.tree.scan(b"", None))
