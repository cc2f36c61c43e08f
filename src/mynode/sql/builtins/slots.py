"""What the functions about replication slots (`mynode.sql.builtins.replication`) ask of their node, and who may."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator
from functools import partial
from typing import Final, NamedTuple, Protocol

from mynode.base.pausing import NodeRequest, in_place, wait_for
from mynode.base.sql_errors import FeatureNotSupportedError, InsufficientPrivilegeError, PrerequisiteStateError
from mynode.mvcc.journal import ChangeReader, Commit
from mynode.mvcc.keyspace import DatabaseId
from mynode.mvcc.slots import Position, Slot
from mynode.mvcc.view import ReadView
from mynode.relation.events import Emitted
from mynode.relation.roles import Role
lazy from mynode.relation.transaction_changes import ChangedTransaction, TransactionReader

PLUGINS: Final = ("pgoutput", "test_decoding")


class Creator(NamedTuple):
    """The session that creates a logical slot.

    Attributes:
        is_temporary: whether the slot ends with the session.
        check: is called while it waits, and raises an error to end that.
    """

    pid: int = 0
    is_temporary: bool = False
    check: Callable[[], None] = lambda: None


class Slots(Protocol):
    """See `server.replication.slot_client.SlotClient`."""

    def newest_view(self) -> ReadView:
        """That of this node."""

    def reader(self) -> ChangeReader:
        """A reader of its journal."""

    async def fresh_view(self) -> ReadView:
        """A view with all that was acknowledged."""

    def read_older(self, reader: TransactionReader, commit: Commit) -> Iterator[ChangedTransaction]:
        """The transactions of a commit without events."""

    def limit_bytes(self) -> float:
        """How far a slot may be behind."""

    async def create(self, name: str, database: DatabaseId | None, plugin: str, creator: Creator) -> Slot:
        """A new slot."""

    async def find(self, name: str) -> Slot:
        """The slot as it is now."""

    async def check_free(self, slot: Slot, pid: int) -> None:
        """Fail if another session holds the slot."""

    async def confirm(self, known: Slot, position: Position) -> Slot:
        """Move the slot."""

    async def drop(self, known: Slot) -> None:
        """Drop the slot."""

    async def emit(self, message: Emitted) -> Position:
        """Commit a message that belongs to no transaction."""


class GetSlots(NodeRequest):
    """Result: the node's `Slots`."""


class Announcement(NodeRequest):
    """Comes before an effect that no rollback undoes. Result: the steps that the session must run first, or None."""


class Await(NodeRequest):
    """Waits for a call of one of their methods. Result: what it returns."""

    call: Callable[[], Awaitable[object]]


def node_slots() -> Slots:
    """The slots of the statement's node."""
    slots: Slots = wait_for(GetSlots())
    return slots


def awaited[**P, T](method: Callable[P, Awaitable[T]], *arguments: P.args, **options: P.kwargs) -> T:
    """The result of one of their methods. Raises its errors, and those of `wait_for`."""
    if (steps := wait_for(Announcement())) is not None:
        in_place(steps)
    result: T = wait_for(Await(partial(method, *arguments, **options)))
    return result


def check_plugin(name: str) -> None:
    """Raises `FeatureNotSupportedError` unless this is one of `PLUGINS`."""
    if name not in PLUGINS:
        raise FeatureNotSupportedError(f'the output plugin "{name}" is not supported', hint="Use pgoutput.")


def check_may_replicate(role: Role | None, what: str = "use replication slots") -> None:
    """Raises `InsufficientPrivilegeError` unless the role may read all changes."""
    if role is None or not (role.is_superuser or role.replicates):
        raise InsufficientPrivilegeError(
            f"permission denied to {what}", detail=f"Only roles with the REPLICATION attribute may {what}."
        )


def check_may_drop(role: Role | None, slot: Slot) -> None:
    """Raises `InsufficientPrivilegeError` if the slot is the cluster's own, and the role is no superuser."""
    if slot.database is None and not (role is not None and role.is_superuser):
        raise InsufficientPrivilegeError(
            f'permission denied to drop replication slot "{slot.name}"',
            detail="It belongs to the continuous backup, so only a superuser may drop it.",
        )


def check_readable(slot: Slot, database: DatabaseId) -> None:
    """Raises `PrerequisiteStateError` unless this is a logical slot of the database."""
    if slot.database is None:
        raise PrerequisiteStateError("cannot use physical replication slot for logical decoding")
    if slot.database != database:
        raise PrerequisiteStateError(f'replication slot "{slot.name}" was not created in this database')
