"""SCRAM-SHA-256, with the example of RFC 7677 and what an attacker could try."""

from __future__ import annotations

import hmac
from base64 import b64decode, b64encode
from hashlib import pbkdf2_hmac
from typing import Final

import pytest

from mynode.base.errors import ProtocolViolationError
from mynode.base.security.scram import ServerExchange, Verifier

SALT: Final = b64decode("W22ZaJ0SNY7soEsUEjb6gQ==")
NONCE: Final = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
FIRST: Final = "n,,n=user,r=rOprNGfwEbeRWgbNEkqO"
WITH_NONCE: Final = f"c=biws,r=rOprNGfwEbeRWgbNEkqO{NONCE}"
PROOF: Final = "p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="


def test_the_example_of_the_standard() -> None:
    exchange = ServerExchange(Verifier.of("pencil", SALT), NONCE)
    assert exchange.first(FIRST) == f"r=rOprNGfwEbeRWgbNEkqO{NONCE},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"
    assert exchange.last(f"{WITH_NONCE},{PROOF}") == "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="


def test_a_verifier_is_stored_as_in_postgresql_and_hides_its_keys() -> None:
    verifier = Verifier.of("pencil", SALT)
    assert Verifier.parse(str(verifier)) == verifier
    assert str(verifier).startswith("SCRAM-SHA-256$4096:W22ZaJ0SNY7soEsUEjb6gQ==$")
    assert "key" not in repr(verifier)
    assert Verifier.parse("pencil") is None
    assert verifier.accepts("pencil")
    assert not verifier.accepts("pencils")


@pytest.mark.parametrize("verifier", [Verifier.of("other", SALT), Verifier.of_nobody(SALT)])
def test_a_wrong_password(verifier: Verifier) -> None:
    exchange = ServerExchange(verifier, NONCE)
    exchange.first(FIRST)
    assert exchange.last(f"{WITH_NONCE},{PROOF}") is None
    assert not verifier.accepts("pencil")


def test_a_recorded_exchange_is_of_no_use() -> None:
    exchange = ServerExchange(Verifier.of("pencil", SALT), "another")
    exchange.first(FIRST)
    with pytest.raises(ProtocolViolationError):
        exchange.last(f"{WITH_NONCE},{PROOF}")
    assert exchange.last(f"c=biws,r=rOprNGfwEbeRWgbNEkqOanother,{PROOF}") is None


@pytest.mark.parametrize(
    "message", ["", "n,,", "p=tls-server-end-point,,n=,r=abc", "n,,n=,r=", "n,,r=abc", "n,,n=,r=a b"]
)
def test_malformed_first_messages(message: str) -> None:
    with pytest.raises(ProtocolViolationError):
        ServerExchange(Verifier.of_nobody(SALT), NONCE).first(message)


@pytest.mark.parametrize(
    "last", ["", PROOF, f"{WITH_NONCE},p=", f"{WITH_NONCE},p=====", f"c=eSws,{WITH_NONCE[7:]},{PROOF}"]
)
def test_malformed_last_messages(last: str) -> None:
    exchange = ServerExchange(Verifier.of("pencil", SALT), NONCE)
    exchange.first(FIRST)
    with pytest.raises(ProtocolViolationError):
        exchange.last(last)


@pytest.mark.parametrize(
    ("password", "prepared"),
    [
        ("e\u0301\u00b2", "\u00e92"),
        ("a\u00adb\u200bc", "ab c"),
        *((same, same) for same in ("\u00b2\U0001f511", "a\u00a0b\tc", "\u05d0\u00b2", "\u05d0\ufb01\u05d0", "\u00ad")),
    ],
)
def test_passwords_are_prepared_as_libpq_does(password: str, prepared: str) -> None:
    salted = pbkdf2_hmac("sha256", prepared.encode(), SALT, 1)
    assert Verifier.of(password, SALT, 1).server_key == hmac.digest(salted, b"Server Key", "sha256")


def test_a_verifier_of_an_earlier_release_accepts_its_password() -> None:
    assert Verifier.of("2\U0001f511", SALT, 1).accepts("\u00b2\U0001f511")


def test_channel_binding_cannot_be_removed_or_passed_on() -> None:
    verifier = Verifier.of("pencil", SALT)
    with pytest.raises(ProtocolViolationError, match="negotiation"):
        ServerExchange(verifier, NONCE, b"own").first("y" + FIRST[1:])
    exchange = ServerExchange(verifier, NONCE, b"own", is_bound=True)
    exchange.first("p=tls-server-end-point" + FIRST[1:])
    seen = b64encode(b"p=tls-server-end-point,,another").decode()
    with pytest.raises(ProtocolViolationError, match="check failed"):
        exchange.last(f"c={seen},{WITH_NONCE[7:]},{PROOF}")
