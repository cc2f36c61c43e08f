"""Opens a node's files, recovers them after a crash, and closes them."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from mynode.actors.ports import NodeIdentity
from mynode.base.disk import Disk
from mynode.base.disk.ballast import BallastedDisk
from mynode.base.errors import CorruptionError
from mynode.base.frozen import Frozen
from mynode.base.ids import Incarnation, LogIndex, Term
from mynode.base.limits import PAGE_CACHE_BYTES, SEGMENT_BYTES
from mynode.base.log import Log
from mynode.raft.effects import FormerLog
from mynode.storage.data_directory import DataDirectory
from mynode.storage.incoming_snapshot import finish_install
from mynode.storage.pages import PageEngine
from mynode.storage.pages.format import FILE_NAME
from mynode.storage.raft_log import RaftLog
from mynode.storage.raft_log.format import FILE_PREFIX
from mynode.storage.raft_log.recovery import has_previous_format
from mynode.storage.starting_over import recover_former_log, start_over
lazy from mynode.upgrade.directory import upgrade_directory

log = Log(__name__)


class NodeFiles(Frozen):
    """A node's open files: the tree as of its last checkpoint, and the raft log, which continues from there.

    `incarnation` identifies their data directory. For `former_log`, see `storage.starting_over`.
    """

    disk: BallastedDisk
    raft_log: RaftLog
    engine: PageEngine
    incarnation: Incarnation
    former_log: FormerLog

    @classmethod
    def open(
        cls,
        disk: Disk,
        incarnation: Incarnation,
        *,
        segment_bytes: int = SEGMENT_BYTES,
        cache_bytes: int = PAGE_CACHE_BYTES,
        unfitting: tuple[LogIndex, Term] | None = None,
    ) -> NodeFiles:
        """Open both files, or create them. If a crash interrupted the installation of a snapshot, complete it.

        Files of the previous format are converted first.

        Args:
            cache_bytes: as for `PageEngine.open`.
            unfitting: `Node.unfitting` of the node that has just stopped. The files are emptied for that snapshot.

        Raises:
            CorruptionError: a file is damaged, or the log does not continue where the tree ends.
            DiskError: the disk failed or is full.
        """
        disk = BallastedDisk(disk, FILE_PREFIX)
        if has_previous_format(disk):
            upgrade_directory(disk)
        raft_log = RaftLog.open(disk, segment_bytes=segment_bytes)
        finish_install(disk, raft_log)
        if unfitting is not None and start_over(disk, raft_log, *unfitting):
            log.warning("old data deleted to make room for a snapshot", snapshot=unfitting[0])
        engine = PageEngine.open(disk, cache_bytes=cache_bytes)
        if not raft_log.first_index - 1 <= engine.applied_index <= raft_log.last_index:
            raise CorruptionError(
                f"the checkpoint includes entries up to {engine.applied_index}, "
                f"but the raft log has {raft_log.first_index} to {raft_log.last_index}",
                file=FILE_NAME,
                offset=0,
            )
        return cls(disk, raft_log, engine, incarnation, recover_former_log(disk, raft_log))

    def close(self) -> None:
        """Close both files. May be called twice."""
        self.engine.close()
        self.raft_log.close()


@contextmanager
def open_files(
    directory: Path,
    identity: NodeIdentity,
    *,
    segment_bytes: int = SEGMENT_BYTES,
    cache_bytes: int = PAGE_CACHE_BYTES,
    unfitting: tuple[LogIndex, Term] | None = None,
) -> Iterator[NodeFiles]:
    """Lock the data directory for this node, and open its files for the duration of the block.

    Raises:
        DataDirectoryError: the directory cannot be used, is in use, or belongs to another node.
        CorruptionError: a file is damaged.
    """
    with (
        _located(directory),
        closing(DataDirectory.open(directory, identity.node_id, identity.cluster_id)) as data_directory,
        closing(
            NodeFiles.open(
                data_directory.disk,
                data_directory.identity.incarnation,
                segment_bytes=segment_bytes,
                cache_bytes=cache_bytes,
                unfitting=unfitting,
            )
        ) as files,
    ):
        yield files


@contextmanager
def _located(directory: Path) -> Iterator[None]:
    """Add the path of `directory` to a `CorruptionError`, which may be inside a nursery's exception group."""
    try:
        yield
    except CorruptionError as error:
        raise error.inside(str(directory)) from error
    except BaseExceptionGroup as group:
        found: BaseException | None = group.subgroup(CorruptionError)
        while isinstance(found, BaseExceptionGroup):
            found = found.exceptions[0]
        if not isinstance(found, CorruptionError):
            raise
        raise found.inside(str(directory)) from group
