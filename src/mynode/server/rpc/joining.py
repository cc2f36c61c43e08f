"""Checks a new node's settings against the running cluster, before the node waits to be added."""

from __future__ import annotations

from collections.abc import Sequence

from mynode.actors.ports import Members, NodeIdentity
from mynode.base.address import Address
from mynode.base.errors import ConfigError, MyNodeError, NodeRefusedError
from mynode.base.log import Log
from mynode.base.security.access import Access
from mynode.base.security.cluster_token import ClusterToken
from mynode.server.rpc.operator import ask_members

log = Log(__name__)


async def check_cluster(
    nodes: Sequence[Address], identity: NodeIdentity, here: Address, token: ClusterToken, access: Access
) -> None:
    """Ask one of the cluster's `nodes` whether this new node, which has no data yet, can be added.

    If none answers, that is not an error: the node waits, and the leader contacts it once it is added.

    Raises:
        ConfigError: the nodes belong to another cluster or have another token, or this node's id is not available.
    """
    refusal: NodeRefusedError | None = None
    for address in nodes:
        try:
            cluster = await ask_members(address, token, access)
        except NodeRefusedError as error:
            refusal = error
        except MyNodeError as error:
            log.warning("no answer from the cluster", address=str(address), reason=error.message)
        else:
            _check(cluster, address, identity, here)
            return
    if refusal is not None:
        raise ConfigError(refusal.message, hint="All nodes of a cluster need the same token.") from refusal


def _check(cluster: Members, address: Address, identity: NodeIdentity, here: Address) -> None:
    if cluster.cluster_id != identity.cluster_id:
        raise ConfigError(f'{address} is a node of cluster "{cluster.cluster_id}", not "{identity.cluster_id}"')
    if identity.node_id in cluster.removed:
        raise ConfigError(
            f"node {identity.node_id} was removed from the cluster, and ids are never reused",
            hint="Choose another node_id.",
        )
    known = {member.node_id: member.address for member in cluster.members}
    if known.get(identity.node_id, str(here)) != str(here) and not here.is_wildcard:
        raise ConfigError(f"node {identity.node_id} of the cluster is at {known[identity.node_id]}, not at {here}")
    if identity.node_id not in known:
        where = f"HOST:{here.port}" if here.is_wildcard else here
        log.info("waiting to be added", command=f"mynode members add {identity.node_id}={where}")
    if here.is_wildcard:
        log.warning("other nodes cannot find this one by themselves if it moves; set `advertise`", listen=str(here))
