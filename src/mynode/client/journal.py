"""What a client keeps so that its session can go on at another node. Sync, without I/O or a clock.

That is the session's ticket (`session.tickets`) and, for an open transaction, each statement with its draws
(`base.tape`) and a digest of its answer. If a replay gives the same digests, the client has been told nothing that is
not true of the new run. It does not matter what else differs.
"""

from __future__ import annotations

from dataclasses import dataclass
from hashlib import blake2b
from typing import Final, Protocol

import msgpack

from mynode.base.frozen import Frozen, replace
from mynode.base.ids import SessionId, Version
from mynode.base.limits import ALL_JOURNALS_BYTES, JOURNAL_BYTES, JOURNAL_STATEMENTS
from mynode.client.statement_kind import StatementKind, chains, kind_of
from mynode.relation.records import StoredRows
from mynode.session.api import Move, Replay, StatementReply, StatementRequest, Trail, TransactionStatus
from mynode.session.relay import FAILING, NamesUpdate
from mynode.values.packing import pack, unpack_stored
lazy from mynode.session.tickets import has_temporary_schema

_BY_CIRCUMSTANCE: Final = ("08", "25", "40", "53", "55", "57", "58", "72")
"""The classes of errors that tell nothing about the data, and that a replay would not meet again."""
_ENTRY_BYTES: Final = 500
_FEW_BYTES: Final = 32
_NO_TRAIL: Final = Trail()


class Names(Protocol):
    """What a proxy's client has named when it sends a statement. It is immutable."""

    def bytes_beside(self, earlier: Names | None) -> int:
        """About how much memory it takes besides what it shares with the earlier names."""

    def since(self, told: Names | None, session_id: SessionId) -> NamesUpdate:
        """The message for a node that knows other names, or none."""


class Digest:
    """A hash of the replies to one statement. It does not depend on how the rows fall into parts."""

    __slots__ = ("_hash", "rows")

    def __init__(self) -> None:
        self._hash = blake2b(digest_size=16)
        self.rows = 0

    def add(self, reply: StatementReply, most_rows: int | None = None) -> None:
        """Add the reply's columns, and all its rows or the first ones."""
        if reply.columns:
            self._hash.update(pack([(each.name, each.type_name) for each in reply.columns]))
        if type(reply.rows) is StoredRows:  # A relay's records have the bytes that `pack` would make.
            self._hash.update(b"".join(records := reply.rows.records[:most_rows]))
            self.rows += len(records)
        elif rows := reply.rows[:most_rows]:
            header_bytes = 1 if len(rows) < 16 else 3 if len(rows) < 2**16 else 5
            self._hash.update(memoryview(pack(rows))[header_bytes:])
            self.rows += len(rows)

    def value(self) -> bytes:
        """The hash of what was added."""
        return self._hash.digest()

    def ending(self, reply: StatementReply) -> bytes:
        """The hash of the whole answer, given its final reply."""
        self.add(reply)
        if (done := reply.completion) is not None:
            types = reply.parameter_types and [each.oid for each in reply.parameter_types]
            self._hash.update(pack((done.tag, done.runs, done.counts, [each.message for each in done.notices], types)))
        elif reply.error is not None:
            self._hash.update(pack((reply.error.sqlstate, reply.error.message, reply.error.detail)))
        return self.value()


def digest_of(final: StatementReply, earlier: Digest | None) -> bytes:
    """That of a whole answer. `earlier` has its other parts, if there are any. A mere count stands for itself."""
    if earlier is None and not (final.columns or final.rows or final.parameter_types):
        done = final.completion
        if done is not None and done.runs == 1 and not (done.notices or done.counts):
            return done.tag.encode()
    return (earlier or Digest()).ending(final)


class Entry(Frozen):
    """A statement to replay. Without a digest, it only has to fail.

    Unless its parameters are few, they are kept in `rows`, in msgpack. Objects would take ten times as much memory.
    """

    sent: StatementRequest
    rows: bytes
    draws: bytes
    names: Names | None
    digest: bytes | None

    @property
    def request(self) -> StatementRequest:
        """The request for the replay."""
        if not self.rows:
            return replace(self.sent, draws=self.draws, runs_ahead=False)
        rows = msgpack.unpackb(self.rows, use_list=False, ext_hook=unpack_stored)
        return replace(self.sent, parameters=rows[0], more=rows[1:], draws=self.draws, runs_ahead=False)


@dataclass(slots=True)
class Budget:
    """The memory that the journals of a process may still use."""

    left_bytes: int = ALL_JOURNALS_BYTES


class Journal:
    """The journal of one session.

    Attributes:
        holdings: the trail of the newest ticket.
        heard: the session has all notifications up to this version.
        is_open: whether the session is in a transaction, failed or not.
        entries: the statements of that transaction; None if it cannot be replayed.

    Invariants: there are at most `JOURNAL_STATEMENTS` entries, whose texts and parameters have at most `JOURNAL_BYTES`.
    All their memory is subtracted from the budget.
    """

    def __init__(self, ticket: bytes, budget: Budget) -> None:
        self._budget = budget
        self.holdings = Trail(ticket=ticket)
        self.heard: Version = 0
        self.is_open = False
        self.entries: list[Entry] | None = None
        self._opening: bytes | None = None
        self._numbers = self._numbers_at_opening = b""
        self._sent_bytes = self._size_bytes = 0

    @property
    def has_temporary(self) -> bool:
        """Whether the session has a schema for temporary tables."""
        return self.holdings.is_bound and has_temporary_schema(self.holdings.ticket or b"")

    def move(self, first_unanswered: int = 0, unanswered: int = 0, floor: Version = 0, sql: str = "") -> Move:
        """What brings the session to a node. `sql` is the text of the last unanswered statement."""
        is_commit = self.is_open and kind_of(sql) is StatementKind.COMMIT
        numbers = self._numbers, self._numbers_at_opening
        return Move(
            self.holdings.ticket or b"",
            self._opening,
            *numbers,
            first_unanswered,
            unanswered,
            floor,
            self.heard,
            is_commit or not self.is_open,
            is_commit and chains(sql),
        )

    def follow(self, trail: Trail | None) -> None:
        """Take the session's state from any final reply, even from that to a replay."""
        if trail is not None:
            if trail.ticket is not None:
                self.holdings = trail
            if trail.numbers is not None:
                self._numbers = trail.numbers

    def note(
        self, request: StatementRequest | None, names: Names | None, reply: StatementReply, told: Digest | None
    ) -> None:
        """The client gets this final reply. `told` has the earlier parts. A BEGIN needs no `request`."""
        if reply.trail is not None:
            self.follow(reply.trail)
        if reply.transaction is TransactionStatus.IDLE:
            if self.is_open:
                self.is_open, self._opening = False, None
                self.forget()
        elif reply.transaction is not None:
            trail = reply.trail or _NO_TRAIL
            if trail.replay is Replay.BEGINS:
                self.forget()
                self.is_open, self._opening, self._numbers_at_opening = True, trail.opening, self._numbers
                self.entries = None if trail.opening is None else []
                return
            self._opening = trail.opening or self._opening
            if trail.replay is Replay.IMPOSSIBLE:
                self.forget()
            elif trail.replay is Replay.NEEDED and self.entries is not None and request is not None:
                self._add(self.entries, request, names, reply, told)

    def _add(
        self,
        entries: list[Entry],
        request: StatementRequest,
        names: Names | None,
        reply: StatementReply,
        told: Digest | None,
    ) -> None:
        if reply.error is not None and reply.error.sqlstate.startswith(_BY_CIRCUMSTANCE):
            if told is not None:  # The client may rely on these rows after a ROLLBACK TO, and no replay checks them.
                self.forget()
                return
            request, digest = failing(request), None
        else:
            digest = digest_of(reply, told)
        more = request.more if reply.completion is None else request.more[: reply.completion.runs - 1]
        try:
            rows = pack((request.parameters, *more)) if request.parameters or more else b""
        except OverflowError, TypeError, ValueError:  # Only a client in the node's process can send such values.
            self.forget()
            return
        draws = b"" if reply.trail is None or digest is None else reply.trail.draws
        size = _ENTRY_BYTES + len(request.sql) + len(rows) + len(draws)
        if names is not None and names is not (earlier := entries[-1].names if entries else None):
            size += names.bytes_beside(earlier)
        self._sent_bytes += len(request.sql) + len(rows)
        self._size_bytes += size
        self._budget.left_bytes -= size
        if len(rows) > _FEW_BYTES or request.more:
            entries.append(Entry(replace(request, parameters=(), more=()), rows, draws, names, digest))
        else:
            entries.append(Entry(request, b"", draws, names, digest))
        if self._sent_bytes > JOURNAL_BYTES or len(entries) > JOURNAL_STATEMENTS or self._budget.left_bytes < 0:
            self.forget()

    def forget(self) -> None:
        """Give up the replay of the open transaction, and free its memory."""
        self._budget.left_bytes += self._size_bytes
        self.entries, self._sent_bytes, self._size_bytes = None, 0, 0


def failing(like: StatementRequest) -> StatementRequest:
    """A request that fails in the place of this one."""
    return StatementRequest(
        like.session_id, like.sequence, FAILING, (), like.timeout_ms, False, 0, None, like.transaction
    )
