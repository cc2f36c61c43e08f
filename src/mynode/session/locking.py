"""SELECT … FOR UPDATE in a transaction: it claims its rows, so that other transactions wait for them or skip them.
UPDATE and DELETE do the same in tables over which transactions have lost conflicts (`session.hot_tables`).

Claims only order transactions, to avoid conflicts (`actors.claims`). So after each claim, the query runs again, on a
view that contains what the last owners of the rows have written:

    run the query       rows 7 and 8
    claim 7 and 8       granted, after log entry 90
    wait for entry 90
    run the query       rows 7 and 8 again: done

Only the last run adds to the transaction's read set. So a transaction that begins with FOR UPDATE does not conflict
with the last owner of its rows. If it has read other rows before, these must be unchanged in the new view.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from dataclasses import replace
from typing import Final

from mynode.base.ids import Version
from mynode.base.invariant import unreachable
from mynode.base.limits import MAX_CLAIMS_AT_ONCE
from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import (
    DeadlockError,
    FeatureNotSupportedError,
    LockNotAvailableError,
    ReadOnlyTransactionError,
    SerializationFailureError,
)
from mynode.mvcc.keyspace import AREA_BYTES, INDEXES, ROWS
from mynode.mvcc.retention import watermark
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.validation import conflict
from mynode.session.api import Completion, Row, StatementRequest
from mynode.session.claims_api import ClaimResponse, ClaimVerdict, ClaimWait
from mynode.session.effects import Claim, OpenView
from mynode.session.hot_tables import HotTables
from mynode.session.runner import Runner
from mynode.session.settings import Settings
from mynode.session.steps import Steps, open_view
from mynode.session.transaction_block import TransactionBlock
from mynode.sql.engine import ParsedStatement
from mynode.sql.execution.context import Execution, in_batches
from mynode.sql.plan.result import ROW_KEY, ColumnInfo
from mynode.sql.syntax import ast

_TRIES: Final = 20
"""How many times the query may find rows that it has not claimed, before it continues without claiming them."""
_WAITS: Final = {
    ast.LockWait.WAIT: ClaimWait.WAIT,
    ast.LockWait.SKIP: ClaimWait.SKIP,
    ast.LockWait.NOWAIT: ClaimWait.NOWAIT,
}


def locks(parsed: ParsedStatement) -> bool:
    """Whether this is a query with FOR UPDATE or FOR SHARE."""
    return isinstance(parsed.ast, ast.Query) and bool(parsed.ast.locking)


def has_read_first(transaction: Transaction, hot_tables: HotTables) -> bool:
    """Whether it has just read a hot row. A claim would be in vain: if that row changes, the transaction fails."""
    last_read = next(reversed(transaction.reads.keys), b"")
    return last_read in hot_tables and last_read not in transaction.writes.values


class Locking:
    """Runs the queries with FOR UPDATE of one session."""

    __slots__ = ("_runner",)

    def __init__(self, runner: Runner) -> None:
        self._runner = runner

    def run_alone(self, request: StatementRequest, parsed: ParsedStatement, settings: Settings) -> Steps[None]:
        """Run the query in a transaction of its own, so that it waits, skips rows or fails. Errors as for `run`.

        The session's actor releases the claims after the statement, because the session is not in a transaction.
        """
        own = TransactionBlock(
            request.sequence, is_read_only=settings.is_read_only, now=self._runner.now(), settings=settings
        )
        return self.run(request, parsed, own)

    def run(self, request: StatementRequest, parsed: ParsedStatement, block: TransactionBlock) -> Steps[None]:
        """Run the query in the open transaction.

        Raises the errors of the query, `LockNotAvailableError`, `DeadlockError` or `SerializationFailureError`.
        """
        block.check_usable()
        if block.is_read_only:
            raise ReadOnlyTransactionError("cannot execute SELECT FOR UPDATE in a read-only transaction")
        query = parsed.ast
        if not isinstance(query, ast.Query):
            unreachable("only queries lock rows")
        if not parsed.is_read_only:  # The query runs several times, and its writes would be dropped.
            raise FeatureNotSupportedError(
                "nextval and setval are not supported with FOR UPDATE or FOR SHARE in a transaction",
                hint="Lock the rows first, and call the function in a second statement.",
            )
        keyed = replace(parsed, text=f"{parsed.text}\0keys", ast=replace(query, gives_keys=True))
        wait = _WAITS[query.locking[0].wait]
        is_shared = all(clause.is_shared for clause in query.locking)
        yield from self._runner.opened(block)

        def find(trial: Transaction, passed_over: frozenset[bytes]) -> set[bytes]:
            return _keys(*self._runner.gather(request, keyed, trial, block.now, passed_over))

        passed_over = yield from self._claim(block, find, wait, is_shared=is_shared)
        last = _opened(block).apart()
        columns, rows = self._runner.gather(request, keyed, last, block.now, passed_over)
        locked = _keys(columns, rows)
        _add_reads(_opened(block), last, locked, locked | passed_over if wait is ClaimWait.SKIP else ())
        width = sum(column.name != ROW_KEY for column in columns)
        run = _batches([row[:width] for row in with_pauses(rows)])
        yield from self._runner.send(request, _opened(block).version, columns[:width], run)

    def claim_changes(self, request: StatementRequest, parsed: ParsedStatement, block: TransactionBlock) -> Steps[None]:
        """Claim the rows that an UPDATE or DELETE is going to change, if its tables are hot.

        The client has not asked for claims, so a deadlock is reported as the conflict that it would otherwise be.
        """
        block.check_usable()

        def find(trial: Transaction, _: frozenset[bytes]) -> set[bytes]:
            return self._runner.changed_rows(request, parsed, trial, block.now)

        transaction = yield from self._runner.opened(block)
        if has_read_first(transaction, self._runner.standing.hot_tables):
            return
        try:
            yield from self._claim(block, find, ClaimWait.WAIT, is_shared=False)
        except DeadlockError as error:
            raise SerializationFailureError(f"could not serialize access: {error.message}", hint=error.hint) from None

    def _claim(
        self,
        block: TransactionBlock,
        find: Callable[[Transaction, frozenset[bytes]], set[bytes]],
        wait: ClaimWait,
        *,
        is_shared: bool,
    ) -> Steps[frozenset[bytes]]:
        """Claim rows until the newest view has no unclaimed matches. Returns the keys of the skipped rows.

        Args:
            find: returns the keys of the wanted rows, except the skipped ones, using a scratch transaction.
        """
        passed_over: frozenset[bytes] = frozenset()
        claimed: set[bytes] = set()
        for _ in range(_TRIES):
            trial = _opened(block).at_present()
            trial.record_reads = False
            wanted = find(trial, passed_over) - claimed
            if not wanted or len(wanted) > MAX_CLAIMS_AT_ONCE:
                break
            answer = yield Claim(tuple(sorted(wanted)), is_shared, wait, self._runner.lock_timeout_ms)
            if not isinstance(answer, ClaimResponse):
                unreachable("a claim is answered by a response")
            if answer.verdict is ClaimVerdict.UNKNOWN:
                break
            _check(answer)
            self._runner.standing.hot_tables.claimed(wanted, was_alone=answer.after <= _opened(block).version)
            claimed |= wanted.difference(answer.taken)
            passed_over |= set(answer.taken)
            yield from _see_newest(block, answer.after)
        return passed_over


def _opened(block: TransactionBlock) -> Transaction:
    return block.transaction or unreachable("the block has its transaction")


def _keys(columns: Sequence[ColumnInfo], rows: Sequence[Row]) -> set[bytes]:
    """The keys of all rows to lock."""
    indexes = [index for index, column in enumerate(columns) if column.name == ROW_KEY]
    return {key for row in with_pauses(rows) for index in indexes if isinstance(key := row[index], bytes)}


def _add_reads(transaction: Transaction, last: Transaction, locked: set[bytes], of_queues: Collection[bytes]) -> None:
    """Add what the query has read to the transaction's read set.

    With SKIP LOCKED, a table is used as a queue: `of_queues` contains rows of such tables. Other transactions take and
    add rows there all the time. So only the locked rows of these tables are added.
    """
    reads, known = transaction.reads, last.reads
    tables = {key[1:AREA_BYTES] for key in of_queues}
    unsure = {area + table for area in (ROWS, INDEXES) for table in tables}
    for key in (*known.keys, *locked):
        if key[:AREA_BYTES] not in unsure or key in locked:
            reads.add_key(key)
    for key in known.present:
        reads.add_present(key)
    for low, high in known.ranges:
        if high is None or low[:AREA_BYTES] != high[:AREA_BYTES] or low[:AREA_BYTES] not in unsure:
            reads.add_range(low, high)


def _batches(rows: Sequence[Row]) -> Execution:
    yield from in_batches(rows)
    return Completion(f"SELECT {len(rows)}", len(rows))


def _check(answer: ClaimResponse) -> None:
    """Raises an error if the rows could not be claimed."""
    if answer.verdict is ClaimVerdict.BUSY:
        raise LockNotAvailableError("could not obtain lock on row: another transaction has it")
    if answer.verdict is ClaimVerdict.DEADLOCK:
        raise DeadlockError(
            "deadlock detected: this transaction waits for others that wait for it", hint="Run the transaction again."
        )


def _see_newest(block: TransactionBlock, at_least: Version) -> Steps[None]:
    """Continue on a view that contains at least this version."""
    transaction = _opened(block)
    if transaction.version >= at_least:
        return
    view = yield from open_view(OpenView(at_least))
    version, reads = transaction.version, transaction.reads
    if reads and (version < watermark(view) or conflict(view.tree, version, reads) is not None):
        raise SerializationFailureError(
            "could not serialize access due to concurrent update", hint="Run the whole transaction again."
        )
    block.see(view)
