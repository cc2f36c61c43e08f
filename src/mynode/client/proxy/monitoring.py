"""The proxy's health checks and metrics. They need no login, since the proxy knows no users.

| path            | response                                                        |
|-----------------|-----------------------------------------------------------------|
| `/health/live`  | 200 while the process works                                     |
| `/health/ready` | 200 if it reaches a node with a leader in each of its clusters  |
| `/metrics`      | Prometheus' text format; the names begin with `mynode_proxy_`   |
"""

from __future__ import annotations

from collections.abc import Iterator
from http import HTTPStatus
from typing import Final

import h11
lazy from prometheus_client import CONTENT_TYPE_LATEST, CollectorRegistry, ProcessCollector, generate_latest
lazy from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric

from mynode.base.limits import ALL_JOURNALS_BYTES
from mynode.client.proxy.server import Proxy
from mynode.server.listener.http import Response

_TEXT: Final = "text/plain; charset=utf-8"


async def respond(proxy: Proxy, request: h11.Request) -> Response:
    """See `server.listener.http.serve_request`."""
    match request.target.partition(b"?")[0]:
        case b"/health/live":
            return HTTPStatus.OK, _TEXT, b"live\n"
        case b"/health/ready":
            if all(each.is_ready for each in proxy.upstreams.values()):
                return HTTPStatus.OK, _TEXT, b"ready\n"
            return HTTPStatus.SERVICE_UNAVAILABLE, _TEXT, b"no node with a majority is reached\n"
        case b"/metrics":
            registry = CollectorRegistry()
            registry.register(_Collector(proxy))
            ProcessCollector(registry=registry)
            return HTTPStatus.OK, CONTENT_TYPE_LATEST, generate_latest(registry)
    return HTTPStatus.NOT_FOUND, _TEXT, b"Available are /health/live, /health/ready and /metrics\n"


class _Collector:
    def __init__(self, proxy: Proxy) -> None:
        self._proxy = proxy

    def collect(self) -> Iterator[Metric]:
        counters, upstreams = self._proxy.counters, self._proxy.upstreams
        sessions = GaugeMetricFamily("mynode_proxy_sessions", "Sessions on each node.", labels=["cluster", "node"])
        ready = GaugeMetricFamily("mynode_proxy_ready", "1 if a node with a leader is reached.", labels=["cluster"])
        for name, upstream in upstreams.items():
            ready.add_metric([name], upstream.is_ready)
            for node, count in sorted(upstream.sessions_by_node().items()):
                sessions.add_metric([name, str(node)], count)
        yield from (sessions, ready)
        used_bytes = ALL_JOURNALS_BYTES - next(iter(upstreams.values())).nodes.budget.left_bytes
        yield GaugeMetricFamily("mynode_proxy_journal_bytes", "What is kept to replay open transactions.", used_bytes)
        kept_bytes = self._proxy.kept.used_bytes()
        yield GaugeMetricFamily("mynode_proxy_kept_bytes", "All that is kept for clients, with journals.", kept_bytes)
        replays = CounterMetricFamily("mynode_proxy_replays", "Open transactions of moved sessions.", labels=["result"])
        replays.add_metric(["same"], counters.replayed)
        replays.add_metric(["different"], counters.differed)
        replays.add_metric(["impossible"], counters.unreplayable)
        yield replays
        for name, text, value in (
            ("moves", "Sessions that have gone to another node.", counters.moves),
            ("settled", "Statements in flight that had committed when their node was lost.", counters.settled),
            ("continued", "Results in progress that went on at another node.", counters.continued),
            ("closed", "Connections that were closed because their sessions could not move.", counters.ended),
        ):
            yield CounterMetricFamily(f"mynode_proxy_{name}", text, value)
