"""The session's side of group commit: offers a short write, or a small COMMIT, to the batcher on the leader.

The batcher (`session.batch`) can always return a job. The session then commits it with an entry of its own.

Invariant: from the moment a job is offered until an answer says otherwise, its `Submission` is unsure. So no error
that comes later tells the client that the statement was not executed, unless the log has confirmed that.
"""

from __future__ import annotations

from functools import lru_cache
from typing import Final

from mynode.base.errors import MyNodeError
from mynode.base.invariant import unreachable
from mynode.base.limits import (
    SHORT_PARAMETER_BYTES,
    SHORT_STATEMENT_CHARS,
    SHORT_TRANSACTION_BYTES,
    SHORT_TRANSACTION_READS,
)
from mynode.base.sql_errors import DeadlockError
from mynode.machine.outcomes import Committed
from mynode.mvcc.keyspace import NOTIFICATIONS, TABLE_BYTES
from mynode.relation.catalog import changes_catalog
from mynode.session.api import StatementRequest
from mynode.session.batch_messages import (
    BatchAnswer,
    BatchedCommit,
    BatchedStatement,
    Blocked,
    Job,
    Lost,
    Returned,
    Settled,
)
from mynode.session.data import SessionData
from mynode.session.effects import Emit, RunInBatch
from mynode.session.runner import Runner
from mynode.session.steps import Steps, decode_result
from mynode.session.transaction_block import TransactionBlock
from mynode.transactions.coordinator import Coordinator, Submission
from mynode.transactions.large_commits import needs_staging
from mynode.values.packing import pack
from mynode.values.sizes import has_long_value

_TAG_ONLY: Final = b"\x92"
"""How a stored result without rows begins."""
_decode_tag: Final = lru_cache(256)(decode_result)


def write(runner: Runner, request: StatementRequest) -> Steps[Emit | None]:
    """Let the batcher run a statement outside a transaction. Returns its reply, or None if the session must run it.

    Raises the statement's error.
    """
    data = runner.data
    settings = data.state.settings.effective
    if not _may_join(data, request) or settings.is_read_only or settings.is_replica:
        return None
    if request.more or runner.has_late_arguments(request):
        return None
    if len(request.sql) > SHORT_STATEMENT_CHARS or has_long_value((request.parameters,)):
        return None
    try:
        parameters, context = pack(request.parameters), data.context()
    except OverflowError, TypeError, ValueError:
        return None
    if len(parameters) + len(context) > SHORT_PARAMETER_BYTES:
        return None
    if (newest := data.backend.newest_view()) is None:
        return None
    floor = request.floor or newest.version  # A client's first statement knows none, and this has no attempt at it.
    types, columns = request.parameter_types, request.known_columns
    job = BatchedStatement(
        request.session_id, request.sequence, floor, request.sql, parameters, types, columns, context
    )
    submission = runner.submission_of(request, floor)
    answer: BatchAnswer | None = yield from _offer(job, submission)
    if isinstance(answer, Blocked):
        answer = yield from _with_locks(data, job, submission, answer)
    if not isinstance(answer, Settled):
        return None
    if answer.numbers is None:
        data.last_numbers.clear()
    elif answer.numbers:
        for sequence, number in answer.numbers.items():
            data.last_numbers.pop(sequence, None)
            data.last_numbers[sequence] = number
    result = _decode_tag(answer.result) if answer.result[:1] == _TAG_ONLY else decode_result(answer.result)
    if isinstance(result, MyNodeError):
        raise result
    runner.committed = request.sequence
    return runner.done(request, result, answer.version)


def _with_locks(data: SessionData, job: Job, submission: Submission, answer: BatchAnswer) -> Steps[BatchAnswer | None]:
    """Wait for the locks that block a job, and let it join later batches. Returns None after a deadlock."""
    locks = data.locks
    try:
        while isinstance(answer, Blocked) and not answer.is_unsure:
            wanted = answer.locks
            if locks.held and not wanted.keys() <= locks.held.keys():
                # Waiting with some of its rows, in any order, could deadlock others who keep to one order.
                wanted = dict(sorted((locks.held | wanted).items(), key=_tables_first))
                locks.release_all()
            yield from locks.acquire(wanted, again=True, is_batched=True)
            answer = yield from _offer(job, submission)
    except DeadlockError:
        return None
    finally:
        locks.release_all(is_committed=isinstance(answer, Settled) and answer.has_released)
    return answer


def commit(
    runner: Runner, request: StatementRequest, block: TransactionBlock, coordinator: Coordinator, submission: Submission
) -> Steps[Committed | Lost | None]:
    """Let the batcher commit a transaction that has written. Returns None if the session must propose it."""
    data, transaction = runner.data, coordinator.transaction
    writes = transaction.writes
    if not _may_join(data, request) or data.discarded or changes_catalog(transaction) or needs_staging(writes):
        return None
    if writes.taken_id:
        return None  # Its notes would also count for the rows that later jobs of a batch overwrite.
    if data.backend.listener is not None and any(key[:1] == NOTIFICATIONS for key in writes.values):
        return None  # It must hear itself before its reply, and a batcher can answer before this node applies.
    newest, room_bytes = data.backend.newest_view(), SHORT_TRANSACTION_BYTES - writes.size_bytes
    found = None if newest is None else coordinator.reads_for_batch(newest, SHORT_TRANSACTION_READS, room_bytes)
    if found is None:
        return None
    (version, reads), newest = found, None  # The view must not be kept while the job waits.
    job = BatchedCommit(
        submission.session, submission.sequence, submission.floor, version, tuple(reads.keys), tuple(reads.ranges),
        tuple(reads.present), writes.with_events(), (runner.now() - block.now).total_seconds(),
    )  # fmt: skip
    match (yield from _offer(job, submission)):
        case Settled(version, result, _, has_released):
            data.locks.release_all(is_committed=has_released)
            return Committed(version, result, replayed=not has_released)
        case Lost() as lost:
            return lost
        case _:
            return None


def _may_join(data: SessionData, request: StatementRequest) -> bool:
    """A batch knows no retries, traces, temporary schemas and ON COMMIT, and the gate checks no advisory locks."""
    return not (request.is_retry or data.tracing or data.temporary or data.advisory.is_used)


def _tables_first(lock: tuple[bytes, object]) -> tuple[bool, bytes]:
    return len(lock[0]) != TABLE_BYTES, lock[0]


def _offer(job: Job, submission: Submission) -> Steps[BatchAnswer]:
    if submission.is_unsure:  # A batch without writes stores no outcome, so the earlier entry could still be applied.
        return Returned(is_unsure=True)
    submission.is_unsure = True
    answer: object = yield RunInBatch(job)
    if isinstance(answer, (Settled, Lost)):
        submission.is_unsure = False
    elif isinstance(answer, (Blocked, Returned)):
        submission.is_unsure = answer.is_unsure
    else:
        unreachable(f"a job was answered with {answer}")
    return answer
