"""Unpacks the msgpack data of a frame, using at most a few times its length in memory."""

from __future__ import annotations

from collections.abc import Callable

import msgpack

from mynode.base.errors import ProtocolViolationError


def unpack_items(
    batch: bytes | memoryview, ext_hook: Callable[[int, bytes], object] = msgpack.ExtType
) -> tuple[object, ...]:
    """Unpack the array in a frame; raises `ProtocolViolationError`.

    Maps are refused, since no message contains one: an empty map takes one byte in the frame, but 90 bytes of memory.
    """
    try:
        items = msgpack.unpackb(batch, use_list=False, ext_hook=ext_hook, object_hook=_refuse_map, max_map_len=0)
    except (ValueError, msgpack.UnpackException) as error:
        raise ProtocolViolationError(f"a frame is not valid msgpack: {error}") from error
    if type(items) is not tuple:
        raise ProtocolViolationError("a frame does not contain an array")
    return items


def _refuse_map(_map: object) -> object:
    raise ValueError("it contains a map")
