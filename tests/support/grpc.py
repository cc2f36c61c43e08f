"""A gRPC port with scripted ports behind it, and a client for it that shares no code with ours: grpcio, with messages
that protoc itself makes from protos/.

Run as a program, `python -m tests.support.grpc HOST:PORT`, it prints what the server's reflection and health services
say. That needs a process of its own, because grpcio's reflection and health messages have the names of grpclib's.
"""

from __future__ import annotations

import hmac
import json
import os
import struct
import subprocess
import sys
import tempfile
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager
from functools import cache, partial
from pathlib import Path
from typing import Any, Final

import grpc
import trio
from google.protobuf import descriptor_pool, message_factory
from google.protobuf.descriptor_pb2 import FileDescriptorSet
from google.protobuf.message import Message

from mynode.actors.ports import NodeIdentity, SessionPort
from mynode.actors.rpc_front.logins import Authentication
from mynode.base.address import Address
from mynode.base.security.certificates import Certificates
from mynode.base.security.cluster_token import ClusterToken
from tests.support.ports import ScriptedNode

IDENTITY: Final = NodeIdentity("test", 2)
TOKEN_BYTES: Final = b"the token of the cluster under test"
TOKEN: Final = ClusterToken(TOKEN_BYTES)
ANY_PORT: Final = Address("127.0.0.1", 0)
PROTOS: Final = Path(__file__).parents[2] / "protos"


@asynccontextmanager
async def serving(
    node: ScriptedNode,
    address: Address = ANY_PORT,
    *,
    token: ClusterToken | None = TOKEN,
    sessions: SessionPort | None = None,
    certificates: Certificates | None = None,
    allows_plain: bool = True,
    authentication: Authentication = "auto",
) -> AsyncIterator[Address]:
    """The scripted node behind a port of its own, inside a bridge; it stops with the context.

    `sessions`: whose answers to SQL it gives instead of scripted ones.
    """
    from mynode.server.listener.port import serve
    from mynode.server.rpc.bridge import open_bridge

    async def start(task_status: trio.TaskStatus[Address]) -> None:
        serve_here = partial(serve, address=address, identity=IDENTITY, token=token, task_status=task_status)
        secured = partial(serve_here, certificates=certificates, allows_plain=allows_plain)
        secured = partial(secured, authentication=authentication)
        await secured(sessions=sessions or node, cluster=node, peers=node)

    async with open_bridge(), trio.open_nursery() as nursery:
        yield await nursery.start(start)
        nursery.cancel_scope.cancel()


@cache
def _pool() -> descriptor_pool.DescriptorPool:
    with tempfile.TemporaryDirectory() as directory:
        target = Path(directory) / "descriptors"
        sources = sorted(str(path.relative_to(PROTOS)) for path in PROTOS.rglob("*.proto"))
        command = [sys.executable, "-m", "grpc_tools.protoc", f"-I{PROTOS}", f"--descriptor_set_out={target}", *sources]
        subprocess.run(command, check=True)
        files = FileDescriptorSet.FromString(target.read_bytes())
    pool = descriptor_pool.DescriptorPool()
    for file in files.file:
        pool.AddSerializedFile(file.SerializeToString())
    return pool


def make(name: str, **fields: object) -> Message:
    """A message of the type `mynode.v1.<name>`."""
    return message_factory.GetMessageClass(_pool().FindMessageTypeByName(f"mynode.v1.{name}"))(**fields)


class IndependentClient:
    """grpcio's blocking client; for use in a worker thread."""

    def __init__(self, channel: grpc.Channel) -> None:
        self.channel = channel

    def method(self, service: str, name: str) -> Any:
        """The method as grpcio's callable object."""
        method = _pool().FindServiceByName(f"mynode.v1.{service}").FindMethodByName(name)
        kinds = {
            (False, False): self.channel.unary_unary,
            (True, False): self.channel.stream_unary,
            (True, True): self.channel.stream_stream,
        }
        return kinds[method.client_streaming, method.server_streaming](
            f"/mynode.v1.{service}/{name}",
            request_serializer=lambda message: message.SerializeToString(),
            response_deserializer=message_factory.GetMessageClass(method.output_type).FromString,
        )

    def execute(self, sql: str, *, timeout: float = 10, **fields: object) -> Any:
        """`SqlService.Execute`; raises `grpc.RpcError`."""
        return self.method("SqlService", "Execute")(make("ExecuteRequest", sql=sql, **fields), timeout=timeout)

    def proven(self, name: str, request: Message, *, token: bytes = TOKEN_BYTES, timeout: float = 10) -> Any:
        """The method of `ClusterService` with a proof for this request; raises `grpc.RpcError`.

        As anyone would write it who has only read the table in `mynode.base.security.cluster_token`.
        """
        asked = os.urandom(32)
        said = self.method("ClusterService", "Greet")(make("GreetRequest", asked=asked), timeout=timeout)
        greeting = [asked, said.answered, said.cluster_id.encode(), str(said.node_id).encode()]

        def proof(*parts: bytes) -> str:
            covered = b"".join(struct.pack(">I", len(part)) + part for part in parts)
            return hmac.new(token, covered, "sha256").hexdigest()

        if said.proof != proof(b"node", *greeting):
            raise AssertionError("the node does not hold the token")
        route = f"/mynode.v1.ClusterService/{name}".encode()
        shown = proof(b"caller", *greeting, route, request.SerializeToString())
        call = self.method("ClusterService", name)
        return call(request, timeout=timeout, metadata=[("mynode-proof", shown)])


@contextmanager
def independent_client(address: Address) -> Iterator[IndependentClient]:
    """A client of that port."""
    with grpc.insecure_channel(str(address)) as channel:
        yield IndependentClient(channel)


def _survey(address: str) -> dict[str, object]:
    from grpc_health.v1 import health_pb2, health_pb2_grpc
    from grpc_reflection.v1alpha.proto_reflection_descriptor_database import ProtoReflectionDescriptorDatabase

    with grpc.insecure_channel(address) as channel:
        reflection = ProtoReflectionDescriptorDatabase(channel)
        names = sorted(reflection.get_services())
        pool = descriptor_pool.DescriptorPool(reflection)
        health = health_pb2_grpc.HealthStub(channel)
        return {
            "methods": {
                name: {
                    method.name: [method.input_type.full_name, method.output_type.full_name]
                    for method in pool.FindServiceByName(name).methods
                }
                for name in names
            },
            "serving": {
                name: health.Check(health_pb2.HealthCheckRequest(service=name)).status
                == health_pb2.HealthCheckResponse.SERVING
                for name in ("", *(name for name in names if name.startswith("mynode.")))
            },
            "detail": [field.name for field in pool.FindMessageTypeByName("mynode.v1.ErrorDetail").fields],
        }


if __name__ == "__main__":
    sys.stdout.write(json.dumps(_survey(sys.argv[1])))
