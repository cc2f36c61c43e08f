"""Encodes Raft's messages. A `PeerFrame.batch` is a msgpack array of messages, each an array that begins with its tag.

| tag | message              | fields                                                             |
|-----|----------------------|--------------------------------------------------------------------|
| 1   | VoteRequest          | term, last_index, last_term, pre_vote, transfer                    |
| 2   | VoteResponse         | term, pre_vote, granted                                            |
| 3   | AppendRequest        | term, prev_index, prev_term, commit, [entry, …]                    |
| 4   | AppendResponse       | term, accepted, match_index, rejected_index, hint_index, hint_term |
| 5   | Heartbeat            | term, commit, round                                                |
| 6   | HeartbeatResponse    | term, round, last_index, promise_ms                                |
| 7   | ReadIndexRequest     | term, token                                                        |
| 8   | ReadIndexResponse    | term, token, index                                                 |
| 9   | ForwardProposals     | term, [proposal, …]                                                |
| 10  | TimeoutNow           | term                                                               |
| 11  | SnapshotChunk        | term, index, index_term, membership, offset, data, checksum, last  |
| 12  | SnapshotResponse     | term, index, index_term, size                                      |
| 13  | Removed              | term, index                                                        |
| 14  | WitnessedReadRequest | term, token, [node, …]                                             |

| part     | value                                                                      |
|----------|----------------------------------------------------------------------------|
| entry    | [term, index, kind, proposal_id, payload, time_ms]; the indexes are        |
|          | consecutive and begin with prev_index + 1                                  |
| proposal | [id, kind, payload]                                                        |
| kind     | int, as `EntryKind`                                                        |

The payload of a CONFIG entry, and `membership`, are configurations as encoded by `mynode.raft.membership`.

Integers are 0 to 2**63 - 1, times up to the year 9999, flags are bools, payloads are bin. The id of an entry or a
proposal is 12 bytes long, or empty. Decoding checks all of this and raises `ProtocolViolationError`. Whether a message
makes sense in the node's current state is checked by `mynode.raft.admission`. `peer_codec` has the other messages.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

import msgspec

from mynode.base.errors import ProtocolViolationError
from mynode.base.limits import MAX_TRANSACTION_BYTES, PROPOSAL_ID_BYTES
from mynode.raft.membership import decode_membership
from mynode.raft.messages import (
    AppendRequest,
    EntryKind,
    ForwardProposals,
    Message,
    Proposal,
    SnapshotChunk,
)

_ID_BYTES: Final = frozenset((0, PROPOSAL_ID_BYTES))
_CONFIG: Final = EntryKind.CONFIG
_FRAME: Final = msgspec.msgpack.Decoder(tuple[Message, ...])


def encode_message(message: Message) -> list[bytes]:
    """Encode a message as an item of a batch. Many proposals are split into several items that fit a frame."""
    if type(message) is ForwardProposals:
        return [msgspec.msgpack.encode(ForwardProposals(message.term, part)) for part in _parts(message.proposals)]
    return [msgspec.msgpack.encode(message)]


def _parts(proposals: Sequence[Proposal]) -> Iterator[tuple[Proposal, ...]]:
    start, size = 0, 0
    for end, proposal in enumerate(proposals):
        if size + len(proposal.payload) > MAX_TRANSACTION_BYTES and end > start:
            yield tuple(proposals[start:end])
            start, size = end, 0
        size += len(proposal.payload)
    yield tuple(proposals[start:])


def decode_messages(batch: bytes) -> tuple[Message, ...] | None:
    """Decode a frame of Raft's messages; None if it contains anything else. Raises `ProtocolViolationError`."""
    try:
        messages: tuple[Message, ...] = _FRAME.decode(batch)
    except ValueError:
        return None
    for message in messages:
        _check(message)
    return messages


def decode_message(item: object) -> Message:
    """Decode one unpacked item of a frame; raises `ProtocolViolationError`."""
    try:
        message: Message = msgspec.convert(item, Message, builtin_types=(bytes,))
    except ValueError as error:
        raise ProtocolViolationError(f"a message from a node is malformed or unknown: {error}") from error
    _check(message)
    return message


def _check(message: Message) -> None:
    """Check the constraints that the field types cannot express."""
    if type(message) is AppendRequest:
        for expected, entry in enumerate(message.entries, message.prev_index + 1):
            if entry.index != expected or len(entry.proposal_id) not in _ID_BYTES:
                raise ProtocolViolationError(f"an append request has an invalid entry in place of entry {expected}")
            if entry.kind is _CONFIG:
                decode_membership(entry.payload)
    elif type(message) is ForwardProposals:
        if any(len(proposal.id) not in _ID_BYTES for proposal in message.proposals):
            raise ProtocolViolationError("a forwarded proposal has an invalid id")
    elif type(message) is SnapshotChunk:
        decode_membership(message.membership)
