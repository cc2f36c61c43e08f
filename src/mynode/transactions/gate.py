"""The gate: every proposal passes the lock table before the leader appends it.

So locks bind everybody, although a short write outside a transaction never asks for one. The gate derives from a
command the locks that its writer would have needed, and turns it away if somebody else holds one of them.

A statement in a batch can also ask for row locks, as FOR UPDATE does. It commits at once, so it is enough that nobody
else holds them. The batch names them by keys in its read set, which validation always finds unchanged.

Locks are released when their entry is appended, not when it is applied. The gate therefore remembers the entries that
are not applied yet, and a grant names the last one that the new holder must see. A batch that one of them may have
overtaken releases its locks only once it has succeeded: its transactions would need them for the next attempt.

A *fence* is a lock on the commits of a table. Transactions do not hold it while they run; the gate alone asks for it.
Whoever takes it exclusively can check any condition on the table and commit, without waiting for open transactions.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import islice, takewhile
from typing import Final

from mynode.base.errors import ProtocolViolationError
from mynode.base.ids import LogIndex, NodeId, SessionId, Version
from mynode.base.limits import BUSY_KEYS_TOLD
from mynode.machine.commands import BatchCommand, TransactionCommand, decode_command, is_staging
from mynode.machine.outcomes import stored_outcome
from mynode.mvcc.keyspace import (
    ADVISORY,
    ASKED,
    CATALOG,
    EVENTS,
    INDEXES,
    ROWS,
    TABLE_BYTES,
    revocation_key,
    table_of,
)
from mynode.mvcc.locks import (
    ACCESS_SHARE,
    BY_NAME,
    CHANGING,
    CONFLICTS,
    FOR_KEY_SHARE,
    FOR_NO_KEY_UPDATE,
    FOR_UPDATE,
    NOWAIT,
    ROW_EXCLUSIVE,
    ROW_SHARE,
    SHARE,
    SHARE_ROW_EXCLUSIVE,
    Locks,
    Modes,
    covers,
)
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.validation import conflict
from mynode.mvcc.view import ReadView
from mynode.mvcc.writeset import Write
from mynode.transactions.lock_table import LockTable, Owner

FENCE: Final = b"\xff"
"""The first byte of a fence's key. Fences sort last, and their holders wait for nothing but other fences."""
_WEAK: Final = ACCESS_SHARE | ROW_SHARE | ROW_EXCLUSIVE | NOWAIT | CHANGING | BY_NAME
"""A holder of only these table modes depends on the table's definition, but not on all its rows."""

Commit = TransactionCommand | BatchCommand


def fence_of(key: bytes) -> bytes:
    """The fence that keeps this key from changing: that of its table, or that of the whole catalog."""
    return FENCE + (CATALOG if key[:1] == CATALOG else table_of(key))


def fences(keys: Iterable[bytes]) -> Locks:
    """The exclusive fences for these keys, in the order in which they must be taken."""
    starts = {key[:TABLE_BYTES] for key in keys}
    names = {fence_of(start) for start in starts if start[:1] in (CATALOG, ROWS, INDEXES)}
    return dict.fromkeys(sorted(names), SHARE_ROW_EXCLUSIVE)


def implied_locks(writes: Iterable[Write], present: Iterable[bytes], staged: Iterable[bytes] = ()) -> Locks:
    """The locks that these writes need, and the rows whose existence they rely on. Tables come first, fences last.

    Of `staged` writes, only the tables are known. Their transaction has asked for its row locks itself.
    """
    rows = dict.fromkeys(present, FOR_KEY_SHARE)
    tables = {table_of(key): ROW_SHARE for key in rows}
    starts = set(staged)
    for key, value in writes:
        rows[key] = FOR_UPDATE if value is None else FOR_NO_KEY_UPDATE
        starts.add(key[:TABLE_BYTES])
    rows.pop(EVENTS, None)
    tables.update((table_of(start), ROW_EXCLUSIVE) for start in sorted(starts) if start[:1] in (ROWS, INDEXES))
    return tables | rows | dict.fromkeys(fences(starts), ROW_EXCLUSIVE)


def locks_are_implied(transaction: Transaction) -> bool:
    """Whether `implied_locks` covers all that the running statement has noted."""
    return not (transaction.notes.whole or any(not_implied(transaction)))


def not_implied(transaction: Transaction) -> Iterator[tuple[bytes, Modes]]:
    """The row locks that the running statement has noted, and that `implied_locks` does not cover."""
    values = transaction.writes.values
    for key, modes in transaction.notes.wanted.items():
        if key in values:
            implied = FOR_UPDATE if values[key] is None else FOR_NO_KEY_UPDATE
        else:
            implied = FOR_KEY_SHARE if key in transaction.reads.present else 0
        if not covers(implied, modes & ~NOWAIT):
            yield key, modes


def with_asked(needed: Locks, asked: Locks) -> Locks:
    """The locks, and those on the asked rows and on their tables."""
    for key, modes in asked.items():
        needed[key] = needed.get(key, 0) | modes
        needed[table_of(key)] = needed.get(table_of(key), 0) | ROW_SHARE
    return needed


def keys_for_asked(asked: Locks, implied: Locks) -> list[bytes]:
    """The last keys of the read set of a batch, for those of the asked row locks that it does not imply."""
    return [ASKED + bytes((modes,)) + key for key, modes in asked.items() if not covers(implied.get(key, 0), modes)]


def _asked_by(command: Commit) -> Locks:
    return {key[2:]: key[1] for key in takewhile(lambda key: key[:1] == ASKED, reversed(command.reads.keys))}


def commit_of(payload: bytes) -> Commit | None:
    """The command, if it commits a transaction. The state machine deals with invalid ones."""
    try:
        command = None if is_staging(payload) else decode_command(payload)
    except ProtocolViolationError:
        return None
    return command if isinstance(command, Commit) else None


def may_need_locks(payload: bytes) -> bool:
    """False for an entry that nobody's lock can keep out, such as that with which a move fences its last node."""
    command = commit_of(payload)
    if isinstance(command, TransactionCommand):
        return bool(command.writes or command.reads.present or command.parts or command.staged)
    return command is not None


def statements_of(command: Commit) -> Iterator[tuple[SessionId, int]]:
    """The session and the sequence number of each statement that the command ends."""
    for request in command.requests if isinstance(command, BatchCommand) else (command,):
        yield request.session, request.sequence


def in_the_way(table: LockTable, command: Commit, origin: NodeId, owners: Collection[Owner]) -> Locks:
    """The locks for which the command's sessions must wait; empty if it may be appended."""
    is_batch = isinstance(command, BatchCommand)
    staged = command.staged.tables if isinstance(command, TransactionCommand) and command.staged else ()
    needed = implied_locks(command.writes, command.reads.present, staged)
    if is_batch:
        needed = with_asked(needed, _asked_by(command))
    taken = (key for key, modes in needed.items() if table.is_in_the_way(key, modes, owners, is_batch=is_batch))
    found = {key: needed[key] for key in islice(taken, BUSY_KEYS_TOLD)}
    if any(key[:1] == FENCE for key in found):  # With only some fences, it could be turned away again and again.
        found = {key: modes for key, modes in needed.items() if key[:1] == FENCE or key in found}
    if revocation_key(origin) in command.reads.keys:  # Its session had advisory locks, and must still have them.
        advisory = (key for key in command.reads.keys if key[:1] == ADVISORY)
        found |= {key: SHARE for key in advisory if not any(key in owner.held for owner in owners)}
    return found


class _Entry:
    """An entry that is not applied yet. It is decoded only if somebody is granted a lock meanwhile."""

    __slots__ = ("_changes_all", "_keys", "_payload", "index", "released")

    def __init__(self, index: LogIndex, payload: bytes | Commit, released: Sequence[Locks]) -> None:
        self.index = index
        self._payload: bytes | Commit | None = payload
        self.released = released
        self._keys: set[bytes] | None = None
        self._changes_all = False

    def command(self) -> Commit | None:
        if isinstance(self._payload, bytes):
            self._payload = commit_of(self._payload)
        return self._payload

    def concerns(self, keys: Collection[bytes]) -> bool:
        """Whether a new holder of these rows, and of weak locks on their tables, must see this entry."""
        if self._keys is None:
            command, self._keys = self.command(), set()
            if command is not None:
                self._keys.update(dict(command.writes), command.reads.present, _asked_by(command))
            held_tables = (modes & ~_WEAK for locks in self.released for key, modes in locks.items() if _is_table(key))
            self._changes_all = any(held_tables) or (command is not None and _changes_catalog(command))
            self._keys.update(*self.released)
        return self._changes_all or not self._keys.isdisjoint(keys)


def _is_table(key: bytes) -> bool:
    return len(key) == TABLE_BYTES and key[:1] == ROWS


def _changes_catalog(command: Commit) -> bool:
    """A transaction in parts may, too: its keys are not known here."""
    has_parts = isinstance(command, TransactionCommand) and bool(command.parts or command.staged)
    return has_parts or any(key[:1] == CATALOG for key, _ in command.writes[:1])


class Unapplied:
    """The entries that this leader has appended, but not applied yet.

    Args:
        inherited: the end of the log when the term began. Nothing is known about entries up to there.
    """

    def __init__(self, inherited: LogIndex) -> None:
        self._settled = self._inherited = inherited
        self._entries: deque[_Entry] = deque()

    @property
    def last_index(self) -> LogIndex:
        """The end of the log, as far as it has commands."""
        return self._entries[-1].index if self._entries else self._settled

    def add(self, index: LogIndex, payload: bytes | Commit, released: Sequence[Locks]) -> None:
        """The entry is in the log at or before `index`, and has released these locks."""
        self._entries.append(_Entry(index, payload, released))

    def applied(self, index: LogIndex) -> None:
        """The leader has applied the log up to here."""
        self._settled = max(self._settled, index)
        while self._entries and self._entries[0].index <= index:
            self._entries.popleft()

    @property
    def has_released(self) -> bool:
        """Whether one of the entries has released any locks."""
        return any(entry.released for entry in self._entries)

    def held_after(self, version: Version, key: bytes, modes: Modes) -> bool:
        """Whether an entry after this version has released a lock that conflicts with this one."""
        released = (locks for entry in self._entries if entry.index > version for locks in entry.released)
        return any(locks.get(key, 0) & CONFLICTS[modes] for locks in released)

    def may_overtake(self, batch: BatchCommand, applied: ReadView) -> bool:
        """Whether an earlier entry may make the batch fail. Those of this term's batcher never do.

        The last leader can still forward a batch. And a member can have an outcome already, if it was cancelled.
        """
        if batch.view <= self._inherited or any(stored_outcome(applied, *each) for each in statements_of(batch)):
            return True
        if applied.version > batch.view and conflict(applied.tree, batch.view, batch.reads) is not None:
            return True
        earlier = (each.command() for each in self._entries if each.index > batch.view)
        return any(
            isinstance(each, TransactionCommand) or (each is not None and each.view <= self._inherited)
            for each in earlier
        )

    def index_for(self, locks: Locks) -> LogIndex:
        """The index that a view must have reached before the new holder of these locks relies on it."""
        if not self._entries:
            return self._settled
        rows = [key for key in locks if not _is_table(key)]
        needs_all = any(
            key[:1] in (FENCE, ADVISORY) or (_is_table(key) and modes & ~_WEAK) for key, modes in locks.items()
        )
        last = next((entry.index for entry in reversed(self._entries) if needs_all or entry.concerns(rows)), 0)
        return max(last, self._settled)
