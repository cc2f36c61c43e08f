"""Creates the data directories of a new cluster that begins with a given state.

| path                   | contents                                                                              |
|------------------------|---------------------------------------------------------------------------------------|
| `unfinished/`          | everything, until it is complete; a crash leaves only this                            |
| `node-N/`              | a data directory for each node: the same tree, and an empty raft log that continues it |

The tree has no configuration of the cluster. So the nodes take their members from their settings, as in any new
cluster, and the first leader writes these to the log.
"""

from __future__ import annotations

import fcntl
import os
import shutil
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from mynode.base.disk import Disk, durable
from mynode.base.disk.real import RealDisk
from mynode.base.errors import DataDirectoryError
from mynode.base.ids import NodeId, Version
from mynode.base.limits import MIB
from mynode.base.versions import FORMAT
from mynode.mvcc.chunks import Chunk
from mynode.mvcc.cluster_version import has_newest_format
from mynode.mvcc.view import ReadView
from mynode.raft.effects import HardState, Persist
from mynode.storage.data_directory import UNFINISHED, DataDirectory, require_format
from mynode.storage.incoming_snapshot import INSTALL_NAME, finish_install
from mynode.storage.nodes import LONG_VALUE_BYTES, Record
from mynode.storage.pages import PageEngine
from mynode.storage.pages.format import FILE_NAME, META_PAGES, PAGE_BYTES
from mynode.storage.pages.page_file import PageFile
from mynode.storage.raft_log import RaftLog
from mynode.storage.tree import Tree

_STEP_BYTES: Final = 16 * MIB
"""After this many bytes, the tree is written to disk, so that it need not fit in memory."""
_CACHE_BYTES: Final = 16 * MIB
_TERM: Final = 1


@contextmanager
def new_directory(directory: Path) -> Iterator[Path]:
    """A directory inside `directory` whose content moves there when the block ends without an error.

    Raises:
        DataDirectoryError: `directory` is not empty, or cannot be used.
    """
    draft = directory / UNFINISHED
    with ExitStack() as opened:
        try:
            durable.make_directory(directory)
            descriptor = os.open(directory, os.O_RDONLY)
            opened.callback(os.close, descriptor)
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            if any(found != draft for found in directory.iterdir()):
                raise DataDirectoryError(f"{directory} is not empty", hint="Give a directory that does not exist yet.")
            shutil.rmtree(draft, ignore_errors=True)
            draft.mkdir()
        except OSError as error:
            raise DataDirectoryError(f"cannot use data directory {directory}: {error.strerror}") from error
        try:
            yield draft
            for path in sorted(draft.iterdir()):
                path.rename(directory / path.name)
            durable.sync(descriptor)  # While the draft exists, nobody takes a part of the nodes for the whole.
            draft.rmdir()
            durable.sync(descriptor)
        except BaseException:
            shutil.rmtree(draft, ignore_errors=True)
            raise


def make_nodes(draft: Path, cluster_id: str, nodes: int, state: Iterable[Chunk[bytes]], version: Version) -> None:
    """Create the data directories of nodes 1 to `nodes` in `draft`. All begin with `state`, as of `version`.

    Raises:
        DiskError: the disk failed or is full.
    """
    first, *others = [draft / f"node-{number}" for number in range(1, nodes + 1)]
    first.mkdir(mode=0o700)
    write_tree(RealDisk(first), state, version)
    (first / FILE_NAME).rename(first / INSTALL_NAME)
    for other in others:
        other.mkdir(mode=0o700)
        shutil.copyfile(first / INSTALL_NAME, other / INSTALL_NAME)
        durable.sync_path(other / INSTALL_NAME)
    for number, path in enumerate((first, *others), 1):
        _begin_log(path, number, cluster_id)


def _begin_log(path: Path, node_id: NodeId, cluster_id: str) -> None:
    """Install the tree as a node installs a snapshot: with an empty log that continues where the tree ends."""
    with (
        closing(DataDirectory.open(path, node_id, cluster_id)) as directory,
        closing(RaftLog.open(directory.disk)) as raft_log,
    ):
        raft_log.append([Persist(1, HardState(_TERM, None), ())])
        finish_install(directory.disk, raft_log)
        with closing(PageEngine.open(directory.disk, cache_bytes=_CACHE_BYTES)) as engine:
            if has_newest_format(ReadView(engine.applied_index, engine.tree)):
                require_format(directory.disk, FORMAT)


def write_tree(disk: Disk, state: Iterable[Chunk[bytes]], version: Version) -> None:
    """Write a page file with these records, all of this version. Raises `DiskError`."""
    with closing(PageEngine.open(disk, cache_bytes=_CACHE_BYTES)) as engine:
        _fill(engine, ((keys, [(version, value) for value in values]) for keys, values in state))
        engine.adopt(engine.tree, version, _TERM)
        engine.checkpoint()
    with closing(disk.open(FILE_NAME)) as file:
        # The file has two checkpoints, and the older one has only a part of the records.
        newest = PageFile(file).newest_meta()
        file.write((newest.checkpoint + 1) % META_PAGES * PAGE_BYTES, bytes(PAGE_BYTES))
        file.sync()


@contextmanager
def scratch_tree(directory: Path, records: Iterable[tuple[bytes, Record]]) -> Iterator[Tree]:
    """A tree of these records that need not fit in memory. Its file is in `directory` until the block ends."""
    with (
        TemporaryDirectory(dir=directory) as scratch,
        closing(PageEngine.open(RealDisk(Path(scratch)), cache_bytes=_CACHE_BYTES)) as engine,
    ):
        _fill(engine, (([key], [record]) for key, record in records))
        yield engine.tree


def _fill(engine: PageEngine, chunks: Iterable[Chunk[Record]]) -> None:
    editor, size = engine.tree.edit(), 0
    for keys, records in chunks:
        lengths = [len(value or b"") for _, value in records]
        if max(lengths, default=0) <= LONG_VALUE_BYTES:
            editor.put_run(keys, records)
        else:
            for key, record in zip(keys, records, strict=True):
                editor.put(key, *record)
        size += sum(lengths) + sum(map(len, keys))
        if size > _STEP_BYTES:
            engine.adopt(editor.commit(), engine.applied_index + 1)
            engine.checkpoint()
            editor, size = engine.tree.edit(), 0
    engine.adopt(editor.commit(), engine.applied_index)
