"""gRPC's health checks and reflection. Only they need protobuf's own library, so they are loaded at the first call."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any, Final

import trio
from grpclib.const import Cardinality, Handler, Status
from grpclib.exceptions import GRPCError
from grpclib.health.check import ServiceStatus
from grpclib.server import Stream

from mynode.actors.plumbing.threads import in_thread
from mynode.base.errors import LoadError
from mynode.base.process.imports import late_import
from mynode.rpc.bridge import in_trio
from mynode.rpc.generated.descriptors import FILES
from mynode.rpc.internals import Servable, set_message_types

_ROUTES: Final = {
    "/grpc.health.v1.Health/Check": Cardinality.UNARY_UNARY,
    "/grpc.health.v1.Health/Watch": Cardinality.UNARY_STREAM,
    "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo": Cardinality.STREAM_STREAM,
    "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo": Cardinality.STREAM_STREAM,
}


class StandardServices:
    """Passes calls on to grpclib's services. `checks` has MyNode's services, and what their health depends on."""

    def __init__(self, checks: Mapping[Servable, Sequence[ServiceStatus]]) -> None:
        self._checks = checks
        self._handlers: dict[str, Handler] = {}
        self._one_thread = trio.CapacityLimiter(1)

    def __mapping__(self) -> dict[str, Handler]:
        return {route: Handler(partial(self._call, route), kind, None, None) for route, kind in _ROUTES.items()}

    async def _call(self, route: str, stream: Stream[Any, Any]) -> None:
        if not self._handlers:
            try:
                await in_trio(partial(in_thread, self._load, self._one_thread))
            except LoadError as error:
                raise GRPCError(Status.UNAVAILABLE, error.message) from error
        handler = self._handlers[route]
        set_message_types(stream, handler)
        await handler.func(stream)

    def _load(self) -> None:
        with late_import("gRPC's health checks and reflection"):
            from google.protobuf import descriptor_pool
            from grpclib.health.service import Health
            from grpclib.reflection.service import ServerReflection

        for file in FILES:
            descriptor_pool.Default().AddSerializedFile(file)
        services = ServerReflection.extend([*self._checks, Health(self._checks)])
        self._handlers = {route: handler for each in services for route, handler in each.__mapping__().items()}
