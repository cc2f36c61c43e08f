"""The tables of pg_cron in one database, as the scheduler reads and writes them.

Each write names the state that it expects, and changes nothing if it finds another. So it does no harm if it comes
late, from an earlier leader.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass
from datetime import datetime
from random import Random
from typing import Final

import msgspec

from mynode.actors.ports import SessionPort
from mynode.actors.state_machine.newest_view import NewestView
from mynode.base.frozen import Frozen
from mynode.base.ids import SessionId, Version
from mynode.mvcc.keyspace import CATALOG
from mynode.relation.catalog import Catalog
from mynode.relation.keys import ABOVE, CATALOG_END, row_prefix
from mynode.relation.names import relation_key
from mynode.server.jobs.own_statements import OwnSession
from mynode.session.settings import DEFAULT_ISOLATION, REPLICATION_ROLE, SERIALIZABLE
from mynode.values.types import Row

_SETTINGS: Final = {DEFAULT_ISOLATION: SERIALIZABLE, REPLICATION_ROLE: "origin"}
_IS_SEALED: Final = "coalesce(s.seal = mynode_cron_seal(j.username), false)"
_LIST: Final = f"""
    SELECT jobid, j.jobid IS NULL, coalesce(active, false), {_IS_SEALED}, coalesce(schedule, ''), coalesce(command, ''),
        coalesce(database, ''), coalesce(username, ''), coalesce(since, now()), session, sequence, floor, retries
    FROM cron.job j FULL JOIN cron.mynode_state s USING (jobid)
    WHERE active OR session IS NOT NULL OR j.jobid IS NULL ORDER BY jobid"""
_DISABLE: Final = f"""
    UPDATE cron.job j SET active = false
    WHERE active AND NOT EXISTS (SELECT FROM cron.mynode_state s WHERE s.jobid = j.jobid AND {_IS_SEALED})"""
_FORGET: Final = "DELETE FROM cron.mynode_state WHERE session IS NULL AND jobid NOT IN (SELECT jobid FROM cron.job)"
_CLAIM: Final = f"""
    WITH claimed AS (
        UPDATE cron.mynode_state s SET runid = coalesce(runid, nextval('cron.runid_seq')),
            since = $8, session = $9, sequence = $10, floor = $11, retries = $12
        FROM cron.job j
        WHERE s.jobid = $1 AND j.jobid = $1 AND active AND {_IS_SEALED} AND since = $2
            AND session IS NOT DISTINCT FROM $3 AND (schedule, command, database, username) = ($4, $5, $6, $7)
        RETURNING s.jobid, runid, database, username, command)
    INSERT INTO cron.job_run_details (jobid, runid, database, username, command, job_pid, status, start_time)
    SELECT *, $13, 'running', now() FROM claimed
    ON CONFLICT (runid) DO UPDATE SET (database, username, command, job_pid)
        = (excluded.database, excluded.username, excluded.command, excluded.job_pid)
    RETURNING runid"""
_FINISH: Final = """
    WITH ended AS (
        UPDATE cron.mynode_state SET (runid, session, sequence, floor, retries) = (NULL, NULL, NULL, NULL, NULL)
        WHERE jobid = $1 AND session = $2 RETURNING old.runid)
    UPDATE cron.job_run_details d SET status = $3, return_message = $4, end_time = now()
    FROM ended WHERE d.runid = ended.runid"""


class Attempt(Frozen):
    """One execution of a run's command, as the outcome table knows it.

    Attributes:
        sequence: the number of the session's last statement, which commits.
        floor: a version from before it began.
        retries: how many attempts may follow if this one commits nothing.
    """

    session: SessionId
    sequence: int
    floor: Version
    retries: int


class Job(Frozen):
    """A row of `cron.job`, with its state.

    Attributes:
        is_deleted: only its state is left.
        is_sealed: see `sql.builtins.extensions.pg_cron`.
        since: the time of its last run, or when it was enabled. Its next run is the first after that.
        attempt: the latest one of the run that has not ended, if there is such a run.
    """

    id: int
    is_deleted: bool
    is_active: bool
    is_sealed: bool
    schedule: str
    command: str
    database: str
    username: str
    since: datetime
    attempt: Attempt | None

    @property
    def may_run(self) -> bool:
        """Whether an attempt may begin."""
        return self.is_active and self.is_sealed


class Ending(Frozen):
    """The `status` and the `return_message` of a run."""

    status: str
    message: str


@dataclass(frozen=True, slots=True)
class Jobs:
    """The jobs of the database with this name. `catalog` returns its newest catalog. Methods raise `MyNodeError`."""

    database: str
    catalog: Callable[[], Catalog]
    front: SessionPort
    newest: NewestView
    random: Random

    def has_changed(self, since: Version) -> bool:
        """Whether `listed` may answer otherwise than at this version. It runs no statement."""
        view = self.newest.value
        if view.newest_exceeds(CATALOG, CATALOG_END, since):
            return True
        table = self.catalog().tables.get(relation_key("cron", "job"))
        return table is not None and view.newest_exceeds(low := row_prefix(table.id), low + ABOVE, since)

    async def listed(self) -> list[Job]:
        """The jobs that are active or have a run. This also disables those without a seal, and forgets deleted ones."""
        rows = await self._query(_LIST)
        jobs = msgspec.convert([(*row[:-4], row[-4:] if row[-4] else None) for row in rows], list[Job])
        if any(job.is_active and not job.is_sealed for job in jobs):
            await self._query(_DISABLE)
        if any(job.is_deleted and job.attempt is None for job in jobs):
            await self._query(_FORGET)
        return jobs

    async def claim(self, job: Job, since: datetime, attempt: Attempt, pid: int | None) -> bool:
        """Begin a run, or replace the attempt of the job's run. Returns False if the job is no longer as given."""
        before = job.id, job.since, None if job.attempt is None else job.attempt.session
        definition = job.schedule, job.command, job.database, job.username
        return bool(await self._query(_CLAIM, (*before, *definition, since, *msgspec.structs.astuple(attempt), pid)))

    async def finish(self, job: Job, attempt: Attempt, ending: Ending) -> None:
        """End the run, unless it has a later attempt."""
        await self._query(_FINISH, (job.id, attempt.session, ending.status, ending.message))

    async def _query(self, sql: str, parameters: Row = ()) -> list[Row]:
        with closing(OwnSession(self.front, self.random, self.database, _SETTINGS)) as session:
            return await session.query(sql, parameters)
