"""One checkpoint: writes the dirty nodes of one tree slice by slice, then makes them durable in one step."""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator
from contextlib import contextmanager
from enum import Enum
from typing import Final

from mynode.base.errors import DiskFullError, MyNodeError
from mynode.base.ids import LogIndex
from mynode.base.invariant import invariant
from mynode.storage.nodes import Inner, Leaf, Location, Node, Replaced
from mynode.storage.pages.cache import NodeCache
from mynode.storage.pages.format import PAGE_BYTES, Kind, LogPoint, Meta, encode_inner, encode_leaf, pages_of, written
from mynode.storage.pages.ledger import GivenUp, PageLedger
from mynode.storage.pages.page_file import PageFile
from mynode.storage.tree import Tree

SLICE_PAGES: Final = 64
"""About how many pages one slice writes: a millisecond's work."""


class State(Enum):
    """The progress of a checkpoint."""

    WRITING = "writing"
    DURABLE = "durable"
    FAILED = "failed"


class PageCheckpoint:
    """Makes one tree durable. Call `write_slice` until it returns False, then `commit`; or call `commit` alone.

    Any thread may call, one at a time, while the engine adopts newer trees. The tree is immutable with one exception:
    once a node is written, its `location` is set, and its parent then holds the reference instead of the node. So a
    reference exists only after its page was written.

    When the disk is full, the nodes written so far remain clean, and the next checkpoint continues from there.

    Args:
        tree: the tree to write.
        replaced: what `tree` no longer reaches, but the previous checkpoint may have written.
        epoch: the epoch that ended when this checkpoint began.
        oldest_epoch: the oldest epoch of a living tree.
        durable: the meta of the newest durable checkpoint.
        on_end: called once, with the new meta, or None if the checkpoint failed; and with what the next checkpoint has
            to give up besides what newer trees replace.
    """

    def __init__(
        self,
        file: PageFile,
        ledger: PageLedger,
        nodes: NodeCache,
        *,
        tree: Tree,
        applied: LogPoint,
        replaced: list[Replaced],
        epoch: int,
        oldest_epoch: int,
        durable: Meta,
        on_end: Callable[[Meta | None, list[Replaced]], None],
    ) -> None:
        self.applied = applied
        self.pages_written = 0
        self._file = file
        self._ledger = ledger
        self._nodes = nodes
        self._tree = tree
        self._replaced = replaced
        self._epoch = epoch
        self._oldest_epoch = oldest_epoch
        self._durable = durable
        self._on_end = on_end
        self._state = State.WRITING
        self._slice_end = SLICE_PAGES
        self._slices = self._write_all()

    def write_slice(self) -> bool:
        """Write some dirty nodes; False when none are left.

        Raises:
            DiskFullError: there is no room. This checkpoint has failed; a later one may succeed.
            DiskError: the disk failed; no later checkpoint will succeed.
        """
        with self._failing():
            return next(self._slices, False)

    def sync(self) -> None:
        """Wait until the disk has the slices so far. Raises the same errors as `write_slice`."""
        with self._failing():
            self._file.sync()

    def commit(self, is_hurried: Callable[[], bool] = lambda: False) -> None:
        """Write the remaining nodes and make the checkpoint durable. Syncs twice, so do not call it in an event loop.

        Cutting the free end off the file takes seconds for each gigabyte. Once `is_hurried`, the rest is left to the
        next checkpoint. Raises the same errors as `write_slice`.
        """
        with self._failing():
            while next(self._slices, False):
                pass
            locations = [item if isinstance(item, Location) else item.location for item in self._replaced]
            number = self._durable.checkpoint + 1
            given_up = GivenUp.of(number, self._epoch, [location for location in locations if location is not None])
            page, content = self._ledger.make_free_list(given_up)
            free_list = self._write_at(page, Kind.FREE_LIST, content)
            self._replaced.append(free_list)  # If writing the meta fails, the file may still have it.
            self._file.sync()
            meta = Meta(
                checkpoint=number,
                applied=self.applied,
                root=written(self._tree.root).ref,
                count=self._tree.count,
                page_count=self._ledger.space.end,
                free_list=free_list.ref,
            )
            self._file.write_meta(meta)
            self._file.shorten(meta.page_count, is_hurried)
            self._ledger.give_up(given_up)
            self._state = State.DURABLE
            self._on_end(meta, [free_list])

    @property
    def applied_index(self) -> LogIndex:
        """The last entry that this checkpoint holds."""
        return self.applied.index

    @contextmanager
    def _failing(self) -> Iterator[None]:
        invariant(self._state is State.WRITING, f"this checkpoint is {self._state.value}")
        try:
            yield
        except MyNodeError:
            self._state = State.FAILED
            self._on_end(None, self._replaced)
            raise

    # --- slices ---

    def _write_all(self) -> Iterator[bool]:
        """Free what can be freed, then write all dirty nodes; yields True after each slice."""
        for _ in self._ledger.reclaim(self._durable.checkpoint, self._oldest_epoch, self._nodes):
            yield True
        if self._tree.root.location is None:
            yield from self._write_node(self._tree.root)

    def _write_node(self, node: Node) -> Iterator[bool]:
        """Write a dirty node, after all dirty nodes below it."""
        if isinstance(node, Inner):
            yield from self._write_children(node)
            content, tombstones = encode_inner(node)
            node.location = self._write(Kind.INNER, content, tombstones=tombstones)
        else:
            yield from self._write_long_values(node)
            content, tombstones = encode_leaf(node)
            node.location = self._write(Kind.LEAF, content, tombstones=tombstones)
        self._nodes.add(node)
        if self.pages_written >= self._slice_end:
            self._slice_end = self.pages_written + SLICE_PAGES
            yield True

    def _write_children(self, inner: Inner) -> Iterator[bool]:
        children = inner.children
        for slot, child in enumerate(children):
            if not isinstance(child, int):
                if child.location is None:
                    yield from self._write_node(child)
                children[slot] = written(child).ref

    def _write_long_values(self, leaf: Leaf) -> Iterator[bool]:
        for value in (leaf.long or {}).values():
            if value.location is None:
                value.move_to((yield from self._write_value(value.read())), self._file)
                if self.pages_written >= self._slice_end:
                    self._slice_end = self.pages_written + SLICE_PAGES
                    yield True

    def _write_value(self, content: bytes) -> Generator[bool, None, Location]:
        """Like `_write`, but a value that is longer than a slice takes several."""
        pages = pages_of(len(content))
        if pages <= SLICE_PAGES:
            return self._write(Kind.VALUE, content)
        page = self._ledger.space.allocate(pages)
        try:
            location = yield from self._file.write_long_run(page, Kind.VALUE, content, SLICE_PAGES * PAGE_BYTES)
        except DiskFullError:
            self._ledger.space.release((page, pages))
            raise
        self.pages_written += pages
        return location

    def _write(self, kind: Kind, content: bytes, *, tombstones: bool = False) -> Location:
        """Write a run to free pages."""
        pages = pages_of(len(content))
        page = self._ledger.space.allocate(pages)
        return self._write_at(page, kind, content, tombstones=tombstones)

    def _write_at(self, page: int, kind: Kind, content: bytes, *, tombstones: bool = False) -> Location:
        try:
            location = self._file.write_run(page, kind, content, tombstones=tombstones)
        except DiskFullError:
            self._ledger.space.release((page, pages_of(len(content))))
            raise
        self.pages_written += location.pages
        return location
