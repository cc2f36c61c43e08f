"""`SqlService.Execute`: a call that runs one statement and returns its whole result in one message."""

from __future__ import annotations

import asyncio
import os
import struct
from collections.abc import Callable, Iterable
from datetime import date, time
from decimal import Decimal
from typing import Final, assert_never
from uuid import UUID

from grpclib.server import Stream

from mynode.actors.ports import ClientConnection
from mynode.base.errors import MyNodeError, OutcomeUnknownError, ProtocolViolationError
from mynode.base.limits import DEFAULT_STATEMENT_TIMEOUT_S, MAX_EXECUTE_BYTES, MAX_PARAMETERS
from mynode.base.remote_errors import RESULT_LOST
from mynode.base.sql_errors import FeatureNotSupportedError, ProgramLimitExceededError
from mynode.server.rpc.direct import answer_nowait
from mynode.server.rpc.generated.mynode.v1 import ExecuteRequest
from mynode.server.rpc.generated.mynode.v1 import Value as ProtoValue
from mynode.server.rpc.parameters import MAX_NUMBER
from mynode.server.rpc.protobuf import (
    FIXED64,
    VARINT,
    Encoded,
    ProtoMessage,
    delimited,
    field_tag,
    unless_default,
    varint,
)
from mynode.session.api import ColumnInfo, Completion, Row, StatementReply, StatementRequest, TransactionStatus, Value
from mynode.session.signals import UNASKED
from mynode.values.citext import Citext
from mynode.values.documents import Json
from mynode.values.embeddings.classes import Embedding
from mynode.values.inet import Inet
from mynode.values.intervals import Interval
from mynode.values.padding import changed_rows, result_padding
from mynode.values.ranges import Multirange, Range
from mynode.values.records import Record
from mynode.values.text import format_text
from mynode.values.types import ObjectId

SESSION_ID_BYTES: Final = 16
_SESSION_HINT: Final = "Use one of MyNode's libraries, or a driver for PostgreSQL."
DEADLINE_MARGIN_MS: Final = 50
"""A statement ends this long before its call's deadline, so that its error still reaches the client."""


async def execute(stream: Stream[ExecuteRequest, ProtoMessage], connect: Callable[[], ClientConnection]) -> None:
    """Answer one call. If the call is cancelled or its deadline passes, the statement is cancelled.

    Any error except 40003 means that the statement was not executed, neither by this call nor, if this is a retry, by
    an earlier one.
    """
    message = await stream.recv_message()
    if message is None:
        raise ProtocolViolationError("the call ended without a request")
    request = _statement(message, None if stream.deadline is None else stream.deadline.time_remaining())
    try:
        response = await _answer(request, connect())
    except MyNodeError as error:
        if request.is_retry and error.sqlstate == RESULT_LOST:
            raise OutcomeUnknownError(error.message, hint=error.hint) from error
        if not request.is_retry or error.deterministic or isinstance(error, OutcomeUnknownError):
            raise
        raise OutcomeUnknownError(
            f"{error.message}: it is unknown whether the earlier call was executed",
            hint="Send it again with the same session and sequence number.",
        ) from error
    if not answer_nowait(stream, response.data):
        await stream.send_message(response)


async def _answer(request: StatementRequest, connection: ClientConnection) -> Encoded:
    """Raises the statement's error."""
    response, news = _Response(), asyncio.Event()
    try:
        connection.on_news = news.set
        connection.submit([request])
        while True:
            while not (replies := connection.take_all()):
                if connection.is_closed:
                    raise OutcomeUnknownError(
                        "the node stopped before the statement was answered: it may have been executed"
                    )
                news.clear()
                await news.wait()
            if (message := response.add(replies)) is not None:
                return message
    finally:
        connection.close()


def _statement(message: ExecuteRequest, remaining_s: float | None) -> StatementRequest:
    if len(message.parameters) > MAX_PARAMETERS:
        raise ProtocolViolationError(f"{len(message.parameters)} parameters exceed the limit of {MAX_PARAMETERS}")
    session_id = message.session_id
    if session_id and len(session_id) != SESSION_ID_BYTES:
        raise ProtocolViolationError(f"session_id has {len(session_id)} bytes, not {SESSION_ID_BYTES}")
    if max(message.sequence, message.floor) > MAX_NUMBER:
        # This node may forward the statement, and the other node would blame it for the invalid number.
        raise ProtocolViolationError("sequence and floor must be less than 2**63")
    timeout_ms = message.timeout_ms or DEFAULT_STATEMENT_TIMEOUT_S * 1000
    if remaining_s is not None:
        remaining_ms = int(1000 * remaining_s)
        timeout_ms = min(timeout_ms, max(1, remaining_ms - min(DEADLINE_MARGIN_MS, remaining_ms // 10)))
    return StatementRequest(
        session_id or os.urandom(SESSION_ID_BYTES),
        message.sequence or 1,
        message.sql,
        tuple(map(_python_value, message.parameters)),
        timeout_ms,
        message.is_retry,
        message.floor,
        transaction=0,
    )


def _python_value(value: ProtoValue) -> Value:
    for field in (value.boolean, value.integer, value.float, value.text, value.blob):
        if field is not None:
            return field
    return None


class _Response:
    """Combines all replies to a statement in one message."""

    def __init__(self) -> None:
        self._columns: list[ColumnInfo] = []
        self._rows = bytearray()
        self._is_listening = False

    def add(self, replies: Iterable[StatementReply]) -> Encoded | None:
        """Returns the message once it is complete. Raises the statement's error."""
        for reply in replies:
            if reply.error is not None:
                raise reply.error.to_error()
            if reply.sequence == UNASKED:
                self._is_listening = True
                continue
            if reply.state is not None or (self._is_listening and reply.is_final):
                raise _not_lasting(reply)
            self._columns += reply.columns or ()
            changes = [result_padding(column.type_name) for column in self._columns]
            self._rows += encode_rows(changed_rows(reply.rows, changes) if any(changes) else reply.rows)
            if len(self._rows) > MAX_EXECUTE_BYTES:
                raise _too_large(reply)
            if reply.transaction is TransactionStatus.OPEN:
                raise FeatureNotSupportedError("a single call cannot begin a transaction", hint=_SESSION_HINT)
            if reply.completion is not None:
                return Encoded(_encode_head(self._columns, reply.completion, reply.version) + self._rows)
        return None


def _not_lasting(reply: StatementReply) -> MyNodeError:
    problem = "SET, PREPARE and LISTEN have no lasting effect in a single call"
    if reply.is_of_write:
        return OutcomeUnknownError(f"the statement was executed, but {problem}", hint=_SESSION_HINT)
    return FeatureNotSupportedError(problem, hint=_SESSION_HINT)


def _too_large(reply: StatementReply) -> MyNodeError:
    problem = f"the result exceeds {MAX_EXECUTE_BYTES} bytes, the limit for one message"
    if reply.is_of_write:
        return OutcomeUnknownError(f"the statement was executed, but {problem}", hint="Return fewer rows.")
    return ProgramLimitExceededError(problem, hint="Use LIMIT, or a client that streams.")


_ROWS_FIELD: Final = 2
_VALUES_FIELD: Final = 1
_NULL: Final = bytes((field_tag(1, VARINT), 1))
_FALSE: Final = bytes((field_tag(2, VARINT), 0))
_TRUE: Final = bytes((field_tag(2, VARINT), 1))
_INTEGER_TAG: Final = bytes((field_tag(3, VARINT),))
_FLOAT: Final = struct.Struct("<Bd")
_FLOAT_TAG: Final = field_tag(4, FIXED64)
_TEXT_FIELD: Final = 5
_BLOB_FIELD: Final = 6


def _encode_head(columns: Iterable[ColumnInfo], completion: Completion, version: int) -> bytes:
    """Encode the other fields of `ExecuteResponse`, by their numbers in sql.proto."""
    described = [unless_default(1, each.name.encode()) + unless_default(2, each.type_name.encode()) for each in columns]
    return b"".join(
        [
            *[delimited(1, column) for column in described],
            unless_default(3, completion.tag.encode()),
            unless_default(4, completion.rows_affected),
            unless_default(5, version),
        ]
    )


def encode_rows(rows: Iterable[Row]) -> bytes:
    """Encode rows as the field `ExecuteResponse.rows`, each as `Row{repeated Value values}`.

    Done by hand, because betterproto2 takes ten times as long, and the node's other sessions wait meanwhile.
    """
    return b"".join(
        delimited(_ROWS_FIELD, b"".join(delimited(_VALUES_FIELD, _encode_value(value)) for value in row))
        for row in rows
    )


def _encode_value(value: Value) -> bytes:
    match value:
        case None:
            return _NULL
        case True:
            return _TRUE
        case False:
            return _FALSE
        case int():
            return _INTEGER_TAG + varint(value)
        case float():
            return _FLOAT.pack(_FLOAT_TAG, value)
        case str():
            return delimited(_TEXT_FIELD, value.encode())
        case Citext():
            return delimited(_TEXT_FIELD, value.text.encode())
        case bytes():
            return delimited(_BLOB_FIELD, value)
        case Range() | Multirange() | Embedding():
            return delimited(_TEXT_FIELD, format_text(value).encode())
        case Decimal() | date() | time() | Interval() | UUID() | Inet() | Json() | ObjectId() | Record() | tuple():
            return delimited(_TEXT_FIELD, format_text(value).encode())
        case _:
            assert_never(value)
