"""The caches of a node, and the tasks that adapt their sizes."""

from __future__ import annotations

import gc
from collections.abc import Callable
from itertools import count
from typing import Final

import trio

from mynode.actors.sql_session.scheduler import Scheduler
from mynode.base.caches import BUDGET
from mynode.base.limits import MIB
from mynode.base.memory_accounts import MemoryAccount
from mynode.base.memory_shares import CachePool, Resizable
from mynode.mvcc.stretches import COLUMN_CACHE
from mynode.relation.long_values import VALUE_CACHE
from mynode.relation.records import ROW_CACHE

_BALANCE_S: Final = 1
_ACCOUNT_S: Final = 0.25
_SWEEP_S: Final = 30
"""With one step in this time, a plan that nobody uses is freed after 15 to 30 minutes."""
_MOST_TRAVERSED_BYTES: Final = 512 * MIB
_NEVER: Final = 2**30


def caches_of(node_cache: Callable[[], Resizable]) -> list[tuple[Resizable, int]]:
    """The caches with their weights. A snapshot replaces the cache of the tree's nodes."""
    return [(COLUMN_CACHE, 8), (node_cache(), 5), (BUDGET, 3), (ROW_CACHE, 2), (VALUE_CACHE, 2)]


async def adapt_caches(pool: CachePool) -> None:
    """Runs for ever. Only one node of a process may do this, since most caches belong to the process.

    A full garbage collection visits every cached object, and with gigabytes of them would pause the node for longer
    than an election takes. So there is none while the caches are large. If cycles then use up the memory, the caches
    give way, and the next collection frees them.
    """
    young, middle, old = gc.get_threshold()
    for seconds in count(_BALANCE_S, _BALANCE_S):
        pool.balance()
        if not seconds % _SWEEP_S:
            BUDGET.sweep()
        traversed_bytes = sum(cache.kept_bytes for cache, _ in pool.caches() if cache is not COLUMN_CACHE)
        gc.set_threshold(young, middle, old if traversed_bytes < _MOST_TRAVERSED_BYTES else _NEVER)
        await trio.sleep(_BALANCE_S)


async def keep_account(account: MemoryAccount, pool: CachePool, scheduler: Scheduler) -> None:
    """Runs for ever in each process of a node with workers: shows the others what it uses, and yields to them."""
    while True:
        scheduler.make_room()
        account.note_cached(pool.kept_bytes)
        pool.total_bytes = account.cache_limit_bytes()
        await trio.sleep(_ACCOUNT_S)
