"""What the functions about replication slots (`mynode.sql.replication.functions`) ask of their node."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import partial
from typing import Protocol

from mynode.base.pausing import NodeRequest, wait_for
from mynode.mvcc.journal import ChangeReader
from mynode.mvcc.keyspace import DatabaseId
from mynode.mvcc.slots import Position, Slot
from mynode.mvcc.view import ReadView
from mynode.mvcc.writeset import WriteSet


class Slots(Protocol):
    """See `actors.plumbing.slot_client.SlotClient`."""

    def newest_view(self) -> ReadView:
        """That of this node."""

    def reader(self) -> ChangeReader:
        """A reader of its journal."""

    def new_map(self) -> WriteSet:
        """An empty map that can spill to a file."""

    def limit_bytes(self) -> float:
        """How far a slot may be behind."""

    async def create(self, name: str, database: DatabaseId | None, plugin: str, *, temporary_of: int) -> Slot:
        """A new slot."""

    async def find(self, name: str) -> Slot:
        """The slot as it is now."""

    async def check_free(self, slot: Slot, pid: int) -> None:
        """Fail if another session holds the slot."""

    async def confirm(self, known: Slot, position: Position) -> Slot:
        """Move the slot."""

    async def drop(self, known: Slot) -> None:
        """Drop the slot."""


class GetSlots(NodeRequest):
    """Result: the node's `Slots`."""


class Await(NodeRequest):
    """Waits for a call of one of their methods. Result: what it returns."""

    call: Callable[[], Awaitable[object]]


def node_slots() -> Slots:
    """The slots of the statement's node."""
    slots: Slots = wait_for(GetSlots())
    return slots


def awaited[**P, T](method: Callable[P, Awaitable[T]], *arguments: P.args, **options: P.kwargs) -> T:
    """The result of one of their methods. Raises its errors, and those of `wait_for`."""
    result: T = wait_for(Await(partial(method, *arguments, **options)))
    return result
