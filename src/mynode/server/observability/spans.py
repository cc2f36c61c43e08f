"""Sends the traces of statements (`session.tracing`) to an OpenTelemetry collector, by OTLP/HTTP in JSON.

Each statement is a span. Each step is a child span on its node, starting at that node's previous step. If the statement
has a comment `/*traceparent='00-…'*/`, as sqlcommenter writes it, it becomes a part of that trace.

Statements never wait for the collector: if it stays slow or down, their traces are dropped, with a warning.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Sequence
from secrets import token_hex
from typing import Final, TypeAlias

import trio

from mynode.actors.ports import NodeIdentity
from mynode.actors.tracer import Tracer
from mynode.base.ids import NodeId
from mynode.base.log import Log
from mynode.base.log_throttle import LogThrottle
from mynode.server.observability.otlp import ExportError, post
from mynode.session.tracing import EXPLANATIONS, Mark, Point, Trace

log = Log(__name__)

Json: TypeAlias = dict[str, object]

_INTERNAL, _SERVER = 1, 2
_ERROR: Final = 2
_PARENT: Final = re.compile(r"traceparent='00-([0-9a-f]{32})-([0-9a-f]{16})-")


async def export_spans(url: str, identity: NodeIdentity, tracer: Tracer) -> None:
    """Post the traces of this node's sessions to `url`, until cancelled."""
    waiting = tracer.subscribe()
    throttle = LogThrottle()

    def warn(what: str, reason: str) -> None:
        if (left_out := throttle.due(what)) is not None:
            log.warning(what, reason=reason, **left_out)

    async def collect(trace: Trace, root: Json, spans: dict[NodeId, list[Json]]) -> None:
        for node, span in _spans(root, trace.marks(await tracer.collect(trace.proposals)), identity.node_id):
            spans.setdefault(node, []).append(span)

    while True:
        spans: dict[NodeId, list[Json]] = {}
        async with trio.open_nursery() as nursery:
            for ended in await waiting.drain():
                nursery.start_soon(collect, ended.trace, _root(ended.tail, ended.text, ended.trace.sqlstate), spans)
        try:
            rejected, remark = await post(url, _request(identity.cluster_id, spans))
        except ExportError as error:
            warn("traces not delivered", str(error))
        else:
            if rejected:
                warn("the collector rejected spans", f"{rejected} rejected: {remark or 'no reason given'}")
            elif remark:
                warn("the collector warns", remark)


def _root(tail: str, without_literals: str, sqlstate: str | None) -> Json:
    """The span of a statement, without its times."""
    parent = _PARENT.search(tail)
    about = {"db.system.name": "mynode", "db.query.text": without_literals}
    return {
        "traceId": token_hex(16) if parent is None else parent[1],
        "parentSpanId": "" if parent is None else parent[2],
        "spanId": token_hex(8),
        "name": without_literals.partition(" ")[0].upper(),
        "kind": _SERVER,
        "attributes": _attributes(about if sqlstate is None else about | {"db.response.status_code": sqlstate}),
        "status": {} if sqlstate is None else {"code": _ERROR},
    }


def _spans(root: Json, marks: Sequence[Mark], here: NodeId) -> Iterator[tuple[NodeId, Json]]:
    own = [mark.at_us for mark in marks if mark.node == here]
    yield here, root | _times(own[0], own[-1])
    child = {"traceId": root["traceId"], "parentSpanId": root["spanId"], "kind": _INTERNAL}
    before: dict[NodeId, int] = {}
    for mark in marks:
        if mark.point is not Point.RECEIVED:
            about = _attributes({"code.function.name": EXPLANATIONS[mark.point].function})
            step: Json = {"spanId": token_hex(8), "name": mark.point.name.lower(), "attributes": about}
            yield mark.node, child | step | _times(before.get(mark.node, mark.at_us), mark.at_us)
        before[mark.node] = mark.at_us


def _times(start_us: int, end_us: int) -> Json:
    return {"startTimeUnixNano": str(1_000 * start_us), "endTimeUnixNano": str(1_000 * end_us)}


def _attributes(texts: dict[str, str]) -> list[Json]:
    return [{"key": key, "value": {"stringValue": text}} for key, text in texts.items()]


def _request(cluster_id: str, spans: dict[NodeId, list[Json]]) -> bytes:
    service = {"service.name": "mynode", "service.namespace": cluster_id}
    resources = [
        {
            "resource": {"attributes": _attributes(service | {"service.instance.id": f"node-{node}"})},
            "scopeSpans": [{"scope": {"name": "mynode"}, "spans": of_node}],
        }
        for node, of_node in spans.items()
    ]
    return json.dumps({"resourceSpans": resources}).encode()
