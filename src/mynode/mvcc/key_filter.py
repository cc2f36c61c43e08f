"""A filter that tells quickly, and in about three bytes for each key, that a key is not in a large set."""

from __future__ import annotations

from collections.abc import Collection
from typing import Final
from zlib import crc32

from mynode.base.pausing import in_portions

_BUCKETS: Final = 65_536


class KeyFilter:
    """Contains every key that was added. The rate of false positives is about 1 in 400,000 for each million keys.

    One checksum of a key chooses a bucket, and three bytes of another are appended to it. Unlike a Bloom filter, it
    needs a single probe, and no size in advance. The buckets grow with the keys: to 500 bytes for ten million.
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
