"""Rewrites segments of the previous format in the current one. Indexes, terms, votes and cuts stay as they are."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import closing

from mynode.base.disk import Disk
from mynode.raft.effects import HardState
from mynode.raft.messages import Entry
from mynode.storage.raft_log.format import (
    FORMAT_VERSION,
    HEADER_BYTES,
    NEW_SUFFIX,
    SEAL_BYTES,
    BatchEncoder,
    Cut,
    batch_end,
    decode_batch,
    decode_entry,
    decode_header,
    encode_header,
    encode_seal,
)
from mynode.storage.raft_log.index import SegmentIndex
from mynode.storage.raft_log.recovery import Recovered


def convert_segments(disk: Disk, log: Recovered, convert: Callable[[Entry], Entry]) -> None:
    """Replace each old segment, from the oldest to the newest, by one with converted entries. Raises `DiskError`."""
    for segment in log.index.segments:
        if segment.format == FORMAT_VERSION:
            continue
        with closing(disk.open(segment.name)) as file:
            data = file.read(0, segment.size_bytes)
        converted = b"".join(_converted(data, segment, convert, is_newest=segment is log.index.segments[-1]))
        with closing(disk.create(segment.name + NEW_SUFFIX)) as file:
            file.write(0, converted)
            file.sync()
        disk.rename(segment.name + NEW_SUFFIX, segment.name)
        disk.sync_directory()


def _converted(
    data: bytes, segment: SegmentIndex, convert: Callable[[Entry], Entry], *, is_newest: bool
) -> Iterator[bytes]:
    old = decode_header(data, segment.sequence)
    head, new = encode_header(
        old.sequence, old.first_index, old.term_before, old.hard_state, begins_anew=old.begins_anew
    )
    yield head
    offset = written = HEADER_BYTES
    while (end := batch_end(data, offset, old.salt)) is not None:
        batch = BatchEncoder(new.salt, written)
        for change in decode_batch(data, offset, end, segment.name):
            if isinstance(change, HardState):
                batch.add_hard_state(change)
            elif isinstance(change, Cut):
                batch.add_cut(change)
            else:
                entries = tuple(
                    convert(decode_entry(data, at, length, at, old.salt, segment.name, old.format))
                    for at, length in zip(change.offsets, change.lengths, strict=True)
                )
                batch.add_entries(entries, entries[0].term)
        encoded = batch.finish()
        offset, written = end + SEAL_BYTES, written + len(encoded)
        yield encoded + encode_seal(new.salt, written, closing=not is_newest and offset >= segment.size_bytes)
        written += SEAL_BYTES
