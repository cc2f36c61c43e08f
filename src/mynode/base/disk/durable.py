"""Makes files and their names survive a power loss. All functions raise `OSError`.

A rename can reach the disk before the content that it names. So the order is always: write a draft, sync it, rename it,
and sync the directory.
"""

from __future__ import annotations

import ctypes
import errno
import os
import sys
from collections.abc import Callable
from functools import cache
from pathlib import Path
from typing import Final
lazy import fcntl

_SYNC_FILE_RANGE_WRITE: Final = 2

if sys.platform == "darwin":

    def sync(descriptor: int) -> None:
        """On macOS, fsync does not flush the drive's cache; F_FULLFSYNC does, where the file system has it."""
        try:
            fcntl.fcntl(descriptor, fcntl.F_FULLFSYNC)
        except OSError as error:
            if error.errno not in (errno.ENOTSUP, errno.ENOTTY, errno.EINVAL):
                raise
            os.fsync(descriptor)

    sync_data = sync

else:

    def sync(descriptor: int) -> None:
        """Sync a file or a directory."""
        os.fsync(descriptor)

    def sync_data(descriptor: int) -> None:
        """Sync the content and the size of a file, but not its time stamps."""
        os.fdatasync(descriptor)


def start_writing(descriptor: int) -> None:
    """Let the system begin to write what has changed in a file, without waiting. Promises nothing, and raises nothing.

    Otherwise it writes much at once, and a sync of the raft log waits behind all of that. The next sync of this file
    still reports any error.
    """
    if (call := _sync_file_range()) is not None:
        call(descriptor, 0, 0, _SYNC_FILE_RANGE_WRITE)


@cache
def _sync_file_range() -> Callable[[int, int, int, int], int] | None:
    """Only Linux has this function, and Python does not offer it."""
    call = getattr(ctypes.CDLL(None), "sync_file_range", None)
    if call is not None:
        call.argtypes = ctypes.c_int, ctypes.c_int64, ctypes.c_int64, ctypes.c_uint
    return call


def sync_path(path: Path) -> None:
    """Sync a file's content, or the names in a directory."""
    if os.name == "nt" and path.is_dir():  # Windows cannot open a directory, and syncs only files that it may write.
        return
    descriptor = os.open(path, os.O_RDWR if os.name == "nt" else os.O_RDONLY)
    try:
        sync(descriptor)
    finally:
        os.close(descriptor)


def make_directory(path: Path, mode: int = 0o777) -> None:
    """Like `mkdir -p`, but the parent of each new directory is synced."""
    if not path.is_dir():
        if not path.parent.exists():
            make_directory(path.parent, mode)
        path.mkdir(mode=mode, exist_ok=True)
        sync_path(path.parent)


def publish(draft: Path, path: Path) -> None:
    """Rename a finished file, or a directory of files. After a power loss, `path` is complete or is as it was."""
    for each in (*draft.iterdir(), draft) if draft.is_dir() else (draft,):
        sync_path(each)
    draft.replace(path)
    sync_path(path.parent)


def write_file(path: Path, content: bytes, mode: int = 0o666) -> None:
    """Create or replace a file in one step. It never has wider permissions than `mode`, not even as a draft."""
    draft = path.with_name(f"{path.name}.new")
    draft.unlink(missing_ok=True)
    draft.touch(mode)
    draft.write_bytes(content)
    publish(draft, path)
