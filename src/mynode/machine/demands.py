"""How much disk space a command needs, and how much of the reserve it may take. See `actors.state_machine.space`.

These are estimates for whoever proposes a command. The state machine never looks at them, nor at free space.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from enum import IntEnum
from typing import Final

from mynode.base.frozen import Frozen
from mynode.machine.commands import (
    BatchCommand,
    CollectCommand,
    Command,
    FoldCommand,
    PartCommand,
    StageCommand,
    TransactionCommand,
)
from mynode.machine.staging import unpublished
from mynode.mvcc import keyspace
from mynode.mvcc.chunks import decode_chunk
from mynode.mvcc.overlay import OverlaidTree, Overlay, without_overlays
from mynode.mvcc.writeset import Write
from mynode.storage.nodes import LONG_VALUE_BYTES
from mynode.storage.pages.format import PAGE_BYTES
from mynode.storage.tree import FAN_OUT, Tree

RECORD_BYTES: Final = 96
"""What a write adds to the page file besides its key and value: its record in the history, and the rest of pages."""
MOST_COPIED_BYTES: Final = FAN_OUT * LONG_VALUE_BYTES
"""A write to a leaf copies all of it."""
_SMALL_DROP_BYTES: Final = 256 * 1024


class Purpose(IntEnum):
    """What a command is for. The higher it is, the more of the reserve it may take."""

    GROWTH = 0
    """It inserts or updates rows, or builds an index."""
    UPKEEP = 1
    """It changes only definitions, sequences and the like, or it also deletes rows."""
    DELETION = 2
    CLEANING = 3
    """It folds a large transaction, or removes tombstones. Its size is not known, but one step is bounded."""


class Demand(Frozen):
    """What a command needs.

    Attributes:
        size_bytes: in the log and in the page file, without copies of leaves.
        copying: the writes for which leaves are copied; see `copied_bytes`.
    """

    purpose: Purpose
    size_bytes: int = 0
    copying: Sequence[Write] = ()


def demand_of(command: Command, payload_bytes: int) -> Demand | None:
    """None for a command that is never refused: it is small, and frees space or only settles an outcome."""
    match command:
        case TransactionCommand(writes=()) | StageCommand(parts=()):
            return None
        case TransactionCommand(writes=writes) | PartCommand(writes):
            purpose = _purpose(writes)
            is_drop = any(key[:1] == keyspace.GARBAGE for key, _ in writes)
            if is_drop and purpose is not Purpose.GROWTH and payload_bytes <= _SMALL_DROP_BYTES:
                return None
            return Demand(purpose, 2 * payload_bytes + RECORD_BYTES * len(writes), writes)
        case BatchCommand(writes=writes):  # If it is refused, its statements try again one by one.
            return Demand(Purpose.GROWTH, 2 * payload_bytes + RECORD_BYTES * len(writes), writes)
        case StageCommand(parts=parts):
            purpose = _purpose(write for part in parts for write in zip(*decode_chunk(part.encoded), strict=True))
            return Demand(purpose, 2 * payload_bytes + RECORD_BYTES * sum([part.count for part in parts]))
        case FoldCommand():
            return Demand(Purpose.CLEANING)
        case CollectCommand(collection) if collection.tombstones:
            return Demand(Purpose.CLEANING)
    return None


def _purpose(writes: Iterable[Write]) -> Purpose:
    adds = deletes = deletes_rows = False
    for key, value in writes:
        if keyspace.is_of_table(key) and not keyspace.is_note(key):
            adds |= value is not None
            deletes |= value is None
            deletes_rows |= value is None and key[:1] == keyspace.ROWS
    if adds:
        return Purpose.UPKEEP if deletes_rows else Purpose.GROWTH
    return Purpose.DELETION if deletes else Purpose.UPKEEP


def copied_bytes(tree: Tree, writes: Sequence[Write]) -> int:
    """The leaves that these writes copy, and the old values that they copy to the history.

    The originals become free two checkpoints later.
    """
    plain, leaves, total = without_overlays(tree), set(), 0
    for key, _ in writes:
        for _, child in plain.leaf_slots(key, key + b"\0"):
            if (name := child if isinstance(child, int) else id(child)) not in leaves:
                leaves.add(name)
                location = plain.peek(child).location
                total += PAGE_BYTES * location.pages if location else 0
        total += len((plain.get(key, False) or (0, None))[1] or b"")
    return total


def unfolded_bytes(tree: Tree) -> int:
    """About how much the page file must grow to fold all large transactions, committed or not."""
    plain = without_overlays(tree)
    overlays = [Overlay(version, staging, ()) for staging, version in unpublished(plain).items()]
    overlays += tree.overlays if isinstance(tree, OverlaidTree) else ()
    left = [overlay.left_to_fold(plain) for overlay in overlays]
    return sum([RECORD_BYTES * writes + piece_bytes for writes, piece_bytes in left])
