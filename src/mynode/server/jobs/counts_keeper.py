"""counts_keeper: keeps a node's counts of statements and tables across a restart, in the file `counts`.

The file has `Counts.packed`. It is replaced from time to time if statements have run, and when the node stops. If it is
missing or damaged, the node counts from 0.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing, suppress
from functools import partial
from typing import Final

import trio

from mynode.actors.inbox import Inbox
from mynode.actors.protocol import StoreCounts
from mynode.actors.state_machine.newest_view import NewestView
from mynode.base.disk import Disk
from mynode.base.errors import DiskError
from mynode.base.log import Log
from mynode.loop.threads import RunBlocking
from mynode.mvcc.transaction import Transaction
from mynode.relation.catalog import Catalog
from mynode.relation.schema import FIRST_OID
from mynode.session.statistics import Statistics
from mynode.sql.runtime.counts import Counts, tally_keys

log = Log(__name__)

COUNTS_FILE: Final = "counts"
INTERVAL_S: Final = 30.0
_DRAFT: Final = f"{COUNTS_FILE}.new"
_FEW_TALLIES: Final = 1_000


class CountsKeeperActor:
    """Adds the file's counts to the statistics when it is made. No fault of the file stops the node."""

    def __init__(
        self,
        statistics: Statistics,
        disk: Disk,
        *,
        inbox: Inbox[StoreCounts],
        newest: NewestView,
        catalog_of: Callable[[Transaction], Catalog],
        run_blocking: RunBlocking,
    ) -> None:
        self._statistics = statistics
        self._disk = disk
        self._newest = newest
        self._catalog_of = catalog_of
        self._run_blocking = run_blocking
        self._inbox = inbox
        self._most_tallies = _FEW_TALLIES
        if COUNTS_FILE in disk.list():
            self._load()
        self._stored = statistics.activity()

    def _load(self) -> None:
        try:
            with closing(self._disk.open(COUNTS_FILE)) as file:
                counts = Counts.unpacked(file.read(0, file.size()))
        except DiskError as error:
            log.warning("counts not read", reason=error.message)
            return
        if counts is None:
            log.warning("counts not read", reason=f"the file {COUNTS_FILE} is damaged")
        else:
            self._statistics.absorb(counts)

    async def run(self) -> None:
        """Store the counts from time to time, until cancelled."""
        while True:
            asks: list[StoreCounts] = []
            with trio.move_on_after(INTERVAL_S):
                asks = await self._inbox.drain()
            await self._forget_dropped()
            await self._store()
            for ask in asks:
                ask.done.set()

    async def _store(self) -> None:
        if (activity := self._statistics.activity()) != self._stored:
            self._stored = activity
            try:
                await self._run_blocking(partial(self._write, self._statistics.counts().packed()))
            except DiskError as error:
                log.info("counts not stored", reason=error.message)

    def _write(self, content: bytes) -> None:
        try:
            with closing(self._disk.create(_DRAFT)) as file:
                file.write(0, content)
                file.sync()
            self._disk.rename(_DRAFT, COUNTS_FILE)
            self._disk.sync_directory()
        except DiskError:
            with suppress(DiskError):  # The first error is the one to report.
                self._disk.delete(_DRAFT)
            raise

    async def _forget_dropped(self) -> None:
        """Whenever the number of tallies has doubled, remove those of tables and indexes that no longer exist."""
        tallies = self._statistics.tallies
        if sum(map(len, tallies.values())) <= self._most_tallies:
            return
        for database in list(tallies):
            await trio.lowlevel.checkpoint()
            catalog = self._catalog_of(Transaction(self._newest.value, record_reads=False, database=database))
            live = {key for table in catalog.tables.values() for key in (*tally_keys(table), FIRST_OID + table.id)}
            for key in tallies[database].keys() - live:
                del tallies[database][key]
            if not tallies[database]:
                del tallies[database]
        self._most_tallies = max(_FEW_TALLIES, 2 * sum(map(len, tallies.values())))
