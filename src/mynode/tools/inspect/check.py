"""`mynode check`: checks that the files of a data directory are intact and consistent with each other."""

from __future__ import annotations

import sys
from contextlib import closing
from dataclasses import dataclass, field
from pathlib import Path

from mynode.base.disk import Disk
from mynode.base.errors import CorruptionError, OtherVersionError
from mynode.base.limits import KIB, MIB
from mynode.base.process.exit_codes import EXIT_DONE, EXIT_FAILED
from mynode.mvcc.overlay import overlaid
from mynode.mvcc.view import ReadView
from mynode.relation.index_check import check_indexes
from mynode.sql.engine import index_expressions
from mynode.storage.data_directory import IDENTITY_FILE
from mynode.storage.incoming_snapshot import INSTALL_NAME, is_part
from mynode.storage.pages.check import CheckpointSizes, check_pages
from mynode.storage.pages.engine import PageEngine
from mynode.storage.pages.format import FILE_NAME, META_PAGES, PAGE_BYTES
from mynode.storage.raft_log.format import PREVIOUS_FORMAT
from mynode.storage.raft_log.recovery import Recovered, recover
from mynode.storage.starting_over import read_former_log
from mynode.tools.inspect.directories import data_directories

index_expressions.install()


@dataclass(slots=True)
class DirectoryCheck:
    """The result of a check: lines about sizes, notes about unusual but harmless facts, and problems.

    `is_log_whole`: the raft log is intact and begins with entry 1, so that the tree can be rebuilt from it.
    `is_of_other_version`: the problems are no damage; this version does not know the format of the files.
    """

    is_log_whole: bool = False
    is_of_other_version: bool = False
    sizes: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    problems: list[str] = field(default_factory=list)


def run_check(path: Path) -> int:
    """Check the data directories at `path` and print the results. Returns the exit code."""
    is_sound = True
    for directory in data_directories(path):
        found = check_disk(directory.disk)
        identity = directory.identity
        lines = [f"{directory.path}: node {identity.node_id} of cluster {identity.cluster_id}"]
        lines += [f"  {line}" for line in found.sizes]
        lines += [f"  note: {note}" for note in found.notes]
        lines += [f"  problem: {problem}" for problem in found.problems] or ["  sound"]
        sys.stdout.write("\n".join(lines) + "\n")
        is_sound = is_sound and not found.problems
    return EXIT_DONE if is_sound else EXIT_FAILED


def check_disk(disk: Disk) -> DirectoryCheck:
    """Check the raft log, the page file, that the log continues where the tree ends, and that indexes and long values
    match their tables.

    Raises:
        DiskError: the disk failed.
    """
    result = DirectoryCheck()
    log: Recovered | None = None
    try:
        log = recover(disk)
    except CorruptionError as error:
        result.problems.append(str(error))
        result.is_of_other_version = isinstance(error, OtherVersionError)
    else:
        result.sizes.append(_describe_log(log))
        result.is_log_whole = log is not None and log.index.first_index == 1
        if log is None and IDENTITY_FILE in disk.list():
            result.problems.append("the raft log is missing")
        if log is not None and log.is_torn:
            result.notes.append("the raft log ends with a write that a crash interrupted; it was never acknowledged")
        if log is not None and log.index.segments[-1].format == PREVIOUS_FORMAT:
            result.notes.append("an earlier version wrote these files; the node converts them when it starts")
    result.notes += [f"{name}: a partly received snapshot" for name in disk.list() if is_part(name)]
    try:
        if (former := read_former_log(disk)).last_index:
            result.notes.append(f"the node has given up a log of {former.last_index:,} entries for a snapshot")
    except CorruptionError as error:
        result.problems.append(str(error))
    if INSTALL_NAME in disk.list():
        result.notes.append(f"{INSTALL_NAME}: a snapshot that will replace tree and log at the next start")
        return result
    if FILE_NAME not in disk.list():
        if log is not None and not result.is_log_whole:
            result.problems.append(f"{FILE_NAME} is missing, and the raft log begins only with {log.index.first_index}")
        result.sizes.append("tree: no checkpoint yet")
        return result
    pages = check_pages(disk)
    result.notes += pages.notes
    result.problems += [str(problem) for problem in pages.problems]
    result.is_of_other_version |= any(isinstance(problem, OtherVersionError) for problem in pages.problems)
    for sizes in pages.checkpoints:
        result.sizes += _describe_tree(sizes)
    if not pages.problems:
        with closing(PageEngine.open_read_only(disk)) as engine:
            result.problems += check_indexes(ReadView(engine.applied_index, overlaid(engine.tree)))
    if log is not None:
        result.problems += [problem for sizes in pages.checkpoints for problem in _gaps(sizes, log)]
    return result


def _gaps(sizes: CheckpointSizes, log: Recovered) -> list[str]:
    """The reason why the log does not continue from this checkpoint; empty if it does."""
    first, last = log.index.first_index, log.index.last_index
    name = f"checkpoint {sizes.checkpoint} includes entries up to {sizes.applied_index}"
    if sizes.applied_index + 1 < first:
        return [f"{name}, but the raft log begins with {first}"]
    if sizes.applied_index > last:
        return [f"{name}, but the raft log ends with {last}"]
    return []


def _describe_log(log: Recovered | None) -> str:
    if log is None:
        return "raft log: none"
    index, state = log.index, log.hard_state
    size = sum(segment.size_bytes for segment in index.segments)
    vote = f"voted for {state.voted_for}" if state.voted_for else "no vote"
    count = len(index.segments)
    return (
        f"raft log: entries {index.first_index:,} to {index.last_index:,}, term {state.term}, {vote}, "
        f"{_size(size)} in {count} segment{'s' if count > 1 else ''}"
    )


def _size(size_bytes: int) -> str:
    return f"{size_bytes / MIB:.1f} MiB" if size_bytes >= MIB else f"{size_bytes / KIB:.1f} KiB"


def _describe_tree(sizes: CheckpointSizes) -> list[str]:
    kinds = {
        "leaf": sizes.leaf_pages,
        "inner": sizes.inner_pages,
        "value": sizes.value_pages,
        "free": sizes.free_pages,
        "soon free": sizes.waiting_pages,
        "free list": sizes.free_list_pages,
        "meta": META_PAGES,
    }
    parts = ", ".join(f"{count:,} {kind}" for kind, count in kinds.items() if count)
    return [
        f"checkpoint {sizes.checkpoint}: the tree after entry {sizes.applied_index:,}, {sizes.records:,} records "
        f"({sizes.tombstones:,} tombstones, {sizes.long_values:,} long values), {sizes.depth} levels",
        f"  {_size(sizes.pages * PAGE_BYTES)}, {sizes.pages:,} pages of {PAGE_BYTES // KIB} KiB: {parts}",
    ]
