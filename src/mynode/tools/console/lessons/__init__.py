"""Lessons: short scenarios played by real nodes, for the console's page.

Each lesson runs the code of MyNode, in virtual time, and records it (`mynode.tools.verification.simulation.recording`).
Nothing is drawn by hand, and each lesson checks what it claims.

`python -m mynode.tools.console.lessons NAME` prints a recording.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Final

from mynode.base.frozen import Frozen
from mynode.tools.console.lessons import by_hand, consensus, transactions
from mynode.tools.console.lessons.stage import played


class Lesson(Frozen):
    """A title, a one-sentence summary, and the function that returns its recording."""

    title: str
    about: str
    record: Callable[[], str]


LESSONS: Final[Mapping[str, Lesson]] = {
    "election": Lesson("Five nodes elect a leader", "How equal nodes agree on who leads.", by_hand.election),
    "replication": Lesson(
        "A write reaches all nodes",
        "When a write becomes final, and how each node finds out.",
        played(consensus.replication),
    ),
    "lost-leader": Lesson(
        "The leader is lost", "What happens after kill -9, and when the node returns.", played(consensus.lost_leader)
    ),
    "split-vote": Lesson("A split vote", "Two candidates at once, and why that ends well.", by_hand.split_vote),
    "figure-8": Lesson(
        "A majority is not always enough", "The hardest case: Figure 8 of the Raft paper.", by_hand.figure_8
    ),
    "stale-read": Lesson(
        "A stale read that does not happen", "An old leader is asked for old data.", played(transactions.stale_read)
    ),
    "write-skew": Lesson(
        "Write skew is refused", "Two transactions, each right on its own.", played(transactions.write_skew)
    ),
    "levels": Lesson(
        "Three isolation levels",
        "The same two transactions, with three different endings.",
        played(transactions.levels),
    ),
    "retry": Lesson("A retry is applied once", "The answer is lost; was it written?", played(transactions.retry)),
    "snapshot": Lesson(
        "A node was away too long", "The log that it needs is gone, so it gets a snapshot.", played(consensus.snapshot)
    ),
    "members": Lesson("A machine is replaced", "One node joins, and another leaves.", played(consensus.members)),
}
