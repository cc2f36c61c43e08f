"""`Address`: a host and port, written `host:port`, or `[::1]:9601` for IPv6."""

from __future__ import annotations

from ipaddress import ip_address

from mynode.base.errors import ConfigError
from mynode.base.frozen import Frozen


class Address(Frozen):
    """A host name or IP address and a TCP port, 1 to 65,535."""

    host: str
    port: int

    @classmethod
    def parse(cls, text: str) -> Address:
        """Parse `host:port`; raises `ConfigError`."""
        host, colon, port = text.strip().rpartition(":")
        bracketed = host.startswith("[") and host.endswith("]")
        if not colon or not host or (":" in host and not bracketed):
            raise ConfigError(
                f'"{text}" is not an address', hint="Write host:port, such as 127.0.0.1:9601 or [::1]:9601."
            )
        if not (port.isascii() and port.isdigit() and 0 < int(port) < 65_536):
            raise ConfigError(f'"{text}" has no port between 1 and 65535')
        return cls(host[1:-1] if bracketed else host, int(port))

    @property
    def is_loopback(self) -> bool:
        """Whether only programs on this machine can reach the address."""
        try:
            return ip_address(self.host).is_loopback
        except ValueError:
            return self.host == "localhost"

    @property
    def is_wildcard(self) -> bool:
        """Whether the host means all interfaces. A server can listen there, but other machines cannot connect to it."""
        try:
            return ip_address(self.host).is_unspecified
        except ValueError:
            return False

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


def parse_addresses(text: str) -> tuple[Address, ...]:
    """Parse a comma-separated list of at least one address; raises `ConfigError`."""
    parts = [part for part in text.split(",") if part.strip()]
    if not parts:
        raise ConfigError("no address was given", hint="Write host:port,host:port,…")
    return tuple(Address.parse(part) for part in parts)
