"""groups: runs short statements that arrive together as one transaction (group commit, DeWitt et al. 1984).

    INSERT INTO t VALUES (?)     from session A ┐
    INSERT INTO t VALUES (?)     from session B ┴─►  one plan, one entry
    SELECT a FROM t WHERE b = ?  from session C ┐
    SELECT a FROM t WHERE b = ?  from session D ┴─►  one plan, one fresh view
    DELETE FROM u                from session E ──►  alone: back to its session

No statement waits for company. The guarantees are those of `session.autocommit`: a fresh view is requested after its
queries have arrived, and an entry is validated and applied at most once, like a batch of the hot lane (`session.lane`).

A statement goes back to its session only if it was certainly not executed: it was alone, it failed or was not short
(`session.short`), or its entry lost a conflict.
"""

from __future__ import annotations

from collections.abc import Sequence
from operator import attrgetter

import structlog
import trio

from mynode.actors.mailbox import Inbox, Reply
from mynode.actors.protocol import Ticket
from mynode.actors.state_access import OUTCOME_PATIENCE_S, StateAccess
from mynode.actors.turns import Seat, Turns
from mynode.base.errors import MyNodeError, OutcomeUnknownError
from mynode.base.invariant import without_message
from mynode.base.limits import (
    LANE_BATCH_READS,
    LANE_STATEMENTS,
    MAX_GROUPS,
    SHORT_RESULT_BYTES,
)
from mynode.machine.commands import BatchCommand, Request
from mynode.machine.outcomes import Committed, stored_outcome
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.session.api import StatementRequest
from mynode.session.short import NeedsSessionError
from mynode.session.steps import WriteResult, encode_result

log = structlog.get_logger(__name__)


class GroupsActor:
    """Sorts the waiting statements into groups, and runs each group in a task.

    Invariant: a ticket with `may_commit` is handed back only if its entry was never proposed, or was not applied.
    """

    def __init__(self, *, inbox: Inbox[Ticket], access: StateAccess, turns: Turns) -> None:
        self._inbox = inbox
        self._access = access
        self._turns = turns
        self._running = 0

    async def run(self) -> None:
        """Run the actor until it is cancelled."""
        async with trio.open_nursery() as nursery:
            while True:
                groups: dict[object, list[Ticket]] = {}
                for ticket in await self._inbox.drain(LANE_STATEMENTS):
                    groups.setdefault((ticket.counts, ticket.session.standing.database), []).append(ticket)
                for group in groups.values():
                    if len(group) == 1:
                        group[0].counts.was_alone()
                        group[0].owner.take_back(group[0])
                    elif self._running == MAX_GROUPS:
                        for ticket in group:
                            ticket.owner.take_back(ticket)
                    else:
                        self._running += 1
                        group[0].counts.had_company()
                        nursery.start_soon(self._settle, group)

    async def _settle(self, group: Sequence[Ticket]) -> None:
        if group[0].counts.kind == "select":
            await self._read(group)
        else:
            await self._write(group)
        self._running -= 1
        for ticket in group:
            if ticket.is_open:
                ticket.owner.take_back(ticket)

    async def _read(self, group: Sequence[Ticket]) -> None:
        try:
            view = await self._access.open_fresh_view()
        except MyNodeError as error:
            for ticket in group:
                ticket.owner.fail(ticket, error)
            return
        _, results, _ = await self._execute(group, view, writes=False)
        now = trio.current_time()
        for ticket, result in results:
            ticket.owner.finish(ticket, result, view.version, now)

    async def _write(self, group: Sequence[Ticket]) -> None:
        view = self._access.newest_view
        transaction, results, requests = await self._execute(group, view, writes=True)
        if not results:
            return
        if not transaction.writes:
            group[0].counts.was_unfit()
            return
        if None in transaction.writes.values.values():
            group[0].counts.was_unfit()  # Tombstones stay for a number of entries, so groups would multiply them.
        by_session = tuple(sorted(requests, key=attrgetter("session")))
        command = BatchCommand(view.version, transaction.reads, transaction.writes.in_order(), by_session)
        try:
            outcome = await self._access.propose(command, Reply(), trio.current_time() + OUTCOME_PATIENCE_S)
        except MyNodeError as error:
            for ticket, _ in results:
                ticket.owner.fail(ticket, error)
            return
        if isinstance(outcome, Committed):
            now = trio.current_time()
            for ticket, result in results:
                ticket.owner.finish(ticket, result, outcome.version, now)
            return
        group[0].counts.was_unfit()
        for (ticket, result), request in zip(results, requests, strict=True):
            self._answer_if_applied(ticket, result, request, view)

    def _answer_if_applied(self, ticket: Ticket, result: WriteResult, request: Request, view: ReadView) -> None:
        """A node that gets its own entry in a snapshot proposes it again, and sees only the conflict of the copy."""
        before, after = (
            stored_outcome(each, request.session, request.sequence, floor=request.floor)
            for each in (view, self._access.newest_view)
        )
        if isinstance(after, Committed) and after.result == request.result:
            ticket.owner.finish(ticket, result, after.version, trio.current_time())
        elif before is None and after is not None:
            hint = "Check whether it took effect before you run it again."
            ticket.owner.fail(ticket, OutcomeUnknownError("the write may have been applied", hint=hint))

    async def _execute(
        self, group: Sequence[Ticket], view: ReadView, *, writes: bool
    ) -> tuple[Transaction, list[tuple[Ticket, WriteResult]], list[Request]]:
        """Run the statements, until one is not short or the entry is full. Only writes get a `Request`."""
        results: list[tuple[Ticket, WriteResult]] = []
        requests: list[Request] = []
        seat, is_busy = Seat(), self._turns.is_busy
        try:
            shortcut = group[0].session.shortcut(view, writes=writes)
            run = shortcut.write if writes else shortcut.read
            for ticket in group:
                if is_busy():
                    await self._turns.begin(seat)
                if ticket.is_open:
                    if (result := run(ticket.session.standing, ticket.request)) is None:
                        ticket.counts.has_failed()
                        break
                    ticket.may_commit = writes
                    results.append((ticket, result))
                    if writes:
                        requests.append(_request(ticket.request, result, view))
                        if len(shortcut.transaction.reads) >= LANE_BATCH_READS:
                            break
        except Exception as error:  # The sessions run the statements again, and report the error if it comes again.
            if not isinstance(error, MyNodeError):
                log.error("internal error in a group", sql=group[0].counts.text, exception=without_message(error))
            group[0].counts.was_unfit()
            return Transaction(view), [], []
        finally:
            self._turns.leave(seat)
        return shortcut.transaction, results, requests


def _request(sent: StatementRequest, result: WriteResult, view: ReadView) -> Request:
    encoded = encode_result(result)
    if len(encoded) > SHORT_RESULT_BYTES:  # The shortcut has only estimated the size.
        raise NeedsSessionError("the statement returns too much")
    # A client's first statement has no floor, and no attempt at it is older than this view.
    return Request(sent.session_id, sent.sequence, sent.floor or view.version, encoded)
