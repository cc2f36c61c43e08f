"""`mynode join`: makes this machine a member of a running cluster, and starts its node.

The machine stores its key before it asks. So an interrupted command gets the same id again, with the same token.
"""

from __future__ import annotations

import os
from functools import partial
from pathlib import Path

import trio

from mynode.actors.ports import Applicant
from mynode.base.address import Address
from mynode.base.errors import ConfigError
from mynode.base.ids import NodeId
from mynode.base.security.access import Access, Target
from mynode.base.security.authority import Key
from mynode.base.security.certificates import Certificates
from mynode.base.security.join_token import JoinToken, fingerprint_of
from mynode.base.security.keyring import CA_FILE, KEY_FILE, ROSTER_FILE, read_roster
from mynode.client.pinning import pinned_authority
from mynode.server.rpc.operator import ask_to_join
from mynode.tools.cluster.admin.leader import ask_leader_patiently
from mynode.tools.cluster.setup.home import Home
from mynode.tools.cluster.setup.starting import Placement, run_in_foreground, say, start_service


def join(placement: Placement, text: str | None, token_file: Path | None, *, is_replica: bool) -> None:
    """Join, unless the machine has joined, and start its node. Raises `MyNodeError` or `OSError`."""
    text = text or os.environ.get("MYNODE_JOIN_TOKEN")
    if not (home := placement.home()).is_set_up:
        if text is None and token_file is not None:
            text = token_file.read_text("utf-8-sig")
        _enter(home, placement, JoinToken.parse(text or ""), is_replica=is_replica)
    elif text and JoinToken.parse(text).fingerprint not in map(fingerprint_of, read_roster(home.path).authorities):
        raise ConfigError(
            f"{home.path} has node {home.node_id} already, which does not know the token's cluster",
            hint="To start that node, leave the token out. If its data is no longer needed, delete the directory.",
        )
    home.take_draft()
    if placement.foreground:
        run_in_foreground(home)
    report = start_service(home)
    behind = report["commit_index"] - report["applied_index"]
    say(f"Node {home.node_id} runs at {home.address}{', and is catching up' if behind > 0 else ''}.")


def _enter(home: Home, placement: Placement, token: JoinToken, *, is_replica: bool) -> None:
    if not token.secret:
        raise ConfigError("this is a proxy's token, which admits no node", hint="`mynode token` prints one that does.")
    answering, authority = pinned_authority(token)
    listen, advertised = placement.addresses(answering)
    if advertised.is_loopback != answering.is_loopback:
        raise ConfigError(f"{advertised} and {answering} cannot reach each other", hint="Give --advertise.")
    if not (home.path / KEY_FILE).exists():
        home.write(KEY_FILE, Key().pem)
    home.write(CA_FILE, authority)
    applicant = Applicant(
        token.secret, Key((home.path / KEY_FILE).read_bytes()).public_der, str(advertised), is_replica
    )
    cluster = Target(tuple(map(Address.parse, token.addresses)), Access(Certificates(home.path / CA_FILE)))
    node_id, cluster_id, roster = trio.run(_ask, cluster, applicant)
    home.write(ROSTER_FILE, roster)
    home.set_up(node_id, cluster_id, listen, Address.parse(read_roster(home.path).machines[node_id].address))


async def _ask(cluster: Target, applicant: Applicant) -> tuple[NodeId, str, bytes]:
    return await ask_leader_patiently(cluster, partial(ask_to_join, applicant=applicant, access=cluster.access))
