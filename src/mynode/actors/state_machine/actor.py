"""state_machine: applies committed entries, and provides read views."""

from __future__ import annotations

from collections import deque
from collections.abc import Generator, Iterator
from functools import partial
from typing import Final, assert_never

import trio

from mynode.actors.inbox import Inbox, Reply
from mynode.actors.protocol import (
    Applied,
    ApplyEntries,
    BetweenEntries,
    MachineStatusAsk,
    OpenViews,
    RaftMessage,
    Rebase,
    RefuseViews,
    ReplaceMachine,
    StateMessage,
    WakeUp,
)
from mynode.actors.published import PublishedNotifications
from mynode.actors.sql_session.scheduler import LOOKS
from mynode.actors.state_machine.newest_view import NewestView
from mynode.actors.state_machine.space import LOOK_AGAIN_S, DiskSpace
from mynode.actors.tracer import Tracer
from mynode.actors.workers import (
    NO_WORKERS,
    Workers,
)
from mynode.base.errors import OutcomeUnknownError, ShuttingDownError
from mynode.base.ids import LogIndex
from mynode.base.invariant import invariant
from mynode.base.log import Log
from mynode.loop.dispatcher import Wait
from mynode.machine.commands import is_bulk_work
from mynode.machine.machine import Machine
from mynode.machine.outcomes import Outcome
from mynode.mvcc.view import ReadView
from mynode.raft.messages import Entry
from mynode.session.notification_log import NotificationLog
from mynode.session.tracing import Point
from mynode.transactions.lock_messages import TurnedAway

log = Log(__name__)

APPLY_SLICE_ENTRIES: Final = 256
"""After this many entries, other tasks may run."""


class StateMachineActor:
    """Owns the `Machine`. A request for a view is answered once the index that it names is applied.

    Invariant: every reply is answered once: with a view, an outcome or an error.
    """

    def __init__(
        self,
        machine: Machine,
        *,
        inbox: Inbox[StateMessage],
        raft: Inbox[RaftMessage],
        newest: NewestView,
        tracer: Tracer,
        notifications: PublishedNotifications | None = None,
        notifier: Inbox[WakeUp] | None = None,
        space: DiskSpace | None = None,
        workers: Workers = NO_WORKERS,
    ) -> None:
        self._machine = machine
        self._newest = newest
        self._tracer = tracer
        self._notifications = notifications or PublishedNotifications()
        self._notifications.log = NotificationLog(machine.applied_index)
        self._notifier = notifier
        self._space = space
        self._workers = workers
        self._inbox = inbox
        self._raft = raft
        self._unhandled: deque[StateMessage] = deque()
        self._applying: Iterator[Wait] | None = None
        """The rest of the work for an `ApplyEntries`."""
        self._waiting: list[tuple[LogIndex, Reply[ReadView]]] = []
        self._proposers: dict[LogIndex, Reply[Outcome | TurnedAway]] = {}

    async def run(self) -> None:
        """Run the actor until it is cancelled."""
        try:
            await self._inbox.serve(self._take_turn)
        finally:
            self._refuse_all()

    def _take_turn(self, messages: list[StateMessage]) -> Wait | None:
        self._unhandled += messages
        while self._applying is not None or self._unhandled:
            if self._applying is None:
                self._handle(self._unhandled.popleft())
            elif (wait := next(self._applying, None)) is not None:
                return wait
            else:
                self._applying = None
        self._serve_views()
        return None

    def _handle(self, message: StateMessage) -> None:
        match message:
            case ApplyEntries():
                self._proposers.update(message.replies)
                self._applying = self._apply_all(message)
            case OpenViews(at_least, replies):
                self._waiting.extend((at_least, reply) for reply in replies)
            case RefuseViews(error):
                for _, reply in self._waiting:
                    reply.answer(error)
                self._waiting.clear()
            case MachineStatusAsk(reply):
                reply.answer(self._machine.status())
            case ReplaceMachine(machine, done):
                invariant(
                    machine.applied_index > self._machine.applied_index,
                    "a snapshot is newer than the state that it replaces",
                )
                self._machine = machine
                self._notifications.log = NotificationLog(machine.applied_index)
                self._show(machine.view())
                done.set()
            case Rebase(machine, done):
                machine.succeed(self._machine)
                self._machine = machine
                self._newest.show(machine.view())
                done.set()
            case BetweenEntries(work, done):
                work()
                self._newest.show(self._machine.view())
                done.set()
            case _:
                assert_never(message)

    def _apply_all(self, message: ApplyEntries) -> Iterator[Wait]:
        if self._space is not None and self._space.is_short():
            for entry in message.entries:
                yield partial(self._wait_for_room, self._space)
                yield from self._apply((entry,))
        else:
            yield from self._apply(message.entries)
        if message.tell:
            self._raft.post(Applied())

    async def _wait_for_room(self, space: DiskSpace) -> None:
        """Meanwhile, handle the messages that need not follow the entries. A snapshot must, and so ends the wait.

        Only time leads to another look at the disk. A look can cause a message, so a message must not cause a look.
        """
        await trio.lowlevel.checkpoint()
        look_at = trio.current_time()
        while True:
            if trio.current_time() >= look_at:
                if space.may_apply():
                    return
                look_at = trio.current_time() + LOOK_AGAIN_S
            self._unhandled.extend(self._inbox.clear())
            for message in list(self._unhandled):
                if isinstance(message, ReplaceMachine):
                    return
                if not isinstance(message, ApplyEntries):
                    self._unhandled.remove(message)
                    self._handle(message)
            self._serve_views()
            with trio.move_on_at(look_at):
                self._unhandled.extend(await self._inbox.drain())

    def _apply(self, entries: tuple[Entry, ...]) -> Iterator[Wait]:
        for number, part in enumerate(_slices(entries) if len(entries) > 1 else (entries,)):
            if number:
                self._serve_views()
                yield trio.lowlevel.checkpoint
            outcomes = yield from self._apply_slice(part)
            if notified := self._machine.notifications:
                self._notifications.log = self._notifications.log.extended(notified)
            self._workers.note_applied(part, view := self._machine.view(), has_notifications=bool(notified))
            self._show(view)
            del view  # This generator may wait, and must keep no pages meanwhile.
            if self._space is not None:
                self._space.applied()
            self._tracer.reached(Point.APPLIED, part)
            if self._proposers:
                for entry, outcome in zip(part, outcomes, strict=True):
                    reply = self._proposers.pop(entry.index, None)
                    if reply is not None and outcome is not None:
                        reply.answer(outcome)
            if notified and self._notifications.log.is_too_long:
                yield _serve_the_network  # Meanwhile, notifier delivers them.
                self._notifications.log = self._notifications.log.trimmed()

    def _show(self, view: ReadView) -> None:
        self._newest.show(view)
        if self._notifications.are_wanted and self._notifier is not None:
            self._notifier.offer(WakeUp())

    def _apply_slice(self, entries: tuple[Entry, ...]) -> Generator[Wait, None, list[Outcome | None]]:
        """Apply entries. Large entries pause so that other tasks can run; these see the state from before the slice.

        No message is handled during a pause. An exception here stops the node: errors that an entry causes on every
        node are outcomes, so this one comes from the node itself.
        """
        steps = self._machine.apply_in_steps(entries)
        while True:
            try:
                next(steps)
            except StopIteration as stop:
                outcomes: list[Outcome | None] = stop.value
                return outcomes
            except Exception as error:
                log.critical("an entry could not be applied", index=self._machine.applying, cause=repr(error))
                raise
            yield _serve_the_network

    def _serve_views(self) -> None:
        if not self._waiting:
            return
        applied_index = self._machine.applied_index
        view = self._machine.view()
        still_waiting: list[tuple[LogIndex, Reply[ReadView]]] = []
        for at_least, reply in self._waiting:
            if at_least <= applied_index:
                reply.answer(view)
            elif not reply.abandoned:
                still_waiting.append((at_least, reply))
        self._waiting = still_waiting

    def _refuse_all(self) -> None:
        for message in (*self._unhandled, *self._inbox.close()):
            match message:
                case ApplyEntries(replies=replies):
                    self._proposers.update(replies)
                case OpenViews(at_least, views):
                    self._waiting.extend((at_least, view) for view in views)
                case MachineStatusAsk(reply):
                    reply.answer(ShuttingDownError.of_node())
        for _, view in self._waiting:
            view.answer(ShuttingDownError.of_node())
        for outcome in self._proposers.values():
            outcome.answer(OutcomeUnknownError("the node stopped before it applied the statement"))


async def _serve_the_network() -> None:
    for _ in range(LOOKS):
        await trio.lowlevel.checkpoint()


def _slices(entries: tuple[Entry, ...]) -> Iterator[tuple[Entry, ...]]:
    """A slice shows its effects only at its end. So bulk work begins a new one, and no earlier entry waits for it."""
    start = 0
    for end, entry in enumerate(entries):
        if end - start == APPLY_SLICE_ENTRIES or (end > start and is_bulk_work(entry.payload)):
            yield entries[start:end]
            start = end
    yield entries[start:]
