"""`RaftCore`: one node's consensus as a state machine that takes events and returns effects.

The core dispatches events, changes roles and terms, and finishes each step. The rest is in its parts:

| part | holds | source |
|---|---|---|
| `admission` | which messages a correct node could have sent | |
| `state` | term, vote, role, commit index, the tick count | Figure 2 |
| `log` | the newest entries, all terms, what is durable | section 5.3 |
| `election` | timeouts, votes, pre-vote, stickiness | section 5.2, 5.4.1; dissertation 9.6 |
| `receiver` | a follower's appends, conflicts and hints | section 5.3 |
| `replication` | a leader's appends, commitment, check-quorum | section 5.3, 5.4.2; dissertation 6.2, 10.2 |
| `progress` | what a leader knows about one follower | section 5.3 |
| `membership` | the voters, learners and replicas, and how they change | dissertation chapter 4 |
| `snapshots` | the state, sent to followers that need entries older than the log | section 7; dissertation chapter 5 |
| `proposals` | clients' proposals until they are delivered | section 8 |
| `read_index` | linearizable reads | section 8; dissertation 6.4 |
| `lease` | optional reads without a heartbeat round | dissertation 6.4.1 |
| `delivery` | hands committed entries to the state machine | section 5.3 |
| `roles` | the table of role transitions | Figure 4 |

A step takes a batch of events, so that their costs are shared: at its end each follower gets one append for all new
entries, one persist covers everything that must become durable, and one acknowledgement answers all appends.

For example, a client writes through node 1, the leader of three nodes. Each line is one step of one node:

    node 1   Propose(x)                  →  send AppendRequest(x) to 2 and 3; persist x
    node 2   Receive(AppendRequest(x))   →  persist x; once that is durable, send AppendResponse
    node 1   Persisted                   →  nothing: x is durable on one node of three
    node 1   Receive(AppendResponse)     →  x is committed: deliver it; tell 2 and 3 the new commit index
"""

from __future__ import annotations

from collections.abc import Callable, Container, Sequence
from math import inf
from random import Random
from typing import assert_never

from mynode.base.ids import LogIndex, NodeId, ProposalId, Term
from mynode.base.invariant import invariant
from mynode.raft.admission import objection
from mynode.raft.config import RaftConfig, Restored
from mynode.raft.delivery import Delivery
from mynode.raft.effects import (
    ChangeRefused,
    Effects,
    HardState,
    LeaderChange,
    Objection,
    PeerProgress,
    Persist,
    RaftStatus,
    Role,
    Snapshot,
    Standing,
    TransferRefusal,
    TransferRefused,
)
from mynode.raft.election import Election
from mynode.raft.events import (
    Admit,
    AllowFounding,
    CancelProposal,
    CancelRead,
    ChangeMembership,
    Compacted,
    DeliveryPaused,
    EntriesLoaded,
    Event,
    PeerIntroduced,
    PeerUnreachable,
    Persisted,
    Propose,
    ReadIndex,
    Receive,
    SnapshotInstalled,
    SnapshotLoaded,
    SnapshotStored,
    SnapshotTaken,
    Tick,
    TransferLeadership,
)
from mynode.raft.membership import ChangeRefusal, Membership
from mynode.raft.messages import (
    AppendRequest,
    AppendResponse,
    ForwardProposals,
    Heartbeat,
    HeartbeatResponse,
    Message,
    ReadIndexRequest,
    ReadIndexResponse,
    Removed,
    SnapshotChunk,
    SnapshotResponse,
    TimeoutNow,
    VoteRequest,
    VoteResponse,
    WitnessedReadRequest,
)
from mynode.raft.proposals import Proposals
from mynode.raft.read_index import LocalReads, ReadRounds
from mynode.raft.receiver import AppendReceiver
from mynode.raft.replication import Leadership
from mynode.raft.roles import Cause, next_role
from mynode.raft.snapshots import SnapshotReceiver
from mynode.raft.state import NodeState


class RaftCore:
    """One member of a Raft cluster, or a node that waits to become one.

    Args:
        config: this node, the first voters, and limits.
        restored: the contents of the log store and the state machine at the start.
        random: for election timeouts and tokens. With a seed, a run can be repeated.

    Invariants:
        - a leadership and its read rounds exist exactly while the role is leader;
        - the term never decreases, and is at least the newest entry's;
        - commit <= last index; delivered entries are committed, and durable on this node;
        - the invariants of all parts.
    """

    def __init__(self, config: RaftConfig, restored: Restored, random: Random) -> None:
        self._state = NodeState(config, restored, random)
        self._election = Election(self._state)
        self._proposals = Proposals(self._state)
        self._receiver = AppendReceiver(self._state, self._proposals)
        self._reads = LocalReads(self._state)
        self._delivery = Delivery(self._state, self._proposals, restored.applied_index)
        self._snapshots = SnapshotReceiver(self._state, self._receiver, self._proposals, self._delivery)
        self._leadership: Leadership | None = None
        self._rounds: ReadRounds | None = None
        self._persist_number = 0
        self._term_before: Term = self._state.term
        """The term when the running step began."""
        self._announced: tuple[Term, Role, NodeId | None] = (self._state.term, Role.FOLLOWER, None)
        self.was_told_to_campaign = False
        """Whether this node's last campaign was a transfer. If not, a majority had ceased to hear from a leader."""

    def step(
        self,
        events: Sequence[Event],
        clock_ms: float | None = None,
        time_ms: Callable[[], int] = lambda: 0,
    ) -> Effects:
        """Process events in order, ticks last, and return what the caller must do; see `Effects`.

        `clock_ms` is read after the events arrived, from a clock that also runs while the machine sleeps. Only leases
        rely on it; a leader also uses it to prefer near followers. `time_ms()` becomes `Entry.time_ms` of entries that
        a leader appends; no decision depends on it.
        """
        effects = self._state.effects = Effects()
        self._term_before = self._state.term
        self._state.clock_ms = clock_ms
        self._state.time_ms = time_ms
        ticks = 0
        for event in events:
            match event:
                case Receive():
                    self._receive(event.sender, event.message)
                case ReadIndex():
                    self._reads.add(event.token)
                case Persisted():
                    self._persisted(event.number)
                case Propose():
                    self._proposals.propose(event.proposals)
                    if event.is_crowded and self._leadership is not None:
                        self._leadership.is_crowded = True
                case Admit(term, offered):
                    if self._leadership is not None and term == self._state.term:
                        self._proposals.admit(offered, is_handing_over=self._leadership.is_handing_over)
                case DeliveryPaused(paused):
                    self._delivery.paused = paused
                case Tick():
                    ticks += 1
                case CancelProposal(id_):
                    self._proposals.cancel(id_)
                case CancelRead(token):
                    self._cancel_read(token)
                case EntriesLoaded():
                    self._delivery.entries_loaded(event)
                    if self._leadership is not None:
                        self._leadership.entries_loaded(event)
                case PeerUnreachable(peer):
                    if self._leadership is not None:
                        self._leadership.unreachable(peer)
                    elif peer == self._state.leader:
                        self._election.leader_lost()
                    self._reads.unreachable(peer)
                case PeerIntroduced(peer, incarnation, address):
                    self._state.introduced(peer, incarnation, address)
                case AllowFounding():
                    self._state.may_found = True
                    self._election.restart_timer()
                case TransferLeadership(to):
                    self._transfer(to)
                case ChangeMembership():
                    self._change_membership(event)
                case _:
                    self._snapshot_event(event)
        # A node that was stalled finds ticks and its leader's heartbeats waiting. The heartbeats must count first, or
        # the node would campaign against a healthy leader.
        for left in reversed(range(ticks)):
            self._tick(is_last=not left)
        self._finish()
        return effects

    @property
    def membership(self) -> Membership:
        """The configuration in use: the newest in the log, committed or not."""
        return self._state.membership

    @property
    def membership_index(self) -> LogIndex:
        """The index of the entry that contains `membership`."""
        return self._state.memberships.newest_index

    @property
    def last_index(self) -> LogIndex:
        """The end of the log."""
        return self._state.log.last_index

    def has_sent(self, proposal: ProposalId) -> bool:
        """Whether a proposal of this node may be in a log."""
        return self._proposals.has_sent(proposal)

    def standing(self) -> Standing:
        """Where this node stands now."""
        state, log = self._state, self._state.log
        role = state.role
        if role is Role.FOLLOWER and not state.is_voter:
            role = Role.REPLICA if state.is_replica else Role.LEARNER
        has_lease, until_ms = False, -inf
        if (leadership := self._leadership) is not None:
            has_lease = leadership.has_lease
            until_ms = leadership.fresh_until_ms(has_lease=has_lease)
        return Standing(
            role, state.term, state.commit, log.last_index, log.last_term, log.durable_index, has_lease, until_ms
        )

    def witnesses(self) -> list[NodeId]:
        """Followers whose present terms prove that `Standing.commit` is a read index; empty if each read must ask.

        This holds until `Effects.leader_change` or `Effects.membership`. With leases, rounds must also renew them.
        """
        leadership = self._leadership
        return [] if leadership is None or self._state.config.lease_reads else leadership.witnesses()

    def status(self) -> RaftStatus:
        """What this node knows now, for operators and tests."""
        state, log = self._state, self._state.log
        if self._leadership is not None:
            peers = self._leadership.peer_progress()
        else:
            silent = self._election.ticks_since_leader
            peers = tuple(
                PeerProgress(peer, 0, 0, "", silent if peer == state.leader else None) for peer in state.peers
            )
        return RaftStatus(
            node_id=state.node_id,
            term=state.term,
            role=self.standing().role,
            leader=state.leader,
            commit=state.commit,
            first_index=log.base_index + 1,
            last_index=log.last_index,
            peers=peers,
            membership=state.membership,
            membership_index=state.memberships.newest_index,
            last_term=log.last_term,
            durable_index=log.durable_index,
            snapshot_index=0 if state.snapshot is None else state.snapshot.index,
        )

    def quiet_ticks(self) -> int:
        """How long an idle node can do without ticks: no election begins meanwhile, here or for lack of heartbeats."""
        timeout = self._state.config.election_ticks
        if self._leadership is not None:
            return 2 * timeout // 5  # One heartbeat can be lost.
        return 0 if self._state.leader is None else timeout - self._election.ticks_since_leader - 1

    def has_lease(self) -> bool:
        """Whether this node led with a lease at its last step, for operators."""
        return self._leadership is not None and self._leadership.has_lease

    def log_wanted_after(self, ignored: Container[NodeId] = ()) -> LogIndex | None:
        """See `Leadership.log_wanted_after`; None if this node does not lead."""
        return None if self._leadership is None else self._leadership.log_wanted_after(ignored)

    # --- messages ----------------------------------------------------------------------------------------------------

    def _receive(self, sender: NodeId, message: Message) -> None:
        state = self._state
        reason = objection(state, self._term_before, self._leadership, sender, message)
        if reason is not None:
            state.effects.objections.append(Objection(sender, reason))
            return
        if sender == state.node_id or (isinstance(message, VoteRequest) and self._tell_removed(sender, message)):
            return
        if message.term < state.term and not isinstance(message, ForwardProposals):  # valid in any term
            self._receive_from_earlier_term(sender, message)
            return
        if message.term > state.term and self._is_term_to_enter(message):
            self._enter_term(message.term)
        if self._leadership is not None and isinstance(message, (ForwardProposals, ReadIndexRequest)):
            self._leadership.has_clients(sender)
        match message:
            case AppendRequest() if self._builds_on_former_log(message):
                self._enter_term(state.term + 1)
            case AppendRequest():
                self._hear_leader(sender)
                self._receiver.append(sender, message)
            case AppendResponse():
                if self._leadership is not None:
                    self._leadership.append_answered(sender, message)
            case Heartbeat():
                self._hear_leader(sender)
                self._receiver.heartbeat(sender, message)
            case HeartbeatResponse():
                if self._leadership is not None:
                    self._leadership.heartbeat_answered(sender, message)
            case ForwardProposals(_, proposals):
                if self._leadership is not None and not self._leadership.is_handing_over:
                    self._proposals.append_forwarded(sender, proposals)
            case ReadIndexRequest():
                self._asked_for_read_index(sender, message)
            case ReadIndexResponse():
                self._reads.answered(sender, message)
            case VoteRequest():
                if not self._election.is_sticky(message):
                    self._election.consider(sender, message)
            case VoteResponse():
                self._election.answered(sender, message)
                self._count_votes()
            case TimeoutNow():
                if self._may_be_told_to_campaign:
                    self._campaign(Cause.TOLD_TO_CAMPAIGN, transfer=True)
            case SnapshotChunk():
                self._hear_leader(sender)
                self._snapshots.chunk(sender, message)
            case SnapshotResponse():
                if self._leadership is not None:
                    self._leadership.snapshot_answered(sender, message)
            case Removed(_, index):
                self._hear_leader(sender)
                self._told_removed(index)
            case _:
                assert_never(message)

    def _builds_on_former_log(self, request: AppendRequest) -> bool:
        """Whether the leader may count on entries that this node has acknowledged in this term, and then given up.

        Usually it goes on sending its snapshot. But if a late acknowledgement has stopped that, it would never send
        those entries again. Only a new term makes it forget what it knows about this node.
        """
        state, former = self._state, self._state.former_log
        return state.term == former.term and state.log.last_index < min(request.prev_index, former.last_index)

    def _is_term_to_enter(self, message: Message) -> bool:
        """Whether a message of a later term moves this node into that term.

        Pre-votes do not, because nobody has entered their term yet. Nor does a candidate, while this node still hears
        its leader.
        """
        match message:
            case VoteRequest():
                return not message.pre_vote and not self._election.is_sticky(message)
            case VoteResponse():
                return not (message.pre_vote and message.granted)
            case _:
                return True

    def _receive_from_earlier_term(self, sender: NodeId, message: Message) -> None:
        """Refuse requests, which tells the sender the current term. Ignore answers, which are out of date."""
        match message:
            case VoteRequest():
                self._election.refuse_stale(sender, message)
            case AppendRequest() | Heartbeat() | SnapshotChunk():
                self._receiver.refuse_stale(sender, message)
            case ReadIndexRequest():
                self._state.send(sender, ReadIndexResponse(self._state.term, message.token, 0))
            case _:
                pass

    def _asked_for_read_index(self, sender: NodeId, request: ReadIndexRequest) -> None:
        if self._rounds is None:
            self._state.send(sender, ReadIndexResponse(self._state.term, request.token, 0))
        else:
            self._rounds.ask(sender, request.token, request.witnesses if type(request) is WitnessedReadRequest else ())

    # --- leadership transfer and membership --------------------------------------------------------------------------

    def _transfer(self, to: NodeId | None) -> None:
        if self._leadership is None:
            refusals = self._state.effects.transfers_refused
            refusals.append(TransferRefused(to, TransferRefusal.NOT_LEADER))
        else:
            self._leadership.transfer(to)

    @property
    def _may_be_told_to_campaign(self) -> bool:
        state = self._state
        is_able = state.may_campaign and state.installing is None and not state.is_disk_stuck
        return is_able and state.role in (Role.FOLLOWER, Role.PRE_CANDIDATE)

    def _change_membership(self, event: ChangeMembership) -> None:
        """The leader appends the changed configuration, and uses it from then on (dissertation 4.1)."""
        state, leadership = self._state, self._leadership
        if leadership is None:
            state.effects.changes_refused.append(ChangeRefused(event.id, ChangeRefusal.NOT_LEADER))
            return
        after = leadership.after(event.change)
        if isinstance(after, ChangeRefusal):
            state.effects.changes_refused.append(ChangeRefused(event.id, after))
            return
        self._proposals.append_change(event.id, after)
        leadership.membership_changed()

    def _tell_removed(self, sender: NodeId, message: VoteRequest) -> bool:
        """A node that was removed while it was cut off asks for votes. Tell it that it was removed."""
        leadership = self._leadership
        if leadership is None or message.transfer:
            return False
        if not leadership.has_removed(sender):
            return False
        self._state.send(sender, Removed(self._state.term, self._state.memberships.newest_index))
        return True

    def _told_removed(self, index: LogIndex) -> None:
        """Leave, unless this node has a newer configuration, in which it may have been added again."""
        state = self._state
        newest = state.memberships.newest_index
        if index > newest or (index == newest and state.node_id not in state.membership.members):
            self._leave()

    def _leave(self) -> None:
        self._state.is_removed = True
        self._state.effects.removed = True

    def _retire(self) -> None:
        """This leader is removed or demoted: the most up-to-date voter takes over at once (dissertation 4.2.2)."""
        if self._leadership is not None:
            successor = self._leadership.successor()
            if successor is not None:
                self._state.send(successor, TimeoutNow(self._state.term))
        self._step_down(Cause.REMOVED)
        if not self._state.is_replica:
            self._leave()

    # --- snapshots ---------------------------------------------------------------------------------------------------

    def _snapshot_event(
        self, event: SnapshotTaken | Compacted | SnapshotLoaded | SnapshotStored | SnapshotInstalled
    ) -> None:
        state = self._state
        match event:
            case SnapshotTaken(index):
                if state.snapshot is None or index > state.snapshot.index:
                    invariant(index <= self._delivery.delivered_index, "a snapshot holds delivered entries only")
                    membership = state.memberships.at(index)
                    invariant(bool(membership.voters), "a log begins with a configuration")
                    state.snapshot = Snapshot(index, state.log.term_at(index), membership)
                    state.memberships.forget_before(index)
            case Compacted(first_index):
                newest = 0 if state.snapshot is None else state.snapshot.index
                invariant(first_index <= newest + 1, "entries cut off the log are in a snapshot")
                state.log.compact(first_index)
            case SnapshotLoaded():
                if self._leadership is not None:
                    self._leadership.snapshots.loaded(event)
            case SnapshotStored():
                self._snapshots.stored(event)
            case SnapshotInstalled():
                self._snapshots.installed(event)
            case _:
                assert_never(event)

    # --- other events ------------------------------------------------------------------------------------------------

    def _tick(self, *, is_last: bool) -> None:
        state = self._state
        state.now += 1
        self._proposals.tick()
        self._reads.tick()
        if self._leadership is None:
            if self._election.timed_out:
                self._begin_pre_vote()
            elif self._election.misses_leader:
                self._look_for_leader()
            return
        self._leadership.tick(is_last=is_last)
        self._proposals.append_if_time_fell()
        if state.is_disk_stuck:
            self._leadership.hand_over(None)
        if self._rounds is not None:
            self._rounds.tick()
        if not self._leadership.has_quorum:
            self._step_down(Cause.QUORUM_LOST)

    def _persisted(self, number: int) -> None:
        self._state.disk_silent_since = self._state.now if number < self._persist_number else None
        self._state.log.persisted(number)
        self._election.persisted(number)
        self._count_votes()

    def _cancel_read(self, token: int) -> None:
        self._reads.cancel(token)
        if self._rounds is not None:
            self._rounds.cancel(token)
        effects = self._state.effects
        effects.read_ready = [ready for ready in effects.read_ready if ready.token != token]

    # --- roles and terms ---------------------------------------------------------------------------------------------

    def _enter_term(self, term: Term) -> None:
        """A message shows a later term: become a follower in that term, with no vote cast and no leader known yet."""
        if self._state.role is Role.LEADER:
            self._step_down(Cause.HIGHER_TERM)
        else:
            self._state.role = next_role(self._state.role, Cause.HIGHER_TERM)
        is_first = self._state.term == 0
        self._begin_term(term, voted_for=None)
        if is_first and self._state.config.first_election_ticks:
            self._election.restart_timer()

    def _begin_term(self, term: Term, voted_for: NodeId | None) -> None:
        state = self._state
        state.term = term
        state.voted_for = voted_for
        state.hard_state_changed = True
        self._receiver.new_term()
        self._set_leader(None)

    def _set_leader(self, leader: NodeId | None) -> None:
        """The leader or the term changed: requests sent to the old leader are sent again."""
        self._state.leader = leader
        self._reads.start_over()
        self._proposals.leader_changed()

    def _hear_leader(self, leader: NodeId) -> None:
        """This term's leader sent a message. A term has at most one leader (Election Safety, Figure 3)."""
        state = self._state
        if state.leader is None:
            state.role = next_role(state.role, Cause.LEADER_HEARD)
            self._set_leader(leader)
            self._election.follow(leader)
        invariant(state.leader == leader, "a term has one leader")
        self._election.leader_heard()

    def _begin_pre_vote(self) -> None:
        self._state.role = next_role(self._state.role, Cause.ELECTION_TIMEOUT)
        self._set_leader(None)
        self._election.start_pre_vote()
        self._count_votes()

    def _look_for_leader(self) -> None:
        """A replica forgets a silent leader, so that its clients go elsewhere.

        It asks for pre-votes, but stays a follower and counts none. If it has been removed, the leader answers so.
        """
        self._set_leader(None)
        self._election.start_pre_vote()

    def _campaign(self, cause: Cause, *, transfer: bool) -> None:
        """Enter a new term as its candidate, with this node's own vote (section 5.2)."""
        state = self._state
        state.role = next_role(state.role, cause)
        self._begin_term(state.term + 1, voted_for=state.node_id)
        self.was_told_to_campaign = transfer
        self._election.start_vote(transfer=transfer)

    def _count_votes(self) -> None:
        role = self._state.role
        if role is Role.PRE_CANDIDATE and self._election.won:
            self._campaign(Cause.PRE_VOTES_WON, transfer=False)
        elif role is Role.CANDIDATE and self._election.won:
            self._become_leader()

    def _become_leader(self) -> None:
        state = self._state
        state.role = next_role(state.role, Cause.VOTES_WON)
        self._leadership = Leadership(state)
        self._rounds = ReadRounds(state, self._leadership)
        self._proposals.append_first()
        self._set_leader(state.node_id)

    def _step_down(self, cause: Cause) -> None:
        state = self._state
        state.role = next_role(state.role, cause)
        if self._rounds is not None:
            self._reads.put_back(self._rounds.own_tokens())
        self._leadership = None
        self._rounds = None
        self._election.restart_timer()
        self._set_leader(None)

    # --- the end of a step -------------------------------------------------------------------------------------------

    def _finish(self) -> None:
        state = self._state
        leadership, rounds = self._leadership, self._rounds
        if leadership is not None and rounds is not None:
            if not leadership.is_handing_over:
                self._proposals.append_due()
            if state.unrecorded and leadership.may_change:
                self._proposals.append_incarnations()
            leadership.advance_commit()
            self._reads.ask(rounds)
            rounds.confirm()
            leadership.send_appends()
            if leadership.is_retired:
                self._retire()
        else:
            self._proposals.forward_due()
            self._reads.ask_leader()
            self._receiver.acknowledge()
        if state.is_struck and not state.is_removed and state.memberships.newest_index <= state.commit:
            self._leave()
        self._persist()
        self._delivery.deliver()
        state.log.trim(state.commit)
        view = (state.term, state.role, state.leader)
        if view != self._announced:
            self._announced = view
            state.effects.leader_change = LeaderChange(*view)

    def _persist(self) -> None:
        """Ask for one persist of everything that is new: term and vote, and entries."""
        state = self._state
        if not state.hard_state_changed and not state.log.has_unpersisted:
            return
        self._persist_number += 1
        if state.disk_silent_since is None:
            state.disk_silent_since = state.now
        hard_state: HardState | None = None
        if state.hard_state_changed:
            hard_state = HardState(state.term, state.voted_for)
            state.hard_state_changed = False
            self._election.hard_state_handed(self._persist_number)
        entries = state.log.take_unpersisted(self._persist_number)
        state.effects.persist = Persist(self._persist_number, hard_state, entries)

    def check_invariants(self) -> None:
        """Raise `InvariantViolation` if a stated invariant does not hold. For tests: it walks the log's whole tail."""
        state, log = self._state, self._state.log
        log.check_invariants()
        state.memberships.check_invariants()
        self._proposals.check_invariants(self._delivery.delivered_index)
        self._delivery.check_invariants()
        leads = state.role is Role.LEADER
        invariant((self._leadership is not None) == leads == (self._rounds is not None), "only a leader leads")
        invariant((state.leader == state.node_id) == leads, "a node names itself as the leader only while it leads")
        invariant(log.last_term <= state.term, "no entry is of a later term")
        invariant(state.commit <= log.last_index, "committed entries are in the log")
        if self._leadership is not None:
            self._leadership.check_invariants()
