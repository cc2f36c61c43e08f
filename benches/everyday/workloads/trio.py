"""MyNode's Trio library with sixteen tasks, beside psycopg on asyncio with as many connections."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import AsyncExitStack
from typing import Final

from psycopg import AsyncConnection
lazy import trio

from benches.everyday.data import JOURNAL_SUMMARY, journal, keys, shop
from benches.everyday.system import System
lazy from mynode.trio import connect

_TASKS: Final = 16


def read_by_key(db: System) -> None:
    db.need(shop)
    _run(db, "SELECT name, email FROM customer WHERE id = ?", keys(db, 1_600))


def insert(db: System) -> None:
    db.need(journal)
    _run(db, "INSERT INTO journal (customer_id, body) VALUES (?, 'async') RETURNING customer_id", keys(db, 800))
    db.ask(JOURNAL_SUMMARY)


def _run(db: System, sql: str, numbers: Sequence[int]) -> None:
    found: dict[int, object] = {}

    async def on_mynode() -> None:
        async def work(first: int) -> None:
            for number in numbers[first::_TASKS]:
                found[number] = (await client.execute(sql, (number,))).rows

        async with connect(db.address) as client:
            await client.reach()
            with db.timed(client=True):
                async with trio.open_nursery() as nursery:
                    for first in range(_TASKS):
                        nursery.start_soon(work, first)

    async def on_peer() -> None:
        async def work(first: int) -> None:
            for number in numbers[first::_TASKS]:
                found[number] = await (await pool[first].execute(sql.replace("?", "%s"), (number,))).fetchall()

        async with AsyncExitStack() as stack:
            opened = [await AsyncConnection.connect(db.url(), autocommit=True) for _ in range(_TASKS)]
            pool = [await stack.enter_async_context(each) for each in opened]
            with db.timed(client=True):
                await asyncio.gather(*map(work, range(_TASKS)))

    if db.is_peer:
        asyncio.run(on_peer())
    else:
        trio.run(on_mynode)
    db.answer(sorted(found.items()))
