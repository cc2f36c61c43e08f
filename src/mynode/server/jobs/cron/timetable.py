"""Starts the runs of one database's jobs when they are due. A job has one run at a time."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import datetime
from functools import lru_cache
from typing import Final

import trio

from mynode.base.errors import MyNodeError
from mynode.base.ids import Version
from mynode.base.invariant import without_message
from mynode.base.log import Log
from mynode.server.jobs.cron.jobs import Job, Jobs
from mynode.server.jobs.cron.run import go_on
from mynode.session.settings import CRON_ZONE
from mynode.session.system_settings import cluster_setting
from mynode.sql.builtins.extensions.schedules import read_schedule
from mynode.values.time_zones import setting_zone

log = Log(__name__)

INTERVAL_S: Final = 1.0
"""How often it looks for changed jobs, and tries again after an error. The rounds follow the clock, so none is lost."""
_SLACK_S: Final = 0.001


class Timetable:
    """It reads the jobs again after each change and each attempt. In between, it runs no statement.

    Args:
        places: each run takes one.
    """

    def __init__(self, jobs: Jobs, now: Callable[[], datetime], places: trio.CapacityLimiter) -> None:
        self._jobs, self._now, self._places = jobs, now, places
        self._log = log.bind(database=jobs.database)
        self._seen: Version = 0
        self._is_stale = True
        self._waiting: dict[int, tuple[datetime, Job]] = {}
        self._running: dict[int, trio.CancelScope] = {}

    async def run(self) -> None:
        """Run until it is cancelled."""
        async with trio.open_nursery() as nursery:
            while True:
                with self._surviving():
                    await self._read_if_changed()
                now = self._now()
                for due, job in [each for each in self._waiting.values() if each[0] <= now]:
                    del self._waiting[job.id]
                    self._running[job.id] = trio.CancelScope()
                    nursery.start_soon(self._run, job, due)
                waits_s = [(due - now).total_seconds() for due, _ in self._waiting.values()]
                await trio.sleep(min([INTERVAL_S - now.timestamp() % INTERVAL_S, *waits_s]) + _SLACK_S)

    async def _read_if_changed(self) -> None:
        seen, self._seen = self._seen, self._jobs.newest.value.version
        if not (self._is_stale or (seen < self._seen and self._jobs.has_changed(seen))):
            return
        self._is_stale, self._waiting = False, {}
        busy = set(self._running)  # What is read about these may be outdated when their attempts end.
        zone = cluster_setting(self._jobs.newest.value, CRON_ZONE)
        for job in await self._jobs.listed():
            if job.id in busy:
                if job.is_deleted and job.id in self._running:
                    self._running[job.id].cancel()
            elif job.attempt is not None:
                self._waiting[job.id] = self._now(), job
            elif job.may_run and (due := _due(job.schedule, job.since, zone)) is not None:
                self._waiting[job.id] = due, job

    async def _run(self, job: Job, due: datetime) -> None:
        with self._running[job.id], self._surviving():
            async with self._places:
                since = job.since if job.attempt else read_schedule(job.schedule).caught_up(due, max(due, self._now()))
                await go_on(self._jobs, job, since)
        del self._running[job.id]
        self._is_stale = True

    @contextmanager
    def _surviving(self) -> Iterator[None]:
        """The next round goes on from what is stored. No message is logged: it can quote a command."""
        try:
            yield
        except MyNodeError as error:
            self._is_stale = True
            (self._log.debug if error.retryable else self._log.warning)("cron is trying again", sqlstate=error.sqlstate)
        except Exception as error:  # Whatever the tables contain must not end the node.
            self._is_stale = True
            self._log.error("cron has met a bug", exception=without_message(error))


@lru_cache(4_096)
def _due(schedule: str, since: datetime, zone: str) -> datetime | None:
    return read_schedule(schedule).next_after(since, setting_zone(zone).zone)
