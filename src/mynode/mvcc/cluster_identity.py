"""The identity of a cluster: a random id that tells it from every other, even from one with the same `cluster_id`.

The leader draws it once all members run a release that knows it (`server.membership.upgrader`). A restore or a recovery
draws a new one, and keeps the old one as an ancestor (`machine.succession`). Clients compare it
(`client.known_cluster`).

Invariant: once a cluster has an identity, that never changes.
"""

from __future__ import annotations

from random import Random
from typing import Final

import msgspec

from mynode.base.frozen import Frozen
from mynode.mvcc.keyspace import IDENTITY
from mynode.mvcc.view import ReadView

_ID_BYTES: Final = 16
_MOST_ANCESTORS: Final = 100


class ClusterIdentity(Frozen):
    """The record at `keyspace.IDENTITY`, in msgpack.

    Attributes:
        ancestors: the id of the cluster from which it was restored or recovered, then the ancestors of that one.
    """

    id: bytes
    ancestors: tuple[bytes, ...] = ()


def identity_of(view: ReadView) -> ClusterIdentity | None:
    """None if the cluster has not drawn one as of this view."""
    return None if (record := view.get(IDENTITY)) is None else _decode(record)


def drawn_record(random: Random, parent: bytes = b"") -> bytes:
    """The record of a new identity. `parent` is that of the cluster whose data it inherits, if that has one."""
    old = _decode(parent) if parent else None
    ancestors = () if old is None else (old.id, *old.ancestors)[:_MOST_ANCESTORS]
    return msgspec.msgpack.encode(ClusterIdentity(random.randbytes(_ID_BYTES), ancestors))


def _decode(record: bytes) -> ClusterIdentity:
    return msgspec.msgpack.decode(record, type=ClusterIdentity)
