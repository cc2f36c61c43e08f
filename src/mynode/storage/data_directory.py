"""A node's data directory: which node it belongs to, and a lock so that only one process uses it.

| file | holds |
|---|---|
| `former-log` | where the raft log ended before the node was emptied, see `storage/starting_over.py` |
| `identity` | six lines of text, see `_encode`; written atomically, and only its format ever changes |
| `lock` | nothing; the process that uses the directory has locked this file (flock) |
| `leases` | nothing; it exists if the node has ever run with `lease_reads` |
| `raft-*.log` | the raft log, see `storage/raft_log/format.py` |
| `temporary-*` | nothing; see `base/disk/temporary.py` |
| `tree.pages` | the tree, see `storage/pages/format.py` |

The identity keeps a node from starting on another node's log, and so from voting twice in one term. The incarnation is
a random number, chosen when the directory is created. The cluster stores it with the member (`mynode.raft.membership`)
and so notices when a directory was emptied.

Its format is 2 until the cluster has format 6 (`base.versions`), or is about to get it, and from then on the cluster's.
So an older release refuses the directory before it reads or writes any data.

The raft log is created before the identity. So an identity without a log means that the log was lost, and with it the
votes and acknowledged writes of this node. Such a directory is refused; the node must not start with an empty log.
"""

from __future__ import annotations

import fcntl
import os
import secrets
from pathlib import Path
from typing import Final

import google_crc32c

from mynode.base.disk import Disk, durable
from mynode.base.disk.real import RealDisk, RealFile
from mynode.base.errors import CorruptionError, DataDirectoryError, DiskError
from mynode.base.frozen import Frozen
from mynode.base.ids import Incarnation, NodeId
from mynode.base.versions import FORMAT
from mynode.raft.effects import HardState
from mynode.storage.pages.format import FILE_NAME as TREE_FILE
from mynode.storage.raft_log import RaftLog
from mynode.storage.raft_log.format import encode_header, segment_name, segment_sequence

FORMAT_VERSION: Final = 2
_LAST_UNMARKED_FORMAT: Final = 5
"""Up to this format of the cluster, the identity has `FORMAT_VERSION`."""
UNFINISHED: Final = "unfinished"
"""The folder in which a restore prepares data directories, until all are complete."""
CLUSTER_FILE: Final = "cluster.toml"
"""Marks the directory of a cluster on one machine, which contains the data directories of its nodes."""
IDENTITY_FILE: Final = "identity"
LOCK_FILE: Final = "lock"
_LEASES_FILE: Final = "leases"
_NEW_IDENTITY_FILE: Final = "identity.new"
_FIRST_LINE: Final = "MyNode data directory"


class Identity(Frozen):
    """The node and the cluster that a directory belongs to, and the directory's incarnation."""

    node_id: NodeId
    cluster_id: str
    incarnation: Incarnation


class DataDirectory:
    """A data directory that this process has locked. `disk` gives access to its files."""

    def __init__(self, path: Path, disk: RealDisk, identity: Identity, lock: RealFile) -> None:
        """Use `open`."""
        self.path = path
        self.disk = disk
        self.identity = identity
        self._lock = lock

    @classmethod
    def open(cls, path: Path, node_id: NodeId, cluster_id: str) -> DataDirectory:
        """Lock the directory of this node. Creates the directory and its parents if they do not exist.

        Raises:
            DataDirectoryError: it is not writable, in use by another process, or belongs to another node or cluster.
            CorruptionError: the identity file is damaged, or the raft log is gone.
            DiskError: the disk failed or is full.
        """
        lock = _make_and_lock(path)
        try:
            disk = RealDisk(path)
            identity = claim(disk, node_id, cluster_id, str(path))
        except BaseException:
            lock.close()
            raise
        return cls(path, disk, identity, lock)

    @classmethod
    def open_existing(cls, path: Path) -> DataDirectory:
        """Lock an existing data directory, whichever node it belongs to, to inspect its files.

        Raises:
            DataDirectoryError: it is not a data directory, or another process uses it.
            CorruptionError: the identity file is damaged.
        """
        if not (path / IDENTITY_FILE).is_file():
            raise DataDirectoryError(f"{path} is not a data directory: it has no file '{IDENTITY_FILE}'")
        lock = _make_and_lock(path)
        try:
            disk = RealDisk(path)
            return cls(path, disk, read_identity(disk), lock)
        except BaseException:
            lock.close()
            raise

    def close(self) -> None:
        """Release the lock, so that another process can use the directory. Closing twice is harmless."""
        if self._lock.fileno() >= 0:  # A child that was forked a moment ago may still share the descriptor.
            fcntl.flock(self._lock.fileno(), fcntl.LOCK_UN)
        self._lock.close()


def ever_uses_leases(disk: Disk, *, uses_them_now: bool) -> bool:
    """Whether the node uses leases, or did in an earlier run. If not, it has no promise to keep after a restart."""
    is_noted = _LEASES_FILE in disk.list()
    if uses_them_now:
        if not is_noted:
            disk.create(_LEASES_FILE).close()
        disk.sync_directory()
    return is_noted or uses_them_now


def _make_and_lock(path: Path) -> RealFile:
    try:
        durable.make_directory(path, 0o700)
        lock = RealFile(path / LOCK_FILE, os.O_CREAT)
    except OSError as error:
        raise DataDirectoryError(f"cannot use data directory {path}: {error.strerror}") from error
    try:
        fcntl.flock(lock.fileno(), fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError as error:
        lock.close()
        if isinstance(error, BlockingIOError):
            raise DataDirectoryError(f"data directory {path} is in use by another process") from error
        raise DataDirectoryError(f"cannot lock data directory {path}: {error.strerror}") from error
    return lock


def claim(disk: Disk, node_id: NodeId, cluster_id: str, where: str) -> Identity:
    """Check that the directory belongs to this node, or make an empty directory belong to it.

    `where` names the directory in error messages. Raises the same errors as `DataDirectory.open`.
    """
    names = disk.list()
    segments = [name for name in names if segment_sequence(name) is not None]
    if IDENTITY_FILE in names:
        found = read_identity(disk)
        if (found.node_id, found.cluster_id) != (node_id, cluster_id):
            raise DataDirectoryError(
                f"data directory {where} belongs to node {found.node_id} of cluster {found.cluster_id}, "
                f"not to node {node_id} of cluster {cluster_id}"
            )
        if not segments:
            raise CorruptionError(
                "no segment of the raft log is left; without its votes, this node could vote twice in one term",
                file=segment_name(1),
                offset=None,
            )
        return found
    files = [name for name in (*segments, TREE_FILE) if name in names]
    if files and not _is_unused_log(disk, files):
        # Nobody knows which node this log belongs to. Another node that uses it could vote twice in one term.
        raise DataDirectoryError(f"data directory {where} has a file {files[0]}, but no file '{IDENTITY_FILE}'")
    try:
        RaftLog.open(disk).close()
        identity = Identity(node_id, cluster_id, secrets.token_hex(8))
        _write_identity(disk, identity, FORMAT_VERSION)
    except DiskError as error:
        raise DataDirectoryError(f"cannot use data directory {where}: {error.message}") from error
    return identity


def _is_unused_log(disk: Disk, names: list[str]) -> bool:
    """Whether the only file is a first segment in which nothing was ever written: no vote and no entry."""
    if names != [segment_name(1)]:
        return False
    file = disk.open(names[0])
    try:
        unused, _ = encode_header(1, 1, 0, HardState(0, None))
        return file.read(0, len(unused) + 1) == unused
    finally:
        file.close()


def read_identity(disk: Disk) -> Identity:
    """The identity in the directory's file.

    Raises:
        CorruptionError: the identity file is damaged, or has a format that this version does not know.
        DiskError: the file does not exist or cannot be read.
    """
    return _read(disk)[0]


def required_format(disk: Disk) -> int | None:
    """The format that a release must know to use the directory; None if it has no identity."""
    return max(_read(disk)[1], _LAST_UNMARKED_FORMAT) if IDENTITY_FILE in disk.list() else None


def require_format(disk: Disk, format_: int) -> None:
    """Change `required_format`, durably. Raises the errors of `read_identity`."""
    _write_identity(disk, read_identity(disk), format_ if format_ > _LAST_UNMARKED_FORMAT else FORMAT_VERSION)


def _read(disk: Disk) -> tuple[Identity, int]:
    """The identity, and the format of its file."""
    file = disk.open(IDENTITY_FILE)
    try:
        data = file.read(0, file.size())
    finally:
        file.close()
    lines = data.decode("ascii", "replace").split("\n")
    if lines[0] != _FIRST_LINE or len(lines) < 2 or not lines[1].startswith("format "):
        raise CorruptionError("the file does not identify a MyNode data directory", file=IDENTITY_FILE, offset=0)
    content, has_checksum, checksum = data.rpartition(b"crc32c ")
    if has_checksum and checksum != b"%08x\n" % google_crc32c.value(content):
        raise CorruptionError("the checksum is wrong", file=IDENTITY_FILE, offset=0)
    format_ = lines[1].removeprefix("format ")
    if format_ not in map(str, (FORMAT_VERSION, *range(_LAST_UNMARKED_FORMAT + 1, FORMAT + 1))):
        raise CorruptionError.of_other_version(format_, FORMAT, file=IDENTITY_FILE)
    try:
        identity = Identity(
            int(lines[2].removeprefix("node ")),
            lines[3].removeprefix("cluster "),
            lines[4].removeprefix("incarnation "),
        )
    except IndexError, ValueError:
        identity = None
    if identity is None or data != _encode(identity, int(format_)):
        raise CorruptionError("the checksum is wrong", file=IDENTITY_FILE, offset=0)
    return identity, int(format_)


def _encode(identity: Identity, format_: int) -> bytes:
    lines = (
        _FIRST_LINE,
        f"format {format_}",
        f"node {identity.node_id}",
        f"cluster {identity.cluster_id}",
        f"incarnation {identity.incarnation}",
    )
    content = "".join(f"{line}\n" for line in lines).encode("ascii")
    return content + f"crc32c {google_crc32c.value(content):08x}\n".encode("ascii")


def _write_identity(disk: Disk, identity: Identity, format_: int) -> None:
    file = disk.create(_NEW_IDENTITY_FILE)
    try:
        file.write(0, _encode(identity, format_))
        file.sync()
    finally:
        file.close()
    disk.rename(_NEW_IDENTITY_FILE, IDENTITY_FILE)
    disk.sync_directory()
