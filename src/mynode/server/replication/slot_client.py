"""Creates, moves and drops replication slots (`mvcc.slots`), on any node.

Each change is a compare-and-swap in the log. If it loses, or its outcome is unknown, it is decided again on a fresh
view. So every change is written to recognize its own result.

One session at a time holds a slot. A holder whose node does not answer is displaced, and notices that in its next view.
Until then it can confirm nothing: the slot would give up commits that the new holder has yet to read.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from contextlib import suppress
from random import Random
from typing import Final

import trio

from mynode.actors.cluster_messages import BackendList, FindUnrecorded, ListBackends, Unrecorded
from mynode.actors.inbox import Reply
from mynode.actors.state_machine.space import Reserve
from mynode.actors.state_machine.state_access import OUTCOME_PATIENCE_S, StateAccess
from mynode.base.disk.temporary import TemporaryFiles
from mynode.base.errors import ConfigurationLimitError, MyNodeError, NodeBusyError, OutcomeUnknownError
from mynode.base.frozen import replace
from mynode.base.ids import SessionId, Version
from mynode.base.invariant import unreachable
from mynode.base.limits import MAX_IDENTIFIER_BYTES, MAX_SLOTS, MIN_SLOT_BYTES, SPILLED_WRITES_BYTES
from mynode.base.sql_errors import (
    DuplicateObjectError,
    InvalidNameError,
    ObjectInUseError,
    ReservedNameError,
)
from mynode.machine.commands import SlotCommand, TransactionCommand
from mynode.machine.outcomes import Committed
from mynode.mvcc.events import Recorded, encode, framed
from mynode.mvcc.journal import ChangeReader, Commit
from mynode.mvcc.keyspace import EVENTS, DatabaseId
from mynode.mvcc.readset import ReadSet
from mynode.mvcc.slots import (
    BACKUP_SLOT,
    Position,
    Recording,
    Slot,
    all_slots,
    check_valid,
    current_position,
    existing,
    find_slot,
)
from mynode.mvcc.view import ReadView
from mynode.mvcc.writeset import WriteSet
from mynode.relation.events import Emitted
from mynode.server.requests.cluster_client import ClusterClient
from mynode.session.system_settings import slot_limit_bytes
from mynode.sql.builtins.slots import Creator
lazy from mynode.relation.transaction_changes import ChangedTransaction, TransactionReader
lazy from mynode.upgrade.older_commits import older_transactions

_NAME: Final = re.compile(rf"[a-z0-9_]{{1,{MAX_IDENTIFIER_BYTES}}}")
_TRIES: Final = 8
_ASK_AGAIN_S: Final = 0.05
_LAG_S: Final = 1.0
_DROP_S: Final = 1.0
_NOBODY: Final = Creator()

type Change = Callable[[Slot | None, ReadView], Slot | None]
"""Returns what the slot should be, given what it is in the view. None stands for no slot."""


class SlotClient:
    """Any task can use it. Its methods raise `MyNodeError`, as without a quorum.

    Args:
        now_ms: returns the cluster's time.

    Attributes:
        system_id: the cluster's id as a number, by which consumers know where their positions come from.
    """

    def __init__(
        self,
        access: StateAccess,
        client: ClusterClient,
        *,
        space: Reserve,
        files: TemporaryFiles,
        system_id: int,
        now_ms: Callable[[], int],
        random: Random,
    ) -> None:
        self.system_id = system_id
        self._space = space
        self._files = files
        self._access = access
        self._client = client
        self.now_ms = now_ms
        self._random = random
        self.view_of = access.open_view
        self._emitters: list[tuple[SessionId, int]] = []
        """The idle sessions of `emit`, with their last sequence numbers. New ones would fill the outcome table."""

    def newest_view(self) -> ReadView:
        """That of this node, without waiting."""
        return self._access.newest_view

    def reader(self) -> ChangeReader:
        """A reader of this node's journal. `view_of` waits for the next version."""
        return ChangeReader(self.newest_view)

    async def fresh_view(self) -> ReadView:
        """A view with all that was acknowledged."""
        return await self._access.open_fresh_view()

    def read_older(self, reader: TransactionReader, commit: Commit) -> Iterator[ChangedTransaction]:
        """See `ReadOlder`."""
        return older_transactions(self._new_map, reader, commit)

    def _new_map(self) -> WriteSet:
        found = WriteSet()
        found.use_files(self._files, SPILLED_WRITES_BYTES)
        return found

    def limit_bytes(self) -> float:
        """A slot that keeps more is given up."""
        return min(slot_limit_bytes(self.newest_view()), max(MIN_SLOT_BYTES, self._space.spare_bytes()))

    async def create(
        self, name: str, database: DatabaseId | None = None, plugin: str = "", creator: Creator = _NOBODY
    ) -> Slot:
        """A new slot, which keeps all commits after its `version`. Any later view can serve as their base.

        The other arguments are for a logical slot. It waits for the open transactions that have changed rows without
        events. Meanwhile it is temporary, so that it does not outlast its creator.
        """
        if not _NAME.fullmatch(name):
            raise InvalidNameError(
                f'replication slot name "{name}" is not valid',
                hint=f"It must have 1 to {MAX_IDENTIFIER_BYTES} lower case letters, digits or underscores.",
            )
        if name == BACKUP_SLOT and database is not None:
            raise ReservedNameError(f'replication slot name "{name}" is reserved for the continuous backup')
        old = find_slot((await self.fresh_view()).tree, name)
        if old is not None and old.is_temporary and not await self.is_held(old):
            await self.drop(old)
        draft = Slot(name, self._random.randbytes(8), database, plugin, since_ms=self.now_ms())

        def created(slot: Slot | None, view: ReadView) -> Slot:
            if slot is None:
                _check_room(view)
                waits = database is not None
                holder = creator.pid if waits or creator.is_temporary else 0
                recording = Recording.WAITING if waits else Recording.OPTIONAL
                return replace(draft, holder=holder, is_temporary=holder > 0, recording=recording)
            if slot.token != draft.token:
                raise DuplicateObjectError(f'replication slot "{name}" already exists')
            return slot

        def completed(slot: Slot | None, _: ReadView) -> Slot:
            holder = creator.pid if creator.is_temporary else 0
            return replace(
                check_valid(draft, slot), holder=holder, is_temporary=holder > 0, recording=Recording.COMPLETE
            )

        slot = existing(name, await self._change(name, created))
        if slot.recording is not Recording.WAITING:
            return slot
        try:
            await self._wait_for_writers(slot.version, creator)
        except BaseException:
            with trio.move_on_after(_DROP_S, shield=True), suppress(MyNodeError):  # Otherwise it ends with its session.
                await self.drop(slot)
            raise
        return existing(name, await self._change(name, completed))

    async def _wait_for_writers(self, version: Version, creator: Creator) -> None:
        """Nodes that are silent or stay behind are passed over. At worst, their transactions fail with 40001."""
        lag_ends_s = trio.current_time() + _LAG_S
        while True:
            answers = (await self._client.ask_all(FindUnrecorded(version))).values()
            found = [answer for answer in answers if isinstance(answer, Unrecorded)]
            is_lagging = trio.current_time() < lag_ends_s and any(each.applied < version for each in found)
            if not (is_lagging or any(pid != creator.pid for each in found for pid in each.pids)):
                return
            await trio.sleep(_ASK_AGAIN_S)
            creator.check()

    async def emit(self, message: Emitted) -> Position:
        """Commit a message that belongs to no transaction. Returns a position after it."""
        session, sequence = self._emitters.pop() if self._emitters else (self._random.randbytes(16), 0)
        version, writes = self.newest_view().version, ((EVENTS, encode([Recorded(framed(encode(message)))])),)
        command = TransactionCommand(session, sequence + 1, version, version, ReadSet(), writes, b"")
        outcome = await self._access.propose(command, Reply(), trio.current_time() + OUTCOME_PATIENCE_S)
        if not isinstance(outcome, Committed):
            raise NodeBusyError("the message was not written, because this node is behind", hint="Try again.")
        self._emitters.append((session, sequence + 1))
        return current_position(await self.view_of(outcome.version))

    async def find(self, name: str) -> Slot:
        """The slot as it is now. Raises `UndefinedObjectError`."""
        return existing(name, find_slot((await self.fresh_view()).tree, name))

    async def advance(self, known: Slot, version: Version) -> Slot:
        """Give up the commits up to this version. Each call that moves the slot costs an entry of the log.

        Raises the errors of `check_valid`.
        """

        def advanced(slot: Slot | None, view: ReadView) -> Slot:
            slot = check_valid(known, slot)
            if version <= slot.version:
                return slot
            following = next(self.reader().commits(version, view.version), None)
            position = current_position(view) if following is None else following.start
            return slot if position <= slot.position else replace(slot, version=version, position=position)

        return existing(known.name, await self._change(known.name, advanced))

    async def confirm(
        self, known: Slot, position: Position, *, read: Version | None = None, releases: bool = False
    ) -> Slot:
        """Like `advance`, for the commits that end up to a position. Raises `ObjectInUseError` if it has a new holder.

        Args:
            read: the holder reads on after this version. The slot does not pass it, even if no commit follows.
            releases: the holder also gives the slot back.
        """

        def confirmed(slot: Slot | None, view: ReadView) -> Slot:
            if not (releases and slot and slot.lost):
                slot = check_valid(known, slot)
            if slot.holder and _holder(slot) != _holder(known):
                raise _in_use(slot)
            if (reached := min(position, current_position(view))) > slot.position and not slot.lost:
                version = ChangeReader(lambda: view).version_before(reached, slot.version)
                slot = replace(slot, version=version if read is None else min(version, read), position=reached)
            if releases and slot.holder and not slot.is_temporary:
                return replace(slot, holder=0, since_ms=self.now_ms())
            return slot

        return existing(known.name, await self._change(known.name, confirmed))

    async def acquire(self, known: Slot, pid: int) -> Slot:
        """Make this session the holder. Raises `ObjectInUseError`, and the errors of `check_valid`."""
        await self.check_free(known, pid)
        holder = pid, self.now_ms()

        def acquired(slot: Slot | None, _: ReadView) -> Slot:
            slot = check_valid(known, slot)
            if slot.holder and _holder(slot) not in (holder, _holder(known)):
                raise _in_use(slot)
            return replace(slot, holder=pid, since_ms=holder[1])

        return existing(known.name, await self._change(known.name, acquired))

    async def check_free(self, slot: Slot, pid: int) -> None:
        """Raise `ObjectInUseError` if another session than this one holds the slot."""
        if slot.holder != pid and await self.is_held(slot):
            raise _in_use(slot)

    async def is_held(self, slot: Slot) -> bool | None:
        """Whether its holder is alive; None if that session's node does not answer."""
        if not slot.holder:
            return False
        answers = (await self._client.ask_all(ListBackends(slot.holder), slot.holder)).values()
        rows = [row for answer in answers if isinstance(answer, BackendList) for row in answer.rows]
        if any(slot.is_held_by(row.pid, row.backend_start) for row in rows):
            return True
        return False if answers and all(isinstance(answer, BackendList) for answer in answers) else None

    async def drop(self, known: Slot) -> None:
        """Drop the slot, unless it is gone. Raises `ObjectInUseError` if another session has taken it meanwhile."""

        def dropped(slot: Slot | None, _: ReadView) -> Slot | None:
            if slot is None or slot.token != known.token:
                return slot
            if slot.holder and _holder(slot) != _holder(known):
                raise _in_use(slot)
            return None

        await self._change(known.name, dropped)

    async def give_up(self, known: Slot, why: str) -> None:
        """Mark the slot as lost, unless it has moved meanwhile."""
        await self._change(known.name, lambda slot, _: replace(known, lost=why) if slot == known else slot)

    async def _change(self, name: str, change: Change) -> Slot | None:
        for attempt in range(1, _TRIES + 1):
            view = await self.fresh_view()
            old = find_slot(view.tree, name)
            if (new := change(old, view)) == old:
                return old
            command = SlotCommand(view.version, name, new)
            del view
            await trio.lowlevel.checkpoint_if_cancelled()  # The wait for a proposal cannot be cancelled.
            try:
                outcome = await self._access.propose(command, Reply(), trio.current_time() + OUTCOME_PATIENCE_S)
            except OutcomeUnknownError:
                if attempt == _TRIES:
                    raise
                continue
            if isinstance(outcome, Committed):
                is_begun = old is None or (new is not None and new.recording > old.recording)
                return find_slot((await self.view_of(outcome.version)).tree, name) if is_begun else new
            if attempt == _TRIES:
                raise NodeBusyError(f'replication slot "{name}" is being changed by others', hint="Try again.")
        return unreachable("the last attempt returns or raises")


def _holder(slot: Slot) -> tuple[int, int]:
    return slot.holder, slot.since_ms


def _in_use(slot: Slot) -> ObjectInUseError:
    return ObjectInUseError(f'replication slot "{slot.name}" is active for PID {slot.holder}')


def _check_room(view: ReadView) -> None:
    if len(all_slots(view.tree)) >= MAX_SLOTS:
        raise ConfigurationLimitError(
            "all replication slots are in use", hint=f"A cluster has at most {MAX_SLOTS}. Drop those that nobody reads."
        )
