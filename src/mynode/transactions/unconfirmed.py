"""Counts that the leader reports before a round has confirmed that it still leads.

A statement usually waits for a fresh view, and so for a round trip to a follower. At READ COMMITTED, a write by key
(`sql.plan.effects.writes_by_key`) in a transaction runs on the leader's own view instead. If the node has been replaced
without knowing it, that view may be outdated, and the count, such as `UPDATE 1`, may be wrong. So nothing else may
follow from the write until the count is confirmed:

| what comes next                                    | what confirms the count                                      |
|----------------------------------------------------|--------------------------------------------------------------|
| another write by key that changes rows             | nothing yet                                                  |
| an error, "0 rows", any other statement            | its fresh view                                               |
| ROLLBACK TO, which would drop the guards           | a fresh view that it waits for                               |
| COMMIT in a batch                                  | the validation of its entry, which includes `catalog`        |
| any other COMMIT, or one whose batch has failed    | a fresh view that it waits for                               |

A fresh view confirms the counts if its last entry has the leader's term. Then no later leader has committed anything,
so the leader's view was fresh. After an election, it confirms them if the guards still hold. Such a write has read only
what its guard and the catalog have, so running it again would do the same. Otherwise the transaction cannot go on.

The leader's next round confirms them too, and it begins one within a tick. So an election concerns only the writes of
the last moment, even if a transaction is idle for long.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from msgspec import Struct

from mynode.mvcc.readset import ReadSet
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.relation.keys import ACCESS_CHANGED, changed_key
from mynode.transactions.effects import Proof
from mynode.transactions.guards import Guard, all_hold


class Unconfirmed(Struct):
    """The writes of a transaction that one round would confirm.

    Attributes:
        catalog: a guard of the definitions and the rights in the view of the first one.
        guards: one for each write.
    """

    proof: Proof
    catalog: Guard
    guards: list[Guard] = []

    def is_confirmed_by(self, fresh: ReadView) -> bool:
        """The view must be fresh for a statement that has followed these writes."""
        return self.proof.is_given or fresh.term == self.proof.term or all_hold([self.catalog, *self.guards], fresh)


def unproven(writes: Iterable[Unconfirmed]) -> list[Unconfirmed]:
    """Those that no round has confirmed meanwhile."""
    return [each for each in writes if not each.proof.is_given]


def with_write(earlier: Sequence[Unconfirmed], proof: Proof, statement: Transaction, guard: Guard) -> list[Unconfirmed]:
    """The unproven writes, after this statement."""
    writes = unproven(earlier)
    if not writes or writes[-1].proof is not proof:
        keys: dict[bytes, None] = {changed_key(statement.database): None, ACCESS_CHANGED: None}
        writes.append(Unconfirmed(proof, Guard(statement.version, ReadSet(keys))))
    writes[-1].guards.append(guard)
    return writes
