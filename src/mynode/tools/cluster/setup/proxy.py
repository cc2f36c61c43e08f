"""`mynode proxy --join` under systemd: checks the options and the token, and installs a service with them."""

from __future__ import annotations

import socket
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final, TypeAlias

from mynode.base.errors import ConnectionFailedError
from mynode.base.security.join_token import JoinToken
from mynode.client.proxy.process import ProxyConfig
from mynode.client.proxy.remembered import Remembered
from mynode.tools.cluster.setup import service
from mynode.tools.cluster.setup.starting import check_free, say

Options: TypeAlias = tuple[str, Sequence[str], Sequence[str], str, float, Path | None, Path | None, Path | None]
"""The arguments of `ProxyConfig.of`."""
_PATIENCE_S: Final = 30
_LOOK_S: Final = 0.25


def install_proxy(token: JoinToken, options: Options, *, insecure: bool) -> None:
    """Returns once the proxy listens. Raises `MyNodeError`."""
    with TemporaryDirectory() as scratch:
        address = ProxyConfig.of(*options, insecure=insecure, remembered=Remembered(token, Path(scratch))).listen
    service.stop_proxy()
    check_free(address)
    listen, _, clusters, route, patience_s, *files = options
    words = [f"--join={token.text}", f"--listen={listen}", f"--route={route}", f"--patience={patience_s}"]
    words += [f"--cluster={each}" for each in clusters] + ["--insecure"] * insecure
    words += [f"--{name}={it.absolute()}" for name, it in zip(("ca", "tls-cert", "tls-key"), files, strict=True) if it]
    service.install_proxy(words)
    deadline = time.monotonic() + _PATIENCE_S
    while time.monotonic() < deadline:
        with suppress(ConnectionRefusedError), socket.create_connection((address.host, address.port)):
            say(f"The proxy runs. Connect to postgresql://USER@{address}/DATABASE")
            return
        time.sleep(_LOOK_S)
    raise ConnectionFailedError("the proxy has not started", hint=f"`journalctl -u {service.PROXY}` shows its log.")
