"""Answers the requests that concern the sessions of a node: for one process, and for all of them together."""

from __future__ import annotations

from datetime import datetime
from typing import Any, TypeAlias, assert_never

from mynode.actors.cluster_messages import (
    BackendList,
    CancelBackend,
    FindOldest,
    FindUnrecorded,
    ListBackends,
    Oldest,
    SignalBackend,
    Signalled,
    Unrecorded,
)
from mynode.actors.state_machine.state_access import StateAccess
from mynode.actors.workers import Workers
from mynode.base.frozen import replace
from mynode.base.limits import MIB
from mynode.session.backends import Backends
from mynode.session.statistics import Statistics
from mynode.sql.runtime.counts import PackedCounts, ReadCounts, Reset, WasReset

SessionQuestion: TypeAlias = ListBackends | FindOldest | FindUnrecorded | CancelBackend | SignalBackend
SessionAnswer: TypeAlias = BackendList | Oldest | Unrecorded | Signalled


def answer_here(question: SessionQuestion, backends: Backends, access: StateAccess, now: datetime) -> SessionAnswer:
    """For the sessions of this process."""
    version = access.newest_view.version
    match question:
        case ListBackends(pid):
            return BackendList(tuple(backends.rows(pid, now)))
        case FindOldest(awaited):
            if version < awaited:
                access.hurry()
            return Oldest(version, backends.oldest_version())
        case FindUnrecorded(awaited):
            if version < awaited:
                access.hurry()
            return Unrecorded(version, backends.without_events())
        case CancelBackend(pid, secret, until_ms):
            return Signalled(int(1000 * now.timestamp()) <= until_ms and backends.signal(pid, False, secret))
        case SignalBackend(pid, terminates, secret):
            return Signalled(backends.signal(pid, terminates, secret))
        case _:
            assert_never(question)


async def with_workers(question: SessionQuestion, own: SessionAnswer, workers: Workers) -> SessionAnswer:
    """The core's answer, completed by those of its workers. Like a silent node, a silent worker is left out."""
    if isinstance(question, (CancelBackend, SignalBackend)):
        return Signalled(own == Signalled(was_found=True) or await workers.signal(question))
    answers: list[Any] = [own, *filter(None, await workers.ask(question))]
    match own:
        case Oldest(applied):
            return Oldest(applied, min((each.needed for each in answers if each.needed is not None), default=None))
        case Unrecorded(applied):
            return Unrecorded(applied, tuple(pid for each in answers for pid in each.pids))
    rows = [row for each in answers for row in each.rows]
    return BackendList(tuple(replace(row, query=row.query[: MIB // 4 // len(rows)]) for row in rows))


def answer_about_counts(request: ReadCounts | Reset, statistics: Statistics) -> PackedCounts | WasReset:
    """In the core, whose statistics include what its workers have reported."""
    if isinstance(request, ReadCounts):
        return PackedCounts(statistics.counts(statements=request.statements, tables=request.tables).packed())
    statistics.reset(request)
    return WasReset()
