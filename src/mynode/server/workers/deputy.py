"""Carries out in the core what one worker asks, in the same ways as the core's own sessions."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any

import trio

from mynode.actors.cluster_messages import NotHere
from mynode.actors.health import Trouble
from mynode.actors.inbox import Reply
from mynode.actors.protocol import (
    AbandonProposal,
    AskNode,
    CarryJob,
    FoundSilent,
    Orphaned,
    ProposeAsk,
    Unlock,
    WakeUp,
)
from mynode.actors.rpc_front.lock_service import FrontLocks
from mynode.actors.state_machine.state_access import OUTCOME_PATIENCE_S, busy_error
from mynode.actors.workers import AskCore
from mynode.base.errors import MyNodeError
from mynode.base.ids import ProposalId
from mynode.base.invariant import unreachable
from mynode.machine.commands import decode_command
from mynode.relation.counter_records import ReturnNumbers
from mynode.server.node.sql_half import SqlHalf
from mynode.server.workers.messages import (
    BranchReplies,
    FindMarks,
    FoundDamage,
    FreshView,
    LeavePlace,
    Left,
    Proposed,
    Report,
    TakePlace,
    Traced,
    ViewOf,
)
from mynode.server.workers.pool import Member, Pool
from mynode.session.batch_messages import BatchedCommit, BatchedStatement, Returned
from mynode.session.tickets import FIRST_ROAMING_PID
from mynode.transactions.effects import Lock
from mynode.transactions.lock_messages import Announce, Release


class Deputy:
    """No method waits. What must wait gets a task in `nursery`.

    Invariant: `_lockers` has the process id of each session of the worker that may hold a lock, and is not fenced.
    """

    def __init__(self, member: Member, pool: Pool, sql: SqlHalf, locks: FrontLocks, nursery: trio.Nursery) -> None:
        self._member, self._pool, self._sql, self._nursery = member, pool, sql, nursery
        self._core, self._access, self._locks = sql.core, sql.access, locks
        self._lockers: set[int] = set()
        self._admitted: dict[ProposalId, Reply[Any]] = {}
        """The proposals that may have to wait for disk space."""

    def handle(self, message: object, reply: Reply[Any]) -> None:
        """See `link.Handle`."""
        core, access = self._core, self._access
        match message:
            case BranchReplies():
                self._member.trunk.receive(message)
            case Lock(holder) if self._is_fenced(holder.pid):
                pass  # The session ends soon. An error might get into the log as the outcome of its statement.
            case Lock(holder):
                self._lockers.add(holder.pid)
                if (view := self._locks.take_if_free(message)) is None:
                    access.ask_locks(message, reply)
                else:
                    reply.answer(view)
            case Unlock(releases):
                if self._member.trunk.fenced:
                    releases = [each for each in releases if not self._is_fenced(_pid_of(each[0]))]
                self._lockers.update([each.holder.pid for each, _ in releases if isinstance(each, Announce)])
                self._locks.unlock(releases)
            case BatchedCommit() | BatchedStatement():
                if not self._sql.front_inbox.offer(CarryJob(message, reply)):
                    reply.answer(Returned(is_unsure=False))
            case FreshView():
                try:
                    access.ask_fresh_view(reply)
                except MyNodeError as error:
                    reply.answer(error)
            case ViewOf(at_least):
                access.ask_view(at_least, reply)
            case Proposed():
                self._propose(message, reply)
            case AbandonProposal(id_):
                self._abandon(id_)
            case AskNode(node, body):
                if not core.requests.offer(AskNode(node, body, None if isinstance(body, ReturnNumbers) else reply)):
                    reply.answer(NotHere())
            case FoundSilent():
                core.requests.offer(message)
            case Orphaned(pid):
                if not self._is_fenced(pid):
                    self._lockers.discard(pid)
                    core.locks.post(message)
            case Report():
                self._take_report(message)
            case _:
                self._handle_rare(message, reply)

    def _is_fenced(self, pid: int) -> bool:
        return bool(self._member.trunk.fenced) and pid >= FIRST_ROAMING_PID

    def _handle_rare(self, message: object, reply: Reply[Any]) -> None:
        core, registry = self._core, self._sql.registry
        match message:
            case TakePlace():
                self._member.places += (has_place := self._pool.has_place())
                reply.answer(has_place)
            case LeavePlace():
                self._member.places -= 1
            case Left(indexes, schemas):
                registry.backends.left_indexes |= indexes
                registry.abandoned |= schemas
                (core.reaper if indexes else core.sweeper).offer(WakeUp())
            case FoundDamage(words):
                core.health.begins(Trouble.FILES_DAMAGED, words)
            case Traced(trace, sql, text):
                core.traces.ended(trace, sql, text)
            case FindMarks(proposals):
                self._nursery.start_soon(_answer, reply, partial(core.traces.collect, proposals))
            case AskCore():
                self._nursery.start_soon(_answer, reply, partial(self._pool.ask_core, message))
            case _:
                unreachable(f"a worker sends no {type(message).__name__}")

    def _take_report(self, report: Report) -> None:
        member, pool = self._member, self._pool
        member.os_pid, member.load, member.arrivals = report.os_pid, report.load, 0
        member.silent_ticks, member.is_silent.value = 0, False
        self._lockers.intersection_update(report.databases)
        member.databases = report.databases
        pool.router.keep_only(member.trunk, report.sessions, report.batches)
        if report.batches == member.trunk.batches and not report.has_backlog:
            member.trunk.fenced.intersection_update(report.sessions)
        if (member.oldest_base, member.present_base) != (report.oldest_base, report.present_base):
            member.oldest_base, member.present_base = report.oldest_base, report.present_base
            pool.release_bases()
        if report.damage is not None:
            self._core.health.begins(Trouble.FILES_DAMAGED, report.damage)
        statistics = self._sql.registry.statistics
        statistics.measures.absorb(report.measures)
        statistics.absorb_transactions(report.transactions)
        if report.counts is not None:
            statistics.absorb(report.counts)

    # --- proposals ----------------------------------------------------------------------------------------------------

    def _propose(self, proposed: Proposed, reply: Reply[Any]) -> None:
        if self._core.reserve.must_admit(len(proposed.command)):
            self._admitted[proposed.id] = Reply()
            self._nursery.start_soon(self._propose_with_room, proposed, reply)
        elif not self._core.raft.offer(ProposeAsk(proposed.id, proposed.command, reply, proposed.clients)):
            reply.answer(busy_error())

    async def _propose_with_room(self, proposed: Proposed, reply: Reply[Any]) -> None:
        command, deadline = decode_command(proposed.command), trio.current_time() + OUTCOME_PATIENCE_S
        outcome = self._admitted[proposed.id]
        try:
            if outcome.abandoned:  # before this task began
                reply.answer(busy_error())
            else:
                reply.answer(await self._access.propose(command, outcome, deadline, proposed.id))
        except MyNodeError as error:
            reply.answer(error)
        finally:
            del self._admitted[proposed.id]

    def _abandon(self, id_: ProposalId) -> None:
        if (outcome := self._admitted.get(id_)) is None:
            self._access.abandon(id_)
        else:
            outcome.abandoned = True
            outcome.interrupt()

    # --- faults -------------------------------------------------------------------------------------------------------

    def fence(self) -> None:
        """The worker is frozen. Its roaming sessions go on elsewhere, with their locks. The others can only wait."""
        for pid in sorted([pid for pid in self._lockers if pid >= FIRST_ROAMING_PID]):
            self._lockers.remove(pid)
            self._access.orphan(pid, may_move=True)
        self._pool.router.lose(self._member.trunk)

    def bury(self) -> None:
        """The worker is dead. Its roaming sessions keep their locks for a while, in case they go on elsewhere."""
        for pid in sorted(self._lockers):
            self._access.orphan(pid, may_move=pid >= FIRST_ROAMING_PID)
        self._pool.router.lose(self._member.trunk)
        self._core.sweeper.offer(WakeUp())


def _pid_of(release: Release | Announce) -> int:
    return release.holder.pid if isinstance(release, Announce) else release.pid


async def _answer(reply: Reply[Any], find: Callable[[], Awaitable[object]]) -> None:
    reply.answer(await find())
