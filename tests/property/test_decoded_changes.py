"""A consumer can apply the changes of random transactions row by row under unique indexes, and ends up equal."""

from contextlib import suppress
from random import Random

import pytest

from mynode.base.sql_errors import SqlError
from mynode.relation import pgoutput
from mynode.tools.verification.checkers.copies import Copy
from mynode.tools.verification.simulation.in_process import InProcessCluster, SqlClient
from mynode.tools.verification.workloads.changes import REFERENCES, UNIQUE, Reshuffles
from tests.support.examples import IS_SOAK, seeds
from tests.support.format_4 import commit_without_events

TABLES = {"shelf": ("id", "label", "above"), "item": ("id", "code", "n", "shelf")}
CHANGES = (
    "SELECT data FROM pg_logical_slot_get_binary_changes"
    "('s', NULL, NULL, 'proto_version', '1', 'publication_names', 'everything')"
)


async def snapshot_of(client):
    return {
        name: (columns, await client.execute(f"SELECT {', '.join(f'{each}::text' for each in columns)} FROM {name}"))
        for name, columns in TABLES.items()
    }


async def transaction(client, random):
    await client.execute("BEGIN")
    if random.random() < 0.1:
        await client.execute("SELECT pg_current_xact_id()")
    for _ in range(random.randint(1, 6)):
        await client.execute("SAVEPOINT s")
        with suppress(SqlError):
            await client.execute(Reshuffles.statement(random))
            if random.random() < 0.9:
                continue
        await client.execute("ROLLBACK TO s")
    await client.execute("COMMIT")


@pytest.mark.parametrize("seed", seeds(1, soak=10))
@pytest.mark.parametrize("size", ["small", "large"])
@pytest.mark.parametrize("has_events", [True, False], ids=["events", "format 4"])
async def test_the_copy_holds_its_constraints_and_ends_equal(
    seed, size, has_events, nursery, autojump_clock, monkeypatch
):
    random, is_large = Random(seed), size == "large"
    if not has_events:
        commit_without_events(monkeypatch, has_log=not is_large)
    node = await InProcessCluster(1, seed=seed, nursery=nursery, work_bytes=200 if is_large else 2**22).start(1)
    if is_large:
        monkeypatch.setattr("mynode.server.replication.slot_client.SPILLED_WRITES_BYTES", 100)
    client = SqlClient(node)
    for sql in (*Reshuffles.tables, "SELECT pg_create_logical_replication_slot('s', 'pgoutput')"):
        await client.execute(sql)
    copy = Copy(await snapshot_of(client), 0, UNIQUE, REFERENCES)
    for _ in range(20 if IS_SOAK else 4):
        for _ in range(5):
            await transaction(client, random)
        copy.reconnect()
        for (data,) in await client.execute(CHANGES):
            copy.take(pgoutput.decode(data))
        copy.compare(await snapshot_of(client))
    assert copy.applied.keys() >= {"Insert", "Update", "Delete"}


async def test_virtual_columns_names_of_objects_and_periods(nursery, autojump_clock):
    client = SqlClient(await InProcessCluster(1, seed=1, nursery=nursery).start(1))

    async def sent(*statements):
        for sql in statements:
            await client.execute(sql)
        messages = [pgoutput.decode(data) for (data,) in await client.execute(CHANGES)]
        return [each for each in messages if isinstance(each, (pgoutput.Insert, pgoutput.Update, pgoutput.Delete))]

    [inserted] = await sent(
        "CREATE TABLE v (twice int GENERATED ALWAYS AS (n * 2), n int, r regclass)",
        "CREATE TABLE w (id int4range, p int4range, PRIMARY KEY (id, p WITHOUT OVERLAPS))",
        "INSERT INTO w VALUES ('[1,2)', '[1,2)'), ('[1,2)', '[2,3)')",
        "CREATE PUBLICATION everything FOR TABLE v WHERE (twice > 2), w",
        "SELECT pg_create_logical_replication_slot('s', 'pgoutput')",
        "INSERT INTO v (n, r) VALUES (1, 'v'), (2, 'v')",
    )
    assert tuple(inserted.new) == ("2", "public.v")
    merge = (
        "WITH gone AS (DELETE FROM w WHERE p @> 2 RETURNING p) UPDATE w SET p = w.p + gone.p FROM gone WHERE w.p @> 1"
    )
    assert list(map(type, await sent(merge))) == [pgoutput.Delete, pgoutput.Update]
