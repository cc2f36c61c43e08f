"""The replicated state machine: applies committed entries to the tree, in batches."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Generator, Sequence
from dataclasses import replace
from operator import itemgetter
from typing import Final, assert_never
from weakref import ref

import msgpack

from mynode.base.errors import ProgramTooOldError, ProtocolViolationError
from mynode.base.frozen import Frozen
from mynode.base.ids import LogIndex, Version
from mynode.base.invariant import invariant
from mynode.base.limits import APPLY_STEP_BYTES, APPLY_STEP_WRITES, MAX_OUTCOMES, RETENTION_ENTRIES
from mynode.machine.commands import (
    BatchCommand,
    CollectCommand,
    DrawCommand,
    EndIdsCommand,
    FoldCommand,
    PartCommand,
    Request,
    RetainCommand,
    SlotCommand,
    StageCommand,
    TakeIdCommand,
    TransactionCommand,
    decode_command,
)
from mynode.machine.outcomes import Committed, Conflicted, Outcome, OutcomeTable, Refused, outcome_key
from mynode.machine.staging import Staging, has_rows
from mynode.mvcc import keyspace
from mynode.mvcc.counters import drawn
from mynode.mvcc.events import Feed
from mynode.mvcc.gaps import Gaps
from mynode.mvcc.garbage import Collection
from mynode.mvcc.journal import Journal
from mynode.mvcc.overlay import Overlay, overlaid
from mynode.mvcc.past import Past
from mynode.mvcc.taken_ids import TakenIds, decode_taken, encode_taken
from mynode.mvcc.validation import conflict
from mynode.mvcc.view import ReadView
from mynode.mvcc.writeset import Write
from mynode.raft.messages import Entry, EntryKind
from mynode.storage.pages import PageEngine
from mynode.storage.pages.following import FollowingEngine
from mynode.storage.tree import TreeEditor

_EXHAUSTED: Final = Refused("2200H", "the counter has no numbers left")


class MachineStatus(Frozen):
    """Sizes for operators. `records` counts everything in the tree: rows, catalog, tombstones, outcomes, history."""

    applied_index: LogIndex
    watermark: Version
    records: int
    tombstones: int
    outcomes: int
    horizon: Version


class Machine:
    """Applies entries in the order of the log, each exactly once.

    An entry sees the effects of all entries before it, including those of its own batch. So it does not matter how
    entries fall into batches, not even for the shape of the tree. If `apply` raises, or its steps are abandoned, the
    tree is unchanged, but the machine must not be used again: the node stops, and starts again from what is durable.

    Args:
        engine: holds the tree. The first entry to be applied is the one after its `applied_index`.
        max_outcomes: how many sessions the outcome table keeps.
        retention_entries, history_records: see `Past`.

    These numbers must be the same on all nodes, at all times.

    Invariants (`check_invariants`): all state outside the tree can be rebuilt from the tree; the invariants of the tree
    hold.
    """

    __slots__ = (
        "__weakref__",
        "_engine",
        "_feed",
        "_gaps",
        "_journal",
        "_outcomes",
        "_overlays",
        "_past",
        "_staging",
        "_term",
        "_time_ms",
        "_written_bytes",
        "applied_index",
        "applying",
        "notifications",
    )

    def __init__(
        self,
        engine: PageEngine | FollowingEngine,
        *,
        max_outcomes: int = MAX_OUTCOMES,
        retention_entries: int = RETENTION_ENTRIES,
        history_records: int | None = None,
    ) -> None:
        self._engine = engine
        self._past = Past(engine.tree, retention_entries, history_records)
        self._outcomes = OutcomeTable(engine.tree, max_outcomes)
        self._staging = Staging(engine.tree, self._past)
        self._overlays = self._staging.overlays
        """Those of the adopted tree. During `apply`, `_staging` is ahead."""
        self._journal = Journal(engine.tree)
        self._feed = Feed()
        self._written_bytes = self._time_ms = self._term = 0
        self._gaps = Gaps()
        self._lead_lineage()
        self.applied_index: LogIndex = engine.applied_index
        self.applying: LogIndex = self.applied_index
        """The entry that is being applied, or was applied last. If `apply` raises, this is the entry that failed."""
        self.notifications: dict[Version, list[Write]] = {}
        """The writes in `keyspace.NOTIFICATIONS` that the last call of `apply` has committed, by entry."""
        self._feed.has_readers = self._journal.head.oldest_logical > 0

    def _lead_lineage(self) -> None:
        weak = ref(self)
        self._past.lineage.newest = lambda: None if (machine := weak()) is None else machine.view().tree

    def succeed(self, other: Machine) -> None:
        """Take the place of a machine with the same state. What caches know about its views holds for these too."""
        invariant(other.applied_index == self.applied_index, "a machine succeeds one that is just as far")
        self._past.lineage, self._gaps, self._feed = other._past.lineage, other._gaps, other._feed
        self._lead_lineage()

    def apply(self, entries: Sequence[Entry]) -> list[Outcome | None]:
        """Apply the next entries of the log. Returns an outcome for each entry, None if it is not a command."""
        steps = self.apply_in_steps(entries)
        while True:
            try:
                next(steps)
            except StopIteration as stop:
                outcomes: list[Outcome | None] = stop.value
                return outcomes

    def apply_in_steps(self, entries: Sequence[Entry]) -> Generator[None, None, list[Outcome | None]]:
        """Like `apply`, but with pauses, so that large entries do not hold up the node for long.

        During a pause, readers still see the previous state: tree and index are adopted together, at the end. Until
        then, only `view` may be called, and no checkpoint may begin, because the page file does not know yet which
        pages the new tree replaces.
        """
        self.notifications = {}
        if not entries:
            return []
        editor = self._engine.tree.edit()
        outcomes: list[Outcome | None] = []
        membership: bytes | None = None
        last_index, bytes_since_pause = self.applied_index, 0
        self._written_bytes = sum([len(entry.payload) for entry in entries])
        for entry in entries:
            self.applying, self._time_ms = entry.index, entry.time_ms
            invariant(entry.index == last_index + 1, "entries are applied in the order of the log, without a gap")
            if bytes_since_pause > APPLY_STEP_BYTES:
                yield
                bytes_since_pause = 0
            bytes_since_pause += len(entry.payload)
            outcomes.append((yield from self._decide(editor, entry)) if entry.kind == EntryKind.COMMAND else None)
            if entry.kind == EntryKind.CONFIG:
                membership = entry.payload
            yield from self._past.end_entry(editor, entry.index, entry.time_ms)
            last_index = entry.index
        self._engine.adopt(editor.commit(), last_index, entries[-1].term, membership, written_bytes=self._written_bytes)
        self._overlays, self.applied_index, self._term = self._staging.overlays, last_index, entries[-1].term
        self._feed.has_readers = self._journal.head.oldest_logical > 0
        return outcomes

    def view(self) -> ReadView:
        """The newest state."""
        tree = overlaid(self._engine.tree, self._overlays)
        return ReadView(
            self.applied_index, tree, term=self._term, gaps=self._gaps, lineage=self._past.lineage, feed=self._feed
        )

    def status(self) -> MachineStatus:
        """Sizes for operators."""
        return MachineStatus(
            applied_index=self.applied_index,
            watermark=self._past.retention.watermark(self.applied_index),
            records=self._engine.tree.count,
            tombstones=self._past.tombstones,
            outcomes=len(self._outcomes),
            horizon=self._outcomes.horizon,
        )

    def check_invariants(self) -> None:
        """Raise `InvariantViolation` if a stated invariant does not hold."""
        tree = self._engine.tree
        tree.check_invariants()
        invariant(self.applied_index == self._engine.applied_index, "index and tree are adopted in one step")
        self._outcomes.check_invariants(tree)
        self._past.check_invariants(tree)
        self._staging.check_invariants(tree)
        self._journal.check_invariants(tree)

    def _decide(self, editor: TreeEditor, entry: Entry) -> Generator[None, None, Outcome]:
        """Apply one command. An invalid command is refused; all nodes have the same bytes, so all of them refuse it.

        A command from a newer version stops the node, because other nodes may apply it.
        """
        try:
            command = decode_command(entry.payload)
        except ProgramTooOldError:
            raise
        except ProtocolViolationError as error:
            return Refused.of(error)
        if isinstance(command, BatchCommand):
            return (yield from self._apply_batch(editor, entry.index, command))
        if isinstance(command, PartCommand):
            return self._keep_part(editor, entry)
        if isinstance(command, CollectCommand):
            self._collect(editor, entry.index, command.collection)
            yield
            return Committed(entry.index, b"", replayed=False)
        if isinstance(command, (StageCommand, SlotCommand)):
            if not self._past.retention.since:  # From now on, only `_collect` moves the watermark.
                self._collect(editor, entry.index, Collection(0))
            if isinstance(command, SlotCommand):
                is_kept = self._journal.change_slot(editor, entry.index, command.view, command.name, command.slot)
            elif (is_kept := self._staging.stage(editor, entry.index, command)) and self._journal.oldest_for_rows:
                events = [part.encoded for part in command.parts if part.first >= keyspace.EVENTS]  # See `Journal.add`.
                self._journal.grow(editor, entry.index, len(entry.payload) - sum(map(len, events)))
            return Committed(entry.index, b"", replayed=False) if is_kept else Conflicted(b"")
        if isinstance(command, FoldCommand):
            self._written_bytes += yield from self._staging.fold(editor, command, self._journal.oldest_for_rows)
            return Committed(entry.index, b"", replayed=False)
        if isinstance(command, (TakeIdCommand, EndIdsCommand)):
            self._change_taken(editor, entry.index, command)
            return Committed(entry.index, b"", replayed=False)
        return (yield from self._apply_once(editor, entry.index, command))

    def _change_taken(self, editor: TreeEditor, index: LogIndex, command: TakeIdCommand | EndIdsCommand) -> None:
        taken = _taken(editor)
        if isinstance(command, TakeIdCommand):
            if not command.listed or command.listed in taken:
                taken[command.listed or index] = command.node
        else:
            for ended in command.indexes:
                if command.node in (0, taken.get(ended)):
                    taken.pop(ended, None)
        self._write(editor, index, ((keyspace.TAKEN_IDS, encode_taken(taken)),))

    def _collect(self, editor: TreeEditor, index: LogIndex, collection: Collection) -> None:
        if overlays := self._staging.overlays:
            collection = replace(collection, watermark=min(collection.watermark, overlays[0].version - 1))
        if oldest := self._journal.head.oldest_logical:
            collection = replace(collection, watermark=min(collection.watermark, oldest))
        self._past.collect(editor, index, collection)

    def _apply_once(
        self, editor: TreeEditor, version: Version, command: TransactionCommand | RetainCommand | DrawCommand
    ) -> Generator[None, None, Outcome]:
        """Apply the command of one statement, unless an earlier attempt at the statement has an outcome."""
        earlier = self._outcomes.find(editor, command.session, command.sequence, command.floor)
        if earlier is not None:
            return earlier
        match command:
            case TransactionCommand(result=result, taken=taken):
                if taken and taken not in _taken(editor):
                    return Conflicted(keyspace.TAKEN_IDS)
                failure = yield from self._validate_and_write(editor, version, command)
                if failure is not None:
                    return failure
                if taken:
                    self._change_taken(editor, version, EndIdsCommand((taken,)))
            case RetainCommand(result=result):
                self._past.retain(editor, version, command.entries, command.age_s)
            case DrawCommand():
                record = editor.get(command.counter)
                numbers = drawn(None if record is None else record[1], command.count)
                if numbers is None:
                    return _EXHAUSTED
                first, next_record = numbers
                self._write(editor, version, writes := ((command.counter, next_record),))
                if self._journal.head.oldest:
                    self._journal.add(editor, version, self._time_ms, writes)
                result = msgpack.packb(first)
            case _:
                assert_never(command)
        self._outcomes.store(editor, (Request(command.session, command.sequence, command.floor, result),), version)
        return Committed(version, result, replayed=False)

    def _apply_batch(
        self, editor: TreeEditor, version: Version, command: BatchCommand
    ) -> Generator[None, None, Outcome]:
        """If one request has an outcome already, or may have had one, none is applied: the others saw its writes."""
        for request in command.requests:
            if self._outcomes.find(editor, request.session, request.sequence, request.floor) is not None:
                return Conflicted(outcome_key(request.session))
        failure = yield from self._validate_and_write(editor, version, command)
        if failure is not None:
            return failure
        self._outcomes.store(editor, command.requests, version)
        return Committed(version, b"", replayed=False)

    def _validate_and_write(
        self, editor: TreeEditor, version: Version, command: TransactionCommand | BatchCommand
    ) -> Generator[None, None, Conflicted | Refused | None]:
        """Perform the command's writes if its reads are still valid; otherwise return the conflict or refusal."""
        if command.view >= version:
            return Refused.of(ProtocolViolationError("the command's view is newer than the command"))
        if command.view < self._past.retention.watermark(version):
            return Conflicted(b"")
        changed = conflict(self._staging.seen(editor), command.view, command.reads)
        if changed is not None:
            return Conflicted(changed)
        if self._journal.needs_events and _lacks_events(editor, command):
            return Conflicted(keyspace.EVENTS)
        staged, parts = None, list[bytes]()
        if isinstance(command, TransactionCommand) and (command.parts or command.staged):
            parts = list(map(_part_key, command.parts))
            if any(editor.get(part, False) is None for part in parts):
                return Conflicted(b"")
            if command.staged and not self._staging.publish(editor, version, command.staged):
                return Conflicted(b"")
            staged = Overlay(version, command.staged.staging, ()) if command.staged else None
            yield from self._write_parts(editor, version, parts)
        yield from self._write_in_steps(editor, version, command.writes)
        if self._journal.head.oldest and (command.writes or parts or staged):
            members = len(command.requests) if isinstance(command, BatchCommand) else 1
            self._journal.add(editor, version, self._time_ms, command.writes, staged, members)
        return None

    def _keep_part(self, editor: TreeEditor, entry: Entry) -> Outcome:
        """Store a `PartCommand` until its transaction arrives.

        It is marked as garbage at once. That keeps it long enough: once the watermark has passed it, its transaction
        would conflict anyway.
        """
        key = _part_key(entry.index)
        editor.put(key, entry.index, entry.payload)
        self._write(editor, entry.index, ((keyspace.GARBAGE + key, b""),))
        return Committed(entry.index, b"", replayed=False)

    def _write_parts(self, editor: TreeEditor, version: Version, keys: Sequence[bytes]) -> Generator[None]:
        for key in keys:
            yield
            _, payload = editor.get(key) or (0, None)
            part = decode_command(payload or b"")
            if isinstance(part, PartCommand):
                yield from self._write_in_steps(editor, version, part.writes)
                if self._journal.head.oldest:
                    self._journal.add_part(editor, version, part.writes)
            editor.remove(key)

    def _write_in_steps(self, editor: TreeEditor, version: Version, writes: Sequence[Write]) -> Generator[None]:
        if writes and writes[-1][0] >= keyspace.UNSTORED:
            if sent := writes[bisect_left(writes, keyspace.NOTIFICATIONS, key=itemgetter(0)) :]:
                self.notifications.setdefault(version, []).extend(sent)
            writes = writes[: bisect_left(writes, keyspace.UNSTORED, key=itemgetter(0))]
        for start in range(0, len(writes), APPLY_STEP_WRITES):
            if start:
                yield
            self._write(editor, version, writes[start : start + APPLY_STEP_WRITES])

    def _write(self, editor: TreeEditor, version: Version, writes: Sequence[Write]) -> None:
        if self._staging.overlays:
            self._staging.fold_keys(editor, writes)
        self._past.write(editor, writes, version)


def _lacks_events(editor: TreeEditor, command: TransactionCommand | BatchCommand) -> bool:
    """Whether the command changes rows, but its transaction has not recorded that; see `mvcc.slots`."""
    keys = list(map(itemgetter(0), command.writes))
    if isinstance(command, TransactionCommand):
        for _, payload in filter(None, (editor.get(_part_key(index)) for index in command.parts)):
            if isinstance(part := decode_command(payload or b""), PartCommand):
                keys += map(itemgetter(0), part.writes)
        if command.staged and has_rows(editor, command.staged):
            return keyspace.EVENTS not in keys
    return keyspace.EVENTS not in keys and any(map(keyspace.changes_rows, keys))


def _taken(editor: TreeEditor) -> TakenIds:
    return decode_taken((editor.get(keyspace.TAKEN_IDS) or (0, None))[1])


def _part_key(index: LogIndex) -> bytes:
    return keyspace.PARTS + index.to_bytes(8, "big")
