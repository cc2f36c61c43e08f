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

Everything that is validated comes from the newest view. So the snapshot can change an answer, but cannot break a
constraint or lose the update of a row.
"""

from __future__ import annotations

from collections.abc import Container

from mynode.base.frozen import Frozen
from mynode.mvcc.row_versions import key_at
from mynode.mvcc.view import ReadView


class Recheck(Frozen):
    """The snapshot of a statement that runs again.

    Attributes:
        chosen: the keys that it has changed in its snapshot. None if it may need other rows now, as with
            `LIMIT 1 FOR UPDATE`.
    """

    snapshot: ReadView
    chosen: Container[bytes] | None

    def admits(self, key: bytes, newest: ReadView) -> bool:
        """Whether the statement may change or lock this row of the newest view."""
        record = newest.tree.get(key, False)
        if record is None or record[1] is None or record[0] <= self.snapshot.version:
            return True
        before = key_at(newest, key, self.snapshot.version)
        return before is not None and (self.chosen is None or before in self.chosen)
