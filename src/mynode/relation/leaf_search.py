"""Lets a scan pass over leaves without decoding them (raw filtering, Palkar et al. 2018).

A record with `token = 'abc'` contains the bytes `abc`, and one with `user_id = 4660` contains 0x12 0x34. So a leaf
without this **needle** has no such row. Searching a leaf takes a fraction of the time that decoding it takes. A needle
may also turn up in another column, or across two records; the scan's filter still decides. The
needle of a column that can be stored apart says nothing about a leaf with pointers.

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
from mynode.relation.long_values import any_pointing, can_be_apart
from mynode.relation.schema import Column, Table
from mynode.storage.nodes import Leaf
from mynode.values import types
from mynode.values.json_texts import quoted
from mynode.values.types import Value

MOST_VALUES: Final = 16
_ROW_BYTES: Final = 1_000
"""Searching so many bytes takes about as long as decoding a row."""
_BYTES_PER_COST: Final = 2 * _ROW_BYTES
"""Kept rows are a little faster still. So searches count towards keeping a leaf's rows, but dozens are needed."""
_LONGEST: Final = 64
_MOST_CREDIT: Final = 8
_SPARED: Final = 16
_STORED_AS: Final = {
    **dict.fromkeys(types.INTEGERS, int),
    **dict.fromkeys((types.TEXT, types.VARCHAR, types.JSONB), str),
    types.UUID: UUID,
}
"""The types whose equal values have the same bytes."""
_value_of: Final = itemgetter(1)


def search(table: Table, wanted: Iterable[tuple[int, Iterable[Value]]]) -> Search | None:
    """For the rows in which each of these columns, given by its ordinal, equals one of the values beside it.

    A text beside a JSONB column stands for a member of the document, as `->>` returns it.
    """
    columns = ((table.columns[ordinal], values) for ordinal, values in wanted)
    found = [(column, needles) for column, values in columns if (needles := _needles(column, values)) is not None]
    groups = sorted(((needles, can_be_apart(column)) for column, needles in found), key=_commonness)
    always_pays = any(column.type is types.JSONB for column, _ in found)  # Even a kept document must be parsed.

    def rule_out(leaf: Leaf) -> int:
        if not (always_pays or type(leaf.decoded) is int):
            return 0
        pause_if_due()
        records = list(filter(None, map(_value_of, leaf.records)))
        data, searched_bytes = b"".join(records), 0
        for needles, may_be_apart in groups:
            searched_bytes += len(data) * len(needles)
            if searched_bytes > _ROW_BYTES * len(leaf.keys) and not always_pays:
                break
            if max(map(data.find, needles), default=-1) < 0 and not (may_be_apart and any_pointing(records)):
                return 1 + searched_bytes // _BYTES_PER_COST
        return 0

    return _while_it_pays(rule_out) if groups else None


def _while_it_pays(rule_out: Search) -> Search:
    """Where most leaves have the needles, as for a small integer, it tries only one now and then."""
    credit = _MOST_CREDIT

    def sparing(leaf: Leaf) -> int:
        nonlocal credit
        spent = rule_out(leaf) if credit > 0 or credit % _SPARED == 0 else 0
        credit = min(max(credit, 0) + 2, _MOST_CREDIT) if spent else credit - 1
        return spent

    return sparing


def _commonness(group: tuple[list[bytes], bool]) -> float:
    return sum(0.5 ** len(needle) for needle in group[0])


def _needles(column: Column, values: Iterable[Value]) -> list[bytes] | None:
    """None if a row could match without any needle, as one from before ADD COLUMN can."""
    few = list(islice(values, MOST_VALUES + 1))
    known = [value for value in few if value is not None]
    stored = str if column.type.labels else _STORED_AS.get(column.type.base)
    if len(few) > MOST_VALUES or any(type(value) is not stored or value == column.missing for value in known):
        return None
    if column.type is types.JSONB and any(_may_be_hidden(str(value), column.missing) for value in known):
        return None
    return list(map(_needle, known))


def _may_be_hidden(member: str, missing: Value) -> bool:
    """Whether a document would have it with escapes, or the rows from before ADD COLUMN may have it."""
    end = member[-_LONGEST:]
    return quoted(end) != f'"{end}"' or (missing is not None and end in str(missing))


def _needle(value: Value) -> bytes:
    if isinstance(value, int):  # msgpack's integers are big-endian, and negative ones are in two's complement.
        size = ((~value if value < 0 else value).bit_length() + 7) // 8 or 1
        return (value % (1 << 8 * size)).to_bytes(size)
    return value.bytes if isinstance(value, UUID) else str(value)[-_LONGEST:].encode()
