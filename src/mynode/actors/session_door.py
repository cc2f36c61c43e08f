"""The entrance of a session's actor: a statement goes either into its inbox, or to a group (`actors.groups`)."""

from __future__ import annotations

from collections.abc import Callable

import trio

from mynode.actors.alarms import Alarms
from mynode.actors.mailbox import Inbox
from mynode.actors.protocol import Connection, Ticket
from mynode.base.errors import MyNodeError, OutcomeUnknownError
from mynode.base.ids import Version
from mynode.session.api import StatementReply, StatementRequest
from mynode.session.session import Session
from mynode.session.steps import WriteResult


class SessionDoor:
    """Keeps the statements of one session in order while one of them is away in a group.

    Args:
        on_end: called after the final reply to a statement that was away, with its duration in seconds.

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
        on_end: Callable[[StatementReply, float], None],
    ) -> None:
        self._session = session
        self._inbox = inbox
        self._connection = connection
        self._groups = groups
        self._alarms = alarms
        self._on_end = on_end
        self._behind: list[StatementRequest] = []
        self._numbers_before = session.standing.last_numbers
        self.ticket: Ticket | None = None
        self.returned: Ticket | None = None

    def enter(self, request: StatementRequest, *, is_idle: bool, limit_s: float) -> bool:
        """Accept a statement, unless too many wait. `limit_s` is the node's statement timeout."""
        if self.ticket is not None:
            has_room = len(self._behind) < self._inbox.capacity - 1
            if has_room:
                self._behind.append(request)
            return has_room
        session = self._session
        if is_idle and not self._inbox and not self._connection.overflow and (counts := session.for_group(request)):
            ticket = Ticket(self, session, request, counts, trio.current_time())
            if self._groups.post(ticket):
                self.ticket, self._numbers_before = ticket, session.standing.last_numbers
                session.began(request)
                if (own_ms := session.standing.timeout_ms) is not None:
                    limit_s = (own_ms or request.timeout_ms) / 1000
                self._alarms.set(self.recall, ticket.started + min(request.timeout_ms / 1000, limit_s))
                return True
        return self._inbox.post(request)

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
        self._on_end(reply, now - ticket.started)

    def _close(self, ticket: Ticket) -> None:
        self.ticket, ticket.is_open = None, False
        self._alarms.clear(self.recall)
        while self._behind:
            self._inbox.post(self._behind.pop(0))
