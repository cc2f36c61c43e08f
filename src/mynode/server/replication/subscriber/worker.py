"""Does what one revision of a subscription asks for: it creates or drops the slot, copies tables, and applies changes.

After any error it begins again from what is stored, with a new connection and a new session.
`sql.execution.subscriptions.progress` says why that is safe.

The tables that await their first copy share a snapshot of the source, and each is copied in one transaction, which also
stores the snapshot's LSN. The stream starts afterwards, and leaves out a table's changes before that LSN.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing, suppress
from datetime import datetime
from itertools import count
from math import inf
from random import Random
from typing import Final

import msgspec
import trio

from mynode.actors.ports import SessionPort
from mynode.actors.state_machine.newest_view import NewestView
from mynode.base.errors import MyNodeError
from mynode.base.invariant import without_message
from mynode.base.log import Log
from mynode.base.sql_errors import SerializationFailureError, SourceError
from mynode.relation.catalog import Catalog
from mynode.relation.pgoutput import lsn_text
from mynode.relation.subscriptions import Failure, Standing, Subscription, start_of
from mynode.server.jobs.own_statements import OwnSession
from mynode.server.replication.subscriber.batches import STEP_BYTES, STEP_MESSAGES, Batches, status
from mynode.server.replication.subscriber.connection import SourceConnection, TextRow
from mynode.server.replication.subscriber.publisher import PublishedTable, Publisher, copied_row, publisher_of
from mynode.session.settings import DEFAULT_ISOLATION, REPLICATION_ROLE
from mynode.sql.execution.subscriptions import steps
from mynode.sql.execution.subscriptions.progress import slot_lost
from mynode.sql.execution.subscriptions.source import Login

log = Log(__name__)

STATUS_INTERVAL_S: Final = 1.0
"""The source hears the position this often, and one without changes is stored at most this often."""
SILENCE_S: Final = 60.0
"""A source that does not answer for so long counts as lost."""
_FIRST_DELAY_S: Final = 0.05
_LONGEST_DELAY_S: Final = 2.0
_QUIET_ATTEMPTS: Final = 3
"""So many attempts in a row can fail without a report, as when the last connection still has the slot."""
_PASSING: Final = "08", "2F003", "25P03", "40", "53", "55006", "55P03", "57", "58", "72", "MN"
"""The SQLSTATEs, or their classes, of the errors that another attempt may not meet."""
_SETTINGS: Final = {
    REPLICATION_ROLE: "replica",
    "idle_in_transaction_session_timeout": "1d",
    DEFAULT_ISOLATION: "repeatable read",  # At READ COMMITTED, a step runs again after any write in the cluster.
}
_PATIENT: Final = "BEGIN ISOLATION LEVEL READ COMMITTED"


class Worker:
    """The worker of one revision of a subscription. `catalog` returns the newest catalog of its database."""

    def __init__(
        self,
        subscription: Subscription,
        login: Login,
        *,
        catalog: Callable[[], Catalog],
        front: SessionPort,
        newest: NewestView,
        now: Callable[[], datetime],
        random: Random,
    ) -> None:
        self._own, self._login = subscription, login
        self._catalog, self._front, self._newest, self._now, self._random = catalog, front, newest, now, random
        self._log = log.bind(subscription=subscription.name)
        self._id = b""
        self._position = 0
        self._failures = 0
        self._careful_until = 0
        """Up to this commit, transactions are applied one by one: to find the one at fault, and to wait for locks."""
        self._failed_lsn = 0
        self._counter = "apply_error_count"

    async def run(self) -> None:
        """Return when there is nothing left to do, or an error has stopped the subscription."""
        while (standing := self._standing()).is_enabled or standing.awaits_source:
            self._id, self._failed_lsn, self._counter = self._random.randbytes(16), 0, "apply_error_count"
            try:
                with closing(self._session()) as session:
                    return await self._attempt(session)
            except _OneByOne:
                continue
            except MyNodeError as error:
                await self._report(error)
            except Exception as error:  # Whatever a source sends must not end the node.
                self._log.error("subscription has met a bug", exception=without_message(error))
                await self._report(MyNodeError("internal error", hint="The log of the leader has more."))
            self._failures += 1
            await trio.sleep(min(_FIRST_DELAY_S * 2 ** min(self._failures, 10), _LONGEST_DELAY_S))

    def _standing(self) -> Standing:
        return Standing.of(self._newest.value, self._own)

    def _session(self) -> OwnSession:
        return OwnSession(self._front, self._random, self._catalog().database_name, _SETTINGS)

    async def _step(self, session: OwnSession, action: steps.Action) -> None:
        own = self._own
        step = steps.Step(own.name, own.id, own.revision, self._id, action)
        await session.run(steps.STATEMENT, (msgspec.msgpack.encode(step),))

    async def _report(self, error: MyNodeError) -> None:
        """Store and log the error. The log gets no message, which can quote rows and connection strings."""
        stops = not (error.sqlstate.startswith(_PASSING) or self._own.is_dropped)
        failure = Failure(
            self._own.revision, stops, error.sqlstate, error.message, error.detail, error.hint, self._failed_lsn
        )
        if not (stops or self._failures >= _QUIET_ATTEMPTS) or failure == self._standing().failure:
            return
        event = "subscription has stopped" if stops else "subscription is trying again"
        self._log.warning(event, sqlstate=error.sqlstate, lsn=lsn_text(failure.lsn), see="mynode_subscriptions")
        _, is_conflict, kind = error.message.rpartition(": conflict=")
        counters = (self._counter, f"confl_{kind}") if is_conflict else (self._counter,)
        with suppress(MyNodeError), closing(self._session()) as session:  # Then the next attempt fails again.
            await self._step(session, steps.Failed(failure, counters))

    async def _attempt(self, session: OwnSession) -> None:
        own, slot = self._own, self._own.options.slot_name
        if slot is None:
            return await self._step(session, steps.Forget())
        async with publisher_of(self._login) as publisher:
            if own.is_dropped:
                await publisher.drop_slot(slot)
                return await self._step(session, steps.Forget())
            await self._step(session, await self._claim(publisher, slot))
            if (progress := self._standing().progress).worker != self._id:
                raise SerializationFailureError("another worker has taken over")
            self._position = progress.position
            if own.is_enabled:
                await self._copy_tables(session)
                await publisher.start_changes(own, slot, self._position)
                self._log.info("subscription is following", lsn=lsn_text(self._position))
                await self._follow(session, publisher.connection)

    async def _claim(self, publisher: Publisher, slot: str) -> steps.Claim:
        """Find or create the slot. The position is read first, since another worker may still move it."""
        standing = self._standing()
        confirmed, is_behind = await publisher.confirmed(slot), await publisher.end() < standing.progress.position
        if standing.has_slot and confirmed is None:
            raise slot_lost(slot, "no longer exists on the publisher")
        if standing.has_slot and is_behind:
            raise slot_lost(slot, "is on a publisher whose log ends before the subscription's position")
        if confirmed is None and not self._own.creates_slot:
            raise SourceError(f'replication slot "{slot}" does not exist on the publisher', hint="Create it.")
        if confirmed is None:
            confirmed = await publisher.create_slot(slot, for_failover=self._own.options.failover)
        return steps.Claim(confirmed, is_behind)

    # --- first copies -------------------------------------------------------------------------------------------------

    async def _copy_tables(self, session: OwnSession) -> None:
        own = self._own
        oids = {member.oid for member in own.tables if start_of(self._newest.value, own, member) is None}
        waiting = {(each.schema, each.name): each.oid for each in self._catalog().tables.values() if each.oid in oids}
        if not waiting:
            return
        self._counter = "sync_error_count"
        async with publisher_of(self._login) as publisher:
            lsn = await publisher.begin_snapshot(f"mynode_{own.oid}_sync_{self._id.hex()}")
            tables = {(each.schema, each.name): each for each in await publisher.tables(own.publications)}
            for schema, name in waiting:
                if (schema, name) not in tables:
                    raise SourceError(
                        f'table "{schema}.{name}" is not published',
                        hint="Use ALTER SUBSCRIPTION ... REFRESH PUBLICATION.",
                    )
                await publisher.hold(tables[schema, name])
            for key, oid in waiting.items():
                await session.run(_PATIENT)
                await self._copy(session, publisher, tables[key], oid, lsn)
                await session.run("COMMIT")
                self._failures = 0
        self._counter = "apply_error_count"

    async def _copy(self, session: OwnSession, publisher: Publisher, table: PublishedTable, oid: int, lsn: int) -> None:
        await publisher.start_copy(table)
        source, rows, size = publisher.connection, list[TextRow](), 0
        with suppress(EOFError):
            while True:
                while (line := source.take()) is None:
                    await source.readable()
                rows.append(copied_row(line) if table.columns else ())
                if (size := size + len(line)) >= STEP_BYTES or len(rows) >= STEP_MESSAGES:
                    await self._step(session, steps.Rows(oid, table.columns, rows))
                    rows, size = [], 0
        await source.finish()
        await self._step(session, steps.Rows(oid, table.columns, rows, lsn))

    # --- the stream ---------------------------------------------------------------------------------------------------

    async def _follow(self, session: OwnSession, source: SourceConnection) -> None:
        """Never returns. The source hears from this node also while a step waits for a lock."""
        applied = trio.lowlevel.ParkingLot()
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._confirm, source, applied)
                await self._apply_all(session, source, applied)
        except BaseExceptionGroup as group:
            await trio.lowlevel.checkpoint_if_cancelled()  # An error beside `Cancelled` would end the node.
            raise group.exceptions[-1] from None

    async def _confirm(self, source: SourceConnection, applied: trio.lowlevel.ParkingLot) -> None:
        while True:
            confirmed = self._position
            with suppress(SourceError):  # The reader gets the source's own words.
                await source.send(status(confirmed, self._now_us()))
            if confirmed == self._position:
                with trio.move_on_after(STATUS_INTERVAL_S):
                    await applied.park()

    async def _apply_all(
        self, session: OwnSession, source: SourceConnection, applied: trio.lowlevel.ParkingLot
    ) -> None:
        batches, is_open = Batches(self._position, skips_replicated=self._own.options.origin == "none"), False
        due = trio.current_time() + STATUS_INTERVAL_S
        while True:
            with trio.move_on_at(due if batches.has_position and not batches.has_changes else inf):
                await _receive(source, batches)
            is_careful = self._position <= self._careful_until
            if not batches.has_changes and trio.current_time() < due:
                continue
            if (changes := batches.take(self._now_us(), one_by_one=is_careful)) is None:
                await self._is_well(session)
                continue
            try:
                if not is_open and (changes.position is None or is_careful):
                    is_open = True
                    await session.run(_PATIENT if is_careful else "BEGIN")
                await self._step(session, changes)
                if is_open and changes.position is not None:
                    is_open = False
                    await session.run("COMMIT")
            except MyNodeError as error:
                if not is_careful and (not batches.is_single or error.sqlstate.startswith("40")):
                    self._careful_until = max(batches.commit_lsn, self._position)
                    raise _OneByOne from None
                self._failed_lsn = batches.commit_lsn if changes.messages else 0
                raise
            if changes.position is not None:
                self._position, self._failures, due = changes.position, 0, trio.current_time() + STATUS_INTERVAL_S
                applied.unpark()

    async def _is_well(self, session: OwnSession) -> None:
        """The source answers and has nothing new, so an earlier error is over."""
        self._failures = 0
        if self._standing().failure is not None and not session.is_in_transaction:
            await self._step(session, steps.Changes([], self._position, self._now_us(), self._now_us()))

    def _now_us(self) -> int:
        return int(self._now().timestamp() * 1_000_000)


class _OneByOne(Exception):
    """Begins the next attempt at once."""


async def _receive(source: SourceConnection, batches: Batches) -> None:
    """Add the messages that have arrived. Waits for one, unless there are changes to apply."""
    await trio.lowlevel.checkpoint()
    try:
        for taken in count():
            if batches.is_full or taken >= STEP_MESSAGES:
                return
            while (message := source.take()) is None:
                if taken or batches.has_changes:
                    return
                with trio.fail_after(SILENCE_S):
                    await source.readable()
            batches.add(message)
    except trio.TooSlowError:
        raise SourceError("the publisher does not answer") from None
    except EOFError:
        with trio.move_on_after(STATUS_INTERVAL_S):
            await source.finish()
        raise SourceError("the publisher has ended the stream") from None
