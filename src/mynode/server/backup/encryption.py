"""Encrypts the blocks of a backup file with AES-256-GCM.

Each file has a key of its own, which follows from the backup's key and the random id in the file's title. A node tells
it to the operator who takes the backup, so that command needs no secret, and learns none that opens later files.

A block's nonce is its number, and its tag also covers the title. So no block can be changed, moved or left out.
"""

from __future__ import annotations

from typing import Final

lazy from cryptography.exceptions import InvalidTag
lazy from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from mynode.server.backup.continuous.sealing import derived_key

KEY_ID_BYTES: Final = 8
TAG_BYTES: Final = 16
_NONCE_BYTES: Final = 12


def file_key(backup_key: bytes, file_id: str) -> bytes:
    """The key of the file whose title has this id."""
    return derived_key(backup_key, b"backup file " + file_id.encode())


class BlockCipher:
    """For one file, given its key and the bytes of its title.

    Attributes:
        key_id: tells a wrong key from damage.
    """

    def __init__(self, key: bytes, title: bytes) -> None:
        self._aes, self._title = AESGCM(derived_key(key, b"blocks")), title
        self.key_id = derived_key(key, b"key id")[:KEY_ID_BYTES]

    def encrypt(self, number: int, block: bytes) -> bytes:
        """Call it once for each number."""
        return self._aes.encrypt(number.to_bytes(_NONCE_BYTES), block, self._title)

    def decrypt(self, number: int, stored: bytes) -> bytes | None:
        """None if the block is damaged."""
        try:
            return self._aes.decrypt(number.to_bytes(_NONCE_BYTES), stored, self._title)
        except InvalidTag:
            return None
