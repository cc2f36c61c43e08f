"""The messages to a PostgreSQL client. Each function returns the bytes of one message.

| byte  | message                | byte  | message                                  |
|-------|------------------------|-------|------------------------------------------|
| `R`   | authentication         | `1`   | parse complete                           |
| `S`   | a setting's value      | `2`   | bind complete                            |
| `K`   | key for cancelling     | `3`   | close complete                           |
| `Z`   | ready for a query      | `n`   | the statement returns no rows            |
| `T`   | columns                | `s`   | portal suspended at its row limit        |
| `D`   | a row                  | `t`   | types of parameters                      |
| `C`   | command complete       | `G`   | copy in: the client can send data        |
| `I`   | the query was empty    | `H`   | copy out: data follows                   |
| `E`   | error                  | `d`   | data of a copy                           |
| `N`   | notice                 | `c`   | end of the copy                          |
| `V`   | a function's result    |       |                                          |

For example, `command_complete("SELECT 1")` is `C`, 00 00 00 0D, `SELECT 1`, 00.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import lru_cache
from struct import Struct
from typing import Final

from mynode.base.errors import ErrorSubject
from mynode.base.frozen import Frozen
from mynode.server.postgres.requests import PROTOCOL_3_0
from mynode.session.api import RESULT_CHANGED, ErrorInfo, Notice, TransactionStatus
from mynode.session.signals import Notification

_HEADER: Final = Struct("!ci")
_INT32: Final = Struct("!i")
_COLUMN: Final = Struct("!IhIhih")
pack_head: Final = Struct("!ciH").pack
"""The start of a row: its kind, its length, and the number of its values."""
pack_length: Final = _INT32.pack
_STATUS: Final = {
    TransactionStatus.IDLE: b"I",
    TransactionStatus.OPEN: b"T",
    TransactionStatus.FAILED: b"E",
}


class WireColumn(Frozen):
    """A column in the message `T`.

    Attributes:
        type_size: the size of a value in bytes; -1 if it varies.
        modifier: PostgreSQL's `atttypmod`; -1 for none.
        is_binary: whether its values are sent in the binary format.
        table: the oid of the column's table; 0 for an expression.
        number: the column's number in this table; 0 for an expression.
    """

    name: str
    type: int
    type_size: int = -1
    modifier: int = -1
    is_binary: bool = False
    table: int = 0
    number: int = 0


def message(kind: bytes, body: bytes = b"") -> bytes:
    """A message of this kind, with its length."""
    return _HEADER.pack(kind, len(body) + 4) + body


def function_result(value: bytes | None) -> bytes:
    """The reply to a `FunctionCall`."""
    return message(b"V", _INT32.pack(-1) if value is None else _INT32.pack(len(value)) + value)


def _text(text: str) -> bytes:
    return text.encode() + b"\0"


# --- opening ---------------------------------------------------------------------------------------------------------

AUTHENTICATED: Final = message(b"R", _INT32.pack(0))


def sasl_mechanisms(*names: str) -> bytes:
    """Asks the client to authenticate with one of these SASL mechanisms."""
    return message(b"R", _INT32.pack(10) + b"".join(map(_text, names)) + b"\0")


def sasl_continue(text: str) -> bytes:
    """An intermediate message of the SASL exchange."""
    return message(b"R", _INT32.pack(11) + text.encode())


def sasl_final(text: str) -> bytes:
    """The last message of the SASL exchange."""
    return message(b"R", _INT32.pack(12) + text.encode())


PARSED: Final = message(b"1")
BOUND: Final = message(b"2")
CLOSED: Final = message(b"3")
NO_ROWS: Final = message(b"n")
SUSPENDED: Final = message(b"s")
EMPTY_QUERY: Final = message(b"I")
COPY_DONE: Final = message(b"c")
ENCRYPTION: Final = b"S"
NO_ENCRYPTION: Final = b"N"
"""The answers to an `EncryptionRequest`. They are one byte, not a message."""


def setting(name: str, value: str) -> bytes:
    """`S`: the value of a setting."""
    return message(b"S", _text(name) + _text(value))


def cancel_key(process_id: int, secret: int) -> bytes:
    """`K`: the key with which the client can cancel its statements."""
    return message(b"K", _INT32.pack(process_id) + _INT32.pack(secret))


def lower_version(unknown_options: Sequence[str]) -> bytes:
    """`v`: for a client of a later version 3.x. The server uses 3.0, and does not know these protocol options."""
    options = b"".join(map(_text, unknown_options))
    return message(b"v", _INT32.pack(PROTOCOL_3_0) + _INT32.pack(len(unknown_options)) + options)


READY: Final = {status: message(b"Z", letter) for status, letter in _STATUS.items()}
"""`Z`: the client can send the next query."""


# --- results ---------------------------------------------------------------------------------------------------------


def columns(found: Sequence[WireColumn]) -> bytes:
    """`T`: the columns of a result."""
    parts = [len(found).to_bytes(2, "big")]
    for column in found:
        parts.append(_text(column.name))
        parts.append(
            _COLUMN.pack(
                column.table, column.number, column.type, column.type_size, column.modifier, int(column.is_binary)
            )
        )
    return message(b"T", b"".join(parts))


def parameter_types(oids: Sequence[int]) -> bytes:
    """`t`: the types of a statement's parameters."""
    return message(b"t", len(oids).to_bytes(2, "big") + b"".join(oid.to_bytes(4, "big") for oid in oids))


@lru_cache(64)
def command_complete(tag: str) -> bytes:
    """`C`: the statement has run. The tag is, for example, `INSERT 0 1`."""
    return message(b"C", _text(tag))


# --- copy ------------------------------------------------------------------------------------------------------------


def copy_in(column_count: int, *, is_binary: bool) -> bytes:
    """`G`: the client can send the data of a COPY FROM."""
    return message(b"G", _copy_format(column_count, is_binary))


def copy_out(column_count: int, *, is_binary: bool) -> bytes:
    """`H`: the data of a COPY TO follows."""
    return message(b"H", _copy_format(column_count, is_binary))


def copy_data(data: bytes) -> bytes:
    """`d`: a piece of COPY data."""
    return message(b"d", data)


def _copy_format(column_count: int, is_binary: bool) -> bytes:
    each = int(is_binary).to_bytes(2, "big")
    return bytes((is_binary,)) + column_count.to_bytes(2, "big") + column_count * each


# --- errors and notices ----------------------------------------------------------------------------------------------


def error(found: ErrorInfo, *, severity: str = "ERROR", where: str | None = None) -> bytes:
    """`E`: an error.

    Args:
        severity: FATAL if the connection ends after it.
        where: the context, such as the line of a COPY.
    """
    subject = found.subject or ErrorSubject(schema=None)
    return b"".join(map(notice, found.notices)) + _report(
        b"E",
        {
            **_first_fields(severity, found.sqlstate, found.message),
            b"D": found.detail or None,
            b"H": found.hint or None,
            b"P": str(found.position) if found.position else None,
            b"W": "\n".join(filter(None, (found.context, where))) or None,
            b"s": subject.schema,
            b"t": subject.table,
            b"c": subject.column,
            b"d": subject.datatype,
            b"n": subject.constraint,
            # asyncpg and pgjdbc prepare a statement again only if the error names this function of PostgreSQL.
            b"R": "RevalidateCachedQuery" if found.message == RESULT_CHANGED else None,
        },
    )


def notification(found: Notification) -> bytes:
    """`A`: a notification on a channel on which the client listens."""
    return message(b"A", b"%b%b\0%b\0" % (found.pid.to_bytes(4, "big"), found.channel.encode(), found.payload.encode()))


def notice(found: Notice) -> bytes:
    """`N`: a notice or a warning."""
    return _report(
        b"N", {**_first_fields(found.severity, found.sqlstate, found.message), b"D": found.detail, b"H": found.hint}
    )


def _first_fields(severity: str, sqlstate: str, text: str) -> dict[bytes, str | None]:
    return {b"S": severity, b"V": severity, b"C": sqlstate, b"M": text}


def _report(kind: bytes, fields: Mapping[bytes, str | None]) -> bytes:
    known = [key + _text(_without_nul(text)) for key, text in fields.items() if text is not None]
    return message(kind, b"".join(known) + b"\0")


def _without_nul(text: str) -> str:
    """The text without NUL, which would end the field, and without characters that are invalid in UTF-8.

    Messages can quote both.
    """
    return text.replace("\0", "\\0").encode(errors="backslashreplace").decode()
