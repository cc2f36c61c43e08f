"""sweeper: drops the temporary tables of sessions that have ended."""

from __future__ import annotations

from math import inf
from random import Random
from typing import Final

import trio

from mynode.actors.cluster_messages import ListBackends
from mynode.actors.inbox import Inbox
from mynode.actors.ports import SessionPort
from mynode.actors.protocol import WakeUp
from mynode.actors.published import PublishedRaft
from mynode.actors.state_machine.newest_view import NewestView
from mynode.actors.workers import (
    FindHeld,
    Held,
    Workers,
)
from mynode.base.ids import NodeId
from mynode.base.log import Log
from mynode.relation.names import TEMPORARY
from mynode.relation.temporary import temporary_schemas
from mynode.server.jobs.own_statements import run_own_statement
from mynode.server.requests.cluster_client import ClusterClient
from mynode.session.data import SessionRegistry
from mynode.session.roaming import ROAMING_SCHEMAS, pid_of_schema

log = Log(__name__)

INTERVAL_S: Final = 60.0


class SweeperActor:
    """Looks for schemas of temporary tables that no session uses: when a session leaves one, and once a minute.

    The name of such a schema contains the id of its session's node. This node drops the schemas with its own id that
    none of its sessions uses, which after a crash means all of them. It also drops the schemas of former members.

    The schema of a roaming session belongs to no node. The node on which the session gives it up drops it. If the
    client has vanished instead, the leader does, once no node has had the session for two minutes.

    Schemas are dropped with ordinary SQL. A failed attempt is repeated a minute later.
    """

    def __init__(
        self,
        node_id: NodeId,
        *,
        inbox: Inbox[WakeUp],
        registry: SessionRegistry,
        workers: Workers,
        front: SessionPort,
        client: ClusterClient,
        newest: NewestView,
        raft: PublishedRaft,
        random: Random,
    ) -> None:
        self._node_id = node_id
        self._registry = registry
        self._workers = workers
        self._front = front
        self._client = client
        self._missed: dict[str, float] = {}
        """Since when the session of a roaming schema has not been found."""
        self._newest = newest
        self._raft = raft
        self._random = random
        self._inbox = inbox

    async def run(self) -> None:
        """Run the actor until it is cancelled."""
        while True:
            schemas = list(temporary_schemas(self._newest.value))
            await self._look_for_sessions([schema for _, schema in schemas if schema.startswith(ROAMING_SCHEMAS)])
            held = await self._workers.ask(FindHeld()) if schemas else []
            for database, schema in schemas:
                if self._is_left(schema, held):
                    await self._drop(database, schema)
            with trio.move_on_after(INTERVAL_S):
                await self._inbox.drain()

    async def _look_for_sessions(self, schemas: list[str]) -> None:
        self._registry.abandoned.intersection_update(schemas)
        if not (schemas and self._raft.leads):
            self._missed = {}
            return
        elsewhere = await self._client.list_backends(ListBackends(None))
        pids, now = {row.pid for row in elsewhere} | self._registry.backends.by_pid.keys(), trio.current_time()
        self._missed = {each: self._missed.get(each, now) for each in schemas if pid_of_schema(each) not in pids}

    def _is_left(self, schema: str, held: list[Held | None]) -> bool:
        if schema.startswith(ROAMING_SCHEMAS):
            missed_s = trio.current_time() - self._missed.get(schema, inf)
            return schema in self._registry.abandoned or missed_s >= 2 * INTERVAL_S
        node = int(schema.removeprefix(f"{TEMPORARY}_").partition("_")[0])
        if node == self._node_id:
            is_in_worker = any(each is None or schema in each.schemas for each in held)
            return not is_in_worker and schema not in self._registry.temporary_schemas()
        return node not in self._raft.membership.members

    async def _drop(self, database: str, schema: str) -> None:
        sql = f"DROP SCHEMA IF EXISTS {schema} CASCADE"
        if (error := await run_own_statement(self._front, self._random, database, sql, {})) is not None:
            log.info("temporary tables not dropped yet", schema=schema, error=error.message)
