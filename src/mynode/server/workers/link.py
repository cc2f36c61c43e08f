"""The link between the core and one worker. It keeps the order, and loses nothing until one of them ends.

A frame is a pickled list of messages. Both ends are forks of one process, and nobody else can write to them.
"""

from __future__ import annotations

import pickle
import socket
from collections import deque
from collections.abc import Callable
from itertools import count
from typing import Any, Final, Protocol

import trio

from mynode.actors.inbox import Inbox, Reply
from mynode.base.errors import MyNodeError, OutcomeUnknownError, ShuttingDownError
from mynode.base.frozen import Frozen
from mynode.base.limits import KIB
from mynode.loop.dispatcher import Dispatcher, Wait
from mynode.mvcc.view import ReadView

_RECEIVE_BYTES: Final = 256 * KIB

type Handle = Callable[[Any, Reply[Any]], Wait | None]
"""Takes a message and its reply, for which perhaps nobody waits. Later messages wait for the result, if any."""


class Wire(Protocol):
    """Carries frames between two processes."""

    @property
    def unsent_bytes(self) -> int:
        """How much waits because the other end does not read."""

    def send(self, frame: bytes) -> None:
        """Never waits. If the other process has ended, the frame is dropped."""

    def take(self) -> list[bytes]:
        """The frames that have arrived, without waiting. Raises `EOFError` once the other process has ended."""

    async def arrived(self) -> None:
        """Return when `take` may have something to do."""

    async def run(self) -> None:
        """Send what `send` could not, until cancelled."""


class SocketWire:
    """A `Wire` on one end of a socket pair. Each frame follows its length, in four bytes."""

    def __init__(self, connection: socket.socket) -> None:
        connection.setblocking(False)
        self._socket = connection
        self._unsent, self._received = bytearray(), bytearray()
        self._is_stuck = trio.Event()

    @property
    def unsent_bytes(self) -> int:
        """See `Wire`."""
        return len(self._unsent)

    def send(self, frame: bytes) -> None:
        """See `Wire`."""
        was_stuck = bool(self._unsent)
        self._unsent += len(frame).to_bytes(4)
        self._unsent += frame
        if not was_stuck:
            self._send_some()

    def _send_some(self) -> None:
        try:
            del self._unsent[: self._socket.send(self._unsent)]
        except BlockingIOError:
            pass
        except ConnectionError:
            self._unsent.clear()
        if self._unsent:
            self._is_stuck.set()

    def take(self) -> list[bytes]:
        """See `Wire`."""
        try:
            data = self._socket.recv(_RECEIVE_BYTES)
        except BlockingIOError:
            return []
        except ConnectionError as error:
            raise EOFError from error
        if not data:
            raise EOFError
        received, frames = self._received, list[bytes]()
        received += data
        while len(received) >= 4 and len(received) >= (stop := 4 + int.from_bytes(received[:4])):
            frames.append(bytes(received[4:stop]))
            del received[:stop]
        return frames

    async def arrived(self) -> None:
        """See `Wire`."""
        await trio.lowlevel.wait_readable(self._socket)

    async def run(self) -> None:
        """See `Wire`."""
        while True:
            await self._is_stuck.wait()
            while self._unsent:
                await trio.lowlevel.wait_writable(self._socket)
                self._send_some()
            self._is_stuck = trio.Event()


class _Question(Frozen):
    number: int
    body: object


class _Answer(Frozen):
    """`value` is None for a view. The receiver takes its own newest one, which is at least as new."""

    number: int
    value: object


class _Abandoned(Frozen):
    numbers: list[int]


class _RemoteReply(Reply[Any]):
    """A reply for which the other process waits."""

    __slots__ = ("_link", "_number")

    def __init__(self, link: Link, number: int) -> None:
        super().__init__()
        self._link, self._number = link, number

    def answer(self, value: object) -> None:
        """See `Reply.answer`."""
        super().answer(True)
        self._link.answer(self._number, value)


class Link:
    """One end. The messages of one block of the dispatcher share a frame.

    Args:
        newest_view: returns that of this process.

    Invariants: `_asked` has the questions of this end that are neither answered nor abandoned, and `_owed` those of
    the other end. Once the link has ended, both are empty.
    """

    def __init__(self, wire: Wire, dispatcher: Dispatcher, newest_view: Callable[[], ReadView]) -> None:
        self.wire, self._newest_view = wire, newest_view
        self._due: Inbox[None] = Inbox(1, 0, dispatcher)
        self._outbox: list[object] = []
        self._arrived: deque[object] = deque()
        self._numbers = count(1)
        self._asked: dict[int, tuple[Reply[Any], bool]] = {}
        self._owed: dict[int, Reply[Any]] = {}
        self._handle: Handle | None = None
        """None while no message may be handled."""
        self._opening: Callable[[], list[object]] = list
        self._has_ended = False

    def tell(self, message: object) -> None:
        """Send a message that has no answer. Never waits."""
        if not self._has_ended:
            if not self._outbox:
                self._due.offer(None)
            self._outbox.append(message)

    def ask(self, question: object, reply: Reply[Any], *, is_write: bool = False) -> None:
        """Send a question. If it `is_write`, the reply is answered even after it was abandoned."""
        if self._has_ended:
            reply.answer(ShuttingDownError.of_node())
        else:
            self._asked[number := next(self._numbers)] = reply, is_write
            self.tell(_Question(number, question))

    async def call(self, question: object) -> Any:
        """Ask, and wait for the answer. Raises `MyNodeError`."""
        self.ask(question, reply := Reply[Any]())
        return await reply.wait()

    def answer(self, number: int, value: object) -> None:
        """Answer a question of the other end."""
        if self._owed.pop(number, None) is not None:
            self.tell(_Answer(number, None if isinstance(value, ReadView) else value))

    def sweep(self) -> None:
        """Forget the questions for which nobody waits any more. Call this from time to time."""
        numbers = [number for number, (reply, is_write) in self._asked.items() if reply.abandoned and not is_write]
        for number in numbers:
            del self._asked[number]
        if numbers:
            self.tell(_Abandoned(numbers))

    def flush(self, _: object = None) -> None:
        """Send the waiting messages now, instead of at the end of the block."""
        if self._outbox:
            messages, self._outbox = self._opening() + self._outbox, []
            self.wire.send(pickle.dumps(messages))

    def poll(self) -> None:
        """Handle the messages that have arrived. Only for a `Handle` that never waits."""
        if self._handle is not None:
            try:
                self._receive()
            except EOFError:
                return  # `run` finds that too.
            self._handle_arrived(self._handle)

    async def run(self, handle: Handle, opening: Callable[[], list[object]] = list) -> None:
        """Serve the link until the other process has ended. `opening` returns the first messages of each frame."""
        self._handle, self._opening = handle, opening
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self.wire.run)
                nursery.start_soon(self._due.serve, self.flush)
                await self._read(handle)
                nursery.cancel_scope.cancel()
        finally:
            self._end()

    async def _read(self, handle: Handle) -> None:
        while True:
            await self.wire.arrived()
            try:
                self._receive()
            except EOFError:
                return
            while self._arrived:
                with self._due.dispatcher:
                    wait = self._handle_arrived(handle)
                if wait is not None:
                    await wait()

    def _receive(self) -> None:
        for frame in self.wire.take():
            self._arrived += pickle.loads(frame)

    def _handle_arrived(self, handle: Handle) -> Wait | None:
        wait, self._handle = None, None
        while self._arrived and wait is None:
            match message := self._arrived.popleft():
                case _Answer(number, value):
                    if (asked := self._asked.pop(number, None)) is not None:
                        asked[0].answer(self._newest_view() if value is None else value)
                case _Question(number, body):
                    reply = self._owed[number] = _RemoteReply(self, number)
                    wait = handle(body, reply)
                case _Abandoned(numbers):
                    for number in self._owed.keys() & numbers:
                        self._owed.pop(number).abandoned = True
                case _:
                    wait = handle(message, Reply())
        self._handle = handle
        return wait

    def _end(self) -> None:
        self._has_ended, self._handle, self._opening = True, None, list
        self._outbox.clear()
        while self._owed:
            self._owed.popitem()[1].abandoned = True
        while self._asked:
            reply, is_write = self._asked.popitem()[1]
            error: MyNodeError = OutcomeUnknownError("the node stopped before the write was confirmed")
            reply.answer(error if is_write else ShuttingDownError.of_node())
