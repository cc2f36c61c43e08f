"""The locks of a statement whose routines have subtransactions, or time limits of their own.

A statement asks for all its locks when it has run (`coordinator`). That is not enough if it matters *which* statement
of a routine waits: a handler may catch its `lock_timeout` or deadlock, or the routine has set another `lock_timeout`,
or a block that fails would give up its locks before the next wait. Such a run is *scoped*:

    a scoped run asks for its locks with NOWAIT
        all are free     nobody would have waited, so the result stands
        one is busy      run again *eagerly*: each statement of a routine waits for its locks when it ends

Invariants: the notes and guarded reads of the run's transaction have nothing of subtransactions that were rolled back.
Their locks are still acquired and their rows checked, because variables keep what was computed from them. But these
locks are released by the end of the statement, and COMMIT validates none of these rows below SERIALIZABLE.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager

from msgspec import Struct
from msgspec.structs import replace

from mynode.base.pausing import in_place, with_pauses
from mynode.base.sql_errors import DeadlockError, LockNotAvailableError, SerializationFailureError, SqlError
from mynode.mvcc.keyspace import INDEXES, ROWS, TABLE_BYTES, table_of
from mynode.mvcc.locks import ACCESS_EXCLUSIVE, FOR_NO_KEY_UPDATE, LockNotes, Locks, covers
from mynode.mvcc.readset import ReadSet
from mynode.mvcc.side_effects import SideEffects
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.relation.catalog import Catalog
from mynode.transactions.guards import Guard
from mynode.transactions.held_locks import HeldLocks
from mynode.transactions.lock_messages import Busy
from mynode.transactions.needed_locks import Needs, shared_tables

type NeedsOf = Callable[[Transaction, Mapping[bytes, bytes | None]], Needs]
"""`needs_of` for a part of a statement, and what it has written."""
type CatchUp = Callable[[RoutineLocks, Transaction], None]
"""Gets the locks that a run needs so far, and validates it."""


class LocksFirst(Exception):
    """Ends a run before its work begins. The coordinator gets these locks, and runs the statement again."""

    def __init__(self, locks: Locks) -> None:
        self.locks = locks


class RoutineLocks(Struct, eq=False):
    """For one run of a statement. Routines use it as `mvcc.locks.Scopes`.

    An eager run begins with `is_scoped`, `is_timed` and `has_waited` set.

    Attributes:
        is_eager, is_scoped: see above.
        is_timed: whether a scoped statement has a `lock_timeout`, so that its locks cannot be left to COMMIT.
        newest: the view of the last grant of an eager run.
        has_waited: whether the run itself may have taken locks: it is eager, or has reached a side effect.
        has_effect: whether it has got past the `CatchUp` of a side effect.
        is_outdated: whether an eager run has found a row changed when it got its lock.
        busy: the rows that an eager run has found locked, and that the next run must skip.
        side_effects: see `Scopes`.
        unchecked: how many side effects may follow without another `CatchUp`.
    """

    _locks: HeldLocks
    _needs_of: NeedsOf
    _catalog: Callable[[Transaction], Catalog]
    _catch_up: CatchUp | None
    _timeout_ms: int
    side_effects: SideEffects | None
    is_eager: bool
    is_scoped: bool
    is_timed: bool
    has_waited: bool
    has_effect: bool = False
    is_outdated: bool = False
    unchecked: int = 0
    newest: ReadView | None = None
    busy: Sequence[bytes] = ()
    refused: Sequence[bytes] = ()
    _catchers: int = 0
    _outer: tuple[Transaction, ...] = ()
    """The notes that open blocks have set apart."""
    _undone: Transaction | None = None

    # --- for routines -------------------------------------------------------------------------------------------------

    def begin(self, transaction: Transaction, *, catches_waits: bool) -> Transaction:
        """See `Scopes.begin`."""
        self._catchers += catches_waits
        outer = transaction.for_statement(frozenset())
        transaction.swap_notes(outer)
        self._outer += (outer,)
        return outer

    def end(self, transaction: Transaction, begun: Transaction, *, catches_waits: bool, undoes: int | None) -> None:
        """See `Scopes.end`."""
        self._catchers -= catches_waits
        self._outer = self._outer[:-1]
        transaction.swap_notes(begun)
        if undoes is None:
            transaction.add_notes(begun)
        elif not self.is_eager:  # An eager run has had these locks, or has given up waiting for them.
            transaction.notes.wait_for_those_of(begun.notes)
            for key in with_pauses(transaction.lasting_writes.written_since(undoes)):
                if ROWS <= key < INDEXES:
                    (begun.notes.need_whole if len(key) == TABLE_BYTES else begun.notes.need)(key, FOR_NO_KEY_UPDATE)
            if self._undone is not None:
                self._undone.add_notes(begun)
            elif begun.reads or begun.notes.has_locks:
                self._undone, self.is_scoped = begun, True

    def note_statement(self) -> None:
        """See `Scopes.note_statement`."""
        if self._catchers or self._locks.timeout_ms != self._timeout_ms:
            self.is_scoped = True
            self.is_timed |= bool(self._locks.timeout_ms or self._timeout_ms)

    def only_try(self) -> None:
        """See `Scopes.only_try`."""
        self.is_scoped = True

    def lock_first(self, transaction: Transaction, tables: Iterable[bytes]) -> None:
        """See `Scopes.lock_first`. A routine is not started again for this, because it may have done much already."""
        if transaction.notes.statements <= 1:
            shared, held = shared_tables(self._catalog(transaction)), self._locks.held
            if missing := [key for key in tables if key in shared and not covers(held.get(key, 0), ACCESS_EXCLUSIVE)]:
                raise LocksFirst(dict.fromkeys(sorted(missing), ACCESS_EXCLUSIVE))

    @contextmanager
    def waiting(self, transaction: Transaction) -> Iterator[None]:
        """See `Scopes.waiting`."""
        notes, writes = transaction.notes, transaction.lasting_writes
        part, savepoint = self.begin(transaction, catches_waits=False), writes.savepoint()
        skipped_before, notes.skips_locked = notes.skips_locked, False
        has_result = False
        try:
            yield
            has_result = True
        except SqlError as error:  # It may be due to a row that another transaction is changing.
            has_result = not isinstance(error, (LockNotAvailableError, SerializationFailureError))
            raise
        finally:
            part.notes.skips_locked, notes.skips_locked = notes.skips_locked, skipped_before
            self._outer = self._outer[:-1]
            transaction.swap_notes(part)
            try:
                transaction.add_notes(part)
                if has_result:
                    part.notes.is_explicit = notes.is_explicit
                    self._acquire(part, writes.written_since(savepoint))
            finally:
                writes.release(savepoint)

    def _acquire(self, part: Transaction, written: Mapping[bytes, bytes | None]) -> None:
        needs = self._needs_of(part, written)
        granted = in_place(self._locks.acquire(needs.locks))
        if isinstance(granted, Busy) and not part.notes.skips_locked:
            self.refused = [*self.refused, *granted.keys]
            raise _not_available(next(key for key in granted.keys if key in needs.locks), self._catalog(part))
        if isinstance(granted, Busy):
            self.busy = granted.keys
        elif granted is not None:
            self.newest = granted
            self.is_outdated |= not (needs.guard.holds(granted) and needs.definitions.holds(granted))
            if needs.awaited is not None:  # A row that others merely update all the time is still in its way.
                self.is_outdated |= None in map(granted.get, with_pauses(needs.awaited.reads.keys))
        if self.busy or self.is_outdated:  # No handler catches this.
            raise SerializationFailureError("the statement must run again")

    def once[T](self, transaction: Transaction, subject: Hashable, arguments: object, perform: Callable[[], T]) -> T:
        """See `Scopes.once`."""
        if self._catch_up is None or (effects := self.side_effects) is None:  # A cursor has outlived its run.
            return perform()
        if not self.unchecked:
            self._catch_up(self, self._so_far(transaction))
            self.has_effect = True
        else:
            self.unchecked -= 1
        return effects.once(subject, arguments, perform)

    def _so_far(self, transaction: Transaction) -> Transaction:
        """The run, with the reads and the notes of all its open blocks."""
        whole = transaction.with_later_writes().for_statement(frozenset())
        whole.notes = replace(transaction.notes)
        whole.notes.swap(LockNotes())
        for part in *self._outer, transaction:
            whole.notes.add(part.notes)
            whole.reads.add_all(part.reads)
        return whole

    # --- for the coordinator ------------------------------------------------------------------------------------------

    def finish(self, answer: object) -> None:
        """The run has ended with this result or error. Raises the error if it has ended a wait."""
        self._locks.timeout_ms, self._catch_up, self.side_effects = self._timeout_ms, None, None
        if self.has_waited and isinstance(answer, (DeadlockError, LockNotAvailableError)):
            raise answer

    @property
    def has_undone(self) -> bool:
        """Whether `with_undone` adds anything."""
        return self._undone is not None

    def with_undone(self, needs: Needs) -> Needs:
        """The needs of the statement, with what the subtransactions that were rolled back need until it ends."""
        if self._undone is None:
            return needs
        undone, reads = self._needs_of(self._undone, {}), ReadSet(is_exact=True)
        for guard in needs.definitions, undone.definitions, undone.guard:
            reads.add_all(guard.reads)
        locks: Locks = needs.locks.copy()
        for key, modes in with_pauses(undone.locks.items()):
            locks[key] = locks.get(key, 0) | modes
        definitions = Guard(needs.definitions.version, reads, undone.guard.predicates)
        return replace(needs, locks=locks, definitions=definitions)


def _not_available(key: bytes, catalog: Catalog) -> LockNotAvailableError:
    (table,) = shared_tables(catalog)[table_of(key)]
    what = "relation" if len(key) == TABLE_BYTES else "row in relation"
    return LockNotAvailableError(f'could not obtain lock on {what} "{table.name}"')
