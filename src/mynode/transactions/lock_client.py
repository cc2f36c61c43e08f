"""A node's side of locking: it brings its sessions' requests to the leader, and remembers what they hold.

What it remembers is the truth from which a lock table is rebuilt: after a change of the leader or a lost message, it
declares everything again. So sessions notice neither.
"""

from __future__ import annotations

from collections.abc import Callable

from msgspec import Struct

from mynode.base.ids import Term
from mynode.base.limits import MAX_DECLARED_BYTES
from mynode.mvcc.keyspace import ADVISORY, TABLE_BYTES
from mynode.mvcc.locks import HELD, SESSION_MODES, Locks
from mynode.transactions.held_locks import NodeLocks
from mynode.transactions.lock_messages import (
    Acquire,
    Adopt,
    Announce,
    Busy,
    Deadlocked,
    Granted,
    Hold,
    Holder,
    LockAnswer,
    LockAnswers,
    LockRequests,
    Moved,
    Operation,
    Probe,
    Probed,
    Release,
    TablesLocked,
)


class _Session(Struct):
    holder: Holder
    held: Locks = {}
    advisory: set[bytes] = set()
    request: Acquire | None = None
    is_granted: bool = False

    def keep_grant(self) -> None:
        if self.is_granted and self.request is not None:
            if isinstance(self.request, Adopt):  # It replaces what the session has left on this node before.
                self.held, self.advisory = {}, set()
            held = self.held
            for key, modes in self.request.locks.items():
                if modes := modes & HELD:
                    held[key] = held.get(key, 0) | modes
                if key >= ADVISORY and key[:1] == ADVISORY:  # The first test is faster, and rules out rows.
                    self.advisory.add(key)
        self.is_granted = False


class LockClient:
    """The locks of one node's sessions.

    Args:
        epoch: a number that no earlier process of this node has used.
        shared: what it shares with the sessions.

    Attributes:
        is_due: whether `flush` has a message.
        withdrawn: the numbers of the requests whose sessions have moved away; the caller takes them from here.
        silence: the ticks since the last answer of a leader.

    Invariants: `_pending` has the sessions with a request, by its number. A request stays there after it is granted,
    until `done`: the entries that its grant names may be lost with their leader, and then it is made again. Until
    then its locks are not `held`, or they would be declared beside those of the holder whose entry was lost.
    """

    def __init__(self, epoch: int, shared: NodeLocks) -> None:
        self._shared = shared
        self._epoch = epoch
        self._term: Term | None = None
        self._sessions: dict[int, _Session] = {}
        self._pending: dict[int, _Session] = {}
        self._operations: list[Operation] = []
        self._probes: list[Probe] = []
        self.is_due = False
        self.withdrawn: list[int] = []
        self.silence = 0
        self._sent = self._acknowledged = self._received = 0

    @property
    def needs_ticks(self) -> bool:
        """Whether the leader must keep hearing from this node."""
        return bool(self._sessions or self._operations) or self._acknowledged < self._sent

    def advisory_locks(self) -> int:
        """How many advisory locks the node's sessions hold."""
        return sum([len(session.advisory) for session in self._sessions.values()])

    def acquire(self, request: Acquire) -> None:
        """Ask for locks."""
        session, self.is_due = self._send_for(request), True
        session.request, self._pending[request.number] = request, session

    def knows_later(self, holder: Holder) -> bool:
        """Whether the session has asked for locks here in a later statement."""
        known = self._sessions.get(holder.pid)
        return known is not None and known.holder.session == holder.session and known.holder.sequence > holder.sequence

    def request_of(self, pid: int) -> int | None:
        """The number of the session's request, if it has one."""
        session = self._sessions.get(pid)
        return None if session is None or session.request is None else session.request.number

    def announce(self, announcement: Announce, *, is_urgent: bool) -> None:
        """Tell the leader of locks that need no grant."""
        self.is_due |= is_urgent
        held = self._send_for(announcement).held
        for key, modes in announcement.locks.items():
            held[key] = held.get(key, 0) | modes

    def _send_for(self, operation: Acquire | Announce) -> _Session:
        self._operations.append(operation)
        return self._session_of(operation.holder)

    def _session_of(self, holder: Holder) -> _Session:
        session = self._sessions.get(holder.pid)
        if session is None:
            session = self._sessions[holder.pid] = _Session(holder)
        session.holder = holder
        return session

    def note_grant(self, holder: Holder, locks: Locks) -> None:
        """The leader, which is this node, has granted locks on rows and tables without a request."""
        held = self._session_of(holder).held
        for key, modes in locks.items():
            if modes := modes & HELD:
                held[key] = held.get(key, 0) | modes

    @property
    def is_in_step(self) -> bool:
        """Whether it has declared its locks in this epoch, and no message is due."""
        return self._sent > 0 and not self.is_due

    def take_operations(self) -> list[Operation]:
        """For the manager on this node: the releases and announcements that the next message would carry."""
        operations, self._operations, self.is_due = self._operations, [], False
        return operations

    def done(self, number: int) -> None:
        """The session has its answer."""
        session = self._pending.pop(number, None)
        if session is not None:
            session.keep_grant()
            session.request = None

    def release(self, release: Release, *, is_urgent: bool) -> int | None:
        """Release locks. Returns the number of the request that this withdraws, if there is one."""
        session = self._sessions.get(release.pid)
        if session is None:
            return None
        withdrawn = None if session.request is None else session.request.number
        if withdrawn is not None:
            self.done(withdrawn)
        held = session.held
        kept = release.kept
        if kept is None:
            session.held = held = {key: held[key] for key in session.advisory}
            kept = dict.fromkeys(held, SESSION_MODES)
        for key, modes in kept.items():
            if left := held.pop(key, 0) & modes:
                held[key] = left
            else:
                session.advisory.discard(key)
        if not held:
            del self._sessions[release.pid]
            if self._term is not None and release.kept is not None:
                self._operations.append(release)  # The leader may know a grant that is still on its way.
            release = Release(release.pid, None)
        if self._term is not None:
            self._operations.append(release)
        self.is_due |= is_urgent
        return withdrawn

    def release_all(self, pid: int) -> int | None:
        """Like `release`, for all locks of a session, even those that outlast transactions."""
        if (session := self._sessions.get(pid)) is None:
            return None
        asked = () if session.request is None else session.request.locks
        return self.release(Release(pid, dict.fromkeys((*session.held, *asked), 0)), is_urgent=True)

    def follow(self, term: Term | None) -> None:
        """Begin a new epoch with the leader of this term; None if no leader keeps locks."""
        for session in self._pending.values():
            session.is_granted &= term == self._term
            session.keep_grant()
        self._term, self._epoch = term, self._epoch + 1
        self._sent = self._acknowledged = self._received = 0
        self._operations, self.is_due = [], True

    def tick(self) -> None:
        """Show the leader that this node is alive. Its answer shows whether a message was lost."""
        self.is_due |= self.needs_ticks
        self.silence += 1

    def receive(self, message: LockAnswers) -> list[LockAnswer]:
        """The new answers to requests that are still pending."""
        if message.epoch != self._epoch or (message.number is not None and message.number < self._received):
            return []
        if message.number != self._received:
            self.follow(self._term)
            return []
        self._received += 1
        self._acknowledged, self.silence = message.received, 0
        answers: list[LockAnswer] = []
        for each in message.answers:
            if isinstance(each, TablesLocked):
                self._shared.locked_tables, self._shared.loaded_tables = each.by_name, each.loaded
            elif isinstance(each, Probe):
                self._probes.append(each)
            elif isinstance(each, Moved):
                self._forget(each.holder)
            elif each.number in self._pending:
                answers.append(each)
        answers = [answer for answer in answers if answer.number in self._pending]
        for answer in answers:
            if isinstance(answer, Granted):
                self._pending[answer.number].is_granted = True
            elif isinstance(answer, (Busy, Deadlocked)):
                self.done(answer.number)
        return answers

    def _forget(self, move: Holder) -> None:
        known = self._sessions.get(move.pid)
        is_left = known is not None and known.holder.session == move.session and known.holder.sequence < move.sequence
        if is_left and (number := self.release_all(move.pid)) is not None:
            self.withdrawn.append(number)

    def probes(self) -> list[tuple[int, Probe, Callable[[], list[bytes]]]]:
        """Take the probes: each with the epoch, and a function that finds the keys for `probed`. It can pause."""
        probes, self._probes = self._probes, []
        loads = self._shared.loads
        return [
            (
                self._epoch,
                each,
                loads[each.load].search(each.keys) if each.load in loads else list,
            )
            for each in probes
        ]

    def probed(self, epoch: int, answer: Probed) -> None:
        """Answer a probe, unless the leader has forgotten it."""
        if epoch == self._epoch:
            self._operations.append(answer)
            self.is_due = True

    def flush(self) -> LockRequests | None:
        """The next message for the leader, if one is due."""
        if self._term is None:
            self._operations, self.is_due = [], False
            return None
        if not self.is_due:
            return None
        operations = self._operations if self._sent else self._declaration()
        self._operations, self.is_due, self._sent = [], False, self._sent + 1
        return LockRequests(self._term, self._epoch, self._sent - 1, operations)

    def _declaration(self) -> list[Operation]:
        """All locks and requests. If they do not fit into a message, the largest holders lose their rows."""
        operations: list[Operation] = []
        room = MAX_DECLARED_BYTES
        for session in sorted(self._sessions.values(), key=lambda session: len(session.held)):
            room -= sum(map(len, session.held)) + 8 * len(session.held)
            held = {key: modes for key, modes in session.held.items() if room >= 0 or len(key) == TABLE_BYTES}
            held |= {key: session.held[key] for key in sorted(session.advisory)}
            operations.append(Hold(session.holder, held))
        return operations + [session.request for session in self._pending.values() if session.request is not None]
