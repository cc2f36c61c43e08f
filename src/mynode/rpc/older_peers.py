"""Answers the requests that nodes of format 2 send to their leader, during a rolling upgrade.

They ask for a place in its batches (tag 64), for precedence (69) and for row locks (71). Each may be refused; then
the asker runs its statement optimistically. Without a refusal, it would wait for seconds.
"""

from __future__ import annotations

from typing import Final

import msgpack

from mynode.actors.plumbing.ports import Obsolete

TAGS: Final = frozenset((64, 65, 66, 67, 69, 70, 71, 72))
_LOCK_UNKNOWN: Final = 3


def obsolete(item: tuple[object, ...]) -> Obsolete:
    """The message for an item with one of `TAGS`."""
    match item:
        case (64, int() as number, *_):
            return Obsolete(msgpack.packb((67, number, "UNFIT")))
        case (69, bytes() as proposal, ranges) if ranges:
            return Obsolete(msgpack.packb((70, proposal, 0)))
        case (71, bytes() as holder, keys, *_) if keys:
            return Obsolete(msgpack.packb((72, holder, _LOCK_UNKNOWN, (), 0)))
    return Obsolete(b"")
