"""The network between the torture's nodes: network namespaces if this process may create them, otherwise loopback."""

from __future__ import annotations

import ctypes
import shutil
import subprocess
import sys
import threading
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Final, TypeAlias

from mynode.base.address import Address
from mynode.base.errors import ConfigError
from mynode.base.frozen import Frozen
from mynode.base.ids import NodeId
from mynode.testing.cluster import free_addresses

Links: TypeAlias = Collection[tuple[NodeId, NodeId]]
"""Pairs of sender and receiver."""

_CLONE_NEWNET: Final = 0x40000000
_PORT: Final = 9601


class Network(Frozen):
    """Where the nodes are.

    Attributes:
        namespaces: for each node, the prefix that runs a command in the node's namespace; empty on loopback.
    """

    addresses: Mapping[NodeId, Address]
    namespaces: Mapping[NodeId, Sequence[str]]

    def drop(self, links: Links, percent: int = 100) -> None:
        """From now on, the kernel drops this share of the packets on these links, and no others. Needs namespaces."""
        rules = "".join(f"iif node{a} oif node{b} numgen random mod 100 <= {percent - 1} drop; " for a, b in links)
        chain = f"chain links {{ type filter hook forward priority 0; {rules}}}"
        _run(["nft", "-f", "-"], "add table torture", "flush table torture", f"table torture {{ {chain}; }}")


@contextmanager
def open_network(nodes: Sequence[NodeId], *, namespaces: bool) -> Iterator[Network]:
    """Give each node an address, in its own network namespace if `namespaces` is set and the system allows it.

    In that case this process moves to a new namespace for good, and routes between the nodes. So the machine's own
    network is never touched, and nothing is left behind, however the process ends.
    """
    if not (namespaces and _leave_network()):
        yield Network(dict(zip(nodes, free_addresses(len(nodes)), strict=True)), {})
        return
    Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
    _run(["ip", "link", "set", "lo", "up"])  # for the proxy
    with ExitStack() as stack:
        entries = {node: stack.enter_context(_namespace(node)) for node in nodes}
        yield Network({node: Address(f"10.77.{node}.2", _PORT) for node in nodes}, entries)


def _leave_network() -> bool:
    """Move to a new network namespace, if possible. Other threads would stay behind, so there must be none."""
    has_tools = all(map(shutil.which, ("ip", "nft", "nsenter", "unshare")))
    is_possible = sys.platform == "linux" and has_tools and threading.active_count() == 1
    return is_possible and ctypes.CDLL(None).unshare(_CLONE_NEWNET) == 0


@contextmanager
def _namespace(node: NodeId) -> Iterator[list[str]]:
    """A namespace with a link to this one. A process keeps it alive until its input is closed."""
    command = ["unshare", "--net", "sh", "-c", "echo; exec cat"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout is not None
        holder.stdout.readline()
        enter = ["nsenter", "--net", "--target", str(holder.pid)]
        _run(
            ["ip", "-batch", "-"],
            f"link add node{node} up type veth peer name eth0 netns {holder.pid}",
            f"address add 10.77.{node}.1/24 dev node{node}",
        )
        _run(
            [*enter, "ip", "-batch", "-"],
            "link set lo up",
            "link set eth0 up",
            f"address add 10.77.{node}.2/24 dev eth0",
            f"route add default via 10.77.{node}.1",
        )
        yield enter


def _run(command: Sequence[str], *lines: str) -> None:
    done = subprocess.run(command, input="\n".join([*lines, ""]), capture_output=True, text=True, check=False)
    if done.returncode:
        raise ConfigError(f"{command[0]} failed: {done.stderr.strip()}", hint="Try again with --no-namespaces.")
