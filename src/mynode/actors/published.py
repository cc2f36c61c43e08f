"""Values that one task writes and all others may read. Each is immutable, and the writer replaces it as a whole."""

from __future__ import annotations

from dataclasses import dataclass, field

import trio
from trio_util import AsyncValue

from mynode.base.ids import NodeId
from mynode.raft.effects import LeaderChange, Role, Standing
from mynode.raft.membership import Membership
from mynode.session.api import KnownMembers
from mynode.session.notification_log import NotificationLog


@dataclass(slots=True)
class Published[T]:
    """A single value."""

    value: T


@dataclass(slots=True)
class PublishedNotifications:
    """State_machine writes `log`. The sessions' host writes `are_wanted`: whether any session listens."""

    log: NotificationLog = field(default_factory=NotificationLog)
    are_wanted: bool = False


class PublishedRaft:
    """What raft publishes.

    Attributes:
        standing: as of its last step.
        membership: the configuration in use on this node.
        known_members: the members as clients see them.
        leader: the last change of the role, the term or the leader; None before the first.
        leader_changes: how many of these have named a leader.
        is_idle: whether there has been nothing but heartbeats for a while.
        removed: set when the node is no longer a member, so that it must stop.
    """

    def __init__(self, standing: Standing, membership: Membership) -> None:
        self.standing = standing
        self.membership = membership
        self.known_members: AsyncValue[KnownMembers] = AsyncValue(KnownMembers(0, ()))
        self.leader: AsyncValue[LeaderChange | None] = AsyncValue(None)
        self.leader_changes = 0
        self.is_idle = False
        self.removed = trio.Event()

    @property
    def leader_id(self) -> NodeId | None:
        """The leader, if this node knows one."""
        return None if (change := self.leader.value) is None else change.leader

    @property
    def leads(self) -> bool:
        """Whether this node is the leader."""
        return (change := self.leader.value) is not None and change.role is Role.LEADER

    async def wait_until_leading(self) -> None:
        """Return when this node is the leader."""
        await self.leader.wait_value(lambda change: change is not None and change.role is Role.LEADER)

    async def wait_until_not_leading(self) -> None:
        """Return when this node is not the leader."""
        await self.leader.wait_value(lambda change: change is None or change.role is not Role.LEADER)
