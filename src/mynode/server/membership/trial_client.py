"""Reads and changes the record of an upgrade's trial (`mvcc.trial`), for operators and for `trial_keeper`."""

from __future__ import annotations

from random import Random
from typing import Final

import trio

from mynode.actors.inbox import Reply
from mynode.actors.ports import TrialStatus
from mynode.actors.published import Published, PublishedRaft
from mynode.actors.state_machine.state_access import OUTCOME_PATIENCE_S, StateAccess
from mynode.base.errors import NotYetError, OutcomeUnknownError
from mynode.base.limits import UPGRADE_TRIAL_S
from mynode.base.sql_errors import PrerequisiteStateError, SqlError
from mynode.base.versions import __version__
from mynode.machine.commands import TransactionCommand
from mynode.machine.outcomes import Committed
from mynode.mvcc.cluster_version import KEY, Feature, has_newest_format, named_nodes
from mynode.mvcc.keyspace import TRIAL
from mynode.mvcc.readset import ReadSet
from mynode.mvcc.trial import BEGINNING, Trial, trial_of
from mynode.mvcc.view import ReadView
from mynode.mvcc.writeset import Write
from mynode.server.membership.releases import PeerReleases
from mynode.session.settings import TRIAL_LENGTH, UPGRADE_TRIAL
from mynode.session.system_settings import cluster_setting

ENDING_LOOK_S: Final = 0.05
"""While a trial is ending, its record is read this often."""
_FINISH_PATIENCE_S: Final = 9.0


class TrialClient:
    """One for each node.

    Attributes:
        unstored: trial_keeper publishes a record, and the seconds that it has counted since.
    """

    def __init__(self, access: StateAccess, raft: PublishedRaft, releases: PeerReleases, random: Random) -> None:
        self._access = access
        self._raft = raft
        self._releases = releases
        self._random = random
        self.unstored = Published((BEGINNING, 0))

    async def store(self, view: ReadView, trial: Trial, *earlier: Write) -> bool:
        """Replace the record, unless it has changed since this view. Returns whether that was done."""
        reads, writes = ReadSet({KEY: None, TRIAL: None}), (*earlier, (TRIAL, trial.encoded()))
        command = TransactionCommand(self._random.randbytes(16), 1, view.version, view.version, reads, writes, b"")
        outcome = await self._access.propose(command, Reply(), trio.current_time() + OUTCOME_PATIENCE_S)
        return isinstance(outcome, Committed)

    async def finish(self) -> bool:
        """See `ClusterPort.finish_upgrade`."""
        with trio.move_on_after(_FINISH_PATIENCE_S):
            while not (trial := trial_of(view := await self._access.open_fresh_view())).is_ending:
                if has_newest_format(view):
                    return False
                self._check_members()
                if await self.store(view, Trial(trial.elapsed_s, is_ending=True)):
                    break
            while not has_newest_format(view := await self._access.open_fresh_view()):
                if not trial_of(view).is_ending:
                    self._check_members()
                    missing = self._raft.membership.members.keys() - trial.confirmed
                    raise NotYetError(
                        f"the trial goes on, because {named_nodes(missing) or 'the leader'} did not confirm its end",
                        hint="Check `mynode status`, and try again.",
                    )
                trial = trial_of(view)
                await trio.sleep(ENDING_LOOK_S)
            return True
        raise OutcomeUnknownError("the trial has not ended in time, but still may", hint="Check `mynode status`.")

    def _check_members(self) -> None:
        if older := self._releases.older_members():
            raise PrerequisiteStateError(
                f"the trial cannot end until all nodes are upgraded; still to be upgraded: {named_nodes(older)}",
                hint=f"Start MyNode {__version__} on these nodes, or remove them from the cluster.",
            )
        if silent := self._releases.silent_members():
            raise NotYetError(
                f"the trial cannot end until all nodes answer; silent: {named_nodes(silent)}",
                hint=f"Start MyNode {__version__} on these nodes, or remove them from the cluster.",
            )

    def status(self) -> TrialStatus | None:
        """See `NodeStatus.trial`."""
        if has_newest_format(view := self._access.newest_view):
            return None
        trial, older = trial_of(view), self._releases.older_members()
        counted_from, counted_s = self.unstored.value
        elapsed_s = trial.elapsed_s + (counted_s if trial == counted_from else 0)
        return TrialStatus(
            remaining_ms=1000 * max(0, length_s(view) - elapsed_s),
            older_nodes=tuple(sorted(older)),
            silent_nodes=tuple(sorted(set(self._releases.silent_members()).difference(older))),
            waiting_features=tuple(feature.value for feature in Feature),
        )


def length_s(view: ReadView) -> int:
    """How long a trial lasts."""
    try:
        return TRIAL_LENGTH.number(UPGRADE_TRIAL, cluster_setting(view, UPGRADE_TRIAL))
    except SqlError:  # The last release stores any text under this name. SHOW then has the default too.
        return UPGRADE_TRIAL_S
