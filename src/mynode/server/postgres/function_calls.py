"""The message `FunctionCall`, with which drivers read and write large objects. It runs as a SELECT."""

from __future__ import annotations

from functools import partial

from mynode.base.errors import ProtocolViolationError
from mynode.base.sql_errors import FeatureNotSupportedError
from mynode.server.postgres import replies
from mynode.server.postgres.formats import bound_types, decoder, shape, spread
from mynode.server.postgres.long_work import in_turns
from mynode.server.postgres.requests import FunctionCall
from mynode.server.postgres.session import PostgresSession
from mynode.session.api import ColumnInfo, Row
from mynode.sql.builtins.large_object_functions import LARGE_OBJECTS


async def call(request: FunctionCall, session: PostgresSession) -> bytes:
    """The reply with the function's result. Raises an `SqlError`, or the errors of `PostgresSession.next_reply`."""
    function = LARGE_OBJECTS.get(request.function)
    if function is None:
        raise FeatureNotSupportedError(
            "fast-path calls are supported only for the functions of large objects", hint="Use SELECT."
        )
    types, count = function.parameters, len(request.values)
    if count != len(types):
        raise ProtocolViolationError(
            f"function call message contains {count} arguments but function requires {len(types)}"
        )
    arguments = tuple(
        None if data is None else decoder(type_, format_)(data)
        for type_, format_, data in zip(types, spread(request.formats, count, "argument"), request.values, strict=True)
    )
    parameters = ", ".join(f"${number}" for number in range(1, count + 1))
    declared = bound_types(tuple(type_.oid for type_ in types))
    session.start(f"SELECT pg_catalog.{function.name}({parameters})", arguments, types=declared)
    rows: list[Row] = []
    while not (reply := await session.next_reply()).is_final:
        rows += reply.rows
    value = [*rows, *reply.rows][0][0]
    (encode,) = shape([ColumnInfo.of(function.name, function.result)], (request.result_format,)).encoders
    length = len(value) if isinstance(value, bytes) else 0
    return replies.function_result(None if value is None else await in_turns(length, partial(encode, value)))
