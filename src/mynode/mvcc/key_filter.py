"""A filter that tells quickly, and in about three bytes for each key, that a key is not in a large set."""

from __future__ import annotations

from collections.abc import Collection
from typing import Final
from zlib import crc32

from mynode.base.pausing import in_portions

_BUCKETS: Final = 16_384


class KeyFilter:
    """Contains every key that was added. For each million of them, it also contains one in 100,000 of the others.

    One checksum of a key chooses a bucket, and three bytes of another are appended to it. Unlike a Bloom filter, it
    needs a single probe, and no size in advance.
    """

    __slots__ = ("_buckets",)

    def __init__(self) -> None:
        self._buckets = [b""] * _BUCKETS

    def add_all(self, keys: Collection[bytes]) -> None:
        """Add the keys. Can pause."""
        buckets = self._buckets
        for portion in in_portions(keys):
            for key in portion:
                bucket, fingerprint = _place_of(key)
                if buckets[bucket].find(fingerprint) < 0:
                    buckets[bucket] += fingerprint

    def __contains__(self, key: bytes) -> bool:
        bucket, fingerprint = _place_of(key)
        return self._buckets[bucket].find(fingerprint) >= 0


def _place_of(key: bytes) -> tuple[int, bytes]:
    return crc32(key[::-1]) % _BUCKETS, (crc32(key) >> 8).to_bytes(3)
