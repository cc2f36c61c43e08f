"""Sends the writes of a transaction that is too large for one entry; `mvcc.overlay` shows the steps.

Nothing leaves the session's node before COMMIT. Then the writes are staged in the order of their keys, so that every
node fills its tree from left to right, whatever the order of the rows was. One entry is on its way at a time, so other
transactions wait for at most one.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from itertools import chain, groupby
from math import ceil
from typing import Final

from mynode.base.errors import MyNodeError, NodeBusyError, NoQuorumError, OutcomeUnknownError, ReserveError
from mynode.base.ids import LogIndex, NodeId, Version
from mynode.base.invariant import unreachable
from mynode.base.limits import (
    FENCED_LOCKS_BYTES,
    KIB,
    MAX_READ_SET_BYTES,
    MAX_STORED_RESULT_BYTES,
    MAX_TRANSACTION_BYTES,
    STAGED_ENTRY_BYTES,
    STAGED_ENTRY_WRITES,
    UNSTAGED_WRITES,
)
from mynode.base.pausing import pause_if_due
from mynode.base.progress import Progress, report
from mynode.machine.commands import CollectCommand, FoldCommand, PartCommand, StageCommand, Staged, TakeIdCommand
from mynode.machine.outcomes import Committed, Outcome
from mynode.machine.staging import next_fold
from mynode.mvcc.chunks import Part, WriteChunk, decode_chunk, divided, gathered
from mynode.mvcc.keyspace import COUNTERS, ROWS, table_of
from mynode.mvcc.overlay import OverlaidTree, without_overlays
from mynode.mvcc.taken_ids import taken_in
from mynode.mvcc.view import ReadView
from mynode.mvcc.writeset import Write, WriteSet, encoded_bytes
from mynode.transactions.effects import OpenView, Steps, open_view, propose_command
from mynode.values.portions import portions

_MOST_AT_ONCE_BYTES: Final = (
    MAX_TRANSACTION_BYTES - MAX_READ_SET_BYTES - FENCED_LOCKS_BYTES - MAX_STORED_RESULT_BYTES - KIB
)
"""Writes of this size fit into one entry, whatever the transaction has read and returns."""
_TRIES: Final = 3


def needs_staging(writes: WriteSet) -> bool:
    """Whether applying the writes in one entry would hold up the state machine. Without files, nothing is staged."""
    is_large = len(writes) > UNSTAGED_WRITES or 2 * writes.size_bytes > writes.room_bytes
    return writes.spill is not None or (is_large and writes.files is not None and writes.has_parts)


def stage(writes: WriteSet) -> Steps[Staged | Outcome]:
    """Stage the rows, the index entries and the events. An outcome means that this failed; so does an error."""
    staging = entries = done = 0
    for parts in _entries(writes.parts(), min(STAGED_ENTRY_BYTES, writes.room_bytes)):
        report(Progress("committing: replicating writes", done, max(done, len(writes))))
        done += sum([part.count for part in parts])
        try:
            outcome = yield from _propose_again_if_lost(StageCommand(staging, entries, parts))
        except ReserveError:
            if staging:  # Its parts have filled the disks. The collector would wait a while before it gives them up.
                yield from _propose_again_if_lost(StageCommand(staging, 0, ()))
            raise
        if not isinstance(outcome, Committed):
            return outcome
        staging, entries = staging or outcome.version, entries + 1
    return Staged(staging, entries, tuple(sorted(set(map(table_of, writes.tables())))))


def _entries(parts: Iterable[Part], most_bytes: int) -> Iterator[tuple[Part, ...]]:
    """The parts for each entry. A value that is too long for one has an entry for each of its pieces."""
    waiting: list[Part] = []
    count = size_bytes = 0
    for part in chain.from_iterable(map(_in_pieces, parts)):
        count, size_bytes = count + part.count, size_bytes + len(part.encoded)
        if waiting and (count > STAGED_ENTRY_WRITES or size_bytes > most_bytes or part.first == waiting[-1].last):
            yield tuple(waiting)
            waiting, count, size_bytes = [], part.count, len(part.encoded)
        waiting.append(part)
    if waiting:
        yield tuple(waiting)


def _in_pieces(part: Part) -> Iterable[Part]:
    """The part itself or, if it is a single long write, one for each piece of its value."""
    if len(part.encoded) <= STAGED_ENTRY_BYTES:
        return (part,)
    pause_if_due()
    keys, (value,) = decode_chunk(part.encoded)
    return (Part.of((keys, [piece])) for piece in portions(value or b"", STAGED_ENTRY_BYTES))


def take_index(node: NodeId, earlier: LogIndex = 0) -> Steps[LogIndex]:
    """The index of a new entry, as the id of a transaction on this node; see `mvcc.taken_ids`.

    A replay gets the `earlier` index of its original instead, unless that has been ended.
    """
    if earlier:
        moved = yield from _propose_again_if_lost(TakeIdCommand(node, earlier), "the id")
        if isinstance(moved, Committed) and earlier in taken_in((yield from open_view(OpenView(moved.version)))):
            return earlier
    outcome = yield from _propose_again_if_lost(TakeIdCommand(node), "the id")
    return outcome.version if isinstance(outcome, Committed) else unreachable("nothing can conflict with it")


def _propose_again_if_lost(
    command: StageCommand | CollectCommand | TakeIdCommand, what: str = "the writes"
) -> Steps[Outcome]:
    """A copy of the entry does no harm, and nothing is committed yet. So the outcome is never unknown."""
    for attempt in range(1, _TRIES + 1):
        try:
            return (yield from propose_command(command))
        except (OutcomeUnknownError, NodeBusyError, NoQuorumError) as error:
            if attempt == _TRIES:
                raise NoQuorumError(
                    f"{what} of the transaction could not be replicated: {error.message}",
                    hint="It was not committed. Check the nodes with `mynode status`, then run it again.",
                ) from error
    unreachable("the last attempt returns or raises")


def fold(version: Version, writes: int) -> Steps[None]:
    """Fold the transaction that was published at this version, so that no client can pile up overlays.

    It is committed, so whatever ends this early is not an error. The leader's collector then does the rest.
    `writes` is about how many it has, for its progress.
    """
    with suppress(MyNodeError):
        at_first = done = 0
        while (step := _next_step((yield from open_view(OpenView(version))), version)) is not None:
            command, left = step
            at_first = max(at_first, left)
            done = max(done, writes - writes * left // at_first)
            report(Progress("committed: moving writes into place", done, writes))
            yield from propose_command(command)


def _next_step(view: ReadView, version: Version) -> tuple[FoldCommand, int] | None:
    """The next command, and about how many writes of this transaction are not folded yet; None if none is left."""
    if isinstance(tree := view.tree, OverlaidTree):
        for overlay in tree.overlays:
            if overlay.version == version:
                return next_fold(tree), ceil(overlay.estimated_count(without_overlays(tree), ROWS, COUNTERS))
    return None


def send_ahead(writes: tuple[Write, ...]) -> Steps[tuple[LogIndex, ...] | Outcome]:
    """Propose writes that cannot be staged as `PartCommand`s, unless they fit into the last entry. Returns the parts.

    These are many definitions or notifications.
    """
    chunk = [key for key, _ in writes], [value for _, value in writes]
    if encoded_bytes(*chunk) <= _MOST_AT_ONCE_BYTES:
        return ()
    parts: list[LogIndex] = []
    for keys, values in _portions(chunk, STAGED_ENTRY_BYTES):
        outcome = yield from propose_command(PartCommand(tuple(zip(keys, values, strict=True))))
        if not isinstance(outcome, Committed):
            return outcome
        parts.append(outcome.version)
    return tuple(parts)


def _portions(chunk: WriteChunk, size_bytes: int) -> Iterator[WriteChunk]:
    """The writes for each `PartCommand`: up to twice `size_bytes`, or a single long one."""
    pieces = divided(chunk, STAGED_ENTRY_WRITES, size_bytes)
    for is_long, group in groupby(pieces, key=lambda piece: len(piece[1][0] or b"") > size_bytes):
        yield from gathered(group, 1 if is_long else STAGED_ENTRY_WRITES, size_bytes)
