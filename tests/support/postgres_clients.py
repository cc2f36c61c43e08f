"""A node in this process for PostgreSQL's clients, which run in threads."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from random import Random

import trio

from mynode.client.embedded import open_embedded
from mynode.server.postgres.server import PostgresServer


@asynccontextmanager
async def postgres_node(directory: Path) -> AsyncIterator[str]:
    """Gives the node's address as a connection string."""
    async with open_embedded(directory) as transport, trio.open_nursery() as nursery:
        server = PostgresServer(transport.sessions, Random(1))
        listeners = await nursery.start(partial(trio.serve_tcp, server.serve, 0, host="127.0.0.1"))
        yield f"postgresql://ada@127.0.0.1:{listeners[0].socket.getsockname()[1]}/mynode"
        nursery.cancel_scope.cancel()


async def in_thread[T](work: Callable[[], T]) -> T:
    """Run a client, for at most 30 seconds."""
    with trio.fail_after(30):
        return await trio.to_thread.run_sync(work, abandon_on_cancel=True)
