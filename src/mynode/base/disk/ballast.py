"""The ballast: a file without content, which keeps a node's reserve from other programs on the same file system.

The node itself does not notice it. A write that finds the disk full shortens the ballast a little, and is repeated.
So a program that takes every free byte gets hardly any of the reserve. The end of the ballast is left to the raft log,
without which there is no leader.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from contextlib import closing, suppress
from typing import Final

from mynode.base.disk import Disk, File, Space
from mynode.base.errors import DiskFullError
from mynode.base.limits import KIB

BALLAST_FILE: Final = "ballast"
LAST_BYTES: Final = 128 * KIB
"""Only the raft log may use these."""
_STEP_BYTES: Final = 64 * KIB


class BallastedDisk:
    """A `Disk` with a ballast, which its `list` omits and its `space` counts as free. Any thread may use it.

    Args:
        log_prefix: how the names of the raft log's files begin.

    Attributes:
        ballast_bytes: the size of the ballast.
        has_drawn: set when a write finds the disk full. Whoever looks at the space resets it.
    """

    def __init__(self, disk: Disk, log_prefix: str) -> None:
        self._disk = disk
        self._log_prefix = log_prefix
        self._lock = threading.Lock()
        self.has_drawn = False
        self.ballast_bytes = 0
        if BALLAST_FILE in disk.list():
            with closing(disk.open(BALLAST_FILE)) as file:
                self.ballast_bytes = file.size()

    def resize_ballast(self, length: int) -> None:
        """Give the ballast this size, or as much of it as there is room for. Raises `DiskError`."""
        with self._lock, suppress(DiskFullError):
            exists = BALLAST_FILE in self._disk.list()
            with closing((self._disk.open if exists else self._disk.create)(BALLAST_FILE)) as file:
                grows = length > file.size()
                with suppress(DiskFullError):
                    (file.allocate if grows else file.truncate)(length)
                self.ballast_bytes = file.size()
                if grows:  # It must still be there when the node starts after a power loss.
                    file.sync()
            if not exists:
                self._disk.sync_directory()

    def with_room[T](self, name: str, size_bytes: int, write: Callable[[], T]) -> T:
        """Repeat a write to this file that has found the disk full, with more and more of the ballast."""
        self.has_drawn = True
        least = 0 if name.startswith(self._log_prefix) else LAST_BYTES
        while (before := self.ballast_bytes) > least:
            self.resize_ballast(max(least, before - size_bytes - _STEP_BYTES))
            if self.ballast_bytes == before:  # A file system that copies on write needs room even for that.
                break
            with suppress(DiskFullError):
                return write()
        return write()

    # --- the Disk protocol ---

    def space(self) -> Space | None:
        found = self._disk.space()
        return found and Space(found.capacity_bytes, found.free_bytes + self.ballast_bytes)

    def list(self) -> list[str]:
        return [name for name in self._disk.list() if name != BALLAST_FILE]

    def open(self, name: str) -> File:
        return _BallastedFile(self, self._disk.open(name))

    def create(self, name: str) -> File:
        try:
            file = self._disk.create(name)
        except DiskFullError:
            file = self.with_room(name, 0, lambda: self._disk.create(name))
        return _BallastedFile(self, file)

    def rename(self, old: str, new: str) -> None:
        try:
            self._disk.rename(old, new)
        except DiskFullError:
            self.with_room(new, 0, lambda: self._disk.rename(old, new))

    def delete(self, name: str) -> None:
        self._disk.delete(name)

    def sync_directory(self) -> None:
        self._disk.sync_directory()


class _BallastedFile:
    def __init__(self, disk: BallastedDisk, file: File) -> None:
        self._disk = disk
        self._file = file
        self.name = file.name
        self.size, self.read, self.truncate, self.allocate = file.size, file.read, file.truncate, file.allocate
        self.sync, self.close, self.discard = file.sync, file.close, file.discard
        self.punch = file.punch

    def write(self, offset: int, data: bytes) -> None:
        try:
            self._file.write(offset, data)
        except DiskFullError:
            self._disk.with_room(self.name, len(data), lambda: self._file.write(offset, data))
