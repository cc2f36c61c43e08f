"""Says when a node's certificates are about to expire.

Certificates that were made together expire together. Open connections outlive them, so a cluster notices nothing until
its nodes reconnect, and then it has no majority.
"""

from __future__ import annotations

import re
from base64 import b64decode
from collections.abc import Iterator
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Final, NamedTuple

_NOTICE: Final = timedelta(days=30)
_NOTICE_SHARE: Final = 0.1
"""Short-lived certificates get this share of their lifetime as notice, since their issuers renew them before that."""
_PEM: Final = re.compile(rb"-----BEGIN (?:TRUSTED |X509 )?CERTIFICATE-----([^-]*)-----END")
_TIME: Final = rb"(?:\x17\x0d|\x18\x0f)(\d{12}|\d{14})Z"
_VALIDITY: Final = re.compile(rb"\x30[\x1e\x20\x22]" + _TIME * 2)
"""Two times in DER (RFC 5280, 4.1.2.5). `ssl` does not tell them, and `cryptography` would add 14 MB to each node."""


class _Validity(NamedTuple):
    end: datetime
    start: datetime


def expiry_warnings(pem: bytes, ca_pem: bytes, now: datetime) -> tuple[str, ...]:
    """A sentence about a node's own chain and one about its CA, if they expire soon.

    A chain ends with its first certificate to expire. The CA's file may keep an old certificate beside the new one, so
    it ends with the last.
    """
    ending = {
        "its certificate": min(_validities(pem), default=None),
        "the CA's certificate": max(_validities(ca_pem), default=None),
    }
    return tuple(
        f"{name} {_when(validity.end, now)}, so renew it; without it, nobody can connect"
        for name, validity in ending.items()
        if validity is not None and validity.end - now < min(_NOTICE, _NOTICE_SHARE * (validity.end - validity.start))
    )


def _when(end: datetime, now: datetime) -> str:
    return f"{'expires' if now < end else 'expired'} on {end:%Y-%m-%d at %H:%M} UTC"


def _validities(pem: bytes) -> Iterator[_Validity]:
    for body in _PEM.findall(pem):
        with suppress(ValueError):  # OpenSSL loads a certificate with impossible times, but never accepts it.
            if found := _VALIDITY.search(b64decode(body)):
                yield _Validity(end=_time(found[2]), start=_time(found[1]))


def _time(digits: bytes) -> datetime:
    century = b"" if len(digits) == 14 else b"19" if digits >= b"50" else b"20"
    text = (century + digits).decode()
    return datetime.fromisoformat(f"{text[:8]}T{text[8:]}Z")
