"""`RealDisk`: a directory of the operating system behind the `Disk` protocol."""

from __future__ import annotations

import ctypes
import errno
import os
import threading
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from functools import cache
from pathlib import Path
from typing import Final

from mynode.base.disk import Space, disk_error, durable, read_fully, write_fully
from mynode.base.errors import DiskError
from mynode.base.limits import FREED_AT_ONCE_BYTES, WRITE_BEHIND_BYTES
from mynode.base.process.forks import keep_from_children
from mynode.base.process.resting import then_rest

_PUNCH_HOLE: Final = 3
"""FALLOC_FL_PUNCH_HOLE, with FALLOC_FL_KEEP_SIZE."""
_REST: Final = 2
"""Between two steps of shortening a file, the disk is left to others for this many times as long."""


@cache
def _fallocate() -> Callable[[int, int, int, int], int] | None:
    """Only Linux has this function, and Python does not offer its modes."""
    call = getattr(ctypes.CDLL(None), "fallocate", None)
    if call is not None:
        call.argtypes = ctypes.c_int, ctypes.c_int, ctypes.c_int64, ctypes.c_int64
    return call


@contextmanager
def _typed_errors(action: str, name: str) -> Iterator[None]:
    """Convert an `OSError`. (Python already repeats calls after EINTR, see PEP 475.)"""
    try:
        yield
    except OSError as error:
        raise disk_error(error, action, name) from error


def _sync_error(error: OSError, name: str) -> DiskError:
    """Never a `DiskFullError`: callers wait for space after that, but a failed sync must not be repeated."""
    return DiskError(disk_error(error, "sync", name).message)


class RealFile:
    """An open file of a `RealDisk`; see `mynode.base.disk.File`. It is closed in forked children."""

    def __init__(self, path: Path, flags: int) -> None:
        self._name = path.name
        self._fd: int | None = None
        self._waiting_bytes = 0
        self._fd = os.open(path, flags | os.O_RDWR | os.O_CLOEXEC, 0o640)
        keep_from_children(self)

    @property
    def name(self) -> str:
        return self._name

    def fileno(self) -> int:
        """The descriptor; -1 once the file is closed."""
        return -1 if self._fd is None else self._fd

    def size(self) -> int:
        with _typed_errors("look at", self._name):
            return os.fstat(self._open_fd()).st_size

    def read(self, offset: int, length: int) -> bytes:
        fd = self._open_fd()
        try:
            data = os.pread(fd, length, offset)
            if len(data) < length:
                data += read_fully(lambda at, count: os.pread(fd, count, at), offset + len(data), length - len(data))
        except OSError as error:
            raise disk_error(error, "read", self._name) from error
        return data

    def write(self, offset: int, data: bytes) -> None:
        fd = self._open_fd()
        try:
            write_fully(lambda at, rest: os.pwrite(fd, rest, at), offset, data)
        except OSError as error:
            raise disk_error(error, "write", self._name) from error
        self._waiting_bytes += len(data)
        if self._waiting_bytes >= WRITE_BEHIND_BYTES:
            self._waiting_bytes = 0
            durable.start_writing(fd)

    def truncate(self, length: int) -> None:
        with _typed_errors("truncate", self._name):
            for step in range(self.size() - FREED_AT_ONCE_BYTES, length, -FREED_AT_ONCE_BYTES):
                with then_rest(_REST):
                    os.ftruncate(self._open_fd(), step)
            os.ftruncate(self._open_fd(), length)

    def allocate(self, length: int) -> None:
        if hasattr(os, "posix_fallocate"):
            try:
                return os.posix_fallocate(self._open_fd(), 0, length)
            except OSError as error:
                if error.errno not in (errno.EOPNOTSUPP, errno.EINVAL):
                    raise disk_error(error, "extend", self._name) from error
        for offset in range(self.size(), length, WRITE_BEHIND_BYTES):
            self.write(offset, bytes(min(WRITE_BEHIND_BYTES, length - offset)))

    def punch(self, offset: int, length: int) -> bool:
        call = _fallocate()
        return call is not None and call(self._open_fd(), _PUNCH_HOLE, offset, length) == 0

    def sync(self) -> None:
        self._waiting_bytes = 0
        try:
            durable.sync_data(self._open_fd())
        except OSError as error:
            raise _sync_error(error, self._name) from error

    def close(self) -> None:
        if self._fd is not None:
            fd, self._fd = self._fd, None
            with _typed_errors("close", self._name):
                os.close(fd)

    def discard(self) -> None:
        with suppress(DiskError, OSError, RuntimeError):  # The last means that no thread can start.
            status = os.fstat(self._open_fd())
            if status.st_size > FREED_AT_ONCE_BYTES and not status.st_nlink:  # An operator may have linked it.
                threading.Thread(target=self._free, name=f"discard {self._name}", daemon=True).start()
                return
        with suppress(DiskError):  # Nobody needs the content.
            self.close()

    def _free(self) -> None:
        with suppress(DiskError), closing(self):  # Closing frees whatever is left.
            self.truncate(0)

    def __del__(self) -> None:
        """When a snapshot replaces the page file, read views still use the old one. It closes with the last view."""
        with suppress(DiskError):
            self.close()

    def _open_fd(self) -> int:
        if self._fd is None:
            raise DiskError(f"{self._name} is closed")
        return self._fd


class RealDisk:
    """The directory `root`, which must exist; see `mynode.base.disk.Disk`."""

    def __init__(self, root: Path) -> None:
        self._root = root

    def space(self) -> Space | None:
        try:
            found = os.statvfs(self._root)
        except OSError:  # Not every file system can tell. Writes still report a full disk.
            return None
        return Space(found.f_blocks * found.f_frsize, found.f_bavail * found.f_frsize) if found.f_blocks else None

    def list(self) -> list[str]:
        with _typed_errors("list", str(self._root)), os.scandir(self._root) as found:
            return sorted(item.name for item in found if item.is_file(follow_symlinks=False))

    def open(self, name: str) -> RealFile:
        with _typed_errors("open", name):
            return RealFile(self._root / name, 0)

    def create(self, name: str) -> RealFile:
        with _typed_errors("create", name):
            return RealFile(self._root / name, os.O_CREAT | os.O_TRUNC)

    def rename(self, old: str, new: str) -> None:
        with _typed_errors("rename", old):
            (self._root / old).replace(self._root / new)

    def delete(self, name: str) -> None:
        with _typed_errors("delete", name):
            (self._root / name).unlink()

    def sync_directory(self) -> None:
        try:
            durable.sync_path(self._root)
        except OSError as error:
            raise _sync_error(error, str(self._root)) from error
