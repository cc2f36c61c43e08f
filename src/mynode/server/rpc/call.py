"""gRPC calls to other processes, for use from Trio: unary calls, and streams for `peer` and `channel`."""

from __future__ import annotations

import asyncio
import os
import ssl
from collections.abc import AsyncIterator, Callable, Iterator, Mapping
from contextlib import AsyncExitStack, asynccontextmanager, contextmanager
from typing import Final

import grpclib.stream
import trio
from grpclib.client import Stream
from grpclib.exceptions import GRPCError, StreamTerminatedError
from h2.exceptions import H2Error

from mynode.actors.ports import NodeIdentity
from mynode.base.address import Address
from mynode.base.errors import ConfigError, ConnectionFailedError, NodeRefusedError, NotProvenError, RemovedError
from mynode.base.ids import NodeId
from mynode.base.invariant import invariant
from mynode.base.limits import MAX_MESSAGE_BYTES
from mynode.base.security.access import PLAIN, Access
from mynode.base.security.certificates import Certificates, name_of_node
from mynode.base.security.cluster_token import NONCE_BYTES, PROOF, ClusterToken, Greeting
from mynode.server.rpc.bridge import Crossing, as_asyncio, await_in_asyncio, in_asyncio
from mynode.server.rpc.direct import DirectBuffer, DirectSender, buffer_of
from mynode.server.rpc.errors import error_of
from mynode.server.rpc.generated.mynode.v1 import GreetRequest
from mynode.server.rpc.http2 import BoundedChannel
from mynode.server.rpc.internals import stream_of, tls_of
from mynode.server.rpc.methods import GREET, Method
from mynode.server.rpc.protobuf import Encoded, MessageCodec, ProtoMessage

CONNECT_TIMEOUT_S: Final = 5.0


@contextmanager
def open_channel(address: Address, access: Access = PLAIN, node_id: NodeId | None = None) -> Iterator[BoundedChannel]:
    """A connection to `address`, which the first call opens.

    With TLS, the server's certificate must name the node `node_id`, or the host of the address if that is None. A
    password is sent only with TLS or within this machine; otherwise this raises `ConfigError`.
    """
    if access.password and access.certificates is None and not address.is_loopback:
        raise ConfigError(
            f"refusing to send a password to {address} without encryption", hint="Set ca to the CA's certificate."
        )
    channel = BoundedChannel(
        address.host,
        address.port,
        codec=MessageCodec(),
        context=None if access.certificates is None else access.certificates.for_clients(),
        server_name=None if node_id is None else name_of_node(node_id),
        metadata=access.credentials,
    )
    try:
        yield channel
    finally:
        channel.close()


async def ask[Request: ProtoMessage, Response: ProtoMessage](
    address: Address,
    method: Method[Request, Response],
    request: Request,
    *,
    timeout_s: float,
    token: ClusterToken | None = None,
    access: Access = PLAIN,
) -> Response:
    """Make a unary call over a new connection. With a token, both sides first prove that they have it.

    Raises:
        ConnectionFailedError: no node answers there in time.
        NodeRefusedError: the node does not have the token.
        MyNodeError: the node's error.
    """
    with open_channel(address, access) as channel, trio.move_on_after(timeout_s):
        proof = {} if token is None else await prove(channel, method, request, address, token)
        return await await_in_asyncio(_ask(channel, method, request, address, proof))
    raise ConnectionFailedError(f"{address} does not answer")


def _reason(failure: Exception) -> str:
    if isinstance(failure, ssl.SSLCertVerificationError):
        return f"the node's certificate is not accepted: {failure.verify_message}"
    if isinstance(failure, ssl.SSLError):
        return f"TLS failed: {(failure.reason or str(failure)).replace('_', ' ').lower()}"
    return str(failure)


async def _ask[Request: ProtoMessage, Response: ProtoMessage](
    channel: BoundedChannel,
    method: Method[Request, Response],
    request: Request,
    address: Address,
    metadata: Mapping[str, str],
) -> Response:
    metadata = {**channel.metadata, **metadata}
    stream = channel.request(method.route, method.cardinality, method.request, method.response, metadata=metadata)
    try:
        async with stream:
            await stream.send_message(request, end=True)
            response = await stream.recv_message()
    except GRPCError as failure:
        told = error_of(failure, stream.trailing_metadata or {})
        raise told or ConnectionFailedError(f"{address}: {failure.message or failure.status.name}") from failure
    except (OSError, StreamTerminatedError, H2Error) as failure:
        raise ConnectionFailedError(f"{address}: {_reason(failure)}") from failure
    if response is None:
        raise ConnectionFailedError(f"{address}: the node ended the call without an answer")
    return response


async def greet(channel: BoundedChannel, address: Address, token: ClusterToken) -> Greeting:
    """Have the node at `address` prove that it has the token; see `mynode.base.security.cluster_token`.

    Raises:
        ConnectionFailedError: no node answers there.
        NodeRefusedError: the node has no token, or a different one.
    """
    asked = os.urandom(NONCE_BYTES)
    try:
        said = await await_in_asyncio(_ask(channel, GREET, GreetRequest(asked=asked), address, {}))
        greeting = Greeting(asked, said.answered, said.cluster_id, said.node_id)
        token.check_node(greeting, said.proof)
    except NotProvenError as error:
        raise NodeRefusedError(f"{address}: {error.message}", hint=error.hint) from error
    return greeting


async def prove[Request: ProtoMessage, Response: ProtoMessage](
    channel: BoundedChannel,
    method: Method[Request, Response],
    first_message: Request,
    address: Address,
    token: ClusterToken,
    node: NodeIdentity | None = None,
) -> dict[str, str]:
    """The metadata that proves the token for this call, which must be the next one over `channel`.

    Raises the errors of `greet`, and `NodeRefusedError` if a node other than `node` answers.
    """
    greeting = await greet(channel, address, token)
    if node not in (None, found := NodeIdentity(greeting.cluster_id, greeting.node_id)):
        raise NodeRefusedError(f'{address} is node {found.node_id} of cluster "{found.cluster_id}"')
    return {PROOF: token.caller_proof(greeting, method.route, first_message.SerializeToString())}


class StreamCall[Request: ProtoMessage, Response: ProtoMessage]:
    """A call with a streaming request. An asyncio task keeps it open and receives; Trio tasks call `send` and
    `receive`.

    The flow control of HTTP/2 bounds the messages that have arrived and wait to be taken (`http2.WINDOW_BYTES`).

    Attributes:
        take_at_once: while a task waits in `receive`, this is offered each encoded message in the socket's callback,
            and returns whether it has taken it. `receive` raises its exceptions.

    Invariant: once the asyncio task has ended, `send` and `receive` raise the call's error.
    """

    def __init__(
        self,
        channel: BoundedChannel,
        method: Method[Request, Response],
        address: Address,
        metadata: Mapping[str, str],
    ) -> None:
        self._channel = channel
        self._metadata = metadata
        self._method = method
        self._address = address
        self._codec = MessageCodec()
        self._received: Crossing[bytes] = Crossing(self._taken)
        self._stream: Stream[Request, Response] | None = None
        self.take_at_once: Callable[[bytes], bool] | None = None
        self._sender: DirectSender | None = None
        self._buffer: DirectBuffer | None = None
        self._accepted = trio.Event()
        self._error: ConnectionFailedError | None = None
        self._sending: trio.CancelScope | None = None

    async def hold(self, hello: Request | None) -> None:
        """Run the whole call, in asyncio. `hello` is its first message."""
        method = self._method
        error = ConnectionFailedError(f"{self._address}: the stream was closed")
        metadata = {**self._channel.metadata, **self._metadata}
        stream = self._channel.request(
            method.route, method.cardinality, method.request, method.response, metadata=metadata
        )
        try:
            async with stream:
                await stream.send_request()
                if hello is not None:
                    await stream.send_message(hello)
                await stream.recv_initial_metadata()
                self._stream = stream
                self._accepted.set()
                await self._receive_all(stream)
        except GRPCError as failure:
            error = NodeRefusedError(f"{self._address}: {failure.message or failure.status.name}")
            error.__cause__ = error_of(failure, stream.trailing_metadata or {})
        except (OSError, StreamTerminatedError, H2Error) as failure:
            error = ConnectionFailedError(f"{self._address}: {_reason(failure)}")
        finally:
            self._end(error)

    async def _receive_all(self, stream: Stream[Request, Response]) -> None:
        await buffer_of(stream_of(stream)).deliver(self._arrive, holds_back=True, most_bytes=MAX_MESSAGE_BYTES)
        # When this leaves the call, grpclib replaces it by the error in the trailing metadata, if there is one.
        raise StreamTerminatedError("the stream ended")

    def _arrive(self, data: bytes) -> None:
        try:
            is_taken = self.take_at_once is not None and self._received.is_awaited and self.take_at_once(data)
        except Exception as error:
            self._received.close(error)
            return
        if is_taken:
            self._taken()
        else:
            self._received.put(data)

    def _taken(self) -> None:
        if self._stream is not None:
            self._buffer = self._buffer or buffer_of(stream_of(self._stream))
            self._buffer.acknowledge()

    def _end(self, error: ConnectionFailedError) -> None:
        if self._error is None:
            self._error = error
            self._accepted.set()
            self._received.close(error)
            if self._sending is not None:
                self._sending.cancel()

    async def accepted(self) -> None:
        """Wait until the other side accepts the call; raises its error if it refuses.

        A short call, such as a small backup, can already have ended by then. Its messages still wait for `receive`.
        """
        await self._accepted.wait()
        if self._error is not None and self._stream is None:
            raise self._error

    def send_nowait(self, field: int, value: bytes) -> bool:
        """Send a message with only this field, which is always the same. Returns False if that would need a wait."""
        if self._error is not None or self._stream is None or self._sending is not None:
            return False
        if self._sender is None:
            self._sender = DirectSender(stream_of(self._stream), field)
        return self._sender.send_nowait(value)

    async def send(self, message: Request | Encoded) -> None:
        """Send one message; waits while the other side reads too slowly. Only one task may send at a time.

        Raises:
            ConnectionFailedError: the call has ended, for the given reason.
        """
        invariant(self._sending is None, "one task sends over a call")
        if self._error is not None or self._stream is None:
            raise self._error or ConnectionFailedError(f"{self._address}: the call is not open")
        self._sending = scope = trio.CancelScope()
        with scope:
            try:
                # The client stream's own `send_message` uses `asyncio.current_task()`; see `in_asyncio`.
                await in_asyncio(
                    grpclib.stream.send_message(stream_of(self._stream), self._codec, message, self._method.request)
                )
            except BaseException as failure:
                # Part of the message may have been sent, so the stream cannot be used any more.
                self._end(ConnectionFailedError(f"{self._address}: {failure or 'a message was interrupted'}"))
                if not isinstance(failure, (OSError, H2Error)):
                    raise
            finally:
                self._sending = None
        if self._error is not None:
            raise self._error

    async def receive(self) -> list[Response]:
        """Wait for a message, then take all that have arrived; raises like `send`."""
        return list(map(self.decode, await self.receive_encoded()))

    async def receive_encoded(self) -> list[bytes]:
        """Like `receive`, without decoding the messages."""
        return await self._received.take()

    def decode(self, data: bytes) -> Response:
        """Decode a received message; raises `NodeRefusedError`."""
        try:
            return self._codec.decode(data, self._method.response)
        except GRPCError as failure:
            raise NodeRefusedError(f"{self._address}: {failure.message}") from failure


@asynccontextmanager
async def open_call[Request: ProtoMessage, Response: ProtoMessage](
    address: Address,
    method: Method[Request, Response],
    *,
    hello: Request | None = None,
    token: ClusterToken | None = None,
    node: NodeIdentity | None = None,
    access: Access = PLAIN,
) -> AsyncIterator[StreamCall[Request, Response]]:
    """Open a call over a new connection, so that a slow call does not delay others.

    With a token, the other side first proves that it has the token and is `node`, if given; `hello` then carries this
    side's proof.

    Raises, on entry:
        ConnectionFailedError: no node answers there within `CONNECT_TIMEOUT_S`.
        NodeRefusedError: the node does not have the token, or refuses the call; then its error is the `__cause__`.
    """
    async with AsyncExitStack() as opened:
        channel = opened.enter_context(open_channel(address, access, None if node is None else node.node_id))
        with trio.move_on_after(CONNECT_TIMEOUT_S) as connecting:
            proof = {}
            if hello is not None and token is not None:
                proof = await prove(channel, method, hello, address, token, node)
            if node is not None and access.certificates is not None:
                await _check_peer(channel, address, access.certificates, node.node_id)
            call = StreamCall(channel, method, address, proof)
            with as_asyncio():
                holder = asyncio.create_task(call.hold(hello))
            opened.push_async_callback(_end_task, holder)
            await call.accepted()
        if connecting.cancelled_caught:
            raise ConnectionFailedError(f"{address} does not answer")
        yield call


async def _check_peer(channel: BoundedChannel, address: Address, certificates: Certificates, node_id: NodeId) -> None:
    try:
        certificates.check_peer(node_id, tls_of((await await_in_asyncio(channel.__connect__())).connection))
    except OSError as failure:
        raise ConnectionFailedError(f"{address}: {_reason(failure)}") from failure
    except (NotProvenError, RemovedError) as error:
        raise NodeRefusedError(f"{address}: {error.message}") from None  # A cause would be the node's own answer.


async def _end_task(task: asyncio.Task[None]) -> None:
    task.cancel()
    with trio.CancelScope(shield=True):
        await in_asyncio(asyncio.wait({task}))
