"""The writes of a large transaction that have moved to a temporary file: a small log-structured merge tree.

Each time the write set outgrows its memory, it becomes a *run*: sorted blocks in the file. A newer run hides the writes
of older ones. Runs never change, so a scan or a copy of the write set needs only the list of them.

    run 1   [a … f] [g … p]        written before any savepoint
    run 2   [c … k]                written after the first savepoint; a rollback to it drops this run

Runs of similar size are merged, so a transaction of n writes has O(log n) of them. Blocks that overlap with no others
join the merged run unread. So rows that arrive in the order of their keys are written to the file only once.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby, takewhile
from operator import attrgetter, itemgetter
from typing import Final
from weakref import finalize
from zlib import crc32

from mynode.base.disk.temporary import Block, BlockFile, TemporaryFiles
from mynode.base.limits import KIB
from mynode.base.pausing import pause_if_due, with_pauses
from mynode.mvcc.chunks import WriteChunk, decode_chunk, divided, encode_chunk, gathered, merged, within
from mynode.mvcc.keyspace import TABLE_BYTES

_BLOCK_WRITES: Final = 512
_BLOCK_BYTES: Final = 64 * KIB
_KEPT_BLOCKS: Final = 32
_LEVEL_BITS: Final = 3
_MERGED_AT_ONCE: Final = 1 << _LEVEL_BITS
"""Runs are of one level if their sizes differ by less than this factor. So many make a run of the next level."""
_MOST_RUNS: Final = 64
_FINGERPRINTS: Final = 0xD7FF
"""One character each, below the surrogates. A block then seems to have one in a hundred of the keys that it lacks."""


class _File:
    """The file of a write set and its copies. It is closed when none of them needs it any more."""

    __slots__ = ("__weakref__", "blocks", "kept", "unused")

    def __init__(self, files: TemporaryFiles) -> None:
        self.blocks = BlockFile(files, None)
        self.unused: list[Block] = []
        self.kept: dict[Block, WriteChunk] = {}
        """The blocks that were searched last, decoded."""
        finalize(self, self.blocks.close)

    def free_unused(self) -> None:
        while self.unused:
            self.kept.pop(block := self.unused.pop(), None)
            self.blocks.free(block)


class _Block:
    """Writes to one table. Its space is reused once no run has it."""

    __slots__ = ("_file", "_fingerprints", "_place", "count", "first", "last")

    def __init__(self, file: _File, place: Block, keys: Sequence[bytes]) -> None:
        self._file, self._place = file, place
        self.first, self.last, self.count = keys[0], keys[-1], len(keys)
        self._fingerprints = ""
        """Made when a search misses, so that blocks which nobody searches cost no memory for each key."""

    def __del__(self) -> None:
        self._file.unused.append(self._place)

    def read(self) -> WriteChunk:
        pause_if_due()
        if (chunk := self._file.kept.get(self._place)) is None:
            encoded = self._file.blocks.read(self._place)
            pause_if_due()
            chunk = decode_chunk(encoded)
        return chunk

    def read_and_keep(self) -> WriteChunk:
        kept, chunk = self._file.kept, self.read()
        if self._place.length <= 2 * _BLOCK_BYTES:
            kept[self._place] = chunk
            if len(kept) > _KEPT_BLOCKS:
                del kept[next(iter(kept))]
        return chunk

    def find(self, key: bytes) -> tuple[bytes | None] | None:
        if self._fingerprints and chr(crc32(key) % _FINGERPRINTS) not in self._fingerprints:
            return None
        keys, values = self.read_and_keep()
        if keys[at := bisect_left(keys, key)] == key:
            return (values[at],)
        self._fingerprints = self._fingerprints or "".join([chr(crc32(each) % _FINGERPRINTS) for each in keys])
        return None


class Run:
    """Blocks in the order of their keys, none of which overlap."""

    __slots__ = ("blocks", "count", "lasts")

    def __init__(self, blocks: list[_Block]) -> None:
        self.blocks = blocks
        self.lasts = [block.last for block in blocks]
        self.count = sum([block.count for block in blocks])

    def places(self, low: bytes, high: bytes | None) -> range:
        """The ordinals of the blocks that may have keys of the range."""
        end = len(self.blocks) if high is None else bisect_left(self.blocks, high, key=attrgetter("first"))
        return range(bisect_left(self.lasts, low), end)

    def chunks(self, low: bytes, high: bytes | None, *, reverse: bool = False) -> Iterator[WriteChunk]:
        """The writes in the range."""
        places = self.places(low, high)
        for at in places[::-1] if reverse else places:
            yield within(self.blocks[at].read_and_keep() if len(places) <= 2 else self.blocks[at].read(), low, high)


class Spill:
    """The runs of one write set. Whatever reads or writes the file can pause, and raise a `DiskError`.

    Attributes:
        runs: from the oldest to the newest, each with the number of savepoints that are older than its writes.

    Invariants: these numbers do not descend. No key of a table is above `_highest`.
    """

    __slots__ = ("_file", "_highest", "runs")

    def __init__(self, file: TemporaryFiles | _File) -> None:
        self._file = file if isinstance(file, _File) else _File(file)
        self._highest: dict[bytes, bytes] = {}
        self.runs: list[tuple[int, Run]] = []

    def copy(self) -> Spill:
        """The same writes, without the savepoints."""
        duplicate = Spill(self._file)
        duplicate._highest, duplicate.runs = self._highest, [(0, run) for _, run in self.runs]
        return duplicate

    def write(self, chunks: Iterable[WriteChunk]) -> Run:
        """Store ascending chunks. The run counts only after `add`."""
        return Run(list(self._blocks(chunks)))

    def _blocks(self, chunks: Iterable[WriteChunk]) -> Iterator[_Block]:
        file = self._file
        file.free_unused()
        for chunk in gathered(chunks, 8 * _BLOCK_WRITES, 8 * _BLOCK_BYTES):
            for piece in divided(chunk, _BLOCK_WRITES, _BLOCK_BYTES):
                pause_if_due()
                encoded = encode_chunk(piece)
                pause_if_due()  # A single value can be long.
                yield _Block(file, file.blocks.write(encoded), piece[0])

    def add(self, savepoints: int, run: Run) -> None:
        """Append the newest run."""
        self.runs.append((savepoints, run))
        for last in run.lasts:
            self._highest[last[:TABLE_BYTES]] = max(last, self._highest.get(last[:TABLE_BYTES], last))

    def find(self, key: bytes) -> tuple[bytes | None] | None:
        """The last write of the key, in a tuple; None if there is none."""
        if key > self._highest.get(key[:TABLE_BYTES], b""):
            return None
        for _, run in reversed(self.runs):
            at = bisect_left(run.lasts, key)
            if at < len(run.lasts) and run.blocks[at].first <= key and (found := run.blocks[at].find(key)):
                return found
        return None

    def has_any(self, keys: Sequence[bytes]) -> bool:
        """Whether one of these keys of one table was written."""
        return min(keys) <= self._highest.get(keys[0][:TABLE_BYTES], b"") and any(map(self.find, with_pauses(keys)))

    def sources(
        self, low: bytes, high: bytes | None, *, reverse: bool = False, since: int = -1
    ) -> list[Iterator[WriteChunk]]:
        """For `chunks.merged`: the writes in the range that are newer than the savepoint `since`."""
        runs = [run for savepoints, run in self.runs if savepoints > since and run.places(low, high)]
        return [run.chunks(low, high, reverse=reverse) for run in runs]

    def counts(self, since: int = -1) -> Counter[bytes]:
        """At most how many keys with each table's prefix were written after the savepoint."""
        counts: Counter[bytes] = Counter()
        for savepoints, run in self.runs:
            for block in run.blocks if savepoints > since else ():
                counts[block.first[:TABLE_BYTES]] += block.count
        return counts

    def rollback_to(self, savepoint: int) -> None:
        """Drop the writes after the savepoint."""
        while self.runs and self.runs[-1][0] > savepoint:
            self.runs.pop()

    def release(self, savepoint: int) -> None:
        """Forget the savepoint and those inside it."""
        if self.runs and self.runs[-1][0] > savepoint:
            self.runs = [(min(savepoints, savepoint), run) for savepoints, run in self.runs]

    def forget(self, table: bytes) -> None:
        """Drop the writes with this prefix of `TABLE_BYTES`."""
        kept = [[block for block in run.blocks if not block.first.startswith(table)] for _, run in self.runs]
        self.runs = [(0, Run(blocks)) for blocks in kept if blocks]

    def close(self) -> None:
        """Drop everything. Unlike the garbage collector, this pauses while the system frees the space."""
        self.runs = []
        self._file.free_unused()

    def merge(self) -> None:
        """Merge runs of similar size that no savepoint separates, as long as there are enough of them."""
        while (due := self._due()) is not None:
            self.runs[due] = [(self.runs[due.start][0], self._merged([run for _, run in self.runs[due]]))]

    def _due(self) -> slice | None:
        """The newest runs between two savepoints, if enough of them are of one level and none is of a higher one."""
        end = 0
        for _, group in groupby(self.runs, key=itemgetter(0)):
            levels = [run.count.bit_length() // _LEVEL_BITS for _, run in group]
            end += len(levels)
            for level in sorted(set(levels)):
                newest = list(takewhile(level.__ge__, reversed(levels)))
                if newest.count(level) >= _MERGED_AT_ONCE:
                    return slice(end - len(newest), end)
            if len(levels) > _MOST_RUNS:
                return slice(end - len(levels), end)
        return None

    def _merged(self, runs: Sequence[Run]) -> Run:
        ordered = sorted([block for run in runs for block in run.blocks], key=attrgetter("first"))
        blocks: list[_Block] = []
        start, reach = 0, b""
        for end, block in enumerate(ordered, 1):
            pause_if_due()
            reach = max(reach, block.last)
            if end < len(ordered) and ordered[end].first <= reach:
                continue
            if end - start == 1:
                blocks.append(block)
            else:
                low, high = ordered[start].first, reach + b"\0"
                blocks += self._blocks(merged([run.chunks(low, high) for run in runs]))
            start = end
        return Run(blocks)
