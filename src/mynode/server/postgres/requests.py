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

from collections.abc import Callable, Mapping, Sequence
from itertools import product
from struct import Struct, unpack_from
from struct import error as struct_error
from sys import maxsize
from typing import Any, Final, TypeAlias

from mynode.base.caches import cached
from mynode.base.errors import MyNodeError, ProtocolViolationError
from mynode.base.frozen import Frozen
from mynode.base.invariant import unreachable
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
_HEADER: Final = Struct("!Bi").unpack_from
_LENGTH: Final = _INT32.unpack_from
_BIND: Final = ord("B")
_ENDING_BYTES: Final = 31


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


class LongBind(Bind):
    """A `Bind` whose values take long to decode."""


class Describe(Frozen):
    """Asks for the columns of a portal, or for the parameters and columns of a prepared statement."""

    is_portal: bool
    name: str


class Execute(Frozen):
    """Runs a portal, or continues it. `max_rows` 0 means all rows.

    Attributes:
        describes: whether a `Describe` of the portal has arrived just before it. Its columns then come with its rows.
    """

    portal: str
    max_rows: int
    describes: bool = False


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

    Attributes:
        buffer: the bytes that are no request yet. Do not change it.

    Invariant: it contains at most one incomplete request, whose length is within the limit. The body of a longer one
    is never collected: it is dropped as it arrives, or passed on in pieces if it is the data of a COPY.
    """

    __slots__ = ("_is_copy_data", "_max_bytes", "_missing_bytes", "_usual_bytes", "buffer")

    def __init__(self, max_bytes: int = MAX_MESSAGE_BYTES) -> None:
        self.buffer = bytearray()
        self._max_bytes, self._usual_bytes = max_bytes, min(max_bytes, LONG_BYTES)
        self._missing_bytes = 0
        """How much of a request that is too long has not been read yet."""
        self._is_copy_data = False

    @property
    def waiting_bytes(self) -> int:
        """How much of the next request has arrived."""
        return len(self.buffer)

    @property
    def is_at_bind(self) -> bool:
        """Whether the next request is a `Bind`, of which only a part may have arrived."""
        return not self._missing_bytes and self.buffer.startswith(b"B")

    @property
    def is_empty(self) -> bool:
        """Whether no bytes are buffered.

        This must be true before TLS begins: other bytes could come from an attacker (CVE-2021-23214).
        """
        return not self.buffer

    @property
    def is_between_requests(self) -> bool:
        """Whether the next byte begins a request."""
        return not (self.buffer or self._missing_bytes)

    def feed(self, data: bytes | bytearray) -> None:
        """Add bytes that have arrived."""
        self.buffer += data

    def opening(self) -> Opening | None:
        """The next request before the session begins, if it is complete. Raises `ProtocolViolationError`."""
        buffer = self.buffer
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

    def requests(self, arrived: bytes = b"", most: int = maxsize) -> list[Request]:
        """The complete requests in the buffer and in the bytes that have `arrived` since, up to about `most`.

        A long or invalid request comes alone, so call this again while the `buffer` has more.

        Raises `SynchronizationLostError` if the buffered bytes cannot be the start of a request.
        """
        data: bytes | bytearray = arrived
        found: list[Request] = []
        start = 0
        if self.buffer or self._missing_bytes:
            self.buffer += arrived
            data, start = self.buffer, self._take_missing(found)
        while (left := len(data) - start) >= 5 and len(found) < most:
            kind, length = _HEADER(data, start)
            if not (4 <= length < left and length <= self._usual_bytes and kind in _PARSERS):
                self._keep_rest(data, start)
                return found or self._read_unusual(kind, length)
            end = start + 1 + length
            if data is arrived and length <= PORTION:
                request = _parse(kind, arrived[start + 5 : end])
                if kind == _BIND and left - length < _ENDING_BYTES and (ending := _ENDINGS.get(arrived[end:])):
                    return [*found, request, *ending]
            else:
                request = _parse(kind, bytes(memoryview(data)[start + 5 : end]))
            if type(request) is Execute and found and found[-1] == Describe(True, request.portal):
                found[-1] = Execute(request.portal, request.max_rows, True)
            else:
                found.append(request)
            start = end
        if start < len(data) or data is self.buffer:
            self._keep_rest(data, start)
        return found

    def _keep_rest(self, data: bytes | bytearray, start: int) -> None:
        if data is self.buffer:
            del self.buffer[:start]
        else:
            self.buffer += memoryview(data)[start:]

    def _take_missing(self, found: list[Request]) -> int:
        """Pass over the part of a request that is too long at the start of the buffer. Returns its length."""
        size = min(self._missing_bytes, len(self.buffer))
        self._missing_bytes -= size
        if size and self._is_copy_data:
            found.append(CopyData(bytes(memoryview(self.buffer)[:size])))
        return size

    def _read_unusual(self, kind: int, length: int) -> list[Request]:
        """The request at the start of the buffer is incomplete, long or invalid. All before it have been taken."""
        if kind not in _PARSERS or not 4 <= length <= self._max_bytes:
            request = self._too_long(kind, length)
            del self.buffer[:5]
            return [request]
        return [self._take_long(1 + length)] if length < len(self.buffer) else []

    def _take_long(self, end: int) -> Request:
        """Parse the request at the start of the buffer. Its texts and values are copied only once."""
        buffer, self.buffer = self.buffer, self.buffer[end:]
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


def _parse(kind: int, body: bytes | bytearray) -> Request:
    try:
        if kind != _BIND:
            request = _PARSERS[kind](fields := _Fields(body))
            fields.end()
            return request
        # From one run of a statement to the next, only its values differ. So the bytes around them are read once.
        at = body.index(0, body.index(0) + 1) + 1
        at += 4 + 2 * (body[at] << 8 | body[at + 1])
        if len(body) > PORTION or isinstance(body, bytearray):
            return _long_bind(body, at)
        portal, statement, formats, count = _before_values(body[:at])
        values, at = _values(body, at, count) if count else ((), at)
        return Bind(portal, statement, formats, values, _after_values(body[at:]))
    except struct_error, ValueError, IndexError:
        return Malformed(ProtocolViolationError("insufficient data left in message"), kind in b"QF")
    except MyNodeError as error:
        return Malformed(error.with_traceback(None), kind in b"QF")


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
        """Reads a count, and this many format codes."""
        return _formats(self.numbers(_INT16))

    def values(self) -> tuple[bytes | None, ...]:
        """Reads a count, and this many values."""
        count = self.count()
        found, self._at = _long_values(self._body, self._at, count)
        return found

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


def _values(body: Any, at: int, count: int) -> tuple[tuple[Any, ...], int]:
    """So many values, and where they end. Each has a length and its bytes. The length -1 is NULL."""
    found = []
    for _ in range(count):
        (length,) = _LENGTH(body, at)
        if length >= 0:
            found.append(body[at + 4 : (at := at + 4 + length)])
        elif length == -1:
            found.append(None)
            at += 4
        else:
            raise ValueError("a value with a negative length")
    return tuple(found), at


def _long_values(body: bytes | bytearray, at: int, count: int) -> tuple[tuple[bytes | None, ...], int]:
    """Like `_values`, but each value is copied only once. Raises `ValueError` for one that ends after the body."""
    views, at = _values(memoryview(body), at, count)
    if at > len(body):
        raise ValueError("a value longer than its message")
    return tuple([None if each is None else bytes(each) for each in views]), at


def _long_bind(body: bytes | bytearray, at: int) -> LongBind:
    portal, statement, formats, count = _before_values(bytes(body[:at]))
    values, at = _long_values(body, at, count)
    return LongBind(portal, statement, formats, values, _after_values(bytes(body[at:])))


@cached(3, len)
def _before_values(data: bytes) -> tuple[str, str, tuple[int, ...], int]:
    fields = _Fields(data)
    return fields.text(), fields.text(), fields.formats(), fields.count()


@cached(5, len)
def _after_values(data: bytes) -> tuple[int, ...]:
    formats = (fields := _Fields(data)).formats()
    fields.end()
    return formats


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
    ord("B"): lambda _: unreachable("`_parse` reads it"),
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
_ENDINGS: Final[dict[bytes, list[Request]]] = {}
"""What follows the `Bind` of most statements: perhaps `Describe`, `Execute`, perhaps `Close`, and `Sync`."""
for _ending in product(
    (b"", b"D\0\0\0\6P\0"),
    (b"", b"E\0\0\0\11\0\0\0\0\0", b"E\0\0\0\11\0\0\0\0\1"),
    (b"", b"C\0\0\0\6P\0"),
    (b"S\0\0\0\4",),
):
    _ENDINGS[b"".join(_ending)] = RequestReader().requests(b"".join(_ending))
