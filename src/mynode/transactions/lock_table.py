"""The lock table: who holds which keys in which modes, who waits, and whether waiting is a deadlock.

Each key has a queue, first come first served. There are four exceptions, all as in PostgreSQL:

- A holder that wants a stronger mode goes to the front, since the others wait for it anyway. A holder of only
  ACCESS SHARE goes before the first who waits for it.
- FOR KEY SHARE and AWAIT wait only for holders, so that a check of a key does not wait for a queue.
- FOR SHARE on a row overtakes waiting writers. Unlike in PostgreSQL, only `_OVERTAKERS` pass one, so it cannot starve.
- If a cycle of waits exists only because of the order of a queue, that order changes.

A deadlock is found when the wait that closes its cycle begins, and that request fails, unless the cycle has one
that gives way instead. PostgreSQL looks only after `deadlock_timeout`, to save the cost; here the search ends
at once if nobody waits for the requester.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection, Container, Iterator
from functools import reduce
from itertools import chain, islice, pairwise
from operator import or_
from typing import Final

from mynode.base.ids import LogIndex, NodeId, SessionId
from mynode.base.invariant import invariant
from mynode.base.limits import BUSY_KEYS_TOLD
from mynode.mvcc.keyspace import ROWS, TABLE_BYTES
from mynode.mvcc.locks import (
    ACCESS_SHARE,
    CHANGING,
    CONFLICTS,
    EXCLUSIVE_ROW_MODES,
    FOR_KEY_SHARE,
    FOR_SHARE,
    HELD,
    NOT_HELD,
    NOWAIT,
    SESSION_MODES,
    SHARED_ROW_MODES,
    Locks,
    Modes,
    covers,
)
from mynode.mvcc.view import ReadView
from mynode.transactions.lock_messages import Acquire, Busy, Deadlocked, Holder, Queued

_REORDERINGS: Final = 32
"""How often queues are reordered for one request before it counts as a deadlock."""
_OVERTAKERS: Final = 16

Held = Callable[[SessionId, Container[SessionId], ReadView, bytes], Modes]
"""`LockTable.held_against_batches`."""


class Owner:
    """A session that holds locks or waits for one.

    Attributes:
        adopted: what it has brought from another node; see `ReleaseAgain`.
        overtaken: how many requests FOR SHARE have passed it in its current wait.
        request: its unanswered request.
        steps: the locks of that request that it does not hold yet. It waits for the first.
    """

    __slots__ = ("adopted", "held", "holder", "node", "overtaken", "request", "steps")

    def __init__(self, node: NodeId, holder: Holder) -> None:
        self.node = node
        self.holder = holder
        self.held: Locks = {}
        self.adopted: Locks = {}
        self.overtaken = 0
        self.request: Acquire | None = None
        self.steps: deque[tuple[bytes, Modes]] = deque()


def _victim(cycle: list[Owner]) -> Owner:
    """The requester, which is the first, unless another may wait in a different order than its program would.

    That is so for a job of a batch, and for a routine that both shares and changes a row (`lock_order`). They give way,
    because they can start again unnoticed.
    """
    jobs = (each for each in cycle if each.holder.is_batched)
    awaited = {each: each.steps[0][1] for each in cycle}
    routines = (each for each, modes in awaited.items() if modes & SHARED_ROW_MODES and modes & EXCLUSIVE_ROW_MODES)
    return next(chain(jobs, routines, cycle))


class LockTable:
    """The locks of all sessions of the cluster.

    Attributes:
        granted: requests that have got all their locks; the caller takes them from here.
        answers: the other answers, likewise.
        in_doubt: owners whose commit may be in the log already, at or before an index; see `lock_manager`.

    Invariants (`check_invariants`): `_holders` has the locks of all owners, by key. An owner with a request is in the
    queue of its first step, and in no other. Nobody waits who could be granted.
    """

    def __init__(self) -> None:
        self._holders: dict[bytes, dict[Owner, Modes]] = {}
        """The rows of a statement can share a dict with a single owner, so copy such a dict before you change it."""
        self._modes: dict[bytes, Modes] = {}
        """For each key of `_holders`, at least the modes in which it is held. All writers of a table hold its lock, and
        this shows at once that a further one conflicts with none of them."""
        self._queues: dict[bytes, list[Owner]] = {}
        self._changed: dict[bytes, None] = {}
        """Keys whose queues must be looked at again."""
        self.granted: list[tuple[Owner, Acquire]] = []
        self.answers: list[tuple[Owner, Busy | Queued | Deadlocked]] = []
        self.in_doubt: dict[Owner, LogIndex] = {}

    def __bool__(self) -> bool:
        return bool(self._holders)

    def acquire(self, owner: Owner, request: Acquire) -> None:
        """Begin a request. It replaces an unanswered one."""
        self._withdraw(owner)
        owner.holder, owner.request, owner.steps = request.holder, request, deque(request.locks.items())
        self._advance(owner, request)

    def hold(self, owner: Owner, locks: Locks) -> None:
        """Record locks that were granted elsewhere.

        They can conflict with those of others: after a failover, a transaction whose entry is in the log may be
        declared beside the next holder of its rows. Then both keep out everybody else, and validation decides.
        """
        for key, modes in locks.items():
            self._take(owner, key, modes)

    def take_all_or_none(self, owner: Owner, locks: Locks) -> bool:
        """Take the locks if the owner, which has no request, would not have to wait for any. Returns whether it has."""
        held, queues = self._modes, self._queues
        for key, modes in locks.items():
            if (key in queues or CONFLICTS[modes] & held.get(key, 0)) and self._is_taken(owner, key, modes):
                return False
        for key, modes in locks.items():
            self._take(owner, key, modes)
        return True

    def take_if_free(self, owner: Owner, locks: Locks) -> None:
        """Take those locks for which the owner would not have to wait. `CHANGING` needs a lock that it still holds."""
        for key, modes in locks.items():
            if key in owner.held if modes == CHANGING else not self._is_taken(owner, key, modes):
                self._take(owner, key, modes)

    def release(self, owner: Owner, kept: Locks | None = None) -> None:
        """End the owner's wait, and reduce its locks as `Release` says. Call `wake` afterwards."""
        self._withdraw(owner)
        held, holders = owner.held, self._holders
        if kept is None:
            ending, owner.held = held, {}  # The caller may still use the old dict.
        else:
            ending = {key: held.pop(key) for key in kept if key in held}
        for key, modes in ending.items():
            if len(holders[key]) == 1:
                del holders[key], self._modes[key]
            else:
                del holders[key][owner]
            if left := modes & (SESSION_MODES if kept is None else kept[key]):
                self._take(owner, key, left)
            if key in self._queues:
                self._changed[key] = None

    @property
    def may_wake(self) -> bool:
        """Whether `wake` has anything to look at."""
        return bool(self._changed)

    def wake(self) -> None:
        """Grant whatever can be granted."""
        while self._changed:
            key, _ = self._changed.popitem()
            ahead: list[Owner] = []
            for owner in list(self._queues.get(key, ())):
                if owner.request is None or owner.steps[0][0] != key:
                    continue
                if self._must_wait(owner, key, owner.steps[0][1], ahead):
                    ahead.append(owner)
                else:
                    self._leave_queue(owner, key)
                    self._take(owner, *owner.steps.popleft())
                    self._advance(owner, owner.request)

    def held_against_batches(
        self, session: SessionId, members: Container[SessionId], view: ReadView, key: bytes
    ) -> Modes:
        """The modes in which other sessions hold a key, except those that only wait to join a batch.

        The session's own release may still be on its way, and it sees the COMMITs of the batch's `members`.
        """
        found = 0
        for other, held in self._holders.get(key, {}).items():
            if not (other.holder.session in members or (other in self.in_doubt and other.holder.has_committed(view))):
                found |= 0 if other.holder.is_batched or other.holder.session == session else held
        return found

    def may_conflict(self, key: bytes, modes: Modes) -> bool:
        """False if certainly nobody holds a lock that conflicts with this one."""
        return bool(CONFLICTS[modes] & self._modes.get(key, 0))

    def holders_of(self, key: bytes) -> Collection[Owner]:
        """Who holds the key in any mode."""
        return self._holders.get(key, ())

    def modes_in_use(self, key: bytes) -> Modes:
        """The modes in which anybody holds the key, or waits for it."""
        waiting = (owner.steps[0][1] for owner in self._queues.get(key, ()))
        return reduce(or_, chain(self._holders.get(key, {}).values(), waiting), 0)

    def is_in_the_way(self, key: bytes, modes: Modes, owners: Collection[Owner], *, is_batch: bool) -> bool:
        """Whether somebody else holds a lock that keeps these owners from committing with these modes."""
        conflicts, found = CONFLICTS[modes], False
        if not conflicts & self._modes.get(key, 0):
            return False
        for other, held in self._holders[key].items():
            if other in owners:
                if covers(held, modes):
                    return False
            elif held & conflicts and not (is_batch and other.holder.is_batched):
                found = True
        return found

    def blockers(self, owner: Owner, *, with_queue: bool = True) -> Iterator[Owner]:
        """The owners for which this one waits: conflicting holders, then conflicting waiters ahead of it."""
        if owner.request is None:
            return iter(())
        key, modes = owner.steps[0]
        queue = self._queues[key]
        return self._conflicting(owner, key, modes, queue[: queue.index(owner)] if with_queue else ())

    # --- granting -----------------------------------------------------------------------------------------------------

    def _advance(self, owner: Owner, request: Acquire) -> None:
        """Take the request's next locks, until one is not free."""
        steps, held, queues = owner.steps, self._modes, self._queues
        alone = {owner: 0}
        while steps:
            key, modes = steps[0]
            if key not in held and key not in queues:
                if modes := modes & HELD:
                    owner.held[key] = held[key] = modes
                    self._holders[key] = alone = alone if alone[owner] == modes else {owner: modes}
                steps.popleft()
                continue
            if self._is_taken(owner, key, modes):
                if self._overtakes(owner, key, modes):
                    continue
                if modes & NOWAIT:
                    self.answers.append((owner, Busy(request.number, self._busy_keys(owner, key, modes))))
                    owner.request = None
                else:
                    self._enqueue(owner, key, request)
                return
            self._take(owner, *steps.popleft())
        owner.request = None
        self.granted.append((owner, request))

    def _is_taken(self, owner: Owner, key: bytes, modes: Modes) -> bool:
        if not (key in self._queues or CONFLICTS[modes] & self._modes.get(key, 0)):
            return False
        if covers(owner.held.get(key, 0), modes):
            return False
        return self._must_wait(owner, key, modes, self._queues.get(key, [])[: self._place(owner, key)])

    def _place(self, owner: Owner, key: bytes) -> int:
        """Where the owner would enter the key's queue."""
        queue, held = self._queues.get(key, ()), owner.held.get(key, 0)
        if held != ACCESS_SHARE:
            return 0 if held else len(queue)
        return next((place for place, other in enumerate(queue) if other.steps[0][1] & CONFLICTS[held]), len(queue))

    def _overtakes(self, owner: Owner, key: bytes, modes: Modes) -> bool:
        """Take the owner's next lock ahead of the queue, if that is FOR SHARE on a row and no holder is in its way."""
        if modes & ~NOWAIT != FOR_SHARE or key[:1] != ROWS or self._must_wait(owner, key, modes, ()):
            return False
        first = self._queues[key][0]
        if first.overtaken == _OVERTAKERS:
            return False
        first.overtaken += 1
        self._take(owner, *owner.steps.popleft())
        return True

    def _must_wait(self, owner: Owner, key: bytes, modes: Modes, ahead: Collection[Owner]) -> bool:
        return next(self._conflicting(owner, key, modes, ahead), None) is not None

    def _conflicting(self, owner: Owner, key: bytes, modes: Modes, ahead: Collection[Owner]) -> Iterator[Owner]:
        conflicts, is_batched = CONFLICTS[modes], owner.holder.is_batched
        for other, held in self._holders.get(key, {}).items():
            if held & conflicts and other is not owner and not (is_batched and other.holder.is_batched):
                yield other
        if modes & ~(NOT_HELD | FOR_KEY_SHARE):
            for other in ahead:
                if other.steps[0][1] & conflicts and not (is_batched and other.holder.is_batched):
                    yield other

    def _take(self, owner: Owner, key: bytes, modes: Modes) -> None:
        if not (modes := modes & HELD):
            return
        if key not in self._holders:
            self._holders[key] = {owner: modes}
            self._modes[key] = owner.held[key] = modes
            return
        if len(holders := self._holders[key]) == 1:
            holders = self._holders[key] = holders.copy()
        holders[owner] = owner.held[key] = owner.held.get(key, 0) | modes
        self._modes[key] |= modes

    def _busy_keys(self, owner: Owner, key: bytes, modes: Modes) -> list[bytes]:
        """The key, and the other taken rows of its table, which SKIP LOCKED would otherwise try one by one."""
        table, conflicts = key[:TABLE_BYTES], CONFLICTS[modes]
        others = (
            row
            for other in self._holders.get(table, ())
            if other is not owner and other not in self.in_doubt
            for row, held in other.held.items()
            if held & conflicts and row.startswith(table)
        )
        asked = (row for row, wanted in owner.steps if wanted & NOWAIT and self._is_taken(owner, row, wanted))
        return list({*asked, *islice(others, BUSY_KEYS_TOLD)})

    # --- waiting ------------------------------------------------------------------------------------------------------

    def _enqueue(self, owner: Owner, key: bytes, request: Acquire) -> None:
        self._queues.setdefault(key, []).insert(self._place(owner, key), owner)
        owner.overtaken = 0
        while cycle := self._deadlock(owner):
            victim = _victim(cycle)
            number = (victim.request or request).number
            self._withdraw(victim)
            self.answers.append((victim, Deadlocked(number, [each.holder.pid for each in cycle])))
            if victim is owner:
                return
        self.answers.append((owner, Queued(request.number)))

    def _withdraw(self, owner: Owner) -> None:
        if owner.request is not None:
            key = owner.steps[0][0]
            self._leave_queue(owner, key)
            self._changed[key] = None
            owner.request = None

    def _leave_queue(self, owner: Owner, key: bytes) -> None:
        queue = self._queues[key]
        queue.remove(owner)
        if not queue:
            del self._queues[key]

    def _deadlock(self, owner: Owner) -> list[Owner]:
        """A cycle of waits through the owner that no other order of the queues avoids; empty if there is none."""
        if self._queues.keys().isdisjoint(owner.held):
            return []
        if cycle := self._cycle(owner, with_queue=False):
            return cycle
        cycle = self._cycle(owner, with_queue=True)
        return [] if not cycle or self._reorder(owner) else cycle

    def _reorder(self, owner: Owner) -> bool:
        """Let waiters overtake others until no cycle is left. If that fails, the queues stay as they were.

        Whoever is overtaken begins to wait for the overtaker, so each new cycle leads through one of those.
        """
        suspects, before = [owner], dict[bytes, list[Owner]]()
        for _ in range(_REORDERINGS):
            cycle = next(filter(None, (self._cycle(each, with_queue=True) for each in suspects)), None)
            if cycle is None:
                self._changed.update(dict.fromkeys(before))
                return True
            # From the end, so that the newcomer is the last who may overtake.
            for waiter, awaited in reversed(list(pairwise([*cycle, cycle[0]]))):
                if awaited not in self.blockers(waiter, with_queue=False):
                    key = waiter.steps[0][0]
                    queue = self._queues[key]
                    before.setdefault(key, queue.copy())
                    queue.remove(waiter)
                    queue.insert(queue.index(awaited), waiter)
                    suspects.append(waiter)
                    break
        self._queues.update(before)
        return False

    def _cycle(self, start: Owner, *, with_queue: bool) -> list[Owner]:
        """A path in the waits-for graph from `start` back to it, by depth-first search."""
        path, seen = [(start, self.blockers(start, with_queue=with_queue))], {start}
        while path:
            awaited = next(path[-1][1], None)
            if awaited is start:
                return [owner for owner, _ in path]
            if awaited is None:
                path.pop()
            elif awaited not in seen:
                seen.add(awaited)
                path.append((awaited, self.blockers(awaited, with_queue=with_queue)))
        return []

    def check_invariants(self, owners: Collection[Owner]) -> None:
        """Check the invariants of the class, after `wake`."""
        by_key: dict[bytes, dict[Owner, Modes]] = {}
        for owner in owners:
            for key, modes in owner.held.items():
                by_key.setdefault(key, {})[owner] = modes
        invariant(by_key == self._holders, "`_holders` has the locks of all owners")
        invariant(self._modes.keys() == by_key.keys(), "`_modes` has the keys that are held")
        beyond = (modes & ~self._modes[key] for key, holders in by_key.items() for modes in holders.values())
        invariant(not any(beyond), "`_modes` has the modes that are held")
        waiting = [(key, owner) for key, queue in self._queues.items() for owner in queue]
        wanted = {(owner.steps[0][0], owner) for owner in owners if owner.request is not None}
        invariant(len(waiting) == len(wanted) and set(waiting) == wanted, "a request waits in one queue")
        invariant(all(any(self.blockers(owner)) for _, owner in waiting), "nobody waits who could be granted")
        invariant(not any(self._cycle(owner, with_queue=True) for _, owner in waiting), "there is no deadlock")
