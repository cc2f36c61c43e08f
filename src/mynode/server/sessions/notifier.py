"""notifier: brings the notifications that state_machine has published to the sessions that listen."""

from __future__ import annotations

from mynode.actors.inbox import Inbox
from mynode.actors.protocol import WakeUp
from mynode.actors.state_machine.state_access import StateAccess
from mynode.session.backends import Backends


class NotifierActor:
    """While any session listens, state_machine wakes it after it has applied entries."""

    def __init__(self, *, inbox: Inbox[WakeUp], backends: Backends, access: StateAccess) -> None:
        self._inbox = inbox
        self._listeners = backends.listeners
        self._access = access

    async def run(self) -> None:
        """Run the actor until it is cancelled."""
        await self._inbox.serve(self._take_turn)

    def _take_turn(self, _: list[WakeUp]) -> None:
        if self._listeners.by_channel:
            self._access.hurry()  # Listeners wait for entries, although they send nothing.
        self._listeners.catch_up()
