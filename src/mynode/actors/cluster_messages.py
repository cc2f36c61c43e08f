"""The messages in which nodes ask each other about sequences, locks, sessions, counts and old versions, and answer.

Each is a msgpack array of its tag and its fields, which msgspec checks against these annotations.
"""

from __future__ import annotations

from typing import Annotated, Final, TypeAlias

from msgspec import Meta

from mynode.base.errors import MyNodeError
from mynode.base.frozen import Frozen
from mynode.base.pausing import NodeRequest
from mynode.base.remote_errors import error_from_wire
from mynode.relation.counter_records import CounterRequest, Grant, ReturnNumbers, SequenceState
from mynode.sql.runtime.counts import PackedCounts, ReadCounts, Reset, WasReset
from mynode.sql.runtime.lock_questions import Blockers, LockList, LockQuestion
lazy from mynode.sql.runtime.session import BackendRow

FIRST_TAG: Final = 100
_Number: TypeAlias = Annotated[int, Meta(ge=0, le=2**63 - 1)]


class NotHere(Frozen, tag="not here"):
    """The node did not answer, does not lead, or is too busy. The request may still take effect."""


class Failed(Frozen, tag="failed"):
    """The request ended with an error for the client."""

    sqlstate: str
    message: str
    hint: str | None

    @classmethod
    def of(cls, error: MyNodeError) -> Failed:
        """The result that reports `error`."""
        return cls(error.sqlstate, error.message, error.hint)

    def to_error(self) -> MyNodeError:
        """The error for the client."""
        return error_from_wire(self.sqlstate, self.message, hint=self.hint)


class ListBackends(NodeRequest, tag="list"):
    """Asks other nodes about all their sessions, or about one. Result: a `BackendList`."""

    pid: int | None


class SignalBackend(NodeRequest, tag="signal"):
    """See `Backends.signal`. Result: `Signalled`."""

    pid: int
    terminates: bool
    secret: int | None = None


class CancelBackend(NodeRequest, tag="cancel"):
    """A `SignalBackend` that only cancels, and expires. New in format 4. Result: `Signalled`.

    Attributes:
        until_ms: by the cluster's clock. Later, its sender may have stopped waiting, so it could hit a later statement.
    """

    pid: int
    secret: int | None
    until_ms: _Number


class BackendList(Frozen, tag="backends"):
    """The sessions that were asked for."""

    rows: tuple[BackendRow, ...]


class Signalled(Frozen, tag="signalled"):
    """Whether there was such a session."""

    was_found: bool


class FindOldest(NodeRequest, tag="find oldest"):
    """Asks which versions a node's sessions still need. Result: `Oldest`.

    Attributes:
        awaited: a client waits until the node has applied this version.
    """

    awaited: _Number = 0


class Oldest(Frozen, tag="oldest"):
    """The node's newest version, and `Backends.oldest_version`."""

    applied: _Number
    needed: _Number | None


class FindUnrecorded(NodeRequest, tag="find unrecorded"):
    """Asks for whom a new logical slot of this version must wait. New in format 5. Result: `Unrecorded`."""

    version: _Number


class Unrecorded(Frozen, tag="unrecorded"):
    """The node's newest version, and `Backends.without_events`."""

    applied: _Number
    pids: tuple[int, ...]


class Compact(NodeRequest, tag="compact"):
    """Asks a node to compact its files once it has applied this version. Result, at once: `Compaction`."""

    version: _Number


class Compaction(Frozen, tag="compaction"):
    """How far the node is. If it is neither running nor done, the node is behind."""

    is_running: bool
    is_done: bool


RequestBody: TypeAlias = (
    FindOldest
    | FindUnrecorded
    | Compact
    | CounterRequest
    | ReturnNumbers
    | ListBackends
    | SignalBackend
    | CancelBackend
    | LockQuestion
    | ReadCounts
    | Reset
)
Result: TypeAlias = (
    Oldest
    | Unrecorded
    | Compaction
    | BackendList
    | Signalled
    | PackedCounts
    | WasReset
    | LockList
    | Blockers
    | Grant
    | SequenceState
    | NotHere
    | Failed
)


class ClusterRequest(Frozen, tag=100):
    """Asks another node to carry out a request."""

    number: _Number
    body: RequestBody


class ClusterResponse(Frozen, tag=101):
    """The result for the request with this number."""

    number: _Number
    result: Result


ClusterMessage: TypeAlias = ClusterRequest | ClusterResponse
