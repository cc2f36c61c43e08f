"""The SQL box, with three nodes in virtual time."""

import re
from base64 import b64decode
from contextlib import asynccontextmanager

import pytest
import trio

from mynode.base.errors import ConfigError
from mynode.client.client import open_client
from mynode.tools.console.answers import MAX_ROWS, MAX_VALUE_CHARACTERS
from mynode.tools.console.statements import SqlBox
from mynode.tools.verification.simulation.in_process import InProcessCluster


class Page:
    """Uses a box as the web page does."""

    def __init__(self, client, nursery):
        self.client, self.nursery, self.node = client, nursery, None
        self.box = SqlBox(client, "mynode", self.take)

    async def take(self, name, data):
        if name == "answer":
            self.answers.append(data)
        else:
            self.known = data
            if not data["busy"]:
                self.ready.set()

    def start(self, sql):
        self.box.start(sql, self.node, self.nursery)
        self.answers, self.ready = [], trio.Event()

    async def outcome(self, within_s=7):
        """The SQLSTATE of the last statement, or else its first column."""
        with trio.fail_after(within_s):
            await self.ready.wait()
        last = self.answers[-1]
        return re.search(r"SQLSTATE (\w+)", last["error"])[1] if "error" in last else [row[0] for row in last["rows"]]

    async def __call__(self, sql, within_s=7):
        self.start(sql)
        return await self.outcome(within_s)

    async def reload(self):
        self.box.close()
        self.box = SqlBox(self.client, "mynode", self.take)
        state = self.known["state"] and b64decode(self.known["state"])
        await self.box.resume(state, in_transaction=self.known["transaction"] != "idle")


@asynccontextmanager
async def opened(nursery):
    """A cluster with one row in a table, its nodes beginning with the leader, and a page."""
    cluster = InProcessCluster(3, seed=1, nursery=nursery)
    await cluster.start_all()
    leader = await cluster.leader()
    async with open_client(cluster.transports()) as client:
        page = Page(client, nursery)
        assert await page("CREATE TABLE t (n INTEGER); INSERT INTO t VALUES (1)") == []
        yield cluster, [leader, *(cluster.nodes.keys() - {leader})], page


async def test_settings_last_from_node_to_node_and_over_a_reload(nursery, autojump_clock):
    async with opened(nursery) as (cluster, nodes, page):
        await page("CREATE DATABASE shop; SET database = shop; PREPARE here AS SELECT current_database()")
        for node in nodes:
            page.node = cluster.address(node)
            assert await page("EXECUTE here") == ["shop"]
            assert {step["node"] for step in page.answers[0]["trace"]} == {node}
        await page.reload()
        assert (page.known["database"], await page("EXECUTE here")) == ("shop", ["shop"])
        await page.box.resume(None, in_transaction=False)
        assert await page("SELECT current_database()") == ["mynode"]


async def test_a_statement_shows_its_own_path(nursery, autojump_clock):
    async with opened(nursery) as (_, _, page):
        await page("TABLE t; CREATE DATABASE d; LISTEN a; ALTER SYSTEM RESET ALL; TABLE t; DROP DATABASE d")
        writes = ["committed" in {step["step"] for step in answer["trace"]} for answer in page.answers]
        assert writes == [False, True, False, True, False, True]


async def test_no_statement_commits_after_its_transaction_has_ended_unasked(nursery, autojump_clock):
    async with opened(nursery) as (cluster, (leader, other, _), page):
        page.node = cluster.address(other)
        await page("BEGIN; INSERT INTO t VALUES (2)")
        page.node = cluster.address(leader)
        assert (await page("DELETE FROM t"), page.known["transaction"]) == ("F0000", "open")
        page.node = cluster.address(other)
        assert await page("SELECT count(*) FROM t") == ["2"]

        for _ in range(2):
            await page.reload()
            for sql in ("DELETE FROM t", "COMMIT", "ROLLBACK AND CHAIN", "DELETE FROM t"):
                assert (await page(sql), page.known["transaction"]) == ("25P02", "failed")

        await page("ROLLBACK; SET idle_in_transaction_session_timeout = 1000; BEGIN; INSERT INTO t VALUES (3)")
        await trio.sleep(2)
        assert await page("DELETE FROM t") == "25P03"
        assert page.known["transaction"] == "failed"

        await page("ROLLBACK; RESET idle_in_transaction_session_timeout; BEGIN; INSERT INTO t VALUES (4)")
        await cluster.kill(other)
        assert [await page("DELETE FROM t"), await page("DELETE FROM t")] == ["40001", "25P02"]
        assert await page("ROLLBACK", within_s=1) == []
        page.node = None
        assert await page("TABLE t") == ["1"]


@pytest.mark.parametrize("is_pinned", [False, True])
async def test_without_a_majority_a_write_is_refused_and_never_executed(nursery, autojump_clock, is_pinned):
    """Only the old leader can win the next election, so whatever it has appended would be committed."""
    async with opened(nursery) as (cluster, (leader, second, third), page):
        in_transaction = Page(page.client, nursery)
        page.node = in_transaction.node = cluster.address(leader) if is_pinned else None
        await in_transaction("BEGIN; INSERT INTO t VALUES (2)")
        cluster.network.partition([leader], [second], [third])
        in_transaction.start("COMMIT")
        assert await page("INSERT INTO t VALUES (3); INSERT INTO t VALUES (4)") == "57P03"
        assert (page.answers[0]["unknown"], page.answers[0]["skipped"]) == (False, 1)
        assert (await in_transaction.outcome(), in_transaction.known["transaction"]) == ("57P03", "idle")
        page.start("INSERT INTO t VALUES (5)")
        await trio.sleep(1)
        page.box.cancel()
        assert await page.outcome(within_s=0.1) == "57014"
        cluster.network.partition([leader, second], [third])
        await cluster.leader()
        assert await page("TABLE t") == ["1"]


async def test_a_write_that_loses_its_majority_ends_and_its_outcome_is_unknown(nursery, autojump_clock):
    async with opened(nursery) as (cluster, (leader, second, third), page):
        page.node = cluster.address(leader)
        page.start("INSERT INTO t SELECT 2 FROM pg_sleep(0.2)")
        await trio.sleep(0.1)
        cluster.network.partition([leader], [second], [third])
        assert (await page.outcome(within_s=15), page.answers[0]["unknown"]) == ("40003", True)


async def test_the_box_leaves_a_node_that_is_cut_off(nursery, autojump_clock):
    async with opened(nursery) as (cluster, _, page):
        in_transaction, elsewhere = Page(page.client, nursery), Page(page.client, nursery)
        await in_transaction("BEGIN")
        cluster.network.partition([1], [2, 3])
        elsewhere.node = cluster.address(2)
        assert await elsewhere("INSERT INTO t VALUES (2)") == []  # The client now knows more than node 1.
        in_transaction.start("TABLE t")
        assert await page("TABLE t", within_s=3) == ["1", "2"]
        assert (await in_transaction.outcome(within_s=15), in_transaction.known["transaction"]) == ("40001", "failed")


async def test_a_long_statement_runs_alone_until_it_is_cancelled(nursery, autojump_clock):
    async with opened(nursery) as (cluster, (_, other, _), page):
        page.node = cluster.address(other)
        page.start("INSERT INTO t SELECT 2 FROM pg_sleep(1000); INSERT INTO t VALUES (3)")
        await trio.sleep(35)
        with pytest.raises(ConfigError, match="still running"):
            page.start("INSERT INTO t VALUES (4)")
        page.box.cancel()
        assert (await page.outcome(within_s=0.1), page.answers[0]["unknown"]) == ("57014", False)
        page.box.cancel()  # too late for the last statement, and too early for the next
        assert await page("TABLE t") == ["1"]

        page.start("INSERT INTO t SELECT 5 FROM pg_sleep(1000)")
        await trio.sleep(0.1)
        cluster.network.pause(other)
        page.box.cancel()
        assert (await page.outcome(within_s=3), page.answers[0]["unknown"]) == ("40003", True)


async def test_only_the_beginning_of_a_large_result_is_kept(nursery, autojump_clock):
    async with opened(nursery) as (_, _, page):
        long = "SELECT repeat('x', 3000) FROM generate_series(1, 1500)"
        assert await page(long) == ["x" * MAX_VALUE_CHARACTERS + " …"] * MAX_ROWS
        assert page.answers[0]["count"] == 1500
        assert len((await page.box._session.execute(long)).rows) == MAX_ROWS


async def test_a_dead_node_is_not_taken_for_a_lost_majority(nursery, autojump_clock):
    async with opened(nursery) as (cluster, (_, second, _), page):
        await cluster.kill(second)
        page.node = cluster.address(second)
        assert await page("TABLE t") == "08001"
        assert f"the node at {page.node} does not answer" in page.answers[0]["error"]


async def test_a_notice_before_an_error_is_shown(nursery, autojump_clock):
    async with opened(nursery) as (_, _, page):
        assert await page("DO $$ BEGIN RAISE NOTICE 'first'; RAISE 'then'; END $$") == "P0001"
        assert page.answers[0]["notices"] == ["NOTICE: first"]
