"""Makes the state of one moment from a continuous backup, in bounded memory.

The commits since the base are sorted into runs in a temporary file, like the writes of one large transaction. Then the
parts of the base and these runs are merged. The changes come first, because a running cluster soon merges their files.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from itertools import takewhile
from typing import Final

from mynode.base.disk.temporary import TemporaryFiles
from mynode.base.errors import ConfigError
from mynode.base.frozen import Frozen
from mynode.base.limits import MIB
from mynode.mvcc.chunks import WriteChunk, bytes_of, merged
from mynode.mvcc.retention import RETENTION_KEY
from mynode.mvcc.spill import Spill
from mynode.server.backup.continuous.archive import Archive, Block, MissingFileError, decode_block
from mynode.server.backup.continuous.manifest import Base, File, Manifest, Span

_RUN_BYTES: Final = 48 * MIB
_BYTES_PER_WRITE: Final = 150
"""What Python needs beside a key and its value."""
_READ_AHEAD: Final = 2


class Moment(Frozen):
    """What to restore: the base, and the commits of its span up to a time. None stands for all."""

    manifest: Manifest
    span: Span
    base: Base
    until_ms: int | None

    @property
    def time_ms(self) -> int:
        """The time that was asked for, or that of the last commit if the backup has none so late."""
        return self.span.time_ms if self.until_ms is None else min(self.until_ms, self.span.time_ms)


def shown_time(time_ms: int) -> str:
    """In the form that `--at` takes."""
    return datetime.fromtimestamp(time_ms / 1000, UTC).isoformat(" ", "milliseconds")


def existing_manifest(archive: Archive) -> Manifest:
    """Raises `ConfigError` if there is none, and the errors of `Archive`."""
    if (manifest := archive.read_manifest()[0]) is None:
        raise ConfigError(f"there is no backup at {archive.url}: the file {archive.url}/manifest is missing")
    return manifest


def find_moment(manifest: Manifest, time_ms: int | None) -> Moment:
    """The state at a time; for None, the newest. Raises `ConfigError` if the backup does not have it."""
    for span in reversed(manifest.spans):
        bases = [base for base in span.complete if time_ms is None or base.time_ms <= time_ms]
        if bases and (span is manifest.live or (time_ms is not None and time_ms <= span.time_ms)):
            return Moment(manifest, span, bases[-1], time_ms)
    ranges = [
        f"{shown_time(each.complete[0].time_ms)} to {shown_time(each.time_ms)}"
        for each in manifest.spans
        if each.complete
    ]
    raise ConfigError(
        "the backup's newest base is not complete"
        if time_ms is None
        else f"the backup does not have {shown_time(time_ms)}",
        hint=f"--at can name a time from {', or from '.join(ranges)}." if ranges else "It has nothing to restore yet.",
    )


def state_at(archive: Archive, moment: Moment, scratch: TemporaryFiles) -> Iterator[WriteChunk]:
    """The records in key order, None for a deleted one. Raises the errors of `Archive`, and `DiskError`."""

    def is_wanted(block: Block) -> bool:
        return moment.until_ms is None or block.time_ms <= moment.until_ms or block.version <= moment.base.version

    changes = Spill(scratch)
    for run in _sorted_runs(takewhile(is_wanted, _commits(archive, moment))):
        changes.add(0, changes.write([run]))
        changes.merge()
    parts = ((block.keys, block.values) for block in blocks_of(archive, moment.base.parts))
    yield from merged([parts, *changes.sources(b"", None)])
    yield [RETENTION_KEY], [moment.manifest.retention]


def blocks_of(archive: Archive, files: Iterable[File]) -> Iterator[Block]:
    """The blocks of these files. The next files are fetched meanwhile."""
    with ThreadPoolExecutor(_READ_AHEAD) as pool:
        for blocks in pool.map(archive.read, files, buffersize=_READ_AHEAD):
            yield from map(decode_block, blocks)


def _commits(archive: Archive, moment: Moment) -> Iterator[Block]:
    """The blocks of the commits since the base began. If files were merged meanwhile, one commit can come twice."""
    span, after = moment.span, moment.base.begun
    while True:
        try:
            for block in blocks_of(archive, span.changes_after(after)):
                if block.version > moment.span.version:
                    return
                if block.version > after:
                    after = block.version - 1
                    yield block
        except MissingFileError:
            newer = next((each for each in existing_manifest(archive).spans if moment.base in each.bases), span)
            if newer.changes[: len(span.changes)] == span.changes:
                raise
            span = newer
        else:
            return


def _sorted_runs(blocks: Iterable[Block]) -> Iterator[WriteChunk]:
    latest: dict[bytes, bytes | None] = {}
    size_bytes = 0

    def taken() -> WriteChunk:
        keys = sorted(latest)
        return keys, list(map(latest.pop, keys))

    for block in blocks:
        latest.update(zip(block.keys, block.values, strict=True))
        size_bytes += bytes_of(block.keys, block.values) + _BYTES_PER_WRITE * len(block.keys)
        if size_bytes >= _RUN_BYTES:
            yield taken()
            size_bytes = 0
    if latest:
        yield taken()
