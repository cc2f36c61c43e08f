"""Notices a node that was started with an old copy of its data directory.

Such a node has forgotten writes that it acknowledged. Together with a node that is behind, it could elect a leader
that lacks them. So each node tells the others how many committed entries it has stored, and they remember that, in the
file `witness`. They remind it of that number before anything else on a new connection. A log never loses a committed
entry, so a node whose log is shorter is not the one that they knew, and stops. A log that it has given up for a
snapshot still counts (`storage.starting_over`).

The file has a CRC32C, and then a node's id and its number for each node, in 8 bytes big endian each. It is written in
place, a little late. If it is old or damaged, the node only notices less.
"""

from __future__ import annotations

import struct
from contextlib import closing, suppress
from typing import Final

import google_crc32c
import trio

from mynode.actors.ports import Testimony
from mynode.actors.published import PublishedRaft
from mynode.base.disk import Disk
from mynode.base.errors import DiskFullError
from mynode.base.ids import LogIndex, NodeId
from mynode.base.limits import MAX_PEERS
from mynode.loop.threads import RunBlocking

WITNESS_FILE: Final = "witness"
_STORE_INTERVAL_S: Final = 5.0
_PAIRS: Final = struct.Struct(f">{2 * MAX_PEERS}Q")
_CHECKSUM_BYTES: Final = 4


class Witness:
    """Remembers how far the other members have been. A testimony counts at once, before the rest of its frame.

    Args:
        displaced: set if this node has lost entries.
        former_index: see `FormerLog.last_index`.
    """

    def __init__(
        self,
        disk: Disk,
        *,
        raft: PublishedRaft,
        displaced: trio.Event,
        run_blocking: RunBlocking,
        former_index: LogIndex,
    ) -> None:
        self._former_index = former_index
        self._disk = disk
        self._raft = raft
        self._displaced = displaced
        self._run_blocking = run_blocking
        self._seen = _read(disk)
        self._has_news = trio.Event()

    def testimony(self, peer: NodeId) -> Testimony:
        """What to tell this peer."""
        standing = self._raft.standing
        return Testimony(min(standing.commit, standing.durable_index), self._seen.get(peer, 0))

    def heard(self, peer: NodeId, testimony: Testimony) -> None:
        """A peer has said how far it is, and how far it has seen this node."""
        if testimony.seen > max(self._raft.standing.last_index, self._former_index):
            self._displaced.set()
        elif testimony.stored > self._seen.get(peer, 0) and peer in (members := self._raft.membership.members):
            self._seen = {node: index for node, index in self._seen.items() if node in members}
            self._seen[peer] = testimony.stored
            self._has_news.set()

    async def run(self) -> None:
        """Store the news, until cancelled."""
        while True:
            await self._has_news.wait()
            self._has_news = trio.Event()
            with suppress(DiskFullError):  # The next news are stored again.
                await self._run_blocking(self._store)
            await trio.sleep(_STORE_INTERVAL_S)

    def _store(self) -> None:
        numbers = [number for pair in list(self._seen.items())[:MAX_PEERS] for number in pair]
        content = _PAIRS.pack(*numbers, *[0] * (2 * MAX_PEERS - len(numbers)))
        exists = WITNESS_FILE in self._disk.list()
        with closing((self._disk.open if exists else self._disk.create)(WITNESS_FILE)) as file:
            file.write(0, google_crc32c.value(content).to_bytes(_CHECKSUM_BYTES) + content)
            file.sync()
        if not exists:
            self._disk.sync_directory()


def _read(disk: Disk) -> dict[NodeId, LogIndex]:
    if WITNESS_FILE not in disk.list():
        return {}
    with closing(disk.open(WITNESS_FILE)) as file:
        checksum, content = file.read(0, _CHECKSUM_BYTES), file.read(_CHECKSUM_BYTES, _PAIRS.size)
    if len(content) < _PAIRS.size or int.from_bytes(checksum) != google_crc32c.value(content):
        return {}
    numbers = _PAIRS.unpack(content)
    return {node: index for node, index in zip(numbers[::2], numbers[1::2], strict=True) if node}
