"""The locks that one transaction holds, in the order in which it got them, so that a savepoint can release some."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Set
from dataclasses import dataclass, field
from itertools import islice
from typing import Final

from mynode.base.errors import NodeBusyError
from mynode.base.ids import NodeId, SessionId
from mynode.base.invariant import unreachable
from mynode.base.limits import LOCK_REQUEST_BYTES, LOCKS_PER_REQUEST
from mynode.base.pausing import pause_if_due
from mynode.base.tape import Tape
from mynode.mvcc.keyspace import LOADS, TABLE_BYTES, load_key
from mynode.mvcc.locks import (
    ACCESS_SHARE,
    AWAIT,
    BY_NAME,
    CHANGING,
    FOR_NO_KEY_UPDATE,
    FOR_UPDATE,
    HELD,
    NOT_HELD,
    NOWAIT,
    SESSION_MODES,
    Locks,
    Modes,
    covers,
)
from mynode.mvcc.view import ReadView
from mynode.mvcc.writeset import WriteSet
from mynode.transactions.effects import Lock, Steps
from mynode.transactions.gate import FENCE
from mynode.transactions.lock_messages import Announce, Busy, Holder, Release, ReleaseAgain

type Releases = list[tuple[Release | Announce, bool]]
"""Releases and announcements, each with whether it is urgent."""

_KEPT: Final = FENCE, LOADS
_LOADING: Final = FOR_NO_KEY_UPDATE | CHANGING


@dataclass(slots=True)
class NodeLocks:
    """What the sessions of a node share with each other and with its lock client.

    Attributes:
        claims: who has asked for a row with NOWAIT, and still holds it.
        locked_tables, loaded_tables: the leader's last `TablesLocked`.
        loads: the write sets of the loads, by the keys of their locks; see `transactions.load_probes`.
        expected: for each place, how many clients report locks there; see `session.relay.Holding`.
    """

    claims: dict[bytes, HeldLocks] = field(default_factory=dict)
    locked_tables: Set[bytes] = frozenset()
    loaded_tables: Set[bytes] = frozenset()
    loads: dict[bytes, WriteSet] = field(default_factory=dict)
    expected: Counter[NodeId] = field(default_factory=Counter)


class HeldLocks:
    """Acquiring is an effect. Releasing never waits: the session's actor sends `releases` before anything else.

    A lock counts as held from the moment it is requested. So releasing it also withdraws the request, whatever the
    leader has done with it meanwhile. ACCESS SHARE alone may only have been announced, so `acquire` asks for it again.

    Attributes:
        session, sequence: the current statement; see `Holder`.
        timeout_ms: its `lock_timeout`.
        releases: those that are not sent yet.

    Invariant: undoing `_undo` from the end leaves `held` empty.
    """

    __slots__ = (
        "_asked_again",
        "_claims",
        "_fences",
        "_loads",
        "_own_claims",
        "_tape",
        "_undo",
        "held",
        "node",
        "pid",
        "releases",
        "sequence",
        "session",
        "timeout_ms",
    )

    def __init__(self, pid: int, node: NodeLocks, tape: Tape | None = None) -> None:
        self.pid, self.node, self._tape = pid, node, tape
        self._claims = node.claims
        self._own_claims: set[bytes] = set()
        self.session: SessionId = b""
        self.sequence = 0
        self.timeout_ms = 0
        self.held: Locks = {}
        self.releases: Releases = []
        self._undo: list[tuple[bytes, Modes]] = []
        """Keys, each with the modes that it had before."""
        self._asked_again: list[tuple[int, tuple[bytes, Modes], Modes]] = []
        """For each call of `ask_again`: the place and the entry in `_undo`, and the mode."""
        self._fences: list[bytes] = []
        self._loads: list[bytes] = []
        """Its keys in `NodeLocks.loads`."""

    def holder(self, *, is_batched: bool = False) -> Holder:
        """The session with its current statement."""
        return Holder(self.pid, self.session, self.sequence, is_batched)

    @property
    def is_replay(self) -> bool:
        """Whether the current statement has run on another node before."""
        return self._tape is not None and self._tape.given is not None

    @property
    def claims(self) -> Set[bytes]:
        """The rows that the sessions of the node have claimed."""
        return self._claims.keys()

    def claimed(self, view: ReadView, key: bytes) -> Modes:
        """The modes in which another session of the node has claimed this row, unless this one holds it too.

        SKIP LOCKED leaves such a row out at once. Otherwise all workers would ask the leader for the same job, all but
        one for the next, and so on. A replay asks all the same, because it comes before such a claim.
        """
        other = self._claims.get(key)
        if other is None or key in self.held or self.is_replay:
            return 0
        return 0 if other.holder().has_committed(view) else other.held[key]

    def mark(self) -> int:
        """A point to which `release_to` returns."""
        return len(self._undo)

    def acquire(self, wanted: Locks, *, again: bool = False, is_batched: bool = False) -> Steps[ReadView | Busy | None]:
        """Get these locks; None if all are held already. After `Busy` or an error, no more are held than before.

        Args:
            again: ask for held locks too, because the gate has not found them.
            is_batched: see `Holder`.
        """
        held, missing = self.held, wanted
        if not held.keys().isdisjoint(wanted):
            missing = wanted if again else self._missing(wanted)
            if missing and self._only_change(missing):
                # Only a removed key changes the answers of those who would wait.
                is_urgent = any(modes & FOR_UPDATE for modes in missing.values())
                self._announce(dict.fromkeys(missing, CHANGING), is_urgent=is_urgent)
                return None
        if not missing:
            return None
        holder = self.holder(is_batched=is_batched)
        if self._fences:  # Commits wait for a fence, so its holder must not wait for their locks.
            answer = yield from self._request(holder, {key: modes | NOWAIT for key, modes in missing.items()})
            if not isinstance(answer, Busy) or any(missing.get(key, 0) & NOWAIT for key in answer.keys):
                return answer  # It does not wait. SKIP LOCKED still needs the fence for the row that it takes instead.
            self._reduce(dict.fromkeys(self._fences, 0))
        return (yield from self._request(holder, missing))

    def _missing(self, wanted: Locks) -> Locks:
        held, missing = self.held, wanted.copy()
        for key in held.keys() & wanted.keys():
            pause_if_due()
            if held[key] != ACCESS_SHARE and covers(held[key], wanted[key]) and not wanted[key] & BY_NAME:
                del missing[key]
        return missing

    def _only_change(self, missing: Locks) -> bool:
        """Whether they add nothing but `CHANGING` to locks that it holds, so that nobody can be in its way."""
        held = self.held
        return all(modes & CHANGING and covers(held.get(key, 0) | CHANGING, modes) for key, modes in missing.items())

    def load(self, tables: Iterable[bytes], writes: WriteSet, *, again: bool) -> Steps[ReadView | None]:
        """Get the locks of loads into these tables, and wait for the holders of the keys that are written there.

        Args:
            again: also for the tables whose locks are held already.
        """
        keys = [key for table in sorted(tables) if (key := load_key(table, self.pid)) not in self.held or again]
        self._loads += [key for key in keys if key not in self._loads]
        self.node.loads.update(dict.fromkeys(keys, writes))
        return (yield from self._ask_for_loads(keys))

    def finish_loads(self) -> Steps[None]:
        """Before COMMIT: wait for those who have locked keys of its loads since these began."""
        yield from self._ask_for_loads([key for key in self._loads if key in self.held])

    def _ask_for_loads(self, keys: list[bytes]) -> Steps[ReadView | None]:
        view = (yield from self._request(self.holder(), dict.fromkeys(keys, _LOADING))) if keys else None
        return unreachable("a load has no NOWAIT") if isinstance(view, Busy) else view

    def view_of_log(self) -> Steps[ReadView]:
        """A view with every entry that the leader has appended, even if it is not committed yet.

        A statement that may have such an entry looks for its outcome there before it waits for a lock. That entry has
        released its locks, so it would wait for its own successors. The grant of any fence brings this view.
        """
        mark = self.mark()
        view = yield from self._request(self.holder(), {FENCE: ACCESS_SHARE})
        self.release_to(mark)
        return view if isinstance(view, ReadView) else unreachable("nobody holds this fence exclusively")

    def adopt(self, node: NodeId, lasting: Locks, of_transaction: Locks) -> Steps[list[bytes]]:
        """Take over the session's locks from that node, or return the advisory locks that they lack; see `Adopt`.

        This node does not learn which rows those are. It holds a fence in their place, so that the end of the
        transaction releases them. Raises `NodeBusyError` if the session has gone on elsewhere. After an error the
        request may still succeed, and only `Orphaned` releases what it gets.
        """
        passing = {FENCE: ACCESS_SHARE} | of_transaction
        wanted = {key: passing.get(key, 0) | lasting.get(key, 0) for key in passing | lasting}
        if isinstance(answer := (yield Lock(self.holder(), wanted, 0, node)), Busy):
            if not answer.keys:
                raise NodeBusyError("the session has moved to another node")
            return answer.keys
        self._undo += [(key, 0) for key in passing]
        self.held |= passing
        return []

    def ask_again(self, key: bytes, mode: Modes) -> None:
        """A replay asks for an adopted lock. No rollback releases it yet, because the original may have retaken it."""
        entry = key, self.held[key]
        self._asked_again.append((len(self._undo), entry, mode))
        self._undo.append(entry)

    def end_replay(self) -> None:
        """From now on, a rollback to a savepoint releases the adopted locks that were asked for after it."""
        before: Locks = {}
        for place, entry, mode in self._asked_again:
            if place < len(self._undo) and self._undo[place] is entry:
                key = entry[0]
                self._undo[place] = key, before.get(key, 0)
                before[key] = before.get(key, 0) | mode
        self._asked_again = []

    def announce(self, tables: Iterable[bytes]) -> None:
        """Take ACCESS SHARE on these tables, without waiting for an answer; see `Announce`."""
        if new := {table: ACCESS_SHARE for table in tables if table not in self.held}:
            self._announce(new, is_urgent=True)

    def _announce(self, locks: Locks, *, is_urgent: bool) -> None:
        held = self.held
        for part in _parts(locks):
            for key, modes in part.items():
                self._undo.append((key, before := held.get(key, 0)))
                held[key] = before | modes
            self.releases.append((Announce(self.holder(), part), is_urgent))

    def _request(self, holder: Holder, locks: Locks) -> Steps[ReadView | Busy]:
        mark, answer, asked = len(self._undo), None, 0
        try:
            for part in _parts(locks):
                pause_if_due()
                held, undo = self.held, self._undo
                for key, modes in part.items():
                    undo.append((key, before := held.get(key, 0)))
                    held[key] = before | modes & HELD
                    asked |= modes
                    if modes & NOT_HELD == NOWAIT and len(key) > TABLE_BYTES:
                        self._claim(key)
                    if key >= FENCE:  # No prefix is higher.
                        self._fences.append(key)
                answer = None
                answer = yield Lock(holder, part, self.timeout_ms, None, self.is_replay)
                if isinstance(answer, Busy):
                    break
        finally:
            if not isinstance(answer, ReadView):
                self.release_to(mark)
            elif asked & AWAIT:
                self._forget_awaited(mark)
        return answer if isinstance(answer, (ReadView, Busy)) else unreachable(f"a lock was answered with {answer}")

    def _claim(self, key: bytes) -> None:
        if self._claims.setdefault(key, self) is self:
            self._own_claims.add(key)

    def _forget_awaited(self, mark: int) -> None:
        """Keys without modes were listed only so that a release would withdraw their request."""
        held, asked = self.held, self._undo[mark:]
        self._undo[mark:] = [each for each in asked if held[each[0]]]
        for key, _ in asked:
            if not held[key]:
                del held[key]

    def release_to(self, mark: int) -> None:
        """Release what was acquired after the mark."""
        if mark == 0:
            self.release_all()
        elif mark < len(self._undo):
            self._reduce(dict(reversed(self._undo[mark:])))
            del self._undo[mark:]

    def release_surplus(self, mark: int, needed: Mapping[bytes, Modes], *, in_modes: bool = False) -> None:
        """Release the keys that were acquired after the mark, but are not needed. Fences and loads stay.

        Args:
            in_modes: also release the modes of the other keys that are not needed, unless they cover one that is.
        """
        before = dict(reversed(self._undo[mark:]))
        surplus = {key: modes for key, modes in before.items() if key not in needed and key[:1] not in _KEPT}
        for key in before.keys() & needed.keys() if in_modes else ():
            held, kept = self.held.get(key, 0), before[key] | needed[key] & HELD
            if held != kept and held & kept == kept:
                surplus[key] = kept
        if surplus:
            self._reduce(surplus)

    def release_all(self, *, is_committed: bool = False) -> None:
        """Release everything. After a commit nobody waits for the message, since the entry has released the locks."""
        while self._loads:
            del self.node.loads[self._loads.pop()]
        if self._undo:
            while self._own_claims:
                del self._claims[self._own_claims.pop()]
            self.held, self._undo, self._fences = {}, [], []
            self.releases.append((Release(self.pid, None), not is_committed))

    def _reduce(self, kept: Locks) -> None:
        held = self.held
        for key, modes in kept.items():
            if left := held.pop(key, 0) & modes:
                held[key] = left
            elif key in self._own_claims:
                self._own_claims.remove(key)
                del self._claims[key]
            kept[key] |= SESSION_MODES
        self._fences = [key for key in self._fences if key in held]
        kind = ReleaseAgain if self.is_replay else Release
        self.releases += [(kind(self.pid, part), True) for part in _parts(kept)]


def _parts(locks: Locks) -> list[Locks]:
    """The locks in portions that neither fill a message nor keep the leader busy for long."""
    if len(locks) <= 64:
        return [locks.copy()]
    parts: list[Locks] = []
    rest = iter(locks.items())
    size = max(1, min(LOCKS_PER_REQUEST, LOCK_REQUEST_BYTES // max(map(len, locks))))
    while part := dict(islice(rest, size)):
        parts.append(part)
    return parts
