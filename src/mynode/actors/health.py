"""A node's problems, in plain words, for `mynode status`, health checks and clients."""

from __future__ import annotations

from enum import Enum

from mynode.base.errors import NoQuorumError
from mynode.base.log import Log

log = Log(__name__)


class Trouble(Enum):
    """The kinds of problems."""

    DISK_FULL = ("disk", False)
    """Reads still work, and writes fail with an error of their own."""
    CLOCK_WRONG = ("clock", True)
    FILES_DAMAGED = ("files", True)
    NO_DATA = ("data", True)
    """See `server.membership.founder`."""
    STARTED_OVER = ("snapshot", True)
    """See `storage.starting_over`."""

    @property
    def is_avoided(self) -> bool:
        """Whether clients should use other nodes meanwhile."""
        return self.value[1]


class Health:
    """The current problems of one node. The actors report when a problem begins and when it ends."""

    def __init__(self) -> None:
        self._troubles: dict[Trouble, str] = {}

    @property
    def troubles(self) -> tuple[str, ...]:
        """A sentence for each problem, without a full stop; empty if there are none."""
        return tuple(self._troubles.values())

    def words_for(self, trouble: Trouble) -> str | None:
        """The description of this problem, if the node has it."""
        return self._troubles.get(trouble)

    def begins(self, trouble: Trouble, words: str) -> None:
        """Report a problem, described by `words`."""
        if trouble not in self._troubles:
            log.warning("trouble", what=words)
        self._troubles[trouble] = words

    def ends(self, trouble: Trouble) -> None:
        """Report that a problem is over."""
        if self._troubles.pop(trouble, None) is not None:
            log.info("trouble is over", what=trouble.value[0])

    def refusal(self) -> NoQuorumError | None:
        """The error that sends clients to other nodes; None if they can use this one."""
        if not self._troubles:
            return None
        reasons = [words for trouble, words in self._troubles.items() if trouble.is_avoided]
        if not reasons:
            return None
        return NoQuorumError(
            f"this node cannot serve clients: {'; '.join(reasons)}",
            hint="The statement was not executed. Use another node; `mynode status` shows which ones work.",
        )
