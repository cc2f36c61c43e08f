"""Verifies a page file offline: reads every page that a checkpoint reaches, and accounts for all other pages."""

from __future__ import annotations

from dataclasses import dataclass, field

from mynode.base.disk import Disk
from mynode.base.errors import CorruptionError, InvariantViolation
from mynode.base.ids import LogIndex
from mynode.storage.nodes import HAS_TOMBSTONES, Inner, Leaf, Ref, check_node_shape
from mynode.storage.pages.format import FILE_NAME, META_PAGES, PAGE_BYTES, Extent, Meta, extent_of, page_of
from mynode.storage.pages.page_file import PageFile
from mynode.storage.tree import FAN_OUT, MIN_FILL


@dataclass(slots=True)
class CheckpointSizes:
    """The content of one checkpoint. The pages of all kinds add up to `pages`, apart from the two metas."""

    checkpoint: int
    applied_index: LogIndex
    pages: int
    records: int = 0
    tombstones: int = 0
    long_values: int = 0
    depth: int = 0
    leaf_pages: int = 0
    inner_pages: int = 0
    value_pages: int = 0
    free_pages: int = 0
    waiting_pages: int = 0
    free_list_pages: int = 0


@dataclass(slots=True)
class PageCheck:
    """What a check found.

    Args:
        checkpoints: the checkpoints with a valid meta, the newest first.
        problems: the first error found in each checkpoint; empty if the file is sound.
        notes: unusual findings that are harmless.
    """

    checkpoints: list[CheckpointSizes] = field(default_factory=list)
    problems: list[CorruptionError] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)


def check_pages(disk: Disk) -> PageCheck:
    """Check the page file in `disk`, which no process may have open; changes nothing.

    For both checkpoints, each page must be exactly one of reachable, free and given up. Checksums must be right. Keys
    must ascend and lie within the bounds of their parents. Nodes must have the right fill. Newest marks, tombstone
    marks, counts and depths must be exact.

    Raises:
        DiskError: the disk failed, or there is no page file.
    """
    handle = disk.open(FILE_NAME)
    try:
        return check_file(PageFile(handle))
    finally:
        handle.close()


def check_file(file: PageFile) -> PageCheck:
    """Like `check_pages`, for a page file of any name. Raises `DiskError`."""
    result = PageCheck()
    metas = file.metas()
    valid = sorted((meta for meta in metas if isinstance(meta, Meta)), key=lambda meta: -meta.checkpoint)
    invalid = [error for error in metas if isinstance(error, CorruptionError)]
    if not valid:
        result.problems += invalid
    elif valid[0].checkpoint > 0:
        result.notes += [f"{error}: torn by a crash, or damaged; the other meta is valid" for error in invalid]
    for meta in valid:
        checker = _Checker(file, meta, result.problems)
        checker.check()
        result.checkpoints.append(checker.sizes)
    return result


class _Checker:
    """Checks everything that one meta reaches."""

    def __init__(self, file: PageFile, meta: Meta, problems: list[CorruptionError]) -> None:
        self.sizes = CheckpointSizes(meta.checkpoint, meta.applied.index, meta.page_count)
        self._file = file
        self._meta = meta
        self._problems = problems
        self._accounted = bytearray(meta.page_count)
        self._accounted[:META_PAGES] = b"\1" * META_PAGES

    def check(self) -> None:
        meta = self._meta
        try:
            if meta.free_list:
                self._check_free_list(meta.free_list)
            if meta.root:
                self.sizes.depth = 1 + self._check_node(meta.root, None, None, None)[1]
            if self.sizes.records != meta.count:
                raise self._damaged(
                    meta.checkpoint % META_PAGES, f"the tree has {self.sizes.records} records, not {meta.count}"
                )
        except CorruptionError as error:
            self._problems.append(error)
            # Nobody knows which pages a damaged page refers to, so no page can be called lost.
            return
        lost = self._accounted.find(b"\0")
        if lost >= 0:
            missing = self._accounted.count(b"\0")
            self._problems.append(
                self._damaged(lost, f"{missing} pages are neither reachable nor free, this one first")
            )

    def _check_free_list(self, ref: Ref) -> None:
        free, given_up, location = self._file.read_free_list(ref)
        self.sizes.free_list_pages = location.pages
        self.sizes.free_pages = sum(pages for _, pages in free)
        self.sizes.waiting_pages = sum(pages for _, pages in given_up)
        for extent in (extent_of(location), *free, *given_up):
            self._account(extent)

    def _account(self, extent: Extent) -> None:
        start, pages = extent
        if not META_PAGES <= start <= start + pages <= len(self._accounted):
            raise self._damaged(start, "this page is beyond the end of the checkpoint's pages")
        if any(self._accounted[start : start + pages]):
            raise self._damaged(start, "this page is in use twice, or in use and free")
        self._accounted[start : start + pages] = b"\1" * pages

    def _check_node(self, ref: Ref, low: bytes | None, high: bytes | None, newest: int | None) -> tuple[bool, int]:
        """Check the node of `ref` and everything below; returns whether it has tombstones, and its levels of
        children."""
        page = page_of(ref)
        node = self._file.read_node(ref)
        assert node.location is not None
        self._account(extent_of(node.location))
        is_root = newest is None
        fewest = (2 if isinstance(node, Inner) else 0) if is_root else MIN_FILL
        try:
            check_node_shape(node, low, high, fewest, FAN_OUT)
        except InvariantViolation as error:
            raise self._damaged(page, error.message) from error
        if newest is not None and node.newest_version() != newest:
            raise self._damaged(page, f"its newest version is {node.newest_version()}, but its parent says {newest}")
        has_tombstones, depth = (
            (self._check_leaf(node), 0) if isinstance(node, Leaf) else self._check_children(node, page, low, high)
        )
        if has_tombstones != bool(ref & HAS_TOMBSTONES):
            raise self._damaged(page, "its parent is wrong about tombstones below it")
        return has_tombstones, depth

    def _check_leaf(self, leaf: Leaf) -> bool:
        assert leaf.location is not None
        sizes = self.sizes
        sizes.leaf_pages += leaf.location.pages
        sizes.records += len(leaf.keys)
        tombstones = sum(value is None for _, value in leaf.records)
        sizes.tombstones += tombstones
        for value in (leaf.long or {}).values():
            assert value.location is not None
            self._account(extent_of(value.location))
            sizes.long_values += 1
            sizes.value_pages += value.location.pages
            length = len(value.read())
            if length != value.length:
                raise self._damaged(page_of(value.location.ref), f"a value has {length} bytes, not {value.length}")
        return tombstones > 0

    def _check_children(self, inner: Inner, page: int, low: bytes | None, high: bytes | None) -> tuple[bool, int]:
        assert inner.location is not None
        self.sizes.inner_pages += inner.location.pages
        bounds = [low, *inner.separators, high]
        found: set[int] = set()
        has_tombstones = False
        for slot, child in enumerate(inner.children):
            assert isinstance(child, int)
            tombstones, depth = self._check_node(child, bounds[slot], bounds[slot + 1], inner.newest[slot])
            has_tombstones |= tombstones
            found.add(depth)
        if len(found) != 1:
            raise self._damaged(page, "not all leaves below it have the same depth")
        return has_tombstones, found.pop() + 1

    def _damaged(self, page: int, message: str) -> CorruptionError:
        return CorruptionError(message, file=FILE_NAME, offset=page * PAGE_BYTES)
