"""groups: runs short statements that arrive together as one transaction (group commit, DeWitt et al. 1984).

    INSERT INTO t VALUES (?)     from session A ┐
    INSERT INTO t VALUES (?)     from session B ┴─►  one plan, one entry
    SELECT a FROM t WHERE b = ?  from session C ┐
    SELECT a FROM t WHERE b = ?  from session D ┴─►  one plan, one fresh view
    DELETE FROM u                from session E ──►  alone: back to its session

Explicit transactions share the two steps for which they need other nodes:

    the first statement          from session F ┐
    the first statement          from session G ┴─►  one fresh view
    COMMIT                       from session H ┐
    COMMIT                       from session I ┴─►  one entry

Only a COMMIT may wait for company (`actors.commit_delay`). The guarantees are those of `session.autocommit`: a fresh
view is requested after its statements have arrived, and an entry is validated and applied at most once, like a batch of
the hot lane (`session.lane`).

A statement goes back to its session only if it was certainly not executed: it was alone, it failed or was not short
(`session.short`), or its entry lost a conflict.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import partial
from operator import attrgetter
from typing import Final

import structlog
import trio

from mynode.actors.alarms import Alarms
from mynode.actors.commit_delay import CommitDelay
from mynode.actors.mailbox import Inbox, Reply
from mynode.actors.protocol import Ticket
from mynode.actors.state_access import OUTCOME_PATIENCE_S, StateAccess
from mynode.actors.turns import Seat, Turns
from mynode.base.errors import MyNodeError, OutcomeUnknownError
from mynode.base.invariant import unreachable, without_message
from mynode.base.limits import (
    LANE_BATCH_READS,
    LANE_STATEMENTS,
    MAX_GROUPS,
    SHORT_RESULT_BYTES,
)
from mynode.machine.commands import BatchCommand, Request
from mynode.machine.outcomes import Committed, stored_outcome
from mynode.mvcc.retention import watermark
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.validation import conflict, overwrites
from mynode.mvcc.view import ReadView
from mynode.mvcc.writeset import WriteSet
from mynode.session.api import StatementRequest
from mynode.session.explicit import COMMITTED, lost_conflict
from mynode.session.short import NeedsSessionError
from mynode.session.steps import WriteResult, encode_result

log = structlog.get_logger(__name__)

_ENCODED_COMMIT: Final = encode_result(COMMITTED)


class GroupsActor:
    """Sorts the waiting statements into groups, and runs each group in a task.

    Invariants: a ticket with `may_commit` is handed back only if its entry was never proposed, or was not applied.
    While there are tickets in `_undecided`, `_committing` is not empty.
    """

    def __init__(self, *, inbox: Inbox[Ticket], access: StateAccess, turns: Turns, alarms: Alarms) -> None:
        self._inbox = inbox
        self._access = access
        self._turns = turns
        self._alarms = alarms
        self._running = 0
        self._committing: list[WriteSet] = []
        """The writes of the groups of COMMITs that have no outcome yet."""
        self._undecided: list[Ticket] = []
        """COMMITs that conflict if one of these groups is applied."""

    async def run(self) -> None:
        """Run the actor until it is cancelled."""
        async with trio.open_nursery() as nursery:
            delay = CommitDelay[Ticket](self._alarms, partial(self._start, nursery))
            try:
                while True:
                    for group in _sorted_into_groups(await self._inbox.drain(LANE_STATEMENTS)):
                        if group[0].way == "commit":
                            delay.add(group, [ticket.request.session_id for ticket in group], trio.current_time())
                        else:
                            self._start(nursery, group)
            finally:
                delay.close()

    def _start(self, nursery: trio.Nursery, group: Sequence[Ticket]) -> None:
        if len(group) == 1 and group[0].way == "autocommit":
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
        if group[0].way == "commit":
            group = await self._commit(group)
        elif group[0].way == "open" or group[0].counts.kind == "select":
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
        if group[0].way == "open":
            await self._open(group, view)
            return
        _, results, _ = await self._execute(group, view, writes=False)
        now = trio.current_time()
        for ticket, result in results:
            ticket.owner.finish(ticket, result, view.version, now)

    async def _open(self, group: Sequence[Ticket], view: ReadView) -> None:
        seat = Seat()
        try:
            for ticket in group:
                if self._turns.is_busy():
                    await self._turns.begin(seat)
                ticket.owner.open(ticket, view)
        finally:
            self._turns.leave(seat)

    async def _commit(self, group: Sequence[Ticket]) -> Sequence[Ticket]:
        """Commit transactions as one. Returns the tickets that it does not keep for later.

        A transaction whose reads are unchanged in the newest view could just as well have run on that view. For
        example, the newest version is 50, in which c has changed:

        | transaction | its view | has read | writes | becomes                                               |
        |-------------|----------|----------|--------|-------------------------------------------------------|
        | H           | 47       | a        | a      | the first part of one transaction on view 50          |
        | I           | 49       | b        | b      | its second part                                       |
        | J           | 49       | c        | d      | a serialization failure, without any entry            |
        | K           | 50       | a        | e      | undecided: it is looked at again after H's outcome    |
        """
        shared = Transaction(self._access.newest_view)
        members: list[Ticket] = []
        requests: list[Request] = []
        self._committing.append(shared.writes)
        self._undecided = [ticket for ticket in self._undecided if ticket.is_open]
        for ticket, own in _still_valid(group, shared.view):
            reads, sent = own.reads, ticket.request
            if any(overwrites(writes, reads) for writes in self._committing):
                self._undecided.append(ticket)
                continue
            shared.reads.add_all(reads)
            for key, value in own.writes.values.items():
                shared.writes.put(key, value)
            ticket.may_commit = True
            members.append(ticket)
            requests.append(Request(sent.session_id, sent.sequence, max(sent.floor, own.version), _ENCODED_COMMIT))
        if members:
            if not await self._propose(shared, [(ticket, COMMITTED) for ticket in members], requests):
                for ticket, _ in _still_valid(members, self._access.newest_view):
                    ticket.counts.was_unfit()  # It would have committed without the others.
            undecided, self._undecided = _still_valid(self._undecided, self._access.newest_view), []
            members += [ticket for ticket, _ in undecided if not self._inbox.post(ticket)]
        self._committing.remove(shared.writes)
        return members

    async def _write(self, group: Sequence[Ticket]) -> None:
        transaction, results, requests = await self._execute(group, self._access.newest_view, writes=True)
        if not results:
            return
        if not transaction.writes:
            group[0].counts.was_unfit()
            return
        if None in transaction.writes.values.values():
            group[0].counts.was_unfit()  # Tombstones stay for a number of entries, so groups would multiply them.
        if not await self._propose(transaction, results, requests):
            group[0].counts.was_unfit()

    async def _propose(
        self, transaction: Transaction, results: Sequence[tuple[Ticket, WriteResult]], requests: Sequence[Request]
    ) -> bool:
        """Propose the entry and answer the statements. If this returns False, open tickets were not executed."""
        view = transaction.view
        by_session = tuple(sorted(requests, key=attrgetter("session")))
        command = BatchCommand(view.version, transaction.reads, transaction.writes.in_order(), by_session)
        try:
            outcome = await self._access.propose(command, Reply(), trio.current_time() + OUTCOME_PATIENCE_S)
        except MyNodeError as error:
            for ticket, _ in results:
                ticket.owner.fail(ticket, error)
            return True
        if isinstance(outcome, Committed):
            now = trio.current_time()
            for ticket, result in results:
                ticket.owner.finish(ticket, result, outcome.version, now)
            return True
        for (ticket, result), request in zip(results, requests, strict=True):
            self._answer_if_applied(ticket, result, request, view)
        return False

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


def _sorted_into_groups(tickets: Sequence[Ticket]) -> Iterable[list[Ticket]]:
    groups: dict[object, list[Ticket]] = {}
    for ticket in tickets:
        key = (ticket.counts, ticket.session.standing.database) if ticket.way == "autocommit" else ticket.way
        groups.setdefault(key, []).append(ticket)
    return groups.values()


def _still_valid(commits: Sequence[Ticket], view: ReadView) -> list[tuple[Ticket, Transaction]]:
    """The COMMITs whose transactions have no conflict up to this view. The other tickets are closed."""
    valid: list[tuple[Ticket, Transaction]] = []
    try:
        oldest = watermark(view)
        for ticket in (each for each in commits if each.is_open):
            standing = ticket.session.standing
            own = standing.block_for("COMMIT").transaction or unreachable("a transaction that has written is open")
            changed = b"" if own.version < oldest else conflict(view.tree, own.version, own.reads)
            if changed is None:
                valid.append((ticket, own))
            else:
                ticket.owner.fail(ticket, lost_conflict(standing, changed))
    except MyNodeError:  # A page cannot be read. The state machine reports it when the sessions commit alone.
        for ticket in commits:
            ticket.owner.take_back(ticket)
        return []
    return valid


def _request(sent: StatementRequest, result: WriteResult, view: ReadView) -> Request:
    encoded = encode_result(result)
    if len(encoded) > SHORT_RESULT_BYTES:  # The shortcut has only estimated the size.
        raise NeedsSessionError("the statement returns too much")
    # A client's first statement has no floor, and no attempt at it is older than this view.
    return Request(sent.session_id, sent.sequence, sent.floor or view.version, encoded)
