"""PostgreSQL's hash function: Bob Jenkins's lookup3 with a 64-bit seed and result, as on little-endian machines."""

from __future__ import annotations

import struct
from functools import lru_cache
from typing import Final

from mynode.base.pausing import pause_if_due

_32: Final = 2**32 - 1
_BLOCK: Final = struct.Struct("<III")


def hash_bytes(data: bytes, seed: int) -> int:
    """The hash without a sign. With the seed 0, its lower half is the 32-bit hash."""
    a, b, c = _initial(len(data), seed)
    whole = len(data) - len(data) % _BLOCK.size
    for x, y, z in _BLOCK.iter_unpack(data[:whole]):
        pause_if_due()
        a, b, c = _mixed(a + x, b + y, c + z)
    x, y, z = _BLOCK.unpack(data[whole:].ljust(_BLOCK.size, b"\0"))
    a, b, c = (a + x) & _32, (b + y) & _32, (c + (z << 8)) & _32
    for bits in (14, 11, 25, 16, 4, 14, 24):
        a, b, c = b, ((c ^ b) - (b << bits | b >> 32 - bits)) & _32, a
    return int(a << 32 | b)


def hash_integer(number: int, seed: int) -> int:
    """The upper half is folded in so that equal numbers of all widths have the same hash."""
    upper = number >> 32 if number >= 0 else ~(number >> 32)
    return hash_bytes(((number ^ upper) & _32).to_bytes(4, "little"), seed)


@lru_cache(256)
def _initial(length: int, seed: int) -> tuple[int, int, int]:
    word = (0x9E3779B9 + length + 3_923_095) & _32
    return _mixed(word + (seed >> 32), word + (seed & _32), word) if seed else (word, word, word)


def _mixed(a: int, b: int, c: int) -> tuple[int, int, int]:
    a, b, c = a & _32, b & _32, c & _32
    for bits in (4, 6, 8, 16, 19, 4):
        a, b, c = b, (c + b) & _32, ((a - c) ^ (c << bits | c >> 32 - bits)) & _32
    return a, b, c
