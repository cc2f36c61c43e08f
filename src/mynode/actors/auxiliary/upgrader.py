"""upgrader: admits only peers of a compatible release, raises the cluster version, and runs the migration.

    every member has announced `FORMAT` ─► the leader raises `mvcc.cluster_version` ─► `upgrade.migration`

What a node has heard only decides when to raise the version. After a restart it cannot tell whether a silent member is
an old one, so everything else follows the replicated record.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from random import Random
from typing import Final

import structlog
import trio
from trio_util import AsyncValue

from mynode import __version__
from mynode.actors.auxiliary.own_statements import run_own_statement
from mynode.actors.plumbing.mailbox import Reply
from mynode.actors.plumbing.state_access import OUTCOME_PATIENCE_S, StateAccess
from mynode.actors.rpc_front import RpcFrontActor
from mynode.base.errors import MyNodeError, ProtocolViolationError
from mynode.base.ids import NodeId, Version
from mynode.base.sql_errors import InvalidObjectDefinitionError
from mynode.base.versions import FORMAT, PREVIOUS_FORMAT
from mynode.machine.commands import TransactionCommand
from mynode.mvcc.cluster_version import KEY, cluster_version, is_empty, named_nodes, raised_record
from mynode.mvcc.keyspace import CATALOG, ROWS, DatabaseId
from mynode.mvcc.readset import ReadSet
from mynode.mvcc.transaction import Transaction
from mynode.raft.effects import LeaderChange, Role
from mynode.raft.membership import Membership
from mynode.relation.catalog import Catalog
from mynode.relation.database_names import databases
from mynode.upgrade import isolation_levels
from mynode.upgrade.migration import STEPS
from mynode.upgrade.tasks import Task
from mynode.values.rules import differing

log = structlog.get_logger(__name__)

RETRY_S: Final = 1.0
_TASK_TIMEOUT_S: Final = 7 * 24 * 3600
"""A task can rebuild an index of any size."""
_MOST_REPORTED: Final = 20
_PASSING_CLASSES: Final = ("08", "40", "53", "55", "57", "58", "72")
"""The classes of failures that say nothing about the object: lost leaders, conflicts, locks, a full disk, old views."""


class UpgraderActor:
    """Works while its node leads, and rests when nothing is left to convert.

    Args:
        catalog_of: returns the catalog of a transaction's database.
    """

    def __init__(
        self,
        node_id: NodeId,
        *,
        access: StateAccess,
        front: RpcFrontActor,
        catalog_of: Callable[[Transaction], Catalog],
        membership: Callable[[], Membership],
        leader: AsyncValue[LeaderChange | None],
        random: Random,
    ) -> None:
        self._node_id = node_id
        self._access = access
        self._front = front
        self._catalog_of = catalog_of
        self._membership = membership
        self._leader = leader
        self._random = random
        self._formats: dict[NodeId, int] = {node_id: FORMAT}
        """What each node has last announced."""
        self._other_rules: dict[NodeId, frozenset[str]] = {node_id: frozenset()}
        """The subjects (`values.rules`) of which each node has last announced another version than this node's."""
        self._peer_changed = trio.Event()
        self._pending = ""
        """The first object that the migration has still to convert."""
        self._failures: dict[tuple[str, Task], str] = {}
        """By database and task, why an object cannot be converted. This node does not try these again."""

    def is_current(self, peer: NodeId) -> bool:
        """Whether the peer has said that it reads `FORMAT`. Before it applies an entry, a node cannot know more."""
        return self._formats.get(peer, 0) >= FORMAT

    def admit(self, peer: NodeId, format_: int, rules: Mapping[str, str] | None) -> None:
        """A peer opens a stream. Raises `ProtocolViolationError` if its release is too old."""
        before, self._formats[peer] = self._formats.get(peer), format_
        subjects = differing(tuple((rules or {}).items()))
        if before not in (None, format_) or self._other_rules.get(peer, frozenset()) != subjects:
            self._peer_changed.set()
        self._other_rules[peer] = subjects
        if (reason := self._refusal(peer)) is not None:
            if before != format_:
                log.error("peer is too old", peer=peer, reason=reason)
            raise ProtocolViolationError(reason)

    def _refusal(self, peer: NodeId) -> str | None:
        format_, view = self._formats.get(peer, FORMAT), self._access.newest_view
        if format_ < PREVIOUS_FORMAT:
            return (
                f"node {peer} runs a release that is too old to work with MyNode {__version__}; "
                "stop all nodes, upgrade them, and start them again"
            )
        if format_ < cluster_version(view) and not is_empty(view):
            return f"node {peer} runs an older release than the cluster; install MyNode {__version__} on it"
        return None

    def older_members(self, subjects: Collection[str] = ()) -> list[NodeId]:
        """The members that may run an older release, or have other versions of these subjects of `values.rules`.

        A silent member counts only if it has ever run; without subjects, only if the data is of an older release.
        """
        membership, assumed = self._membership(), cluster_version(self._access.newest_view)
        return [
            member
            for member in membership.members
            if self._formats.get(member, assumed if member in membership.incarnations else FORMAT) < FORMAT
            or not self._other_rules.get(
                member, frozenset(subjects if member in membership.incarnations else ())
            ).isdisjoint(subjects)
        ]

    def warnings(self) -> list[str]:
        """What the operator should know; see `NodeStatus.warnings`."""
        view = self._access.newest_view
        found = [reason for member in self._membership().members if (reason := self._refusal(member))]
        if cluster_version(view) < FORMAT and (older := self.older_members()):
            found.append(f"the schema cannot be changed until these are upgraded and started: {named_nodes(older)}")
        for member in self._membership().members:
            if subjects := self._other_rules.get(member):
                found.append(f"node {member} has other rules for indexes than this one: {', '.join(sorted(subjects))}")
        if isolation_levels.levels_were_off(view):
            found.append(isolation_levels.WARNING)
        if _leads(self._leader.value):
            if self._pending:
                found.append(f"the upgrade is not finished: {self._pending} is still to be converted")
            failures = list(self._failures.items())
            for (database, task), reason in failures[:_MOST_REPORTED]:
                found.append(f'{task.subject} in database "{database}" could not be converted: {reason}')
            if len(failures) > _MOST_REPORTED:
                found.append(f"the log names {len(failures) - _MOST_REPORTED} more that could not be converted")
        return found

    async def run(self) -> None:
        """Run the actor."""
        await self._leader.wait_value(lambda change: change is not None and change.leader is not None)
        self._warn_of_levels()
        tried: Version | None = None
        while True:
            await self._leader.wait_value(_leads)
            # After a change of the catalog, an object that failed may have been mended or dropped.
            if tried is None or self._access.newest_view.newest_exceeds(CATALOG, ROWS, tried):
                version, tried = self._access.newest_view.version, None
                try:
                    if await self._raise_version() and await self._migrate():
                        tried = version
                        if not self._failures:  # A node of another release can make more work at any time.
                            await self._peer_changed.wait()
                            self._peer_changed, tried = trio.Event(), None
                except MyNodeError as error:
                    log.info("upgrade not finished yet", reason=error.message)
            await trio.sleep(RETRY_S)

    async def _raise_version(self) -> bool:
        """Whether the cluster has the newest version now."""
        view = await self._access.open_fresh_view()  # A new leader may not have applied the log yet.
        if cluster_version(view) >= FORMAT:
            return True
        if self.older_members():
            return False
        session, writes = self._random.randbytes(16), ((KEY, raised_record(view)),)
        command = TransactionCommand(session, 1, view.version, view.version, ReadSet(), writes, b"")
        await self._access.propose(command, Reply(), trio.current_time() + OUTCOME_PATIENCE_S)
        if is_raised := cluster_version(await self._access.open_fresh_view()) >= FORMAT:
            log.info("all nodes are upgraded", version=__version__)
            self._warn_of_levels()
        return is_raised

    def _warn_of_levels(self) -> None:
        if isolation_levels.levels_were_off(self._access.newest_view):
            log.warning("needs attention", what=isolation_levels.WARNING)

    async def _migrate(self) -> bool:
        """Run the tasks that are left. Returns False if one of them should be tried again."""
        found: set[tuple[str, Task]] = set()
        is_done = True
        for database, number in databases(self._access.newest_view).items():
            for step in STEPS:
                await trio.lowlevel.checkpoint()
                for task in list(step(self._catalog(number))):
                    found.add((database, task))
                    if (database, task) in self._failures:
                        continue
                    if is_done:
                        self._pending = f'{task.subject} in database "{database}"'
                    if task.rules and self.older_members(task.rules):
                        is_done = False
                    else:
                        is_done &= _leads(self._leader.value) and await self._convert(database, task)
        self._pending = "" if is_done else self._pending
        self._failures = {each: reason for each, reason in self._failures.items() if each in found}
        return is_done

    def _catalog(self, database: DatabaseId) -> Catalog:
        transaction = Transaction(self._access.newest_view, record_reads=False)
        transaction.database = database
        return self._catalog_of(transaction)

    async def _convert(self, database: str, task: Task) -> bool:
        """Whether the task has come to an end, good or bad."""
        failure = None if task.failure is None else InvalidObjectDefinitionError(task.failure)
        error = failure or await run_own_statement(
            self._front, self._random, database, task.sql, {}, timeout_s=_TASK_TIMEOUT_S
        )
        if error is None:
            log.info("converted", database=database, subject=task.subject)
        elif error.sqlstate.startswith(_PASSING_CLASSES):
            log.info("not converted yet", database=database, subject=task.subject, reason=error.message)
            return False
        else:
            log.warning("cannot be converted", database=database, subject=task.subject, reason=error.message)
            self._failures[database, task] = error.message
        return True


def _leads(change: LeaderChange | None) -> bool:
    return change is not None and change.role is Role.LEADER
