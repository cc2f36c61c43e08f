"""Finds the data directories for a path on the command line."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

from mynode.base.errors import DataDirectoryError
from mynode.storage.data_directory import IDENTITY_FILE, DataDirectory


def data_directories(path: Path) -> Iterator[DataDirectory]:
    """The data directory at `path`, or all data directories directly inside it, each open while it is being used.

    Raises:
        DataDirectoryError: no data directory was found, or one is in use.
        CorruptionError: an identity file is damaged.
    """
    inside = sorted(found.parent for found in path.glob(f"*/{IDENTITY_FILE}"))
    if not inside and not (path / IDENTITY_FILE).is_file():
        raise DataDirectoryError(f"found no data directory at {path} or inside it")
    for found in [path] if (path / IDENTITY_FILE).is_file() else inside:
        with closing(DataDirectory.open_existing(found)) as directory:
            yield directory
