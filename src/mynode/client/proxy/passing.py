"""Passes a replication connection on to one node, byte for byte. It ends with that node, and its client reconnects."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from struct import Struct
from typing import Final

import trio

from mynode.base.address import Address
from mynode.base.errors import NoQuorumError
from mynode.base.security.certificates import POSTGRESQL, Certificates
from mynode.server.postgres.client_stream import ClientStream
from mynode.server.postgres.requests import CANCEL, PROTOCOL_3_0, CancelKey, StartUp
from mynode.server.postgres.server import RELAYED, STRANGER

_CONNECT_TIMEOUT_S: Final = 2.0
_HEADER: Final = Struct("!ci")
_KEY: Final = Struct("!ii")
_BACKEND_KEY_DATA: Final = b"K"


class PassedConnections:
    """The replication connections of a proxy.

    Args:
        certificates: for the nodes of each cluster.

    Invariant: `_nodes` has the address and the cluster for the key of each open connection, from before its client
    learns that key. So a cancel request reaches a node only if its sender knows a secret.
    """

    def __init__(self, certificates: Mapping[str, Certificates | None]) -> None:
        self._certificates = certificates
        self._nodes: dict[CancelKey, tuple[str, str]] = {}

    async def serve(
        self, client: ClientStream, start: StartUp, address: str, cluster: str, *, is_stranger: bool
    ) -> None:
        """Returns when either side has closed. Raises `NoQuorumError` if the node cannot be reached."""
        parameters = {name: value for name, value in start.parameters.items() if not name.startswith("_pq_.")}
        parameters[RELAYED] = STRANGER if is_stranger else "on"
        texts = "".join(f"{name}\0{value}\0" for name, value in parameters.items())
        node, finder = await self._connect(address, cluster), _KeyFinder()

        async def carry_requests() -> None:
            with suppress(trio.BrokenResourceError):
                while data := await client.receive_some():
                    await node.send_all(data)
            nursery.cancel_scope.cancel()

        async def carry_replies() -> None:
            with suppress(trio.BrokenResourceError):
                async for data in node:
                    if finder.key is None and (key := finder.feed(data)) is not None:
                        self._nodes[key] = address, cluster
                    await client.send_all(data)
            nursery.cancel_scope.cancel()

        try:
            await node.send_all(_opening(PROTOCOL_3_0, texts.encode() + b"\0"))
            async with trio.open_nursery() as nursery:
                nursery.start_soon(carry_requests)
                nursery.start_soon(carry_replies)
        finally:
            if finder.key is not None:
                self._nodes.pop(finder.key, None)
            await trio.aclose_forcefully(node)

    async def cancel(self, key: CancelKey) -> None:
        """Pass a cancel request on to the node that has issued its key, if any. Raises `NoQuorumError`.

        It returns when the node has closed, or else the request could hit the client's next statement.
        """
        if (place := self._nodes.get(key)) is not None:
            node = await self._connect(*place)
            try:
                await node.send_all(_opening(CANCEL, _KEY.pack(key.process_id, key.secret)))
                await node.receive_some()
            finally:
                await trio.aclose_forcefully(node)

    async def _connect(self, address: str, cluster: str) -> trio.abc.Stream:
        parsed = Address.parse(address)
        try:
            with trio.fail_after(_CONNECT_TIMEOUT_S):
                node = await trio.open_tcp_stream(parsed.host, parsed.port)
        except (OSError, trio.TooSlowError) as error:
            raise NoQuorumError(f"{address} cannot be reached", hint="Connect again.") from error
        if (certificates := self._certificates[cluster]) is None:
            return node
        return trio.SSLStream(node, certificates.for_clients(POSTGRESQL), server_hostname=parsed.host)


class _KeyFinder:
    """Finds the key for cancelling in a node's replies to a start-up."""

    def __init__(self) -> None:
        self.key: CancelKey | None = None
        self._received = bytearray()

    def feed(self, data: bytes | bytearray) -> CancelKey | None:
        """Take the next bytes, and return the key if it is complete."""
        self._received += data
        while self.key is None and len(self._received) >= _HEADER.size:
            kind, length = _HEADER.unpack_from(self._received)
            if len(self._received) <= length:
                break
            if kind == _BACKEND_KEY_DATA:
                self.key = CancelKey(*_KEY.unpack_from(self._received, _HEADER.size))
            del self._received[: 1 + max(length, 4)]
        return self.key


def _opening(code: int, body: bytes) -> bytes:
    return (8 + len(body)).to_bytes(4) + code.to_bytes(4) + body
