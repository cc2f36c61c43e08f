"""Carries out what functions ask of the node in the middle of a statement; see `base.pausing.wait_for`."""

from __future__ import annotations

import trio

from mynode.base.invariant import unreachable
from mynode.base.pausing import Errand
from mynode.session.effects import Answer
from mynode.sql.functions.sleeping import Sleep


class Errands:
    """Hands each errand to the actor that is responsible for it. All sessions of a node share this object."""

    async def perform(self, errand: Errand) -> Answer:
        """Wait for the errand's result. The wait can be cancelled at any time."""
        match errand:
            case Sleep(seconds):
                await trio.sleep(seconds)
                return None
        return unreachable(f"no actor is responsible for {errand}")
