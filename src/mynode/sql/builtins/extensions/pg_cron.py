"""The built-in functions that the script `pg_cron.sql` needs. `server.jobs.cron` runs the jobs.

Enabling a job *seals* it: its row in `cron.mynode_state` gets the ids of the cluster's lineage, of that table and of
the owner. A job runs only while its seal fits, and otherwise the scheduler disables it. So a restore or a copy needs to
know nothing about jobs, and a role never gets the jobs of an earlier role with its name.
"""

from __future__ import annotations

from typing import Final

from mynode.mvcc.keyspace import ID_OFFSET
from mynode.relation.names import relation_key
from mynode.relation.roles import identity
from mynode.sql.builtins.extensions.available import members_of
from mynode.sql.builtins.extensions.schedules import read_schedule
from mynode.sql.builtins.function import Function
from mynode.sql.runtime.acting import CALLER
from mynode.sql.runtime.context import ExecutionContext
from mynode.values.types import BOOLEAN, TEXT


def _caller(_context: ExecutionContext) -> str:
    return CALLER.get() or identity().role


def _seal(context: ExecutionContext, owner: str) -> str | None:
    """A copy can get the id of a dropped database, but never the `Table.id` of one of its tables."""
    catalog = context.unrecorded_catalog()
    role, state = catalog.roles.get(owner), catalog.tables.get(relation_key("cron", "mynode_state"))
    if role is None or state is None:
        return None
    return f"{int.from_bytes(context.transaction.get(ID_OFFSET) or b'')}/{state.id}/{role.id}"


def _check(schedule: str) -> bool:
    read_schedule(schedule)
    return True


FUNCTIONS: Final = members_of(
    "pg_cron",
    (
        Function("mynode_cron_caller", (), TEXT, _caller, takes_context=True, volatile=True),
        Function("mynode_cron_seal", (TEXT,), TEXT, _seal, nullable=True, takes_context=True),
        Function("mynode_cron_check", (TEXT,), BOOLEAN, _check, volatile=True),
    ),
)
