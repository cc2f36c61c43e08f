"""Explicit transactions, from BEGIN to COMMIT or ROLLBACK.

- A query reads the view that its level gives it (`transactions.coordinator`), and the transaction's own writes. Any
  other statement also acquires locks.
- COMMIT proposes all writes, and the reads that the level validates, as one entry with the sequence number of the
  COMMIT. After a conflict, the client gets the error 40001, because only the client can run the statements again.
- COMMIT of a transaction without writes proposes nothing and cannot conflict. At SERIALIZABLE all its reads come from
  one version, which contains every transaction acknowledged before the first statement. So in the serial order it comes
  directly after this version, between its first statement and its end, as strict serializability requires.
- Before COMMIT, nothing but locks has left the session. If the client disappears, the node stops or the transaction
  times out, dropping the object and its locks is the rollback.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from math import inf
from typing import Final, assert_never

from mynode.base.sql_errors import (
    ActiveTransactionError,
    DeadlockError,
    FeatureNotSupportedError,
    NoActiveTransactionError,
    SerializationFailureError,
    SqlError,
)
from mynode.machine.outcomes import Committed, Conflicted, Refused, is_forgotten, stored_outcome
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.session import group_commit
from mynode.session.api import Completion, Notice, StatementRequest, TransactionStatus
from mynode.session.batch_messages import Lost
from mynode.session.effects import Backoff, CopyLimit, Emit, LeadersView, OpenView
from mynode.session.runner import Runner, refuse_as_of
from mynode.session.settings import Settings
from mynode.session.state_changes import changes_of, with_changes
from mynode.session.steps import Steps, WriteResult, conclusively, encode_result, open_view, store_error
from mynode.session.transaction_block import TransactionBlock
from mynode.sql.engine.engine import ParsedStatement, SqlEngine
from mynode.sql.syntax import ast
from mynode.transactions.coordinator import Coordinator, Level, Submission, serialization_failure
lazy from mynode.session import copying
lazy from mynode.session.cursor_control import compute
lazy from mynode.sql.execution.cursor import Cursor

BEGUN: Final = WriteResult(Completion("BEGIN", -1))
COMMITTED: Final = WriteResult(Completion("COMMIT", -1))
ROLLED_BACK: Final = WriteResult(Completion("ROLLBACK", -1))
ENCODED_COMMIT: Final = encode_result(COMMITTED)
_OPEN: Final = TransactionStatus.OPEN
_RUN_AGAIN: Final = "Run the whole transaction again; it may then succeed."
_ACTIVE: Final = "there is already a transaction in progress"
_NOT_ACTIVE: Final = "there is no transaction in progress"


class ExplicitTransactions:
    """Runs the explicit transactions of one session, one after another."""

    __slots__ = ("_data", "_engine", "_runner")

    def __init__(self, runner: Runner, engine: SqlEngine) -> None:
        self._engine = engine
        self._runner = runner
        self._data = runner.data

    def run(
        self,
        request: StatementRequest,
        parsed: ParsedStatement,
        block: TransactionBlock,
        view: ReadView | LeadersView | None = None,
    ) -> Steps[None]:
        """Run a statement in the open transaction. If that needs a fresh view, the view may be given."""
        runner, kind = self._runner, type(parsed.ast)
        if block.is_read_only or block.status is not _OPEN:
            block.check_may_run(parsed)
        if kind is ast.Query:
            refuse_as_of(parsed)
        proof = None
        if isinstance(view, LeadersView):
            coordinator, proof = runner.opened_on(block, view.view), view.proof
        elif view is None or self._data.advisory.is_granted:
            coordinator = yield from runner.opened(block, view, takes_snapshot=kind is not ast.LockTable)
        else:
            if block.coordinator is not None and block.coordinator.unconfirmed:
                block.coordinator.confirm(view)
            coordinator = runner.opened_on(block, view if request.draws is None else runner.snapshot(view))
        if block.deferral.is_copying and (done := (yield from self._copy(request, parsed, block, coordinator))):
            yield runner.done(request, WriteResult(done), coordinator.transaction.version)
            return
        if parsed.is_read_only and kind is not ast.SetConstraints:
            transaction = coordinator.transaction
            prepared = (bound := runner.bound(request, parsed, transaction)).prepared
            if prepared.is_read_only and not (prepared.reaches_further and block.may_meet_lock(prepared)):
                return (yield from runner.send_rows(request, runner.first_rows(request, bound, transaction, block.now)))
        try:
            work = partial(runner.collect, request, parsed, block.now)
            result = yield from runner.locked(coordinator, work, proof)
        except DeadlockError as error:
            raise _of_statement(error, parsed, coordinator) from None
        yield from runner.send_collected(request, coordinator.transaction.version, result)

    def _copy(
        self, request: StatementRequest, parsed: ParsedStatement, block: TransactionBlock, coordinator: Coordinator
    ) -> Steps[Completion | None]:
        """A statement during a COPY; see `copying`. None if it runs like any other."""
        runner, deferral = self._runner, block.deferral
        if deferral.copy_began is not None:
            yield CopyLimit(max(1000 * (runner.now() - deferral.copy_began).total_seconds(), 0))
        if (gathered := deferral.gathered) is None or not copying.ends_copy(parsed):
            return copying.gather(runner, self._engine, request, parsed, block)
        with gathered.rows:
            work = partial(copying.insert_gathered, runner, self._engine, gathered, block)
            result = yield from self.locked(coordinator, parsed, work)
        deferral.is_copying, deferral.gathered = False, None
        return result.completion

    def locked[T](
        self, coordinator: Coordinator, parsed: ParsedStatement, work: Callable[[Transaction], T]
    ) -> Steps[T]:
        """See `Runner.locked`. Programs that write at SERIALIZABLE retry after 40001, but need not know 40P01."""
        try:
            return (yield from self._runner.locked(coordinator, work))
        except DeadlockError as error:
            raise _of_statement(error, parsed, coordinator) from None

    def control(self, request: StatementRequest, control: ast.TransactionControl) -> Steps[None]:
        """Run BEGIN, COMMIT, ROLLBACK or a savepoint statement. For warnings that can be errors, see `_in_vain`."""
        match control:
            case ast.Begin():
                if self._data.block is not None:
                    self._data.check_usable()
                    reply = self._in_vain(request, "BEGIN", ActiveTransactionError(_ACTIVE))
                    self._data.block.set_modes(control.isolation, control.is_read_only)
                    yield reply
                    return
                self._begin(request.sequence, control.isolation, control.is_read_only, control.is_deferrable)
                yield self._runner.done(request, BEGUN, request.floor)
            case ast.Commit(chains=chains):
                yield from self._commit(request, chains)
            case ast.Rollback(chains=chains):
                block = self._data.block_for("ROLLBACK AND CHAIN") if chains else self._data.block
                notices = () if block is not None else (_warning(NoActiveTransactionError(_NOT_ACTIVE)),)
                self._data.end_block()
                self._continue(block, chains)
                completion = Completion("ROLLBACK", -1, notices=notices)
                yield self._runner.done(request, WriteResult(completion), request.floor)
            case ast.Savepoint(name=name):
                block = self._data.block_for("SAVEPOINT")
                block.check_usable()
                if block.coordinator is None:
                    yield from self._runner.opened(block, takes_snapshot=False)
                block.savepoint(name, self._data.mark())
                yield self._runner.done(request, WriteResult(Completion("SAVEPOINT", -1)), request.floor)
            case ast.RollbackTo(name=name):
                block = self._data.block_for("ROLLBACK TO SAVEPOINT")
                if block.coordinator is not None:
                    yield from block.coordinator.wait_until_confirmed()
                with block.deferral.keeping_descriptors():
                    self._data.rollback_to(block.rollback_to(name))
                yield self._runner.done(request, WriteResult(Completion("ROLLBACK", -1)), request.floor)
            case ast.Release(name=name):
                block = self._data.block_for("RELEASE SAVEPOINT")
                block.check_usable()
                block.release(name)
                yield self._runner.done(request, WriteResult(Completion("RELEASE", -1)), request.floor)
            case ast.PrepareTransaction():
                if request.transaction is None:  # As in PostgreSQL. MyNode's own clients expect a failed transaction.
                    self._data.end_block()
                raise FeatureNotSupportedError(
                    "PREPARE TRANSACTION is not supported yet",
                    position=control.position,
                    hint="Commit the transaction in one step.",
                )
            case _:
                assert_never(control)

    def _begin(
        self,
        number: int,
        isolation: str | None = None,
        is_read_only: bool | None = None,
        is_deferrable: bool | None = None,
    ) -> None:
        """Begin a transaction, with the sequence number of its BEGIN. The settings supply the modes that are None."""
        settings = self._data.state.settings
        block = TransactionBlock(
            number, is_read_only=settings.effective.is_read_only, now=self._runner.now(), settings=settings
        )
        block.set_modes(isolation, is_read_only)
        block.is_deferrable = is_deferrable
        self._data.block = block

    def _continue(self, ended: TransactionBlock | None, chains: bool) -> None:
        """After COMMIT AND CHAIN, begin a transaction like the one that has ended.

        It has the same number, because the client continues on the same node.
        """
        if chains and ended is not None:
            ended.end_modes_since(0)
            self._begin(ended.number, ended.isolation, ended.is_read_only, ended.is_deferrable)

    def _in_vain(self, request: StatementRequest, tag: str, why: SqlError) -> Emit:
        """The reply to a BEGIN inside a transaction, or a COMMIT outside.

        For MyNode's own clients, this is an error, because their sessions survive connections and nodes. The
        transaction may have been lost with a node, and the command tag COMMIT would tell the client that its writes are
        safe. Other clients lose the whole session and notice it. They get a warning, as from PostgreSQL.
        """
        if request.transaction is not None:
            raise why
        return self._runner.done(request, WriteResult(Completion(tag, -1, notices=(_warning(why),))), request.floor)

    def _commit(self, request: StatementRequest, chains: bool) -> Steps[None]:
        """Commit and end the transaction. After any error except 40003 (outcome unknown), it is rolled back."""
        block, holding, stored = self._data.block, self._data.cursors.take_holding(), ENCODED_COMMIT
        self._data.backend.committing = block
        try:
            try:
                if block is not None and block.status is not TransactionStatus.FAILED:
                    stored = yield from self._finish_work(block, holding, chains)
            finally:
                settings = self._data.end_block(keeps_locks=True)
            reply = yield from self._end(request, block, settings, holding, chains, stored)
        finally:
            self._data.backend.committing = None
            self._data.locks.release_all()
            self._data.undo_discard()
        yield reply

    def _finish_work(self, block: TransactionBlock, holding: Mapping[str, Cursor], chains: bool) -> Steps[bytes]:
        """Run what the transaction has put off, while its settings still hold. No entry of the COMMIT exists yet.

        Returns the result for the outcome table.
        """
        data, before = self._data, self._data.state.settings
        roaming = data.roaming if chains or holding or block.deferral.has_notes else None
        block.end_modes_since(0)
        for cursor in holding.values():
            yield from compute(self._runner, cursor, inf)
            cursor.keep_all()
        self._data.cursors.end_transaction()  # They would keep the checks from moving to a newer view.
        if block.coordinator is not None and block.coordinator.transaction.writes:
            yield from self._runner.check_deferred(block)
        if roaming is None:
            return ENCODED_COMMIT
        is_new = list(data.last_numbers.items()) != roaming.told_numbers
        chained = roaming.other_modes(block) if chains else None
        changes = changes_of(data, before, data.state.settings, has_new_numbers=is_new, chained=chained)
        return with_changes(ENCODED_COMMIT, changes)

    def _end(
        self,
        request: StatementRequest,
        block: TransactionBlock | None,
        settings: Settings,
        holding: Mapping[str, Cursor],
        chains: bool,
        stored: bytes,
    ) -> Steps[Emit]:
        if request.is_retry and request.transaction != 0 and (block is None or not block.can_time_out):
            if chains:
                self._data.block = TransactionBlock.lost(request.transaction or 0, self._data.state.settings)
            return (yield from self._settle_commit(request))
        if block is None and chains:
            raise NoActiveTransactionError("COMMIT AND CHAIN can only be used in transaction blocks")
        if block is None:
            hint = "Start one with BEGIN. An earlier one may have been lost with its node."
            return self._in_vain(request, "COMMIT", NoActiveTransactionError(_NOT_ACTIVE, hint=hint))
        if block.status is TransactionStatus.FAILED:
            block.check_not_timed_out()
            self._continue(block, chains)
            return self._runner.done(request, ROLLED_BACK, request.floor)
        coordinator, version = block.coordinator, request.floor
        if coordinator is not None and coordinator.transaction.writes:
            submission = self._submission_of(request, coordinator)
            proposal = self._propose(request, block, coordinator, submission, stored)
            outcome = yield from conclusively(submission, proposal)
            if not isinstance(outcome, Committed) or outcome.result != stored:
                return self._runner.final(request, outcome)
            version = outcome.version
        elif coordinator is not None:
            yield from coordinator.wait_until_confirmed()
            version = coordinator.transaction.version
        self._data.commit(settings, holding)
        self._continue(block, chains)
        result = WriteResult(Completion("COMMIT", -1, notices=block.notices)) if block.notices else COMMITTED
        return self._runner.done(request, result, version)

    def _submission_of(self, request: StatementRequest, coordinator: Coordinator) -> Submission:
        """No attempt at a COMMIT is older than the view, because the statement that opened it was answered first."""
        return self._runner.submission_of(request, max(request.floor, coordinator.transaction.version))

    def _propose(
        self,
        request: StatementRequest,
        block: TransactionBlock,
        coordinator: Coordinator,
        submission: Submission,
        stored: bytes,
    ) -> Steps[Committed | Refused]:
        if self._data.temporary is not None:
            self._runner.before_commit((yield from self._runner.opened(block)).transaction)
        if (roaming := self._data.roaming) is not None and roaming.has_other_runs:
            view = self._data.backend.newest_view() or (yield from open_view(OpenView(0)))
            roaming.commit_once(coordinator, request.sequence, view)
        try:
            batched = None
            if stored is ENCODED_COMMIT:  # A batch stores nothing else.
                batched = yield from group_commit.commit(self._runner, request, block, coordinator, submission)
            if type(batched) is Lost and coordinator.unconfirmed:  # Only the catalog may have changed.
                batched = None
            outcome = batched or (yield from self._runner.commit(coordinator, submission, stored))
        except DeadlockError as error:
            raise _of_write(error, coordinator) from None
        if not isinstance(outcome, (Committed, Refused)):
            yield from coordinator.check_duplicates()
            lost = _lost_conflict(coordinator.level, is_too_old=outcome == Conflicted(b""))
            if isinstance(outcome, Conflicted):
                lost.changed = coordinator.transaction.database, outcome.key
                raise lost
            raise coordinator.explained(lost, self._data.backend.newest_view() or coordinator.transaction.view)
        if is_forgotten(outcome) and not (request.is_retry or submission.is_unsure):
            raise _lost_conflict(coordinator.level, is_too_old=True)
        return outcome

    def _settle_commit(self, request: StatementRequest) -> Steps[Emit]:
        """Find the outcome of a COMMIT whose reply was lost because its node or connection failed.

        The writes of the transaction are lost with its session, so they cannot be proposed again. But the entry of the
        first COMMIT may still be on its way: in a paused node, in the log of a leader without a quorum, or in the
        retries of a follower. So "it is not in the outcome table" proves nothing: the entry could be applied a second
        later, after the client has run its transaction again. There is no time after which this cannot happen, so
        waiting does not help.

        Therefore, the retry proposes a new entry with the same session and sequence number, which writes nothing and
        has the result "rolled back". The outcome table allows only one of the two entries, and their order in the log
        decides:

            log    … COMMIT (writes) … retry ("rolled back")    the retry finds the outcome: committed
            log    … retry ("rolled back") … COMMIT (writes)    the COMMIT finds the outcome, and writes nothing

        If the new entry is not confirmed in time, the outcome is still unknown (40003), and the client can ask again.
        """
        view = yield from open_view(OpenView(request.floor))
        lost = SerializationFailureError(
            "the transaction was rolled back: the node that held it was lost before COMMIT", hint=_RUN_AGAIN
        )
        attempt = 1
        while True:
            outcome = stored_outcome(view, self._runner.session_id, request.sequence, floor=request.floor) or (
                yield from store_error(Submission(self._runner.session_id, request.sequence, request.floor), lost, view)
            )
            if isinstance(outcome, Committed) and self._runner.is_unsure(request):
                self._runner.submission.is_unsure = False  # The first COMMIT ran here, and the log has now decided.
            if not isinstance(outcome, Conflicted):
                return self._runner.final(request, outcome)
            attempt += 1  # this node is far behind: its view is too old to be validated
            yield Backoff(attempt)
            view = yield from open_view(OpenView(request.floor))


def _lost_conflict(level: Level, *, is_too_old: bool = False) -> SerializationFailureError:
    """The error of a COMMIT whose reads have changed."""
    if is_too_old:
        return serialization_failure(level, "the transaction's age: too much has happened since it began")
    if level is Level.SERIALIZABLE:
        return serialization_failure(level, "read/write dependencies among transactions")
    return serialization_failure(level)


def _of_statement(deadlock: DeadlockError, parsed: ParsedStatement, coordinator: Coordinator) -> SqlError:
    return deadlock if isinstance(parsed.ast, (ast.Query, ast.LockTable)) else _of_write(deadlock, coordinator)


def _of_write(deadlock: DeadlockError, coordinator: Coordinator) -> SerializationFailureError:
    if not coordinator.is_lenient:
        return deadlock
    hint = serialization_failure(coordinator.level).hint
    return SerializationFailureError(deadlock.message, detail=deadlock.detail, hint=hint)


def _warning(error: SqlError) -> Notice:
    return Notice(error.message, error.sqlstate, "WARNING")
