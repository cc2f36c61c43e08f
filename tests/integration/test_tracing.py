"""Traces of statements on a cluster in one process: which steps they show, and in which order."""

from __future__ import annotations

import json
from typing import Any

import pytest
import trio
from structlog.testing import capture_logs
from trio.testing import MockClock

from mynode.actors.ports import NodeIdentity
from mynode.server.observability import spans
from mynode.session.api import Row
from mynode.session.tracing import EXPLANATIONS, Point
from mynode.tools.verification.simulation.in_process import InProcessCluster, SqlClient


async def steps_of(client: SqlClient, sql: str) -> list[Row]:
    """The steps of the statement: nodes and names, in the order of time."""
    await client.execute(sql)
    rows = await client.execute("SHOW TRACE")
    times = [row[0] for row in rows]
    assert times == sorted(times, key=lambda ms: ms if isinstance(ms, float) else -1)
    return [row[1:3] for row in rows]


async def test_an_insert_shows_the_way_of_its_entry_through_all_nodes(autojump_clock: MockClock) -> None:
    async with trio.open_nursery() as nursery:
        cluster = InProcessCluster(3, seed=1, nursery=nursery)
        await cluster.start_all()
        leader = await cluster.leader()
        serving = next(node for node in cluster.nodes if node != leader)
        client = SqlClient(cluster.nodes[serving])
        await client.execute("CREATE TABLE t (id INTEGER PRIMARY KEY)")
        assert await client.execute("SHOW TRACE") == []
        await client.execute("SET tracing = on")

        steps = await steps_of(client, "INSERT INTO t VALUES (1)")
        for node in cluster.nodes:
            own = [step for at, step in steps if at == node and step in ("appended", "synced", "committed", "applied")]
            assert own == ["appended", "synced", "committed", "applied"]
        assert steps.index((leader, "appended")) < steps.index((serving, "appended"))
        assert steps.index((leader, "committed")) < steps.index((serving, "committed"))
        session = [step for at, step in steps if at == serving and step not in ("appended", "synced", "committed")]
        assert session == ["received", "parsed", "viewed", "planned", "proposed", "applied", "answered"]

        steps = await steps_of(client, "SELECT * FROM t")
        assert steps == [(serving, step) for step in ("received", "parsed", "viewed", "planned", "answered")]
        assert await steps_of(client, "SHOW tracing") == steps, "SHOW and SET do not replace the last trace"

        rows = await client.execute("EXPLAIN (ANALYZE, TRACE) INSERT INTO t VALUES (2)")
        assert [row[2] for row in rows].count("applied") == 3
        assert await client.execute("SELECT id FROM t") == [(1,), (2,)]
        nursery.cancel_scope.cancel()


async def test_spans_reach_a_collector_that_was_down(
    autojump_clock: MockClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    sending, posted = trio.open_memory_channel[Any](2)
    answers = [(5, "too old"), (0, "")]

    async def post(_url: str, request: bytes) -> tuple[int, str]:
        sending.send_nowait(json.loads(request))
        return answers.pop(0)

    monkeypatch.setattr(spans, "post", post)
    async with trio.open_nursery() as nursery:
        cluster = InProcessCluster(3, seed=1, nursery=nursery)
        await cluster.start_all()
        node = cluster.nodes[await cluster.leader()]
        identity = NodeIdentity("test", node.node_id)
        nursery.start_soon(spans.export_spans, "http://localhost", identity, node.tracer)
        client = SqlClient(node)
        await client.execute("SET tracing = on")
        with capture_logs() as logs:
            await client.execute("CREATE TABLE t (a TEXT)")
            await posted.receive()
            await client.execute(f"INSERT INTO t VALUES ('secret') /*traceparent='00-{'a' * 32}-{'b' * 16}-01'*/")
            body = await posted.receive()
        nursery.cancel_scope.cancel()
    assert "5 rejected: too old" in str(logs)
    assert "secret" not in str(body)
    root, *steps = [span for each in body["resourceSpans"] for span in each["scopeSpans"][0]["spans"]]
    assert (root["name"], root["parentSpanId"]) == ("INSERT", "b" * 16)
    assert {(span["traceId"], span["parentSpanId"]) for span in steps} == {("a" * 32, root["spanId"])}
    assert [span["name"] for span in steps].count("synced") == len(body["resourceSpans"]) == 3


def test_every_step_names_code_that_exists() -> None:
    import importlib

    assert set(EXPLANATIONS) == set(Point)
    for explanation in EXPLANATIONS.values():
        module, class_name, function = explanation.function.rsplit(".", 2)
        assert callable(getattr(getattr(importlib.import_module(module), class_name), function))
