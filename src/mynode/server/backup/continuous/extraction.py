"""The blocks of a continuous backup, from the tree and from the journal."""

from __future__ import annotations

from collections.abc import Iterator
from sys import maxsize

from mynode.mvcc import keyspace
from mynode.mvcc.journal import Commit
from mynode.mvcc.view import ReadView
from mynode.server.backup.continuous.archive import Block
from mynode.server.backup.extraction import LiveRanges


def base_blocks(view: ReadView, low: bytes) -> Iterator[Block]:
    """The records from this key on, in short blocks that may be empty. There is at least one.

    A base has no history, so it leaves out every dropped table at once. Otherwise it could have such rows, but not
    the note that makes them garbage, which a later part would come too late for.
    """
    yield Block(view.version, 0, [], [])
    for live in LiveRanges(view.tree, maxsize).within(low, keyspace.INHERITED_END):
        for keys, values in view.scan_leaves(*live):
            yield Block(view.version, 0, keys, [*values])


def commit_blocks(commit: Commit) -> Iterator[Block]:
    """Its writes. There is at least one block, so that the backup has every commit's version and time."""
    chunks = commit.chunks(high=keyspace.INHERITED_END)
    yield Block(commit.version, commit.time_ms, *next(chunks, ([], [])))
    for keys, values in chunks:
        yield Block(commit.version, commit.time_ms, keys, values)
