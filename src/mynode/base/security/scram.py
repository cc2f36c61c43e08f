"""SCRAM-SHA-256 (RFC 5802 and 7677): a client proves that it knows a password without sending it.

The server stores only a verifier, in PostgreSQL's form:

    SCRAM-SHA-256$4096:salt$StoredKey:ServerKey

    SaltedPassword = PBKDF2(password, salt, 4096)
    ClientKey      = HMAC(SaltedPassword, "Client Key")        StoredKey = SHA256(ClientKey)
    ServerKey      = HMAC(SaltedPassword, "Server Key")

| step | sender | message                                                                              |
|------|--------|--------------------------------------------------------------------------------------|
| 1    | client | n,,n=,r=(its random text)                                                            |
| 2    | server | r=(both random texts),s=(salt),i=4096                                                |
| 3    | client | c=biws,r=(both),p=(ClientKey XOR HMAC(StoredKey, messages 1 to 3))                   |
| 4    | server | v=(HMAC(ServerKey, messages 1 to 3)), so that the client knows the server, too       |

With SCRAM-SHA-256-PLUS, message 1 begins with `p=tls-server-end-point`, and `c` also contains the hash of the
certificate that the client has seen (RFC 5929). So nobody between client and server can pass the login on.
"""

from __future__ import annotations

import hmac
import re
import stringprep
from base64 import b64decode, b64encode
from dataclasses import dataclass, field
from hashlib import pbkdf2_hmac, sha256
from typing import Final
from unicodedata import normalize

from mynode.base.errors import ProtocolViolationError

MECHANISM: Final = "SCRAM-SHA-256"
BOUND_MECHANISM: Final = "SCRAM-SHA-256-PLUS"
ITERATIONS: Final = 4_096
MAX_ITERATIONS: Final = 100_000
"""Users choose their own verifiers, and other logins wait while a node checks a password."""
SALT_BYTES: Final = 16
_KEY: Final = "([A-Za-z0-9+/]{43}=)"
_VERIFIER: Final = re.compile(rf"SCRAM-SHA-256\$([0-9]{{1,9}}):([A-Za-z0-9+/=]+)\${_KEY}:{_KEY}")
_FIRST: Final = re.compile(r"([ny]|p=[^,]*),(?:a=[^,]*)?,((?:m=[^,]*,)?n=[^,]*,r=([!-+\--~]+)(?:,.*)?)")
_LAST: Final = re.compile(r"(c=([A-Za-z0-9+/=]+),r=([!-+\--~]+)(?:,.*)?),p=([A-Za-z0-9+/=]+)")


@dataclass(frozen=True, slots=True)
class Verifier:
    """What a server stores instead of a password."""

    iterations: int
    salt: bytes
    stored_key: bytes = field(repr=False)
    server_key: bytes = field(repr=False)

    @classmethod
    def of(cls, password: str, salt: bytes, iterations: int = ITERATIONS) -> Verifier:
        """The verifier of a password."""
        return cls._derived(_prepared(password), salt, iterations)

    @classmethod
    def _derived(cls, prepared: str, salt: bytes, iterations: int) -> Verifier:
        salted = pbkdf2_hmac("sha256", prepared.encode(), salt, iterations)
        client_key = hmac.digest(salted, b"Client Key", "sha256")
        return cls(iterations, salt, sha256(client_key).digest(), hmac.digest(salted, b"Server Key", "sha256"))

    @classmethod
    def parse(cls, text: str) -> Verifier | None:
        """The verifier in PostgreSQL's form; None if the text is something else."""
        match = _VERIFIER.fullmatch(text)
        if match is None:
            return None
        try:
            return cls(int(match[1]), *(b64decode(part, validate=True) for part in match.groups()[1:]))
        except ValueError:
            return None

    @classmethod
    def of_nobody(cls, salt: bytes) -> Verifier:
        """A verifier that accepts no password, for users that do not exist."""
        return cls(ITERATIONS, salt, b"", b"")

    def __str__(self) -> str:
        salt, stored_key, server_key = map(_text, (self.salt, self.stored_key, self.server_key))
        return f"{MECHANISM}${self.iterations}:{salt}${stored_key}:{server_key}"

    def accepts(self, password: str) -> bool:
        """Whether this is the password. Takes about 2 ms."""
        # Earlier releases normalized the passwords that SASLprep refuses, and their verifiers may still be stored.
        forms = {_prepared(password), normalize("NFKC", _mapped(password)) or password}
        found = [self._derived(form, self.salt, self.iterations) for form in forms]
        return any(hmac.compare_digest(each.stored_key, self.stored_key) for each in found)


class ServerExchange:
    """The server's side of one exchange.

    Args:
        nonce: the server's random text, which must be new each time.
        end_point: the hash of the server's certificate, if the server has offered `BOUND_MECHANISM`.
        is_bound: whether the client has chosen that mechanism.
    """

    def __init__(self, verifier: Verifier, nonce: str, end_point: bytes | None = None, is_bound: bool = False) -> None:
        self._verifier = verifier
        self._nonce = nonce
        self._end_point = end_point
        self._is_bound = is_bound
        self._covered = ""

    def first(self, message: str) -> str:
        """Answer message 1 with message 2. Raises `ProtocolViolationError`."""
        match = _FIRST.fullmatch(message)
        if match is None:
            raise ProtocolViolationError("malformed SCRAM message")
        # `y` says that the client was not offered channel binding. If it was, somebody has removed the offer.
        allowed = ("p=tls-server-end-point",) if self._is_bound else ("n",) if self._end_point else ("n", "y")
        if match[1] not in allowed:
            raise ProtocolViolationError("SCRAM channel binding negotiation error")
        bound_to = self._end_point if self._is_bound else None
        self._header = _text(message[: match.start(2)].encode() + (bound_to or b""))
        self._nonce = match[3] + self._nonce
        answer = f"r={self._nonce},s={_text(self._verifier.salt)},i={self._verifier.iterations}"
        self._covered = f"{match[2]},{answer}"
        return answer

    def last(self, message: str) -> str | None:
        """Answer message 3 with message 4; None if the password is wrong. Raises `ProtocolViolationError`."""
        match = _LAST.fullmatch(message)
        if match is None or match[3] != self._nonce:
            raise ProtocolViolationError("malformed SCRAM message")
        if match[2] != self._header:
            raise ProtocolViolationError("SCRAM channel binding check failed")
        covered = f"{self._covered},{match[1]}".encode()
        try:
            proof = b64decode(match[4], validate=True)
        except ValueError as error:
            raise ProtocolViolationError("malformed SCRAM message") from error
        mask = hmac.digest(self._verifier.stored_key, covered, "sha256")
        client_key = bytes(a ^ b for a, b in zip(proof, mask, strict=False))
        if len(proof) != len(mask) or not hmac.compare_digest(sha256(client_key).digest(), self._verifier.stored_key):
            return None
        return f"v={_text(hmac.digest(self._verifier.server_key, covered, 'sha256'))}"


def _text(data: bytes) -> str:
    return b64encode(data).decode()


def _prepared(password: str) -> str:
    """The normalized password (SASLprep, RFC 4013), so that `é` is the same on all keyboards.

    Like libpq, this leaves a password unchanged if SASLprep refuses it, and checks it before it is normalized.
    """
    prohibited = (
        stringprep.in_table_a1, stringprep.in_table_c21_c22, stringprep.in_table_c3, stringprep.in_table_c4,
        stringprep.in_table_c5, stringprep.in_table_c6, stringprep.in_table_c7, stringprep.in_table_c8,
        stringprep.in_table_c9,
    )  # fmt: skip
    mapped = _mapped(password)
    if not mapped or any(is_in(char) for char in set(mapped) for is_in in prohibited):
        return password
    is_right_to_left = stringprep.in_table_d1
    if any(map(is_right_to_left, mapped)) and (
        any(map(stringprep.in_table_d2, mapped)) or not (is_right_to_left(mapped[0]) and is_right_to_left(mapped[-1]))
    ):
        return password
    return normalize("NFKC", mapped)


def _mapped(password: str) -> str:
    """The password with plain spaces, and without invisible characters."""
    return "".join(
        " " if stringprep.in_table_c12(char) else "" if stringprep.in_table_b1(char) else char for char in password
    )
