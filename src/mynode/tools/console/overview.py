"""What an operator wants to know: the tables and waits of all databases, and the sessions and statements of all nodes.

It comes from system tables, so the console shows only what its user may see.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

import trio

from mynode.base.errors import MyNodeError
from mynode.base.ids import NodeId
from mynode.client.client import Client
from mynode.client.own_sessions import AS_VIEWER, own_session
from mynode.session.api import Row
from mynode.trio import connect

TIMEOUT_S: Final = 5
ADVICE_TIMEOUT_S: Final = 60
_DATABASES: Final = """
    SELECT datname, pg_get_userbyid(datdba), datname IN (
        SELECT datname FROM pg_locks JOIN pg_stat_activity USING (pid) WHERE NOT granted)
    FROM pg_database AS for_console WHERE datallowconn ORDER BY 1"""
"""The last column says whether a session of the database waits for a lock."""
_TABLES: Final = """
    SELECT nspname, relname, pg_get_userbyid(relowner), pg_table_size(c.oid), pg_total_relation_size(c.oid),
        count(*) OVER ()
    FROM pg_class AS c JOIN pg_namespace AS for_console ON for_console.oid = relnamespace
    WHERE relkind IN ('r', 'm') AND nspname NOT IN ('pg_catalog', 'information_schema') ORDER BY 5 DESC, 2 LIMIT 100"""
_SESSIONS: Final = """
    SELECT pid, usename, datname, state, date_part('epoch', now() - query_start), query
    FROM pg_stat_activity AS for_console WHERE query NOT LIKE '%for_console%' AND mynode_is_here(pid)
    ORDER BY state = 'idle', 5 DESC LIMIT 50"""
_WAITS: Final = """
    WITH activity AS MATERIALIZED (TABLE pg_stat_activity), for_console AS MATERIALIZED (
        SELECT *, pg_blocking_pids(pid) AS blockers FROM (
            SELECT pid, query, query_start, locktype, mode, objid, relation::regclass::text AS name
            FROM pg_locks JOIN activity USING (pid) WHERE NOT granted AND datname = current_database()
            ORDER BY query_start, pid LIMIT 50) AS oldest)
    SELECT w.pid, date_part('epoch', now() - w.query_start), w.query, locktype, coalesce(name, objid::text), mode,
        array_to_string(blockers[1:10], ', '), first.state, first.query
    FROM for_console AS w LEFT JOIN activity AS first ON first.pid = blockers[1] ORDER BY 2 DESC, 1"""
"""The longest waits for locks. The first blocker holds the lock, unless all are only ahead in the queue."""
_SLOTS: Final = """
    SELECT slot_name, database, active, wal_status, safe_wal_size FROM pg_replication_slots AS for_console ORDER BY 1"""
_STATEMENTS: Final = """
    SELECT datname, query, sum(calls)::bigint, sum(errors)::bigint, sum(total_exec_time), max(max_exec_time)
    FROM pg_stat_statements AS for_console LEFT JOIN pg_database AS d ON d.oid = dbid
    WHERE query NOT LIKE '%for_console%' GROUP BY 1, 2 ORDER BY 5 DESC LIMIT 20"""
_ADVICE: Final = "SELECT datname, subject, evidence, statement FROM mynode_advice AS for_console ORDER BY rank LIMIT 20"
"""The alias `for_console` keeps these queries out of their own results."""


async def overview(nodes: Mapping[NodeId, str], database: str) -> dict[str, list[Row]]:
    """The rows of the queries above, each after the node or the database that it is about, if it is about one.

    `errors` has the nodes that did not answer. A row of `databases` has the name, the owner, and either the number of
    tables or an error. If no node answers, there are no `databases`.

    Args:
        nodes: a connection string for each node.
        database: one to which the user may connect.
    """
    found: dict[str, list[Row]] = {"sessions": [], "errors": []}
    one_at_a_time = trio.Lock()

    async def ask(node: NodeId, target: str) -> None:
        try:
            async with connect(target, timeout=TIMEOUT_S, database=database) as client:
                rows = await _rows(client, database, _SESSIONS)
                found["sessions"] += [(node, *row) for row in rows]
                async with one_at_a_time:  # All nodes have the same databases, so the first answer is enough.
                    if "databases" not in found:
                        found.update(await _databases(client, database))
        except MyNodeError as error:
            found["errors"].append((node, error.message))

    async with trio.open_nursery() as nursery:
        for node, target in nodes.items():
            nursery.start_soon(ask, node, target)
    return found


async def advice(target: str, database: str) -> list[Row]:
    """What `mynode advise` says. It plans statements, so a page asks for it rarely. Raises `MyNodeError`."""
    async with connect(target, timeout=ADVICE_TIMEOUT_S, database=database) as client:
        return await _rows(client, database, _ADVICE)


async def _databases(client: Client, first: str) -> dict[str, list[Row]]:
    found: dict[str, list[Row]] = {
        "databases": [],
        "tables": [],
        "waits": [],
        "slots": await _rows(client, first, _SLOTS),
        "statements": await _rows(client, first, _STATEMENTS),
    }
    for name, owner, has_waits in await _rows(client, first, _DATABASES):
        try:
            tables = await _rows(client, str(name), _TABLES)
            waits = await _rows(client, str(name), _WAITS) if has_waits else []
        except MyNodeError as error:
            if not error.deterministic:  # The node has failed, not the database.
                raise
            found["databases"].append((name, owner, None, error.message))
        else:
            found["databases"].append((name, owner, tables[0][-1] if tables else 0, None))
            found["tables"] += [(name, *row[:-1]) for row in tables]
            found["waits"] += [(name, *row) for row in waits]
    return found


async def _rows(client: Client, database: str, query: str) -> list[Row]:
    async with own_session(client, database, AS_VIEWER, node=0) as session:
        return (await session.execute(query)).rows
