"""Reads the protocols that a TLS client offers, from its first message, before anything is decrypted.

That message, the ClientHello, has this form (RFC 8446, section 4.1.2). "2 + …" is a 2-byte length followed by that many
bytes.

| field           | bytes    |                                                  |
|-----------------|----------|--------------------------------------------------|
| record          | 1 + 2, 2 | 0x16 and a version, then the record's length     |
| message         | 1, 3     | 0x01, then the message's length                  |
| random          | 2 + 32   | a version and random bytes                       |
| session id      | 1 + …    |                                                  |
| cipher suites   | 2 + …    |                                                  |
| compression     | 1 + …    |                                                  |
| extensions      | 2 + …    | each with a type (2 bytes), and 2 + … bytes      |

The extension 16 is ALPN (RFC 7301): 2 bytes for the length of the list, then each name with its length in 1 byte.
"""

from __future__ import annotations

from typing import Final

MAX_HELLO_BYTES: Final = 5 + 2**14
"""The longest record. A longer message is in several records, of which only the first is read here."""
_ALPN: Final = 16


def offered_protocols(data: bytes) -> tuple[str, ...] | None:
    """The protocols that the client offers; None if `data` does not contain the whole record yet.

    If the message is invalid, the result is empty. The client then learns from OpenSSL what is wrong.
    """
    if len(data) < 5 or len(data) < 5 + int.from_bytes(data[3:5], "big"):
        return None
    fields = _Fields(data[5 + 4 + 2 + 32 :])
    try:
        fields.take(1)
        fields.take(2)
        fields.take(1)
        extensions = _Fields(fields.take(2))
        while True:
            kind = extensions.number(2)
            extension = _Fields(extensions.take(2))
            if kind == _ALPN:
                return _names(_Fields(extension.take(2)))
    except EOFError:
        return ()


def _names(listed: _Fields) -> tuple[str, ...]:
    names = []
    while listed.rest:
        names.append(listed.take(1).decode("latin-1"))
    return tuple(names)


class _Fields:
    """Takes one field after another. Raises `EOFError` after the last."""

    def __init__(self, data: bytes) -> None:
        self.rest = data

    def number(self, size: int) -> int:
        return int.from_bytes(self._bytes(size), "big")

    def take(self, size: int) -> bytes:
        """A field whose length is written before it, in `size` bytes."""
        return self._bytes(self.number(size))

    def _bytes(self, count: int) -> bytes:
        if len(self.rest) < count:
            raise EOFError
        taken, self.rest = self.rest[:count], self.rest[count:]
        return taken
