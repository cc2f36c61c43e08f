"""`mynode token`, `mynode leave` and `mynode rotate`, on a machine that is set up. All raise `MyNodeError`."""

from __future__ import annotations

import secrets
import time
from contextlib import closing
from functools import partial
from math import inf
from pathlib import Path
from typing import Final

import trio

import mynode
from mynode.base.errors import ConfigError, MyNodeError, NotYetError
from mynode.base.ids import NodeId
from mynode.base.security.access import Target, parse_target
from mynode.base.security.cluster_token import ClusterToken
from mynode.base.security.join_token import JoinToken
from mynode.base.security.keyring import read_roster
from mynode.raft.membership import ChangeKind, MembershipChange
from mynode.server.backup.continuous.archive import Archive
from mynode.server.backup.continuous.sealing import read_key
from mynode.server.backup.continuous.stores import open_store, options_of_environment
from mynode.server.rpc.bridge import open_bridge
from mynode.server.rpc.operator import ask_invitation, ask_members, ask_rotation, ask_status
from mynode.tools.cluster.admin.leader import ask_leader, ask_leader_patiently
from mynode.tools.cluster.admin.members import change_members
from mynode.tools.cluster.setup import service
from mynode.tools.cluster.setup.home import Home
from mynode.tools.cluster.setup.init import new_backup_key
from mynode.tools.cluster.setup.starting import say

_ADOPTION_S: Final = 10
_CATCHING_UP_S: Final = 30
_LOOK_S: Final = 0.1


def print_token(home: Home, *, for_proxy: bool) -> None:
    """Print a new join token, or the token for proxies."""
    if for_proxy:
        say(JoinToken.of(read_roster(home.path)).text)
    else:
        cluster = _cluster(home)
        say(trio.run(ask_leader_patiently, cluster, partial(ask_invitation, token=home.token(), access=cluster.access)))


def leave(home: Home) -> None:
    """Remove this machine's node from its cluster, and its service from this machine."""
    trio.run(_leave, _cluster(home), home.token(), node_id := home.node_id)
    service.remove_node(home)
    home.retire()
    say(f"Node {node_id} has left. {home.path} still has the data and the cluster's secrets: delete it.")


async def _leave(cluster: Target, token: ClusterToken, node_id: NodeId) -> None:
    async with open_bridge():
        members = await ask_leader(cluster, partial(ask_members, access=cluster.access))
        if node_id in members.removed:
            return
        if [member.node_id for member in members.members if member.is_voter] == [node_id]:
            status = await ask_leader(cluster, partial(ask_status, access=cluster.access))
            if not (standbys := [peer for peer in status.peers if peer.node_id in status.standbys]):
                raise ConfigError(f"node {node_id} is the only voter", hint="Let another machine join first.")
            heir = min(standbys, key=lambda peer: inf if peer.last_heard_ms is None else peer.last_heard_ms).node_id
            with trio.move_on_after(_CATCHING_UP_S) as waiting:
                await change_members(cluster, token, MembershipChange(ChangeKind.PROMOTE, heir))
            if waiting.cancelled_caught:
                raise NotYetError(
                    f"node {node_id} is the only voter, and node {heir} is down or has not caught up",
                    hint="Check `mynode status`, and run this again.",
                )
        await change_members(cluster, token, MembershipChange(ChangeKind.REMOVE, node_id))


def rotate(home: Home, key_file: Path | None) -> None:
    """Replace the cluster's secrets. The new recovery key is told first, so that an interruption cannot lose it."""
    if key_file is None:
        key = secrets.token_hex(32).encode()
        say(f"The new recovery key. Keep it elsewhere, and keep the old one too:\n    {key.decode()}")
    elif (key := read_key(key_file) if key_file.exists() else new_backup_key(key_file)) == _backup_key(home):
        raise ConfigError(f"{key_file} has the present recovery key", hint="Name a file that does not exist yet.")
    old = home.token()
    try:
        url = _ask_rotation(home, key)
    except MyNodeError:
        # The answer may be lost, or the leader may have failed halfway. Either way, the old token is refused now.
        if not _gets_new_token(home, old) or _backup_key(home) != key:
            raise
        url = _ask_rotation(home, key)
    _gets_new_token(home, old)  # The next command on this machine needs it.
    say("The secrets are replaced." + (f" The backup goes to {url} now; the old one needs the old key." if url else ""))


def _ask_rotation(home: Home, key: bytes) -> str:
    cluster, store = _cluster(home), options_of_environment()
    ask = partial(ask_rotation, backup_key=key, store=store, token=home.token(), access=cluster.access)
    return trio.run(ask_leader_patiently, cluster, ask)


def _gets_new_token(home: Home, old: ClusterToken) -> bool:
    deadline = time.monotonic() + _ADOPTION_S
    while home.token() == old and time.monotonic() < deadline:
        time.sleep(_LOOK_S)
    return home.token() != old


def own_backup(home: Home) -> Archive:
    """The continuous backup of this machine's cluster."""
    with closing(mynode.connect(home.target())) as connection:
        (cursor := connection.cursor()).execute("SHOW backup_url")
        [(url,)] = cursor.fetchall()
    if not url:
        raise ConfigError("the cluster has no backup", hint="Run ALTER SYSTEM SET backup_url = 's3://…'.")
    keyring = home.keyring()
    found = keyring.secrets_in(keyring.roster)
    return Archive(open_store(str(url), found.store), found.backup_key)


def _backup_key(home: Home) -> bytes:
    keyring = home.keyring()
    return keyring.secrets_in(keyring.roster).backup_key


def _cluster(home: Home) -> Target:
    return parse_target(home.target(as_superuser=False), {})
