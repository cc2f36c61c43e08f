"""Receives a snapshot part by part in a side file, then installs it in place of the page file and the raft log.

| file | holds |
|---|---|
| `snapshot-SOURCE-INDEX-TERM.part` | the first parts of a snapshot, sent by node SOURCE, of the state at INDEX |
| `tree.pages.install` | a complete and verified snapshot that is about to replace the page file and the raft log |

The bytes of a snapshot are a page file with one checkpoint (`HeldCheckpoint`). Each part is synced before it is
acknowledged, so after a crash at most the last part is incomplete, and the transfer continues from there. An install
has four steps:

1. Verify the side file: walk the whole tree, check every checksum, and compare the index with the one expected.
2. Rename the side file to `tree.pages.install`. From now on the install will be completed.
3. Reset the raft log, so that it begins after the snapshot's index.
4. Rename `tree.pages.install` to `tree.pages`.

A node that finds `tree.pages.install` when it starts repeats steps 3 and 4 (`finish_install`), which is harmless. So
after a crash at any moment the node has either the old tree with the old log, or the new tree with the new log.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from typing import Final

import google_crc32c

from mynode.base.disk import Disk, File
from mynode.base.errors import CorruptionError, DiskFullError
from mynode.base.ids import LogIndex, NodeId, Term
from mynode.base.limits import SNAPSHOT_CHUNK_BYTES
from mynode.storage.pages.check import check_file
from mynode.storage.pages.format import FILE_NAME, META_PAGES, PAGE_BYTES, LogPoint, decode_meta
from mynode.storage.pages.page_file import PageFile
from mynode.storage.raft_log import RaftLog

INSTALL_NAME: Final = FILE_NAME + ".install"
_PREFIX: Final = "snapshot-"
_SUFFIX: Final = ".part"


def part_checksum(data: bytes) -> int:
    """The checksum that is sent with a part of a snapshot."""
    checksum: int = google_crc32c.value(data)
    return checksum


class IncomingSnapshot:
    """The side file. Make one call at a time; calls block on the disk.

    Invariant: the open file holds the first `_size` bytes of the snapshot that its name identifies, all of them synced.
    """

    def __init__(self, disk: Disk) -> None:
        self._disk = disk
        self._file: File | None = None
        self._size = 0

    def store(self, source: NodeId, index: LogIndex, term: Term, *, offset: int, data: bytes, checksum: int) -> int:
        """Store a part if its checksum is right and it continues what is stored; returns how many bytes are stored.

        Parts of another snapshot, or from another source, are deleted first.

        Raises:
            DiskFullError: there is no room; the parts before this one are still stored.
            DiskError: the disk failed.
        """
        file = self._open(f"{_PREFIX}{source}-{index}-{term}{_SUFFIX}")
        if data and offset == self._size and part_checksum(data) == checksum:
            try:
                file.write(offset, data)
            except DiskFullError:
                file.truncate(offset)
                raise
            file.sync()
            self._size += len(data)
        return self._size

    def _open(self, name: str) -> File:
        if self._file is not None and self._file.name == name:
            return self._file
        names = [found for found in self._disk.list() if is_part(found)]
        self._close()
        for other in names:
            if other != name:
                self._disk.delete(other)
        if name in names:
            file = self._disk.open(name)
            # The last part may be incomplete, or in the page cache only.
            self._size = max(0, (file.size() - SNAPSHOT_CHUNK_BYTES) // PAGE_BYTES * PAGE_BYTES)
            file.truncate(self._size)
        else:
            file = self._disk.create(name)
            self._size = 0
            self._disk.sync_directory()
        self._file = file
        return file

    def prepare_install(self, index: LogIndex, term: Term, membership: bytes) -> None:
        """Steps 1 and 2: verify that the side file is the complete snapshot of the state at `index`, and rename it.

        Args:
            membership: the encoded configuration as of `index`, as the snapshot's sender knows it.

        Raises:
            CorruptionError: the snapshot is damaged or incomplete. It has been deleted; nothing else has changed.
            DiskError: the disk failed or is full.
        """
        file = self._file
        if file is None:
            raise CorruptionError("there is no snapshot to install", file=INSTALL_NAME, offset=0)
        name = file.name
        try:
            _verify(file, index, term, membership)
        except CorruptionError:
            self.discard()
            raise
        self._close()
        self._disk.rename(name, INSTALL_NAME)
        self._disk.sync_directory()

    def discard(self) -> None:
        """Delete what is stored. Raises `DiskError`."""
        self._close()
        for name in self._disk.list():
            if is_part(name):
                self._disk.delete(name)

    def _close(self) -> None:
        if self._file is not None:
            self._file.close()
        self._file, self._size = None, 0


def snapshot_bytes(first_part: bytes) -> int:
    """The size of the snapshot that begins with these bytes; 0 if they do not say."""
    for page in range(META_PAGES):
        with suppress(CorruptionError):  # One of the two metas is empty.
            return decode_meta(first_part[page * PAGE_BYTES : (page + 1) * PAGE_BYTES], page).page_count * PAGE_BYTES
    return 0


def is_part(name: str) -> bool:
    """Whether a file of this name holds parts of an incoming snapshot."""
    return name.startswith(_PREFIX) and name.endswith(_SUFFIX)


def _verify(file: File, index: LogIndex, term: Term, membership: bytes) -> None:
    pages = PageFile(file)
    meta = pages.newest_meta()
    if (meta.applied.index, meta.applied.term) != (index, term):
        raise CorruptionError(f"this is not the snapshot of the state at index {index}", file=file.name, offset=0)
    problems = check_file(pages).problems
    if problems:
        raise problems[0]
    pages.write_meta(replace(meta, applied=LogPoint(index, term, membership)))


def finish_install(disk: Disk, raft_log: RaftLog) -> bool:
    """Steps 3 and 4, if `prepare_install` has renamed a snapshot; returns whether it had.

    Raises:
        CorruptionError: the snapshot is damaged.
        DiskError: the disk failed or is full; a later call can finish the install.
    """
    if INSTALL_NAME not in disk.list():
        return False
    file = disk.open(INSTALL_NAME)
    try:
        applied = PageFile(file).newest_meta().applied
    finally:
        file.close()
    raft_log.reset(applied.index, applied.term)
    disk.rename(INSTALL_NAME, FILE_NAME)
    disk.sync_directory()
    return True
