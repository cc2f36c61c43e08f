"""The Trio client: `async with mynode.trio.connect("host:port,host:port") as client`."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from dataclasses import replace
from functools import partial
from math import inf
from pathlib import Path
from typing import Final

from mynode.base.errors import ConfigError
from mynode.base.ids import DEFAULT_DATABASE
from mynode.base.process.platforms import require_posix
from mynode.base.security.access import parse_target
from mynode.client.client import Client, open_client
from mynode.client.exception_groups import without_group
from mynode.client.options import DEFAULT_MAX_SESSIONS, ClientOptions, Spread
from mynode.client.session import Session
lazy from mynode.client.embedded.share import open_share
lazy from mynode.client.grpc_transport import open_transports, transport_to

__all__ = ["Client", "Session", "connect"]

EMBEDDED: Final = "file:"


def connect(
    target: str,
    *,
    timeout: float | None = None,
    spread: Spread = "one_node",
    max_sessions: int = DEFAULT_MAX_SESSIONS,
    database: str = DEFAULT_DATABASE,
) -> AbstractAsyncContextManager[Client]:
    """Open a client for the block.

    Args:
        target: the nodes as `host:port,host:port`, with options as in `mynode.base.security.access`; or `file:DIR` for
            a node in this process with its data in DIR.
        timeout: seconds for a statement, including all attempts, if the call gives none. With None, it can take as long
            as a node works on it.
        spread: `one_node` sends all statements to one working node; `round_robin` spreads sessions over all nodes.
        max_sessions: how many statements can run at once; others wait.
        database: the database for all statements. If it does not exist, they raise `InvalidCatalogNameError`.

    Raises:
        ConfigError: `target` is invalid.
        DataDirectoryError, CorruptionError: DIR cannot be used.
    """
    options = ClientOptions(timeout=timeout, spread=spread, max_sessions=max_sessions, database=database)
    return without_group(_embedded(target, options) if target.startswith(EMBEDDED) else _cluster(target, options))


@asynccontextmanager
async def _cluster(target: str, options: ClientOptions) -> AsyncIterator[Client]:
    cluster = parse_target(target)
    async with (
        open_transports(cluster) as transports,
        open_client(transports, options, make_transport=partial(transport_to, cluster.access)) as client,
    ):
        yield client


@asynccontextmanager
async def _embedded(target: str, options: ClientOptions) -> AsyncIterator[Client]:
    directory = target.removeprefix(EMBEDDED)
    if not directory:
        raise ConfigError("no directory was given", hint="Write file:DIR.")
    require_posix("an embedded database")
    # A node in this process cannot fall silent, and its sessions would not survive that verdict.
    async with open_share(Path(directory)) as share, open_client([share], replace(options, probe_after=inf)) as client:
        yield client
