"""A tracer for actors that are tested alone."""

from __future__ import annotations

from unittest.mock import Mock

from mynode.actors.tracer import Tracer
from mynode.raft.membership import Membership


def lonely_tracer() -> Tracer:
    """The tracer of a node without peers."""
    return Tracer(1, now_us=lambda: 0, post=lambda _peer, _messages: False, raft=Mock(membership=Membership({1: ""})))
