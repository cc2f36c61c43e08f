"""subscriber: on the leader, runs a worker for each subscription; see `server.replication.subscriber`."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime
from functools import partial
from random import Random
from typing import Final

import trio

from mynode.actors.ports import SessionPort
from mynode.actors.published import PublishedRaft
from mynode.actors.state_machine.newest_view import NewestView
from mynode.mvcc.keyspace import CATALOG, DatabaseId, after_prefix
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.relation.catalog import Catalog
from mynode.relation.keys import CATALOG_END, SUBSCRIPTIONS
lazy from mynode.relation.subscriptions import Standing, Subscription, subscriptions
lazy from mynode.server.replication.subscriber.worker import Worker
lazy from mynode.sql.execution.subscriptions.source import Login

IDLE_INTERVAL_S: Final = 1.0
INTERVAL_S: Final = 0.05
"""How often the job looks at the catalog: without subscriptions, and with some."""


class Subscriber:
    """A worker is cancelled when its subscription or its owner's rights change, or when the node no longer leads.

    Nothing relies on that being prompt: such a worker can commit nothing (`sql.execution.subscriptions.progress`).
    """

    def __init__(
        self,
        *,
        front: SessionPort,
        newest: NewestView,
        catalog_of: Callable[[Transaction], Catalog],
        raft: PublishedRaft,
        now: Callable[[], datetime],
        random: Random,
    ) -> None:
        self._front, self._newest, self._catalog_of = front, newest, catalog_of
        self._raft, self._now, self._random = raft, now, random

    async def run(self) -> None:
        """Run the job until it is cancelled."""
        while True:
            await self._raft.wait_until_leading()
            async with trio.open_nursery() as nursery:
                await self._lead(nursery)
                nursery.cancel_scope.cancel()

    async def _lead(self, nursery: trio.Nursery) -> None:
        running: dict[tuple[Subscription, Login], trio.CancelScope] = {}
        seen = 0
        while self._raft.leads:
            view = self._newest.value
            if view.newest_exceeds(CATALOG, CATALOG_END, seen):
                wanted = [(each, Login.of(each, self._catalog(each.database).roles)) for each in _all(view)]
                for key in running.keys() - wanted:
                    running.pop(key).cancel()
                for key in wanted:
                    if key not in running:
                        running[key] = trio.CancelScope()
                        nursery.start_soon(self._work, *key, running[key])
            seen = view.version
            del view  # It would keep its pages from being reused.
            await trio.sleep(INTERVAL_S if running else IDLE_INTERVAL_S)

    async def _work(self, subscription: Subscription, login: Login, scope: trio.CancelScope) -> None:
        with scope:
            await Worker(
                subscription,
                login,
                catalog=partial(self._catalog, subscription.database),
                front=self._front,
                newest=self._newest,
                now=self._now,
                random=self._random,
            ).run()

    def _catalog(self, database: DatabaseId) -> Catalog:
        transaction = Transaction(self._newest.value, record_reads=False)
        transaction.database = database
        return self._catalog_of(transaction)


def subscription_warnings(view: ReadView) -> list[str]:
    """For `NodeStatus.warnings`: the subscriptions that have an error."""
    return [
        f'the subscription "{each.name}" {"has stopped" if failure.stops else "is failing"} with SQLSTATE '
        f"{failure.sqlstate}; see the view mynode_subscriptions"
        for each in _all(view)
        if (failure := Standing.of(view, each).failure) is not None
    ]


def _all(view: ReadView) -> list[Subscription]:
    return list(subscriptions(view)) if view.newest_exceeds(SUBSCRIPTIONS, after_prefix(SUBSCRIPTIONS), 0) else []
