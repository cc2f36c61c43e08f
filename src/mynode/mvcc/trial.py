"""The trial of an upgrade: the time in which a cluster keeps the last release's format, so that nodes can go back.

    running ── its time is up, or an operator ends it ──► ending ── every member has confirmed ──► ended
       ▲                                                    │
       └───────── a member is older, or does not confirm ───┘

A member confirms only after it has closed its data directory to the last release (`storage.data_directory`), and opens
it again only when a fresh view shows the trial running. Every change of the record is a transaction that has read it.
The last one deletes it and raises the `mvcc.cluster_version`. So no member can run the last release at that moment.

The last release stores the record without reading it, and a restored cluster does not inherit it.
"""

from __future__ import annotations

from typing import Final

import msgspec

from mynode.base.frozen import Frozen
from mynode.base.ids import NodeId
from mynode.mvcc.keyspace import TRIAL
from mynode.mvcc.view import ReadView


class Trial(Frozen):
    """The record at `keyspace.TRIAL`, in msgpack.

    Attributes:
        elapsed_s: for how long all members have run the new release.
        confirmed: while it is ending, the members that cannot go back any more.
    """

    elapsed_s: int = 0
    is_ending: bool = False
    confirmed: tuple[NodeId, ...] = ()

    def encoded(self) -> bytes | None:
        """The value of the key; None, for no record, at the beginning."""
        return None if self == BEGINNING else msgspec.msgpack.encode(self)


BEGINNING: Final = Trial()


def trial_of(view: ReadView) -> Trial:
    """How far the trial is, if the cluster has one."""
    return BEGINNING if (record := view.get(TRIAL)) is None else msgspec.msgpack.decode(record, type=Trial)
