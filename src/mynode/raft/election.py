"""Elections: timeouts and votes (section 5.2 and 5.4.1), pre-vote and stickiness (dissertation 9.6).

Pre-vote: a node first asks the others whether they would vote for it, and enters a new term only if a majority would.
Stickiness: a node that heard from a leader within the shortest election timeout refuses to vote, unless that leader
hands over. Together with check-quorum (`replication`), a leader stays exactly as long as a quorum hears it.

For example, node 3 is cut off from the leader, node 1, for a minute and then returns:

    without pre-vote   node 3 campaigned all the time and returns with term 40; node 1, in term 5, must step down
    with pre-vote      node 3 never won a pre-vote and returns with term 5; it hears node 1 and follows it
"""

from __future__ import annotations

from mynode.base.ids import NodeId
from mynode.raft.effects import Role
from mynode.raft.messages import VoteRequest, VoteResponse
from mynode.raft.state import NodeState


class Election:
    """Decides when to campaign, counts votes, and casts this node's vote.

    A node votes for any candidate with an up-to-date log, even if neither of them is a voter in this node's
    configuration: the candidate may have a newer one (dissertation 4.1). Only the candidate checks whose votes count.

    Invariants: a node's own vote counts only once it is durable.
    """

    def __init__(self, state: NodeState) -> None:
        self._state = state
        self._votes: set[NodeId] = set()
        self._seen_empty = {state.node_id}
        """The nodes that have asked or voted for an empty log; see `RaftConfig.founds_with_all`."""
        self._timeout = 0
        self._deadline = 0
        # A restarted node has forgotten its promises (see `lease`), so it acts as if it had just heard a leader.
        self._leader_heard_at = 0 if state.config.promise_ms else -state.config.election_ticks
        self._may_hurry = not state.config.promise_ms
        """Until it hears a leader, a node that has just started campaigns early: perhaps all nodes have restarted."""
        self._own_vote_persist: int | None = None
        self.restart_timer()

    # --- the timer ---------------------------------------------------------------------------------------------------

    def restart_timer(self) -> None:
        """Choose a random timeout of election_ticks to 2 * election_ticks - 1 ticks, or 1 if no other node can lead.

        Another node can lead if it is a voter in the newest committed configuration or in an uncommitted one.
        """
        state = self._state
        is_starting = state.term == 0 or (self._may_hurry and state.now < state.config.election_ticks)
        shortest = (is_starting and state.config.first_election_ticks) or state.config.election_ticks
        is_alone = all(list(each.voters) == [state.node_id] for each in state.memberships.counting(state.commit))
        self._timeout = 1 if is_alone else state.random.randrange(shortest, 2 * shortest)
        self._deadline = state.now + self._timeout

    def follow(self, leader: NodeId) -> None:
        """If this leader fails, its followers campaign in turn, a heartbeat apart, starting with the next higher id.

        Random timeouts would often all be long, or split the vote. They still decide if the first campaigns fail.
        """
        state, config = self._state, self._state.config
        self._may_hurry = False
        in_turn = sorted(state.membership.voters, key=lambda voter: (voter <= leader, voter))
        place = in_turn.index(state.node_id) if state.node_id in in_turn else len(in_turn)  # It may be promoted.
        self._timeout = config.election_ticks + (1 + place * config.heartbeat_ticks) % config.election_ticks

    def leader_heard(self) -> None:
        """Start the timeout again, with the same length."""
        self._leader_heard_at = self._state.now
        self._deadline = self._state.now + self._timeout

    def leader_lost(self) -> None:
        """The link to the leader broke, so its process has probably ended: campaign soon, and vote for others.

        If the leader is alive, it is heard again before the timeout, and the nodes that hear it refuse pre-votes. A
        node that promises leases waits for the whole timeout.
        """
        state, timeout = self._state, self._state.config.election_ticks
        if state.config.lease_reads or self.ticks_since_leader >= timeout:
            return
        self._leader_heard_at = state.now - timeout
        wait = max(1, self._timeout - timeout)
        self._deadline = min(self._deadline, state.now + state.config.heartbeat_ticks + wait)

    @property
    def ticks_since_leader(self) -> int:
        """Ticks since this node last heard from a leader, of any term."""
        return self._state.now - self._leader_heard_at

    @property
    def timed_out(self) -> bool:
        """Whether to campaign now; never while a snapshot is replacing the log or the disk is stuck."""
        state = self._state
        is_able = state.may_campaign and state.installing is None and not state.is_disk_stuck
        return state.now >= self._deadline and is_able

    @property
    def misses_leader(self) -> bool:
        """Whether this node is a replica, and has heard no leader for an election timeout."""
        state = self._state
        is_due = state.is_replica and not state.is_removed and state.now >= self._deadline
        return is_due and self.ticks_since_leader >= state.config.election_ticks

    # --- campaigning -------------------------------------------------------------------------------------------------

    def start_pre_vote(self) -> None:
        """Ask the voters whether they would vote for this node in the next term. The answers promise nothing."""
        state = self._state
        self._votes = {state.node_id}
        self.restart_timer()
        log = state.log
        for peer in self._other_voters():
            state.send(peer, VoteRequest(state.term + 1, log.last_index, log.last_term, pre_vote=True, transfer=False))

    def start_vote(self, *, transfer: bool) -> None:
        """Ask the voters for their votes in the term just entered, once this node's vote for itself is durable."""
        state = self._state
        self._votes = set()
        self._own_vote_persist = None
        self.restart_timer()
        request = VoteRequest(state.term, state.log.last_index, state.log.last_term, pre_vote=False, transfer=transfer)
        for peer in self._other_voters():
            state.send_after_persist(peer, request)

    def hard_state_handed(self, persist_number: int) -> None:
        """This persist carries the hard state: for a candidate, its vote for itself."""
        if self._state.role is Role.CANDIDATE and self._own_vote_persist is None:
            self._own_vote_persist = persist_number

    def persisted(self, persist_number: int) -> None:
        """This persist is durable. It may contain this node's vote for itself."""
        own = self._own_vote_persist
        if self._state.role is Role.CANDIDATE and own is not None and own <= persist_number:
            self._votes.add(self._state.node_id)

    def answered(self, voter: NodeId, response: VoteResponse) -> None:
        """Count a vote if it belongs to the running campaign."""
        state = self._state
        if not response.granted:
            return
        if response.pre_vote:
            current = state.role is Role.PRE_CANDIDATE and response.term == state.term + 1
        else:
            current = state.role is Role.CANDIDATE and response.term == state.term
        if current:
            self._votes.add(voter)
            if not state.log.last_index:
                self._seen_empty.add(voter)

    @property
    def won(self) -> bool:
        """Whether a majority has voted for this node, and it would not found a cluster in place of an existing one."""
        state = self._state
        needs_all = state.config.founds_with_all and not state.log.last_index
        return state.has_majority(self._votes) and (not needs_all or self._seen_empty >= {*state.membership.voters})

    def _other_voters(self) -> list[NodeId]:
        return [each for each in self._state.membership.voters if each != self._state.node_id]

    # --- voting ------------------------------------------------------------------------------------------------------

    def is_sticky(self, request: VoteRequest) -> bool:
        """Whether to ignore the request, because this node leads or has just heard from a leader.

        That may be the leader of an earlier term: a promise to it holds for its full time (see `lease`). Only the
        first term has no earlier one.
        """
        state = self._state
        if request.transfer or (request.term == 1 and state.leader is None):
            return False
        return state.role is Role.LEADER or self.ticks_since_leader < state.config.election_ticks

    def consider(self, candidate: NodeId, request: VoteRequest) -> None:
        """Answer a request of this term, or a pre-vote for a later term. A vote is sent once it is durable."""
        if not request.last_index:
            self._seen_empty.add(candidate)
        if request.pre_vote:
            granted = request.term > self._state.term and self._is_up_to_date(request)
            answer_term = request.term if granted else self._state.term
            self._state.send(candidate, VoteResponse(answer_term, pre_vote=True, granted=granted))
            return
        granted = self._state.voted_for in (None, candidate) and self._is_up_to_date(request)
        if granted and self._state.voted_for is None:
            self._state.voted_for = candidate
            self._state.hard_state_changed = True
        if granted:
            self.restart_timer()
        self._state.send_after_persist(candidate, VoteResponse(self._state.term, pre_vote=False, granted=granted))

    def refuse_stale(self, candidate: NodeId, request: VoteRequest) -> None:
        """The candidate is in an earlier term: tell it the current one."""
        self._state.send(candidate, VoteResponse(self._state.term, request.pre_vote, granted=False))

    def _is_up_to_date(self, request: VoteRequest) -> bool:
        log = self._state.log
        if not (request.last_index or self._state.may_found):
            return False
        if (request.last_term, request.last_index) < self._state.former_log.end:
            return False
        return (request.last_term, request.last_index) >= (log.last_term, log.last_index)
