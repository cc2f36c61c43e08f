"""analyzer: on the leader, gathers new statistics for tables that have changed enough."""

from __future__ import annotations

from collections.abc import Callable
from math import inf
from random import Random
from typing import Final

import trio

from mynode.actors.ports import SessionPort
from mynode.actors.published import PublishedRaft
from mynode.actors.state_machine.newest_view import NewestView
from mynode.base.frozen import Frozen
from mynode.base.ids import Version
from mynode.base.log import Log
from mynode.mvcc.keyspace import CATALOG, INDEXES
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.relation.catalog import Catalog
from mynode.relation.database_names import databases
from mynode.relation.keys import ABOVE, CATALOG_END, row_prefix
from mynode.relation.names import is_temporary
from mynode.relation.statistics.records import expression_slots, statistics_of
from mynode.relation.statistics.sampling import changes_of
from mynode.server.jobs.own_statements import run_own_statement
from mynode.sql.syntax.keywords import always_quoted

log = Log(__name__)

INTERVAL_S: Final = 5.0
_AGAIN_AFTER_S: Final = 60.0
"""The least time between two analyses of a table, unless its size has doubled or halved."""
_CHANGED_ROWS: Final = 100
_CHANGED_SHARE: Final = 0.1
"""A table is due when `_CHANGED_ROWS` and this share of its rows have changed."""
_REST: Final = 10
"""After an analysis, the job rests this many times as long as the analysis took, but at most `_AGAIN_AFTER_S`."""


class _Watched(Frozen):
    """A table, with its name in SQL.

    Attributes:
        parent: the id of the table whose partition it is.
        slots: those of its indexes' expressions. A new one makes the table due.
    """

    database: str
    name: str
    parent: int | None
    is_partitioned: bool
    slots: frozenset[int]


class Analyzer:
    """Looks for changed tables every few seconds. If no row and no table has changed, that costs one look at the tree.

    A table is analyzed by an ordinary ANALYZE, which pauses for other statements and reads without locks. It gives up
    if the table is locked against writers, and a later round tries again. A partitioned table follows its
    partitions. Temporary tables are left to their sessions.
    """

    def __init__(
        self,
        *,
        front: SessionPort,
        newest: NewestView,
        catalog_of: Callable[[Transaction], Catalog],
        raft: PublishedRaft,
        random: Random,
    ) -> None:
        self._front = front
        self._newest = newest
        self._catalog_of = catalog_of
        self._raft = raft
        self._random = random
        self._seen: Version = 0
        self._tables: dict[int, _Watched] = {}
        self._waiting: set[int] = set()
        self._analyzed_at: dict[int, float] = {}

    async def run(self) -> None:
        """Run the job until it is cancelled."""
        while True:
            await trio.sleep(INTERVAL_S)
            if self._raft.leads:
                await self._note_changes()
                for table_id in sorted(self._waiting):
                    await trio.lowlevel.checkpoint()
                    await self._analyze_if_due(table_id)

    async def _note_changes(self) -> None:
        """Add the tables that have changed since the last round, or are new, to the waiting ones."""
        view, seen = self._newest.value, self._seen
        self._seen = view.version
        if not view.newest_exceeds(CATALOG, INDEXES, seen):
            return
        if view.newest_exceeds(CATALOG, CATALOG_END, seen):
            before, self._tables = self._tables, self._tables_in(view)
            self._waiting = (self._waiting & self._tables.keys()) | {
                each
                for each, table in self._tables.items()
                if (table.slots - before[each].slots if each in before else not table.is_partitioned)
            }
            self._analyzed_at = {each: at for each, at in self._analyzed_at.items() if each in self._tables}
        for number, table_id in enumerate(self._tables):
            low = row_prefix(table_id)
            if view.newest_exceeds(low, low + ABOVE, seen):
                self._waiting.add(table_id)
            if number % 100 == 99:
                await trio.lowlevel.checkpoint()

    def _tables_in(self, view: ReadView) -> dict[int, _Watched]:
        found = {}
        for database, number in databases(view).items():
            transaction = Transaction(view, record_reads=False)
            transaction.database = number
            tables = self._catalog_of(transaction).tables
            for table in tables.values():
                if not is_temporary(table.schema):
                    name = f"{always_quoted(table.schema)}.{always_quoted(table.name)}"
                    parent = None if table.partition is None else tables[table.partition.parent].id
                    slots = frozenset(slot for index in table.indexes for slot in expression_slots(index).values())
                    found[table.id] = _Watched(database, name, parent, table.partitioning is not None, slots)
        return found

    async def _analyze_if_due(self, table_id: int) -> None:
        """The table stops waiting, unless it is due and could not be analyzed yet."""
        table = self._tables[table_id]
        rest_s = _AGAIN_AFTER_S if table.is_partitioned else self._rest_before(table_id)
        if rest_s is not None:
            started = trio.current_time()
            rested_s = started - self._analyzed_at[table_id] if table_id in self._analyzed_at else _AGAIN_AFTER_S
            if rested_s < rest_s or not self._raft.leads:
                return
            self._analyzed_at[table_id] = started
            sql = f"ANALYZE (AUTOMATIC) {table.name}"
            error = await run_own_statement(self._front, self._random, table.database, sql, {"lock_timeout": "100ms"})
            await trio.sleep(min(_REST * (trio.current_time() - started), _AGAIN_AFTER_S))
            if error is not None:
                log.debug("table not analyzed yet", table=table.name, error=error.message)
                return
            if table.parent is not None:
                self._waiting.add(table.parent)
        self._waiting.discard(table_id)

    def _rest_before(self, table_id: int) -> float | None:
        """How long after its last analysis the table is due; None if too little has changed."""
        view = self._newest.value
        now, statistics = changes_of(view.tree, table_id), statistics_of(view, table_id)
        if not now.is_settled:
            return inf
        rows = 0 if statistics is None else statistics.summary.rows
        if statistics and rows >= _CHANGED_ROWS and not self._tables[table_id].slots <= statistics.records.keys():
            return 0.0
        if now.changed < _CHANGED_ROWS + rows * _CHANGED_SHARE and not _is_resized(rows, now.rows, by=8):
            return None
        return 0.0 if _is_resized(rows, now.rows, by=2) else _AGAIN_AFTER_S


def _is_resized(rows: int, other: int, *, by: int) -> bool:
    return max(rows, other) >= min(rows, other) * by + _CHANGED_ROWS
