"""A session that outlives its node. The proxy and MyNode's own clients both use it.

Its user submits statements and gets their replies, as from a node that never fails. When the node does fail, or its
link, a task moves the session:

    leave the node ─► Move (`session.arrival`) ─► replay the journal ─► catch up with a result ─► send the rest again
                        │                            │                      │
                        └ the statement in flight    └ another answer:      └ other rows: the statement
                          has committed: its reply     the transaction        fails with 40001
                                                       fails with 40001

A session of MyNode's own client has no login, and so no ticket before its first answer. It begins on any node without a
`Move`. If that node fails over the first statement, the session fetches a ticket from the next one. It names
that statement, and so gets the same process id, and with it the same name for its temporary schema.

Invariants:
- The user gets one final reply for each statement, in order, or else `Owner.ended`.
- A sequence number is sent once. A statement is sent again only under a new one, and only after its node has refused
  it, or the log has decided that the old one will never commit. So it takes effect at most once.
- Nothing of a replay reaches the user.
- A session with advisory locks is confirmed by a node within `LOCKS_PATIENCE_S` after it has last heard from one, which
  is before any node gives its locks away. Otherwise it ends.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection
from enum import Enum, auto
from math import inf
from random import Random
from typing import Final, Protocol

import trio
from msgspec import Struct
from msgspec.structs import replace

from mynode.base.errors import (
    ClusterReplacedError,
    ConnectionFailedError,
    MyNodeError,
    NodeBusyError,
    NodeSilentError,
    NoQuorumError,
    OutcomeUnknownError,
    QueryCanceledError,
    ShuttingDownError,
)
from mynode.base.ids import NO_NODE, SessionId, Version
from mynode.base.sql_errors import (
    AdvisoryLocksLostError,
    InFailedTransactionError,
    SerializationFailureError,
)
from mynode.client.backoff import Backoff
from mynode.client.journal import Digest, Journal, Names, digest_of, failing
from mynode.client.limit import Limit
from mynode.client.link import Attention, Link
from mynode.client.nodes import Node, NodeSet
from mynode.session.api import (
    FIRST_LOCK,
    CancelRequest,
    CloseRequest,
    ErrorInfo,
    Move,
    StatementReply,
    StatementRequest,
    TransactionStatus,
)
from mynode.session.relay import FAILING, Context, Credit, Gone, Leave, RelayReply, Told
from mynode.session.signals import Signal

LOCKS_PATIENCE_S: Final = 4.5
"""Less than the five seconds for which the leader keeps the locks of a silent node, and a node those of an orphan."""
MOVE_TIMEOUT_MS: Final = 2_000
MOST_REFUSALS: Final = 3
"""If so many nodes have let the session in and then refused its statement, the next refusal is the answer."""
MAX_SILENT_NODES: Final = 2
"""A statement may be the reason why a node stops answering. So after two, a cluster of five keeps its quorum."""
SILENT_HINT: Final = (
    "It may be the cause, so it is not sent to further nodes. Check `mynode status` before you run it again."
)
_OF_LOSS: Final = frozenset((ShuttingDownError.sqlstate, OutcomeUnknownError.sqlstate))
_OF_NODE: Final = _OF_LOSS | {NoQuorumError.sqlstate}
_RUN_AGAIN: Final = "Run it again."


class Owner(Protocol):
    """The user of a `LastingSession`. None of these may wait."""

    def deliver(self, reply: StatementReply) -> None:
        """A reply has arrived. After one that is not final, call `took_part` when there is room for another."""

    def signal(self, signal: Signal) -> None:
        """The session has sent a signal."""

    def follow(self, context: Context) -> None:
        """The next final reply comes with this context."""

    def ended(self, why: MyNodeError) -> None:
        """The session cannot go on. If a statement may have been committed, this is an `OutcomeUnknownError`."""


class Mobility(Enum):
    """What a session does when its node fails."""

    FREE = auto()
    """It moves."""
    PINNED = auto()
    """It ends, unless a statement in flight may have committed. Then it moves to find out, but replays nothing."""
    NONE = auto()
    """It ends. So does every session whose node issues no tickets, as an embedded one."""


class _Pending(Struct, eq=False):
    """A statement without a final reply.

    Attributes:
        sent_as: its sequence number on the wire; 0 if no node has it.
        first_sent_as: that of its first attempt.
        told: the parts that were delivered, whose `draws` repeat them.
        failure: the error that it gets instead of running again.
    """

    request: StatementRequest
    names: Names | None
    sent_as: int = 0
    first_sent_as: int = 0
    floor: Version = 0
    told: Digest | None = None
    draws: bytes = b""
    failure: MyNodeError | None = None
    silent_nodes: int = 0
    refusals: int = 0
    is_cancelled: bool = False


class LastingSession:
    """One session. It has no node until `move` or `submit`.

    Args:
        choose: the node to try next, given the indexes of those that were tried; None if none is left.
        is_lazy: while it has nothing to lose, it does not watch its node, and moves only for its next statement. After
            a move outside a replayable transaction, a result in progress starts again, with a part that has columns.

    Attributes:
        generation: see `KnownCluster`; None until it has reached a node.
        node: where it is, or is trying to move.
        sequence: the last number that it has sent.
        may_relocate: false once a node has refused its ticket, for example because the password has changed.
        limit: for the statements that it sends after a move.
        trouble: the most telling failure since the last final reply.
        repeats, silences: how often it has left a node during a statement; and how often because the node was silent.
    """

    def __init__(
        self,
        nodes: NodeSet,
        session_id: SessionId,
        journal: Journal,
        owner: Owner,
        *,
        random: Random,
        choose: Callable[[Collection[int]], Node | None],
        is_lazy: bool = False,
    ) -> None:
        self.id, self.journal = session_id, journal
        self._nodes, self._counters, self._owner, self._random = nodes, nodes.counters, owner, random
        self._choose, self._is_lazy, self._is_listening = choose, is_lazy, False
        self.mobility, self.limit = Mobility.FREE, Limit(inf, nodes.options.patience)
        self.trouble: MyNodeError | None = None
        self.repeats = self.silences = 0
        self.generation: int | None = None
        self.node: Node | None = None
        self.link: Link | None = None
        self.sequence = self._transaction = 0
        self._floor: Version = 0
        self._pending: deque[_Pending] = deque()
        self._told_names: Names | None = None
        self._has_failed = self._has_arrived = self.is_closed = False
        self.may_relocate = True
        self._is_holder = False
        """Whether it is one of the `NodeSet.holders`."""
        self._moving: trio.CancelScope | None = None
        self._arrived: deque[StatementReply | MyNodeError] = deque()
        """While it moves, what the task has not taken."""
        self._task = trio.lowlevel.ParkingLot()
        self._troubled_since = self._waiting_since = self._heard_at = inf

    @property
    def is_idle(self) -> bool:
        """Whether it is on a node, outside a transaction, and runs no statement."""
        return self._moving is None and self.link is not None and not (self._pending or self.journal.is_open)

    @property
    def is_placed(self) -> bool:
        """Whether it is on a node."""
        return self._moving is None and self.link is not None

    @property
    def is_busy(self) -> bool:
        """Whether a statement has no final reply yet."""
        return bool(self._pending)

    @property
    def has_unanswered(self) -> bool:
        """Whether a node has got a statement whose outcome is not known yet."""
        return bool(self._pending and self._pending[0].sent_as)

    @property
    def attention(self) -> Attention:
        """See `Follower`."""
        is_active = bool(self._pending) or self._moving is not None
        if self.mobility is not Mobility.FREE:
            return Attention.ALIVE if is_active or self._is_listening else Attention.NONE
        has_stake = self.journal.is_open or self.journal.holdings.is_bound
        return Attention.READY if is_active or has_stake or not self._is_lazy else Attention.NONE

    # --- the user's side ----------------------------------------------------------------------------------------------

    def submit(self, request: StatementRequest, names: Names | None = None) -> None:
        """Run a statement after those that are unanswered. Its replies have its own sequence number."""
        self._pending.append(pending := _Pending(request, names))
        if self._moving is None and self.link is not None:
            self._send(self.link, pending)
        elif len(self._pending) == 1:
            self._waiting_since = trio.current_time()
            self.move()

    def cancel(self, sequence: int) -> None:
        """Cancel this statement if it is unanswered. It still gets its final reply."""
        for each in self._pending:
            if each.request.sequence == sequence:
                each.is_cancelled = True
                if self.link is not None and (self._has_arrived if self._moving else each.sent_as):
                    self.link.post(CancelRequest(self.id, self.sequence if self._moving else each.sent_as))

    def abandon(self, sequence: int) -> None:
        """Cancel this statement, and never run it again. Its user ignores the reply, and may submit the next."""
        self.cancel(sequence)
        for each in self._pending:
            if each.request.sequence == sequence:
                each.failure = QueryCanceledError("the statement was abandoned")

    def took_part(self) -> None:
        """The user has room for another part of a result."""
        if self.link is not None and self._moving is None:
            self.link.post(Credit(self.id))

    def close(self) -> None:
        """End the session for good. Nothing more is delivered."""
        self._leave(CloseRequest(self.id))
        self.is_closed = True
        self._pending.clear()
        self.journal.forget()
        self._place_locks(None)
        if self._moving is not None:
            self._moving.cancel()

    def begin_if_linked(self, node: Node) -> None:
        """Spare a new session without a ticket the task that looks for a node."""
        if (link := node.open_link) is not None and link.pong is not None:
            self.generation = self._nodes.cluster.generation
            self.stay(node, link, self.sequence, 0)

    def stay(self, node: Node, link: Link, sequence: int, transaction: int) -> None:
        """Take over a session that is on this node, and has used the numbers up to `sequence` there."""
        self.node, self.link, self._has_arrived = node, link, True
        self.sequence, self._transaction = sequence, transaction
        if link.is_open:
            link.follow(self.id, self)
        else:
            self.lose(link, ConnectionFailedError("the connection was closed"))

    def move(self) -> None:
        """Go to the best node, in the background."""
        if self._moving is None and not self.is_closed:
            self._troubled_since = min(self._troubled_since, trio.current_time())
            self._leave(Leave(self.id))
            self._place_locks(None)
            self._moving = trio.CancelScope()
            self._nodes.start(self._move_within, self._moving)

    def relocate(self, node: Node) -> None:
        """Try to go to this node while `is_idle`, and with nothing bound. The session stays if that fails."""
        if self.link is not None and self.node is not None and (new := node.open_link) is not None:
            self._moving, way_back = trio.CancelScope(), (self.node, self.link, self._told_names)
            self.link.followers.pop(self.id, None)
            self.node, self.link, self._told_names, self._has_arrived = node, None, None, False
            self._nodes.start(self._relocate, self._moving, node, new, *way_back)

    # --- sending and receiving ----------------------------------------------------------------------------------------

    def _post(self, link: Link, request: StatementRequest, names: Names | None, runs_ahead: bool = False) -> int:
        """Send the request under the next number, which this returns."""
        if names is not self._told_names and names is not None:
            link.post(names.since(self._told_names, self.id))
            self._told_names = names
        self.sequence = sequence = self.sequence + 1
        if link.version > self._floor:
            self._floor = link.version
        link.post(
            replace(
                request,
                session_id=self.id,
                sequence=sequence,
                floor=self._floor if self._floor > request.floor else request.floor,
                runs_ahead=runs_ahead,
                transaction=request.transaction and self._transaction,
            )
        )
        return sequence

    def _send(self, link: Link, pending: _Pending) -> None:
        request, is_first = pending.request, pending is self._pending[0]
        if request.runs_ahead and is_first and self._has_failed:
            error = ErrorInfo.of(InFailedTransactionError("the statement before it failed"))
            self._finish(StatementReply(self.id, request.sequence, 0, error=error))
            return
        if pending.failure is not None:
            request = failing(request)
        pending.sent_as = self._post(link, request, pending.names, request.runs_ahead and not is_first)
        pending.first_sent_as, pending.floor = pending.first_sent_as or pending.sent_as, self._floor
        if pending.is_cancelled:
            link.post(CancelRequest(self.id, pending.sent_as))

    def receive(self, message: RelayReply) -> None:
        """See `Follower`."""
        if type(message) is StatementReply:
            if self._moving is not None:
                self._arrived.append(message)
                self._task.unpark()
            elif self._pending and message.sequence >= self._pending[0].sent_as:
                if message.completion is not None:
                    self._finish(message)
                else:
                    self._take(self._pending[0], message)
        elif isinstance(message, Told) and self._has_arrived_by_now():
            self.journal.heard = max(self.journal.heard, message.signal.version)
            self._is_listening = message.signal.is_listening
            if message.signal.ended is not None:  # A replay would bring a terminated transaction back.
                self.journal.forget()
            self._owner.signal(message.signal)
        elif isinstance(message, Context):
            self._owner.follow(
                message if self._moving is None else replace(message, added=(), deallocated=(), closed=())
            )
        elif isinstance(message, Gone) and self.link is not None:
            self.lose(self.link, ShuttingDownError.of_node())

    def _has_arrived_by_now(self) -> bool:
        """The signals of this stay follow the reply to the `Move`, which the task may not have taken yet."""
        return self._has_arrived or any(
            isinstance(each, StatementReply) and each.sequence == self.sequence and each.trail for each in self._arrived
        )

    def lose(self, link: Link, why: MyNodeError) -> None:
        """See `Follower`."""
        if self._moving is not None:
            self._arrived.append(why)
            self._task.unpark()
            return
        if isinstance(why, NodeSilentError) and self._pending:
            self._pending[0].silent_nodes += 1
            self.silences += 1
        if (attention := self.attention) is not Attention.NONE:
            self._blame_node(why)
        if not self._may_move(is_in_doubt=self._is_in_doubt()):
            self._end(why)
        elif attention is Attention.NONE:
            self._leave(Leave(self.id))
        else:
            self.repeats += self.has_unanswered
            is_pinged = attention is Attention.READY
            self._troubled_since = self._waiting_since = link.ready_at if is_pinged else trio.current_time()
            self.move()

    def _blame_node(self, why: BaseException | None) -> None:
        if self.node is not None:
            self._nodes.failed(self.node)
        self.trouble = more_telling(self.trouble, why)

    def _may_move(self, *, is_in_doubt: bool) -> bool:
        return self.mobility is Mobility.FREE or (self.mobility is Mobility.PINNED and is_in_doubt)

    def _is_in_doubt(self) -> bool:
        """Whether a statement in flight may have committed."""
        return bool((move := self._next_move()).unanswered) and move.may_commit

    def _take(self, pending: _Pending, reply: StatementReply) -> None:
        if reply.error is not None and (reply.sequence > pending.sent_as or _blames_node(reply)):
            self._blame_node(reply.error.to_error())
            is_refused = len(self._pending) == 1 and _is_refusal(reply)
            pending.refusals += is_refused or reply.error.sqlstate not in _OF_LOSS
            until = min(self._troubled_since + self.limit.patience_s, self.limit.last_repeat if is_refused else inf)
            is_in_time = trio.current_time() < until
            may_move = self._may_move(is_in_doubt=reply.error.sqlstate == OutcomeUnknownError.sqlstate)
            if reply.sequence > pending.sent_as or (may_move and is_in_time and pending.refusals <= MOST_REFUSALS):
                if is_refused:
                    pending.sent_as = 0
                self._waiting_since, self.repeats = -inf, self.repeats + 1
                self.move()
                return
        if reply.is_final:
            self._finish(reply)
            return
        if pending.told is None and not (self._is_lazy and self.journal.entries is None):
            pending.told, pending.draws = Digest(), b"" if reply.trail is None else reply.trail.draws
        if pending.told is not None:
            pending.told.add(reply)
        self._owner.deliver(replace(reply, sequence=pending.request.sequence))

    def _finish(self, reply: StatementReply) -> None:
        """Deliver the final reply to the first pending statement."""
        pending, journal = self._pending.popleft(), self.journal
        if pending.failure is not None:
            reply = replace(reply, error=ErrorInfo.of(pending.failure, retryable=False))
        if not (journal.is_open or pending.request.transaction):
            self._transaction = reply.sequence
        if reply.trail is not None or journal.is_open:
            journal.note(pending.request, pending.names, reply, pending.told)
            if self.mobility is Mobility.PINNED:
                journal.forget()
        elif not journal.holdings.ticket and reply.transaction is not None:
            self.mobility = Mobility.NONE
        elif not (journal.holdings.ticket or self._moving or self.mobility is Mobility.NONE):
            self._leave(Leave(self.id))  # It was turned away. The next statement must be the one that creates it.
        self._has_failed, self._troubled_since, self.trouble = reply.error is not None, inf, None
        if (trail := reply.trail) is not None and trail.opening == FIRST_LOCK:
            self._place_locks(self.link, is_new=True)
        elif self._is_holder and not journal.entries:
            self._place_locks(None)
        if reply.version > self._floor:
            self._floor = reply.version
        sequence = pending.request.sequence
        self._owner.deliver(reply if reply.sequence == sequence else replace(reply, sequence=sequence))

    def _place_locks(self, link: Link | None, *, is_new: bool = False) -> None:
        """The transaction's locks are on this link's node, or on their way. They count while it can be replayed."""
        holders, was_holder = self._nodes.holders, self._is_holder
        self._is_holder = (was_holder or is_new) and bool(self.journal.entries)
        if self._is_holder:
            holders.place(self.id, self.journal, NO_NODE if link is None or link.pong is None else link.pong.node_id)
        elif was_holder:
            holders.remove(self.id)

    def _leave(self, farewell: Leave | CloseRequest) -> None:
        if (link := self.link) is not None:
            link.followers.pop(self.id, None)
            link.post(farewell)
            if self._has_arrived:
                self._heard_at = link.heard_at
        self.link, self._told_names, self._has_arrived = None, None, False
        self._arrived.clear()

    # --- moving -------------------------------------------------------------------------------------------------------

    async def _move_within(self, scope: trio.CancelScope) -> None:
        with scope:
            await trio.lowlevel.checkpoint_if_cancelled()  # A closed session must not appear on a node.
            try:
                await self._find_node()
            except MyNodeError as error:
                self._end(error)

    async def _relocate(
        self, scope: trio.CancelScope, node: Node, new: Link, home: Node, link: Link, names: Names | None
    ) -> None:
        with scope:
            await trio.lowlevel.checkpoint_if_cancelled()
            try:
                arrival = await self._arrive(new)
            except (_NodeFailed, MyNodeError) as error:
                self._leave(Leave(self.id))
                if isinstance(error, _NodeFailed):
                    self._nodes.failed(node)
                self.may_relocate, self._moving, self._told_names = isinstance(error, _NodeFailed), None, names
                self.stay(home, link, self.sequence, 0)
                self._send_waiting(link)
                return
            self._heard_at = link.heard_at
            await self._go_on(new, arrival)  # There is nothing to replay, so this cannot fail.
        link.post(Leave(self.id))

    def _send_waiting(self, link: Link) -> None:
        for each in list(self._pending) if self.link is link else ():
            if not each.sent_as:
                if self.limit.deadline < inf:
                    each.request = replace(each.request, timeout_ms=self.limit.timeout_ms())
                self._send(link, each)

    def _end(self, why: MyNodeError) -> None:
        if self._is_in_doubt():
            why = OutcomeUnknownError(
                f"the statement may have been committed: {why.message}",
                hint="Check whether it took effect before you run it again.",
            )
        self._counters.ended += 1
        self.close()
        self._owner.ended(why)

    async def _find_node(self) -> None:
        """Returns once the session works again. Raises the error with which it ends."""
        backoff, tried, lacking = Backoff(self._random), set[int](), set[int]()
        if self._pending and self._pending[0].sent_as and self._troubled_since < trio.current_time() - 1:
            await trio.sleep(backoff.next_s())  # Nodes may let it in, and still fail the statement.
        while True:
            deadline = self._heard_at + LOCKS_PATIENCE_S if self.journal.holdings.has_locks else inf
            try:
                with trio.move_on_at(deadline):
                    while (node := self._choose(tried)) is None:
                        self._check_patience()
                        tried.clear()
                        await trio.sleep(backoff.next_s())
                    tried.add(node.index)
                    self.node = node
                    link = await self._relay_to(node)
                    if not self.journal.holdings.ticket:
                        if self.has_unanswered:
                            await self._fetch_ticket(link)
                        if not self.journal.holdings.ticket:
                            return self._begin(node, link)
                    reply = await self._arrive(link)
                if trio.current_time() >= deadline:
                    raise AdvisoryLocksLostError("no node has confirmed the session's advisory locks in time")
                return await self._go_on(link, reply)
            except _NodeFailed as failure:
                self._leave(Leave(self.id))
                self._blame_node(failure.__cause__)
                self._check_patience()
            except ClusterReplacedError:
                raise
            except ConnectionFailedError:  # It lacks notifications, as after its restart. Another node may have them.
                lacking.update(() if self.node is None else (self.node.index,))
                if (other := self._choose(lacking)) is None or other.open_link is None:
                    raise
                self._leave(Leave(self.id))

    async def _relay_to(self, node: Node) -> Link:
        """Like the function, but a session stays within the cluster that it has entered first."""
        link = await _relay_to(node)
        if (ending := self._nodes.cluster.ending(self.generation)) is not None:
            raise ending
        self.generation = self._nodes.cluster.generation
        return link

    def _begin(self, node: Node, link: Link) -> None:
        """The session has nothing to bring along, so the node creates it for its first statement."""
        self._moving = None
        if self.trouble is None:
            self._troubled_since = inf
        self.stay(node, link, self.sequence, 0)
        self._send_waiting(link)

    async def _fetch_ticket(self, link: Link) -> None:
        """The first answer of any session has one, if its node issues tickets. Raises `_NodeFailed`."""
        first = self._pending[0]
        self.link, state = link, first.request.state or b""
        link.follow(self.id, self)
        request = StatementRequest(self.id, 0, FAILING, (first.sent_as,), MOVE_TIMEOUT_MS, False, 0, state, 0)
        self._post(link, request, None)
        self.journal.follow((reply := await self._next_reply()).trail)
        if not self.journal.holdings.ticket:
            if reply.error is not None and _blames_node(reply):
                raise _NodeFailed from reply.error.to_error()
            raise self.trouble or ConnectionFailedError("the session cannot move")

    def _check_patience(self) -> None:
        patience_s = self.limit.patience_s
        if self._pending and trio.current_time() >= max(self._troubled_since, self._waiting_since) + patience_s:
            raise NoQuorumError(
                f"no node with a majority was reached within {patience_s:g} s",
                hint="Check the nodes with `mynode status`.",
            )

    def _next_move(self) -> Move:
        if (last := next((each for each in reversed(self._pending) if each.sent_as), None)) is None:
            return self.journal.move()
        return self.journal.move(self._pending[0].first_sent_as, last.sent_as, last.floor, last.request.sql)

    async def _arrive(self, link: Link) -> StatementReply:
        if not link.is_open:
            raise _NodeFailed
        self.link = link
        link.follow(self.id, self)
        move = self._next_move()
        self._post(link, StatementRequest(self.id, 0, "", (), MOVE_TIMEOUT_MS, False, 0, move=move), None)
        reply = await self._next_reply()
        if reply.error is None or (reply.trail is not None and reply.trail.has_settled):
            return reply
        has_missed_notifications = reply.error.sqlstate == ConnectionFailedError.sqlstate
        is_passing = reply.error.retryable or reply.error.sqlstate in (*_OF_NODE, QueryCanceledError.sqlstate)
        if is_passing and not has_missed_notifications:
            raise _NodeFailed from reply.error.to_error()
        raise reply.error.to_error()

    async def _next_reply(self) -> StatementReply:
        """The next reply to the last request. Raises `_NodeFailed`."""
        while True:
            while not self._arrived:
                await self._task.park()
            if isinstance(reply := self._arrived.popleft(), MyNodeError):
                raise _NodeFailed from reply
            if reply.sequence == self.sequence:
                return reply

    async def _go_on(self, link: Link, arrival: StatementReply) -> None:
        """Bring the session back to where its user believes it to be, and hand the link over to `receive`."""
        journal, had_transaction_locks = self.journal, self.journal.holdings.has_transaction_locks
        self._counters.moves += self._heard_at < inf
        self._has_arrived, self._transaction = True, arrival.sequence
        if arrival.trail is not None and arrival.trail.has_settled and self._pending:
            self._counters.settled += 1
            while len(self._pending) > 1 and self._pending[1].sent_as:  # Their user has abandoned them.
                self._pending.popleft()
            self._pending[0].told = None
            self._finish(arrival)
        else:
            for each in self._pending:
                each.sent_as = 0
            journal.follow(arrival.trail)
            if journal.is_open and not await self._replay(link):
                if had_transaction_locks and not self._pending:
                    raise AdvisoryLocksLostError("the transaction was lost, and with it its advisory locks")
                await self._lose_transaction(link)
        self._place_locks(link)
        first = self._pending[0] if self._pending else None
        if first is not None and first.silent_nodes >= MAX_SILENT_NODES:
            first.failure = QueryCanceledError(
                f"{MAX_SILENT_NODES} nodes stopped answering while they worked on the statement", hint=SILENT_HINT
            )
        rest = None
        if first is not None and first.told is not None and first.failure is None:
            rest = await self._catch_up(link, first, first.told)
        self._moving, arrived, self._arrived = None, self._arrived, deque()
        self._send_waiting(link)
        if not self._pending:
            self._troubled_since = inf
        for message in arrived if rest is None else (rest, *arrived):
            if self.link is not link:
                break
            if isinstance(message, MyNodeError):
                self.lose(link, message)
            else:
                self.receive(message)

    async def _replay(self, link: Link) -> bool:
        """Whether the open transaction has given the same answers again."""
        if (entries := self.journal.entries) is None:
            self._counters.unreplayable += 1
            return False
        for entry in entries:
            self._post(link, entry.request, entry.names)
            earlier = None
            while not (reply := await self._next_reply()).is_final:
                (earlier := earlier or Digest()).add(reply)
                link.post(Credit(self.id))
            if _blames_node(reply):
                raise _NodeFailed
            self.journal.follow(reply.trail)
            if entry.digest not in (None, digest_of(reply, earlier)):
                self._counters.differed += 1
                return False
        self._counters.replayed += 1
        return True

    async def _lose_transaction(self, link: Link) -> None:
        """Name a transaction that the node does not have. All statements then fail with 40001, until it is ended."""
        self._transaction = self.sequence + 1
        request = StatementRequest(self.id, 0, FAILING, (), MOVE_TIMEOUT_MS, False, 0, transaction=self._transaction)
        self.journal.forget()
        self._post(link, request, None)
        if (reply := await self._next_reply()).transaction is not TransactionStatus.FAILED:
            raise _NodeFailed
        self.journal.note(request, None, reply, None)

    async def _catch_up(self, link: Link, pending: _Pending, told: Digest) -> StatementReply | None:
        """Run the statement again, and pass over the rows that the user has. Returns what is left of that reply."""
        pending.sent_as = self._post(link, replace(pending.request, draws=pending.draws), pending.names)
        pending.floor, again = self._floor, Digest()
        while True:
            reply = await self._next_reply()
            missing = told.rows - again.rows
            again.add(reply, missing)
            if reply.error is not None:
                return reply
            if again.rows == told.rows and again.value() == told.value():
                self._counters.continued += 1
                return replace(reply, columns=None, rows=reply.rows[missing:])
            if again.rows == told.rows or reply.is_final:
                break
            link.post(Credit(self.id))
        link.post(CancelRequest(self.id, pending.sent_as))
        has_written = reply.is_of_write
        while not reply.is_final:
            link.post(Credit(self.id))
            reply = await self._next_reply()
        if _blames_node(reply) and not has_written:
            raise _NodeFailed
        self.journal.follow(reply.trail)
        if self.journal.is_open:
            await self._lose_transaction(link)
        self._counters.differed += 1
        pending.sent_as, message = 0, "the result could not be continued on another node"
        pending.failure = (
            OutcomeUnknownError(f"the statement was committed, but {message}")
            if has_written
            else SerializationFailureError(message, hint=_RUN_AGAIN)
        )
        return None


def more_telling(earlier: MyNodeError | None, later: BaseException | None) -> MyNodeError | None:
    """The failure to report: the later one, unless it says less about why no node works."""
    if not isinstance(later, MyNodeError):
        return earlier
    return later if earlier is None else max(later, earlier, key=_weight)


def _weight(failure: MyNodeError) -> int:
    """A node that was not reached has said nothing. A busy one speaks only of itself, and the search may be why."""
    return 0 if isinstance(failure, ConnectionFailedError) else 1 if isinstance(failure, NodeBusyError) else 2


class _NodeFailed(Exception):
    """The node to which the session is moving cannot take it. Another one may."""


async def _relay_to(node: Node) -> Link:
    """An open link. Raises `_NodeFailed` or `ClusterReplacedError`."""
    try:
        link = await node.link()
    except ClusterReplacedError:
        raise
    except ConnectionFailedError as error:
        raise _NodeFailed from error
    is_relay = await link.is_relay()
    await trio.lowlevel.checkpoint_if_cancelled()  # The session may have been closed meanwhile.
    if not (is_relay and link.is_open):
        raise _NodeFailed from ConnectionFailedError(f"{node.transport.address} does not answer")
    return link


def _is_refusal(reply: StatementReply) -> bool:
    """Whether the node says that the statement has had no effect, so that the log need not decide."""
    if (error := reply.error) is None or not error.retryable or reply.is_of_write:
        return False
    return reply.transaction is None or error.sqlstate != ShuttingDownError.sqlstate


def _blames_node(reply: StatementReply) -> bool:
    """Whether the reply is an error that another node may not give. A routine can raise any code, with a context."""
    if (error := reply.error) is None:
        return False
    return (error.sqlstate in _OF_NODE and error.context is None) or (error.retryable and reply.transaction is None)
