"""Outcomes of commands, and the replicated table from which a retried command gets its first outcome.

The table is part of the tree, in keyspace `MACHINE`:

| key                 | value                                                                                  |
|---------------------|----------------------------------------------------------------------------------------|
| f0 01               | the horizon, 8 bytes big endian: the newest version of all evicted outcomes            |
| f0 02 session       | msgpack [sequence, result] of the session's last committed command; the record's       |
|                     | version is the commit's                                                                |
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Sequence
from typing import Final, TypeAlias

from msgspec import msgpack

from mynode.base.errors import MyNodeError, OutcomeUnknownError, ProtocolViolationError
from mynode.base.frozen import Frozen
from mynode.base.ids import SessionId, Version
from mynode.base.invariant import invariant
from mynode.base.remote_errors import error_from_wire
from mynode.machine.commands import Request
from mynode.mvcc import keyspace
from mynode.mvcc.readset import ReadSet
from mynode.mvcc.view import ReadView
from mynode.storage.nodes import Record
from mynode.storage.tree import Tree, TreeEditor, TreeReader

HORIZON_KEY: Final = keyspace.MACHINE + b"\x01"
_SESSIONS: Final = keyspace.MACHINE + b"\x02"
_SESSIONS_END: Final = keyspace.MACHINE + b"\x03"


class Committed(Frozen):
    """The transaction is committed as `version`. If `replayed`, an earlier attempt at the same command committed it."""

    version: Version
    result: bytes
    replayed: bool


class Conflicted(Frozen):
    """A serialization failure. Nothing was written; the statement can run again on a newer view, with the same sequence
    number.

    `key` was read, or begins a range that was read, and has changed since. It is empty if the view was older than the
    watermark. For a batch, it may also be the `outcome_key` of a session whose request has an outcome already.

    The outcome is final: the same command conflicts again if its entry comes a second time. The change that caused the
    conflict remains visible until the command's view is older than the watermark, which is a conflict as well. A stored
    outcome remains until `floor` is older than the horizon, which prevents the command too.
    The exception is a key that only had to be present, since it can be inserted again.
    """

    key: bytes


def may_commit_later(outcome: object, reads: ReadSet) -> bool:
    """Whether a command with these reads has lost, but a copy of its entry could still succeed."""
    return isinstance(outcome, Conflicted) and outcome.key in reads.present


class Refused(Frozen):
    """An error on which all nodes agree. Nothing was written, and a retry would give the same error."""

    sqlstate: str
    message: str

    @classmethod
    def of(cls, error: MyNodeError) -> Refused:
        """The outcome that reports `error`."""
        return cls(error.sqlstate, error.message)

    def to_error(self) -> MyNodeError:
        """The error for the client."""
        return error_from_wire(self.sqlstate, self.message)


Outcome: TypeAlias = Committed | Conflicted | Refused

_SUPERSEDED: Final = Refused.of(
    ProtocolViolationError("the session has since committed a statement with a higher sequence number")
)
_FORGOTTEN: Final = Refused.of(
    OutcomeUnknownError("the outcome is unknown: if the statement was applied, its outcome has been forgotten since")
)


def is_forgotten(outcome: object) -> bool:
    """Whether the entry was refused because the outcome table may have forgotten an earlier attempt.

    Nothing was written.
    """
    return isinstance(outcome, Refused) and outcome.sqlstate == OutcomeUnknownError.sqlstate


def outcome_key(session: SessionId) -> bytes:
    """The key of the session's last outcome."""
    return _SESSIONS + session


def stored_outcome(
    view: ReadView, session: SessionId, sequence: int, *, floor: Version | None = None
) -> Committed | Refused | None:
    """The outcome of a session's command as of `view`, for a retry; None if the table has no answer.

    With `floor` (see `OutcomeTable`), a command that may have been applied and forgotten is refused, as it would be if
    it were proposed. Callers that want to answer a retry without a proposal need this: an error such as a duplicate key
    may be due to the forgotten first attempt itself.
    """
    record = view.tree.get(_SESSIONS + session)
    if record is None:
        return _FORGOTTEN if floor is not None and floor < horizon(view.tree) else None
    return _outcome_in(record, sequence)


def last_outcome(view: ReadView, session: SessionId) -> tuple[int, Committed] | None:
    """The sequence number and the outcome of the session's last command; None if the table has none."""
    record = view.tree.get(_SESSIONS + session)
    if record is None or record[1] is None:
        return None
    sequence, result = msgpack.decode(record[1])
    return sequence, Committed(record[0], result, replayed=True)


def horizon(tree: TreeReader) -> Version:
    """The newest version of all evicted outcomes."""
    record = tree.get(HORIZON_KEY)
    return 0 if record is None or record[1] is None else int.from_bytes(record[1], "big")


def _outcome_in(record: Record | None, sequence: int) -> Committed | Refused | None:
    if record is None or record[1] is None:
        return None
    last_sequence, result = msgpack.decode(record[1])
    if sequence > last_sequence:
        return None
    return _SUPERSEDED if sequence < last_sequence else Committed(record[0], result, replayed=True)


class OutcomeTable:
    """The last outcome of each of the `capacity` sessions that committed most recently. Older ones are evicted.

    **Exactly once, in bounded memory.** A command whose session has no outcome here is either new, or a retry whose
    first outcome was evicted. In the second case, the first attempt was applied at some version v <= horizon. As
    `floor` existed before the statement was first sent, floor < v. So if floor >= horizon, the command is certainly
    new. Otherwise it is refused as "outcome unknown". For example, with a horizon of 700:

    | floor | the first attempt, if any, has    | and so                                                             |
    |-------|-----------------------------------|--------------------------------------------------------------------|
    | 900   | a version above 900               | the command is new: no outcome above 700 was ever evicted          |
    | 600   | a version above 600, perhaps 650  | the command is refused: this outcome may have been evicted         |

    A client learns the current version with every answer. For a client that knows none, the node that opens its session
    uses its own applied index. So a client can be refused only if it received nothing while `capacity` other sessions
    committed. As long as nothing has been evicted, the horizon is 0, and any floor will do.

    The requests of one batch have the same version; of these, the lowest session counts as the oldest. The horizon may
    then equal the version of sessions that are still in the table. That is harmless, because `floor` matters only for
    sessions that are not.

    Invariants (`check_invariants`): `_last_used` holds the sessions in the tree by version, at most `capacity` of them.
    The horizon is not above any of these versions. Both are what `OutcomeTable(tree)` would read from the newest tree.
    """

    __slots__ = ("_capacity", "_last_used", "_sequences", "horizon")

    def __init__(self, tree: Tree, capacity: int) -> None:
        self._capacity = capacity
        found = sorted((version, key[len(_SESSIONS) :]) for key, (version, _) in tree.scan(_SESSIONS, _SESSIONS_END))
        self._last_used: OrderedDict[SessionId, Version] = OrderedDict((session, version) for version, session in found)
        self._sequences: dict[SessionId, int] = {}
        """The sequence numbers of the outcomes that this object has stored. They save a new command a look-up."""
        self.horizon = horizon(tree)

    def __len__(self) -> int:
        return len(self._last_used)

    def find(self, tree: TreeReader, session: SessionId, sequence: int, floor: Version) -> Committed | Refused | None:
        """The outcome of an earlier attempt, or a refusal if it may be forgotten; None if the command is new."""
        if sequence > self._sequences.get(session, sequence):
            return None
        if session in self._last_used:
            return _outcome_in(tree.get(outcome_key(session)), sequence)
        return _FORGOTTEN if floor < self.horizon else None

    def store(self, editor: TreeEditor, requests: Sequence[Request], version: Version) -> None:
        """Keep the outcomes of the requests that commit as `version`, the newest so far. They are sorted by session."""
        last_used, sequences, encode = self._last_used, self._sequences, msgpack.encode
        editor.put_all([(_SESSIONS + each.session, encode([each.sequence, each.result])) for each in requests], version)
        for request in requests:
            session = request.session
            last_used[session], sequences[session] = version, request.sequence
            last_used.move_to_end(session)
        if len(last_used) > self._capacity:
            self._evict(editor, version)

    def _evict(self, editor: TreeEditor, version: Version) -> None:
        while len(self._last_used) > self._capacity:
            session, self.horizon = self._last_used.popitem(last=False)
            self._sequences.pop(session, None)
            editor.remove(outcome_key(session))
        editor.put(HORIZON_KEY, version, self.horizon.to_bytes(8, "big"))

    def check_invariants(self, tree: Tree) -> None:
        """Compare this table with one that is rebuilt from the tree."""
        anew = OutcomeTable(tree, self._capacity)
        invariant(list(self._last_used.items()) == list(anew._last_used.items()), "the outcome table matches the tree")
        invariant(self.horizon == anew.horizon, "the horizon matches the tree")
        invariant(len(self) <= self._capacity, "the outcome table is bounded")
        invariant(all(self.horizon <= version for version in self._last_used.values()), "the oldest are evicted first")
