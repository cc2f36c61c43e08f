"""The raft log's format on disk, and its codec. No I/O.

The log is a sequence of segment files, `raft-0000000001.log` and so on. A segment is a header, then batches. A batch is
what one fsync made durable. Batches are appended to the newest segment and never changed. Integers are little-endian.

| segment header | bytes | |
|---|---|---|
| magic | 8 | `MYNRLOG` and a zero byte |
| crc | 4 | CRC32C of the rest of the header; it is also the segment's salt, see below |
| format | 4 | 3 |
| sequence | 8 | the number in the file's name |
| first index | 8 | the index after the log's last entry at the time when the segment was created |
| term before | 8 | the term of the entry before `first index` |
| term, voted for | 8 + 4 | the hard state at that time; 0 means no vote |
| begins anew | 1 | 1 if a snapshot has replaced the log: all earlier segments are obsolete; else 0 |

| batch | bytes | |
|---|---|---|
| magic | 4 | `RBAT` |
| crc | 4 | CRC32C of length and records, seeded |
| length | 4 | total bytes of the records |
| records | length | one or more |
| seal | 8 | written after the fsync of the batch, see below |

| record | bytes | |
|---|---|---|
| crc | 4 | CRC32C of the rest of the record, seeded |
| length | 4 | bytes of the body |
| type | 1 | 1 hard state, 2 cut, 3 entry |
| body | length | hard state: term 8, voted for 4. cut: first index removed 8, term before it 8. |
| | | entry: kind 1, id length 1, term 8, index 8, time 8, proposal id, payload |

| seal | bytes | |
|---|---|---|
| magic | 4 | `RSEA`, or `RNXT` for the last seal of a segment after which another one exists |
| crc | 4 | CRC32C of the magic, seeded |

A seeded CRC starts from the segment's salt plus the offset of the batch, record or seal. So old bytes of another
segment or offset are not valid here, and neither is a payload that imitates a batch.

**Torn or damaged?** At start, the log must tell a batch that a crash interrupted (nobody relied on it) from a batch
that was acknowledged and is damaged now. The order of writes tells them apart: write batch 1, fsync, write its seal,
write batch 2, fsync, and so on. So anything valid after a batch proves that the batch was synced. The seal is that
proof for the newest batch; nobody waits until it is durable. Suppose that the checksum of batch 3 is wrong:

| the newest segment | batch 3 is | and so |
|---|---|---|
| `1 seal 2 seal 3 0000` | torn by a crash | it is cut off; it was never acknowledged |
| `1 seal 2 seal 3 seal` | damaged | `CorruptionError`; no file is changed |
| `1 seal 2 seal 3 0000 4 seal` | damaged | the same |

(etcd's WAL has a running CRC and no seals; it always treats a bad last record as torn.)

Three cases remain in which damage cannot be recognized, or does no harm:

- The newest batch and its seal are both damaged. The seal is in the page cache right after the fsync, so it survives a
  killed process, and the kernel writes it out within about 30 s. It takes a power loss in that time and a flipped bit
  in this one batch.
- The newest file was shortened to the end of a batch. After a power loss the zeros at its end may be missing anyway, so
  its size proves nothing. If the tree holds an entry that the log lacks, the node does not start.
- Only a seal is damaged: nothing is lost.

**Segments.** A segment may end with zeros, reserved for further batches. A new segment is written under another name,
synced and renamed, so its header is never torn. Then the previous segment gets the seal `RNXT`. If the newest segment
has that seal, the file after it was lost. The header repeats what the log held before, so a segment that lost its last
batches is noticed as well.

**Cuts.** When entries conflict with the leader's, a record `cut` says from which index on they are no longer part of
the log. They stay in the file until their segment is deleted:

    batch 7    entries 4, 5, 6 of term 2               the log ends  4 5 6   (terms 2 2 2)
    batch 8    cut from 5, entry 5 of term 3           the log ends  4 5     (terms 2 3)
"""

from __future__ import annotations

import struct
from array import array
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Final, TypeAlias

import google_crc32c

from mynode.base.errors import CorruptionError
from mynode.base.frozen import Frozen
from mynode.base.ids import LogIndex, Term
from mynode.base.invariant import invariant
from mynode.raft.effects import HardState
from mynode.raft.messages import Entry, EntryKind

FORMAT_VERSION: Final = 3
PREVIOUS_FORMAT: Final = 2
"""Its entries have no time. It can be read, but a node converts it before it appends (`mynode.upgrade`)."""
FILE_PREFIX: Final = "raft-"
FILE_SUFFIX: Final = ".log"
NEW_SUFFIX: Final = ".new"
"""Marks a segment that is still being created. If a crash leaves such a file behind, the next start deletes it."""

_SEGMENT_MAGIC: Final = b"MYNRLOG\0"
_BATCH_MAGIC: Final = b"RBAT"
_SEAL_MAGIC: Final = b"RSEA"
_CLOSING_SEAL_MAGIC: Final = b"RNXT"

_U32: Final = struct.Struct("<I")
_HEADER: Final = struct.Struct("<IQQQQIB")
_HARD_STATE: Final = struct.Struct("<IBQI")
_CUT: Final = struct.Struct("<IBQQ")
_ENTRY: Final = struct.Struct("<IBBBQQQ")
_TIMELESS_ENTRY: Final = struct.Struct("<IBBBQQ")
"""Records without their crc: length, type and the fixed part of the body."""

_TYPE_HARD_STATE: Final = 1
_TYPE_CUT: Final = 2
_TYPE_ENTRY: Final = 3

HEADER_BYTES: Final = len(_SEGMENT_MAGIC) + 4 + _HEADER.size
BATCH_HEAD_BYTES: Final = 12
SEAL_BYTES: Final = 8
_CRC_BYTES: Final = 4
_TYPE_OFFSET: Final = 8
_LENGTH_AND_TYPE_BYTES: Final = 5
_ENTRY_FIXED_BYTES: Final = _CRC_BYTES + _TIMELESS_ENTRY.size
_MASK: Final = 0xFFFF_FFFF

_KINDS: Final = {int(kind): kind for kind in EntryKind}


class SegmentHeader(Frozen):
    """The header of a segment; see the table above. `salt` is its checksum."""

    sequence: int
    first_index: LogIndex
    term_before: Term
    hard_state: HardState
    begins_anew: bool
    salt: int
    format: int = FORMAT_VERSION


class Cut(Frozen):
    """The entries from `first_removed` on are no longer part of the log; the entry before them is of `term_before`."""

    first_removed: LogIndex
    term_before: Term


@dataclass(slots=True)
class EntryBlock:
    """Consecutive entries of one segment: the offset and length of each record, and the terms as runs.

    Attributes:
        term_runs: (first index, term) of each run. The first run may be missing if it has the term of the entry before.
        configs: the indexes of the entries that hold a configuration. Only decoding fills this in.
    """

    first: LogIndex
    offsets: array[int] = field(default_factory=lambda: array("Q"))
    lengths: array[int] = field(default_factory=lambda: array("I"))
    term_runs: list[tuple[LogIndex, Term]] = field(default_factory=list)
    configs: list[LogIndex] = field(default_factory=list)


Change: TypeAlias = HardState | Cut | EntryBlock
"""One change that a batch makes to the log."""


def segment_name(sequence: int) -> str:
    """The file name of a segment."""
    return f"{FILE_PREFIX}{sequence:010d}{FILE_SUFFIX}"


def segment_sequence(name: str) -> int | None:
    """The inverse of `segment_name`; None for a file that is not a segment."""
    if not name.startswith(FILE_PREFIX) or not name.endswith(FILE_SUFFIX):
        return None
    digits = name[len(FILE_PREFIX) : -len(FILE_SUFFIX)]
    return int(digits) if len(digits) >= 10 and digits.isdecimal() else None


def encode_header(
    sequence: int, first_index: LogIndex, term_before: Term, hard_state: HardState, *, begins_anew: bool = False
) -> tuple[bytes, SegmentHeader]:
    """The bytes of a segment's header, and the header itself."""
    voted_for = hard_state.voted_for or 0
    fields = _HEADER.pack(FORMAT_VERSION, sequence, first_index, term_before, hard_state.term, voted_for, begins_anew)
    salt = google_crc32c.value(fields)
    header = SegmentHeader(sequence, first_index, term_before, hard_state, begins_anew, salt)
    return _SEGMENT_MAGIC + _U32.pack(salt) + fields, header


def decode_header(data: bytes, sequence: int) -> SegmentHeader:
    """The header at the beginning of segment number `sequence`.

    Raises:
        CorruptionError: the header is incomplete, damaged, of another format version, or of another segment.
    """
    file = segment_name(sequence)
    fields = data[HEADER_BYTES - _HEADER.size : HEADER_BYTES]
    if data[: len(_SEGMENT_MAGIC)] != _SEGMENT_MAGIC or len(fields) != _HEADER.size:
        raise CorruptionError("this is not the beginning of a raft log segment", file=file, offset=0)
    (salt,) = _U32.unpack_from(data, len(_SEGMENT_MAGIC))
    if google_crc32c.value(fields) != salt:
        raise CorruptionError("the segment header's checksum is wrong", file=file, offset=0)
    version, found, first_index, term_before, term, voted_for, begins_anew = _HEADER.unpack(fields)
    if version not in (PREVIOUS_FORMAT, FORMAT_VERSION):
        raise CorruptionError.of_other_version(version, FORMAT_VERSION, file=file)
    if found != sequence:
        raise CorruptionError(f"the file holds segment {found}", file=file, offset=0)
    hard_state = HardState(term, voted_for or None)
    return SegmentHeader(sequence, first_index, term_before, hard_state, bool(begins_anew), salt, version)


# --- batches --------------------------------------------------------------------------------------------------------


class BatchEncoder:
    """Encodes one batch, which will be written at `offset` of a segment. `changes` lists what the batch does."""

    def __init__(self, salt: int, offset: int) -> None:
        self.changes: list[Change] = []
        self._salt = salt
        self._offset = offset
        self._next = offset + BATCH_HEAD_BYTES
        self._parts: list[bytes] = []

    def add_hard_state(self, state: HardState) -> None:
        """Add a record with the term and vote."""
        self._add(
            _HARD_STATE.pack(
                _HARD_STATE.size - _LENGTH_AND_TYPE_BYTES, _TYPE_HARD_STATE, state.term, state.voted_for or 0
            )
        )
        self.changes.append(state)

    def add_cut(self, cut: Cut) -> None:
        """Add a record that truncates the log."""
        self._add(_CUT.pack(_CUT.size - _LENGTH_AND_TYPE_BYTES, _TYPE_CUT, cut.first_removed, cut.term_before))
        self.changes.append(cut)

    def _add(self, record: bytes) -> None:
        self._parts.append(_U32.pack(google_crc32c.extend((self._salt + self._next) & _MASK, record)))
        self._parts.append(record)
        self._next += _CRC_BYTES + len(record)

    def add_entries(self, entries: tuple[Entry, ...], term_before: Term) -> None:
        """Add consecutive entries; `term_before` is the term of the entry before the first. This is a hot path."""
        block = EntryBlock(entries[0].index)
        pack, pack_crc, extend = _ENTRY.pack, _U32.pack, google_crc32c.extend
        fixed = _ENTRY.size - _LENGTH_AND_TYPE_BYTES
        salt, offset, parts = self._salt, self._next, self._parts
        add_offset, add_length = block.offsets.append, block.lengths.append
        expected, term = block.first, term_before
        for entry in entries:
            proposal_id, payload = entry.proposal_id, entry.payload
            index = entry.index
            if entry.term != term or index != expected:
                invariant(
                    index == expected and entry.term > term, "entries are consecutive, and their terms never decrease"
                )
                term = entry.term
                block.term_runs.append((index, term))
            id_length = len(proposal_id)
            length = fixed + id_length + len(payload)
            head = pack(length, _TYPE_ENTRY, entry.kind, id_length, term, index, entry.time_ms)
            record = head + proposal_id + payload
            parts.append(pack_crc(extend((salt + offset) & _MASK, record)))
            parts.append(record)
            add_offset(offset)
            record_bytes = length + _CRC_BYTES + _LENGTH_AND_TYPE_BYTES
            add_length(record_bytes)
            offset += record_bytes
            expected += 1
        self._next = offset
        self.changes.append(block)

    def finish(self) -> bytes:
        """The bytes of the whole batch, without a seal."""
        length = self._next - self._offset - BATCH_HEAD_BYTES
        content = b"".join([_U32.pack(length), *self._parts])
        crc = google_crc32c.extend((self._salt + self._offset) & _MASK, content)
        return _BATCH_MAGIC + _U32.pack(crc) + content


def batch_end(data: bytes, offset: int, salt: int) -> int | None:
    """Where the batch at `offset` of a segment ends and its seal begins; None if there is no valid batch."""
    if data[offset : offset + 4] != _BATCH_MAGIC or len(data) < offset + BATCH_HEAD_BYTES:
        return None
    crc, length = struct.unpack_from("<II", data, offset + 4)
    end: int = offset + BATCH_HEAD_BYTES + length
    if end > len(data) or google_crc32c.extend((salt + offset) & _MASK, data[offset + 8 : end]) != crc:
        return None
    return end


def decode_batch(data: bytes, offset: int, end: int, file: str) -> list[Change]:
    """The changes of the batch at `offset`, whose checksum `batch_end` has checked.

    Raises:
        CorruptionError: the batch holds records that this version does not know.
    """
    changes: list[Change] = []
    block: EntryBlock | None = None
    term = -1
    offset += BATCH_HEAD_BYTES
    while offset < end:
        if offset + _ENTRY_FIXED_BYTES <= end and data[offset + _TYPE_OFFSET] == _TYPE_ENTRY:
            length, _, kind, _, entry_term, index = _TIMELESS_ENTRY.unpack_from(data, offset + _CRC_BYTES)
            if block is None or index != block.first + len(block.offsets):
                block, term = EntryBlock(index), -1
                changes.append(block)
            if entry_term != term:
                term = entry_term
                block.term_runs.append((index, term))
            if kind == EntryKind.CONFIG:
                block.configs.append(index)
            record_bytes = length + _CRC_BYTES + _LENGTH_AND_TYPE_BYTES
            block.offsets.append(offset)
            block.lengths.append(record_bytes)
        else:
            block = None
            change, record_bytes = _decode_small_record(data, offset, end, file)
            changes.append(change)
        offset += record_bytes
    if offset != end:
        raise CorruptionError("a record is longer than its batch", file=file, offset=end)
    return changes


def _decode_small_record(data: bytes, offset: int, end: int, file: str) -> tuple[HardState | Cut, int]:
    if offset + _CRC_BYTES + _LENGTH_AND_TYPE_BYTES <= end:
        record_type = data[offset + _TYPE_OFFSET]
        if record_type == _TYPE_HARD_STATE and offset + _CRC_BYTES + _HARD_STATE.size <= end:
            _, _, term, voted_for = _HARD_STATE.unpack_from(data, offset + _CRC_BYTES)
            return HardState(term, voted_for or None), _CRC_BYTES + _HARD_STATE.size
        if record_type == _TYPE_CUT and offset + _CRC_BYTES + _CUT.size <= end:
            _, _, first_removed, term_before = _CUT.unpack_from(data, offset + _CRC_BYTES)
            return Cut(first_removed, term_before), _CRC_BYTES + _CUT.size
    raise CorruptionError("the record's type is unknown", file=file, offset=offset)


def decode_entry(
    data: bytes, start: int, length: int, offset: int, salt: int, file: str, format_: int = FORMAT_VERSION
) -> Entry:
    """The entry whose record, of `length` bytes, is at `offset` of a segment and at `start` of `data`.

    Raises:
        CorruptionError: the record's checksum is wrong.
    """
    record = data[start + _CRC_BYTES : start + length]
    if google_crc32c.extend((salt + offset) & _MASK, record) != _U32.unpack_from(data, start)[0]:
        raise CorruptionError("an entry's checksum is wrong", file=file, offset=offset)
    if format_ == PREVIOUS_FORMAT:
        record = record[: _TIMELESS_ENTRY.size] + bytes(8) + record[_TIMELESS_ENTRY.size :]
    _, _, kind, id_length, term, index, time_ms = _ENTRY.unpack_from(record)
    body = _ENTRY.size + id_length
    return Entry(term, index, _KINDS[kind], record[_ENTRY.size : body], record[body:], time_ms)


# --- seals ----------------------------------------------------------------------------------------------------------


def encode_seal(salt: int, offset: int, *, closing: bool = False) -> bytes:
    """The seal at `offset` of a segment; `closing` if another segment follows."""
    magic = _CLOSING_SEAL_MAGIC if closing else _SEAL_MAGIC
    return magic + _U32.pack(google_crc32c.extend((salt + offset) & _MASK, magic))


def is_seal(data: bytes, offset: int, salt: int) -> bool:
    """Whether a valid seal of either kind is at `offset`."""
    return data[offset : offset + SEAL_BYTES] == encode_seal(salt, offset) or is_closing_seal(data, offset, salt)


def is_closing_seal(data: bytes, offset: int, salt: int) -> bool:
    """Whether the seal at `offset` says that another segment follows."""
    return data[offset : offset + SEAL_BYTES] == encode_seal(salt, offset, closing=True)


def anything_valid_after(data: bytes, offset: int, salt: int) -> bool:
    """Whether a valid batch or seal follows `offset`, which proves that the batch at `offset` was synced."""
    return any(
        batch_end(data, found, salt) is not None or is_seal(data, found, salt)
        for magic in (_SEAL_MAGIC, _CLOSING_SEAL_MAGIC, _BATCH_MAGIC)
        for found in _offsets_of(magic, data, offset + 1)
    )


def _offsets_of(magic: bytes, data: bytes, start: int) -> Iterator[int]:
    found = data.find(magic, start)
    while found >= 0:
        yield found
        found = data.find(magic, found + 1)
