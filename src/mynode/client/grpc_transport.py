"""The client's transports over gRPC."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager

from mynode.base.address import Address
from mynode.base.security.access import Access, Target
from mynode.client.transport import Transport
from mynode.server.rpc.bridge import open_bridge
from mynode.server.rpc.channel import GrpcTransport


def transport_to(access: Access, address: str) -> Transport:
    """A transport to the node at `host:port`, usable within the block of `open_transports`; raises `ConfigError`."""
    return GrpcTransport(Address.parse(address), access)


@asynccontextmanager
async def open_transports(target: Target) -> AsyncIterator[Sequence[Transport]]:
    """A transport to each node, usable within the block."""
    async with open_bridge():
        yield [GrpcTransport(address, target.access) for address in target.addresses]
