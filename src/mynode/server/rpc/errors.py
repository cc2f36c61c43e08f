"""Converts typed errors to and from gRPC: a status code, with the SQLSTATE and more in trailing metadata and details.

| trailing metadata | value                                                                 |
|-------------------|-----------------------------------------------------------------------|
| sqlstate          | five characters                                                       |
| sql-position      | position in the SQL text, in characters from 1; may be missing        |
| sql-hint          | what to do about it, percent-encoded like grpc-message                |
| sql-detail        | details, for example the values concerned, percent-encoded            |
| sql-retryable     | `true` or `false`                                                     |

The details of the status contain the same as a `mynode.v1.ErrorDetail`, which grpcurl prints.

By default, gRPC clients refuse trailers of more than 8 KiB, and then lose the SQLSTATE too. So long texts are cut.
"""

from __future__ import annotations

import asyncio
from bisect import bisect_right
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from typing import Final

import msgspec
from grpclib.const import Handler, Status
from grpclib.exceptions import GRPCError
from grpclib.metadata import decode_grpc_message, encode_grpc_message
from grpclib.server import Stream
from h2.exceptions import StreamClosedError

from mynode.base.errors import InvariantViolation, MyNodeError
from mynode.base.limits import KIB
from mynode.base.log import Log
from mynode.base.remote_errors import error_from_wire
from mynode.server.rpc.generated.mynode.v1 import ErrorDetail
from mynode.server.rpc.methods import Method
from mynode.server.rpc.protobuf import ProtoMessage
from mynode.session.api import ErrorInfo

log = Log(__name__)

TEXTS_BYTES: Final = 7 * KIB
"""How much of the trailers the message, hint and detail may take together. All the rest takes less than 1 KiB."""
_CUT: Final = "..."

_STATUS_BY_SQLSTATE: Final[Mapping[str, Status]] = {
    "08P01": Status.INVALID_ARGUMENT,
    "23502": Status.INVALID_ARGUMENT,
    "23505": Status.ALREADY_EXISTS,
    "42501": Status.PERMISSION_DENIED,
    "40001": Status.ABORTED,
    "40003": Status.UNKNOWN,
    "42701": Status.ALREADY_EXISTS,
    "42704": Status.NOT_FOUND,
    "42P01": Status.NOT_FOUND,
    "42P07": Status.ALREADY_EXISTS,
    "53100": Status.RESOURCE_EXHAUSTED,
    "53300": Status.RESOURCE_EXHAUSTED,
    "55000": Status.FAILED_PRECONDITION,
    "57014": Status.DEADLINE_EXCEEDED,
    "57P01": Status.UNAVAILABLE,
    "57P03": Status.UNAVAILABLE,
    "MN001": Status.FAILED_PRECONDITION,
    "MN002": Status.FAILED_PRECONDITION,
    "MN003": Status.FAILED_PRECONDITION,
    "MN004": Status.FAILED_PRECONDITION,
    "XX001": Status.DATA_LOSS,
}
_STATUS_BY_CLASS: Final[Mapping[str, Status]] = {
    "07": Status.INVALID_ARGUMENT,
    "08": Status.UNAVAILABLE,
    "0A": Status.UNIMPLEMENTED,
    "21": Status.INVALID_ARGUMENT,
    "22": Status.INVALID_ARGUMENT,
    "23": Status.FAILED_PRECONDITION,
    "25": Status.FAILED_PRECONDITION,
    "2B": Status.FAILED_PRECONDITION,
    "26": Status.NOT_FOUND,
    "28": Status.UNAUTHENTICATED,
    "3B": Status.NOT_FOUND,
    "3F": Status.NOT_FOUND,
    "40": Status.ABORTED,
    "42": Status.INVALID_ARGUMENT,
    "53": Status.RESOURCE_EXHAUSTED,
    "54": Status.INVALID_ARGUMENT,
    "55": Status.FAILED_PRECONDITION,
    "57": Status.UNAVAILABLE,
    "72": Status.ABORTED,
}
"""By the first two characters, for SQLSTATEs that are not in the table above. All others are INTERNAL."""


def status_of(sqlstate: str) -> Status:
    """The gRPC status code for a SQLSTATE."""
    return _STATUS_BY_SQLSTATE.get(sqlstate) or _STATUS_BY_CLASS.get(sqlstate[:2], Status.INTERNAL)


def fitted(error: ErrorInfo) -> ErrorInfo:
    """The error with texts that fit `TEXTS_BYTES`. They get equal shares, and short ones leave theirs to others."""
    texts = {"message": error.message, "hint": error.hint or "", "detail": error.detail or ""}
    left_bytes, changes = TEXTS_BYTES, {}
    for done, name in enumerate(sorted(texts, key=lambda name: _wire_bytes(texts[name][:TEXTS_BYTES]))):
        text = _cut(texts[name], left_bytes // (len(texts) - done))
        left_bytes -= _wire_bytes(text)
        changes[name] = text or getattr(error, name)
    return msgspec.structs.replace(error, **changes)


def _cut(text: str, most_bytes: int) -> str:
    text = text[:most_bytes].encode("utf-8", "replace").decode()
    if _wire_bytes(text) <= most_bytes:
        return text
    return text[: bisect_right(range(len(text)), most_bytes, key=lambda end: _wire_bytes(text[:end] + _CUT)) - 1] + _CUT


def _wire_bytes(text: str) -> int:
    """Each text is sent twice: percent-encoded, and in the base64 of the details."""
    data = text.encode("utf-8", "replace")
    return len(encode_grpc_message(data.decode())) + (4 * len(data) + 2) // 3


def trailers_of(error: ErrorInfo) -> dict[str, str]:
    """The trailing metadata for an error; see the table above."""
    trailers = {"sqlstate": error.sqlstate, "sql-retryable": "true" if error.retryable else "false"}
    if error.position is not None:
        trailers["sql-position"] = str(error.position)
    if error.hint:
        trailers["sql-hint"] = encode_grpc_message(error.hint)
    if error.detail:
        trailers["sql-detail"] = encode_grpc_message(error.detail)
    return trailers


def error_of(failure: GRPCError, trailers: Mapping[str, str | bytes]) -> MyNodeError | None:
    """The typed error in a failed call; None if the failure does not come from a node."""

    def text(name: str) -> str | None:
        value = trailers.get(name)
        return decode_grpc_message(value) if isinstance(value, str) else None

    sqlstate = text("sqlstate")
    if sqlstate is None:
        return None
    return error_from_wire(sqlstate, failure.message or "", hint=text("sql-hint"), detail=text("sql-detail"))


def handler[Request: ProtoMessage, Response: ProtoMessage](
    method: Method[Request, Response], answer: Callable[[Stream[Request, ProtoMessage]], Awaitable[None]]
) -> Handler:
    """Make a grpclib handler for `method` that calls `answer`. Typed errors become statuses, all others INTERNAL."""

    async def handle(stream: Stream[Request, ProtoMessage]) -> None:
        try:
            await answer(stream)
        except MyNodeError as error:
            await _fail(stream, ErrorInfo.of(error))
        except GRPCError:
            raise
        except StreamClosedError:
            log.debug("the caller left before the answer", method=method.route)
        except NotImplementedError as error:
            raise GRPCError(Status.UNIMPLEMENTED, f"{error}") from error  # raised by grpclib for compressed messages
        except Exception as error:
            log.exception("internal error", method=method.route)
            failure = InvariantViolation(f"internal error: {type(error).__name__}: {error}")
            await _fail(stream, ErrorInfo.of(failure))
        finally:
            # A Trio task that finishes just as the caller leaves returns its result, and so hides the cancellation.
            if (task := asyncio.current_task()) is not None and task.cancelling():
                raise asyncio.CancelledError

    return Handler(handle, method.cardinality, method.request, method.response)


async def _fail[Request: ProtoMessage](stream: Stream[Request, ProtoMessage], error: ErrorInfo) -> None:
    error = fitted(error)
    with suppress(StreamClosedError):  # The caller has left.
        await stream.send_trailing_metadata(
            status=status_of(error.sqlstate),
            status_message=error.message,
            status_details=ErrorDetail(
                sqlstate=error.sqlstate,
                position=error.position or 0,
                hint=error.hint or "",
                detail=error.detail or "",
                retryable=error.retryable,
            ),
            metadata=trailers_of(error),
        )
