"""Reads the segments at start, and finds out what a crash left unfinished. Changes nothing on the disk."""

from __future__ import annotations

from itertools import pairwise

from mynode.base.disk import Disk
from mynode.base.errors import CorruptionError
from mynode.base.ids import LogIndex
from mynode.raft.effects import HardState
from mynode.storage.raft_log.format import (
    HEADER_BYTES,
    PREVIOUS_FORMAT,
    SEAL_BYTES,
    Change,
    Cut,
    SegmentHeader,
    anything_valid_after,
    batch_end,
    decode_batch,
    decode_header,
    is_closing_seal,
    is_seal,
    segment_name,
    segment_sequence,
)
from mynode.storage.raft_log.index import LogIndexTable, SegmentIndex


def recover(disk: Disk) -> Recovered | None:
    """The content of the log in `disk`; None if there are no segments.

    Raises:
        CorruptionError: something that was durable is damaged or missing.
    """
    sequences = _sequences(disk)
    if not sequences:
        return None
    begin = _newest_beginning(disk, sequences)
    obsolete, sequences = sequences[:begin], sequences[begin:]
    for earlier, later in pairwise(sequences):
        if later != earlier + 1:
            raise _missing(earlier + 1)
    recovered: Recovered | None = None
    for sequence in sequences:
        data = _read_file(disk, segment_name(sequence))
        header = decode_header(data, sequence)
        if recovered is None:
            recovered = Recovered(header, [segment_name(sequence) for sequence in obsolete])
        else:
            recovered.begin_segment(header)
        recovered.read_batches(data, is_newest=sequence == sequences[-1])
    return recovered


def _newest_beginning(disk: Disk, sequences: list[int]) -> int:
    """Where in `sequences` the log begins: at the newest segment that begins anew, else at the first."""
    for number in range(len(sequences) - 1, 0, -1):
        if _read_header(disk, sequences[number]).begins_anew:
            return number
    return 0


def has_previous_format(disk: Disk) -> bool:
    """Whether the newest segment has the previous format. Raises `CorruptionError` if its header is damaged."""
    sequences = _sequences(disk)
    return bool(sequences) and _read_header(disk, sequences[-1]).format == PREVIOUS_FORMAT


def _sequences(disk: Disk) -> list[int]:
    return sorted(found for name in disk.list() if (found := segment_sequence(name)) is not None)


def _read_header(disk: Disk, sequence: int) -> SegmentHeader:
    file = disk.open(segment_name(sequence))
    try:
        return decode_header(file.read(0, HEADER_BYTES), sequence)
    finally:
        file.close()


def _read_file(disk: Disk, name: str) -> bytes:
    file = disk.open(name)
    try:
        return file.read(0, file.size())
    finally:
        file.close()


def _is_blank(data: bytes, offset: int) -> bool:
    """Whether the rest of a segment is zeros, reserved for batches. The next header reveals a zeroed batch."""
    return not data[offset:].strip(b"\0")


def _missing(sequence: int) -> CorruptionError:
    return CorruptionError("this segment of the raft log is missing", file=segment_name(sequence), offset=0)


class Recovered:
    """The content of the log, as far as it has been read.

    Attributes:
        index: the index of all entries. The next batch goes to `size_bytes` of its newest segment.
        hard_state: the newest term and vote.
        unsealed: offset and bytes of the newest batch if it has no seal, as then it may be in the page cache only.
        is_torn: the newest segment ends with a batch that a crash interrupted.
        configs: the indexes of the entries that hold a configuration, ascending.
        obsolete: the names of segments that a snapshot has replaced; a crash kept them from being deleted.
    """

    def __init__(self, header: SegmentHeader, obsolete: list[str]) -> None:
        self.obsolete = obsolete
        self.index = LogIndexTable(_segment_index(header), header.term_before)
        self.hard_state = header.hard_state
        self.unsealed: tuple[int, bytes] | None = None
        self.is_torn = False
        self.configs: list[LogIndex] = []

    def begin_segment(self, header: SegmentHeader) -> None:
        """Go on with the next segment, which must begin where the log has ended. Raises `CorruptionError`."""
        index = self.index
        expected = (index.last_index + 1, index.last_term, self.hard_state)
        if (header.first_index, header.term_before, header.hard_state) != expected:
            raise CorruptionError(
                f"the segment begins at entry {header.first_index}, but the previous one ends at {index.last_index}",
                file=segment_name(header.sequence),
                offset=0,
            )
        index.add_segment(_segment_index(header))

    def read_batches(self, data: bytes, *, is_newest: bool) -> None:
        """Read the batches of the segment whose bytes are `data`. Raises `CorruptionError`; see `format`."""
        segment = self.index.segments[-1]
        offset = HEADER_BYTES
        last_start = 0
        end = HEADER_BYTES - SEAL_BYTES
        while offset < len(data):
            found = batch_end(data, offset, segment.salt)
            if found is None:
                if _is_blank(data, offset):
                    break
                if not is_newest or anything_valid_after(data, offset, segment.salt):
                    raise CorruptionError("a synced batch's checksum is wrong", file=segment.name, offset=offset)
                self.is_torn = True
                break
            for change in decode_batch(data, offset, found, segment.name):
                self._apply(change, segment.name, offset)
            last_start, end = offset, found
            offset = end + SEAL_BYTES
        segment.size_bytes = offset
        if is_newest:
            if is_closing_seal(data, end, segment.salt):
                raise _missing(segment.sequence + 1)
            if last_start and not is_seal(data, end, segment.salt):
                self.unsealed = last_start, data[last_start:end]

    def _apply(self, change: Change, file: str, offset: int) -> None:
        if isinstance(change, HardState):
            self.hard_state = change
            return
        problem = self.index.problem_of(change)
        if problem:
            raise CorruptionError(problem, file=file, offset=offset)
        self.index.apply(change)
        if isinstance(change, Cut):
            self.configs = [index for index in self.configs if index < change.first_removed]
        else:
            self.configs += change.configs


def _segment_index(header: SegmentHeader) -> SegmentIndex:
    return SegmentIndex(
        segment_name(header.sequence), header.sequence, header.salt, header.first_index, HEADER_BYTES, header.format
    )
