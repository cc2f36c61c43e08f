"""The entrance of a session's actor. Waking the actor costs as much as a short statement, so these avoid it:

| short statement (`session.short`)             | its way    | where it runs                               |
|-----------------------------------------------|------------|---------------------------------------------|
| outside a transaction                         | autocommit | in a group (`actors.groups`)                |
| BEGIN                                         | at once    | here, in the task that has brought it       |
| the first of a transaction                    | open       | in a group                                  |
| a later one                                   | at once    | here                                        |
| COMMIT without writes                         | at once    | here                                        |
| COMMIT of a small transaction                 | commit     | in a group                                  |

All other statements go into the actor's inbox, and so do those that arrive while it has work.
"""

from __future__ import annotations

from collections.abc import Callable

import structlog
import trio

from mynode.actors.alarms import Alarms
from mynode.actors.mailbox import Inbox
from mynode.actors.protocol import Connection, Ticket
from mynode.base.errors import MyNodeError, OutcomeUnknownError
from mynode.base.ids import Version
from mynode.base.invariant import without_message
from mynode.mvcc.view import ReadView
from mynode.session.api import StatementReply, StatementRequest
from mynode.session.session import Session
from mynode.session.short import Way
from mynode.session.statistics import StatementCounts
from mynode.session.steps import WriteResult

log = structlog.get_logger(__name__)


class SessionDoor:
    """Keeps the statements of one session in order while one of them is away in a group.

    Args:
        on_view: called when a group has given the transaction its view.
        on_end: called after each final reply that is sent from here, with the times of its statement's start and end.

    Attributes:
        ticket: the statement that is away.
        returned: the last one that came back. Its time limits count from its first arrival.

    Invariants: while a statement is away, the inbox is empty, the actor is idle, and later statements wait in
    `_behind`. A ticket is closed once, by a final reply or by putting its statement into the inbox.
    """

    def __init__(
        self,
        session: Session,
        inbox: Inbox[StatementRequest],
        connection: Connection,
        groups: Inbox[Ticket],
        alarms: Alarms,
        *,
        on_view: Callable[[], None],
        on_end: Callable[[StatementReply, StatementCounts, float, float], None],
    ) -> None:
        self._session = session
        self._inbox = inbox
        self._connection = connection
        self._groups = groups
        self._alarms = alarms
        self._on_view = on_view
        self._on_end = on_end
        self._behind: list[StatementRequest] = []
        self._numbers_before = session.standing.last_numbers
        self.ticket: Ticket | None = None
        self.returned: Ticket | None = None

    def queue(self, request: StatementRequest) -> bool:
        """Keep a statement for the actor. Returns False if too many wait."""
        if self.ticket is None:
            return self._inbox.post(request)
        has_room = len(self._behind) < self._inbox.capacity - 1
        if has_room:
            self._behind.append(request)
        return has_room

    def run_at_once(self, request: StatementRequest, counts: StatementCounts) -> bool:
        """Try to run and answer a statement. Returns whether it is done."""
        started = trio.current_time()
        reply = self._attempt(request, counts)
        if reply is not None:
            self._session.began(request)
            self._connection.post(reply)
            self._on_end(reply, counts, started, trio.current_time())
        return reply is not None

    def _attempt(self, request: StatementRequest, counts: StatementCounts) -> StatementReply | None:
        try:
            return self._session.run_short(request, counts)
        except Exception as error:  # If it comes again on the usual way, the client gets it.
            log.error("internal error", sql=counts.text, exception=without_message(error))
            return None

    def send_away(self, request: StatementRequest, counts: StatementCounts, way: Way, limit_s: float) -> bool:
        """Hand a statement to a group, unless too many wait there. `limit_s` is the node's statement timeout."""
        session = self._session
        ticket = Ticket(self, session, request, counts, way, trio.current_time())
        if not self._groups.post(ticket):
            return False
        self.ticket, self._numbers_before = ticket, session.standing.last_numbers
        session.began(request)
        if (own_ms := session.standing.timeout_ms) is not None:
            limit_s = (own_ms or request.timeout_ms) / 1000
        self._alarms.set(self.recall, ticket.started + min(request.timeout_ms / 1000, limit_s))
        return True

    def recall(self) -> None:
        """The statement that is away must end. The actor tells the client why, unless it may be committed."""
        ticket = self.ticket
        if ticket is not None and ticket.may_commit:
            hint = "Check whether it took effect before you run it again."
            self.fail(ticket, OutcomeUnknownError("the write was not confirmed in time and may be applied", hint=hint))
        elif ticket is not None:
            self.take_back(ticket)

    def take_back(self, ticket: Ticket) -> None:
        """See `TicketOwner`."""
        if ticket.is_open:
            self.returned = ticket
            self._session.standing.last_numbers = self._numbers_before
            self._inbox.post(ticket.request)
            self._close(ticket)

    def open(self, ticket: Ticket, view: ReadView) -> None:
        """See `TicketOwner`."""
        if not ticket.is_open:
            return
        try:
            self._session.open(view)
        except MyNodeError:  # The usual way reports it.
            self.take_back(ticket)
            return
        self._on_view()
        if (reply := self._attempt(ticket.request, ticket.counts)) is None:
            self.take_back(ticket)
        else:
            self._reply(ticket, reply, trio.current_time())

    def finish(self, ticket: Ticket, result: WriteResult, version: Version, now: float) -> None:
        """See `TicketOwner`."""
        if ticket.is_open:
            self._reply(ticket, self._session.short_reply(ticket.request, result, version), now)

    def fail(self, ticket: Ticket, error: MyNodeError) -> None:
        """See `TicketOwner`."""
        if ticket.is_open:
            self._reply(ticket, self._session.short_failure(ticket.request, error), trio.current_time())

    def _reply(self, ticket: Ticket, reply: StatementReply, now: float) -> None:
        self._connection.post(reply)
        self._close(ticket)
        self._on_end(reply, ticket.counts, ticket.started, now)

    def _close(self, ticket: Ticket) -> None:
        self.ticket, ticket.is_open = None, False
        self._alarms.clear(self.recall)
        while self._behind:
            self._inbox.post(self._behind.pop(0))
