"""A tracer for actors that are tested alone."""

from __future__ import annotations

from mynode.actors.auxiliary.tracer import Tracer
from mynode.raft.membership import Membership


def lonely_tracer() -> Tracer:
    """The tracer of a node without peers."""
    return Tracer(1, now_us=lambda: 0, post=lambda _peer, _messages: False, membership=lambda: Membership({1: ""}))
