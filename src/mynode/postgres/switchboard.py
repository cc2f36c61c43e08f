"""Serves the rounds (`postgres.rounds`) of many connections at once, without waking their tasks.

    sockets ── one poll ─► requests ── one message ─► rpc_front ── one message ─► replies ─► sockets

Waking a connection's task for a request, and again for its reply, costs more than a short statement does. So a task
whose client sends rounds lends its connection to the switchboard, and sleeps until something else happens.
"""

from __future__ import annotations

import selectors
from contextvars import copy_context
from itertools import chain

from mynode.actors.plumbing.mailbox import Inbox, Reply
from mynode.actors.plumbing.ports import ClientConnection, Diversion, Diverted, Submitter
from mynode.base.limits import MAX_SESSIONS
from mynode.base.log import Log
from mynode.loop.poller import READABLE, open_poller
from mynode.postgres.client_stream import ClientStream
from mynode.postgres.rounds import Rounds
from mynode.session.api import StatementReply, StatementRequest

log = Log(__name__)


class Line:
    """A connection while the switchboard has it. Afterwards, it says what is left for the connection's task to do.

    Attributes:
        context: the session's settings, by which values are read and written.
        is_running: whether a round has not been answered.
        received: bytes that are not a round, or that follow the running one.
        reply: the first reply to the running round, unless it comes from the connection.
        stream: must be flushed, in case the socket has not taken all replies.
    """

    __slots__ = ("back", "connection", "context", "is_polled", "is_running", "received", "reply", "rounds", "stream")

    def __init__(self, stream: ClientStream, connection: ClientConnection, rounds: Rounds) -> None:
        self.stream, self.connection, self.rounds = stream, connection, rounds
        self.context = copy_context()
        self.back: Reply[bool] = Reply()
        self.is_polled = self.is_running = False
        self.received = b""
        self.reply: StatementReply | None = None


class Switchboard:
    """An actor that works while `run` runs. Its inbox has room for a reply and an end of each `Diversion`.

    Invariants: `_lines` has the connections whose tasks wait in `serve`. One that is not polled is running a round, and
    goes back to its task after that.
    """

    def __init__(self, sessions: Submitter) -> None:
        self._sessions = sessions
        self._selector = selectors.DefaultSelector()
        self._lines: dict[Line, None] = {}
        self._inbox: Inbox[Diverted] = Inbox(2 * MAX_SESSIONS, 0, sessions.dispatcher)
        self._statements: list[tuple[ClientConnection, StatementRequest]] = []
        """They leave together, before a task of the switchboard waits."""

    async def run(self) -> None:
        """Run until cancelled, which must not be before the callers of `serve` are."""
        try:
            async with open_poller(self._inbox.dispatcher) as poller:
                poller.watch(self._selector.fileno(), READABLE, self._read)
                try:
                    await self._inbox.serve(self._write_all)
                finally:
                    poller.forget(self._selector.fileno(), READABLE)
        finally:
            self._inbox.close()
            for line in list(self._lines):
                self._give_back(line)
            self._selector.close()

    async def serve(self, line: Line) -> None:
        """Take an idle connection, and return when its task is needed."""
        if line.stream.has_ended:
            return
        self._selector.register(line.stream.descriptor, selectors.EVENT_READ, line)
        self._lines[line] = None
        line.is_polled, line.connection.diversion = True, Diversion(self._inbox, line)
        try:
            await line.back.arrived()
        finally:
            self._give_back(line)

    def recall(self, line: Line) -> None:
        """Let `serve` return as soon as no round runs."""
        if not line.is_running:
            self._give_back(line)
        elif line.is_polled:
            line.is_polled = False
            self._selector.unregister(line.stream.descriptor)

    def _give_back(self, line: Line) -> None:
        if not line.back.is_answered:
            if line.is_polled:
                line.is_polled = False
                self._selector.unregister(line.stream.descriptor)
            del self._lines[line]
            line.connection.diversion = None
            line.back.answer(True)

    def _read(self) -> None:
        selector, answers = self._selector, list[tuple[Line, bytes]]()
        ready = selector.select(0)
        while ready:
            for key, _ in ready:
                line: Line = key.data
                if line.is_running or (request := self._begin(line, line.stream.receive_nowait())) is None:
                    self.recall(line)
                elif isinstance(request, bytes):
                    answers.append((line, request))
                else:
                    self._statements.append((line.connection, request))
            # Reading several took long enough for more to arrive. This ends, as no line is read twice.
            ready = selector.select(0) if len(ready) > 1 else []
        for line, answer in answers:
            self._send(line, answer)
        self._submit()

    def _submit(self) -> None:
        if self._statements:
            statements, self._statements = self._statements, []
            self._sessions.submit_each(statements)

    @staticmethod
    def _begin(line: Line, data: bytes) -> StatementRequest | bytes | None:
        try:
            request = line.context.run(line.rounds.request, data)
        except Exception:  # If it comes again in the task, it ends only this connection.
            log.exception("internal error")
            request = None
        if request is None:
            line.received = data
        else:
            line.is_running, line.received = True, line.rounds.rest
        return request

    def _write_all(self, messages: list[Diverted]) -> None:
        for line, reply in chain.from_iterable(messages):
            if line in self._lines:  # Otherwise its task has been cancelled, or its connection has ended.
                self._write(line, reply)
        self._submit()

    def _write(self, line: Line, reply: StatementReply | None) -> None:
        try:
            data = None if reply is None else line.context.run(line.rounds.answer, reply)
        except Exception:  # as in `_begin`
            log.exception("internal error")
            data = None
        if data:
            self._send(line, data)
        elif data is None:
            line.reply = reply
            self._give_back(line)
        else:
            self._go_on(line)

    def _go_on(self, line: Line) -> None:
        try:
            request = line.context.run(line.rounds.go_on)
        except Exception:  # as in `_begin`
            log.exception("internal error")
            request = None
        if request is None:
            self._give_back(line)
        else:
            self._statements.append((line.connection, request))

    def _send(self, line: Line, data: bytes) -> None:
        """End the running round with these replies, and begin the next one if it has been received."""
        line.is_running = False
        if not line.stream.send_nowait(data) or not line.is_polled or line.stream.has_ended:
            self._give_back(line)
        elif line.received:
            if (request := self._begin(line, line.received)) is None:
                self._give_back(line)
            elif isinstance(request, bytes):
                self._send(line, request)
            else:
                self._statements.append((line.connection, request))
