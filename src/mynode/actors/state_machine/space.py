"""Keeps a reserve on the node's disk, so that a cluster whose disks fill up still has a way out.

All nodes hold the same data, so their disks fill together. Without room, nobody could be elected, and nothing deleted.

    `measure` ─► `Room` ─┬─► the other nodes, and `admit`: commands wait, or get 53100, before they are proposed
                         ├─► checkpointer: shortens the log and frees pages, the sooner the less room there is
                         ├─► raft: a node with less room than a majority stops storing entries, and does not lead
                         ├─► state_machine: waits for the checkpointer if the next checkpoint would not fit
                         └─► the ballast, temporary files, and warnings

Room is a function of the disk and of three published values, so any task can compute it. `DiskSpace` does that, and has
no state of its own. The actor `server.space.monitor` measures regularly and talks to the peers.

Invariants:

- Room decides only what is proposed and when a node stores it. What an entry does is the same on all nodes.
- A refused command has not reached raft, so it was not executed.
- A node refuses entries for good only if the others can commit without it. To Raft, that is a lost message.
- A node never refuses an append to wait for entries that cannot be applied without that append.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from math import inf
from typing import Final

import trio

from mynode.actors.inbox import Inbox
from mynode.actors.protocol import LeftBehind, SpaceMessage, WakeUp
from mynode.actors.published import Published, PublishedRaft
from mynode.actors.state_machine.newest_view import NewestView
from mynode.actors.state_machine.room import AMPLE, Room, Verdict, reserve_for, verdict
from mynode.base.disk import Space
from mynode.base.disk.ballast import LAST_BYTES, BallastedDisk
from mynode.base.errors import CorruptionError, ReserveError, ScatteredWritesError
from mynode.base.frozen import Frozen, replace
from mynode.base.ids import LogIndex, NodeId, Version
from mynode.base.limits import COLLECT_STEP_LEAVES, KIB, MAX_RESERVE_BYTES, MIB, MIN_LOG_MARGIN_BYTES
from mynode.machine.demands import MOST_COPIED_BYTES, Demand, Purpose, copied_bytes, unfolded_bytes
from mynode.raft.messages import AppendRequest
from mynode.storage.pages import PageEngine
from mynode.storage.pages.format import PAGE_BYTES

LOOK_AGAIN_S: Final = 0.02
"""For a command that waits for room."""
UNMEASURED_BYTES: Final = 256 * KIB
"""A larger command does not rely on the last measurement."""
_AMPLE_BYTES: Final = 1024 * MIB
"""With this much beyond the reserve, nothing is checked. It is more than can be on its way to the disk."""
BALLAST_BYTES: Final = 8 * MIB
"""With ample room, only this much of the reserve is ballast."""
SILENT_S: Final = 7.0
"""Every node sends its time at least every three seconds."""
_SMALL_APPEND_BYTES: Final = 4 * KIB
_USUAL_STEP_BYTES: Final = 16 * COLLECT_STEP_LEAVES * MOST_COPIED_BYTES
_SETTLING_CHECKPOINTS: Final = 4
"""After three, the log is cut and all replaced pages are free; the fourth cuts them off the file."""
_REST_S: Final = 3.0
"""If that has not been enough, for example because a follower needs the log, the next ones wait this long."""
_FREEING_S: Final = 0.5
"""The space of a deleted segment of the log returns gradually."""
_LEFT_BEHIND: Final = "its disk is full, so it stores no more writes; the other nodes go on without it"
_WAY_OUT: Final = "Enlarge the disks, or free space with DROP, TRUNCATE or DELETE, and then VACUUM FULL."


class Measurement(Frozen):
    """One look at the node's disk. The defaults describe a disk without a limit.

    Attributes:
        is_tight: whether the node is short of room.
        wants_checkpoint: whether checkpoints would return a good part of the room that is left.
        worth_bytes: less is not worth a checkpoint.
        returning_bytes: what checkpoints seem able to return.
        log_allowance: how long the log may be for the sake of nodes that are away.
        expected: the room that the last checkpoints should bring, and until when it may still come.
        unfolded: a version, and its `unfolded_bytes`.
        look_at_bytes: the `PageEngine.dirtied_bytes` at which the next look is due.
    """

    space: Space | None = None
    room: Room = AMPLE
    is_tight: bool = False
    wants_checkpoint: bool = False
    worth_bytes: int = AMPLE.now
    returning_bytes: int = 0
    log_allowance: int = AMPLE.now
    expected: tuple[int, float] = (0, 0.0)
    unfolded: tuple[Version, int] = (0, 0)
    look_at_bytes: int = AMPLE.now


class Report(Frozen):
    """What a peer that is short of room has said, when, and this node's `PageEngine.dirtied_bytes` at that time."""

    room: Room
    at_s: float
    dirtied_bytes: int


class Rooms(Frozen):
    """What the actor space publishes.

    Attributes:
        heard_s: when each peer has last shown that it is alive.
        is_left_behind: see `Room`.
    """

    own: Measurement = Measurement()
    reports: Mapping[NodeId, Report] = {}
    heard_s: Mapping[NodeId, float] = {}
    is_left_behind: bool = False


class LogNeeds(Frozen):
    """What raft publishes.

    Attributes:
        set_aside: the room for each append that may not be applied yet, with its last index.
        is_stuck: the disk has refused an append. A quota does that while there are free blocks.
    """

    set_aside: tuple[tuple[LogIndex, int], ...] = ()
    is_stuck: bool = False


class PageNeeds(Frozen):
    """What checkpointer publishes.

    Attributes:
        engine: a snapshot replaces it.
        is_stuck: the disk has refused a checkpoint.
        settled: the applied index at the last checkpoint, and how many checkpoints it has had.
        stubborn: an applied index, what its checkpoints could not return, and until when they need not try again.
    """

    engine: PageEngine
    is_stuck: bool = False
    settled: tuple[LogIndex, int] = (0, 0)
    stubborn: tuple[LogIndex, int, float] = (0, 0, -inf)


class Reserve:
    """What sessions ask about the disk's reserve. This class admits everything; `DiskSpace` explains the methods."""

    __slots__ = ()

    def must_admit(self, payload_bytes: int) -> bool:
        """Whether a command of this size needs `admit`."""
        return False

    def admit(self, demand: Demand, proposed_bytes: int) -> int | None:
        """What the command will take."""
        return demand.size_bytes

    def step_leaves(self) -> int | None:
        """How many leaves a step of cleaning may change."""
        return None

    def check_own_room(self) -> None:
        """Raise `ReserveError` if the node has come close to its reserve."""

    def spare_bytes(self) -> float:
        """By how much the data can grow."""
        return inf

    def is_full(self) -> bool:
        """Whether the cluster refuses to grow."""
        return False

    def refusal(self, demand: Demand, kind: type[ReserveError] = ReserveError) -> ReserveError:
        """The error for a command that has no room."""
        if demand.purpose is Purpose.DELETION:
            return kind(
                "not enough disk space to delete so many rows at once",
                hint="The statement was not executed. Delete fewer rows, and run VACUUM FULL before the next ones. "
                "DROP and TRUNCATE need no space.",
            )
        return kind(
            "not enough disk space: the nodes keep the rest as their reserve",
            hint=f"The statement was not executed. {_WAY_OUT}",
        )


@dataclass(frozen=True, slots=True)
class DiskSpace(Reserve):
    """Answers the actors' questions about room. It changes nothing, but may send a message to the actor space.

    Attributes:
        log_bytes: returns the size of the raft log.
    """

    node_id: NodeId
    disk: BallastedDisk
    log_bytes: Callable[[], int]
    newest: NewestView
    raft: PublishedRaft
    inbox: Inbox[SpaceMessage]
    pages: Published[PageNeeds]
    log: Published[LogNeeds] = field(default_factory=lambda: Published(LogNeeds()))
    rooms: Published[Rooms] = field(default_factory=lambda: Published(Rooms()))

    @property
    def engine(self) -> PageEngine:
        """The present one."""
        return self.pages.value.engine

    # --- measuring ----------------------------------------------------------------------------------------------------

    def measure(self) -> Measurement:
        """Look at the disk now. If that shows what the last published look did not, have a new one published."""
        last, found = self.rooms.value.own, self.measure_quietly()
        if _outline(found) != _outline(last):
            self.wake()
        return found

    def measure_quietly(self) -> Measurement:
        """Like `measure`, without a message."""
        if (space := self.disk.space()) is None:
            return Measurement()
        last, log, needs, time_s = self.rooms.value.own, self.log.value, self.pages.value, trio.current_time()
        engine, unfolded, expected = needs.engine, last.unfolded, last.expected
        unapplied = sum([size_bytes for index, size_bytes in log.set_aside if index > engine.applied_index])
        if unfolded[0] != (view := self.newest.value).version:
            with suppress(CorruptionError):  # Whoever needs that page reports it.
                unfolded = view.version, unfolded_bytes(view.tree)
        pages, log_bytes = engine.status(), self.log_bytes()
        reserve = reserve_for(space.capacity_bytes, (pages.pages - pages.free_pages) * PAGE_BYTES)
        now = space.free_bytes - engine.dirty_bytes - unapplied - unfolded[1]

        log_allowance = max(min(MIN_LOG_MARGIN_BYTES, reserve // 8), (now + log_bytes - reserve) // 8)
        # Dirty bytes count as returning too: they may only replace others, and a checkpoint shows their true size.
        returning = max(0, log_bytes - log_allowance) + engine.dirty_bytes
        returning += pages.unread_pages * PAGE_BYTES + engine.returnable_bytes
        worth_bytes = max((now - reserve) // 4, reserve // 16)
        index, stubborn_bytes, until_s = needs.stubborn
        is_resting = index == engine.applied_index and time_s < until_s
        soon = now + unapplied
        if wants_checkpoint := returning - (stubborn_bytes if is_resting else 0) > worth_bytes:
            soon += returning
            expected = soon, time_s + _FREEING_S
        elif time_s < expected[1]:
            soon = max(soon, expected[0])
        if log.is_stuck or needs.is_stuck:
            now = soon = min(now, 0 if log.is_stuck else reserve // 2 - 1)

        is_full = soon < replace(last.room, reserve=reserve).limit_bytes
        return Measurement(
            space,
            Room(now, soon, reserve, is_full, self.rooms.value.is_left_behind or log.is_stuck),
            now < reserve + _AMPLE_BYTES,
            wants_checkpoint,
            worth_bytes,
            returning,
            log_allowance,
            expected,
            unfolded,
            engine.dirtied_bytes + max(reserve // 32, min((now - reserve) // 16, BALLAST_BYTES // 2)),
        )

    def _current(self) -> Measurement:
        """With ample room, the last published look will do."""
        last = self.rooms.value.own
        return self.measure() if last.is_tight or last.wants_checkpoint or self.disk.has_drawn else last

    def wake(self) -> None:
        """Have the actor space measure soon, and tell the others. If its inbox is full, it looks soon anyway."""
        self.inbox.offer(WakeUp())

    def applied(self) -> None:
        """Entries were applied. The more they have written, the sooner the node measures again."""
        if self.pages.value.engine.dirtied_bytes >= self.rooms.value.own.look_at_bytes or self.disk.has_drawn:
            self.wake()

    # --- the other nodes ----------------------------------------------------------------------------------------------

    def _peer_rooms(self) -> dict[NodeId, Room]:
        """Of the other voters that answer. They have probably written as much as this node since they spoke."""
        oldest_s, known, rooms = trio.current_time() - SILENT_S, self.rooms.value, {}
        for peer in self.raft.membership.voters:
            if peer != self.node_id and known.heard_s.get(peer, -inf) > oldest_s:
                if (report := known.reports.get(peer)) is None or report.at_s <= oldest_s:
                    report = Report(AMPLE, 0, 0)
                written_bytes = max(0, self.engine.dirtied_bytes - report.dirtied_bytes)
                rooms[peer] = replace(report.room, now=report.room.now - 2 * written_bytes)
        return rooms

    def _voters_rooms(self, own: Measurement) -> dict[NodeId, Room]:
        """The rooms that decide what is proposed. A replica's own room counts only while no voter answers."""
        rooms = self._peer_rooms()
        return rooms if rooms and self.node_id in self.raft.membership.replicas else {self.node_id: own.room, **rooms}

    def _quorum(self) -> int:
        return len(self.raft.membership.voters) // 2 + 1

    def roomy_peers(self) -> list[NodeId]:
        """The peers that have their reserve, the one with the most room last; none if they are no majority.

        A node that is left behind already stays so while the others use a part of their reserve to free space.
        """
        rooms, share = self._peer_rooms(), 0.25 if self.rooms.value.is_left_behind else 1
        roomy = _whole(rooms, share)
        return sorted(roomy, key=lambda peer: rooms[peer].soon) if len(roomy) >= self._quorum() else []

    def unwaited_peers(self) -> set[NodeId]:
        """The followers for which the leader keeps no entries. If it uses up its own reserve, these are all.

        A replica is among them once the log is longer than the snapshot that it could get instead.
        """
        membership, own = self.raft.membership, self._current()
        if own.room.now < own.room.reserve // 4:
            return set(membership.members)
        unwaited = {peer for peer, report in self.rooms.value.reports.items() if report.room.is_left_behind}
        if membership.replicas and self.log_bytes() > min(own.log_allowance, self.engine.file_bytes()):
            unwaited.update(membership.replicas)
        return unwaited

    # --- proposals ----------------------------------------------------------------------------------------------------

    def must_check(self) -> bool:
        """Whether any node is short of room. Otherwise commands are proposed without `admit`."""
        rooms = self.rooms.value
        return rooms.own.is_tight or self.disk.has_drawn or bool(rooms.reports)

    def must_admit(self, payload_bytes: int) -> bool:
        """See `Reserve`."""
        return self.must_check() or (payload_bytes > UNMEASURED_BYTES and self.measure().is_tight)

    def admit(self, demand: Demand, proposed_bytes: int) -> int | None:
        """What the command will take, or None if it must wait. Raises `ReserveError`.

        Args:
            proposed_bytes: what the open proposals of this node need.
        """
        by_node = self._voters_rooms(own := self.measure())
        rooms, size_bytes = by_node.values(), demand.size_bytes
        if demand.purpose is Purpose.CLEANING:  # The room that was set aside for folding is now at its disposal.
            size_bytes -= own.unfolded[1]
        membership, quorum = self.raft.membership, self._quorum()
        proposers = len(membership.voters) + len(membership.replicas)

        def decide(size_bytes: int) -> Verdict:
            """Every node with clients may have as much on its way as this one."""
            return verdict(rooms, quorum, demand.purpose, size_bytes, proposed_bytes * proposers)

        found = decide(size_bytes)
        most_bytes = size_bytes + MOST_COPIED_BYTES * len(demand.copying)
        if found is not Verdict.REFUSE and demand.copying and decide(proposers * most_bytes) is not Verdict.GO:
            size_bytes += copied_bytes(self.newest.value.tree, demand.copying)
            # If all nodes proposed such a command at the same moment, the reserve would not cover them.
            is_large = proposers * size_bytes > min(room.reserve or AMPLE.now for room in rooms) // 2
            if decide(proposers * size_bytes if is_large else size_bytes) is Verdict.REFUSE:
                raise self.refusal(demand, ScatteredWritesError)
            found = decide(size_bytes)
        if found is Verdict.REFUSE:
            raise self.refusal(demand)
        if not by_node.get(self.raft.leader_id or 0, AMPLE).may_lead and len(_whole(by_node)) >= quorum:
            found = Verdict.WAIT
        if found is Verdict.WAIT:
            self.wake()
        return max(size_bytes, 0) if found is Verdict.GO else None

    def step_leaves(self) -> int | None:
        """How many leaves a step of cleaning may change, whatever their size; None if there is room for usual steps."""
        if not self.must_check():
            return None
        short = [
            room.step_bytes
            for room in self._voters_rooms(self._current()).values()
            if room.now < room.reserve + _USUAL_STEP_BYTES and not room.is_left_behind
        ]
        return max(1, min(short) // (2 * MOST_COPIED_BYTES)) if short else None

    def check_own_room(self) -> None:
        """Raise `ReserveError` if this node has come close to its reserve."""
        if self.is_close():
            raise self.refusal(Demand(Purpose.GROWTH))

    def is_close(self) -> bool:
        """Whether `check_own_room` fails."""
        return (own := self._current()).is_tight and own.room.soon < own.room.reserve + own.room.step_bytes

    def is_full(self) -> bool:
        """Whether the cluster refuses to grow."""
        rooms = self._voters_rooms(self._current()).values()
        return verdict(rooms, self._quorum(), Purpose.GROWTH, 0) is Verdict.REFUSE

    # --- what this node stores ----------------------------------------------------------------------------------------

    def with_entries(self, request: AppendRequest) -> LogNeeds | None:
        """What raft publishes if it takes these entries. If None, it must not, and the leader sends them again."""
        log, room, is_needed = self.log.value, self.measure().room, not self.roomy_peers()
        unapplied = [each for each in log.set_aside if each[0] > self.engine.applied_index]
        size_bytes = sum([len(entry.payload) for entry in request.entries])
        # Waiting does not apply what the request repeats or replaces, nor what only a new leader's entry commits.
        awaited_index = request.prev_index if request.prev_term == request.term else 0
        unawaited_bytes = sum([set_aside for index, set_aside in unapplied if index > awaited_index])
        now = min(room.now + unawaited_bytes, room.soon)
        needed = 2 * size_bytes + (room.last_bytes if is_needed else room.reserve // 2)
        if now < needed <= room.soon and not (is_needed and size_bytes <= _SMALL_APPEND_BYTES):
            self.wake()
            return None
        if now < needed and not is_needed:
            self._note_left_behind(_LEFT_BEHIND)
            return None
        self._note_left_behind(None)
        kept = [each for each in unapplied if each[0] <= request.prev_index]
        return LogNeeds((*kept, (request.entries[-1].index, 2 * size_bytes)), log.is_stuck)

    def is_short(self) -> bool:
        """Whether a few small entries could use up the room, as folds do on a node that catches up."""
        room = self._current().room
        return room.now < room.reserve + _USUAL_STEP_BYTES

    def may_apply(self) -> bool:
        """Whether the next entry may be applied. A checkpoint that lacks room can never free any, so it goes first."""
        own = self.measure()
        if (
            own.space is None
            or own.space.free_bytes - self.engine.dirty_bytes >= own.room.last_bytes + own.room.step_bytes
        ):
            return True
        if own.wants_checkpoint and not self.pages.value.is_stuck:
            self.wake()
            return False
        if is_dispensable := bool(self.roomy_peers()) and self.raft.leader_id != self.node_id:
            self._note_left_behind(_LEFT_BEHIND)
        return not is_dispensable

    def accepts_snapshot(self, size_bytes: int) -> bool:
        """Whether there is room for this much of a snapshot, which arrives beside the node's old data."""
        if self._lacks(size_bytes, self.measure().room.last_bytes):
            self._note_left_behind(
                "its disk is full: it has no room for the snapshot from which it must catch up. "
                "Enlarge the disk, or remove other programs' files"
            )
            return False
        self._note_left_behind(None)
        return True

    def fits_instead(self, size_bytes: int) -> bool:
        """Whether a snapshot that it does not accept would fit in place of the node's tree and log.

        Giving those up needs a few blocks first. With the margin, a node that is empty already never does it again.
        """
        pages, margin_bytes = self.engine.status(), 2 * self.measure().room.last_bytes
        own_bytes = (pages.pages - pages.free_pages) * PAGE_BYTES + self.engine.returnable_bytes + self.log_bytes()
        return not (self._lacks(size_bytes - own_bytes, margin_bytes) or self._lacks(4 * PAGE_BYTES, LAST_BYTES))

    def check_temporary(self, size_bytes: int) -> None:
        """Raise `ReserveError` if a temporary file must not grow by this much. Deleting many rows needs one, too."""
        own = self.rooms.value.own
        if own.is_tight or size_bytes > UNMEASURED_BYTES or self.disk.has_drawn:
            room = own.room
            if self._lacks(size_bytes + self.engine.dirty_bytes, room.last_bytes + room.step_bytes):
                raise ReserveError("the rest of the disk is the node's reserve")

    def _lacks(self, size_bytes: int, left_bytes: int) -> bool:
        space = self.disk.space()
        return space is not None and space.free_bytes - size_bytes < left_bytes

    def _note_left_behind(self, words: str | None) -> None:
        if words is not None or self.rooms.value.is_left_behind:
            self.inbox.offer(LeftBehind(words))

    # --- for the checkpointer -----------------------------------------------------------------------------------------

    def after_checkpoint(self, *, is_stuck: bool) -> PageNeeds:
        """What checkpointer publishes when a checkpoint has ended, or failed."""
        needs, applied = self.pages.value, self.engine.applied_index
        count = needs.settled[1] + 1 if needs.settled[0] == applied else 1
        if count < _SETTLING_CHECKPOINTS:
            return PageNeeds(needs.engine, is_stuck, (applied, count), needs.stubborn)
        stubborn = applied, self.measure().returning_bytes, trio.current_time() + _REST_S
        return PageNeeds(needs.engine, is_stuck, (applied, 0), stubborn)

    def wants_checkpoint(self) -> bool:
        """See `Measurement`."""
        return self._current().wants_checkpoint

    def wants_free_pages(self) -> bool:
        """Whether the free pages should go back to the file system."""
        return self.engine.returnable_bytes > self._current().worth_bytes // 2

    def room_to_compact(self) -> int:
        """How much the next step of a compaction may move."""
        room = self.measure().room
        return max(0, room.now - room.reserve // 2) // 3

    def log_allowance(self) -> int:
        """See `Measurement`."""
        return self._current().log_allowance

    # --- for operators ------------------------------------------------------------------------------------------------

    def free_bytes(self) -> float:
        """What the file system has free, with the ballast."""
        return inf if (space := self.rooms.value.own.space) is None else space.free_bytes

    def file_bytes(self) -> int:
        """The size of the page file."""
        return self.engine.file_bytes()

    def spare_bytes(self) -> float:
        """By how much the data can grow before this node reaches its reserve."""
        own = self._current()
        return inf if own.space is None else max(0, own.room.soon - own.room.limit_bytes)

    def is_low(self) -> bool:
        """A fifth of the disk is left. On a large disk that others use, a small database has far to go even then."""
        if (space := self.rooms.value.own.space) is None:
            return False
        far_bytes = max(self.engine.file_bytes(), MAX_RESERVE_BYTES)
        return self.spare_bytes() < min(space.capacity_bytes / 5, far_bytes)

    def warnings(self) -> tuple[str, ...]:
        """See `NodeStatus.warnings`. A full cluster is no trouble of a node, since load balancers would shut it out."""
        if self.must_check() and self.is_full():
            return (f"the disks are full, so writes that need space are refused. {_WAY_OUT[:-1]}",)
        if self.is_low():
            return (f"its disk is nearly full: its data can grow by {_size(self.spare_bytes())}",)
        return ()


def _outline(found: Measurement) -> tuple[bool, bool, bool]:
    return found.is_tight, found.wants_checkpoint, found.room.is_full


def _whole(rooms: dict[NodeId, Room], share: float = 1) -> list[NodeId]:
    """The nodes that store entries, and have this share of their reserve."""
    return [node for node, room in rooms.items() if room.soon >= share * room.reserve and not room.is_left_behind]


def _size(count: float) -> str:
    return f"{count / MIB:,.0f} MiB"
