"""Carries out what a function asks of the cluster in the middle of a statement (`base.pausing.wait_for`)."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

import trio

from mynode.actors.cluster_messages import (
    ListBackends,
    SignalBackend,
)
from mynode.actors.workers import AskCore, Workers
from mynode.base.errors import LoadError
from mynode.base.ids import Version
from mynode.base.invariant import unreachable
from mynode.base.pausing import NodeRequest
from mynode.loop.threads import NoThreadError, only_in_thread
from mynode.relation.counter_records import (
    ReadState,
    TakeNumbers,
    WriteState,
)
from mynode.server.replication.slot_client import SlotClient
from mynode.server.requests.cluster_client import ClusterClient
from mynode.server.space.cleaner import Cleaner
from mynode.server.space.pace import Pacer
from mynode.session.vacuum import Vacuum
from mynode.sql.builtins.sleeping import InThread, Sleep
from mynode.sql.builtins.slots import Await, GetSlots
from mynode.sql.runtime.counts import ReadCounts, ResetDatabase, ResetStatements
from mynode.sql.runtime.lock_questions import FindBlockers, ListLocks, ListWaits, LockList
lazy from mynode.server.replication.subscriber import publisher
lazy from mynode.sql.execution.subscriptions.source import AskSource

_THREADS: Final = 2
"""For `InThread`. The disk has threads of its own, so statements cannot hold it up."""


class Spread(NodeRequest):
    """See `Pacer.spread`."""

    version: Version


class ClusterServices:
    """For the tasks of sessions, in which the waiting happens. `new_cleaner` makes one for each VACUUM FULL."""

    def __init__(
        self,
        client: ClusterClient,
        slots: SlotClient,
        pacer: Pacer,
        new_cleaner: Callable[[], Cleaner],
        workers: Workers,
    ) -> None:
        self._client = client
        self._slots = slots
        self._pacer = pacer
        self._workers = workers
        self._new_cleaner = new_cleaner
        self._threads = trio.CapacityLimiter(_THREADS)
        self.keep_pace = pacer.keep_pace

    async def perform(self, request: NodeRequest) -> Any:
        """Wait for the request's result. The wait can be cancelled at any time."""
        match request:
            case Sleep(seconds):
                return await trio.sleep(seconds)
            case InThread(work):
                try:
                    return await only_in_thread(work, self._threads)
                except NoThreadError as error:
                    raise LoadError(error.strerror or "", hint="Raise the node's limit for threads.") from error
            case TakeNumbers() | ReadState() | WriteState() | ListLocks() | FindBlockers():
                return await self._client.ask_leader(request)
            case ListWaits():
                waits = await self._client.ask_about_locks(request)
                return waits if isinstance(waits, LockList) else None
            case Vacuum():
                return await self._new_cleaner().vacuum(request)
            case AskCore():
                return await self._workers.ask_core(request)
            case GetSlots():
                return self._slots
            case Await(call):
                return await call()
            case Spread(version):
                return await self._pacer.spread(version)
            case ListBackends():
                return await self._client.list_backends(request)
            case ReadCounts() | ResetStatements() | ResetDatabase():
                return await self._client.ask_peers(request)
            case SignalBackend():
                return await self._client.signal(request)
            case AskSource():
                return await publisher.answer(request)
        return unreachable(f"nobody is responsible for {request}")
