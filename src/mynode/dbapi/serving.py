"""`serve`: a URL for PostgreSQL's drivers, of the embedded database in a directory.

The serving process writes the URL into the directory, and keeps that file locked. So later calls find it, also those of
other processes, and can tell it from the file of a process that has died. A lock on the directory puts calls in order.
"""

from __future__ import annotations

import os
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager
from functools import partial
from math import inf
from pathlib import Path
from typing import Final
lazy import fcntl

from mynode.base.errors import DataDirectoryError
from mynode.base.process.forks import keep_from_children
from mynode.base.process.platforms import require_posix
from mynode.client.background import BackgroundSession
from mynode.client.client import Client, open_client
from mynode.client.options import ClientOptions
from mynode.dbapi.errors import translated_errors
lazy from mynode.base.disk import durable
lazy from mynode.client.embedded.hosts import check_may_block
lazy from mynode.client.embedded.port import open_port
lazy from mynode.client.embedded.share import open_share

_URL_FILE: Final = "url"


def serve(directory: str | os.PathLike[str]) -> str:
    """The `postgresql://` URL of the embedded database in `directory`, which is created if it does not exist.

    The node runs in this process until the main thread ends. It listens on a free port of 127.0.0.1, and the URL has a
    random password. If this process or another one already serves the directory, the call returns that URL.

    Raises:
        OperationalError: the directory cannot be used.
    """
    path = Path(directory).absolute()
    with translated_errors():
        require_posix("an embedded database")
        check_may_block(path)
        try:
            with _in_turn(path):
                if not _is_locked(path / _URL_FILE):
                    BackgroundSession(partial(_serving, path))
                return (path / _URL_FILE).read_text("ascii")
        except OSError as error:
            raise DataDirectoryError(f"cannot use data directory {path}: {error.strerror}") from error


@asynccontextmanager
async def _serving(directory: Path) -> AsyncIterator[Client]:
    async with open_share(directory) as share, open_port(share) as url:
        with _published(directory / _URL_FILE, url):
            async with open_client([share], ClientOptions(probe_after=inf)) as client:
                yield client


@contextmanager
def _in_turn(directory: Path) -> Iterator[None]:
    durable.make_directory(directory, 0o700)
    descriptor = os.open(directory, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield
    finally:
        fcntl.flock(descriptor, fcntl.LOCK_UN)  # A forked child may share the descriptor.
        os.close(descriptor)


@contextmanager
def _published(path: Path, url: str) -> Iterator[None]:
    with open(path, "wb", buffering=0, opener=partial(os.open, mode=0o600)) as file:
        keep_from_children(file)
        fcntl.flock(file, fcntl.LOCK_EX)
        file.write(url.encode())
        yield


def _is_locked(path: Path) -> bool:
    try:
        with path.open("rb") as file:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except FileNotFoundError:
        return False
    except BlockingIOError:
        return True
    return False
