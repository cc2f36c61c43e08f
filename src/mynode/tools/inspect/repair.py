"""`mynode repair`: explains how to repair a damaged data directory, and what is unsafe. It changes nothing itself.

A node's raft log contains its votes and the entries it has acknowledged. A node that forgets them may vote twice in one
term, or help to elect a leader that lacks an acknowledged write. So nothing may be cut out of a damaged log, and a node
that has lost its log must not return with the same id. Instead, the cluster removes that id, and a new node with an id
that was never used joins as a learner.
"""

from __future__ import annotations

import sys
from contextlib import closing
from pathlib import Path

from mynode.base.errors import CorruptionError, DataDirectoryError, OtherVersionError
from mynode.base.process.exit_codes import EXIT_DONE, EXIT_FAILED
from mynode.storage.data_directory import IDENTITY_FILE, DataDirectory
from mynode.storage.pages.format import FILE_NAME
from mynode.tools.inspect.check import DirectoryCheck, check_disk

_REBUILD = """\
  Only the tree is damaged. The raft log is intact and complete, so the node can rebuild the tree from it:
    mv {directory}/{tree} {directory}/{tree}.damaged
  Then start the node. This is safe, because the raft log has all votes and entries."""

_REPLACE = """\
  Replace the node by a new one. This is safe while a majority of the cluster runs without this node:
    1. mynode members remove {node} HOST:PORT      the address of any running node
    2. mv {directory} {directory}.damaged          keep it until the new node has caught up
    3. start a new node with an id that no node of this cluster ever had, an empty data directory, and
       join = ["HOST:PORT"] instead of members
    4. mynode members add ID=ITS-HOST:PORT HOST:PORT      the node gets a snapshot, catches up, and then votes
  Not safe:
    - using an old copy of this directory: the node would have forgotten votes and acknowledged entries, so that two
      nodes could lead in one term, or acknowledged writes could be lost
    - using an empty directory, or that of another node, with the old id {node}: the same danger, so nodes refuse it
    - deleting or shortening files of the raft log: the same danger
  Without a majority, or with a single node, you need a backup; `mynode dump {directory}` shows what can be read."""


def run_repair(path: Path) -> int:
    """Explain how to repair the data directory at `path`, or all directly inside it. Returns the exit code.

    Raises:
        DataDirectoryError: no data directory was found, or one is in use.
    """
    directories = [path] if _is_data(path) else sorted(filter(_is_data, path.glob("*/")))
    if not directories:
        raise DataDirectoryError(f"found no data directory at {path} or inside it")
    is_sound = True
    for directory in directories:
        node, found = _look(directory)
        sys.stdout.write("\n".join([f"{directory}: node {node}", *_explain(directory, node, found)]) + "\n")
        is_sound = is_sound and not found.problems
    return EXIT_DONE if is_sound else EXIT_FAILED


def _is_data(path: Path) -> bool:
    return (path / IDENTITY_FILE).is_file()


def _look(path: Path) -> tuple[str, DirectoryCheck]:
    """The node's id, or `N` if it cannot be read, and the result of the check."""
    try:
        with closing(DataDirectory.open_existing(path)) as directory:
            return str(directory.identity.node_id), check_disk(directory.disk)
    except CorruptionError as error:
        return "N", DirectoryCheck(problems=[str(error)], is_of_other_version=isinstance(error, OtherVersionError))


def _explain(directory: Path, node: str, found: DirectoryCheck) -> list[str]:
    if not found.problems:
        return ["  sound: nothing to repair"]
    if found.is_of_other_version:
        return [*(f"  {problem}" for problem in found.problems), "  Do not repair it. Use the version that wrote it."]
    lines = [f"  damaged: {problem}" for problem in found.problems]
    is_tree_only = all(problem.startswith(FILE_NAME) for problem in found.problems)
    if found.is_log_whole and is_tree_only:
        lines.append(_REBUILD.format(directory=directory, tree=FILE_NAME))
    lines.append(_REPLACE.format(directory=directory, node=node))
    return lines
