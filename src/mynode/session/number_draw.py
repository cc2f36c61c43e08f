"""Reserves numbers for SERIAL and identity columns.

A node reserves a whole block at once, such as 33 to 64. Then its sessions insert rows with these numbers without a
round trip each.
"""

from __future__ import annotations

from random import Random

import msgpack

from mynode.base.errors import NodeBusyError, NoQuorumError, OutcomeUnknownError
from mynode.base.ids import Version
from mynode.machine.commands import DrawCommand
from mynode.machine.outcomes import Committed, Conflicted, Refused
from mynode.relation.counters import NumberPool, NumbersNeeded, counter_key
from mynode.session.effects import Backoff, OpenView
from mynode.session.steps import Steps, open_view, propose_command


class NumberDraw:
    """Reserves blocks for one session. Its commands have a session id of their own, so that they use no sequence
    numbers of the client.

    If the outcome of a command is unknown, its block is never used: this leaves a gap in the numbers.
    """

    __slots__ = ("_random", "_sequence", "_session")

    def __init__(self, random: Random) -> None:
        self._random = random
        self._session = b""
        self._sequence = 0

    def draw(self, needed: NumbersNeeded, pool: NumberPool) -> Steps[Version]:
        """Reserve a block and add it to the pool. Returns the version that contains the reservation."""
        self._session = self._session or self._random.randbytes(16)
        attempt = 1
        while True:
            floor = (yield from open_view(OpenView(0))).version
            self._sequence += 1
            command = DrawCommand(self._session, self._sequence, floor, counter_key(needed.counter), needed.count)
            try:
                outcome = yield from propose_command(command)
            except (OutcomeUnknownError, NodeBusyError, NoQuorumError):
                attempt += 1
                yield Backoff(attempt)
                continue
            match outcome:
                case Committed(version, result):
                    first: int = msgpack.unpackb(result)
                    pool.add(needed.counter, range(first, first + needed.count))
                    return version
                case Refused():
                    raise outcome.to_error()
                case Conflicted():
                    raise AssertionError(f"{command} reads nothing, so it cannot conflict")
