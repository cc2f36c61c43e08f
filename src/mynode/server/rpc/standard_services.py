"""gRPC's health checks and reflection."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from google.protobuf import descriptor_pool
from grpclib.health.check import ServiceStatus
from grpclib.health.service import Health
from grpclib.reflection.service import ServerReflection

from mynode.server.rpc.generated.descriptors import FILES
from mynode.server.rpc.internals import Servable


def with_standard_services(checks: Mapping[Servable, Sequence[ServiceStatus]]) -> list[Servable]:
    """MyNode's services and the standard ones. `checks` says for each of MyNode's what its health depends on."""
    for file in FILES:
        descriptor_pool.Default().AddSerializedFile(file)
    return ServerReflection.extend([*checks, Health(checks)])
