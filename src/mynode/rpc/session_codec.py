"""Encodes requests and replies. A `SessionFrame.batch` is a msgpack array of either, and each item is an array:

| item    | contents                                                                                      |
|---------|-----------------------------------------------------------------------------------------------|
| execute | [session_id, sequence, 1, sql, parameters, timeout_ms, is_retry, floor], then, unless both    |
|         | are nil, transaction or nil, state or nil                                                     |
| repeat  | the same with 4 for 1, and an array of at least one array of parameters                       |
| cancel  | [session_id, sequence, 2]                                                                     |
| close   | [session_id, 0, 3]                                                                            |
| reply   | [session_id, sequence, columns or nil, rows or nil, completion or nil, error or nil, version, |
|         | status or nil], then, unless both are nil, state or nil, timeout_ms or nil                    |

| part        | value                                                                                 |
|-------------|---------------------------------------------------------------------------------------|
| session_id  | bin, 16 bytes                                                                         |
| parameters  | array of values                                                                       |
| value       | nil, bool, int (64 bits, signed), float (64 bits), str, bin or ext (`values.packing`) |
| columns     | array of [name, type_name]                                                            |
| rows        | array of arrays of values                                                             |
| completion  | [tag, rows_affected], then, if there is more to say, runs, then notices if any        |
| notices     | array of [message, sqlstate, severity, detail or nil]                                 |
| error       | [sqlstate, message, position or nil, hint or nil, detail or nil, retryable], then, if |
|             | it has one, its subject: [table, column, constraint, datatype, schema], each or nil   |
| transaction | the sequence number of the statement that began the open transaction; 0 if none is    |
| status      | of the session's transaction after the statement: 0 none, 1 open, 2 failed            |
| state       | bin, the session's settings and prepared statements; opaque to clients                |

A reply with the sequence number 0 answers no statement; it carries notifications (`session.signals`).
The last reply to a statement has a completion or an error. An earlier one has no status, or 0 if the statement has
committed. Decoding raises `ProtocolViolationError` for a malformed item.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import astuple
from itertools import chain
from operator import attrgetter
from typing import Annotated, Any, Final, Literal, TypeAlias, assert_never

import msgspec
from msgspec import Meta

from mynode.base.errors import ProtocolViolationError
from mynode.base.frozen import Frozen
from mynode.base.ids import Natural
from mynode.base.limits import (
    MAX_MESSAGE_BYTES,
    MAX_PARAMETERS,
    MAX_REPLY_FRAME_BYTES,
    MAX_SESSION_STATE_BYTES,
    MAX_SESSIONS,
)
from mynode.base.sql_errors import InvalidParameterValueError, NumericOutOfRangeError, ProgramLimitExceededError
from mynode.rpc.unpacking import unpack_items
from mynode.session.api import (
    CancelRequest,
    CloseRequest,
    ColumnInfo,
    Completion,
    ErrorInfo,
    Row,
    SessionRequest,
    StatementReply,
    StatementRequest,
    TransactionStatus,
)
from mynode.values.arrays import MAX_DIMENSIONS, Bounded
from mynode.values.packing import EXTENSION_TYPES, pack, pack_each, pack_long, unpack_value
from mynode.values.sizes import has_long_value

SESSION_ID_BYTES: Final = 16
FRAME_OVERHEAD_BYTES: Final = 64
"""More than protobuf and the array's header add to the items of a frame."""
MAX_REQUEST_BYTES: Final = MAX_MESSAGE_BYTES - FRAME_OVERHEAD_BYTES
"""The largest encoded request that fits a frame."""

_EXECUTE: Final = 1
_CANCEL: Final = 2
_CLOSE: Final = 3
_REPEAT: Final = 4

_INT64_MIN: Final = -(2**63)
MAX_NUMBER: Final = 2**63 - 1
"""The largest integer in a request."""
VALUE_TYPES: Final = frozenset({type(None), bool, int, float, str, bytes, tuple}) | EXTENSION_TYPES
_name_and_type: Final = attrgetter("name", "type_name")

_SessionId: TypeAlias = Annotated[bytes, Meta(min_length=SESSION_ID_BYTES, max_length=SESSION_ID_BYTES)]
_Integer: TypeAlias = Annotated[int, Meta(ge=_INT64_MIN, le=MAX_NUMBER)]
_State: TypeAlias = Annotated[bytes, Meta(max_length=MAX_SESSION_STATE_BYTES)]


class _Execute(Frozen):
    session_id: _SessionId
    sequence: Natural
    kind: Literal[1, 4]
    sql: str
    parameters: tuple[Any, ...]
    timeout_ms: Natural
    is_retry: bool
    floor: Natural
    transaction: Natural | None = None
    state: _State | None = None


class _PlainExecute(_Execute):
    """The usual request. msgspec checks all of it while it decodes it, in a third of the time."""

    kind: Literal[1]
    parameters: Annotated[tuple[_Integer | str | float | bool | None, ...], Meta(max_length=MAX_PARAMETERS)]


_PLAIN_FRAME: Final = msgspec.msgpack.Decoder(Annotated[list[_PlainExecute], Meta(max_length=MAX_SESSIONS)])


class _Control(Frozen):
    session_id: _SessionId
    sequence: Natural
    kind: Literal[2, 3]


class _Reply(Frozen):
    session_id: _SessionId
    sequence: int
    columns: tuple[ColumnInfo, ...] | None
    rows: tuple[Any, ...] | None
    completion: Completion | None
    error: ErrorInfo | None
    version: int
    status: TransactionStatus | None
    state: _State | None = None
    timeout_ms: Natural | None = None


def _checked[T](item: object, form: type[T]) -> T:
    try:
        return msgspec.convert(item, form, builtin_types=(bytes,))
    except ValueError as error:
        raise ProtocolViolationError(f"a session frame contains a malformed item: {error}") from error


# --- requests --------------------------------------------------------------------------------------------------------


def encode_request(request: SessionRequest) -> bytes:
    """Encode a request as an item of a batch.

    Raises:
        InvalidParameterValueError: a text is not valid Unicode, or a parameter has an unsupported type.
        NumericOutOfRangeError: an integer has more than 64 bits.
        ProgramLimitExceededError: the request does not fit a frame.
    """
    match request:
        case StatementRequest():
            item: list[object] = [
                request.session_id,
                request.sequence,
                _EXECUTE,
                request.sql,
                request.parameters,
                request.timeout_ms,
                request.is_retry,
                request.floor,
            ]
            if request.more:
                item[2], item[4] = _REPEAT, (request.parameters, *request.more)
            if request.transaction is not None or request.state is not None:
                item += (request.transaction, request.state)
        case CancelRequest(session_id, sequence):
            item = [session_id, sequence, _CANCEL]
        case CloseRequest(session_id):
            item = [session_id, 0, _CLOSE]
        case _:
            assert_never(request)
    try:
        encoded = pack(item)
    except UnicodeEncodeError as error:
        raise InvalidParameterValueError("a text contains a character that UTF-8 cannot encode") from error
    except OverflowError as error:
        raise NumericOutOfRangeError("integer out of range: it needs more than 64 bits") from error
    except (TypeError, ValueError) as error:
        raise InvalidParameterValueError(f"a parameter cannot be sent: {error}") from error
    if len(encoded) > MAX_REQUEST_BYTES:
        raise ProgramLimitExceededError(
            f"the request has {len(encoded)} bytes, but the limit is {MAX_REQUEST_BYTES}",
            hint="Send the rows in several statements.",
        )
    return encoded


def decode_requests(batch: bytes | memoryview) -> list[SessionRequest]:
    """Decode the requests of one frame, in order; raises `ProtocolViolationError`."""
    try:
        return [_statement(sent, sent.parameters) for sent in _PLAIN_FRAME.decode(batch)]
    except ValueError:
        return list(map(_request, unpack_items(batch, unpack_value)))


def _request(item: object) -> SessionRequest:
    if type(item) is tuple and len(item) == 3:
        control = _checked(item, _Control)
        if control.kind == _CANCEL:
            return CancelRequest(control.session_id, control.sequence)
        return CloseRequest(control.session_id)
    sent = _checked(item, _Execute)
    rows = check_parameters(sent.parameters if sent.kind == _REPEAT else (sent.parameters,))
    return _statement(sent, rows[0], rows[1:])


def _statement(sent: _Execute, parameters: Row, more: tuple[Row, ...] = ()) -> StatementRequest:
    return StatementRequest(
        sent.session_id,
        sent.sequence,
        sent.sql,
        parameters,
        sent.timeout_ms,
        sent.is_retry,
        sent.floor,
        sent.state,
        sent.transaction,
        more,
    )


def check_parameters(rows: tuple[Any, ...], types: frozenset[type] = VALUE_TYPES) -> tuple[Row, ...]:
    """Check rows of parameters, of which there must be at least one. Raises `ProtocolViolationError`."""
    if set(map(type, rows)) != {tuple}:
        raise ProtocolViolationError("a repeated statement has no rows of parameters")
    if (longest := max(map(len, rows))) > MAX_PARAMETERS:
        raise ProtocolViolationError(f"{longest} parameters exceed the limit of {MAX_PARAMETERS}")
    kinds = set(map(type, chain.from_iterable(rows)))
    if not kinds - {Bounded} <= types:
        raise ProtocolViolationError("a parameter is not a SQL value")
    for value in chain.from_iterable(rows) if kinds & {int, tuple, Bounded} else ():
        if type(value) is int and not _INT64_MIN <= value <= MAX_NUMBER:
            raise ProtocolViolationError("an integer parameter has more than 64 bits")
        if isinstance(value, tuple):
            _check_array(value, 1, types)
    return rows


def _check_array(array: tuple[object, ...], depth: int, types: frozenset[type]) -> None:
    if depth > MAX_DIMENSIONS or not types.issuperset(map(type, array)):
        raise ProtocolViolationError("a parameter is not an array of SQL values")
    for value in array:
        if type(value) is int and not _INT64_MIN <= value <= MAX_NUMBER:
            raise ProtocolViolationError("an integer in an array does not fit into 64 bits")
        if type(value) is tuple:
            _check_array(value, depth + 1, types)


# --- replies ---------------------------------------------------------------------------------------------------------


def encode_replies(replies: Sequence[StatementReply]) -> list[bytes]:
    """Encode each reply as an item of a batch."""
    if any(has_long_value(reply.rows) for reply in replies if reply.rows):
        return [(pack_long if has_long_value(reply.rows) else pack)(_parts(reply)) for reply in replies]
    return pack_each(map(_parts, replies))


def _parts(reply: StatementReply) -> tuple[object, ...]:
    columns, done, error = reply.columns, reply.completion, reply.error
    parts: tuple[object, ...] = (
        reply.session_id,
        reply.sequence,
        None if columns is None else list(map(_name_and_type, columns)),
        reply.rows or None,
        done and (_counts(done) if done.notices or done.runs != 1 else (done.tag, done.rows_affected)),
        None if error is None else _error_parts(error),
        reply.version,
        TransactionStatus.IDLE if reply.is_of_write and not reply.is_final else reply.transaction,
    )
    if reply.state is not None or reply.timeout_ms is not None:
        parts += (reply.state, reply.timeout_ms)
    return parts


def _counts(completion: Completion) -> tuple[object, ...]:
    counts = (completion.tag, completion.rows_affected, completion.runs)
    return (*counts, [notice.packed() for notice in completion.notices]) if completion.notices else counts


def _error_parts(error: ErrorInfo) -> tuple[object, ...]:
    parts = (error.sqlstate, error.message, error.position, error.hint, error.full_detail, error.retryable)
    return parts if error.subject is None else (*parts, astuple(error.subject))


def decode_replies(batch: bytes) -> list[StatementReply]:
    """Decode the replies of one frame, in order; raises `ProtocolViolationError`."""
    return list(map(_reply, unpack_items(batch, unpack_value)))


def _reply(item: object) -> StatementReply:
    sent = _checked(item, _Reply)
    if sent.completion is not None and sent.completion.runs < 1:
        raise ProtocolViolationError("a reply has an invalid completion")
    is_final = sent.completion is not None or sent.error is not None
    return StatementReply(
        sent.session_id,
        sent.sequence,
        sent.version,
        columns=sent.columns,
        rows=sent.rows or (),
        completion=sent.completion,
        error=sent.error,
        transaction=sent.status if is_final else None,
        state=sent.state,
        timeout_ms=sent.timeout_ms,
        is_of_write=not is_final and sent.status is TransactionStatus.IDLE,
    )


# --- batches ---------------------------------------------------------------------------------------------------------


def pack_batches(items: Sequence[bytes], most_bytes: int = MAX_REPLY_FRAME_BYTES) -> Iterator[bytes]:
    """Combine encoded items, in order, into batches of at most `most_bytes`. A larger item gets its own batch."""
    start, size = 0, 0
    for end, item in enumerate(items if sum(map(len, items)) > most_bytes else ()):
        if size + len(item) > most_bytes and end > start:
            yield pack_batch(items[start:end])
            start, size = end, 0
        size += len(item)
    if start < len(items):
        yield pack_batch(items[start:])


def pack_batch(items: Sequence[bytes]) -> bytes:
    """Combine encoded items into one batch."""
    count = len(items)
    return (b"%c" % (0x90 | count) if count < 16 else b"\xdd" + count.to_bytes(4, "big")) + b"".join(items)
