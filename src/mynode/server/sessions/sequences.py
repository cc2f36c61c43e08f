"""sequences: on the leader, keeps the counters. `relation.number_keeper` decides; this actor proposes."""

from __future__ import annotations

from collections import deque
from contextlib import suppress
from random import Random
from typing import Final, assert_never

import trio

from mynode.actors.cluster_messages import Failed, NotHere, Result
from mynode.actors.inbox import Inbox, Reply
from mynode.actors.protocol import SEQUENCES_INBOX, ReleaseSequences, SequenceAsk, SequencesMessage
from mynode.actors.state_machine.state_access import OUTCOME_PATIENCE_S, StateAccess
from mynode.base.errors import MyNodeError
from mynode.base.ids import SessionId, Version
from mynode.base.sql_errors import SerializationFailureError
from mynode.machine.commands import Command, TransactionCommand
from mynode.machine.outcomes import Committed, Conflicted, Outcome, outcome_key, stored_outcome
from mynode.mvcc.transaction import Transaction
from mynode.relation.counter_records import (
    CounterRequest,
    ReadState,
    ReturnNumbers,
    TakeNumbers,
    WriteState,
)
from mynode.relation.number_keeper import Reservation
from mynode.server.sessions.counters import LeaderCounters
from mynode.transactions.lock_messages import TurnedAway

_RELEASE_PATIENCE_S: Final = 0.3
_NOT_HERE: Final = NotHere()


class SequencesActor:
    """Answers requests from memory if it can. The others wait in a queue for their counter, which has its own task."""

    def __init__(
        self, counters: LeaderCounters, *, inbox: Inbox[SequencesMessage], access: StateAccess, random: Random
    ) -> None:
        self._counters = counters
        self._inbox = inbox
        self._access = access
        self._random = random
        self._queues: dict[int, deque[SequenceAsk]] = {}
        self._session: SessionId = b""
        self._sequence = 0

    async def run(self) -> None:
        """Run the actor until it is cancelled."""
        async with trio.open_nursery() as nursery:
            while True:
                for message in await self._inbox.drain():
                    match message:
                        case SequenceAsk():
                            self._admit(message, nursery)
                        case ReturnNumbers():
                            if keeper := self._counters.keeper():
                                keeper.take_back(message)
                        case ReleaseSequences(done):
                            nursery.start_soon(self._release_all, done)
                        case _:
                            assert_never(message)

    def _admit(self, ask: SequenceAsk, nursery: trio.Nursery) -> None:
        request = ask.request
        if (
            isinstance(request, TakeNumbers)
            and request.count
            and (grant := self._counters.take(request.counter, request.numbering, request.count))
        ):
            ask.reply.answer(grant)
        elif (queue := self._queues.get(request.counter)) is None:
            self._queues[request.counter] = deque((ask,))
            nursery.start_soon(self._work_off, request.counter)
        elif len(queue) < SEQUENCES_INBOX:
            queue.append(ask)
        else:
            ask.reply.answer(_NOT_HERE)

    async def _work_off(self, counter: int) -> None:
        queue = self._queues[counter]
        while queue:
            ask = queue.popleft()
            try:
                result = await self._result(ask.request)
                ask.reply.answer(result)
            except SerializationFailureError as error:
                ask.reply.answer(Failed.of(error))
            except MyNodeError:  # The cluster is in trouble. The askers find that out themselves, or ask again.
                for each in (ask, *queue):
                    each.reply.answer(_NOT_HERE)
                queue.clear()
        del self._queues[counter]

    async def _result(self, request: CounterRequest) -> Result:
        keeper = self._counters.keeper()
        if keeper is not None and isinstance(request, ReadState):
            await self._access.open_fresh_view()
        call, state = (request.call, request.state) if isinstance(request, WriteState) else (None, None)
        while keeper is not None and keeper is self._counters.keeper():
            view = self._access.newest_view
            if call and state and (stored_outcome(view, call[0], 1) or stored_outcome(view, *call[2:])):
                return state
            decided = keeper.decide(request, view)
            if not isinstance(decided, Reservation):
                return decided
            outcome = None
            if call:
                decided.transaction.reads.add_key(outcome_key(call[2]))
            try:
                outcome = await self._commit(decided.transaction, OUTCOME_PATIENCE_S, call and (call[0], 1, call[1]))
            finally:
                if not isinstance(outcome, Committed):
                    keeper.forget(request.counter)
            if isinstance(outcome, Committed):
                return keeper.reserved(request, decided, outcome.version)
            if not isinstance(outcome, Conflicted):
                break
        return _NOT_HERE

    async def _release_all(self, done: trio.Event) -> None:
        if (keeper := self._counters.keeper()) and (transaction := keeper.release_all(self._access.newest_view)).writes:
            with suppress(MyNodeError):  # A gap is allowed.
                await self._commit(transaction, _RELEASE_PATIENCE_S)
        done.set()

    async def _commit(
        self, transaction: Transaction, patience_s: float, call: tuple[SessionId, int, Version] | None = None
    ) -> Outcome:
        view, writes = transaction.version, transaction.writes.in_order()
        session, sequence, floor = call or (*self._next_statement(), view)
        command = TransactionCommand(session, sequence, floor, view, transaction.reads, writes, b"")
        return await self._propose(command, patience_s)

    def _next_statement(self) -> tuple[SessionId, int]:
        self._session = self._session or self._random.randbytes(16)
        self._sequence += 1
        return self._session, self._sequence

    async def _propose(self, command: Command, patience_s: float) -> Outcome:
        outcome = await self._access.propose(command, Reply(), trio.current_time() + patience_s)
        return Conflicted(b"") if isinstance(outcome, TurnedAway) else outcome
