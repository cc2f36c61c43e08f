"""The bank: it changes only its own table, says truly how it is, and survives whatever a visitor does."""

import pytest
import trio

from mynode.client.client import open_client
from mynode.tools.console import bank as bank_module
from mynode.tools.console.bank import Bank
from mynode.tools.verification.simulation.in_process import InProcessCluster


@pytest.fixture(autouse=True)
def few_transfers(monkeypatch):
    monkeypatch.setattr(bank_module, "PAUSE_S", 0.5)


async def until(bank, state):
    for _ in range(600):
        if bank.report()["state"] == state:
            return bank.report()["problem"]
        await trio.sleep(0.1)
    raise AssertionError(bank.report())


async def test_a_bank_waits_for_a_broken_cluster_and_for_a_lock(nursery, autojump_clock):
    cluster = InProcessCluster(1, seed=1, nursery=nursery)
    async with open_client(cluster.transports()) as client:
        bank = Bank(client, nursery)
        bank.open()
        await until(bank, "waiting")
        await cluster.start_all()
        await until(bank, "running")
        async with client.transaction() as session:
            await session.execute("LOCK TABLE console_bank IN EXCLUSIVE MODE")
            await until(bank, "waiting")
        await until(bank, "running")
        bank.close()
        assert await until(bank, "closed") is None


async def test_a_bank_outlasts_the_loss_of_the_majority(nursery, autojump_clock):
    cluster = InProcessCluster(2, seed=1, nursery=nursery)
    await cluster.start_all()
    async with open_client(cluster.transports()) as client:
        bank = Bank(client, nursery)
        bank.open()
        await until(bank, "running")
        cluster.network.partition([1], [2])
        await trio.sleep(2 * bank_module.TIMEOUT_S + 1)
        assert bank.report()["state"] == "waiting"
        cluster.network.heal()
        await until(bank, "running")
        bank.close()


async def test_a_change_of_its_table_stops_only_the_bank_and_it_starts_again(nursery, autojump_clock):
    cluster = InProcessCluster(1, seed=1, nursery=nursery)
    await cluster.start_all()
    async with open_client(cluster.transports()) as client:
        await client.execute("ALTER SYSTEM SET default_transaction_isolation = 'read committed'")
        await client.execute("ALTER ROLE ALL SET search_path = elsewhere")
        bank = Bank(client, nursery)
        for change, words in (
            ("DELETE FROM public.console_bank WHERE id = 3", "console_bank"),
            ("UPDATE public.console_bank SET balance = balance + 1 WHERE id = 3", "is 10001, not 10000"),
            ("TRUNCATE public.console_bank", "console_bank"),
            ("ALTER TABLE public.console_bank ALTER balance TYPE numeric", "does not have one balance"),
            ("DROP TABLE public.console_bank", "does not exist"),
        ):
            bank.open()
            await until(bank, "running")
            await client.in_transaction(lambda session, change=change: session.execute(change))
            assert words in await until(bank, "broken")


async def test_the_bank_leaves_a_table_of_a_user_alone(nursery, autojump_clock):
    cluster = InProcessCluster(1, seed=1, nursery=nursery)
    await cluster.start_all()
    async with open_client(cluster.transports()) as client:
        await client.execute("CREATE TABLE mine AS SELECT id, 1000 AS balance FROM generate_series(0, 9) AS id")
        bank = Bank(client, nursery)
        bank.open()
        await until(bank, "running")

        async def swap(session):
            await session.execute("DROP TABLE console_bank")
            await session.execute("ALTER TABLE mine RENAME TO console_bank")
            await session.execute("COMMENT ON TABLE console_bank IS 'mine'")

        await client.in_transaction(swap)
        for _ in range(2):
            assert "has not created" in await until(bank, "broken")
            bank.open()
        bank.close()
        mine = "SELECT DISTINCT balance, obj_description('console_bank'::regclass, 'pg_class') FROM console_bank"
        assert (await client.execute(mine)).rows == [(1000, "mine")]
