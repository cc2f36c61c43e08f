"""Knows which release each peer runs, and refuses the streams of those that are too old.

After a restart, a node cannot tell whether a silent member is an old one. So what a node writes never depends on this,
but on the replicated `mvcc.cluster_version`.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from math import inf
from typing import Final

import trio

from mynode.actors.published import PublishedRaft
from mynode.actors.state_machine.newest_view import NewestView
from mynode.base.cluster_clock import READING_EXPIRES_S
from mynode.base.errors import ProtocolViolationError
from mynode.base.frozen import Frozen
from mynode.base.ids import NodeId
from mynode.base.log import Log
from mynode.base.versions import FORMAT, PREVIOUS_FORMAT, __version__
from mynode.mvcc.cluster_version import VersionRecord, has_newest_format, is_founded, version_record
from mynode.mvcc.view import ReadView
from mynode.upgrade import isolation_levels
from mynode.values.rules import differing

log = Log(__name__)

_BEFORE_IDENTITIES: Final = 4
"""A format; see `base.versions`."""


class Announced(Frozen):
    """All that a `PeerReleases` knows; see its attributes."""

    formats: dict[NodeId, int]
    other_rules: dict[NodeId, frozenset[str]]
    has_run_before: bool


class PeerReleases:
    """What the peers have announced when they opened their streams."""

    def __init__(self, node_id: NodeId, raft: PublishedRaft, newest: NewestView) -> None:
        self._raft = raft
        self._newest = newest
        self._formats: dict[NodeId, int] = {node_id: FORMAT}
        """What each node has last announced."""
        self._other_rules: dict[NodeId, frozenset[str]] = {node_id: frozenset()}
        """The subjects (`values.rules`) of which each node has last announced another version than this node's."""
        self._node_id = node_id
        self._heard_s: dict[NodeId, float] = {}
        self._peer_changed = trio.Event()
        self._has_run_before = raft.standing.last_index > 0

    @property
    def announced(self) -> Announced:
        """A worker sets this to the value that it has in the core."""
        return Announced(self._formats, self._other_rules, self._has_run_before)

    @announced.setter
    def announced(self, known: Announced) -> None:
        self._formats, self._other_rules, self._has_run_before = known.formats, known.other_rules, known.has_run_before

    def version_record(self, view: ReadView) -> VersionRecord:
        """The record that the cluster has or is to get, for a fresh view.

        A cluster from before 0.5.0 in which nothing was ever defined looks new, but this node has run in it before.
        """
        if is_founded(view):
            return version_record(view)
        version = PREVIOUS_FORMAT if self.older_members() else FORMAT
        return VersionRecord(version, _BEFORE_IDENTITIES if self._has_run_before else version)

    def origin(self, view: ReadView) -> int:
        """Like `cluster_origin`, for a fresh view; see `version_record`."""
        return self.version_record(view).origin

    def admit(self, peer: NodeId, format_: int, rules: Mapping[str, str] | None) -> None:
        """A peer opens a stream. Raises `ProtocolViolationError` if its release is too old."""
        before, self._formats[peer] = self._formats.get(peer), format_
        subjects = differing(tuple((rules or {}).items()))
        if before not in (None, format_) or self._other_rules.get(peer, frozenset()) != subjects:
            self._peer_changed.set()
        self._other_rules[peer] = subjects
        if (reason := self.refusal(peer)) is not None:
            if before != format_:
                log.error("peer is too old", peer=peer, reason=reason)
            raise ProtocolViolationError(reason)

    def heard(self, peer: NodeId) -> None:
        """A peer has sent the reading of its clock, as all do every few seconds."""
        self._heard_s[peer] = trio.current_time()

    def silent_members(self) -> list[NodeId]:
        """The other members that have not been `heard` lately, and so may run any release."""
        since_s = trio.current_time() - READING_EXPIRES_S
        others = sorted(self._raft.membership.members.keys() - {self._node_id})
        return [member for member in others if self._heard_s.get(member, -inf) < since_s]

    async def wait_for_change(self) -> None:
        """Return once a peer has announced another release since the last call."""
        await self._peer_changed.wait()
        self._peer_changed = trio.Event()

    def refusal(self, peer: NodeId) -> str | None:
        """Why the peer's release is too old, if it is. That can change while its stream is open."""
        if (format_ := self._formats.get(peer, FORMAT)) >= FORMAT:
            return None
        view = self._newest.value
        if format_ < PREVIOUS_FORMAT:
            return (
                f"node {peer} runs a release that is too old to work with MyNode {__version__}; "
                "stop all nodes, upgrade them, and start them again"
            )
        if is_founded(view) and has_newest_format(view):
            return f"node {peer} runs an older release than the cluster; install MyNode {__version__} on it"
        return None

    def older_members(self, subjects: Collection[str] = ()) -> list[NodeId]:
        """The members that have last announced an older release.

        With subjects of `values.rules`, those that may have other versions of them instead. Then a silent member counts
        too, if it has ever run.
        """
        membership = self._raft.membership
        if not subjects:
            return [member for member in membership.members if self._formats.get(member, FORMAT) < FORMAT]
        return [
            member
            for member in membership.members
            if not self._other_rules.get(
                member, frozenset(subjects if member in membership.incarnations else ())
            ).isdisjoint(subjects)
        ]

    def warnings(self) -> list[str]:
        """What the operator should know; see `NodeStatus.warnings`."""
        view = self._newest.value
        found = [reason for member in self._raft.membership.members if (reason := self.refusal(member))]
        for member in self._raft.membership.members:
            if subjects := self._other_rules.get(member):
                found.append(f"node {member} has other rules for indexes than this one: {', '.join(sorted(subjects))}")
        if isolation_levels.levels_were_off(view):
            found.append(isolation_levels.WARNING)
        return found
