"""What somebody without the cluster's token gets out of a node, over real sockets: nothing, and a closed connection."""

from __future__ import annotations

import asyncio
import os
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from typing import Any

import pytest
import trio
from grpclib.const import Cardinality, Handler
from grpclib.exceptions import GRPCError, StreamTerminatedError
from grpclib.server import Server, Stream

from mynode.actors.ports import NodeIdentity
from mynode.base.address import Address
from mynode.base.errors import ConnectionFailedError, NodeRefusedError
from mynode.base.security.cluster_token import PROOF, ClusterToken, Greeting
from mynode.raft.membership import ChangeKind, MembershipChange
from mynode.raft.messages import TimeoutNow
from mynode.server.rpc import guard, http2
from mynode.server.rpc.batches import pack_batches
from mynode.server.rpc.bridge import as_asyncio, await_in_asyncio, in_asyncio
from mynode.server.rpc.call import open_channel
from mynode.server.rpc.channel import GrpcTransport
from mynode.server.rpc.generated.mynode import v1
from mynode.server.rpc.http2 import BoundedChannel, BoundedProtocol
from mynode.server.rpc.methods import GREET, PEER_STREAM, REMOVE_MEMBER, Method
from mynode.server.rpc.operator import ask_change, ask_transfer
from mynode.server.rpc.peer import GrpcPeerTransport
from mynode.server.rpc.peer_codec import encode_peer_messages
from mynode.server.rpc.protobuf import MessageCodec, ProtoMessage
from tests.support.grpc import IDENTITY, TOKEN, serving
from tests.support.ports import ScriptedNode

HELLO = v1.PeerFrame(sender=1, receiver=IDENTITY.node_id, cluster_id=IDENTITY.cluster_id, sender_incarnation="1st")
[CAMPAIGN] = pack_batches(encode_peer_messages([TimeoutNow(7)]))


class Port:
    """A served node, and a connection to it on which anybody can say anything."""

    def __init__(self, node: ScriptedNode, address: Address, channel: BoundedChannel) -> None:
        self.node = node
        self.address = address
        self.channel = channel

    async def greet(self, asked: bytes = b"a" * 32) -> v1.GreetResponse:
        return await await_in_asyncio(self.ask_greeting(asked))

    async def ask_greeting(self, asked: bytes) -> v1.GreetResponse:
        """asyncio's side of `greet`."""
        async with self._call(GREET, {}) as stream:
            await stream.send_message(v1.GreetRequest(asked=asked), end=True)
            answer: v1.GreetResponse = await stream.recv_message()
            return answer

    async def say(self, proof: str | None, *frames: v1.PeerFrame, method: Method[Any, Any] = PEER_STREAM) -> str:
        """Call with that proof and these messages; what the node says when it ends the call."""

        async def talk() -> str:
            try:
                async with self._call(method, {} if proof is None else {PROOF: proof}) as stream:
                    for frame in frames:
                        await stream.send_message(frame)
                    await stream.end()
                    if await stream.recv_message() is None:
                        raise StreamTerminatedError("the node has ended the call")
            except GRPCError as error:
                return error.message or ""
            return ""

        return await await_in_asyncio(talk())

    def _call(self, method: Method[Any, Any], metadata: Mapping[str, str]) -> Any:
        return self.channel.request(
            method.route, method.cardinality, method.request, method.response, metadata=metadata
        )

    async def hung_up(self) -> None:
        """Wait until the node has closed the connection. Only then is the next call sure to open a new one."""
        protocol = self.channel._protocol
        assert isinstance(protocol, BoundedProtocol)
        await await_in_asyncio(asyncio.wait_for(protocol.closed, 5))


@pytest.fixture
async def port() -> AsyncIterator[Port]:
    node = ScriptedNode()
    with trio.fail_after(20):
        async with serving(node) as address:
            with open_channel(address) as channel:
                yield Port(node, address, channel)


def proof_for(said: v1.GreetResponse, method: Method[Any, Any] = PEER_STREAM, message: ProtoMessage = HELLO) -> str:
    """What a holder of the token would show."""
    greeting = Greeting(b"a" * 32, said.answered, said.cluster_id, said.node_id)
    return TOKEN.caller_proof(greeting, method.route, message.SerializeToString())


async def test_a_member_gets_through(port: Port) -> None:
    assert await port.say(proof_for(await port.greet()), HELLO, v1.PeerFrame(batch=CAMPAIGN)) == ""
    assert port.node.received == [(1, (TimeoutNow(7),))]


async def test_a_stranger_gets_nowhere(port: Port) -> None:
    assert "requires a proof" in await port.say(None, HELLO, v1.PeerFrame(batch=CAMPAIGN))
    await port.hung_up()
    assert port.node.greeted == port.node.received == []


async def test_the_nodes_own_proof_is_not_the_callers(port: Port) -> None:
    said = await port.greet()
    assert "does not have this cluster's token" in await port.say(said.proof, HELLO)
    await port.hung_up()


async def test_a_recorded_call_is_good_for_nothing(port: Port) -> None:
    recorded = proof_for(await port.greet())
    assert await port.say(recorded, HELLO) == ""
    assert "requires a proof" in await port.say(recorded, HELLO)  # the greeting is used up
    await port.hung_up()
    with open_channel(port.address) as channel:
        replaying = Port(port.node, port.address, channel)
        await replaying.greet()
        assert "does not have" in await replaying.say(recorded, HELLO)
        await replaying.hung_up()
        assert "requires a proof" in await replaying.say(proof_for(await port.greet()), HELLO)  # of another connection
    assert len(port.node.greeted) == 1


async def test_a_proof_is_for_what_its_maker_said(port: Port) -> None:
    forged = v1.PeerFrame(sender=3, receiver=HELLO.receiver, cluster_id=HELLO.cluster_id, sender_incarnation="1st")
    assert "does not have" in await port.say(proof_for(await port.greet()), forged)
    await port.hung_up()
    remove = v1.RemoveMemberRequest(node_id=1)
    promote = proof_for(await port.greet(), PEER_STREAM, remove)
    assert "does not have" in await port.say(promote, remove, method=REMOVE_MEMBER)
    assert port.node.greeted == port.node.changes == []


@pytest.mark.parametrize(
    "frame", [v1.PeerFrame(sender=3, batch=CAMPAIGN), v1.PeerFrame(batch=b"\x91\x00"), v1.PeerFrame(batch=b"")]
)
async def test_a_member_that_breaks_a_rule_loses_its_connection(port: Port, frame: v1.PeerFrame) -> None:
    assert await port.say(proof_for(await port.greet()), HELLO, frame) != ""
    await port.hung_up()
    assert port.node.received == []


async def test_a_member_that_says_what_cannot_be_true_loses_its_connection(port: Port) -> None:
    port.node.objection = "term 13 is over"
    said = await port.say(proof_for(await port.greet()), HELLO, v1.PeerFrame(batch=CAMPAIGN))
    assert said == "node 1 sent an impossible message: term 13 is over"
    await port.hung_up()


@pytest.mark.parametrize(
    "hello",
    [
        v1.PeerFrame(sender=1, receiver=3, cluster_id="test"),
        v1.PeerFrame(sender=1, receiver=2, cluster_id="other"),
        v1.PeerFrame(sender=2, receiver=2, cluster_id="test"),
        v1.PeerFrame(sender=70_000, receiver=2, cluster_id="test"),
    ],
)
async def test_a_stream_that_is_not_for_this_node_is_refused(port: Port, hello: v1.PeerFrame) -> None:
    """Whoever greets it knows who is here, and says something else all the same."""
    assert "arrived at node 2 of cluster" in await port.say(proof_for(await port.greet(), message=hello), hello)
    assert port.node.greeted == []


async def test_a_caller_that_keeps_the_node_waiting_is_sent_away(port: Port, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(guard, "FIRST_MESSAGE_TIMEOUT_S", 0.05)

    async def wait() -> None:
        async with port._call(PEER_STREAM, {}) as stream:
            await stream.send_request()
            await stream.recv_message()

    with pytest.raises(GRPCError) as caught:
        await await_in_asyncio(wait())
    assert caught.value.message == "no message arrived within 0.05 s"
    await port.hung_up()


async def test_a_first_message_is_short(port: Port) -> None:
    long = v1.PeerFrame(sender=1, receiver=2, cluster_id="x" * 5_000)
    assert "exceeds the limit of 4096" in await port.say(proof_for(await port.greet()), long)
    await port.hung_up()


async def test_members_get_in_where_strangers_have_taken_all_connections(
    port: Port, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(http2, "MAX_CONNECTIONS", 1)
    await port.greet()
    with pytest.raises(ConnectionFailedError, match="connections open"):
        await GrpcTransport(port.address).connect()
    assert (await GrpcTransport(port.address).status()).node_id == 2
    with open_channel(port.address) as channel:
        member = Port(port.node, port.address, channel)
        assert await member.say(proof_for(await member.greet()), HELLO, v1.PeerFrame(batch=CAMPAIGN)) == ""
    assert port.node.received == [(1, (TimeoutNow(7),))]


async def test_nobody_changes_the_cluster_without_its_token(port: Port) -> None:
    other = ClusterToken(os.urandom(32))
    change = MembershipChange(ChangeKind.REMOVE, 1)
    with pytest.raises(NodeRefusedError, match="does not have the same cluster token"):
        await ask_change(port.address, change, other)
    for method, request in (
        (REMOVE_MEMBER, v1.RemoveMemberRequest(node_id=1)),
        (PEER_STREAM, HELLO),
    ):
        with open_channel(port.address) as channel:
            assert "requires a proof" in await Port(port.node, port.address, channel).say(None, request, method=method)
    assert port.node.changes == []
    await ask_change(port.address, change, TOKEN)
    assert port.node.changes == [change]
    assert await ask_transfer(port.address, 2, TOKEN) == 2


async def test_a_node_without_a_token_is_alone() -> None:
    node = ScriptedNode()
    with trio.fail_after(20):
        async with serving(node, token=None) as address:
            with pytest.raises(NodeRefusedError, match="this node has no cluster token"):
                await ask_transfer(address, 2, TOKEN)
            with open_channel(address) as channel:
                assert "no cluster token" in await Port(node, address, channel).say("0" * 64, HELLO)
    assert node.greeted == []


class Trap:
    """Sits at the address of a member that is gone, hears all that is said, and answers a greeting as told."""

    def __init__(self, answer: Callable[[v1.GreetRequest], Awaitable[v1.GreetResponse]]) -> None:
        self._answer = answer
        self.heard: list[v1.GreetRequest] = []

    def __mapping__(self) -> dict[str, Handler]:
        return {
            GREET.route: Handler(self._greet, Cardinality.UNARY_UNARY, v1.GreetRequest, v1.GreetResponse),
            PEER_STREAM.route: Handler(self._stream, Cardinality.STREAM_UNARY, v1.PeerFrame, v1.StreamResponse),
        }

    async def _greet(self, stream: Stream[v1.GreetRequest, v1.GreetResponse]) -> None:
        request = await stream.recv_message()
        assert request is not None
        self.heard.append(request)
        await stream.send_message(await self._answer(request))

    async def _stream(self, stream: Stream[v1.PeerFrame, v1.StreamResponse]) -> None:
        raise AssertionError("a node introduces itself to a stranger")


async def spring(trap: Trap) -> str:
    """A node takes the trap for node 3; why it goes away."""
    with as_asyncio():
        server = Server([trap], codec=MessageCodec())
    await in_asyncio(server.start("127.0.0.1", 0))
    host, port = server._server.sockets[0].getsockname()
    try:
        transport = GrpcPeerTransport(NodeIdentity("test", 1), Address("127.0.0.1", 9601), "1st", TOKEN)
        with pytest.raises(NodeRefusedError) as caught:
            async with transport.connect(3, Address(host, port), "3rd"):
                pass
    finally:
        server.close()
        await await_in_asyncio(server.wait_closed())
    return caught.value.message


async def test_a_listener_hears_random_bytes_and_no_more(port: Port) -> None:
    async def make_up(request: v1.GreetRequest) -> v1.GreetResponse:
        return v1.GreetResponse(node_id=3, cluster_id="test", answered=bytes(32), proof="0" * 64)

    async def pass_on(request: v1.GreetRequest) -> v1.GreetResponse:
        """What node 2 says of itself, which is true."""
        return await port.ask_greeting(request.asked)

    trap = Trap(make_up)
    assert "does not have the same cluster token" in await spring(trap)
    assert [len(request.asked) for request in trap.heard] == [32]
    assert 'is node 2 of cluster "test"' in await spring(Trap(pass_on))
