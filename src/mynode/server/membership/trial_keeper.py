"""trial_keeper: on every node, takes part in the trial of an upgrade (`mvcc.trial`). It stops when there is none."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from math import inf
from typing import Final

import trio

from mynode.actors.published import PublishedRaft
from mynode.actors.state_machine.state_access import StateAccess
from mynode.base.disk import Disk
from mynode.base.errors import DiskError, DiskFullError, MyNodeError
from mynode.base.ids import NodeId
from mynode.base.log import Log
from mynode.base.log_throttle import LogThrottle
from mynode.base.versions import FORMAT, PREVIOUS_FORMAT, __version__
from mynode.loop.threads import RunBlocking
from mynode.mvcc.cluster_version import (
    KEY,
    VersionRecord,
    cluster_origin,
    has_newest_format,
    is_founded,
)
from mynode.mvcc.trial import BEGINNING, Trial, trial_of
from mynode.mvcc.view import ReadView
from mynode.server.membership.releases import PeerReleases
from mynode.server.membership.trial_client import ENDING_LOOK_S, TrialClient, length_s
from mynode.storage.data_directory import require_format, required_format

log = Log(__name__)

LOOK_S: Final = 1.0
STORE_S: Final = 300
"""The leader stores the elapsed time this often. A new leader lacks the rest, which only prolongs the trial."""
ENDING_PATIENCE_S: Final = 6.0
"""If no member confirms for so long, the trial runs again."""
RETRY_S: Final = 60.0
"""The time after that until the leader tries again."""


class Stopwatch:
    """Counts the time between looks, but never more than the cluster's clock has advanced.

    So the count is too high only if this node's monotonic clock and most wall clocks run fast. A jump of both, as
    after a machine was suspended, counts as one slow look.
    """

    def __init__(self, monotonic: Callable[[], float], now_ms: Callable[[], int]) -> None:
        self._monotonic = monotonic
        self._now_ms = now_ms
        self.restart()

    def restart(self) -> None:
        """Count from 0."""
        self._counted_s, self._looked_s, self._begun_ms = 0.0, self._monotonic(), self._now_ms()

    def look(self, *, counts: bool) -> None:
        """`counts` says whether the time since the last look does."""
        before_s, self._looked_s = self._looked_s, self._monotonic()
        if self._now_ms() < self._begun_ms:  # The clocks were set back.
            self.restart()
        elif counts:
            self._counted_s += min(self._looked_s - before_s, 2 * LOOK_S)

    @property
    def elapsed_s(self) -> int:
        """The count."""
        return int(max(0, min(self._counted_s, (self._now_ms() - self._begun_ms) / 1000)))


class TrialKeeper:
    """The leader counts the time and raises the version. Every member confirms the end, and can call it off.

    Args:
        disk: the node's data directory.

    Invariant: only `run` changes which format the directory requires.
    """

    def __init__(
        self,
        node_id: NodeId,
        disk: Disk,
        *,
        access: StateAccess,
        client: TrialClient,
        raft: PublishedRaft,
        releases: PeerReleases,
        stopwatch: Stopwatch,
        run_blocking: RunBlocking,
    ) -> None:
        self._node_id = node_id
        self._disk = disk
        self._access = access
        self._client = client
        self._raft = raft
        self._releases = releases
        self._stopwatch = stopwatch
        self._run_blocking = run_blocking
        self._required = required_format(disk)
        """None for a node without a data directory."""
        self._seen, self._seen_since_s = BEGINNING, -inf
        """The record at the last look, and since when it is so."""
        self._may_end_at_s = -inf

    async def run(self) -> None:
        """Run the job until the cluster has the newest format, and this node's directory says so."""
        throttle = LogThrottle()
        while True:
            view = self._access.newest_view
            try:
                if not is_founded(view):
                    await self._await_founding()
                    continue
                if has_newest_format(view):
                    await self._require(FORMAT)
                    return
                await self._take_part(view)
            except MyNodeError as error:
                if isinstance(error, DiskError) and not isinstance(error, DiskFullError):
                    raise
                if (left_out := throttle.due(error.message)) is not None:
                    log.info("upgrade not finished yet", reason=error.message, **left_out)
            self._client.unstored.value = self._seen, self._stopwatch.elapsed_s
            await trio.sleep(ENDING_LOOK_S if self._seen.is_ending else LOOK_S)

    async def _await_founding(self) -> None:
        """A new embedded database may be closed again within a look, so a leader marks its directory at once."""
        with trio.move_on_after(LOOK_S):
            if not self._raft.leads:
                await self._raft.wait_until_leading()
            if self._required not in (None, FORMAT):
                view = await self._access.open_fresh_view()
                if self._releases.version_record(view).version == FORMAT:
                    await self._require(FORMAT)
            await trio.sleep_forever()

    async def _require(self, format_: int) -> None:
        if self._required not in (None, format_):
            self._required = 0  # After an error, it can be either.
            await self._run_blocking(partial(require_format, self._disk, format_))
            self._required = format_

    async def _take_part(self, view: ReadView) -> None:
        if trial_of(view).is_ending or self._required not in (None, PREVIOUS_FORMAT):
            view = await self._access.open_fresh_view()  # After a restart, its own can be older than its confirmation.
            if has_newest_format(view):
                return
        trial, now_s = trial_of(view), trio.current_time()
        if trial != self._seen:
            self._seen, self._seen_since_s = trial, now_s
            self._stopwatch.restart()
        if not trial.is_ending:
            await self._require(PREVIOUS_FORMAT)
        if older := self._releases.older_members():
            self._stopwatch.restart()
            if trial != BEGINNING and await self._client.store(view, BEGINNING):
                log.info("the upgrade's trial starts over", went_back=older)
        elif trial.is_ending:
            await self._end(view, trial)
        elif self._raft.leads:
            await self._count(view, trial)
        else:
            self._stopwatch.restart()

    async def _count(self, view: ReadView, trial: Trial) -> None:
        all_run = not self._releases.silent_members()
        self._stopwatch.look(counts=all_run)
        elapsed_s = trial.elapsed_s + self._stopwatch.elapsed_s
        is_due = all_run and elapsed_s >= length_s(view) and trio.current_time() >= self._may_end_at_s
        if is_due or elapsed_s >= trial.elapsed_s + STORE_S:
            await self._client.store(view, Trial(elapsed_s, is_due))

    async def _end(self, view: ReadView, trial: Trial) -> None:
        self._may_end_at_s = trio.current_time() + RETRY_S
        missing = self._raft.membership.members.keys() - trial.confirmed
        if not missing and self._raft.leads:
            if await self._client.store(view, BEGINNING, (KEY, VersionRecord(FORMAT, cluster_origin(view)).encoded())):
                log.info("the upgrade is finished", version=__version__)
        elif trio.current_time() - self._seen_since_s >= ENDING_PATIENCE_S:
            if await self._client.store(view, Trial(trial.elapsed_s)):
                log.warning("the upgrade's trial goes on", unconfirmed=sorted(missing))
        elif self._node_id in missing:
            await self._require(FORMAT)
            await self._client.store(view, replace(trial, confirmed=(*trial.confirmed, self._node_id)))
