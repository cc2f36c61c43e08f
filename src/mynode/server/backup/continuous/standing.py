"""What all nodes know about the continuous backup: its slot, and the replicated record at `keyspace.BACKUP`."""

from __future__ import annotations

import msgspec

from mynode.base.frozen import Frozen
from mynode.mvcc import keyspace
from mynode.mvcc.journal import ChangeReader
from mynode.mvcc.slots import BACKUP_SLOT, find_slot
from mynode.mvcc.view import ReadView


class Standing(Frozen):
    """The record. No backup has it, so a restored cluster cannot pass for its original.

    Attributes:
        owner: a random id, which the manifest repeats.
        behind_since_ms: no later moment can be restored, whatever the slot says; 0 if only the slot counts.
        url: where the cluster has last seen its manifest; empty if nowhere, and in a record of format 4.
    """

    owner: bytes
    behind_since_ms: int
    url: str = ""

    def encoded(self) -> bytes:
        """The stored form."""
        return msgspec.msgpack.encode(self)


def standing_of(view: ReadView) -> Standing | None:
    """None if the cluster has never begun a continuous backup."""
    stored = view.get(keyspace.BACKUP)
    return None if stored is None else msgspec.msgpack.decode(stored, type=Standing)


def behind_since_ms(view: ReadView, otherwise_ms: int) -> int | None:
    """The time of the oldest commit that cannot be restored; None if all can. `otherwise_ms` if that is not known."""
    standing, slot = standing_of(view), find_slot(view.tree, BACKUP_SLOT)
    if standing is not None and standing.behind_since_ms:
        return standing.behind_since_ms
    if slot is None or slot.lost:
        return otherwise_ms
    oldest = next(ChangeReader(lambda: view).commits(slot.version), None)
    return None if oldest is None else oldest.time_ms
