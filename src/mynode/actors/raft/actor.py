"""raft: runs the Raft core. Turns messages into its events and carries out its effects; `mynode.raft` decides."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable
from itertools import repeat
from typing import Final, assert_never

import trio

from mynode.actors.health import Health, Trouble
from mynode.actors.inbox import Inbox, Reply
from mynode.actors.ports import Refuse
from mynode.actors.protocol import (
    AbandonProposal,
    AddressesChanged,
    AdmitProposals,
    Appended,
    AppendPersists,
    Applied,
    ApplyEntries,
    ChangeAsk,
    CheckpointDone,
    CutLog,
    DiskFull,
    FromPeer,
    FrontMessage,
    LinkBroken,
    LoadDone,
    LocksMessage,
    LogMessage,
    NewLeader,
    OfferProposals,
    OpenViews,
    PagesMessage,
    PersistDone,
    ProposalTurnedAway,
    ProposeAsk,
    RaftMessage,
    RaftStatusAsk,
    ReadAsk,
    RefuseViews,
    StateMessage,
    TickNow,
    TransferAsk,
)
from mynode.actors.published import PublishedRaft
from mynode.actors.raft.links import PeerLinks
from mynode.actors.raft.operators import OperatorAsks
from mynode.actors.raft.term_checks import TermChecks
from mynode.actors.raft.ticker import Ticker
from mynode.actors.state_machine.newest_view import NewestView
from mynode.actors.state_machine.space import DiskSpace, LogNeeds
from mynode.actors.state_machine.state_access import busy_error
from mynode.actors.tracer import Tracer
from mynode.actors.workers import (
    NO_WORKERS,
    Workers,
)
from mynode.base.errors import (
    DiskFullError,
    MyNodeError,
    NodeBusyError,
    NoQuorumError,
    OutcomeUnknownError,
    ShuttingDownError,
)
from mynode.base.ids import LogIndex, NodeId, ProposalId, Term
from mynode.base.limits import CHECKPOINT_ENTRIES, ELECTION_TICKS, MAX_UNAPPLIED_BYTES
from mynode.base.log import Log
from mynode.loop.dispatcher import Wait
from mynode.machine.outcomes import Outcome
from mynode.mvcc.view import ReadView
from mynode.raft import events
from mynode.raft.core import RaftCore
from mynode.raft.effects import (
    Effects,
    InstallSnapshot,
    LeaderChange,
    Load,
    Persist,
    Rejected,
    RejectReason,
    Role,
    Send,
)
from mynode.raft.log import ENTRY_OVERHEAD_BYTES
from mynode.raft.messages import AppendRequest, Entry, EntryKind, Heartbeat, HeartbeatResponse, Message, Proposal
from mynode.session.api import KnownMembers
from mynode.session.tracing import Point
from mynode.transactions.lock_messages import TurnedAway

log = Log(__name__)

PATIENCE_TICKS: Final = 2 * ELECTION_TICKS
"""Without a leader, a request fails with "no quorum" after one to two times this many ticks."""
_CROWD: Final = 48
"""For a commit of fewer clients, the messages for followers that take turns would cost more than they gain."""
_HEARTBEATS: Final = frozenset((Heartbeat, HeartbeatResponse))


class RaftActor:
    """Steps the core with all waiting messages at once, then carries out its effects. Never waits for the disk.

    Invariants:
    - `_proposers` holds the proposals of this node that are neither committed nor rejected, `_readers` the reads whose
      index is not known yet.
    - `_streams` has, for each node, the function that closes the stream on which its last message came.
    - `_calm_ticks` counts the ticks since the last message that gave this node any work; see `actors.raft.ticker`.
    - `_held` holds the messages that may leave only once a persist is durable, in order.
    - log_store has at most one append at a time; `_unpersisted` holds the persists that came since.
    - state_machine's backlog is at most about `MAX_UNAPPLIED_BYTES`. After each half of that amount, an `ApplyEntries`
      asks for `Applied`; delivery pauses while two of these are unanswered.
    """

    def __init__(
        self,
        core: RaftCore,
        *,
        inbox: Inbox[RaftMessage],
        published: PublishedRaft,
        log_store: Inbox[LogMessage],
        state_machine: Inbox[StateMessage],
        locks: Inbox[LocksMessage],
        front: Inbox[FrontMessage],
        links: PeerLinks,
        newest: NewestView,
        checkpointer: Inbox[PagesMessage],
        log_margin_entries: int = CHECKPOINT_ENTRIES,
        clock: Callable[[], float],
        now_ms: Callable[[], int],
        health: Health,
        tracer: Tracer,
        ticker: Ticker,
        space: DiskSpace,
        term_checks: TermChecks,
        workers: Workers = NO_WORKERS,
    ) -> None:
        """`clock` measures leases and round trips in seconds, and must never stop. `now_ms` dates new entries."""
        self._core = core
        self._clock = clock
        self._now_ms = now_ms
        self._health = health
        self._tracer = tracer
        self._inbox = inbox
        self._log_store = log_store
        self._state_machine = state_machine
        self._locks = locks
        self._space, self._log_needs = space, space.log
        self._front = front
        self._term_checks = term_checks
        self._workers = workers
        self._links = links
        self._published = published
        links.update(published.membership)
        self._publish_members()
        self._newest = newest
        self._proposers: dict[ProposalId, Reply[Outcome | TurnedAway]] = {}
        self._readers: dict[int, list[Reply[ReadView]]] = {}
        self._streams: dict[NodeId, Refuse] = {}
        self._next_token = 1
        self._unpersisted: list[Persist] = []
        self._disk_is_busy = False
        self._checkpointer = checkpointer
        self._log_margin_entries = log_margin_entries
        self._loads: deque[Load | CutLog] = deque()
        self._snapshot_work: deque[PagesMessage] = deque()
        self._install: tuple[int, InstallSnapshot] | None = None
        """A snapshot to install, and the number of the persist that must be durable first."""
        self._checkpoint: CheckpointDone | None = None
        self._last_persist = self._durable = 0
        self._held: deque[tuple[int, list[Send]]] = deque()
        self._bytes_since_asked = self._unapplied_halves = 0
        self._delivery_paused = False
        self._ticker = ticker
        self._calm_ticks = 0
        self._tick_waits = False
        self._leaderless_ticks = 0
        self._aged: set[ProposalId | int] = set()
        self._unsent: list[ApplyEntries | OpenViews | RefuseViews] = []
        self._is_disk_full = False
        self._left_behind = ""
        """Why the node stores no more entries, although its log could still be written."""
        self._operators = OperatorAsks(core.status().node_id)
        self._admitting: Term | None = None
        """The term of the `AdmitProposals` in the running step."""
        self._last_leader: NodeId | None = None

    async def run(self) -> None:
        """Run the actor until it is cancelled."""
        if self._published.membership.quorum == 1:  # The only voter is elected at its first tick, which need not wait.
            self._post_tick()
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._ticker.run, self._post_tick)
                await self._inbox.serve(self._take_turn)
        finally:
            self._refuse_all()

    def _take_turn(self, batch: list[RaftMessage]) -> Wait | None:
        has_tick, checks = self._tick_waits, self._term_checks
        if passed := self._ticker.take_passed():
            self._step([TickNow()] * passed)
        more_committed = self._step(batch)
        if (
            self._proposers
            or self._readers
            or self._disk_is_busy
            or checks.was_used
            or not all(map(_is_routine, batch))
        ):
            self._calm_ticks, self._published.is_idle, checks.was_used = 0, False, False
            self._ticker.wake()
        else:
            self._save_ticks(has_tick=has_tick)
        if has_tick:
            self._choose_witnesses()
        while self._unsent:
            if not self._state_machine.offer(self._unsent[0]):
                return self._wait_for_state_machine
            del self._unsent[0]
        if self._snapshot_work or self._install is not None:
            self._hand_to_checkpointer()
        return trio.lowlevel.checkpoint if more_committed else None

    def _choose_witnesses(self) -> None:
        """An idle node must notice reads, because only ticks repeat a lost request."""
        if (witnesses := self._core.witnesses()) and not (self._published.is_idle or self._is_disk_full):
            self._term_checks.tick(witnesses)
        else:
            self._take_reads_over()

    def _take_reads_over(self) -> None:
        for reply in self._term_checks.stop():
            if not self._inbox.offer(ReadAsk(reply)):
                reply.answer(busy_error())

    def _save_ticks(self, *, has_tick: bool) -> None:
        """The turn has brought no work, so the node may sleep."""
        published = self._published
        if has_tick and published.is_idle and (ticks := self._core.quiet_ticks()) > 1:
            self._ticker.sleep(ticks)
        elif not self._tick_waits and (known := published.leader.value) and known.role is not Role.LEADER:
            self._ticker.prolong(self._core.quiet_ticks())

    async def _wait_for_state_machine(self) -> None:
        while self._unsent:
            await self._state_machine.send(self._unsent[0])
            del self._unsent[0]

    def _step(self, batch: list[RaftMessage]) -> bool:
        """Returns whether the core has more committed entries to deliver."""
        abandoned: list[ProposalId] = []
        events_ = self._events(batch, abandoned)
        # Read the clock after the batch has arrived: a lease must still hold when a read is requested.
        clock_ms = 1_000 * self._clock()
        effects = self._core.step(events_, clock_ms, self._now_ms)
        self._published.standing = standing = self._core.standing()
        self._workers.note_standing(standing)
        if effects.leader_change is not None or effects.membership is not None:
            self._take_reads_over()
        if self._log_needs.value.set_aside:
            self._release_room()
        if abandoned:
            self._answer_abandoned(abandoned, effects)
        self._carry_out(effects)
        return effects.more_committed

    def _post_tick(self) -> None:
        """Post a tick, unless the last one still waits: a busy node must not believe that its leader was silent."""
        if not self._tick_waits:
            with self._inbox.dispatcher:
                self._tick_waits = self._inbox.offer(TickNow())

    # --- from messages to events -------------------------------------------------------------------------------------

    def _events(self, batch: list[RaftMessage], abandoned: list[ProposalId]) -> list[events.Event]:
        """Convert messages to events. All proposals share one event, and so do all reads. Fills `abandoned`."""
        steps: list[events.Event] = []
        proposals: list[Proposal] = []
        readers: list[Reply[ReadView]] = []
        clients = 0
        for message in batch:
            match message:
                case FromPeer():
                    self._streams[message.sender] = message.refuse
                    received: Iterable[Message] = message.messages
                    if self._space.rooms.value.own.is_tight:
                        received = filter(self._has_room_for, received)
                    steps += map(events.Receive, repeat(message.sender), received)
                case ReadAsk():
                    readers.append(message.reply)
                case PersistDone():
                    self._durable = message.number
                    self._disk_is_busy = False
                    self._tracer.synced(message.number)
                    steps.append(events.Persisted(message.number))
                case ProposeAsk() if self._is_disk_full:
                    message.reply.answer(_disk_full())
                case ProposeAsk():
                    self._proposers[message.id] = message.reply
                    proposals.append(Proposal(message.id, EntryKind.COMMAND, message.command))
                    clients += message.clients
                case AdmitProposals():
                    self._admitting = message.term
                    steps.append(events.Admit(message.term, message.offered))
                case LoadDone(generation, first, entries):
                    steps.append(events.EntriesLoaded(generation, first, entries))
                case DiskFull():
                    steps.extend(self._heard_of_room(message))
                case CheckpointDone(index):
                    self._checkpoint = message
                    steps.append(events.SnapshotTaken(index))
                case events.Compacted() | events.AllowFounding():
                    steps.append(message)
                case events.PeerIntroduced():
                    steps.append(message)
                    self._locks.post(message)
                case events.SnapshotLoaded() | events.SnapshotStored() | events.SnapshotInstalled():
                    steps.append(message)
                case AddressesChanged():
                    self._publish_members()
                case Applied():
                    self._unapplied_halves -= 1
                case TickNow():
                    steps.extend(self._tick(abandoned))
                case LinkBroken(peer):
                    steps.append(events.PeerUnreachable(peer))
                    self._locks.post(message)
                    self._front.post(message)
                case ProposalTurnedAway(turned_away):
                    steps[:0] = self._turned_away(turned_away)  # first, so that this step cannot send it
                case AbandonProposal(id_):
                    if id_ in self._proposers:
                        abandoned.append(id_)
                case RaftStatusAsk(reply):
                    reply.answer(self._core.status())
                case TransferAsk() | ChangeAsk():
                    steps.append(self._operators.take(message))
                case _:
                    assert_never(message)
        if self._delivery_paused is not (self._unapplied_halves >= 2):
            self._delivery_paused = not self._delivery_paused
            steps.append(events.DeliveryPaused(self._delivery_paused))
        if proposals:
            steps.append(events.Propose(tuple(proposals), clients >= _CROWD))
        if abandoned:
            steps += map(events.CancelProposal, abandoned)
        if readers:
            self._readers[self._next_token] = readers
            steps.append(events.ReadIndex(self._next_token))
            self._next_token += 1
        return steps

    def _has_room_for(self, message: Message) -> bool:
        if isinstance(message, AppendRequest) and message.entries:
            if (needs := self._space.with_entries(message)) is None:
                return False
            self._log_needs.value = needs
        return True

    def _release_room(self) -> None:
        """Keep no room for entries that are applied, or that the core has rejected or replaced."""
        needs, applied, last = self._log_needs.value, self._newest.value.version, self._core.last_index
        kept = tuple([each for each in needs.set_aside if applied < each[0] <= last])
        self._log_needs.value = LogNeeds(kept, needs.is_stuck)

    def _heard_of_room(self, news: DiskFull) -> list[events.Event]:
        """If the disk is full and this node leads, hand leadership to a node that can still write."""
        if news.words is None:
            self._log_needs.value = LogNeeds(self._log_needs.value.set_aside, news.is_full)
            self._space.wake()
        else:
            self._left_behind = news.words
        if is_full := bool(self._log_needs.value.is_stuck or self._left_behind):
            words = self._left_behind or "its disk is full, so it accepts no writes until there is space"
            self._health.begins(Trouble.DISK_FULL, words)
        else:
            self._health.ends(Trouble.DISK_FULL)
        self._is_disk_full = is_full
        if is_full:
            self._unsent.append(RefuseViews(_disk_full()))
        return [events.TransferLeadership(None)] if is_full else []

    def _turned_away(self, message: TurnedAway) -> list[events.Event]:
        """Answer the proposer, and stop repeating its proposal."""
        reply = self._proposers.pop(message.proposal, None)
        if reply is None:
            return []
        reply.answer(TurnedAway(message.proposal, message.locks, not self._core.has_sent(message.proposal)))
        return [events.CancelProposal(message.proposal)]

    def _tick(self, abandoned: list[ProposalId]) -> list[events.Event]:
        self._tick_waits = False
        self._calm_ticks += 1
        self._published.is_idle = self._calm_ticks > ELECTION_TICKS
        steps: list[events.Event] = [events.Tick(), *self._forget_abandoned_reads()]
        if self._is_time_to_give_up():
            abandoned.extend(id_ for id_ in self._proposers if id_ in self._aged)
            steps.extend(self._give_up_reads())
            self._unsent.append(RefuseViews(_disk_full() if self._is_disk_full else _rejection(RejectReason.NO_LEADER)))
            self._aged = {*self._proposers, *self._readers}
        return steps

    def _forget_abandoned_reads(self) -> list[events.Event]:
        """Cancel reads that nobody waits for any more, so that they do not pile up while there is no leader."""
        dead = [token for token, replies in self._readers.items() if all(reply.abandoned for reply in replies)]
        for token in dead:
            del self._readers[token]
        return [events.CancelRead(token) for token in dead]

    def _is_time_to_give_up(self) -> bool:
        """Whether to fail the requests that have been waiting since this last returned True.

        This happens every `PATIENCE_TICKS` while there is no leader or the disk is full, since another node may work.
        """
        if self._published.leader_id is not None and not self._is_disk_full:
            self._leaderless_ticks = 0
            self._aged.clear()
            return False
        self._leaderless_ticks += 1
        return self._leaderless_ticks % PATIENCE_TICKS == 0

    def _give_up_reads(self) -> list[events.Event]:
        tokens = [token for token in self._readers if token in self._aged]
        for token in tokens:
            self._reject(Rejected(token, RejectReason.NO_LEADER))
        return [events.CancelRead(token) for token in tokens]

    # --- effects -----------------------------------------------------------------------------------------------------

    def _carry_out(self, effects: Effects) -> None:
        if effects.membership is not None:
            self._published.membership = effects.membership
            self._links.update(effects.membership)
            self._publish_members()
        for objection in effects.objections:
            self._streams[objection.sender](objection.reason)
        if effects.persist is not None:
            self._last_persist = effects.persist.number
            self._unpersisted.append(effects.persist)
            self._tracer.appended(effects.persist.entries, self._last_persist)
        if effects.committed:
            self._tracer.reached(Point.COMMITTED, effects.committed)
        # Send after the tracer has taken its notes, or a receiver's step could be dated before its cause.
        if effects.send:
            self._send(effects.send)
        self._loads += effects.load
        if self._checkpoint is not None:
            self._cut_log(self._checkpoint)
        if self._unpersisted or self._loads:
            self._hand_to_log_store()
        if effects.send_after_persist:
            self._held.append((self._last_persist, effects.send_after_persist))
        while self._held and self._held[0][0] <= self._durable:
            self._send(self._held.popleft()[1])
        if effects.committed or effects.read_ready:
            self._hand_over(effects)
        self._snapshot_work += effects.load_snapshot
        if effects.store_chunk is not None:
            self._snapshot_work.append(effects.store_chunk)
        if effects.install is not None:
            self._install = (self._last_persist, effects.install)
        for rejected in effects.rejected:
            self._reject(rejected)
        if effects.leader_change is not None:
            self._announce(effects.leader_change)
        if self._admitting is not None:
            self._locks.post(Appended(self._admitting, effects.admitted, self._core.last_index))
            self._admitting = None
        if effects.offered:
            self._locks.post(OfferProposals(effects.offered))
        self._operators.carry_out(effects)
        if effects.removed and not self._published.removed.is_set():
            log.error("this node was removed from the cluster", node=self._core.status().node_id)
            self._published.removed.set()

    def _publish_members(self) -> None:
        membership = self._published.membership
        known = {node: str(at) for node in membership.members if (at := self._links.address(node, membership))}
        self._published.known_members.value = KnownMembers(
            self._core.membership_index,
            tuple(known[node] for node in membership.voters if node in known),
            tuple(known[node] for node in membership.replicas if node in known),
            known.get(self._published.leader_id or 0, ""),
        )
        self._workers.announce()

    def _hand_to_log_store(self) -> None:
        """Send work to log_store. If its inbox is full, try again with the next messages, at the latest with a tick."""
        if self._unpersisted and not self._disk_is_busy:
            self._disk_is_busy = self._log_store.offer(AppendPersists(tuple(self._unpersisted)))
            if self._disk_is_busy:
                self._unpersisted.clear()
        while self._loads and self._log_store.offer(self._loads[0]):
            self._loads.popleft()

    def _cut_log(self, checkpoint: CheckpointDone) -> None:
        """After a checkpoint, delete the log entries that this node does not need and others are unlikely to."""
        index, kept_after = checkpoint.index, checkpoint.log_needed_after
        self._checkpoint = None
        others_want_after = self._core.log_wanted_after(self._space.unwaited_peers())
        needed_after = kept_after if others_want_after is None else min(kept_after, others_want_after)
        wanted_after = min(needed_after, index - self._log_margin_entries)
        self._loads.append(CutLog(wanted_after + 1, kept_after + 1, needed_after + 1, checkpoint.margin_bytes))

    def _hand_to_checkpointer(self) -> None:
        """Send work to checkpointer, after the entries for state_machine. If its inbox is full, try again as above."""
        work = self._snapshot_work
        if self._install is not None and self._install[0] <= self._durable:
            work.append(self._install[1])
            self._install = None
        while work and self._checkpointer.offer(work[0]):
            work.popleft()

    def _hand_over(self, effects: Effects) -> None:
        """Queue committed entries and reads for state_machine, with the replies that it will answer."""
        if effects.committed:
            replies: dict[LogIndex, Reply[Outcome | TurnedAway]] = {}
            if self._proposers:
                for entry in effects.committed:
                    reply = self._proposers.pop(entry.proposal_id, None)
                    if reply is not None:
                        replies[entry.index] = reply
            tell = self._ends_a_half(effects.committed)
            self._unsent.append(ApplyEntries(tuple(effects.committed), replies, tell))
        for ready in effects.read_ready:
            readers = self._readers.pop(ready.token)
            view = self._newest.at_least(ready.index)
            if view is None and self._is_disk_full:
                for reader in readers:
                    reader.answer(_disk_full())
            elif view is None:
                self._unsent.append(OpenViews(ready.index, tuple(readers)))
            else:
                for reader in readers:
                    reader.answer(view)

    def _ends_a_half(self, entries: list[Entry]) -> bool:
        """Whether these entries complete half of `MAX_UNAPPLIED_BYTES` since the last such message."""
        self._bytes_since_asked += sum([len(entry.payload) for entry in entries]) + ENTRY_OVERHEAD_BYTES * len(entries)
        if self._bytes_since_asked < MAX_UNAPPLIED_BYTES // 2:
            return False
        self._bytes_since_asked = 0
        self._unapplied_halves += 1
        return True

    def _send(self, sends: list[Send]) -> None:
        by_peer: dict[NodeId, list[Message]] = {}
        for send in sends:
            by_peer.setdefault(send.to, []).append(send.message)
        for peer, messages in by_peer.items():
            self._links.post(peer, tuple(messages))

    def _reject(self, rejected: Rejected) -> None:
        is_stuck = self._is_disk_full and rejected.reason is RejectReason.NO_LEADER
        error = _disk_full() if is_stuck else _rejection(rejected.reason)
        if isinstance(rejected.key, bytes):
            proposer = self._proposers.pop(rejected.key, None)
            if proposer is not None:
                proposer.answer(error)
        else:
            for reader in self._readers.pop(rejected.key, ()):
                reader.answer(error)

    def _answer_abandoned(self, abandoned: list[ProposalId], effects: Effects) -> None:
        """Answer abandoned proposals whose outcome is unknown.

        If the core has rejected the proposal, it was never in any log, and that answer says so. If this step commits
        it, state_machine will answer.
        """
        settled = {entry.proposal_id for entry in effects.committed} | {each.key for each in effects.rejected}
        for id_ in abandoned:
            if id_ not in settled and id_ in self._proposers:
                self._proposers.pop(id_).answer(self._unknown())

    def _unknown(self) -> OutcomeUnknownError:
        cause = "no quorum" if self._published.leader_id is None else "the cluster is slow"
        if self._is_disk_full:
            cause = "this node's disk is full"
        return OutcomeUnknownError(
            f"{cause}: the write was not confirmed in time and may still be applied",
            hint="Check whether it took effect before you run it again.",
        )

    def _announce(self, change: LeaderChange) -> None:
        is_heard = self._core.was_told_to_campaign or self._last_leader == change.leader
        silent = None if is_heard else self._last_leader
        members = tuple(self._published.membership.members)
        news = NewLeader(change.term, change.leader, self._core.last_index, members, silent)
        self._locks.post(news)
        self._front.post(news)
        if change.leader is not None:
            self._published.leader_changes += 1
            self._last_leader = change.leader
        log.info("leader", term=change.term, leader=change.leader, role=change.role.value)
        self._published.leader.value = change
        self._publish_members()

    def _refuse_all(self) -> None:
        """Answer all open requests, because the node is stopping."""
        stopping = ShuttingDownError.of_node()
        for handed_over in self._unsent:
            match handed_over:
                case ApplyEntries(replies=outcomes):
                    for outcome in outcomes.values():
                        outcome.answer(self._unknown())
                case OpenViews(replies=views):
                    for view in views:
                        view.answer(stopping)
        for proposer in self._proposers.values():
            proposer.answer(OutcomeUnknownError("the node stopped before the write was confirmed"))
        for readers in (*self._readers.values(), self._term_checks.stop()):
            for reader in readers:
                reader.answer(stopping)
        self._operators.refuse_all(stopping)
        for message in self._inbox.close():
            if isinstance(message, (ProposeAsk, ReadAsk, RaftStatusAsk, TransferAsk, ChangeAsk)):
                message.reply.answer(stopping)


def _is_routine(message: RaftMessage) -> bool:
    """Whether an idle node gets such messages too."""
    if isinstance(message, FromPeer):
        return _HEARTBEATS.issuperset(map(type, message.messages))
    return isinstance(message, (TickNow, RaftStatusAsk))


def _disk_full() -> DiskFullError:
    return DiskFullError(
        "this node's disk is full, so it accepts no writes and has no newer data to read",
        hint="The statement was not executed. Free space on the disk; meanwhile, use another node.",
    )


def _rejection(reason: RejectReason) -> MyNodeError:
    match reason:
        case RejectReason.NO_LEADER:
            return NoQuorumError(
                "no quorum: this node knows no leader that a majority follows",
                hint="The statement was not executed. Check the other nodes with `mynode status`, then send it again.",
            )
        case RejectReason.BUSY:
            return NodeBusyError("too many writes are waiting to be committed", hint="Send the statement again later.")
        case RejectReason.SHUTTING_DOWN:
            return ShuttingDownError.of_node()
        case _:
            assert_never(reason)
