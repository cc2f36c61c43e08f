"""`mynode recover`: after a majority is lost for good, creates a new cluster from the most up-to-date survivor.

Every acknowledged write is in the raft logs of a majority. If only a minority is left, the newest of its logs usually
has all of them, but this is not certain. For example, nodes 3, 4 and 5 of five are lost:

| entry | is in the logs of | acknowledged | recovered from node 2                                  |
|-------|-------------------|--------------|--------------------------------------------------------|
| 7     | 1 2 3             | yes          | yes                                                    |
| 8     | 2 3               | no           | yes, as if it had been acknowledged later              |
| 9     | 3 4 5             | yes          | no: nobody who is left has ever heard of it            |

So the command must not run while the cluster could still continue by itself, and it reports how far it got.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, suppress
from datetime import UTC, datetime
from pathlib import Path

import trio

from mynode.actors.ports import NodeIdentity
from mynode.base.address import Address
from mynode.base.disk.real import RealDisk
from mynode.base.errors import ConfigError, MyNodeError, OperationRefusedError
from mynode.base.frozen import Frozen
from mynode.base.ids import LogIndex, NodeId, Term
from mynode.base.limits import MAX_LOAD_BYTES
from mynode.base.process.exit_codes import EXIT_DONE
from mynode.machine.machine import Machine
from mynode.raft.membership import Membership, decode_membership
from mynode.server.node.files import NodeFiles, open_files
from mynode.server.rpc.bridge import open_bridge
from mynode.server.rpc.operator import STATUS_TIMEOUT_S, ask_status
from mynode.storage.data_directory import IDENTITY_FILE, read_identity
from mynode.tools.cluster.admin.restore import make_cluster


class _Survivor(Frozen):
    path: Path
    identity: NodeIdentity
    files: NodeFiles

    @property
    def newest(self) -> tuple[Term, LogIndex]:
        """The term and index of the last entry. As in an election, the term counts first."""
        raft_log = self.files.raft_log
        return raft_log.term_of(raft_log.last_index), raft_log.last_index


def recover(paths: Sequence[Path], lost: str, directory: Path) -> int:
    """Create a one-node cluster in `directory` from the newest of the data directories `paths`, which do not change.

    Args:
        lost: the ids of all other voters, separated by commas.

    Raises:
        ConfigError: the directories belong to different clusters, or `lost` is not a list of ids.
        OperationRefusedError: the cluster may still continue, or a voter is neither given nor lost.
        DataDirectoryError: a directory cannot be used, or `directory` is not empty.
        CorruptionError: the files of the newest node are damaged.
    """
    lost_ids = _node_ids(lost)
    with ExitStack() as opened:
        survivors = [_open(path, opened) for path in paths]
        if len({survivor.identity.cluster_id for survivor in survivors}) > 1:
            raise ConfigError("the data directories belong to different clusters")
        newest = max(survivors, key=lambda survivor: survivor.newest)
        if not newest.files.raft_log.last_index:
            raise OperationRefusedError(
                f"{newest.path} has no data", hint="Give the directory of another node, or restore a backup."
            )
        machine, time_ms = _replay(newest.files)
        membership = decode_membership(newest.files.engine.applied.membership)
        _check_loss(membership, {survivor.identity.node_id for survivor in survivors}, lost_ids)
        _check_silence(newest.identity.cluster_id, membership)
        view = machine.view()
        records = view.scan_leaves(b"", None)
        cluster_id = make_cluster(directory, 1, ((keys, [*values]) for keys, values in records), view.version)
    when = f"{datetime.fromtimestamp(time_ms / 1000, UTC):%Y-%m-%d %H:%M:%S} UTC" if time_ms else "an unknown time"
    sys.stdout.write(
        f"{directory}: a new cluster of one node, from {newest.path}\n"
        f'Its cluster_id is "{cluster_id}".\n'
        f"The last recovered entry is {view.version:,}, of {when}.\n"
        f"Later changes are missing if only lost nodes had them: {', '.join(map(str, sorted(lost_ids)))}.\n"
    )
    return EXIT_DONE


def _node_ids(text: str) -> set[NodeId]:
    parts = [part.strip() for part in text.split(",")]
    if not all(part.isascii() and part.isdigit() for part in parts):
        raise ConfigError(f'--lost: "{text}" is not a list of nodes', hint="Write their ids, for example 3,4,5.")
    return set(map(int, parts))


def _open(path: Path, opened: ExitStack) -> _Survivor:
    if not (path / IDENTITY_FILE).is_file():
        raise ConfigError(f"{path} is not a data directory of a node")
    found = read_identity(RealDisk(path))
    identity = NodeIdentity(found.cluster_id, found.node_id)
    return _Survivor(path, identity, opened.enter_context(open_files(path, identity)))


def _replay(files: NodeFiles) -> tuple[Machine, int]:
    """Apply the whole log, in memory only. Returns the state, and the time of the last entry; 0 if it is not known."""
    machine, raft_log, time_ms = Machine(files.engine), files.raft_log, 0
    while entries := raft_log.read(machine.applied_index + 1, raft_log.last_index, MAX_LOAD_BYTES):
        machine.apply(entries)
    for entry in raft_log.read(raft_log.last_index, raft_log.last_index, 0):
        time_ms = entry.time_ms
    return machine, time_ms


def _check_loss(membership: Membership, survivors: set[NodeId], lost: set[NodeId]) -> None:
    """Check that a majority is lost, and that nobody was forgotten."""
    voters = set(membership.voters)
    if both := survivors & lost:
        raise OperationRefusedError(f"node {min(both)} is declared lost, but its data directory is given")
    if len(voters & survivors) >= membership.quorum:
        raise OperationRefusedError(
            f"{len(voters & survivors)} of {len(voters)} voters survive, which is a majority",
            hint="Start these nodes: they continue without loss. Then remove the others with `mynode members remove`.",
        )
    if missing := voters - survivors - lost:
        raise OperationRefusedError(
            f"node {min(missing)} is a voter, but is neither given nor declared lost",
            hint="Give its data directory as well, since its log may be newer, or add it to --lost.",
        )


def _check_silence(cluster_id: str, membership: Membership) -> None:
    """Check that no member runs: it could have newer entries, or the cluster could continue beside the new one."""
    answering = trio.run(_answering, cluster_id, membership.members)
    if len(answering & membership.voters.keys()) >= membership.quorum:
        raise OperationRefusedError("a majority of the cluster's nodes answers, so nothing is lost")
    if answering:
        raise OperationRefusedError(
            f"node {min(answering)} is running at {membership.members[min(answering)]}",
            hint="Stop it and give its data directory as well, since its log may be newer.",
        )


async def _answering(cluster_id: str, members: Mapping[NodeId, str]) -> set[NodeId]:
    answering: set[NodeId] = set()

    async def ask(node_id: NodeId, address: str) -> None:
        try:
            status = await ask_status(Address.parse(address))
        except MyNodeError:
            # A node that accepts only TLS does not answer, nor does a paused one. But neither is lost.
            if await _is_listening(Address.parse(address)):
                answering.add(node_id)
            return
        if (status.cluster_id, status.node_id) == (cluster_id, node_id):
            answering.add(node_id)

    async with open_bridge(), trio.open_nursery() as nursery:
        for node_id, address in members.items():
            nursery.start_soon(ask, node_id, address)
    return answering


async def _is_listening(address: Address) -> bool:
    with trio.move_on_after(STATUS_TIMEOUT_S), suppress(OSError):
        async with await trio.open_tcp_stream(address.host, address.port):
            return True
    return False
