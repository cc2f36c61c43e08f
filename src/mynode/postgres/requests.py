"""The messages from a PostgreSQL client: converts bytes to typed requests.

A request consists of a type byte, a length of 4 bytes that includes itself, and a body. The first requests of a
connection have no type byte: after the length, a number says what they are (see PostgreSQL's manual, chapter 55.7).

| byte  | request                                | byte  | request                          |
|-------|----------------------------------------|-------|----------------------------------|
| `Q`   | `Query`: run the statements of a text  | `d`   | `CopyData`                       |
| `P`   | `Parse`: prepare a statement           | `c`   | `CopyDone`                       |
| `B`   | `Bind`: make a portal with parameters  | `f`   | `CopyFail`                       |
| `D`   | `Describe` a statement or a portal     | `p`   | `Password`, or a part of SASL    |
| `E`   | `Execute` a portal                     | `X`   | `Terminate`                      |
| `C`   | `Close` a statement or a portal        | `S`   | `Sync`                           |
| `H`   | `Flush`                                | `F`   | `FunctionCall`                   |

For example, `Q`, 00 00 00 0D, `SELECT 1`, 00 is `Query("SELECT 1")`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from struct import Struct, unpack_from
from struct import error as struct_error
from typing import Final, TypeAlias

from mynode.base.errors import MyNodeError, ProtocolViolationError
from mynode.base.frozen import Frozen
from mynode.base.limits import LONG_BYTES, MAX_MESSAGE_BYTES, PORTION
from mynode.base.sql_errors import CharacterNotInRepertoireError, ProgramLimitExceededError

MAX_OPENING_BYTES: Final = 10_000
"""The longest request before the client's start-up, as in PostgreSQL."""
MAX_SKIPPED_BYTES: Final = 2**30
"""No client sends a longer request, because PostgreSQL takes none."""
PROTOCOL_3_0: Final = 196_608
CANCEL: Final = 80_877_102
TLS: Final = 80_877_103
GSS: Final = 80_877_104

_INT16: Final = Struct("!h")
_INT32: Final = Struct("!i")
_TWO_INT32: Final = Struct("!ii")
_UINT16: Final = Struct("!H")


# --- what opens a connection -----------------------------------------------------------------------------------------


class StartUp(Frozen):
    """Begins a session.

    Attributes:
        parameters: the user, the database and settings.
        minor_version: above 0, the server answers that it uses version 3.0.
    """

    parameters: Mapping[str, str]
    minor_version: int = 0


class CancelKey(Frozen):
    """Cancels the statement of another connection, which has this key."""

    process_id: int
    secret: int


class EncryptionRequest(Frozen):
    """Asks for TLS or GSS. The answer is one byte. Then the client sends its start-up, encrypted or not."""

    is_gss: bool


Opening: TypeAlias = StartUp | CancelKey | EncryptionRequest


# --- what follows ----------------------------------------------------------------------------------------------------


class Query(Frozen):
    """Runs one or more statements, in the simple protocol."""

    sql: str


class Parse(Frozen):
    """Prepares a statement.

    Attributes:
        statement: its name; empty for the unnamed one.
        parameter_types: the oids of the parameters' types. The server decides where they are 0 or missing.
    """

    statement: str
    sql: str
    parameter_types: tuple[int, ...]


class Bind(Frozen):
    """Creates a portal: a prepared statement with its parameters.

    Attributes:
        formats: 0 for text or 1 for binary, for each value. If empty, all are text; a single format applies to all.
        values: the encoded parameters. None is NULL.
        result_formats: the same for the result's columns.
    """

    portal: str
    statement: str
    formats: tuple[int, ...]
    values: tuple[bytes | None, ...]
    result_formats: tuple[int, ...]


class Describe(Frozen):
    """Asks for the columns of a portal, or for the parameters and columns of a prepared statement."""

    is_portal: bool
    name: str


class Execute(Frozen):
    """Runs a portal, or continues it. `max_rows` 0 means all rows."""

    portal: str
    max_rows: int


class Close(Frozen):
    """Closes a portal or a prepared statement."""

    is_portal: bool
    name: str


class Flush(Frozen):
    """Asks for all replies now."""


class Sync(Frozen):
    """Ends a series of requests of the extended protocol. Without BEGIN, it also ends their transaction."""


class CopyData(Frozen):
    """A piece of the data of a COPY FROM."""

    data: bytes


class CopyDone(Frozen):
    """The end of the data of a COPY FROM."""


class CopyFail(Frozen):
    """Cancels the COPY FROM."""

    reason: str


class Password(Frozen):
    """A NUL-terminated password or a part of a SASL exchange, depending on what the server asked for."""

    data: bytes


class FunctionCall(Frozen):
    """Calls the function with this oid. The other fields are as in `Bind`."""

    function: int
    formats: tuple[int, ...]
    values: tuple[bytes | None, ...]
    result_format: int


class Terminate(Frozen):
    """The client leaves."""


class Malformed(Frozen):
    """A request with a valid length but an invalid body. The connection continues after the error.

    Attributes:
        is_query: whether it is a `Query` or a function call, after which no `Sync` follows.
    """

    error: MyNodeError
    is_query: bool


Request: TypeAlias = (
    Query
    | Parse
    | Bind
    | Describe
    | Execute
    | Close
    | Flush
    | Sync
    | CopyData
    | CopyDone
    | CopyFail
    | Password
    | FunctionCall
    | Terminate
    | Malformed
)


class SynchronizationLostError(ProtocolViolationError):
    """The boundaries of the client's messages are lost, so its connection ends."""


class RequestReader:
    """Converts bytes to requests.

    Call `opening` until it returns a `StartUp` that the server accepts, and then `requests`.

    Invariant: it contains at most one incomplete request, whose length is within the limit. The body of a longer one
    is never collected: it is dropped as it arrives, or passed on in pieces if it is the data of a COPY.
    """

    __slots__ = ("_buffer", "_is_copy_data", "_max_bytes", "_missing_bytes")

    def __init__(self, max_bytes: int = MAX_MESSAGE_BYTES) -> None:
        self._buffer = bytearray()
        self._max_bytes = max_bytes
        self._missing_bytes = 0
        """How much of a request that is too long has not been read yet."""
        self._is_copy_data = False

    @property
    def waiting_bytes(self) -> int:
        """How much of the next request has arrived."""
        return len(self._buffer)

    @property
    def is_at_bind(self) -> bool:
        """Whether the next request is a `Bind`, of which only a part may have arrived."""
        return not self._missing_bytes and self._buffer.startswith(b"B")

    @property
    def is_empty(self) -> bool:
        """Whether no bytes are buffered.

        This must be true before TLS begins: other bytes could come from an attacker (CVE-2021-23214).
        """
        return not self._buffer

    @property
    def is_between_requests(self) -> bool:
        """Whether the next byte begins a request."""
        return not (self._buffer or self._missing_bytes)

    def feed(self, data: bytes | bytearray) -> None:
        """Add bytes that have arrived."""
        self._buffer += data

    def opening(self) -> Opening | None:
        """The next request before the session begins, if it is complete. Raises `ProtocolViolationError`."""
        buffer = self._buffer
        if len(buffer) < _TWO_INT32.size:
            return None
        length, code = _TWO_INT32.unpack_from(buffer)
        if not _TWO_INT32.size <= length <= MAX_OPENING_BYTES:
            raise ProtocolViolationError("invalid length of startup packet")
        if len(buffer) < length:
            return None
        body = bytes(buffer[_TWO_INT32.size : length])
        del buffer[:length]
        return _parse_opening(code, body)

    def requests(self) -> Iterator[Request]:
        """All complete requests.

        Raises `SynchronizationLostError` if the buffered bytes cannot be the start of a request.
        """
        buffer = self._buffer
        start = 0
        try:
            while len(buffer) - start >= (1 if self._missing_bytes else 5):
                if self._missing_bytes:
                    piece = bytes(buffer[start : start + self._missing_bytes])
                    start += len(piece)
                    self._missing_bytes -= len(piece)
                    if self._is_copy_data:
                        yield CopyData(piece)
                    continue
                length = _INT32.unpack_from(buffer, start + 1)[0]
                if buffer[start] not in _PARSERS or not 4 <= length <= self._max_bytes:
                    if start and not self._can_skip(buffer[start], length):
                        break  # The requests before it must be answered first.
                    request = self._too_long(buffer[start], length)
                    start += 5
                    yield request
                    continue
                end = start + 1 + length
                if len(buffer) < end:
                    break
                if length > LONG_BYTES:
                    if not start:  # Otherwise the next call finds it at the start.
                        yield self._take_long(end)
                    break
                # A memoryview avoids copying a large body, but is slower for a small one.
                body = bytes((buffer if length <= PORTION else memoryview(buffer))[start + 5 : end])
                kind = buffer[start]
                start = end
                yield (length < 10 and _USUAL.get((kind, body))) or _parse(kind, body)
        finally:
            del buffer[:start]

    def _take_long(self, end: int) -> Request:
        """Parse the request at the start of the buffer. Its texts and values are copied only once."""
        buffer, self._buffer = self._buffer, self._buffer[end:]
        kind = buffer[0]
        del buffer[end:], buffer[:5]
        return _parse(kind, buffer)

    def _can_skip(self, kind: int, length: int) -> bool:
        return kind in b"QPBFd" and self._max_bytes < length <= MAX_SKIPPED_BYTES

    def _too_long(self, kind: int, length: int) -> Request:
        """What stands for a request with this header. Raises `SynchronizationLostError` if the header is nonsense."""
        if kind not in _PARSERS:
            raise SynchronizationLostError(f"invalid frontend message type {kind}")
        if not self._can_skip(kind, length):
            raise SynchronizationLostError(f"invalid message length {length}")
        self._missing_bytes, self._is_copy_data = length - 4, kind == ord("d")
        if self._is_copy_data:
            return CopyData(b"")
        error = ProgramLimitExceededError(
            f"a statement with its values has {length:,} bytes, but the limit is {self._max_bytes:,}",
            hint="Send fewer rows at a time, or split a long value into several rows.",
        )
        return Malformed(error, kind in b"QF")


def _parse_opening(code: int, body: bytes) -> Opening:
    match code:
        case 80_877_102:
            if len(body) != _TWO_INT32.size:
                raise ProtocolViolationError("invalid length of a cancel request")
            return CancelKey(*_TWO_INT32.unpack(body))
        case 80_877_103 | 80_877_104:
            return EncryptionRequest(is_gss=code == GSS)
    if code >> 16 != PROTOCOL_3_0 >> 16:
        raise ProtocolViolationError(
            f"unsupported frontend protocol {code >> 16}.{code & 0xFFFF}: server supports 3.0",
            hint="Use a client for PostgreSQL 7.4 or newer.",
        )
    fields = body.split(b"\0")
    if len(fields) < 2 or fields[-1] or fields[-2]:
        raise ProtocolViolationError("invalid startup packet layout: expected terminator as last byte")
    words = [_text(field) for field in fields[:-2]]
    if len(words) % 2:
        raise ProtocolViolationError("invalid startup packet layout: a parameter without a value")
    return StartUp(dict(zip(words[::2], words[1::2], strict=True)), code & 0xFFFF)


def whole_requests(data: bytes) -> list[Request]:
    """The requests in these bytes, unless the last is incomplete."""
    reader = RequestReader()
    reader.feed(data)
    found = list(reader.requests())
    return found if reader.is_between_requests else []


def _parse(kind: int, body: bytes | bytearray) -> Request:
    fields = _Fields(body)
    try:
        request = _PARSERS[kind](fields)
        fields.end()
    except struct_error, ValueError:
        return Malformed(ProtocolViolationError("insufficient data left in message"), kind in b"QF")
    except MyNodeError as error:
        return Malformed(error.with_traceback(None), kind in b"QF")
    return request


_SINGLE_FORMATS: Final = {b"\0\1\0\0": (0,), b"\0\1\0\1": (1,)}


class _Fields:
    """Reads the fields of one body. Reading after its end raises `struct.error` or `ValueError`."""

    __slots__ = ("_at", "_body", "_parts")

    def __init__(self, body: bytes | bytearray) -> None:
        self._body = body
        self._parts = body if isinstance(body, bytes) else memoryview(body)
        self._at = 0

    def text(self) -> str:
        end = self._body.index(0, self._at)
        found = self._parts[self._at : end]
        self._at = end + 1
        return _text(found) if found else ""

    def int32(self) -> int:
        (found,) = _INT32.unpack_from(self._body, self._at)
        self._at += 4
        return int(found)

    def count(self) -> int:
        (found,) = _UINT16.unpack_from(self._body, self._at)
        self._at += 2
        return int(found)

    def numbers(self, form: Struct) -> tuple[int, ...]:
        """Reads a count, and this many numbers."""
        count = self.count()
        found = unpack_from(f"!{count}{form.format[1]}", self._body, self._at)
        self._at += count * form.size
        return found

    def formats(self) -> tuple[int, ...]:
        """Reads a count, and this many format codes. Most clients send one code for all values."""
        single = _SINGLE_FORMATS.get(bytes(self._parts[self._at : self._at + 4]))
        if single is None:
            return _formats(self.numbers(_INT16))
        self._at += 4
        return single

    def values(self) -> tuple[bytes | None, ...]:
        """Reads a count, and this many values. Each has a length and its bytes. The length -1 is NULL."""
        body, at = self._parts, self._at + 2
        found: list[bytes | None] = []
        for _ in range(self.count()):
            (length,) = _INT32.unpack_from(body, at)
            at += 4
            if length == -1:
                found.append(None)
                continue
            if length < 0 or at + length > len(body):
                raise ValueError("a value longer than its message")
            found.append(bytes(body[at : at + length]))
            at += length
        self._at = at
        return tuple(found)

    def rest(self) -> bytes:
        found = bytes(self._parts[self._at :])
        self._at = len(self._body)
        return found

    def is_portal(self) -> bool:
        kind = self._body[self._at : self._at + 1]
        self._at += 1
        if kind not in (b"P", b"S"):
            raise ProtocolViolationError(f"invalid subtype {kind!r} of a request about a statement or a portal")
        return kind == b"P"

    def end(self) -> None:
        if self._at != len(self._body):
            raise ProtocolViolationError("invalid message format: bytes after its end")


def _text(data: bytes | memoryview) -> str:
    try:
        return str(data, "utf-8")
    except UnicodeDecodeError as wrong:
        byte = data[wrong.start]
        raise CharacterNotInRepertoireError(f'invalid byte sequence for encoding "UTF8": 0x{byte:02x}') from None


def _formats(formats: Sequence[int]) -> tuple[int, ...]:
    for each in formats:
        if each not in (0, 1):
            raise ProtocolViolationError(f"unsupported format code: {each}")
    return tuple(formats)


def _parse_bind(fields: _Fields) -> Bind:
    return Bind(fields.text(), fields.text(), fields.formats(), fields.values(), fields.formats())


def _parse_parse(fields: _Fields) -> Parse:
    return Parse(fields.text(), fields.text(), fields.numbers(_OID))


def _parse_sync(fields: _Fields) -> Sync:
    fields.rest()  # If an error replaced the `Sync`, the client would wait for ever.
    return Sync()


def _parse_call(fields: _Fields) -> FunctionCall:
    return FunctionCall(fields.int32(), fields.formats(), fields.values(), _formats([fields.count()])[0])


_OID: Final = Struct("!I")
_PARSERS: Final[Mapping[int, Callable[[_Fields], Request]]] = {
    ord("Q"): lambda fields: Query(fields.text()),
    ord("P"): _parse_parse,
    ord("B"): _parse_bind,
    ord("D"): lambda fields: Describe(fields.is_portal(), fields.text()),
    ord("E"): lambda fields: Execute(fields.text(), max(0, fields.int32())),
    ord("C"): lambda fields: Close(fields.is_portal(), fields.text()),
    ord("F"): _parse_call,
    ord("H"): lambda _: Flush(),
    ord("S"): _parse_sync,
    ord("d"): lambda fields: CopyData(fields.rest()),
    ord("c"): lambda _: CopyDone(),
    ord("f"): lambda fields: CopyFail(fields.text()),
    ord("p"): lambda fields: Password(fields.rest()),
    ord("X"): lambda _: Terminate(),
}
_USUAL: Final = {
    (data[0], data[1:]): _parse(data[0], data[1:]) for data in (b"S", b"DP\0", b"E" + bytes(5), b"E\0\0\0\0\1")
}
"""The requests that come with most statements: `Sync`, and `Describe` and `Execute` of the unnamed portal."""
