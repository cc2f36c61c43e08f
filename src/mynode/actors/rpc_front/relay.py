"""A node's end of a relay (`session.relay`). Each of its sessions is a `Guest`: a connection of its own for rpc_front.

A slow client of a proxy must not hold up the others. So a session sends the parts of a long result against credits,
while the stream is always read.

Invariants:
- A proxy's session exists only with a ticket, and a ticket only after a login that did not count as local.
- After a guest is closed, nothing more is sent about it.
- A session that ends without a `CloseRequest` may go on elsewhere: it keeps its temporary tables, and for a while its
  advisory locks. It keeps its other locks too, unless the stream has broken.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence, Sized
from contextlib import suppress
from typing import Final, Protocol, assert_never

import trio

from mynode.actors.rpc_front.connection import Connection
from mynode.actors.rpc_front.logins import Caller, Login, Logins
from mynode.actors.workers import (
    Branches,
)
from mynode.base.errors import MyNodeError, NodeBusyError, NotProvenError, QueryMemoryError
from mynode.base.frozen import replace
from mynode.base.ids import NodeId, SessionId
from mynode.base.limits import (
    CONNECTION_OUTBOX_PARTS,
    LOGIN_TIMEOUT_S,
    MAX_KEPT_BYTES,
    MAX_SESSIONS,
    MAX_UNREAD_NOTIFICATION_BYTES,
)
from mynode.loop.dispatcher import Dispatcher, Wait
from mynode.loop.turns import Turns
from mynode.mvcc.cluster_identity import ClusterIdentity
from mynode.relation.roles import Roles, id_of
from mynode.session.api import (
    CancelRequest,
    ClientState,
    CloseRequest,
    ErrorInfo,
    KnownMembers,
    SessionRequest,
    StatementReply,
    StatementRequest,
)
from mynode.session.data import SessionRegistry
from mynode.session.relay import (
    FAILING,
    Context,
    Credit,
    Gone,
    Holding,
    Leave,
    LoggedIn,
    LogIn,
    MirroredNames,
    NamesUpdate,
    Ping,
    Pong,
    RelayReply,
    RelayRequest,
    StrangerLogsIn,
    Told,
)
from mynode.session.roaming import OPENING
from mynode.session.settings import AUTHORIZATION, NO_ROLE, ROLE
from mynode.session.signals import Signal, size_of
from mynode.session.tickets import FIRST_ROAMING_PID, Opening, Ticket

SILENT_PROXY_S: Final = 15.0
"""A proxy that sends nothing for so long has been cut off or frozen. Its sessions end, and free their locks."""
_OUTBOX: Final = 1_024
"""Beyond so many unsent messages, sessions wait. The stream is closed at `_MOST_UNSENT`."""
_MOST_UNSENT: Final = 64 * _OUTBOX
PINGS_PER_REPORT: Final = 8
_FULL: Final = StatementReply(b"", 0, 0)


class Lobby(Protocol):
    """What a relay needs of its node; implemented by `server.sessions.entrance`."""

    registry: SessionRegistry
    dispatcher: Dispatcher
    guests: dict[SessionId, Guest]

    def known_roles(self) -> Roles:
        """All roles, as this node knows them."""

    def pong(self) -> Pong:
        """The node's state."""

    def identity(self) -> ClusterIdentity | None:
        """That of the cluster, if the node knows it."""

    def expect_locks(self, before: Collection[NodeId], now: Collection[NodeId]) -> None:
        """A client's `Holding` has changed."""

    def check_open(self) -> None:
        """Raises the errors of `SessionPort.connect`."""

    def offer(self, statements: list[tuple[Connection, StatementRequest]]) -> bool:
        """Hand the list over to rpc_front, unless too many wait."""

    def submit(self, connection: Connection, requests: Sequence[SessionRequest]) -> Sequence[SessionRequest]:
        """See `Router`."""

    def closed(self, connection: Connection) -> None:
        """End the connection's sessions."""

    def follow_members(self, tell: Callable[[KnownMembers], None], *, follows: bool) -> None:
        """Begin or stop to call this with the cluster's members."""


class Guest:
    """One session of a relay. Implements `Connection`. `first` is the number of the request that has brought it."""

    def __init__(self, relay: Relay, ticket: Ticket, first: int, host: str, names: MirroredNames | None) -> None:
        self.first = first
        self.id, self.user, self.pid = ticket.session, ticket.user, ticket.pid
        self.user_id: int | None = ticket.user_id
        self.client = ClientState(host, names=names, ticket=ticket if relay.roams else None, on_end=self.dismiss)
        self.client.is_postgres = names is not None
        self.overflow: Sized = relay.overflow
        self.names = names
        self.is_open = True
        self.credits: trio.Semaphore | None = None
        self._relay = relay
        self._early: list[Told] | None = [] if ticket.credential or ticket.node else None
        """Its signals until it has arrived. The client may still get those of an earlier stay on this node."""
        self._reported: Mapping[str, str] | None = {}
        self._cursors: tuple[str, ...] = ()

    def post(self, reply: StatementReply) -> None:
        """See `Connection.post`."""
        if not self.is_open:
            return
        relay, names = self._relay, self.names
        if names is not None and reply.transaction is not None:
            is_known = reply.reported is self._reported and not (names.has_changes or self._cursors)
            if not is_known or self.client.cursors:
                self._tell_context(names, reply.reported)
        relay.send((reply,))
        if self._early is not None and reply.trail is not None:
            relay.send(self._early)
            self._early, relay.has_admitted = None, True

    def _tell_context(self, names: MirroredNames, reported: Mapping[str, str] | None) -> None:
        cursors = tuple(self.client.cursors)
        if names.has_changes or cursors != self._cursors or reported != self._reported:
            settings = reported or {}
            user, role = settings.get(AUTHORIZATION, self.user), settings.get(ROLE, NO_ROLE)
            found = self._relay.lobby.known_roles().get(user if role == NO_ROLE else role)
            is_superuser = found is not None and found.is_superuser
            self._relay.send((Context(self.id, reported, is_superuser, cursors, *names.take_changes()),))
        self._reported, self._cursors = reported, cursors

    async def put(self, reply: StatementReply) -> None:
        """See `Connection.put`. A cancellation does not interrupt the wait of a final reply."""
        if reply.is_final:
            with trio.CancelScope(shield=True):
                await self._relay.has_room()
            self.post(reply)
        elif self.is_open:
            self.credits = self.credits or trio.Semaphore(CONNECTION_OUTBOX_PARTS)
            await self._relay.has_room()
            await self.credits.acquire()
            if self.is_open:
                if self.names is not None and reply.reported != self._reported:
                    self._tell_context(self.names, reply.reported)
                self._relay.send((reply,))

    def refuse(self, request: SessionRequest, error: MyNodeError) -> None:
        """See `Connection.refuse`."""
        if self.is_open and isinstance(request, StatementRequest):
            self._relay.refuse(request, error)

    def signal(self, session_id: SessionId, signal: Signal) -> bool:
        """See `Connection.signal`."""
        relay = self._relay
        if signal.notifications and relay.signal_bytes > MAX_UNREAD_NOTIFICATION_BYTES:
            return False
        if self._early is not None:
            self._early.append(Told(session_id, signal))
        elif self.is_open:
            relay.signal_bytes += size_of(signal.notifications)
            relay.send((Told(session_id, signal),))
        return True

    def shut(self) -> None:
        """See `Connection.shut`."""
        self.dismiss()

    def dismiss(self) -> None:
        """Tell the client that its session must go on elsewhere, and close."""
        if self.is_open:
            self._relay.send((Gone(self.id),))
            self.close()

    def close(self) -> None:
        """End the session on this node."""
        if self.is_open:
            self.is_open, self.client.on_end = False, None
            if self.credits is not None:
                self.credits.release()
            del self._relay.guests[self.id], self._relay.lobby.guests[self.id]
            self._relay.lobby.closed(self)


class Relay:
    """One stream. One task calls `run`. Another one calls `replies`, or `serve` with a turn that takes them.

    Args:
        user: who has opened it; None for a proxy.
        roams: false for the client of an embedded node. Its sessions have nowhere to go, and get no tickets.

    Attributes:
        branches: its sessions in workers. The stream's side routes each batch through them, and takes their replies.
        has_admitted: whether anybody has logged in. Until then the client is not told the members.
        tell_news: call it when there is something to take, or the relay has been closed.
        has_facts: whether `take_facts` has any.
        overflow: not empty while the client reads too slowly; see `Connection.overflow`.
    """

    def __init__(self, lobby: Lobby, logins: Logins, caller: Caller, user: str | None, *, roams: bool = True) -> None:
        self.lobby, self._logins, self.user, self.roams = lobby, logins, user, roams
        self.user_id = None if user is None else id_of(lobby.known_roles(), user)
        self.caller = replace(caller, is_here=False)
        self.guests: dict[SessionId, Guest] = {}
        self.branches: Branches | None = None
        self.overflow: list[StatementReply] = []
        self.has_admitted = user is not None
        self.signal_bytes = self._pings = 0
        self._outbox: list[RelayReply] = [lobby.pong()]
        self._members: KnownMembers | None = None
        self._identity: ClusterIdentity | None = None
        self._has_told_identity = False
        self._reader = trio.lowlevel.ParkingLot()
        self.tell_news: Callable[[], object] = self._reader.unpark
        self._writers = trio.lowlevel.ParkingLot()
        self._new_logins, self._logins_to_run = trio.open_memory_channel[LogIn](MAX_SESSIONS)
        self._steps: dict[SessionId, trio.MemorySendChannel[str]] = {}
        self._places = frozenset[NodeId]()
        self.is_closed = self.has_facts = self._follows_members = self._has_heard = self._is_introduced = False

    # --- the stream's side --------------------------------------------------------------------------------------------

    def submit(self, requests: Sequence[RelayRequest]) -> None:
        """Take a frame. Never waits."""
        statements: list[tuple[Connection, StatementRequest]] = []
        self._has_heard = True
        for request in () if self.is_closed else requests:
            if type(request) is StatementRequest:
                guest = self.guests.get(request.session_id) if request.move is None else None
                if (guest := guest or self._new_guest(request)) is not None:
                    statements.append((guest, request))
            else:
                if statements and not isinstance(request, (Ping, Credit, NamesUpdate)):
                    self._offer(statements)
                    statements = []
                self._control(request)
        if statements:
            self._offer(statements)

    async def replies(self) -> list[RelayReply]:
        """Wait for messages, and take all. Empty if the relay is closed, or `take_facts` or `branches` has news."""
        while not (
            (taken := self.take_replies())
            or self._members
            or self.is_closed
            or (self.branches and self.branches.has_replies)
        ):
            await self._reader.park()
        return taken

    async def serve(self, turn: Callable[[], Wait | None]) -> None:
        """Have the turn called whenever there is news, until this is cancelled; see `Turns`."""
        turns = Turns(self.lobby.dispatcher)
        self.tell_news = turns.wake
        await turns.serve(turn)

    def take_replies(self) -> list[RelayReply]:
        """Take all waiting messages, which may be none."""
        taken, self._outbox, self.signal_bytes = self._outbox, [], 0
        if self.overflow:
            self.overflow.clear()
            self._writers.unpark_all()
        if not self._is_introduced:
            self._introduce(taken)
        return taken

    def _introduce(self, taken: list[RelayReply]) -> None:
        if self.has_admitted and not (self._follows_members or self.is_closed):
            self._follows_members = True
            self.lobby.follow_members(self._tell, follows=True)
        has_replies = taken or (self.branches and self.branches.has_replies)
        if has_replies and not self._has_told_identity and (identity := self.lobby.identity()) is not None:
            if not (taken and isinstance(pong := taken[0], Pong)):
                taken.insert(0, pong := self.lobby.pong())
            self._identity, self._has_told_identity, self.has_facts = identity, pong.is_ready, True
        self._is_introduced = self._follows_members and self._has_told_identity

    def take_facts(self) -> tuple[KnownMembers | None, ClusterIdentity | None]:
        """The cluster's members, if they have changed since the last call, and its identity, if that is due.

        The identity must precede the last `replies`, which begin with a `Pong`. It recurs until that is ready.
        """
        facts, self._members, self._identity, self.has_facts = (self._members, self._identity), None, None, False
        return facts

    async def run(self) -> None:
        """Carry out the logins of a proxy, and close if it falls silent. Returns once the relay is closed."""
        async with trio.open_nursery() as nursery:
            if self.user is None:
                nursery.start_soon(self._watch)
            async for first in self._logins_to_run:
                nursery.start_soon(self._log_in, first)
            nursery.cancel_scope.cancel()

    def close(self) -> None:
        """The stream has ended. May be called twice."""
        self.is_closed = True
        for guest in list(self.guests.values()):
            guest.client.has_vanished = True
            guest.close()
        if self.branches is not None:
            self.branches.close()
        self.lobby.follow_members(self._tell, follows=False)
        self._expect(frozenset())
        self._new_logins.close()
        self.tell_news()
        self._writers.unpark_all()

    # --- the sessions' side -------------------------------------------------------------------------------------------

    def send(self, messages: Sequence[RelayReply]) -> None:
        """Queue messages without waiting."""
        if not self._outbox:
            self.tell_news()
        self._outbox += messages
        if len(self._outbox) > _OUTBOX:
            self.overflow[:] = (_FULL,)

    async def has_room(self) -> None:
        """Wait while the client reads too slowly."""
        while self.overflow and not self.is_closed:
            await self._writers.park()

    def refuse(self, request: StatementRequest, error: MyNodeError) -> None:
        """Answer a statement that no session has seen."""
        self.send((StatementReply(request.session_id, request.sequence, 0, error=ErrorInfo.of(error)),))

    def _tell(self, members: KnownMembers) -> None:
        self._members, self.has_facts = members, True
        self.tell_news()

    # --- requests -----------------------------------------------------------------------------------------------------

    def _offer(self, statements: list[tuple[Connection, StatementRequest]]) -> None:
        if not self.lobby.offer(statements):
            for _, request in statements:
                self.refuse(request, _busy("the node has too many requests waiting"))
        if len(self._outbox) > _MOST_UNSENT:
            self.close()

    def _new_guest(self, request: StatementRequest) -> Guest | None:
        try:
            self.lobby.check_open()
            ticket = self._ticket_of(request)
            if (former := self.lobby.guests.get(ticket.session)) is not None:
                if (former.user, former.user_id) != (ticket.user, ticket.user_id):
                    raise NotProvenError("the session belongs to another user")
                if request.move is not None and request.sequence <= former.first:
                    raise _busy("the session has come with a later request")
                (former.close if former.id in self.guests else former.dismiss)()
            if len(self.lobby.guests) >= MAX_SESSIONS:
                raise _busy(f"the node has {MAX_SESSIONS} open sessions")
        except MyNodeError as error:
            self.refuse(request, error)
            return None
        guest = Guest(self, ticket, request.sequence, self.caller.host, MirroredNames() if self.user is None else None)
        self.guests[guest.id] = self.lobby.guests[guest.id] = guest
        return guest

    def _ticket_of(self, request: StatementRequest) -> Ticket:
        if request.move is not None:
            ticket = self.lobby.registry.seal.ticket(request.session_id, request.move.ticket)
            if not ticket.credential and (ticket.user, ticket.user_id) != (self.user, self.user_id):
                raise NotProvenError("the session belongs to another user")
            return ticket
        has_begun = request.state is None and request.transaction == 0 and request.sequence > 1
        if self.user is None or self.user_id is None or has_begun:  # It must not go on without its settings.
            raise _busy("the session is not on this node")
        match request:
            case StatementRequest(parameters=[int(first)]) if request.sql == FAILING:
                pid = self._pid_of(request.session_id, first)
            case _:
                pid = self._pid_of(request.session_id, request.sequence)
        return Ticket(request.session_id, pid, self.user, self.user_id, b"")

    def _pid_of(self, session: SessionId, first: int) -> int:
        """The same on every node, so that a session whose first answer was lost can get it again."""
        digest = self.lobby.registry.seal.digest(b"P", session, b"%d" % first)
        return FIRST_ROAMING_PID + int.from_bytes(digest[:8]) % FIRST_ROAMING_PID

    def _control(self, request: RelayRequest) -> None:
        if isinstance(request, Ping):
            self._answer_ping()
        elif isinstance(request, LogIn):
            self._take_step(request)
        elif isinstance(request, Holding):
            self._take_holding(request)
        elif (guest := self.guests.get(request.session_id)) is not None:
            match request:
                case NamesUpdate():
                    self._update(guest, request)
                case Credit():
                    if guest.credits is not None and guest.credits.value < CONNECTION_OUTBOX_PARTS:
                        guest.credits.release()
                case CancelRequest() | StatementRequest():
                    self.lobby.submit(guest, (request,))
                case CloseRequest() | Leave():
                    guest.client.has_left = isinstance(request, CloseRequest)
                    guest.close()
                case _:
                    assert_never(request)
        if len(self._outbox) > _MOST_UNSENT:
            self.close()

    def _update(self, guest: Guest, update: NamesUpdate) -> None:
        if guest.names is not None:
            guest.names.update(update)
            guest.client.copy = update.copy
            if update.statements and guest.names.size_bytes > MAX_KEPT_BYTES:
                guest.signal(guest.id, Signal.ending(QueryMemoryError("the client has prepared too many statements")))
                guest.close()

    def _take_holding(self, holding: Holding) -> None:
        """Somebody who has never logged in must not delay a failover."""
        try:
            self.lobby.registry.seal.unsealed(OPENING, holding.session_id, holding.opening, Opening)
        except NotProvenError:
            self._expect(frozenset())
        else:
            self._expect(holding.places)

    def _expect(self, places: frozenset[NodeId]) -> None:
        if places != self._places:
            self.lobby.expect_locks(self._places, places)
            self._places = places

    def _answer_ping(self) -> None:
        self._pings += 1
        if self._pings % PINGS_PER_REPORT == 0:
            self.report_listeners()
        self.send((self.lobby.pong(),))

    def report_listeners(self) -> None:
        """See `Listener.report`."""
        if self.lobby.registry.backends.listeners.by_channel:
            for guest in self.guests.values():
                backend = self.lobby.registry.backends.by_pid.get(guest.pid)
                if backend is not None and backend.listener is not None:
                    backend.listener.report()

    async def _watch(self) -> None:
        """Counts seconds instead of comparing times, so that a node that was paused does not blame the proxy."""
        silent_s = 0
        while silent_s < SILENT_PROXY_S:
            self._has_heard = False
            await trio.sleep(1)
            silent_s = 0 if self._has_heard else silent_s + 1
        self.close()

    # --- logins -------------------------------------------------------------------------------------------------------

    def _take_step(self, step: LogIn) -> None:
        with suppress(trio.WouldBlock):  # The proxy gets no answer, and gives up.
            if (steps := self._steps.get(step.session_id)) is not None:
                steps.send_nowait(step.text)
            elif self.user is None and len(self._steps) < MAX_SESSIONS:
                self._new_logins.send_nowait(step)

    async def _log_in(self, first: LogIn) -> None:
        caller = replace(self.caller, is_stranger=isinstance(first, StrangerLogsIn))
        session_id, login, text = first.session_id, Login(self._logins, caller, first.text), ""
        self._steps[session_id], steps = trio.open_memory_channel[str](1)
        try:
            with trio.move_on_after(LOGIN_TIMEOUT_S):
                self.lobby.check_open()
                if await login.needs_password():
                    self.send((LoggedIn(session_id),))
                    self.send((LoggedIn(session_id, await login.first(await steps.receive())),))
                    text = await login.last(await steps.receive())
                seal, roles, pid = self.lobby.registry.seal, self.lobby.known_roles(), self._pid_of(session_id, 0)
                if (credential := seal.credential(roles, login.role)) is None:
                    raise await self._logins.refusal(self.caller, first.text)
                ticket = seal.issued(Ticket(session_id, pid, login.role, id_of(roles, login.role), credential))
                self.has_admitted = True
                self.send((LoggedIn(session_id, text, ticket, login.role, pid),))
        except MyNodeError as error:
            self.send((LoggedIn(session_id, error=ErrorInfo.of(error)),))
        finally:
            self._steps.pop(session_id, None)


def _busy(why: str) -> NodeBusyError:
    return NodeBusyError(why, hint="Use another node.")
