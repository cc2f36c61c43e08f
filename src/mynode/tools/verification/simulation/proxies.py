"""The proxies in front of an `InProcessCluster`. A proxy runs beside its clients, so no fault comes between them."""

from __future__ import annotations

from collections import Counter
from dataclasses import asdict
from random import Random

import trio
from trio.testing import memory_stream_pair

from mynode.client.nodes import Counters
from mynode.client.proxy import Proxy, Route, open_proxy
from mynode.tools.verification.simulation.in_process import InProcessCluster


class Proxies:
    """Each has a random `Route`, and knows only the nodes that exist when it starts. It learns of the others."""

    def __init__(self, cluster: InProcessCluster, random: Random, nursery: trio.Nursery) -> None:
        self._cluster = cluster
        self._random = random
        self._nursery = nursery
        self._running: list[tuple[Proxy, trio.Nursery]] = []
        self._counters: list[Counters] = []

    async def start(self) -> None:
        """Start one more."""
        await self._nursery.start(self._run)

    async def _run(self, task_status: trio.TaskStatus[None]) -> None:
        clusters = {"": (self._cluster.relay_transports(), self._cluster.relay_transport)}
        route, random = self._random.choice([*Route]), Random(self._random.random())
        async with trio.open_nursery() as process, open_proxy(clusters, route=route, random=random) as proxy:
            self._running.append((proxy, process))
            self._counters.append(proxy.counters)
            task_status.started()
            await trio.sleep_forever()

    async def replace_one(self) -> None:
        """Kill a proxy, and with it the connections of its clients. Another one takes its place."""
        await self.start()
        _, process = self._running.pop(0)
        process.cancel_scope.cancel()

    async def connect(self) -> trio.abc.Stream:
        """Connect to a random proxy."""
        await trio.lowlevel.checkpoint()
        (proxy, process), (here, there) = self._random.choice(self._running), memory_stream_pair()

        async def serve() -> None:
            async with there:
                await proxy.serve(there)

        process.start_soon(serve)
        return here

    def summary(self) -> str:
        """What has become of the sessions that lost their node, as a line of text."""
        total = sum((Counter(asdict(each)) for each in self._counters), Counter())
        return (
            f"behind proxies: {total['moves']} sessions moved, {total['ended']} closed; "
            f"{total['replayed']} transactions replayed, {total['differed'] + total['unreplayable']} lost; "
            f"{total['settled']} commits settled"
        )
