"""An explicit transaction from BEGIN to its end, with its savepoints."""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime
from typing import Final

from mynode.base.errors import InvariantViolation, MyNodeError, SnapshotTooOldError
from mynode.base.invariant import invariant
from mynode.base.limits import MAX_SAVEPOINTS
from mynode.base.sql_errors import (
    ActiveTransactionError,
    InFailedTransactionError,
    InvalidSavepointError,
    ProgramLimitExceededError,
    ReadOnlyTransactionError,
    SerializationFailureError,
)
from mynode.mvcc.locks import Locks
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.session.api import Notice, TransactionStatus
from mynode.session.marks import Mark
from mynode.session.settings import LEVELS, Settings
from mynode.sql.engine.engine import Deferral, ParsedStatement, PreparedStatement
from mynode.sql.syntax import ast
from mynode.transactions.coordinator import Coordinator, Level, serialization_failure

_OPEN: Final = TransactionStatus.OPEN
_FAILED: Final = TransactionStatus.FAILED
_READ_COMMITTED: Final = Level.READ_COMMITTED
_MAY_ONLY_READ: Final = ast.Query, ast.Notify, ast.LockTable, ast.Call, ast.Do, ast.Maintain


class TransactionBlock:
    """The state of one explicit transaction.

    Attributes:
        number: the sequence number of its BEGIN. The client names the transaction by it.
        is_read_only: whether it is READ ONLY. If it began so, it records no reads, because nothing is validated at
            COMMIT.
        isolation: the level that it asked for, one of `settings.LEVELS`.
        is_deferrable: None for the default. It is only shown, because a transaction that only reads never conflicts.
        now: when it began. This is `now()` in all its statements.
        settings: the session's settings from before BEGIN, to which a rollback returns.
        coordinator: runs its statements. None before the first one, and after it timed out.
        transaction: what the coordinator has read and written.
        status: whether it has failed.
        can_time_out: whether it has not timed out yet.
        impure_runs: rises with each statement that is not a pure query, and so may leave something behind.
        has_snapshot: whether a statement has relied on its view. LOCK TABLE and SAVEPOINT do not.
        is_first_query: whether the running statement is the first of these.
        is_imported: whether its view comes from SET TRANSACTION SNAPSHOT.
        deferral: the deferred constraints that must be checked before COMMIT.
        notices: what its deferred triggers have raised at COMMIT.
        holds_view: whether it has a view of the data. It can release the view between two statements.

    Invariants (`check_invariants`): `_savepoints` has one entry for each savepoint of the write set, in the same order.
    A transaction that timed out has failed.
    """

    __slots__ = (
        "_end",
        "_savepoints",
        "_writable_savepoints",
        "can_time_out",
        "coordinator",
        "deferral",
        "has_snapshot",
        "holds_view",
        "impure_runs",
        "is_deferrable",
        "is_first_query",
        "is_imported",
        "is_read_only",
        "isolation",
        "notices",
        "now",
        "number",
        "settings",
        "status",
        "transaction",
    )  # fmt: skip

    def __init__(self, number: int, *, is_read_only: bool, now: datetime, settings: Settings) -> None:
        self.number = number
        self.is_read_only = is_read_only
        self.isolation = settings.effective.isolation
        self.is_deferrable: bool | None = None
        self.now = now
        self.settings = settings
        self.coordinator: Coordinator | None = None
        self.has_snapshot = self.is_first_query = self.is_imported = False
        self.deferral = Deferral()
        self.notices: tuple[Notice, ...] = ()
        self.holds_view = False
        self.impure_runs = 0
        self._savepoints: list[tuple[str, Mark, int]] = []
        self._writable_savepoints = 0
        """How many savepoints there were when it became READ ONLY. That mode ends with any of them."""
        self.transaction: Transaction | None = None
        self.status = _OPEN
        self.can_time_out = True
        self._end: MyNodeError | None = None

    @property
    def began(self) -> datetime | None:
        """When it began; None if it is `lost`."""
        return None if self.now is datetime.min else self.now

    @property
    def needs_snapshot(self) -> bool:
        """Whether its next statement begins on a fresh view."""
        coordinator = self.coordinator
        return coordinator is None or coordinator.level is _READ_COMMITTED or not self.has_snapshot

    @classmethod
    def lost(cls, number: int, settings: Settings) -> TransactionBlock:
        """A transaction that the client believes to be open, but that no session has. It can only be ended."""
        block = cls(number, is_read_only=False, now=datetime.min, settings=settings)
        block.time_out(
            SerializationFailureError(
                "the transaction was rolled back: its node no longer has it", hint="Run the whole transaction again."
            )
        )
        return block

    def set_modes(self, isolation: str | None, is_read_only: bool | None) -> None:
        """Change the modes that are not None. Raises `ActiveTransactionError` if it is too late for that.

        After the first query, a transaction that asks for a weaker level keeps its own. PostgreSQL's programs may do
        this to no effect, because READ COMMITTED is its default.
        """
        has_begun = self.transaction is not None
        if isolation is not None and not has_begun:
            self.isolation = isolation
        elif isolation is not None and LEVELS.index(isolation) < LEVELS.index(self.isolation):
            raise ActiveTransactionError("SET TRANSACTION ISOLATION LEVEL must be called before any query")
        if is_read_only is not None and is_read_only != self.is_read_only:
            if has_begun and self.is_read_only:
                raise ActiveTransactionError("transaction read-write mode must be set before any query")
            self._set_read_only(is_read_only, len(self._savepoints))

    def _set_read_only(self, is_read_only: bool, writable_savepoints: int = 0) -> None:
        self.is_read_only, self._writable_savepoints = is_read_only, writable_savepoints
        if self.transaction is not None:
            self.transaction.is_read_only = is_read_only

    def open(self, coordinator: Coordinator) -> Coordinator:
        """Use this coordinator, whose transaction has a view, for the first statement and all later ones."""
        self.coordinator, self.transaction, coordinator.is_explicit = coordinator, coordinator.transaction, True
        self.holds_view = coordinator.transaction.notes.are_ignored = True  # `Coordinator.run` makes its own notes.
        return coordinator

    def note_run(self, prepared: PreparedStatement) -> Locks | None:
        """The statement runs next. A query keeps its tables from being dropped until the transaction ends.

        Returns the locks for which a query must wait first, if somebody may have said LOCK TABLE.
        """
        coordinator = self.coordinator
        self.impure_runs += not prepared.is_pure
        if coordinator is None:
            return None
        coordinator.is_by_key = prepared.writes_by_key
        return coordinator.note_query(prepared.table_keys, prepared.uses) if prepared.is_read_only else None

    def may_meet_lock(self, prepared: PreparedStatement) -> bool:
        """Whether only its run can show if a query must wait for LOCK TABLE. It then needs `Coordinator.run`."""
        coordinator = self.coordinator
        return prepared.reaches_further and coordinator is not None and bool(coordinator.locks.node.locked_tables)

    def let_go_of_view(self) -> None:
        """Release the view, if there is one."""
        if self.coordinator is not None and self.holds_view:
            self.coordinator.let_go_of_view()
            self.holds_view = False

    def see(self, view: ReadView) -> None:
        """Continue on a new view of the same data, after `let_go_of_view`."""
        if self.transaction is not None:
            self.transaction.see(view)
            self.holds_view = True

    def move_to(self, view: ReadView) -> None:
        """Continue on a newer view. Raises `SerializationFailureError` if `Coordinator.move_to` refuses."""
        coordinator = self.coordinator
        if coordinator is not None and not coordinator.move_to(view) and coordinator.transaction.record_reads:
            raise serialization_failure(coordinator.level)
        self.see(view)

    def fail(self) -> None:
        """Note that a statement has failed.

        As in PostgreSQL, the locks since the last savepoint are released at once, so that a deadlock ends. ROLLBACK TO
        a savepoint can make the transaction usable again.
        """
        self.status = _FAILED
        if self.coordinator is not None:
            self.coordinator.locks.release_to(self._savepoints[-1][1].locks if self._savepoints else 0)

    def reported(self, current: Settings) -> Settings:
        """The settings of which the client is told. In PostgreSQL, a failure undoes SET even before the rollback."""
        if self.status is not _FAILED:
            return current
        return self._savepoints[-1][1].settings if self._savepoints else self.settings

    def time_out(self, why: MyNodeError) -> None:
        """End the transaction and free its memory. All statements before ROLLBACK fail with `why`."""
        self.status, self.can_time_out, self._end = _FAILED, False, why
        if self.coordinator is not None:
            self.coordinator.locks.release_all()
        self.coordinator = self.transaction = None
        self.holds_view = False
        self._savepoints.clear()

    # --- what may be done now ----------------------------------------------------------------------------------------

    def check_not_timed_out(self) -> None:
        """Raises the error of `time_out`, if that was called."""
        if self._end is not None:
            raise type(self._end)(self._end.message, hint=self._end.hint)

    def check_usable(self) -> None:
        """Check that statements can run. Raises `InFailedTransactionError`, or the error of `time_out`."""
        self.check_not_timed_out()
        if self.status is _FAILED:
            raise InFailedTransactionError(
                "current transaction is aborted, commands ignored until end of transaction block",
                hint="An earlier statement failed. Use ROLLBACK, or ROLLBACK TO a savepoint.",
            )

    def check_may_run(self, parsed: ParsedStatement) -> None:
        """Like `check_usable`. Also raises `ReadOnlyTransactionError` for a write in a READ ONLY transaction.

        A query can write only by a function such as `nextval`, which then raises this error itself. So does DO.
        ANALYZE only warns.
        """
        if self.status is _FAILED:
            self.check_usable()
        if self.is_read_only and not (parsed.is_read_only or isinstance(parsed.ast, _MAY_ONLY_READ)):
            raise ReadOnlyTransactionError(f"cannot execute {command_of(parsed)} in a read-only transaction")

    # --- savepoints --------------------------------------------------------------------------------------------------

    def savepoint(self, name: str, mark: Mark) -> None:
        """Create a savepoint at this mark of the session.

        If there is already one with this name, it is hidden until the new one is released.
        """
        if len(self._savepoints) == MAX_SAVEPOINTS:
            raise ProgramLimitExceededError(f"a transaction can have at most {MAX_SAVEPOINTS:,} savepoints")
        self._savepoints.append((name, mark, self._open.savepoint()))

    def rollback_to(self, name: str) -> Mark:
        """Undo the writes after the savepoint, and the transaction's failure. The session must return to its mark.

        At SERIALIZABLE, what was read after it is still validated at COMMIT, because the client has seen it.
        """
        self.check_not_timed_out()
        number = self._number(name)
        _, mark, guards = self._savepoints[number]
        self._open.rollback_to(number, guards)
        del self._savepoints[number + 1 :]
        self.end_modes_since(number)
        self.status = _OPEN
        return mark

    def forget_channels(self) -> None:
        """Let no rollback restore the channels on which the session has listened."""
        self.settings = replace(self.settings, channels=frozenset())
        for _, mark, _ in self._savepoints:
            mark.settings = replace(mark.settings, channels=frozenset())

    def release(self, name: str) -> None:
        """Remove the savepoint and all later ones. The writes stay."""
        number = self._number(name)
        self._open.transaction.writes.release(number)
        del self._savepoints[number:]
        self.end_modes_since(number)

    def end_read_only(self) -> None:
        """A subtransaction that has set READ ONLY is rolled back."""
        self._set_read_only(False)

    def end_modes_since(self, savepoint: int) -> None:
        """End READ ONLY, if it was set after this savepoint. COMMIT does so for the first one."""
        if savepoint < self._writable_savepoints:
            self._set_read_only(False)

    @property
    def _open(self) -> Coordinator:
        if self.coordinator is None:
            raise InvariantViolation("only an open transaction has savepoints")
        return self.coordinator

    def _number(self, name: str) -> int:
        for number in range(len(self._savepoints) - 1, -1, -1):
            if self._savepoints[number][0] == name:
                return number
        raise InvalidSavepointError(f'savepoint "{name}" does not exist')

    def check_invariants(self) -> None:
        """Check the invariants above, for tests."""
        kept = 0 if self.transaction is None else self.transaction.writes.savepoints
        invariant(len(self._savepoints) == kept, "each savepoint has its name")
        invariant(self.status is _FAILED or self._end is None, "a block that timed out has failed")


def view_too_old() -> SnapshotTooOldError:
    """The error for a transaction or a statement whose view was released before its end."""
    return SnapshotTooOldError(
        "the view of the data is too old: it was held for too long",
        hint="Run it again. Use shorter transactions, or read the results faster.",
    )


def command_of(parsed: ParsedStatement) -> str:
    """The words with which the statement begins, such as INSERT or CREATE TABLE.

    Without a tag, they come from the name of its class in the syntax tree.
    """
    tree = parsed.ast.statement if isinstance(parsed.ast, ast.FromPast) else parsed.ast
    if isinstance(tree, ast.WithChanges):
        tree = next(table.change for table in tree.tables if isinstance(table, ast.CommonChange))
    if isinstance(tree, ast.Tagged):
        return tree.tag
    name = type(tree).__name__
    return "".join(f" {letter}" if letter.isupper() else letter for letter in name).strip().upper()
