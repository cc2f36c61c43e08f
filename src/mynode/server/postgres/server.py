"""Accepts PostgreSQL clients: start-up, authentication, and requests to cancel a statement."""

from __future__ import annotations

import secrets
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Mapping
from contextlib import AbstractContextManager, nullcontext
from functools import partial
from random import Random
from typing import Final, override

import trio

from mynode.actors.ports import Places, SessionPort, SessionSource
from mynode.actors.rpc_front.logins import Login, Logins
from mynode.base.errors import (
    MyNodeError,
    NodeBusyError,
    NotProvenError,
    OutcomeUnknownError,
    ProtocolViolationError,
    QueryMemoryError,
    ShuttingDownError,
)
from mynode.base.frozen import replace
from mynode.base.identifiers import cut
from mynode.base.limits import LOGIN_TIMEOUT_S, MAX_CONNECTIONS, MAX_KEPT_BYTES
from mynode.base.log import Log
from mynode.base.security.certificates import Certificates
from mynode.base.sql_errors import (
    FeatureNotSupportedError,
    InvalidCatalogNameError,
)
from mynode.base.versions import SERVER_VERSION
from mynode.relation.database_names import FIRST_NAME
from mynode.server.postgres import replies
from mynode.server.postgres.client_stream import ClientStream
from mynode.server.postgres.connection import PostgresConnection
from mynode.server.postgres.exchange import Exchange, Line
from mynode.server.postgres.kept_memory import KeptMemory
from mynode.server.postgres.login import log_in
from mynode.server.postgres.requests import CancelKey, EncryptionRequest, RequestReader, StartUp
from mynode.server.postgres.scripts import Scripts
from mynode.server.postgres.session import PostgresSession, StatementFailed
from mynode.session.api import ErrorInfo
from mynode.session.settings import IN_HOT_STANDBY
from mynode.sql.syntax.keywords import string_literal
lazy from mynode.server.postgres.replication import Replication, check_login

log = Log(__name__)

type Consumer = tuple[SessionPort, str]
"""The node and the user of a replication connection."""
type Serve = Callable[[], Awaitable[None]]

STOP_TIMEOUT_S: Final = 2.0
"""How long a stopping node waits for its clients to read their last replies."""
_RECEIVE_BYTES: Final = 4_096
_NOTHING: Final = nullcontext()

_REPORTED: Final = {
    "server_version": SERVER_VERSION,
    "server_encoding": "UTF8",
    "client_encoding": "UTF8",
    "integer_datetimes": "on",
    "standard_conforming_strings": "on",
}
RELAYED: Final = "mynode.relayed"
"""A proxy adds this to the start-up of a connection that it passes on. The client then does not count as local."""
STRANGER: Final = "stranger"
"""The value of `RELAYED` for `Caller.is_stranger`."""
_NOT_SETTINGS: Final = frozenset(("user", "database", "replication", "options", RELAYED))
_ELSEWHERE: Final = "Connect to another node."
_TERMINATED: Final = ErrorInfo(
    "57P01", "terminating connection due to administrator command", None, _ELSEWHERE, None, True
)
_CANNOT_CONNECT: Final = ErrorInfo("57P03", "the database system is shutting down", None, _ELSEWHERE, None, True)
"""This is the only error after which libpq tries the next host of its list."""
_UNCONFIRMED: Final = ErrorInfo.of(OutcomeUnknownError("the node has stopped, and the statement may have been applied"))


class ProtocolServer(ABC):
    """Serves the clients of a node or a proxy. Each client has its own call of `serve`.

    Args:
        kept: bounds the memory that its clients keep.
        certificates: for TLS; None declines it.
        allows_plain: whether connections may stay unencrypted.

    Attributes:
        free_places: how many more clients it can serve.
        places: a further limit, which it shares with other processes.

    Invariant: `_running` has each client's session, and its secret for cancelling. `_exchanges` contains the
    clients that have finished their start-up, until their connections are closed.
    """

    def __init__(
        self,
        random: Random,
        kept: KeptMemory,
        *,
        max_clients: int = MAX_CONNECTIONS,
        certificates: Certificates | None = None,
        allows_plain: bool = True,
    ) -> None:
        self._opening_timeout_s: float = LOGIN_TIMEOUT_S
        self._certificates = certificates
        self._allows_plain = allows_plain
        self.free_places = max_clients
        self.places: Places | None = None
        self._random = random
        self._running: dict[PostgresSession, int] = {}
        self.kept = kept
        self._scripts = Scripts()
        self._exchanges: set[Exchange] = set()
        self._all_closed = trio.Event()

    @abstractmethod
    async def _admit(self, stream: ClientStream, reader: RequestReader, start: StartUp) -> Serve:
        """Log the client in. Returns what serves it then: usually `_serve_admitted`."""

    @abstractmethod
    async def _cancel_elsewhere(self, pid: int, secret: int) -> None:
        """See `SessionPort.cancel_elsewhere`."""

    async def stop(self) -> None:
        """Send the replies that clients are still owed, and close their connections, within `STOP_TIMEOUT_S`.

        Call this after the node's sessions have ended, and before `serve` is cancelled. A cancellation could strike
        between a commit and its reply.
        """
        if self._exchanges:
            self._all_closed = trio.Event()
            for exchange in self._exchanges:
                exchange.stop()
            with trio.move_on_after(STOP_TIMEOUT_S):
                await self._all_closed.wait()

    async def serve(
        self, connection: trio.abc.Stream | ClientStream, opening: AbstractContextManager[object] = _NOTHING
    ) -> None:
        """Serve one client until it leaves, or until the node stops. Errors of the connection end it without an
        exception.

        Args:
            opening: a context for the start-up, which can cancel it.
        """
        stream = connection if isinstance(connection, ClientStream) else ClientStream(connection)
        last = b""
        try:
            await self._serve(stream, opening)
        except trio.BrokenResourceError, trio.ClosedResourceError, trio.TooSlowError:
            return
        except (trio.Cancelled, ShuttingDownError) as error:
            last = _fatal(_CANNOT_CONNECT)
            if isinstance(error, trio.Cancelled):
                raise
        except (MyNodeError, StatementFailed) as error:
            last = _fatal(_logged(error))
        finally:
            await stream.close(last)

    async def _serve(self, stream: ClientStream, opening: AbstractContextManager[object]) -> None:
        reader = RequestReader()
        serve = None
        with opening, trio.fail_after(self._opening_timeout_s):
            start = await self._opening(stream, reader)
            if start is None:
                return
            extensions = [name for name in start.parameters if name.startswith("_pq_.")]
            if start.minor_version or extensions:
                await stream.send_all(replies.lower_version(extensions))
            serve = await self._admit(stream, reader, start)
        # Without `serve`, `opening` has made room for newer ones.
        if serve is None or not self.free_places or (self.places is not None and not await self.places.take_place()):
            raise NodeBusyError("sorry, too many clients already", hint="Close connections, or use another node.")
        self.free_places -= 1
        try:
            await serve()
        finally:
            self.free_places += 1
            if self.places is not None:
                self.places.leave_place()

    async def _serve_admitted(
        self,
        stream: ClientStream,
        reader: RequestReader,
        start: StartUp,
        sessions: SessionSource,
        user: str,
        consumer: Consumer | None = None,
        transit_bytes: Callable[[int], int] | None = None,
    ) -> None:
        session = PostgresSession(sessions, user, self._random, stream.caller.host)
        self._running[session] = session.client.secret = secrets.randbits(31)
        try:
            with trio.fail_after(self._opening_timeout_s):
                await self._begin(stream, session, start)
            await self._converse(stream, reader, session, consumer, transit_bytes)
        finally:
            del self._running[session]
            session.close()

    async def _converse(
        self,
        stream: ClientStream,
        reader: RequestReader,
        session: PostgresSession,
        consumer: Consumer | None,
        transit_bytes: Callable[[int], int] | None,
    ) -> None:
        """Answer a client's requests. If the node ends the connection, the last message says why.

        Args:
            consumer: given if this is a replication connection.
            transit_bytes: see `Share`. It gets the number of bytes that wait for the socket.
        """
        why = exchange = None
        try:
            with self.kept.share() as share:
                exchange = Exchange(session.driver, reader, share)
                self._exchanges.add(exchange)
                replication = None if consumer is None else Replication(exchange, session, *consumer)
                async with stream.line(exchange, session.dispatcher) as exchange.line:
                    if transit_bytes is not None:
                        share.transit_bytes = partial(_in_transit, transit_bytes, exchange.line)
                    await session.driver.run(PostgresConnection(exchange, session, self._scripts, replication).serve())
        except trio.Cancelled:
            why = _UNCONFIRMED if session.may_be_writing else _TERMINATED
            raise
        except (MyNodeError, StatementFailed) as error:
            why = _TERMINATED if isinstance(error, ShuttingDownError) else _logged(error)
            if isinstance(error, QueryMemoryError) and session.may_be_writing:
                why = ErrorInfo.of(OutcomeUnknownError(f"the statement may have been applied: {error.message}"))
        finally:
            session.close()
            if exchange is not None:
                exchange.tell_unasked(None)
                if why is _TERMINATED and session.ended and session.ended.sqlstate != why.sqlstate:
                    why = session.ended
                if why is not None:
                    await stream.close(bytes(exchange.replies) + _fatal(why), lingers=True)
                self._exchanges.remove(exchange)
                if not self._exchanges:
                    self._all_closed.set()

    async def _opening(self, stream: ClientStream, reader: RequestReader) -> StartUp | None:
        """The client's start-up; None if it only cancels a statement. Before that, the client can change to TLS."""
        while True:
            while (opening := reader.opening()) is None:
                data = await stream.receive_some(_RECEIVE_BYTES)
                if not data:
                    return None
                reader.feed(data)
            match opening:
                case CancelKey(pid, given):
                    for session, secret in self._running.items():
                        if opening == CancelKey(session.pid, secret):
                            session.cancel()
                    # A load balancer can have chosen another node. The client goes on when this connection closes.
                    await self._cancel_elsewhere(pid, given)
                    return None
                case EncryptionRequest(is_gss):
                    if is_gss or self._certificates is None or stream.is_encrypted:
                        await stream.send_all(replies.NO_ENCRYPTION)
                    else:
                        await stream.send_all(replies.ENCRYPTION)
                        await stream.encrypt(self._certificates.for_server(), nothing_waits=reader.is_empty)
                case StartUp():
                    if not (stream.is_encrypted or self._allows_plain):
                        raise NotProvenError(
                            "this node accepts only encrypted connections", hint="Use sslmode=verify-full."
                        )
                    return opening

    async def _begin(self, stream: ClientStream, session: PostgresSession, start: StartUp) -> None:
        parameters = start.parameters
        await _enter(session, _database(parameters), user_of(start))
        for name, value in start_settings(parameters):
            session.start(f"SET {_quoted(name)} TO {string_literal(value)}", at_start=True)
            await session.next_reply()
        standby = await session.run(f"SHOW {IN_HOT_STANDBY}")  # Its reply also reports the stored defaults.
        out = bytearray(replies.AUTHENTICATED)
        for name, value in (*_REPORTED.items(), (IN_HOT_STANDBY, str(standby.rows[0][0]))):
            out += replies.setting(name, value)
        out += replies.cancel_key(session.pid, self._running[session])
        await stream.send_all(out)


class PostgresServer(ProtocolServer):
    """Serves the clients of one node. See `KeptMemory` and `ProtocolServer` for the other arguments."""

    def __init__(
        self,
        sessions: SessionPort,
        random: Random,
        *,
        max_clients: int = MAX_CONNECTIONS,
        max_kept_bytes: int = MAX_KEPT_BYTES,
        certificates: Certificates | None = None,
        allows_plain: bool = True,
        logins: Logins | None = None,
    ) -> None:
        super().__init__(
            random,
            KeptMemory(max_kept_bytes),
            max_clients=max_clients,
            certificates=certificates,
            allows_plain=allows_plain,
        )
        self._sessions = sessions
        self._logins = logins or Logins(sessions)

    @override
    async def _admit(self, stream: ClientStream, reader: RequestReader, start: StartUp) -> Serve:
        caller, end_point = stream.caller, stream.end_point
        if RELAYED in start.parameters:
            caller, end_point = replace(caller, is_here=False, is_stranger=start.parameters[RELAYED] == STRANGER), None
        await log_in(stream, reader, login := Login(self._logins, caller, user_of(start)), end_point)
        if (consumer := (self._sessions, login.role) if replicates(start.parameters) else None) is not None:
            await check_login(*consumer)
        return partial(self._serve_admitted, stream, reader, start, self._sessions, login.role, consumer)

    @override
    async def _cancel_elsewhere(self, pid: int, secret: int) -> None:
        await self._sessions.cancel_elsewhere(pid, secret)


def _in_transit(transit_bytes: Callable[[int], int], line: Line) -> int:
    return transit_bytes(line.unsent_bytes)


async def _enter(session: PostgresSession, database: str, user: str) -> None:
    if database == FIRST_NAME:
        return
    try:
        await session.run(f"SET database TO {string_literal(database)}")
    except StatementFailed as failed:
        if database != user or failed.error.sqlstate != InvalidCatalogNameError.sqlstate:
            raise


def _logged(error: MyNodeError | StatementFailed) -> ErrorInfo:
    info = error.error if isinstance(error, StatementFailed) else ErrorInfo.of(error)
    log.info("connection closed", protocol="PostgreSQL", reason=info.message)
    return info


def _fatal(info: ErrorInfo) -> bytes:
    return replies.error(info, severity="FATAL")


def user_of(start: StartUp) -> str:
    """The user whom the client names. Raises `ProtocolViolationError`."""
    if not (parameters := start.parameters).get("user"):
        raise ProtocolViolationError("no PostgreSQL user name specified in startup packet")
    return cut(parameters["user"])


def _database(parameters: Mapping[str, str]) -> str:
    """The client's database.

    The default is the database with the user's name, as in PostgreSQL.
    """
    return cut(parameters.get("database") or parameters["user"])


def replicates(parameters: Mapping[str, str]) -> bool:
    """Whether the client asks for logical replication. Raises `FeatureNotSupportedError` for physical replication."""
    if (kind := parameters.get("replication", "false").lower()) not in ("database", "false", "off", "no", "0"):
        raise FeatureNotSupportedError(
            "physical replication is not supported",
            hint="Use replication=database for logical replication, a replica for reads, or `mynode backup`.",
        )
    return kind == "database"


def start_settings(parameters: Mapping[str, str]) -> list[tuple[str, str]]:
    """The settings in the client's start-up. libpq also sends them as `options=-c name=value`."""
    found = [(name, value) for name, value in parameters.items() if name not in _NOT_SETTINGS and name[:5] != "_pq_."]
    words = parameters.get("options", "").replace("\\ ", "\0").split()
    while words:
        word = words.pop(0)
        if word == "-c" and words:
            word = words.pop(0)
        elif word.startswith(("-c", "--")):
            word = word[2:]
        else:
            raise ProtocolViolationError(f'unrecognized option "{word}"', hint="Settings are given as -c name=value.")
        name, equals, value = word.partition("=")
        if not equals:
            raise ProtocolViolationError(f'option "{name}" has no value')
        found.append((name.replace("-", "_"), value.replace("\0", " ")))
    return found


def _quoted(name: str) -> str:
    return ".".join(f'"{part}"' for part in name.replace('"', '""').split("."))
