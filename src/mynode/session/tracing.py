"""Traces: when each node did its part of the work on a statement.

After `SET tracing = on`, a session traces its statements, and SHOW TRACE shows the last one. For an INSERT through node
2 of three nodes, while node 1 leads:

      ms  node  step       explanation
    0.00     2  received   The session took the statement from its queue.
    0.61     2  proposed   The statement ran on the view. What it read and wrote is sent to the leader as one entry.
    1.40     1  appended   The entry is in the node's log, but not yet safe on its disk.
    1.93     3  appended   ...
    2.85     1  synced     The entry is safe on the node's disk (fsync).
    3.31     3  synced     ...
    3.97     1  committed  The node knows that a majority has the entry on disk, so it can no longer be lost.
    ...

The session notes its own steps, between the effects that it yields. The other nodes recognize the entry by its proposal
id; see `actors.tracer`. A statement that is not traced costs each node one comparison.

Times come from each node's clock (`base.cluster_clock`). If clocks differ, steps on different machines may appear out
of order.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from enum import IntEnum
from functools import partial
from random import Random
from typing import Final

from mynode.base.frozen import Frozen
from mynode.base.ids import TRACED, NodeId, ProposalId
from mynode.session.api import ColumnInfo, Row
from mynode.session.effects import Answer, CollectedMarks, CollectMarks, Emit, OpenFreshView, OpenView, Propose
from mynode.session.steps import Steps


class Point(IntEnum):
    """The moments in the life of a statement, in their usual order."""

    RECEIVED = 1
    PARSED = 2
    VIEWED = 3
    PLANNED = 4
    PROPOSED = 5
    APPENDED = 6
    SYNCED = 7
    COMMITTED = 8
    APPLIED = 9
    ANSWERED = 10


class Explanation(Frozen):
    """What a step means.

    Attributes:
        chapter: the file in docs/architecture/ that explains it.
        function: the code that does it.
    """

    sentence: str
    chapter: str
    function: str


EXPLANATIONS: Final[Mapping[Point, Explanation]] = {
    Point.RECEIVED: Explanation(
        "The session took the statement from its queue.", "insert.md", "mynode.session.session.Session.execute"
    ),
    Point.PARSED: Explanation(
        "The text became a syntax tree, or the tree was in the cache.",
        "sql.md",
        "mynode.sql.engine.engine.SqlEngine.parse",
    ),
    Point.VIEWED: Explanation(
        "The session got a read view of the data. For a query, a majority first confirmed the leader.",
        "reads.md",
        "mynode.actors.state_machine.state_access.StateAccess.open_fresh_view",
    ),
    Point.PLANNED: Explanation(
        "Names are resolved against the catalog, and the plan is ready.",
        "sql.md",
        "mynode.sql.engine.engine.SqlEngine.prepare",
    ),
    Point.PROPOSED: Explanation(
        "The statement ran on the view. What it read and wrote is sent to the leader as one entry.",
        "transactions.md",
        "mynode.actors.state_machine.state_access.StateAccess.propose",
    ),
    Point.APPENDED: Explanation(
        "The entry is in the node's log, but not yet safe on its disk.",
        "raft.md",
        "mynode.raft.receiver.AppendReceiver.append",
    ),
    Point.SYNCED: Explanation(
        "The entry is safe on the node's disk (fsync).", "storage.md", "mynode.storage.raft_log.RaftLog.append"
    ),
    Point.COMMITTED: Explanation(
        "The node knows that a majority has the entry on disk, so it can no longer be lost.",
        "raft.md",
        "mynode.raft.replication.Leadership.advance_commit",
    ),
    Point.APPLIED: Explanation(
        "The node validated the entry: its writes take effect only if nothing that it read has changed since.",
        "transactions.md",
        "mynode.machine.machine.Machine.apply_in_steps",
    ),
    Point.ANSWERED: Explanation("The client got its reply.", "insert.md", "mynode.session.runner.Runner.done"),
}


@dataclass(frozen=True, slots=True, order=True)
class Mark:
    """A node reached this point. `at_us` is the time in µs since 1970."""

    at_us: int
    node: NodeId
    point: Point


class Trace:
    """What a session notes about one statement.

    Attributes:
        proposals: the ids of the entries that the statement proposed. More than one if it was repeated after a
            conflict.
        sqlstate: its error code, if it failed.
    """

    __slots__ = ("_now", "_random", "_steps", "proposals", "sqlstate")

    def __init__(self, now: Callable[[], datetime], random: Random) -> None:
        self._now = now
        self._random = random
        self._steps: list[tuple[int, Point]] = []
        self.proposals: list[ProposalId] = []
        self.sqlstate: str | None = None
        self.mark(Point.RECEIVED)

    def __getstate__(self) -> tuple[None, dict[str, object]]:
        """A copy in another process is only read."""
        return None, {"_steps": self._steps, "proposals": self.proposals, "sqlstate": self.sqlstate}

    def mark(self, point: Point) -> None:
        """The session has reached this point now."""
        self._steps.append((int(self._now().timestamp() * 1_000_000), point))

    def follow(self, steps: Steps[None], *, replies: bool = True) -> Steps[None]:
        """Run `steps`, and note when they open views, propose entries and reply. Replies are sent only with
        `replies`.
        """
        resume = partial(next, steps)
        while True:
            try:
                effect = resume()
            except StopIteration:
                return
            if isinstance(effect, Propose):
                self.proposals.append(effect.trace or TRACED + self._random.randbytes(11))
                effect = replace(effect, trace=self.proposals[-1])
                self.mark(Point.PROPOSED)
            elif isinstance(effect, Emit) and effect.reply.is_final:
                self.mark(Point.ANSWERED)
                self.sqlstate = None if effect.reply.error is None else effect.reply.error.sqlstate
            if isinstance(effect, Emit) and not replies:
                resume = partial(steps.send, None)
                continue
            try:
                answer: Answer = yield effect
            except GeneratorExit:
                steps.close()
                raise
            except BaseException as error:
                resume = partial(steps.throw, error)
                continue
            has_run = self._steps[-1][1] is Point.PLANNED  # Then a local view only serves to check its reads.
            if isinstance(effect, OpenFreshView) or (isinstance(effect, OpenView) and not has_run):
                self.mark(Point.VIEWED)
            resume = partial(steps.send, answer)

    def marks(self, collected: CollectedMarks) -> list[Mark]:
        """All marks, sorted by time: the session's own, and the nodes' marks for its entries."""
        own = [Mark(at_us, collected.node, point) for at_us, point in self._steps]
        return sorted([*own, *(Mark(at_us, node, Point(point)) for at_us, node, point in collected.marks)])


COLUMNS: Final = tuple(
    ColumnInfo(name, type_name)
    for name, type_name in (("ms", "double precision"), ("node", "integer"), ("step", "text"), ("explanation", "text"))
)
"""The columns of SHOW TRACE."""


def collect(trace: Trace | None) -> Steps[list[Row]]:
    """The rows of SHOW TRACE: a row for each mark, with the time since the first one. Empty if there is no trace."""
    if trace is None:
        return []
    collected = yield CollectMarks(tuple(trace.proposals))
    if not isinstance(collected, CollectedMarks):
        raise AssertionError(f"CollectMarks was answered with {collected}")
    return _rows(trace.marks(collected))


def _rows(marks: Sequence[Mark]) -> list[Row]:
    return [
        ((mark.at_us - marks[0].at_us) / 1_000, mark.node, mark.point.name.lower(), EXPLANATIONS[mark.point].sentence)
        for mark in marks
    ]
