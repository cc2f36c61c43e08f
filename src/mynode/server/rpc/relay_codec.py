"""Encodes the messages of a relay (`session.relay`). A `SessionFrame.batch` is a msgpack array of tagged arrays.

The classes here are the layout of those messages that hold SQL values or types. These are nested as bytes:

| part       | bytes                                                                                                  |
|------------|--------------------------------------------------------------------------------------------------------|
| rows       | a msgpack array of arrays of values (`values.packing`)                                                 |
| records    | for a proxy, instead of many rows: one such array for each row, which it need not decode               |
| columns    | from a node: [[name, type name, type or nil], …] and their origins; to a node: [[name, type name, oid]] |

A proxy writes values in PostgreSQL's formats, for which it needs more than MyNode's own clients get. So its relay has
more extension types, from 100 on (`_EXACT`): for types, and for values whose Python class says how they are shown. Only
nodes send them. Decoding raises `ProtocolViolationError` for a malformed frame.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import fields
from itertools import chain
from operator import attrgetter
from typing import Annotated, Any, Final, TypeAlias, assert_never

import msgpack
import msgspec
from msgspec import Meta

from mynode.base.caches import Cache, cached
from mynode.base.errors import MyNodeError, ProtocolViolationError
from mynode.base.frozen import Frozen, replace
from mynode.base.ids import Natural
from mynode.base.limits import MAX_PARAMETERS, MAX_SESSION_STATE_BYTES, MIB
from mynode.base.progress import CopyProgress
from mynode.base.sql_errors import InvalidParameterValueError, NumericOutOfRangeError, ProgramLimitExceededError
from mynode.relation.records import StoredRows, decode_record, decode_records
from mynode.server.rpc.batches import MAX_REQUEST_BYTES
from mynode.server.rpc.parameters import MAX_NUMBER, VALUE_TYPES, check_parameters
from mynode.server.rpc.unpacking import unpack_items
from mynode.session.api import (
    CancelRequest,
    CloseRequest,
    ColumnInfo,
    Completion,
    ErrorInfo,
    Move,
    Notice,
    Portal,
    Row,
    StatementReply,
    StatementRequest,
    Trail,
    TransactionStatus,
    origins_of,
)
from mynode.session.relay import (
    Added,
    Context,
    Credit,
    Gone,
    Holding,
    Id,
    Leave,
    LoggedIn,
    LogIn,
    NamesUpdate,
    Ping,
    Pong,
    Prepared,
    RelayReply,
    RelayRequest,
    StrangerLogsIn,
    Told,
)
from mynode.session.signals import Signal
from mynode.sql.runtime.result import TableColumns
from mynode.values.arrays import Bounded, Vector, with_bounds
from mynode.values.documents import Json, Jsonb
from mynode.values.packing import JSON_CODE, JSONB_CODE, pack, pack_rows, pack_value, unpack_stored, unpack_value
from mynode.values.padding import Padded, padded_to
from mynode.values.records import Record
from mynode.values.text import Real, parse_text
from mynode.values.types import JSON, JSONB, UNKNOWN, Category, Collating, Domain, ObjectId, SqlType, type_of_oid

_TYPE: Final = 100
_EXACT: Final[Sequence[tuple[type, Callable[[Any], object], Callable[[Any], object]]]] = (
    (ObjectId, attrgetter("oid", "name"), lambda parts: ObjectId(*parts)),
    (Record, attrgetter("names", "values"), lambda parts: Record(*parts)),
    (Vector, list, Vector),
    (Bounded, lambda array: (tuple(array), array.lower), lambda parts: with_bounds(*parts)),
    (Real, float, Real),
    (Padded, lambda text: (text.width, str.__str__(text)), lambda parts: padded_to(*parts)),
)
"""For the codes after `_TYPE`: a class, what takes a value apart, and what puts it together."""
_CODES: Final = {kind: (code, parts) for code, (kind, parts, _) in enumerate(_EXACT, _TYPE + 1)}
_TYPE_FIELDS: Final = [each.name for each in fields(SqlType) if each.init]
_PLAIN: Final = frozenset((type(None), bool, int, float, str))
_PARAMETER_TYPES: Final = VALUE_TYPES | {Json, Jsonb}
_STORED: Final = _PARAMETER_TYPES - {tuple}
"""A record keeps all of such a value."""
_MANY_ROWS: Final = 64
_Plain: TypeAlias = Annotated[int, Meta(ge=-MAX_NUMBER - 1, le=MAX_NUMBER)] | str | float | bool | None
_Types: TypeAlias = Annotated[tuple[str | None, ...], Meta(max_length=MAX_PARAMETERS)]
_Columns: TypeAlias = tuple[ColumnInfo, ...]


class _Unusual(Frozen):
    """The fields that most requests lack. `rows` has all rows of parameters, unless they are one of plain values."""

    rows: bytes
    is_retry: bool
    state: Annotated[bytes, Meta(max_length=MAX_SESSION_STATE_BYTES)] | None
    declared: _Types | None
    at_start: bool
    is_bulk: bool
    draws: bytes | None
    move: Move | None


class _Statement(Frozen, tag=0):
    session_id: Id
    sequence: Natural
    sql: str
    parameters: Annotated[tuple[_Plain, ...], Meta(max_length=MAX_PARAMETERS)]
    timeout_ms: Natural
    floor: Natural
    transaction: Natural | None
    portal: Portal | None
    parameter_types: _Types
    runs_ahead: bool
    known_columns: bytes
    unusual: _Unusual | None


class _Cancel(Frozen, tag=1):
    session_id: Id
    sequence: Natural


class _Close(Frozen, tag=2):
    session_id: Id


class _Names(Frozen, tag=3):
    session_id: Id
    statements: list[tuple[str, tuple[str, str, tuple[Natural, ...], bool, bytes] | None]]
    portals: list[tuple[str, int]]
    binds: Natural
    copy: CopyProgress | None


class _Reply(Frozen, tag=0):
    session_id: bytes
    sequence: int
    version: int
    columns: bytes | None
    rows: bytes | list[bytes]
    completion: Completion | None
    error: ErrorInfo | None
    transaction: TransactionStatus | None
    state: bytes | None
    timeout_ms: int | None
    parameter_types: bytes | None
    is_of_write: bool
    trail: Trail | None


class _Context(Frozen, tag=1):
    session_id: bytes
    reported: dict[str, str] | None
    is_superuser: bool
    cursors: tuple[str, ...]
    added: list[tuple[str, str, str, bytes, bytes]]
    deallocated: tuple[str, ...]
    closed: tuple[str, ...]


_encode: Final = msgspec.msgpack.Encoder().encode
_REQUESTS: Final = msgspec.msgpack.Decoder(
    list[_Statement | _Cancel | _Close | _Names | Ping | LogIn | StrangerLogsIn | Leave | Credit | Holding]
)
_REPLIES: Final = msgspec.msgpack.Decoder(list[_Reply | _Context | Pong | LoggedIn | Gone | Told])
_KNOWN: Final = msgspec.msgpack.Decoder(list[tuple[str, str, Natural]])


# --- values and types -------------------------------------------------------------------------------------------------


def _exactly(value: object) -> object:
    """With `strict_types`, msgpack calls this for tuples too, and for all subclasses of the types that it knows."""
    if (found := _CODES.get(type(value))) is not None:
        return msgpack.ExtType(found[0], _pack_exactly(found[1](value)))
    match value:
        case tuple() | list():
            return list(value)
        case str():
            return str.__str__(value)
        case SqlType() if value is UNKNOWN or type_of_oid(value.oid) is value:
            return msgpack.ExtType(_TYPE, _pack_exactly(value.oid))
        case SqlType():
            return msgpack.ExtType(_TYPE, _pack_exactly([getattr(value, name) for name in _TYPE_FIELDS]))
        case Category():
            return value.value
    return pack_value(value)


def _pack_exactly(item: object) -> bytes:
    packed: bytes = msgpack.packb(item, default=_exactly, strict_types=True)
    return packed


def _extension(code: int, data: bytes) -> object:
    if code < _TYPE:
        return unpack_stored(code, data)
    return _type(data) if code == _TYPE else _EXACT[code - _TYPE - 1][2](_unpack(data))


def _unpack(data: bytes) -> Any:
    return msgpack.unpackb(data, use_list=False, ext_hook=_extension)


@cached(12)
def _type(data: bytes) -> SqlType:
    if isinstance(found := _unpack(data), int):
        return type_of_oid(found) or UNKNOWN
    given: dict[str, Any] = dict(zip(_TYPE_FIELDS, found, strict=False))
    collation, domain = given["collation"], given["domain"]
    given |= {"collation": collation and Collating(*collation), "domain": domain and Domain(*domain)}
    given["category"] = Category(given["category"])
    return SqlType(**given)


@cached(12, len)
def _columns(data: bytes) -> _Columns:
    """The same object for the same bytes, by which the proxy's codecs recognize a result."""
    described, origins = _unpack(data)
    columns = TableColumns(ColumnInfo(*each) for each in described)
    columns.origins = origins
    return columns


def _pack_columns(columns: _Columns) -> bytes:
    return _pack_exactly(([(each.name, each.type_name, each.type) for each in columns], origins_of(columns)))


def _pack_names(columns: _Columns) -> bytes:
    return _pack_columns(tuple(ColumnInfo(each.name, each.type_name) for each in columns))


@cached(12, len)
def _known(data: bytes) -> _Columns:
    """Columns that a node only compares with its own. A user's type needs no more than its oid for that."""
    return tuple(ColumnInfo(name, text, SqlType(text, oid) if oid else None) for name, text, oid in _KNOWN.decode(data))


def _pack_known(columns: _Columns) -> bytes:
    return _encode([(each.name, each.type_name, each.type.base.oid if each.type else 0) for each in columns])


class _ByIdentity:
    """Remembers the bytes of the columns of recent statements. Hashing the columns would take as long as packing."""

    def __init__(self, pack_columns: Callable[[_Columns], bytes]) -> None:
        self._pack = pack_columns
        self._known: Cache[int, tuple[_Columns, bytes]] = Cache(8)

    def packed(self, columns: _Columns) -> bytes:
        if (found := self._known.get(id(columns))) is None:
            found = columns, self._pack(columns)
            self._known.put(id(columns), len(found[1]), found)
        return found[1]


# --- the client's end -------------------------------------------------------------------------------------------------


class ClientCodec:
    """Encodes requests and decodes replies."""

    def __init__(self) -> None:
        self._columns = _ByIdentity(_pack_known)

    def encode(self, request: RelayRequest) -> bytes:
        """An item of a batch. Raises a `SqlError` for invalid parameters, or if it does not fit a frame."""
        try:
            encoded = _encode(self._statement(request) if type(request) is StatementRequest else self._other(request))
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

    def _statement(self, each: StatementRequest) -> _Statement:
        is_plain = not each.more and _PLAIN.issuperset(map(type, each.parameters))
        plain: tuple[Any, ...] = each.parameters if is_plain else ()
        rows = b"" if is_plain else pack((each.parameters, *each.more))
        unusual = (rows, each.is_retry, each.state, each.declared, each.at_start, each.is_bulk, each.draws, each.move)
        return _Statement(
            each.session_id,
            each.sequence,
            each.sql,
            plain,
            each.timeout_ms,
            each.floor,
            each.transaction,
            each.portal,
            each.parameter_types,
            each.runs_ahead,
            self._columns.packed(each.known_columns) if each.known_columns else b"",
            None if unusual == _USUAL else _Unusual(*unusual),
        )

    def _prepared(self, it: Prepared) -> tuple[str, str, tuple[int, ...], bool, bytes]:
        return it.whole, it.text, it.oids, it.is_from_sql, self._columns.packed(it.columns)

    def _other(self, request: RelayRequest) -> object:
        match request:
            case CancelRequest(session_id, sequence):
                return _Cancel(session_id, sequence)
            case CloseRequest(session_id):
                return _Close(session_id)
            case NamesUpdate(session_id, statements, portals, binds, copy):
                packed = [(name, None if it is None else self._prepared(it)) for name, it in statements.items()]
                return _Names(session_id, packed, list(portals.items()), binds, copy)
        return request

    def decode(self, batch: bytes) -> list[RelayReply]:
        """The replies of one frame, in order."""
        try:
            return [_reply(each) if type(each) is _Reply else _other_reply(each) for each in _REPLIES.decode(batch)]
        except (ValueError, TypeError, msgpack.UnpackException) as error:
            raise ProtocolViolationError(f"a frame of a relay is malformed: {error}") from error


_USUAL: Final = (b"", False, None, None, False, False, None, None)


def _reply(sent: _Reply) -> StatementReply:
    return StatementReply(
        sent.session_id,
        sent.sequence,
        sent.version,
        None if sent.columns is None else _columns(sent.columns),
        _stored_rows(sent.rows) if isinstance(sent.rows, list) else _unpack(sent.rows) if sent.rows else (),
        sent.completion,
        sent.error,
        sent.transaction,
        sent.state,
        sent.timeout_ms,
        None if sent.parameter_types is None else _unpack(sent.parameter_types),
        None,
        sent.is_of_write,
        sent.trail,
    )


def _stored_rows(records: list[bytes]) -> StoredRows:
    return StoredRows(records, range(len(decode_record(records[0]))), decode_records)


def _other_reply(sent: Any) -> RelayReply:
    if isinstance(sent, _Context):
        added = tuple(Added(*each[:3], _unpack(each[3]), _columns(each[4])) for each in sent.added)
        known = sent.session_id, sent.reported, sent.is_superuser, sent.cursors
        return Context(*known, added, sent.deallocated, sent.closed)
    reply: RelayReply = sent
    return reply


# --- the node's end ---------------------------------------------------------------------------------------------------


class _Addressed(msgspec.Struct, array_like=True):
    """The beginning of any request."""

    tag: int
    subject: Any = None


_ITEMS: Final = msgspec.msgpack.Decoder(list[msgspec.Raw])
_ADDRESSES: Final = msgspec.msgpack.Decoder(list[_Addressed])
_FOR_SESSIONS: Final = {kind.__struct_config__.tag for kind in (_Statement, _Cancel, _Close, _Names, Leave, Credit)}


def addressed_items(batch: bytes | memoryview) -> list[tuple[bytes | None, bool, bytes]]:
    """For each request of a batch: its session or None, whether it is a statement, and its bytes."""
    try:
        pairs = zip(_ADDRESSES.decode(batch), _ITEMS.decode(batch), strict=True)
    except ValueError as error:
        raise ProtocolViolationError(f"a frame of a relay is malformed: {error}") from error
    return [
        (it.subject if it.tag in _FOR_SESSIONS and type(it.subject) is bytes else None, not it.tag, bytes(item))
        for it, item in pairs
    ]


def encode_gone(session: bytes) -> bytes:
    """A `Gone` as an item of a batch."""
    return _encode(Gone(session))


class NodeCodec:
    """Decodes requests and encodes replies.

    Args:
        refuse: answers a statement whose parameters are invalid. The other sessions of the stream must not suffer.
    """

    def __init__(self, *, is_for_proxy: bool, refuse: Callable[[StatementRequest, MyNodeError], None]) -> None:
        self._is_for_proxy, self._refuse = is_for_proxy, refuse
        self._columns = _ByIdentity(self._pack_for_proxy if is_for_proxy else _pack_names)
        self._sent: Cache[bytes, _Columns] = Cache()
        """The columns of recent results, by the bytes with which they come back. A session compares by identity."""
        self._packer = self._new_packer()

    def _pack_for_proxy(self, columns: _Columns) -> bytes:
        self._sent.put(known := _pack_known(columns), len(known), columns)
        return _pack_columns(columns)

    def _new_packer(self) -> msgpack.Packer:
        return msgpack.Packer(default=_exactly if self._is_for_proxy else pack_value, strict_types=self._is_for_proxy)

    def decode(self, batch: bytes | memoryview) -> list[RelayRequest]:
        """The requests of one frame, in order."""
        requests: list[RelayRequest] = []
        try:
            for sent in _REQUESTS.decode(batch):
                if type(sent) is not _Statement:
                    requests.append(_other_request(sent))
                    continue
                request = StatementRequest(
                    sent.session_id,
                    sent.sequence,
                    sent.sql,
                    sent.parameters,
                    sent.timeout_ms,
                    False,
                    sent.floor,
                    None,
                    sent.transaction,
                    (),
                    None,
                    sent.portal,
                    sent.parameter_types,
                    sent.runs_ahead,
                    (self._sent.get(known) or _known(known)) if (known := sent.known_columns) else (),
                    False,
                    self._is_for_proxy,
                )
                try:
                    requests.append(request if sent.unusual is None else _with_unusual(request, sent.unusual))
                except MyNodeError as error:
                    self._refuse(request, error)
        except ValueError as error:
            raise ProtocolViolationError(f"a frame of a relay is malformed: {error}") from error
        return requests

    def encode(self, replies: Sequence[RelayReply]) -> list[bytes]:
        """Each reply as an item of a batch."""
        items: list[bytes] = []
        for each in replies:
            try:
                items.append(_encode(self._reply(each) if type(each) is StatementReply else _other_item(each)))
            except (TypeError, ValueError, OverflowError) as error:
                why = ProtocolViolationError(f"a result cannot be sent: {error}")
                items.append(_encode(Told(getattr(each, "session_id", b""), Signal.ending(why))))
        return items

    def _reply(self, reply: StatementReply) -> _Reply:
        completion = reply.completion
        if not self._is_for_proxy and completion is not None and completion.notices:
            completion = replace(completion, notices=tuple(map(_without_hint, completion.notices)))
        return _Reply(
            reply.session_id,
            reply.sequence,
            reply.version,
            None if reply.columns is None else self._columns.packed(reply.columns),
            self._rows(reply.rows) if reply.rows else b"",
            completion,
            reply.error,
            reply.transaction,
            None if self._is_for_proxy else reply.state,
            reply.timeout_ms,
            None if reply.parameter_types is None else _pack_exactly(reply.parameter_types),
            reply.is_of_write,
            reply.trail,
        )

    def _rows(self, rows: Sequence[Row]) -> bytes | list[bytes]:
        if len(rows) >= _MANY_ROWS and self._is_for_proxy and (records := _records(rows)):
            return records
        packed: bytes = self._packer.pack(list(map(list, rows)))
        if len(packed) > MIB:  # Its buffer never shrinks.
            self._packer = self._new_packer()
        return packed


def _records(rows: Sequence[Row]) -> list[bytes] | None:
    """None if only `_exactly` can pack the rows."""
    if type(rows) is StoredRows and (records := rows.packed()) is not None:
        return list(records)
    is_stored = rows[0] and _STORED.issuperset(map(type, chain.from_iterable(rows)))
    return pack_rows(list(zip(*rows, strict=True))) if is_stored else None


def _without_hint(notice: Notice) -> Notice:
    """MyNode's own clients find the hint in the detail."""
    return replace(notice, detail=notice.packed()[3], hint=None)


def _other_item(reply: RelayReply) -> object:
    if not isinstance(reply, Context):
        return reply
    added = [(it.name, it.whole, it.sql, _pack_exactly(it.types), _pack_columns(it.columns)) for it in reply.added]
    reported = None if reply.reported is None else dict(reply.reported)
    return _Context(
        reply.session_id, reported, reply.is_superuser, reply.cursors, added, reply.deallocated, reply.closed
    )


def _other_request(
    sent: _Statement | _Cancel | _Close | _Names | Ping | LogIn | StrangerLogsIn | Leave | Credit | Holding,
) -> RelayRequest:
    match sent:
        case _Cancel(session_id, sequence):
            return CancelRequest(session_id, sequence)
        case _Close(session_id):
            return CloseRequest(session_id)
        case _Names(session_id, statements, portals, binds, copy):
            unpacked = {name: it and Prepared(*it[:4], _known(it[4])) for name, it in statements}
            return NamesUpdate(session_id, unpacked, dict(portals), binds, copy)
        case Ping() | LogIn() | Leave() | Credit() | Holding():
            return sent
        case _Statement():
            raise ValueError("a statement was not expected")
        case _:
            assert_never(sent)


def _parameter(code: int, data: bytes) -> object:
    """A client's JSON must be checked. It is sent as such only inside an array."""
    if code in (JSON_CODE, JSONB_CODE):
        return parse_text(data.decode(), JSON if code == JSON_CODE else JSONB)
    return unpack_value(code, data)


def _with_unusual(request: StatementRequest, sent: _Unusual) -> StatementRequest:
    rows: tuple[Row, ...] = (request.parameters,)
    if sent.rows:
        rows = check_parameters(unpack_items(sent.rows, _parameter), _PARAMETER_TYPES)
    return replace(
        request,
        parameters=rows[0],
        more=rows[1:],
        is_retry=sent.is_retry,
        state=sent.state,
        declared=sent.declared,
        at_start=sent.at_start,
        is_bulk=sent.is_bulk,
        draws=sent.draws,
        move=sent.move,
    )
