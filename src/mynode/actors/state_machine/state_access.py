"""Access to the replicated state, for the actors that run SQL: read views, locks, and proposals to change it."""

from __future__ import annotations

import itertools
from collections.abc import Callable
from math import inf
from random import Random
from typing import Final

import trio

from mynode.actors.inbox import Inbox, Reply
from mynode.actors.protocol import (
    AbandonProposal,
    LockAsk,
    LocksMessage,
    OpenViews,
    Orphaned,
    ProposeAsk,
    RaftMessage,
    ReadAsk,
    StateMessage,
    Unlock,
    WakeUp,
)
from mynode.actors.published import PublishedRaft
from mynode.actors.raft.term_checks import TermChecks
from mynode.actors.state_machine.newest_view import NewestView
from mynode.actors.state_machine.space import LOOK_AGAIN_S, Reserve
from mynode.actors.workers import (
    Workers,
)
from mynode.base.errors import NodeBusyError, OutcomeUnknownError
from mynode.base.ids import TRACED, ProposalId, Version
from mynode.base.limits import DEFAULT_STATEMENT_TIMEOUT_S
from mynode.base.measures import Measures
from mynode.loop.alarms import Alarms
from mynode.machine.commands import Command, FoldCommand, encode_command
from mynode.machine.demands import Demand, demand_of
from mynode.machine.outcomes import Outcome, horizon, is_forgotten
from mynode.machine.staging import next_fold
from mynode.mvcc.keyspace import TABLE_BYTES
from mynode.mvcc.locks import BY_NAME, NOWAIT
from mynode.mvcc.overlay import OverlaidTree
from mynode.mvcc.view import ReadView
from mynode.transactions.effects import LeadersView, Lock
from mynode.transactions.lock_messages import Announce, Busy, Release, TurnedAway

OUTCOME_PATIENCE_S: Final = DEFAULT_STATEMENT_TIMEOUT_S
"""A statement may compute for a long time, but a cluster that leaves a proposal open for this long has no quorum."""
_LEFT_TO_COMMIT_S: Final = OUTCOME_PATIENCE_S / 3
"""So much of its time a command does not spend on waiting for disk space."""
HURRY_INTERVAL_S: Final = 0.25
"""A node that waits for entries asks for a read index this often, and so counts as having clients."""
RIGHTS_LEASE_S: Final = 0.2
"""For so long after it has asked for a fresh view, a process knows all changes of rights; see `Pacer.spread`."""


class ProposalIds:
    """Ids for the proposals of this process: 8 random bytes, lower than `TRACED`, then a counter of 4 bytes.

    Invariant: all prefixes are equally likely. Two processes with the same one would take each other's outcomes.
    """

    def __init__(self, random: Random) -> None:
        self._prefix = TRACED
        while self._prefix >= TRACED:
            self._prefix = random.randbytes(8)
        self._numbers = itertools.count(1)

    def next(self) -> ProposalId:
        """A new id."""
        return self._prefix + (next(self._numbers) & 0xFFFFFFFF).to_bytes(4, "big")


class StateAccess:
    """Sends requests to raft, locks and state_machine; shared by all sessions of a node. `clock` is raft's."""

    def __init__(
        self,
        *,
        raft: Inbox[RaftMessage],
        state_machine: Inbox[StateMessage],
        locks: Inbox[LocksMessage],
        newest: NewestView,
        published: PublishedRaft,
        clock: Callable[[], float],
        proposal_ids: ProposalIds,
        measures: Measures,
        alarms: Alarms,
        space: Reserve,
        workers: Workers,
        term_checks: TermChecks | None,
    ) -> None:
        self._term_checks = term_checks
        self._workers = workers
        self._raft = raft
        self._locks = locks
        self.newest = newest
        self._published = published
        self._clock = clock
        self._state_machine = state_machine
        self._proposal_ids = proposal_ids
        self.commits = measures.commits
        self._alarms = alarms
        self._space = space
        self.check_own_room = space.check_own_room
        self._hurried_s = self._rights_until_s = -inf
        self.newest_catalog: Version = 0
        """In a worker, the last change of the catalog that its core has applied."""
        self._proposed_bytes = 0
        """The room that the open proposals need."""

    @property
    def newest_view(self) -> ReadView:
        """The newest view of this node, without waiting."""
        return self.newest.value

    def is_newest_fresh(self) -> bool:
        """Whether `newest_view` is a fresh view for all requests that have arrived by now, without a message to raft.

        A leader knows that if it is the only voter, or has a lease.
        """
        standing = self._published.standing
        if (until_ms := standing.fresh_until_ms) < 0 or self.newest.value.version < standing.commit:
            return False
        return 1_000 * self._clock() < until_ms

    def leaders_view(self) -> LeadersView | None:
        """See `TermChecks.leaders_view`."""
        return None if self._term_checks is None else self._term_checks.leaders_view()

    def has_newest_rights(self) -> bool:
        """Whether `newest_view` has every change of rights that has been acknowledged by now."""
        is_leased = self._clock() < self._rights_until_s
        return (is_leased and self.newest.value.version >= self.newest_catalog) or self.is_newest_fresh()

    def next_lease(self) -> float:
        """Call this before asking for a fresh view, and pass the result to `renew_lease` when it has come."""
        return self._clock() + RIGHTS_LEASE_S

    def renew_lease(self, until_s: float) -> None:
        """See `next_lease`."""
        self._rights_until_s = max(self._rights_until_s, until_s)

    async def open_view(self, at_least: Version) -> ReadView:
        """The newest view of this node, once it has applied `at_least`."""
        if (view := self.newest.at_least(at_least)) is not None:
            return view
        self.hurry()
        local: Reply[ReadView] = Reply()
        await self._state_machine.send(OpenViews(at_least, (local,)))
        return await local.wait()

    def ask_view(self, at_least: Version, reply: Reply[ReadView]) -> None:
        """Like `open_view`, for a version that is not applied yet. The caller waits for the reply."""
        self.hurry()
        if not self._state_machine.offer(OpenViews(at_least, (reply,))):
            reply.answer(busy_error())

    def hurry(self) -> None:
        """Somebody at this node waits for entries. A busy leader would send them only with its heartbeats."""
        if trio.current_time() - self._hurried_s > HURRY_INTERVAL_S:
            self._hurried_s = trio.current_time()
            self._raft.offer(ReadAsk(Reply()))

    async def open_fresh_view(self) -> ReadView:
        """A view that includes every write acknowledged so far on any node."""
        fresh: Reply[ReadView] = Reply()
        await trio.lowlevel.checkpoint_if_cancelled()
        self.ask_fresh_view(fresh)
        if fresh.is_answered:
            await trio.lowlevel.cancel_shielded_checkpoint()
        return await fresh.wait()

    def ask_fresh_view(self, reply: Reply[ReadView]) -> None:
        """Like `open_fresh_view`, but the caller waits for the reply."""
        if self.is_newest_fresh():
            reply.answer(self.newest.value)
        elif self._term_checks is None or not self._term_checks.ask(reply):
            self._ask_raft(ReadAsk(reply))

    def ask_locks(self, lock: Lock, reply: Reply[ReadView | Busy]) -> None:
        """Carry out this effect. A release of its locks withdraws the request."""
        if self._workers.exist and _can_be_refused(lock):
            self._workers.poll()  # Its client may know that a session of a worker has released the lock.
        if not self._locks.post(LockAsk(lock, reply)):
            reply.answer(busy_error())

    def take_releases(self) -> bool:
        """Take the releases that workers have sent by now. Returns whether the locks actor has yet to pass some on."""
        if not self._workers.exist:
            return False
        waiting = self._locks.waiting
        self._workers.poll()
        return self._locks.waiting > waiting

    def unlock(self, releases: list[tuple[Release | Announce, bool]]) -> None:
        """Send the `HeldLocks.releases` of a session."""
        self._locks.post(Unlock(releases))

    def wake_locks(self) -> None:
        """`NodeLocks.expected` has changed. If the inbox is full, the actor looks at it anyway."""
        self._locks.offer(WakeUp())

    def orphan(self, pid: int, *, may_move: bool) -> None:
        """See `Orphaned`."""
        self._locks.post(Orphaned(pid, may_move))

    async def propose(
        self, command: Command, outcome: Reply[Outcome | TurnedAway], deadline: float, trace: ProposalId | None = None
    ) -> Outcome | TurnedAway:
        """Propose a command and return its outcome.

        `outcome` is a new reply. Only its `interrupt`, or the deadline, can end the wait. Raft is then told to abandon
        the proposal, and answers with the outcome after all, or with an error that says what is known.

        Before that, the command may have to wait for disk space. If there is none, this raises `ReserveError`.
        """
        payload = encode_command(self._fitted(command) if type(command) is FoldCommand else command)
        if (demand := self._demand(command, payload)) is None:
            return await self._propose(payload, outcome, deadline, trace)
        size_bytes = await self._wait_for_room(demand, outcome, deadline - _LEFT_TO_COMMIT_S)
        self._proposed_bytes += size_bytes
        try:
            return await self._propose(payload, outcome, deadline, trace)
        finally:
            self._proposed_bytes -= size_bytes

    def _fitted(self, fold: FoldCommand) -> FoldCommand:
        """A smaller step, if room is short."""
        leaves, tree = self._space.step_leaves(), self.newest.value.tree
        return next_fold(tree, leaves) if leaves and isinstance(tree, OverlaidTree) else fold

    def _demand(self, command: Command, payload: bytes) -> Demand | None:
        """None if the command need not be checked."""
        return demand_of(command, len(payload)) if self._space.must_admit(len(payload)) else None

    async def _wait_for_room(self, demand: Demand, outcome: Reply[Outcome | TurnedAway], deadline: float) -> int:
        while (size_bytes := self._space.admit(demand, self._proposed_bytes)) is None:
            with trio.move_on_after(LOOK_AGAIN_S) as pause:
                await outcome.arrived()
            outcome.abandoned = False
            if not pause.cancelled_caught or trio.current_time() >= deadline:  # It was interrupted, or waits in vain.
                raise self._space.refusal(demand)
        return size_bytes

    async def _propose(
        self, payload: bytes, outcome: Reply[Outcome | TurnedAway], deadline: float, trace: ProposalId | None
    ) -> Outcome | TurnedAway:
        began, applied = trio.current_time(), self.newest.value.version
        id_ = trace or self._proposal_ids.next()
        self._ask_raft(ProposeAsk(id_, payload, outcome, 1))
        self._alarms.set(outcome.interrupt, deadline)
        await outcome.arrived(shield=True)
        self._alarms.clear(outcome.interrupt)
        if not outcome.is_answered:
            self.abandon(id_)
            while not outcome.is_answered:
                await outcome.arrived(shield=True)
        self.commits.add(trio.current_time() - began)
        answer = outcome.take()
        if is_forgotten(answer) and horizon(self.newest.value.tree) > applied:  # A snapshot may hide an earlier copy.
            raise OutcomeUnknownError("the write may have been applied, but its outcome has been forgotten since")
        return answer

    def ask_outcome(self, command: Command, outcome: Reply[Outcome | TurnedAway], clients: int) -> ProposalId:
        """Like `propose`, for a small command. The caller waits for the reply, and adds that time to `commits`."""
        id_, payload = self._proposal_ids.next(), encode_command(command)
        if (demand := self._demand(command, payload)) is not None and self._space.admit(
            demand, self._proposed_bytes
        ) is None:
            raise self._space.refusal(demand)
        self._ask_raft(ProposeAsk(id_, payload, outcome, clients))
        return id_

    def abandon(self, id_: ProposalId) -> None:
        """Let raft answer the proposal soon, even without an outcome."""
        self._raft.post(AbandonProposal(id_))

    def _ask_raft(self, ask: ReadAsk | ProposeAsk) -> None:
        if not self._raft.offer(ask):
            raise busy_error()


def _can_be_refused(lock: Lock) -> bool:
    """Most requests have NOWAIT for their tables, but their statements then wait and begin again."""
    return any(modes & NOWAIT and (len(key) > TABLE_BYTES or modes & BY_NAME) for key, modes in lock.locks.items())


def busy_error() -> NodeBusyError:
    """For a request that an actor's inbox has refused."""
    return NodeBusyError(
        "the node is stopping, or has too many requests waiting", hint="Send the statement again later."
    )
