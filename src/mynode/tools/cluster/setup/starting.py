"""What `mynode init` and `mynode join` share: the machine's addresses, and the start of its node."""

from __future__ import annotations

import os
import socket
import sys
import time
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final, NoReturn

import trio

from mynode.base.address import Address
from mynode.base.errors import ConfigError, ConnectionFailedError
from mynode.base.security.access import parse_target
from mynode.server.listener.port import listen
from mynode.tools.cluster.admin.status import ask_node
from mynode.tools.cluster.admin.verdict import Report
from mynode.tools.cluster.setup import service
from mynode.tools.cluster.setup.home import Home

_PATIENCE_S: Final = 60
_LOOK_S: Final = 0.25
_OF_SET_UP: Final = (
    "DATA_DIR LISTEN ADVERTISE BACKUP_URL BACKUP_KEY BACKUP_KEY_FILE CLUSTER_TOKEN_FILE PASSWORD JOIN_TOKEN"
)
"""The variables that these commands read. The node must not take them for its own settings."""


@dataclass(frozen=True, slots=True)
class Placement:
    """The options that say where the node runs."""

    data_dir: Path
    listen: str
    advertise: str | None
    foreground: bool

    def home(self) -> Home:
        """Locked. Raises `ConfigError` if the node could not be started later."""
        if not self.foreground:
            service.check_available()
        (home := Home(self.data_dir.absolute())).lock()
        if not self.foreground:
            home.check_is_its_own()
        return home

    def addresses(self, *towards: Address) -> tuple[Address, Address]:
        """Where the node listens, and where others reach it: by default as this machine would reach one of `towards`.

        A wildcard covers only one version of IP. So the node listens on that of the address which others are told.

        Raises the errors of `server.listener.port.listen`, so that a wrong address costs no join token.
        """
        local = Address.parse(self.listen)
        advertised = local if self.advertise is None else Address.parse(self.advertise)
        if advertised.is_wildcard and self.advertise is not None:
            raise ConfigError(f"other machines cannot connect to {advertised}")
        if advertised.is_wildcard:
            preferred = sorted(towards, key=lambda each: (":" in each.host) != (":" in local.host))
            advertised = Address(_own_host(preferred), local.port)
        if local.is_wildcard and (wildcards := _wildcards_for(advertised)) and local.host not in wildcards:
            local = Address(min(wildcards), local.port)
        check_free(local)
        return local, advertised


def check_free(address: Address) -> None:
    """Raises the errors of `server.listener.port.listen`."""
    trio.run(_try_to_listen, address)


async def _try_to_listen(address: Address) -> None:
    for listener in await listen(address):
        await listener.aclose()


def _wildcards_for(address: Address) -> set[str]:
    """Those that accept connections to it; none if this machine does not know what the name means to others."""
    try:
        found = socket.getaddrinfo(address.host, address.port, type=socket.SOCK_STREAM)
    except OSError:
        return set()
    meant = [Address(str(there[0]), address.port) for *_, there in found]
    return {"::" if ":" in each.host else "0.0.0.0" for each in meant if each.is_loopback == address.is_loopback}


def _own_host(towards: Iterable[Address]) -> str:
    """Connecting by UDP only chooses a route, and sends nothing. Without a route, the machine's name must do."""
    for each in towards:
        with suppress(OSError):
            family, kind, _, _, there = socket.getaddrinfo(each.host, each.port, type=socket.SOCK_DGRAM)[0]
            with socket.socket(family, kind) as probe:
                probe.connect(there)
                return str(probe.getsockname()[0])
    return socket.gethostname()


def run_in_foreground(home: Home) -> NoReturn:
    """Replace this program by the node, so that its arguments and its memory no longer have a secret."""
    sys.stdout.flush()
    left_out = {f"MYNODE_{name}" for name in _OF_SET_UP.split()}
    environment = {name: value for name, value in os.environ.items() if name not in left_out}
    os.execve(sys.executable, service.command("node", "--config", str(home.config_file)), environment)


def start_service(home: Home) -> Report:
    """Returns the node's status once it serves clients, or after a minute. Raises `ConnectionFailedError`."""
    service.install_node(home)
    access, deadline = parse_target(home.target()).access, time.monotonic() + _PATIENCE_S
    while True:
        report = ask_node(home.address, access)
        if report.get("leader_id") and report["applied_index"] >= report["commit_index"] > 0:
            return report
        if time.monotonic() >= deadline:
            break
        time.sleep(_LOOK_S)
    if report.get("leader_id"):
        return report
    raise ConnectionFailedError(
        f"node {home.node_id} at {home.address} {'does not answer' if 'error' in report else 'has no leader'}",
        hint=f"All machines must reach that address. `journalctl -u {service.NODE}` shows the node's log.",
    )


def say(text: str) -> None:
    """Print a line at once."""
    sys.stdout.write(text + "\n")
    sys.stdout.flush()
