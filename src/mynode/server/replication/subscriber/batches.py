"""Cuts a replication stream into the steps in which it is applied. It has no I/O.

Many small transactions become one step, so they share one commit. A large one becomes many steps, so neither side holds
it in memory.

    stream    B i C  B u u C  B i i i i i i i i i i i i C  B d C
    steps    └───────────────┘└──────────┘└──────────┘└─────────┘
                    position                            position

Invariant: a step has a position if and only if it ends between two of the source's transactions.
"""

from __future__ import annotations

from struct import Struct
from typing import Final, NamedTuple

from mynode.base.errors import ProtocolViolationError
from mynode.base.limits import KIB
from mynode.relation import pgoutput
from mynode.sql.execution.subscriptions.steps import Changes

STEP_BYTES: Final = 256 * KIB
STEP_MESSAGES: Final = 4_096

_DATA: Final = Struct(">xQQq")
_KEEPALIVE: Final = Struct(">xQq?")
_STATUS: Final = Struct(">cQQQq?")
_EPOCH_US: Final = pgoutput.EPOCH_S * 1_000_000


class _Boundary(NamedTuple):
    """After so many of the waiting messages, the stream is at `position`."""

    messages: int
    position: int
    sent_us: int


class Batches:
    """The messages that have arrived after a position, and were not taken yet.

    Args:
        skips_replicated: whether to leave out the transactions that the source has itself got from another server.

    Attributes:
        commit_lsn: that of the last transaction of which a message was taken.
        is_single: whether the current local transaction has no other of the source's transactions.
    """

    def __init__(self, position: int, *, skips_replicated: bool = False) -> None:
        self._position, self._skips_replicated = position, skips_replicated
        self._waiting: list[bytes] = []
        self._waiting_bytes = 0
        self._boundaries: list[_Boundary] = []
        self._is_inside = self._is_skipping = False
        self._relations: dict[bytes, bytes] = {}
        self._begin: list[bytes] = []
        """The `Begin` of the transaction that the last step has left open."""
        self.commit_lsn, self.is_single = 0, True

    @property
    def is_full(self) -> bool:
        """Whether `take` must be called before more is added."""
        return self._waiting_bytes >= STEP_BYTES or len(self._waiting) >= STEP_MESSAGES

    @property
    def has_position(self) -> bool:
        """Whether the stream has come further than the last step."""
        return bool(self._boundaries)

    @property
    def has_changes(self) -> bool:
        """Whether `take` has more to return than a later position."""
        return self.is_full or bool(self._boundaries and self._boundaries[-1].messages)

    def add(self, data: bytes) -> None:
        """Add a message of the stream. Raises `ProtocolViolationError`."""
        if data[:1] == b"w" and len(data) > _DATA.size:
            message = data[_DATA.size :]
            if self._is_skipping and message[:1] in b"IUDT":  # A later transaction may rely on a relation's message.
                return
            self._waiting.append(message)
            self._waiting_bytes += len(message)
            if message[:1] == b"B":
                self._is_inside, self._is_skipping = True, False
            elif message[:1] == b"O":
                self._is_skipping = self._skips_replicated
            elif message[:1] == b"C" and isinstance(commit := pgoutput.decode(message), pgoutput.Commit):
                self._is_inside = False
                self._reach(commit.end_lsn, _DATA.unpack_from(data)[2])
        elif data[:1] == b"k" and len(data) == _KEEPALIVE.size:
            position, sent_us, _ = _KEEPALIVE.unpack(data)
            if not self._is_inside and position > self._position:
                self._reach(position, sent_us)
        else:
            raise ProtocolViolationError("invalid message in the replication stream")

    def _reach(self, position: int, sent_us: int) -> None:
        self._position = max(position, self._position)
        if self._boundaries and self._boundaries[-1].messages == len(self._waiting):
            self._boundaries.pop()
        self._boundaries.append(_Boundary(len(self._waiting), self._position, sent_us + _EPOCH_US))

    def take(self, now_us: int, *, one_by_one: bool) -> Changes | None:
        """The next step, if there is one. With `one_by_one`, it has messages of only one transaction."""
        if not self._boundaries:
            return Changes(self._cut(len(self._waiting), ends=False)) if self.is_full else None
        end = self._boundaries[0 if one_by_one else -1]
        later = self._boundaries[1:] if one_by_one else ()
        self._boundaries = [each._replace(messages=each.messages - end.messages) for each in later]
        return Changes(self._cut(end.messages, ends=True), end.position, end.sent_us, now_us)

    def _cut(self, count: int, *, ends: bool) -> list[bytes]:
        """The first messages, after the earlier ones that they rely on."""
        messages, self._waiting = self._waiting[:count], self._waiting[count:]
        self._waiting_bytes = sum(map(len, self._waiting))
        oids = self._relations.keys() & {each[1:5] for each in messages}
        has_truncate = any(each[:1] == b"T" for each in messages)
        before = [*(self._relations[oid] for oid in (self._relations if has_truncate else oids)), *self._begin]
        self._relations |= {each[1:5]: each for each in messages if each[:1] == b"R"}
        begins = self._begin + [each for each in messages if each[:1] == b"B"]
        self._begin, self.is_single = [] if ends else begins[-1:], len(begins) <= 1
        if begins and isinstance(last := pgoutput.decode(begins[-1]), pgoutput.Begin):
            self.commit_lsn = last.lsn
        return before + messages


def status(position: int, now_us: int) -> bytes:
    """The message that confirms a position to the source, and asks for a keepalive."""
    return _STATUS.pack(b"r", position, position, position, now_us - _EPOCH_US, True)
