"""The writes of a large transaction that have moved to a temporary file: a small log-structured merge tree.

Each time the write set outgrows its memory, it becomes a *run*: sorted blocks in the file. A newer run hides the writes
of older ones. Runs never change, so a scan or a copy of the write set needs only the list of them.

    run 1   [a … f] [g … p]        written before any savepoint
    run 2   [c … k]                written after the first savepoint; a rollback to it drops this run

Runs of similar size are merged, so a transaction of n writes has O(log n) of them. Blocks that overlap with no others
join the merged run unread. So rows that arrive in the order of their keys are written to the file only once. Batches of
such rows do not even wait in memory: they are *appended*. A block is a `chunks.Part`, and is staged as it is.

A search for a new random key, such as a UUID, would look into every run. So the keys of a table in which many searches
have missed also enter a `KeyFilter`.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, groupby, takewhile
from operator import attrgetter, itemgetter
from typing import Final
from weakref import finalize
from zlib import crc32

from mynode.base.disk.temporary import Block, BlockFile, TemporaryFiles
from mynode.base.limits import STAGED_PART_BYTES
from mynode.base.pausing import pause_if_due, with_pauses
from mynode.mvcc.chunks import Part, WriteChunk, decode_chunk, in_parts, merged, within
from mynode.mvcc.key_filter import KeyFilter
from mynode.mvcc.keyspace import TABLE_BYTES, after_prefix

_LONG_BLOCK_BYTES: Final = 2 * STAGED_PART_BYTES
_KEPT_BLOCKS: Final = 32
_LEVEL_BITS: Final = 3
"""Runs are of one level if their sizes differ by less than 2 ** bits. So many make a run of the next level."""
_WIDE_LEVEL_BITS: Final = 6
_FEW_LOOKS: Final = 4_096
"""Until searches have looked at so many runs, the levels are wide: merging is slow, and saves only searches time."""
_MOST_EXTENDED_BLOCKS: Final = 2_048
"""Extending a run copies the list of its blocks."""
_MOST_LEVELS: Final = 8
_KEYS_PER_MISS: Final = 64
"""A search that misses in several runs takes about as long as adding so many keys to the filter."""
_KEYS_PER_BLOCK: Final = 16
"""Searching for so many keys takes about as long as comparing a block with a set."""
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

    def __init__(self, file: _File, place: Block, part: Part) -> None:
        self._file, self._place = file, place
        self.first, self.last, self.count = part.first, part.last, part.count
        self._fingerprints = ""
        """Made when a search misses, so that blocks which nobody searches cost no memory for each key."""

    def __del__(self) -> None:
        self._file.unused.append(self._place)

    def part(self) -> Part:
        pause_if_due()
        return Part(self.first, self.last, self.count, self._file.blocks.read(self._place))

    def read(self) -> WriteChunk:
        pause_if_due()
        if (chunk := self._file.kept.get(self._place)) is None:
            encoded = self._file.blocks.read(self._place)
            pause_if_due()
            chunk = decode_chunk(encoded)
        return chunk

    def read_and_keep(self) -> WriteChunk:
        kept, chunk = self._file.kept, self.read()
        if self._place.length <= _LONG_BLOCK_BYTES:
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
    """Blocks in the order of their keys, none of which overlap. `counts` has the number of writes to each table."""

    __slots__ = ("blocks", "count", "counts", "lasts")

    def __init__(self, blocks: list[_Block]) -> None:
        self.blocks = blocks
        self.lasts = [block.last for block in blocks]
        self.counts: dict[bytes, int] = {}
        start = 0
        while start < len(blocks):
            table = self.lasts[start][:TABLE_BYTES]
            end = bisect_right(self.lasts, table, start, key=itemgetter(slice(TABLE_BYTES)))
            self.counts[table], start = sum(map(attrgetter("count"), blocks[start:end])), end
        self.count = sum(self.counts.values())

    def places(self, low: bytes, high: bytes | None) -> range:
        """The ordinals of the blocks that may have keys of the range."""
        end = len(self.blocks) if high is None else bisect_left(self.blocks, high, key=attrgetter("first"))
        return range(bisect_left(self.lasts, low), end)

    def chunks(self, low: bytes, high: bytes | None, *, reverse: bool = False) -> Iterator[WriteChunk]:
        """The writes in the range."""
        places = self.places(low, high)
        for at in places[::-1] if reverse else places:
            yield within(self.blocks[at].read_and_keep() if len(places) <= 2 else self.blocks[at].read(), low, high)


class _Runs(list[tuple[int, Run]]):
    """Runs from the oldest to the newest, each with the number of savepoints that are older than its writes.

    Invariant: these numbers do not descend.
    """

    __slots__ = ()

    def rollback_to(self, savepoint: int) -> None:
        while self and self[-1][0] > savepoint:
            self.pop()

    def release(self, savepoint: int) -> None:
        at = len(self) - 1
        while at >= 0 and self[at][0] > savepoint:
            self[at] = savepoint, self[at][1]
            at -= 1

    def due(self, bits: int) -> slice | None:
        """The newest runs between two savepoints, if enough of them are of one level and none is of a higher one."""
        end = 0
        for _, group in groupby(self, key=itemgetter(0)) if len(self) >= 1 << bits else ():
            levels = [run.count.bit_length() // bits for _, run in group]
            end += len(levels)
            for level in sorted(set(levels)):
                newest = list(takewhile(level.__ge__, reversed(levels)))
                if newest.count(level) >= 1 << bits:
                    return slice(end - len(newest), end)
            if len(levels) > _MOST_LEVELS << bits:
                return slice(end - len(levels), end)
        return None


class Spill:
    """The runs of one write set. Whatever reads or writes the file can pause, and raise a `DiskError`.

    Invariants: no key of a table is above `_highest`. A write in `_appended` is the oldest of its key. `_filter`
    has all keys of the `_filtered` tables; copies share it, since it only grows.
    """

    __slots__ = (
        "_appended",
        "_file",
        "_filter",
        "_filtered",
        "_highest",
        "_is_copy",
        "_looks_left",
        "_misses",
        "_runs",
    )

    def __init__(self, file: TemporaryFiles | _File) -> None:
        self._file = file if isinstance(file, _File) else _File(file)
        self._highest: dict[bytes, bytes] = {}
        self._appended, self._runs = _Runs(), _Runs()
        self._looks_left = _FEW_LOOKS
        self._filter: KeyFilter | None = None
        self._filtered: frozenset[bytes] = frozenset()
        self._is_copy = isinstance(file, _File)
        self._misses: dict[bytes, int] = {}

    @property
    def runs(self) -> list[tuple[int, Run]]:
        """All runs with their numbers of savepoints. Of two with the same key, the later one is newer."""
        return self._appended + self._runs

    def copy(self) -> Spill:
        """The same writes, without the savepoints."""
        duplicate = Spill(self._file)
        duplicate._highest, duplicate._runs = self._highest, _Runs((0, run) for _, run in self.runs)
        duplicate._looks_left, duplicate._filter, duplicate._filtered = 0, self._filter, self._filtered
        return duplicate

    def write(self, chunks: Iterable[WriteChunk]) -> Run:
        """Store ascending chunks. The run counts only after `add`, which must come before the next search."""
        return Run(list(self._blocks(in_parts(map(self._into_filter, chunks)))))

    def _into_filter(self, chunk: WriteChunk) -> WriteChunk:
        if self._filter is not None:
            self._filter.add_all([key for key in chunk[0] if key[:TABLE_BYTES] in self._filtered])
        return chunk

    def _blocks(self, parts: Iterable[Part | _Block]) -> Iterator[_Block]:
        file = self._file
        file.free_unused()
        for part in parts:
            if isinstance(part, Part) and len(part.encoded) > _LONG_BLOCK_BYTES:
                self._looks_left = 0  # A merge holds a block of each run.
                pause_if_due()
            yield part if isinstance(part, _Block) else _Block(file, file.blocks.write(part.encoded), part)

    def add(self, savepoints: int, run: Run) -> None:
        """Add the newest run."""
        self._runs.append((savepoints, run))
        self._note(run)

    def is_beyond(self, key: bytes) -> bool:
        """Whether the key is above all that its table ever had here."""
        return key > self._highest.get(key[:TABLE_BYTES], b"")

    def append(self, savepoints: int, chunk: WriteChunk) -> None:
        """Store and add writes of one table whose first key `is_beyond`. A later `add` may have older ones."""
        self._merge(self._appended, _LEVEL_BITS)
        self._appended.append((savepoints, run := self.write((chunk,))))
        self._note(run)

    def extend(self, savepoints: int, chunk: WriteChunk) -> None:
        """Store and add the newest writes. They continue the newest run if they come after all its keys."""
        newest = self._runs[-1][1] if self._runs and self._runs[-1][0] == savepoints else None
        if newest is None or chunk[0][0] <= newest.lasts[-1] or len(newest.blocks) >= _MOST_EXTENDED_BLOCKS:
            self.merge()
            self.add(savepoints, self.write((chunk,)))
        else:
            run = self.write((chunk,))
            self._runs[-1] = savepoints, Run(newest.blocks + run.blocks)
            self._note(run)

    def _note(self, run: Run) -> None:
        for last in run.lasts:
            self._highest[last[:TABLE_BYTES]] = max(last, self._highest.get(last[:TABLE_BYTES], last))

    def find(self, key: bytes) -> tuple[bytes | None] | None:
        """The last write of the key, in a tuple; None if there is none."""
        if self.is_beyond(key):
            return None
        table = key[:TABLE_BYTES]
        if self._filter is not None and table in self._filtered and key not in self._filter:
            return None
        self._count_search()
        searched = 0
        for _, run in chain(reversed(self._runs), self._appended):
            at = bisect_left(run.lasts, key)
            if at < len(run.lasts) and run.blocks[at].first <= key:
                if found := run.blocks[at].find(key):
                    return found
                searched += 1
        if searched > 1 and not self._is_copy and table not in self._filtered:  # A copy would soon discard its work.
            self._count_miss(table)
        return None

    def _count_miss(self, table: bytes) -> None:
        misses = self._misses[table] = self._misses.get(table, 0) + 1
        if misses % _KEYS_PER_MISS == 0 and misses * _KEYS_PER_MISS > self.counts()[table]:
            self._filter = self._filter or KeyFilter()
            for _, run in self.runs:
                for keys, _ in run.chunks(table, after_prefix(table)):
                    self._filter.add_all(keys)
            self._filtered |= {table}

    def _count_search(self) -> None:
        if self._looks_left:
            self._looks_left = max(0, self._looks_left - len(self._runs))
            if not self._looks_left:
                self.merge()

    def has_any(self, keys: Sequence[bytes]) -> bool:
        """Whether one of these keys of one table was written."""
        if self.is_beyond(low := min(keys)):
            return False
        high, runs = max(keys) + b"\0", [run for _, run in self.runs]
        if sum([len(run.places(low, high)) for run in runs]) * _KEYS_PER_BLOCK > len(keys):
            return any(map(self.find, with_pauses(keys)))
        wanted = set(keys)
        return not all(wanted.isdisjoint(near) for run in runs for near, _ in run.chunks(low, high))

    def sources(
        self, low: bytes, high: bytes | None, *, reverse: bool = False, since: int = -1
    ) -> list[Iterator[WriteChunk]]:
        """For `chunks.merged`: the writes in the range that are newer than the savepoint `since`."""
        if high is not None and high.startswith(low[:TABLE_BYTES]) and len(low) >= TABLE_BYTES and self.is_beyond(low):
            return []
        self._count_search()
        runs = [run for savepoints, run in self.runs if savepoints > since and run.places(low, high)]
        return [run.chunks(low, high, reverse=reverse) for run in runs]

    def parts(self) -> Iterator[Part]:
        """The last write of each key, in order."""
        for part in _united([run for _, run in self.runs]):
            yield part.part() if isinstance(part, _Block) else part

    def counts(self, since: int = -1) -> Counter[bytes]:
        """At most how many keys with each table's prefix were written after the savepoint."""
        counts: Counter[bytes] = Counter()
        for savepoints, run in self.runs:
            if savepoints > since:
                counts.update(run.counts)
        return counts

    def has_writes_since(self, savepoint: int) -> bool:
        """Whether any run is newer than the savepoint."""
        return any(runs and runs[-1][0] > savepoint for runs in (self._appended, self._runs))

    def rollback_to(self, savepoint: int) -> None:
        """Drop the writes after the savepoint."""
        self._appended.rollback_to(savepoint)
        self._runs.rollback_to(savepoint)

    def release(self, savepoint: int) -> None:
        """Forget the savepoint and those inside it."""
        self._appended.release(savepoint)
        self._runs.release(savepoint)

    def forget(self, table: bytes) -> None:
        """Drop the writes with this prefix of `TABLE_BYTES`."""
        for runs in (self._appended, self._runs):
            kept = [[block for block in run.blocks if not block.first.startswith(table)] for _, run in runs]
            runs[:] = [(0, Run(blocks)) for blocks in kept if blocks]

    def merge(self) -> None:
        """Merge runs of similar size that no savepoint separates, as long as there are enough of them."""
        self._merge(self._runs, _WIDE_LEVEL_BITS if self._looks_left else _LEVEL_BITS)

    def _merge(self, runs: _Runs, bits: int) -> None:
        while (due := runs.due(bits)) is not None:
            runs[due] = [(runs[due.start][0], Run(list(self._blocks(_united([run for _, run in runs[due]])))))]


def _united(runs: Sequence[Run]) -> Iterator[Part | _Block]:
    """The runs as one: the blocks that overlap with no other, and new parts in the place of the rest."""
    ordered = sorted([block for run in runs for block in run.blocks], key=attrgetter("first"))
    start, reach = 0, b""
    for end, block in enumerate(ordered, 1):
        pause_if_due()
        reach = max(reach, block.last)
        if end < len(ordered) and ordered[end].first <= reach:
            continue
        if end - start == 1:
            yield block
        else:
            low, high = ordered[start].first, reach + b"\0"
            yield from in_parts(merged([run.chunks(low, high) for run in runs]))
        start = end
