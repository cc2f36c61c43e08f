"""Encodes the messages between nodes that are not Raft's: for the hot lane, precedence, claims, traces and the clock.

Each is an item of `PeerFrame.batch`, like those in `raft_codec`:

| tag | message                    | fields                                                                    |
|-----|----------------------------|---------------------------------------------------------------------------|
| 64  | LaneRequest                | number, request (bin): an `execute` item as in `session_codec`            |
| 65  | LaneResponse: committed    | number, version, result (bin), replayed (bool), had_company (bool),       |
|     |                            | numbers: pairs of a sequence's id and a number                            |
| 66  | LaneResponse: refused      | number, sqlstate (str), message (str), had_company (bool)                 |
| 67  | LaneResponse: not decided  | number, refusal (str): the name of a `LaneRefusal`                        |
| 68  | ClockReading               | time_ms                                                                   |
| 69  | PrecedenceRequest          | proposal (bin), areas: array of bin                                       |
| 70  | PrecedenceResponse         | proposal (bin), after                                                     |
| 71  | ClaimRequest               | claimant (bin), keys: array of bin, is_shared (bool), wait                |
| 72  | ClaimResponse              | claimant (bin), verdict, taken: array of bin, after                       |
| 73  | TraceRequest               | proposals: array of bin                                                   |
| 74  | TraceResponse              | notes: array of [proposal (bin), point, time in µs]                       |

`actors.errand_messages` has the tags from 100 on.

Numbers and versions are 0 to 2**63 - 1, times up to the year 9999. Decoding checks everything, as in `raft_codec`.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, TypeAlias

import msgpack
import msgspec

from mynode.actors import errand_messages
from mynode.actors.errand_messages import ErrandMessage
from mynode.actors.ports import (
    ClockReading,
    PeerMessage,
    PrecedenceMessage,
    PrecedenceRequest,
    PrecedenceResponse,
    TraceMessage,
    TraceRequest,
    TraceResponse,
)
from mynode.base.errors import ProtocolViolationError
from mynode.base.invariant import unreachable
from mynode.base.limits import MAX_TIME_MS
from mynode.machine.outcomes import Committed, Refused
from mynode.raft.messages import Message
from mynode.rpc.raft_codec import decode_message, decode_messages, encode_message
from mynode.rpc.session_codec import decode_requests, encode_request
from mynode.rpc.unpacking import unpack_items
from mynode.session.api import StatementRequest
from mynode.session.claims_api import (
    ClaimMessage,
    ClaimRequest,
    ClaimResponse,
    ClaimVerdict,
    ClaimWait,
)
from mynode.session.lane_api import LaneMessage, LaneRefusal, LaneRequest, LaneResponse, LaneSettled
from mynode.session.tracing import Point

_FIRST_TAG: Final = 64
_WAITS: Final = frozenset(ClaimWait)
_VERDICTS: Final = frozenset(ClaimVerdict)
_POINTS: Final = frozenset(Point)
_INT_MAX: Final = 2**63 - 1
_ARRAY_OF_ONE: Final = b"\x91"

_OtherMessage: TypeAlias = LaneMessage | PrecedenceMessage | ClaimMessage | TraceMessage | ClockReading


def encode_peer_messages(messages: Iterable[PeerMessage]) -> list[bytes]:
    """Encode each message as an item of a batch; Raft's messages come first."""
    for_raft: list[bytes] = []
    others = []
    for message in messages:
        if isinstance(message, Message):
            for_raft += encode_message(message)
        elif isinstance(message, ErrandMessage):
            others.append(msgspec.msgpack.encode(message))
        else:
            others.append(_encode(message))
    return for_raft + others


def _encode(message: _OtherMessage) -> bytes:
    match message:
        case ClockReading(time_ms):
            item: tuple[object, ...] = (68, time_ms)
        case PrecedenceRequest(proposal, areas):
            item = (69, proposal, sorted(areas))
        case PrecedenceResponse(proposal, after):
            item = (70, proposal, after)
        case ClaimRequest(claimant, keys, is_shared, wait):
            item = (71, claimant, keys, is_shared, wait)
        case ClaimResponse(claimant, verdict, taken, after):
            item = (72, claimant, verdict, taken, after)
        case TraceRequest(proposals):
            item = (73, proposals)
        case TraceResponse(notes):
            item = (74, notes)
        case LaneRequest(number, request):
            item = (64, number, encode_request(request))
        case LaneResponse(number, LaneSettled(Committed(version, result, replayed), had_company, numbers)):
            item = (65, number, version, result, replayed, had_company, *numbers)
        case LaneResponse(number, LaneSettled(Refused(sqlstate, text), had_company)):
            item = (66, number, sqlstate, text, had_company)
        case LaneResponse(number, LaneRefusal() as refusal):
            item = (67, number, refusal.name)
        case _:
            unreachable(f"not a message between nodes: {message}")
    encoded: bytes = msgpack.packb(item)
    return encoded


def decode_peer_messages(batch: bytes) -> tuple[PeerMessage, ...]:
    """Decode the messages of one frame, in order; raises `ProtocolViolationError`."""
    return decode_messages(batch) or tuple(map(_decode, unpack_items(batch)))


def _decode(item: object) -> PeerMessage:
    if type(item) is tuple and item and type(item[0]) is int and item[0] >= _FIRST_TAG:
        return _errand_message(item) if item[0] >= errand_messages.FIRST_TAG else _other_message(item)
    return decode_message(item)


def _errand_message(item: tuple[object, ...]) -> ErrandMessage:
    try:
        message: ErrandMessage = msgspec.convert(item, ErrandMessage, builtin_types=(bytes,))
    except msgspec.ValidationError as error:
        raise ProtocolViolationError(f"a message with tag {item[0]} is malformed or unknown") from error
    return message


def _other_message(item: tuple[object, ...]) -> _OtherMessage:
    match item:
        case (64, int() as number, bytes() as request) if _is_in_range(number):
            return LaneRequest(number, _statement(request))
        case (
            65,
            int() as number,
            int() as version,
            bytes() as result,
            bool() as replayed,
            bool() as company,
            *more,
        ) if _is_in_range(number) and _is_in_range(version) and len(more) % 2 == 0:
            numbers = tuple(item for item in more if isinstance(item, int))
            if len(numbers) == len(more):
                return LaneResponse(number, LaneSettled(Committed(version, result, replayed), company, numbers))
        case (66, int() as number, str() as sqlstate, str() as text, bool() as had_company) if _is_in_range(number):
            return LaneResponse(number, LaneSettled(Refused(sqlstate, text), had_company))
        case (67, int() as number, str() as name) if _is_in_range(number) and name in LaneRefusal.__members__:
            return LaneResponse(number, LaneRefusal[name])
        case (68, int() as time_ms) if _is_in_range(time_ms) and time_ms <= MAX_TIME_MS:
            return ClockReading(time_ms)
        case (69, bytes() as proposal, tuple() as areas) if all(isinstance(area, bytes) for area in areas):
            return PrecedenceRequest(proposal, frozenset(areas))
        case (70, bytes() as proposal, int() as after) if _is_in_range(after):
            return PrecedenceResponse(proposal, after)
        case (71, bytes() as claimant, tuple() as keys, bool() as is_shared, int() as wait) if (
            all(isinstance(key, bytes) for key in keys) and wait in _WAITS
        ):
            return ClaimRequest(claimant, keys, is_shared, ClaimWait(wait))
        case (72, bytes() as claimant, int() as verdict, tuple() as taken, int() as after) if (
            all(isinstance(key, bytes) for key in taken) and verdict in _VERDICTS and _is_in_range(after)
        ):
            return ClaimResponse(claimant, ClaimVerdict(verdict), taken, after)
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


def _statement(encoded: bytes) -> StatementRequest:
    match decode_requests(_ARRAY_OF_ONE + encoded):
        case [StatementRequest() as request] if request.sequence > 0:
            return request
    raise ProtocolViolationError("a statement for the hot lane is malformed")


def _is_in_range(number: int) -> bool:
    return type(number) is int and 0 <= number <= _INT_MAX
