"""`mynode certs`: creates a CA, and certificates for nodes and clients.

`mynode.base.security.certificates` describes what the certificates contain.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from pathlib import Path
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    load_pem_private_key,
)
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID, ObjectIdentifier

from mynode.base.disk import durable
from mynode.base.errors import ConfigError
from mynode.base.ids import NodeId
from mynode.base.process.exit_codes import EXIT_DONE
from mynode.base.security.certificates import name_of_node

CA_YEARS: Final = 10
_CA: Final = "ca"
_SLACK: Final = timedelta(hours=1)
"""Certificates are valid from an hour ago, because the clocks of other machines may be behind."""


def create_ca(directory: Path) -> int:
    """Create the CA. Returns the exit code. Raises `ConfigError`, for example if there is a CA already."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "MyNode CA")])
    usage = _key_usage(signs_certificates=True)
    certificate = (
        _builder(name, name, key.public_key(), timedelta(days=365 * CA_YEARS))
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(usage, critical=True)
        .sign(key, SHA256())
    )
    return _write(directory, _CA, certificate, key)


def create_node(directory: Path, node_id: NodeId, hosts: Sequence[str], days: int) -> int:
    """Create the certificate of a node, which clients reach as one of `hosts`. Returns the exit code."""
    names: list[x509.GeneralName] = [x509.DNSName(name_of_node(node_id))]
    for host in hosts:
        try:
            names.append(x509.IPAddress(ip_address(host)))
        except ValueError:
            names.append(x509.DNSName(host))
    usages = [ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH]
    return _create(directory, f"node-{node_id}", x509.SubjectAlternativeName(names), usages, days)


def create_client(directory: Path, user: str, days: int) -> int:
    """Create the certificate of a user. Returns the exit code."""
    if not user or "/" in user or user.startswith(".") or re.fullmatch(rf"{_CA}|node-\d+", user):
        raise ConfigError(f'"{user}" cannot be the name of a user with a certificate')
    return _create(directory, user, None, [ExtendedKeyUsageOID.CLIENT_AUTH], days)


def _create(
    directory: Path,
    name: str,
    alternative_names: x509.SubjectAlternativeName | None,
    usages: Sequence[ObjectIdentifier],
    days: int,
) -> int:
    ca, ca_key = _read_ca(directory)
    key = ec.generate_private_key(ec.SECP256R1())
    subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])
    builder = (
        _builder(subject, ca.subject, key.public_key(), timedelta(days=days))
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(_key_usage(signs_certificates=False), critical=True)
        .add_extension(x509.ExtendedKeyUsage(usages), critical=False)
        .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(ca_key.public_key()), critical=False)
    )
    if alternative_names is not None:
        builder = builder.add_extension(alternative_names, critical=False)
    return _write(directory, name, builder.sign(ca_key, SHA256()), key)


def _builder(
    subject: x509.Name, issuer: x509.Name, key: ec.EllipticCurvePublicKey, valid: timedelta
) -> x509.CertificateBuilder:
    now = datetime.now(UTC)
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(key)
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - _SLACK)
        .not_valid_after(now + valid)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key), critical=False)
    )


def _key_usage(*, signs_certificates: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=not signs_certificates,
        key_cert_sign=signs_certificates,
        crl_sign=signs_certificates,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        encipher_only=False,
        decipher_only=False,
    )


def _read_ca(directory: Path) -> tuple[x509.Certificate, ec.EllipticCurvePrivateKey]:
    try:
        certificate = x509.load_pem_x509_certificate((directory / f"{_CA}.crt").read_bytes())
        key = load_pem_private_key((directory / f"{_CA}.key").read_bytes(), None)
    except (OSError, ValueError, TypeError) as error:
        reason = error.strerror if isinstance(error, OSError) else error
        raise ConfigError(
            f"cannot read the CA in {directory}: {reason}", hint="Create one with `mynode certs create-ca`."
        ) from error
    if not isinstance(key, ec.EllipticCurvePrivateKey):
        raise ConfigError(f"the CA in {directory} was not created by `mynode certs create-ca`")
    return certificate, key


def _write(directory: Path, name: str, certificate: x509.Certificate, key: ec.EllipticCurvePrivateKey) -> int:
    """Write both files. The files of a node or user are replaced; a CA's files never are."""
    pem = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    key_file, certificate_file = directory / f"{name}.key", directory / f"{name}.crt"
    if name == _CA and (key_file.exists() or certificate_file.exists()):
        raise ConfigError(f"there is a CA in {directory} already", hint="All certificates depend on it.")
    try:
        durable.make_directory(directory)
        durable.write_file(key_file, pem, 0o600)
        durable.write_file(certificate_file, certificate.public_bytes(Encoding.PEM), 0o644)
    except OSError as error:
        raise ConfigError(f"cannot write to {directory}: {error.strerror}") from error
    until = certificate.not_valid_after_utc.date()
    sys.stdout.write(f"{certificate_file} and {key_file.name}, valid until {until}\n")
    return EXIT_DONE
