"""Lock modes, and the notes in which a running statement says which locks it needs.

The modes are PostgreSQL's, four for rows and eight for tables, with the same conflicts. Each mode is one bit, so a set
of modes is an integer. A statement never waits while it runs: it only notes locks, and `mynode.transactions` acquires
them afterwards.

A statement also waits for whatever else decides its answer, although it does not keep others from changing that later:

| its answer depends on                                    | it waits for                   | noted in           |
|----------------------------------------------------------|--------------------------------|--------------------|
| a row that is in its way, as for ON CONFLICT DO NOTHING  | whoever has written that row   | `awaited`          |
| a table in which it would change rows, but changes none  | the table's lock               | `intents`, `uses`  |
| a table that it reads                                    | an explicit LOCK TABLE         | `uses`             |
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence, Set
from contextlib import AbstractContextManager
from typing import TYPE_CHECKING, Final, Protocol, TypeAlias

from msgspec import Struct

from mynode.base.frozen import Frozen
from mynode.base.limits import MAX_ROW_LOCKS
from mynode.base.pausing import with_pauses
from mynode.mvcc.keyspace import COUNTERS, ROWS, TABLE_BYTES, crowded, table_of
from mynode.mvcc.recheck import Recheck
from mynode.mvcc.side_effects import SideEffects
from mynode.mvcc.view import ReadView

if TYPE_CHECKING:
    from mynode.mvcc.transaction import Transaction

Modes: TypeAlias = int
Locks: TypeAlias = dict[bytes, Modes]
"""Modes by the key of a row, of a unique index entry, of a catalog record or of a table (`keyspace.table_of`)."""

FOR_KEY_SHARE: Final = 1 << 0
FOR_SHARE: Final = 1 << 1
FOR_NO_KEY_UPDATE: Final = 1 << 2
FOR_UPDATE: Final = 1 << 3
ACCESS_SHARE: Final = 1 << 4
ROW_SHARE: Final = 1 << 5
ROW_EXCLUSIVE: Final = 1 << 6
SHARE_UPDATE_EXCLUSIVE: Final = 1 << 7
SHARE: Final = 1 << 8
SHARE_ROW_EXCLUSIVE: Final = 1 << 9
EXCLUSIVE: Final = 1 << 10
ACCESS_EXCLUSIVE: Final = 1 << 11
SESSION_SHARE: Final = 1 << 12
SESSION_EXCLUSIVE: Final = 1 << 13
SESSION_MODES: Final = SESSION_SHARE | SESSION_EXCLUSIVE
"""SHARE and EXCLUSIVE for advisory locks that outlast the transaction."""
SHARED_ROW_MODES: Final = FOR_KEY_SHARE | FOR_SHARE
EXCLUSIVE_ROW_MODES: Final = FOR_NO_KEY_UPDATE | FOR_UPDATE
ALL_MODES: Final = (1 << 14) - 1
NOWAIT: Final = 1 << 14
"""Not a mode: added to the modes of a request that must not wait."""
CHANGING: Final = 1 << 15
"""Added to the modes of a row that its holder has written, and of a table from which it has removed a key."""
AWAIT: Final = 1 << 16
"""Granted when nobody else is `CHANGING` the key. It is never held, so it keeps nobody out afterwards."""
NOT_HELD: Final = NOWAIT | AWAIT
HELD: Final = ~NOT_HELD
BY_NAME: Final = 1 << 17
"""Added to the modes of LOCK TABLE. It conflicts with nothing; see `transactions.locked_tables`."""

_MOST_STEPS: Final = 1_000
_NO_LOCKS: Final[Mapping[bytes, Modes]] = frozendict()

ROW_MODES: Final[Mapping[str, Modes]] = {
    "KEY SHARE": FOR_KEY_SHARE,
    "SHARE": FOR_SHARE,
    "NO KEY UPDATE": FOR_NO_KEY_UPDATE,
    "UPDATE": FOR_UPDATE,
}
TABLE_MODES: Final[Mapping[str, Modes]] = {
    "ACCESS SHARE": ACCESS_SHARE,
    "ROW SHARE": ROW_SHARE,
    "ROW EXCLUSIVE": ROW_EXCLUSIVE,
    "SHARE UPDATE EXCLUSIVE": SHARE_UPDATE_EXCLUSIVE,
    "SHARE": SHARE,
    "SHARE ROW EXCLUSIVE": SHARE_ROW_EXCLUSIVE,
    "EXCLUSIVE": EXCLUSIVE,
    "ACCESS EXCLUSIVE": ACCESS_EXCLUSIVE,
}

_STRONGEST: Final = SHARE_ROW_EXCLUSIVE | EXCLUSIVE | ACCESS_EXCLUSIVE
_CONFLICTS: Final[Mapping[Modes, Modes]] = {
    FOR_KEY_SHARE: FOR_UPDATE,
    FOR_SHARE: FOR_NO_KEY_UPDATE | FOR_UPDATE,
    FOR_NO_KEY_UPDATE: FOR_SHARE | FOR_NO_KEY_UPDATE | FOR_UPDATE,
    FOR_UPDATE: FOR_KEY_SHARE | FOR_SHARE | FOR_NO_KEY_UPDATE | FOR_UPDATE,
    CHANGING: AWAIT,
    AWAIT: CHANGING,
    ACCESS_SHARE: ACCESS_EXCLUSIVE,
    ROW_SHARE: EXCLUSIVE | ACCESS_EXCLUSIVE,
    ROW_EXCLUSIVE: SHARE | _STRONGEST,
    SHARE_UPDATE_EXCLUSIVE: SHARE_UPDATE_EXCLUSIVE | SHARE | _STRONGEST,
    SHARE: ROW_EXCLUSIVE | SHARE_UPDATE_EXCLUSIVE | _STRONGEST,
    SHARE_ROW_EXCLUSIVE: ROW_EXCLUSIVE | SHARE_UPDATE_EXCLUSIVE | SHARE | _STRONGEST,
    EXCLUSIVE: ROW_SHARE | ROW_EXCLUSIVE | SHARE_UPDATE_EXCLUSIVE | SHARE | _STRONGEST,
    ACCESS_EXCLUSIVE: ACCESS_SHARE | ROW_SHARE | ROW_EXCLUSIVE | SHARE_UPDATE_EXCLUSIVE | SHARE | _STRONGEST,
}


class _Conflicts(dict[Modes, Modes]):
    def __missing__(self, modes: Modes) -> Modes:
        plain = modes | (SHARE if modes & SESSION_SHARE else 0) | (EXCLUSIVE if modes & SESSION_EXCLUSIVE else 0)
        found = 0
        for mode, others in _CONFLICTS.items():
            found |= others if mode & plain else 0
        found |= (SESSION_SHARE if found & SHARE else 0) | (SESSION_EXCLUSIVE if found & EXCLUSIVE else 0)
        self[modes] = found
        return found


CONFLICTS: Final[Mapping[Modes, Modes]] = _Conflicts()
"""For any set of modes, the modes that conflict with one of them."""


def covers(held: Modes, wanted: Modes) -> bool:
    """Whether the held modes keep out everybody whom the wanted ones would."""
    return not CONFLICTS[wanted] & ~CONFLICTS[held]


class Predicate(Frozen):
    """A range that was read, in which only some changes matter.

    Attributes:
        matters: gets the key and the new value (None if it is deleted) of a record that has changed.
    """

    low: bytes
    high: bytes
    matters: Callable[[bytes, bytes | None], bool]


class Among(Frozen):
    """A `Predicate.matters` for the records with certain values. COMMIT checks those of one `kind` together."""

    kind: object
    values_of: Callable[[bytes], object]
    wanted: Set[object]

    def __call__(self, _key: bytes, record: bytes | None) -> bool:
        """See `Predicate.matters`."""
        return record is not None and self.values_of(record) in self.wanted


class Scopes(Protocol):
    """How routines tell the coordinator which of their statements need which locks; see `transactions.routine_locks`.

    Attributes:
        is_eager: whether each statement that may need locks must run in a `waiting` block.
        refused: the keys for which a NOWAIT has failed in such a block.
        side_effects: those of the statement, until this run ends.
    """

    is_eager: bool
    refused: Sequence[bytes]
    side_effects: SideEffects | None

    def begin(self, transaction: Transaction, *, catches_waits: bool) -> Transaction:
        """A subtransaction begins; `catches_waits` if it handles errors that end a wait. The result is for `end`."""

    def end(self, transaction: Transaction, begun: Transaction, *, catches_waits: bool, undoes: int | None) -> None:
        """The subtransaction ends. If it fails, `undoes` is the savepoint to which its writes will be rolled back."""

    def note_statement(self) -> None:
        """A statement begins that may need locks."""

    def only_try(self) -> None:
        """The order of the run's locks matters. If one of them is busy, the run is repeated eagerly."""

    def lock_first(self, transaction: Transaction, tables: Iterable[bytes]) -> None:
        """Long work on these tables is about to begin, and needs ACCESS EXCLUSIVE. The run may end here to get that."""

    def waiting(self, transaction: Transaction) -> AbstractContextManager[None]:
        """A block that waits at its end for the locks that were noted in it. Raises the errors of a wait."""

    def once[T](self, transaction: Transaction, subject: Hashable, arguments: object, perform: Callable[[], T]) -> T:
        """Perform a side effect; see `mvcc.side_effects`. Raises the errors of a wait. The run may end here."""


class LockNotes(Struct):
    """What one run of a statement has noted.

    Attributes:
        busy: keys that other transactions were found to hold in an earlier run; for SKIP LOCKED and NOWAIT.
        claimed: the modes in which others are known to hold a row, without asking the leader; for SKIP LOCKED.
        claims: every row for which `claimed` may return a mode. Not given in a batch, which validates skipped rows too.
        free: if given, SKIP LOCKED takes only these rows, as the original of a replay has done.
        recheck: the snapshot of an earlier run, if the statement keeps it.
        open_newest: at REPEATABLE READ, returns a view that is no older than the statement.
        keeps_view: whether the statement fails if what it has read changes, instead of running again.
        intents: the tables in which it looks for rows to change or to lock, with the modes that this needs.
        uses: tables with modes: ACCESS SHARE if it reads them, ROW EXCLUSIVE if it may insert rows, and ROW SHARE if
            it looks for the other end of a foreign key there.
        awaited: the rows on whose existence its answer depends. Beyond `limits.MAX_ROW_LOCKS`, their tables.
        wanted: the locks that it needs beyond those on the rows that it writes.
        whole: the tables in which it needs more than `limits.MAX_ROW_LOCKS` allows, with the modes of these rows.
        is_explicit: whether some of them cannot be derived from its reads and writes, as with FOR UPDATE.
        is_compound: whether it consists of several changes, as with WITH and MERGE.
        is_merge: whether it is a MERGE.
        skipped: the rows that SKIP LOCKED has left out.
        predicates: see `Transaction.for_search_in`. Exclusion constraints note them at every isolation level.
        reads_exactly: whether the read set must end at the last row that was used, because any later one can conflict.
        builds_online: whether the session builds an index of a big table in batches, while others write to it.
        are_ignored: whether nobody will ask for these locks, as for a plain query in a transaction.
        is_read_only: whether a routine or `set_config` has made the transaction READ ONLY during the statement.
        is_trial: whether it runs only to choose an error, and so must have no side effects.
        is_copy: whether it inserts rows of a COPY.
        loaded: the tables that earlier statements have made loaded; see `transactions.loads`.
        statements: how many statements have begun; functions and triggers run more than one.
        steps: for the first statements of routines that need locks, how many keys were written when they began.
        step_of: how many `steps` had begun when a key was first `wanted` exclusively, or else at all.
        scopes: given if a coordinator runs the statement.
        skips_locked: whether it has SKIP LOCKED.
        shared_at: the earlier `step_of` a key that was shared before it was wanted exclusively.
    """

    busy: Set[bytes] = frozenset()
    claimed: Callable[[ReadView, bytes], Modes] | None = None
    claims: Set[bytes] = frozenset()
    free: Set[bytes] | None = None
    recheck: Recheck | None = None
    open_newest: Callable[[], ReadView] | None = None
    intents: Mapping[bytes, Modes] = _NO_LOCKS
    uses: frozenset[tuple[bytes, Modes]] | set[tuple[bytes, Modes]] = frozenset()
    awaited: dict[bytes, None] | None = None
    wanted: Locks = {}
    whole: Locks = {}
    keeps_view: bool = False
    is_explicit: bool = False
    is_compound: bool = False
    is_merge: bool = False
    skipped: list[bytes] = []
    predicates: list[Predicate] = []
    reads_exactly: bool = False
    builds_online: bool = False
    are_ignored: bool = False
    is_read_only: bool = False
    is_trial: bool = False
    is_copy: bool = False
    loaded: Set[bytes] = frozenset()
    statements: int = 0
    steps: list[int] = []
    step_of: dict[bytes, int] = {}
    scopes: Scopes | None = None
    skips_locked: bool = False
    shared_at: dict[bytes, int] = {}
    _has_wanted: bool = False
    _most: int = MAX_ROW_LOCKS

    def begin_step(self, written: int) -> None:
        """A statement of a routine begins, after so many keys of `WriteSet.values`. Its locks follow the others."""
        steps = self.steps
        if len(steps) < _MOST_STEPS and (not steps or steps[-1] != written or self._has_wanted):
            steps.append(written)
            self._has_wanted = False

    def need(self, key: bytes, modes: Modes) -> None:
        """Note a lock that goes with a read or a write."""
        wanted = self.wanted
        before = wanted.get(key, 0)
        wanted[key] = before | modes
        if self.steps and (not before or (modes & EXCLUSIVE_ROW_MODES and not before & EXCLUSIVE_ROW_MODES)):
            if before:
                self.shared_at[key] = self.step_of.get(key, 0)
            self.step_of[key], self._has_wanted = len(self.steps), True
        if len(wanted) > self._most:
            self._escalate()

    def need_all(self, keys: Sequence[bytes], modes: Modes) -> None:
        """Like `need` for each of these keys of one table."""
        if (table := table_of(keys[0])) in self.whole or (self.is_copy and table in self.loaded):
            self.need_whole(table, modes)
        else:
            for key in keys:
                self.need(key, modes)

    def use(self, table: bytes, modes: Modes) -> None:
        """Add to `uses`, which may be that of a plan so far."""
        if not isinstance(uses := self.uses, set):
            uses = self.uses = set(uses)
        uses.add((table, modes))

    def wait_for(self, key: bytes) -> None:
        """Note that the answer is not final while another transaction has changed this row."""
        if (awaited := self.awaited) is None:
            awaited = self.awaited = {}
        awaited[key if len(awaited) < MAX_ROW_LOCKS else table_of(key)] = None

    def wait_for_those_of(self, other: LockNotes) -> None:
        """Add the `awaited` rows of a part of the statement."""
        for key in with_pauses(other.awaited) if other.awaited else ():
            self.wait_for(key)

    def need_whole(self, table: bytes, modes: Modes) -> None:
        """Note that too many rows of the table need these modes."""
        self.whole[table] = self.whole.get(table, 0) | modes

    def _escalate(self) -> None:
        """Move the rows of the tables that have the most to `whole`. Those with NOWAIT must be asked for by name."""
        wanted, whole = self.wanted, self.whole
        rows = [key for key, modes in with_pauses(wanted.items()) if modes < ACCESS_SHARE and ROWS <= key < COUNTERS]
        counts = Counter([key[:TABLE_BYTES] for key in with_pauses(rows)])
        prefixes = crowded(counts, MAX_ROW_LOCKS // 16) | {key for key in counts if table_of(key) in whole}
        moved = (key for key in with_pauses(rows) if key[:TABLE_BYTES] in prefixes)
        for prefix, modes in {(key[:TABLE_BYTES], wanted.pop(key)) for key in moved}:
            self.need_whole(table_of(prefix), modes)
        self.step_of.clear()
        self.shared_at.clear()
        self._most = 2 * len(wanted) + MAX_ROW_LOCKS // 8

    @property
    def has_locks(self) -> bool:
        """Whether `swap` would hand over anything."""
        return bool(self.wanted or self.whole or self.intents or self.predicates or self.uses or self.awaited)

    def swap(self, other: LockNotes) -> None:
        """Exchange the notes from which locks follow, so that those of a part of the statement stay apart."""
        self.wanted, other.wanted = other.wanted, self.wanted
        self.whole, other.whole = other.whole, self.whole
        self.intents, other.intents = other.intents, self.intents
        self.predicates, other.predicates = other.predicates, self.predicates
        self.uses, other.uses = other.uses, self.uses
        self.awaited, other.awaited = other.awaited, self.awaited

    def add(self, other: LockNotes) -> None:
        """Add what `swap` has set apart."""
        wanted = self.wanted
        for key, modes in with_pauses(other.wanted.items()) if other.wanted else ():
            wanted[key] = wanted.get(key, 0) | modes
        for table, modes in other.whole.items():
            self.need_whole(table, modes)
        self.intents = {**self.intents, **other.intents} if self.intents else other.intents
        self.predicates += other.predicates
        for table, modes in other.uses:
            self.use(table, modes)
        self.wait_for_those_of(other)
        if len(wanted) > self._most:
            self._escalate()

    def ask(self, key: bytes, modes: Modes) -> None:
        """Note a lock that the statement asks for."""
        self.need(key, modes)
        self.is_explicit = True
