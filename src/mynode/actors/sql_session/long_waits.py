"""The effects for which a statement needs a task: its own entry, another node, a slow client, or its next turn."""

from __future__ import annotations

from dataclasses import replace
from hashlib import blake2b
from random import Random
from typing import Any, Final, Protocol

import trio

from mynode.actors.inbox import Reply
from mynode.actors.sql_session.driving import back_off
from mynode.actors.sql_session.open_session import OpenSession, Reason
from mynode.actors.sql_session.scheduler import Scheduler
from mynode.actors.state_machine.state_access import OUTCOME_PATIENCE_S, StateAccess
from mynode.actors.tracer import Traces
from mynode.base.errors import ReserveError
from mynode.base.frozen import Frozen
from mynode.base.invariant import unreachable
from mynode.base.pausing import NodeRequest, Pause
from mynode.machine.commands import FoldCommand, StageCommand
from mynode.machine.outcomes import Outcome
from mynode.relation.counter_records import WriteState
from mynode.session.effects import Answer, Backoff, CollectMarks, Emit, Propose
from mynode.transactions.lock_messages import TurnedAway

CLEAN_UP_PATIENCE_S: Final = 1.0
"""How long a statement that was ended early waits for the entry that makes this final."""
_BULK_COMMANDS: Final = StageCommand, FoldCommand


class Services(Protocol):
    """What statements can ask of the cluster; see `server.sessions.cluster_services`."""

    async def perform(self, request: NodeRequest) -> Any:
        """Wait for the request's result."""

    async def keep_pace(self, *, is_urgent: bool) -> None:
        """Wait until the other nodes have caught up with bulk work."""


class LongWaits(Frozen):
    """A statement can end early by its deadline, by a cancellation, or because the node stops.

    If it is waiting for the outcome of a proposal then, raft is told to abandon the proposal, and its answer says what
    is known.
    """

    access: StateAccess
    cluster: Services
    scheduler: Scheduler
    tracer: Traces
    random: Random

    async def perform(self, session: OpenSession, effect: object) -> Answer:
        """Wait for the answer to the effect. Raises its error, or the reason for which the statement must end."""
        try:
            if type(effect) is Propose:
                return await self._propose(session, effect)
            with _until_interrupted(session):
                return await self._wait_for(session, effect)
            raise session.why_interrupted()
        finally:
            session.stop_waiting = None

    async def _wait_for(self, session: OpenSession, effect: object) -> Answer:
        match effect:
            case Pause():
                await self.scheduler.next(session.take_seat())
            case Emit(reply):
                await session.connection.put(reply)
            case WriteState() if effect.state is not None:
                return await self.cluster.perform(self._named(session, effect))
            case NodeRequest():
                return await self.cluster.perform(effect)
            case CollectMarks(proposals):
                return await self.tracer.collect(proposals)
            case Backoff(attempt):
                await back_off(attempt, self.random)
            case _:
                unreachable(f"a statement yields no {type(effect).__name__}")
        return None

    async def _propose(self, session: OpenSession, effect: Propose) -> Outcome | TurnedAway:
        if isinstance(effect.command, FoldCommand):
            self.access.check_own_room()  # The statement's view holds the old pages. The collector has no such view.
        if isinstance(effect.command, _BULK_COMMANDS):
            with _until_interrupted(session):
                await self.cluster.keep_pace(is_urgent=True)
        if (now := trio.current_time()) >= session.deadline():
            session.interrupt(Reason.TIME)
        if session.reason is None or effect.is_clean_up:
            outcome: Reply[Outcome | TurnedAway] = Reply()
            session.stop_waiting = outcome.interrupt
            deadline = now + (OUTCOME_PATIENCE_S if session.reason is None else CLEAN_UP_PATIENCE_S)
            try:
                return await self.access.propose(effect.command, outcome, deadline, effect.trace)
            except ReserveError:
                if session.reason is None:  # Otherwise that has ended its wait for disk space.
                    raise
        raise session.why_interrupted()

    def _named(self, session: OpenSession, setval: WriteState) -> WriteState:
        """Every attempt at the statement gives this call the same name, so that no late copy sets the sequence back.

        The name covers the earlier calls for the sequence: once a retry has set another value, it skips no later call.
        """
        locks, roaming = session.locks, session.session.data.roaming
        statement = first = locks.session, locks.sequence  # A procedure has another identity after its first COMMIT.
        if roaming is not None and statement == (roaming.ticket.session, roaming.repetition[0]):
            first = locks.session, roaming.repetition[1]
        activity, names = session.setvals if session.setvals[0] is session.activity else (session.activity, {})
        before, session.setvals = names.get(setval.counter, first), (activity, names)
        name = names[setval.counter] = blake2b(repr((before, setval)).encode(), digest_size=16).digest()
        return replace(setval, call=(name, self.access.newest_view.version, *statement))


def _until_interrupted(session: OpenSession) -> trio.CancelScope:
    scope = trio.CancelScope()
    session.stop_waiting = scope.cancel
    if session.reason is not None:
        scope.cancel()
    return scope
