"""Values of INET: the address of a host, with the length of its network's prefix, as in `192.168.1.5/24`."""

from __future__ import annotations

from dataclasses import dataclass
from ipaddress import IPv4Address, ip_address
from typing import Final

_MAPPED: Final = bytes(10) + b"\xff\xff"
"""The beginning of an IPv6 address that stands for an IPv4 address."""


@dataclass(frozen=True, slots=True, order=True)
class Inet:
    """An IPv4 or IPv6 address. The fields are in the order by which PostgreSQL sorts.

    Attributes:
        size: the number of bytes in the address, 4 or 16.
        network: the address with only its first `bits` bits.
    """

    size: int
    network: bytes
    bits: int
    address: bytes

    @classmethod
    def of(cls, address: bytes, bits: int) -> Inet:
        """The value for an address and a prefix length. Raises `ValueError` if one of the lengths is invalid."""
        size = len(address)
        if size not in (4, 16) or not 0 <= bits <= 8 * size:
            raise ValueError("invalid length of an IP address or of its prefix")
        rest = 8 * size - bits
        return cls(size, (int.from_bytes(address) >> rest << rest).to_bytes(size), bits, address)

    def host(self) -> str:
        """The address without the length of the prefix."""
        if self.address.startswith(_MAPPED):
            return f"::ffff:{IPv4Address(self.address[len(_MAPPED) :])}"
        return str(ip_address(self.address))

    def with_prefix(self) -> str:
        """The result of a cast to TEXT, which always shows the length of the prefix."""
        return f"{self.host()}/{self.bits}"

    def is_within(self, other: Inet) -> bool:
        """Whether this network is the other one, or a part of it."""
        return self.bits >= other.bits and Inet.of(self.address, other.bits).network == other.network

    def __str__(self) -> str:
        return self.host() if self.bits == 8 * self.size else self.with_prefix()


def parse_inet(text: str) -> Inet | None:
    """The value with this text form; None if the text is invalid."""
    host, slash, bits = text.partition("/")
    if "%" in host or (slash and not (bits.isascii() and bits.isdecimal())):
        return None
    try:
        address = ip_address(host)
        return Inet.of(address.packed, int(bits) if slash else address.max_prefixlen)
    except ValueError:
        return None
