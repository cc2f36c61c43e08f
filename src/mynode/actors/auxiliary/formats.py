"""formats: finds out whether all members read format 3 (`base.versions`), and records that in the replicated state.

What a node has heard is not enough. After a restart, it cannot tell whether a silent member is an old one. If it
assumed not, it could write what that member applies differently. If it assumed so, new features would stop whenever a
node is down. So the first node that has heard format 3 from all members writes a mark, and the mark decides.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from random import Random
from typing import Final

import trio

from mynode.actors.plumbing.mailbox import Reply
from mynode.actors.plumbing.state_access import OUTCOME_PATIENCE_S, StateAccess
from mynode.base.errors import MyNodeError
from mynode.base.ids import NodeId
from mynode.base.versions import FORMAT
from mynode.machine.commands import TransactionCommand
from mynode.mvcc.keyspace import COUNTERS
from mynode.mvcc.readset import ReadSet
from mynode.relation.defaults import began_with_levels, is_untouched
from mynode.relation.keys import BEGAN_WITH_LEVELS

MARK: Final = COUNTERS + b"format %d" % FORMAT
"""Its value is empty. Older versions store it like any other write, and never read it."""
_RETRY_S: Final = 1.0


class FormatsActor:
    """Writes the mark, and ends. A cluster that has begun without older nodes needs none (`mark_if_new`).

    Args:
        peers: returns the other members.
        started: returns the members that have ever run.
        heard: the format that each node has announced. Call `wake` after a change.
    """

    def __init__(
        self,
        *,
        access: StateAccess,
        peers: Callable[[], Collection[NodeId]],
        started: Callable[[], Collection[NodeId]],
        heard: Mapping[NodeId, int],
        random: Random,
    ) -> None:
        self._access = access
        self._peers = peers
        self._started = started
        self._heard = heard
        self._random = random
        self._is_marked = False
        self._woken = trio.Event()

    def all_upgraded(self) -> bool:
        """Whether this node may use the newest format."""
        if not self._has_mark():
            return not self._peers() or (began_with_levels(self._access.newest_view) and self._all_heard())
        if min(self._heard.values(), default=FORMAT) >= FORMAT:
            return True
        return all(self._heard.get(peer, FORMAT) >= FORMAT for peer in self._peers())

    def _has_mark(self) -> bool:
        if not self._is_marked:
            view = self._access.newest_view
            self._is_marked = view.get(MARK) is not None or view.get(BEGAN_WITH_LEVELS) == b""
        return self._is_marked

    def _all_heard(self) -> bool:
        """A new cluster does not wait for a member that has never run."""
        peers = set(self._peers())
        if began_with_levels(self._access.newest_view):
            peers &= {*self._started(), *self._heard}
        return all(self._heard.get(peer, 0) >= FORMAT for peer in peers)

    def wake(self) -> None:
        """A node has announced its format."""
        self._woken.set()

    async def run(self) -> None:
        """Run until the state has the mark. The state and the members can change too, so it looks every second."""
        while not self._has_mark():
            self._woken = trio.Event()
            if self._all_heard() and not is_untouched(self._access.newest_view):
                version = self._access.newest_view.version
                writes = ((MARK, b""),)
                command = TransactionCommand(self._random.randbytes(16), 1, version, version, ReadSet(), writes, b"")
                with suppress(MyNodeError):  # Without a quorum, the next round tries again.
                    await self._access.propose(command, Reply(), trio.current_time() + OUTCOME_PATIENCE_S)
            with trio.move_on_after(_RETRY_S):
                await self._woken.wait()
