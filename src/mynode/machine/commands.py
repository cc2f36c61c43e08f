"""The commands in the entries of the log, and their encoding.

A command is a msgpack array that begins with a tag:

| tag | command     | other elements                                                         |
|-----|-------------|------------------------------------------------------------------------|
| 1   | transaction | session, sequence, floor, view, reads, writes, result,                 |
|     |             | [parts, staged, taken]                                                 |
| 2   | batch       | view, reads, writes, requests                                          |
| 3   | retain      | session, sequence, floor, entries, result, [age_s]                     |
| 4   | draw        | session, sequence, floor, counter, count                               |
| 5   | part        | writes                                                                 |
| 6   | collect     | [watermark, ranges, tombstones]; see `mvcc.garbage`                    |
| 8   | stage       | staging, number, writes, [encoded]; see `mvcc.overlay`                 |
| 9   | fold        | [most_parts, most_writes]                                              |
| 10  | slot        | view, name, a `mvcc.slots.Slot` or nil                                 |
| 11  | take id     | node, [listed index]; see `mvcc.taken_ids`                             |
| 12  | end ids     | array of unsigned: taken indexes, [node]                               |

| element     | type                                                                                        |
|-------------|---------------------------------------------------------------------------------------------|
| session     | bin, 16 bytes                                                                               |
| sequence    | unsigned, from 1                                                                            |
| floor, view | unsigned: versions                                                                          |
| reads       | array: keys, ranges, present; see `mvcc.readset`                                            |
| keys        | array of bin                                                                                |
| ranges      | array: low (bin), high (bin, or nil: to the end), low, high, …                              |
| present     | array of bin: keys                                                                          |
| writes      | array: key (bin), value (bin, or nil: delete), key, value, …; keys strictly ascending       |
| result      | bin, which the state machine does not interpret                                             |
| parts       | array of unsigned: the indexes of entries; only if there are any                            |
| staged      | array: staging, the number of its entries, array of bin: tables; only if there is one       |
| staging     | unsigned: the index of the first entry of a staged transaction, or 0 in that entry          |
| encoded     | array of bin: parts, see `mvcc.chunks.Part`; if there are any, `writes` is empty            |
| requests    | array, not empty: [session, sequence, floor, result]; sessions strictly ascending           |
| entries     | unsigned, from 1 to `limits.MAX_RETENTION_ENTRIES`; since format 5 also `UNCOUNTED_ENTRIES` |
| counter     | bin: a key                                                                                  |
| count       | unsigned, from 1 to `limits.MAX_COUNTER_BLOCK`                                              |
"""

from __future__ import annotations

from itertools import chain, pairwise
from operator import attrgetter
from typing import Annotated, Final, TypeAlias, assert_never

import msgpack
import msgspec
from msgspec import Meta

from mynode.base.errors import ProgramTooOldError, ProtocolViolationError
from mynode.base.frozen import Frozen
from mynode.base.ids import LogIndex, Natural, NodeId, SessionId, Version
from mynode.base.limits import (
    FOLDED_PARTS,
    MAX_COUNTER_BLOCK,
    MAX_KEY_BYTES,
    MAX_RETENTION_ENTRIES,
    MAX_RETENTION_S,
    MAX_TRANSACTION_BYTES,
    UNCOUNTED_ENTRIES,
)
from mynode.base.sql_errors import ProgramLimitExceededError
from mynode.mvcc import keyspace
from mynode.mvcc.chunks import Part, decode_chunk, in_parts, is_ascending
from mynode.mvcc.garbage import Collection
from mynode.mvcc.readset import ReadSet
from mynode.mvcc.slots import Slot, SlotName
from mynode.mvcc.writeset import Write

_LAST_TAG: Final = 12
_session_of: Final = attrgetter("session")
_Positive: TypeAlias = Annotated[int, Meta(ge=1, le=2**63 - 1)]
_Session: TypeAlias = Annotated[SessionId, Meta(min_length=16, max_length=16)]
_Reads: TypeAlias = tuple[list[bytes], list[bytes | None], list[bytes]]


class Staged(Frozen):
    """The writes that a transaction has sent ahead in `StageCommand`s.

    Attributes:
        staging, entries: the index of the first of these entries, and their number.
        tables: the keys of the locks of their tables, for the gate.
    """

    staging: _Positive
    entries: _Positive
    tables: tuple[bytes, ...]


class TransactionCommand(Frozen):
    """What one transaction read and wrote. Applying the command validates the reads, then performs all writes or none.

    Attributes:
        session, sequence: identify the client's statement, so that a retry finds the first outcome.
        floor: a version that existed before the client first sent the statement, so no attempt at the statement was
            applied at or below `floor`. The client sends the newest version that it knows; see `OutcomeTable`.
        view: the version of the read view that the transaction used.
        reads: what must be unchanged since `view`.
        writes: in key order.
        result: the answer to the client if the transaction commits; the outcome table keeps it.
        parts: the entries with the writes that come before `writes`, in key order.
        staged: its rows and index entries, if it is large. They become visible together with `writes`.
        taken: the index that it has taken as its id, which must not have been ended; or 0.
    """

    session: _Session
    sequence: _Positive
    floor: Version
    view: Version
    reads: ReadSet
    writes: tuple[Write, ...]
    result: bytes
    parts: tuple[LogIndex, ...] = ()
    staged: Staged | None = None
    taken: LogIndex = 0


class Request(Frozen):
    """One statement of a batch; the attributes are as in `TransactionCommand`."""

    session: _Session
    sequence: _Positive
    floor: Version
    result: bytes


class BatchCommand(Frozen):
    """Statements of several sessions that ran one after another as one transaction. All of them are applied, or none.

    Attributes:
        view, reads, writes: as in `TransactionCommand`.
        requests: sorted by session, at most one per session.
    """

    view: Version
    reads: ReadSet
    writes: tuple[Write, ...]
    requests: tuple[Request, ...]


class RetainCommand(Frozen, tag=3, omit_defaults=True):
    """Change how much history is kept; see `mvcc.retention`.

    Attributes:
        session, sequence, floor, result: as in `TransactionCommand`.
        entries: the new length of the history, in log entries.
        age_s: its length in seconds instead, unless this is 0.
    """

    session: _Session
    sequence: _Positive
    floor: Version
    entries: Annotated[int, Meta(ge=1, le=UNCOUNTED_ENTRIES)]
    result: bytes
    age_s: Annotated[int, Meta(ge=0, le=MAX_RETENTION_S)] = 0


class CollectCommand(Frozen, tag=6):
    """Move the watermark and remove garbage. It belongs to no session, because applying it twice does no harm."""

    collection: Collection


class DrawCommand(Frozen, tag=4):
    """Take the next `count` numbers of a counter (`mvcc.counters`). The result is the first number.

    Attributes:
        session, sequence, floor: as in `TransactionCommand`.
        counter: the key of the counter's record, in `keyspace.COUNTERS`.
    """

    session: _Session
    sequence: _Positive
    floor: Version
    counter: Annotated[bytes, Meta(max_length=MAX_KEY_BYTES)]
    count: Annotated[int, Meta(ge=1, le=MAX_COUNTER_BLOCK)]


class PartCommand(Frozen):
    """A part of the writes of a transaction that is too large for one entry. They are not visible yet.

    The `TransactionCommand` that follows names its parts. It performs all writes, or none:

        entry 70    part a = 1, b = 2
        entry 71    part c = 3, d = 4
        entry 74    transaction, reads x, writes e = 5, parts 70 and 71    writes a to e, or conflicts

    If that command never arrives, garbage collection removes the parts.
    """

    writes: tuple[Write, ...]


class StageCommand(Frozen):
    """The next rows, index entries and events of a large transaction. They are not visible yet.

    Attributes:
        staging: the index of the transaction's first entry; 0 in that entry.
        number: how many entries came before it, so that a copy changes nothing.
        parts: in key order, after those of the earlier entries. Without any, the transaction is given up. If the
            first has only the last key of the entry before, it adds a piece to that long value.
    """

    staging: LogIndex
    number: int
    parts: tuple[Part, ...]


class FoldCommand(Frozen, tag=9):
    """Move the next writes of committed large transactions into the tree, if there are any. Anybody may propose it.

    Attributes:
        most_parts: limits the work, which depends on how many leaves the writes are spread over; see `next_fold`.
        most_writes: if the first part has more writes left, only so many of them are folded.
    """

    most_parts: _Positive = FOLDED_PARTS
    most_writes: _Positive | None = None


class SlotCommand(Frozen, tag=10):
    """Create, replace or drop a replication slot, unless it has changed since the view. So a copy changes nothing."""

    view: Natural
    name: SlotName
    slot: Slot | None


class TakeIdCommand(Frozen, tag=11):
    """List the entry's index as the id of a transaction on this node. That of a copy is soon ended.

    It can name a `listed` index instead. That one moves to the node, unless it has been ended.
    """

    node: NodeId
    listed: LogIndex = 0


class EndIdsCommand(Frozen, tag=12):
    """From now on, nothing can commit under these taken indexes.

    It spares those that have moved from their `node` to another one. Entries of format 4 name no node.
    """

    indexes: tuple[LogIndex, ...]
    node: NodeId = 0


Command: TypeAlias = (
    StageCommand
    | FoldCommand
    | TransactionCommand
    | BatchCommand
    | RetainCommand
    | DrawCommand
    | PartCommand
    | CollectCommand
    | SlotCommand
    | TakeIdCommand
    | EndIdsCommand
)


class _FlatTransaction(Frozen, tag=1):
    session: _Session
    sequence: _Positive
    floor: Version
    view: Version
    reads: _Reads
    writes: list[bytes | None]
    result: bytes
    parts: tuple[_Positive, ...] = ()
    staged: Staged | None = None
    taken: Natural = 0


class _FlatBatch(Frozen, tag=2):
    view: Version
    reads: _Reads
    writes: list[bytes | None]
    requests: Annotated[tuple[Request, ...], Meta(min_length=1)]


class _FlatPart(Frozen, tag=5):
    writes: list[bytes | None]


class _FlatStage(Frozen, tag=8):
    staging: Annotated[int, Meta(ge=0, le=2**63 - 1)]
    number: int
    writes: list[bytes | None]
    encoded: tuple[bytes, ...] = ()


_DECODER: Final = msgspec.msgpack.Decoder(
    _FlatTransaction
    | _FlatBatch
    | RetainCommand
    | DrawCommand
    | _FlatPart
    | CollectCommand
    | _FlatStage
    | FoldCommand
    | SlotCommand
    | TakeIdCommand
    | EndIdsCommand
)


def encode_command(command: Command) -> bytes:
    """The payload of an entry with this command.

    Raises:
        ProgramLimitExceededError: the payload would be longer than `limits.MAX_TRANSACTION_BYTES`.
    """
    fields: object
    match command:
        case TransactionCommand(session, sequence, floor, result=result):
            rest = [command.parts, command.staged, command.taken]
            while rest and not rest[-1]:
                rest.pop()
            fields = [1, session, sequence, floor, *_transaction(command), result, *rest]
        case BatchCommand(requests=requests):
            fields = [2, *_transaction(command), requests]
        case StageCommand(staging, number):
            fields = [8, staging, number, (), [part.encoded for part in command.parts]]
        case RetainCommand() | DrawCommand() | CollectCommand() | FoldCommand() | SlotCommand():
            fields = command
        case TakeIdCommand() | EndIdsCommand():
            fields = command
        case PartCommand(writes):
            fields = [5, list(chain.from_iterable(writes))]
        case _:
            assert_never(command)
    encoded = msgspec.msgpack.encode(fields)
    if len(encoded) > MAX_TRANSACTION_BYTES:
        raise ProgramLimitExceededError(
            f"the transaction takes {len(encoded)} bytes, more than {MAX_TRANSACTION_BYTES}",
            hint="Split it into smaller ones.",
        )
    return encoded


def _transaction(command: TransactionCommand | BatchCommand) -> tuple[object, ...]:
    reads = command.reads
    return (
        command.view,
        (list(reads.keys), list(chain.from_iterable(reads.ranges)), list(reads.present)),
        list(chain.from_iterable(command.writes)),
    )


def decode_command(payload: bytes) -> Command:
    """The command in the payload of an entry.

    Raises:
        ProgramTooOldError: it is a command of a newer version.
        ProtocolViolationError: the payload is not a valid command. This depends on its bytes only, so all nodes agree.
    """
    try:
        flat = _DECODER.decode(payload)
    except ValueError as error:
        if _is_newer(payload):
            raise ProgramTooOldError(
                "another node wrote an entry that this version of MyNode cannot read",
                hint="Install the version that the other nodes run, and restart this node.",
            ) from None
        raise ProtocolViolationError(f"the command is malformed: {error}") from error
    match flat:
        case _FlatTransaction():
            reads, writes = _read_set(*flat.reads), _writes(flat.writes)
            rest = flat.result, flat.parts, flat.staged, flat.taken
            return TransactionCommand(flat.session, flat.sequence, flat.floor, flat.view, reads, writes, *rest)
        case _FlatBatch() if is_ascending(list(map(_session_of, flat.requests))):
            return BatchCommand(flat.view, _read_set(*flat.reads), _writes(flat.writes), flat.requests)
        case _FlatPart():
            return PartCommand(_writes(flat.writes))
        case _FlatStage():
            return StageCommand(flat.staging, flat.number, _staged_parts(flat))
        case RetainCommand() if MAX_RETENTION_ENTRIES < flat.entries < UNCOUNTED_ENTRIES:
            raise ProtocolViolationError("the command keeps too many entries")
        case RetainCommand() | CollectCommand() | FoldCommand() | SlotCommand() | TakeIdCommand() | EndIdsCommand():
            return flat
        case DrawCommand() if flat.counter[:1] == keyspace.COUNTERS:
            return flat
    raise ProtocolViolationError("the command names no counter, or its requests are not sorted by session")


def is_bulk_work(payload: bytes) -> bool:
    """Whether this is probably a command that stages, folds or collects, and so takes long to apply."""
    return payload[1:2] in (b"\x06", b"\x08", b"\x09")


def is_staging(payload: bytes) -> bool:
    """Whether this is certainly a `StageCommand`, or invalid. Such a command takes long to decode."""
    return payload.startswith(b"\x95\x08")


def _staged_parts(flat: _FlatStage) -> tuple[Part, ...]:
    keys = _written_keys(flat.writes)
    if not all(map(keyspace.is_of_table, keys[:1] + keys[-1:])):
        raise ProtocolViolationError("only rows and index entries can be staged")
    parts = (*in_parts([(keys, flat.writes[1::2])]), *map(_staged_part, flat.encoded))
    if any(earlier.last >= later.first for earlier, later in pairwise(parts)):
        raise ProtocolViolationError("the command's keys are not in ascending order")
    return parts


def _staged_part(encoded: bytes) -> Part:
    try:
        keys, values = decode_chunk(encoded)
    except ValueError as error:
        raise ProtocolViolationError(f"the command is malformed: {error}") from error
    tables = {key[: keyspace.TABLE_BYTES] for key in keys[:1] + keys[-1:]}
    if len(tables) != 1 or not (keyspace.is_of_table(keys[0]) or tables == {keyspace.EVENTS}):
        raise ProtocolViolationError("a part must have rows or index entries of one table, or events")
    if len(keys) != len(values) or not is_ascending(keys):
        raise ProtocolViolationError("a part must have ascending keys, and a value for each")
    return Part(keys[0], keys[-1], len(keys), encoded)


def _is_newer(payload: bytes) -> bool:
    """Whether the payload is an array that begins with a tag which this version does not have."""
    try:
        fields = msgpack.unpackb(payload)
    except ValueError, TypeError, msgpack.UnpackException:
        return False
    return type(fields) is list and bool(fields) and type(fields[0]) is int and fields[0] > _LAST_TAG


def _read_set(keys: list[bytes], ranges: list[bytes | None], present: list[bytes]) -> ReadSet:
    pairs = list(zip(_keys(ranges), ranges[1::2], strict=True)) if ranges else []
    return ReadSet(dict.fromkeys(keys), pairs, dict.fromkeys(present) if present else {})


def _writes(flat: list[bytes | None]) -> tuple[Write, ...]:
    return tuple(zip(_written_keys(flat), flat[1::2], strict=True))


def _written_keys(flat: list[bytes | None]) -> list[bytes]:
    keys = _keys(flat)
    if keys and not (keys[0] >= keyspace.CATALOG and keys[-1] < keyspace.MACHINE and is_ascending(keys)):
        raise ProtocolViolationError(
            "the command's keys are not in ascending order, or belong to the state machine itself"
        )
    return keys


def _keys(flat: list[bytes | None]) -> list[bytes]:
    """The first of each pair of items."""
    keys = [key for key in flat[::2] if key is not None]
    if 2 * len(keys) != len(flat):
        raise ProtocolViolationError("the command has a list that does not consist of pairs with a key")
    return keys
