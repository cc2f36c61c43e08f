"""SQL sessions on one state machine, without Trio and without a cluster: each statement runs to its answer in one call.

Sessions interleave statement by statement, as the caller wants. What a cluster adds can be played: views that are old,
proposals whose outcome is lost and which are applied later or never. Every lock is granted at once, as if the leader
had forgotten all others. So validation alone keeps the transactions apart.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Sequence
from contextvars import copy_context
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from random import Random
from typing import Final, assert_never

from mynode.base.errors import InvariantViolation, MyNodeError, OutcomeUnknownError
from mynode.base.ids import SessionId
from mynode.base.invariant import invariant
from mynode.base.pausing import Pause, paced
from mynode.machine.commands import Command, TransactionCommand, encode_command
from mynode.machine.machine import Machine
from mynode.machine.outcomes import Outcome
from mynode.mvcc.view import ReadView
from mynode.raft.messages import Entry, EntryKind
from mynode.session.api import ColumnInfo, Notice, Row, StatementReply, StatementRequest, TransactionStatus, Value
from mynode.session.batch_messages import Returned
from mynode.session.data import SessionRegistry
from mynode.session.effects import (
    Answer,
    Backoff,
    CollectedMarks,
    CollectMarks,
    Emit,
    Limit,
    Lock,
    OpenFreshView,
    OpenView,
    Propose,
    RunInBatch,
    SessionEffect,
)
from mynode.session.session import Session
from mynode.session.steps import Steps
from mynode.sql.builtins.sleeping import Sleep
from mynode.sql.engine.engine import SqlEngine
from tests.support.local_numbers import LocalNumbers
from tests.support.page_engine import memory_engine

NOW: Final = datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC)


class SessionDatabase:
    """A state machine whose entries commit at once.

    Args:
        random: if given, views without a read index are old ones at random.

    Attributes:
        loses_outcomes: a proposal's session is told that its outcome is unknown, and the command waits in `held`.
        proposals: how many were made.
        now: the clock, which only `pg_sleep` advances.
    """

    def __init__(self, *, random: Random | None = None, machine: Machine | None = None) -> None:
        self.engine = SqlEngine()
        self.numbers = self.engine.numbers.source = LocalNumbers(lambda: self._views[-1], self._store)
        self.registry = SessionRegistry()
        self.engine.tallies = self.registry.statistics.tallies
        self.machine = machine or Machine(memory_engine())
        self.loses_outcomes = False
        self.held: list[Command] = []
        self.proposals = 0
        self.now = NOW
        self._random = random
        self._views = [self.machine.view()]
        self._sessions = 0
        self._log: list[Entry] = []

    def copy(self) -> SessionDatabase:
        """The same entries on a new machine, with the default options and without the plans."""
        other = SessionDatabase()
        other._sessions = self._sessions
        other._apply_entries(self._log)
        return other

    def session(self, *, session_id: SessionId | None = None, user: str = "mynode") -> LocalSession:
        """A new session; with the id of another one, it is the same client on another node."""
        self._sessions += 1
        return LocalSession(self, session_id or self._sessions.to_bytes(16, "big"), Random(self._sessions), user)

    def apply(self, command: Command) -> Outcome:
        entry = Entry(1, self.machine.applied_index + 1, EntryKind.COMMAND, b"p" * 12, encode_command(command))
        (outcome,) = self._apply_entries([entry])
        if outcome is None:
            raise InvariantViolation("a command has an outcome")
        return outcome

    def apply_empty_entry(self) -> None:
        """Lets the history age."""
        self._apply_entries([Entry(1, self.machine.applied_index + 1, EntryKind.NOOP, b"", b"")])

    def _apply_entries(self, entries: list[Entry]) -> list[Outcome | None]:
        outcomes = self.machine.apply(entries)
        self._log += entries
        self._views.append(self.machine.view())
        return outcomes

    def _store(self, transaction):
        version = transaction.version
        writes = transaction.writes.in_order()
        self.proposals += 1
        self.apply(TransactionCommand(b"n" * 16, version + 1, version, version, transaction.reads, writes, b""))

    def perform(self, effect: SessionEffect) -> Answer:
        match effect:
            case OpenFreshView() | Lock():
                return self.machine.view()
            case OpenView(at_least):
                return self._view(at_least)
            case Propose(command):
                self.proposals += 1
                if self.loses_outcomes:
                    self.held.append(command)
                    raise OutcomeUnknownError("the answer is lost")
                return self.apply(command)
            case RunInBatch():
                return Returned(is_unsure=False)
            case CollectMarks():
                return CollectedMarks(1, ())
            case Sleep(seconds=seconds):
                self.now += timedelta(seconds=seconds)
                return None
            case Limit() | Backoff() | Emit():
                return None
            case _:
                assert_never(effect)

    def _view(self, at_least: int) -> ReadView:
        if self._random is None:
            return self.machine.view()
        return self._random.choice([view for view in self._views[-4:] if view.version >= at_least] or self._views[-1:])


@dataclass(slots=True)
class StatementAnswer:
    """All that a statement answered. `error` is None when it succeeded; `runs`: for so many rows of parameters."""

    columns: tuple[ColumnInfo, ...] = ()
    rows: list[Row] = field(default_factory=list)
    tag: str = ""
    error: MyNodeError | None = None
    retryable: bool = False
    status: TransactionStatus | None = None
    version: int = 0
    runs: int = 0
    notices: tuple[Notice, ...] = ()


class LocalSession:
    """One client's session; it numbers its statements.

    Attributes:
        transaction: what each request says of that; see `StatementRequest`.
        can_wait: whether its statements run under `paced`, as on a node.
    """

    def __init__(self, database: SessionDatabase, session_id: SessionId, random: Random, user: str = "mynode") -> None:
        self.id = session_id
        self.sequence = 0
        self.can_wait = False
        self.transaction: int | None = None
        self._database = database
        self._context = copy_context()  # that of the last statement: the session's time zone is in it
        self.session = Session(
            session_id,
            engine=database.engine,
            now=lambda: database.now,
            random=random,
            registry=database.registry,
            user=user,
        )

    def request(
        self, sql: str, *parameters: Value, is_retry: bool = False, more: Sequence[Row] = ()
    ) -> StatementRequest:
        """The next statement; `is_retry`: the last one again."""
        self.sequence += not is_retry
        return StatementRequest(
            self.id, self.sequence, sql, parameters, 1000, is_retry, 0, None, self.transaction, tuple(more)
        )

    def execute(self, sql: str, *parameters: Value, is_retry: bool = False) -> list[Row]:
        """The rows; raises the statement's error."""
        answer = self.answer(sql, *parameters, is_retry=is_retry)
        if answer.error is not None:
            raise answer.error
        return answer.rows

    def answer(self, sql: str, *parameters: Value, is_retry: bool = False, more: Sequence[Row] = ()) -> StatementAnswer:
        """Run a statement to its final reply, and check that there is just one."""
        answer = StatementAnswer()
        request = self.request(sql, *parameters, is_retry=is_retry, more=more)
        steps = self.steps(request)
        for reply in self.replies(paced(steps) if self.can_wait else steps):
            invariant(answer.status is None, "nothing follows the final reply")
            answer.columns = reply.columns or answer.columns
            answer.rows += reply.rows
            answer.version = reply.version
            if reply.completion is not None:
                answer.tag, answer.runs = reply.completion.tag, reply.completion.runs
                answer.notices = reply.completion.notices
            if reply.error is not None:
                answer.error, answer.retryable = reply.error.to_error(), reply.error.retryable
            answer.status = reply.transaction
            invariant((answer.status is None) != reply.is_final, "the final reply has the transaction's status")
        invariant(answer.status is not None, "a statement ends with a final reply")
        return answer

    def steps(self, request: StatementRequest) -> Steps[None]:
        """Begin a statement."""
        work = self.session.execute(request)
        self._context = work.variables
        return _in_context(work.steps, work.variables)

    def in_context[T](self, work: Callable[[], T]) -> T:
        """Do `work` with the session's time zone and styles."""
        return self._context.run(work)

    def replies(self, steps: Steps[None]) -> list[StatementReply]:
        replies: list[StatementReply] = []

        def perform(effect: SessionEffect) -> Answer:
            if isinstance(effect, Emit):
                replies.append(effect.reply)
            return None if isinstance(effect, Pause) else self._database.perform(effect)

        _driven(steps, perform)
        return replies


def _in_context(steps, context):
    resume, answer = steps.send, None
    try:
        while True:
            try:
                effect = context.run(resume, answer)
            except StopIteration:
                return
            finally:
                answer = None
            try:
                resume, answer = steps.send, (yield effect)
            except Exception as error:
                resume, answer = steps.throw, error
    finally:
        context.run(steps.close)


def _driven[Effect, T](steps: Generator[Effect, Answer, T], perform: Callable[[Effect], Answer]) -> T:
    """`mynode.actors.sql_session.driving.drive`, without waits."""
    answer: Answer = None
    error: MyNodeError | None = None
    while True:
        try:
            effect = steps.send(answer) if error is None else steps.throw(error)
        except StopIteration as stop:
            result: T = stop.value
            return result
        answer, error = None, None
        try:
            answer = perform(effect)
        except MyNodeError as failure:
            error = failure
