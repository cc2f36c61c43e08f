"""Snapshots for followers whose next entries were cut off the leader's log (section 7, dissertation chapter 5).

The leader first asks how much of its snapshot the follower has stored. Then it sends the rest in chunks, each after the
last one was stored. So both sides need little memory, and after a lost message or a restart they continue where they
stopped. For example, a snapshot of 10 MiB, after the follower restarted in the middle:

    leader     chunk without data: how much do you have? ─►          ─► bytes 6 to 7 MiB ─► …  the last chunk ─►
    follower                                          "6 MiB" ─►           "7 MiB" ─►   …      installs the snapshot

The bytes are opaque here; effects read, store and install them.
"""

from __future__ import annotations

from mynode.base.ids import LogIndex, NodeId
from mynode.raft.delivery import Delivery
from mynode.raft.effects import InstallSnapshot, Role, Snapshot, StoreSnapshotChunk
from mynode.raft.events import SnapshotInstalled, SnapshotLoaded, SnapshotStored
from mynode.raft.membership import Memberships, decode_membership, encode_membership
from mynode.raft.messages import SnapshotChunk, SnapshotResponse
from mynode.raft.proposals import Proposals
from mynode.raft.receiver import AppendReceiver
from mynode.raft.state import NodeState


class _Stream:
    """A snapshot on its way to one follower, which has stored the first `offset` bytes.

    Invariants: either a message is unanswered (`is_unanswered`) or a chunk is being loaded, not both.
    """

    def __init__(self, snapshot: Snapshot) -> None:
        self.snapshot = snapshot
        self.offset = 0
        self.is_asking = True
        """The unanswered message is a question. Its answer counts even if the follower has less than `offset` bytes."""
        self.is_unanswered = False
        self.check_round = 0
        """The first heartbeat round after the unanswered message. Once it is answered, the leader asks whether the
        message arrived.
        """
        self.load_generation: int | None = None


class SnapshotSender:
    """The leader's side, for one term: one stream for each follower that needs a snapshot."""

    def __init__(self, state: NodeState) -> None:
        self._state = state
        self._streams: dict[NodeId, _Stream] = {}

    def begin(self, peer: NodeId, snapshot: Snapshot) -> None:
        """Start sending this snapshot, replacing any earlier one."""
        stream = self._streams[peer] = _Stream(snapshot)
        self._ask(peer, stream)

    def end(self, peer: NodeId) -> None:
        """Stop sending a snapshot to this peer."""
        self._streams.pop(peer, None)

    def index(self, peer: NodeId) -> LogIndex:
        """The last entry that the snapshot on its way to this peer includes."""
        return self._streams[peer].snapshot.index

    def _ask(self, peer: NodeId, stream: _Stream) -> None:
        stream.is_asking = True
        stream.load_generation = None
        self._send(peer, stream, b"", 0, is_last=False)

    def _send(self, peer: NodeId, stream: _Stream, data: bytes, checksum: int, *, is_last: bool) -> None:
        state, snapshot = self._state, stream.snapshot
        stream.is_unanswered = True
        stream.check_round = 0
        members = encode_membership(snapshot.membership)
        state.send(
            peer,
            SnapshotChunk(
                state.term, snapshot.index, snapshot.term, members, stream.offset, data, checksum, is_last=is_last
            ),
        )

    def answered(self, peer: NodeId, response: SnapshotResponse) -> None:
        """Continue after the bytes that the follower has. Ignore an answer without progress: it is outdated."""
        stream = self._streams.get(peer)
        if stream is None or (response.index, response.index_term) != (stream.snapshot.index, stream.snapshot.term):
            return
        if not stream.is_asking and response.size <= stream.offset:
            return
        stream.is_asking = stream.is_unanswered = False
        stream.check_round = 0
        stream.offset = response.size
        stream.load_generation = self._state.load_snapshot(stream.snapshot, stream.offset)

    def loaded(self, event: SnapshotLoaded) -> None:
        """Send the loaded chunk to the follower that it was loaded for."""
        for peer, stream in self._streams.items():
            if stream.load_generation == event.generation:
                stream.load_generation = None
                self._take_loaded(peer, stream, event)

    def _take_loaded(self, peer: NodeId, stream: _Stream, event: SnapshotLoaded) -> None:
        if event.data is not None:
            self._send(peer, stream, event.data, event.checksum, is_last=event.is_last)
            return
        # The snapshot was deleted. After the next heartbeats, begin again with the newest one.
        stream.snapshot = self._state.snapshot or stream.snapshot
        stream.offset = 0
        stream.is_unanswered = True
        stream.check_round = 0

    def heartbeat_sent(self, round_: int) -> None:
        """A heartbeat round begins: its answers will show which messages to ask about."""
        for stream in self._streams.values():
            if stream.is_unanswered and stream.check_round == 0:
                stream.check_round = round_

    def heartbeat_answered(self, peer: NodeId, round_: int) -> None:
        """Ask the peer what it has, if a message sent before this heartbeat is unanswered: it may be lost."""
        stream = self._streams.get(peer)
        if stream is not None and 0 < stream.check_round <= round_:
            self._ask(peer, stream)


class SnapshotReceiver:
    """The follower's side: stores one chunk at a time, then replaces log and state by the complete snapshot.

    While a snapshot is being installed (`NodeState.installing`), the node accepts no appends, delivers nothing and does
    not campaign.
    """

    def __init__(self, state: NodeState, receiver: AppendReceiver, proposals: Proposals, delivery: Delivery) -> None:
        self._state = state
        self._receiver = receiver
        self._proposals = proposals
        self._delivery = delivery
        self._storing: tuple[NodeId, SnapshotChunk] | None = None

    def chunk(self, leader: NodeId, chunk: SnapshotChunk) -> None:
        """Store the leader's chunk. Ignore it while an earlier chunk is being stored or installed; the leader gets an
        answer for that chunk.
        """
        state = self._state
        if state.installing is not None or self._storing is not None:
            return
        if self._is_here(chunk):
            self._receiver.agree(leader, chunk.index)
            return
        self._storing = (leader, chunk)
        state.effects.store_chunk = StoreSnapshotChunk(
            leader, chunk.index, chunk.index_term, chunk.offset, chunk.data, chunk.checksum
        )

    def _is_here(self, chunk: SnapshotChunk) -> bool:
        """Whether this node needs no snapshot, because it has all entries that the snapshot includes."""
        return chunk.index <= self._state.commit or self._state.log.holds(chunk.index, chunk.index_term)

    def stored(self, event: SnapshotStored) -> None:
        """Answer the leader, or install the snapshot if it is complete."""
        if self._storing is None or (event.index, event.term) != (self._storing[1].index, self._storing[1].index_term):
            return
        source, chunk = self._storing
        self._storing = None
        state = self._state
        if state.role is not Role.FOLLOWER or state.leader != source:
            return
        if self._is_here(chunk):
            self._receiver.agree(source, chunk.index)
        elif chunk.is_last and event.size == chunk.offset + len(chunk.data):
            self._install(source, chunk)
        else:
            state.send(source, SnapshotResponse(state.term, chunk.index, chunk.index_term, event.size))

    def _install(self, source: NodeId, chunk: SnapshotChunk) -> None:
        state = self._state
        snapshot = Snapshot(chunk.index, chunk.index_term, decode_membership(chunk.membership))
        state.installing = snapshot
        state.effects.install = InstallSnapshot(source, snapshot)
        self._delivery.stop()

    def installed(self, event: SnapshotInstalled) -> None:
        """Continue after the snapshot, with an empty log."""
        state, snapshot = self._state, self._state.installing
        if snapshot is None or (event.index, event.term) != (snapshot.index, snapshot.term):
            return
        state.installing = None
        if not event.installed:
            return
        state.snapshot = snapshot
        state.log.replace(snapshot.index, snapshot.term)
        state.memberships = Memberships(snapshot.index, snapshot.membership)
        state.config_changed()
        self._delivery.skip_to(snapshot.index)
        self._proposals.log_replaced()
        state.commit = snapshot.index
        if state.leader is not None:
            self._receiver.agree(state.leader, snapshot.index)
