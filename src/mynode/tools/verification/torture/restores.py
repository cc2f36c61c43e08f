"""Restores random moments from the continuous backup of a torture, and judges them by what the clients saw.

A restored database is read like the cluster at the end of a run. These reads then join the history as it was at that
moment: they must see all that was acknowledged before it, and nothing that was called after it. They count as returning
last, because an entry gets its time before it is committed.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import aclosing
from dataclasses import replace
from functools import partial
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from typing import Final

import trio

from mynode.base.disk.real import RealDisk
from mynode.client.embedded.node import IDENTITY
from mynode.server.backup.continuous.archive import Archive
from mynode.server.backup.continuous.replay import existing_manifest, find_moment, shown_time
from mynode.tools.cluster.admin.restore import restore_moment
from mynode.tools.inspect.check import check_disk
from mynode.tools.verification.checkers.history import Anomaly, Operation, Outcome
from mynode.tools.verification.checkers.linearizable import NEVER
from mynode.tools.verification.workloads.basic import WORKLOADS, Workload
from mynode.tools.verification.workloads.databases import OwnDatabase
from mynode.trio import connect

_SLACK_NS: Final = 1_100_000_000
"""A node trusts its own clock while it is within a second of the others."""
_TIMEOUT_S: Final = 60.0

type Histories = Mapping[Workload, Sequence[Operation]]


async def check_restores(
    archive: Archive, histories: Histories, *, began_ms: int, moments: int, random: Random
) -> list[Anomaly]:
    """What is wrong with so many random moments, and with the newest. The histories count from `began_ms`."""
    manifest, anomalies = existing_manifest(archive), []
    times = [operation.called // 10**6 + began_ms for history in histories.values() for operation in history]
    first_ms = max(min(times), manifest.live.complete[0].time_ms)
    for time_ms in [*(random.randint(first_ms, max(first_ms, *times)) for _ in range(moments)), None]:
        at_ns = NEVER if time_ms is None else 10**6 * (time_ms - began_ms)
        with TemporaryDirectory() as directory:
            restore = partial(restore_moment, archive, find_moment(manifest, time_ms), Path(directory), 1)
            await trio.to_thread.run_sync(restore, IDENTITY.cluster_id)
            found = await _check(Path(directory, "node-1"), histories, at_ns)
        name = "the newest backup" if time_ms is None else f"the backup of {shown_time(time_ms)}"
        anomalies += [Anomaly(f"{name}: {each.name}", each.operations, each.reasons) for each in found]
    return anomalies


async def _check(directory: Path, histories: Histories, at_ns: float) -> list[Anomaly]:
    anomalies = [Anomaly("damaged", (), (problem,)) for problem in check_disk(RealDisk(directory)).problems]
    async with connect(f"file:{directory}") as client, aclosing(OwnDatabase(client, _TIMEOUT_S)) as database:
        for workload, history in histories.items():
            if type(workload) not in WORKLOADS or not history:
                continue
            end_ns = max(each.called if each.returned == NEVER else each.returned for each in history) + 1
            seen = _as_of(history, at_ns + _SLACK_NS)
            for process, (function, asked) in enumerate(workload.last(), max(each.process for each in history) + 1):
                value = await workload.run(database, function, asked)
                called = int(min(end_ns, at_ns - _SLACK_NS))
                seen.append(Operation(process, function, asked, called, value, end_ns + 1, Outcome.OK, "restored"))
            anomalies += workload.check(sorted(seen, key=lambda operation: operation.called))
    return anomalies


def _as_of(history: Sequence[Operation], end_ns: float) -> list[Operation]:
    return [
        each if each.returned < end_ns else replace(each, value=None, returned=NEVER, outcome=Outcome.UNKNOWN)
        for each in history
        if each.called < end_ns
    ]
