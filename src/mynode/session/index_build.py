"""Builds the index of a big table in several transactions, while others write; see `mynode.relation.index_build`.

CREATE INDEX (or another statement that makes an index) finds that the table is too big for one transaction. Then the
session does this:

    CREATE INDEX i ON t (a)   ─►  too big
        add the index, unfinished       1 transaction
        add its entries, in batches     1 transaction for each batch
    CREATE INDEX i ON t (a)   ─►  finds all entries, and marks the index as ready

The transactions in the middle have a session id of their own. So they do not replace the stored outcome of the client's
session. If one is lost or applied twice, no harm is done: the records show which rows are done.

If the session ends in the middle (its node is killed, or the statement is cancelled or times out), the index stays as
it is, unfinished. Running the statement again, on any node, continues the build. So does a retry by the client.
"""

from __future__ import annotations

from itertools import count
from random import Random
from typing import Final

from mynode.base.errors import NodeBusyError, NoQuorumError, OutcomeUnknownError
from mynode.base.ids import Version
from mynode.base.limits import INDEX_BATCH_ROWS
from mynode.base.progress import Progress, report
from mynode.base.sql_errors import DeadlockError, SqlError, UndefinedObjectError
from mynode.machine.outcomes import Committed, Refused, outcome_key, stored_outcome
from mynode.mvcc.transaction import Transaction
from mynode.relation.catalog import Catalog, changes_catalog, current_table, read_catalog
from mynode.relation.index_build import (
    LOADING,
    add_batch,
    add_index,
    building,
    drop_index,
    is_filled,
    progress,
    unfinished,
)
from mynode.relation.indexes import IndexTooBigError
from mynode.relation.keys import ABOVE, index_prefix, table_record_key
from mynode.relation.rows import TableRows
from mynode.relation.schema import Index, Table
from mynode.relation.sorted_run import SortedRun
from mynode.session.api import Completion
from mynode.session.effects import Backoff, OpenView
from mynode.session.steps import Steps, WriteResult, encode_result, open_view
from mynode.transactions.coordinator import Coordinator, Level, Submission
from mynode.transactions.held_locks import HeldLocks
from mynode.transactions.needed_locks import needs_of
from mynode.transactions.schema_locks import SchemaGuard

_DONE: Final = WriteResult(Completion("", -1))


class IndexBuild:
    """The steps in which one session builds one index, which a statement has defined in the transaction `planned`."""

    def __init__(
        self, needed: IndexTooBigError, planned: Transaction, statement: Submission, random: Random, locks: HeldLocks
    ) -> None:
        self._statement = statement
        self._index_id: int | None = None
        self._locks = locks
        self._table = needed.table.key
        self._database = planned.database
        self._planned = SchemaGuard(planned.view)
        self._draft = needed.draft
        self._session = random.randbytes(16)
        self._sequence = 0
        self._rows = INDEX_BATCH_ROWS
        self._seen: Version = planned.version
        self._run: SortedRun | None = None

    def run(self) -> Steps[None]:
        """Run until the index is complete, or until the statement must read the catalog again.

        Raises:
            UniqueViolationError: two rows have the same values. The index is dropped.
            UndefinedObjectError: somebody else has dropped the index.
        """
        has_begun = False
        attempt = 1
        while True:
            view = yield from open_view(OpenView(self._seen))
            transaction = Transaction(view)
            transaction.database = self._database
            table = current_table(transaction, self._table)
            if table is None:
                return
            index = unfinished(table, self._draft)
            violation: SqlError | None = None
            if index is None:
                if has_begun and table.index(self._draft.name) is None:
                    raise UndefinedObjectError(f'index "{self._draft.name}" was dropped while it was built')
                if table.index(self._draft.name) is not None:
                    return
                if stored_outcome(view, self._statement.session, self._statement.sequence) is not None:
                    return  # A retry on another node has ended the statement.
                transaction.reads.add_key(outcome_key(self._statement.session))
                index = add_index(transaction, table, building(self._draft)).indexes[-1]
                if self._planned.at(view, transaction.writes) is None:
                    return
            elif is_filled(transaction, table, index):
                return
            else:
                violation = self._add_batch(transaction, table, index)
            outcome = yield from self._propose(transaction)
            if isinstance(outcome, Committed):
                if violation is not None:
                    raise violation
                if self._run is not None:
                    self._run.committed()
                has_begun, self._index_id = True, index.id
                attempt = 1
                self._seen = outcome.version
                self._rows = min(self._rows * 2, INDEX_BATCH_ROWS)
            else:
                attempt += 1
                self._rows = max(self._rows // 2, 1)
                yield Backoff(attempt)

    def abandon(self) -> Steps[None]:
        """Drop the index if it is still unfinished, whatever it and its table are called now."""
        for attempt in count(2):
            transaction = Transaction((yield from open_view(OpenView(self._seen))))
            transaction.database = self._database
            for table in Catalog.load(transaction).tables.values():
                for index in table.indexes:
                    if index.id == self._index_id and not index.is_ready:
                        drop_index(transaction, table, index)
                        transaction.reads.add_key(table_record_key(table.key, self._database))
            if not transaction.writes or (yield from self._propose(transaction)) is not None:
                return
            yield Backoff(attempt)

    def _add_batch(self, transaction: Transaction, table: Table, index: Index) -> SqlError | None:
        """Write the entries of the next rows.

        If two rows have the same values, or an expression fails, drop the index instead, and return the error to raise
        once the drop is committed.
        """
        low, run = progress(transaction, table, index), self._run
        size, rows, prefix = transaction.view.tree.estimated_count, TableRows(table), index_prefix(table.id, index.id)
        total = round(size(rows.low, rows.high))
        done = size(rows.low, low) if index.is_inverted else size(prefix, prefix + ABOVE)
        report(Progress(LOADING, min(round(done), total), total, table.id, index.id))
        if (
            not index.deferrable and not index.is_exclusion
        ):  # A sorted run would not find duplicates, because their entries differ.
            if run is None or run.table != table or run.end <= low:
                run = self._run = SortedRun(transaction.view, table, index, low)
            if run.add_batch(transaction):
                return None
            low = run.skip(low)
        savepoint = transaction.writes.savepoint()
        try:
            add_batch(transaction, table, index, low, self._rows)
        except SqlError as error:
            transaction.writes.rollback_to(savepoint)
            drop_index(transaction, table, index)
            return error
        return None

    def _propose(self, transaction: Transaction) -> Steps[Committed | None]:
        """Returns None if the step must be taken again on a newer view. It may have been applied even then."""
        self._sequence += 1
        locks, own = self._locks, (self._locks.session, self._locks.sequence)
        locks.session, locks.sequence = self._session, self._sequence
        try:
            if changes_catalog(transaction):  # Open transactions that write the table must end first.
                read_catalog(transaction)
                committed = Catalog.load(transaction.view, self._database)
                needs = needs_of(transaction, transaction.writes.values, committed, locks.held)
                yield from locks.acquire(needs.locks)
            coordinator = Coordinator(transaction, Level.SERIALIZABLE, locks, Catalog.load)
            submission = Submission(self._session, self._sequence, transaction.version)
            outcome = yield from coordinator.commit(submission, encode_result(_DONE), waits=False)
        except OutcomeUnknownError, NodeBusyError, NoQuorumError, DeadlockError:
            return None
        finally:
            locks.release_all()
            locks.session, locks.sequence = own
        if isinstance(outcome, Refused):
            raise outcome.to_error()
        return outcome if isinstance(outcome, Committed) else None
