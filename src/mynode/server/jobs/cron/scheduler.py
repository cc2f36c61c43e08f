"""cron: on the leader, runs the jobs of each database that has pg_cron; see `server.jobs.cron`."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime
from functools import partial
from random import Random
from typing import Final

import trio

from mynode.actors.ports import SessionPort
from mynode.actors.published import PublishedRaft
from mynode.actors.state_machine.newest_view import NewestView
from mynode.base.limits import MAX_RUNNING_JOBS
from mynode.mvcc.keyspace import CATALOG, DatabaseId
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.relation.catalog import Catalog
from mynode.relation.database_names import databases
from mynode.relation.extensions import decode_additions
from mynode.relation.keys import CATALOG_END, additions_key
lazy from mynode.server.jobs.cron.jobs import Jobs
lazy from mynode.server.jobs.cron.timetable import Timetable

INTERVAL_S: Final = 1.0
"""How often the leader looks whether the catalog has changed. Without pg_cron, it does nothing else."""


class Cron:
    """Runs are cancelled when the node no longer leads. Nothing relies on that being prompt."""

    def __init__(
        self,
        *,
        front: SessionPort,
        newest: NewestView,
        catalog_of: Callable[[Transaction], Catalog],
        raft: PublishedRaft,
        now: Callable[[], datetime],
        random: Random,
    ) -> None:
        self._front, self._newest, self._catalog_of = front, newest, catalog_of
        self._raft, self._now, self._random = raft, now, random
        self._places = trio.CapacityLimiter(MAX_RUNNING_JOBS)

    async def run(self) -> None:
        """Run the job until it is cancelled."""
        while True:
            await self._raft.wait_until_leading()
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._watch, nursery)
                await self._raft.wait_until_not_leading()
                nursery.cancel_scope.cancel()

    async def _watch(self, nursery: trio.Nursery) -> None:
        running: dict[tuple[str, DatabaseId], trio.CancelScope] = {}
        seen = 0
        while True:
            await trio.sleep(INTERVAL_S)
            if self._newest.value.newest_exceeds(CATALOG, CATALOG_END, seen):
                wanted = _with_pg_cron(self._newest.value)
                for key in running.keys() - wanted:
                    running.pop(key).cancel()
                for key in wanted:
                    if key not in running:
                        running[key] = trio.CancelScope()
                        nursery.start_soon(self._serve, *key, running[key])
            seen = self._newest.value.version

    async def _serve(self, name: str, database: DatabaseId, scope: trio.CancelScope) -> None:
        jobs = Jobs(name, partial(self._catalog, database), self._front, self._newest, self._random)
        with scope:
            await Timetable(jobs, self._now, self._places).run()

    def _catalog(self, database: DatabaseId) -> Catalog:
        transaction = Transaction(self._newest.value, record_reads=False)
        transaction.database = database
        return self._catalog_of(transaction)


def _with_pg_cron(view: ReadView) -> list[tuple[str, DatabaseId]]:
    found = databases(view).items()
    return [
        (name, each) for name, each in found if decode_additions(view.get(additions_key(each))).extension("pg_cron")
    ]
