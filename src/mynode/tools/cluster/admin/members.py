"""`mynode members`: lists, adds, moves and removes members of a running cluster."""

from __future__ import annotations

import json
import sys
from contextlib import suppress
from dataclasses import asdict
from functools import partial
from pathlib import Path
from typing import Final

import trio

from mynode.actors.ports import Members, MemberStatus, NodeIdentity
from mynode.base.address import Address
from mynode.base.errors import (
    ConfigError,
    ConnectionFailedError,
    NodeRefusedError,
    NotYetError,
    OperationRefusedError,
    OutcomeUnknownError,
)
from mynode.base.ids import NodeId
from mynode.base.process.exit_codes import EXIT_DONE
from mynode.base.security.access import Access, Target, parse_target
from mynode.base.security.cluster_token import ClusterToken
from mynode.raft.membership import ChangeKind, MembershipChange
from mynode.server.rpc.bridge import open_bridge
from mynode.server.rpc.operator import ask_change, ask_identity, ask_members, ask_status
from mynode.tools.cluster.admin.leader import ask_leader, token_for
from mynode.tools.shell.tables import make_console, plain_table

_POLL_INTERVAL_S: Final = 0.25
_WORDS_INTERVAL_S: Final = 1.0
_COLUMNS: Final = ("node", "address", "role", "lag")


def list_members(target: str, *, as_json: bool) -> int:
    """Print the members, as the leader knows them. Returns the exit code."""
    members = trio.run(_list, parse_target(target))
    if as_json:
        sys.stdout.write(members_json(members) + "\n")
    else:
        make_console(sys.stdout).print(plain_table(_COLUMNS, [_row(member) for member in members.members]))
    return EXIT_DONE


def members_json(members: Members) -> str:
    """One line: an array with an object for each member."""
    return json.dumps([asdict(member) for member in members.members])


def _row(member: MemberStatus) -> list[str]:
    role = (
        "leader" if member.is_leader else "voter" if member.is_voter else "replica" if member.is_replica else "learner"
    )
    return [str(member.node_id), member.address, role, "" if member.lag_entries is None else str(member.lag_entries)]


def add_member(target: str, node: str, token_file: Path, *, timeout_s: float, as_replica: bool = False) -> int:
    """Add a node, given as `6=host:port`, and wait until it is a voter or a replica. Returns the exit code."""
    number, where = _node_at(node)
    cluster = parse_target(target)
    trio.run(_add, cluster, token_for(cluster, token_file), number, where, timeout_s, as_replica)
    sys.stdout.write(f"node {number} is a {'replica' if as_replica else 'voter'}\n")
    return EXIT_DONE


def move_member(target: str, node: str, token_file: Path) -> int:
    """Change the address of a member, given as `2=host:port`, which must answer there. Returns the exit code."""
    number, where = _node_at(node)
    cluster = parse_target(target)
    trio.run(_move, cluster, token_for(cluster, token_file), number, where)
    sys.stdout.write(f"node {number} is at {where}\n")
    return EXIT_DONE


def _node_at(text: str) -> tuple[NodeId, Address]:
    number, equals, where = text.partition("=")
    if not (equals and number.isascii() and number.isdigit()):
        raise ConfigError(f'"{text}" does not name a node', hint="Write ID=HOST:PORT, for example 6=127.0.0.1:9606.")
    address = Address.parse(where)
    if address.is_wildcard:
        raise ConfigError(f"other nodes cannot connect to {address}", hint="Give a name or address of its machine.")
    return int(number), address


def remove_member(target: str, node_id: NodeId, token_file: Path) -> int:
    """Remove the node, which then stops. Returns the exit code."""
    cluster = parse_target(target)
    trio.run(_remove, cluster, token_for(cluster, token_file), node_id)
    sys.stdout.write(f"node {node_id} is removed\n")
    return EXIT_DONE


async def _list(cluster: Target) -> Members:
    async with open_bridge():
        return await ask_leader(cluster, partial(ask_members, access=cluster.access))


async def _add(
    cluster: Target, token: ClusterToken | None, node_id: NodeId, where: Address, timeout_s: float, as_replica: bool
) -> None:
    async with open_bridge():
        members = await ask_leader(cluster, partial(ask_members, token=token, access=cluster.access))
        await _check_node(
            NodeIdentity(members.cluster_id, node_id), where, token, cluster.access, "with the setting `join`"
        )
        member = _member(members, node_id)
        if member is not None and (member.is_voter or member.address != str(where) or as_replica > member.is_replica):
            raise OperationRefusedError(f"node {node_id} is a member already, at {member.address}")
        with trio.move_on_after(timeout_s):
            if member is None:
                kind = ChangeKind.ADD_REPLICA if as_replica else ChangeKind.ADD_LEARNER
                await change_members(cluster, token, MembershipChange(kind, node_id, str(where)))
                _say(f"node {node_id} was added and is catching up")
            async with trio.open_nursery() as nursery:
                nursery.start_soon(_show_progress, cluster, node_id)
                if as_replica:
                    await wait_for_replica(cluster, token, node_id)
                else:
                    await change_members(cluster, token, MembershipChange(ChangeKind.PROMOTE, node_id))
                nursery.cancel_scope.cancel()
            return
        role = "replica" if as_replica or (member is not None and member.is_replica) else "learner"
        raise OperationRefusedError(
            f"node {node_id} did not catch up within {timeout_s:g} s and remains a {role}",
            hint="Run the same command again; it continues where it stopped. If the node's log says "
            "`peer unreachable`, correct that peer's address with `mynode members move`.",
        )


async def wait_for_replica(cluster: Target, token: ClusterToken | None, node_id: NodeId) -> None:
    """Wait until the replica has applied what is committed now, which includes its own admission."""
    ask = partial(ask_status, token=token, access=cluster.access)
    wanted = (await ask_leader(cluster, ask)).commit_index
    while True:
        member = _member(await ask_leader(cluster, partial(ask_members, token=token, access=cluster.access)), node_id)
        if member is None:
            raise OperationRefusedError(f"node {node_id} was removed")
        with suppress(ConnectionFailedError):  # It may restart meanwhile.
            if (await ask(Address.parse(member.address))).applied_index >= wanted:
                return
        await trio.sleep(_POLL_INTERVAL_S)


async def _move(cluster: Target, token: ClusterToken | None, node_id: NodeId, where: Address) -> None:
    async with open_bridge():
        members = await ask_leader(cluster, partial(ask_members, token=token, access=cluster.access))
        await _check_node(NodeIdentity(members.cluster_id, node_id), where, token, cluster.access, "at its new address")
        await change_members(cluster, token, MembershipChange(ChangeKind.MOVE, node_id, str(where)))


async def _check_node(new: NodeIdentity, where: Address, token: ClusterToken | None, access: Access, how: str) -> None:
    """Check that the expected node runs there, so that a wrong address never enters the configuration."""
    try:
        if token is None:
            status = await ask_status(where, access)
            found = NodeIdentity(status.cluster_id, status.node_id)
        else:
            found = await ask_identity(where, token, access)
    except NodeRefusedError as error:
        raise OperationRefusedError(
            f"node {new.node_id} cannot join: {error.message}", hint="All nodes need the same cluster token."
        ) from error
    except ConnectionFailedError as error:
        raise OperationRefusedError(
            f"node {new.node_id} does not answer: {error.message}",
            hint=f"Start it first, {how}.",
        ) from error
    if found != new:
        raise OperationRefusedError(
            f'{where} is node {found.node_id} of cluster "{found.cluster_id}", '
            f'not node {new.node_id} of cluster "{new.cluster_id}"'
        )


async def _remove(cluster: Target, token: ClusterToken | None, node_id: NodeId) -> None:
    async with open_bridge():
        await change_members(cluster, token, MembershipChange(ChangeKind.REMOVE, node_id))


async def change_members(cluster: Target, token: ClusterToken | None, change: MembershipChange) -> None:
    """Ask the leader until the change is done. If an answer was lost, the list of members shows the result."""
    while True:
        try:
            await ask_leader(cluster, lambda leader: ask_change(leader, change, token, cluster.access))
        except NotYetError:
            await trio.sleep(_POLL_INTERVAL_S)
        except OutcomeUnknownError, OperationRefusedError:
            members = await ask_leader(cluster, partial(ask_members, token=token, access=cluster.access))
            if not _is_done(members, change):
                raise
            return
        else:
            return


def _is_done(members: Members, change: MembershipChange) -> bool:
    member = _member(members, change.node_id)
    match change.kind:
        case ChangeKind.ADD_LEARNER | ChangeKind.MOVE:
            return member is not None and member.address == change.address
        case ChangeKind.ADD_REPLICA | ChangeKind.DEMOTE:
            return member is not None and member.is_replica and member.address == change.address
        case ChangeKind.PROMOTE:
            return member is not None and member.is_voter
        case ChangeKind.REMOVE:
            return change.node_id in members.removed


async def _show_progress(cluster: Target, node_id: NodeId) -> None:
    while True:
        await trio.sleep(_WORDS_INTERVAL_S)
        member = _member(await ask_leader(cluster, partial(ask_members, access=cluster.access)), node_id)
        if member is not None and member.lag_entries:
            _say(f"node {node_id} is {member.lag_entries:,} entries behind")


def _member(members: Members, node_id: NodeId) -> MemberStatus | None:
    return next((member for member in members.members if member.node_id == node_id), None)


def _say(text: str) -> None:
    sys.stderr.write(text + "\n")
