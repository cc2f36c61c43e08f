"""steward: on the leader of a cluster with a roster, makes the changes of members that `voters` asks for."""

from __future__ import annotations

from typing import Final

import trio
from trio_util import move_on_when

from mynode.actors.published import PublishedRaft
from mynode.base.errors import MyNodeError
from mynode.base.log import Log
from mynode.base.log_throttle import LogThrottle
from mynode.raft.effects import Role
from mynode.raft.membership import ChangeKind
from mynode.server.membership.raft_client import RaftClient
from mynode.server.membership.roster_client import RosterClient

log = Log(__name__)

LOOK_S: Final = 1.0
_LOOKS_BEFORE_DEMOTION: Final = 5
"""An operator who replaces a voter by hand passes through an even number."""


class Steward:
    """Admitted machines become members through it, and standbys become voters."""

    def __init__(self, roster: RosterClient, client: RaftClient, raft: PublishedRaft) -> None:
        self._roster = roster
        self._client = client
        self._raft = raft

    async def run(self) -> None:
        """Keep the voters until cancelled."""
        while True:
            await self._raft.wait_until_leading()
            async with move_on_when(self._raft.leader.wait_value, lambda change: change.role is not Role.LEADER):
                if not self._roster.is_in_use:
                    await trio.sleep_forever()
                await self._keep_voters()

    async def _keep_voters(self) -> None:
        last, looks, throttle = None, 0, LogThrottle()
        while True:
            try:
                change = await self._roster.wanted_change()
                last, looks = change, looks + 1 if change == last else 1
                if change is not None and (change.kind is not ChangeKind.DEMOTE or looks >= _LOOKS_BEFORE_DEMOTION):
                    await self._client.change_members(change)
                    continue
            except MyNodeError as error:
                if (left_out := throttle.due(error.message)) is not None:
                    log.info("members not changed yet", reason=error.message, **left_out)
            await trio.sleep(LOOK_S)
