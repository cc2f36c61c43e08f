"""Proposals: this node brings its clients' proposals into the leader's log, and repeats them until they are delivered.

A leader appends its own proposals; other nodes forward theirs to it. A proposal that is not in this node's log is sent
again when the leader changes, or when about an election timeout has passed, since the message was probably lost. So the
log may contain a proposal twice, and the state machine applies only the first. For example, with five nodes:

    node 2   forwards p to the leader, node 1, which appends it as entry 7, copies it to node 3, and dies
    node 3   becomes the leader, commits entry 7 and delivers it
    node 2   has no entry 7 yet, so it forwards p again, and node 3 appends it as entry 9
"""

from __future__ import annotations

import sys
from collections.abc import Iterable, Sequence

from mynode.base.ids import LogIndex, NodeId, ProposalId
from mynode.base.invariant import invariant
from mynode.base.limits import TIME_SAMPLE_MS
from mynode.raft.effects import ChangeRefused, Offered, Rejected, RejectReason
from mynode.raft.membership import ChangeRefusal, Membership, encode_membership
from mynode.raft.messages import Entry, EntryKind, ForwardProposals, Proposal
from mynode.raft.state import NodeState


class Proposals:
    """The proposals of this node's clients, and the ids of all proposals in this node's log that are not delivered.

    Invariants:
        - a proposal is either fresh (never sent or appended) or sent;
        - `_at_gate` holds the sent ones that were only ever offered to this node's own gate;
        - `_in_log` holds only ids of undelivered entries;
        - `_undelivered_bytes` is the payload of the undelivered entries from `_counted_from` on, which are those
          appended since this process started.
    """

    def __init__(self, state: NodeState) -> None:
        self._state = state
        self._fresh: dict[ProposalId, Proposal] = {}
        self._sent: dict[ProposalId, Proposal] = {}
        self._at_gate: set[ProposalId] = set()
        self._own_bytes = 0
        self._again: list[ProposalId] = []
        self._in_log: set[ProposalId] = set()
        self._undelivered_bytes = 0
        self._counted_from: LogIndex = state.log.last_index + 1
        self._aged: set[ProposalId] = set()
        self._next_sweep = state.config.election_ticks
        self._own_changes: set[ProposalId] = set()
        self._last_time_ms = 0
        """`Entry.time_ms` of the newest entry that this node appended as a leader."""

    # --- proposals of this node's clients ----------------------------------------------------------------------------

    def propose(self, proposals: Sequence[Proposal]) -> None:
        """Accept proposals of local clients; reject those that would exceed the bound of uncommitted bytes."""
        invariant(all(each.kind is not EntryKind.CONFIG for each in proposals), "members change by ChangeMembership")
        room = self._state.config.max_uncommitted_bytes - max(self._own_bytes, self._undelivered_bytes)
        for proposal in proposals:
            size = len(proposal.payload)
            if size > room:
                self._state.effects.rejected.append(Rejected(proposal.id, RejectReason.BUSY))
                continue
            room -= size
            self._own_bytes += size
            self._fresh[proposal.id] = proposal

    def cancel(self, id_: ProposalId) -> None:
        """Do not propose it again. If it was never sent or appended, reject it: it is certainly not executed."""
        fresh = self._fresh.pop(id_, None)
        if fresh is not None or id_ in self._at_gate:
            self._at_gate.discard(id_)
            self._state.effects.rejected.append(Rejected(id_, RejectReason.NO_LEADER))
        proposal = fresh or self._sent.pop(id_, None)
        if proposal is not None:
            self._own_bytes -= len(proposal.payload)

    def has_sent(self, id_: ProposalId) -> bool:
        """Whether the proposal may be in a log."""
        return id_ not in self._fresh and id_ not in self._at_gate

    def leader_changed(self) -> None:
        """Proposals sent to the old leader may be lost: repeat those that are not in this node's log."""
        self._again = list(self._sent)

    def tick(self) -> None:
        """Once per election timeout, repeat the proposals that were already waiting at the last check."""
        if self._state.now < self._next_sweep:
            return
        self._next_sweep = self._state.now + self._state.config.election_ticks
        self._again.extend(id_ for id_ in self._sent if id_ in self._aged)
        self._aged = set(self._sent)

    def _due(self) -> list[Proposal]:
        """Take the proposals to send now: fresh ones, and repetitions of those that are not in this node's log."""
        sent, in_log = self._sent, self._in_log
        due = [sent[id_] for id_ in dict.fromkeys(self._again) if id_ in sent and id_ not in in_log]
        due.extend(self._fresh.values())
        sent.update(self._fresh)
        self._fresh.clear()
        self._again.clear()
        return due

    def append_due(self) -> None:
        """This node leads: append its due proposals."""
        if self._fresh or self._again:
            if self._state.config.is_gated:
                self._at_gate.update(self._fresh)
            self._offer(self._state.node_id, self._due())

    def forward_due(self) -> None:
        """Another node leads: send it the due proposals, in messages of at most about `max_append_bytes`."""
        state = self._state
        leader = state.leader
        if leader is None or not (self._fresh or self._again):
            return
        chunk: list[Proposal] = []
        size = 0
        for proposal in self._due():
            self._at_gate.discard(proposal.id)
            if chunk and size + len(proposal.payload) > state.config.max_append_bytes:
                state.send(leader, ForwardProposals(state.term, tuple(chunk)))
                chunk, size = [], 0
            chunk.append(proposal)
            size += len(proposal.payload)
        if chunk:
            state.send(leader, ForwardProposals(state.term, tuple(chunk)))

    # --- the leader's log --------------------------------------------------------------------------------------------

    def append_forwarded(self, sender: NodeId, proposals: Sequence[Proposal]) -> None:
        """This node leads: append another node's proposals that are not in the log yet.

        While too many bytes are undelivered, all are dropped; the other node repeats them later.
        """
        if self._undelivered_bytes <= self._state.config.max_uncommitted_bytes:
            in_log = self._in_log
            new = [each for each in proposals if each.id not in in_log and each.kind is not EntryKind.CONFIG]
            self._offer(sender, new)

    def _offer(self, origin: NodeId, proposals: Sequence[Proposal]) -> None:
        state = self._state
        if not state.config.is_gated:
            self._append(proposals)
        else:
            state.effects.offered += [Offered(origin, proposal) for proposal in proposals]

    def admit(self, offered: Sequence[Offered], *, is_handing_over: bool) -> None:
        """This node leads: append what the gate has let through, unless it was cancelled or appended meanwhile."""
        own = self._state.node_id
        if is_handing_over:
            self._again += [each.proposal.id for each in offered if each.origin == own]
            return
        wanted = [each.proposal for each in offered if each.origin != own or each.proposal.id in self._sent]
        new = [proposal for proposal in wanted if proposal.id not in self._in_log]
        self._state.effects.admitted += new
        self._at_gate.difference_update([proposal.id for proposal in new])
        self._append(new)

    def append_first(self) -> None:
        """This node has become the leader: append the first entry of its term; see `Leadership.advance_commit`.

        The very first entry of a log is the cluster's initial configuration. So a node that has any part of the log, or
        a snapshot, takes the members from there and not from its own settings.
        """
        if self._state.memberships.newest_index:
            self._append_own(EntryKind.NOOP, b"", b"")
        else:
            self.append_incarnations()

    def append_incarnations(self) -> None:
        """This node leads: append the same configuration with what members have announced since."""
        known = self._state.known_membership()
        self._append_own(EntryKind.CONFIG, b"", encode_membership(known))

    def append_change(self, id_: ProposalId, membership: Membership) -> None:
        """This node leads: append a new configuration. If a later leader overwrites the entry, nobody repeats it."""
        self._own_changes.add(id_)
        self._append_own(EntryKind.CONFIG, id_, encode_membership(membership))

    def append_if_time_fell(self) -> None:
        """This node leads, and the cluster's clock was set back: log the new time, even if nobody writes."""
        if 0 < self._state.time_ms() < self._last_time_ms - TIME_SAMPLE_MS:
            self._append_own(EntryKind.NOOP, b"", b"")

    def _append_own(self, kind: EntryKind, id_: ProposalId, payload: bytes) -> None:
        log, time_ms = self._state.log, self._state.time_ms()
        self._last_time_ms = time_ms
        entry = Entry(self._state.term, log.last_index + 1, kind, id_, payload, time_ms)
        log.append([entry])
        self.appended([entry])
        self._state.config_appended([entry])

    def _append(self, proposals: Sequence[Proposal]) -> None:
        if not proposals:
            return
        state = self._state
        term, first, time_ms = state.term, state.log.last_index + 1, state.time_ms()
        self._last_time_ms = time_ms
        entries = [
            Entry(term, index, proposal.kind, proposal.id, proposal.payload, time_ms)
            for index, proposal in enumerate(proposals, first)
        ]
        state.log.append(entries)
        self.appended(entries)

    # --- changes of this node's log ----------------------------------------------------------------------------------

    def appended(self, entries: Iterable[Entry]) -> None:
        """These entries, with proposals of any node, are now in this node's log."""
        add = self._in_log.add
        size = 0
        for entry in entries:
            add(entry.proposal_id)
            size += len(entry.payload)
        self._undelivered_bytes += size

    def truncated(self, first: LogIndex, entries: Iterable[Entry]) -> None:
        """The log was truncated from `first` on: repeat this node's proposals among the removed `entries`.

        `entries` omits any that were not loaded after a restart; this process cannot have proposed those.
        """
        for entry in entries:
            self._in_log.discard(entry.proposal_id)
            if entry.proposal_id in self._sent:
                self._again.append(entry.proposal_id)
            if entry.proposal_id in self._own_changes:
                self._own_changes.discard(entry.proposal_id)
                refused = ChangeRefused(entry.proposal_id, ChangeRefusal.OVERTAKEN)
                self._state.effects.changes_refused.append(refused)
            if entry.index >= self._counted_from:
                self._undelivered_bytes -= len(entry.payload)
        # Entries that now replace older, uncounted ones are counted.
        self._counted_from = min(self._counted_from, first)

    def log_replaced(self) -> None:
        """A snapshot replaced the log. It does not show which proposals it includes, so repeat all of them."""
        self._in_log.clear()
        self._own_changes.clear()
        self._undelivered_bytes = 0
        self._counted_from = self._state.log.last_index + 1
        self._again = list(self._sent)

    def delivered(self, entries: Sequence[Entry]) -> None:
        """These entries go to the state machine, so their proposals need no repetition."""
        sent, discard = self._sent, self._in_log.discard
        if self._own_changes:
            self._own_changes -= {entry.proposal_id for entry in entries}
        for entry in entries:
            discard(entry.proposal_id)
            if entry.proposal_id in sent:
                del sent[entry.proposal_id]
                self._own_bytes -= len(entry.payload)
            if entry.index >= self._counted_from:
                self._undelivered_bytes -= len(entry.payload)

    def check_invariants(self, delivered_index: LogIndex) -> None:
        """Raise `InvariantViolation` if a stated invariant does not hold."""
        log = self._state.log
        first = max(delivered_index + 1, self._counted_from)
        if first >= log.tail_start:
            undelivered = log.entries_from(first, sys.maxsize, sys.maxsize)
            size = sum(len(entry.payload) for entry in undelivered)
            invariant(self._undelivered_bytes == size, "undelivered bytes are counted")
            ids = {entry.proposal_id for entry in undelivered}
            invariant(self._in_log <= ids, "ids noted as undelivered entries are in the log")
        own = [*self._fresh.values(), *self._sent.values()]
        invariant(self._own_bytes == sum(len(proposal.payload) for proposal in own), "own bytes are counted")
        invariant(not self._fresh.keys() & self._sent.keys(), "a proposal is fresh or sent")
