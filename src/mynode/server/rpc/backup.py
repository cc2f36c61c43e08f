"""Backups over gRPC: the node's side sends the blocks of a backup, and the operator's side receives them.

The node reads its state in slices of about a millisecond, and waits while the operator reads too slowly. The view of
the state stays open until the end, so the node does not reuse the pages that the view can reach.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable, Iterator
from contextlib import asynccontextmanager
from itertools import islice

import trio
from grpclib.server import Stream

from mynode.actors.ports import ClusterPort
from mynode.base.address import Address
from mynode.base.errors import ConfigError, ProtocolViolationError
from mynode.base.limits import LONG_BYTES, MAX_REQUEST_FRAME_BYTES
from mynode.base.security.access import Access
from mynode.base.security.cluster_token import ClusterToken
from mynode.server.backup import extraction
from mynode.server.backup.encryption import file_key
from mynode.server.backup.format import Title
from mynode.server.rpc.bridge import in_asyncio
from mynode.server.rpc.call import StreamCall, open_call
from mynode.server.rpc.direct import send_long
from mynode.server.rpc.generated.mynode.v1 import BackupPart, BackupRequest
from mynode.server.rpc.http2 import BoundedStream
from mynode.server.rpc.internals import stream_of
from mynode.server.rpc.methods import BACKUP
from mynode.server.rpc.protobuf import ProtoMessage

_BLOCK_FIELD = 5
_RANGES_AT_ONCE = 1_000
"""How many ranges of the last backup one message names."""


async def send_backup(
    stream: Stream[BackupRequest, ProtoMessage], request: BackupRequest, cluster: ClusterPort
) -> None:
    """Answer `ClusterService.Backup`, in Trio.

    Raises:
        ConfigError: the last backup belongs to another cluster.
        MyNodeError: the errors of `ClusterPort.copy_state`.
    """
    view, time_ms = await cluster.copy_state()
    cluster_id = (await cluster.members()).cluster_id
    if request.since and (request.cluster_id != cluster_id or request.since > view.version):
        raise ConfigError(f"the last backup belongs to cluster {request.cluster_id}, but this is cluster {cluster_id}")
    first = BackupPart(cluster_id=cluster_id, version=view.version, records=view.tree.count, time_ms=time_ms)
    if (key := cluster.key_of_backup_files(view)) is not None:
        first.key, first.last_key = file_key(key, request.file_id), file_key(key, request.last_file_id)
    await in_asyncio(stream.send_message(first))
    blocks = extraction.Extraction(view.tree, request.since)
    if request.since:
        is_last = False
        while not is_last:
            known = await _next_ranges(stream)
            is_last = known.end is None
            await _send(stream, blocks.compare(known))
    else:
        await _send(stream, blocks.changed(b"", None))
    await _send(stream, blocks.finish())


async def _send(stream: Stream[BackupRequest, ProtoMessage], blocks: Iterator[bytes | None]) -> None:
    for block in blocks:
        if block is not None and len(block) > LONG_BYTES:
            await in_asyncio(send_long(stream_of(stream), _BLOCK_FIELD, block))
        elif block is not None:
            await in_asyncio(stream.send_message(BackupPart(block=block)))
        await trio.lowlevel.checkpoint()


async def _next_ranges(stream: Stream[BackupRequest, ProtoMessage]) -> extraction.KnownRanges:
    bounded = stream_of(stream)
    if isinstance(bounded, BoundedStream):
        bounded.max_message_bytes = MAX_REQUEST_FRAME_BYTES
    await in_asyncio(stream.send_message(BackupPart()))
    request = await in_asyncio(stream.recv_message())
    if request is None or not request.lows or len(request.lows) != len(request.counts):
        raise ProtocolViolationError("the ranges of the last backup are missing or incomplete")
    return extraction.KnownRanges(request.lows, request.counts, request.end or None)


class IncomingBackup:
    """A backup that a node is sending.

    Attributes:
        beginning: the node's first message, which says what is copied.
    """

    def __init__(
        self, call: StreamCall[BackupRequest, BackupPart], parts: list[BackupPart], ranges: Iterator[tuple[bytes, int]]
    ) -> None:
        self._call = call
        self._ranges = ranges
        self._batch: list[tuple[bytes, int]] = []
        self.beginning, *self._parts = parts

    async def blocks(self) -> list[bytes]:
        """The next blocks. Raises `ConnectionFailedError` if the call breaks, or after the last block."""
        parts, self._parts = self._parts or await self._call.receive(), []
        if not parts[-1].block:
            await self._call.send(self._next_ranges())
        return [part.block for part in parts if part.block]

    def _next_ranges(self) -> BackupRequest:
        batch = self._batch or list(islice(self._ranges, _RANGES_AT_ONCE))
        self._batch = list(islice(self._ranges, _RANGES_AT_ONCE))
        return BackupRequest(
            lows=[low for low, _ in batch],
            counts=[count for _, count in batch],
            end=self._batch[0][0] if self._batch else b"",
        )


@asynccontextmanager
async def open_backup(
    address: Address,
    token: ClusterToken | None,
    access: Access,
    file_id: str,
    last: Title | None,
    ranges: Iterable[tuple[bytes, int]] = (),
) -> AsyncIterator[IncomingBackup]:
    """Ask the node at `address` for a backup. For an increment, pass the `last` backup and its `ranges`.

    The ranges are read only after the entry, so they may need `beginning.last_key`.

    Raises, on entry:
        ConnectionFailedError: no node answers there.
        NodeRefusedError: the node refuses; its own error is the `__cause__`, if there is one.
    """
    hello = BackupRequest(file_id=file_id)
    if last is not None:
        hello.cluster_id, hello.since, hello.last_file_id = last.cluster_id, last.version, last.id
    async with open_call(address, BACKUP, hello=hello, token=token, access=access) as call:
        yield IncomingBackup(call, await call.receive(), iter(ranges))
