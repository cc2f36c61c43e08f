"""What remains to be converted once all nodes are upgraded. `server.membership.upgrader` carries it out.

A step looks at the catalog of one database, and returns a task for each object that still has an old form. A task is
an ordinary statement, so it is replicated, waits for locks, and takes effect once.

Invariant: a task that has succeeded is not found again. So the migration stores no progress, and a new leader or a
restarted node continues it by looking again. An object whose task fails keeps its old form, and is reported.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final

from mynode.relation.catalog import Catalog
from mynode.upgrade import checks, definitions, hidden_names
from mynode.upgrade.indexes import outdated_indexes, outdated_partitions
from mynode.upgrade.tasks import Task as Task

type Step = Callable[[Catalog], Iterable[Task]]

STEPS: Final[list[Step]] = [
    definitions.convert_others,
    definitions.convert_tables,
    definitions.report_failures,
    hidden_names.convert_bodies,
    hidden_names.report_bodies,
    checks.retest_tables,
    checks.report_violated,
    outdated_indexes,
    outdated_partitions,
]
"""In the order in which they run. Each sees the catalog after the tasks of the earlier ones."""
