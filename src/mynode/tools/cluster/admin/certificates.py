"""`mynode certs`: creates a CA, and certificates for nodes and clients.

`mynode.base.security.certificates` describes what the certificates contain.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Final

from mynode.base.disk import durable
from mynode.base.errors import ConfigError
from mynode.base.ids import NodeId
from mynode.base.process.exit_codes import EXIT_DONE
from mynode.base.security.authority import Authority, Key

CA_YEARS: Final = 10
_CA: Final = "ca"


def create_ca(directory: Path) -> int:
    """Create the CA. Returns the exit code. Raises `ConfigError`, for example if there is a CA already."""
    authority = Authority.create(valid := timedelta(days=365 * CA_YEARS))
    return _write(directory, _CA, authority.pem, authority.key, valid)


def create_node(directory: Path, node_id: NodeId, hosts: Sequence[str], days: int) -> int:
    """Create the certificate of a node, which clients reach as one of `hosts`. Returns the exit code."""
    key, valid = Key(), timedelta(days=days)
    return _write(
        directory, f"node-{node_id}", _read_ca(directory).certify_node(node_id, key, hosts, valid), key, valid
    )


def create_client(directory: Path, user: str, days: int) -> int:
    """Create the certificate of a user. Returns the exit code."""
    if not user or "/" in user or user.startswith(".") or re.fullmatch(rf"{_CA}|node-\d+", user):
        raise ConfigError(f'"{user}" cannot be the name of a user with a certificate')
    key, valid = Key(), timedelta(days=days)
    return _write(directory, user, _read_ca(directory).certify_user(user, key, valid), key, valid)


def _read_ca(directory: Path) -> Authority:
    try:
        return Authority((directory / f"{_CA}.crt").read_bytes(), Key((directory / f"{_CA}.key").read_bytes()))
    except (OSError, ValueError, TypeError) as error:
        reason = error.strerror if isinstance(error, OSError) else error
        raise ConfigError(
            f"cannot read the CA in {directory}: {reason}", hint="Create one with `mynode certs create-ca`."
        ) from error


def _write(directory: Path, name: str, certificate: bytes, key: Key, valid: timedelta) -> int:
    """Write both files. The files of a node or user are replaced; a CA's files never are."""
    key_file, certificate_file = directory / f"{name}.key", directory / f"{name}.crt"
    if name == _CA and (key_file.exists() or certificate_file.exists()):
        raise ConfigError(f"there is a CA in {directory} already", hint="All certificates depend on it.")
    try:
        durable.make_directory(directory)
        durable.write_file(key_file, key.pem, 0o600)
        durable.write_file(certificate_file, certificate, 0o644)
    except OSError as error:
        raise ConfigError(f"cannot write to {directory}: {error.strerror}") from error
    sys.stdout.write(f"{certificate_file} and {key_file.name}, valid until {(datetime.now(UTC) + valid).date()}\n")
    return EXIT_DONE
