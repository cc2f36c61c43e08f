"""A COPY consists of many statements, but its client sees only one."""

from __future__ import annotations

import pytest
from trio.testing import wait_all_tasks_blocked

from tests.integration.test_postgres_pipelines import COPY_DONE, connected, message, query, run
from tests.integration.test_postgres_pipelines import client as client
from tests.integration.test_postgres_pipelines import sessions as sessions

BEGUN = query("COPY t FROM STDIN") + message(b"d", b"1\n2\n")


async def until_copying(other) -> None:
    while (await other.ask(run("SELECT count(*) FROM pg_stat_progress_copy WHERE bytes_processed > 0")))[0] == "0":
        await wait_all_tasks_blocked()


@pytest.mark.parametrize("is_atomic", ["on", "off"])
@pytest.mark.parametrize("by_sql", [True, False])
async def test_a_copy_that_waits_for_data_can_be_cancelled(sessions, client, is_atomic, by_sql) -> None:
    await client.ask(run(f"SET copy_from_atomic_enabled = {is_atomic}"))
    await client.send(BEGUN)
    async with connected(sessions) as other:
        await until_copying(other)
        if by_sql:
            await other.ask(run(f"SELECT pg_cancel_backend({client.session.pid})"))
        else:
            client.session.cancel()
    await client.send(COPY_DONE)
    assert await client.replies() == ["G", "57014", "ZI"]
    await client.send(BEGUN + COPY_DONE)
    assert await client.replies() == ["G", "COPY 2", "ZI"]
