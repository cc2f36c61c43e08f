"""Lets a scan pass over leaves without decoding them (raw filtering, Palkar et al. 2018).

A record with `token = 'abc'` contains the bytes `abc`, and one with `user_id = 4660` contains 0x12 0x34. So a leaf
without this **needle** has no such row. Searching a leaf takes a fraction of the time that decoding it takes. A needle
may also turn up in another column, or across two records; the scan's filter still decides.

A needle leaves out msgpack's tag and length, which depend on who has encoded the record.
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import islice
from operator import itemgetter
from typing import Final
from uuid import UUID

from mynode.base.pausing import pause_if_due
from mynode.mvcc.decoded import Search
from mynode.relation.schema import Column, Table
from mynode.storage.nodes import Leaf
from mynode.values import types
from mynode.values.types import Value

MOST_VALUES: Final = 16
_ROW_BYTES: Final = 1_000
"""Searching so many bytes takes about as long as decoding a row."""
_BYTES_PER_COST: Final = 2 * _ROW_BYTES
"""Kept rows are a little faster still. So searches count towards keeping a leaf's rows, but dozens are needed."""
_LONGEST: Final = 64
_STORED_AS: Final = {**dict.fromkeys(types.INTEGERS, int), types.TEXT: str, types.VARCHAR: str, types.UUID: UUID}
"""The types whose equal values have the same bytes."""
_value_of: Final = itemgetter(1)


def search(table: Table, wanted: Iterable[tuple[int, Iterable[Value]]]) -> Search | None:
    """For the rows in which each of these columns, given by its ordinal, equals one of the values beside it."""
    found = (_needles(table.columns[ordinal], values) for ordinal, values in wanted)
    groups = sorted((each for each in found if each is not None), key=_commonness)
    if not groups:
        return None

    def rule_out(leaf: Leaf) -> int:
        pause_if_due()
        data, searched_bytes = b"".join(filter(None, map(_value_of, leaf.records))), 0
        for needles in groups:
            if (searched_bytes := searched_bytes + len(data) * len(needles)) > _ROW_BYTES * len(leaf.keys):
                break
            if max(map(data.find, needles), default=-1) < 0:
                return 1 + searched_bytes // _BYTES_PER_COST
        return 0

    return rule_out


def _commonness(needles: list[bytes]) -> float:
    return sum(0.5 ** len(needle) for needle in needles)


def _needles(column: Column, values: Iterable[Value]) -> list[bytes] | None:
    """None if a row could match without any needle, as one from before ADD COLUMN can."""
    few = list(islice(values, MOST_VALUES + 1))
    known = [value for value in few if value is not None]
    stored = str if column.type.labels else _STORED_AS.get(column.type.base)
    if len(few) > MOST_VALUES or any(type(value) is not stored or value == column.missing for value in known):
        return None
    return list(map(_needle, known))


def _needle(value: Value) -> bytes:
    if isinstance(value, int):  # msgpack's integers are big-endian, and negative ones are in two's complement.
        size = ((~value if value < 0 else value).bit_length() + 7) // 8 or 1
        return (value % (1 << 8 * size)).to_bytes(size)
    return value.bytes if isinstance(value, UUID) else str(value)[-_LONGEST:].encode()
