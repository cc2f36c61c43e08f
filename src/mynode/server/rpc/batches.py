"""The batch of a frame: a msgpack array of items that are encoded already."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from mynode.base.limits import MAX_MESSAGE_BYTES, MAX_REPLY_FRAME_BYTES

FRAME_OVERHEAD_BYTES: Final = 64
"""More than protobuf and the array's header add to the items of a frame."""
MAX_REQUEST_BYTES: Final = MAX_MESSAGE_BYTES - FRAME_OVERHEAD_BYTES
"""The largest encoded request that fits a frame."""


def pack_batches(items: Sequence[bytes], most_bytes: int = MAX_REPLY_FRAME_BYTES) -> Iterator[bytes]:
    """Combine encoded items, in order, into batches of at most `most_bytes`. A larger item gets its own batch."""
    start, size = 0, 0
    for end, item in enumerate(items if sum(map(len, items)) > most_bytes else ()):
        if size + len(item) > most_bytes and end > start:
            yield pack_batch(items[start:end])
            start, size = end, 0
        size += len(item)
    if start < len(items):
        yield pack_batch(items[start:])


def pack_batch(items: Sequence[bytes]) -> bytes:
    """Combine encoded items into one batch."""
    count = len(items)
    return (b"%c" % (0x90 | count) if count < 16 else b"\xdd" + count.to_bytes(4, "big")) + b"".join(items)
