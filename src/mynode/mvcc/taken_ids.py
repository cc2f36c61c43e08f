"""The ids that transactions have taken early (`mvcc.row_versions`), and under which they can still commit.

The state machine lists them in one record, `keyspace.TAKEN_IDS`: a msgpack map from the index to the session's node.

| the entry                                | its effect on the list                                 |
|------------------------------------------|--------------------------------------------------------|
| `TakeIdCommand`                          | adds its own index, or gives a listed one another node |
| `TransactionCommand` with a taken index  | removes that index; conflicts if it is not listed      |
| `EndIdsCommand`                          | removes these indexes; see `server.jobs.reaper`   |

Invariant: nothing commits after a version under an id up to that version, unless the list has it at that version. So a
snapshot follows from a view alone, and anybody may end any id: at worst its transaction fails with 40001.
"""

from __future__ import annotations

import msgpack

from mynode.base.ids import LogIndex, NodeId
from mynode.mvcc.keyspace import TAKEN_IDS
from mynode.mvcc.view import ReadView

type TakenIds = dict[LogIndex, NodeId]
"""In the order of the indexes."""


def decode_taken(value: bytes | None) -> TakenIds:
    """The list in the record's value."""
    return {} if value is None else msgpack.unpackb(value, strict_map_key=False)


def encode_taken(taken: TakenIds) -> bytes:
    """The value of the record."""
    value: bytes = msgpack.packb(taken)
    return value


def taken_in(view: ReadView) -> TakenIds:
    """The list at the view's version."""
    return decode_taken(view.get(TAKEN_IDS))
