"""Runs the turns of actors in whichever task has caused them.

A task switch costs more than most messages do. So an actor that need not wait handles its messages in a synchronous
function, its *turn*:

    the poller:  read ─► post ─► raft's turn ─► state_machine's turn ─► rpc_front's turn ─► write
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Final, Protocol, TypeAlias

import trio

MOST_TURNS: Final = 64
"""After a chain of so many turns, each caused by the last, the event loop serves the network before it goes on."""

Wait: TypeAlias = Callable[[], Awaitable[object]]
"""What a turn leaves to its actor's own task."""


async def after_next_poll() -> None:
    """A `Wait` that ends when the sockets have been read once more. Trio runs the tasks of a pass in any order."""
    await trio.lowlevel.checkpoint()
    await trio.lowlevel.checkpoint()


class Actor(Protocol):
    """What a dispatcher needs of an actor."""

    def take_turn(self) -> None:
        """Handle the waiting messages. Raises nothing."""

    def hand_over(self, wait: Wait) -> None:
        """Let the actor's own task await this, and then take the turn."""


class Dispatcher:
    """Runs the turns of the actors that share it. There is one for each process of a node.

    A task that posts messages does so in a `with` block of the dispatcher, which must not contain an `await`. When the
    outermost block ends, that task runs the turns that have become due, and those that they cause, in this order. A
    message that is posted outside any block wakes the receiver's own task, which then does the same.

    Attributes:
        next_poll: given if a poller has the process. It makes these actors due, so `after_next_poll` needs no task.

    Invariants: turns never nest. Outside a block, no turn is due.
    """

    __slots__ = ("depth", "due", "next_poll")

    def __init__(self) -> None:
        self.depth = 0
        self.due: list[Actor] = []
        self.next_poll: list[Actor] | None = None

    def __enter__(self) -> None:
        self.depth += 1

    def __exit__(self, *_: object) -> None:
        try:
            if self.depth == 1 and self.due:
                self.run_due()
        finally:
            self.depth -= 1

    def run_due(self) -> None:
        """What the end of the outermost block does."""
        left = MOST_TURNS
        while due := self.due:
            self.due, left = [], left - 1
            for actor in due:
                if left < 0:
                    actor.hand_over(trio.lowlevel.checkpoint)
                else:
                    actor.take_turn()
