"""The directory of a machine that `mynode init` or `mynode join` has set up.

| path                        | holds                                                                     |
|-----------------------------|---------------------------------------------------------------------------|
| `node.toml`                 | what is particular to this machine. Once it exists, the machine is set up |
| `data/`                     | the node's data directory                                                 |
| `draft/`                    | a new cluster's data, until it is complete                                |
| `node.key`, `ca.crt`, …     | see `base.security.keyring`                                               |
| `password`, `join-token-1`… | what `mynode init --foreground` does not print                            |
"""

from __future__ import annotations

import os
import re
import tomllib
from dataclasses import dataclass
from pathlib import Path
from typing import Final
lazy import fcntl
lazy import json
lazy import shutil
lazy from urllib.parse import urlencode

lazy from mynode.base.address import Address
lazy from mynode.base.disk import durable
lazy from mynode.base.errors import ConfigError, DataDirectoryError
lazy from mynode.base.ids import NodeId
lazy from mynode.base.security.cluster_token import MACHINE_USER, TOKEN_FILE, ClusterToken
lazy from mynode.base.security.keyring import CA_FILE, Keyring, read_roster

DEFAULT_HOME: Final = Path("/var/lib/mynode")
_OF_OTHERS: Final = ("data", "identity", "cluster.toml")
_OF_SET_UP: Final = re.compile(
    r"lost\+found|draft|(roster|password|recovery-key|(cluster|proxy)-token|join-token-.|(node|ca|peers)\.\w+)(\.new)?"
)
"""What an empty file system has, or an interrupted command leaves."""


@dataclass(frozen=True, slots=True)
class Home:
    """See above."""

    path: Path

    @classmethod
    def find(cls, path: Path | None) -> Home | None:
        """The one that `--data-dir` names, or else this machine's, if the user can read it. Raises `ConfigError`."""
        home = cls(path or Path(os.environ.get("MYNODE_DATA_DIR") or DEFAULT_HOME))
        return home if home.is_set_up else None if path is None else cls.existing(path)

    @classmethod
    def existing(cls, path: Path) -> Home:
        """Raises `ConfigError` unless it is set up."""
        if not (home := cls(path)).is_set_up:
            raise ConfigError(
                f"cannot read {home.config_file}",
                hint="Run this as root, on a machine that `mynode init` or `mynode join` has set up.",
            )
        return home

    @property
    def config_file(self) -> Path:
        """For `mynode node --config`."""
        return self.path / "node.toml"

    @property
    def draft(self) -> Path:
        """It has the data directory `node-1`."""
        return self.path / "draft"

    @property
    def is_set_up(self) -> bool:
        """Whether it is, as far as this user can see."""
        return os.access(self.config_file, os.R_OK) and os.access(self.path / "roster", os.R_OK)

    @property
    def node_id(self) -> NodeId:
        """Its node."""
        return int(self._setting("node_id"))

    @property
    def address(self) -> Address:
        """Where others reach its node."""
        return Address.parse(self._setting("advertise"))

    def _setting(self, name: str) -> str:
        try:
            return str(tomllib.loads(self.config_file.read_text("utf-8-sig"))[name])
        except (ValueError, KeyError) as error:
            raise ConfigError(f"{self.config_file} has no valid {name}") from error

    def token(self) -> ClusterToken:
        """The cluster's token."""
        return ClusterToken.read(self.path / TOKEN_FILE)

    def keyring(self) -> Keyring:
        """Not yet adopted."""
        return Keyring(self.path, self.node_id, self.address)

    def target(self, *, as_superuser: bool = True) -> str:
        """The connection string for its cluster, with its own node first; see `base.security.access`."""
        others = [machine.address for id_, machine in read_roster(self.path).machines.items() if id_ != self.node_id]
        login = {"user": MACHINE_USER, "password": self.token().machine_password} if as_superuser else {}
        addresses = ",".join(dict.fromkeys((str(self.address), *others)))
        return f"{addresses}?{urlencode({'ca': self.path / CA_FILE, **login})}"

    def lock(self) -> None:
        """Create it if need be, and keep other set-ups out until this program ends. Raises `DataDirectoryError`."""
        try:
            durable.make_directory(self.path.parent, 0o755)  # The service's user must get through.
            durable.make_directory(self.path, 0o700)
            fcntl.flock(os.open(self.path, os.O_RDONLY), fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError as error:
            raise DataDirectoryError(f"another command is setting up {self.path}") from error
        except OSError as error:
            raise DataDirectoryError(
                f"cannot use {self.path}: {error.strerror}", hint="Run this as root, or choose a --data-dir."
            ) from error
        if not self.is_set_up and any((self.path / name).exists() for name in (*_OF_OTHERS, self.config_file.name)):
            raise DataDirectoryError(
                f"{self.path} has the data of another node", hint="Delete it, or choose another --data-dir."
            )

    def check_is_its_own(self) -> None:
        """Raises `DataDirectoryError` if a first set-up would give other files to the service's user."""
        names = [] if self.is_set_up else sorted(each.name for each in self.path.iterdir())
        if other := next((name for name in names if not _OF_SET_UP.fullmatch(name)), None):
            raise DataDirectoryError(
                f"{self.path} has other files, such as {other}",
                hint="Choose an empty --data-dir, because the user mynode will own all of it.",
            )

    def write(self, name: str, content: bytes) -> None:
        """Create or replace a file that only its owner can read."""
        durable.write_file(self.path / name, content, 0o600)

    def set_up(self, node_id: NodeId, cluster_id: str, listen: Address, advertised: Address) -> None:
        """Write all other files, after the key and the roster."""
        keyring = Keyring(self.path, node_id, advertised)
        keyring.adopt(keyring.roster)
        settings = {
            "node_id": node_id,
            "cluster_id": cluster_id,
            "listen": str(listen),
            "advertise": str(advertised),
            "data_dir": "data",
            "keyring_dir": ".",
            "authentication": "required",
        }
        lines = [f"{name} = {json.dumps(value)}\n" for name, value in settings.items()]
        self.write(self.config_file.name, "".join(lines).encode())

    def retire(self) -> None:
        """Its node has left the cluster, so no command may start it again."""
        self.config_file.rename(self.config_file.with_suffix(".left"))

    def take_draft(self) -> None:
        """Make the draft the node's data. Call it once the machine is set up."""
        if (first := self.draft / "node-1").exists():
            first.rename(self.path / "data")
            durable.sync_path(self.path)
        if self.draft.exists():
            shutil.rmtree(self.draft)
