"""Explicit transactions, from BEGIN to COMMIT or ROLLBACK.

- The first statement opens a fresh view. All statements read this view and the transaction's own writes.
- COMMIT proposes all reads and writes as one entry, with the sequence number of the COMMIT. After a conflict, the
  client gets the error 40001, because only the client can run the statements again.
- COMMIT of a transaction without writes proposes nothing and cannot conflict. All its reads come from one version,
  which contains every transaction acknowledged before the first statement. So in the serial order it comes directly
  after this version, between its first statement and its end, as strict serializability requires.
- Before COMMIT, nothing has left the session. If the client disappears, the node stops or the transaction times out,
  dropping the object is the rollback.
"""

from __future__ import annotations

from typing import Final, assert_never

from mynode.base.sql_errors import (
    ActiveTransactionError,
    FeatureNotSupportedError,
    NoActiveTransactionError,
    SerializationFailureError,
    SqlError,
)
from mynode.machine.outcomes import Committed, Conflicted, stored_outcome
from mynode.mvcc.transaction import Transaction
from mynode.relation.counters import NumbersNeeded
from mynode.session.api import Completion, Notice, StatementRequest, TransactionStatus
from mynode.session.effects import Backoff, Emit, OpenView
from mynode.session.runner import Runner, as_of
from mynode.session.standing import Standing
from mynode.session.steps import Steps, WriteResult, is_forgotten, open_view, propose
from mynode.session.transaction_block import TransactionBlock
from mynode.sql.engine import ParsedStatement
from mynode.sql.syntax import ast

BEGUN: Final = WriteResult(Completion("BEGIN", -1))
COMMITTED: Final = WriteResult(Completion("COMMIT", -1))
_RUN_AGAIN: Final = "Run the whole transaction again; it may then succeed."
_ACTIVE: Final = "there is already a transaction in progress"
_NOT_ACTIVE: Final = "there is no transaction in progress"


class ExplicitTransactions:
    """Runs the explicit transactions of one session, one after another."""

    __slots__ = ("_runner", "_standing")

    def __init__(self, runner: Runner) -> None:
        self._runner = runner
        self._standing = runner.standing

    def run(self, request: StatementRequest, parsed: ParsedStatement, block: TransactionBlock) -> Steps[None]:
        """Run a statement in the open transaction."""
        block.check_usable()
        block.check_may_run(parsed)
        if (when := as_of(parsed)) is not None:
            raise FeatureNotSupportedError(
                "AS OF SYSTEM TIME is not supported inside a transaction", position=when.position
            )
        transaction = yield from self._runner.opened(block)
        if parsed.is_read_only:
            yield from self._runner.stream(request, parsed, transaction, block.now)
            return
        while True:
            savepoint, numbers = transaction.writes.savepoint(), self._standing.last_numbers.copy()
            try:
                return (yield from self._runner.stream(request, parsed, transaction, block.now))
            except NumbersNeeded as needed:
                transaction.writes.rollback_to(savepoint)
                self._standing.last_numbers = numbers
                yield from self._runner.draw_numbers(needed)
            finally:
                transaction.writes.release(savepoint)

    def control(self, request: StatementRequest, control: ast.TransactionControl) -> Steps[None]:
        """Run BEGIN, COMMIT, ROLLBACK or a savepoint statement. For warnings that can be errors, see `_in_vain`."""
        match control:
            case ast.Begin():
                if self._standing.block is not None:
                    self._standing.check_usable()
                    yield self._in_vain(request, "BEGIN", ActiveTransactionError(_ACTIVE))
                    return
                self.begin(request.sequence, control.isolation, control.is_read_only)
                yield self._runner.done(request, BEGUN, request.floor)
            case ast.Commit(chains=chains):
                yield from self._commit(request, chains)
            case ast.Rollback(chains=chains):
                block = self._standing.block_for("ROLLBACK AND CHAIN") if chains else self._standing.block
                notices = () if block is not None else (_warning(NoActiveTransactionError(_NOT_ACTIVE)),)
                self._standing.end_block()
                self._continue(block, chains)
                completion = Completion("ROLLBACK", -1, notices=notices)
                yield self._runner.done(request, WriteResult(completion), request.floor)
            case ast.Savepoint(name=name):
                block = self._standing.block_for("SAVEPOINT")
                block.check_usable()
                yield from self._runner.opened(block)
                block.savepoint(name, self._standing.state.settings)
                yield self._runner.done(request, WriteResult(Completion("SAVEPOINT", -1)), request.floor)
            case ast.RollbackTo(name=name):
                block = self._standing.block_for("ROLLBACK TO SAVEPOINT")
                self._standing.use(block.rollback_to(name))
                self._standing.cursors.rollback_to(block.savepoints - 1)
                yield self._runner.done(request, WriteResult(Completion("ROLLBACK", -1)), request.floor)
            case ast.Release(name=name):
                block = self._standing.block_for("RELEASE SAVEPOINT")
                block.check_usable()
                block.release(name)
                yield self._runner.done(request, WriteResult(Completion("RELEASE", -1)), request.floor)
            case _:
                assert_never(control)

    def begin(self, number: int, isolation: str | None = None, is_read_only: bool | None = None) -> None:
        """Begin a transaction, with the sequence number of its BEGIN. The settings supply the modes that are None."""
        settings = self._standing.state.settings
        block = TransactionBlock(number, is_read_only=settings.is_read_only, now=self._runner.now(), settings=settings)
        block.set_modes(isolation, is_read_only)
        self._standing.block = block

    def _continue(self, ended: TransactionBlock | None, chains: bool) -> None:
        """After COMMIT AND CHAIN, begin a transaction like the one that has ended.

        It has the same number, because the client continues on the same node.
        """
        if chains and ended is not None:
            self.begin(ended.number, ended.isolation, ended.is_read_only)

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
        holding = self._standing.cursors.take_holding()
        block, settings = self._standing.block, self._standing.end_block()
        if request.is_retry and request.transaction != 0 and (block is None or not block.can_time_out):
            if chains:
                self._standing.block = TransactionBlock.lost(request.transaction or 0, self._standing.state.settings)
            yield from self._settle_commit(request)
            return
        if block is None and chains:
            raise NoActiveTransactionError("COMMIT AND CHAIN can only be used in transaction blocks")
        if block is None:
            hint = "Start one with BEGIN. An earlier one may have been lost with its node."
            yield self._in_vain(request, "COMMIT", NoActiveTransactionError(_NOT_ACTIVE, hint=hint))
            return
        if block.status is TransactionStatus.FAILED:
            block.check_not_timed_out()
            self._continue(block, chains)
            yield self._runner.done(request, WriteResult(Completion("ROLLBACK", -1)), request.floor)
            return
        for cursor in holding.values():
            cursor.keep_all()
        transaction = block.transaction
        if transaction is None or not transaction.writes:
            self._standing.commit(settings, holding)
            self._continue(block, chains)
            yield self._runner.done(request, COMMITTED, request.floor if transaction is None else transaction.version)
            return
        yield from self._runner.check_deferred(block)
        self._runner.before_commit(transaction)
        # No attempt at this COMMIT is older than the view, because the statement that opened the view was answered
        # first.
        floor = max(request.floor, transaction.version)
        outcome = yield from propose(self._runner.session_id, request.sequence, floor, transaction, COMMITTED)
        if isinstance(outcome, Conflicted):
            raise lost_conflict(self._standing, outcome.key)
        if is_forgotten(outcome) and not request.is_retry:
            raise SerializationFailureError("the transaction was open for too long", hint=_RUN_AGAIN)
        if isinstance(outcome, Committed):
            self._standing.commit(settings, holding)
            self._continue(block, chains)
        yield self._runner.final(request, outcome)

    def _settle_commit(self, request: StatementRequest) -> Steps[None]:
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
                yield from propose(self._runner.session_id, request.sequence, request.floor, Transaction(view), lost)
            )
            if not isinstance(outcome, Conflicted):
                yield self._runner.final(request, outcome)
                return
            attempt += 1  # this node is far behind: its view is too old to be validated
            yield Backoff(attempt)
            view = yield from open_view(OpenView(request.floor))


def lost_conflict(standing: Standing, key: bytes) -> SerializationFailureError:
    """Note that a COMMIT has lost a conflict (see `Conflicted.key`). Returns its error."""
    standing.hot_tables.lost(key)
    why = "a concurrent change" if key else "its age: too much has happened since it began"
    return SerializationFailureError(f"could not serialize the transaction due to {why}", hint=_RUN_AGAIN)


def _warning(error: SqlError) -> Notice:
    return Notice(error.message, error.sqlstate, "WARNING")
