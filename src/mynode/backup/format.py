"""The format of a backup file, and its codec.

A backup holds the tree's records as of one version. The key space is divided into **ranges** of about `RANGE_BYTES`:
each range begins at its `low` key and ends where the next one begins, and the first begins with the lowest key. An
incremental backup holds the records of a range only if they have changed since the backup that it continues. For
example, only `f` was changed between these two:

| full backup            | incremental backup           |
|------------------------|------------------------------|
| records, low "": a b c | unchanged, lows "", counts 3 |
| records, low d: d e f  | records, low d: d e f        |
| records, low g: g h    | unchanged, lows g, counts 2  |

So every backup knows how many records each range had, and the next one can continue it. A range is unchanged if it has
as many records as before and none of them is newer than the last backup: a changed or added record would be newer, and
a removed one would be missing.

The file begins with the line `MyNode backup 1`. Then come blocks, numbered from 0:

| field   | bytes  |                                                                                                |
|---------|--------|------------------------------------------------------------------------------------------------|
| crc     | 4      | CRC32C of the rest, seeded with the block's number, so that a misplaced block is not valid     |
| length  | 4      | bytes of the content, little-endian like the crc                                               |
| content | length | a msgpack array that begins with the block's kind                                              |

| kind | block     | other elements                                                                                |
|------|-----------|-----------------------------------------------------------------------------------------------|
| 0    | title     | cluster id, version, ms since 1970, id, id and file name of the backup continued, or nil      |
| 1    | records   | low, keys, records: [version, value or nil for a tombstone] each                              |
| 2    | unchanged | lows, counts                                                                                  |
| 3    | end       | the number of all records, unchanged ones included                                            |

The title comes first and the end last, with nothing after it.
"""

from __future__ import annotations

import struct
from collections.abc import Iterator, Sequence
from typing import BinaryIO, Final, TypeAlias

import google_crc32c
import msgpack
import msgspec

from mynode.base.errors import ConfigError, CorruptionError
from mynode.base.frozen import Frozen
from mynode.base.ids import Version
from mynode.base.limits import KIB, MAX_MESSAGE_BYTES
from mynode.storage.nodes import Record

RANGE_BYTES: Final = 32 * KIB
MAGIC: Final = b"MyNode backup "
FORMAT: Final = b"1\n"
_HEADER: Final = struct.Struct("<II")
_LENGTH: Final = struct.Struct("<I")


class Title(Frozen):
    """Describes a backup: the state of a cluster at one version.

    `id` identifies the file's content. `base_id` and `base_name` identify the backup that this one continues; None for
    a full backup.
    """

    cluster_id: str
    version: Version
    time_ms: int
    id: str
    base_id: str | None = None
    base_name: str | None = None


class Records(Frozen):
    """All records of one range, in key order."""

    low: bytes
    keys: Sequence[bytes]
    records: Sequence[Record]


class Unchanged(Frozen):
    """Consecutive ranges that are unchanged since the previous backup: where they begin, and how many records each
    has.
    """

    lows: Sequence[bytes]
    counts: Sequence[int]


class End(Frozen):
    """The end of a complete backup. `count` is the number of all its records."""

    count: int


Block: TypeAlias = Title | Records | Unchanged | End
_KINDS: Final[tuple[type[Block], ...]] = (Title, Records, Unchanged, End)


def encode_block(number: int, block: Block) -> bytes:
    """The bytes of the block with this number."""
    fields = [getattr(block, name) for name in type(block).__struct_fields__]
    content = msgspec.msgpack.encode([_KINDS.index(type(block)), *fields])
    crc = google_crc32c.extend(google_crc32c.extend(number, _LENGTH.pack(len(content))), content)
    return _HEADER.pack(crc, len(content)) + content


def decode_block(number: int, data: bytes) -> Block | None:
    """The block with this number; None if the data is damaged."""
    crc, length = _HEADER.unpack_from(data)
    if len(data) != _HEADER.size + length or google_crc32c.extend(number, data[_LENGTH.size :]) != crc:
        return None
    kind, *fields = msgpack.unpackb(data[_HEADER.size :], use_list=False)
    block: Block = _KINDS[kind](*fields)
    return block


def read_blocks(file: BinaryIO, name: str) -> Iterator[Block]:
    """All blocks of a backup, each checked. `name` is the file's name for errors.

    Raises:
        ConfigError: the file is not a backup, or another version of MyNode wrote it.
        CorruptionError: the file is damaged or incomplete.
        OSError: it cannot be read.
    """
    start = file.read(len(MAGIC) + len(FORMAT))
    if not start.startswith(MAGIC):
        raise ConfigError(f"{name} is not a backup")
    if not start.endswith(FORMAT):
        raise ConfigError(f"{name} was written by another version of MyNode")
    offset, number = len(start), 0
    block: Block | None = None
    while not isinstance(block, End):
        header = file.read(_HEADER.size)
        length = _HEADER.unpack(header)[1] if len(header) == _HEADER.size else 0
        # A damaged length must not fill the memory.
        content = file.read(length) if length <= MAX_MESSAGE_BYTES else b""
        if len(content) < length or not length:
            raise CorruptionError("the backup ends here, or is damaged", file=name, offset=offset)
        block = decode_block(number, header + content)
        if block is None or isinstance(block, Title) != (number == 0):
            raise CorruptionError("the backup is damaged: a checksum is wrong", file=name, offset=offset)
        yield block
        offset, number = offset + len(header) + length, number + 1
    if file.read(1):
        raise CorruptionError("the backup is damaged: something follows its end", file=name, offset=offset)
