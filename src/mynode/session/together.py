"""Runs the statements that a client has sent at once in a transaction as if they were one, like those of a function.

They share a view, a request for locks and the requests for numbers. One by one, each write would wait for the leader,
and at READ COMMITTED each statement for a majority.

This is only an attempt. It gives up if a statement fails, or needs more of its session than a short one does
(`session.short`). It also gives up instead of waiting for a lock, because applications avoid deadlocks by the order of
their statements.
"""

from __future__ import annotations

from datetime import timedelta
from typing import Final

from mynode.base.frozen import Frozen
from mynode.base.limits import SHORT_STATEMENT_CHARS
from mynode.base.pausing import TooLongError, pause_if_due
from mynode.base.sql_errors import SqlError
from mynode.mvcc.transaction import Transaction
from mynode.relation.counters import Numbers
from mynode.session.api import StatementRequest
from mynode.session.runner import Runner
from mynode.session.short import NeedsSessionError, Shortcut
from mynode.session.statistics import StatementCounts, Statistics
from mynode.session.steps import Steps, WriteResult
from mynode.session.transaction_block import TransactionBlock
from mynode.sql.engine import SqlEngine

_LONGEST: Final = timedelta(milliseconds=50)
"""No statement begins later than this. One that takes longer on average is not tried, since it might run twice."""
_LEAST_TIMEOUT_MS: Final = 1_000
"""The statements share one `statement_timeout`, which must be much longer."""


class _StatementFailed(Exception):
    """Unlike an `SqlError`, it leaves the coordinator without a request for locks."""


class _Member(Frozen):
    request: StatementRequest
    is_generalized: bool
    may_write: bool
    counts: StatementCounts


class Together:
    """One attempt. Invariant: unless `run` returns results, it leaves nothing behind but a read set."""

    def __init__(self, runner: Runner, engine: SqlEngine, shortcut: Shortcut, block: TransactionBlock) -> None:
        self._runner, self._engine, self._shortcut, self._block = runner, engine, shortcut, block
        self._members: list[_Member] = []
        self._numbers = Numbers(engine.numbers)
        self._has_run = False

    def run(self, request: StatementRequest, statistics: Statistics) -> Steps[list[WriteResult]]:
        """The results of the statement and of the first that are `following` it; none if the attempt is given up."""
        runner, results = self._runner, list[WriteResult]()
        data = runner.data
        if data.is_tracing or 0 < (data.timeout_ms or 0) < _LEAST_TIMEOUT_MS:
            return []
        for each in (request, *request.following):
            if (member := self._member(each, statistics)) is None:
                break
            self._members.append(member)
        if len(self._members) < 2:
            return []
        coordinator = yield from runner.opened(self._block)
        try:
            if any(member.may_write for member in self._members):
                results = yield from runner.locked(coordinator, self._work, waits=False)
            else:
                results = self._work(coordinator.transaction)
        except SqlError, _StatementFailed:
            return []
        finally:
            if not results:
                self._numbers.give_back()
        data.last_numbers = self._numbers.last
        for member, result in zip(self._members[1:], results[1:], strict=True):
            member.counts.add_untimed(data.run_by, 1, result.completion.rows_affected)
        return results

    def _member(self, request: StatementRequest, statistics: Statistics) -> _Member | None:
        pause_if_due()
        counts = statistics.known(request.sql) if len(request.sql) <= SHORT_STATEMENT_CHARS else None
        if counts is None or counts.needs_session or counts.total_s >= counts.calls * _LONGEST.total_seconds():
            return None
        general = self._shortcut.generalized(request)
        try:
            may_write = not self._engine.parse(general.sql).is_read_only or self._shortcut.calls_writer(general)
        except SqlError:
            return None
        member = _Member(general, general is not request, may_write, counts)
        return None if may_write and self._block.is_read_only else member

    def _work(self, transaction: Transaction) -> list[WriteResult]:
        data, clock, results = self._runner.data, self._runner.now, []
        self._numbers.give_back()
        self._numbers = Numbers(self._engine.numbers, data.last_numbers.copy())
        end = None if self._has_run else clock() + _LONGEST  # A second run must keep all that have their locks.
        self._has_run = True
        for each in self._members:
            pause_if_due()
            try:
                result = self._shortcut.run(
                    data,
                    each.request,
                    transaction,
                    self._block.now,
                    self._numbers,
                    may_write=each.may_write,
                    is_generalized=each.is_generalized,
                    may_pause=True,
                )
            except (SqlError, NeedsSessionError, TooLongError) as error:
                each.counts.needs_session = not isinstance(error, SqlError)
                raise _StatementFailed from error
            results.append(result)
            if end is not None and clock() > end:
                break
        del self._members[len(results) :]
        return results
