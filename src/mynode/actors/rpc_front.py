"""rpc_front: starts and ends session actors, and routes requests to them. It does not depend on gRPC."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from typing import Protocol, TypeAlias, assert_never

import trio
from trio_util import AsyncValue

from mynode.actors.connection import FrontConnection
from mynode.actors.mailbox import Inbox
from mynode.actors.protocol import Connection, Disconnect, FrontMessage, Submit
from mynode.actors.sql_session import SqlSessionActor
from mynode.base.errors import MyNodeError, NodeBusyError, NoQuorumError, ShuttingDownError
from mynode.base.ids import SessionId
from mynode.base.limits import MAX_SESSIONS, SESSION_INBOX
from mynode.relation.roles import ALWAYS, SUPERUSER, Roles
from mynode.session.api import CancelRequest, CloseRequest, KnownMembers, SessionRequest, StatementRequest


class MakeSession(Protocol):
    """Creates the actor of a new session, without starting it."""

    def __call__(
        self, session_id: SessionId, inbox: Inbox[StatementRequest], connection: Connection
    ) -> SqlSessionActor:
        """Create an actor that replies on `connection`."""
        ...


LoadRoles: TypeAlias = Callable[[bool], Awaitable[Roles]]


async def no_roles(_: bool) -> Roles:
    """The roles of a new cluster."""
    return {role.name: role for role in ALWAYS}


class RpcFrontActor:
    """Owns the open sessions of all connections.

    A session opens with its first statement, and ends with a `CloseRequest` or with its connection. The same session id
    on two connections means two sessions here, although the replicated outcome table treats them as one.

    Requests for an open session go there directly from the connection, which saves most statements a task switch. A
    request that opens a session must wait for this actor, since only it can start tasks; later ones wait behind it.

    Invariants: at most `MAX_SESSIONS` session tasks run. `_waiting` counts the `Submit` messages that are not routed
    yet; while there are any, no request overtakes them.
    """

    def __init__(
        self,
        *,
        inbox: Inbox[FrontMessage],
        make_session: MakeSession,
        is_ready: Callable[[], bool],
        members: AsyncValue[KnownMembers],
        refusal: Callable[[], MyNodeError | None] = lambda: None,
        load_roles: LoadRoles = no_roles,
        user_id: Callable[[str], int | None] = lambda _: None,
    ) -> None:
        self._load_roles = load_roles
        self._user_id = user_id
        self._inbox = inbox
        self._members = members
        self._followers: set[Connection] = set()
        self._make_session = make_session
        self._is_ready = is_ready
        self._refusal = refusal
        """Returns an error if clients should use other nodes. Sessions in a transaction may finish it."""
        self._gone: list[Connection] = []
        self._sessions: dict[Connection, dict[SessionId, SqlSessionActor]] = {}
        self._waiting = 0
        self._running = 0
        self._idle = trio.Event()
        self._draining = False
        self._stopping = False

    @property
    def session_count(self) -> int:
        """The number of running sessions."""
        return self._running

    async def roles(self, *, fresh: bool) -> Roles:
        """See `SessionPort.roles`."""
        return await self._load_roles(fresh)

    def connect(self, user: str = SUPERUSER, *, with_members: bool = False) -> FrontConnection:
        """A new client connection; see `SessionPort.connect`.

        Raises:
            ShuttingDownError: the node is stopping.
            NoQuorumError: the node is still joining the cluster, and may be far behind.
        """
        if self._draining or self._stopping:
            raise ShuttingDownError.of_node()
        if not self._is_ready():
            raise NoQuorumError("this node has not joined the cluster yet", hint="Use another node.")
        connection = FrontConnection(self._submit, self._closed, user)
        if user != SUPERUSER:
            connection.user_id = self._user_id(user)
        if with_members:
            self._followers.add(connection)
            connection.tell(self._members.value)
        return connection

    async def _tell_members(self) -> None:
        async for members in self._members.eventual_values():
            for connection in self._followers:
                connection.tell(members)

    async def run(self) -> None:
        """Run the actor until it is cancelled."""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._tell_members)
            while True:
                for message in await self._inbox.drain():
                    match message:
                        case Submit(connection, requests):
                            self._waiting -= 1
                            for request in requests:
                                self._route(connection, request, nursery)
                        case Disconnect():
                            continue
                        case _:
                            assert_never(message)
                self._disconnect_gone()

    async def drain(self) -> None:
        """Accept no new work, and return when all sessions have ended.

        A session ends as soon as it runs no statement and has no open transaction. New statements outside a transaction
        are refused, so that clients send them to another node.
        """
        self._draining = True
        for sessions in self._sessions.values():
            for session in sessions.values():
                session.drain()
        await self._all_ended()

    async def stop(self) -> None:
        """Refuse new requests, cancel running statements, and return when each has its final reply in the queue."""
        self._stopping = True
        for connection, sessions in self._sessions.items():
            for session in sessions.values():
                for request in session.stop():
                    connection.refuse(request, ShuttingDownError.of_node())
        await self._all_ended()
        for connection in self._sessions:
            connection.shut()

    async def _all_ended(self) -> None:
        while self._running:
            self._idle = trio.Event()
            await self._idle.wait()

    # --- routing -----------------------------------------------------------------------------------------------------

    def _submit(self, connection: Connection, requests: Sequence[SessionRequest]) -> Sequence[SessionRequest]:
        sessions = self._sessions.get(connection, {})
        is_usual = not (self._waiting or self._draining or self._stopping) and self._refusal() is None
        for routed, request in enumerate(requests):
            session = sessions.get(request.session_id)
            if is_usual and session is not None and type(request) is StatementRequest and session.submit(request):
                continue
            if self._waiting or session is None:
                rest = requests[routed:]
                if not self._inbox.post(Submit(connection, tuple(rest))):
                    return rest
                self._waiting += 1
                break
            self._route(connection, request)
        return ()

    def _route(self, connection: Connection, request: SessionRequest, nursery: trio.Nursery | None = None) -> None:
        """Route one request to its session. With a nursery, it may open the session."""
        session = self._sessions.get(connection, {}).get(request.session_id)
        match request:
            case StatementRequest():
                is_leaving = self._draining and (session is None or not session.is_in_transaction)
                if self._stopping or is_leaving:
                    connection.refuse(request, ShuttingDownError.of_node())
                    return
                refusal = self._refusal()
                if refusal is not None and (session is None or not session.is_in_transaction):
                    connection.refuse(request, refusal)
                    return
                if session is None and nursery is not None:
                    if self._running >= MAX_SESSIONS:
                        connection.refuse(request, _busy(f"the node has {MAX_SESSIONS} open sessions"))
                        return
                    session = self._open(nursery, connection, request.session_id)
                if session is None or not session.submit(request):
                    connection.refuse(request, _busy("the session has too many statements waiting"))
            case CancelRequest(sequence=sequence):
                if session is not None:
                    session.cancel(sequence)
            case CloseRequest(session_id):
                if session is not None:
                    del self._sessions[connection][session_id]
                    for waiting in session.stop():
                        connection.refuse(waiting, _busy("the session is closed"))
            case _:
                assert_never(request)

    def _open(self, nursery: trio.Nursery, connection: Connection, session_id: SessionId) -> SqlSessionActor:
        inbox: Inbox[StatementRequest] = Inbox(SESSION_INBOX)
        session = self._make_session(session_id, inbox, connection)
        self._sessions.setdefault(connection, {})[session_id] = session
        self._running += 1
        nursery.start_soon(self._run_session, session.run)
        return session

    async def _run_session(self, run: Callable[[], Awaitable[None]]) -> None:
        try:
            await run()
        finally:
            self._running -= 1
            if not self._running:
                self._idle.set()

    def _closed(self, connection: Connection) -> None:
        """A connection has ended. If the inbox is full, the actor wakes anyway and finds the connection in the list."""
        self._followers.discard(connection)
        self._gone.append(connection)
        self._inbox.post(Disconnect())

    def _disconnect_gone(self) -> None:
        """Stop the sessions of ended connections, after all waiting requests are routed, as those may open sessions."""
        gone, self._gone = self._gone, []
        for connection in gone:
            for session in self._sessions.pop(connection, {}).values():
                session.stop()


def _busy(why: str) -> NodeBusyError:
    return NodeBusyError(why, hint="Close sessions that are not needed, or use another node.")
