"""How actors communicate: `Inbox`, a bounded queue of messages, and `Reply`, which carries one answer back.

An actor that need not wait handles its messages in turns; see `mynode.loop.dispatcher`.
"""

from __future__ import annotations

from collections.abc import Callable
from copy import copy
from typing import Any

import trio

from mynode.base.errors import MyNodeError
from mynode.base.invariant import invariant, unreachable
from mynode.loop.dispatcher import Dispatcher, Wait
from mynode.loop.turns import Turns


class Inbox[T]:
    """An actor's bounded queue of messages.

    | sender calls | when `limit` messages wait                                                 |
    |--------------|----------------------------------------------------------------------------|
    | `offer`      | the message is refused; for everything that clients or peers can cause     |
    | `post`       | it takes a slot of the `reserve`; for the few messages that cannot be lost |
    | `send`       | it takes a slot of the `reserve`, or else waits                            |

    The owner takes all waiting messages at once, so that their work can be shared: one append, one fsync, one frame.
    It either calls `serve` once, or `drain` again and again.

    Attributes:
        waiting: how many messages wait, including those whose senders wait in `send`.
    """

    def __init__(self, limit: int, reserve: int = 0, dispatcher: Dispatcher | None = None) -> None:
        self.dispatcher = dispatcher or Dispatcher()
        self._turns = Turns(self.dispatcher)
        self._limit = limit
        self._capacity = limit + reserve
        self._sender, self._receiver = trio.open_memory_channel[T](self._capacity)
        self.waiting = self._senders = 0

    def __len__(self) -> int:
        return self.waiting

    @property
    def capacity(self) -> int:
        """How many messages the inbox can hold."""
        return self._capacity

    def offer(self, message: T) -> bool:
        """Add a message without waiting. Returns False if `limit` messages wait, or the owner has gone."""
        return self.waiting < self._limit and self.post(message)

    def post(self, message: T) -> bool:
        """Add a message for which the reserve has room. Returns False only if the owner has gone."""
        try:
            self._sender.send_nowait(message)
        except trio.BrokenResourceError, trio.ClosedResourceError:
            return False
        except trio.WouldBlock:
            unreachable(f"the reserve of an inbox has room for every {type(message).__name__}")
        self.waiting += 1
        self._turns.wake()
        return True

    async def send(self, message: T) -> None:
        """Add a message, and wait while the inbox is full.

        `mynode.actors.protocol` says who may wait for whom, so that no two actors wait for each other.

        Raises:
            trio.BrokenResourceError: the owner has gone.
        """
        if self.waiting < self._capacity and self.post(message):
            return
        self.waiting += 1
        self._senders += 1
        try:
            await self._sender.send(message)
        except BaseException:
            self.waiting -= 1
            raise
        finally:
            self._senders -= 1

    async def serve(self, turn: Callable[[list[T]], Wait | None]) -> None:
        """Have `turn` called with all waiting messages, at once and whenever more arrive, until this is cancelled.

        See `Turns`. Nothing else refers to the turn, so nobody can call the actor.
        """
        receive = self._receiver.receive_nowait

        def take_turn() -> Wait | None:
            if self.waiting != 1 or self._senders:
                return turn(self.clear())
            self.waiting = 0
            return turn([receive()])

        await self._turns.serve(take_turn)

    async def drain(self) -> list[T]:
        """Wait for a message, then take all waiting messages, in order.

        A caller's variable keeps the last message during the next wait, which may be endless. If that message has a
        read view, the node reuses no pages meanwhile.
        """
        batch = [await self._receiver.receive()]
        self.waiting -= 1
        return batch + self.clear() if self.waiting else batch

    def clear(self) -> list[T]:
        """Take all waiting messages, which may be none, without waiting."""
        left: list[T] = []
        try:
            for _ in range(self.waiting):
                left.append(self._receiver.receive_nowait())
        except trio.WouldBlock, trio.EndOfChannel, trio.ClosedResourceError:
            pass  # A sender that has been cancelled still counts.
        self.waiting -= len(left)
        return left

    def close(self) -> list[T]:
        """Accept no more messages. Returns the waiting messages, so that the owner can answer them."""
        left = self.clear()
        self._receiver.close()
        self._sender.close()
        return left


class Reply[T]:
    """The single answer to a request between actors. Answering never waits.

    Invariants: answered at most once, and at most one task waits. If the task no longer waits, the answer is dropped.
    """

    __slots__ = ("_answer", "_waiter", "abandoned")

    def __init__(self) -> None:
        self._answer: T | MyNodeError | None = None
        self._waiter: trio.MemorySendChannel[None] | None = None
        self.abandoned = False

    @property
    def is_answered(self) -> bool:
        """Whether the answer has been given."""
        return self._answer is not None

    def answer(self, value: T | MyNodeError) -> None:
        """Give the answer: a value, or the error that `wait` raises."""
        invariant(self._answer is None, "a request is answered only once")
        self._answer = value
        self._wake()

    def interrupt(self) -> None:
        """Let `arrived` return without an answer, and mark the request as abandoned."""
        self.abandoned |= self._waiter is not None
        self._wake()

    def _wake(self) -> None:
        if (waiter := self._waiter) is not None:
            self._waiter = None
            waiter.send_nowait(None)

    async def arrived(self, *, shield: bool = False) -> None:
        """Wait for the answer without taking it. A cancellation marks the request as abandoned, unless `shield`."""
        if self._answer is None:
            invariant(self._waiter is None, "one task waits for an answer")
            self._waiter, woken = trio.open_memory_channel[None](1)
            try:
                with trio.CancelScope(shield=shield):
                    await woken.receive()
            except trio.Cancelled:
                self._waiter, self.abandoned = None, True
                raise

    def take(self) -> T:
        """Return the answer, which must have arrived, or raise it if it is an error."""
        answer = self._answer
        if isinstance(answer, MyNodeError):
            raise copy(answer)  # With its traceback, the original would keep its catchers' views in a cycle.
        if answer is None:
            unreachable("a task that was woken has an answer")
        return answer

    async def wait(self) -> T:
        """Wait for the answer and take it. A cancellation marks the request as abandoned."""
        await self.arrived()
        return self.take()


class Forwarded[T](Reply[T]):
    """A reply for an actor that waits only at its inbox: once it is answered, it is posted there as a message.

    Attributes:
        subject: tells the actor what it had asked.
    """

    __slots__ = ("_post", "subject")

    def __init__(self, post: Callable[[Forwarded[Any]], object], subject: object) -> None:
        self._answer = self._waiter = None
        self._post, self.subject, self.abandoned = post, subject, False

    def answer(self, value: T | MyNodeError) -> None:
        """See `Reply.answer`. No task waits for it."""
        if self._answer is not None:
            unreachable("a request is answered only once")
        self._answer = value
        self._post(self)

    def outcome(self) -> T | MyNodeError:
        """The answer, which must have arrived."""
        return unreachable("a reply is posted when it is answered") if self._answer is None else self._answer
