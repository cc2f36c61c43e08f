"""Runs a query with locks or effects in portions: each FETCH locks and computes only the rows that it returns.

A statement with effects must be able to run again from its start (`transactions.coordinator`), which a suspended
operator cannot. So each portion is a statement of its own. Only the *source* (`planning.cursors`) stays
suspended in between; for its effects, see `recorded_calls`. Its rows are kept until their portion is final.

    rows of the source     1  2  3  4  5  6  7  8 …
    delivered              ├─────────────────┤
    final                  ├─────┤                    `advance` has ended their portions
    this run of FETCH 2             ├──┤              another run begins at 4 again

The source reads the view and the writes of the cursor's opening. It is *outdated* if a row that it delivers for locking
has changed since, if SKIP LOCKED or NOWAIT has learnt of a busy row, or if a SERIALIZABLE transaction has moved to a
view in which the source would read something else. It then starts again on the portion's view, like a statement that
runs again (`mvcc.recheck`), and leaves out the rows that were taken already. A changed row must have matched at the
opening, too, as far as `planning.cursors.candidates` can tell.

Invariants:
- No row is taken from an outdated source, and none is taken twice.
- All that the source has read is in the read set of a portion that is final or failed, or of the current one.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Generator, Iterator, Sequence, Set
from functools import cache, cached_property
from math import inf

from msgspec.structs import replace

from mynode.base.frozen import Frozen
from mynode.base.limits import MAX_ROW_LOCKS, ROWS_PER_BATCH
from mynode.base.pausing import pause_if_due
from mynode.mvcc.recheck import Recheck
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.validation import conflict
from mynode.mvcc.view import ReadView
from mynode.sql import plan
from mynode.sql.analysis.planning.cursors import CursorParts, candidates
from mynode.sql.execution.operators import checked_counts
from mynode.sql.execution.output import long_ordinals, select
from mynode.sql.execution.recorded_calls import RecordedCalls, with_recorded_calls
from mynode.sql.plan.compiler import Compiler, RowsFunction
from mynode.sql.plan.expressions import And, PlanColumn
from mynode.sql.runtime.context import Execute, Execution, ExecutionContext, Memory
from mynode.sql.runtime.spool import Spool
from mynode.values.types import Row


class _Built(Frozen):
    """`CursorParts`, ready to run. `finish` turns rows of the source into those of the result.

    `candidates` builds the query of that name, if there is one.
    """

    source: Execute
    finish: RowsFunction
    keys: tuple[int, ...]
    counts: Callable[[ExecutionContext], Row]
    candidates: Callable[[], Execute] | None


def in_portions(
    whole: Execute, parts: CursorParts, columns: Sequence[PlanColumn], build: Callable[[plan.Plan], Execute]
) -> Execute:
    """A query that runs as `whole`, unless a `SuspendedQuery` asks for a portion. `build` optimizes and builds."""

    @cache
    def built() -> _Built:
        finish = Compiler(parts.source.columns).rows(And(parts.locks) if parts.locks else None, parts.values)
        source = build(plan.Select(with_recorded_calls(parts.source), parts.has_effects))
        rows = candidates(parts) if parts.keys else None
        every = None if rows is None else cache(lambda: build(plan.Select(rows, False)))
        return _Built(source, finish, parts.keys, Compiler().row_counts(parts.limit, parts.offset), every)

    def run(context: ExecutionContext) -> Execution:
        query: SuspendedQuery | None = context.kept.get(SuspendedQuery)
        if query is None:
            return whole(context)
        return select(lambda _: query.rows(built(), context), long_ordinals(columns))(context)

    return run


class SuspendedQuery:
    """The query of one cursor, between its portions. The first portion, which may be empty, opens it.

    Args:
        begin, go_on: run the statement, which must be `in_portions`, for the first portion and for later ones.
        parameters: their values.
        memory: counts what the source holds.

    Attributes:
        is_done: whether the last row is final.
    """

    def __init__(self, begin: Execute, go_on: Execute, parameters: Row, memory: Memory) -> None:
        self.is_done = False
        self.memory = memory
        self._begin, self._go_on = begin, go_on
        self._parameters = parameters
        self._source: _Source | None = None
        self._wanted = 0.0
        self._skipped = self._skipped_now = 0
        """How many rows before the OFFSET the final portions have passed, and how many with the current run."""

    def portion(self, count: float, context: ExecutionContext) -> Execution:
        """The next `count` rows, or all for `inf`. Until `advance`, another call is another run of the same portion.

        Args:
            context: that of a new statement. The query sets its parameters.
        """
        self._wanted, context.parameters, context.kept[SuspendedQuery] = count, self._parameters, self
        return (self._begin if self._source is None else self._go_on)(context)

    def advance(self) -> None:
        """The last run of the portion is final."""
        self._skipped = self._skipped_now
        if self._source is not None and self._source.advance():
            self.close()

    def close(self) -> None:
        """Free all rows and the view. Raises nothing."""
        source, self._source, self.is_done = self._source, None, True
        if source is not None:
            source.close()

    def rows(self, built: _Built, context: ExecutionContext) -> Iterator[list[Row]]:
        """The operator for the rows of the portion; only for `in_portions`."""
        if built.keys:
            context.transaction.check_writable("SELECT with a locking clause", is_harmless=True)
        source = self._source = self._source or _Source(built, context, self.memory)
        context.before = source.as_opened(context.transaction)
        limit, offset = checked_counts(built.counts(context)) if self._wanted else (None, 0)
        self._skipped_now = self._skipped
        wanted = 0 if limit == 0 else self._wanted + max(0, offset - self._skipped)
        for batch in source.take(wanted, context):
            skipped = min(len(batch), offset - self._skipped_now)
            self._skipped_now += skipped
            yield built.finish(batch, context)[skipped:]
        source.has_ended |= limit == 0


class _Matched(Set[bytes]):
    """The keys of the rows that matched at a cursor's opening, and have changed in the view. Computed at first use."""

    def __init__(self, query: Callable[[], Execute], opening: ExecutionContext, view: ReadView) -> None:
        self._query, self._opening, self._view = query, opening, view

    @cached_property
    def _keys(self) -> set[bytes]:
        found, since = set[bytes](), self._opening.transaction.version
        for batch in self._query()(self._opening):
            found.update(self._view.tree.newer([key for row in batch for key in row if isinstance(key, bytes)], since))
        return found

    def __contains__(self, key: object) -> bool:
        return key in self._keys

    def __iter__(self) -> Iterator[bytes]:
        return iter(self._keys)

    def __len__(self) -> int:
        return len(self._keys)


class _Source:
    """The suspended part of a query.

    Attributes:
        _delivered: the rows from `_final` on wait for a portion; the current run has taken those up to `_taken`.
        _seen: how many final rows had each tuple of keys. Without locks, all rows have the empty tuple.
    """

    def __init__(self, built: _Built, context: ExecutionContext, memory: Memory) -> None:
        self._built = built
        self._memory = memory
        self._opening = context.transaction.at_present().for_statement(frozenset())
        self._delivered: Spool[Row] = Spool(memory)
        self._final = self._taken = self._final_count = 0
        self._seen = Counter[Row]()
        self.has_ended = False
        self._calls = RecordedCalls(memory)
        self._start(context, set(), context.transaction.view)

    def as_opened(self, statement: Transaction) -> Transaction:
        """What STABLE functions see during this statement. SERIALIZABLE validates only the reads of its own view."""
        before = statement.with_writes(self._opening.writes)
        if not statement.records_searches:
            before.see(self._opening.view)
        return before

    def take(self, wanted: float, context: ExecutionContext) -> Iterator[list[Row]]:
        """So many rows after the final ones, unless they end earlier."""
        statement, has_locks = context.transaction, bool(self._built.keys)
        self._taken, self.has_ended = self._final, False
        if has_locks and self._final_count + wanted > MAX_ROW_LOCKS:
            wanted = inf  # Their tables will be locked as a whole, and `_seen` must not grow further.
        if self._calls.undo():
            self._start_again(context, self._context.transaction.view)
        self._calls.portion, self._calls.is_recording = context, wanted < inf
        own = self._context.transaction
        is_behind = wanted == inf and own.version != statement.version
        if has_locks and (is_behind or not statement.notes.busy <= own.notes.busy):
            self._start_again(context, statement.view)
        self._context.routines, self._context.numbers = context.routines, context.numbers
        self._context.drop_memoized()
        try:
            while wanted > 0 and not self.has_ended:
                pause_if_due()
                batch = self._next(int(min(wanted, ROWS_PER_BATCH)))
                if self._is_outdated(batch, statement):
                    self._start_again(context, statement.view)
                    continue
                self._taken, self.has_ended = self._taken + len(batch), not batch
                batch = [row for row in batch if not self._was_rewritten(row, statement)] if has_locks else batch
                wanted = wanted - len(batch) if self._calls.is_recording else inf
                yield batch
        finally:
            self._context.routines = self._calls.portion = None
            self._report_to(statement)

    def advance(self) -> bool:
        """Make the taken rows final. Returns whether they were the last."""
        if self.has_ended:
            return True
        self._calls.advance()
        self._seen.update(self._taken_keys())
        self._final_count += self._taken - self._final
        if self._taken == len(self._delivered):
            self._delivered.close()
            self._taken = 0
        elif self._taken >= ROWS_PER_BATCH:
            self._taken -= self._delivered.forget(self._taken)
        self._final = self._taken
        self._context.transaction.reads.clear()
        return False

    def close(self) -> None:
        self._batches.close()
        self._run.close()
        self._delivered.close()
        self._calls.close()

    def _next(self, most: int) -> list[Row]:
        while self._taken == len(self._delivered):
            if (batch := next(self._batches, None)) is None:
                return []
            self._delivered.add(batch)
        return self._delivered.portion(self._taken, most)

    def _keys(self, row: Row) -> Row:
        return tuple([row[ordinal] for ordinal in self._built.keys])

    def _taken_keys(self) -> Iterator[Row]:
        for at in range(self._final, self._taken):
            pause_if_due()
            yield self._keys(self._delivered[at])

    def _is_outdated(self, batch: list[Row], statement: Transaction) -> bool:
        own, tree = self._context.transaction, statement.view.tree
        if own.version == statement.version:
            return False
        keys = (key for row in batch for key in self._keys(row) if isinstance(key, bytes))
        has_changed = any(tree.newer(keys, own.version))
        return has_changed or (own.records_searches and conflict(tree, own.version, own.reads) is not None)

    def _was_rewritten(self, row: Row, statement: Transaction) -> bool:
        """As in PostgreSQL, a row is left out if its own transaction has changed it before the cursor could lock it."""
        now, then = statement.lasting_writes, self._opening.writes
        return any(now.find(key) != then.find(key) for key in self._keys(row) if isinstance(key, bytes))

    def _report_to(self, statement: Transaction) -> None:
        own = self._context.transaction
        statement.add_notes(own)
        statement.notes.skipped += own.notes.skipped
        statement.notes.skips_locked |= own.notes.skips_locked

    def _start(self, context: ExecutionContext, skipped: set[bytes], view: ReadView) -> None:
        statement = context.transaction
        own = self._opening.for_statement(skipped | statement.notes.busy)
        own.see(view)
        notes, given = own.notes, statement.notes
        notes.claimed, notes.claims, notes.reads_exactly = given.claimed, given.claims, given.reads_exactly
        notes.intents = given.intents
        if own.version != self._opening.version and not own.records_searches:
            notes.recheck = self._recheck(context, view)
        kept = {key: value for key, value in context.kept.items() if key is not SuspendedQuery}
        kept[RecordedCalls] = self._calls
        self._context = replace(
            context, transaction=own, before=None, writer=None, memory=self._memory, outer={}, kept=kept, held=[]
        )
        self._run = self._built.source(self._context)
        self._batches: Generator[list[Row], None, object] = self._run

    def _recheck(self, context: ExecutionContext, view: ReadView) -> Recheck:
        if (query := self._built.candidates) is None:
            return Recheck(self._opening.view)
        then = self._opening.for_statement(frozenset())
        opening = replace(
            context,
            transaction=then,
            before=None,
            writer=None,
            memory=Memory(),
            outer={},
            kept={},
            held=[],
            routines=None,
        )
        return Recheck(self._opening.view, _Matched(query, opening, view), is_settled=True)

    def _start_again(self, context: ExecutionContext, view: ReadView) -> None:
        """Rows that were skipped stay skipped, or they could come out of order."""
        seen, old = self._seen + Counter(self._taken_keys()), self._delivered
        self._batches.close()
        self._run.close()
        self._calls.rewind()
        self._start(context, set(self._context.transaction.notes.skipped), view)
        self._delivered = Spool(self._memory)
        with old:
            for at in range(self._final, self._taken, ROWS_PER_BATCH):
                self._delivered.add(old[at : min(at + ROWS_PER_BATCH, self._taken)])
        self._final, self._taken = 0, len(self._delivered)
        self._batches = self._unseen(seen)

    def _unseen(self, seen: Counter[Row]) -> Generator[list[Row]]:
        """The rows of the new run that were not taken before. Those count towards a LIMIT, even if they are missing."""
        limit, offset = checked_counts(self._built.counts(self._context))
        room = None if limit is None else max(0, limit + offset - seen.total())
        for batch in self._run:
            rows = []
            for row in batch:
                if seen[keys := self._keys(row)]:
                    seen[keys] -= 1
                else:
                    rows.append(row)
            yield rows[:room]
            room = room and max(0, room - len(rows))
