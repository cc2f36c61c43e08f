"""What an operator wants to know: the tables, and the sessions, waits and slow statements of all nodes.

It comes from system tables, so the console shows only what its user may see.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

import trio

from mynode.base.errors import MyNodeError
from mynode.base.ids import NodeId
from mynode.client.session import Session
from mynode.session.api import Row
from mynode.trio import connect

TIMEOUT_S: Final = 5
_TABLES: Final = """
    SELECT nspname, relname, pg_get_userbyid(relowner), pg_table_size(c.oid), pg_total_relation_size(c.oid)
    FROM pg_class AS c JOIN pg_namespace AS for_console ON for_console.oid = relnamespace
    WHERE relkind = 'r' AND nspname NOT IN ('pg_catalog', 'information_schema') ORDER BY 5 DESC, 2 LIMIT 100"""
_SESSIONS: Final = """
    SELECT pid, usename, datname, state, date_part('epoch', now() - query_start), query
    FROM pg_stat_activity AS for_console WHERE query NOT LIKE '%for_console%' AND pid / 32768 = pg_backend_pid() / 32768
    ORDER BY state = 'idle', 5 DESC LIMIT 50"""
_WAITS: Final = """
    WITH activity AS MATERIALIZED (TABLE pg_stat_activity), for_console AS MATERIALIZED (
        SELECT *, pg_blocking_pids(pid) AS blockers FROM (
            SELECT pid, query, query_start, locktype, mode, objid,
                CASE WHEN datname = current_database() THEN relation::regclass::text END AS name
            FROM pg_locks JOIN activity USING (pid) WHERE NOT granted ORDER BY query_start, pid LIMIT 50) AS oldest)
    SELECT w.pid, date_part('epoch', now() - w.query_start), w.query, locktype, coalesce(name, objid::text), mode,
        array_to_string(blockers[1:10], ', '), first.state, first.query
    FROM for_console AS w LEFT JOIN activity AS first ON first.pid = blockers[1] ORDER BY 2 DESC, 1"""
"""The longest waits for locks. The first blocker holds the lock, unless all are only ahead in the queue."""
_STATEMENTS: Final = """
    SELECT query, calls, errors, total_exec_time, max_exec_time
    FROM pg_stat_statements AS for_console WHERE query NOT LIKE '%for_console%' ORDER BY 4 DESC LIMIT 50"""
"""The alias `for_console` keeps these queries out of their own results."""


async def overview(nodes: Mapping[NodeId, str]) -> dict[str, list[Row]]:
    """The rows of the queries above, and the `errors` of nodes. Each row begins with the node that has answered.

    Args:
        nodes: a connection string for each node.
    """
    found: dict[str, list[Row]] = {"sessions": [], "statements": [], "waits": [], "errors": []}

    async def add(name: str, query: str, node: NodeId, session: Session) -> None:
        rows = found.setdefault(name, [])
        rows.extend([(node, *row) for row in (await session.execute(query)).rows])

    async def ask(node: NodeId, target: str) -> None:
        try:
            async with connect(target, timeout=TIMEOUT_S) as client, client.session(node=0) as session:
                await add("sessions", _SESSIONS, node, session)
                await add("statements", _STATEMENTS, node, session)
                if "tables" not in found:  # All nodes have the same tables and waits, so only the fastest is asked.
                    await add("tables", _TABLES, node, session)
                    await add("waits", _WAITS, node, session)
        except MyNodeError as error:
            found["errors"].append((node, error.message))

    async with trio.open_nursery() as nursery:
        for node, target in nodes.items():
            nursery.start_soon(ask, node, target)
    return found
