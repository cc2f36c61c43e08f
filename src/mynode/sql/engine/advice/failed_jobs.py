"""The jobs of pg_cron whose runs fail."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain
from typing import Final

import msgspec

from mynode.base.invariant import unreachable
from mynode.base.sql_errors import InsufficientPrivilegeError
from mynode.sql.catalog.session_context import without_search_path
from mynode.sql.engine.advice.survey import Advice, Survey, counted, sql_name

_FAILING: Final = """
    SELECT jobid, jobname, runs.failures, runs.last_failed, runs.last_failed = runs.last_ended
    FROM cron.job JOIN (
        SELECT jobid, max(runid) AS last_ended, max(runid) FILTER (WHERE status = 'failed') AS last_failed,
            count(*) FILTER (WHERE status = 'failed' AND end_time > now() - interval '1 day') AS failures
        FROM cron.job_run_details WHERE end_time IS NOT NULL GROUP BY jobid) runs USING (jobid)
    WHERE active AND (runs.failures > 0 OR runs.last_failed = runs.last_ended)"""


def failed_jobs(survey: Survey) -> Iterator[Advice]:
    """The active jobs that the current role can read, if their last run has failed, or any run in the last day."""
    if survey.catalog.additions.extension("pg_cron") is None:
        return
    with without_search_path():
        try:
            _, batches = survey.context.services().query(survey.context, _FAILING) or unreachable("it is a query")
        except InsufficientPrivilegeError:
            return
        rows = msgspec.convert(list(chain.from_iterable(batches)), list[tuple[int, str | None, int, int, bool]])
    for job, name, failures, run, is_last in rows:
        evidence = (
            f"Its last run has {'failed' if is_last else 'succeeded'}, with {counted(failures, 'failure')} in the last "
            f"day. For the error, see run {run} in cron.job_run_details."
        )
        yield Advice(f"job {job}" if name is None else f"job {job}, {sql_name(name)}", evidence, None, failures)
