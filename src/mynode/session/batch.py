"""A batch: short writes and small COMMITs of many sessions, as one transaction and one entry (group commit).

    COMMIT                    from node 2     read a at version 47; a is unchanged at 50 ┐
    UPDATE c SET n = n + 1    from node 1     reads 5, writes 6                          ├─►  one entry on view 50
    UPDATE c SET n = n + 1    from node 3     reads 6, writes 7                          ┘

Batches run on the leader, which keeps them from conflicting with each other. With locks alone, a row that all clients
want could change only once for each round of Raft. A batch on each node would take turns at that row, and share a round
among the clients of one node only.

**Order.** The members take effect at the same version, so any serial order of them will do. A COMMIT usually comes
after the others. If it has read what they overwrite, it can still come first, unless they depend on its writes.

**Row locks.** A statement with FOR UPDATE takes no locks here: the gate turns the batch away if somebody holds the rows
that it asks for. So workers that take jobs with SKIP LOCKED get one each, without meeting.

**Other waits.** The gate sees only what a batch writes and asks for. So the leader's lock table is also consulted for
whatever else decides a statement's answer (`mvcc.locks`). If it must wait, its session runs it.

**No writes.** If no member writes, as when workers poll an empty queue, a fresh view confirms the batch instead of an
entry. Nothing is stored then, and a retry just runs again.

**Exactly once.** The entry names the session and the sequence number of each job, and is applied only if none of them
has an outcome yet (`Machine`). So of all attempts at a statement, in batches or not, the first in the log counts. A
member gets an outcome even if it fails or writes nothing, because what it read is validated with the entry.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from datetime import UTC, datetime
from functools import cached_property, partial
from itertools import islice
from operator import attrgetter
from random import Random
from typing import Final

import msgpack

from mynode.base.caches import Cache
from mynode.base.errors import MyNodeError
from mynode.base.frozen import Frozen
from mynode.base.ids import SessionId, Version
from mynode.base.invariant import without_message
from mynode.base.limits import (
    BATCH_BYTES,
    BATCH_JOBS,
    BATCH_READS,
    KIB,
    SHORT_RESULT_BYTES,
    SHORT_ROWS_BYTES,
    SHORT_WRITES_BYTES,
)
from mynode.base.log import Log
from mynode.base.pausing import without_waits
from mynode.base.sql_errors import SqlError
from mynode.machine.commands import BatchCommand, Request
from mynode.machine.outcomes import Committed, horizon, stored_outcome
from mynode.mvcc.events import Events, Recorded, decode_recorded, encode
from mynode.mvcc.keyspace import EVENTS, ROWS, TABLE_BYTES, table_of
from mynode.mvcc.locks import ACCESS_SHARE, AWAIT, NOWAIT, ROW_EXCLUSIVE, LockNotes, Locks
from mynode.mvcc.readset import ReadSet
from mynode.mvcc.retention import watermark
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.validation import conflict, overwrites
from mynode.mvcc.view import ReadView
from mynode.mvcc.writeset import WriteSet
from mynode.relation.catalog import changes_catalog
from mynode.relation.counters import Numbers
from mynode.relation.databases import find_database
from mynode.relation.keys import changed_key
from mynode.session.api import Completion, Row, check_columns
from mynode.session.attempts import NeedsSessionError, settings_for_attempts
from mynode.session.batch_messages import BatchAnswer, BatchedCommit, BatchedStatement, Job, Lost, Returned, Settled
from mynode.session.data import SessionData
from mynode.session.explicit import ENCODED_COMMIT
from mynode.session.host import Host
from mynode.session.plans import CHANGES, Bound, KnownPlans, Plans
from mynode.session.steps import WriteResult, encode_result
from mynode.sql.engine.engine import SqlEngine
from mynode.sql.runtime.context import Execution, ExecutionContext
from mynode.sql.syntax import ast
from mynode.sql.syntax.masking import without_literals
from mynode.transactions.gate import implied_locks, keys_for_asked, locks_are_implied, not_implied, with_asked
from mynode.transactions.guards import Guard
from mynode.transactions.lock_manager import MustWait
from mynode.transactions.lock_table import Held
from mynode.values.interval_texts import USUAL_STYLE, interval_style
from mynode.values.packing import unpack_value
from mynode.values.sizes import estimated_bytes
from mynode.values.styles import USUAL_STYLES, styles
from mynode.values.time_zones import session_zone
from mynode.values.types import RECORD, REGISTERED, VECTORS, SqlType

log = Log(__name__)

_MOST: Final = 2**63 - 1
_ASKED_BYTES: Final = 12
"""What an asked lock takes in an entry, beside its key."""
_MOST_ASKED_BYTES: Final = 8 * KIB
_MOST_PAUSES: Final = 2
"""All other jobs wait for a statement, so it gets two or three turns. Planning it does not count."""
_RETURNED: Final = Returned(is_unsure=False)
_request_of: Final = attrgetter("request")
_session_of: Final = attrgetter("session")


class Member(Frozen):
    """A job in a batch.

    Attributes:
        written, present: the keys that it has written, and those whose existence it was the first to rely on.
        numbers: those that a statement has taken.
        asked: the locks of a statement that asks for some by name.
    """

    request: Request
    written: Collection[bytes]
    present: Collection[bytes]
    numbers: Numbers | None
    asked: Locks | None = None

    @property
    def last_numbers(self) -> dict[int, int]:
        """See `Settled.numbers`."""
        return {} if self.numbers is None else self.numbers.last


class Batches:
    """Begins the batches of a node. `host` knows the members that run an older release; see `Session` for the rest."""

    def __init__(self, *, engine: SqlEngine, now: Callable[[], datetime], random: Random, host: Host) -> None:
        self._host = host
        self._engine = engine
        self.numbers = engine.numbers
        self._now = now
        self._random = random
        self._plans = Plans(engine, KnownPlans())
        self._contexts: Cache[bytes, SessionData] = Cache(64)

    def begin(self, view: ReadView, held: Held | None = None, must_wait: MustWait | None = None) -> Batch:
        """An empty batch on this view. `held` returns the modes in which others than a session lock a row."""
        return Batch(Transaction(view), self._now(), self, held, must_wait)

    def data_of(self, context: bytes) -> SessionData:
        """The user and the settings of a job."""
        data = self._contexts.get(context)
        if data is None:
            data = SessionData.of_context(context, self._host)
            self._contexts.put(context, len(context), data)
        return data

    def run(
        self, job: BatchedStatement, data: SessionData, transaction: Transaction, now: datetime, numbers: Numbers
    ) -> WriteResult:
        """An attempt at the statement (`session.attempts`), in the session's `variables`. The caller undoes its writes.

        Raises the statement's `SqlError`, or any other `MyNodeError` if it is not short.
        """
        plan = self._plan(job, data, transaction)
        prepared, values, general = plan.prepared, plan.parameters, plan.general
        most_bytes = transaction.writes.size_bytes + SHORT_WRITES_BYTES
        if prepared.columns and any(map(_is_lossy, prepared.column_types)):
            raise NeedsSessionError("a batch answers with the stored outcome")
        if job.known_columns:
            check_columns(job.known_columns, prepared.columns)
        transaction.rely_on(plan.records or ())
        settings, rows = settings_for_attempts(data), list[Row]()
        context = ExecutionContext(
            transaction, values, now, self._random, self._now, numbers, settings, attempt="write"
        )
        try:
            completion = _collect(prepared.run_again(context), rows)
            for check in () if general is None else prepared.literal_checks(completion.rows_affected > 0):
                check(context.parameters)
        except SqlError as error:
            if general is not None and error.sqlstate[:2] == "22" and error.context is None:
                raise NeedsSessionError("only the exact text can say where an invalid literal is") from None
            raise
        if transaction.writes.size_bytes > most_bytes or changes_catalog(transaction):
            raise NeedsSessionError("the statement writes too much")
        return WriteResult(completion, prepared.columns, rows)

    def _plan(self, job: BatchedStatement, data: SessionData, transaction: Transaction) -> Bound:
        plans, types, meaning = self._plans, job.parameter_types, data.meaning()
        values = msgpack.unpackb(job.parameters, use_list=False, ext_hook=unpack_value)
        if (found := plans.find(job.sql, values, types, meaning, transaction)) is None:
            parsed = self._engine.parse(job.sql)
            if not isinstance(parsed.ast, (*CHANGES, ast.Query)):
                raise NeedsSessionError("the statement is neither a query nor a change of rows")
            plans.prepare(parsed, transaction, values, types, meaning)
            if (found := plans.find(job.sql, values, types, meaning, transaction)) is None:
                raise NeedsSessionError("its plan cannot be shared")
        return found


class Batch:
    """The jobs that have run on one view.

    Invariant: a job that does not become a member leaves nothing behind, except in the read set.
    """

    def __init__(
        self,
        transaction: Transaction,
        now: datetime,
        batches: Batches,
        held: Held | None,
        must_wait: MustWait | None,
    ) -> None:
        self._held, self._must_wait = held, must_wait
        self._batches = batches
        self._transaction, self._reads = transaction, transaction.reads
        self._recorded: list[Recorded] | None = [] if transaction.view.feed.has_readers else None
        """The events of the members, if a logical slot needs them."""
        self._now = now
        self._members: dict[SessionId, Member] = {}
        self._asked: Locks = {}
        self._result_bytes = 0
        """Of the members' results and events, and of the keys for their asked locks."""
        self._horizon = horizon(transaction.view.tree)
        self._context = b""
        self._data: SessionData | None = None
        """That of the last statement's context, which the next one often shares."""

    @cached_property
    def _watermark(self) -> Version:
        return watermark(self._transaction.view)

    @property
    def is_full(self) -> bool:
        """Whether no other job should join."""
        return (
            len(self._members) >= BATCH_JOBS
            or self._transaction.writes.size_bytes + self._result_bytes >= BATCH_BYTES
            or len(self._reads) + len(self._asked) >= BATCH_READS
        )

    @property
    def reads(self) -> ReadSet:
        """What its jobs have read."""
        return self._reads

    @property
    def has_writes(self) -> bool:
        """Whether the batch changes anything."""
        return bool(self._transaction.writes)

    def add(self, job: Job, *, is_again: bool) -> Member | BatchAnswer | None:
        """Run a job. Returns it as a member, or its answer, or None if it must wait for the next batch.

        It may pause. Retries are not offered, so a job hardly ever has an outcome. If so, its batch fails, and it comes
        again.
        """
        try:
            return self._commit(job, is_again) if isinstance(job, BatchedCommit) else self._statement(job, is_again)
        except MyNodeError:  # Its session runs it again, and reports the error if it comes again.
            return _RETURNED
        except Exception as error:
            sql = without_literals(job.sql) if isinstance(job, BatchedStatement) else "COMMIT"
            log.error("internal error in a batch", sql=sql, exception=without_message(error))
            return _RETURNED

    def command(self) -> BatchCommand:
        """The entry to propose."""
        transaction = self._transaction
        requests = tuple(sorted(map(_request_of, self._members.values()), key=_session_of))
        reads, writes = transaction.reads, transaction.writes.in_order()
        if self._recorded is not None and writes:
            writes = tuple(sorted([*writes, (EVENTS, encode(self._recorded))]))
        if self._asked:  # `add_key` might join them into ranges.
            asked = keys_for_asked(self._asked, implied_locks(writes, reads.present))
            reads = ReadSet(reads.keys | dict.fromkeys(asked), reads.ranges, reads.present)
        return BatchCommand(transaction.version, reads, writes, requests)

    def holds(self, view: ReadView) -> bool:
        """Whether its reads are unchanged in a newer view, and no member has an outcome there."""
        if not Guard(self._transaction.version, self._reads).holds(view):
            return False
        return not any(self.has_outcome(member, view) for member in self._members.values())

    def drop(self) -> None:
        """It will not be proposed, so its members will take their numbers again."""
        for member in reversed(self._members.values()):
            if member.numbers is not None:
                member.numbers.give_back()

    def depends_on(self, earlier: Batch) -> bool:
        """Whether it has read what the earlier batch writes."""
        return overwrites(earlier._transaction.writes, self._transaction.reads)

    def blocking(self, member: Member, taken: Locks) -> Locks:
        """Those of the taken locks that this member needs, after its locks on the tables of these rows."""
        values = self._transaction.writes.values
        needed = implied_locks([(key, values[key]) for key in member.written], member.present)
        needed = with_asked(needed, member.asked or {})
        blocked = {key: modes for key, modes in needed.items() if key in taken}
        tables = sorted({table_of(key) for key in blocked if key[:1] == ROWS} & needed.keys())
        return {table: needed[table] for table in tables} | blocked

    @staticmethod
    def has_outcome(member: Member, view: ReadView) -> bool:
        """Whether the job has an outcome in this view, or may have had one."""
        request = member.request
        return stored_outcome(view, request.session, request.sequence, floor=request.floor) is not None

    def _earlier(self, session: SessionId, sequence: int, floor: int, is_again: bool) -> BatchAnswer | None:
        """The answer to a job that cannot run, because it has an outcome already or would make the entry invalid."""
        if not (0 < sequence <= _MOST and 0 <= floor <= _MOST and len(session) == 16):
            return _RETURNED
        if not is_again and floor >= self._horizon:
            return None
        stored = stored_outcome(self._transaction.view, session, sequence, floor=floor)
        if isinstance(stored, Committed):
            return Settled(stored.version, stored.result, None, has_released=False)
        return None if stored is None else _RETURNED

    def _commit(self, job: BatchedCommit, is_again: bool) -> Member | BatchAnswer | None:
        """A transaction whose reads are unchanged in the batch's view could just as well have run on it."""
        shared = self._transaction
        has_other_form = (self._recorded is not None) != (EVENTS in job.writes)
        if job.view > shared.version or has_other_form:
            return _RETURNED
        reads = ReadSet(dict.fromkeys(job.keys), list(job.ranges), dict.fromkeys(job.present))
        is_lost = job.view < self._watermark or conflict(shared.view.tree, job.view, reads) is not None
        # An earlier attempt at the same commit would explain the conflict.
        if (earlier := self._earlier(job.session, job.sequence, job.floor, is_again or is_lost)) is not None:
            return earlier
        if is_lost:
            return Lost()
        if job.session in self._members or (overwrites(shared.writes, reads) and not self._can_come_first(job)):
            return None
        self._reads.add_all(reads)
        for key, value in job.writes.items():
            if key == EVENTS:
                self._record(value or b"")
            else:
                shared.writes.put(key, value)
        shared.writes.has_notes = True
        request = Request(job.session, job.sequence, job.floor, ENCODED_COMMIT)
        return self._join(Member(request, _written(job), job.present, None))

    def _can_come_first(self, job: BatchedCommit) -> bool:
        """Whether the members neither read nor write what the transaction writes."""
        if not self._transaction.writes.values.keys().isdisjoint(job.writes):
            return False
        writes = WriteSet()
        for key, value in job.writes.items():
            writes.put(key, value)
        return not overwrites(writes, self._reads)

    def _statement(self, job: BatchedStatement, is_again: bool) -> Member | BatchAnswer | None:
        if job.session in self._members:
            return None
        if (earlier := self._earlier(job.session, job.sequence, job.floor, is_again)) is not None:
            return earlier
        transaction = self._transaction
        writes, present = transaction.writes, self._reads.present
        numbers, known = Numbers(self._batches.numbers), len(present)
        transaction.notes = LockNotes(claimed=self._held and partial(self._held, job.session, self._members))
        if self._recorded is not None:
            writes.events = Events(writes.savepoints)
        savepoint = writes.savepoint()
        try:
            result = self._result(job, numbers, savepoint)
            if self._must_wait is not None:
                self._check_free(self._must_wait, job.session, has_written=bool(writes.written_since(savepoint)))
            asked = (
                _asked(transaction.notes, SHORT_RESULT_BYTES - len(result)) if transaction.notes.is_explicit else None
            )
        except BaseException:
            writes.rollback_to(savepoint)
            numbers.give_back()
            raise
        finally:
            written, events, writes.events = writes.release(savepoint), writes.events, None
        if events is not None:
            self._record(events.last_write(0, is_replicated=False, is_staged=False)[1])
        for predicate in transaction.notes.predicates:  # An earlier entry may not be applied yet, and holds no locks.
            self._reads.add_range(predicate.low, predicate.high)
        relied_on = list(islice(present, known, None)) if len(present) > known else []
        return self._join(
            Member(Request(job.session, job.sequence, job.floor, result), written, relied_on, numbers, asked)
        )

    def _check_free(self, must_wait: MustWait, session: SessionId, *, has_written: bool) -> None:
        """Give up a statement that must wait for locks which the gate may not derive from its writes."""
        notes = self._transaction.notes
        locks = [*notes.intents.items(), *notes.uses]
        for key in notes.awaited or ():
            locks += (key, AWAIT), (table_of(key), ROW_EXCLUSIVE)
        if not has_written:
            locks += [(key, modes) for key, modes in notes.wanted.items() if not modes & NOWAIT]
        elif notes.wanted and not notes.is_explicit:  # Such as a row that a trigger has skipped.
            locks += not_implied(self._transaction)
        if must_wait(session, self._members, self._transaction.view, locks, has_written):
            raise NeedsSessionError("it must wait for another transaction")

    def _result(self, job: BatchedStatement, numbers: Numbers, savepoint: int) -> bytes:
        """The encoded result of the statement, or its error if that is due to nothing but the data."""
        data, transaction = self._data, self._transaction
        if data is None or job.context != self._context:
            data = self._batches.data_of(job.context)
            transaction.database = find_database(transaction, data.state.settings.effective.database)
            self._data, self._context = data, job.context
            self._reads.add_key(changed_key(transaction.database))  # The view may lack an acknowledged definition.
        try:
            attempt = partial(self._batches.run, job, data, transaction, self._now, numbers)
            answer = data.variables().copy().run(without_waits, _MOST_PAUSES, attempt)
            if answer.completion.tag.startswith(("SELECT", "CALL")) and not transaction.writes.written_since(savepoint):
                raise NeedsSessionError("its routines have only read, so it needs no batch")
            if any(notice.hint for notice in answer.completion.notices):
                raise NeedsSessionError("a stored notice has no hint")
            result = encode_result(answer)
        except SqlError as error:
            if error.notices or not error.is_due_to_data:
                raise
            # It must wait for the holders of its rows all the same. Their changes may let it succeed.
            for key, modes in implied_locks(transaction.writes.written_since(savepoint).items(), ()).items():
                if key[:1] == ROWS and len(key) > TABLE_BYTES:
                    transaction.notes.need(key, modes)
            transaction.notes.is_explicit = True
            transaction.writes.rollback_to(savepoint)
            result = encode_result(error)
        if len(result) > SHORT_RESULT_BYTES:
            raise NeedsSessionError("the statement returns too much")
        if not locks_are_implied(transaction) and transaction.writes.written_since(savepoint):
            transaction.notes.is_explicit = True
        return result

    def _record(self, transactions: bytes) -> None:
        if self._recorded is not None:
            self._recorded += decode_recorded(transactions)
            self._result_bytes += len(transactions)

    def _join(self, member: Member) -> Member:
        self._members[member.request.session] = member
        self._result_bytes += len(member.request.result)
        if member.asked:
            self._result_bytes += _bytes_of(member.asked)
            self._asked.update((key, modes & ~NOWAIT | self._asked.get(key, 0)) for key, modes in member.asked.items())
        return member


def _written(job: BatchedCommit) -> Collection[bytes]:
    return job.writes.keys() - {EVENTS} if EVENTS in job.writes else job.writes


def _asked(notes: LockNotes, room_bytes: int) -> Locks:
    """The row locks of a statement that asks for some. Raises `NeedsSessionError` for other locks, or too many."""
    asked, room_bytes = notes.wanted, min(room_bytes, _MOST_ASKED_BYTES)
    if notes.whole or any(modes & ~NOWAIT >= ACCESS_SHARE for modes in asked.values()) or _bytes_of(asked) > room_bytes:
        raise NeedsSessionError("the statement locks more than a few rows")
    return asked


def _bytes_of(asked: Locks) -> int:
    return sum(map(len, asked)) + _ASKED_BYTES * len(asked)


def _collect(run: Execution, rows: list[Row]) -> Completion:
    """Add the statement's rows to the list."""
    rows_bytes = 0
    try:
        while rows_bytes <= SHORT_ROWS_BYTES:
            rows += (batch := next(run))
            rows_bytes += estimated_bytes(batch)
    except StopIteration as stop:
        completion: Completion = stop.value
        return completion
    run.close()
    raise NeedsSessionError("the statement returns too much")


def _is_lossy(type_: SqlType) -> bool:
    """An outcome has only the name of a value such as a `regclass`, and only the text of a row, in the usual styles."""
    is_usual = (session_zone(), interval_style(), styles()) == (UTC, USUAL_STYLE, USUAL_STYLES)
    return type_ in VECTORS or any(
        not is_usual if part.fields else part is RECORD or part in REGISTERED for part in type_.parts()
    )
