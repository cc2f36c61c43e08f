"""LISTEN: takes the notifications of applied entries (`relation.notifications`) to the sessions of this node.

A session's channels are part of its `Settings`, so that LISTEN and UNLISTEN take effect at COMMIT. A transaction can
notify a channel on which it begins to listen. So a listener collects from the LISTEN on, holds what arrives while its
transaction is open, and then passes on what the committed channels ask for.

A listener never misses a notification silently. If it could, it ends with a `Signal` that says why.

A node keeps the latest notifications, so that the listener of a roaming session can continue where it was on another.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Final, TypeAlias

from mynode.base.errors import MyNodeError
from mynode.base.ids import Version
from mynode.base.limits import KEPT_NOTIFICATION_BYTES, MAX_UNREAD_NOTIFICATION_BYTES
from mynode.mvcc.view import ReadView
from mynode.mvcc.writeset import Write
from mynode.relation.databases import was_dropped
from mynode.relation.keys import DATABASES, DATABASES_END
from mynode.relation.notifications import Channel, Notification, notifications_in
from mynode.session.signals import Signal, lost, size_of

SendSignal: TypeAlias = Callable[[Signal], bool]
"""Queues a signal for a session's client. Returns False if the client has too many unread notifications."""
_NONE: Final[frozenset[Channel]] = frozenset()


class Listener:
    """The notifications of one session.

    Attributes:
        held_bytes: the size of the notifications that wait for the end of its transaction.
        has_ended: whether it has told its client that it may have missed something.
    """

    def __init__(self, listeners: Listeners, send: SendSignal) -> None:
        self._listeners = listeners
        self._send = send
        self._collected = _NONE
        self._is_holding = False
        self._held: list[tuple[Channel, Notification]] = []
        self.held_bytes = 0
        self.has_ended = False

    def collect(self, channel: Channel) -> None:
        """A LISTEN has run, perhaps in a transaction. The client learns that it listens, in case it had given up."""
        self._collect(self._collected | {channel})
        self._pass_on(())

    def resume(self, channels: frozenset[Channel], heard: Version) -> None:
        """Collect these channels from after that version, until `settle`. Raises `ConnectionFailedError`."""
        missed = [each for each in self._listeners.since(heard) if each[0] in channels]
        self._collect(channels)
        self._is_holding = True
        self.take(missed)

    def report(self) -> None:
        """Tell the client up to which version it has all notifications."""
        if self._collected and not self._held:
            self._pass_on(())

    def _collect(self, channels: frozenset[Channel]) -> None:
        by_channel = self._listeners.by_channel
        for channel in channels - self._collected:
            by_channel.setdefault(channel, {})[self] = None
        for channel in self._collected - channels:
            del by_channel[channel][self]
            if not by_channel[channel]:
                del by_channel[channel]
        self._collected = channels

    def settle(self, committed: frozenset[Channel] | None) -> None:
        """A statement has ended. `committed` has the session's channels, or is None while it is in a transaction."""
        self._is_holding = committed is None
        if committed is None or (committed is self._collected and not self._held):
            return
        has_changed = bool(committed) != bool(self._collected)
        self._collect(committed)
        held, self._held, self.held_bytes = self._held, [], 0
        if (wanted := [notification for channel, notification in held if channel in committed]) or has_changed:
            self._pass_on(wanted)

    def take(self, arrived: Sequence[tuple[Channel, Notification]]) -> None:
        """These notifications were committed."""
        notifications = [notification for _, notification in arrived]
        if not self._is_holding:
            self._pass_on(notifications)
        elif self.held_bytes > MAX_UNREAD_NOTIFICATION_BYTES:
            self.end(lost("too many arrived while the transaction was open"))
        else:
            self._held += arrived
            self.held_bytes += size_of(notifications)

    def _pass_on(self, notifications: Sequence[Notification]) -> None:
        version = 0 if self._held else self._listeners.version
        if not self._send(Signal(tuple(notifications), is_listening=bool(self._collected), version=version)):
            self.end(lost("the client has not read them for too long"))

    def end(self, why: MyNodeError) -> None:
        """Stop listening, and tell the client why."""
        if self._collected:
            self._collect(_NONE)
            self._held.clear()
            self.has_ended = True
            self._send(Signal.ending(why))


def _size(writes: Iterable[Write]) -> int:
    return sum([len(value or b"") + 250 for _, value in writes])


class Listeners:
    """The listeners of a node. `by_channel` has them in the order in which they began to listen.

    Invariant: `_kept` has all notifications after the version `_complete_after`, up to `version`.
    """

    def __init__(self) -> None:
        self.by_channel: dict[Channel, dict[Listener, None]] = {}
        self.version: Version = 0
        self._complete_after: Version = 0
        self._kept: deque[tuple[Version, Sequence[Write]]] = deque()
        self._kept_bytes = 0

    def begin_at(self, version: Version) -> None:
        """The node has reached this version without applying entries."""
        self.version = self._complete_after = version

    def since(self, version: Version) -> list[tuple[Channel, Notification]]:
        """The notifications after this version. Raises `ConnectionFailedError` if they are not all kept."""
        if version < self._complete_after:
            raise lost("too many were sent while the session moved to another node")
        return [each for at, writes in self._kept if at > version for each in notifications_in(writes)]

    def deliver(self, entries: Mapping[Version, Sequence[Write]]) -> None:
        """Deliver the notifications of the entries that were applied up to `version`, given as the writes of each."""
        self._kept += entries.items()
        self._kept_bytes += sum(map(_size, entries.values()))
        while self._kept_bytes > KEPT_NOTIFICATION_BYTES:
            version, writes = self._kept.popleft()
            self._complete_after, self._kept_bytes = (
                max(version, self._complete_after),
                self._kept_bytes - _size(writes),
            )
        arrived: dict[Listener, list[tuple[Channel, Notification]]] = {}
        for writes in entries.values() if self.by_channel else ():
            for each in notifications_in(writes):
                for listener in self.by_channel.get(each[0], ()):
                    arrived.setdefault(listener, []).append(each)
        for listener, its_own in arrived.items():
            listener.take(its_own)

    def end_in_dropped(self, view: ReadView, since: Version) -> None:
        """End the listeners of the databases that were dropped after that version. New databases get their ids."""
        if not view.newest_exceeds(DATABASES, DATABASES_END, since):
            return
        dropped = {each for each in {channel[0] for channel in self.by_channel} if was_dropped(view, each, since)}
        for listener in [each for channel, found in self.by_channel.items() if channel[0] in dropped for each in found]:
            listener.end(lost("the database was dropped"))

    def end_all(self, why: str) -> None:
        """The node cannot deliver all notifications."""
        for listener in [listener for listeners in self.by_channel.values() for listener in listeners]:
            listener.end(lost(why))
