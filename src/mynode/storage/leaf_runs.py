"""Makes new leaves from a run of neighbouring ones, which costs much less than changing them one record at a time."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from itertools import compress, pairwise

from mynode.base.ids import Version
from mynode.storage.nodes import Leaf, LongValue, Record


def merged(
    leaves: list[Leaf],
    keys: list[bytes],
    records: list[Record],
    replaced: tuple[list[bytes], list[Record]],
    fan_out: int,
    owner: int,
) -> list[Leaf]:
    """New leaves with the content of these and the records. Adds the records that are overwritten to `replaced`.

    They are filled evenly. If more leaves are needed, an eighth of each stays free for later insertions.
    """
    all_keys, all_records, long = _content(leaves)
    among = slice(bisect_left(all_keys, keys[0]), bisect_right(all_keys, keys[-1]))
    old_keys, old_records = all_keys[among], all_records[among]
    if old_keys and old_keys != keys:
        by_key = dict(zip(old_keys, old_records, strict=True))
        old_keys = list(filter(by_key.__contains__, keys))
        old_records = list(map(by_key.__getitem__, old_keys))
        by_key.update(zip(keys, records, strict=True))
        keys = sorted(by_key)
        records = list(map(by_key.__getitem__, keys))
    replaced[0].extend(old_keys)
    replaced[1].extend(old_records)
    all_keys[among], all_records[among] = keys, records
    count = len(leaves) if len(all_keys) <= len(leaves) * fan_out else _leaves_for(len(all_keys), fan_out)
    return _divided(all_keys, all_records, long, count, owner)


def without_tombstones(
    leaves: list[Leaf], low: bytes, high: bytes, newest: Version, fan_out: int, owner: int
) -> list[Leaf]:
    """New leaves with the content of these, except the tombstones up to version `newest` with low <= key < high.

    They are not more than before. If it is only one, it may be underfull or empty.
    """

    def is_dead(leaf: Leaf) -> bool:
        keys = leaf.keys
        is_inside = not keys or (low <= keys[0] and keys[-1] < high)
        return is_inside and leaf.tombstone_count() == len(keys) and leaf.newest_version() <= newest

    keys, records, long = _content([leaf for leaf in leaves if not is_dead(leaf)])
    among = slice(bisect_left(keys, low), bisect_left(keys, high))
    stays = [value is not None or version > newest for version, value in records[among]]
    keys[among], records[among] = compress(keys[among], stays), compress(records[among], stays)
    return _divided(keys, records, long, min(len(leaves), _leaves_for(len(keys), fan_out) or 1), owner)


def _content(leaves: list[Leaf]) -> tuple[list[bytes], list[Record], dict[bytes, LongValue]]:
    keys: list[bytes] = []
    records: list[Record] = []
    long: dict[bytes, LongValue] = {}
    for leaf in leaves:
        keys += leaf.keys
        records += leaf.records
        long.update(leaf.long or ())
    return keys, records, long


def _leaves_for(records: int, fan_out: int) -> int:
    return -(-records // (fan_out * 7 // 8))


def _divided(
    keys: list[bytes], records: list[Record], long: dict[bytes, LongValue], count: int, owner: int
) -> list[Leaf]:
    cuts = [len(keys) * number // count for number in range(count + 1)]
    new = [Leaf(owner, keys[start:end], records[start:end]) for start, end in pairwise(cuts)]
    for key, value in long.items():
        leaf = new[bisect_right(cuts, bisect_left(keys, key)) - 1]
        leaf.long = {**(leaf.long or {}), key: value}
    return new
