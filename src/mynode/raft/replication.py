"""The leader's part of one term: appends, heartbeats, commitment, check-quorum, handing over.

The paper describes replication in section 5.3 and commitment in 5.4.2. The dissertation describes pipelining and
parallel writes to the leader's own disk in 10.2, leadership transfer in 3.10 and check-quorum in 6.2. Messages may be
lost, duplicated and reordered: every answer is checked against what the leader knows, and `progress` finds out what to
send again.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable
from math import inf
from operator import attrgetter
from typing import Final

from msgspec.structs import replace

from mynode.base.ids import LogIndex, NodeId
from mynode.base.invariant import invariant
from mynode.raft.effects import PeerProgress, TransferRefusal, TransferRefused
from mynode.raft.events import EntriesLoaded
from mynode.raft.lease import Lease
from mynode.raft.log import take
from mynode.raft.membership import ChangeKind, ChangeRefusal, Membership, MembershipChange
from mynode.raft.messages import (
    AppendRequest,
    AppendResponse,
    Entry,
    Heartbeat,
    HeartbeatResponse,
    Removed,
    SnapshotResponse,
    TimeoutNow,
)
from mynode.raft.progress import Progress, ProgressState
from mynode.raft.snapshots import SnapshotSender
from mynode.raft.state import NodeState

_REPLICATE: Final = ProgressState.REPLICATE
_quickness: Final = attrgetter("answered_round", "nearness", "heard_at", "match_index")
"""Sorts peers by how soon they will probably answer a heartbeat."""


class Leadership:
    """Exists exactly while the node leads, so that no state outlives its term.

    Invariants:
        - the log's entries from `first_index` on are of this term, and no others are;
        - only entries of this term are committed by counting (Figure 8, see `advance_commit`);
        - a peer's match_index is at most the log's last_index;
        - each other member has a `Progress`; only voters count in a quorum.
    """

    def __init__(self, state: NodeState) -> None:
        self._state = state
        self.first_index: LogIndex = state.log.last_index + 1
        self.progress = {peer: Progress(peer, self.first_index, state.now) for peer in state.peers}
        self.newest_round = 0
        """The number of the last heartbeat round that has begun."""
        self.is_crowded = False
        """Whether many of its own clients wait for the next commit."""
        self._next_heartbeat = state.now + state.config.heartbeat_ticks
        self._next_sends = self._next_heartbeat
        """When followers that are not needed get entries again. Waiting reads postpone `_next_heartbeat` each tick."""
        self._commit_at_tick = state.commit
        self._turns = self._matches = 0
        self._transfer_to: NodeId | None = None
        self._transfer_until = 0
        self._transfer_told = False
        self._transfer_asked: list[NodeId | None] = []
        """The requests of operators that wait for the running transfer: each one's target, None for any."""
        self.snapshots = SnapshotSender(state)
        self._lease = Lease(state)
        self._leaving: dict[NodeId, LogIndex] = {}
        """Removed nodes, with the index of the configuration without them. They are told once it is committed."""

    # --- time --------------------------------------------------------------------------------------------------------

    def tick(self, *, is_last: bool) -> None:
        """Send heartbeats when they are due, and give up a transfer that takes too long.

        Of several ticks in one step, only the last one sends heartbeats.
        """
        state = self._state
        is_stalled, self._commit_at_tick = state.commit == self._commit_at_tick, state.commit
        is_due = state.now >= min(self._next_heartbeat, self._next_sends)
        if is_due:
            self._next_sends = state.now + state.config.heartbeat_ticks
        if is_stalled or is_due:
            most = state.config.unhurried_sends
            is_busy = any(progress.sends > most for progress in self.progress.values())
            for progress in self.progress.values():
                # While the leader stays busy, a follower that is not needed gets one message with each heartbeat.
                if is_stalled or not progress.has_had_turn:
                    progress.sends = min(progress.sends, most - 1) if is_busy else 0
                progress.has_had_turn = False
        if self._transfer_to is not None and state.now >= self._transfer_until:
            self._give_up_transfer(TransferRefusal.GIVEN_UP)
        if state.now >= self._next_heartbeat and is_last:
            self.send_heartbeats()

    @property
    def has_quorum(self) -> bool:
        """Whether a quorum, including this node if it votes, was heard from within an election timeout."""
        heard = [progress.peer for progress in self.progress.values() if self._was_heard(progress)]
        return self._state.has_majority([self._state.node_id, *heard])

    def send_heartbeats(self) -> int:
        """Begin a heartbeat round with all members and return its number.

        The answers prove that this node still leads, and show which earlier appends were lost.
        """
        self._next_heartbeat = self._state.now + self._state.config.heartbeat_ticks
        round_ = self._begin_round(self.progress.values())
        for progress in self.progress.values():
            progress.heartbeat_sent(round_, self._state.clock_ms or 0)
        self.snapshots.heartbeat_sent(round_)
        return round_

    def ask_quorum(self, asker: NodeId) -> int:
        """Begin a heartbeat round with just enough peers for a quorum with the asker, the quickest ones.

        If one of them has failed, the next round with all members confirms this one too.
        """
        return self._begin_round(self._quorum(_quickness, asker))

    def witnesses(self) -> list[NodeId]:
        """The peers that `ask_quorum` would ask for this node. Empty until an entry of this term is committed."""
        state = self._state
        return (
            [] if state.commit < self.first_index else [each.peer for each in self._quorum(_quickness, state.node_id)]
        )

    def _quorum(self, key: Callable[[Progress], tuple[int, ...]], known: NodeId | None = None) -> list[Progress]:
        """The voters with the highest keys, just enough to form a quorum with this node and the known one."""
        voters = self._state.membership.voters
        others = [progress for progress in self.progress.values() if progress.peer in voters and progress.peer != known]
        others.sort(key=key, reverse=True)
        return others[: max(0, self._state.quorum - (len(voters) - len(others)))]

    def _begin_round(self, peers: Iterable[Progress]) -> int:
        """A follower gets no entries to apply unless they are due; see `send_appends`."""
        state = self._state
        self.newest_round += 1
        self._lease.round_begins(self.newest_round)
        for progress in peers:
            commit = state.commit if self._is_in_a_hurry(progress) else progress.commit_sent
            progress.commit_sent = min(commit, progress.match_index)
            state.send(progress.peer, Heartbeat(state.term, progress.commit_sent, self.newest_round))
        return self.newest_round

    def round_is_confirmed(self, round_: int, asker: NodeId) -> bool:
        """Whether this node, the asker, and those that answered this round or a later one include a quorum."""
        answered = [progress.peer for progress in self.progress.values() if progress.answered_round >= round_]
        return self._state.has_majority([self._state.node_id, asker, *answered])

    @property
    def has_lease(self) -> bool:
        """Whether the promises of a quorum prove, without a new round, that this node still leads."""
        state = self._state
        if not state.config.lease_reads:
            return False
        voters = state.membership.voters
        promised = [progress.promised_round for progress in self.progress.values() if progress.peer in voters]
        if state.is_voter:
            promised.append(self.newest_round)
        promised.sort()
        return self._lease.holds(promised[len(promised) - state.quorum])

    def fresh_until_ms(self, *, has_lease: bool) -> float:
        """See `Standing`. A new leader does not know what is committed, and nobody can depose the only voter."""
        state = self._state
        if state.commit < self.first_index:
            return -inf
        if state.quorum == 1 and state.is_voter:
            return inf
        return self._lease.ends_ms if has_lease else -inf

    # --- answers -----------------------------------------------------------------------------------------------------

    def append_answered(self, peer: NodeId, response: AppendResponse) -> None:
        """The peer has durably accepted appends or an installed snapshot, or has rejected an append."""
        progress = self.progress.get(peer)
        if progress is None:
            return
        progress.heard_at = self._state.now
        log = self._state.log
        if response.accepted and progress.state is ProgressState.SNAPSHOT:
            self._snapshot_accepted(progress, min(response.match_index, log.last_index))
            return
        if response.accepted:
            if response.match_index > progress.match_index:
                progress.matched_as = self._matches = self._matches + 1
            progress.accepted(min(response.match_index, log.last_index))
            return
        hint = min(response.hint_index, log.last_index)
        progress.rejected(response.rejected_index, log.newest_of_term_at_most(hint, response.hint_term))

    def heartbeat_answered(self, peer: NodeId, response: HeartbeatResponse) -> None:
        """The peer confirms this leadership as of that heartbeat round, and shows what it has received."""
        progress = self.progress.get(peer)
        if progress is None:
            return
        progress.heartbeat_answered(response, self._state.now, self._state.clock_ms or 0)
        if self._lease.counts(response):
            progress.promised_round = max(progress.promised_round, response.round)
        self.snapshots.heartbeat_answered(peer, response.round)

    def snapshot_answered(self, peer: NodeId, response: SnapshotResponse) -> None:
        """The peer has stored a part of the snapshot."""
        if peer in self.progress:
            self.progress[peer].heard_at = self._state.now
            self.snapshots.answered(peer, response)

    def _snapshot_accepted(self, progress: Progress, match_index: LogIndex) -> None:
        """The follower holds everything up to `match_index`: appends continue there, if the log still reaches back."""
        if match_index >= self._state.log.base_index:
            self.snapshots.end(progress.peer)
            progress.snapshot_arrived(match_index)
        elif match_index >= self.snapshots.index(progress.peer):
            self._begin_snapshot(progress)

    def _begin_snapshot(self, progress: Progress) -> None:
        snapshot = self._state.snapshot
        invariant(snapshot is not None, "entries cut off the log are in a snapshot")
        if snapshot is not None:
            progress.needs_snapshot()
            self.snapshots.begin(progress.peer, snapshot)

    def unreachable(self, peer: NodeId) -> None:
        """The link to the peer broke: messages on their way may be lost."""
        if peer in self.progress:
            self.progress[peer].unreachable()

    def entries_loaded(self, event: EntriesLoaded) -> None:
        """Older entries came back from the log store. Dropped if the follower no longer needs them."""
        for progress in self.progress.values():
            if progress.load_generation == event.generation:
                progress.load_generation = None
                progress.loaded = event.entries

    def advance_commit(self) -> None:
        """Commit the entries that a quorum of voters, including this node's own disk, holds durably.

        Entries of earlier terms are not committed by counting, but along with the first one of this term (5.4.2).
        Figure 8 of the paper shows why (five nodes, an entry's term as superscript):

            1. Node 1 leads term 2 and writes 2² to nodes 1 and 2. Node 5 then leads term 3 and writes 2³ only to its
               own log.
            2. Node 1 leads again, in term 4, and copies 2² to node 3. A majority holds 2² now.
            3. If node 1 called that committed and died, node 5 could still win an election, since 3 is a later term
               than 2, and replace 2² by its 2³: a committed write would be lost.
            4. Once a majority also holds 3⁴, node 5 cannot win, so 2² and 3⁴ are safe together.
        """
        state = self._state
        if state.commit == state.log.last_index:
            return
        voters = state.membership.voters
        held = [progress.match_index for progress in self.progress.values() if progress.peer in voters]
        if state.is_voter:
            held.append(state.log.durable_index)
        held.sort()
        index = held[len(held) - state.quorum]
        if index > state.commit and index >= self.first_index:
            state.commit = index
            if self._leaving:
                self._tell_leaving()
            if self.is_crowded and self.progress:
                self._next_turn()

    def _next_turn(self) -> None:
        """Let the next follower have everything now, instead of with the next heartbeat; see `send_appends`."""
        self._turns, self.is_crowded = self._turns + 1, False
        progress = list(self.progress.values())[self._turns % len(self.progress)]
        progress.sends, progress.has_had_turn = min(progress.sends, self._state.config.unhurried_sends - 1), True

    # --- appends -----------------------------------------------------------------------------------------------------

    def has_clients(self, peer: NodeId) -> None:
        """The peer has forwarded a write or a read."""
        if peer in self.progress:
            self.progress[peer].has_clients_until = self._state.now + self._state.config.election_ticks

    def send_appends(self) -> None:
        """Send every follower the entries it may get now. Followers at the same index share one message object.

        A message costs much more than an entry in it. So a busy leader hurries only where somebody waits (the "thrifty"
        rule of Moraru et al. 2013). The other followers get everything with the next heartbeat. With five nodes:

        | follower                                    | gets entries       | gets the commit index              |
        |---------------------------------------------|--------------------|------------------------------------|
        | has clients, or takes over                  | at once            | at once                            |
        | one of the two quickest, which are a quorum | at once            | with the heartbeat                 |
        | any other                                   | with the heartbeat | with the heartbeat                 |

        With very many clients, a heartbeat would give all followers much to apply at once, and delay the next commit.
        So they take turns: after each commit, one applies its backlog while the leader is busy with these clients.

        If a quick follower fails, a tick passes without a commit. Then all get their entries, and another
        takes its place.
        """
        state = self._state
        requests: dict[LogIndex, AppendRequest] = {}
        sent, last_index = state.effects.send, state.log.last_index
        quorum: list[Progress] | None = None
        for progress in self.progress.values():
            has_news = progress.next_index <= last_index or progress.commit_sent < state.commit
            if not has_news and progress.state is _REPLICATE and not progress.ask_again:
                continue
            before = len(sent)
            if self._is_in_a_hurry(progress):
                self._send_appends_to(progress, requests, state.commit)
                self._send_commit(progress)
            elif (
                progress.next_index <= last_index
                and (progress.match_index >= state.commit or state.commit < self.first_index)  # as the quickest have
                and progress in (quorum := quorum or self._quorum(self._furthest))
            ):
                self._send_appends_to(progress, requests, min(state.commit, progress.commit_sent))
            progress.sends += len(sent) > before
        if self._transfer_to is not None:
            self._tell_successor(self._transfer_to)

    def _furthest(self, progress: Progress) -> tuple[int, ...]:
        """Sorts peers by how soon they will probably store an append. A near one with clients gets it anyway."""
        saves_a_message = progress.has_clients_until > self._state.now and not progress.nearness
        return progress.match_index, saves_a_message, -progress.matched_as

    def _is_in_a_hurry(self, progress: Progress) -> bool:
        """Whether the follower gets everything at once. This also holds if the leader is not busy, or the follower is
        catching up.
        """
        state = self._state
        return (
            progress.sends < state.config.unhurried_sends
            or progress.has_clients_until > state.now
            or progress.peer == self._transfer_to
            or progress.state is not _REPLICATE
            or progress.next_index
            < max(state.log.tail_start, state.log.last_index - state.config.caught_up_entries // 2)
        )

    def _send_appends_to(self, progress: Progress, requests: dict[LogIndex, AppendRequest], commit: LogIndex) -> None:
        state = self._state
        last_index = state.log.last_index
        while self._may_send(progress, last_index):
            request = self._next_append(progress, requests)
            if request is None:
                return
            state.send(progress.peer, request if commit == request.commit else replace(request, commit=commit))
            progress.ask_again = False
            progress.sent(request.prev_index + len(request.entries), commit)
        if progress.state is not _REPLICATE:
            return
        if progress.ask_again:
            progress.ask_again = False
            if progress.next_index <= state.log.base_index:
                self._begin_snapshot(progress)  # the window is full, and the log was cut beyond it
                return
            state.send(progress.peer, self._append_after(progress.next_index - 1, ()))

    def _send_commit(self, progress: Progress) -> None:
        state = self._state
        commit = min(state.commit, progress.match_index)
        if commit > progress.commit_sent and progress.state is _REPLICATE:
            progress.commit_sent = commit
            state.send(progress.peer, Heartbeat(state.term, commit, 0))

    def _may_send(self, progress: Progress, last_index: LogIndex) -> bool:
        if progress.state is _REPLICATE:
            return (
                progress.next_index <= last_index and len(progress.inflight) < self._state.config.max_inflight_appends
            )
        return progress.state is ProgressState.PROBE and not progress.probe_sent

    def _next_append(self, progress: Progress, requests: dict[LogIndex, AppendRequest]) -> AppendRequest | None:
        """The append from next_index on; None while its entries are being loaded. A probe is sent without entries."""
        log, config = self._state.log, self._state.config
        first = progress.next_index
        if first <= log.base_index:
            self._begin_snapshot(progress)
            return None
        if first >= log.tail_start:
            if first not in requests:
                entries = log.entries_from(first, config.max_append_entries, config.max_append_bytes)
                requests[first] = self._append_after(first - 1, entries)
            return requests[first]
        if progress.state is ProgressState.PROBE:
            return self._append_after(first - 1, ())
        loaded = progress.loaded
        if not loaded or not loaded[0].index <= first <= loaded[-1].index:
            progress.loaded = ()
            if progress.load_generation is None:
                progress.load_generation = self._state.load(first, log.tail_start - 1, config.max_load_bytes)
            return None
        offset = first - loaded[0].index
        return self._append_after(first - 1, take(loaded, offset, config.max_append_entries, config.max_append_bytes))

    def _append_after(self, prev_index: LogIndex, entries: tuple[Entry, ...]) -> AppendRequest:
        state = self._state
        return AppendRequest(state.term, prev_index, state.log.term_at(prev_index), state.commit, entries)

    # --- membership --------------------------------------------------------------------------------------------------

    @property
    def may_change(self) -> bool:
        """Whether a change of the members may begin.

        A new leader waits until an entry of its own term is committed. Otherwise two leaders could each change the same
        configuration and use majorities that do not overlap (Ongaro's correction of 2015).
        """
        state = self._state
        is_running = state.memberships.newest_index > state.commit or state.commit < self.first_index
        return not is_running and not self.is_handing_over

    def after(self, change: MembershipChange) -> Membership | ChangeRefusal:
        """The configuration after the change, or why the change cannot begin now."""
        state = self._state
        if not self.may_change:
            return ChangeRefusal.CHANGE_RUNNING
        after = state.membership.after(change)
        if isinstance(after, ChangeRefusal):
            return after
        if change.kind is ChangeKind.MOVE and state.addresses.get(change.node_id, "") not in ("", change.address):
            return ChangeRefusal.ELSEWHERE
        if change.kind is ChangeKind.PROMOTE:
            progress = self.progress[change.node_id]
            lacks = state.log.last_index - progress.match_index
            if not self._was_heard(progress) or progress.match_index == 0 or lacks > state.config.caught_up_entries:
                return ChangeRefusal.NOT_CAUGHT_UP
        alive = {state.node_id, *(each.peer for each in self.progress.values() if self._was_heard(each))}
        if len(after.voters.keys() & alive) < after.quorum:
            return ChangeRefusal.UNHEALTHY
        return after

    def _was_heard(self, progress: Progress) -> bool:
        """Whether the peer was heard from within the last election timeout."""
        return progress.heard_at > self._state.now - self._state.config.election_ticks

    def membership_changed(self) -> None:
        """A configuration was appended: new members start to receive the log, removed ones stop."""
        state = self._state
        for peer in state.peers:
            if peer not in self.progress:
                self.progress[peer] = Progress(peer, state.log.last_index + 1, state.now)
            self._leaving.pop(peer, None)
        for peer in self.progress.keys() - set(state.peers):
            del self.progress[peer]
            self.snapshots.end(peer)
            self._leaving[peer] = state.log.last_index
        if self._transfer_to is not None and self._transfer_to not in state.membership.voters:
            self._give_up_transfer(TransferRefusal.UNKNOWN_NODE)

    def _tell_leaving(self) -> None:
        state = self._state
        for peer, index in list(self._leaving.items()):
            if index <= state.commit:
                del self._leaving[peer]
                state.send(peer, Removed(state.term, index))

    def has_removed(self, node_id: NodeId) -> bool:
        """Whether the node is missing from the committed configuration, as far as this leader can know by now."""
        state = self._state
        is_settled = state.memberships.newest_index <= state.commit and state.commit >= self.first_index
        return is_settled and node_id not in state.membership.members

    @property
    def is_retired(self) -> bool:
        """Whether a configuration without this leader is committed."""
        return not self._state.is_voter and self._state.memberships.newest_index <= self._state.commit

    def successor(self) -> NodeId | None:
        """The recently heard voter with the longest log, and a near one of these; None if there is no other voter."""
        state = self._state
        voters = [each for each in self.progress.values() if each.peer in state.membership.voters]
        best = max(voters, key=lambda each: (self._was_heard(each), each.match_index, each.nearness), default=None)
        return None if best is None else best.peer

    # --- handing over ------------------------------------------------------------------------------------------------

    @property
    def is_handing_over(self) -> bool:
        """Whether a transfer is in progress. New proposals wait meanwhile, because the successor needs the whole
        log.
        """
        return self._transfer_to is not None

    def transfer(self, to: NodeId | None) -> None:
        """An operator asks for a transfer. Writes wait while it runs, so the target must be nearly up to date."""
        target = self.successor() if to is None else to
        refusal = self._refusal_of_transfer(target)
        if refusal is TransferRefusal.RUNNING and to is None:
            self._transfer_asked.append(None)
        elif refusal is not None:
            self._state.effects.transfers_refused.append(TransferRefused(to, refusal))
        else:
            self._transfer_asked.append(to)
            self.hand_over(target)

    def _refusal_of_transfer(self, to: NodeId | None) -> TransferRefusal | None:
        state = self._state
        if to is None:
            return TransferRefusal.NO_OTHER_VOTER
        if to == state.node_id:
            return TransferRefusal.LEADS_ALREADY
        if to not in state.membership.voters:
            return TransferRefusal.LEARNER if to in state.membership.members else TransferRefusal.UNKNOWN_NODE
        if self._transfer_to not in (None, to):
            return TransferRefusal.RUNNING
        progress = self.progress[to]
        if not self._was_heard(progress):
            return TransferRefusal.SILENT
        if state.log.last_index - progress.match_index > state.config.caught_up_entries:
            return TransferRefusal.NOT_CAUGHT_UP
        return None

    def _give_up_transfer(self, reason: TransferRefusal) -> None:
        self._transfer_to = None
        refused = [TransferRefused(asked, reason) for asked in self._transfer_asked]
        self._state.effects.transfers_refused.extend(refused)
        self._transfer_asked.clear()

    def hand_over(self, to: NodeId | None) -> None:
        """Bring the voter `to` (None: the most up-to-date one) up to date, then tell it to campaign. Has a timeout."""
        state = self._state
        if to is None:
            to = self.successor()
        if to is None or to not in self.progress or to not in state.membership.voters or to == self._transfer_to:
            return
        self._transfer_to = to
        self._transfer_until = state.now + state.config.election_ticks
        self._transfer_told = False

    def _tell_successor(self, to: NodeId) -> None:
        """Unless an operator has named the successor, choose the first voter to catch up: `to` may have a full disk."""
        if self._transfer_told:
            return
        best = None if any(self._transfer_asked) else self.successor()
        if best is not None and self.progress[best].match_index > self.progress[to].match_index:
            to = self._transfer_to = best
        if self.progress[to].match_index == self._state.log.last_index:
            self._transfer_told = True
            self._lease.give_up()
            self._state.send(to, TimeoutNow(self._state.term))

    # --- the log's cut -----------------------------------------------------------------------------------------------

    def log_wanted_after(self, ignored: Container[NodeId] = ()) -> LogIndex | None:
        """The index after which recently heard followers still need entries; None if there are no such followers.

        A follower that receives a snapshot needs the entries after the snapshot. If they were cut off, it would have to
        start over, and might never catch up with a busy leader.
        """
        oldest = self._state.now - self._state.config.follower_patience_ticks
        return min(
            (
                self.snapshots.index(each.peer) if each.state is ProgressState.SNAPSHOT else each.match_index
                for each in self.progress.values()
                if each.heard_at > oldest and each.peer not in ignored
            ),
            default=None,
        )

    # --- for people and tests ----------------------------------------------------------------------------------------

    def peer_progress(self) -> tuple[PeerProgress, ...]:
        """What this leader knows about each peer, for `RaftStatus`."""
        now = self._state.now
        return tuple(
            PeerProgress(each.peer, each.match_index, each.next_index, each.state.value, now - each.heard_at)
            for each in self.progress.values()
        )

    def check_invariants(self) -> None:
        """Raise `InvariantViolation` if a stated invariant does not hold."""
        state = self._state
        log = state.log
        if self.first_index > log.base_index:
            invariant(log.term_at(self.first_index) == state.term, "a leader's first entry is of its term")
            invariant(log.term_at(self.first_index - 1) < state.term, "earlier entries are of earlier terms")
        invariant(self.progress.keys() == set(state.peers), "every other member has a `Progress`")
        invariant(log.last_term == state.term, "a leader's newest entry is of its term")
        for progress in self.progress.values():
            progress.check_invariants()
            invariant(progress.match_index <= log.last_index, "a follower matches what the leader has")
            invariant(progress.next_index <= log.last_index + 1, "nothing was sent that is not in the log")
            invariant(
                len(progress.inflight) <= state.config.max_inflight_appends, "the appends in flight fit the window"
            )
