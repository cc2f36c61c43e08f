"""The data directory of a cluster on one machine.

| path | contents |
|---|---|
| `cluster.toml` | the cluster's id, its number of voters, and the number of replicas at the last start |
| `cluster.lock` | locked while a launcher runs |
| `cluster-token` | the secret that nodes and operators share, created once; only its owner can read it |
| `node-N/node.toml` | node N's configuration, written at every start |
| `node-N/…` | node N's data |
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import secrets
import socket
import tomllib
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path

from mynode.base import limits
from mynode.base.address import Address
from mynode.base.disk import durable
from mynode.base.errors import AddressInUseError, ConfigError, DataDirectoryError
from mynode.base.frozen import Frozen
from mynode.base.ids import NodeId
from mynode.base.security.cluster_token import TOKEN_FILE, ClusterToken
from mynode.storage.data_directory import CLUSTER_FILE, IDENTITY_FILE, UNFINISHED, DataDirectory
from mynode.storage.raft_log import RaftLog
from mynode.storage.raft_log.recovery import has_previous_format


class ClusterPlan(Frozen):
    """The nodes of a cluster on this machine, and the paths of their files. `members` includes the `replicas`."""

    cluster_id: str
    directory: Path
    members: Mapping[NodeId, Address]
    replicas: tuple[NodeId, ...] = ()
    proxy: Address | None = None

    def node_directory(self, node_id: NodeId) -> Path:
        """The data directory of one node."""
        return self.directory / f"node-{node_id}"

    def config_file(self, node_id: NodeId) -> Path:
        """The configuration file of one node."""
        return self.node_directory(node_id) / "node.toml"

    @property
    def token_file(self) -> Path:
        """The file with the cluster's token."""
        return self.directory / TOKEN_FILE

    @property
    def addresses(self) -> tuple[Address, ...]:
        """The addresses of all nodes."""
        return tuple(self.members.values())

    @property
    def voters(self) -> dict[NodeId, Address]:
        """The nodes that found the cluster. The replicas join it."""
        return {node_id: address for node_id, address in self.members.items() if node_id not in self.replicas}


def local_members(nodes: int, base_port: int) -> dict[NodeId, Address]:
    """Addresses for nodes 1 to `nodes`: 127.0.0.1 with ports from `base_port` on. Raises `ConfigError`."""
    if not 1 <= nodes <= limits.MAX_PEERS + 1:
        raise ConfigError(f"a cluster has 1 to {limits.MAX_PEERS + 1} nodes, not {nodes}")
    if not 1 <= base_port <= 65_536 - nodes:
        raise ConfigError(f"{nodes} ports starting at {base_port} do not fit between 1 and 65535")
    return {number: Address("127.0.0.1", base_port + number - 1) for number in range(1, nodes + 1)}


@contextlib.contextmanager
def open_cluster_directory(
    directory: Path, members: Mapping[NodeId, Address], replicas: int = 0
) -> Iterator[ClusterPlan]:
    """Open the cluster's directory, or create it, and hold its lock during the block. The last members are `replicas`.

    Raises `DataDirectoryError` if it cannot be written, belongs to a cluster of another size, or is in use.
    """
    try:
        if (directory / UNFINISHED).exists():
            raise DataDirectoryError(
                f"the restore or recovery into {directory} has not finished", hint="Wait for it, or run it again."
            )
        if (directory / IDENTITY_FILE).exists() and not (directory / CLUSTER_FILE).exists():
            raise DataDirectoryError(
                f"{directory} is the data directory of a single node or an embedded database, not of a cluster",
                hint=f"Use `mynode node` or `mynode sql --embedded {directory}`, or give another directory.",
            )
        durable.make_directory(directory)
        lock = (directory / "cluster.lock").open("w")
    except OSError as error:
        raise DataDirectoryError(f"cannot use data directory {directory}: {error.strerror}") from error
    with lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError as error:
            raise DataDirectoryError(f"data directory {directory} is in use by another running cluster") from error
        nodes = len(members) - replicas
        yield ClusterPlan(_cluster_id(directory, nodes, replicas), directory, members, tuple(members)[nodes:])


def _cluster_id(directory: Path, nodes: int, replicas: int) -> str:
    """The id in `cluster.toml`; writes the file first if it does not exist, or has another number of replicas."""
    known = _read_cluster_file(directory) if (directory / CLUSTER_FILE).exists() else None
    cluster_id, known_nodes, _ = known or (secrets.token_hex(8), nodes, replicas)
    if known_nodes != nodes:
        raise DataDirectoryError(f"data directory {directory} belongs to a cluster of {known_nodes} nodes, not {nodes}")
    try:
        if known != (cluster_id, nodes, replicas):
            write_cluster_file(directory, cluster_id, nodes, replicas)
    except OSError as error:
        raise DataDirectoryError(f"cannot use data directory {directory}: {error.strerror}") from error
    return cluster_id


def check_data_is_there(plan: ClusterPlan) -> None:
    """Raise `DataDirectoryError` if a majority has lost its data, and would found another cluster beside the rest."""
    lost = [node for node in plan.voters if not (plan.node_directory(node) / IDENTITY_FILE).exists()]
    left = [plan.node_directory(node) for node in plan.voters if node not in lost]
    if len(left) < len(lost) and any(map(_has_entries, left)):
        ids, paths = ",".join(map(str, lost)), " ".join(map(str, left))
        raise DataDirectoryError(
            f"the nodes {ids} have no data in {plan.directory}, but others have",
            hint=f"Keep it with `mynode recover {paths} --lost {ids} --data-dir NEW`, or use another directory.",
        )


def _has_entries(path: Path) -> bool:
    """A first start that was interrupted leaves directories without any."""
    with contextlib.closing(DataDirectory.open_existing(path)) as directory:
        if has_previous_format(directory.disk):
            return True
        with contextlib.closing(RaftLog.open(directory.disk)) as raft_log:
            return raft_log.last_index > 0


def known_size(directory: Path) -> tuple[int, int] | None:
    """The numbers of voters and replicas of the cluster in `directory`, if any. Raises `DataDirectoryError`."""
    return _read_cluster_file(directory)[1:] if (directory / CLUSTER_FILE).exists() else None


def _read_cluster_file(directory: Path) -> tuple[str, int, int]:
    path = directory / CLUSTER_FILE
    try:
        known = tomllib.loads(path.read_text("utf-8"))
        return str(known["cluster_id"]), int(known["nodes"]), int(known.get("replicas", 0))
    except OSError as error:
        raise DataDirectoryError(f"cannot use data directory {directory}: {error.strerror}") from error
    except (tomllib.TOMLDecodeError, UnicodeDecodeError, KeyError, ValueError) as error:
        raise DataDirectoryError(f"{path} is damaged: {error}") from error


def write_cluster_file(directory: Path, cluster_id: str, nodes: int, replicas: int = 0) -> None:
    """Write `cluster.toml`. Raises `OSError`."""
    text = f'cluster_id = "{cluster_id}"\nnodes = {nodes}\n' + (f"replicas = {replicas}\n" if replicas else "")
    durable.write_file(directory / CLUSTER_FILE, text.encode())


def write_node_configs(plan: ClusterPlan, settings: Mapping[str, str | int]) -> None:
    """Write each node's `node.toml`, with additional `settings`, and create the cluster's token if it does not exist.

    Raises:
        DataDirectoryError: a configuration cannot be written.
        ConfigError: the token cannot be written, or is invalid.
    """
    ClusterToken.make(plan.token_file)
    members = ["", "[members]", *(f'{member} = "{at}"' for member, at in plan.voters.items())]
    for number, address in plan.voters.items():
        _write_config(plan, number, address, settings, members)
    for number in plan.replicas:
        write_joining_config(plan, number, plan.members[number], settings)


def write_joining_config(
    plan: ClusterPlan, number: NodeId, address: Address, settings: Mapping[str, str | int]
) -> None:
    """Write the `node.toml` of a node that joins the plan's cluster. Raises `DataDirectoryError`."""
    join = ", ".join(f'"{member}"' for member in plan.voters.values())
    _write_config(plan, number, address, settings, [f"join = [{join}]"])


def _write_config(
    plan: ClusterPlan, number: NodeId, address: Address, settings: Mapping[str, str | int], more: Sequence[str]
) -> None:
    keys: dict[str, str | int] = {
        "node_id": number,
        "cluster_id": plan.cluster_id,
        "listen": str(address),
        "data_dir": ".",
        "cluster_token_file": f"../{TOKEN_FILE}",
        **settings,
    }
    lines = ["# Written by the launcher at every start.", *(f"{key} = {json.dumps(keys[key])}" for key in keys)]
    try:
        durable.make_directory(plan.node_directory(number), 0o700)
        plan.config_file(number).write_text("\n".join([*lines, *more, ""]), "utf-8")
    except OSError as error:
        where = plan.node_directory(number)
        raise DataDirectoryError(f"cannot write to data directory {where}: {error.strerror}") from error


def check_addresses_free(addresses: Iterable[Address]) -> None:
    """Raise `AddressInUseError` for the first address on which no server can listen."""
    for address in addresses:
        family = socket.AF_INET6 if ":" in address.host else socket.AF_INET
        with socket.socket(family, socket.SOCK_STREAM) as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind((address.host, address.port))
            except OSError as error:
                raise AddressInUseError(f"cannot listen on {address}: {error.strerror}") from error
