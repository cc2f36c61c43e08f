"""Which user of this machine has the other end of a TCP connection. Linux tells it, as it does to `ss`."""

from __future__ import annotations

import os
import socket
import struct
from ipaddress import IPv4Address, IPv6Address, ip_address
from pathlib import Path
from typing import Final

type End = tuple[str, int]
type _Host = IPv4Address | IPv6Address

_NETLINK_SOCK_DIAG: Final = 4
_SOCK_DIAG_BY_FAMILY: Final = 20
_NLM_F_REQUEST: Final = 1
_ALL_BITS: Final = 2**32 - 1
_REQUEST: Final = struct.Struct("=IHH8xBB2xI2s2s16s16s4xII")
"""`nlmsghdr` and `inet_diag_req_v2`."""
_ANSWER: Final = struct.Struct("=4xH10xxB62xII")
"""The type in `nlmsghdr`; the state, the user and the inode in `inet_diag_msg`."""
_LISTENING: Final = 10
_TABLES: Final = Path("/proc/net/tcp"), Path("/proc/net/tcp6")
_READINGS: Final = 3
"""A table can skip a line if sockets close while it is read."""


def is_own_user(peer: End, own: End) -> bool:
    """Whether this process's user or root has the socket at `peer`. True on a system that does not tell."""
    there, here = (_host(peer[0]), peer[1]), (_host(own[0]), own[1])
    user = _user_by_netlink(there, here)
    for _ in range(_READINGS if user is None else 0):
        if not (rows := _rows()):  # They would at least have this process's sockets.
            return True
        if (user := _user_in(rows, there, here)) is not None:
            break
    return user in (0, os.geteuid())


def _host(text: str) -> _Host:
    host = ip_address(text.partition("%")[0])
    return (host.ipv4_mapped if isinstance(host, IPv6Address) else None) or host


def _user_by_netlink(there: tuple[_Host, int], here: tuple[_Host, int]) -> int | None:
    """One look-up, but a service may not be allowed to ask. A closed socket has no inode, and passes for root's."""
    family = socket.AF_INET if there[0].version == 4 else socket.AF_INET6
    ends = there[1].to_bytes(2), here[1].to_bytes(2), there[0].packed, here[0].packed
    header = _REQUEST.size, _SOCK_DIAG_BY_FAMILY, _NLM_F_REQUEST
    request = _REQUEST.pack(*header, family, socket.IPPROTO_TCP, _ALL_BITS, *ends, _ALL_BITS, _ALL_BITS)
    try:
        with socket.socket(socket.AF_NETLINK, socket.SOCK_DGRAM, _NETLINK_SOCK_DIAG) as kernel:
            kernel.send(request)
            kind, state, user, inode = _ANSWER.unpack_from(kernel.recv(4096, socket.MSG_DONTWAIT))
    except AttributeError, OSError, struct.error:
        return None
    return int(user) if kind == _SOCK_DIAG_BY_FAMILY and state != _LISTENING and inode else None


def _rows() -> list[str]:
    return [row for table in _TABLES if os.access(table, os.R_OK) for row in table.read_text("ascii").splitlines()[1:]]


def _user_in(rows: list[str], there: tuple[_Host, int], here: tuple[_Host, int]) -> int | None:
    wanted = [f" {local} {remote} " for local, remote in zip(_spellings(*there), _spellings(*here), strict=False)]
    found = (row.split() for row in rows if wanted[0] in row or wanted[-1] in row)
    return next((int(fields[7]) for fields in found if fields[9] != "0"), None)


def _spellings(host: _Host, port: int) -> list[str]:
    """As the tables write an end. A socket for IPv6 can have an address of IPv4 too."""
    forms = (host.packed, IPv6Address(f"::ffff:{host}").packed) if host.version == 4 else (host.packed,)
    return ["".join(f"{word:08X}" for (word,) in struct.iter_unpack("=I", form)) + f":{port:04X}" for form in forms]
