"""`Disk`, through which every data file is opened, written, synced and deleted.

`RealDisk` (`disk_real`) is a directory of the operating system. `MemoryDisk` (`disk_memory`) replaces it in tests and
simulations, and loses unsynced data when its power fails. Calls block, so actors run them in a worker thread.

What is durable, and when:

| call | durable after |
|---|---|
| `File.write`, `File.truncate` | `File.sync` of that file |
| `Disk.create`, `Disk.rename`, `Disk.delete` | `Disk.sync_directory` |

A disk is one flat directory, so names contain no slash. Errors are `DiskFullError` (no space left; a part may have been
written) and `DiskError` (everything else). After a failed `sync`, unsynced data may be lost although reads still return
it, and a second sync may report success. So after that error, the file must not be used any more, and it is a plain
`DiskError` even if the cause is a lack of space.
"""

from __future__ import annotations

import errno
from collections.abc import Callable
from typing import Final, Protocol

from mynode.base.errors import DiskError, DiskFullError
from mynode.base.frozen import Frozen

_FULL: Final = frozenset({errno.ENOSPC, errno.EDQUOT, errno.EFBIG})
"""No space left, the user's quota is used up, or the process may write no larger file (`ulimit -f`)."""


class Space(Frozen):
    """The size of a file system, and how much of it this process can still use."""

    capacity_bytes: int
    free_bytes: int


class File(Protocol):
    """An open file. Offsets and lengths are bytes."""

    @property
    def name(self) -> str:
        """The file's name in its directory."""
        ...

    def size(self) -> int:
        """The file's length."""
        ...

    def read(self, offset: int, length: int) -> bytes:
        """`length` bytes from `offset` on; fewer only at the end of the file."""
        ...

    def write(self, offset: int, data: bytes) -> None:
        """Write all of `data`. The file grows as needed, and a gap is filled with zeros."""
        ...

    def truncate(self, length: int) -> None:
        """Shorten the file to `length`, or extend it with zeros."""
        ...

    def allocate(self, length: int) -> None:
        """Extend the file with zeros that take space on the disk, which those of `truncate` need not."""
        ...

    def punch(self, offset: int, length: int) -> bool:
        """Return the space of these bytes to the file system; they then read as zeros. False if it cannot do that."""
        ...

    def sync(self) -> None:
        """Make the content and the size durable."""
        ...

    def close(self) -> None:
        """Close the file without a sync. May be called twice."""
        ...

    def discard(self) -> None:
        """Close a deleted file that nobody else has open. Its space returns gradually. Neither waits nor raises."""
        ...


class Disk(Protocol):
    """A directory of files."""

    def space(self) -> Space | None:
        """None if the file system has no known limit."""
        ...

    def list(self) -> list[str]:
        """The names of all files, sorted."""
        ...

    def open(self, name: str) -> File:
        """Open an existing file for reading and writing."""
        ...

    def create(self, name: str) -> File:
        """Create an empty file and open it. If the file exists, it is emptied."""
        ...

    def rename(self, old: str, new: str) -> None:
        """Rename a file atomically; replaces `new` if it exists."""
        ...

    def delete(self, name: str) -> None:
        """Delete a file."""
        ...

    def sync_directory(self) -> None:
        """Make created, renamed and deleted files durable."""
        ...


def disk_error(error: OSError, action: str, name: str) -> DiskError:
    """The typed error for an error of the operating system, which occurred in an action on the file `name`."""
    reason = error.strerror or type(error).__name__
    if error.errno in _FULL:
        return DiskFullError(f"cannot {action} {name}: {reason}")
    return DiskError(f"cannot {action} {name}: {reason}")


def read_fully(read: Callable[[int, int], bytes], offset: int, length: int) -> bytes:
    """Call `read(offset, length)`, which may return less, until all bytes are read or the file ends."""
    data = read(offset, length)
    if len(data) == length:
        return data
    parts = []
    while data:
        parts.append(data)
        offset += len(data)
        length -= len(data)
        data = read(offset, length) if length else b""
    return b"".join(parts)


def write_fully(write: Callable[[int, memoryview], int], offset: int, data: bytes) -> None:
    """Call `write(offset, data)`, which may write less and returns how much, until everything is written.

    Raises:
        OSError: from `write`; EIO if it writes nothing without an error.
    """
    rest = memoryview(data)
    while rest:
        written = write(offset, rest)
        if written == 0:
            raise OSError(errno.EIO, "nothing was written")
        offset += written
        rest = rest[written:]
