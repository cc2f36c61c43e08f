"""A client's SQL session: it numbers its statements, tracks its transaction, and moves to another node if one fails.

A single statement can be retried on any node. While the session has more to lose (a transaction, advisory locks,
channels or temporary tables), a `client.lasting.LastingSession` carries its statements, and takes all of that to
another node if need be.

The rest of this module is about what happens if that fails, if the caller gives up, if the session is pinned to its
node, or if that node is of the last release. Nothing of a transaction is proposed before COMMIT. Therefore:

- Its statements use that link and are never sent twice. If the link breaks, or an answer does not come, the transaction
  is lost, that is, rolled back: no later statement names it, so no node continues it.
- A COMMIT that was sent but not answered may have been proposed, and then it may still be applied much later. So the
  session asks other nodes, by the COMMIT's session and sequence number. The question itself appends an entry with that
  number that writes nothing and means "rolled back" (`mynode.session.explicit`). If several entries have the same
  number, the first in the log wins, so the answer is final. A COMMIT that was never sent is certainly rolled back.

`mynode.client.phases` has the whole state machine, as a table.

The session's settings and prepared statements live on its node. The client keeps a copy as opaque bytes and sends it
with the first statement to another node, over another link, or after a missing answer, so the session continues
unchanged. Only changes by SET inside a transaction are lost with the node, even if the COMMIT turns out to be applied.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from contextlib import asynccontextmanager
from math import inf
from random import Random
from types import TracebackType
from typing import Final

import trio

from mynode.base.errors import (
    ClientClosedError,
    ConnectionFailedError,
    MyNodeError,
    NoQuorumError,
    OutcomeUnknownError,
    QueryCanceledError,
    ShuttingDownError,
)
from mynode.base.ids import SessionId
from mynode.base.sql_errors import InFailedTransactionError, SerializationFailureError
from mynode.client.execute_many import Repetition
from mynode.client.journal import Journal
from mynode.client.link import Link
from mynode.client.nodes import Node, NodeSet
from mynode.client.parameters import Call, checked
from mynode.client.phases import ANSWERED, UNANSWERED, Fate, Phase
from mynode.client.result import Result
from mynode.client.retry import RetryState
from mynode.client.rows import RowStream
from mynode.client.statement import ANSWER_MARGIN_S, Carrier, Limit, Origin, Placement, Statement
from mynode.client.statement_kind import StatementKind, chains, kind_of, sets_modes
from mynode.client.subscription import Subscription
from mynode.session.api import Row, StatementReply, TransactionStatus
from mynode.session.signals import Notification, lost
lazy from mynode.client.carrier import LastingCarrier

_STATUS: Final = {
    Phase.IDLE: TransactionStatus.IDLE,
    Phase.OPEN: TransactionStatus.OPEN,
    Phase.FAILED: TransactionStatus.FAILED,
    Phase.LOST: TransactionStatus.FAILED,
    Phase.CHAINED: TransactionStatus.OPEN,
}


class Session:
    """Stays on the node that answered last, and moves when that node fails.

    It runs one statement at a time; a second one raises `trio.BusyResourceError`. Call `close` at the end, or use the
    session as an async context manager.

    Attributes:
        timeout: seconds for each statement that has no timeout of its own, if the session has set no
            `statement_timeout`; None uses the client's default.
        shorten: if set, it gets the rows of a long result so far whenever more arrive, and returns those to keep.

    Invariants:
    - Every statement gets a new sequence number, even if it fails.
    - The session's state changes only together with what the caller learns: by an answer that the caller gets or, if
      there is no answer, as the table in `phases` says.
    - While a node has an open transaction, `_node` and `_link` refer to that node, and `_transaction` is the sequence
      number of the statement that began it. Otherwise they are None, None and 0.
    """

    def __init__(self, nodes: NodeSet, placement: Placement, random: Random) -> None:
        self.id: SessionId = random.randbytes(16)
        self.timeout: float | None = None
        self.shorten: Callable[[list[Row]], list[Row]] | None = None
        self._sequence = 0
        self._nodes = nodes
        self._placement = placement
        self._random = random
        self._newest: Statement | None = None
        self._is_busy = False
        self._phase = Phase.IDLE
        self._transaction = 0
        self._opening: tuple[Call, ...] = ()
        """The BEGIN of the last transaction, and the statements that have changed its modes."""
        self._node: Node | None = None
        self._link: Carrier | None = None
        self._journal = Journal(b"", nodes.budget)
        self._lasting: LastingCarrier | None = None
        self._subscription = Subscription()
        self._listening_link: Link | None = None
        self._first_state = self._state = nodes.options.first_state
        """A copy of the settings and prepared statements, encoded by the node."""
        self._state_link: Carrier | None = None
        """The link whose node has `_state`."""
        self._timeout_ms: int | None = None
        """The session's `statement_timeout`; None if it has set none, 0 for no limit."""
        self._timeout_outside_ms: int | None = None
        """Its value before the open transaction began, which a rollback restores."""

    @property
    def transaction_status(self) -> TransactionStatus:
        """Whether a transaction is open. A lost one counts as FAILED until the caller ends it."""
        return _STATUS[self._phase]

    @property
    def state(self) -> bytes:
        """The settings and prepared statements (`mynode.session.state`). A new session can be given another's."""
        return self._state

    @state.setter
    def state(self, state: bytes) -> None:
        self._state, self._state_link = state, None

    @property
    def address(self) -> str | None:
        """The node to which the newest statement was last sent; None if it was sent to none."""
        node = (self._lasting and self._lasting.session.node) or (self._newest and self._newest.node) or self._node
        return None if node is None else node.transport.address

    @property
    def has_state(self) -> bool:
        """Whether the session has changed settings, prepared statements, or listens."""
        return self._state != self._first_state or self._subscription.is_listening

    @property
    def is_in_doubt(self) -> bool:
        """Whether a statement is running that may have been executed. Abandoning it leaves its outcome unknown."""
        return self._is_busy and self._newest is not None and self._newest.may_be_executed

    async def __aenter__(self) -> Session:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def close(self) -> None:
        """End the session, with its transaction, on every node that knows it. Does not wait."""
        self._end_lasting()
        self._let_go(Phase.IDLE, None)
        self._state = self._first_state
        self._timeout_ms = self._timeout_outside_ms = None
        for index in self._placement.used:
            self._nodes.close_session(index, self.id)
        self._placement.used.clear()
        self._subscription.clear()

    async def execute(
        self,
        sql: str,
        parameters: Sequence[object] = (),
        *,
        timeout: float | None = None,  # noqa: ASYNC109
    ) -> Result:
        """Run one statement and return its whole result; errors as for `Client.execute`.

        Without `timeout` (seconds), the session's `statement_timeout` applies, or else the client's default.
        """
        return await self.execute_within(self._limit(timeout), checked(sql, parameters))

    async def execute_many(self, sql: str, rows: Iterable[Sequence[object]]) -> Result:
        """Run an INSERT, UPDATE or DELETE for each row of parameters, in order, up to the first that fails.

        This is equivalent to one call of `execute` per row, but takes only a few requests; the timeout applies to each
        request. The result has all returned rows and the total of `rows_affected`. An error names its row of
        parameters.
        """
        repetition = Repetition(sql, rows)
        while (call := repetition.next_call()) is not None:
            with repetition.naming_rows():
                repetition.ran(await self.execute_call(call))
        return repetition.result

    async def execute_call(self, call: Call) -> Result:
        """Like `execute`, for a statement that was already checked."""
        return await self.execute_within(self._limit(None), call)

    def _limit(self, timeout: float | None) -> Limit:
        if timeout is not None or self._timeout_ms is None:
            return Limit.of(self._nodes, self.timeout if timeout is None else timeout)
        # The node enforces the session's timeout. The client's default only limits the search for a working node.
        default_s = self._nodes.options.patience
        longest_s = max(default_s, self._timeout_ms / 1000 + 2 * ANSWER_MARGIN_S) if self._timeout_ms else inf
        return Limit(self._nodes.deadline(longest_s), default_s)

    @trio.lowlevel.enable_ki_protection  # Ctrl-C then comes at a checkpoint, as a cancellation does
    async def execute_within(self, limit: Limit, call: Call) -> Result:
        """Like `execute_call`, with a limit that may have begun earlier."""
        sql = call.sql
        if self._phase is Phase.CHAINED and kind_of(sql) is not StatementKind.ROLLBACK:
            await self._begin_chained(limit, sql)
        if self._phase is Phase.LOST or self._phase is Phase.CHAINED:
            self._phase, fate = UNANSWERED[self._phase, kind_of(sql)]
            return self._ended_unanswered(sql, self._told(fate, _lost()))
        if self._lasting is not None and self._lasting.session.is_closed and self._phase is Phase.IDLE:
            self._end_lasting()
        statement, carrier = self._statement(limit, call), self._lasting or self._link
        self._is_busy = True
        try:
            return await (statement.result() if carrier is None else statement.result_from(carrier))
        except (MyNodeError, trio.TooSlowError) as error:
            result = await self._result_after(error, statement, sql)
        finally:
            statement.release()
            self._follow(statement, call)
            self._is_busy = False
        return self._ended_unanswered(sql, result)

    def cancel(self) -> bool:
        """Ask the node to cancel the running statement. Its call then raises `QueryCanceledError`, unless it was done.

        Returns False if no node is working on a statement.
        """
        return self._is_busy and self._newest is not None and self._newest.cancel()

    # --- notifications -----------------------------------------------------------------------------------------------

    async def notifications(self) -> list[Notification]:
        """Wait for notifications on the channels of LISTEN, and take all that have arrived, in order.

        Another task can run statements meanwhile.

        Raises:
            ConnectionFailedError: notifications may have been lost at this point. Run LISTEN again, then check the
                data for what was missed.
        """
        await self._subscription.wait()
        return self._subscription.take()

    def take_notifications(self) -> list[Notification]:
        """Like `notifications`, but returns an empty list instead of waiting."""
        return self._subscription.take()

    def _follow_listening(self, link: Link | None) -> None:
        """A session that moves stops listening on its previous node, which its UNLISTEN could not reach."""
        before, self._listening_link = self._listening_link, link
        if before is not None and before is not link and self.id in before.subscriptions:
            before.close_session(self.id)
            self._subscription.is_listening = link is not None and self.id in link.subscriptions

    # --- transactions ------------------------------------------------------------------------------------------------

    @asynccontextmanager
    async def transaction(self, *, read_only: bool = False) -> AsyncIterator[Session]:
        """Run the block in a transaction: BEGIN, then COMMIT at its end, or a rollback if it raises.

        Raises at the end of the block:
            SerializationFailureError: rolled back, because another transaction changed data that this one read, or
                because the connection to the node was lost. Run the whole block again.
            OutcomeUnknownError: no answer came in time; the transaction may have been committed.
            InFailedTransactionError: rolled back, because the block caught and ignored the error of a statement.
        """
        await self.begin(read_only=read_only)
        try:
            yield self
            await self.commit()
        finally:
            self.abandon()

    async def begin(self, *, read_only: bool = False) -> Result:
        """Run BEGIN, or BEGIN READ ONLY."""
        return await self.execute("BEGIN READ ONLY" if read_only else "BEGIN")

    async def commit(self) -> Result:
        """Run COMMIT; raises what `transaction` raises at its end."""
        result = await self.execute("COMMIT")
        if result.tag != "COMMIT":
            raise InFailedTransactionError("the transaction was rolled back, because a statement in it had failed")
        return result

    async def rollback(self) -> Result:
        """Run ROLLBACK. It succeeds even if the transaction was lost."""
        return await self.execute("ROLLBACK")

    def abandon(self) -> None:
        """Roll back an open transaction without waiting, by closing the session on its node. This object stays
        usable.
        """
        if self._phase is not Phase.IDLE:
            self._let_go(Phase.IDLE, self._node)

    # --- the state machine, see `phases` ----------------------------------------------------------------------------

    def _follow(self, statement: Statement, call: Call) -> None:
        """Take the new state from the answer or, if there is none, from the table."""
        reply = statement.reply
        if reply is None:
            phase, fate = UNANSWERED[self._phase, kind_of(call.sql)]
            if fate is not Fate.AS_SENT:
                self._end_lasting()
            self._let_go(phase, self._node or (None if fate is Fate.AS_SENT else statement.node))
        elif reply.transaction is not None:  # else the statement never reached the session
            was_idle, self._phase = self._phase is Phase.IDLE, ANSWERED[reply.transaction]
            self._state_link = statement.link
            if statement.link is not self._listening_link and isinstance(statement.link, Link):
                self._follow_listening(statement.link)
            self._timeout_ms = reply.timeout_ms
            if reply.state is not None:
                self._state = reply.state
            if self._phase is Phase.IDLE:
                self._timeout_outside_ms = reply.timeout_ms
            if was_idle and self._phase is not Phase.IDLE:
                self._node, self._link, self._transaction = statement.node, statement.link, statement.sequence
                self._opening = (call,)
            elif self._phase is Phase.IDLE and not was_idle:
                self._node, self._link, self._transaction = None, None, 0
            elif reply.completion and reply.completion.tag in ("SET", "RESET") and sets_modes(call.sql):
                self._opening = (*(each for each in self._opening if each != call), call)
            if self._lasting is not None or reply.trail is not None:
                self._follow_lasting(statement, reply)

    def _follow_lasting(self, statement: Statement, reply: StatementReply) -> None:
        """Be carried by a `LastingSession` exactly while there is something to lose."""
        journal, link, node = self._journal, statement.link, statement.node
        if self._lasting is not None:
            lasting = self._lasting.session
            if lasting.is_idle and not journal.holdings.is_bound and lasting.node is not None:
                self._state_link, self._lasting = lasting.release(), None
                self._sequence = max(self._sequence, lasting.sequence)
                self._placement.arrive(self._nodes, lasting.node)
        elif isinstance(link, Link) and node is not None and not self._placement.is_pinned:
            journal.note(None, None, reply, None)
            if journal.is_open or journal.holdings.is_bound:
                link.subscriptions.pop(self.id, None)
                journal.heard = self._subscription.heard
                self._state_link = self._lasting = LastingCarrier(
                    self._nodes, self.id, journal, self._subscription, self._random
                )
                self._lasting.session.stay(node, link, statement.sequence, self._transaction)

    def _end_lasting(self) -> None:
        """Close the session on whichever node it is."""
        if self._lasting is not None:
            lasting, self._lasting, self._state_link = self._lasting.session, None, None
            self._sequence, self._journal = max(self._sequence, lasting.sequence), Journal(b"", self._nodes.budget)
            if self._nodes.owner.is_here:
                lasting.close()
                self._subscription.lose(lost("the session was closed on its node"))

    def _ended_unanswered(self, sql: str, result: Result) -> Result:
        """The result of a COMMIT or ROLLBACK that its node did not answer. No node has the transaction of AND CHAIN."""
        if chains(sql):
            self._phase = Phase.CHAINED
        return result

    async def _begin_chained(self, limit: Limit, sql: str) -> None:
        """Begin a transaction with the modes of the last one, before the statement `sql`."""
        self._phase, opening = Phase.IDLE, self._opening
        try:
            for call in opening:
                await self.execute_within(limit, call)
        except BaseException:
            self._let_go(UNANSWERED[Phase.CHAINED, kind_of(sql)][0], self._node)
            self._opening = opening
            raise

    @trio.lowlevel.enable_ki_protection
    def _let_go(self, phase: Phase, node: Node | None) -> None:
        """Enter the state `phases` without an answer. Close the session on `node`, which may still have its
        transaction.
        """
        if self._lasting is not None and self._phase is not Phase.IDLE:
            self._end_lasting()
        elif node is not None:
            self._nodes.close_session(node.index, self.id)
        self._phase = phase
        self._node, self._link, self._transaction = None, None, 0
        self._state_link = None
        self._timeout_ms = self._timeout_outside_ms

    # --- results and errors for the caller ----------------------------------------------------------------------------

    async def _result_after(self, error: MyNodeError | trio.TooSlowError, statement: Statement, sql: str) -> Result:
        """After an attempt ended with `error`, return the result if it is known; otherwise raise the most precise
        error.
        """
        is_unknown = isinstance(error, OutcomeUnknownError)
        if self._node is not None and isinstance(error, (ConnectionFailedError, NoQuorumError, ShuttingDownError)):
            self._node.suspect()  # The next transaction should begin elsewhere.
        if statement.reply is not None and not is_unknown:
            raise error
        _, fate = UNANSWERED[self._phase, kind_of(sql)]
        if self._lasting is not None:
            return self._told_by_lasting(fate, error, is_sent=statement.is_sent)
        if fate is not Fate.TO_BE_ASKED or self._node is None:
            return self._told(fate, error)
        if not statement.is_sent:
            raise _lost() from error
        if isinstance(error, MyNodeError):
            return await statement.settled(error, self._node)
        raise OutcomeUnknownError("no answer came in time: the transaction may have been committed") from None

    def _told_by_lasting(self, fate: Fate, error: MyNodeError | trio.TooSlowError, *, is_sent: bool) -> Result:
        """It has asked the other nodes already, and under other sequence numbers than the statement's own."""
        if fate not in (Fate.TO_BE_ASKED, Fate.AS_SENT, Fate.NOT_EXECUTED):
            return self._told(
                fate, error if isinstance(error, trio.TooSlowError) else ConnectionFailedError(error.message)
            )
        if isinstance(error, (trio.TooSlowError, ClientClosedError)):
            is_closed = self._nodes.is_closed
            error = RetryState().at_end(is_waiting=is_sent, is_closed=is_closed)
        if fate is Fate.TO_BE_ASKED and not isinstance(error, OutcomeUnknownError):
            raise _lost() from error
        return self._told(fate, error)

    def _told(self, fate: Fate, error: MyNodeError | trio.TooSlowError) -> Result:
        """Return or raise what the table says, for a statement that ended with `error`."""
        match fate:
            case Fate.DONE:
                return Result((), [], "ROLLBACK", -1, self._nodes.floor)
            case Fate.REFUSED:
                raise InFailedTransactionError(
                    "the transaction was rolled back, because one of its statements got no answer",
                    hint="Run ROLLBACK, then the whole transaction again.",
                )
            case Fate.ROLLED_BACK if isinstance(error, trio.TooSlowError):
                raise QueryCanceledError("no answer came in time: the transaction was rolled back") from None
            case Fate.ROLLED_BACK if isinstance(error, ConnectionFailedError):
                raise _lost() from error
            case Fate.NOT_EXECUTED if isinstance(error, OutcomeUnknownError):
                raise QueryCanceledError("no answer came in time: nothing was changed", hint=error.hint) from error
        raise error

    @asynccontextmanager
    async def stream_within(self, limit: Limit, call: Call) -> AsyncIterator[RowStream]:
        """Run a statement and take its result in batches; see `Client.stream`."""
        statement = self._statement(limit, call)
        self._is_busy = True
        try:
            yield RowStream(statement, await statement.first_reply())
        finally:
            statement.release()
            self._is_busy = False

    def _statement(self, limit: Limit, call: Call) -> Statement:
        if self._is_busy:
            raise trio.BusyResourceError("another statement of this session is running")
        self._sequence += 1
        self._newest = Statement(
            self._nodes,
            self._placement,
            self._random,
            origin=Origin(self.id, self._transaction, self._state, self._state_link, self._subscription, self.shorten),
            sequence=self._sequence,
            call=call,
            limit=limit,
        )
        return self._newest


def _lost() -> SerializationFailureError:
    return SerializationFailureError(
        "the transaction was rolled back: the connection to its node was lost", hint="Run the whole transaction again."
    )
