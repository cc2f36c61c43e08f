"""The hot lane: runs statements of many sessions that change the same rows, one after another on the leader's node.

When many optimistic transactions change one row, only one of them commits in each round trip. All others run in vain.
So after its first conflict, a statement outside a transaction is sent to the leader's node. All statements that wait
there run as one transaction on the newest view. Each one sees what those before it wrote. The transaction is proposed
as one entry:

    UPDATE c SET n = n + 1    from session A     reads 5, writes 6 ┐
    UPDATE c SET n = n + 1    from session B     reads 6, writes 7 ├─►  one entry, one round trip
    UPDATE c SET n = n + 1    from session C     reads 7, writes 8 ┘

While one batch is on its way, the next one gathers. The serial order of the statements is the order in which they
arrived.

**What it accepts.** Every INSERT, UPDATE and DELETE, with sub-queries, joins, ON CONFLICT, RETURNING, foreign keys and
generated numbers. A batch takes statements until it has read, written or computed enough (`limits`). So a large
statement has a batch to itself. Only a statement that would delay all others for too long is sent back.

**Exactly once.** The entry contains the session and the sequence number of each statement. It is applied only if none
of them has an outcome yet (`Machine`). So of all attempts at a statement, in batches or alone, on this node or others,
the first one in the log counts, and all later ones write nothing:

- If the outcome of a statement is already stored, it is the answer, and the statement does not run. If the outcome is
  stored while the batch is on its way, the batch has a conflict. It runs again without this statement.
- A conflict is final (`Conflicted`). So a statement that was only in batches with conflicts, or in none, was not
  executed.
- If the outcome of a batch does not arrive, its statements may be applied later. Their sessions learn this, and
  continue as with any retry: they always propose an entry, so that the late one finds an outcome.

Every statement of a batch gets an outcome, even if it failed or wrote nothing: what it read is validated with the
batch.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from datetime import datetime
from itertools import chain
from random import Random

import structlog

from mynode.base.errors import MyNodeError, OperationRefusedError, QueryMemoryError
from mynode.base.ids import SessionId
from mynode.base.invariant import without_message
from mynode.base.limits import (
    LANE_BATCH_BYTES,
    LANE_BATCH_READS,
    LANE_BATCH_TURNS,
    LANE_LOSSES,
    LANE_PARAMETER_BYTES,
    LANE_STATEMENT_BYTES,
    LANE_STATEMENT_CHARS,
    LANE_STATEMENT_TURNS,
    LANE_TRIES,
)
from mynode.base.pausing import pause_if_due
from mynode.base.sql_errors import ProgramLimitExceededError, SqlError
from mynode.machine.commands import BatchCommand, Request
from mynode.machine.outcomes import Committed, Conflicted, outcome_key, stored_outcome
from mynode.mvcc.keyspace import Areas
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.relation.counters import Numbers, NumbersNeeded
from mynode.relation.names import DEFAULT_PATH, read_path, use_search_path
from mynode.relation.roles import decode_identity, use_identity
from mynode.session.api import Row, StatementRequest
from mynode.session.effects import HeadStart, OpenView
from mynode.session.lane_api import LaneAnswer, LaneRefusal, LaneSettled
from mynode.session.short import NO_SETTINGS, NeedsSessionError
from mynode.session.steps import Steps, WriteResult, encode_result, go_first, open_view, propose_command
from mynode.sql.engine import ParsedStatement, SqlEngine
from mynode.sql.execution.context import ExecutionContext
from mynode.sql.syntax import ast
from mynode.sql.syntax.similar import without_literals

log = structlog.get_logger(__name__)


def may_enter(request: StatementRequest, parsed: ParsedStatement) -> bool:
    """Whether the lane accepts this statement: it changes rows, and its text and its parameters are short."""
    size = sum([len(value) for value in request.parameters if isinstance(value, str | bytes)])
    return (
        isinstance(parsed.ast, ast.Insert | ast.Update | ast.Delete)
        and len(parsed.text) <= LANE_STATEMENT_CHARS
        and size <= LANE_PARAMETER_BYTES
        and request.sequence > 0
        and not request.more
    )


class _Batch:
    """Statements that ran on one view, as one transaction.

    Attributes:
        requests: the statements with their results, by session.
        results_bytes: the size of these results.
        tables: the ids of the tables that each session's statement uses.
        numbers: the last numbers that each statement took from sequences, see `relation.counters.Numbers`.
    """

    __slots__ = ("numbers", "requests", "results_bytes", "tables", "transaction")

    def __init__(self, view: ReadView) -> None:
        self.transaction = Transaction(view)
        self.requests: dict[SessionId, Request] = {}
        self.results_bytes = 0
        self.tables: dict[SessionId, frozenset[int]] = {}
        self.numbers: dict[SessionId, dict[int, int]] = {}

    @property
    def is_large(self) -> bool:
        """Whether the batch has read or written so much that no other statement should join it."""
        size_bytes = self.transaction.writes.size_bytes + self.results_bytes
        return size_bytes >= LANE_BATCH_BYTES or len(self.transaction.reads) >= LANE_BATCH_READS

    def add(self, request: StatementRequest, result: bytes) -> None:
        """Add a statement that has run, with its encoded result."""
        self.requests[request.session_id] = Request(request.session_id, request.sequence, request.floor, result)
        self.results_bytes += len(result)

    def command(self) -> BatchCommand:
        """The entry to propose."""
        transaction = self.transaction
        requests = tuple(self.requests[session] for session in sorted(self.requests))
        return BatchCommand(transaction.view.version, transaction.reads, transaction.writes.in_order(), requests)


class Lane:
    """Runs batches, one at a time. Like `Session`, it is synchronous and does no I/O.

    The arguments are those of `Session`. `now()` and `random()` return values of the node that has the lane.
    """

    def __init__(
        self,
        *,
        engine: SqlEngine,
        now: Callable[[], datetime],
        random: Random,
    ) -> None:
        self._engine = engine
        self._now = now
        self._random = random
        self._turns = 0
        self._last_turn: int | None = None
        """The turn by which the running statement must end."""

    def end_turn(self) -> None:
        """The driver calls this at each pause (`base.pausing`).

        If it raises an error, the driver throws it into the statement.
        """
        self._turns += 1
        if self._last_turn is not None and self._turns >= self._last_turn:
            raise NeedsSessionError("the statement takes too long for the hot lane")

    def run(self, requests: Sequence[StatementRequest]) -> Steps[list[LaneAnswer]]:
        """Run a batch. Returns the answers to the first requests, in their order: at least one, and as many as the
        batch had room for.

        The caller passes the other requests again. If a session has several requests, only its first one runs.
        """
        first: dict[SessionId, StatementRequest] = {}
        for request in requests:
            first.setdefault(request.session_id, request)
        waiting = dict(first)
        settled = yield from self._settle(waiting)
        answers: list[LaneAnswer] = []
        for request in requests:
            if request.session_id in waiting:
                break
            is_first = first[request.session_id] is request
            answers.append(settled[request.session_id] if is_first else LaneRefusal.NOT_EXECUTED)
        return answers

    def _settle(self, waiting: dict[SessionId, StatementRequest]) -> Steps[dict[SessionId, LaneAnswer]]:
        """Run a batch of waiting statements, and repeat it after each conflict.

        Returns the answer to each statement of the batch, and removes these statements from `waiting`.
        """
        settled: dict[SessionId, LaneAnswer] = {}
        tried: dict[SessionId, LaneAnswer] = dict.fromkeys(waiting, LaneRefusal.NOT_EXECUTED)
        areas: Areas = frozenset()
        head_start: HeadStart | None = None
        for losses in range(LANE_TRIES):
            try:
                if losses >= LANE_LOSSES:
                    head_start = yield from go_first(areas)
                view = head_start.view if head_start is not None else (yield from open_view(OpenView(0)))
            except MyNodeError:
                break
            batch = yield from self._run_batch(view, waiting, settled)
            tried = dict.fromkeys(batch.requests, LaneRefusal.NOT_EXECUTED)
            outcome = (yield from self._propose(batch, head_start)) if batch.requests else {}
            if outcome is not None:
                settled |= outcome
                break
            areas |= batch.transaction.reads.areas()
        settled = tried | settled
        for session in settled:
            waiting.pop(session, None)
        return settled

    def _propose(self, batch: _Batch, head_start: HeadStart | None) -> Steps[dict[SessionId, LaneAnswer] | None]:
        """Propose the batch.

        Returns the answers to its statements, or None after a conflict: then the batch must run again.
        """
        try:
            outcome = yield from propose_command(batch.command(), head_start)
            if isinstance(outcome, Conflicted) and outcome.key == outcome_key(min(batch.requests)):
                # A node that gets its own entry in a snapshot proposes it again, and sees only the copy's conflict.
                view = yield from open_view(OpenView(0))
                found: dict[SessionId, LaneAnswer] = {
                    session: LaneSettled(stored, had_company=False)
                    for session, request in batch.requests.items()
                    if (stored := stored_outcome(view, session, request.sequence, floor=request.floor))
                }
                if len(found) == len(batch.requests):
                    return found
        except MyNodeError:
            return dict.fromkeys(batch.requests, LaneRefusal.MAYBE_EXECUTED)
        if isinstance(outcome, Conflicted):
            return None
        if not isinstance(outcome, Committed):
            return {}
        uses = Counter(chain.from_iterable(batch.tables.values()))
        return {
            session: LaneSettled(
                Committed(outcome.version, request.result, replayed=False),
                had_company=any(uses[table] > 1 for table in batch.tables.get(session, ())),
                numbers=tuple(chain.from_iterable(batch.numbers.get(session, {}).items())),
            )
            for session, request in batch.requests.items()
        }

    def _run_batch(
        self,
        view: ReadView,
        waiting: dict[SessionId, StatementRequest],
        settled: dict[SessionId, LaneAnswer],
    ) -> Steps[_Batch]:
        """Run waiting statements until the batch is full.

        Statements that have an outcome, or that the lane does not accept, move from `waiting` to `settled`.
        """
        batch = _Batch(view)
        last_turn = self._turns + LANE_BATCH_TURNS
        for session, request in list(waiting.items()):
            stored = stored_outcome(view, session, request.sequence, floor=request.floor)
            if stored is not None:
                settled[session] = LaneSettled(stored, had_company=False)
                del waiting[session]
            elif not (yield from self._run_one(request, batch)):
                settled[session] = LaneRefusal.UNFIT
                del waiting[session]
            if batch.is_large or self._turns >= last_turn:
                break
            pause_if_due()
        return batch

    # --- one statement -----------------------------------------------------------------------------------------------

    def _run_one(self, request: StatementRequest, batch: _Batch) -> Steps[bool]:
        """Run a statement and add it to the batch. If the statement fails, its error is the result.

        Returns whether the lane accepts the statement. If not, because it is too large or because its session should
        report an error itself, it leaves no trace in the batch.
        """
        writes = batch.transaction.writes
        savepoint, bytes_before = writes.savepoint(), writes.size_bytes
        while isinstance(answer := self._answer(request, batch), NumbersNeeded):
            writes.rollback_to(savepoint)
            try:
                yield from ()
            except MyNodeError:
                answer = None
                break
        result = b"" if answer is None else encode_result(answer)
        is_fit = answer is not None and writes.size_bytes - bytes_before + len(result) <= LANE_STATEMENT_BYTES
        if not (is_fit and isinstance(answer, WriteResult)):
            writes.rollback_to(savepoint)
        writes.release(savepoint)
        if is_fit:
            batch.add(request, result)
        return is_fit

    def _answer(self, request: StatementRequest, batch: _Batch) -> WriteResult | SqlError | NumbersNeeded | None:
        """The statement's result, or None if the lane does not accept it.

        If an error or `NumbersNeeded` is returned, the caller must undo the statement's writes.
        """
        self._last_turn = self._turns + LANE_STATEMENT_TURNS
        try:
            return self._execute(request, batch)
        except NumbersNeeded as needed:
            return needed
        except (NeedsSessionError, OperationRefusedError):  # `currval` knows only numbers of its own session.
            return None
        except (ProgramLimitExceededError, QueryMemoryError):  # perhaps caused by the rest of the batch
            return None
        except SqlError as error:
            return error
        except Exception as error:  # The batch continues. The statement's session runs it again and reports the error.
            log.error("internal error in the lane", sql=without_literals(request.sql), exception=without_message(error))
            return None
        finally:
            self._last_turn = None

    def _execute(self, request: StatementRequest, batch: _Batch) -> WriteResult | None:
        transaction = batch.transaction
        parsed = self._engine.parse(request.sql)
        if not may_enter(request, parsed):
            return None
        who = decode_identity(request.state)
        use_identity(who)
        use_search_path(read_path(DEFAULT_PATH, who.role))
        prepared = self._engine.prepare(parsed, transaction, request.parameters, request.parameter_types)
        if prepared.uses_routines:
            return None
        batch.tables[request.session_id] = prepared.table_ids
        last_numbers = batch.numbers[request.session_id] = {}
        context = ExecutionContext(
            transaction,
            request.parameters,
            now=self._now(),
            random=self._random,
            clock=self._now,
            numbers=Numbers(self._engine.numbers, last_numbers),
            settings=NO_SETTINGS,
        )
        run = prepared.run(context)
        rows: list[Row] = []
        while True:
            try:
                rows += next(run)
            except StopIteration as stop:
                result = WriteResult(stop.value, prepared.columns, rows)
                result.check_size()
                return result
