"""The context of an execution: its transaction, parameters, memory and settings; and the types of operators."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Generator, Iterator, Sequence, Sized
from contextlib import closing, contextmanager
from datetime import datetime
from random import Random
from time import perf_counter
from typing import Any, Final, Literal, Protocol, TypeAlias

from msgspec import Struct, field
from msgspec.structs import replace

from mynode.base.disk.temporary import BlockFile
from mynode.base.errors import QueryMemoryError
from mynode.base.invariant import unreachable
from mynode.base.limits import KIB, MAX_QUERY_BYTES, MIB, ROWS_PER_BATCH
from mynode.base.pausing import TooLongError, empty, pause_if_due
from mynode.base.sql_errors import FeatureNotSupportedError, StatementTooComplexError
from mynode.mvcc.keyspace import CATALOG
from mynode.mvcc.transaction import Transaction
from mynode.relation.catalog import Catalog
from mynode.relation.counters import NumberPool, Numbers
from mynode.relation.keys import ACCESS_CHANGED, CATALOG_END, DATABASES, DATABASES_END, changed_key
from mynode.relation.references import IS_REPLICA
from mynode.sql.catalog.names import use_types
from mynode.sql.catalog.objects import CatalogObjects, objects_of
from mynode.sql.catalog.privileges import check_may_be_replica
from mynode.sql.catalog.usable_path import use_usable_path
from mynode.sql.runtime.counts import Tallies, Tally
from mynode.sql.runtime.deferral import Deferral
from mynode.sql.runtime.engine import Engine
from mynode.sql.runtime.result import Completion
from mynode.sql.runtime.session import SessionBackend, SessionSettings
from mynode.sql.runtime.work_memory import allowance
from mynode.values.sizes import estimated_bytes
from mynode.values.types import Row, Value
lazy from mynode.sql.runtime.activation import Running
lazy from mynode.sql.runtime.facts import CatalogFacts
lazy from mynode.sql.runtime.measures import Measure

_SMALLEST_SHARE: Final = 64
"""An operator that holds less than this fraction of `work_mem` does not spill for the sake of others."""
_BLOCKS_IN_MEMORY: Final = 256
_BLOCK_BYTES: Final = (4 * KIB, 256 * KIB)


class Memory(Struct):
    """Counts the approximate memory of one execution's operators, and has their temporary file.

    Attributes:
        spilled_bytes: written to the file, and not yet assigned to an operator by EXPLAIN ANALYZE.
    """

    held_bytes: int = 0
    spilled_bytes: int = 0
    _file: BlockFile | None = None

    def must_spill(self, own_bytes: int, *, is_reused: bool = False) -> bool:
        """Whether an operator that holds this much must go on with the temporary file.

        Args:
            is_reused: it searches the same rows again for each outer row, so `work_mem` does not apply.
        """
        allowed = allowance()
        if own_bytes > allowed.work_bytes and not is_reused:
            return allowed.files is not None
        is_full = self.held_bytes > allowed.total_bytes
        return is_full and own_bytes * _SMALLEST_SHARE > self.work_bytes and allowed.files is not None

    @property
    def work_bytes(self) -> int:
        """How much an operator can hold."""
        allowed = allowance()
        return min(allowed.work_bytes, allowed.total_bytes)

    @property
    def block_bytes(self) -> int:
        """The memory of the rows that are written to the file at once."""
        least, most = _BLOCK_BYTES
        return max(least, min(self.work_bytes // _BLOCKS_IN_MEMORY, most))

    def file(self) -> BlockFile:
        """The temporary file. Use it only after `must_spill` was true."""
        if self._file is None:
            allowed = allowance()
            self._file = BlockFile(allowed.files or unreachable("nothing spills without files"), allowed.file_bytes)
        return self._file

    @property
    def little_bytes(self) -> int:
        """How many bytes an operator may use for optional, temporary data."""
        return MAX_QUERY_BYTES // 64

    @contextmanager
    def holder(self) -> Iterator[Callable[[Sequence[Row]], None]]:
        """For one operator: a function that counts rows which are held until the end of the `with` block.

        The function raises `QueryMemoryError`.
        """
        held = 0

        def hold(rows: Sequence[Row]) -> None:
            nonlocal held
            held += self.keep(rows)

        try:
            yield hold
        finally:
            self.release(held)

    def keep(self, rows: Sequence[Row]) -> int:
        """Count rows that are held from now on. Returns their size in bytes, for `release`.

        Raises `QueryMemoryError`, without counting the rows.
        """
        size_bytes = estimated_bytes(rows)
        self.take(size_bytes)
        return size_bytes

    def take(self, size_bytes: int) -> None:
        """Like `keep`, for a known size."""
        if self.held_bytes + size_bytes > MAX_QUERY_BYTES:
            raise QueryMemoryError(
                f"the query holds more than {MAX_QUERY_BYTES // MIB} MiB that cannot be written to a temporary file",
                hint="Collect fewer rows in single aggregates, recursions and functions.",
            )
        self.held_bytes += size_bytes

    def release(self, size_bytes: int) -> None:
        """Stop counting memory that `keep` counted."""
        self.held_bytes -= size_bytes


class Closable(Protocol):
    """Something that holds rows in the temporary file."""

    def close(self) -> None:
        """Free the rows. Raises nothing."""


_UNREAD_TALLIES: Final[Tallies] = defaultdict(Tally)
MEMOIZED: Final = "memoized"
"""The key in `ExecutionContext.kept` for the list of its keys that `drop_memoized` removes."""


class ExecutionContext(Struct):
    """One execution of a statement.

    Attributes:
        parameters: the values of the statement's parameters.
        now: the time when the transaction began, in UTC; for `now()`, and for the ids of rows without a primary key.
        random: for `random()`.
        clock: returns the current time for `clock_timestamp()`; if None, it is always `now`.
        memory: counts the memory of the operators.
        outer: the values of the outer row, by the ids of its columns, for sub-queries that run for each row.
        writer: the statement's transaction, if `transaction` is only a copy from before the statement.
        before: the transaction as it was before the statement, for sub-queries in RETURNING.
        unsettled: checks of foreign keys that wait for the end of the whole statement; if None, they run at once.
        numbers: for identity columns.
        kept: data that operators keep from one run to the next; each operator uses its own key.
        held: the lists, dicts and spools of rows in `kept`, which are freed when the statement is done.
        measures: for EXPLAIN ANALYZE, the measurements of the plan's nodes, by their `id()`.
        stopwatch: for EXPLAIN ANALYZE, returns a time in seconds.
        settings: the session's settings, for `current_setting` and `set_config`.
        deferral: the deferred constraints of a transaction that continues after the statement.
        engine: it has planned the statement; see `services`.
        routines: the state of the functions and triggers that the statement runs, if it has any.
        attempt: given if the statement may yet start again in its session; see `must_stay_undoable`.
        tallies: where the use of tables and indexes is counted. The engine sets it.
    """

    transaction: Transaction
    parameters: Row
    now: datetime
    random: Random
    clock: Callable[[], datetime] | None = None
    numbers: Numbers = field(default_factory=lambda: Numbers(NumberPool()))
    settings: SessionSettings | None = None
    deferral: Deferral | None = None
    memory: Memory = field(default_factory=Memory)
    outer: dict[int, Value] = field(default_factory=dict)
    before: Transaction | None = None
    writer: Transaction | None = None
    unsettled: list[Callable[[], None]] | None = None
    kept: dict[object, Any] = field(default_factory=dict)
    held: list[list[Row] | dict[Any, list[Row]] | Closable] = field(default_factory=list)
    measures: dict[int, Measure] = field(default_factory=dict)
    stopwatch: Callable[[], float] = perf_counter
    engine: Engine | None = None
    routines: Running | None = None
    attempt: Literal["query", "write"] | None = None
    tallies: Tallies = _UNREAD_TALLIES

    def must_stay_undoable(self) -> None:
        """End an `attempt` before it does more than to read, or as a write to change rows. Raises `TooLongError`."""
        if self.attempt is not None:
            raise TooLongError("the statement needs its session")

    def memoize[T](self, key: object, result: T) -> T:
        """Keep a result until something changes that functions can read; see `plan.memoized_calls`. Returns it."""
        self.kept.setdefault(MEMOIZED, []).append(key)
        self.kept[key] = result
        return result

    def drop_memoized(self) -> None:
        """Remove those results."""
        for key in self.kept.pop(MEMOIZED, ()):
            self.kept.pop(key, None)

    def forget_results(self) -> None:
        """Like `drop_memoized`, also for the statements that have called this one."""
        self.drop_memoized()
        if self.routines is not None:
            self.routines.activation.note_change()

    def catalog(self) -> Catalog:
        """The catalog as the transaction sees it. All of it enters the read set."""
        if self.transaction.record_reads:
            self.transaction.reads.add_range(CATALOG, CATALOG_END)
        return self.unrecorded_catalog()

    def backend(self) -> SessionBackend:
        """The session that runs the statement. Raises `FeatureNotSupportedError` if there is none."""
        return self._session().backend

    def _session(self) -> SessionSettings:
        if self.settings is None:
            raise FeatureNotSupportedError("this statement can run only in a session")
        return self.settings

    def current_keys(self, cursor: str) -> Row | None:
        """Like `SessionSettings.current_keys`, also for the cursors of routines."""
        own = None if self.routines is None else self.routines.activation.cursors.get(cursor)
        return self._session().current_keys(cursor) if own is None else own.current_keys()

    def is_replica(self) -> bool:
        """See `IS_REPLICA`. The privilege is checked here, because a setting can come from many places."""
        if IS_REPLICA.get():
            check_may_be_replica(self.unrecorded_catalog())
        return IS_REPLICA.get()

    def present(self) -> datetime:
        """The time on the clock."""
        return self.now if self.clock is None else self.clock()

    def unrecorded_catalog(self) -> Catalog:
        """Like `catalog`, but nothing enters the read set."""
        return (self.engine or self.services()).catalog(self.transaction)

    def services(self) -> Engine:
        """The `engine`. Everything that has a plan has one."""
        return self.engine or unreachable("this execution has no engine")

    def objects(self) -> CatalogObjects:
        """The objects in the catalog, for system tables and functions.

        All enter the read set, except temporary ones: the end of another session must not abort a migration.
        """
        objects: CatalogObjects | None = self.kept.get(CatalogObjects)
        if objects is None:
            if self.transaction.record_reads:
                reads = self.transaction.reads
                reads.add_key(changed_key(self.transaction.database))
                reads.add_key(ACCESS_CHANGED)
                reads.add_range(DATABASES, DATABASES_END)
            objects = self.kept[CatalogObjects] = objects_of(self.unrecorded_catalog())
            use_usable_path(objects.catalog)
            use_types(objects.catalog)  # Definitions are bound before they are shown.
        return objects

    def facts(self) -> CatalogFacts:
        """Facts about single objects in the catalog."""
        return self.services().facts(self.objects(), self.transaction)

    def unrecorded_facts(self) -> CatalogFacts:
        """Like `facts`, but nothing enters the read set. The caller must read the record of what it finds."""
        return self.services().facts(objects_of(self.unrecorded_catalog()), self.transaction)

    def before_statement(self) -> ExecutionContext:
        """This context without the writes of the statement, if `before` is set."""
        return (
            self
            if self.before is None
            else replace(self, transaction=self.before, writer=self.writer or self.transaction)
        )


type Source[B: Sized] = Callable[[ExecutionContext], Iterator[B]]
"""An operator that yields batches: lists of rows, or vectors."""
Batches: TypeAlias = Source[list[Row]]
"""An operator. Each call is a run, which returns its rows in batches, some of which can be empty. The caller can stop
before the last batch."""

RowsOf: TypeAlias = Callable[[ExecutionContext], list[Row]]
"""An operator that returns a few rows at once."""

PerRow: TypeAlias = Callable[[Sequence[Row], ExecutionContext], list[Row]]
"""Computes rows from changed rows, for RETURNING and DO UPDATE."""

Execution: TypeAlias = Generator[list[Row], None, Completion]
"""A running statement. It yields batches of at most `limits.ROWS_PER_BATCH` rows, and returns its `Completion`."""

Export: TypeAlias = Generator[Sequence[Row], None, Completion]
"""Like `Execution`, but a batch can also be `StoredRows`, which may be longer."""

Execute: TypeAlias = Callable[[ExecutionContext], Execution]
"""The executable form of a statement."""


def in_batches(rows: Sequence[Row]) -> Iterator[list[Row]]:
    """The rows in batches of at most `limits.ROWS_PER_BATCH`."""
    for start in range(0, len(rows), ROWS_PER_BATCH):
        pause_if_due()
        yield list(rows[start : start + ROWS_PER_BATCH])


def popped[B: Sized](batches: list[B]) -> Iterator[B]:
    """The batches, each removed from the list, so that it is freed after its use."""
    while batches:
        yield batches.pop(0)


def map_batches[Batch](
    execution: Generator[Batch, None, Completion],
    change: Callable[[Batch], Batch] = lambda batch: batch,
    *,
    before: Callable[[], None] = lambda: None,
) -> Generator[Batch, None, Completion]:
    """The execution with each of its batches passed through `change`. It calls `before` ahead of each batch."""
    with closing(execution):
        while True:
            before()
            try:
                batch = next(execution)
            except StopIteration as ended:
                completion: Completion = ended.value
                return completion
            yield change(batch)


def typed_if_deep(execute: Execute) -> Execute:
    """Wrap a statement whose operators may exceed Python's recursion limit, so that it raises a typed error."""

    def run(context: ExecutionContext) -> Execution:
        try:
            return (yield from execute(context))
        except RecursionError:
            raise StatementTooComplexError("the statement is nested too deeply") from None

    return run


def letting_go(execute: Execute) -> Execute:
    """Wrap a statement whose operators keep rows between runs, so that the rows are freed when it ends."""

    def run(context: ExecutionContext) -> Execution:
        try:
            return (yield from execute(context))
        finally:
            for rows in context.held:
                if isinstance(rows, (list, dict)):
                    empty(rows)
                else:
                    rows.close()

    return run


def without_rows(work: Callable[[ExecutionContext], Completion]) -> Execute:
    """A statement that returns no rows."""

    def run(context: ExecutionContext) -> Execution:
        yield from ()
        return work(context)

    return run
