"""upgrader: stores the version and the identity of a new or an old cluster, and runs the `upgrade.migration`.

None of this needs `FORMAT`, so it does not wait for the end of a trial.
"""

from __future__ import annotations

from collections.abc import Callable
from itertools import islice
from random import Random
from typing import Final

import trio

from mynode.actors.inbox import Reply
from mynode.actors.ports import SessionPort
from mynode.actors.published import Published, PublishedRaft
from mynode.actors.state_machine.state_access import OUTCOME_PATIENCE_S, StateAccess
from mynode.base.errors import MyNodeError
from mynode.base.ids import Version
from mynode.base.log import Log
from mynode.base.sql_errors import InvalidObjectDefinitionError
from mynode.machine.commands import TransactionCommand
from mynode.machine.outcomes import Committed
from mynode.mvcc.cluster_identity import drawn_record, identity_of
from mynode.mvcc.cluster_version import KEY, cluster_origin
from mynode.mvcc.keyspace import CATALOG, IDENTITY, ROWS, DatabaseId
from mynode.mvcc.readset import ReadSet
from mynode.mvcc.transaction import Transaction
from mynode.relation.catalog import Catalog
from mynode.relation.database_names import databases
from mynode.server.jobs.own_statements import run_own_statement
from mynode.server.membership.releases import PeerReleases
from mynode.session.settings import SEARCH_PATH
from mynode.upgrade import isolation_levels
from mynode.upgrade.migration import STEPS
from mynode.upgrade.tasks import Task

log = Log(__name__)

RETRY_S: Final = 1.0
_TASK_TIMEOUT_S: Final = 7 * 24 * 3600
"""A task can rebuild an index of any size."""
_MOST_REPORTED: Final = 20
_PASSING_CLASSES: Final = ("08", "40", "53", "55", "57", "58", "72")
"""The classes of failures that say nothing about the object: lost leaders, conflicts, locks, a full disk, old views."""


class Upgrader:
    """Works while its node leads, and rests when nothing is left to convert.

    Args:
        catalog_of: returns the catalog of a transaction's database.
        warnings: where it publishes what is left to convert, in the words of `NodeStatus.warnings`.
    """

    def __init__(
        self,
        *,
        access: StateAccess,
        front: SessionPort,
        catalog_of: Callable[[Transaction], Catalog],
        raft: PublishedRaft,
        releases: PeerReleases,
        warnings: Published[tuple[str, ...]],
        random: Random,
    ) -> None:
        self._access = access
        self._front = front
        self._catalog_of = catalog_of
        self._raft = raft
        self._releases = releases
        self._warnings = warnings
        self._random = random
        self._pending = ""
        """The first object that the migration has still to convert."""
        self._failures: dict[tuple[str, Task], str] = {}
        """By database and task, why an object cannot be converted. This node does not try these again."""

    async def run(self) -> None:
        """Run the job until it is cancelled."""
        await self._raft.leader.wait_value(lambda change: change is not None and change.leader is not None)
        self._warn_of_levels()
        tried: Version | None = None
        while True:
            await self._raft.wait_until_leading()
            # After a change of the catalog, an object that failed may have been mended or dropped.
            if tried is None or self._access.newest_view.newest_exceeds(CATALOG, ROWS, tried):
                version, tried = self._access.newest_view.version, None
                try:
                    if await self._store_records() and await self._migrate():
                        tried = version
                        if not self._failures:  # A node of another release can make more work at any time.
                            await self._releases.wait_for_change()
                            tried = None
                except MyNodeError as error:
                    log.info("upgrade not finished yet", reason=error.message)
            await trio.sleep(RETRY_S)

    async def _store_records(self) -> bool:
        """Store the cluster's version and its identity, unless it has them. Returns whether it has them now."""
        view = await self._access.open_fresh_view()  # A new leader may not have applied the log yet.
        record = self._releases.version_record(view).encoded()
        writes = [] if view.get(KEY) == record else [(KEY, record)]
        if identity_of(view) is None:
            writes.append((IDENTITY, drawn_record(self._random)))
        if not writes:
            return True
        reads = ReadSet({KEY: None, IDENTITY: None})
        command = TransactionCommand(self._random.randbytes(16), 1, view.version, view.version, reads, (*writes,), b"")
        outcome = await self._access.propose(command, Reply(), trio.current_time() + OUTCOME_PATIENCE_S)
        if is_stored := isinstance(outcome, Committed):
            self._warn_of_levels()
        return is_stored

    def _warn_of_levels(self) -> None:
        if isolation_levels.levels_were_off(self._access.newest_view):
            log.warning("needs attention", what=isolation_levels.WARNING)

    async def _migrate(self) -> bool:
        """Run the tasks that are left. Returns False if one of them should be tried again."""
        found: set[tuple[str, Task]] = set()
        is_done, origin = True, cluster_origin(self._access.newest_view)
        for database, number in databases(self._access.newest_view).items():
            for step in STEPS:
                await trio.lowlevel.checkpoint()
                for task in [each for each in step(self._catalog(number)) if origin <= each.origin]:
                    found.add((database, task))
                    if (database, task) in self._failures:
                        continue
                    if is_done:
                        self._pending = f'{task.subject} in database "{database}"'
                        self._publish()
                    if task.rules and self._releases.older_members(task.rules):
                        is_done = False
                    else:
                        is_done &= self._raft.leads and await self._convert(database, task)
        self._pending = "" if is_done else self._pending
        self._failures = {each: reason for each, reason in self._failures.items() if each in found}
        self._publish()
        return is_done

    def _publish(self) -> None:
        found = [f"the upgrade is not finished: {self._pending} is still to be converted"] if self._pending else []
        for (database, task), reason in islice(self._failures.items(), _MOST_REPORTED):
            found.append(f'{task.subject} in database "{database}" could not be converted: {reason}')
        if (more := len(self._failures) - _MOST_REPORTED) > 0:
            found.append(f"the log names {more} more that could not be converted")
        self._warnings.value = tuple(found)

    def _catalog(self, database: DatabaseId) -> Catalog:
        transaction = Transaction(self._access.newest_view, record_reads=False)
        transaction.database = database
        return self._catalog_of(transaction)

    async def _convert(self, database: str, task: Task) -> bool:
        """Whether the task has come to an end, good or bad."""
        failure = None if task.failure is None else InvalidObjectDefinitionError(task.failure)
        error = failure or await run_own_statement(
            self._front, self._random, database, task.sql, {SEARCH_PATH: task.path}, timeout_s=_TASK_TIMEOUT_S
        )
        if error is None:
            log.info("converted", database=database, subject=task.subject)
        elif error.sqlstate.startswith(_PASSING_CLASSES):
            log.info("not converted yet", database=database, subject=task.subject, reason=error.message)
            return False
        else:
            log.warning("cannot be converted", database=database, subject=task.subject, reason=error.message)
            self._failures[database, task] = error.message
            self._publish()
        return True
