"""`MemoryDisk`: a disk in memory that fails on request, and loses unsynced data when its power fails.

After a power loss, synced data is intact. Each sector of 512 bytes that was written since is kept, lost, or torn (its
first bytes are new, the rest old), at random. The file's size is the synced one, the newest, or one in between. Each
creation, renaming or deletion since the last `sync_directory` is kept or lost at random. For example, a file has the
synced sectors A and B; then A is overwritten by a, and c is added:

    before the power loss    a B c        after it, at random    A B    a B    a B c    A B (half of c)    …

After a failed sync, unsynced sectors count as clean, as on Linux: reads may still return them, later syncs skip them,
and a power loss discards them.
"""

from __future__ import annotations

import errno
import random
from enum import Enum
from itertools import repeat
from typing import Final
from weakref import WeakKeyDictionary

from mynode.base.disk import Space, disk_error, read_fully, write_fully
from mynode.base.errors import DiskError

SECTOR_BYTES = 512
_BLOCK_BYTES: Final = 4096

NO_POWER: Final = "the machine has no power"


class Operation(Enum):
    """The operations that `MemoryDisk.fail` can break. `fail_power_after` counts all of them except reads."""

    READ = "read"
    WRITE = "write"
    TRUNCATE = "truncate"
    SYNC = "sync"
    CREATE = "create"
    RENAME = "rename"
    DELETE = "delete"
    SYNC_DIRECTORY = "sync directory"


class _Content:
    """A file's bytes: `cached` as reads see them, `durable` as they are on the disk, and which sectors differ.

    Invariant: without a failed sync, `cached` and `durable` differ only in `dirty` sectors and, if `resized`, in size.
    """

    __slots__ = ("cached", "dirty", "durable", "holes", "resized")

    def __init__(self) -> None:
        self.cached = bytearray()
        self.durable = bytearray()
        self.dirty: set[int] = set()
        self.resized = False
        self.holes: set[int] = set()
        """The numbers of the blocks that take no space."""

    def holes_in(self, offset: int, length: int) -> set[int]:
        blocks = range(offset // _BLOCK_BYTES, -(-(offset + length) // _BLOCK_BYTES))
        return self.holes.intersection(blocks) if self.holes else set()

    def write(self, offset: int, data: memoryview) -> None:
        self.holes -= self.holes_in(offset, len(data))
        if offset > len(self.cached):
            self.truncate(offset)
        end = offset + len(data)
        self.resized |= end > min(len(self.cached), len(self.durable))
        self.cached[offset:end] = data
        self._mark(offset, end)

    def truncate(self, length: int) -> None:
        old = len(self.cached)
        if length < old:
            del self.cached[length:]
            self.holes -= self.holes_in(length, old - length)
        else:
            self.cached.extend(bytes(length - old))
        self._mark(min(old, length), max(old, length))
        self.resized = True

    def _mark(self, first: int, end: int) -> None:
        self.dirty.update(range(first // SECTOR_BYTES, -(-end // SECTOR_BYTES)))

    def sync(self) -> None:
        if self.resized:
            _resize(self.durable, len(self.cached))
        is_one_run = self.dirty and max(self.dirty) - min(self.dirty) < len(self.dirty)
        for first, count in [(min(self.dirty), len(self.dirty))] if is_one_run else zip(self.dirty, repeat(1)):
            span = slice(first * SECTOR_BYTES, (first + count) * SECTOR_BYTES)
            self.durable[span] = self.cached[span][: max(0, len(self.durable) - span.start)]
        self.clean()

    def clean(self) -> None:
        """Mark everything as synced, without syncing it."""
        self.dirty.clear()
        self.resized = False

    def lose_power(self, rng: random.Random) -> None:
        size = len(self.durable)
        if self.resized:
            low, high = sorted((size, len(self.cached)))
            size = rng.choice((len(self.durable), len(self.cached), rng.randint(low, high)))
        _resize(self.durable, size)
        for sector in sorted(self.dirty):
            start = sector * SECTOR_BYTES
            new = self.cached[start : start + SECTOR_BYTES][: max(0, size - start)]
            kept = rng.choice((0, len(new), rng.randint(0, len(new))))
            self.durable[start : start + kept] = new[:kept]
        self.cached = bytearray(self.durable)
        self.holes = {block for block in self.holes if (block + 1) * _BLOCK_BYTES <= size}
        self.clean()


def _resize(data: bytearray, size: int) -> None:
    if size < len(data):
        del data[size:]
    else:
        data.extend(bytes(size - len(data)))


class MemoryFile:
    """An open file of a `MemoryDisk`; see `mynode.base.disk.File`."""

    def __init__(self, disk: MemoryDisk, name: str, content: _Content) -> None:
        self._disk = disk
        self._name = name
        self._content = content
        self._power_losses = disk.power_losses
        self._closed = False
        disk.open_contents[self] = content

    @property
    def name(self) -> str:
        return self._name

    def size(self) -> int:
        self._check()
        return len(self._content.cached)

    def read(self, offset: int, length: int) -> bytes:
        self._check()
        self._disk.meet_faults(Operation.READ, self._name)
        return read_fully(self._read_some, offset, length)

    def _read_some(self, offset: int, length: int) -> bytes:
        return bytes(self._content.cached[offset : offset + self._disk.shorten(length)])

    def write(self, offset: int, data: bytes) -> None:
        self._check()
        try:
            write_fully(self._write_some, offset, data)
        except OSError as error:
            raise disk_error(error, "write", self._name) from error
        # The fault comes after the write, because a failing write may have written any part of the data.
        self._disk.meet_faults(Operation.WRITE, self._name)

    def _write_some(self, offset: int, data: memoryview) -> int:
        growth = max(0, offset + len(data) - len(self._content.cached))
        room = self._disk.room_bytes() - _BLOCK_BYTES * len(self._content.holes_in(offset, len(data)))
        if room < 0:
            raise OSError(errno.ENOSPC, "No space left on device")
        if growth > room:
            data = data[: len(data) - (growth - room)] if len(data) > growth - room else data[:0]
            if not data:
                raise OSError(errno.ENOSPC, "No space left on device")
        data = data[: self._disk.shorten(len(data))]
        self._content.write(offset, data)
        return len(data)

    def truncate(self, length: int) -> None:
        self._check()
        self._disk.meet_faults(Operation.TRUNCATE, self._name)
        self._content.truncate(length)

    def allocate(self, length: int) -> None:
        self.write(self.size(), bytes(length - self.size()))

    def punch(self, offset: int, length: int) -> bool:
        end = min(offset + length, self.size())
        if self._disk.punches_holes and offset < end:
            self._content.write(offset, memoryview(bytes(end - offset)))
            self._content.holes.update(range(-(-offset // _BLOCK_BYTES), end // _BLOCK_BYTES))
        return self._disk.punches_holes

    def sync(self) -> None:
        self._check()
        try:
            self._disk.meet_faults(Operation.SYNC, self._name)
        except DiskError:
            if not self._disk.is_without_power:
                self._content.clean()
            raise
        self._content.sync()

    def close(self) -> None:
        self._closed = True
        self._disk.open_contents.pop(self, None)

    def discard(self) -> None:
        self.close()

    def _check(self) -> None:
        self._disk.check_power()
        if self._closed or self._power_losses != self._disk.power_losses:
            raise DiskError(f"{self._name} is closed")


class MemoryDisk:
    """A directory in memory; see `mynode.base.disk.Disk`. The same seed and calls give the same faults.

    Args:
        seed: determines what a power loss keeps, and how long short reads and writes are.
        capacity_bytes: the maximum sum of all file sizes; None for no limit. May be changed at any time.
        short_transfers: simulate system calls that transfer fewer bytes than requested, at random.

    Invariant: file handles opened before a power loss do not work after it.
    """

    def __init__(self, seed: int = 0, *, capacity_bytes: int | None = None, short_transfers: bool = False) -> None:
        self.capacity_bytes = capacity_bytes
        self.punches_holes = True
        self.foreign_bytes = 0
        """What other programs use of the capacity."""
        self.short_transfers = short_transfers
        self.operations = 0
        """The number of calls so far that change something. A test first runs a workload once to learn how many calls
        can fail."""
        self.power_losses = 0
        self.is_without_power = False
        self.open_contents: WeakKeyDictionary[MemoryFile, _Content] = WeakKeyDictionary()
        self._rng = random.Random(seed)
        self._names: dict[str, _Content] = {}
        self._durable_names: dict[str, _Content] = {}
        self._pending: list[tuple[Operation, str, str, _Content]] = []
        self._faults: dict[Operation, int] = {}
        self._power_fails_at: int | None = None
        self._syncs_with_power: dict[str, int] = {}

    # --- the Disk protocol ---

    def space(self) -> Space | None:
        return None if self.capacity_bytes is None else Space(self.capacity_bytes, self.room_bytes())

    def list(self) -> list[str]:
        self.check_power()
        return sorted(self._names)

    def open(self, name: str) -> MemoryFile:
        self.check_power()
        return MemoryFile(self, name, self._existing(name, "open"))

    def create(self, name: str) -> MemoryFile:
        self.meet_faults(Operation.CREATE, name)
        content = self._names.get(name)
        if content is None:
            content = self._names[name] = _Content()
            self._pending.append((Operation.CREATE, name, name, content))
        else:
            content.truncate(0)
        return MemoryFile(self, name, content)

    def rename(self, old: str, new: str) -> None:
        self.meet_faults(Operation.RENAME, old)
        content = self._existing(old, "rename")
        del self._names[old]
        self._names[new] = content
        self._pending.append((Operation.RENAME, old, new, content))

    def delete(self, name: str) -> None:
        self.meet_faults(Operation.DELETE, name)
        content = self._existing(name, "delete")
        del self._names[name]
        self._pending.append((Operation.DELETE, name, name, content))

    def sync_directory(self) -> None:
        self.meet_faults(Operation.SYNC_DIRECTORY, "the directory")
        self._durable_names = dict(self._names)
        self._pending.clear()

    # --- faults ---

    def crash(self) -> None:
        """Lose power and restart. The module's docstring says what remains of the files."""
        names = dict(self._durable_names)
        for operation, old, new, content in self._pending:
            if self._rng.random() < 0.5:
                continue
            if operation is Operation.CREATE:
                names[new] = content
            elif names.get(old) is content:
                del names[old]
                if operation is Operation.RENAME:
                    names[new] = content
        for name in sorted(names):
            names[name].lose_power(self._rng)
        self._names = names
        self.open_contents.clear()
        self._durable_names = dict(names)
        self._pending.clear()
        self._faults.clear()
        self._power_fails_at = None
        self._syncs_with_power.clear()
        self.is_without_power = False
        self.power_losses += 1

    def fail_power_after(self, operations: int) -> None:
        """Let the power fail after this many more changing calls: all later calls fail until `crash`."""
        self._power_fails_at = self.operations + operations

    def fail_power_in_sync(self, name: str, *, after: int) -> None:
        """Let the power fail during a sync of this file, after `after` more successful ones."""
        self._syncs_with_power[name] = after

    def fail(self, operation: Operation, *, after: int = 0) -> None:
        """Make one call of this kind fail with a `DiskError`, after `after` more successful ones."""
        self._faults[operation] = after

    def clear_faults(self) -> None:
        """Cancel every `fail` that has not happened yet."""
        self._faults.clear()

    def flip(self, name: str, offset: int, mask: int = 0xFF) -> None:
        """Damage a file: invert the bits of `mask` in one byte, both in the cache and on the disk."""
        content = self._existing(name, "flip")
        content.cached[offset] ^= mask
        if offset < len(content.durable):
            content.durable[offset] ^= mask

    def copy(self, seed: int = 0) -> MemoryDisk:
        """A disk with the same files, all durable, and no faults."""
        twin = MemoryDisk(seed)
        for name, content in self._names.items():
            other = _Content()
            other.cached = bytearray(content.cached)
            other.durable = bytearray(content.cached)
            twin._names[name] = twin._durable_names[name] = other
        return twin

    # --- for MemoryFile ---

    def meet_faults(self, operation: Operation, name: str) -> None:
        """Raise the `DiskError` that is planned for this call, if there is one."""
        self.check_power()
        if operation is Operation.SYNC and name in self._syncs_with_power:
            self._syncs_with_power[name] -= 1
            if self._syncs_with_power[name] < 0:
                self.fail_power_after(0)
        if operation is not Operation.READ:
            if self._power_fails_at is not None and self.operations >= self._power_fails_at:
                self.is_without_power = True
                self.check_power()
            self.operations += 1
        waiting = self._faults.get(operation)
        if waiting is None:
            return
        if waiting > 0:
            self._faults[operation] = waiting - 1
            return
        del self._faults[operation]
        raise DiskError(f"cannot {operation.value} {name}: Input/output error")

    def room_bytes(self) -> int:
        """By how many bytes the files can still grow. A deleted file counts while it is open."""
        if self.capacity_bytes is None:
            return 1 << 62
        contents = {*self._names.values(), *self.open_contents.values()}
        used = sum(len(content.cached) - _BLOCK_BYTES * len(content.holes) for content in contents)
        return max(0, self.capacity_bytes - self.foreign_bytes - used)

    def shorten(self, length: int) -> int:
        """How many of `length` bytes one system call transfers; at least one."""
        return self._rng.randint(1, length) if self.short_transfers and length > 1 else length

    def check_power(self) -> None:
        """Raise a `DiskError` if the power has failed."""
        if self.is_without_power:
            raise DiskError(NO_POWER)

    def _existing(self, name: str, action: str) -> _Content:
        content = self._names.get(name)
        if content is None:
            raise DiskError(f"cannot {action} {name}: No such file or directory")
        return content
