"""Sessions on the three nodes of a simulated cluster, and statements that wait."""

from contextlib import asynccontextmanager
from random import Random

import trio

from mynode.base.address import Address
from mynode.base.errors import MyNodeError
from mynode.client.client import open_client
from mynode.client.lasting import Mobility
from mynode.client.options import ClientOptions
from mynode.tools.verification.simulation.in_process import InProcessCluster


def unpin(session):
    """Let a session that has begun on a chosen node move like any other."""
    conversation = session._conversation
    conversation._placement.is_pinned = False
    if conversation._lasting is not None:
        conversation._lasting.mobility = Mobility.FREE


def node_of(session):
    """The id of the session's node."""
    return Address.parse(session.address).port


class User:
    """A session that prefers one node."""

    def __init__(self, session, node, nursery):
        self.session, self.node, self._nursery = session, node, nursery

    async def __call__(self, *statements, within_s=600):
        """The rows of the last statement, or the SQLSTATE of the first that fails."""
        try:
            for sql in statements:
                rows = (await self.session.execute(sql, timeout=within_s)).rows
        except MyNodeError as error:
            return error.sqlstate
        return [row[0] if len(row) == 1 else row for row in rows]

    def begins(self, *statements):
        """Begin statements."""
        waiting = Waiting()
        self._nursery.start_soon(waiting.run, self, statements)
        return waiting

    async def waits(self, *statements):
        """Begin statements that must not end for now."""
        waiting = self.begins(*statements)
        await waiting.goes_on()
        return waiting


class Waiting:
    def __init__(self):
        self._ended, self._result = trio.Event(), None

    async def run(self, user, statements):
        self._result = await user(*statements)
        self._ended.set()

    async def goes_on(self, seconds=0.5):
        await trio.sleep(seconds)
        assert not self._ended.is_set(), f"it did not wait: {self._result}"

    async def result(self, within_s=1):
        with trio.fail_after(within_s):
            await self._ended.wait()
        return self._result


@asynccontextmanager
async def users(nursery, *set_up, level="read committed"):
    """A cluster, and a user on each of its nodes, beginning with the leader."""
    cluster = InProcessCluster(3, seed=1, nursery=nursery)
    await cluster.start_all()
    leader = await cluster.leader()
    async with open_client(cluster.transports(), ClientOptions(), random=Random(1)) as client:
        places = [(leader - 1 + step) % 3 for step in range(3)]
        found = [User(client.session(node=place), place + 1, nursery) for place in places]
        for sql in set_up:
            await found[0].session.execute(sql)
        for user in found:
            assert await user(f"SET default_transaction_isolation = '{level}'") == []
        yield cluster, found
