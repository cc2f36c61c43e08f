"""founder: lets an empty node found a cluster, unless its `backup_url` holds a backup.

Such a node has probably lost its data, and so have the others. If they elected a leader, an empty cluster would accept
writes in place of the one that should be restored. But the node may also be the last to start in a new cluster, which
has begun its backup already. So it waits, and follows any leader that appears.

Invariant: the node helps no empty log to win an election until the store has said that it has no backup.

Raft may also wait for all members (`RaftConfig.founds_with_all`). This job only reports that.
"""

from __future__ import annotations

from typing import Final

import trio
from trio_util import move_on_when

from mynode.actors.health import Health, Trouble
from mynode.actors.inbox import Inbox
from mynode.actors.protocol import RaftMessage
from mynode.actors.published import PublishedRaft
from mynode.base.errors import ConfigError, MyNodeError
from mynode.raft.events import AllowFounding
from mynode.server.backup.writer import BackupTarget

ASK_AGAIN_S: Final = 2.0
"""Also how long the node waits for a leader before it reports a trouble."""
MEMBERS_LATE_S: Final = 15.0
"""After so long without a leader, the node says that it waits for all members."""


class Founder:
    """Ends once the node has a leader, or has nothing more to wait for."""

    def __init__(
        self,
        target: BackupTarget | None,
        *,
        waits_for_all: bool,
        inbox: Inbox[RaftMessage],
        raft: PublishedRaft,
        health: Health,
    ) -> None:
        self._target = target
        self._waits_for_all = waits_for_all
        self._inbox = inbox
        self._raft = raft
        self._health = health

    async def run(self) -> None:
        """Raises `ConfigError` if there is a backup, and no other member whose cluster the node could join."""
        raft = self._raft
        if raft.standing.last_index or not raft.membership.voters:
            return
        async with move_on_when(raft.leader.wait_value, lambda _: raft.leader_id is not None):
            if self._target is not None:
                while (obstacle := await self._obstacle(self._target)) is not None:
                    await trio.sleep(ASK_AGAIN_S)
                    self._report(obstacle)
                self._inbox.post(AllowFounding())
                self._health.ends(Trouble.NO_DATA)
            if self._waits_for_all:
                await trio.sleep(MEMBERS_LATE_S)
                self._report(
                    "until all members have answered that they have none either. Start them all. If this node "
                    "has lost its data, and another still has it, run `mynode recover` there"
                )
                await trio.sleep_forever()
        self._health.ends(Trouble.NO_DATA)

    def _report(self, obstacle: str) -> None:
        self._health.begins(Trouble.NO_DATA, f"it has no data, and starts no new cluster {obstacle}")

    async def _obstacle(self, target: BackupTarget) -> str | None:
        archive = target.archive
        try:
            if not await target.run_blocking(archive.exists):
                return None
        except (MyNodeError, OSError) as error:
            return f"until it knows that backup_url has no backup to restore: {error}"
        remedy = f"`mynode restore {archive.url}`, or choose another backup_url for a new cluster"
        if len(self._raft.membership.voters) == 1:
            raise ConfigError(f"this node has no data, but {archive.url} holds a backup", hint=f"Run {remedy}.")
        return f"because {archive.url} holds a backup. Start the nodes that have the data, or run {remedy}"
