"""Values of `tid`. The `ctid` of a row is the text `(key in hex,version)`, so that it finds the row without a scan.

The version is the row's `xmin`. Only the rows of partitions keep the table's id in their key, so that addresses are
unique in a partitioned table.

PostgreSQL's binary format has 48 bits: a block and an offset. DuckDB reads a `ctid` so, and sends it back as the text
`(block,offset)`. Two kinds of keys have such a short form:

| the row's key                   | block                                   | offset                              |
|---------------------------------|-----------------------------------------|-------------------------------------|
| one integer from 0 to 2**31 - 1 | 2**31 + the integer                     | the version, of which 15 bits count |
| a row id (`relation.keys`)      | a number for the version and the rest   | the last 16 bits of the row id      |
|                                 | of the row id, which this process keeps |                                     |

Invariants: a short form finds its own row, no row, or raises an error. The process keeps no values of rows, because
every session can look up every number. All addresses of rows sort after `(0,n)` and before `(1,0)`, as if a table were
one page; so a tool that splits a table by ranges of pages gets each row exactly once.
"""

from __future__ import annotations

import re
import zlib
from collections import deque
from struct import Struct
from threading import Lock
from typing import Final

from mynode.base.sql_errors import FeatureNotSupportedError, InvalidBinaryRepresentationError, PrerequisiteStateError

_PREFIX_BYTES: Final = 5
_ANY_TABLE: Final = bytes.fromhex("02ffffffff")
_NUMBERED: Final = _ANY_TABLE + bytes.fromhex("2080000000")
"""How a key begins if it is one small integer; see `key_codec`."""
_ROW_ID_BYTES: Final = 16
_OF_INTEGERS: Final = range(2**31, 2**32)
_OF_ROW_IDS: Final = range(2**30, 2**30 + 2**29)
"""The blocks of the two short forms. Other blocks hold no rows."""
_VERSIONS: Final = 2**15 - 1
MOST_BLOCKS: Final = 2**16
"""How many blocks of row ids a process keeps. The rows that one statement has written share theirs."""
_BINARY: Final = Struct(">IH")
_FORM: Final = re.compile(r"[^(),]*+\((-?[0-9]{1,10}|[0-9a-f]+),([0-9]{1,10})\).*+", re.DOTALL)
"""PostgreSQL ignores what is around the parentheses, and DuckDB has quotes there."""
_BLOCK: Final = re.compile(r"0|-?[1-9][0-9]{0,9}")


class _Blocks:
    """The newest blocks of row ids, each with the start of its keys and its version."""

    def __init__(self) -> None:
        self._lock = Lock()
        self._blocks: dict[tuple[bytes, int], int] = {}
        self._contents: dict[int, tuple[bytes, int]] = {}
        self._oldest: deque[int] = deque()
        self._newest: int | None = None

    def block_of(self, start: bytes, version: int) -> int:
        """Numbers go round. They begin anywhere, so that those of another process are unlikely to be known."""
        with self._lock:
            if (start, version) not in self._blocks:
                if len(self._blocks) >= MOST_BLOCKS:
                    del self._blocks[self._contents.pop(self._oldest.popleft())]
                self._newest = zlib.crc32(start, version) if self._newest is None else self._newest + 1
                block = self._blocks[start, version] = _OF_ROW_IDS[self._newest % len(_OF_ROW_IDS)]
                self._contents[block] = start, version
                self._oldest.append(block)
            return self._blocks[start, version]

    def address_at(self, block: int, offset: int) -> str:
        if (found := self._contents.get(block)) is None:
            raise PrerequisiteStateError(
                f"this node no longer knows the ctid ({block},{offset})",
                hint="Read it again, change fewer rows at a time, or give the table an integer key.",
            )
        return f"({found[0].hex()}{offset:04x},{found[1]})"


_BLOCKS: Final = _Blocks()


def _integer_in(key: bytes) -> int | None:
    number = int.from_bytes(key[len(_NUMBERED) :][:4])
    is_small = key.startswith(_NUMBERED) and len(key) == len(_NUMBERED) + 4 and number < len(_OF_INTEGERS)
    return number if is_small else None


def address_of(key: bytes, xmin: int, *, is_in_partition: bool) -> str:
    """The `ctid` of a row."""
    key = key if is_in_partition else _ANY_TABLE + key[_PREFIX_BYTES:]
    return f"({key.hex()},{xmin if _integer_in(key) is None else xmin % _VERSIONS + 1})"


def key_at(address: str, prefix: bytes) -> bytes:
    """The key of the row with this address, if it is in the table whose keys have this prefix."""
    digits = address[1:].partition(",")[0]
    key = bytes.fromhex(digits[: len(digits) & -2])
    return prefix + key[_PREFIX_BYTES:] if key.startswith(_ANY_TABLE) else key


def parse_address(text: str) -> str | None:
    """The value of either text form; None for other texts. Raises `PrerequisiteStateError`."""
    if (found := _FORM.fullmatch(text)) is None:
        return None
    if not _BLOCK.fullmatch(found[1]):
        return None if found[1].startswith("-") else f"({found[1]},{found[2]})"
    block, offset = int(found[1]), int(found[2])
    block += 2**32 * (block < 0)  # As in PostgreSQL, it can be written with a sign.
    if not (0 <= block < 2**32 and offset < 2**16):
        return None
    if block in _OF_INTEGERS and 0 < offset <= _VERSIONS:
        return f"({_NUMBERED.hex()}{block - _OF_INTEGERS.start:08x},{offset})"
    return _BLOCKS.address_at(block, offset) if block in _OF_ROW_IDS else f"({block},{offset})"


def encode_address(address: str) -> bytes:
    """The binary format. Raises `FeatureNotSupportedError` if the address has no short form."""
    first, _, second = address.strip("()").partition(",")
    key, version = key_at(address, _ANY_TABLE), int(second)
    if _BLOCK.fullmatch(first) and int(first) < 2**32 and version < 2**16:
        return _BINARY.pack(int(first), version)
    if (number := _integer_in(key)) is not None and 0 < version <= _VERSIONS:
        return _BINARY.pack(_OF_INTEGERS[number], version)
    if len(key) == _PREFIX_BYTES + _ROW_ID_BYTES and not key[_PREFIX_BYTES]:  # No encoding of a value begins with 0.
        return _BINARY.pack(_BLOCKS.block_of(key[:-2], version), int.from_bytes(key[-2:]))
    raise FeatureNotSupportedError(
        "this ctid has no binary format",
        detail="It has one if the table has no primary key, or no partitions and one integer from 0 to 2147483647.",
        hint="Cast it to text, or find the row by its key.",
    )


def decode_address(data: bytes) -> str:
    """The text for the binary format. Raises `InvalidBinaryRepresentationError`."""
    if len(data) != _BINARY.size:
        raise InvalidBinaryRepresentationError("incorrect binary data format of a tid")
    return "({},{})".format(*_BINARY.unpack(data))
