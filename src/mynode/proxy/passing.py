"""Passes a replication connection on to one node, byte for byte. It ends with that node, and its client reconnects."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Final

import trio

from mynode.base.address import Address
from mynode.base.errors import NoQuorumError
from mynode.base.security.certificates import POSTGRESQL, Certificates
from mynode.postgres.client_stream import ClientStream
from mynode.postgres.requests import PROTOCOL_3_0, StartUp
from mynode.postgres.server import RELAYED

_CONNECT_TIMEOUT_S: Final = 2.0


async def pass_on(client: ClientStream, start: StartUp, address: Address, certificates: Certificates | None) -> None:
    """Returns when either side has closed. Raises `NoQuorumError` if the node cannot be reached."""
    parameters = {name: value for name, value in start.parameters.items() if not name.startswith("_pq_.")}
    texts = "".join(f"{name}\0{value}\0" for name, value in (parameters | {RELAYED: "on"}).items())
    body = PROTOCOL_3_0.to_bytes(4) + texts.encode() + b"\0"
    node: trio.abc.Stream
    try:
        with trio.fail_after(_CONNECT_TIMEOUT_S):
            node = await trio.open_tcp_stream(address.host, address.port)
    except (OSError, trio.TooSlowError) as error:
        raise NoQuorumError(f"{address} cannot be reached", hint="Connect again.") from error
    if certificates is not None:
        node = trio.SSLStream(node, certificates.for_clients(POSTGRESQL), server_hostname=address.host)

    async def carry(
        receive: Callable[[], Awaitable[bytes | bytearray]], send: Callable[[bytes], Awaitable[None]]
    ) -> None:
        with suppress(trio.BrokenResourceError):
            while data := await receive():
                await send(bytes(data))
        nursery.cancel_scope.cancel()

    try:
        await node.send_all((4 + len(body)).to_bytes(4) + body)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(carry, client.receive_some, node.send_all)
            nursery.start_soon(carry, node.receive_some, client.send_all)
    finally:
        await trio.aclose_forcefully(node)
