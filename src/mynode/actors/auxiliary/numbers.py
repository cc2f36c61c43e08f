"""numbers: on the leader, keeps the counters of sequences. `relation.number_keeper` decides; this actor proposes."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from contextlib import suppress
from random import Random
from typing import Final, TypeAlias

import trio
from trio_util import AsyncValue

from mynode.actors.plumbing.errand_messages import Failed, NotHere, Result
from mynode.actors.plumbing.mailbox import Inbox, Reply
from mynode.actors.plumbing.state_access import OUTCOME_PATIENCE_S, StateAccess
from mynode.base.errors import MyNodeError
from mynode.base.frozen import Frozen
from mynode.base.ids import SessionId, Version
from mynode.base.limits import COUNTERS_IN_MEMORY, MAX_PEERS, MAX_SESSIONS
from mynode.base.sql_errors import SerializationFailureError
from mynode.machine.commands import Command, TransactionCommand
from mynode.machine.outcomes import Committed, Conflicted, Outcome, outcome_key, stored_outcome
from mynode.mvcc.transaction import Transaction
from mynode.raft.effects import LeaderChange, Role
from mynode.relation.counter_records import (
    CounterErrand,
    Grant,
    Numbering,
    ReadState,
    ReturnNumbers,
    TakeNumbers,
    WriteState,
)
from mynode.relation.number_keeper import NumberKeeper, Reservation
from mynode.transactions.lock_messages import TurnedAway

_MOST_WAITING: Final = MAX_PEERS * MAX_SESSIONS + COUNTERS_IN_MEMORY
_RELEASE_PATIENCE_S: Final = 0.3
_NOT_HERE: Final = NotHere()


class NumberTask(Frozen):
    """An errand, and the function that takes its result."""

    errand: CounterErrand
    answer: Callable[[Result], object]


NumberMessage: TypeAlias = NumberTask | ReturnNumbers


class NumbersActor:
    """Answers errands from memory if it can. The others wait in a queue for their counter, which has its own task.

    Statements on this node call `take` and `take_back` directly, as they read `NewestView`: a batch cannot wait.

    Invariant: `_keeper` has only blocks that were reserved since `_change`, when this node became the leader.
    """

    def __init__(self, *, access: StateAccess, leader: AsyncValue[LeaderChange | None], random: Random) -> None:
        self.inbox: Inbox[NumberMessage] = Inbox(_MOST_WAITING)
        self._access = access
        self._leader = leader
        self._random = random
        self._change: LeaderChange | None = None
        self._keeper: NumberKeeper | None = None
        self._queues: dict[int, deque[NumberTask]] = {}
        self._session: SessionId = b""
        self._sequence = 0

    def keeper(self) -> NumberKeeper | None:
        """The keeper for the present term; None if this node does not lead."""
        if (change := self._leader.value) is not self._change:
            leads = change is not None and change.role is Role.LEADER
            self._change, self._keeper = change, NumberKeeper(self._extend) if leads else None
        return self._keeper

    def _extend(self, errand: TakeNumbers) -> None:
        self.inbox.post(NumberTask(errand, lambda _: None))

    def take(self, counter: int, numbering: Numbering, count: int) -> Grant | None:
        """See `NumberSource.take`."""
        keeper = self.keeper()
        return None if keeper is None else keeper.take(counter, numbering, count)

    def take_back(self, returned: ReturnNumbers) -> None:
        """See `ReturnNumbers`."""
        if keeper := self.keeper():
            keeper.take_back(returned)

    async def run(self) -> None:
        """Run the actor until it is cancelled."""
        async with trio.open_nursery() as nursery:
            while True:
                for message in await self.inbox.drain():
                    if isinstance(message, ReturnNumbers):
                        self.take_back(message)
                    else:
                        self._admit(message, nursery)

    def _admit(self, task: NumberTask, nursery: trio.Nursery) -> None:
        errand = task.errand
        if (
            isinstance(errand, TakeNumbers)
            and errand.count
            and (grant := self.take(errand.counter, errand.numbering, errand.count))
        ):
            task.answer(grant)
        elif (queue := self._queues.get(errand.counter)) is None:
            self._queues[errand.counter] = deque((task,))
            nursery.start_soon(self._work_off, errand.counter)
        elif len(queue) < _MOST_WAITING:
            queue.append(task)
        else:
            task.answer(_NOT_HERE)

    async def _work_off(self, counter: int) -> None:
        queue = self._queues[counter]
        while queue:
            task = queue.popleft()
            try:
                result = await self._result(task.errand)
                task.answer(result)
            except SerializationFailureError as error:
                task.answer(Failed.of(error))
            except MyNodeError:  # The cluster is in trouble. The askers find that out themselves, or ask again.
                for each in (task, *queue):
                    each.answer(_NOT_HERE)
                queue.clear()
        del self._queues[counter]

    async def _result(self, errand: CounterErrand) -> Result:
        keeper = self.keeper()
        if keeper is not None and isinstance(errand, ReadState):
            await self._access.open_fresh_view()
        call, state = (errand.call, errand.state) if isinstance(errand, WriteState) else (None, None)
        while keeper is not None and keeper is self.keeper():
            view = self._access.newest_view
            if call and state and (stored_outcome(view, call[0], 1) or stored_outcome(view, *call[2:])):
                return state
            decided = keeper.decide(errand, view)
            if not isinstance(decided, Reservation):
                return decided
            outcome = None
            if call:
                decided.transaction.reads.add_key(outcome_key(call[2]))
            try:
                outcome = await self._commit(decided.transaction, OUTCOME_PATIENCE_S, call and (call[0], 1, call[1]))
            finally:
                if not isinstance(outcome, Committed):
                    keeper.forget(errand.counter)
            if isinstance(outcome, Committed):
                return keeper.reserved(errand, decided, outcome.version)
            if not isinstance(outcome, Conflicted):
                break
        return _NOT_HERE

    async def release_all(self) -> None:
        """Before a planned change of leader, try to store the exact states, so that the sequences have no gaps."""
        if (keeper := self.keeper()) and (transaction := keeper.release_all(self._access.newest_view)).writes:
            with suppress(MyNodeError):  # A gap is allowed.
                await self._commit(transaction, _RELEASE_PATIENCE_S)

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
