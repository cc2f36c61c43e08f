"""The leader's side of locking, for one term: it serves the lock clients of all nodes, and keeps the gate.

**Failover.** Locks live only in memory. A new leader grants nothing and keeps the gate shut until every reachable node
has declared the locks that its sessions hold, or until `GRACE_TICKS` have passed.

**Recovery.** The locks of a lost node's sessions, such as the last leader's, are declared by nobody. Their replays take
them again. Clients tell every node where they have such locks (`session.relay.Holding`). While any of these are on a
node that has not declared, or on their way, a new leader grants only the requests of replays, and admits no write. That
lasts for `RECOVERY_TICKS` at most, and not at all if no client reports such locks.

**Expiry.** A lock lasts as long as its transaction and its node. The locks of a node that has been silent for
`SILENCE_TICKS`, or for `BROKEN_TICKS` after its link broke if no client is moving locks, are dropped. If the node
returns, it declares them again; its transactions fail only if their rows have changed meanwhile.

**Doubt.** Two kinds of owners may hold locks although their commit is in the log: those of a batch that may be
overtaken, and those that a node has declared. Other nodes may show that commit, and SKIP LOCKED must then not leave out
its rows. So requests with NOWAIT that meet such a lock wait until this node has applied that part of the log.

**Moves.** A session that moves takes its locks over with `Adopt`. A node that it has left or given up on may still ask
in its name, much later. But every request has the number of a statement, and a move gets a higher number than all
before it. So requests from before the session's last move have no effect. Their node is told (`Moved`), or it would
declare them to the next leader.

**Plain calls.** The leader's own client needs no message for what would be answered at once (`grant_at_once`,
`operate_at_once`). Whatever one of the rules here could hold back is declined, and comes as a message.

**Advisory locks** are dropped only after `SILENCE_TICKS`, and after the node's revocation is committed (`advisory`). A
node that has not declared its locks may have any, so no advisory lock is granted until it has, or is revoked too.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable, Container, Iterable, Sequence, Set
from dataclasses import dataclass, field
from typing import Final, TypeAlias, assert_never

from mynode.base.frozen import Frozen
from mynode.base.ids import NO_NODE, LogIndex, NodeId, ProposalId, SessionId, Term, Version
from mynode.base.limits import MAX_SESSIONS
from mynode.machine.commands import BatchCommand
from mynode.mvcc.keyspace import ADVISORY, COUNTERS, LOADS, TABLE_BYTES
from mynode.mvcc.locks import ACCESS_SHARE, BY_NAME, CONFLICTS, NOWAIT, ROW_EXCLUSIVE, Locks, Modes
from mynode.mvcc.view import ReadView
from mynode.raft.effects import Offered
from mynode.raft.messages import Proposal
from mynode.transactions.gate import FENCE, Commit, Unapplied, commit_of, in_the_way, may_need_locks, statements_of
from mynode.transactions.load_probes import LoadProbes
from mynode.transactions.lock_messages import (
    Acquire,
    Adopt,
    Announce,
    Busy,
    Granted,
    Hold,
    Holder,
    LockAnswer,
    LockAnswers,
    LockMessage,
    LockRequests,
    Moved,
    Operation,
    Probe,
    Probed,
    Queued,
    Reacquire,
    Release,
    ReleaseAgain,
    TablesLocked,
    TurnedAway,
    is_later,
)
from mynode.transactions.lock_table import LockTable, Owner
from mynode.transactions.locked_tables import LockedTables

GRACE_TICKS: Final = 2
BROKEN_TICKS: Final = 4
RECOVERY_TICKS: Final = 8
SILENCE_TICKS: Final = 20
_MOVES_REMEMBERED: Final = 16 * MAX_SESSIONS
"""A late `Adopt` of a forgotten session still takes nothing from it, since the session's locks have their number."""

MustWait: TypeAlias = Callable[[SessionId, Container[SessionId], ReadView, Iterable[tuple[bytes, Modes]], bool], bool]
"""`LockManager.must_wait`."""


class Revocation(Frozen):
    """The node's revocation record must be written."""

    node: NodeId
    tick: int


@dataclass(slots=True)
class _Client:
    """One epoch of a node's lock client.

    Attributes:
        received, sent: how many messages have come and gone.
        owners: its sessions that hold locks or wait, by process id.
        answers: those that are not sent yet. With `is_due`, a message is sent even if there are none.
        is_told: whether it has been sent the `LockedTables`.
        silence: for how many ticks it has been silent while it had locks.
        is_cut_off: whether its link has broken since.
    """

    epoch: int
    received: int = 0
    sent: int = 0
    owners: dict[int, Owner] = field(default_factory=dict)
    answers: list[LockAnswer | TablesLocked | Probe | Moved] = field(default_factory=list)
    is_due: bool = False
    is_told: bool = False
    silence: int = 0
    is_cut_off: bool = False

    def has_advisory_locks(self) -> bool:
        return any(key[:1] == ADVISORY for owner in self.owners.values() for key in owner.held)


class LockManager:
    """Takes requests and proposals; `admit` and `flush` return what follows from them.

    Args:
        last_index: the end of the log when the term began.
        members: the nodes that may have locks from earlier leaders.
        awaited: those that must declare them before anything is granted.
        expected: where clients have locks, at any time; `NO_NODE` for those that are moving.

    Invariants: `_by_session` has the owners of all clients. While `_admitted` is not empty, raft has not said yet
    where these proposals are in the log; until then no grant leaves and nothing more is admitted.
    """

    def __init__(
        self,
        term: Term,
        last_index: LogIndex,
        members: Iterable[NodeId],
        awaited: Iterable[NodeId],
        expected: Set[NodeId] = frozenset(),
    ) -> None:
        self.term = term
        self.table = LockTable()
        self._locked = LockedTables(self.table)
        self._probes = LoadProbes(self.table)
        self._loaded = frozenset[bytes]()
        self._unapplied = Unapplied(last_index)
        self._awaited = set(awaited)
        self._undeclared = set(members)
        self._expected = expected
        self._ticks = 0
        self._postponed: dict[tuple[NodeId, int], tuple[NodeId, _Client, Acquire]] = {}
        """By node and process id, the requests for advisory locks that came while `_undeclared` was not empty."""
        self._newest_doubt = 0
        self._held_back: dict[tuple[NodeId, int], tuple[NodeId, _Client, Acquire]] = {}
        """Likewise, the requests with NOWAIT that meet a lock in doubt, and those that await the recovery."""
        self._revoking: dict[NodeId, int] = {}
        """The nodes that have been silent since their revocation was proposed, with the tick of the proposal."""
        self._revocations: list[Revocation] = []
        self._early: list[tuple[NodeId, _Client, Operation]] = []
        """The operations that came while declarations were missing."""
        self._clients: dict[NodeId, _Client] = {}
        self._by_session: dict[SessionId, list[Owner]] = {}
        self._moves: OrderedDict[SessionId, Holder] = OrderedDict()
        """Each session's last move, oldest first."""
        self._left: list[tuple[_Client, Holder]] = []
        """The nodes that must be told of moves."""
        self._offered: dict[ProposalId, Offered] = {}
        self._writes_held_back: dict[ProposalId, Offered] = {}
        self._admitted: dict[ProposalId, bytes | Commit] = {}
        self._outbox: list[tuple[NodeId, LockMessage]] = []
        self._turned_away: list[tuple[NodeId, LockMessage]] = []
        self._newly_waiting: list[SessionId] = []

    @property
    def needs_ticks(self) -> bool:
        """Whether anything can expire."""
        is_counting = self._ticks < (SILENCE_TICKS if self._undeclared else RECOVERY_TICKS)
        has_requests = self._by_session or self._postponed or self._held_back
        return bool(self._awaited or has_requests or self._locked.keys or is_counting)

    def owners(self) -> list[Owner]:
        """All sessions that hold locks or wait."""
        return [owner for client in self._clients.values() for owner in client.owners.values()]

    def postponed(self) -> list[Acquire]:
        """The requests for advisory locks that wait until the locks of all nodes are known."""
        return [request for _, _, request in self._postponed.values()]

    @property
    def is_open(self) -> bool:
        """Whether the time for declarations is over."""
        return not self._awaited

    @property
    def _is_recovering(self) -> bool:
        expected = self._expected
        return self._ticks < RECOVERY_TICKS and (NO_NODE in expected or not expected.isdisjoint(self._undeclared))

    @property
    def has_holders(self) -> bool:
        """False if `must_wait` is certainly false."""
        return bool(self.table) or self._unapplied.has_released or self._is_recovering

    def must_wait(
        self,
        session: SessionId,
        members: Container[SessionId],
        view: ReadView,
        locks: Iterable[tuple[bytes, Modes]],
        has_written: bool,
    ) -> bool:
        """Whether a job of a batch would have to wait for one of these locks.

        Unless it `has_written`, the log may not validate it. Then it also waits until the last holder's entry applies.
        For the arguments, see `LockTable.held_against_batches`. ACCESS SHARE counts only for `LockedTables`.
        ROW EXCLUSIVE on a loaded table always counts, since only a request for its keys would be probed.
        """
        table = self.table
        for key, modes in locks:
            if modes == ROW_EXCLUSIVE and key in self._loaded:
                return True
            if modes == ACCESS_SHARE and key not in self._locked.keys:
                continue
            if not has_written and self._is_recovering:
                return True
            if (not has_written and self._unapplied.held_after(view.version, key, modes)) or (
                table.may_conflict(key, modes)
                and table.held_against_batches(session, members, view, key) & CONFLICTS[modes]
            ):
                return True
        return False

    # --- lock clients -------------------------------------------------------------------------------------------------

    def receive(self, node: NodeId, message: LockRequests) -> None:
        """Handle a message of a node's lock client."""
        if message.term != self.term:
            return
        client = self._clients.get(node)
        if message.number == 0 and (client is None or is_later(message.epoch, client.epoch)):
            self._drop(node)
            client = self._clients[node] = _Client(message.epoch)
        if client is None or client.epoch != message.epoch or message.number > client.received:
            self._outbox.append((node, LockAnswers(message.epoch, None, 0, [])))
        elif message.number == client.received:
            client.received += 1
            client.silence, client.is_cut_off = 0, False
            self._revoking.pop(node, None)
            client.is_due |= not message.operations
            for operation in message.operations:
                if self._awaited and not isinstance(operation, Hold):
                    self._early.append((node, client, operation))
                else:
                    self._operate(node, client, operation)
            if self._awaited:
                self._stop_awaiting({node})
            if self._undeclared:
                self._know(node)

    def serves(self, node: NodeId) -> bool:
        """Whether the operations of this node's client take effect as they come."""
        return node in self._clients and not self._awaited

    def operate_at_once(self, node: NodeId, operations: Iterable[Operation]) -> bool:
        """Like `receive`, for releases and announcements of a node that it `serves`. Returns whether `flush` is due."""
        client = self._clients[node]
        for operation in operations:
            self._operate(node, client, operation)
        return bool(self.table.may_wake or self._left or self._held_back or self._probes)

    def grant_at_once(self, node: NodeId, holder: Holder, locks: Locks, applied: Version) -> bool:
        """Grant locks to a session of a node that it `serves`, if they are free, and the view of version `applied` has
        all that their earlier holders have committed. Otherwise the session must `Acquire` them.

        Locks by name, advisory locks, loads and fences always need that.
        """
        if max(locks) >= COUNTERS or max(locks.values()) >= BY_NAME:
            return False
        if self._admitted or self._probes or self._is_recovering or (self._moves and self._has_moved_since(holder)):
            return False
        self._unapplied.applied(applied)
        if self._unapplied.index_for(locks) > applied:
            return False
        return self.table.take_all_or_none(self._owner(node, self._clients[node], holder), locks)

    def _operate(self, node: NodeId, client: _Client, operation: Operation) -> None:
        match operation:
            case Release():
                self._reduce(node, client, operation)
            case Announce() if not (self._moves and self._has_moved_since(operation.holder)):
                self.table.take_if_free(self._owner(node, client, operation.holder), operation.locks)
            case Adopt():
                self._adopt(node, client, operation)
            case Announce(holder):
                self._left.append((client, self._moves[holder.session]))
            case Acquire(holder) | Hold(holder) if self._moves and self._has_moved_since(holder):
                self._left.append((client, self._moves[holder.session]))
            case Acquire(holder, _, locks) if self._undeclared and any(key[:1] == ADVISORY for key in locks):
                self._postponed[node, holder.pid] = node, client, operation
            case Acquire(holder) if self._is_recovering and not isinstance(operation, Reacquire):
                self._held_back[node, holder.pid] = node, client, operation
            case Acquire(holder, _, locks) if self.table.in_doubt and self._is_refused_in_doubt(locks):
                self._held_back[node, holder.pid] = node, client, operation
            case Acquire(holder, _, locks):
                self._locked.note(locks)
                self._acquire(self._owner(node, client, holder), operation)
            case Probed():
                self._probes.receive(operation)
            case Hold(holder, locks):
                self._locked.note({key: modes for key, modes in locks.items() if len(key) == TABLE_BYTES})
                self.table.hold(owner := self._owner(node, client, holder), locks)
                self._probes.note(owner, locks)
                self._doubt([owner], self._unapplied.last_index)
            case _:
                assert_never(operation)

    def _reduce(self, node: NodeId, client: _Client, release: Release) -> None:
        pid, kept = release.pid, release.kept
        if self._postponed or self._held_back:
            self._postponed.pop((node, pid), None)
            self._held_back.pop((node, pid), None)
        if (owner := client.owners.get(pid)) is not None:
            if isinstance(release, ReleaseAgain) and kept is not None:
                kept = {key: modes | owner.adopted.get(key, 0) for key, modes in kept.items()}
            self._probes.withdraw(pid)
            self.table.release(owner, kept)
            if not owner.held:
                self._forget(client, owner)

    def _has_moved_since(self, holder: Holder) -> bool:
        return (move := self._moves.get(holder.session)) is not None and holder.sequence < move.sequence

    def _adopt(self, node: NodeId, client: _Client, request: Adopt) -> None:
        session, sequence = request.holder.session, request.holder.sequence
        former = list(self._by_session.get(session, ()))
        if self._has_moved_since(request.holder) or any(each.holder.sequence > sequence for each in former):
            client.answers.append(Busy(request.number, []))
            return
        missing = [
            key
            for key, modes in request.locks.items()
            if key[:1] == ADVISORY and not self._has_held(former, key, modes, request.last_node in self._undeclared)
        ]
        if missing:
            client.answers.append(Busy(request.number, missing))
            return
        self._moves[session] = request.holder
        self._moves.move_to_end(session)
        if len(self._moves) > _MOVES_REMEMBERED:
            self._moves.popitem(last=False)
        self._probes.withdraw(request.holder.pid)
        taken = dict(request.locks)
        for each in former:
            for key, modes in each.held.items():
                if key[:1] not in (ADVISORY, LOADS, FENCE):
                    taken[key] = taken.get(key, 0) | modes
            self.table.release(each, dict.fromkeys(each.held, 0))
            self._forget(self._clients[each.node], each)
            self._left.append((self._clients[each.node], request.holder))
        self.table.granted = [each for each in self.table.granted if each[0] not in former]
        self.table.hold(owner := self._owner(node, client, request.holder), taken)
        owner.adopted = taken
        self.table.granted.append((owner, request))

    def _has_held(self, owners: list[Owner], key: bytes, modes: Modes, is_undeclared: bool) -> bool:
        """Whether nobody but these owners of one session can have had the advisory lock."""
        others = (other for other in self.table.holders_of(key) if other not in owners)
        if any(other.held[key] & CONFLICTS[modes] for other in others):
            return False
        return is_undeclared or any(owner.held.get(key, 0) & modes == modes for owner in owners)

    def _acquire(self, owner: Owner, request: Acquire) -> None:
        probes = self._probes
        if next(iter(request.locks))[:1] == LOADS:
            probes.note(owner, request.locks)
        if not (probes and probes.holds_back(owner, request)):
            self.table.acquire(owner, request)

    def _is_refused_in_doubt(self, locks: Locks) -> bool:
        """Whether one of the locks with NOWAIT conflicts with a lock in doubt."""
        urgent = [(key, CONFLICTS[modes]) for key, modes in locks.items() if modes & NOWAIT]
        owners = self.table.in_doubt
        return bool(urgent) and any(owner.held.get(key, 0) & conflicts for owner in owners for key, conflicts in urgent)

    def _owner(self, node: NodeId, client: _Client, holder: Holder) -> Owner:
        owner = client.owners.get(holder.pid)
        if owner is not None and owner.holder.session == holder.session:
            owner.holder = holder
            return owner
        if owner is None:
            owner = Owner(node, holder)
        else:
            self._forget(client, owner)
        owner.holder, client.owners[holder.pid] = holder, owner
        self._by_session.setdefault(holder.session, []).append(owner)
        return owner

    def _forget(self, client: _Client, owner: Owner) -> None:
        del client.owners[owner.holder.pid]
        self.table.in_doubt.pop(owner, None)
        namesakes = self._by_session[owner.holder.session]
        namesakes.remove(owner)
        if not namesakes:
            del self._by_session[owner.holder.session]

    def _drop(self, node: NodeId) -> None:
        client = self._clients.pop(node, None)
        if client is not None:
            for owner in list(client.owners.values()):
                self._probes.withdraw(owner.holder.pid)
                self.table.release(owner, dict.fromkeys(owner.held, 0))
                self._forget(client, owner)
            self.table.granted = [each for each in self.table.granted if each[0].node != node]
            self.table.answers = [each for each in self.table.answers if each[0].node != node]

    def _stop_awaiting(self, nodes: set[NodeId]) -> None:
        self._awaited = self._awaited - nodes
        if not self._awaited:
            early, self._early = self._early, []
            self._operate_all(early)

    def _operate_all(self, operations: Iterable[tuple[NodeId, _Client, Operation]]) -> None:
        for node, client, operation in operations:
            if self._clients.get(node) is client:
                self._operate(node, client, operation)

    def link_broke(self, node: NodeId) -> None:
        """The node may be dead."""
        if (client := self._clients.get(node)) is not None:
            client.is_cut_off = True
        self._stop_awaiting({node})

    def tick(self) -> None:
        """Count the time for declarations, and the silence of nodes with locks."""
        self._ticks += 1
        self._locked.tick()
        if self._ticks >= GRACE_TICKS:
            self._stop_awaiting(self._awaited)
        silent = set(self._undeclared) if self._postponed and self._ticks >= SILENCE_TICKS else set()
        for node, client in list(self._clients.items()):
            client.silence += bool(client.owners)
            if client.silence >= (
                BROKEN_TICKS if client.is_cut_off and NO_NODE not in self._expected else SILENCE_TICKS
            ):
                if not client.has_advisory_locks():
                    self._drop(node)
                elif client.silence >= SILENCE_TICKS:
                    silent.add(node)
        for node in sorted(silent - self._revoking.keys()):
            self._revoking[node] = self._ticks
            self._revocations.append(Revocation(node, self._ticks))

    # --- revocations --------------------------------------------------------------------------------------------------

    def revocations(self) -> list[Revocation]:
        """Take the revocations to propose. Each must be answered by `revoked`."""
        revocations, self._revocations = self._revocations, []
        return revocations

    def revoked(self, revocation: Revocation, *, is_committed: bool) -> None:
        """A revocation has its outcome. A node that has spoken meanwhile releases its locks itself."""
        if self._revoking.get(revocation.node) == revocation.tick:
            del self._revoking[revocation.node]
            if is_committed:
                self._drop(revocation.node)
                self._know(revocation.node)

    def _know(self, node: NodeId) -> None:
        self._undeclared.discard(node)
        if not self._undeclared:
            postponed, self._postponed = self._postponed, {}
            self._operate_all(postponed.values())

    # --- the gate -----------------------------------------------------------------------------------------------------

    def offer(self, offered: Sequence[Offered]) -> None:
        """Raft would append these proposals."""
        self._offered.update((each.proposal.id, each) for each in offered)

    def admit(self) -> list[Offered]:
        """The proposals that may be appended now. If there are any, raft answers with `appended`."""
        if self._writes_held_back and not self._is_recovering:
            self._offered, self._writes_held_back = self._writes_held_back | self._offered, {}
        if self._admitted or self._awaited or not self._offered:
            return []
        admitted: list[Offered] = []
        offered, self._offered = self._offered, {}
        for id_, each in offered.items():
            if self._is_recovering and may_need_locks(each.proposal.payload):
                self._writes_held_back[id_] = each
                continue
            command = commit_of(each.proposal.payload) if self.table else None
            locks = None if command is None else in_the_way(self.table, command, each.origin, self._owners_of(command))
            if locks:
                self._turned_away.append((each.origin, TurnedAway(id_, locks)))
            else:
                self._admitted[id_] = command or each.proposal.payload
                admitted.append(each)
        return admitted

    def turned_away(self) -> list[tuple[NodeId, LockMessage]]:
        """Take the messages for the nodes whose proposals `admit` has refused."""
        messages, self._turned_away = self._turned_away, []
        return messages

    def appended(self, proposals: Iterable[Proposal], last_index: LogIndex, applied: ReadView) -> None:
        """These proposals, admitted or not offered, are in the log up to `last_index`. Their locks are released."""
        admitted, self._admitted = self._admitted, {}
        for proposal in proposals:
            command = admitted.get(proposal.id, proposal.payload)
            if isinstance(command, bytes) and self.table:  # Its locks may have been declared since it passed the gate.
                command = commit_of(command) or command
            owners = () if isinstance(command, bytes) else self._owners_of(command)
            if owners and isinstance(command, BatchCommand) and self._unapplied.may_overtake(command, applied):
                self._doubt(owners, last_index)
                owners = ()
            self._unapplied.add(last_index, command, [owner.held for owner in owners])
            self._release(owners)

    def _doubt(self, owners: Iterable[Owner], index: LogIndex) -> None:
        self.table.in_doubt.update(dict.fromkeys(owners, index))
        self._newest_doubt = index

    def new_doubt(self) -> LogIndex:
        """Take the index after which `flush` can end the newest doubt, or 0."""
        index, self._newest_doubt = self._newest_doubt, 0
        return index

    def _decide(self, applied: ReadView) -> None:
        """Release the locks of the owners in doubt that have committed, and go on with the requests held back."""
        in_doubt = self.table.in_doubt
        for owner in [owner for owner, index in in_doubt.items() if index <= applied.version]:
            del in_doubt[owner]
            if owner.holder.has_committed(applied):
                self._release([owner])
        held_back, self._held_back = self._held_back, {}
        self.table.wake()
        self._operate_all(held_back.values())

    def _release(self, owners: Iterable[Owner]) -> None:
        for owner in owners:
            if owner.request is None and not self._probes.is_waiting(owner):
                self.table.release(owner)
                if not owner.held:
                    self._forget(self._clients[owner.node], owner)

    def _owners_of(self, command: Commit) -> dict[Owner, None]:
        by_session = self._by_session
        return {
            owner: None
            for session, sequence in statements_of(command)
            for owner in by_session.get(session, ())
            if owner.holder.sequence <= sequence
        }

    # --- answers ------------------------------------------------------------------------------------------------------

    def _follow_loads(self) -> None:
        probes = self._probes
        for owner, request in probes.answered():
            self.table.acquire(owner, request)
        for node, probe in probes.outbox:
            if node in self._clients:
                self._clients[node].answers.append(probe)
        probes.outbox.clear()
        if (loaded := probes.tables()) != self._loaded:
            self._loaded, self._locked.is_news = loaded, True

    def newly_waiting(self) -> list[SessionId]:
        """Take the sessions that `flush` has told to wait."""
        sessions, self._newly_waiting = self._newly_waiting, []
        return sessions

    def flush(self, applied: ReadView) -> list[tuple[NodeId, LockMessage]]:
        """The messages to send. `applied` is the newest view of this node."""
        if self.table.in_doubt or self._held_back:
            self._decide(applied)
        if self._probes or self._loaded:
            self._follow_loads()
        if self._left:
            for client, move in self._left:
                client.answers.append(Moved(move))
            self._left.clear()
        table = self.table
        table.wake()
        self._unapplied.applied(applied.version)
        answers: list[tuple[Owner, LockAnswer]] = [*table.answers]
        table.answers.clear()
        if table.granted and not self._admitted:
            index_for = self._unapplied.index_for
            answers += [(owner, Granted(request.number, index_for(request.locks))) for owner, request in table.granted]
            table.granted.clear()
        for owner, answer in answers:
            self._clients[owner.node].answers.append(answer)
            if isinstance(answer, Queued):
                self._newly_waiting.append(owner.holder.session)
        outbox, self._outbox = self._outbox, []
        is_news, self._locked.is_news = self._locked.is_news, False
        for node, client in self._clients.items():
            if is_news or not client.is_told:
                client.answers.append(TablesLocked(frozenset(self._locked.keys), self._loaded))
                client.is_told = True
            if client.answers or client.is_due:
                outbox.append((node, LockAnswers(client.epoch, client.sent, client.received, client.answers)))
                client.sent, client.answers, client.is_due = client.sent + 1, [], False
        return outbox
