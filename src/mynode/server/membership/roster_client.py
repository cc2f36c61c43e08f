"""Reads and changes the roster of a cluster that `mynode init` has made: admits machines, and replaces the secrets.

Invariant: the roster changes only by a commit that has read it. So no two leaders give out the same id.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from random import Random
from typing import Final

import trio

from mynode.actors.inbox import Reply
from mynode.actors.ports import Applicant, SessionPort
from mynode.actors.state_machine.state_access import OUTCOME_PATIENCE_S, StateAccess
from mynode.base.errors import ConfigError, NotLeaderError, NotYetError, OperationRefusedError
from mynode.base.frozen import replace
from mynode.base.ids import NodeId
from mynode.base.limits import MAX_PEERS
from mynode.base.log import Log
from mynode.base.security.keyring import Keyring, rotated, sealed_for
from mynode.base.security.roster import Machine, Roster, digest_of
from mynode.machine.commands import TransactionCommand
from mynode.machine.outcomes import Committed
from mynode.mvcc.keyspace import ROSTER
from mynode.mvcc.readset import ReadSet
from mynode.mvcc.roster import roster_of
from mynode.mvcc.view import ReadView
from mynode.raft.effects import RaftStatus
from mynode.raft.membership import Membership, MembershipChange
from mynode.server.backup.continuous.archive import Archive, free_url_beside
from mynode.server.backup.continuous.stores import changed_options
from mynode.server.backup.settings import BackupSettings
from mynode.server.jobs.own_statements import alter_system
from mynode.server.membership.raft_client import RaftClient
from mynode.server.membership.voters import Liveness, next_change
from mynode.session.settings import BACKUP_URL

log = Log(__name__)

DEAD_S: Final = 30.0
"""A voter that is silent for so long gives its place to a standby. If it returns, it is the standby."""
SILENT_S: Final = 3.0
"""A member that is silent for so long is not promoted, and a new machine at its address may replace it."""
_CAUGHT_UP_ENTRIES: Final = 1_000


@dataclass(frozen=True, slots=True)
class RosterClient:
    """Implements `RosterPort`.

    Attributes:
        keyring: None on a node that an operator has added by hand. It has no secrets, and only keeps the voters.
    """

    keyring: Keyring | None
    access: StateAccess
    front: SessionPort
    raft: RaftClient
    backup: BackupSettings
    tick_s: float
    now_ms: Callable[[], int]
    random: Random

    @property
    def is_in_use(self) -> bool:
        """Whether the cluster has a roster, or is about to get one."""
        return self.keyring is not None or roster_of(self.access.newest_view) is not None

    async def wanted_change(self) -> MembershipChange | None:
        """On the leader: bring the roster up to date with the members, and return `next_change`."""
        status, view = await self.raft.status(), self.access.newest_view
        if (roster := roster_of(view)) is None:
            return None
        members = status.membership
        if roster.following(members.members, members.removed) != roster:
            view, roster, status = await self._fresh()
            members = status.membership
            roster = await self._store(view, roster.following(members.members, members.removed))
        return next_change(roster, members, self._liveness(status))

    def _liveness(self, status: RaftStatus) -> Liveness:
        silences_s = self._silences_s(status)
        lags = {each.peer: status.last_index - each.match_index for each in status.peers if each.match_index}
        ready = {peer for peer, lag in lags.items() if lag <= _CAUGHT_UP_ENTRIES and silences_s[peer] < SILENT_S}
        return Liveness(status.node_id, ready, {peer for peer, seconds in silences_s.items() if seconds >= DEAD_S})

    def _silences_s(self, status: RaftStatus) -> dict[NodeId, float]:
        return {each.peer: (each.ticks_since_heard or 0) * self.tick_s for each in status.peers}

    async def _fresh(self) -> tuple[ReadView, Roster, RaftStatus]:
        """The newest roster, and a status whose configuration is committed."""
        view, status = await self.access.open_fresh_view(), await self.raft.status()
        if (roster := roster_of(view)) is None:
            raise OperationRefusedError(
                "this cluster was not made by `mynode init`", hint="Add nodes with `mynode members add`."
            )
        if status.leader != status.node_id:
            raise NotLeaderError(f"node {status.node_id} does not lead")
        if status.membership_index > status.commit:
            raise NotYetError("a change of the members is not committed yet")
        return view, roster, status

    async def _store(self, view: ReadView, roster: Roster) -> Roster:
        """Write the next revision, unless the roster has changed since the view."""
        roster = replace(roster, revision=roster.revision + 1)
        reads, writes = ReadSet({ROSTER: None}), ((ROSTER, roster.encoded()),)
        command = TransactionCommand(self.random.randbytes(16), 1, view.version, view.version, reads, writes, b"")
        await trio.lowlevel.checkpoint_if_cancelled()  # The wait for a proposal cannot be cancelled.
        outcome = await self.access.propose(command, Reply(), trio.current_time() + OUTCOME_PATIENCE_S)
        if not isinstance(outcome, Committed):
            raise NotYetError("the roster was changed at the same time")
        return roster

    def _held_keyring(self) -> Keyring:
        if self.keyring is None:
            raise OperationRefusedError(
                "the leader was added by hand, and does not have the cluster's secrets",
                hint="Choose another with `mynode transfer-leader`.",
            )
        return self.keyring

    async def found(self, roster: Roster) -> Roster:
        """Give a new cluster its first roster. Returns it as it is stored."""
        return await self._store(await self.access.open_fresh_view(), roster)

    async def invite(self, secret: bytes) -> Roster:
        """See `RosterPort`."""
        view, roster, _ = await self._fresh()
        return await self._store(view, roster.inviting(secret, self.now_ms()))

    async def admit(self, applicant: Applicant) -> tuple[NodeId, Roster]:
        """See `RosterPort`."""
        view, roster, status = await self._fresh()
        if (node_id := roster.admitted(applicant.secret, applicant.public_key, self.now_ms())) is not None:
            return node_id, roster
        members, replaced = status.membership, self._replaced(applicant.address, roster, status)
        if len(_everybody(roster, members) - {replaced}) > MAX_PEERS:
            raise OperationRefusedError(f"a cluster has at most {MAX_PEERS + 1} members", hint="Remove one first.")
        sealed = sealed_for(applicant.public_key, self._held_keyring().secrets_in(roster))
        invitation, node_id = digest_of(applicant.secret), 1 + max(*roster.machines, *members.members, *members.removed)
        machine = Machine(applicant.address, applicant.public_key, sealed, applicant.is_replica, invitation, replaced)
        roster = await self._store(view, roster.admitting(node_id, machine))
        log.info("machine admitted", node=node_id, address=applicant.address, replaces=replaced or None)
        return node_id, roster

    def _replaced(self, address: str, roster: Roster, status: RaftStatus) -> NodeId:
        """The dead member at this address; 0 if no member is there."""
        members = status.membership
        if not _everybody(roster, members) <= members.members.keys():
            raise NotYetError("another machine is joining")
        there = next((node_id for node_id, at in members.members.items() if at == address), 0)
        if there and self._silences_s(status).get(there, 0) < SILENT_S:
            raise NotYetError(f"node {there} is running at {address}", hint="A new machine replaces only a dead one.")
        return there

    async def rotate(self, backup_key: bytes, store: Mapping[str, str]) -> str:
        """See `RosterPort`."""
        view, roster, status = await self._fresh()
        members = status.membership
        if by_hand := sorted(members.members.keys() - roster.machines.keys()):
            raise OperationRefusedError(
                f"node {by_hand[0]} was added by hand, and would lose the cluster", hint="Remove it, and let it join."
            )
        old, url = self._held_keyring().secrets_in(roster), ""
        store, is_repeated = changed_options(old.store, store), backup_key == old.backup_key
        if (target := self.backup.target(view)) is not None:
            if is_repeated and await target.run_blocking(lambda: _has_its_key(target.archive)):
                return target.archive.url
            url = await target.run_blocking(lambda: free_url_beside(target.archive.url, store))
        if not is_repeated:
            await self._store(view, rotated(roster.following(members.members, members.removed), old, backup_key, store))
            log.info("the cluster's secrets are replaced")
        if url:
            await alter_system(self.front, self.random, BACKUP_URL, url)
        return url


def _has_its_key(archive: Archive) -> bool:
    try:
        archive.read_manifest()
    except ConfigError:
        return False
    return True


def _everybody(roster: Roster, members: Membership) -> set[NodeId]:
    return {*roster.machines, *members.members} - members.removed
