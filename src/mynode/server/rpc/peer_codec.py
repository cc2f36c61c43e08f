"""Encodes the messages between nodes that are not Raft's: for locks, batches, traces, requests and the clock.

Each is an item of `PeerFrame.batch`, like those in `raft_codec`:

| tag | message                    | fields                                                                    |
|-----|----------------------------|---------------------------------------------------------------------------|
| 68  | ClockReading               | time_ms                                                                   |
| 69  | Room                       | now, soon, reserve, is_full, is_left_behind; see `actors.state_machine.room`   |
| 70  | Testimony                  | stored, seen                                                              |
| 73  | TraceRequest               | proposals: array of bin                                                   |
| 74  | TraceResponse              | notes: array of [proposal (bin), point, time in µs]                       |
| 79  | for locks and batches      | bin: a message of `transactions.lock_messages` or `session.batch_messages` |

`actors.cluster_messages` has the tags from 100 on.

Numbers and versions are 0 to 2**63 - 1, times up to the year 9999. Decoding checks everything, as in `raft_codec`.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final, TypeAlias, get_args

import msgpack
import msgspec

from mynode.actors import cluster_messages
from mynode.actors.cluster_messages import ClusterMessage
from mynode.actors.ports import (
    ClockReading,
    PeerMessage,
    Testimony,
    TraceMessage,
    TraceRequest,
    TraceResponse,
)
from mynode.actors.state_machine.room import Room
from mynode.base.errors import ProtocolViolationError
from mynode.base.limits import MAX_TIME_MS
from mynode.raft.messages import ForwardProposals, Message
from mynode.server.rpc.batches import pack_batch
from mynode.server.rpc.raft_codec import decode_message, decode_messages, encode_message
from mynode.server.rpc.unpacking import unpack_items
from mynode.session.batch_messages import BatchMessage
from mynode.session.tracing import Point
from mynode.transactions.lock_messages import LockMessage

_FIRST_TAG: Final = 64
_TRANSACTIONS: Final[msgspec.msgpack.Decoder[LockMessage | BatchMessage]] = msgspec.msgpack.Decoder(
    LockMessage | BatchMessage
)
_SINGLE_ITEMS: Final = frozenset(get_args(Message)) - {ForwardProposals}
_POINTS: Final = frozenset(Point)
_INT_MAX: Final = 2**63 - 1

_STRUCT_TAGS: Final = Room.__struct_config__.tag, Testimony.__struct_config__.tag
_StructMessage: TypeAlias = ClusterMessage | Room | Testimony
_OtherMessage: TypeAlias = LockMessage | BatchMessage | TraceMessage | ClockReading


def encode_peer_messages(messages: Iterable[PeerMessage]) -> list[bytes]:
    """Encode each message as an item of a batch; Raft's messages come first."""
    for_raft: list[bytes] = []
    others = []
    for message in messages:
        if isinstance(message, Message):
            for_raft += encode_message(message)
        elif isinstance(message, _StructMessage):
            others.append(msgspec.msgpack.encode(message))
        else:
            others.append(_encode(message))
    return for_raft + others


def encode_peer_batch(messages: Sequence[PeerMessage]) -> bytes:
    """Encode the messages as one batch, however large it gets."""
    if _SINGLE_ITEMS.issuperset(map(type, messages)):
        return msgspec.msgpack.encode(messages)
    return pack_batch(encode_peer_messages(messages))


def _encode(message: _OtherMessage) -> bytes:
    match message:
        case ClockReading(time_ms):
            item: tuple[object, ...] = (68, time_ms)
        case TraceRequest(proposals):
            item = (73, proposals)
        case TraceResponse(notes):
            item = (74, notes)
        case _:
            item = (79, msgspec.msgpack.encode(message))
    encoded: bytes = msgpack.packb(item)
    return encoded


def decode_peer_messages(batch: bytes) -> tuple[PeerMessage, ...]:
    """Decode the messages of one frame, in order; raises `ProtocolViolationError`."""
    return decode_messages(batch) or tuple(map(_decode, unpack_items(batch)))


def _decode(item: object) -> PeerMessage:
    if type(item) is tuple and item and type(item[0]) is int and item[0] >= _FIRST_TAG:
        is_struct = item[0] >= cluster_messages.FIRST_TAG or item[0] in _STRUCT_TAGS
        return _struct_message(item) if is_struct else _other_message(item)
    return decode_message(item)


def _struct_message(item: tuple[object, ...]) -> _StructMessage:
    try:
        message: _StructMessage = msgspec.convert(item, _StructMessage, builtin_types=(bytes,))
    except msgspec.ValidationError as error:
        raise ProtocolViolationError(f"a message with tag {item[0]} is malformed or unknown") from error
    return message


def _other_message(item: tuple[object, ...]) -> _OtherMessage:
    match item:
        case (79, bytes() as encoded):
            try:
                return _TRANSACTIONS.decode(encoded)
            except msgspec.DecodeError as error:
                raise ProtocolViolationError(f"a message about locks or batches is malformed: {error}") from error
        case (68, int() as time_ms) if _is_in_range(time_ms) and time_ms <= MAX_TIME_MS:
            return ClockReading(time_ms)
        case (73, tuple() as proposals) if all(isinstance(proposal, bytes) for proposal in proposals):
            return TraceRequest(proposals)
        case (74, tuple() as notes):
            return TraceResponse(tuple(map(_trace_note, notes)))
    raise ProtocolViolationError(f"a message with tag {item[0]} is malformed or unknown")


def _trace_note(note: object) -> tuple[bytes, int, int]:
    match note:
        case (bytes() as proposal, int() as point, int() as at_us) if point in _POINTS and _is_in_range(at_us):
            return proposal, point, at_us
    raise ProtocolViolationError("a note of a trace is malformed")


def _is_in_range(number: int) -> bool:
    return type(number) is int and 0 <= number <= _INT_MAX
