"""The coordinator of one transaction: the loop that runs each statement that writes or locks, and the commit.

    run the statement on the transaction's view, without waiting for anybody
    acquire the locks that it turns out to need; the grant brings a newer view
    is what the statement relies on unchanged there?
        yes   done
        no    undo it, keep the locks, move to that view, and run it again

Only the rewrite of a table takes its lock first (`Scopes.lock_first`), since running it twice would take too long.
And a run gets its locks so far before a side effect that it could not undo (`mvcc.side_effects`).

| level                  | view                           | may move to a newer one    | validated at COMMIT |
|------------------------|--------------------------------|----------------------------|---------------------|
| READ COMMITTED         | a fresh one for each statement | always                     | guards              |
| REPEATABLE READ        | one                            | never                      | guards              |
| SERIALIZABLE, raised   | one                            | never                      | every read          |
| SERIALIZABLE, lenient  | one                            | if no earlier read changed | every read          |

A write by key may leave the proof that its view was fresh to a later statement; see `unconfirmed`.

At every level, changes of the schema have a guard of their own (`schema_locks`). A statement that must move but may
not fails with 40001.

SERIALIZABLE is *raised* if the session's default is weaker. The program then knows PostgreSQL's levels, and gets their
behaviour. As the default it is *lenient*, because programs may expect 40001 from COMMIT alone: a *plain* write, which
asks for no lock by name, goes without locks if they cannot help it, and validation decides at COMMIT.

PostgreSQL locks each row when it reaches it, and evaluates only that row again if it has changed. Running the whole
statement again keeps the executor free of waits, and needs one message for all locks. At READ COMMITTED it has the same
result, because the statement keeps its snapshot for everything but those rows (`mvcc.recheck`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, KeysView, Mapping, Sequence, Set
from dataclasses import replace
from enum import Enum
from functools import partial
from itertools import chain
from operator import itemgetter
from types import NoneType
from typing import Any, Final

from msgspec import Struct

from mynode.base.errors import QueryMemoryError, ScatteredWritesError
from mynode.base.ids import LogIndex, SessionId, Version
from mynode.base.limits import (
    MAX_READ_SET_BYTES,
    MAX_READ_SET_ITEMS,
    MAX_ROW_LOCKS,
    OPTIMISTIC_WRITES,
    SHORT_TRANSACTION_BYTES,
)
from mynode.base.pausing import in_place, with_pauses
from mynode.base.sql_errors import (
    DeadlockError,
    ExclusionViolationError,
    ForeignKeyViolationError,
    ProgramLimitExceededError,
    SerializationFailureError,
    SqlError,
    UniqueViolationError,
)
from mynode.machine.commands import Staged, TransactionCommand
from mynode.machine.outcomes import Committed, Outcome, may_commit_later, stored_outcome
from mynode.mvcc import row_versions
from mynode.mvcc.keyspace import CATALOG, COUNTERS, ID_OFFSET, ROWS, TABLE_BYTES, table_of
from mynode.mvcc.locks import ACCESS_SHARE, NOWAIT, Locks, Modes, Predicate
from mynode.mvcc.readset import ReadSet
from mynode.mvcc.recheck import Recheck
from mynode.mvcc.retention import watermark
from mynode.mvcc.side_effects import SideEffects
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.relation.catalog import Catalog
from mynode.relation.databases import was_dropped
from mynode.relation.keys import CATALOG_END
from mynode.transactions import lock_order
from mynode.transactions.advisory import AdvisoryLocks
from mynode.transactions.effects import SNAPSHOT, OpenFreshView, OpenView, Proof, Steps, offer, open_view
from mynode.transactions.gate import FENCE, fences, implied_locks, locks_are_implied
from mynode.transactions.guards import Guard, all_hold, fit, merged
from mynode.transactions.held_locks import HeldLocks
from mynode.transactions.large_commits import fold, needs_staging, send_ahead, stage
from mynode.transactions.lock_messages import Busy, TurnedAway
from mynode.transactions.schema_locks import SchemaGuard
from mynode.transactions.unconfirmed import Unconfirmed, unproven, with_write
lazy from mynode.transactions import loads
lazy from mynode.transactions.needed_locks import Needs, keys_of_rows, needs_of, rows_of_locked_tables, shared_tables
lazy from mynode.transactions.routine_locks import LocksFirst, RoutineLocks

_THOROUGH_RUNS: Final = 2
"""So many runs of a statement are repeated even if only its searches have changed; a busy table always changes."""
_RUNS_WITH_ROW_LOCKS: Final = 8
"""After so many runs whose rows had changed, a statement locks its tables."""
_DEPENDENCIES: Final = "read/write dependencies among transactions"
_OF_VALUES: Final = "22", "23"
"""The classes of the errors that are about values and rows. Any other error may be due to any part of the catalog."""
_GUARDS_COMPARED: Final = 16
"""A guard of whole tables is not kept if one of so many before it says the same."""
_LOCKS_PER_EFFECT: Final = 256
"""A run with more locks is not validated before each of its side effects, since that would take quadratic time."""
_NO_TABLES: Final = frozenset[bytes]()
_table_of_use: Final = itemgetter(0)


class Level(Enum):
    """The isolation levels, by their names in SQL."""

    READ_COMMITTED = "read committed"
    REPEATABLE_READ = "repeatable read"
    SERIALIZABLE = "serializable"


class Submission(Struct):
    """A statement that ends a transaction, and what is known about its earlier attempts.

    Attributes:
        session, sequence, floor: see `TransactionCommand`.
        is_unsure: whether this node has sent an entry for it that may still be applied.
    """

    session: SessionId
    sequence: int
    floor: Version
    is_unsure: bool = False


class _Runs(Struct):
    """What the runs of one statement pass on to the next.

    Attributes:
        savepoint, mark: where the statement began, in the write set and in `HeldLocks`.
        is_first_write: whether its transaction had written nothing before.
        side_effects: those of its runs, and what sequences have told them.
        proof: given if it has begun on a `LeadersView`, until a fresh view confirms or replaces that.
        busy: the rows that others were found to hold, for NOWAIT and SKIP LOCKED, as of the version `busy_since`.
        count, restarts: how many runs there were, and how many of them found their rows changed.
        recheck: what the next run keeps of the first snapshot.
        is_eager: see `routine_locks`.
        newest: the view of the last grant within an eager run. The next run holds those locks, so it gets no grant.
    """

    savepoint: int
    mark: int
    is_first_write: bool
    side_effects: SideEffects
    proof: Proof | None
    busy: set[bytes] = set()
    busy_since: Version = 0
    count: int = 0
    restarts: int = 0
    recheck: Recheck | None = None
    is_eager: bool = False
    newest: ReadView | None = None


class _Run[T](Struct):
    """One run of a statement.

    Attributes:
        statement: the transaction, with the reads and the notes of this run alone.
        answer: its result, or its error, which may only be due to an outdated view.
        written: see `WriteSet.written_since`.
        is_plain: whether it can do without locks: its reads are validated, and the gate can derive its locks.
    """

    statement: Transaction
    routines: RoutineLocks
    answer: tuple[T] | SqlError
    has_failed: bool
    written: Mapping[bytes, bytes | None]
    is_plain: bool

    def result(self) -> T:
        """Raises its error."""
        if isinstance(self.answer, SqlError):
            raise self.answer
        return self.answer[0]


class _Stopped(Exception):
    """Ends a run before a side effect, because it has found a lock busy or is outdated. No handler catches it."""

    def __init__(self, run: _Run[Any], needs: Needs, granted: ReadView | Busy) -> None:
        self.run, self.needs, self.granted = run, needs, granted


def serialization_failure(level: Level, why: str = "concurrent update") -> SerializationFailureError:
    """The error for a transaction that cannot continue at its level."""
    hint = "Run the whole transaction again; it may then succeed."
    if level is Level.SERIALIZABLE:
        hint += (
            " If the application expects PostgreSQL's default level, run once:"
            " ALTER SYSTEM SET default_transaction_isolation = 'read committed'"
        )
    return SerializationFailureError(f"could not serialize access due to {why}", hint=hint)


class Coordinator:
    """One transaction at one level.

    Args:
        transaction: its view and its writes. At SERIALIZABLE, also everything that it has read.
        locks, advisory: the locks of its session.
        committed_catalog: returns the catalog in a transaction's view, without the transaction's own changes.

    Attributes:
        keeps_view: whether a statement fails rather than run again on a newer view; see the table above.
        may_move: false while open cursors read the view of a SERIALIZABLE transaction.
        skips_locks: whether small plain writes leave their locks to the gate. Only at SERIALIZABLE.
        is_explicit: whether it began with BEGIN. Otherwise a statement that only reads waits for no LOCK TABLE.
        is_by_key: whether the plan of the running statement `writes_by_key`.
        unconfirmed: its writes whose counts are not confirmed yet.
        side_effects: outside a transaction block, those of the earlier attempts at its only statement.

    Invariant: a statement that raises leaves no writes and no locks behind.
    """

    __slots__ = (
        "_advisory",
        "_committed_catalog",
        "_final",
        "_guards",
        "_large",
        "_loaded",
        "_loads",
        "_room",
        "_schema",
        "_unlocked",
        "is_by_key",
        "is_explicit",
        "keeps_view",
        "level",
        "locks",
        "may_move",
        "side_effects",
        "skips_locks",
        "transaction",
        "unconfirmed",
    )

    def __init__(
        self,
        transaction: Transaction,
        level: Level,
        locks: HeldLocks,
        committed_catalog: Callable[[Transaction], Catalog],
        advisory: AdvisoryLocks | None = None,
    ) -> None:
        self.transaction = transaction
        self.level = level
        self.locks = locks
        self._advisory = advisory
        self.keeps_view, self.may_move, self.skips_locks = level is Level.REPEATABLE_READ, True, False
        self.is_explicit = self.is_by_key = False
        self.unconfirmed: Sequence[Unconfirmed] = ()
        self.side_effects: SideEffects | None = None
        self._committed_catalog = committed_catalog
        self._guards: list[Guard] = []
        self._large: Set[bytes] = frozenset()
        self._loaded: Set[bytes] = frozenset()
        self._room = MAX_ROW_LOCKS
        """See `needs_of`."""
        self._loads: Guard | None = None
        """The guard of the loaded tables. It follows the view, so that the rows which others change can be updated."""
        self._unlocked: dict[bytes, bytes | None] = {}
        """The writes whose locks were left to the gate."""
        self._schema: SchemaGuard | None = None
        self._final: Transaction | None = None
        if level is not Level.SERIALIZABLE:
            transaction.records_searches = False
            opening = ReadSet()
            opening.add_all(transaction.reads)
            self._guards.append(Guard(transaction.version, opening))

    # --- views and savepoints -----------------------------------------------------------------------------------------

    def move_to(self, view: ReadView) -> bool:
        """Continue on a newer view, unless a read that will be validated differs there. Returns whether it does.

        Raises `UniqueViolationError` if that view has a key that a load has written, too; see `loads`.
        """
        transaction, schema = self.transaction, self._schema
        if schema is not None and (schema := schema.at(view, transaction.writes)) is None:
            return False
        if self.level is Level.SERIALIZABLE:
            if not (self.may_move and transaction.record_reads and self._all_reads(transaction).holds(view)):
                return False
        elif view.version != transaction.version and 2 * self._guards[0].version < view.version + watermark(view):
            # Soon they could not be checked any more.
            self._guards = [replace(each, version=view.version) if each.holds(view) else each for each in self._guards]
        self._check_loads(view)
        if self._loads is not None and self._loads.version < view.version:
            self._check_duplicates_in(view, [self._loads])
        transaction.see(view)
        self._schema = schema
        return True

    def confirm(self, fresh: ReadView) -> None:
        """Confirm the counts so far. If that is impossible, this and all later calls raise an error 40001."""
        for each in self.unconfirmed:
            if not each.is_confirmed_by(fresh):
                raise serialization_failure(self.level, "a concurrent update under another leader")
        self.unconfirmed = ()

    def wait_until_confirmed(self) -> Steps[None]:
        """`confirm`, with a fresh view if that is needed."""
        if unproven(self.unconfirmed):
            self.confirm((yield from open_view(SNAPSHOT)))
        self.unconfirmed = ()

    def let_go_of_view(self) -> None:
        """See `Transaction.let_go_of_view`."""
        self.transaction.let_go_of_view()
        if self._schema is not None:
            self._schema.copy_records()

    def _check_loads(self, view: ReadView) -> None:
        """Move the guard of the loaded tables to the view. If it fails there, it stays for COMMIT to report."""
        if self._loads is not None and self._loads.version < view.version and self._loads.holds(view):
            self._loads = replace(self._loads, version=view.version)

    def savepoint(self) -> int:
        """Set a savepoint in the write set. The result is for `rollback_to`."""
        self.transaction.writes.savepoint()
        return len(self._guards)

    def rollback_to(self, number: int, guards: int) -> None:
        """Undo the writes after a savepoint. What SERIALIZABLE has read is still validated."""
        self.transaction.writes.rollback_to(number)
        if self.level is not Level.SERIALIZABLE:
            del self._guards[guards:]

    # --- statements ---------------------------------------------------------------------------------------------------

    def run[T](self, work: Callable[[Transaction], T], proof: Proof | None = None) -> Steps[T]:
        """Run a statement until it has its locks and its result is valid. `work` can be called several times.

        `proof` is that of a `LeadersView`; see `unconfirmed`.

        Raises the errors of `work` and of `Lock`, or `SerializationFailureError`.
        """
        writes, mark = self.transaction.writes, self.locks.mark()
        if self._schema is not None:  # A transaction that has let go of its view can find itself on a newer one.
            self._schema = self._schema_at(self._schema, self.transaction.view)
        savepoint = writes.savepoint()
        try:
            runs = _Runs(savepoint, mark, not writes, self.side_effects or SideEffects(), proof)
            result = yield from self._run_until_valid(work, runs)
            if self._advisory is not None and self._advisory.is_used:
                self._advisory.check_runs()
        except BaseException:
            writes.rollback_to(savepoint)
            self.locks.release_to(mark)
            raise
        else:
            return result
        finally:
            writes.release(savepoint)

    def _run_until_valid[T](self, work: Callable[[Transaction], T], runs: _Runs) -> Steps[T]:
        """The loop at the top of this module."""
        while True:
            try:
                run = self._run_to_end(work, runs)
            except LocksFirst as first:
                self._undo(runs)
                yield from self._lock_first(first.locks, runs)
                continue
            except _Stopped as stopped:
                self._undo(runs)
                yield from self._after_stop(work, stopped, runs)
                continue
            except ProgramLimitExceededError, QueryMemoryError:
                if (yield from self._has_had_fresh_view(runs)):
                    raise
                continue
            is_more_than_count = runs.proof is not None and (run.has_failed or not run.written or not self.is_by_key)
            if is_more_than_count and not (yield from self._has_had_fresh_view(runs)):
                continue
            if run.is_plain and not self._gains_from_locks(run):
                return self._without_locks(run, runs, run.written)

            kept = self._needs_of_run(run, runs)
            if runs.recheck is not None and _has_unproven_rows(run, kept):
                self._undo(runs)
                runs.recheck = None
                continue
            needs, only_tries = run.routines.with_undone(kept), run.routines.is_scoped and not runs.is_eager
            try:
                granted = (yield from self._acquire(run.statement, needs, not only_tries)) or runs.newest
            except DeadlockError:
                if not (run.is_plain and needs.large) or run.statement.notes.intents:  # Others may hold its rows.
                    raise
                self._keep_count(needs)  # Two loads of one table both want all of it, but may well have other keys.
                return self._without_locks(run, runs, {})

            if isinstance(granted, Busy):
                self._undo(runs)
                yield from self._get_around(granted, needs, runs, has_only_tried=only_tries)
            elif granted is None or self._is_valid(run, needs, granted, runs.restarts):
                self._keep(run, needs, granted)
                return self._conclude(run, runs, kept, granted)
            elif not run.is_plain or self.move_to(granted):
                self._undo(runs)
                self._restart(work, run, runs, needs, granted)
            elif run.routines.is_outdated:  # It cannot move, so COMMIT will fail. But this run was cut short.
                self._undo(runs)
                runs.is_eager, runs.newest = False, None
            else:
                return self._without_locks(run, runs, {} if needs.large else run.written)

    def _has_had_fresh_view(self, runs: _Runs) -> Steps[bool]:
        """If that is not known, wait for a fresh view. After an election, undo the run and move to that view."""
        if runs.proof is None:
            return True
        term, runs.proof = runs.proof.term, None
        self.confirm(fresh := (yield from open_view(SNAPSHOT)))
        if fresh.term != term:
            self._undo(runs)
            self._in_same_database(fresh)
            runs.recheck = runs.newest = None
            if not self.move_to(fresh):
                raise serialization_failure(self.level)
        return fresh.term == term

    def _lock_first(self, locks: Locks, runs: _Runs) -> Steps[None]:
        """Get locks before the run that needs them. If the view cannot move to their grant, that run is validated."""
        granted = self._in_same_database((yield from self.locks.acquire(locks)))
        if isinstance(granted, ReadView):
            runs.newest = granted
            if self.level is not Level.REPEATABLE_READ:
                self.move_to(granted)

    def _catch_up(self, runs: _Runs, routines: RoutineLocks, so_far: Transaction) -> None:
        """See `routine_locks.CatchUp`. Raises `_Stopped`, or the errors of `Lock`."""
        written = self.transaction.writes.written_since(runs.savepoint, self._large)
        run = _Run(so_far, routines, (None,), has_failed=True, written=written, is_plain=False)
        routines.has_waited, is_first = True, not routines.has_effect
        needs = routines.with_undone(self._needs_of_run(run, runs))
        granted = in_place(self._acquire(so_far, needs, runs.is_eager or not routines.is_scoped))
        if isinstance(granted, Busy):
            raise _Stopped(run, needs, granted)
        if is_first and self.skips_locks:  # Nothing has confirmed the view of a first attempt yet.
            granted = in_place(open_view(OpenFreshView()))
        routines.newest = newest = granted or routines.newest or runs.newest
        if newest is not None and not self._is_valid(run, needs, newest, runs.restarts):
            raise _Stopped(run, needs, newest)
        routines.unchecked = max(len(needs.locks), len(written)) // _LOCKS_PER_EFFECT

    def _after_stop[T](self, work: Callable[[Transaction], T], stopped: _Stopped, runs: _Runs) -> Steps[None]:
        routines = stopped.run.routines
        routines.finish(None)
        if isinstance(stopped.granted, Busy):
            runs.newest, has_only_tried = routines.newest or runs.newest, routines.is_scoped and not runs.is_eager
            yield from self._get_around(stopped.granted, stopped.needs, runs, has_only_tried=has_only_tried)
        else:
            self._restart(work, stopped.run, runs, stopped.needs, stopped.granted)

    def _undo(self, runs: _Runs) -> None:
        self.transaction.writes.rollback_to(runs.savepoint)

    def _run_to_end[T](self, work: Callable[[Transaction], T], runs: _Runs) -> _Run[T]:
        """Run the statement, until a run has had the right snapshot and no busy row has cut it short."""
        while True:
            statement = self._begin_run(runs)
            notes = statement.notes
            notes.scopes = routines = RoutineLocks(
                self.locks, self._needs_of_part, self._committed_catalog, partial(self._catch_up, runs),
                self.locks.timeout_ms, runs.side_effects, runs.is_eager, runs.is_eager, runs.is_eager, runs.is_eager,
            )  # fmt: skip
            runs.side_effects.begin_run()
            answer = _answer(work, statement)
            routines.finish(answer)
            runs.newest = routines.newest or runs.newest
            if routines.busy:
                runs.busy.update(routines.busy)
            elif runs.recheck is not None and notes.statements > 1:  # Only this run has reached a function.
                runs.recheck = None
            else:
                break
            self._undo(runs)
        whole = self._large | self._loaded if self._loaded and not notes.intents else self._large
        written = self.transaction.writes.written_since(runs.savepoint, whole)
        is_plain = self.is_lenient and not (notes.is_explicit or min(written, default=ROWS)[:1] == CATALOG)
        return _Run(statement, routines, answer, isinstance(answer, SqlError), written, is_plain)

    def _begin_run(self, runs: _Runs) -> Transaction:
        transaction = self.transaction
        if runs.busy:  # A row that a newer view has changed was busy because of a writer that has committed.
            runs.busy.difference_update(list(transaction.view.tree.newer(runs.busy, runs.busy_since)))
        runs.busy_since, runs.count = transaction.version, runs.count + 1
        statement = transaction.for_statement(runs.busy)
        notes = statement.notes
        notes.claimed, notes.claims = self.locks.claimed, self.locks.claims
        notes.recheck, notes.loaded, notes.keeps_view = runs.recheck, self._loaded, self.keeps_view
        if self.level is Level.REPEATABLE_READ:
            notes.open_newest = _NewestView()
        return statement

    def _needs_of_run(self, run: _Run[Any], runs: _Runs) -> Needs:
        locks, statement = self.locks, run.statement
        return needs_of(
            statement,
            run.written,
            self._committed_catalog(statement),
            {} if run.routines.is_scoped or run.routines.has_waited else locks.held,
            escalates=runs.restarts >= _RUNS_WITH_ROW_LOCKS,
            large=self._large,
            loaded=self._loaded,
            room=self._room,
            locked=self._locked_for(statement) if locks.node.locked_tables else _NO_TABLES,
        )

    def _restart[T](
        self, work: Callable[[Transaction], T], run: _Run[T], runs: _Runs, needs: Needs, granted: ReadView
    ) -> None:
        """The run is outdated: move to the view of its grant. Raises the error of `_why_not` if that is forbidden."""
        if not self._may_restart(needs, granted):
            raise self._why_not(work, needs, granted)
        runs.restarts, runs.recheck, runs.newest = runs.restarts + 1, None, None
        if runs.restarts == _RUNS_WITH_ROW_LOCKS:
            self.locks.release_to(runs.mark)  # Those who wait for these rows hold locks on the table.
        elif self.level is Level.READ_COMMITTED:
            runs.recheck = _recheck(run.statement, needs, granted, has_failed=run.has_failed)

    def _conclude[T](self, run: _Run[T], runs: _Runs, kept: Needs, granted: ReadView | None) -> T:
        """The result of a valid run. Afterwards, the statement holds only the locks of `kept`. Raises its error."""
        result, locks, routines = run.result(), self.locks, run.routines
        was_reader = runs.is_first_write and run.written  # Until now it could commit whatever had changed.
        if self.keeps_view and was_reader and granted is not None and not self._reads_hold(granted):
            raise self.explained(serialization_failure(self.level, _DEPENDENCIES), granted)
        if runs.proof is not None:
            self.unconfirmed = with_write(self.unconfirmed, runs.proof, run.statement, kept.guard)
        if runs.count > 1 or routines.has_undone:  # Otherwise the work may have announced the tables of queries.
            needed = kept.locks if self._advisory is None else self._advisory.with_asked(kept.locks)
            locks.release_surplus(runs.mark, needed, in_modes=routines.is_scoped)
        if self.is_explicit and not self.is_lenient:  # As for a query; see `note_query`.
            locks.announce(map(_table_of_use, run.statement.notes.uses))
        return result

    def _needs_of_part(self, part: Transaction, written: Mapping[bytes, bytes | None]) -> Needs:
        room = min(self._room, MAX_ROW_LOCKS - len(self.locks.held))
        catalog, locked = self._committed_catalog(part), self._locked_for(part)
        return needs_of(part, written, catalog, {}, large=self._large, room=room, locked=locked)

    def note_query(self, tables: KeysView[bytes], uses: Iterable[tuple[bytes, Modes]]) -> Locks | None:
        """A query reads these tables. Whoever wants ACCESS EXCLUSIVE on them must wait for this transaction.

        Returns the locks for which the query must wait first; see `locked_among`.
        """
        locks = self.locks
        if not (tables <= locks.held.keys() or self.is_lenient):
            locks.announce(tables)
        return self.locked_among(uses) if locks.node.locked_tables else None

    def locked_among(self, uses: Iterable[tuple[bytes, Modes]]) -> Locks:
        """The locks for which a query of these tables must ask, because of LOCK TABLE. See `LockNotes.uses`."""
        locked = self.locks.node.locked_tables
        return {table: ACCESS_SHARE for table, _ in sorted(uses) if table in locked} if locked else {}

    def _locked_for(self, statement: Transaction) -> Set[bytes]:
        notes = statement.notes
        only_reads = not (notes.intents or statement.writes) and all(modes == ACCESS_SHARE for _, modes in notes.uses)
        return _NO_TABLES if only_reads and not self.is_explicit else self.locks.node.locked_tables

    @property
    def is_lenient(self) -> bool:
        """Whether this is SERIALIZABLE as the session's default."""
        return self.level is Level.SERIALIZABLE and not self.keeps_view

    def _gains_from_locks(self, run: _Run[Any]) -> bool:
        """Whether a plain statement asks for locks. They cannot save an update of a row that was read before.

        It must ask if it may have to wait for more than the rows that it writes, which is all that the gate sees.
        """
        statement, written, notes = run.statement, run.written, run.statement.notes
        if run.has_failed or run.routines.is_timed or run.routines.has_undone or run.routines.has_waited:
            return True
        if not 0 < len(written) <= OPTIMISTIC_WRITES or self.transaction.writes.spill is not None:
            return True
        if notes.awaited or self.locked_among(notes.uses):
            return True
        if (loaded := self.locks.node.loaded_tables) and not loaded.isdisjoint(map(table_of, written)):
            return True
        if self.skips_locks:
            return False
        is_unread = self.transaction.reads.keys.keys().isdisjoint(written)
        deletes = None in written.values() and any(value is None and key[:1] == ROWS for key, value in written.items())
        return is_unread or deletes or bool(self.locks.held) or not locks_are_implied(statement)

    def _acquire(self, statement: Transaction, needs: Needs, waits: bool) -> Steps[ReadView | Busy | None]:
        """Get the statement's locks. The view has all that their earlier holders committed; None if none was new."""
        if needs.changes_schema and self._schema is None:
            self._schema = SchemaGuard(statement.view)
        tries_tables = self.level is Level.READ_COMMITTED and not (needs.changes_schema or needs.large)
        wanted = needs.with_tables_at_once() if tries_tables else needs.locks
        if waits and needs.other_order:
            granted = yield from lock_order.acquire_in_either_order(self.locks, wanted, needs.other_order)
        else:
            granted = yield from self.locks.acquire(wanted if waits else {key: wanted[key] | NOWAIT for key in wanted})
        if needs.unlocked and not isinstance(granted, Busy):  # A COPY does not wait for the leader after each portion.
            again = not statement.notes.is_copy
            granted = (yield from self.locks.load(needs.unlocked, statement.writes, again=again)) or granted
        if self._advisory is not None and self._advisory.is_granted and not isinstance(granted, Busy):
            granted = yield from self._advisory.view_of_grant()
        return self._in_same_database(granted) if statement.database else granted

    def _in_same_database(self, granted: ReadView | Busy | None) -> ReadView | Busy | None:
        """DROP DATABASE waits for no lock, and a statement must not go on in the next database with the same id."""
        if isinstance(granted, ReadView) and was_dropped(granted, self.transaction.database, self.transaction.version):
            raise serialization_failure(self.level, "a concurrent DROP DATABASE")
        return granted

    def _get_around(self, busy: Busy, needs: Needs, runs: _Runs, *, has_only_tried: bool) -> Steps[None]:
        """Decide how the next run gets past locks with NOWAIT that others hold: it waits, or leaves their rows out.

        A table has NOWAIT only from `_acquire`. As in PostgreSQL, the statement waits for it and then begins again,
        so it sees all that the holder of the table has committed.
        """
        if has_only_tried:
            runs.is_eager = True
            return
        tables = {key: modes for key in busy.keys if len(key) == TABLE_BYTES and (modes := needs.locks.get(key))}
        tables = {key: modes for key, modes in tables.items() if not modes & NOWAIT}
        if not tables:
            runs.busy.update(busy.keys)
            return
        runs.recheck = None
        view = self._in_same_database((yield from self.locks.acquire(tables)))
        if isinstance(view, ReadView) and not self.move_to(view):
            raise serialization_failure(self.level)

    def _without_locks[T](self, run: _Run[T], runs: _Runs, unlocked: Mapping[bytes, bytes | None]) -> T:
        """Leave the statement to the gate and to validation. Returns its result, or raises its error."""
        self._unlocked.update(unlocked)
        self.locks.release_to(runs.mark)
        self.transaction.reads.add_all(run.statement.reads)
        return run.result()

    def _is_valid(self, run: _Run[Any], needs: Needs, newest: ReadView, restarts: int) -> bool:
        """Whether the run's result stands, now that it has its locks."""
        statement = run.statement
        if run.routines.is_outdated:
            return False
        if newest.version == statement.version:
            return True
        if not needs.guard.holds(newest) or not needs.definitions.holds(newest):
            return False
        if needs.changes_schema and (self._schema or SchemaGuard(statement.view)).at(newest, statement.writes) is None:
            return False
        if restarts >= _THOROUGH_RUNS:
            return True
        if needs.awaited is not None and not needs.awaited.holds(newest):
            return False
        unlocked = self._own_keys(needs.loaded, statement) if needs.loaded else ()
        if unlocked and not Guard(statement.version, ReadSet(), unlocked).holds(newest):
            return False
        if self.keeps_view:
            return True
        if self.level is Level.READ_COMMITTED:
            if needs.reads_locked and not restarts:  # The holder of a table may have committed just now.
                return False
            # A function may have searched for something after it locked a row.
            return statement.notes.statements <= 1 or not newest.newest_exceeds(CATALOG, COUNTERS, statement.version)
        return self._all_reads(statement).holds(newest) or not self._may_restart(needs, newest)

    def _schema_at(self, schema: SchemaGuard, view: ReadView) -> SchemaGuard:
        if (newer := schema.at(view, self.transaction.writes)) is None:
            raise serialization_failure(self.level, "a concurrent change of the schema")
        return newer

    def _may_restart(self, needs: Needs, newest: ReadView) -> bool:
        """Move to the newer view, if the level allows it. A change of the schema needs the newest catalog."""
        may_move = not self.keeps_view or (needs.changes_schema and self.level is Level.SERIALIZABLE)
        return may_move and self.move_to(newest)

    def _reads_hold(self, newest: ReadView) -> bool:
        """Whether what SERIALIZABLE has read so far is unchanged. True at the other levels."""
        return self.level is not Level.SERIALIZABLE or self._all_reads(self.transaction).holds(newest)

    def _all_reads(self, transaction: Transaction) -> Guard:
        reads = transaction.reads
        if transaction.notes.skipped:
            skipped = keys_of_rows(transaction.notes.skipped, transaction, self._committed_catalog(transaction))
            reads = reads.without(skipped)
        return Guard(transaction.version, reads)

    def _keep(self, run: _Run[Any], needs: Needs, newest: ReadView | None) -> None:
        """Remember what COMMIT must validate."""
        statement, has_failed = run.statement, run.has_failed
        self._keep_count(needs)
        if not has_failed and needs.loaded:
            self._load(needs.loaded, statement)
        if self.level is not Level.SERIALIZABLE:
            if not has_failed and (needs.rows or not needs.guard.is_implied_by(self._guards[-_GUARDS_COMPARED:])):
                self._guards.append(needs.guard)
            # After a restart, the locks came with the statement's own view. Only READ COMMITTED restarts.
            since = statement if newest is None and not self.keeps_view else newest
            may_lock_tables = statement.notes.is_explicit and not has_failed
            if may_lock_tables and since is not None and (locked := rows_of_locked_tables(statement)):
                self._guards.append(Guard(since.version, locked))
        elif self.transaction.record_reads:
            self.transaction.reads.add_all(self._all_reads(statement).reads)
            if statement.notes.predicates and not has_failed:
                self._guards.append(Guard(statement.version, ReadSet(), statement.notes.predicates))
            if newest is not None and statement.notes.is_explicit and not self.keeps_view:
                self.move_to(newest)  # Later statements should see what the last holder of the locks has written.

    def _keep_count(self, needs: Needs) -> None:
        self._room -= needs.rows
        if not needs.large <= self._large:  # Leave room for a few rows of other tables.
            self._large, self._room = self._large | needs.large, max(self._room, MAX_ROW_LOCKS // 16)

    def _load(self, tables: Set[bytes], statement: Transaction) -> None:
        """A loaded table can get another unique index, once a rollback to a savepoint has released its lock."""
        before = self._loads or Guard(statement.version, ReadSet())
        guarded = {each.low for each in before.predicates}
        if added := [each for each in self._own_keys(tables, statement) if each.low not in guarded]:
            self._loads = replace(before, predicates=[*before.predicates, *added])
            self._loaded, self._room = self._loaded | tables, max(self._room, MAX_ROW_LOCKS // 16)

    def _own_keys(self, tables: Set[bytes], statement: Transaction) -> list[Predicate]:
        known = shared_tables(self._committed_catalog(statement))
        return [each for table in sorted(tables) for each in loads.own_keys(known[table][0], statement.writes)]

    def _why_not[T](self, work: Callable[[Transaction], T], needs: Needs, newest: ReadView) -> SqlError:
        """The error of a statement whose rows have changed: a violated constraint if a new row explains it."""
        is_deleted = any(newest.get(key) is None for key in with_pauses(needs.guard.reads.present))
        if self.keeps_view and not is_deleted and self._reads_hold(newest):
            trial = self.transaction.for_statement(frozenset())
            trial.see(newest)
            trial.notes.is_trial = True
            if isinstance(
                answer := _answer(work, trial),
                (UniqueViolationError, ExclusionViolationError, ForeignKeyViolationError),
            ):
                return answer
        return self.explained(serialization_failure(self.level), newest, needs.guard)

    def explained(
        self, error: SerializationFailureError, newest: ReadView, *guards: Guard
    ) -> SerializationFailureError:
        """The error, with a key that these guards or the transaction have read, and that has `changed` since."""
        own = self.transaction
        keys = (guard.changed_key(newest) for guard in (*guards, Guard(own.version, own.reads)))
        error.changed = next(((own.database, key) for key in keys if key), None)
        return error

    # --- the end ------------------------------------------------------------------------------------------------------

    def rely_on(self, key: bytes, written_at: Version, view: ReadView) -> None:
        """Let COMMIT fail if the key changes after this view, in which its record has the version `written_at`."""
        if self.level is Level.SERIALIZABLE and written_at <= self.transaction.version:
            self.transaction.reads.add_key(key)  # Without guards, `final` has nothing to do.
        else:
            self._guards.append(Guard(view.version, ReadSet({key: None})))

    def _all_guards(self) -> list[Guard]:
        return self._guards if self._loads is None else [*self._guards, self._loads]

    def check_duplicates(self) -> Steps[None]:
        """After a conflict at COMMIT: raises `UniqueViolationError` if a load explains it; see `loads`."""
        if self.level is not Level.SERIALIZABLE:
            self._check_duplicates_in((yield from open_view(OpenFreshView())), self._all_guards())

    def _check_duplicates_in(self, view: ReadView, guards: Iterable[Guard]) -> None:
        newest = Transaction(view)
        newest.database = self.transaction.database
        loads.check_duplicates(guards, self.transaction.writes, view, self._committed_catalog(newest))

    def reads_for_batch(self, newest: ReadView, items: int, size_bytes: int) -> tuple[Version, ReadSet] | None:
        """The version and the reads with which a batch can commit the transaction, and so `confirm` its counts.

        None if that needs fences, or more keys and ranges than these bounds, or if `final` may raise an error.
        """
        own, guards = self.transaction, self._guards
        if self._schema is not None or self._loads is not None or newest.version < own.version:
            return None
        if self.level is Level.SERIALIZABLE:
            guards = [*guards, Guard(own.version, own.reads)]
        elif self.unconfirmed:
            guards = [*guards, self.unconfirmed[0].catalog]
        if len(guards) > items or not fit(guards, items, size_bytes):
            return None
        if not self._guards:
            return own.version, own.reads
        return (newest.version, merged(guards)) if all_hold(guards, newest) else None

    def final(self) -> Steps[Transaction]:
        """The transaction as it is proposed: with one version and one read set.

        Raises `SerializationFailureError`, or the error of `check_duplicates`.
        """
        if not self._guards and self._schema is None:
            return self.transaction
        if self._final is None:
            if self._loads is not None:  # The less is left to check, the sooner others can commit again.
                self._check_loads((yield from open_view(OpenView(self.transaction.version))))
            writes, guards = self.transaction.writes, self._all_guards()
            schema = self._schema if self._schema is not None and self._schema.locks(writes) else None
            fenced = [] if schema is None else [CATALOG]
            if not fit(guards, MAX_READ_SET_ITEMS, MAX_READ_SET_BYTES):  # Harmless writes of others would conflict.
                ranges = (predicate.low for guard in guards for predicate in guard.predicates)
                rows = (key for guard in guards for key in guard.reads.starts() if key[:1] != CATALOG)
                fenced += chain(writes.values, writes.tables() if writes.spill else (), ranges, rows)
            if fenced:
                yield from self.locks.acquire(fences(fenced))
            view = yield from open_view(OpenView(self.transaction.version))
            final = Transaction(view, writes=writes)
            if schema is not None:
                self._schema_at(schema, view)
                final.reads.add_range(CATALOG, CATALOG_END)
            if self.level is Level.SERIALIZABLE:
                if not Guard(self.transaction.version, self.transaction.reads).holds(view):
                    raise self.explained(serialization_failure(self.level, _DEPENDENCIES), view)
                final.reads.add_all(self.transaction.reads)
            if not all_hold(guards, view):
                yield from self.check_duplicates()
                raise self.explained(serialization_failure(self.level), view, *guards)
            final.reads.add_all(merged(guards))
            self._final = final
        return self._final

    def commit(
        self, submission: Submission, result: bytes, *, waits: bool = True, locks: bool = True
    ) -> Steps[Outcome | TurnedAway]:
        """Propose the transaction. If the gate turns it away, wait for the locks, and propose it again if `waits`.

        A caller that neither `waits` nor wants the `locks` gets the answer at once.
        A large transaction is staged first, so that it holds no fence meanwhile. It always waits.
        So is a smaller one whose leaves are too many for the room on the disks, since a fold takes a few at a time.
        """
        try:
            return (yield from self._commit(submission, result, waits, locks, must_stage=False))
        except ScatteredWritesError:
            if not self.transaction.writes.tables():
                raise
        return (yield from self._commit(submission, result, waits, locks, must_stage=True))

    def _commit(
        self, submission: Submission, result: bytes, waits: bool, locks: bool, *, must_stage: bool
    ) -> Steps[Outcome | TurnedAway]:
        writes = self.transaction.writes
        staged: Staged | Outcome | None = None
        yield from self.wait_until_confirmed()
        yield from self.locks.finish_loads()
        if writes.taken_id:
            row_versions.note_id(writes)
        if must_stage or needs_staging(writes):  # The gate will not see these keys.
            implied = implied_locks(sorted(self._unlocked.items()), ())
            yield from self.locks.acquire({key: modes for key, modes in implied.items() if key[:1] != FENCE})
            staged = yield from stage(writes)
        if not isinstance(staged, (Staged, NoneType)):
            return staged
        final = yield from self.final()
        if self._advisory is not None:
            self._advisory.fence(final)
        command = yield from command_of(submission, final, result, staged)
        if not isinstance(command, TransactionCommand):
            return command
        while isinstance(outcome := (yield from offer(command)), TurnedAway):
            submission.is_unsure |= not outcome.is_final
            if submission.is_unsure:
                view = yield from self.locks.view_of_log()
                if (stored := stored_outcome(view, submission.session, submission.sequence)) is not None:
                    outcome = stored
                    break
            tries_again = waits or staged is not None
            if tries_again or locks:
                yield from self.locks.acquire(outcome.locks, again=True)
            if not tries_again:
                return outcome
        submission.is_unsure |= may_commit_later(outcome, command.reads)
        self.locks.release_all(is_committed=isinstance(outcome, Committed) and not outcome.replayed)
        if staged is not None and isinstance(outcome, Committed):
            count = len(writes)
            writes.close()
            yield from fold(outcome.version, count)
        return outcome


class _NewestView:
    """Opens a fresh view when it is first called."""

    __slots__ = ("_view",)

    def __init__(self) -> None:
        self._view: ReadView | None = None

    def __call__(self) -> ReadView:
        self._view = self._view or in_place(open_view(OpenFreshView()))
        return self._view


def _recheck(statement: Transaction, needs: Needs, newest: ReadView, *, has_failed: bool) -> Recheck | None:
    """What the next run keeps of the statement's snapshot. With None it begins again, as if it had arrived later.

    That is for functions, whose statements would each need a snapshot; for locks on whole tables; for other
    definitions; and for a changed row of a MERGE, since another clause may apply to it now.
    """
    notes, reads = statement.notes, needs.guard.reads
    snapshot = statement.view if notes.recheck is None else notes.recheck.snapshot
    if notes.statements > 1 or needs.changes_schema or needs.reads_locked or needs.has_whole_tables():
        return None
    if newest.newest_exceeds(CATALOG, CATALOG_END, snapshot.version):
        return None
    if not row_versions.can_follow(newest, snapshot.version):
        return None
    for key in newest.tree.newer(with_pauses(reads.keys), snapshot.version) if notes.is_merge else ():
        if key[:1] == ROWS and snapshot.get(key) is not None:
            return None
    if (earlier := notes.recheck) is None:
        return Recheck(snapshot, reads.keys.keys(), not (has_failed or notes.is_explicit or notes.is_compound))
    return earlier if earlier.is_settled else Recheck(snapshot, earlier.chosen | reads.keys.keys())


def _has_unproven_rows(run: _Run[Any], needs: Needs) -> bool:
    """Whether a run that has kept its snapshot may have used a row that matches only in its newest version."""
    recheck = run.statement.notes.recheck
    if recheck is None or recheck.is_settled:
        return False
    return needs.has_whole_tables() or recheck.has_unproven(with_pauses(needs.guard.reads.keys), run.statement.view)


def _answer[T](work: Callable[[Transaction], T], statement: Transaction) -> tuple[T] | SqlError:
    """The result of one run, or its error, which may only be due to an outdated view."""
    try:
        return (work(statement),)
    except ProgramLimitExceededError:
        raise
    except SqlError as error:
        if not error.sqlstate.startswith(_OF_VALUES):
            statement.reads.add_range(CATALOG, CATALOG_END)
        return error


def command_of(
    submission: Submission, transaction: Transaction, result: bytes, staged: Staged | None = None
) -> Steps[TransactionCommand | Outcome]:
    """The command that commits a transaction. Writes that do not fit are proposed before it, which can fail."""
    writes = transaction.writes.in_order() if staged is None else transaction.writes.without_tables()
    taken = (yield from _taken_index(transaction)) if transaction.writes.taken_id else 0
    parts = (yield from send_ahead(writes)) if transaction.writes.size_bytes > SHORT_TRANSACTION_BYTES else ()
    if not isinstance(parts, tuple):
        return parts
    session, sequence, floor = submission.session, submission.sequence, submission.floor
    view, reads = transaction.version, transaction.reads
    return TransactionCommand(
        session, sequence, floor, view, reads, () if parts else writes, result, parts, staged, taken
    )


def _taken_index(transaction: Transaction) -> Steps[LogIndex]:
    """For `TransactionCommand.taken`."""
    view = yield from open_view(OpenView(transaction.version))
    return transaction.writes.taken_id - row_versions.id_of(0, view.get(ID_OFFSET))
