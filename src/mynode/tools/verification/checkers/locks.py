"""Checks histories of the workloads in `workloads.locks`: counters, constraints, queues, mutexes and notifications."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import accumulate
from typing import Any, Final

from mynode.base.sql_errors import AdvisoryLocksLostError, SerializationFailureError
from mynode.tools.verification.checkers.basic import check_unique
from mynode.tools.verification.checkers.history import Anomaly, Level, Operation, Outcome
from mynode.tools.verification.checkers.linearizable import NEVER

LONGEST_CALM_WAIT_S: Final = 25
"""Far more than all clients together hold their locks."""


def check_calm(history: Iterable[Operation]) -> list[Anomaly]:
    """Without faults, every operation is answered, no lock is lost, and READ COMMITTED never fails with 40001."""
    anomalies = []
    for each in history:
        if each.returned == NEVER or each.returned - each.called > LONGEST_CALM_WAIT_S * 1e9:
            anomalies.append(Anomaly("no answer without a fault", (each,)))
        elif each.sqlstate == AdvisoryLocksLostError.sqlstate:
            anomalies.append(Anomaly("advisory locks lost without a fault", (each,)))
        elif each.level is Level.READ_COMMITTED and each.sqlstate == SerializationFailureError.sqlstate:
            anomalies.append(Anomaly("40001 at READ COMMITTED without a fault", (each,)))
    return anomalies


def check_counter(history: Sequence[Operation]) -> list[Anomaly]:
    """A counter counts each `add` exactly once. An `add` returns the new value, and a `read` the current one.

    For example, after `add 5` has returned, neither `add 5` nor `read 4` may follow.
    """
    adds = [each for each in history if each.function == "add" and each.outcome is not Outcome.FAILED]
    calls = sorted(each.called for each in adds)
    seen = sorted(_done(history, "add", "read"), key=lambda pair: pair[0].returned)
    returns = [operation.returned for operation, _ in seen]
    highest = [*accumulate((value for _, value in seen), max)]
    anomalies = [Anomaly("lost update", each.operations) for each in check_unique(adds)]
    for operation, value in seen:
        if value > (most := bisect_right(calls, operation.returned)):
            anomalies.append(Anomaly("counted too much", (operation,), (f"at most {most} additions have happened",)))
        earlier = bisect_left(returns, operation.called)
        if earlier and value < highest[earlier - 1] + (operation.function == "add"):
            other, _ = seen[highest.index(highest[earlier - 1])]
            anomalies.append(Anomaly("counter went back", (other, operation)))
    return anomalies


def check_rewrites(history: Sequence[Operation], rows: int) -> list[Anomaly]:
    """A rewrite of all `rows` is seen whole or not at all, and the counter in one of them passes `check_counter`.

    The value is `[counter [rewrites …]]`, with how often each row was rewritten. For example, `read [7 [3 3 2]]` has
    seen a part of the third rewrite. An `add` that changes only the counter has nil instead of the list.
    """
    seen = dict(_done(history, "add", "read"))
    anomalies = [
        Anomaly("part of a large transaction", (operation,))
        for operation, (_, rewrites) in seen.items()
        if rewrites is not None and (len(rewrites) != rows or len(set(rewrites)) > 1)
    ]
    return anomalies + check_counter([replace(each, value=seen[each][0]) if each in seen else each for each in history])


def check_listeners(history: Iterable[Operation]) -> list[Anomaly]:
    """A listener hears each value of the counter once and in order, until it is told that its connection is lost.

    The value is `[first last [heard …]]`: the listener read the counter as `first` after LISTEN, and as `last` at the
    end. For example, `listen [4 7 [4 5 7]]` has missed 6. If the connection was lost, `last` is nil.
    """
    anomalies = []
    for operation, (first, last, heard) in _done(history, "listen"):
        start = min(heard[0], first + 1) if heard else first + 1
        if [*heard] != [*range(start, start + len(heard))]:
            anomalies.append(Anomaly("notifications missing, repeated or out of order", (operation,)))
        elif last is not None and start + len(heard) <= last:
            anomalies.append(Anomaly("notifications stopped silently", (operation,)))
    return anomalies


def check_constraints(history: Iterable[Operation]) -> list[Anomaly]:
    """No read shows a passenger without a flight, or two passengers in one seat.

    The value is `[flight exists [seat …]]`. For example, `read [3 false [1]]` violates the foreign key.
    """
    anomalies = []
    for operation, (_, exists, seats) in _done(history, "read"):
        if seats and not exists:
            anomalies.append(Anomaly("foreign key violated", (operation,)))
        if len(set(seats)) < len(seats):
            anomalies.append(Anomaly("unique constraint violated", (operation,)))
    return anomalies


def check_queues(history: Sequence[Operation]) -> list[Anomaly]:
    """Each job is taken at most once, by the worker that was told so, and no job is lost.

    Values are `put [queue job]`, `claim [queue worker way pause [job …]]` and `read [queue [[job worker runs] …]]`.
    Jobs and workers have unique numbers, and worker 0 means that the job is still waiting.
    """
    anomalies = []
    takes = {_fields(each.asked)[1]: each for each in history if each.function == "claim"}
    owners: dict[int, Operation] = {}
    for take, (*_, jobs) in _done(history, "claim"):
        for job in jobs:
            if (owner := owners.setdefault(job, take)) is not take:
                anomalies.append(Anomaly("job taken twice", (owner, take)))
    puts = [*_done(history, "put")]
    for read, (queue, rows) in _done(history, "read"):
        for job, worker, runs in rows:
            told, taker = owners.get(job), takes.get(worker)
            if runs > 1:
                anomalies.append(Anomaly("job taken twice", (read,), (f"job {job} has run {runs} times",)))
            elif told is not None and told.returned < read.called and told is not taker:
                anomalies.append(Anomaly("taking a job had no effect", (told, read)))
            elif taker is not None and taker.outcome is not Outcome.UNKNOWN and taker is not told:
                anomalies.append(Anomaly("job taken without telling the worker", (taker, read)))
        present = {job for job, _, _ in rows}
        anomalies += [
            Anomaly("lost job", (put, read))
            for put, (target, job) in puts
            if target == queue and put.returned < read.called and job not in present
        ]
    return anomalies


def check_mutex(history: Sequence[Operation]) -> list[Anomaly]:
    """No two holders of a lock commit the same turn, and no turn is taken while somebody shares the lock.

    Values are `hold [key way pause turn]`, `share [key pause turns-before turns-after]` and `read [key [turn …]]`. The
    read also shows the turns of holders whose outcome is unknown. A `hold` that did not get the lock has no turn.
    """
    anomalies = []
    holders: dict[tuple[int, int], Operation] = {}
    for operation, (key, _, _, turn) in _done(history, "hold"):
        if turn is not None and (other := holders.setdefault((key, turn), operation)) is not operation:
            anomalies.append(Anomaly("two holders", (other, operation)))
    for operation, (_, _, before, after) in _done(history, "share"):
        if before != after:
            anomalies.append(Anomaly("two holders", (operation,), ("a turn was taken while the lock was shared",)))
    for operation, (_, turns) in _done(history, "read"):
        if repeated := [turn for turn, times in Counter(turns).items() if times > 1]:
            anomalies.append(Anomaly("two holders", (operation,), (f"turn {repeated[0]} was committed twice",)))
    return anomalies


def _done(history: Iterable[Operation], *functions: str) -> Iterator[tuple[Operation, Any]]:
    """The successful operations with these functions, and their values, whose shapes the checkers describe."""
    return ((each, each.value) for each in history if each.outcome is Outcome.OK and each.function in functions)


def _fields(value: object) -> Sequence[object]:
    assert isinstance(value, Sequence)
    return value
