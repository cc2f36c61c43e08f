"""The ids that the transactions of a node have taken before their commit, for `pg_current_snapshot()`.

Any other id is the index of a commit (`mvcc.row_versions`), so a view shows all of those up to its version. A taken id
can commit long after higher ones. Only its node knows whether it still may, so a snapshot asks every member.

An id counts as running until its session replies outside a transaction. By the time of the question it may have ended
after the asker's version, so the node remembers the last `_KEPT` of those too.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable
from typing import Final

from mynode.base.ids import Version
from mynode.sql.functions.backends import OpenIndexes

_KEPT: Final = 10_000


class TakenIds:
    """The taken indexes of one node.

    Attributes:
        running: by process id.
        awaited: for each session that waits for an index, a lower bound of it.
    """

    def __init__(self) -> None:
        self.running: dict[int, list[int]] = {}
        self.awaited: dict[int, int] = {}
        self._ended: deque[tuple[Version, int]] = deque()
        self._forgotten: Version = 0

    def end(self, pid: int, version: Version) -> None:
        """The session's transactions have ended by this version."""
        self._ended.extend((version, index) for index in self.running.pop(pid, ()))
        while len(self._ended) > _KEPT:
            self._forgotten = max(self._forgotten, self._ended.popleft()[0])

    def open_at(self, version: Version) -> OpenIndexes:
        """Those whose transactions a view of this version may lack."""
        end = min((version + 1, *self.awaited.values())) if version >= self._forgotten else 0
        later = [index for ended, index in self._ended if ended > version]
        return OpenIndexes(end, (*later, *(index for indexes in self.running.values() for index in indexes)))


def combined(answers: Iterable[OpenIndexes]) -> OpenIndexes:
    """The answers of several nodes as one, in which the indexes are sorted and below the end."""
    answers = list(answers)
    end = min(answer.end for answer in answers)
    return OpenIndexes(end, tuple(sorted(index for answer in answers for index in answer.indexes if index < end)))
