"""Runs the pure queries of a batch in one loop, without the steps of `Session.execute`.

A query is pure if it has no effects: it calls no volatile function and no routine, and locks nothing. So it can be run
on a snapshot that may be outdated, dropped at any point, and run again. The batch opens the snapshot and reads the
clock once. For each query there is only the check that its plan holds, and the run.

This is an optimization, and it declines whatever is unusual: a plan that is not known or not valid, or an error. The
query then takes the usual steps, which decide what it means. A long run or a large result goes on alone.
"""

from __future__ import annotations

from collections.abc import Callable
from contextvars import Context
from datetime import datetime
from itertools import chain
from random import Random
from typing import Any

from msgspec import Struct

from mynode.base.errors import MyNodeError
from mynode.base.ids import Version
from mynode.base.invariant import unreachable
from mynode.base.limits import SHORT_ROWS_BYTES
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.relation.counters import Numbers
from mynode.session.api import Completion, Row, StatementRequest, check_columns
from mynode.session.plans import Plan, Plans
from mynode.session.runner import Runner
from mynode.session.steps import Steps
from mynode.session.transaction_block import TransactionBlock
from mynode.sql.engine import SqlEngine
from mynode.sql.execution.context import Execution, ExecutionContext, in_batches
from mynode.values.sizes import estimated_bytes


class Query(Struct, eq=False):
    """A pure query with a known plan, and what its last run has found.

    Attributes:
        parameters: those of the plan. If `is_general`, they include the literals of the text.
        needs_snapshot: whether it reads the batch's snapshot, which must be fresh. Otherwise its transaction has one.
        variables: the context of its session, or of its run.
        owner: for the driver.
        has_opened: whether the run has given its transaction block the first view.
        completion: None unless the run has ended with all its `rows`.
        execution: the run if it has begun, but was stopped by the size of its result, or by an `error`.
    """

    runner: Runner
    request: StatementRequest
    plan: Plan
    parameters: Row
    is_general: bool
    needs_snapshot: bool
    variables: Context
    owner: Any = None
    has_opened: bool = False
    version: Version = 0
    now: datetime | None = None
    rows: list[Row] = []
    completion: Completion | None = None
    execution: Execution | None = None
    error: Exception | None = None

    @property
    def can_go_on(self) -> bool:
        """Whether `rest` should continue its run. Otherwise the usual steps do better.

        They compute only the rows that a portal fetches, and send a plain scan straight from its records.
        """
        if self.request.portal is not None:
            return False
        if self.execution is None:
            return self.completion is not None
        return self.error is not None or not (self.request.takes_records and self.plan.prepared.may_export)

    def drop_run(self) -> None:
        """Forget the last run."""
        self.rows, self.completion, self.execution, self.error = [], None, None, None
        self.variables = self.runner.data.variables()
        if (tape := self.runner.data.tape) is not None:
            tape.clear()
        if self.has_opened and (block := self.runner.data.block) is not None:
            block.undo_open()
        self.has_opened = False

    def rest(self) -> Steps[None]:
        """If it `can_go_on`: send the rows so far, and all others as they come. Raises the error of the run."""
        return self.runner.send(self.request, self.version, self.plan.prepared.columns, self._rows_left())

    def _rows_left(self) -> Execution:
        rows, completion, execution, error = self.rows, self.completion, self.execution, self.error
        self.rows, self.completion, self.execution, self.error = [], None, None, None
        if rows:
            yield from chain(in_batches(rows[:-1]), [rows[-1:]])  # Only the last row can be long.
        if error is not None:
            try:
                raise error
            finally:
                del error  # It has this frame in its traceback, and the cycle would keep a view.
        return completion or (yield from execution or unreachable("the run has begun"))


class QueryRunner:
    """Runs queries on one snapshot. The other arguments are those of `Session`."""

    __slots__ = ("_engine", "_now", "_numbers", "_plans", "_random", "_reads", "_view")

    def __init__(
        self, view: ReadView, *, engine: SqlEngine, plans: Plans, now: Callable[[], datetime], random: Random
    ) -> None:
        self._view = view
        self._engine = engine
        self._plans = plans
        self._now = now()
        self._random = random
        self._numbers = Numbers(engine.numbers)
        self._reads: dict[Plan, Transaction] = {}
        """For each plan that holds in the snapshot, a transaction that the next query outside a block can take over."""

    def run(self, query: Query) -> None:
        """Run the query, and note what it finds. This raises no error. `Query.drop_run` undoes it."""
        try:
            variables = query.variables = query.variables.copy()
            variables.run(self._run, query)
        except Exception as error:  # The usual steps meet it again and report it, unless the run is continued.
            query.error = error.with_traceback(None) if isinstance(error, MyNodeError) else error

    def _run(self, query: Query) -> None:
        plan, data, now = query.plan, query.runner.data, self._now
        if (block := data.block) is None:
            transaction = self._reads.pop(plan, None) or self._outside(query)
        else:
            transaction, now = self._own(query, block), block.now
        if transaction is None:
            return
        prepared = plan.prepared
        if (known := query.request.known_columns) is not prepared.columns and known:
            check_columns(known, prepared.columns)
        numbers = Numbers(self._engine.numbers, data.last_numbers) if data.last_numbers else self._numbers
        context = ExecutionContext(
            transaction, query.parameters, now, self._random, query.runner.clock, numbers=numbers, settings=data
        )
        execution = prepared.run_again(context)
        if query.is_general:
            for check in prepared.literal_checks(False):
                check(context.parameters)
        query.version, query.now, query.execution, rows, rows_bytes = transaction.version, now, execution, query.rows, 0
        try:
            while rows_bytes <= SHORT_ROWS_BYTES:
                rows += (batch := next(execution))
                rows_bytes += estimated_bytes(batch)
        except StopIteration as stop:
            query.completion, query.execution = stop.value, None
            if block is None:
                self._reads[plan] = transaction

    def _outside(self, query: Query) -> Transaction | None:
        transaction = query.runner.transaction(self._view, record_reads=False)
        return transaction if self._plans.holds(query.plan, transaction) else None

    def _own(self, query: Query, block: TransactionBlock) -> Transaction | None:
        """If the snapshot stays unconfirmed, READ COMMITTED moves on with its next statement anyway."""
        query.has_opened = block.coordinator is None
        transaction, plan = query.runner.opened_on(block, self._view), query.plan
        if not self._plans.holds(plan, transaction):
            return None
        if block.note_run(plan.prepared) or block.may_meet_lock(plan.prepared):
            return None  # It may have to wait for LOCK TABLE.
        if transaction.record_reads:
            transaction.rely_on(plan.records)
        return transaction
