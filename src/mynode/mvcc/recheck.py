"""What a statement sees at READ COMMITTED when it runs again, because rows that it needs have changed.

It keeps its *snapshot*, as in PostgreSQL (EvalPlanQual):

| it reads                                          | in                                                         |
|---------------------------------------------------|------------------------------------------------------------|
| the rows that it changes or locks                 | the newest view, but only rows that its snapshot has too   |
| keys, for constraints and for ON CONFLICT         | the newest view                                            |
| any other rows, as in joins and sub-queries       | its snapshot                                               |

For example, `DELETE FROM t WHERE n = 10` waits for a transaction that turns the rows 9 and 10 into 10 and 11. It then
deletes nothing: the second row no longer matches, and the first did not match in the snapshot. A row stays
the same row if it gets another key, and a new row at its old key is another one (`mvcc.row_versions`).

With `LIMIT 1 FOR UPDATE`, the statement may need other rows now. If such a row has changed too, nothing says whether it
matched in the snapshot. The statement then takes a new snapshot, as if it had arrived after the wait.

Everything that is validated comes from the newest view. So the snapshot can change an answer, but cannot break a
constraint or lose the update of a row.
"""

from __future__ import annotations

from collections.abc import Iterable, Set

from mynode.base.frozen import Frozen
from mynode.mvcc.keyspace import ROWS
from mynode.mvcc.row_versions import key_at
from mynode.mvcc.view import ReadView


class Recheck(Frozen):
    """The snapshot of a statement that runs again.

    Attributes:
        chosen: the keys that its earlier runs have changed or locked, as they were in its snapshot.
        is_settled: whether it can need no other rows.
    """

    snapshot: ReadView
    chosen: Set[bytes] = frozenset()
    is_settled: bool = False

    def admits(self, key: bytes, newest: ReadView) -> bool:
        """Whether the statement may change or lock this row of the newest view."""
        record = newest.tree.get(key, False)
        if record is None or record[1] is None or record[0] <= self.snapshot.version:
            return True
        before = key_at(newest, key, self.snapshot.version)
        return before is not None and (not self.is_settled or before in self.chosen)

    def has_unproven(self, keys: Iterable[bytes], newest: ReadView) -> bool:
        """Whether one of these rows has changed since the snapshot, and is not known to have matched there."""
        since = self.snapshot.version
        earlier = (key_at(newest, key, since) for key in newest.tree.newer(keys, since) if key[:1] == ROWS)
        return any(key is not None and key not in self.chosen for key in earlier)
