"""Reads a full backup together with the incremental ones that continue it, as one sequence of records.

All files are read in parallel, once and from beginning to end: when the newest says that a range is unchanged, the
previous file is advanced to that range. So every byte is checked, and the memory needed does not depend on their size.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path

from mynode.base.errors import ConfigError, CorruptionError
from mynode.server.backup.encryption import file_key
from mynode.server.backup.format import Block, End, Records, Title, Unchanged, read_blocks
from mynode.storage.nodes import Record


class Backup:
    """An open backup file and, if it is incremental, the one that it continues.

    Raises the errors of `read_blocks` while it is read.
    """

    def __init__(self, path: Path, blocks: Iterator[Block], base: Backup | None = None) -> None:
        self._path = path
        self._blocks = blocks
        self._base = base
        self.title: Title = self._first(next(blocks))
        self._ranges = self._all_ranges()
        self._count = 0

    def _first(self, title: Block) -> Title:
        if not isinstance(title, Title):
            raise CorruptionError("the backup does not begin with its title", file=str(self._path), offset=0)
        if title.base_id is None and self._base is not None:
            raise ConfigError(
                f"{self._path} is a full backup, so it must come first, and only incremental backups may follow"
            )
        if title.base_id is not None and (self._base is None or self._base.title.id != title.base_id):
            before = "nothing" if self._base is None else str(self._base._path)
            raise ConfigError(
                f"{self._path} continues the backup {title.base_name}, but {before} comes before it",
                hint="Give the full backup first, then every incremental one, the oldest first.",
            )
        return title

    def records(self) -> Iterator[tuple[bytes, Record]]:
        """All records in key order, tombstones included."""
        count = 0
        for low, found in self._ranges:
            keys, records = self._resolved(low, found)
            count += len(keys)
            yield from zip(keys, records, strict=True)
        self._finish(count)

    def _resolved(self, low: bytes, found: Records | None) -> tuple[Sequence[bytes], Sequence[Record]]:
        if found is not None:
            return found.keys, found.records
        if self._base is None:
            raise CorruptionError("a full backup lacks some records", file=str(self._path), offset=None)
        return self._base._range(low)

    def _range(self, low: bytes) -> tuple[Sequence[bytes], Sequence[Record]]:
        for begins_at, found in self._ranges:
            if begins_at == low:
                return self._resolved(low, found)
        raise CorruptionError("a part that a later backup needs is missing", file=str(self._path), offset=None)

    def _all_ranges(self) -> Iterator[tuple[bytes, Records | None]]:
        """Where each range begins, with its records if they are in this file."""
        for block in self._blocks:
            match block:
                case Records(low):
                    yield low, block
                case Unchanged(lows):
                    yield from ((low, None) for low in lows)
                case End(count):
                    self._count = count

    def _finish(self, count: int) -> None:
        """The newest backup has been read. Check the rest of the others, too."""
        if count != self._count:
            raise CorruptionError(
                f"the backup has {count} records, not {self._count} as it says", file=str(self._path), offset=None
            )
        base = self._base
        while base is not None:
            for _ in base._ranges:
                pass
            base = base._base


@contextmanager
def open_backups(paths: Sequence[Path], key: bytes | None = None) -> Iterator[list[Backup]]:
    """Open a full backup and the incremental ones that continue it, in this order. Some may be encrypted with `key`.

    Raises:
        ConfigError: a file does not exist, is not a backup, needs another key, or does not continue the one before it.
        CorruptionError: a file is damaged.
    """
    with ExitStack() as opened:
        backups: list[Backup] = []
        for path in paths:
            try:
                file = opened.enter_context(path.open("rb"))
            except OSError as error:
                raise ConfigError(f"cannot read the backup {path}: {error.strerror}") from error
            blocks = read_blocks(file, str(path), lambda title: key and file_key(key, title.id))
            backups.append(Backup(path, blocks, backups[-1] if backups else None))
        yield backups


def known_ranges(blocks: Iterator[Block]) -> Iterator[tuple[bytes, int]]:
    """Where each range of a backup begins, and how many records it has, for the next backup."""
    for block in blocks:
        match block:
            case Records(low, keys):
                yield low, len(keys)
            case Unchanged(lows, counts):
                yield from zip(lows, counts, strict=True)
