"""Runs one statement: sends it to a node, and to others if need be, until it is answered or time runs out."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field, replace
from math import inf
from random import Random
from typing import Final, Protocol

import trio

from mynode.base.errors import (
    ConnectionFailedError,
    DiskFullError,
    MyNodeError,
    NoQuorumError,
    OutcomeUnknownError,
    QueryCanceledError,
    SessionForgottenError,
    ShuttingDownError,
)
from mynode.base.frozen import Frozen
from mynode.base.ids import SessionId
from mynode.base.invariant import unreachable
from mynode.client.link import Attempt, Link
from mynode.client.nodes import Node, NodeSet
from mynode.client.parameters import Call
from mynode.client.plain_values import result_change
from mynode.client.result import Result
from mynode.client.retry import RetryState
from mynode.client.subscription import Subscription
from mynode.session.api import ColumnInfo, Row, StatementReply, StatementRequest
from mynode.values.padding import Convert, changed_rows

ANSWER_MARGIN_S: Final = 0.25
"""The node's time limit is shorter than the client's by this much, or by a tenth if that is less. So the node's more
informative error arrives before the client gives up.
"""

_LONGEST_S: Final = 1e9
"""The time limit sent to the node for a statement that has none."""

_NODE_IS_BAD: Final = (ConnectionFailedError, ShuttingDownError, NoQuorumError, DiskFullError)


@dataclass(slots=True)
class Placement:
    """Which nodes a session uses.

    Attributes:
        node: index of the preferred node; None prefers the node that the client's other sessions use.
        is_pinned: use no other node.
        is_exclusive: open a separate link for each attempt.
        used: indexes of the nodes that know the session from the shared link.
    """

    node: int | None
    is_pinned: bool = False
    is_exclusive: bool = False
    used: set[int] = field(default_factory=set)

    def arrive(self, nodes: NodeSet, node: Node) -> None:
        """The node has answered the session, which prefers it from now on."""
        node.trust()
        if not self.is_exclusive:
            self.used.add(node.index)
        if self.node is None:
            nodes.home = node.index
        else:
            self.node = node.index


class Carrier(Protocol):
    """Takes attempts to a node: a `Link`, or a `client.carrier.LastingCarrier`."""

    def submit(self, request: StatementRequest, size: int, subscription: Subscription | None = None) -> Attempt:
        """Send a statement of about `size` bytes."""

    def took_reply(self) -> None:
        """The statement has taken a reply."""

    def cancel(self, attempt: Attempt) -> None:
        """Ask the node to cancel the statement, which it still answers."""

    def release(self, attempt: Attempt) -> None:
        """Drop the attempt."""


class Limit(Frozen):
    """How long a statement may take.

    Attributes:
        deadline: when the client gives up, by Trio's clock; infinity waits as long as a node works on the statement.
        patience_s: how long after the first failed attempt further attempts may begin.
    """

    deadline: float
    patience_s: float = inf

    @classmethod
    def of(cls, nodes: NodeSet, timeout: float | None) -> Limit:
        """The limit of a statement that begins now. Raises the errors of `NodeSet.deadline`."""
        deadline = nodes.deadline(timeout)
        return cls(inf, nodes.options.patience) if timeout is None and nodes.options.timeout is None else cls(deadline)


class Origin(Frozen):
    """A snapshot of the session that a statement belongs to.

    Attributes:
        transaction: the sequence number of the statement that began the open transaction; 0 if none is open.
        state: the session's settings and prepared statements, encoded.
        state_link: the link whose node has that state.
        subscription: takes the session's notifications.
        shorten: see `Session`.
    """

    session_id: SessionId
    transaction: int = 0
    state: bytes = b""
    state_link: Carrier | None = None
    subscription: Subscription | None = None
    shorten: Callable[[list[Row]], list[Row]] | None = None


class Statement:
    """Chooses nodes, sends the statement and collects the answer. One task uses it, and calls `release` at the end.

    Attributes:
        link: the link of the last attempt.
        node: its node; None before the first attempt, and for `result_from`.
        reply: the final part of the answer, once it was taken. It stays None for `settled`, whose answer comes from a
            node that does not have the session.

    Invariants:
    - All attempts have the same session and sequence number, and the `floor` known before the first one. The floor
      proves to the replicated outcome table that the statement is newer than all outcomes the table has forgotten. If
      the first attempt is refused because of its floor, it was not executed, and the next may have a newer floor.
    - If an attempt may have been executed, all later ones say `is_retry`.
    - At most one attempt is open, and none after `release`.
    - No further attempt begins once a part of the answer was handed out.
    - An answer that has arrived counts, even if the deadline passed in the same moment.
    """

    def __init__(
        self,
        nodes: NodeSet,
        placement: Placement,
        random: Random,
        *,
        origin: Origin,
        sequence: int,
        call: Call,
        limit: Limit,
    ) -> None:
        self._nodes = nodes
        self._placement = placement
        self._random = random
        self._origin = origin
        self.sequence = sequence
        self._call = call
        self._deadline = self._last_begin = limit.deadline
        self._patience_s = limit.patience_s
        self._floor = nodes.floor
        self._retry = RetryState()
        self._attempts = 0
        self._tried: set[int] = set()
        self._attempt: Attempt | None = None
        self._is_question = self._has_committed = False
        self._changes: Sequence[Convert | None] = ()
        """The `result_change` of each column."""
        self.link: Carrier | None = None
        self.node: Node | None = None
        self.reply: StatementReply | None = None

    @property
    def is_sent(self) -> bool:
        """Whether the last attempt was sent, so that it may have been executed."""
        return self._attempt is not None and self._attempt.is_sent

    @property
    def may_be_executed(self) -> bool:
        """Whether the last attempt was sent, or the outcome of an earlier one is unknown."""
        return self.is_sent or self._retry.is_unresolved

    async def result(self) -> Result:
        """The whole result, from any node; retries until the deadline."""
        return await self._until_answered(self._gather)

    async def result_from(self, link: Carrier) -> Result:
        """The whole result, over the link to the session's transaction; does not retry.

        Raises:
            ConnectionFailedError: the link broke.
            OutcomeUnknownError: the node does not know whether a COMMIT succeeded.
            TooSlowError: the deadline passed.
        """
        await trio.lowlevel.checkpoint_if_cancelled()
        self._submit(link)
        return await self._gather()

    async def settled(self, error: MyNodeError, node: Node) -> Result:
        """Find out what became of a COMMIT that was sent to `node` and ended with `error`; asks until the deadline.

        Raises:
            SerializationFailureError: the transaction is certainly rolled back.
            OutcomeUnknownError: no node could tell in time.
        """
        self.release()
        self.reply = None
        self._is_question = True
        self._nodes.failed(node)
        self._retry.failed(error, was_sent=True, is_reply=False, node=node.index)
        return await self.result()

    async def first_reply(self) -> StatementReply:
        """The first part of the answer; retries until the deadline. `next_reply` returns the others."""
        return await self._until_answered(self._take_reply)

    async def next_reply(self) -> StatementReply:
        """The next part of the answer; does not retry. A write that is answered in parts is committed already."""
        try:
            return await self._take_reply()
        except (trio.TooSlowError, ConnectionFailedError) as error:
            if self._has_committed:
                lost = "the statement was committed, but its remaining rows did not arrive"
                raise OutcomeUnknownError(lost, hint="Do not run it again. Query the table for its rows.") from error
            if isinstance(error, ConnectionFailedError):
                raise
            raise QueryCanceledError("the remaining rows did not arrive in time") from None

    def cancel(self) -> bool:
        """Ask the node to cancel the statement; it still answers. Returns False if no node is working on it."""
        attempt, link = self._attempt, self.link
        if attempt is None or link is None or not attempt.is_sent or attempt.is_answered:
            return False
        self._retry.is_cancelled = True
        link.cancel(attempt)
        return True

    def release(self) -> None:
        """Drop the open attempt: tell its node to stop, and ignore later replies."""
        if self._attempt is not None and self.link is not None:
            self.link.release(self._attempt)
            if self._placement.is_exclusive and isinstance(self.link, Link):
                self.link.fail("the statement is over")
        self._attempt = None

    # --- attempts -----------------------------------------------------------------------------------------------------

    async def _until_answered[T](self, take: Callable[[], Awaitable[T]]) -> T:
        try:
            while True:
                node, attempt = await self._begin()
                try:
                    answer = await take()
                except MyNodeError as error:
                    self.release()
                    self._failed(error, node, attempt)
                else:
                    self._placement.arrive(self._nodes, node)
                    return answer
        except trio.TooSlowError:
            is_waiting = self.is_sent
            self.release()
            raise self._retry.at_end(is_waiting=is_waiting, is_closed=self._nodes.is_closed) from None

    async def _begin(self) -> tuple[Node, Attempt]:
        """Send the statement to the best node not tried in this round. Pause between rounds.

        Raises `TooSlowError` if it is too late for another attempt.
        """
        await trio.lowlevel.checkpoint_if_cancelled()
        node = self._untried_node()
        link = None if node is None or self._placement.is_exclusive else node.open_link
        if node is not None and link is not None and trio.current_time() < self._last_begin:
            return self._submit_to(node, link)
        with self._nodes.call_until(self._last_begin):
            while True:
                await trio.lowlevel.checkpoint_if_cancelled()
                node = await self._next_node()
                try:
                    link = await (node.exclusive_link() if self._placement.is_exclusive else node.link())
                except ConnectionFailedError as error:
                    self._failed(error, node, None)
                else:
                    return self._submit_to(node, link)
        raise trio.TooSlowError

    def _submit_to(self, node: Node, link: Link) -> tuple[Node, Attempt]:
        self._tried.add(node.index)
        if not self._placement.is_exclusive:
            self._placement.used.add(node.index)
        self.node = node
        return node, self._submit(link)

    def _failed(self, error: MyNodeError, node: Node, attempt: Attempt | None) -> None:
        """Return if another attempt may follow; otherwise raise the statement's error."""
        if isinstance(error, _NODE_IS_BAD):
            self._nodes.failed(node)
        self._last_begin = min(self._last_begin, trio.current_time() + self._patience_s)
        was_sent, is_reply = (False, False) if attempt is None else (attempt.is_sent, attempt.is_answered)
        self._retry.failed(error, was_sent=was_sent, is_reply=is_reply, node=node.index)

    def _submit(self, link: Carrier) -> Attempt:
        self.link, self.reply = link, None
        self._attempts += 1
        request = self._request(link)
        self._attempt = attempt = link.submit(
            request, self._call.size + len(request.state or b""), self._origin.subscription
        )
        return attempt

    async def _next_node(self) -> Node:
        while (node := self._untried_node()) is None:
            self._tried.clear()
            await trio.sleep(self._retry.backoff_s(self._random))
        self._tried.add(node.index)
        return node

    def _untried_node(self) -> Node | None:
        nodes, start = self._nodes, self._placement.node
        if start is not None and self._placement.is_pinned:
            return None if self._tried else nodes.configured[start]
        return nodes.choose(nodes.home if start is None else start, self._tried)

    def _request(self, link: Carrier) -> StatementRequest:
        origin = self._origin
        left = min(self._deadline - trio.current_time(), _LONGEST_S)
        # An earlier attempt may have changed the session's state on its node, so further attempts send it again.
        knows_state = origin.transaction or (link is origin.state_link and self._attempts == 1)
        return StatementRequest(
            origin.session_id,
            self.sequence,
            self._call.sql,
            self._call.parameters,
            max(1, int(1_000 * (left - min(ANSWER_MARGIN_S, left / 10)))),
            self._retry.is_unresolved,
            self._floor,
            None if knows_state else origin.state,
            origin.transaction,
            self._call.more,
        )

    # --- the answer ---------------------------------------------------------------------------------------------------

    async def _take_reply(self) -> StatementReply:
        """The next part of the answer. Raises the statement's error, or `TooSlowError` at the deadline."""
        attempt, link = self._attempt, self.link
        if attempt is None or link is None:
            unreachable("an attempt is open")
        self._nodes.check_open()
        self._nodes.alarms.set(attempt.wake, self._deadline)
        try:
            reply = await attempt.next_reply()
        finally:
            self._nodes.alarms.clear(attempt.wake)
        if reply is None:
            raise trio.TooSlowError
        link.took_reply()
        self._has_committed = reply.is_of_write
        if reply.is_final and not self._is_question:
            self.reply = reply
        if reply.error is not None:
            error = reply.error.to_error()
            error.retryable = reply.error.retryable
            if isinstance(error, SessionForgottenError) and not self._retry.is_unresolved:
                self._nodes.saw(reply.version)
                self._floor = self._nodes.floor
            raise error
        self._nodes.saw(reply.version)
        if reply.columns is not None:
            self._changes = [result_change(column.type_name) for column in reply.columns]
        if not any(self._changes) or not reply.rows:
            return reply
        return replace(reply, rows=changed_rows(reply.rows, self._changes))

    async def _gather(self) -> Result:
        reply = await self._take_reply()
        columns: tuple[ColumnInfo, ...] = reply.columns or ()
        rows: list[Row] = list(reply.rows)
        while reply.completion is None:
            reply = await self._take_reply()
            rows.extend(reply.rows)
            if self._origin.shorten is not None:
                rows = self._origin.shorten(rows)
        completion = reply.completion
        return Result(
            columns,
            rows,
            completion.tag,
            completion.rows_affected,
            reply.version,
            self._attempts,
            completion.runs,
            completion.notices,
        )
