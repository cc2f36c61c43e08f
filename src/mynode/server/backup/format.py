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

The line is `MyNode backup 6` if the records may be of format 6 (`base.versions`), so that older releases refuse them.
An incremental backup needs that mark only if the backup that it continues has none.

An encrypted file begins with `MyNode backup 2`. Its title is not encrypted, and is followed by the id of its key. Each
later block is stored as a length of 4 bytes and the block's encrypted form; see `encryption`.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Iterator, Sequence
from typing import BinaryIO, Final, TypeAlias

import google_crc32c
import msgpack
import msgspec

from mynode.base.errors import ConfigError, CorruptionError
from mynode.base.frozen import Frozen
from mynode.base.ids import Version
from mynode.base.limits import KIB, MAX_MESSAGE_BYTES
from mynode.server.backup.encryption import KEY_ID_BYTES, TAG_BYTES, BlockCipher
from mynode.storage.nodes import Record

RANGE_BYTES: Final = 32 * KIB
MAGIC: Final = b"MyNode backup "
FORMAT: Final = b"1\n"
_ENCRYPTED: Final = b"2\n"
_OF_FORMAT_6: Final = b"6\n"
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


class FileEncoder:
    """Makes the bytes of a file, which are encrypted if it has a `key` (`encryption.file_key`).

    Attributes:
        beginning: what comes before block 1.
    """

    def __init__(self, title: Title, key: bytes | None) -> None:
        first = encode_block(0, title)
        self._cipher = cipher = None if key is None else BlockCipher(key, first)
        self.beginning = MAGIC + (FORMAT + first if cipher is None else _ENCRYPTED + first + cipher.key_id)

    def stored(self, number: int, block: bytes) -> bytes:
        """The stored form of an encoded block."""
        if self._cipher is None:
            return block
        return _LENGTH.pack(len(block) + TAG_BYTES) + self._cipher.encrypt(number, block)

    def mark_newest_format(self, file: BinaryIO) -> None:
        """Change the first line of the written file, so that the last release refuses it."""
        if self._cipher is None:
            file.seek(len(MAGIC))
            file.write(_OF_FORMAT_6)


def read_blocks(file: BinaryIO, name: str, key_of: Callable[[Title], bytes | None] = lambda _: None) -> Iterator[Block]:
    """All blocks of a backup, each checked. `name` is the file's name for errors.

    If the file is encrypted, `key_of` is asked for its key when the block after the title is read.

    Raises:
        ConfigError: the file is not a backup, another version of MyNode wrote it, or its key is wrong or missing.
        CorruptionError: the file is damaged or incomplete.
        OSError: it cannot be read.
    """
    start = file.read(len(MAGIC) + len(FORMAT))
    if not start.startswith(MAGIC):
        raise ConfigError(f"{name} is not a backup")
    if not start.endswith((FORMAT, _ENCRYPTED, _OF_FORMAT_6)):
        raise ConfigError(f"{name} was written by another version of MyNode")
    offset, number = len(start), 0
    block: Block | None = None
    cipher: BlockCipher | None = None
    while not isinstance(block, End):
        header_bytes = _HEADER.size if cipher is None else _LENGTH.size
        header = file.read(header_bytes)
        length = _LENGTH.unpack(header[-_LENGTH.size :])[0] if len(header) == header_bytes else 0
        # A damaged length must not fill the memory.
        content = file.read(length) if length <= MAX_MESSAGE_BYTES + TAG_BYTES else b""
        if len(content) < length or not length:
            raise CorruptionError("the backup ends here, or is damaged", file=name, offset=offset)
        data = header + content if cipher is None else cipher.decrypt(number, content)
        block = None if data is None else decode_block(number, data)
        if block is None or isinstance(block, Title) != (number == 0):
            raise CorruptionError("the backup is damaged: a checksum is wrong", file=name, offset=offset)
        yield block
        offset, number = offset + len(header) + length, number + 1
        if isinstance(block, Title) and start.endswith(_ENCRYPTED):
            cipher = _cipher(name, key_of(block), header + content, file.read(KEY_ID_BYTES))
            offset += KEY_ID_BYTES
    if file.read(1):
        raise CorruptionError("the backup is damaged: something follows its end", file=name, offset=offset)


def _cipher(name: str, key: bytes | None, title: bytes, key_id: bytes) -> BlockCipher:
    if key is None:
        raise ConfigError(f"{name} is encrypted", hint="Give the continuous backup's key with --backup-key-file.")
    if (cipher := BlockCipher(key, title)).key_id != key_id:
        raise ConfigError(f"{name} was encrypted with another key")
    return cipher
