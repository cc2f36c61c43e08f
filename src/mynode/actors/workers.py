"""The other processes of a node, as the actors of one process see them. `mynode.server.workers` has the real ones."""

from __future__ import annotations

from collections.abc import Sequence, Set
from typing import TYPE_CHECKING, Any, Final, Protocol

from mynode.actors.cluster_messages import CancelBackend, SignalBackend
from mynode.base.frozen import Frozen
from mynode.base.ids import LogIndex, NodeId
from mynode.base.pausing import NodeRequest
from mynode.mvcc.view import ReadView
from mynode.raft.effects import Standing
from mynode.raft.messages import Entry
from mynode.session.backends import node_pids
from mynode.session.host import ReadFigures
from mynode.sql.runtime.counts import ReadCounts, Reset
from mynode.storage.pages.engine import PageEngine

if TYPE_CHECKING:
    from mynode.actors.rpc_front.relay import Relay


class AskCore(NodeRequest):
    """See `Host.ask_core`."""

    request: ReadCounts | Reset | ReadFigures


class FindHeld(Frozen):
    """Asks a worker what its sessions keep from the reaper and the sweeper. Answer: `Held`."""


class Held(Frozen):
    """See `Backends.taken_indexes` and `SessionRegistry.temporary_schemas`."""

    indexes: frozenset[LogIndex]
    lowest_awaited: float
    schemas: frozenset[str]

    def has_index(self, index: LogIndex) -> bool:
        """Whether a transaction has taken this index, or may be about to learn that it has."""
        return index in self.indexes or index >= self.lowest_awaited


class SearchLoad(Frozen):
    """Asks a worker which of these keys the load with this lock has written. Answer: a list of them."""

    load: bytes
    keys: list[bytes]


class LoseAdvisoryLocks(Frozen):
    """See `Backend.lose_advisory_locks`."""

    before: float


class EndListeners(Frozen):
    """See `Listeners.end_all`."""

    why: str


class Branches(Protocol):
    """The sessions of one relay that are in workers. Their messages pass the core in encoded form."""

    @property
    def has_replies(self) -> bool:
        """Whether `take` has something."""

    def route(self, batch: bytes | memoryview) -> bytes | memoryview:
        """Pass on the requests for these sessions. Returns the batch of the others."""

    def take(self) -> list[bytes]:
        """Take the waiting replies, each as an item of a batch."""

    def close(self) -> None:
        """The relay is closed."""


class Workers:
    """This class is for a node without workers, so its methods do nothing."""

    exist = False

    def pids(self, node_id: NodeId) -> range:
        """The process ids for the sessions of this process."""
        return node_pids(node_id)

    def session_count(self) -> int:
        """About how many sessions the other processes have."""
        return 0

    def branches(self, relay: Relay) -> Branches | None:
        """For a new relay; None if all its sessions stay in this process."""
        return None

    async def ask(self, question: Frozen) -> list[Any]:
        """The answer of each worker, once it has applied what the core has; None for a worker that is silent."""
        return []

    async def collect_counts(self) -> None:
        """Return when the core's statistics have all that its workers have counted by now."""

    async def ask_core(self, question: AskCore) -> Any:
        """The result, in whichever process this is."""

    async def signal(self, signal: SignalBackend | CancelBackend) -> bool:
        """Whether a worker has the session."""
        return False

    def tell(self, message: Frozen) -> None:
        """Send a message to each worker."""

    def poll(self) -> None:
        """Take the messages that the workers have sent by now, without waiting."""

    def announce(self) -> None:
        """A published value has changed. No worker opens a fresh view before it knows."""

    def note_tables(self, locked: Set[bytes], loaded: Set[bytes]) -> None:
        """These have changed in `NodeLocks`."""

    def note_standing(self, standing: Standing) -> None:
        """Raft has taken a step. Call this before anybody can learn of its effects."""

    def note_applied(self, entries: Sequence[Entry], view: ReadView, *, has_notifications: bool) -> None:
        """The state machine has applied these. Call this before it shows their view."""

    def note_checkpoint(self, engine: PageEngine) -> None:
        """A checkpoint is durable; or the engine is that of a snapshot, whose view is not shown yet."""

    def note_install(self) -> None:
        """A snapshot is about to take the name of the page file."""

    async def wait_until_rebased(self) -> None:
        """Give the workers some time to release all checkpoints but the newest."""


NO_WORKERS: Final = Workers()
