"""The envelope of each file of a continuous backup: its content is compressed with zstd, and checked or encrypted.

| field  | bytes |                                                                            |
|--------|-------|----------------------------------------------------------------------------|
| title  | 27    | the line `MyNode continuous backup 1`                                      |
| key id | 8     | derived from the key, to tell a wrong key from damage; zeros without a key |
| salt   | 16    | random; with a key, HKDF-SHA256 makes the file's own key from it           |
| body   |       | with a key, AES-256-GCM; otherwise the content and its CRC32C              |

The tag or the checksum also covers the fields above and the file's name. So no file can stand in for another.

The manifest's title ends in 6 once the backup may have records of format 6 (`base.versions`). Older releases refuse it.
"""

from __future__ import annotations

import secrets
from compression import zstd
from pathlib import Path
from typing import Final

import google_crc32c
lazy from cryptography.exceptions import InvalidTag
lazy from cryptography.hazmat.primitives.ciphers.aead import AESGCM
lazy from cryptography.hazmat.primitives.hashes import SHA256
lazy from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from mynode.base.errors import ConfigError, CorruptionError

_MAGIC: Final = b"MyNode continuous backup "
_TITLE: Final = _MAGIC + b"1\n"
_TITLE_OF_FORMAT_6: Final = _MAGIC + b"6\n"
_NO_KEY: Final = bytes(8)
_SALT_BYTES: Final = 16
_HEADER_BYTES: Final = len(_TITLE) + len(_NO_KEY) + _SALT_BYTES
_NONCE: Final = bytes(12)
"""Each key encrypts only one file."""
_SHORTEST_KEY: Final = 32


def read_key(path: Path) -> bytes:
    """The secret in a key file, without what editors add around it. Raises `ConfigError`."""
    try:
        return checked_key(path.read_bytes(), str(path))
    except OSError as error:
        raise ConfigError(f"cannot read the backup's key {path}: {error.strerror}") from error


def checked_key(text: bytes, name: str) -> bytes:
    """Like `read_key`, for a key from elsewhere."""
    if len(key := text.removeprefix(b"\xef\xbb\xbf").strip()) < _SHORTEST_KEY:
        raise ConfigError(
            f"the backup's key {name} has fewer than {_SHORTEST_KEY} characters",
            hint="Create one with `openssl rand -hex 32`.",
        )
    return key


class Seal:
    """Wraps and unwraps the files of the store at `url`."""

    def __init__(self, url: str, key: bytes | None) -> None:
        self._url = url
        self._key = key
        self._key_id = _NO_KEY if key is None else derived_key(key, b"key id")[: len(_NO_KEY)]

    def wrap(self, name: str, content: bytes, *, has_newest_format: bool = False) -> bytes:
        """What to store under this name. No two results are the same."""
        title = _TITLE_OF_FORMAT_6 if has_newest_format else _TITLE
        header, body = title + self._key_id + secrets.token_bytes(_SALT_BYTES), zstd.compress(content, level=1)
        if self._key is None:
            return header + body + _checksum(name, header, body)
        return header + AESGCM(derived_key(self._key, header)).encrypt(_NONCE, body, name.encode())

    def unwrap(self, name: str, stored: bytes, *, is_first: bool = False) -> bytes:
        """The content of a file. Once the first has shown that key and format are right, any difference is damage.

        Raises:
            ConfigError: the key is wrong, or a later release wrote the backup.
            CorruptionError: the file is damaged.
        """
        header, body = stored[:_HEADER_BYTES], stored[_HEADER_BYTES:]
        if is_first and body and header.startswith(_MAGIC):
            self._check_header(header)
        damaged = CorruptionError("a file of the backup is damaged", file=f"{self._url}/{name}", offset=None)
        if self._key is None:
            body, checksum = body[:-4], body[-4:]
            if checksum != _checksum(name, header, body):
                raise damaged
        else:
            try:
                body = AESGCM(derived_key(self._key, header)).decrypt(_NONCE, body, name.encode())
            except InvalidTag:
                raise damaged from None
        return zstd.decompress(body)

    def _check_header(self, header: bytes) -> None:
        if not header.startswith((_TITLE, _TITLE_OF_FORMAT_6)):
            raise ConfigError(f"the backup at {self._url} was written by a later version of MyNode")
        if (key_id := header[len(_TITLE) : -_SALT_BYTES]) == self._key_id:
            return
        if self._key is None:
            raise ConfigError(f"the backup at {self._url} is encrypted, but no key file was given")
        if key_id == _NO_KEY:
            raise ConfigError(f"the backup at {self._url} is not encrypted, but a key file was given")
        raise ConfigError(f"the backup at {self._url} was encrypted with another key")


def derived_key(key: bytes, purpose: bytes) -> bytes:
    """32 bytes that reveal neither the key nor those for another purpose."""
    return HKDF(SHA256(), 32, None, purpose).derive(key)


def _checksum(name: str, header: bytes, body: bytes) -> bytes:
    checksum: int = google_crc32c.extend(google_crc32c.value(name.encode() + header), body)
    return checksum.to_bytes(4)
