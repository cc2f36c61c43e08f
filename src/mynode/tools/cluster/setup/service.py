"""Installs a node or a proxy as a service of systemd, under a user of its own."""

from __future__ import annotations

import json
import os
import pwd
import shutil
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from mynode.base.disk import durable
from mynode.base.errors import ConfigError
from mynode.tools.cluster.setup.home import Home

NODE: Final = "mynode"
PROXY: Final = "mynode-proxy"
_USER: Final = "mynode"
_UNITS: Final = Path("/etc/systemd/system")
_UNIT: Final = """\
# Written by mynode. Use `systemctl edit {name}` for changes.
[Unit]
Description={description}
After=network-online.target
Wants=network-online.target
StartLimitIntervalSec=0
{needs}
[Service]
{user}
ExecStart={command}
LimitNOFILE=16384
TimeoutStopSec=30
Restart=always
RestartSec=1
# 2: the configuration is wrong, 4: the data directory is damaged or was replaced, 5: the node was removed
RestartPreventExitStatus=2 4 5
# If the kernel kills a worker for lack of memory, the node replaces it.
OOMPolicy=continue
NoNewPrivileges=yes
PrivateDevices=yes
ProtectSystem=full
ProtectKernelTunables=yes
ProtectControlGroups=yes
RestrictAddressFamilies=AF_INET AF_INET6 AF_UNIX

[Install]
WantedBy=multi-user.target
"""


def command(*arguments: str) -> list[str]:
    """Runs `mynode` of this installation."""
    return [sys.executable, "-P", "-m", "mynode", *arguments]


def is_available() -> bool:
    """Whether this is root, on a machine that systemd has started."""
    return os.geteuid() == 0 and Path("/run/systemd/system").is_dir()


def check_available() -> None:
    """Raises `ConfigError`."""
    if not is_available():
        raise ConfigError(
            "installing a service needs root and systemd", hint="Use sudo, or run the node with --foreground."
        )


def install_node(home: Home) -> None:
    """Give the directory to the user `mynode`, and start its node, now and after each boot."""
    if _unit_file(NODE).exists() and not _is_of(home):
        raise ConfigError(f"{_unit_file(NODE)} runs another node", hint="Disable that service, and delete the file.")
    try:
        pwd.getpwnam(_USER)
    except KeyError:
        _run("useradd", "--system", "--user-group", "--home-dir", str(home.path), "--shell", "/bin/false", _USER)
    if {home.path.owner(), home.config_file.owner()} != {_USER}:
        _run("chown", "--recursive", "--no-dereference", f"{_USER}:", str(home.path.resolve()))
    needs = f"RequiresMountsFor={_words([str(home.path)])}\n"
    _install(NODE, "MyNode, a distributed SQL database", needs, f"User={_USER}", _node_command(home))


def remove_node(home: Home) -> None:
    """Stop the service of this directory for good, if it has one."""
    if is_available() and _unit_file(NODE).exists() and _is_of(home):
        _run("systemctl", "disable", "--now", NODE)
        _unit_file(NODE).unlink()


def stop_proxy() -> None:
    """Stop the proxy's service, if there is one."""
    if _unit_file(PROXY).exists():
        _run("systemctl", "stop", PROXY)


def install_proxy(arguments: Sequence[str]) -> None:
    """Start a proxy with these arguments, now and after each boot."""
    user = f"DynamicUser=yes\nStateDirectory={PROXY}"
    description = "MyNode's proxy, one address for PostgreSQL's clients"
    _install(PROXY, description, "", user, command("proxy", "--foreground", *arguments))


def _node_command(home: Home) -> list[str]:
    return command("node", "--config", str(home.config_file))


def _is_of(home: Home) -> bool:
    return _words([str(home.config_file)]) in _unit_file(NODE).read_text()


def _unit_file(name: str) -> Path:
    return _UNITS / f"{name}.service"


def _install(name: str, description: str, needs: str, user: str, words: Sequence[str]) -> None:
    started = _words(words).replace("$", "$$")
    unit = _UNIT.format(name=name, description=description, needs=needs, user=user, command=started)
    durable.write_file(_unit_file(name), unit.encode(), 0o644)
    _run("systemctl", "daemon-reload")
    _run("systemctl", "enable", "--now", name)


def _words(words: Sequence[str]) -> str:
    """As systemd reads them."""
    return " ".join(json.dumps(word, ensure_ascii=False) for word in words).replace("%", "%%")


def _run(program: str, *arguments: str) -> None:
    done = subprocess.run([shutil.which(program) or program, *arguments], capture_output=True, text=True, check=False)
    if done.returncode:
        raise ConfigError(f"`{program} {' '.join(arguments)}` has failed: {done.stderr.strip()}")
