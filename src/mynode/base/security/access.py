"""Connection strings, with addresses and credentials: `HOST:PORT,HOST:PORT?ca=ca.crt&user=ada&password=secret`.

| option     | environment       | meaning                                                    |
|------------|-------------------|------------------------------------------------------------|
| `ca`       | `MYNODE_CA`       | the CA's certificate; with it, connections are encrypted   |
| `cert`     | `MYNODE_CERT`     | the client's certificate                                   |
| `key`      | `MYNODE_KEY`      | its private key, if this is in another file                |
| `user`     | `MYNODE_USER`     | who logs in; by default, the user of the certificate       |
| `password` | `MYNODE_PASSWORD` | the user's password                                        |

An option takes precedence over the environment. Special characters are percent-encoded, as in URLs: `%26` for `&`.
"""

from __future__ import annotations

import os
from base64 import b64decode, b64encode
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final
from urllib.parse import parse_qsl

from mynode.base.address import Address, parse_addresses
from mynode.base.errors import ConfigError
from mynode.base.frozen import Frozen
from mynode.base.security.certificates import Certificates

OPTIONS: Final = ("ca", "cert", "key", "user", "password")


@dataclass(frozen=True, slots=True)
class Access:
    """A client's credentials. Without certificates, connections are not encrypted."""

    certificates: Certificates | None = None
    user: str | None = None
    password: str = field(default="", repr=False)

    @property
    def credentials(self) -> dict[str, str]:
        """The headers of gRPC and HTTP that contain the user and the password."""
        if self.user is None:
            return {}
        return {"authorization": f"Basic {b64encode(f'{self.user}:{self.password}'.encode()).decode()}"}


def read_credentials(header: str) -> tuple[str | None, str]:
    """The user and password in an `authorization` header; `(None, "")` if it is missing or invalid."""
    scheme, _, encoded = header.partition(" ")
    try:
        name, colon, password = b64decode(encoded, validate=True).decode().partition(":")
    except ValueError:
        return None, ""
    return (name, password) if colon and scheme.lower() == "basic" else (None, "")


PLAIN: Final = Access()


class Target(Frozen):
    """The addresses of some of a cluster's nodes, and the credentials for them."""

    addresses: tuple[Address, ...]
    access: Access = PLAIN


def parse_target(text: str, environment: Mapping[str, str] = os.environ) -> Target:
    """Parse a connection string, as described above. Raises `ConfigError`."""
    addresses, _, query = text.partition("?")
    try:
        given = dict(parse_qsl(query, keep_blank_values=True, strict_parsing=bool(query)))
    except ValueError as error:
        raise ConfigError("the text after ? is not a list of options", hint="Write ca=FILE&user=NAME.") from error
    for name in given.keys() - set(OPTIONS):
        raise ConfigError(f'there is no option "{name}"', hint=f"Options are {', '.join(OPTIONS)}.")
    options = {name: given.get(name) or environment.get(f"MYNODE_{name.upper()}") for name in OPTIONS}
    ca, cert, key = (Path(options[name] or "") if options[name] else None for name in ("ca", "cert", "key"))
    if ca is None and (cert or key):
        raise ConfigError("a client's certificate needs the CA's certificate, too", hint="Set ca, or MYNODE_CA.")
    if options["password"] and not options["user"]:
        raise ConfigError("a password needs a user, too", hint="Set user, or MYNODE_USER.")
    certificates = None if ca is None else Certificates(ca, cert, key)
    return Target(parse_addresses(addresses), Access(certificates, options["user"] or None, options["password"] or ""))
