"""Reads and writes the files of a continuous backup. All calls block.

| file                            | content, in msgpack and within `sealing`                |
|---------------------------------|---------------------------------------------------------|
| `manifest`                      | the `manifest.Manifest`                                 |
| `data/GENERATION-WRITER-NUMBER` | an array of `Block`s: a part of a base, or some commits |

A writer reads the manifest, takes a higher generation, and from then on replaces only manifests that it has itself read
or written. So of two writers, such as a new leader and one that was only paused, one fails at its next step. A file of
an earlier generation that the manifest does not name can never be named, so it is safe to remove.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

import msgspec

from mynode.base.backup_urls import urls_beside
from mynode.base.errors import CorruptionError
from mynode.base.frozen import Frozen
from mynode.base.ids import Version
from mynode.server.backup.continuous.manifest import File, Manifest
from mynode.server.backup.continuous.sealing import Seal, read_key
from mynode.server.backup.continuous.stores import DATA, Store, open_store

_MANIFEST: Final = "manifest"
_NAME: Final = re.compile(rf"{DATA}/(\d+)-[0-9a-f]+-\d+")


class Block(Frozen, gc=False):
    """Ascending keys and their values, None for a deletion. A large commit has several blocks."""

    version: Version
    time_ms: int
    keys: list[bytes]
    values: list[bytes | None]


class MissingFileError(CorruptionError):
    """The manifest names a file that does not exist. A writer may have replaced both meanwhile."""


def encode_block(block: Block) -> msgspec.Raw:
    """The form in which `Archive.write` takes it."""
    return msgspec.Raw(msgspec.msgpack.encode(block))


decode_block: Final = msgspec.msgpack.Decoder(Block).decode


def file_name(generation: int, writer: bytes, number: int) -> str:
    """A name that nobody else uses."""
    return f"{DATA}/{generation}-{writer.hex()}-{number:08}"


class Archive:
    """The backup in a store. Its methods raise `StoreError`, and the errors of `Seal.unwrap`."""

    def __init__(self, store: Store, key: bytes | None) -> None:
        self.url = store.url
        self._store = store
        self._seal = Seal(store.url, key)

    def exists(self) -> bool:
        """Whether a cluster has begun a backup here, with whatever key."""
        return self._store.get(_MANIFEST) is not None

    def swaps_atomically(self) -> bool:
        """If not, a delayed `replace_manifest` can overwrite a later one."""
        return self._store.swaps_atomically()

    def read_manifest(self) -> tuple[Manifest, bytes] | tuple[None, None]:
        """The manifest, and its stored form for `replace_manifest`."""
        if (stored := self._store.get(_MANIFEST)) is None:
            return None, None
        return msgspec.msgpack.decode(self._seal.unwrap(_MANIFEST, stored, is_first=True), type=Manifest), stored

    def replace_manifest(self, old: bytes | None, manifest: Manifest, *, has_newest_format: bool = False) -> bytes:
        """Returns the new stored form. After an error, the manifest may be either."""
        stored = self._seal.wrap(_MANIFEST, msgspec.msgpack.encode(manifest), has_newest_format=has_newest_format)
        self._store.swap(_MANIFEST, old, stored)
        return stored

    def write(self, name: str, blocks: Sequence[msgspec.Raw]) -> File:
        """Store at least one block."""
        stored, last = self._seal.wrap(name, msgspec.msgpack.encode(blocks)), decode_block(blocks[-1])
        self._store.put(name, stored)
        return File(name, sum(map(len, blocks)), len(stored), last.version, last.time_ms)

    def read(self, file: File) -> list[msgspec.Raw]:
        """Its blocks, for `decode_block`."""
        if (stored := self._store.get(file.name)) is None:
            raise MissingFileError("a file of the backup is missing", file=f"{self.url}/{file.name}", offset=None)
        return msgspec.msgpack.decode(self._seal.unwrap(file.name, stored), type=list[msgspec.Raw])

    def merge(self, name: str, files: Sequence[File]) -> File:
        """Store the blocks of these files in one."""
        return self.write(name, [block for file in files for block in self.read(file)])

    def delete(self, names: Sequence[str]) -> None:
        """Remove files that a stored manifest has stopped naming."""
        self._store.delete(names)

    def sweep(self, manifest: Manifest) -> None:
        """Remove what earlier writers have left behind. The manifest must have been stored."""
        named = {file.name for file in manifest.files()}
        found = filter(None, map(_NAME.fullmatch, self._store.names()))
        if left := [each[0] for each in found if int(each[1]) < manifest.generation and each[0] not in named]:
            self._store.delete(left)


def open_archive(url: str, key_file: Path | None) -> Archive:
    """This asks the store nothing yet. Raises `ConfigError`."""
    return Archive(open_store(url), None if key_file is None else read_key(key_file))


def free_url_beside(url: str, options: Mapping[str, str]) -> str:
    """The first of the `urls_beside` that has no backup. Raises `ConfigError` or `StoreError`."""
    return next(each for each in urls_beside(url) if not Archive(open_store(each, options), None).exists())
