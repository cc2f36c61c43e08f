"""Advisory locks: what a session holds, and why no two sessions hold the same.

They wait in the same lock table as all others. But they protect no data that validation could check, so a lost one must
not go unnoticed. Each node therefore has a *revocation record* in the replicated state:

1. A leader gives away the advisory locks that a node has, or may have, only after it has written that node's record.
2. A session's locks count only while the record is unchanged since before it asked for them. A fresh view shows this
   after each grant, each statement looks at its own view, and each commit reads the record.
3. A node that does not hear from a leader ends its holders' connections, before a leader would write the record.
4. The gate turns a holder's commit away if it arrives after the locks were released.

Rule 3 needs clocks that run, so a paused node can break it. The others need no clock.

A roaming session takes its locks to another node. The leader hands them over only if it still has them in the session's
name, or if it has granted no advisory lock at all because the last node has not declared its own. The revocation record
of that node must be unchanged as well. A node whose client has vanished keeps the locks for a while (`Orphaned`).
A statement whose answer was lost may have unlocked some. The session goes on only if that statement does so again.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from typing import Final, TypeAlias

from mynode.base.frozen import Frozen
from mynode.base.ids import NodeId, Version
from mynode.base.limits import MAX_CARRIED_LOCKS
from mynode.base.sql_errors import AdvisoryLocksLostError
from mynode.base.tape import Tape
from mynode.mvcc.keyspace import FIRST_DATABASE, DatabaseId, advisory_prefix, revocation_key
from mynode.mvcc.locks import ALL_MODES, NOWAIT, SESSION_EXCLUSIVE, SESSION_MODES, Locks, Modes, covers
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.relation.databases import was_dropped
from mynode.relation.keys import database_key
from mynode.transactions.effects import Lock, OpenFreshView, OpenView, Steps, open_view
from mynode.transactions.held_locks import HeldLocks
from mynode.transactions.lock_messages import Busy, Release

_Lock: TypeAlias = tuple[bytes, Modes]
_LOST_HINT: Final = "Another session may hold them now. Take them again before you go on."


def locks_lost() -> AdvisoryLocksLostError:
    """The error for a session whose advisory locks were taken away."""
    return AdvisoryLocksLostError("the session has lost its advisory locks", hint=_LOST_HINT)


def is_revoked(view: ReadView, node: NodeId, since: Version) -> bool:
    """Whether a leader has written the node's revocation record after this version."""
    key = revocation_key(node)
    return view.newest_exceeds(key, key + b"\0", since)


class Carried(Frozen):
    """The advisory locks of a session, as it takes them to another node. Without `since`, they are too many for that.

    Attributes:
        of_session: each key and mode, with how often it is locked.
    """

    since: Version | None = None
    of_session: tuple[tuple[bytes, Modes, int], ...] = ()
    of_transaction: tuple[tuple[bytes, Modes], ...] = ()
    databases: tuple[tuple[bytes, tuple[DatabaseId, Version]], ...] = ()


class AdvisoryLocks:
    """Those of one session. The locks that end with the transaction are in its `HeldLocks`, like any other.

    A statement can run several times. So its calls count only for the current run, until `settle`.

    Attributes:
        is_used: whether statements must call `check` and `settle`, and commits `fence`. It is true while `since`,
            `must_tell` or `warnings` is set.
        since: a version from before the oldest request; None if the session has no advisory lock.
        is_lost: whether the locks do not count any more. Anybody may set it, and `settle` releases them.
        must_tell: whether the client still believes that it has locks. Its next statement fails.
        is_granted: whether a lock was granted after the transaction's view was chosen.
        asked: the locks for the transaction that the current run has asked for, without those that it has rolled back.
        warnings: for the running statement's client.
        is_arriving: true from `adopt` to `go_on`.
    """

    def __init__(self, node: NodeId, locks: HeldLocks, tape: Tape | None = None) -> None:
        self._node, self._tape = node, tape
        self._locks = locks
        self._of_transaction: dict[bytes, None] = {}
        """What the transaction has asked for, in order. After `settle`, at least the last one is held."""
        self._of_session: set[_Lock] = set()
        self._counts: Counter[_Lock] = Counter()
        self._calls: Counter[_Lock] = Counter()
        self._databases: dict[bytes, tuple[DatabaseId, Version]] = {}
        """By prefix, the databases in which it may have locks, with the versions of their creation."""
        self._has_told = self._is_first_request = False
        self.since: Version | None = None
        self.is_used = self.is_lost = self.must_tell = self.is_granted = False
        self.asked: list[_Lock] = []
        self.warnings: list[str] = []
        self._released: dict[_Lock, int] = {}
        """While it is arriving: the locks that were gone, with their counts."""
        self._adopted: Locks = {}
        """Likewise: the locks of the transaction that it has brought."""
        self.is_arriving = self._expects_unlocks = False

    @property
    def outlast_transactions(self) -> bool:
        """Whether the client relies on locks of the session level."""
        return bool(self._of_session) or self.must_tell

    @property
    def is_holding(self) -> bool:
        """Whether the session has an advisory lock, and not only a request."""
        return self._has_any() and not self._is_first_request

    def _has_any(self) -> bool:
        return bool(self._of_session) or any(key in self._locks.held for key in reversed(self._of_transaction))

    def _keys(self) -> set[bytes]:
        return (self._of_transaction.keys() & self._locks.held.keys()) | {key for key, _ in self._of_session}

    def has_in_dropped_database(self, view: ReadView) -> bool:
        """Whether the database of one of its locks is gone."""
        dropped = tuple(prefix for prefix, database in self._databases.items() if was_dropped(view, *database))
        return bool(dropped) and any(key.startswith(dropped) for key in self._keys())

    # --- moving to another node ---------------------------------------------------------------------------------------

    def carried(self) -> Carried | None:
        """The locks, after `settle`; None if there are none."""
        if self.since is None:
            return None
        if len(self._counts) + len(self._of_transaction) > MAX_CARRIED_LOCKS:
            return Carried()
        held = self._locks.held
        return Carried(
            self.since,
            tuple((*lock, count) for lock, count in (*self._counts.items(), *self._released.items())),
            tuple((key, held[key]) for key in self._of_transaction if key in held),
            tuple(self._databases.items()),
        )

    def adopt(self, node: NodeId, carried: Carried | None, view: ReadView, *, may_unlock: bool) -> Steps[bool]:
        """Take over all locks that the session has on that node. `view` is fresh.

        Returns False if only the advisory locks of its transaction are gone, as they are after its COMMIT. Raises
        `AdvisoryLocksLostError` if others are, unless an unanswered statement `may_unlock` them.
        """
        if carried is None:
            yield from self._locks.adopt(node, {}, {})
            return True
        if carried.since is None:
            raise locks_lost()
        lasting: Locks = {}
        for key, mode, _ in carried.of_session:
            lasting[key] = lasting.get(key, 0) | mode
        passing = dict(carried.of_transaction)
        missing = yield from self._locks.adopt(node, lasting, passing)
        if not (has_all := passing.keys().isdisjoint(missing)):
            missing = yield from self._locks.adopt(node, lasting, passing := {})
        kept = {key: modes for key, modes in lasting.items() if key not in missing}
        if missing and (not may_unlock or (yield from self._locks.adopt(node, kept, passing))):
            raise locks_lost()
        self.since, self.is_used, self._databases = view.version, True, dict(carried.databases)
        self._counts = Counter({(key, mode): count for key, mode, count in carried.of_session if key in kept})
        self._released = {(key, mode): count for key, mode, count in carried.of_session if key not in kept}
        self._of_session = set(self._counts)
        self._of_transaction, self._adopted, self.is_arriving = dict.fromkeys(passing), passing, True
        view = yield from open_view(OpenFreshView())
        self.is_lost = is_revoked(view, node, carried.since)
        self.check(view)
        return has_all

    def go_on(self) -> None:
        """The replay is over. The unanswered statement finds released locks as if an undone run had unlocked them."""
        self._locks.end_replay()
        self._adopted, self.is_arriving = {}, False
        self._counts.update(self._released)
        self._calls.update(dict.fromkeys(self._released, 0))
        self._released, self._expects_unlocks = {}, True

    def misses_unlocks(self) -> bool:
        """Whether the statement ends without having unlocked all that were gone at the session's arrival."""
        return self._expects_unlocks and self.note_undone_unlocks()

    def once(self, key: bytes, modes: Modes, call: Callable[[], bool]) -> bool:
        """The result of a call for a lock. A replay repeats it only if it has succeeded, and a rollback undoes it."""
        if self._tape is None:
            return call()
        succeeds = (self._tape.effect if modes & SESSION_MODES else self._tape.attempt)(key + b"%d" % modes, call)
        self.is_granted |= succeeds and self._tape.given is not None  # It must see what the original saw afterwards.
        return succeeds

    # --- the functions of SQL -----------------------------------------------------------------------------------------

    def prefix_in(self, transaction: Transaction, name: str) -> bytes:
        """The start of the keys for `lock` and `unlock` in the transaction's database, which has this name."""
        if transaction.database == FIRST_DATABASE:
            return advisory_prefix(FIRST_DATABASE, 0)
        key = database_key(name)
        database = transaction.database, transaction.view.newest_in(key, key + b"\0")
        self._databases[prefix := advisory_prefix(*database)] = database
        return prefix

    def lock(self, key: bytes, modes: Modes) -> Steps[bool]:
        """Take a lock. False if it is taken and `modes` has NOWAIT. Raises the errors of `Lock` and `check`."""
        locks, mode, lasts = self._locks, modes & ~NOWAIT, modes & SESSION_MODES
        while not ((key, mode) in self._of_session or (not lasts and covers(locks.held.get(key, 0), mode))):
            is_first = not self._has_any()
            if is_first or self.since is None:
                self.since, self.is_used = (yield from open_view(OpenView(0))).version, True
            mark, is_held, self._is_first_request = locks.mark(), False, is_first
            try:
                if isinstance((yield from self._request(key, modes)), Busy):
                    return False
                view = yield from open_view(OpenFreshView())
                if not is_first:
                    self.check(view)
                is_held = not is_revoked(view, self._node, self.since)
            finally:
                self._is_first_request = False
                if not is_held and lasts:
                    self._release((key, mode))
                elif not is_held:
                    locks.release_to(mark)
            self.is_granted = True
        if lasts:
            self._calls[key, mode] += 1
        elif self.asked[-1:] != [(key, mode)]:
            self.asked.append((key, mode))
            if key in self._adopted:
                locks.ask_again(key, mode)
        return True

    def with_asked(self, needed: Locks) -> Locks:
        """The locks that the statement needs, with those that it has `asked` for."""
        needed = needed.copy() if self.asked else needed
        for key, mode in self.asked:
            needed[key] = needed.get(key, 0) | mode
        return needed

    def _request(self, key: bytes, modes: Modes) -> Steps[object]:
        if not modes & SESSION_MODES:
            self._of_transaction[key] = None
            return (yield from self._locks.acquire({key: modes}))
        self._of_session.add((key, modes & ~NOWAIT))
        return (yield Lock(self._locks.holder(), {key: modes}, self._locks.timeout_ms))

    def unlock(self, key: bytes, mode: Modes) -> bool:
        """Undo one call of `lock` for the session. False if there is none."""
        lock = key, mode
        count = self._counts[lock] + self._calls[lock]
        if not count:
            name = "ExclusiveLock" if mode == SESSION_EXCLUSIVE else "ShareLock"
            self.warnings.append(f"you don't own a lock of type {name}")
            self.is_used = True
            return False
        self._calls[lock] -= 1
        if count == 1:
            self._release(lock)
        return True

    def unlock_all(self) -> None:
        """Release all locks of the session level."""
        for lock in sorted(self._of_session | self._counts.keys()):  # An earlier run may have released them.
            self._calls[lock] = -self._counts[lock]
            self._release(lock)

    def _release(self, lock: _Lock) -> None:
        if lock in self._of_session:
            self._of_session.remove(lock)
            self._locks.releases.append((Release(self._locks.pid, {lock[0]: ALL_MODES & ~lock[1]}), True))

    # --- statements and commits ---------------------------------------------------------------------------------------

    def check(self, view: ReadView) -> None:
        """Raises `AdvisoryLocksLostError` if the client relies on locks that it has lost."""
        if self.since is not None and is_revoked(view, self._node, self.since) and self._has_any():
            self.is_lost = True
        if self._databases and self.has_in_dropped_database(view):
            self.is_lost = True
        if self.is_lost or self.must_tell:
            raise locks_lost()

    def note_told(self) -> None:
        """The statement ends with the error of `check`. Raising it is not enough: another error can replace it."""
        self._has_told = self.is_used

    def view_of_grant(self) -> Steps[ReadView]:
        """A view with everything that the earlier holders of the granted locks have committed."""
        self.is_granted = False
        return open_view(OpenView(0))

    def fence(self, transaction: Transaction) -> None:
        """Let the transaction commit only while the session has its locks. Raises the error of `check`."""
        if self.since is not None and (keys := self._keys()):
            self.check(transaction.view)
            named = revocation_key(self._node), *sorted(keys)
            transaction.reads.keys.update(dict.fromkeys(named))  # `add_key` could hide them from the gate in ranges.

    def run_again(self) -> None:
        """Forget the calls of the statement's last run. Its locks stay, since the next run will ask for them."""
        self._calls = Counter(dict.fromkeys(self._calls, 0))
        self.asked, self.warnings = [], []

    @property
    def has_new_for_session(self) -> bool:
        """Whether the running statement has taken a lock that outlasts it."""
        return any(calls > 0 for calls in self._calls.values())

    def unlocks(self) -> tuple[tuple[bytes, Modes, int], ...]:
        """Each key and mode of the session level that the running statement has unlocked, and how often."""
        return tuple((*lock, -calls) for lock, calls in self._calls.items() if calls < 0)

    def note_undone_unlocks(self) -> bool:
        """Set `is_lost`, and return True, if a run that was undone has released a lock that the last run has kept.

        Releasing only at the end of the statement instead would deadlock routines that unlock and then wait.
        """
        gone = (lock for lock in self._calls if lock not in self._of_session)
        is_misled = any(self._counts[lock] and self._counts[lock] + self._calls[lock] > 0 for lock in gone)
        self.is_lost |= is_misled
        return is_misled

    def check_runs(self) -> None:
        """Raises `AdvisoryLocksLostError` if the last run has worked without a lock that it relies on."""
        if self.note_undone_unlocks():
            raise locks_lost()

    def settle(self) -> None:
        """Call this after a statement, and after `is_lost` was set. Then the transaction must have ended."""
        if self._has_told:
            self.must_tell = False
        elif self.is_lost:
            self.must_tell |= bool(self._of_session or self._released) or self.note_undone_unlocks()
        if self.is_lost:
            self.unlock_all()
            self._released = {}
        for lock, calls in self._calls.items():
            self._counts[lock] += calls
            if self._counts[lock] <= 0 or lock not in self._of_session:
                del self._counts[lock]
                self._release(lock)
        self._calls, self.warnings, self.is_lost, self._has_told = Counter(), [], False, False
        self.asked, self._expects_unlocks = [], False
        while self._of_transaction and next(reversed(self._of_transaction)) not in self._locks.held:
            self._of_transaction.popitem()
        if not (self._of_session or self._of_transaction or self._released):
            self.since, self._databases = None, {}
        self.is_used = self.since is not None or self.must_tell
