"""Encodes and decodes gRPC messages with betterproto2, except for the most frequent ones, which are done by hand.

For a frame with a single field, betterproto2 takes at least 10 µs, and this module 1 µs. The encoding is described at
https://protobuf.dev/programming-guides/encoding.
"""

from __future__ import annotations

from typing import Final, Protocol

from grpclib.const import Status
from grpclib.encoding.base import CodecBase, StatusDetailsCodecBase
from grpclib.exceptions import GRPCError

from mynode.server.rpc.generated.mynode.v1 import ErrorDetail

ERROR_DETAIL_URL: Final = "type.googleapis.com/mynode.v1.ErrorDetail"

VARINT: Final = 0
FIXED64: Final = 1
DELIMITED: Final = 2
SESSION_BATCH: Final = 1
PEER_BATCH: Final = 4
"""The numbers of the fields `SessionFrame.batch` and `PeerFrame.batch`."""
_LONGEST_LENGTH: Final = 5
"""The maximum number of bytes of an encoded length."""


class ProtoMessage(Protocol):
    """The common methods of betterproto2's messages and those of protobuf's own library (health, reflection)."""

    def SerializeToString(self) -> bytes: ...

    @classmethod
    def FromString[M: ProtoMessage](cls: type[M], data: bytes, /) -> M: ...


class Encoded:
    """A message that is already encoded."""

    __slots__ = ("data",)

    def __init__(self, data: bytes) -> None:
        self.data = data

    def SerializeToString(self) -> bytes:
        return self.data

    @classmethod
    def FromString(cls, data: bytes, /) -> Encoded:
        return cls(data)


def varint(number: int) -> bytes:
    """Encode an integer with seven bits per byte, the lowest first; a negative one as its 64-bit two's complement."""
    if 0 <= number < 0x80:
        return bytes((number,))
    number &= 2**64 - 1
    encoded = bytearray()
    while number >= 0x80:
        encoded.append(number & 0x7F | 0x80)
        number >>= 7
    encoded.append(number)
    return bytes(encoded)


def field_tag(field: int, wire_type: int) -> int:
    """The byte in front of a field's value, for field numbers below 16."""
    return field << 3 | wire_type


def delimited(field: int, value: bytes) -> bytes:
    """Encode a field whose value is bytes, a text or a message."""
    if len(value) < 0x80:
        return b"%c%c%b" % (field << 3 | DELIMITED, len(value), value)
    return b"%c%b%b" % (field << 3 | DELIMITED, varint(len(value)), value)


def unless_default(field: int, value: int | bytes) -> bytes:
    """Encode a field, unless it has its default value (0 or empty)."""
    if not value:
        return b""
    return delimited(field, value) if isinstance(value, bytes) else bytes((field_tag(field, VARINT),)) + varint(value)


def only_value[Data: (bytes, memoryview)](field: int, data: Data) -> Data | None:
    """The value of a field, if the message has only that field, with bytes as its value; otherwise None."""
    if not data or data[0] != field << 3 | DELIMITED:
        return None
    if 2 <= len(data) < 0x82 and data[1] == len(data) - 2:
        return data[2:]
    if len(data) > 0x82 and data[2] < 0x80 <= data[1]:
        return data[3:] if data[1] - 0x80 + (data[2] << 7) == len(data) - 3 else None
    length = shift = 0
    for start, byte in enumerate(data[1 : 1 + _LONGEST_LENGTH], 2):
        length |= (byte & 0x7F) << shift
        shift += 7
        if byte < 0x80:
            return data[start:] if len(data) - start == length else None
    return None


class MessageCodec(CodecBase):
    """Encodes and decodes messages for grpclib. Malformed messages raise a `GRPCError`, so they cause no traceback."""

    __content_subtype__ = "proto"

    def encode(self, message: ProtoMessage, message_type: type[ProtoMessage]) -> bytes:
        return message.SerializeToString()

    def decode[M: ProtoMessage](self, data: bytes, message_type: type[M]) -> M:
        try:
            return message_type.FromString(data)
        except Exception as error:  # betterproto2 and protobuf have no common error class
            raise GRPCError(Status.INVALID_ARGUMENT, f"not a {message_type.__name__}: {error}") from error


class ErrorDetailCodec(StatusDetailsCodecBase):
    """Encodes an `ErrorDetail` for the metadata grpc-status-details-bin, which contains a google.rpc.Status.

    Its fields are code = 1, message = 2 and details = 3. Each detail is a google.protobuf.Any, with type_url = 1 and
    value = 2. MyNode's own clients read the trailing metadata instead.
    """

    def encode(self, status: Status, message: str | None, details: ErrorDetail) -> bytes:
        packed = unless_default(1, ERROR_DETAIL_URL.encode()) + unless_default(2, details.SerializeToString())
        return unless_default(1, status.value) + unless_default(2, (message or "").encode()) + unless_default(3, packed)

    def decode(self, status: Status, message: str | None, data: bytes) -> None:
        return None
