"""What remains to be converted once all nodes are upgraded. `actors.auxiliary.upgrader` carries it out.

A step looks at the catalog of one database, and returns a task for each object that still has an old form. A task is
an ordinary statement, so it is replicated, waits for locks, and takes effect once.

Invariant: a task that has succeeded is not found again. So the migration stores no progress, and a new leader or a
restarted node continues it by looking again. An object whose task fails keeps its old form, and is reported.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final, NamedTuple

from mynode.relation.catalog import Catalog


class Task(NamedTuple):
    """One conversion.

    Attributes:
        subject: the object, as the operator reads it, such as `index public.by_day`.
        sql: a statement without rows, which the superuser runs in the object's database.
    """

    subject: str
    sql: str


type Step = Callable[[Catalog], Iterable[Task]]

STEPS: Final[list[Step]] = []
"""In the order in which they run. Each sees the catalog after the tasks of the earlier ones."""
