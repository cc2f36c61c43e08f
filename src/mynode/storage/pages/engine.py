"""`PageEngine`: the tree in a page file. checkpoint.py writes it; format.py explains why that is safe."""

from __future__ import annotations

from collections import deque
from typing import Final
from weakref import ReferenceType, ref

from mynode.base import limits
from mynode.base.disk import Disk
from mynode.base.frozen import Frozen
from mynode.base.ids import LogIndex, Term
from mynode.base.invariant import invariant
from mynode.storage.nodes import Epoch, Leaf, Location, Replaced, next_edit_number
from mynode.storage.pages.cache import NodeCache
from mynode.storage.pages.checkpoint import PageCheckpoint
from mynode.storage.pages.format import FILE_NAME, PAGE_BYTES, LogPoint, Meta
from mynode.storage.pages.free_space import FreeSpace
from mynode.storage.pages.held import HeldCheckpoint
from mynode.storage.pages.ledger import PageLedger
from mynode.storage.pages.page_file import PageFile
from mynode.storage.tree import Tree

_RECORD_BYTES: Final = 48
"""About what a record takes in the file besides its key and value: its version, and its share of a page's rest."""


class PageStatus(Frozen):
    """Sizes for operators: the pages of the file, how many of them are free or soon will be, and the cache."""

    checkpoint: int
    durable_index: LogIndex
    pages: int
    free_pages: int
    waiting_pages: int
    unread_pages: int
    """The waiting pages that no read view holds."""
    cache_bytes: int
    cache_misses: int


class PageEngine:
    """The newest tree with its raft index, partly in memory and partly in the pages of checkpoints.

    One thread adopts trees and begins checkpoints. Another thread may carry a checkpoint out, and any thread may read
    trees at any time. No edit may be open when a checkpoint begins.

    Invariants (`check_invariants`): each adopted tree was made from the previous one, in the current epoch. A page that
    a meta or a living tree reaches is never overwritten. The invariants of the ledger and the cache hold.
    """

    def __init__(self, file: PageFile, meta: Meta, older: Meta | None, cache_bytes: int) -> None:
        """Use `open`."""
        self._file = file
        self._meta = meta
        self._older = older
        self._nodes = NodeCache(file, cache_bytes)
        self._epochs: deque[ReferenceType[Epoch]] = deque()
        self._begin_epoch(1)
        self._replaced: list[Replaced] = []
        self._carried: list[Replaced] = []
        """What the next checkpoint gives up besides `_replaced`: the last free list, and what a failed checkpoint gave
        up.
        """
        if meta.free_list:
            free, given_up, location = file.read_free_list(meta.free_list)
            self._ledger = PageLedger(free, given_up, meta.checkpoint, meta.page_count)
            self._carried.append(location)
        else:
            self._ledger = PageLedger((), (), meta.checkpoint, meta.page_count)
        root = file.read_node(meta.root) if meta.root else Leaf(0, [], [])
        self._tree = Tree(root, meta.count, self._nodes)
        self._applied = meta.applied
        self._durable_epoch = self._checkpoint_epoch = self._nodes.epoch
        """`_durable_epoch` ends when the checkpoint after the newest durable one begins."""
        self._is_checkpointing = self._is_retired = False
        self._written_before = file.written_bytes
        self.unwritten_bytes = 0
        """About how much was adopted since the last checkpoint began. It is in memory until the next one is written."""
        self.dirtied_bytes = 0
        """About how much checkpoints have had to write for all adopted trees, with the copies of changed leaves."""
        self._durable_bytes = self._checkpoint_bytes = 0
        """`dirtied_bytes` when the newest durable checkpoint began, and when the last one did."""

    @property
    def dirty_bytes(self) -> int:
        """About how much has yet to be written for the newest tree."""
        written = self._file.written_bytes - self._written_before
        return self.dirtied_bytes - min(self._checkpoint_bytes, self._durable_bytes + written)

    @property
    def cache(self) -> NodeCache:
        """The clean nodes in memory. Evicting one also frees its decoded rows."""
        return self._nodes

    def file_bytes(self) -> int:
        """The size of the page file."""
        return self._file.size()

    @classmethod
    def open(cls, disk: Disk, *, cache_bytes: int = limits.PAGE_CACHE_BYTES) -> PageEngine:
        """Open the page file in `disk` at its newest checkpoint, or create an empty file.

        Args:
            cache_bytes: about how much memory clean nodes may take.

        Raises:
            CorruptionError: both metas, the root or the free list are damaged.
            DiskError: the disk failed or is full.
        """
        if FILE_NAME not in disk.list():
            file = PageFile.create(disk)
            return cls(file, file.newest_meta(), None, cache_bytes)
        engine = cls.open_read_only(disk, cache_bytes=cache_bytes)
        # The meta is written again: after a failed sync of the last process it may be in the page cache only.
        engine._file.write_meta(engine._meta)
        disk.sync_directory()
        return engine

    @classmethod
    def open_read_only(
        cls, disk: Disk, *, cache_bytes: int = limits.PAGE_CACHE_BYTES, name: str = FILE_NAME
    ) -> PageEngine:
        """Open an existing page file to read its tree; writes nothing. Raises the same errors as `open`."""
        file = PageFile(disk.open(name))
        meta = file.newest_meta()
        older = next((other for other in file.metas() if isinstance(other, Meta) and other != meta), None)
        return cls(file, meta, older, cache_bytes)

    @property
    def tree(self) -> Tree:
        """The newest tree. It is immutable: its holders can keep reading while newer trees are adopted."""
        return self._tree

    @property
    def applied_index(self) -> LogIndex:
        """The index of the last entry whose effect is in `tree`; 0 before the first."""
        return self._applied.index

    @property
    def applied(self) -> LogPoint:
        """The point in the log that `tree` has reached."""
        return self._applied

    @property
    def durable_index(self) -> LogIndex:
        """The last entry that the newest durable checkpoint holds."""
        return self._meta.applied.index

    @property
    def log_needed_after(self) -> LogIndex:
        """Both checkpoints hold the effects of the entries up to this one, so the raft log no longer needs them."""
        return self._meta.applied.index if self._older is None else self._older.applied.index

    def hold_checkpoint(self) -> HeldCheckpoint:
        """The newest durable checkpoint. Its pages are not overwritten while somebody holds it."""
        return HeldCheckpoint(self._file, self._meta, self._durable_epoch)

    def adopt(
        self,
        tree: Tree,
        applied_index: LogIndex,
        term: Term = 0,
        membership: bytes | None = None,
        *,
        written_bytes: int = 0,
    ) -> None:
        """Replace the newest tree and its raft index in one step, so that they never disagree.

        Args:
            tree: must be made from the newest tree, so that the engine learns which pages are no longer needed.
            membership: None if the entries did not change the configuration.
            written_bytes: about how much the entries have added to the tree.
        """
        applied = self._applied.then(applied_index, term, membership)
        if tree is not self._tree:
            invariant(tree.base_edit_number == self._tree.edit_number, "a tree follows the one it was made from")
            invariant(tree.epoch is self._nodes.epoch, "no checkpoint begins in the middle of an edit")
            for item in tree.replaced:
                if isinstance(item, Location):
                    self._nodes.discard(item.ref)  # Older views can read it again.
            self._replaced += tree.replaced
            tree.replaced.clear()
            added = max(0, tree.count - self._tree.count)
            self.dirtied_bytes += written_bytes + PAGE_BYTES * tree.copied_pages + _RECORD_BYTES * added
            self._tree = tree
        self._applied = applied
        self.unwritten_bytes += written_bytes

    @property
    def replaced_count(self) -> int:
        """How many nodes and values the next checkpoint will give up."""
        return len(self._replaced)

    def begin_checkpoint(self, *, force: bool = False) -> PageCheckpoint | None:
        """Begin to make the newest tree durable; None if it is durable already, unless `force` is set.

        The caller carries the checkpoint out. Only one can run at a time.

        Raises:
            DiskError: the disk has failed before.
        """
        self._file.check_usable()
        invariant(not self._is_checkpointing, "one checkpoint at a time")
        if self._applied.index == self._meta.applied.index and not force:
            return None
        self._is_checkpointing = True
        self._checkpoint_bytes = self.dirtied_bytes
        self.unwritten_bytes = 0
        replaced, self._replaced, self._carried = self._carried + self._replaced, [], []
        epoch = self._nodes.epoch.number
        self._begin_epoch(epoch + 1)
        # Only later checkpoints can give up what the newest tree reaches. In the old epoch, it would keep the pages of
        # this one from becoming free for as long as nothing is written.
        self._checkpoint_epoch = self._tree.epoch = self._nodes.epoch
        return PageCheckpoint(
            self._file,
            self._ledger,
            self._nodes,
            tree=self._tree,
            applied=self._applied,
            replaced=replaced,
            epoch=epoch,
            oldest_epoch=self._oldest_epoch(),
            durable=self._meta,
            on_end=self._end_checkpoint,
        )

    def checkpoint(self, *, force: bool = False) -> None:
        """Make the newest tree durable now. Raises the same errors as `PageCheckpoint.commit`."""
        checkpoint = self.begin_checkpoint(force=force)
        if checkpoint is not None:
            checkpoint.commit()

    def _end_checkpoint(self, meta: Meta | None, carried: list[Replaced]) -> None:
        if meta is not None:
            self._meta, self._older = meta, self._meta
            self._durable_epoch = self._checkpoint_epoch
            self._durable_bytes, self._written_before = self._checkpoint_bytes, self._file.written_bytes
        self._carried = carried
        self._is_checkpointing = False

    def _begin_epoch(self, number: int) -> None:
        self._nodes.epoch = Epoch(number)
        self._nodes.dirty_since = next_edit_number()
        self._epochs.append(ref(self._nodes.epoch))

    def _oldest_epoch(self) -> int:
        """The number of the oldest epoch that a living tree belongs to."""
        while (oldest := self._epochs[0]()) is None:
            self._epochs.popleft()
        return oldest.number

    @property
    def returnable_bytes(self) -> int:
        """At most so much of the free pages still takes space on the disk."""
        return PAGE_BYTES * min(self._ledger.freed_pages, self._ledger.space.pages)

    def return_free_pages(self) -> bool:
        """Punch holes into the file where its free pages are. False if the file system cannot do that.

        Unlike compaction, this also returns gaps that are too short for any run. No checkpoint may run meanwhile.
        """
        try:
            return self._file.punch(self._ledger.space)
        finally:
            self._ledger.freed_pages = 0

    def free_space(self) -> FreeSpace:
        """A copy of the free pages, to try out where runs would go."""
        return FreeSpace(self._ledger.space, self._ledger.space.end)

    def status(self) -> PageStatus:
        """Sizes for operators."""
        space = self._ledger.space
        return PageStatus(
            checkpoint=self._meta.checkpoint,
            durable_index=self._meta.applied.index,
            pages=space.end,
            free_pages=space.pages,
            waiting_pages=self._ledger.waiting_pages,
            unread_pages=self._ledger.unread_pages(self._oldest_epoch()),
            cache_bytes=self._nodes.kept_bytes,
            cache_misses=self._nodes.misses,
        )

    def close(self) -> None:
        """Close the file without a checkpoint: the raft log has the rest. Closing twice is harmless."""
        if not self._is_retired:
            self._file.close()

    def retire(self) -> None:
        """A snapshot has replaced the file. It closes with its last tree, however long this object lives.

        Afterwards, only `close` may be called.
        """
        self._is_retired = True
        del self._file, self._nodes, self._tree

    def check_invariants(self) -> None:
        """Check the invariants of all parts."""
        self._nodes.check_invariants()
        self._ledger.check_invariants()
        self._tree.check_invariants()
