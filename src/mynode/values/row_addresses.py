"""Values of `tid`. The `ctid` of a row is the text `(key in hex,version)`, so that it finds the row without a scan.

The version is the row's `xmin`. Only the rows of partitions keep the table's id in their key, so that addresses are
unique in a partitioned table.

PostgreSQL's binary format has 48 bits: a block and an offset. DuckDB reads a `ctid` so, and sends it back as the text
`(block,offset)`. That is enough for a row whose key is one integer from 0 to 2**31 - 1: the block is the integer plus
2**31, and the offset is its version, which has only 15 bits for such a row.

Invariant: all addresses of rows sort after `(0,n)` and before `(1,0)`, as if a table were one page. So a tool that
splits a table by ranges of pages gets each row exactly once.
"""

from __future__ import annotations

import re
from struct import Struct
from typing import Final

from mynode.base.sql_errors import FeatureNotSupportedError, InvalidBinaryRepresentationError

_ANY_TABLE: Final = bytes.fromhex("02ffffffff")
_NUMBERED: Final = _ANY_TABLE + bytes.fromhex("2080000000")
"""How a key begins if it is one small integer; see `key_codec`."""
_ROW_BLOCKS: Final = 2**31
_VERSIONS: Final = 2**15 - 1
_BINARY: Final = Struct(">IH")
_FORM: Final = re.compile(r"\(([0-9a-f]+),([0-9]{1,10})\)")
_BLOCK: Final = re.compile(r"0|[1-9][0-9]{0,9}")


def _number_in(key: bytes) -> int | None:
    number = int.from_bytes(key[len(_NUMBERED) :][:4])
    return number if key.startswith(_NUMBERED) and len(key) == len(_NUMBERED) + 4 and number < _ROW_BLOCKS else None


def address_of(key: bytes, xmin: int, *, is_in_partition: bool) -> str:
    """The `ctid` of a row."""
    key = key if is_in_partition else _ANY_TABLE + key[len(_ANY_TABLE) :]
    return f"({key.hex()},{xmin if _number_in(key) is None else xmin % _VERSIONS + 1})"


def key_at(address: str, prefix: bytes) -> bytes:
    """The key of the row with this address, if it is in the table whose keys have this prefix."""
    digits = address[1:].partition(",")[0]
    key = bytes.fromhex(digits[: len(digits) & -2])
    return prefix + key.removeprefix(_ANY_TABLE) if key.startswith(_ANY_TABLE) else key


def parse_address(text: str) -> str | None:
    """The value of either text form; None for other texts."""
    if (found := _FORM.fullmatch(text)) is None:
        return None
    number = int(found[1]) - _ROW_BLOCKS if _BLOCK.fullmatch(found[1]) else -1
    if 0 <= number < _ROW_BLOCKS and 0 < int(found[2]) <= _VERSIONS:
        return f"({_NUMBERED.hex()}{number:08x},{int(found[2])})"
    return text


def encode_address(address: str) -> bytes:
    """The binary format. Raises `FeatureNotSupportedError` if the address does not fit."""
    first, _, version = address.strip("()").partition(",")
    if _BLOCK.fullmatch(first):
        block = int(first)
    else:
        number = _number_in(key_at(address, _ANY_TABLE))
        block = 2 * _ROW_BLOCKS if number is None else _ROW_BLOCKS + number
    if block >= 2 * _ROW_BLOCKS or int(version) >= 2**16:
        raise FeatureNotSupportedError(
            "this ctid has no binary format",
            detail="It has one only if the table has no partitions, and its key is one integer from 0 to 2147483647.",
            hint="Cast it to text, or find the row by its key.",
        )
    return _BINARY.pack(block, int(version))


def decode_address(data: bytes) -> str:
    """The text for the binary format. Raises `InvalidBinaryRepresentationError`."""
    if len(data) != _BINARY.size:
        raise InvalidBinaryRepresentationError("incorrect binary data format of a tid")
    return "({},{})".format(*_BINARY.unpack(data))
