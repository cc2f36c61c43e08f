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
from typing import Final

import structlog
import trio

from mynode.actors.mailbox import Inbox, Reply
from mynode.actors.protocol import Ticket
from mynode.actors.state_access import StateAccess
from mynode.actors.turns import Seat, Turns
from mynode.base.errors import MyNodeError
from mynode.base.invariant import without_message
from mynode.base.limits import DEFAULT_STATEMENT_TIMEOUT_S, LANE_STATEMENTS
from mynode.machine.commands import BatchCommand, Request
from mynode.machine.outcomes import Committed
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.session.steps import WriteResult, encode_result

log = structlog.get_logger(__name__)

_PATIENCE_S: Final = DEFAULT_STATEMENT_TIMEOUT_S


class GroupsActor:
    """Sorts the waiting statements into groups, and runs each group in a task.

    Invariant: a ticket with `may_commit` is handed back only if its entry was never proposed, or was not applied.
    """

    def __init__(self, *, inbox: Inbox[Ticket], access: StateAccess, turns: Turns) -> None:
        self._inbox = inbox
        self._access = access
        self._turns = turns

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
                    else:
                        group[0].counts.had_company()
                        nursery.start_soon(self._settle, group)

    async def _settle(self, group: Sequence[Ticket]) -> None:
        if group[0].counts.kind == "select":
            await self._read(group)
        else:
            await self._write(group)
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
        _, results = await self._execute(group, view, writes=False)
        now = trio.current_time()
        for ticket, result in results:
            ticket.owner.finish(ticket, result, view.version, now)

    async def _write(self, group: Sequence[Ticket]) -> None:
        view = self._access.newest_view
        transaction, results = await self._execute(group, view, writes=True)
        if not results or not transaction.writes:
            group[0].counts.was_unfit()
            return
        if None in transaction.writes.values.values():
            group[0].counts.was_unfit()  # Tombstones stay for a number of entries, so groups would multiply them.
        requests = [
            # A client's first statement has no floor, and no attempt at it is older than this view.
            Request(sent.session_id, sent.sequence, sent.floor or view.version, encode_result(result))
            for ticket, result in results
            for sent in (ticket.request,)
        ]
        requests.sort(key=attrgetter("session"))
        command = BatchCommand(view.version, transaction.reads, transaction.writes.in_order(), tuple(requests))
        try:
            outcome = await self._access.propose(command, Reply(), trio.current_time() + _PATIENCE_S)
        except MyNodeError as error:
            for ticket, _ in results:
                ticket.owner.fail(ticket, error)
            return
        if isinstance(outcome, Committed):
            now = trio.current_time()
            for ticket, result in results:
                ticket.owner.finish(ticket, result, outcome.version, now)
        else:
            group[0].counts.was_unfit()

    async def _execute(
        self, group: Sequence[Ticket], view: ReadView, *, writes: bool
    ) -> tuple[Transaction, list[tuple[Ticket, WriteResult]]]:
        """Run the statements, up to the first one that is not short. Returns the transaction and the results."""
        results: list[tuple[Ticket, WriteResult]] = []
        seat, is_busy = Seat(), self._turns.is_busy
        try:
            shortcut = group[0].session.shortcut(view, writes=writes)
            run = shortcut.write if writes else shortcut.read
            for ticket in group:
                if is_busy():
                    await self._turns.begin(seat)
                if ticket.is_open:
                    if (result := run(ticket.session.standing, ticket.request)) is None:
                        ticket.counts.was_unfit()
                        break
                    ticket.may_commit = writes
                    results.append((ticket, result))
        except Exception as error:  # The sessions run the statements again, and report the error if it comes again.
            if not isinstance(error, MyNodeError):
                log.error("internal error in a group", sql=group[0].counts.text, exception=without_message(error))
            return Transaction(view), []
        finally:
            self._turns.leave(seat)
        return shortcut.transaction, results
