"""`mynode restore`: creates the data directories of a new cluster from backups."""

from __future__ import annotations

import secrets
import sys
from collections.abc import Iterable, Iterator, Sequence
from datetime import UTC, datetime
from pathlib import Path
from time import time_ns

from mynode.base.disk.real import RealDisk
from mynode.base.disk.temporary import TemporaryFiles
from mynode.base.errors import ConfigError
from mynode.base.ids import Version
from mynode.base.limits import STAGED_PART_BYTES, STAGED_PART_WRITES
from mynode.base.process.exit_codes import EXIT_DONE
from mynode.base.sql_errors import SqlError
from mynode.machine.succession import first_version, inherited
from mynode.mvcc import keyspace
from mynode.mvcc.chunks import Chunk, WriteChunk, bytes_of, gathered
from mynode.mvcc.history import HORIZON_KEY, historic_view, history_key, horizon, version_at
from mynode.mvcc.retention import RETENTION_KEY, watermark
from mynode.mvcc.view import ReadView
from mynode.server.backup.chain import open_backups
from mynode.server.backup.continuous.archive import Archive, open_archive
from mynode.server.backup.continuous.replay import Moment, existing_manifest, find_moment, state_at
from mynode.server.backup.continuous.sealing import read_key
from mynode.server.backup.format import Title
from mynode.server.backup.new_cluster import make_nodes, new_directory, scratch_tree
from mynode.storage.data_directory import UNFINISHED
from mynode.storage.nodes import Record
from mynode.storage.tree import Tree
from mynode.tools.cluster.admin.progress import Progress
from mynode.tools.cluster.directory import local_members, write_cluster_file
from mynode.values.datetime_texts import parse_timestamptz


def restore(sources: Sequence[str], directory: Path, nodes: int, at: str | None, key_file: Path | None) -> int:
    """Create data directories for a new cluster.

    Args:
        sources: the URL of a continuous backup; or a full backup, and the incremental ones that continue it.
        at: restore the state as of this time, written as for `AS OF SYSTEM TIME`.

    Raises:
        ConfigError: a file is missing or out of order, or the backups do not include the state at that time.
        CorruptionError: a file is damaged.
        DataDirectoryError: `directory` is not empty.
        DiskError, OSError, StoreError: the disk or the store failed, or the disk is full.
    """
    time_ms = None if at is None else time_ms_of(at)
    if len(sources) == 1 and "://" in sources[0]:
        archive = open_archive(sources[0], key_file)
        time_ms = restore_moment(archive, find_moment(existing_manifest(archive), time_ms), directory, nodes)
    else:
        backup_key = None if key_file is None else read_key(key_file)
        time_ms = _restore_files(list(map(Path, sources)), backup_key, directory, nodes, time_ms)
    time = datetime.fromtimestamp(time_ms / 1000, UTC)
    sys.stdout.write(f"{directory}: a new cluster with the data as of {time:%Y-%m-%d %H:%M:%S} UTC\n")
    return EXIT_DONE


def restore_moment(archive: Archive, moment: Moment, directory: Path, nodes: int, cluster_id: str = "") -> int:
    """Like `restore`, for a continuous backup. Returns the time of the data."""

    def records() -> Iterator[WriteChunk]:
        yield from state_at(archive, moment, TemporaryFiles(RealDisk(directory / UNFINISHED)))

    make_cluster(directory, nodes, records(), moment.manifest.live.version, cluster_id)
    return moment.time_ms


def _restore_files(
    paths: Sequence[Path], backup_key: bytes | None, directory: Path, nodes: int, time_ms: int | None
) -> int:
    with open_backups(paths, backup_key) as backups:
        titles = [backup.title for backup in backups]
    used = paths if time_ms is None else paths[: _first_since(time_ms, titles)]
    then = None if time_ms is None else _version_at(used, backup_key, time_ms)
    with open_backups(used, backup_key) as backups:
        version, scratch = backups[-1].title.version, directory / UNFINISHED
        records = backups[-1].records() if then is None else _records_at(used, backup_key, then, scratch)
        make_cluster(directory, nodes, _in_chunks(records), version)
    return time_ms or titles[-1].time_ms


def _in_chunks(records: Iterator[tuple[bytes, Record]]) -> Iterator[WriteChunk]:
    return gathered((([key], [value]) for key, (_, value) in records), STAGED_PART_WRITES, STAGED_PART_BYTES)


def make_cluster(
    directory: Path, nodes: int, records: Iterable[WriteChunk], version: Version, cluster_id: str = ""
) -> str:
    """Create a directory for `mynode cluster` whose nodes inherit these records; see `machine.succession`.

    Returns the id of the new cluster, which is random unless one is given.

    Raises:
        ConfigError: the number of nodes is out of range.
        DataDirectoryError: `directory` is not empty.
        DiskError, OSError: the disk failed or is full.
    """
    local_members(nodes, 1)
    cluster_id, begins_at = cluster_id or secrets.token_hex(8), first_version(version, time_ns() // 1000)
    progress = Progress("restored")
    with new_directory(directory) as draft:
        make_nodes(draft, cluster_id, nodes, _counted(inherited(records, version, begins_at), progress), begins_at)
        write_cluster_file(draft, cluster_id, nodes)
    progress.end()
    return cluster_id


def _counted(state: Iterator[Chunk[bytes]], progress: Progress) -> Iterator[Chunk[bytes]]:
    for keys, values in state:
        yield keys, values
        progress.add(len(keys), bytes_of(keys, values))


def time_ms_of(at: str) -> int:
    """The time that `--at` names. Raises `ConfigError`."""
    try:
        return int(1000 * parse_timestamptz(at).timestamp())
    except SqlError as error:
        raise ConfigError(f"--at: {error.message}", hint="Write it like 2030-01-31 12:00:00+00.") from error


def _first_since(time_ms: int, titles: Sequence[Title]) -> int:
    """The number of backups up to and including the first that was taken at or after this time."""
    for number, title in enumerate(titles, 1):
        if title.time_ms >= time_ms:
            return number
    raise ConfigError("the newest backup was made before the time that --at names", hint="Leave --at out.")


def _version_at(paths: Sequence[Path], backup_key: bytes | None, time_ms: int) -> Version:
    """The newest version at that time. Raises `ConfigError` if the history does not have it."""
    with open_backups(paths, backup_key) as backups:
        editor = Tree.empty().edit()
        for key, (written, value) in backups[-1].records():
            if HORIZON_KEY <= key <= RETENTION_KEY:
                editor.put(key, written, value)
        view = ReadView(backups[-1].title.version, editor.commit())
    then = version_at(view, time_ms)
    if then is None or then < max(watermark(view), horizon(view.tree)):
        raise ConfigError(
            f"{paths[-1]} does not go back to the time that --at names",
            hint="A backup includes only the history that the cluster kept for AS OF SYSTEM TIME.",
        )
    return then


def _records_at(
    paths: Sequence[Path], backup_key: bytes | None, then: Version, scratch: Path
) -> Iterator[tuple[bytes, Record]]:
    """The records as of a version. The history since then is put into a file in `scratch`, to look keys up."""
    with open_backups(paths, backup_key) as history, open_backups(paths, backup_key) as backups:
        first = history_key(then + 1)
        needed = ((key, record) for key, record in history[-1].records() if key == RETENTION_KEY or key >= first)
        with scratch_tree(scratch, needed) as tree:
            past = historic_view(ReadView(history[-1].title.version, tree), then)
            for key, record in backups[-1].records():
                yield key, record if key >= keyspace.MACHINE else past.record_at(key, record)
